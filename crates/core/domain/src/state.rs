//! Replicated state machine: everything that the log has decided, and [`State::apply`], the only function
//! that changes it.
//!
//! `apply` is deterministic and total. It reads no clock and no random numbers, does no I/O, and never panics
//! on input; a rejected command is an outcome. The state machine of `consensus` calls it for each committed
//! command; edges only read.
//!
//! The *serial* is the sequence number of the changes of the state. *Log time* is the clock that the
//! timestamps of the entries set. New behaviour waits for its *feature level*, so that nodes of two builds
//! apply one log alike. The *desk* is the trading configuration.

mod access;
mod accounting;
mod activation;
mod activity;
mod adoption;
mod adoption_plan;
mod advice;
mod allowance;
mod amend;
mod bot_gaps;
mod bots;
mod cover;
mod decisions;
mod exits;
mod failures;
mod flatten;
mod flatten_sale;
mod futures;
mod gateway;
mod incidents;
mod key_store;
mod lease_loss;
mod lifted_stops;
mod lost_records;
mod lost_stops;
mod mass_cancel;
mod obstacles;
mod order_state;
mod orders;
mod prices;
mod problems;
mod reads;
mod recovery;
mod reliability;
mod replace;
mod reports;
mod resolve;
mod rests;
mod sending;
mod size;
mod snapshot;
mod stop_cancels;
mod stops;
mod stray_reports;
mod submit;
mod trading;
mod transaction;
mod watches;

use crate::Key;
use crate::Lease;
use planted::Bug;
use std::sync::Arc;

use crate::Audit;
use crate::activity::Activity;
use crate::checkpoint::Checkpoint;
use crate::deduplication::{DeduplicationTable, StoredOutcome};
use crate::history::{History, HistoryRecord};
use crate::keyspace::{Change, Keyspace};
use crate::lease_state::LeaseStates;
use crate::limits::{CHANNEL_BYTES_MAX, DATABASES, KEYS_PER_COMMAND_MAX, MESSAGE_BYTES_MAX};
use crate::orders::Tag;
use crate::orders::command::OrderAction;
use crate::orders::table::Orders;
use crate::tenures::Tenures;
use crate::trading::Trading;
use crate::trading::exposure::Exposures;
use crate::trading::lease_loss::GrantEnd;
use crate::{
    Access, Action, Answer, Command, Epoch, FeatureLevel, HistoryEvent, LogTime, Made, Members, Outcome,
    Position, Refusal, Reliability, Scripts, Serial, Tenure, TermClock, WallClockOffset, level,
};

pub use adoption::AdoptionObstacle;
pub use adoption_plan::AdoptionWarning;
pub use advice::Advice;
pub use cover::Cover;
pub use flatten_sale::FlattenSale;
pub use gateway::GatewayAccount;
pub use lost_stops::LostStop;
pub use problems::{RiskProblem, Stranded};
pub use stop_cancels::CancelRepetition;

/// State of the cluster.
///
/// Invariants:
/// * `serial` grows by one with every command applied, every action of a transaction, every key that expires,
///   every held order that is denied at its deadline, every order that goes to the history, and every order
///   that the raise of a level corrects.
/// * `now` never runs backwards, and moves only by a timestamp of its own entry's term.
/// * No key is present that expires at or before `now`. Held orders are denied at their deadline, but only
///   `HOLDS_ENDED_PER_COMMAND_MAX` of them with one command.
/// * `exposures` are the sums of the orders, and in no digest and no snapshot.
/// * Two states that applied the same log are equal, and so are their digests.
#[derive(Clone, Debug, Default)]
pub struct State {
    epoch: Epoch,
    level: FeatureLevel,
    serial: Serial,
    now: LogTime,
    /// Wall clock of the leader. `None` until a command of the current term has reported it.
    term_clock: Option<TermClock>,
    keys: Keyspace,
    lease_states: LeaseStates,
    scripts: Scripts,
    outcomes: DeduplicationTable,
    members: Members,
    tenures: Tenures,
    checkpoint: Checkpoint,
    history: History,
    /// Tag that distinguishes the orders of this cluster from those of any other, since the first
    /// configuration.
    tag: Option<Tag>,
    trading: Trading,
    orders: Orders,
    exposures: Exposures,
    trading_touched: TradingTouched,
    /// Shared with the edges, which read it at each request.
    access: Arc<Access>,
    access_touched: bool,
    reliability: Arc<Reliability>,
    reliability_touched: bool,
    /// Keys that expired since this state was made. Only reported; nothing is decided by it.
    keys_ended: u64,
    /// Activity of the running command, if it is observed.
    activity: Option<Vec<Activity>>,
}

