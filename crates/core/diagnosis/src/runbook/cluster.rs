//! Runbooks of the cluster as a whole: its quorum, its leader, its members and its keys.

use super::Runbook;

pub(super) const RUNBOOKS: &[Runbook] = &[
    Runbook {
        code: "not_initialized",
        severity: "critical",
        meaning: "The nodes run, but belong to no cluster yet.",
        steps: &[
            "For a new cluster, start all nodes and run `tenure init` once.",
            "If these nodes replace a lost cluster, do not initialise them. Run `tenure backup restore \
             DIR` instead.",
        ],
        manual: "install.md#from-three-empty-machines",
    },
    Runbook {
        code: "no_quorum",
        severity: "critical",
        meaning: "No majority of the nodes answers, so nothing is committed. Bots lose their leases. Open \
                  orders and stops stay at the exchange, and can still be filled. But on a futures account \
                  with a countdown, the exchange cancels them.",
        steps: &[
            "Start nodes with `systemctl start tenure` until a majority runs, or repair the network between \
             them. Nothing is lost then.",
            "If that takes long, stop the bots, and run `tenure venue cancel-all --break-glass` \
             on a node's machine. It cancels the open orders without the cluster, and leaves \
             the stops.",
            "Only if two machines will never come back, run `tenure recover` on the survivor. If all \
             three are lost, install new nodes and run `tenure backup restore DIR`.",
        ],
        manual: "operations.md#two-of-three-nodes-are-lost",
    },
    Runbook {
        code: "no_commits",
        severity: "critical",
        meaning: "There is a leader, but it has committed nothing for 3 s, because no majority of the \
                  disks finishes its writes.",
        steps: &[
            "Start any node that is down, so that a healthy disk joins the majority.",
            "Look for `disk_hangs` or `disk_low` in the same status, and repair those disks.",
        ],
        manual: "guarantees.md#slow-and-one-sided-faults",
    },
    Runbook {
        code: "leader_slow",
        severity: "warning",
        meaning: "The leader commits slowly, or its route to an exchange is slow. It has found no node \
                  that would be much faster.",
        steps: &[
            "Check the disks of all nodes, and the leader's network.",
            "If only the leader's machine is at fault, run `tenure leader transfer`.",
        ],
        manual: "guarantees.md#slow-and-one-sided-faults",
    },
    Runbook {
        code: "leader_not_active",
        severity: "warning",
        meaning: "A new leader has not completed its failover, so gateway accounts take no orders.",
        steps: &[
            "Run `tenure history` to see the last step that the failover has reached. The leader's log has \
             the cause.",
            "If the failover is stuck, choose another leader with `tenure leader transfer --to ID`.",
        ],
        manual: "guarantees.md#failover-time",
    },
    Runbook {
        code: "no_failure_tolerance",
        severity: "warning",
        meaning: "The cluster works, but the loss of one more voter would end its quorum.",
        steps: &[
            "Do not restart or upgrade any healthy node now.",
            "Bring back the voter that the status shows as down or lagging. `tenure check quorum` tells \
             you when it counts again.",
        ],
        manual: "operations.md#restart-nodes-one-by-one",
    },
    Runbook {
        code: "too_few_voters",
        severity: "warning",
        meaning: "The cluster once had three voters, and has fewer now.",
        steps: &[
            "If `tenure member list` shows a learner, run `tenure member promote ID`. Otherwise add a node \
             first.",
            "To stay this small on purpose, run `tenure member accept-fewer --reason WHY`.",
        ],
        manual: "operations.md#replace-a-node",
    },
    Runbook {
        code: "versions_differ",
        severity: "warning",
        meaning: "The nodes run different versions, as they do in the middle of an upgrade.",
        steps: &["Run `tenure upgrade plan`, and upgrade the next node that it names."],
        manual: "upgrading.md",
    },
    Runbook {
        code: "upgrade_unfinished",
        severity: "warning; critical if a version was skipped",
        meaning: "All nodes run the new version, but its new functions are still switched off. If the cluster \
                  has skipped a version, it refuses all writes and orders until then.",
        steps: &[
            "Read in `tenure upgrade plan` what will change for your desk.",
            "When you no longer want to go back, run `tenure upgrade finish --reason WHY`. That cannot be \
             undone.",
        ],
        manual: "upgrading.md#finish-the-upgrade",
    },
    Runbook {
        code: "memory_low",
        severity: "warning; critical at 100 %",
        meaning: "The state takes 80 % of what the smallest voter can hold. At 100 % new keys and entry \
                  orders are refused. Renewals, exits and cancels go on.",
        steps: &[
            "Delete keys that you do not need, or the state of an unused lease with `tenure lease state \
             delete NAME`.",
            "Give every node more memory, and restart the nodes one by one.",
            "If a burst of orders is the cause, you can wait: closed orders free most of their memory \
             after a day.",
        ],
        manual: "operations.md#memory-is-low",
    },
    Runbook {
        code: "reserve_used_up",
        severity: "critical",
        meaning: "Memory or disk space is short, and a strategy has used up its part of the reserve. Its \
                  exits are refused, and it cannot cancel a stop that its position needs.",
        steps: &[
            "End the shortage, which `memory_low` or `disk_low` names.",
            "To close the strategy's positions before that, run `tenure kill-switch engage --scope \
             strategy:NAME --flatten`.",
        ],
        manual: "operations.md#the-reserve-for-exits",
    },
    Runbook {
        code: "key_store_full",
        severity: "warning",
        meaning: "All databases together have 100,000 keys. New keys are refused, except elections and the \
                  leases of the desk.",
        steps: &[
            "Find the client that writes keys without an expiry, and delete those keys.",
            "Move caches and queues to a Redis server. The limit is fixed.",
        ],
        manual: "redis.md#what-differs-from-redis",
    },
    Runbook {
        code: "election_vacant",
        severity: "critical",
        meaning: "No process has held a declared election for 30 s.",
        steps: &[
            "Start a candidate.",
            "If candidates run, check that they reach this cluster and use database 0.",
        ],
        manual: "election.md#watch-the-election",
    },
    Runbook {
        code: "election_endless",
        severity: "critical",
        meaning: "The lock of a declared election has no expiry, so no standby can ever take over. Its holder may \
                  have died between `SETNX` and `EXPIRE`, or a move from Redis has closed the election.",
        steps: &[
            "During a move from Redis, finish the move.",
            "Otherwise give the lock its usual TTL with `PEXPIRE NAME MS`, and let the bots take it with one \
             `SET NX PX`.",
        ],
        manual: "election.md#watch-the-election",
    },
    Runbook {
        code: "election_flapping",
        severity: "warning",
        meaning: "An election has lost five holders within five minutes.",
        steps: &[
            "Run `tenure lease history NAME`. Holders that `expired` crash or renew too late. Holders that \
             were `replaced` have a rival that writes the key without `NX`.",
            "If the lock is meant to change hands all the time, run `tenure election remove NAME --reason \
             WHY`.",
        ],
        manual: "election.md#watch-the-election",
    },
    Runbook {
        code: "writes_refused",
        severity: "note",
        meaning: "Within the last hour a node has refused writes of a Redis client, for a limit or as \
                  unknown commands. Many clients hide such errors.",
        steps: &[
            "Search the node's log for `write of a Redis client refused`, which has the client's address. \
             Keep that client's data in Redis.",
        ],
        manual: "redis.md#refused-writes",
    },
];
