//! The installation of a node's folder.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use super::machine::{Host, SERVICE_ID};
use super::{Desk, assert_has, differing};
use crate::install::Systemd;

const CONFIG: &str = "etc/tenure/node.toml";

#[test]
fn node_is_installed_once() {
    let (desk, host) = (Desk::created(), Host::new());
    let empty = host.files();
    assert!(host.install(&desk, "a --dry-run").unwrap().report.changed);
    assert_eq!((host.files(), host.systemd.active.borrow().len()), (empty, 0));

    let first = host.install(&desk, "a").unwrap();
    assert_eq!(first.actions, ["systemctl enable tenure.service", "systemctl start tenure.service"]);
    assert_eq!(host.files()[CONFIG], desk.read("a/node.toml"));
    node::config::Config::load(&host.path(CONFIG)).unwrap().check_passwords().unwrap();
    let key = host.path("etc/tenure/tls/node.key");
    assert_eq!(key.metadata().unwrap().mode() & 0o777, 0o640);
    assert!(!rustix::process::geteuid().is_root() || key.metadata().unwrap().gid() == SERVICE_ID);

    let second = host.install(&desk, "a").unwrap();
    assert!(!second.report.changed && second.actions.is_empty() && !second.restart_needed, "{second:?}");

    fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
    assert_eq!(host.install(&desk, "a").unwrap().report.files, [key.display().to_string()]);
}

#[test]
fn copied_folder_becomes_private() {
    let (desk, host) = (Desk::created(), Host::new());
    let copy = desk.home.path().join("a");
    fs::rename(desk.path("a"), &copy).unwrap();
    fs::set_permissions(&copy, fs::Permissions::from_mode(0o755)).unwrap();

    assert_has(&host.install(&desk, "../a").unwrap().to_string(), "no longer needed: rm -r");
    assert_eq!(copy.metadata().unwrap().mode() & 0o777, 0o700);
}

#[test]
fn running_node_is_never_restarted() {
    let (desk, host) = (Desk::created(), Host::new());
    host.install(&desk, "a").unwrap();

    desk.run("renew DIR").unwrap();
    desk.run("notify DIR json=HOME/url --remove slack").unwrap();
    let reloaded = host.install(&desk, "a").unwrap();
    assert_eq!(
        (reloaded.actions.clone(), reloaded.restart_needed),
        (vec!["systemctl reload tenure.service".into()], false)
    );
    assert!(!host.path("etc/tenure/notify/slack.url").exists());

    for step in ["password DIR", "password DIR --finish"] {
        desk.run(step).unwrap();
        let rotated = host.install(&desk, "a").unwrap();
        assert!(!rotated.restart_needed && rotated.actions == reloaded.actions, "{rotated:?}");
    }

    desk.edit("a/node.toml", "\"lan\"", "\"robust\"");
    let edited = host.install(&desk, "a").unwrap();
    assert!(edited.restart_needed && edited.actions.is_empty(), "{edited:?}");
    let again = host.install(&desk, "a").unwrap();
    assert!(again.restart_needed && !again.report.changed, "{again:?}");

    host.systemd.systemctl(&["restart", "tenure.service"]).unwrap();
    let restarted = host.install(&desk, "a").unwrap();
    assert!(!restarted.restart_needed && !restarted.report.changed, "{restarted:?}");

    // A node that recovers its log has read its files, and cannot reload.
    host.systemd.is_starting.set(true);
    desk.run("notify DIR slack=HOME/url").unwrap();
    let starting = host.install(&desk, "a").unwrap();
    assert!(starting.restart_needed && starting.actions.is_empty(), "{starting:?}");
}

#[test]
fn hand_edit_is_not_lost() {
    let (desk, host) = (Desk::created(), Host::new());
    host.install(&desk, "a").unwrap();
    let edited = desk.read("a/node.toml") + "# mine\n";
    host.write(CONFIG, &edited);
    host.assert_refuses(&desk, "a", "EDITED");

    let before = host.files();
    host.install(&desk, "a --overwrite").unwrap();
    assert_eq!(differing(&before, &host.files()), [CONFIG, "etc/tenure/node.toml.edited"]);
    assert_eq!(host.files()["etc/tenure/node.toml.edited"], edited);
}

#[test]
fn failed_service_is_rolled_back() {
    let (desk, host) = (Desk::created(), Host::new());
    host.systemd.failing.set("start");
    host.assert_refuses(
        &desk,
        "a",
        "start has failed\nthe installation was rolled back; next: journalctl --unit tenure.service",
    );
    assert!(!host.path("etc/tenure").exists());

    host.systemd.failing.set("reload");
    host.install(&desk, "a").unwrap();
    desk.run("notify DIR json=HOME/url --remove slack").unwrap();
    host.assert_refuses(&desk, "a", "reload has failed");
    assert!(host.systemd.loaded.borrow().contains_key("notify/slack.url"));
}

