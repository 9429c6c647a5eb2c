//! Plans: what the server must do to answer a request.
//!
//! Command handlers return a [`Plan`] without I/O; `batch` executes it. The reply is computed only from the
//! answer of the Raft group. If the group fails, the reply is the error for that [`Failure`].

use std::ops::Bound;
use std::sync::Arc;

use access::{ReadScope, Verification};
use domain::{
    Action, Alteration, Answer, Entry, Hash, Key, Kind, List, LogTime, NodeId, Refusal, Scripts, Set,
    SortedSet, State, Summed, Value, WallClockOffset,
};

use crate::blocking::BlockingPop;
use crate::clients::Client;
use crate::evaluation::Evaluation;
use crate::limits::{WALK_STEP_BYTES, WALK_STEP_KEYS};
use crate::loading::Loading;
use crate::pubsub::counting::Counting;
use crate::pubsub::hub::Registry;
use crate::read_modify_write::Edit;
use crate::transaction::Transaction;
use crate::{Error, Failure, Reply};

/// Work that answers a request.
pub(crate) enum Plan {
    /// Reply immediately.
    Local(Reply),
    /// Propose these actions in this order; `reply` gets one result for each.
    Write { actions: Vec<Action>, reply: OnAnswers },
    /// Read the state after a quorum round; `reply` gets the failure if there is no quorum.
    Read(OnView),
    /// Visit every key of a database.
    Walk(Walk),
    /// Pop an element of a list as soon as there is one.
    BlockingPop(BlockingPop),
    /// Read a value and propose a new one.
    Edit(Edit),
    /// Run a script.
    Script(Box<Evaluation>),
    /// Load a script on every node, or remove all.
    Loading(Loading),
    /// Verify a password, and then plan the request again.
    Login(Verification),
    /// Execute the requests queued since `MULTI`.
    Transaction(Transaction),
    /// Change subscriptions, or query them. A new subscription gets every message decided after its
    /// acknowledgement, and none that was known to be decided before the request. `begins` is set for one,
    /// and makes a quorum round come first.
    Subscription { begins: bool, client: Arc<Client>, ask: OnRegistry },
    /// Count subscribers on all nodes.
    Counting(Counting),
}

