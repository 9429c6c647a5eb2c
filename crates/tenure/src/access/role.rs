//! `tenure role list`: the roles, and the requests that each of them may send. Asks no node.

use anyhow::Result;
use clap::Subcommand;
use cli_common::output::{Format, Table};
use domain::{Permission, Role};
use serde::Serialize;
use wire::Method;

#[derive(Subcommand, Debug)]
pub enum RoleCommand {
    /// Show the table of roles. From viewer to admin, each role includes the permissions of those above it.
    List,
}

#[derive(Serialize)]
struct RoleView {
    role: &'static str,
    meaning: &'static str,
    /// gRPC methods that this role may call, without those of the role that it includes. HTTP routes follow
    /// their method.
    methods: Vec<&'static str>,
}

pub fn run(command: &RoleCommand, format: Format) -> Result<()> {
    let RoleCommand::List = command;
    let roles =
        Role::ALL.map(|role| RoleView { role: role.name(), meaning: meaning(role), methods: methods(role) });
    Ok(format.many(&roles, |roles| {
        let mut table = Table::with_head(&["role", "may also", "requests"]);
        for RoleView { role, meaning, methods } in roles {
            table.row([*role, meaning, methods.first().unwrap_or(&"")]);
            methods.iter().skip(1).for_each(|method| table.row(["", "", method]));
        }
        table
    })?)
}

fn meaning(role: Role) -> &'static str {
    match role {
        Role::Viewer => "read leases, keys, orders and the state of the cluster",
        Role::Trader => "acquire leases, write keys, submit and cancel orders",
        Role::Operator => "stop and resume trading, drain nodes, read the audit history",
        Role::Admin => "change the desk, the members, the users and the feature level",
        Role::Backup => "(includes no other role) make backups and restore drills",
        Role::Client => "(includes no other role) use all keys and leases but those of strategies",
    }
}

/// Returns the gRPC methods that a role adds to the one that it includes. Those open to all are left out.
fn methods(role: Role) -> Vec<&'static str> {
    let included = match role {
        Role::Viewer | Role::Backup | Role::Client => None,
        Role::Trader => Some(Role::Viewer),
        Role::Operator => Some(Role::Trader),
        Role::Admin => Some(Role::Operator),
    };
    let is_added = |method: &Method| {
        let permission = access::permission(*method);
        let is_included = included.is_some_and(|included| included.has(permission));
        permission != Permission::Open && role.has(permission) && !is_included
    };
    Method::ALL.into_iter().filter(is_added).map(Method::name).collect()
}
