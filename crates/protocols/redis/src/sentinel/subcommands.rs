//! `SENTINEL …` and `ROLE` of a Sentinel. Every reply has the fields and the words of Redis's.
//!
//! While the master is down, clients get null instead of its address. A request to change the configuration
//! of the Sentinel returns an error.

use consensus::limits::LEADER_WAIT;
use domain::Permission;

use super::monitored::{Address, Monitored};
use crate::command::{Arity, Call, Subcommand, glob};
use crate::plan::Plan;
use crate::{Error, Reply};

pub(super) static SUBCOMMANDS: &[Subcommand] = &[
    Subcommand { name: "ckquorum", arity: Arity(3), needs: Permission::Connect, handler: ckquorum },
    Subcommand { name: "config", arity: Arity(-4), needs: Permission::Connect, handler: config },
    Subcommand { name: "failover", arity: Arity(3), needs: Permission::Connect, handler: failover },
    // There is nothing to write: only people edit the configuration file.
    Subcommand {
        name: "flushconfig",
        arity: Arity(2),
        needs: Permission::Connect,
        handler: |_| Ok(Plan::ok()),
    },
    Subcommand {
        name: "get-master-addr-by-name",
        arity: Arity(3),
        needs: Permission::Connect,
        handler: get_master_addr_by_name,
    },
    Subcommand {
        name: "is-master-down-by-addr",
        arity: Arity(6),
        needs: Permission::Connect,
        handler: is_master_down_by_addr,
    },
    Subcommand { name: "master", arity: Arity(3), needs: Permission::Connect, handler: master },
    Subcommand { name: "masters", arity: Arity(2), needs: Permission::Connect, handler: masters },
    Subcommand { name: "monitor", arity: Arity(6), needs: Permission::Connect, handler: monitor },
    Subcommand { name: "myid", arity: Arity(2), needs: Permission::Connect, handler: myid },
    Subcommand {
        name: "pending-scripts",
        arity: Arity(2),
        needs: Permission::Connect,
        handler: |_| empty_array(),
    },
    Subcommand { name: "remove", arity: Arity(3), needs: Permission::Connect, handler: set },
    Subcommand { name: "replicas", arity: Arity(3), needs: Permission::Connect, handler: replicas },
    Subcommand { name: "reset", arity: Arity(3), needs: Permission::Connect, handler: reset },
    Subcommand { name: "sentinels", arity: Arity(3), needs: Permission::Connect, handler: sentinels },
    Subcommand { name: "set", arity: Arity(-5), needs: Permission::Connect, handler: set },
    Subcommand { name: "slaves", arity: Arity(3), needs: Permission::Connect, handler: replicas },
];

fn empty_array() -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::Array(vec![])))
}

/// Takes the name of a master, and returns it if this Sentinel has it.
fn take_master(call: &mut Call<'_>) -> Result<Monitored, Error> {
    let name = call.arguments.take()?;
    let monitored = Monitored::of(call.node).filter(|monitored| *monitored.name.as_bytes() == *name);
    monitored.ok_or(Error::NoSuchMaster)
}

pub(super) fn role(call: &mut Call<'_>) -> Result<Plan, Error> {
    let names = Monitored::of(call.node).into_iter().map(|monitored| Reply::text(monitored.name)).collect();
    Ok(Plan::Local(Reply::Array(vec![Reply::text("sentinel"), Reply::Array(names)])))
}

fn get_master_addr_by_name(call: &mut Call<'_>) -> Result<Plan, Error> {
    let address = take_master(call).ok().and_then(|monitored| monitored.address());
    Ok(Plan::Local(match address {
        Some(Address { host, port }) => Reply::Array(vec![Reply::text(host), Reply::text(port)]),
        None => Reply::NullArray,
    }))
}

fn masters(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Reply::Array(Monitored::of(call.node).iter().map(describe_master).collect())))
}

fn master(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(describe_master(&take_master(call)?)))
}

/// Returns an empty list: there are no replicas, see [`super`].
fn replicas(call: &mut Call<'_>) -> Result<Plan, Error> {
    take_master(call)?;
    empty_array()
}

fn sentinels(call: &mut Call<'_>) -> Result<Plan, Error> {
    let monitored = take_master(call)?;
    let describe = |(node, address)| {
        let id = monitored.id(node);
        // As in Redis, the name of a Sentinel is its run id.
        let flags =
            if call.node.options.silent_members.contains(node) { "s_down,sentinel" } else { "sentinel" };
        let mut fields = instance(&id, &address, &id, flags);
        fields.extend([
            field("last-hello-message", 0),
            field("voted-leader", monitored.id(monitored.node())),
            field("voted-leader-epoch", monitored.term()),
        ]);
        Reply::Map(fields)
    };
    Ok(Plan::Local(Reply::Array(monitored.others().into_iter().map(describe).collect())))
}