pub(crate) type OnAnswers = Box<dyn FnOnce(Vec<Result<Answer, Failure>>) -> Reply + Send + Sync>;
pub(crate) type OnRegistry = Box<dyn FnOnce(&mut Registry) -> Reply + Send + Sync>;
/// Called once for each attempt of a transaction.
pub(crate) type OnView = Box<dyn Fn(Result<&View<'_>, Failure>) -> Reply + Send + Sync>;

impl Plan {
    pub(crate) fn ok() -> Self {
        Self::Local(Reply::OK)
    }

    /// Proposes one action. `reply` returns `None` for an answer that `command` cannot get, and for a refusal
    /// without a reply of its own. Both become error replies here.
    pub(crate) fn write(
        command: &'static str,
        action: Action,
        reply: impl FnOnce(&Answer) -> Option<Reply> + Send + Sync + 'static,
    ) -> Self {
        let on_answers = move |mut results: Vec<Result<Answer, Failure>>| match results.pop() {
            Some(Ok(answer)) => match (reply(&answer), answer) {
                (Some(reply), _) => reply,
                (None, Answer::Refused(refusal)) => Error::refused(command, refusal).into(),
                (None, answer) => Error::unexpected(command, &answer).into(),
            },
            Some(Err(failure)) => Error::from(failure).into(),
            None => Error::OutcomeUnknown.into(),
        };
        Self::Write { actions: vec![action], reply: Box::new(on_answers) }
    }

    /// Proposes a change of a key's elements. Like [`Self::write`], but `TooLarge` means the collection here,
    /// not the log entry.
    pub(crate) fn alter(
        command: &'static str,
        key: Key,
        alteration: Alteration,
        reply: impl FnOnce(&Answer) -> Option<Reply> + Send + Sync + 'static,
    ) -> Self {
        let reply = |answer: &Answer| match answer {
            Answer::Refused(Refusal::TooLarge) => Some(Error::CollectionTooLarge.into()),
            answer => reply(answer),
        };
        Self::write(command, Action::Alter { key, alteration }, reply)
    }

    /// Reads the state after a quorum round. If the round fails, the reply is its error.
    pub(crate) fn read<R: Into<Reply>>(look: impl Fn(&View<'_>) -> R + Send + Sync + 'static) -> Self {
        Self::Read(Box::new(move |view| match view {
            Ok(view) => look(view).into(),
            Err(failure) => Error::from(failure).into(),
        }))
    }
}

/// The state after a quorum round, and what the round reported about the group.
#[derive(Clone, Copy)]
pub struct View<'a> {
    pub state: &'a State,
    /// Scripts that clients have loaded.
    pub scripts: &'a Scripts,
    /// Log time; remaining times are computed from it.
    pub clock: LogTime,
    /// Wall-clock time of the log's zero; converts log time into instants.
    pub wall_zero: WallClockOffset,
    pub leader: NodeId,
    pub term: u64,
    /// The leader of this term, once it has completed its failover.
    pub active: Option<NodeId>,
}

/// Iteration over the keys of a database in small steps, between which other tasks run: reading all keys at
/// once would block `apply` for as long as it takes. It is no snapshot: a key that is created or removed
/// during the walk can be visited or not; every other key is visited once.
#[derive(Clone)]
pub(crate) struct Walk {
    database: u8,
    from: WalkPosition,
    /// Keys that the client may see. The others are skipped.
    read_scope: ReadScope,
    visitor: Box<dyn Visitor>,
}

/// Position and order of a walk.
#[derive(Clone)]
enum WalkPosition {
    /// Sorted by name, after this one.
    Name(Option<Arc<[u8]>>),
    /// In the order of `SCAN`, from this position, after this name.
    Scan(u64, Option<Arc<[u8]>>),
}

/// Receives the keys of a walk, and makes the reply of them.
pub(crate) trait Visitor: Send + Sync {
    /// Visits the next key. Returns false to end the walk.
    fn meet(&mut self, name: Arc<[u8]>, kind: Kind) -> bool;

    /// Returns an upper bound of the names that it still needs.
    fn wants(&self) -> usize {
        usize::MAX
    }

    /// Returns the memory of the names that it has collected.
    fn bytes(&self) -> usize {
        0
    }

    fn reply(self: Box<Self>) -> Reply;

    /// Clones the visitor with its current state.
    fn boxed(&self) -> Box<dyn Visitor>;
}

impl Clone for Box<dyn Visitor> {
    fn clone(&self) -> Self {
        (**self).boxed()
    }
}

/// Names of one step of a walk.
pub(crate) struct WalkStep {
    pub(crate) names: Vec<(Arc<[u8]>, Kind)>,
    /// There were no more names at that moment. Reading again would never end while clients write keys with
    /// ascending names.
    is_last: bool,
}

impl Walk {
    /// Visits all keys, sorted by name.
    pub(crate) fn new(database: u8, read_scope: ReadScope, visitor: impl Visitor + 'static) -> Self {
        Self { database, from: WalkPosition::Name(None), read_scope, visitor: Box::new(visitor) }
    }

    /// Visits the keys after a `SCAN` cursor, in the order of `SCAN`.
    pub(crate) fn scan(
        database: u8,
        cursor: u64,
        read_scope: ReadScope,
        visitor: impl Visitor + 'static,
    ) -> Self {
        Self {
            database,
            from: WalkPosition::Scan(cursor.saturating_add(1), None),
            read_scope,
            visitor: Box::new(visitor),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.visitor.bytes()
    }

    /// Reads the next step. Nothing else happens while the state is locked.
    pub(crate) fn ahead(&self, view: &View<'_>) -> WalkStep {
        // Most names may be hidden from a client with a limited scope, so it reads a full step however few it
        // needs.
        let wanted = if self.read_scope.is_everything() { self.visitor.wants() } else { WALK_STEP_KEYS };
        let names_max = wanted.min(WALK_STEP_KEYS);

        match &self.from {
            WalkPosition::Name(last) => {
                let from = last.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
                WalkStep::from_keys(view.state.keys().range(self.database, from), names_max)
            }
            WalkPosition::Scan(position, last) => WalkStep::from_keys(
                view.state.keys().scan(self.database, *position, last.as_deref()),
                names_max,
            ),
        }
    }

    /// Visits the names of one step. Returns the rest of the walk, or `Err` with the reply when the walk
    /// ends.
    pub(crate) fn go(mut self, step: WalkStep) -> Result<Self, Reply> {
        let WalkStep { names, is_last } = step;
        // The next step begins after the last name that was read, even if the client may not see it.
        let last = names.last().map(|(name, _)| name.clone());

        for (name, kind) in names {
            // A lease is a key, so `has_lease` is whether the client may see this key.
            if self.read_scope.has_lease(&name) && !self.visitor.meet(name, kind) {
                return Err(self.visitor.reply());
            }
        }
        if is_last {
            return Err(self.visitor.reply());
        }

        self.from = match (self.from, last) {
            (WalkPosition::Scan(..), Some(last)) => {
                WalkPosition::Scan(domain::scan_position(&last), Some(last))
            }
            (WalkPosition::Name(_), last) => WalkPosition::Name(last),
            (from, None) => from,
        };
        Ok(self)
    }
}

impl WalkStep {
    /// Takes the first `names_max` names, or fewer once they reach [`WALK_STEP_BYTES`].
    fn from_keys<'a>(keys: impl Iterator<Item = (&'a Key, &'a Entry)>, names_max: usize) -> Self {
        let mut names = Vec::new();
        let mut bytes = 0;
        for (key, entry) in keys {
            if names.len() >= names_max || bytes >= WALK_STEP_BYTES {
                return Self { names, is_last: false };
            }
            bytes += key.name.len();
            names.push((key.name.clone(), entry.value.kind()));
        }
        Self { names, is_last: true }
    }
}

/// Prefix of the virtual keys, which report on the Raft group. They can be read like keys, but are never
/// written or listed.
pub const VIRTUAL_PREFIX: &[u8] = b"tenure:";

impl View<'_> {
    pub(crate) fn entry(&self, key: &Key) -> Option<&Entry> {
        self.state.get(key)
    }

    /// Returns the value of a real or virtual key.
    pub(crate) fn value(&self, key: &Key) -> Option<Value> {
        if key.name.starts_with(VIRTUAL_PREFIX) {
            return self.virtual_value(&key.name).map(Value::String);
        }
        self.entry(key).map(|entry| entry.value.clone())
    }

    pub(crate) fn string(&self, key: &Key) -> Result<Option<Arc<[u8]>>, Error> {
        match self.value(key) {
            None => Ok(None),
            Some(Value::String(string)) => Ok(Some(string)),
            Some(_) => Err(Error::WrongKind),
        }
    }

    /// Returns the fields of a hash; an absent key has none.
    pub(crate) fn hash(&self, key: &Key) -> Result<Arc<Summed<Hash>>, Error> {
        match self.value(key) {
            None => Ok(Arc::default()),
            Some(Value::Hash(hash)) => Ok(hash),
            Some(_) => Err(Error::WrongKind),
        }
    }

    pub(crate) fn list(&self, key: &Key) -> Result<Arc<Summed<List>>, Error> {
        match self.value(key) {
            None => Ok(Arc::default()),
            Some(Value::List(list)) => Ok(list),
            Some(_) => Err(Error::WrongKind),
        }
    }

    pub(crate) fn set(&self, key: &Key) -> Result<Arc<Summed<Set>>, Error> {
        match self.value(key) {
            None => Ok(Arc::default()),
            Some(Value::Set(set)) => Ok(set),
            Some(_) => Err(Error::WrongKind),
        }
    }

    pub(crate) fn sorted_set(&self, key: &Key) -> Result<Arc<Summed<SortedSet>>, Error> {
        match self.value(key) {
            None => Ok(Arc::default()),
            Some(Value::SortedSet(set)) => Ok(set),
            Some(_) => Err(Error::WrongKind),
        }
    }

    pub(crate) fn exists(&self, key: &Key) -> bool {
        self.kind(key).is_some()
    }

    pub(crate) fn kind(&self, key: &Key) -> Option<Kind> {
        self.value(key).map(|value| value.kind())
    }

    /// Returns the remaining time in milliseconds: `None` if the key is absent, `Some(None)` if it never
    /// expires. Only the log expires keys, so a key that is still there has at least 1 ms.
    pub(crate) fn remaining_ms(&self, key: &Key) -> Option<Option<u64>> {
        match self.entry(key) {
            Some(entry) => Some(entry.remaining_ms(self.clock)),
            // A virtual key has no entry, and never expires.
            None => self.exists(key).then_some(None),
        }
    }

    /// Returns the expiry time in milliseconds since 1970; `None` and `Some(None)` as for
    /// [`Self::remaining_ms`].
    pub(crate) fn end_ms(&self, key: &Key) -> Option<Option<i64>> {
        match self.entry(key) {
            Some(entry) => Some(entry.expires_at.map(|end| self.wall_zero.wall_ms(end))),
            None => self.exists(key).then_some(None),
        }
    }

    /// Returns the value of `tenure:leader`, `tenure:mode:ACCOUNT` or `tenure:breaker:VENUE`. Any other
    /// virtual key is absent.
    fn virtual_value(&self, name: &[u8]) -> Option<Arc<[u8]>> {
        let name = str::from_utf8(name.strip_prefix(VIRTUAL_PREFIX)?).ok()?;
        let trading = self.state.trading();
        let value = match name.split_once(':') {
            None if name == "leader" => self.leader.to_string(),
            Some(("mode", account)) => {
                trading.account_mode(&account.parse().ok()?, self.state.level())?.to_string()
            }
            Some(("breaker", venue)) => trading.breaker_state(&venue.parse().ok()?)?.to_owned(),
            _ => return None,
        };
        Some(value.into_bytes().into())
    }
}
