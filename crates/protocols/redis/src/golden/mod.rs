//! Golden tests of the Redis protocol: each line of a script is a request as a client types it, and its exact
//! reply.
//!
//! The replies are those of redis-server 7.0.15 wherever it has the command. The state is a real one, in
//! memory. Directives:
//! * `@advance MS` moves the log's clock
//! * `@fail NAME` makes the group fail, `@recover` ends that
//! * `@lead NODE` or `@lead nobody` changes the leader
//! * `@prove` makes the quorum probe of a Sentinel
//! * `@other REQUEST` sends a request of another client
//! * `@hear => MESSAGES` compares the messages received since the last one

use domain::{Access, LeasePrefix, Rights, Role, Serial, User};

use crate::error::Failure;
use crate::options::{Options, Purpose};
use crate::testing::Bench;

/// Runs all lines of a script, and fails at the end with every reply that differs.
fn run_script(conversation: &str, options: Options) {
    let mut bench = Bench::new(options);
    let mut mismatches = Vec::new();
    for (number, line) in conversation.lines().enumerate() {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }

        if let Some(expected) = line.strip_prefix("@hear => ") {
            let heard = bench.hear();
            if heard != expected {
                mismatches.push(format!("line {}\n  expected {expected}\n  heard    {heard}", number + 1));
            }
            continue;
        }
        if let Some(directive) = line.strip_prefix('@') {
            run_directive(&mut bench, directive);
            continue;
        }

        let (request, expected) =
            line.split_once(" => ").unwrap_or_else(|| panic!("line {}: {line}", number + 1));
        let reply = bench.say(request);
        if reply != expected {
            mismatches
                .push(format!("line {}: {request}\n  expected {expected}\n  said     {reply}", number + 1));
        }
    }
    assert!(mismatches.is_empty(), "\n{}", mismatches.join("\n"));
}

fn run_directive(bench: &mut Bench, directive: &str) {
    match directive.split_once(' ').unwrap_or((directive, "")) {
        ("other", request) => bench.another(request),
        ("advance", ms) => bench.model.advance(ms.parse().unwrap()),
        ("lead", "nobody") => bench.model.lead(None),
        ("lead", node) => bench.model.lead(Some(domain::NodeId(node.parse().unwrap()))),
        ("prove", _) => bench.prove(),
        ("recover", _) => bench.model.fail(None),
        ("fail", name) => bench.model.fail(Some(match name {
            "no quorum" => Failure::NoQuorum,
            "unknown" => Failure::Unknown,
            "disk low" => Failure::DiskLow,
            "overloaded" => Failure::Overloaded("too many commands are waiting"),
            "out of service" => Failure::OutOfService,
            other => panic!("{other}"),
        })),
        other => panic!("{other:?}"),
    }
}

fn with_flush() -> Options {
    Options { allow_flush: true, ..Options::default() }
}

fn with_password() -> Options {
    Options { passwords: crate::Passwords::new(vec!["secret".into()]), ..Options::default() }
}

/// Returns options with enforced rights for `root`, an admin, and `bot`, a trader with the keys under
/// `desk/`. Both have the password `secret`.
fn with_users() -> Options {
    let leases = [LeasePrefix::new("desk/").unwrap()].into();
    let user = |rights, added| {
        let password = Some(access::password::hash(b"secret", [7; 16]));
        User { rights, password, added: Serial(added) }
    };
    let users = [
        ("root".parse().unwrap(), user(Rights::new(Role::Admin), 1)),
        ("bot".parse().unwrap(), user(Rights { leases, ..Rights::new(Role::Trader) }, 2)),
    ];
    let access = Access { users: users.into(), enforced: true, ..Access::default() };
    let notify_keyspace_events = "KEA".into();
    Options { gate: access.into(), allow_flush: true, notify_keyspace_events, ..Options::default() }
}

#[test]
fn users() {
    run_script(include_str!("users.txt"), with_users());
}

#[test]
fn strings() {
    run_script(include_str!("strings.txt"), Options::default());
}

#[test]
fn ranges() {
    run_script(include_str!("ranges.txt"), Options::default());
}

#[test]
fn hashes() {
    run_script(include_str!("hashes.txt"), Options::default());
}

#[test]
fn lists() {
    run_script(include_str!("lists.txt"), Options::default());
}

#[test]
fn list_moves() {
    run_script(include_str!("list_moves.txt"), Options::default());
}

#[test]
fn sets() {
    run_script(include_str!("sets.txt"), Options::default());
}

#[test]
fn sorted_sets() {
    run_script(include_str!("sorted_sets.txt"), Options::default());
}

#[test]
fn resp3() {
    run_script(include_str!("resp3.txt"), Options::default());
}

#[test]
fn locks() {
    run_script(include_str!("locks.txt"), Options::default());
}

#[test]
fn blocking() {
    run_script(include_str!("blocking.txt"), Options::default());
}

#[test]
fn expiry() {
    run_script(include_str!("expiry.txt"), Options::default());
}

#[test]
fn keys() {
    run_script(include_str!("keys.txt"), with_flush());
}

#[test]
fn leases() {
    run_script(include_str!("leases.txt"), Options::default());
}

#[test]
fn connection() {
    run_script(include_str!("connection.txt"), Options::default());
}

#[test]
fn password() {
    run_script(include_str!("password.txt"), with_password());
}

#[test]
fn server() {
    run_script(include_str!("server.txt"), Options::default());
}

#[test]
fn scripts() {
    run_script(include_str!("scripts.txt"), Options::default());
}

#[test]
fn evaluation() {
    run_script(include_str!("evaluation.txt"), Options::default());
}

#[test]
fn transactions() {
    run_script(include_str!("transactions.txt"), with_flush());
}

#[test]
fn pubsub() {
    run_script(include_str!("pubsub.txt"), with_flush());
}

#[test]
fn notifications() {
    run_script(include_str!("notifications.txt"), with_flush());
}

#[test]
fn sentinel() {
    let purpose = Purpose::Sentinel { master: "mymaster".into() };
    run_script(include_str!("sentinel.txt"), Options { purpose, port: 26379, ..Options::default() });
}

#[test]
fn failures() {
    run_script(include_str!("failures.txt"), Options::default());
}