/// Returns the fields of `SENTINEL MASTER`.
fn describe_master(monitored: &Monitored) -> Reply {
    let unknown = || Address { host: String::new(), port: "0".into() };
    let address = monitored.last_address().unwrap_or_else(unknown);
    let flags = if monitored.down { "s_down,o_down,master" } else { "master" };
    let mut fields = instance(&monitored.name, &address, &monitored.id(monitored.node()), flags);
    fields.extend([
        field("info-refresh", 0),
        field("role-reported", "master"),
        field("role-reported-time", 0),
        field("config-epoch", monitored.term()),
        field("num-slaves", 0),
        field("num-other-sentinels", monitored.sentinels().saturating_sub(1)),
        field("quorum", monitored.quorum()),
        field("failover-timeout", LEADER_WAIT.as_millis()),
        field("parallel-syncs", 1),
    ]);
    Reply::Map(fields)
}

/// Returns the fields that masters and Sentinels have in common.
fn instance(name: &str, address: &Address, id: &str, flags: &'static str) -> Vec<(Reply, Reply)> {
    vec![
        field("name", name),
        field("ip", &address.host),
        field("port", &address.port),
        field("runid", id),
        field("flags", flags),
        field("link-pending-commands", 0),
        field("link-refcount", 1),
        field("last-ping-sent", 0),
        field("last-ok-ping-reply", 0),
        field("last-ping-reply", 0),
        field("down-after-milliseconds", LEADER_WAIT.as_millis()),
    ]
}

/// Returns a field. All values are texts, also numbers.
fn field(name: &'static str, value: impl ToString) -> (Reply, Reply) {
    (Reply::text(name), Reply::text(value.to_string()))
}

/// Checks with a quorum round, and counts the Sentinels that are not down.
fn ckquorum(call: &mut Call<'_>) -> Result<Plan, Error> {
    let monitored = take_master(call)?;
    let is_silent = |(node, _): &(_, Address)| call.node.options.silent_members.contains(*node);
    let silent = monitored.others().into_iter().filter(is_silent).count();

    // The list can be some seconds old, but the round proves a majority.
    let usable = (monitored.sentinels() - silent).max(monitored.quorum());
    Ok(Plan::Read(Box::new(move |view| match view {
        Ok(_) => Reply::Simple(
            format!("OK {usable} usable Sentinels. Quorum and failover authorization can be reached").into(),
        ),
        Err(_) => Error::NoSentinelQuorum.into(),
    })))
}

fn myid(call: &mut Call<'_>) -> Result<Plan, Error> {
    Ok(Plan::Local(Monitored::of(call.node).map_or(Reply::Null, |monitored| Reply::text(monitored.me()))))
}

/// `SENTINEL IS-MASTER-DOWN-BY-ADDR ip port epoch runid`. A Redis Sentinel that asks for a vote gets none.
fn is_master_down_by_addr(call: &mut Call<'_>) -> Result<Plan, Error> {
    let host = call.arguments.text()?;
    let port = call.arguments.integer()?.to_string();
    // The epoch is only validated.
    call.arguments.integer()?;

    let monitored = Monitored::of(call.node).filter(|monitored| monitored.down);
    let down = monitored.is_some_and(|monitored| monitored.last_address() == Some(Address { host, port }));

    // The leader `*` and the epoch 0 mean "no vote".
    Ok(Plan::Local(Reply::Array(vec![Reply::flag(down), Reply::text("*"), Reply::Integer(0)])))
}

/// `SENTINEL RESET pattern`. Returns the number of matching masters. There is no state to reset.
fn reset(call: &mut Call<'_>) -> Result<Plan, Error> {
    let pattern = call.arguments.take()?;
    let reset = |monitored: Monitored| glob::matches(&pattern, monitored.name.as_bytes());
    Ok(Plan::Local(Reply::flag(Monitored::of(call.node).is_some_and(reset))))
}

/// Always refuses: `tenure leader transfer` moves leadership, and nothing that a client holds depends on the
/// leader.
fn failover(call: &mut Call<'_>) -> Result<Plan, Error> {
    take_master(call)?;
    Err(Error::NoGoodSlave)
}

/// Refuses `SENTINEL SET` and `SENTINEL REMOVE`. An unknown master gets Redis's error for that.
fn set(call: &mut Call<'_>) -> Result<Plan, Error> {
    take_master(call)?;
    Err(Error::SentinelIsFixed)
}

fn monitor(call: &mut Call<'_>) -> Result<Plan, Error> {
    Err(if take_master(call).is_ok() { Error::DuplicateMaster } else { Error::SentinelIsFixed })
}

/// `SENTINEL CONFIG GET pattern`.
fn config(call: &mut Call<'_>) -> Result<Plan, Error> {
    if call.arguments.word("set") {
        return Err(Error::SentinelIsFixed);
    }
    if !call.arguments.word("get") || call.arguments.len() != 1 {
        return Err(Error::SentinelConfig);
    }

    let pattern = call.arguments.take()?.to_ascii_lowercase();
    let port = call.node.options.port.to_string();
    let options = [
        ("resolve-hostnames", "yes"),
        ("announce-hostnames", "yes"),
        ("announce-ip", ""),
        ("announce-port", port.as_str()),
        ("sentinel-user", ""),
        ("sentinel-pass", ""),
    ];
    let wanted = options.into_iter().filter(|(name, _)| glob::matches(&pattern, name.as_bytes()));
    Ok(Plan::Local(Reply::Map(wanted.map(|(name, value)| field(name, value)).collect())))
}
