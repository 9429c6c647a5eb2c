//! A new set-up folder from the machines of a lost one.

use std::fs;

use anyhow::Result;

use super::machine::Host;
use super::rotate::Model;
use super::{Desk, assert_has, differing, refused};
use crate::disk::STEPS_LEFT;
use crate::report::Report;

/// The folders on each machine.
const PARTS: [&[&str]; 3] = [&["a", "bots/grid"], &["b", "bots/grid"], &["c", "backup"]];

/// Installs a folder with a bot on three machines.
fn installed() -> (Desk, [Host; 3]) {
    let desk = Desk::created();
    desk.add_bot("grid");
    let hosts = [Host::new(), Host::new(), Host::new()];
    install(&desk, &hosts);
    (desk, hosts)
}

fn install(desk: &Desk, hosts: &[Host; 3]) {
    for (host, parts) in hosts.iter().zip(PARTS) {
        for part in parts {
            host.install(desk, part).unwrap();
        }
    }
}

fn rebuild(desk: &Desk, hosts: &[Host], flags: &str) -> Result<Report> {
    fs::write(desk.home.path().join("token"), "\u{200b}tenure_from_socket\u{a0}\r").unwrap();
    let copies = Vec::from_iter(hosts.iter().map(|host| host.path("").display().to_string()));
    desk.run(&format!("rebuild DIR {} --admin-token HOME/token {flags}", copies.join(" ")))
}

#[test]
fn new_authority_comes_in_stages() {
    let (desk, hosts) = installed();
    let cluster = Model::of(&desk);
    let lost = desk.files();
    fs::remove_dir_all(desk.path("")).unwrap();
    assert_has(&refused(desk.run("renew DIR")), "tenure setup rebuild");

    // A killed run leaves no folder, and does not hinder the next one.
    STEPS_LEFT.set(40);
    assert!(rebuild(&desk, &hosts, "").is_err() && !desk.path("").exists());
    STEPS_LEFT.set(usize::MAX);
    rebuild(&desk, &hosts, "").unwrap();
    assert!(!desk.run("CREATE").unwrap().changed);
    assert_has(&refused(rebuild(&desk, &hosts, "")), "NOT_EMPTY");

    // The nodes keep their certificates until the rotation has brought both CAs to every machine.
    for file in ["a/tls/node.crt", "b/notify/slack.url", "secrets/redis.password", "bots/grid/token"] {
        assert_eq!(desk.read(file), lost[file], "{file}");
    }
    assert!(desk.read("bots/grid/authority.crt").ends_with(&lost["authority/authority.crt"]));
    assert_has(&refused(desk.run("renew DIR")), "NEW_AUTHORITY");

    cluster.add("admin", "tenure_from_socket", None);
    assert_has(&cluster.rotate(&desk, "").unwrap().next.join("\n"), "--finish --others");
    install(&desk, &hosts);
    let finished = cluster.finish(&desk, "--others").unwrap();
    cluster.assert_has_only_tokens_of(&desk);
    assert_has(&finished.next[0], "--new-keys");

    assert_has(&desk.run("renew DIR --new-keys").unwrap().next.join("\n"), "--drop-old-ca");
    install(&desk, &hosts);
    assert_ne!(hosts[0].files()["etc/tenure/tls/node.key"], lost["a/tls/node.key"]);
}

#[test]
fn password_rotation_goes_on() {
    let (desk, hosts) = installed();
    desk.run("password DIR").unwrap();
    hosts[1].install(&desk, "b").unwrap();
    let lost = desk.files();
    fs::remove_dir_all(desk.path("")).unwrap();

    assert_has(&rebuild(&desk, &hosts, "").unwrap().notes.join("\n"), "being rotated");
    for (file, text) in lost.iter().filter(|(file, _)| file.ends_with("redis.password")) {
        assert_eq!(desk.read(file), *text, "{file}");
    }
    assert!(!desk.run("password DIR").unwrap().changed);
}

#[test]
fn peers_get_authority_before_move() {
    let (desk, hosts) = installed();
    fs::remove_dir_all(desk.path("")).unwrap();
    rebuild(&desk, &hosts, "").unwrap();

    let next = desk.run("move DIR --node a=NET.4").unwrap().next;
    let nodes = next
        .iter()
        .filter_map(|command| command.strip_prefix("ssh ")?.split_once("setup install "))
        .map(|(_, node)| node);
    assert_eq!(Vec::from_iter(nodes), ["b", "c", "a"]);
}

#[test]
fn older_copy_lends_its_authority() {
    let (desk, hosts) = installed();
    let copy = desk.copy();
    desk.run("notify DIR json=HOME/url").unwrap();
    install(&desk, &hosts);
    let lost = desk.files();
    fs::remove_dir_all(desk.path("")).unwrap();

    let with_key = |file: &str| rebuild(&desk, &hosts, &format!("--ca-key {}", copy.path(file).display()));
    assert_has(&refused(with_key("a/tls/node.key")), "does not belong to its certificate");
    with_key("authority/authority.key").unwrap();

    // Only the admin's token, its hash and the bot's command for the checks are not on the machines.
    let expected = [
        "a/node.toml",
        "b/node.toml",
        "bots/grid/bot.toml",
        "c/node.toml",
        "operator/admin.token",
        "secrets/admin.token",
    ];
    assert_eq!(differing(&lost, &desk.files()), expected);
    desk.run("renew DIR").unwrap();
    install(&desk, &hosts);
}

#[test]
fn wrong_copies_write_nothing() {
    let (desk, [first, second, third]) = installed();
    fs::remove_dir_all(desk.path("")).unwrap();
    let stranger = Host::new();
    stranger.install(&Desk::created(), "c").unwrap();
    fs::remove_file(second.path("etc/systemd/system/tenure-bot-grid.service")).unwrap();

    assert_has(&refused(rebuild(&desk, &[Host::new()], "")), "has no etc/tenure/installed");
    assert_has(&refused(rebuild(&desk, &[first, stranger], "")), "the node c of another cluster");
    assert_has(&refused(rebuild(&desk, &[second, third], "")), "tenure-bot-grid.service is missing");
    assert!(!desk.path("").exists());
}
