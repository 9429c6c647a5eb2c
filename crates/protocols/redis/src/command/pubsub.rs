//! Publish/subscribe commands: `SUBSCRIBE` and its variants, `PUBLISH`, `PUBSUB`.
//!
//! A request that exceeds the limit on subscriptions returns an error and subscribes to nothing.
//!
//! Each node knows only the subscriptions of its own clients. `PUBSUB NUMSUB` asks all nodes, because lock
//! libraries depend on that count. `PUBLISH` and the rest of `PUBSUB` report only this node's.

use domain::limits::{CHANNEL_BYTES_MAX, MESSAGE_BYTES_MAX};
use domain::{Action, Answer, Permission, Published};

use super::{Arity, Call, Subcommand, glob};
use crate::limits::PATTERN_BYTES_MAX;
use crate::options::Purpose;
use crate::plan::Plan;
use crate::pubsub::counting::Counting;
use crate::pubsub::{Family, Name};
use crate::{Error, Reply};

pub(crate) fn subscribe(call: &mut Call<'_>) -> Result<Plan, Error> {
    begin(call, Family::Channels)
}

pub(crate) fn psubscribe(call: &mut Call<'_>) -> Result<Plan, Error> {
    begin(call, Family::Patterns)
}

pub(super) fn ssubscribe(call: &mut Call<'_>) -> Result<Plan, Error> {
    begin(call, Family::Shards)
}

pub(crate) fn unsubscribe(call: &mut Call<'_>) -> Result<Plan, Error> {
    end(call, Family::Channels)
}

pub(crate) fn punsubscribe(call: &mut Call<'_>) -> Result<Plan, Error> {
    end(call, Family::Patterns)
}

pub(super) fn sunsubscribe(call: &mut Call<'_>) -> Result<Plan, Error> {
    end(call, Family::Shards)
}

/// Subscribes to the channels or patterns among the arguments.
fn begin(call: &mut Call<'_>, family: Family) -> Result<Plan, Error> {
    let names = names(call)?;
    // Patterns match channels of other users too: their messages are filtered.
    if family != Family::Patterns {
        permit(call, &names)?;
    }

    // The session changes now, because it decides how the next requests are planned. The registry, which
    // delivers messages, changes when the plan is executed.
    let acknowledgements = call.session.subscriptions_mut().add(family, &names)?;
    call.session.tell_subscriptions();
    let client = call.session.client.clone();
    Ok(Plan::Subscription {
        // `begins` asks for a quorum round first. A Sentinel needs none: it publishes nothing from the log.
        begins: call.node.options.purpose == Purpose::Keys,
        client: client.clone(),
        ask: Box::new(move |registry| {
            registry.add(&client, family, names);
            acknowledgements
        }),
    })
}

/// Unsubscribes from the names among the arguments, or from all of the family if there are none.
fn end(call: &mut Call<'_>, family: Family) -> Result<Plan, Error> {
    let names = names(call)?;
    let (names, acknowledgements) = call.session.subscriptions_mut().remove(family, &names);
    call.session.tell_subscriptions();
    let client = call.session.client.clone();
    Ok(Plan::Subscription {
        begins: false,
        client: client.clone(),
        ask: Box::new(move |registry| {
            registry.remove(client.id, family, names);
            acknowledgements
        }),
    })
}

fn names(call: &mut Call<'_>) -> Result<Vec<Name>, Error> {
    (0..call.arguments.len()).map(|_| channel(call)).collect()
}

fn permit(call: &Call<'_>, channels: &[Name]) -> Result<(), Error> {
    channels.iter().try_for_each(|name| call.session.permit_channel(call.node, call.name, name))
}

/// Takes the name of a channel, or a pattern.
fn channel(call: &mut Call<'_>) -> Result<Name, Error> {
    let name = call.arguments.take()?;
    if name.len() > CHANNEL_BYTES_MAX { Err(Error::ChannelTooLong) } else { Ok(name[..].into()) }
}

pub(super) fn publish(call: &mut Call<'_>) -> Result<Plan, Error> {
    send(call, false)
}

pub(super) fn spublish(call: &mut Call<'_>) -> Result<Plan, Error> {
    send(call, true)
}