#[test]
fn unfit_machine_is_refused() {
    let (desk, mut host) = (Desk::created(), Host::new());
    let taken = TcpListener::bind(format!("{}.1:9603", desk.network)).unwrap();
    host.assert_refuses(&desk, "a", "PORT_IN_USE");
    drop(taken);

    host.systemd.lacks_units.set(true);
    host.assert_refuses(&desk, "b", "the unit tenure.service does not exist");
    host.write("etc/passwd", "");
    host.assert_refuses(&desk, "b", "the user tenure does not exist");
    host.machine.is_privileged = false;
    host.assert_refuses(&desk, "b", "NOT_ROOT");

    // No machine has an address that is reserved for documentation.
    let host = Host::new();
    desk.run("move DIR --node a=192.0.2.1 --node b=192.0.2.2 --node c=192.0.2.3 --listen c=127.0.1.1")
        .unwrap();
    host.assert_refuses(
        &desk,
        "a",
        "WRONG_MACHINE: a listens on 192.0.2.1, which is not an address of this machine",
    );
    host.assert_refuses(&desk, "c", "127.0.1.1 is a loopback address here");
}

#[test]
fn node_below_other_root_can_run() {
    let (desk, mut host) = (Desk::created(), Host::new());
    host.machine.systemd = None;
    host.install(&desk, "a").unwrap();

    let _node = TcpListener::bind(format!("{}.1:9601", desk.network)).unwrap();
    desk.run("renew DIR").unwrap();
    assert!(host.install(&desk, "a").unwrap().report.changed);
}

#[test]
fn unfit_folder_is_refused() {
    let (desk, host) = (Desk::created(), Host::new());
    host.assert_refuses(&desk, "", "the whole set-up folder");
    host.assert_refuses(&desk, "d", "NO_FOLDER");
    host.assert_refuses(&desk, "authority", "has no manifest.toml");

    fs::copy(desk.path("b/node.toml"), desk.path("a/node.toml")).unwrap();
    host.assert_refuses(&desk, "a", "it belongs to node 1, not to node 2");
    fs::write(desk.path("b/notify/slack.url"), "").unwrap();
    host.assert_refuses(&desk, "b", "slack.url is missing or empty");
    desk.edit("c/node.toml", "/var/lib/tenure", "data");
    host.assert_refuses(&desk, "c", "must be an absolute path");
    desk.edit("c/node.toml", "\"tls/authority.crt", "\"../authority/authority.crt");
    host.assert_refuses(&desk, "c", "outside the folder");
}

#[test]
fn occupied_machine_is_refused() {
    let (desk, host) = (Desk::created(), Host::new());
    host.write(CONFIG, "[node]\nid = 1\ndata = \"/var/lib/tenure\"\n");
    host.assert_refuses(&desk, "a --overwrite", "installed by hand");
    fs::remove_file(host.path(CONFIG)).unwrap();

    host.give_data(1);
    host.assert_refuses(&desk, "b --keep-data", "the data of node 1, and this folder is for node 2");
    host.assert_refuses(&desk, "a", "pass --keep-data");
    host.install(&desk, "a --keep-data").unwrap();

    host.assert_refuses(&desk, "b --overwrite", "holds a, not b");
    host.assert_refuses(&Desk::created(), "a --overwrite", "another cluster of the name desk");
}

#[test]
fn replacement_needs_emptied_machine() {
    let (desk, host) = (Desk::created(), Host::new());
    host.install(&desk, "c").unwrap();
    host.give_data(3);
    desk.edit("c/node.toml", "id = 3", "id = 4");
    desk.run("renew DIR").unwrap();

    host.assert_refuses(&desk, "c", "node 3 runs here");
    host.systemd.systemctl(&["stop", "tenure.service"]).unwrap();
    host.assert_refuses(&desk, "c", "FOREIGN_DATA");
    fs::remove_dir_all(host.path("var/lib/tenure")).unwrap();
    assert_has(&host.install(&desk, "c").unwrap().report.next[0], "member promote 4");
}

#[test]
fn other_data_directory_gets_drop_in() {
    let (desk, host) = (Desk::created(), Host::new());
    host.install(&desk, "a").unwrap();
    host.give_data(1);
    desk.edit("a/node.toml", "/var/lib/tenure", "/mnt/tenure");
    host.assert_refuses(&desk, "a", "DATA_ELSEWHERE");

    let host = Host::new();
    assert_eq!(host.install(&desk, "a").unwrap().actions[0], "systemctl daemon-reload");
    assert_has(
        &host.files()["etc/systemd/system/tenure.service.d/setup-data.conf"],
        "ReadWritePaths=/mnt/tenure\n",
    );
    assert_eq!(host.path("mnt/tenure").metadata().unwrap().mode() & 0o777, 0o700);
}

#[test]
fn older_certificate_does_not_come_back() {
    let (desk, host) = (Desk::created(), Host::new());
    host.install(&desk, "a").unwrap();
    let older = desk.read("a/tls/node.crt");
    desk.run("renew DIR --days 700").unwrap();
    host.install(&desk, "a").unwrap();

    desk.edit("a/tls/node.crt", &desk.read("a/tls/node.crt"), &older);
    host.assert_refuses(&desk, "a", "OLDER_COPY");
    assert!(host.install(&desk, "a --overwrite").unwrap().report.changed);
    assert!(!host.install(&desk, "a").unwrap().report.changed);
}
