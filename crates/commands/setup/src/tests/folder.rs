//! The commands that change a set-up folder.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::time::SystemTime;

use store::{Identity, RealDisk};

use super::{Desk, PORTS, URL, assert_has, differing, refused};
use crate::certificates::{AUTHORITY_DAYS, DAY};

#[test]
fn created_folder_keeps_secrets_apart() {
    let desk = Desk::empty();
    let printed = format!("{:?}", desk.run("CREATE").unwrap());
    let files = desk.files();
    let holders = |secret: &str| {
        assert!(!printed.contains(secret.trim()), "{printed}");
        Vec::from_iter(
            files.iter().filter(|(_, text)| text.contains(secret.trim())).map(|(path, _)| path.as_str()),
        )
    };

    assert_eq!(holders(&files["authority/authority.key"]), ["authority/authority.key"]);
    assert_eq!(holders(&files["a/tls/node.key"]), ["a/tls/node.key"]);
    assert_eq!(holders(&files["operator/admin.token"]), ["operator/admin.token", "secrets/admin.token"]);
    assert_eq!(holders(URL), ["a/notify/slack.url", "b/notify/slack.url", "c/notify/slack.url"]);
    for path in files.keys().map(|path| desk.path(path)) {
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600, "{path:?}");
        assert_eq!(path.parent().unwrap().metadata().unwrap().mode() & 0o777, 0o700, "{path:?}");
    }
    desk.assert_certified("c");
    assert!(!desk.run("CREATE").unwrap().changed);
}

#[test]
fn wrong_arguments_write_nothing() {
    let desk = Desk::empty();
    let two = "create DIR --node a=10.0.0.1 --node b=10.0.0.2";
    for (more, cause) in [
        ("", "a cluster has 3 or 5 nodes, and 2"),
        ("--node c=10.0.0.3 --node d=10.0.0.4", "and 4"),
        ("--node A=10.0.0.3", "twice"),
        ("--node c=10.0.0.2", "both have the address"),
        ("--node c=127.0.0.1", "loopback"),
        ("--node c=0.0.0.0", "nobody can connect"),
        ("--node c=10.0.0.256", "neither an IP address"),
        ("--node 10.0.0.3=c", "then the address: c=10.0.0.3"),
        ("--node ../c=10.0.0.3", "must have 1 to 64"),
        ("--node operator=10.0.0.3", "needs the name"),
        ("--node c=10.0.0.3 --name none", "--name"),
        ("--node c=10.0.0.3 --listen d=0.0.0.0", "no --node does"),
        ("--node c=10.0.0.3 --port http=7101", "two listeners"),
        ("--node c=10.0.0.3 --profile wan", "--round-trip"),
        ("--node c=10.0.0.3 --notify telegram=HOME/url", "sendMessage"),
        (&format!("--node c=10.0.0.3 --notify slack={URL}"), "not the URL"),
        (&format!("--node c=10.0.0.3 --notify {URL}?a=b"), "the kind must be"),
    ] {
        let refusal = refused(desk.run(&format!("{two} {more}")));
        assert_has(&refusal, cause);
        assert!(!refusal.contains("secret-path") && !desk.path("").exists(), "{refusal}");
    }
}

#[test]
fn foreign_directory_is_refused() {
    let desk = Desk::empty();
    assert_has(&refused(desk.run("create HOME --name x --node a=::1 --node b=x --node c=y")), "NOT_EMPTY");
    assert_has(&refused(desk.run("renew HOME")), "NO_FOLDER");
}

#[test]
fn other_arguments_stop_with_difference() {
    let desk = Desk::created();
    let before = desk.files();
    fs::write(desk.home.path().join("other"), "https://hooks.example/other").unwrap();

    assert_has(&refused(desk.run("CREATE --profile robust")), "--profile is lan there, not robust");
    assert_has(&refused(desk.run("create DIR --node a=::1 --node b=x --node c=y")), "not a=::1,b=x,c=y");
    assert_has(&refused(desk.run("CREATE --notify json=HOME/other")), "has no --notify json");
    fs::rename(desk.home.path().join("other"), desk.home.path().join("url")).unwrap();
    assert_has(&refused(desk.run("CREATE")), "another URL");
    assert_eq!(desk.files(), before);
}

