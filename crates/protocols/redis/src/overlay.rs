//! Copy-on-read view of the keys that a script or transaction uses: it runs here before anything is proposed.
//!
//! Each attempt has an overlay of its own, on a worker thread. A key is copied at its first use. From then on
//! a guard protects it: the proposal says that the key has not changed since it was copied. So the log
//! applies exactly what was computed here, or nothing. A run that exceeds its time or the limit on replies is
//! stopped, and its copies are dropped.
//!
//! The state is locked only while keys are copied, which is brief. Nothing but the copies is changed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use domain::{Action, Answer, Guard, Key, LogTime, NodeId, Scratch, Scripts, Serial, WallClockOffset};

use crate::blocking::BlockingPop;
use crate::command::Kind;
use crate::group::StateReader;
use crate::limits::{LISTING_BYTES_MAX, WALK_STEP_KEYS};
use crate::plan::{Plan, View, Walk};
use crate::read_modify_write::{Edit, Edited};
use crate::transaction::QueuedRequest;
use crate::{Error, Reply};

pub(crate) struct Overlay<'a, L> {
    reading: &'a L,
    /// Returns whether the time limit has not passed yet.
    in_time: &'a dyn Fn() -> bool,
    round: Round,
    /// The copies: a partial state to which the writes of this run are applied.
    scratch: Scratch,
    /// Serial (sequence number of the state) at which each key was copied, and each database as a whole.
    copied: BTreeMap<Key, Serial>,
    databases: BTreeMap<u8, Serial>,
    written: BTreeSet<Key>,
    actions: Vec<Action>,
    /// Size of all replies so far.
    reply_bytes: usize,
}

/// Facts about the group from the quorum round.
#[derive(Clone, Copy)]
struct Round {
    clock: LogTime,
    wall_zero: WallClockOffset,
    leader: NodeId,
    term: u64,
    active: Option<NodeId>,
}

/// Guards and actions to propose.
pub(crate) struct Effects {
    pub(crate) guards: Vec<Guard>,
    pub(crate) actions: Vec<Action>,
}

/// Reason why a run was stopped. Its effects must be dropped.
pub(crate) enum Interruption {
    /// The time limit has passed. The slow lane allows more time.
    Time,
    Error(Error),
}

