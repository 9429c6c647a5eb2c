//! Runbooks of single nodes: their processes, disks, clocks and addresses.

use super::Runbook;

pub(super) const RUNBOOKS: &[Runbook] = &[
    Runbook {
        code: "node_unreachable",
        severity: "warning",
        meaning: "A member does not answer. A cluster of three works on without it.",
        steps: &[
            "On its machine, read `journalctl -u tenure -n 50`, and run `systemctl start tenure`.",
            "If the node has ended with exit code 78, its config file is wrong. `tenure node check \
             /etc/tenure/node.toml` names the fault.",
            "If the machine or its disk is lost, replace the node with `tenure setup replace`.",
        ],
        manual: "operations.md#replace-a-node",
    },
    Runbook {
        code: "node_crash_loop",
        severity: "warning",
        meaning: "A node has crashed three times, or two nodes twice each. A crash is any end without a \
                  clean stop. It is forgotten after 6 hours without another one.",
        steps: &[
            "Read `journalctl -u tenure --since -6h`. The lines before each start show a panic, a failed \
             disk or a watchdog.",
            "Run `journalctl --dmesg --grep oom` to see whether the kernel has killed the node for its \
             memory.",
            "Remove the cause, and restart the node. A clean stop ends the problem.",
        ],
        manual: "operations.md#restart-nodes-one-by-one",
    },
    Runbook {
        code: "member_address_differs",
        severity: "warning",
        meaning: "The member list lacks an address of a node, or has another one than the node advertises. \
                  Clients and peers are sent to the listed one. Addresses are compared as text.",
        steps: &[
            "If the node is right, run the `tenure member update` command that the problem names.",
            "If the list is right, correct `[listen]` and `[advertise]` in the node's config file, and \
             restart it.",
        ],
        manual: "operations.md#the-addresses-have-changed",
    },
    Runbook {
        code: "node_not_replicating",
        severity: "warning",
        meaning: "A voter answers, but has acknowledged no log entry for 3 s, so it does not count for the \
                  majority.",
        steps: &[
            "Check that the firewall lets the leader reach the node's peer port, by default 7102.",
            "Check that the node's disk can still write. It then catches up by itself.",
        ],
        manual: "guarantees.md#slow-and-one-sided-faults",
    },
    Runbook {
        code: "node_not_serving",
        severity: "warning",
        meaning: "The cluster works, but this node has confirmed no read or applied no entry for 3 s. Its \
                  clients get `NO_QUORUM`.",
        steps: &[
            "On the node, run `tenure node check /etc/tenure/node.toml --peers`, and repair the connection \
             that fails.",
            "Give its clients the addresses of all nodes, so that they move by themselves.",
        ],
        manual: "guarantees.md#slow-and-one-sided-faults",
    },
    Runbook {
        code: "disk_hangs",
        severity: "warning",
        meaning: "A node's log has finished no write for 2 s. A leader hands over, and after 60 s the node \
                  ends its process.",
        steps: &[
            "Read `journalctl --dmesg` on its machine for errors of the disk. On a cloud volume, check the \
             limit of operations.",
            "Until the disk works, keep the node from leading with `tenure drain ID`.",
        ],
        manual: "guarantees.md#slow-and-one-sided-faults",
    },
    Runbook {
        code: "node_lagging",
        severity: "warning",
        meaning: "A node is more than 10,000 log entries behind.",
        steps: &[
            "Repeat `tenure status`. If the lag falls, the node is catching up, as after a restart.",
            "If the lag grows, its disk or its link to the leader is too slow for the load.",
        ],
        manual: "operations.md#restart-nodes-one-by-one",
    },
    Runbook {
        code: "node_draining",
        severity: "warning",
        meaning: "A node was drained, or is stopping. It still votes, but does not lead.",
        steps: &["When its maintenance is over, run `tenure drain ID --undo`."],
        manual: "operations.md#restart-nodes-one-by-one",
    },
    Runbook {
        code: "node_removed",
        severity: "warning",
        meaning: "A node that was removed from the cluster still runs. It serves no client.",
        steps: &["On its machine, run `systemctl disable --now tenure`, and take its address out of your \
             clients."],
        manual: "operations.md#replace-a-node",
    },
    Runbook {
        code: "node_out_of_service",
        severity: "critical",
        meaning: "A node's state differs from the majority's, its data went back in time, or the cluster \
                  was recovered without it. It serves no client, and does not recover by itself.",
        steps: &[
            "Stop it, and keep a copy of its data directory for the analysis.",
            "Empty that directory, and add the node anew with `tenure setup replace`.",
        ],
        manual: "operations.md#a-virtual-machine-or-backup-was-restored",
    },
    Runbook {
        code: "node_data_lost",
        severity: "critical",
        meaning: "A member runs on an empty data directory. It has forgotten its votes, so it cannot \
                  rejoin under its id.",
        steps: &[
            "If its disk is only not mounted, stop the node, mount the disk, and start it.",
            "If the data is gone, give the node a new id with `tenure setup replace`. Never run `tenure \
             init` on it.",
        ],
        manual: "operations.md#replace-a-node",
    },
    Runbook {
        code: "node_not_added",
        severity: "critical",
        meaning: "A node with an empty data directory answers, but is no member of the cluster.",
        steps: &[
            "Run `tenure member add` with its addresses, and start the node with the id that the command \
             prints.",
        ],
        manual: "operations.md#replace-a-node",
    },
    Runbook {
        code: "node_of_other_cluster",
        severity: "critical",
        meaning: "A node of another cluster answers at an address of this one.",
        steps: &[
            "Check your `--endpoints` or your context for an address of the other cluster.",
            "If the address is a member's, stop the foreign node there, and start the right one.",
        ],
        manual: "operations.md#the-addresses-have-changed",
    },
    Runbook {
        code: "disk_low",
        severity: "critical",
        meaning: "A node's free space is below `log.reserve`. When a majority is that low, new data is \
                  refused. Renewals, cancels, stops, exits and kill switches go on.",
        steps: &[
            "Grow the disk, or delete other files on it. The node continues by itself.",
            "Never delete a file in the node's data directory.",
        ],
        manual: "operations.md#a-disk-is-full",
    },
    Runbook {
        code: "disk_filling",
        severity: "warning",
        meaning: "At its present rate, a node's disk fills within 14 days. All nodes store the same \
                  history, so equal disks fill on the same day.",
        steps: &[
            "Run `tenure check disk` for the days that are left, and `du -sh /var/lib/tenure/*` to see \
             what grows.",
            "Grow the disks, or lower `log.retain`. The history of orders is never dropped.",
        ],
        manual: "operations.md#a-disk-is-full",
    },
    Runbook {
        code: "clock_skew",
        severity: "warning",
        meaning: "A node's clock differs from the leader's by more than 250 ms. Leases do not depend on \
                  it, but the times in reports do.",
        steps: &["Run `timedatectl` on both machines, and let them follow the same time service."],
        manual: "guarantees.md#what-holds",
    },
    Runbook {
        code: "restart_unsafe",
        severity: "warning",
        meaning: "A running node would not start again from its files, or a setting that needs a restart \
                  was edited.",
        steps: &[
            "On its machine, run `tenure node check /etc/tenure/node.toml`, and correct what it names.",
            "If the edit was intended, restart that node while the other two are healthy.",
        ],
        manual: "install.md#change-a-setting",
    },
    Runbook {
        code: "restart_needed",
        severity: "note",
        meaning: "A reload has found a changed venue, or a moved or removed account. The node keeps the \
                  old settings.",
        steps: &["Restart the nodes one by one, and wait for `tenure check quorum` between them."],
        manual: "exchanges.md#change-a-setting",
    },
    Runbook {
        code: "history_incomplete",
        severity: "warning",
        meaning: "A node lacks history files, and no peer has sent them for half a minute. Exports and \
                  statements of those periods fail.",
        steps: &[
            "Start a node that has the files. The others then fetch them.",
            "If no node has them, only the restore of a backup brings them back.",
        ],
        manual: "reconciliation.md#statements-and-exports",
    },
];
