//! Passes each action to the part of the state that executes it.

use std::sync::Arc;

use planted::Bug;

use super::{State, elections};
use crate::desk::{self, bots};
use crate::keyspace::Change;
use crate::limits::{CHANNEL_BYTES_MAX, DATABASES, KEYS_PER_COMMAND_MAX, MESSAGE_BYTES_MAX};
use crate::trading::SwitchResult;
use crate::trading::command::{TradingAction, TradingAnswer};
use crate::trading::lease_loss::GrantEnd;
use crate::{
    AccessAction, Action, Answer, Audit, BotAction, Checkpoint, Position, Refusal, RequestId, Serial, Tenure,
    level,
};

impl State {
    pub(super) fn dispatch(&mut self, at: Position, action: Action) -> Result<Answer, Refusal> {
        // The log index takes the serial's place only in a planted bug, which the checkers must find.
        let serial =
            if planted::is_active(Bug::TokenFromIndex) { Serial(at.index) } else { self.clock.serial };
        let acquires = self.clock.level >= level::BLOCKED_KEYS_STAY && action.acquires_lease();
        let change = Change {
            now: self.clock.now,
            epoch: self.clock.epoch,
            serial,
            level: self.clock.level,
            acquires,
        };
        self.keys.check_blocks(change, &action)?;
        self.keys.check_counters(change, &action)?;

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
                Answer::Count(self.keys.flush(change, database))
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
                self.keys.events_mut().publish(published);
                Answer::Done
            }

            Action::LoadScript(script) => Answer::Changed(self.scripts.load(script)?),
            Action::FlushScripts => Answer::Count(self.scripts.flush(serial)),

            Action::Transaction { guards, actions } => self.transaction(at, guards, actions)?,

            Action::Order(action) => desk::apply::apply_order(&mut self.desk_mut(at), *action)?,
            Action::Trading(action) => Answer::Trading(Box::new(self.trading_action(at, *action)?)),
            Action::Bot(action) => self.bot_action(at, *action)?,
            Action::Access(action) => self.access_action(at, *action)?,
            Action::Election(action) => elections::apply(self, at, *action)?,

            Action::Members { voters, learners } => {
                let before = self.members.voters.len();
                self.members.set(voters, learners);
                let after = self.members.voters.len();
                self.recorder().follow_voters(before, after);
                Answer::Done
            }
            Action::ReserveNode { audit } => {
                self.audit(at, *audit)?;
                Answer::Node(self.members.reserve(self.clock.serial))
            }
            Action::RecordTenure(tenure) => Answer::Changed(self.record_tenure(at, *tenure)),

            Action::AcceptFewerVoters { audit } => {
                self.audit(at, *audit)?;
                self.recorder().accept_fewer_voters()
            }
            Action::RecordDiskLow(is_low) => self.recorder().record_disk_low(is_low),
            Action::RecordClock(reading) => self.recorder().record_clock(at.term, *reading),
            Action::RecordJob { job, audit } => {
                job.check()?;
                if let Some(audit) = audit {
                    self.audit(at, *audit)?;
                }
                self.recorder().record_job(*job);
                Answer::Done
            }
            Action::RecordDecision { decision, audit } => {
                self.reliability.decisions.check(&decision, audit.wall_ms)?;
                self.audit(at, (*audit).clone())?;
                self.recorder().record_decision(*decision, &audit)
            }

