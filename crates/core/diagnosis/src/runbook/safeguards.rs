//! Runbooks of what fails while trading goes on: certificates, logins, backups, drills and notifications.

use super::Runbook;

pub(super) const RUNBOOKS: &[Runbook] = &[
    Runbook {
        code: "certificate_expiring",
        severity: "warning; critical below 7 days",
        meaning: "A certificate or a CA expires in less than 30 days, or has expired. New connections fail \
                  from then on.",
        steps: &[
            "Run `tenure check cert` to see which one it is.",
            "Run `tenure setup renew DIR`, and install each node's folder again. No restart is needed.",
        ],
        manual: "security.md#renew-certificates",
    },
    Runbook {
        code: "certificate_unusable",
        severity: "warning",
        meaning: "A node cannot load its TLS files, or peers or clients would refuse its certificate. It \
                  keeps its old one until it restarts.",
        steps: &[
            "Do not restart the node yet. Install files that `tenure node check /etc/tenure/node.toml` \
             accepts.",
            "Load them with `tenure cert reload`.",
        ],
        manual: "security.md#renew-certificates",
    },
    Runbook {
        code: "peer_connection_failed",
        severity: "warning",
        meaning: "A node cannot open a new connection to a running member. Their open connection still \
                  works, but would not survive a restart.",
        steps: &[
            "Compare `authority.crt` on both machines, and the dates of their certificates.",
            "Check that the firewall allows the peer port in both directions.",
        ],
        manual: "security.md#renew-certificates",
    },
    Runbook {
        code: "tls_optional",
        severity: "warning",
        meaning: "A listener beyond loopback also serves clients without TLS.",
        steps: &[
            "Once all clients use TLS, set `mode = \"required\"` under `[tls]`, and restart the nodes one \
             by one.",
        ],
        manual: "security.md#switch-a-running-cluster-to-tls",
    },
    Runbook {
        code: "passwords_differ",
        severity: "warning",
        meaning: "The nodes accept different passwords on the Redis port or at the Sentinel, so a client \
                  would fail at a failover.",
        steps: &["Install the current set-up folder on every node. Without one, give all nodes the same \
             password files, and run `systemctl reload tenure`."],
        manual: "election.md#rotate-the-password",
    },
    Runbook {
        code: "permissions_off",
        severity: "critical; a warning on plain loopback without a live venue",
        meaning: "Permissions have been switched off, or were never enforced although a node has TLS, a \
                  listener beyond loopback or a live venue. Every client that reaches a node can trade, and \
                  make itself an admin.",
        steps: &[
            "Read in `tenure audit list` whether an admin has switched them off, and which users were added.",
            "Run `tenure user enforce --dry-run`, give a login to each client that it lists, and run \
             `tenure user enforce on --reason WHY`.",
        ],
        manual: "security.md#enforce-permissions",
    },
    Runbook {
        code: "alerts_off",
        severity: "warning",
        meaning: "The cluster has a live venue, but no receiver of notifications, and nobody has read its metrics \
                  for an hour. A lost stop would go unnoticed.",
        steps: &[
            "Add a receiver with `tenure setup notify`, or let Prometheus scrape the nodes.",
            "If your monitor runs `tenure check health` instead, run \
             `tenure safeguard accept-absence alerts --reason WHY`.",
        ],
        manual: "monitoring.md#get-notified",
    },
    Runbook {
        code: "secret_readable",
        severity: "warning",
        meaning: "Every user of a node's machine can read a file with a password or a key. The node checks that \
                  each minute.",
        steps: &[
            "Run the `chmod` command in the message on that machine.",
            "If other people use the machine, replace the secret.",
        ],
        manual: "security.md#keep-the-secrets-private",
    },
    Runbook {
        code: "key_withdraws",
        severity: "warning",
        meaning: "The API key of a Spot account can withdraw funds, so a thief who reads it on a node can take them. \
                  Tenure never needs that permission. Each node checks it once a minute.",
        steps: &["Switch withdrawals off for the key at the exchange."],
        manual: "security.md#keep-the-secrets-private",
    },
    Runbook {
        code: "token_expiring",
        severity: "warning; critical in the last 2 days",
        meaning: "An access token that was used in the last 36 days expires within 14 days, or has \
                  expired. Its bot then loses its lease, or its timer makes no backups.",
        steps: &[
            "If the token is from the set-up folder, run `tenure setup rotate DIR`, and follow its steps.",
            "For any other token, run `tenure token issue USER --expires 90d`, restart the client with it, \
             and run `tenure token revoke ID` for the old one.",
        ],
        manual: "security.md#rotate-the-tokens",
    },
    Runbook {
        code: "notification_failed",
        severity: "warning",
        meaning: "A node cannot read the URL of a receiver, or keeps failing to deliver to it. You may be \
                  missing messages.",
        steps: &[
            "Run `tenure notify test`, which shows the answer of each receiver to each node.",
            "Replace a dead URL with `tenure setup notify DIR KIND=FILE`. A webhook of your own must \
             answer within 10 s.",
        ],
        manual: "monitoring.md#get-notified",
    },
    Runbook {
        code: "backup_stale",
        severity: "warning",
        meaning: "No backup has succeeded for 2 hours, or for twice the usual interval. A loss of all \
                  nodes would lose everything since the last one.",
        steps: &[
            "On the machine that pulls the backups, read `journalctl -u 'tenure-backup*' -n 20`.",
            "Remove the cause, and run `systemctl restart tenure-backup@CLUSTER.timer`, which also makes a \
             backup at once.",
        ],
        manual: "backups.md#make-backups",
    },
    Runbook {
        code: "backup_at_risk",
        severity: "warning",
        meaning: "A backup has warned. Its disk fills within 14 days, pruning has failed, or its directory \
                  was empty although earlier backups exist.",
        steps: &[
            "Run `tenure check backup DIR` for the details. Then enlarge or mount the disk, or keep fewer \
             days.",
            "If the directory is new on purpose, remove its file `disk/earlier-backup.json`. The next \
             backup without a warning ends the problem.",
        ],
        manual: "backups.md#make-backups",
    },
    Runbook {
        code: "drill_overdue",
        severity: "warning",
        meaning: "No failover drill or restore drill has passed for 36 days, although that drill has a \
                  timer or has recurred.",
        steps: &[
            "Run `tenure drill restore DIR` or `tenure drill failover`, as the problem says.",
            "Check with `systemctl list-timers 'tenure-drill*'` that the monthly timer runs.",
        ],
        manual: "backups.md#rehearse",
    },
    Runbook {
        code: "drill_failed",
        severity: "warning",
        meaning: "The last failover drill or restore drill has failed, so a real one could fail too.",
        steps: &[
            "Read the drill's summary in `tenure audit list --action drill`, and repair what it names.",
            "Repeat the drill. Only a passed one ends the problem.",
        ],
        manual: "backups.md#rehearse",
    },
    Runbook {
        code: "silenced",
        severity: "note",
        meaning: "An operator has muted the notifications of a code or a node. Its problems still show in \
                  the status.",
        steps: &[
            "Run `tenure notify silences` to see when each silence ends. `tenure notify silence --undo` \
             ends one earlier.",
        ],
        manual: "monitoring.md#get-notified",
    },
    Runbook {
        code: "absence_accepted",
        severity: "note",
        meaning: "An admin has accepted that the cluster has no backups, drill or permissions.",
        steps: &["Nothing is to be done. The acceptance ends by itself when that safeguard works again."],
        manual: "backups.md#do-without-a-safeguard",
    },
];