/// Publishes a message through the log, with `sharded` on a shard channel. The reply counts only the
/// receivers on this node.
fn send(call: &mut Call<'_>, sharded: bool) -> Result<Plan, Error> {
    let channel = channel(call)?;
    let message = call.arguments.take()?;
    call.session.permit_message(call.node, call.name, &channel, &message)?;
    if message.len() > MESSAGE_BYTES_MAX {
        return Err(Error::MessageTooLong);
    }

    let hub = call.node.hub.clone();
    let published = Published { channel: channel.clone(), message: message[..].into(), sharded };
    let family = Family::of(&published);
    Ok(Plan::write(call.name, Action::Publish(published), move |answer| match answer {
        Answer::Done => Some(Reply::count(hub.lock().receivers(family, &channel) as u64)),
        _ => None,
    }))
}

pub(super) static SUBCOMMANDS: &[Subcommand] = &[
    Subcommand {
        name: "channels",
        arity: Arity(-2),
        needs: Permission::Read,
        handler: |call| list_channels(call, Family::Channels, "CHANNELS"),
    },
    Subcommand { name: "help", arity: Arity(2), needs: Permission::Connect, handler: help },
    Subcommand { name: "numpat", arity: Arity(2), needs: Permission::Read, handler: numpat },
    Subcommand {
        name: "numsub",
        arity: Arity(-2),
        needs: Permission::Read,
        handler: |call| count_subscribers(call, Family::Channels),
    },
    Subcommand {
        name: "shardchannels",
        arity: Arity(-2),
        needs: Permission::Read,
        handler: |call| list_channels(call, Family::Shards, "SHARDCHANNELS"),
    },
    Subcommand {
        name: "shardnumsub",
        arity: Arity(-2),
        needs: Permission::Read,
        handler: |call| count_subscribers(call, Family::Shards),
    },
];

/// Returns the channels that have subscribers on this node, and that the client may see. `name` is the
/// subcommand, for the error.
fn list_channels(call: &mut Call<'_>, family: Family, name: &'static str) -> Result<Plan, Error> {
    let pattern = if call.arguments.is_empty() { None } else { Some(call.arguments.take()?) };
    if !call.arguments.is_empty() {
        return Err(Error::PubSubArguments(name));
    }
    if pattern.as_ref().is_some_and(|pattern| pattern.len() > PATTERN_BYTES_MAX) {
        return Err(Error::PatternTooLong);
    }

    let read_scope = call.session.read_scope(call.node);
    Ok(ask(call, move |registry| {
        // A user's prefixes for leases and keys apply to channels too.
        let wanted = |name: &&Name| {
            read_scope.has_lease(name) && pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, name))
        };
        let names = registry.subscribed_to(family).filter(wanted);
        Reply::Array(names.map(|name| Reply::Bulk(name.clone())).collect())
    }))
}

fn count_subscribers(call: &mut Call<'_>, family: Family) -> Result<Plan, Error> {
    let names = names(call)?;
    permit(call, &names)?;
    Ok(Plan::Counting(Counting { family, names }))
}

fn numpat(call: &mut Call<'_>) -> Result<Plan, Error> {
    call.session.permit_all_keys(call.node, call.name, Permission::Read)?;
    Ok(ask(call, |registry| Reply::count(registry.subscribed_to(Family::Patterns).count() as u64)))
}

/// Returns a plan that queries the registry after the earlier requests were executed.
fn ask(
    call: &Call<'_>,
    ask: impl FnOnce(&crate::pubsub::hub::Registry) -> Reply + Send + Sync + 'static,
) -> Plan {
    let client = call.session.client.clone();
    Plan::Subscription { begins: false, client, ask: Box::new(move |registry| ask(registry)) }
}

fn help(_: &mut Call<'_>) -> Result<Plan, Error> {
    let lines = [
        "PUBSUB <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
        "CHANNELS [<pattern>]",
        "    Return the currently active channels matching a <pattern> (default: '*').",
        "NUMPAT",
        "    Return number of subscriptions to patterns.",
        "NUMSUB [<channel> ...]",
        "    Return the number of subscribers for the specified channels, excluding",
        "    pattern subscriptions(default: no channels).",
        "SHARDCHANNELS [<pattern>]",
        "    Return the currently active shard level channels matching a <pattern> (default: '*').",
        "SHARDNUMSUB [<shardchannel> ...]",
        "    Return the number of subscribers for the specified shard level channel(s)",
        "HELP",
        "    Prints this help.",
    ];
    Ok(Plan::Local(Reply::Array(lines.map(|line| Reply::Simple(line.into())).into())))
}