            Action::Checkpoint => {
                self.checkpoint = Checkpoint { index: at.index, ..Checkpoint::default() };
                Answer::Done
            }
            Action::ReportDigest { node, checkpoint, digest } => {
                // A node cannot have more of the log than there is.
                if self.clock.level >= level::REPORTS_ARE_DURABLE && checkpoint < at.index {
                    self.members.report_durable(node, checkpoint);
                }
                Answer::Changed(self.checkpoint.report(node, checkpoint, digest, &self.members))
            }
            Action::Audit(audit) => {
                self.audit(at, *audit)?;
                Answer::Done
            }
            Action::RaiseLevel { level, audit } => {
                self.audit(at, (*audit).clone())?;
                Answer::Changed(self.raise_level(at, level, &audit))
            }
            Action::BeginEpoch { after, share, audit } => {
                let wall_ms = audit.wall_ms;
                self.audit(at, *audit)?;
                self.begin_epoch(at, change, after, share, wall_ms);
                Answer::Changed(true)
            }
        })
    }

    fn trading_action(&mut self, at: Position, action: TradingAction) -> Result<TradingAnswer, Refusal> {
        // The client of a delayed switch may have retried its request at another node, where it has run.
        if let TradingAction::EngageDelayed(switch) = &action
            && let Some((id, fingerprint)) = switch.request
            && let Some(outcome) = self.outcomes.get(RequestId::Client(id))
            && !outcome.is_of_other_request(Some(fingerprint))
        {
            return Ok(TradingAnswer::Switched(SwitchResult::Unchanged));
        }

        let answer = desk::apply::apply_trading(&mut self.desk_mut(at), action)?;
        if let TradingAnswer::Configured { .. } = answer {
            elections::follow_names(self);
            self.recorder().follow_bot_gaps(GrantEnd::Ordinary);
        }
        Ok(answer)
    }

    fn bot_action(&mut self, at: Position, action: BotAction) -> Result<Answer, Refusal> {
        match action {
            BotAction::WriteState(write) => bots::write_state(&mut self.desk_mut(at), write),
            BotAction::HandOver { lease, token, audit } => {
                bots::ask_for_hand_over(&mut self.desk_mut(at), lease, token, *audit)
            }
            BotAction::Acknowledge { order, audit } => {
                bots::acknowledge_order(&mut self.desk_mut(at), order, *audit)
            }
            BotAction::Disown { lease, token, order } => {
                Ok(bots::disown_order(&mut self.desk_mut(at), &lease, token, order))
            }
            BotAction::NoteHeldBack { lease, token } => {
                Ok(bots::note_held_back(&mut self.desk_mut(at), &lease, token))
            }
            BotAction::NoteProgress { lease, token, progress } => {
                Ok(self.recorder().note_progress(&lease, token, progress))
            }
        }
    }

    /// Applies a command on users, and writes it to the audit history. A rejection, such as an unknown user,
    /// is an answer; only an audit text that is too long is a [`Refusal`].
    pub(super) fn access_action(&mut self, at: Position, action: AccessAction) -> Result<Answer, Refusal> {
        action.audit().check()?;
        let (access, answer, description) = match self.access.after(&action, self.clock.serial) {
            Ok(applied) => applied,
            Err(rejected) => return Ok(Answer::Access(rejected)),
        };

        let was_enforced = self.access.enforced;
        if let AccessAction::Enforce { audit, .. } = &action {
            self.recorder().follow_enforcement(was_enforced, access.enforced, audit.wall_ms);
        }
        if access != **self.access {
            *self.access = Arc::new(access);
        }

        self.audit(at, Audit { subject: description, ..action.audit().clone() })?;
        Ok(Answer::Access(answer))
    }

    /// Records a tenure, which ends the outage of leases and begins the halts of the accounts. Returns
    /// whether it is new.
    fn record_tenure(&mut self, at: Position, tenure: Tenure) -> bool {
        // The record of a former leader says nothing about this term, or its wall clock.
        let Tenure { term, wall_ms, .. } = tenure;
        if term == at.term {
            self.recorder().end_outage(&tenure);
        }

        let is_new = self.tenures.record(tenure);
        self.recorder().record_halts();
        if is_new && term == at.term {
            self.clock.learn_wall_time(term, wall_ms);
            elections::follow_clock(self);
        }
        is_new
    }
}

/// Refuses a command with so many keys that it could stall `apply`.
fn check_key_count(keys: usize) -> Result<(), Refusal> {
    if keys <= KEYS_PER_COMMAND_MAX { Ok(()) } else { Err(Refusal::TooLarge) }
}
