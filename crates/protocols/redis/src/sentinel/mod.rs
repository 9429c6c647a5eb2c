//! Redis Sentinel protocol, read-only: a second listener on which clients ask for the address of the master.
//!
//! Clients that are configured for Sentinel find a node without changes, and leave one that died. The reply
//! is the leader's address, but only to save a hop: every node is a master here, accepts any request and
//! forwards writes to the leader, and no node answers a read before a quorum has confirmed that it is up to
//! date. So an old reply still works. There are no replicas: a client that looked for one, to read from,
//! would get a node that reports itself as a master, and clients that check this (ioredis, .NET's) would
//! never use it.
//!
//! This Sentinel monitors nothing, decides nothing, and cannot be configured by clients. It reports its
//! node's view of the group, as long as quorum probes show that the node belongs to a majority. After 3 s
//! without one it reports the master as down.
//!
//! Modules in reading order: [`monitored`] (the reported view), [`quorum_probe`] (quorum probes),
//! [`subcommands`] (queries), [`news`] (`+switch-master` messages).

mod monitored;
mod news;
pub(crate) mod quorum_probe;
mod subcommands;

pub(crate) use monitored::Monitored;
pub(crate) use news::LeaderChanges;
pub(crate) use quorum_probe::QuorumProbe;

use crate::command::table::{Table, container, listener, open, server, session, subscription};
use crate::command::{Call, Spec, client, connection, info, introspection, pubsub};
use crate::plan::Plan;
use crate::{Error, Reply};

/// Commands of Redis's Sentinel, without those that would change it.
pub(crate) static COMMANDS: Table = Table(&[
    session(open("auth", -2, connection::auth)),
    session(container("client", client::SUBCOMMANDS)),
    Spec { subcommands: introspection::SUBCOMMANDS, ..server("command", -1, introspection::command) },
    session(open("hello", -1, connection::hello)),
    server("info", -1, info::info),
    listener(server("ping", -1, connection::ping)),
    subscription("psubscribe", -2, pubsub::psubscribe),
    server("publish", 3, publish),
    subscription("punsubscribe", -1, pubsub::punsubscribe),
    server("role", 1, subcommands::role),
    container("sentinel", subcommands::SUBCOMMANDS),
    subscription("subscribe", -2, pubsub::subscribe),
    subscription("unsubscribe", -1, pubsub::unsubscribe),
]);

/// Accepts and ignores the hello messages of Redis Sentinels. Such a Sentinel can only be here by mistake.
fn publish(call: &mut Call<'_>) -> Result<Plan, Error> {
    if *call.arguments.take()? != *b"__sentinel__:hello" {
        return Err(Error::OnlyHello);
    }
    Ok(Plan::Local(Reply::Integer(1)))
}

#[cfg(test)]
mod tests {
    use crate::options::{Options, Purpose};
    use crate::testing::Bench;

    fn options() -> Options {
        let purpose = Purpose::Sentinel { master: "mymaster".into() };
        Options { purpose, ..Options::default() }
    }

    #[test]
    fn node_without_group_reports_no_master() {
        let mut bench = Bench::new(options());
        bench.model.unfound();
        assert_eq!(bench.say("SENTINEL MASTERS"), r"*0\r\n");
        assert_eq!(bench.say("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"), r"*-1\r\n");
        assert_eq!(bench.say("SENTINEL MASTER mymaster"), r"-ERR No such master with that name\r\n");
        assert_eq!(bench.say("SENTINEL MYID"), r"$-1\r\n");
        assert_eq!(bench.say("ROLE"), r"*2\r\n$8\r\nsentinel\r\n*0\r\n");
    }

    #[test]
    fn silent_member_is_down_and_not_usable() {
        let options = options();
        options.silent_members.replace([domain::NodeId(3)].into());
        let mut bench = Bench::new(options);
        assert_eq!(bench.say("SENTINEL SENTINELS mymaster").matches("s_down,sentinel").count(), 1);
        assert!(bench.say("SENTINEL CKQUORUM mymaster").starts_with("+OK 2 usable"));
    }

    #[test]
    fn unknown_sentinel_address_uses_redis_host() {
        let mut bench = Bench::new(options());
        bench.model.forget_sentinels();
        assert!(bench.say("SENTINEL SENTINELS mymaster").contains(r"10.0.0.3\r\n$4\r\nport\r\n$4\r\n6379"));
    }
}