#[test]
fn order_of_nodes_is_no_difference() {
    let line = format!("create DIR --node c=NET.3 --node a=NET.1 --node b=NET.2 --port {PORTS}");
    assert!(!Desk::created().run(&line).unwrap().changed);
}

#[test]
fn create_restores_lost_files() {
    let desk = Desk::created();
    let before = desk.files();
    fs::remove_dir_all(desk.path("operator")).unwrap();
    fs::remove_dir_all(desk.path("b")).unwrap();
    fs::remove_file(desk.path("authority/authority.crt")).unwrap();
    assert_has(&refused(desk.run("renew DIR")), "INCOMPLETE");

    desk.run("CREATE").unwrap();
    assert_eq!(differing(&before, &desk.files()), ["b/tls/node.crt", "b/tls/node.key"]);
    desk.assert_certified("b");

    // A new token would match no node's file.
    fs::remove_file(desk.path("operator/admin.token")).unwrap();
    fs::remove_file(desk.path("secrets/admin.token")).unwrap();
    assert_has(&refused(desk.run("CREATE")), "admin.token is lost");
}

#[test]
fn renewal_changes_only_certificates() {
    let desk = Desk::created();
    let before = desk.files();
    desk.run("renew DIR --days 2").unwrap();
    assert_eq!(differing(&before, &desk.files()), ["a/tls/node.crt", "b/tls/node.crt", "c/tls/node.crt"]);
    desk.assert_certified("a");

    fs::write(desk.path("authority/authority.key"), &before["a/tls/node.key"]).unwrap();
    assert_has(&refused(desk.run("renew DIR")), "does not belong to its certificate");
    fs::remove_file(desk.path("authority/authority.key")).unwrap();
    assert_has(&refused(desk.run("move DIR --node a=NET.9")), "lacks authority.key");
    assert!(!desk.run("CREATE").unwrap().changed);
}

/// The first step of "Replace the CA" in docs/security.md: the old CA still signs.
#[test]
fn renewal_keeps_next_authority() {
    let desk = Desk::created();
    let key = tls::authority::new_key().unwrap();
    let next =
        tls::authority::self_sign(&key, "next", SystemTime::now(), DAY * (AUTHORITY_DAYS + 1)).unwrap();
    fs::write(desk.path("authority/authority.crt"), desk.read("authority/authority.crt") + &next).unwrap();

    assert!(!desk.run("renew DIR").unwrap().next.join("\n").contains("--drop-old-ca"));
}

#[test]
fn move_keeps_edits_and_key() {
    let desk = Desk::created();
    desk.edit("b/node.toml", ":9603\"", ":9613\" # mine");
    desk.add_bot("grid");
    let key = desk.read("b/tls/node.key");

    let moved = desk.run("move DIR --node b=[::1] --listen b=::").unwrap();
    assert_has(&moved.notes.join("\n"), "for 365 days");
    assert_has(&desk.read("b/node.toml"), "redis = \"[::]:9613\" # mine");
    assert_has(&desk.read("b/node.toml"), "[advertise]\napi = \"[::1]:9601\"");
    for follower in ["operator", "backup", "bots/grid", "a"] {
        assert_has(&desk.read(&format!("{follower}/manifest.toml")), "\"[::1]:9601\"");
    }
    assert_eq!(desk.read("b/tls/node.key"), key);
    desk.assert_certified("b");

    assert!(!desk.run("move DIR --node b=::1").unwrap().changed);
    assert_has(&refused(desk.run("move DIR --node b=NET.1")), "both have the address");
    assert_has(&refused(desk.run("move DIR --node d=NET.4")), "its nodes are a, b, c");
}