impl<'a, L: StateReader> Overlay<'a, L> {
    /// Creates the view, with these keys copied at the same serial.
    pub(crate) fn new<'k>(
        reading: &'a L,
        in_time: &'a dyn Fn() -> bool,
        keys: impl Iterator<Item = &'k Key>,
    ) -> Self {
        let (scratch, round, copied) = reading.look(|view| {
            let mut scratch = Scratch::new(view.state, view.clock);
            let mut copied = BTreeMap::new();
            for key in keys {
                scratch.copy(key, view.state);
                copied.insert(key.clone(), view.state.serial());
            }
            let View { clock, wall_zero, leader, term, active, .. } = *view;
            (scratch, Round { clock, wall_zero, leader, term, active }, copied)
        });
        Self {
            reading,
            in_time,
            round,
            scratch,
            copied,
            databases: BTreeMap::new(),
            written: BTreeSet::new(),
            actions: Vec::new(),
            reply_bytes: 0,
        }
    }

    /// Returns the guards on everything that was read, and the writes.
    pub(crate) fn effects(self) -> Effects {
        let Self { copied, databases, actions, .. } = self;

        // The guard of a whole database covers its keys.
        let key_guards = copied
            .into_iter()
            .filter(|(key, _)| !databases.contains_key(&key.database))
            .map(|(key, as_of)| Guard::Key { key, as_of });
        let database_guards =
            databases.iter().map(|(database, as_of)| Guard::Database { database: *database, as_of: *as_of });
        Effects { guards: key_guards.chain(database_guards).collect(), actions }
    }

    pub(crate) fn actions(&self) -> &[Action] {
        &self.actions
    }

    /// Executes a request that reads, on the copies. Returns `None` if the request does not read.
    pub(crate) fn look_at(&mut self, request: &QueuedRequest) -> Result<Option<Reply>, Interruption> {
        let reply = match &request.plan {
            Plan::Read(on_view) => match request.spec().kind {
                // These report on the node and on all keys, which are not copied, or on scripts, which are.
                Kind::Server => {
                    self.reading.look(|view| on_view(Ok(&View { scripts: self.scripts(), ..*view })))
                }
                // These can read any key, so the whole database is copied.
                Kind::Listing | Kind::Script => {
                    self.copy_all(request.database)?;
                    on_view(Ok(&self.view()))
                }
                _ if self.reads_uncommitted_token(request) => Error::TokenNotKnown.into(),
                _ => {
                    self.copy(request.keys.iter());
                    on_view(Ok(&self.view()))
                }
            },
            Plan::Walk(walk) => {
                self.copy_all(request.database)?;
                self.walk(walk.clone())?
            }
            Plan::BlockingPop(pop) => self.pop(pop)?,
            Plan::Edit(edit) => self.edit(edit)?,
            Plan::Local(_)
            | Plan::Write { .. }
            | Plan::Script(_)
            | Plan::Loading(_)
            | Plan::Login(_)
            | Plan::Transaction(_)
            | Plan::Subscription { .. }
            | Plan::Counting(_) => return Ok(None),
        };
        self.count(&reply)?;
        Ok(Some(reply))
    }

    /// Pops an element, or returns null at once if there is none.
    fn pop(&mut self, pop: &BlockingPop) -> Result<Reply, Interruption> {
        self.copy(pop.keys.iter());
        let (key, action) = match pop.look(&self.view()) {
            Ok(Some(found)) => found,
            Ok(None) => return Ok(pop.reply_without_wait()),
            Err(error) => return Ok(error.into()),
        };

        let answers = self.write(&[action])?;
        let popped = answers.first().map_or(Ok(None), |answer| pop.reply(&key, answer));
        Ok(match popped {
            Ok(Some(reply)) => reply,
            Ok(None) => pop.reply_without_wait(),
            Err(error) => error.into(),
        })
    }

    /// Executes a read-modify-write on the copy of its key.
    fn edit(&mut self, edit: &Edit) -> Result<Reply, Interruption> {
        self.copy(std::iter::once(&edit.key));
        let Edited { write, reply } = match edit.of(self.view().value(&edit.key)) {
            Ok(edited) => edited,
            Err(error) => return Ok(error.into()),
        };
        let answers = self.write(write.as_slice())?;
        // The reply becomes an error if the write was refused.
        Ok(edit.told(&answers, reply).into())
    }

    /// Applies actions to the copies, and records them for the proposal.
    pub(crate) fn write(&mut self, actions: &[Action]) -> Result<Vec<Answer>, Interruption> {
        let mut answers = Vec::with_capacity(actions.len());
        for action in actions {
            // The copies have no wall clock. An absolute expiry becomes a duration here, and is proposed as
            // that, so the log applies what was computed.
            let mut action = action.clone();
            action.resolve_wall_clock(self.round.wall_zero.wall_ms(self.round.clock));

            // The answer depends on the keys that the action changes, so they need copies and guards too. A
            // flush changes whole databases.
            self.copy(action.changed_keys());
            self.written.extend(action.changed_keys().cloned());
            if let Action::Flush { database, .. } = &action {
                for number in 0..domain::limits::DATABASES {
                    if database.is_none_or(|database| database == number) {
                        self.copy_all(number)?;
                    }
                }
            }

            answers.push(self.scratch.run(action.clone()));
            self.actions.push(action);
        }
        Ok(answers)
    }

    /// Limits the size of all replies: they are all in memory before the first is sent.
    pub(crate) fn count(&mut self, reply: &Reply) -> Result<(), Interruption> {
        self.reply_bytes += reply.bytes();
        if self.reply_bytes > LISTING_BYTES_MAX {
            Err(Interruption::Error(Error::RepliesTooLong))
        } else {
            Ok(())
        }
    }

    /// Whether the request would return the token of a key that was written here. The log will give it
    /// another token.
    fn reads_uncommitted_token(&self, request: &QueuedRequest) -> bool {
        request.spec().name.starts_with("lease.") && request.keys.iter().any(|key| self.written.contains(key))
    }

    /// Returns a view of the copies.
    fn view(&self) -> View<'_> {
        let Round { clock, wall_zero, leader, term, active } = self.round;
        let state = self.scratch.state();
        View { state, scripts: state.scripts(), clock, wall_zero, leader, term, active }
    }

    /// Returns the loaded scripts, with the changes that were made here.
    pub(crate) fn scripts(&self) -> &Scripts {
        self.scratch.state().scripts()
    }

    /// Runs a walk over the copies to its end.
    fn walk(&self, mut walk: Walk) -> Result<Reply, Interruption> {
        loop {
            self.check_time()?;
            let step = walk.ahead(&self.view());
            // The walk ends with its reply in `Err`.
            walk = match walk.go(step) {
                Ok(walk) => walk,
                Err(reply) => return Ok(reply),
            };
        }
    }

    pub(crate) fn check_time(&self) -> Result<(), Interruption> {
        if (self.in_time)() { Ok(()) } else { Err(Interruption::Time) }
    }

    /// Copies the keys that have no copy yet, all under one lock of the state. An existing copy is kept,
    /// because it holds the writes of this run.
    pub(crate) fn copy<'k>(&mut self, keys: impl Iterator<Item = &'k Key>) {
        let is_new =
            |key: &&Key| !self.copied.contains_key(*key) && !self.databases.contains_key(&key.database);
        let new: Vec<&Key> = keys.filter(is_new).collect();
        if new.is_empty() {
            return;
        }

        let scratch = &mut self.scratch;
        let copied = &mut self.copied;
        self.reading.look(|view| {
            for key in new {
                scratch.copy(key, view.state);
                copied.insert(key.clone(), view.state.serial());
            }
        });
    }

    /// Copies the rest of a database in steps. Its guard uses the serial of the first copy. Keys that were
    /// copied before keep their copy.
    fn copy_all(&mut self, database: u8) -> Result<(), Interruption> {
        if self.databases.contains_key(&database) {
            return Ok(());
        }

        // One guard for the database replaces those of its keys, so it must be as old as the oldest of them.
        let copied = std::mem::take(&mut self.copied);
        let (copied_before, other_databases): (BTreeMap<_, _>, _) =
            copied.into_iter().partition(|(key, _)| key.database == database);
        self.copied = other_databases;
        let mut as_of = copied_before.values().min().copied();

        // The state is locked for one step at a time. A change between two steps makes the guard fail.
        let mut last: Option<Key> = None;
        loop {
            self.check_time()?;
            let scratch = &mut self.scratch;
            let (serial, step) = self.reading.look(|view| {
                let from = last.as_ref().map_or(Bound::Unbounded, |key| Bound::Excluded(&key.name[..]));
                let step: Vec<Key> = view
                    .state
                    .keys()
                    .range(database, from)
                    .take(WALK_STEP_KEYS)
                    .map(|(key, _)| key.clone())
                    .collect();
                for key in &step {
                    if !copied_before.contains_key(key) {
                        scratch.copy(key, view.state);
                    }
                }
                (view.state.serial(), step)
            });

            as_of.get_or_insert(serial);
            let is_last = step.len() < WALK_STEP_KEYS;
            last = step.into_iter().next_back();
            if is_last {
                break;
            }
        }

        self.databases.insert(database, as_of.expect("the loop ran at least once"));
        Ok(())
    }
}