/// Rows of the trading records that have changed since they were last taken.
#[derive(Clone, Copy, Debug, Default)]
struct TradingTouched {
    configuration: bool,
    /// Switches, counters, reconciled accounts.
    records: bool,
    removed_order_bytes_max: usize,
}

impl State {
    /// Applies one command at its position in the log. Total: every command has an outcome, and a rejected
    /// command changes nothing but the time and the serial.
    pub fn apply(&mut self, at: Position, command: Command) -> Outcome {
        // A timestamp counts only in the term of its entry. Otherwise its leader was deposed in between.
        let is_stale = at.stamp.is_some_and(|stamp| stamp.term != at.term);
        if let Some(stamp) = at.stamp
            && !is_stale
        {
            self.advance(at, stamp.time);
        }

        self.serial = self.serial.next();
        // Every outcome names the position at which its command first ran.
        let made = Made { serial: self.serial, index: at.index, term: at.term };
        let fresh_outcome = |answer| Outcome { made, repeated: false, answer };
        if is_stale {
            return fresh_outcome(Answer::Refused(Refusal::StaleStamp));
        }

        // A command without an idempotency key is harmless to repeat.
        let Command { once, action } = command;
        let Some(once) = once else {
            return fresh_outcome(self.run(at, action));
        };

        // A retry gets the outcome of the first run for as long as its entry is stored.
        let stored = self.outcomes.get(once.id);
        let replaces_entry = stored.is_some();
        if let Some(stored) = stored {
            if !stored.is_of_other_request(once.fingerprint) {
                return self.repeat(stored, &action);
            }

            // Another request uses the id. A lasting entry outlives `until`, but only to keep out copies of
            // its own request: for any other the id is free from then on.
            if !stored.is_lasting || self.now < stored.until {
                return fresh_outcome(Answer::Refused(Refusal::ReusedId));
            }
        }

        // After the deadline the entry of an earlier copy may be gone, so the command could run twice.
        if once.valid_until <= self.now {
            return fresh_outcome(Answer::Refused(Refusal::Late));
        }

        // A command whose outcome cannot be stored must not run. A kill switch must work under any load, so
        // it has reserved room.
        let has_room =
            if action.stops_trading() { self.has_room_for_stops(1) } else { self.has_room_for_outcomes(1) };
        if !has_room {
            return fresh_outcome(Answer::Refused(Refusal::Overload));
        }

        // Only a command that runs takes the id from a lasting entry. After a refusal the entry must still
        // keep out the copies of its own request.
        if replaces_entry {
            self.outcomes.remove(once.id);
        }

        // A switch is a kill switch, a mode or a forced breaker. In a take-over a holder acquires its own
        // lease again, under a new token.
        let sets_switch = matches!(&action, Action::Trading(action) if action.sets_switch());
        let is_take_over = matches!(&action, Action::Acquire { take_over: true, .. });
        let answer = self.run(at, action);

        // A frozen node can deliver a copy hours late. That would undo the release of a switch, or fence the
        // holder that has sent it. So their entries are lasting: the newest of each kind do not expire.
        let is_lasting = match &answer {
            Answer::Trading(answer) => sets_switch && answer.is_switched() && self.level >= level::PROTECTION,
            Answer::Lease { .. } => is_take_over && self.level >= level::TAKE_OVERS_RUN_ONCE,
            _ => false,
        };
        self.outcomes.remember(once, self.now, made, answer.clone(), is_lasting);
        fresh_outcome(answer)
    }

    /// Moves the clock and handles everything that is due: expires keys in the order of (expiry, database,
    /// name), then denies held orders in the order of (deadline, id), then archives settled orders.
    fn advance(&mut self, at: Position, time: LogTime) {
        // These record stops of trading and outages. Both compare the new time with `self.now`, so they come
        // before the clock moves.
        self.check_for_stops(time);
        self.check_for_gap(at.term, time);

        self.now = self.now.max(time);

        // Log time stands still between two terms and wall time does not, so the old offset is wrong.
        self.term_clock = self.term_clock.filter(|clock| clock.term == at.term);

        while let Some(key) = self.keys.due(self.now) {
            self.serial = self.serial.next();
            self.keys.expire_key(self.serial, &key);
            self.keys_ended += 1;
            self.note_expiry(&key);
        }
        self.follow_desk_leases(GrantEnd::Expiry);

        self.outcomes.remove_expired(self.now);
        self.deny_expired_holds();
        self.advance_key_store(at);
    }

