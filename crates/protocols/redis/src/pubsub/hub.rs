//! Registry of this node's subscribers, which delivers messages to their mailboxes.
//!
//! The messages of the log are passed on as they arrive. A subscriber that does not read is disconnected. If
//! messages were lost on this node, all its subscribers are disconnected.
//!
//! Invariants:
//! * `names` and `clients` hold the same subscriptions.
//! * The Raft group records exactly the events that a subscriber on this node can receive.
//! * A subscription gets every entry after `since`, in the order of the log, and none before.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use access::Gate;
use consensus::EventBatch;
use domain::{Event, Interest, Published};
use parking_lot::{Mutex, MutexGuard};

use super::mailbox::{Delivery, DisconnectReason};
use super::notify::Notify;
use super::{Family, Name};
use crate::clients::Client;
use crate::command::glob;
use crate::metrics::{Count, Metrics};
use crate::rights::may_hear;

/// Sets which events the group records on this node. Events applied after the returned index will be
/// delivered.
pub(crate) type Listen = Box<dyn Fn(Interest) -> u64 + Send + Sync>;

pub(crate) struct Hub(Mutex<Registry>);

pub(crate) struct Registry {
    /// For each family, the subscriptions by name and client id.
    names: [BTreeMap<Name, BTreeMap<u64, Subscription>>; Family::ALL.len()],
    /// The same subscriptions by client id, so that a disconnect needs no search.
    clients: BTreeMap<u64, BTreeSet<(Family, Name)>>,
    notify: Notify,
    /// Events that the group records now.
    interest: Interest,
    listen: Listen,
    metrics: Arc<Metrics>,
    gate: Gate,
}

struct Subscription {
    client: Arc<Client>,
    /// Index of the last entry whose messages it does not get.
    since: u64,
}

impl Hub {
    pub(crate) fn new(notify: Notify, listen: Listen, metrics: Arc<Metrics>, gate: Gate) -> Self {
        let (names, clients, interest) = Default::default();
        Self(Mutex::new(Registry { names, clients, notify, interest, listen, metrics, gate }))
    }

    /// Locks the registry. Nothing is delivered until the guard is dropped.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Registry> {
        self.0.lock()
    }

    /// Delivers messages and key events.
    pub(crate) fn hand_out(&self, batch: EventBatch) {
        let mut registry = self.lock();
        let EventBatch { lost, entries } = batch;
        if lost {
            registry.disconnect_all();
        }

        for (index, events) in entries {
            for event in events {
                match event {
                    Event::Published(published) => registry.deliver(index, &published),
                    Event::Key { key, what } => {
                        for published in registry.notify.messages(&key, what) {
                            registry.deliver(index, &published);
                        }
                    }
                }
            }
        }
    }
}

// Changes.
impl Registry {
    /// Subscribes a client to these names. A subscription that exists already is left as it is.
    pub(crate) fn add(&mut self, client: &Arc<Client>, family: Family, names: Vec<Name>) {
        // `since` is a placeholder at first: the group returns it for an interest that includes these names.
        let mut new = Vec::new();
        for name in names {
            if self.clients.entry(client.id).or_default().insert((family, name.clone())) {
                let subscription = Subscription { client: client.clone(), since: u64::MAX };
                self.names[family as usize].entry(name.clone()).or_default().insert(client.id, subscription);
                new.push(name);
            }
        }
        self.metrics.subscriptions.add(new.len() as u64);

        // The group is called even if the interest is unchanged, because its current index is needed.
        self.interest = self.wanted_interest();
        let since = (self.listen)(self.interest);
        for name in new {
            let subscription = self.names[family as usize]
                .get_mut(&name)
                .and_then(|subscriptions| subscriptions.get_mut(&client.id))
                .expect("the subscription was just inserted");
            subscription.since = since;
        }
    }

    pub(crate) fn remove(&mut self, client: u64, family: Family, names: Vec<Name>) {
        let Some(own_names) = self.clients.get_mut(&client) else { return };
        for name in names {
            if let Some((_, name)) = own_names.take(&(family, name)) {
                remove_subscriber(&mut self.names[family as usize], &name, client);
                self.metrics.subscriptions.fetch_sub(1, Relaxed);
            }
        }

        if own_names.is_empty() {
            self.clients.remove(&client);
        }
        self.update_interest();
    }

    /// Removes all subscriptions of a client.
    pub(crate) fn leave(&mut self, client: u64) {
        let Some(own_names) = self.clients.remove(&client) else { return };
        self.metrics.subscriptions.fetch_sub(own_names.len() as u64, Relaxed);
        for (family, name) in own_names {
            remove_subscriber(&mut self.names[family as usize], &name, client);
        }
        self.update_interest();
    }

