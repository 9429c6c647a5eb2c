//! The pages that only lead to another one. Messages, config files and systemd units of released builds name
//! them, so their paths and anchors must stay.

/// The former page, and each of its topics with its place today. A topic's heading gives the former anchor.
const MOVED: [(&str, &[(&str, &str)]); 14] = [
    (
        "access",
        &[("Users and permissions", "security.md"), ("The role backup", "security.md#users-and-roles")],
    ),
    ("ansible", &[("Ansible", "install.md#with-ansible")]),
    ("console", &[("Console", "monitoring.md#the-console")]),
    ("containers", &[("Containers", "install.md#in-containers")]),
    ("direct-bot", &[("A bot on a direct account", "ccxt.md#send-orders-yourself")]),
    ("drills", &[("Drills", "backups.md#rehearse")]),
    ("lease-exec", &[("Run any program under a lease", "standby.md")]),
    ("logs-and-traces", &[("Logs and traces", "monitoring.md#logs-and-traces")]),
    ("notifications", &[("Notifications", "monitoring.md#get-notified")]),
    (
        "positions",
        &[
            ("Positions", "reconciliation.md#positions"),
            ("Restored orders", "backups.md#trade-again-after-a-restore"),
        ],
    ),
    ("safeguards", &[("Safeguards", "backups.md#do-without-a-safeguard")]),
    (
        "service-levels",
        &[
            ("Service levels", "monitoring.md#service-levels"),
            ("Stops of trading", "monitoring.md#halts-of-trading"),
        ],
    ),
    (
        "setup-folder",
        &[
            ("The set-up folder", "install.md#the-set-up-folder"),
            ("The folder is lost", "security.md#the-folder-is-lost"),
        ],
    ),
    (
        "tls",
        &[
            ("Certificates", "security.md#create-the-certificates"),
            ("Replace the CA", "security.md#replace-the-ca"),
        ],
    ),
];

/// Returns the path and the text of each such page.
pub(super) fn pages() -> impl Iterator<Item = (String, String)> {
    MOVED.into_iter().map(|(page, topics)| {
        let mut text = String::from("*This page is generated, so that older links keep working.*\n");
        for (heading, place) in topics {
            text += &format!("\n## {heading}\n\nSee [{place}]({place}).\n");
        }
        (format!("docs/{page}.md"), text)
    })
}