#[test]
fn total_loss_numbers_nodes_anew() {
    let desk = Desk::created();
    desk.edit("c/node.toml", "id = 3", "id = 5");
    let key = desk.read("c/tls/node.key");

    fs::write(desk.path("operator/admin.token"), "tenure_rotated\n").unwrap();
    desk.run("replace DIR --all-lost --node a=NET.7 --yes").unwrap();
    assert_has(&desk.read("b/node.toml"), &access::token::hex_hash_of("tenure_rotated"));
    assert_has(&desk.read("c/node.toml"), "id = 3");
    assert_ne!(desk.read("c/tls/node.key"), key);
    desk.assert_certified("a");
    desk.assert_certified("c");
}

#[test]
fn removed_receiver_leaves_no_trace() {
    let desk = Desk::created();
    desk.edit("a/node.toml", "kind = \"slack\"", "kind = \"slack\" # mine");
    let before = desk.files();

    desk.run("notify DIR slack=HOME/url heartbeat=HOME/url").unwrap();
    assert_has(
        &desk.read("c/node.toml"),
        "[notify.heartbeat]\nkind = \"heartbeat\"\nurl = { file = \"notify/heartbeat.url\" }",
    );
    desk.run("notify DIR --remove heartbeat").unwrap();
    assert_eq!(desk.files(), before);

    let repeated = desk.run("notify DIR --remove heartbeat").unwrap();
    assert_eq!(repeated.notes, ["the folder has no receiver heartbeat"]);
    assert!(repeated.next.is_empty());

    // The first node's file must not change if the last one's is wrong.
    desk.edit("c/node.toml", "profile = \"lan\"", "profile = \"wan\"");
    assert_has(&refused(desk.run("notify DIR json=HOME/url")), "c/node.toml");
    assert_eq!(differing(&before, &desk.files()), ["c/node.toml"]);
}

#[test]
fn copied_text_is_accepted_or_named() {
    let desk = Desk::created();
    let typed = desk.read("a/node.toml").replace(" = ", "\u{a0}=\u{200b} ").replace('\n', "\r");
    fs::write(desk.path("a/node.toml"), typed).unwrap();
    desk.assert_certified("a");

    let url = desk.home.path().join("url");
    fs::write(&url, format!("\u{200b}{URL}\u{a0}\r")).unwrap();
    desk.run("notify DIR json=HOME/url").unwrap();
    assert_eq!(desk.read("a/notify/json.url"), format!("{URL}\n"));

    fs::write(&url, URL.replace('-', "\u{2013}")).unwrap();
    assert_has(
        &refused(desk.run("notify DIR json=HOME/url")),
        "url: line 1, column 29 has a typographic dash",
    );
    desk.edit("b/node.toml", "name = \"b\"", "name = “b”");
    assert_has(&refused(desk.run("renew DIR")), "line 6, column 8 has a curly quotation mark");
}

#[test]
fn relative_data_runs_in_place() {
    let desk = Desk::empty();
    let next = desk.run("CREATE --data data").unwrap().next.join("\n");
    assert_has(&next, "tenure node --config");
    assert!(!next.contains("scp -r"), "{next}");
}

#[test]
fn replacement_names_old_data() {
    let desk = Desk::empty();
    desk.run("CREATE --data data").unwrap();
    let data = desk.path("c/data");
    fs::create_dir_all(&data).unwrap();
    Identity { node_id: 5, cluster_id: [1; 16], incarnation: [2; 16] }
        .replace(&RealDisk::shared(data))
        .unwrap();

    let notes = desk.run("replace DIR --all-lost --yes").unwrap().notes;
    assert_has(&notes.join("\n"), "c/data has the data of node 5");
}

#[test]
fn move_of_a_majority_needs_stopped_nodes() {
    let desk = Desk::created();
    let count = |steps: &[String], text| steps.iter().filter(|step| step.contains(text)).count();

    let one = desk.run("move DIR --node a=NET.4").unwrap().next;
    assert_eq!(
        [count(&one, "systemctl restart"), count(&one, "member update"), count(&one, "--config")],
        [1, 1, 0]
    );

    // The node that stays learns both addresses, and each of the others one.
    let two = desk.run("move DIR --node b=NET.5 --node c=NET.6").unwrap().next;
    assert_eq!(
        [count(&two, "systemctl stop"), count(&two, "member update"), count(&two, "--config")],
        [3, 4, 4]
    );
}