    /// Runs an action under the present serial, and then updates the records that depend on the leases of the
    /// desk. A refusal becomes an answer.
    fn run(&mut self, at: Position, action: Action) -> Answer {
        // The action is consumed below, so its details for a log line are taken first.
        let refusal = self.refusal_of(&action);
        let is_failure = matches!(action, Action::Release { is_failure: true, .. });

        let answer = self.try_run(at, action).unwrap_or_else(Answer::Refused);
        self.follow_desk_leases(if is_failure { GrantEnd::Failure } else { GrantEnd::Ordinary });

        if let Some(refusal) = refusal {
            self.note_refusal(refusal, &answer);
        }
        answer
    }

    /// Passes an action to the part of the state that executes it.
    fn try_run(&mut self, at: Position, action: Action) -> Result<Answer, Refusal> {
        // The log index takes the serial's place only in a planted bug, which the checkers must find.
        let serial = if planted::is_active(Bug::TokenFromIndex) { Serial(at.index) } else { self.serial };
        let acquires = self.level >= level::BLOCKED_KEYS_STAY && action.acquires_lease();
        let change = Change { now: self.now, epoch: self.epoch, serial, level: self.level, acquires };
        self.keys.check_blocks(change, &action)?;

        Ok(match action {
            Action::Tick => Answer::Done,

            Action::Set { key, value, condition, expiry, previous } => {
                self.keys.set(change, key, value, condition, expiry, previous)?
            }
            Action::SetMany { pairs, if_none_exist } => {
                check_key_count(pairs.len())?;
                self.keys.set_many(change, pairs, if_none_exist)?
            }
            Action::Remove { keys, holder } => {
                check_key_count(keys.len())?;
                self.keys.remove_many(change, &keys, holder.as_deref())?
            }
            Action::Take { key } => self.keys.take(serial, &key)?,
            Action::Expire { key, expiry, condition, holder } => {
                self.keys.expire(change, key, expiry, condition, holder.as_deref())?
            }
            Action::Touch { key, expiry } => self.keys.touch(change, key, expiry)?,
            Action::Increment { key, by } => self.keys.increment(change, key, by)?,
            Action::Copy { from, to, if_absent, moves } => {
                self.keys.copy(change, &from, to, if_absent, moves)?
            }
            Action::Alter { key, alteration } => self.keys.alter(change, key, alteration)?,
            Action::MoveElement { from, from_side, to, to_side } => {
                self.keys.move_element(change, (from, from_side), (to, to_side))?
            }
            Action::Flush { database, audit } => {
                if database.is_some_and(|database| database >= DATABASES) {
                    return Err(Refusal::TooLarge);
                }
                self.audit(at, *audit)?;
                Answer::Count(self.keys.flush(serial, database))
            }

            Action::Acquire { key, holder, ttl_ms, take_over } => {
                self.keys.acquire(change, key, holder, ttl_ms, take_over)?
            }
            Action::Renew { key, holder, token, ttl_ms } => {
                self.keys.renew(change, key, &holder, token, ttl_ms)?
            }
            Action::Release { key, holder, token, .. } => self.keys.release(change, &key, &holder, token)?,

            Action::Publish(published) => {
                if published.channel.len() > CHANNEL_BYTES_MAX || published.message.len() > MESSAGE_BYTES_MAX
                {
                    return Err(Refusal::TooLarge);
                }
                self.keys.events.publish(published);
                Answer::Done
            }

            Action::LoadScript(script) => Answer::Changed(self.scripts.load(script)?),
            Action::FlushScripts => Answer::Count(self.scripts.flush(serial)),

            Action::Transaction { guards, actions } => self.transaction(at, guards, actions)?,

            Action::Order(action) => {
                // Orders that keep failing are recorded as a stop of trading: see `failures.rs`.
                let attempt = self.attempt_of(&action);
                let answer = self.order_with_state(at, *action)?;
                if let Some(attempt) = attempt {
                    self.count_attempt(attempt, &answer);
                }
                answer
            }
            Action::Trading(action) => self.trading_action(at, *action)?,
            Action::Bot(action) => self.bot_action(at, *action)?,
            Action::Access(action) => self.access_action(at, *action)?,

            Action::Members { voters, learners } => {
                self.set_members(voters, learners);
                Answer::Done
            }
            Action::ReserveNode { audit } => {
                self.audit(at, *audit)?;
                Answer::Node(self.members.reserve(self.serial))
            }
            Action::RecordTenure(tenure) => {
                // The wall clock in the record of a former leader says nothing about this term.
                let Tenure { term, wall_ms, .. } = *tenure;
                let is_new = self.record_tenure(at, *tenure);
                if is_new && term == at.term {
                    self.learn_wall_time(at, wall_ms);
                }
                Answer::Changed(is_new)
            }
            Action::AcceptFewerVoters { audit } => self.accept_fewer_voters(at, *audit)?,
            Action::RecordDiskLow(is_low) => self.record_disk_low(is_low),
            Action::RecordClock(reading) => self.record_clock(at, *reading),
            Action::RecordJob { job, audit } => self.record_job(at, *job, audit.map(|audit| *audit))?,
            Action::RecordDecision { decision, audit } => self.record_decision(at, *decision, &audit)?,
            Action::Checkpoint => {
                self.checkpoint = Checkpoint { index: at.index, ..Checkpoint::default() };
                Answer::Done
            }
            Action::ReportDigest { node, checkpoint, digest } => {
                // A node cannot have more of the log than there is.
                if self.level >= level::REPORTS_ARE_DURABLE && checkpoint < at.index {
                    self.members.report_durable(node, checkpoint);
                }
                Answer::Changed(self.checkpoint.report(node, checkpoint, digest, &self.members))
            }
            Action::Audit(audit) => {
                self.audit(at, *audit)?;
                Answer::Done
            }
            Action::RaiseLevel { level, audit } => {
                self.audit(at, *audit)?;
                Answer::Changed(self.raise_level(level))
            }
            Action::BeginEpoch { after, share, audit } => {
                self.audit(at, *audit)?;
                // Each recovered node has its own `share` of the epochs, so that no two grant the same token.
                self.epoch = self.epoch.max(after).next(share);
                self.keys.block_leases(change);

                self.note_new_epoch(share);
                self.begin_recovery();
                // A blocked lease has no holder, so its bot counts as failed.
                self.follow_bot_gaps(GrantEnd::Failure);
                // The bots must come back to a recovered cluster, and get the whole delay for it.
                self.update_lease_timers(GrantEnd::Ordinary);
                self.skip_lost_serials(share);
                Answer::Changed(true)
            }
        })
    }

