//! Registry of this node's connections, for `CLIENT LIST` and `CLIENT KILL`.
//!
//! Each accepted connection is registered until it ends.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering::Relaxed};

use access::Login;
use client_memory::{Budget, Share};
use domain::access::DEFAULT_USER;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::blocking::Blocked;
use crate::codec::Protocol;
use crate::command::Table;
use crate::passwords::Mark;
use crate::pubsub::Family;
use crate::pubsub::mailbox::Mailbox;
use crate::pubsub::subscriptions::Subscriptions;

/// One connection. Its statistics are for people and can be slightly out of date.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) address: SocketAddr,
    pub(crate) local: SocketAddr,
    since_ms: i64,
    active_ms: AtomicI64,
    table: Table,
    /// Index of the last command in `table`; out of range before the first one.
    command: AtomicUsize,
    database: AtomicU8,
    protocol: AtomicU8,
    pub(crate) labels: Mutex<Labels>,
    /// User as whom the client is logged in; `None` for the default user.
    pub(crate) login: Mutex<Option<Login>>,
    /// The password of the listener with which it has logged in, if any.
    pub(crate) password: Mutex<Option<Mark>>,
    /// Notified to end this connection, as by `CLIENT KILL`.
    pub(crate) killed: Notify,
    pub(crate) mailbox: Mailbox,
    pub(crate) blocked: Blocked,
    pub(crate) memory: Share,
    /// Number of subscriptions of each family.
    subscriptions: [AtomicUsize; Family::ALL.len()],
}

/// Names that a client gave itself.
#[derive(Clone, Debug, Default)]
pub(crate) struct Labels {
    pub(crate) name: String,
    pub(crate) library: String,
    pub(crate) library_version: String,
}

impl Client {
    /// Records the current request; `command` is the index in the table.
    pub(crate) fn note(&self, now_ms: i64, command: usize, database: u8, protocol: Protocol) {
        self.active_ms.store(now_ms, Relaxed);
        self.command.store(command, Relaxed);
        self.database.store(database, Relaxed);
        self.protocol.store(if protocol == Protocol::Resp3 { 3 } else { 2 }, Relaxed);
    }

    pub(crate) fn is_silent_since(&self, wall_ms: i64) -> bool {
        self.active_ms.load(Relaxed) < wall_ms
    }

    pub(crate) fn note_subscriptions(&self, subscriptions: &Subscriptions) {
        for family in Family::ALL {
            self.subscriptions[family as usize].store(subscriptions.len(family), Relaxed);
        }
    }

    fn subscriptions(&self, family: Family) -> usize {
        self.subscriptions[family as usize].load(Relaxed)
    }

    /// Whether this client has subscriptions, which makes its type `pubsub` in `CLIENT LIST`.
    pub(crate) fn is_subscriber(&self) -> bool {
        Family::ALL.into_iter().any(|family| self.subscriptions(family) > 0)
    }

    /// Returns the line of `CLIENT LIST`, with those of Redis's fields that this node can fill.
    pub(crate) fn line(&self, now_ms: i64) -> String {
        let Labels { name, library, library_version } = self.labels.lock().clone();
        let user =
            self.login.lock().as_ref().map_or_else(|| DEFAULT_USER.into(), |login| login.user.to_string());

        // The wall clock can be set back, so a difference can be negative.
        let age = now_ms.saturating_sub(self.since_ms).max(0) / 1000;
        let idle = now_ms.saturating_sub(self.active_ms.load(Relaxed)).max(0) / 1000;

        let command = self.table.0.get(self.command.load(Relaxed)).map_or("NULL", |spec| spec.name);
        let database = self.database.load(Relaxed);
        let protocol = self.protocol.load(Relaxed);
        let memory = self.memory.held_bytes();
        let Self { id, address, local, .. } = self;
        // Redis's flags: `P` for a subscriber, `N` for none.
        let flags = if self.is_subscriber() { 'P' } else { 'N' };
        let [sub, psub, ssub] = Family::ALL.map(|family| self.subscriptions(family));
        format!(
            "id={id} addr={address} laddr={local} fd={id} name={name} age={age} idle={idle} flags={flags} \
             db={database} sub={sub} psub={psub} ssub={ssub} multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 \
             tot-mem={memory} events=r cmd={command} user={user} redir=-1 resp={protocol} lib-name={library} \
             lib-ver={library_version}"
        )
    }
}

#[derive(Debug)]
pub(crate) struct Clients {
    table: Table,
    budget: Budget,
    last_id: AtomicU64,
    open: Mutex<BTreeMap<u64, Arc<Client>>>,
}

impl Clients {
    pub(crate) fn new(table: Table, budget: Budget) -> Self {
        Self { table, budget, last_id: AtomicU64::default(), open: Mutex::default() }
    }

    /// Registers a connection. Dropping the guard removes it.
    pub(crate) fn enter(self: &Arc<Self>, address: SocketAddr, local: SocketAddr, now_ms: i64) -> Entered {
        let id = self.last_id.fetch_add(1, Relaxed) + 1;
        let client = Arc::new(Client {
            id,
            address,
            local,
            since_ms: now_ms,
            active_ms: AtomicI64::new(now_ms),
            table: self.table,
            command: AtomicUsize::new(usize::MAX),
            database: AtomicU8::new(0),
            protocol: AtomicU8::new(2),
            labels: Mutex::default(),
            login: Mutex::default(),
            password: Mutex::default(),
            killed: Notify::new(),
            mailbox: Mailbox::default(),
            blocked: Blocked::default(),
            memory: self.budget.open(Some(address)),
            subscriptions: Default::default(),
        });
        self.open.lock().insert(id, client.clone());
        Entered { clients: self.clone(), client }
    }

    pub(crate) fn len(&self) -> usize {
        self.open.lock().len()
    }

    pub(crate) fn get(&self, id: u64) -> Option<Arc<Client>> {
        self.open.lock().get(&id).cloned()
    }

    /// Returns all clients, sorted by id.
    pub(crate) fn all(&self) -> Vec<Arc<Client>> {
        self.open.lock().values().cloned().collect()
    }
}

/// Guard that keeps a connection in the registry until it is dropped.
#[derive(Debug)]
pub(crate) struct Entered {
    clients: Arc<Clients>,
    pub(crate) client: Arc<Client>,
}

impl Drop for Entered {
    fn drop(&mut self) {
        self.clients.open.lock().remove(&self.client.id);
    }
}