    pub(crate) fn set_notify(&mut self, notify: Notify) {
        self.notify = notify;
        self.update_interest();
    }

    /// Updates the events that the group records, if they changed. Thousands of clients can leave at once, so
    /// the group is not called without need.
    fn update_interest(&mut self) {
        let wanted = self.wanted_interest();
        if wanted != self.interest {
            self.interest = wanted;
            (self.listen)(wanted);
        }
    }

    /// Returns the events that a subscriber on this node can receive.
    fn wanted_interest(&self) -> Interest {
        // Key events are never published on shard channels.
        let has_subscribers = |family| self.subscribed_to(family).next().is_some();
        let keys = if has_subscribers(Family::Channels) || has_subscribers(Family::Patterns) {
            self.notify.interest().keys
        } else {
            Interest::default().keys
        };
        Interest { messages: !self.clients.is_empty(), keys }
    }

    /// Disconnects all subscribers, so that they subscribe again and read the state that they may have
    /// missed.
    fn disconnect_all(&mut self) {
        let subscriptions = self.names.iter().flat_map(BTreeMap::values).flat_map(BTreeMap::values);
        let clients: BTreeMap<u64, &Arc<Client>> =
            subscriptions.map(|subscription| (subscription.client.id, &subscription.client)).collect();
        if clients.is_empty() {
            return;
        }

        tracing::warn!(
            clients = clients.len(),
            "messages were lost on this node: all its subscribers are disconnected"
        );
        for client in clients.values() {
            client.mailbox.close(DisconnectReason::Gap);
        }
        self.metrics.subscribers_lost.add(clients.len() as u64);
    }
}

// Reads.
impl Registry {
    pub(crate) fn notify(&self) -> &Notify {
        &self.notify
    }

    /// Returns the names with a subscriber, sorted.
    pub(crate) fn subscribed_to(&self, family: Family) -> impl Iterator<Item = &Name> {
        self.names[family as usize].keys()
    }

    /// Returns the number of subscribers of a name.
    pub(crate) fn subscribers(&self, family: Family, name: &[u8]) -> usize {
        self.names[family as usize].get(name).map_or(0, BTreeMap::len)
    }

    /// Returns how many deliveries a message to this channel causes on this node.
    pub(crate) fn receivers(&self, family: Family, channel: &[u8]) -> usize {
        let direct = self.subscribers(family, channel);
        match family {
            Family::Shards => direct,
            Family::Channels | Family::Patterns => {
                let patterns = self.names[Family::Patterns as usize].iter();
                let matching = patterns.filter(|(pattern, _)| glob::matches(pattern, channel));
                direct + matching.map(|(_, subscriptions)| subscriptions.len()).sum::<usize>()
            }
        }
    }

    /// Delivers a message of the log entry `index` to the subscribers of its channel and of each matching
    /// pattern.
    fn deliver(&self, index: u64, published: &Published) {
        let channel = &published.channel;
        let family = Family::of(published);
        if let Some(subscriptions) = self.names[family as usize].get(channel) {
            // These subscribed to the channel itself, so there is no pattern.
            self.send(index, subscriptions, None, published);
        }

        // As in Redis, patterns do not match shard channels.
        if family == Family::Channels {
            for (pattern, subscriptions) in &self.names[Family::Patterns as usize] {
                if glob::matches(pattern, channel) {
                    self.send(index, subscriptions, Some(pattern), published);
                }
            }
        }
    }

    /// Puts a message into the mailbox of each subscriber that subscribed before the entry `index`, and that
    /// may see it.
    fn send(
        &self,
        index: u64,
        subscriptions: &BTreeMap<u64, Subscription>,
        pattern: Option<&Name>,
        published: &Published,
    ) {
        for Subscription { client, since } in subscriptions.values() {
            if index <= *since || !may_hear(&self.gate, client, published) {
                continue;
            }
            let delivery = Delivery { pattern: pattern.cloned(), published: published.clone() };
            if client.mailbox.put(delivery) {
                self.metrics.messages_delivered.add(1);
            } else {
                tracing::warn!(client = %client.address, "a subscriber does not read its messages: disconnected");
                self.metrics.subscribers_slow.add(1);
            }
        }
    }
}

/// Removes a client's subscription, and the name with its last subscriber.
fn remove_subscriber(names: &mut BTreeMap<Name, BTreeMap<u64, Subscription>>, name: &Name, client: u64) {
    if let Some(subscriptions) = names.get_mut(name) {
        subscriptions.remove(&client);
        if subscriptions.is_empty() {
            names.remove(name);
        }
    }
}