    fn order_action(&mut self, at: Position, action: OrderAction) -> Result<Answer, Refusal> {
        match action {
            OrderAction::Submit(submit) => self.submit_order(at, &submit),
            OrderAction::SubmitOco(oco) => self.submit_oco(at, &oco),
            OrderAction::Cancel(cancel) => self.cancel_order(at, cancel),
            OrderAction::Replace(replace) => self.replace_order(at, replace),
            OrderAction::Amend(amend) => self.amend_order(at, amend),
            OrderAction::Close(close) => self.close_position(at, close),
            OrderAction::StopStep(step) => self.step_stop(at, step),
            OrderAction::Report(report) => self.report_order(&report),
            OrderAction::Resolve { order, audit } => self.resolve_order(at, order, *audit),
            OrderAction::Adopt { adoption, audit } => self.adopt_orders(at, &adoption, *audit),
        }
    }

    /// Raises the feature level, and brings the state up to its rules. Returns whether the level was lower.
    fn raise_level(&mut self, level: FeatureLevel) -> bool {
        let before = self.level;
        let lost = self.lost_records();
        self.level = before.max(level);
        self.note_lost_records(lost);

        if self.level >= level::TRACED_FROM_START {
            self.keys.trace(self.serial);
        }
        if before < level::RISK_RULES && self.level >= level::RISK_RULES {
            self.name_desk_leases();
            self.update_lease_timers(GrantEnd::Ordinary);
            self.correct_closed_orders();
        }
        if before < level::PROTECTION && self.level >= level::PROTECTION {
            self.note_keeping_mass_cancels();
            self.write_off_earlier_fees();
        }
        // `follow_grants` itself does nothing if the new level is still too low.
        if before < level::STANDBYS {
            self.follow_grants(GrantEnd::Ordinary);
        }
        level > before
    }

    /// Records the leader's wall clock, so that later changes of orders have a wall clock time, too.
    fn learn_wall_time(&mut self, at: Position, wall_ms: i64) {
        if self.level >= level::CHANGES_HAVE_WALL_TIME {
            let wall_zero = WallClockOffset::new(wall_ms.saturating_mul(1_000_000), self.now);
            self.term_clock = Some(TermClock { term: at.term, wall_zero });
        }
    }

    /// Runs an action under a serial of its own.
    pub(crate) fn run_next(&mut self, at: Position, action: Action) -> Answer {
        self.serial = self.serial.next();
        self.run(at, action)
    }

    /// Appends a record to the audit history. Refuses one with a text that is too long.
    fn audit(&mut self, at: Position, audit: Audit) -> Result<(), Refusal> {
        audit.check()?;
        self.note(|_| Some(Activity::Audit(audit.clone())));
        self.keep_for_reports(at, &audit);
        self.record(at, HistoryEvent::Audit(audit));
        Ok(())
    }

    /// Appends an event to the history, with the serial, the term and the log time of the running command.
    fn record(&mut self, at: Position, event: HistoryEvent) {
        let record = HistoryRecord { serial: self.serial, term: at.term, time: self.now, event };
        self.history.append(record, self.level);
    }

    /// Returns the outcome of a command that ran before. A lease is reported as it is now: a grant that has
    /// been lost since must not look like one.
    fn repeat(&self, stored: &StoredOutcome, action: &Action) -> Outcome {
        Outcome { made: stored.made, repeated: true, answer: self.as_of_now(&stored.answer, action) }
    }

    /// Returns the stored answer of a repeated action with each lease in its present state. An acquisition or
    /// a renewal counts as granted only while the lease has the same holder and token.
    fn as_of_now(&self, answer: &Answer, action: &Action) -> Answer {
        match (answer, action) {
            (
                Answer::Lease { granted, lease: then },
                Action::Acquire { key, .. } | Action::Renew { key, .. },
            ) => {
                let lease = self.lease_now(key);
                let is_same_grant = match (then, &lease) {
                    (Some(then), Some(now)) => now.token == then.token && now.holder == then.holder,
                    _ => false,
                };
                Answer::Lease { granted: *granted && is_same_grant, lease }
            }
            (Answer::Lease { granted, .. }, Action::Release { key, .. }) => {
                Answer::Lease { granted: *granted, lease: self.lease_now(key) }
            }
            (Answer::All(answers), Action::Transaction { actions, .. }) => Answer::All(
                answers.iter().zip(actions).map(|(then, action)| self.as_of_now(then, action)).collect(),
            ),
            (answer, _) => answer.clone(),
        }
    }

    /// Returns the lease as it is now; `None` if the key holds a value of another type by now. That does not
    /// turn the repeated answer into an error.
    fn lease_now(&self, key: &Key) -> Option<Lease> {
        self.keys.lease(key, self.now).unwrap_or_default()
    }
}

/// Refuses a command with so many keys that it could stall `apply`.
fn check_key_count(keys: usize) -> Result<(), Refusal> {
    if keys <= KEYS_PER_COMMAND_MAX { Ok(()) } else { Err(Refusal::TooLarge) }
}

impl Serial {
    fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

// For a scratch copy.
impl State {
    /// Returns a state without keys or other records, in which actions get the same epoch, level and scripts.
    pub(crate) fn without_rows(&self, now: LogTime) -> Self {
        Self {
            epoch: self.epoch,
            level: self.level,
            serial: self.serial,
            now: self.now.max(now),
            scripts: self.scripts.shared(),
            ..Self::default()
        }
    }

    /// Copies a key from `state`, if it exists there.
    pub(crate) fn copy_key(&mut self, key: &Key, state: &Self) {
        let Some(mut entry) = state.get(key).cloned() else { return };

        // The copy has no desk, and must block the desk's leases all the same.
        entry.is_acquired |= state.keys.is_desk_lease(key);
        self.keys.insert(key.clone(), entry);
    }
}
