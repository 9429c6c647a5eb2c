//! Applies commands on the trading records: configuration, kill switches, trading modes, circuit breakers,
//! ledgers and prices.
//!
//! A rejected command changes none of them. Every change by a person, and every change of a breaker, is
//! written to the audit.
//!
//! `State::apply` calls it for each `Action::Trading`, which the API or the elected node proposes. The answer
//! contains the cause of a rejection, which the operator gets as an error.
//!
//! A *subject* is the scope of a kill switch or a mode. The answer `Stale` means that the command was made
//! for a state that has changed since, and `Unknown` that it names nothing that is configured.

use super::State;
use crate::Audit;
use crate::limits::{NOTE_TEXT_BYTES_MAX, PROBLEMS_MAX, TEXT_BYTES_MAX};
use crate::orders::id::Tag;
use crate::orders::reason::Mode;
use crate::trading::breaker::{Breaker, BreakerTransition};
use crate::trading::command::{TradingAction, TradingAnswer};
use crate::trading::configuration::{Configuration, Draft, Revision};
use crate::trading::delayed_switch::DelayedSwitch;
use crate::trading::lease_loss::GrantEnd;
use crate::trading::mass_cancel::Stage;
use crate::trading::records::Trading;
use crate::trading::scope::Subject;
use crate::trading::switch::{SwitchNote, SwitchResult};
use crate::{Answer, Position, Refusal, RequestId, Serial, VenueId, level};

impl State {
    /// Passes a command on the trading records to its handler.
    pub(super) fn trading_action(&mut self, at: Position, action: TradingAction) -> Result<Answer, Refusal> {
        let answer = match action {
            TradingAction::Configure { draft, expected, tag, audit } => {
                self.configure(at, draft, expected, tag, *audit)?
            }
            TradingAction::SetKillSwitch { subject, engaged, audit } => {
                self.set_kill_switch(at, subject, engaged, *audit)?
            }
            TradingAction::KillAndCancel { subject, keep_stops, flatten, audit } => {
                // `true` engages the switch.
                let answer = self.set_kill_switch(at, subject.clone(), true, *audit)?;
                // The switch is not engaged if it was rejected.
                if self.trading.switches.kills.contains_key(&subject) {
                    self.begin_mass_cancel(subject, keep_stops, flatten);
                }
                answer
            }
            TradingAction::AdvanceMassCancel { subject, stage, audit } => {
                self.advance_mass_cancel(at, &subject, stage, *audit)?
            }
            TradingAction::EndFlatten { subject, account, rests, audit } => {
                self.end_flatten(at, (&subject, account), rests, *audit)?
            }
            TradingAction::AdjustPosition { adjustment, audit } => {
                self.adjust_position(at, &adjustment, *audit)?
            }
            TradingAction::AcknowledgeLostStop { position, audit } => {
                self.acknowledge_lost_stop(at, &position, *audit)?
            }
            TradingAction::RecordBalance { account, entry } => self.record_balance(account, entry),
            TradingAction::RecordFutures { account, entry } => self.record_futures(&account, entry),
            TradingAction::AcceptFinding { id, audit } => self.accept_finding(at, id, *audit)?,
            TradingAction::SetMode { subject, mode, audit } => self.set_mode(at, subject, mode, *audit)?,
            TradingAction::SetBreaker { venue, forced_open, audit } => {
                self.set_breaker(at, venue, forced_open, *audit)?
            }
            TradingAction::TurnBreaker { venue, expected, turn, audit } => {
                self.turn_breaker(at, venue, expected, turn, *audit)?
            }
            TradingAction::RecordLedger { account, entry } => {
                let Trading { ledgers, configuration, .. } = &mut self.trading;
                ledgers.record(configuration, account, entry, self.level)
            }
            TradingAction::RecordPrice { venue, symbol, price } => {
                let Trading { market_prices, configuration, .. } = &mut self.trading;
                let answer = market_prices.record(configuration, (venue.clone(), symbol.clone()), price);
                self.revalue(&venue, &symbol, |_| None);
                self.activate_stops(&venue, &symbol);
                answer
            }
            TradingAction::RecordReconciled { account, term } => {
                if self.trading.configuration.account(&account).is_none() {
                    TradingAnswer::Unknown
                } else if term != at.term {
                    // Reported by a former leader.
                    TradingAnswer::Switched(SwitchResult::Unchanged)
                } else {
                    self.trading.reconciled.record(account.clone(), term);
                    self.follow_recovery(&account);
                    TradingAnswer::Switched(SwitchResult::Changed)
                }
            }
            TradingAction::SetBlock { term, .. } if term != at.term => TradingAnswer::Stale,
            TradingAction::SetBlock { account, symbol, block, .. } => {
                let Trading { reconciled, configuration, .. } = &mut self.trading;
                let is_changed = reconciled.set_block(configuration, (account.clone(), symbol), block);
                self.follow_recovery(&account);
                match is_changed {
                    Some(true) => TradingAnswer::Switched(SwitchResult::Changed),
                    Some(false) => TradingAnswer::Switched(SwitchResult::Unchanged),
                    // The desk has no such gateway account or symbol.
                    None => TradingAnswer::Unknown,
                }
            }
            TradingAction::EngageDelayed(switch) => self.engage_delayed(at, switch)?,
            TradingAction::RecordPrices { venue, venue_ms, prices } => {
                self.record_prices(&venue, venue_ms, &prices)
            }
            TradingAction::CountRejection(order) => self.count_rejection(order),
            TradingAction::RollDay(day) => {
                // Only an operator can set the day back.
                let is_new = day > self.trading.counters.day && self.trading.set_day(day);
                TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
            }
            TradingAction::SetDay { day, audit } => {
                self.audit(at, *audit)?;
                let is_new = self.trading.set_day(day);
                TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
            }
        };
        self.trading_touched.records = true;
        Ok(Answer::Trading(Box::new(answer)))
    }

    /// Replaces the configuration. The audit records the difference.
    /// With `expected`, it does so only if the present configuration has that revision.
    fn configure(
        &mut self,
        at: Position,
        draft: Draft,
        expected: Option<Revision>,
        tag: Tag,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        audit.check()?;
        if expected.is_some_and(|expected| expected != self.trading.configuration.revision()) {
            return Ok(TradingAnswer::Stale);
        }

        let before = self.trading.configuration.clone();
        let changes = match self.trading.configure(draft) {
            Ok(changes) => changes,
            Err(mut problems) => {
                problems.truncate(PROBLEMS_MAX);
                return Ok(TradingAnswer::Misconfigured { problems });
            }
        };

        // Adapt the other records, each only from the feature level that has the rule.
        if self.level >= level::MODE_CLOSES_ACCOUNT {
            self.trading.close_changed_modes(&before);
        }
        if self.level >= level::RISK_RULES {
            self.carry_over(&before, audit.wall_ms);
        }
        if self.level >= level::DESK_BEGINS_WELL {
            self.trading.forget_older_prices(&before);
            self.trading.begin_first_day(audit.wall_ms);
        }
        if self.level < level::CURSORS_OF_ALL_SYMBOLS {
            self.trading.ledgers.drop_removed_symbols(&self.trading.configuration);
        }

        // The tag is a part of every client order id, so the first one stays.
        self.tag.get_or_insert(tag);
        self.trading_touched.configuration = true;

        let lines: Vec<String> = changes.iter().map(ToString::to_string).collect();
        let subject = truncated(&lines.join("\n"), TEXT_BYTES_MAX).to_owned();
        self.audit(at, Audit { subject, ..audit })?;

        let revision = self.trading.configuration.revision();
        Ok(TradingAnswer::Configured { changes: changes.len() as u64, revision })
    }

    /// Carries the day, the positions and the leases over to a new configuration, so that it resets and
    /// strands nothing.
    fn carry_over(&mut self, before: &Configuration, wall_ms: i64) {
        self.trading.renumber_day(before, wall_ms);
        self.trading.keep_former_bases(before, self.exposures.positions());
        self.trading.correct_asset_names(before);
        self.trading.move_positions_to_owners();
        self.move_orders_to_owners();
        self.drop_unconfigured_flattens();
        self.follow_all_watches();
        self.name_desk_leases();
        self.update_lease_timers(GrantEnd::Ordinary);
    }

    /// Engages or releases the kill switch of a scope. A release also takes back the pending cancels of
    /// stops.
    fn set_kill_switch(
        &mut self,
        at: Position,
        subject: Subject,
        engaged: bool,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        // An engaged switch can always be released, also after its name has left the configuration.
        let was_engaged = self.trading.switches.kills.contains_key(&subject);
        if !was_engaged && !self.is_known_subject(&subject) {
            return Ok(TradingAnswer::Unknown);
        }

        let note = self.write_audit_note(at, &audit)?;

        // A delayed command for this scope must see that it was released since: see `engage_delayed`.
        if !engaged && self.level >= level::PROTECTION {
            self.trading.releases.record(subject.clone(), self.serial);
        }

        if engaged {
            return Ok(TradingAnswer::Switched(self.trading.switches.engage(subject, note)));
        }

        // The release drops the mass cancel, so its open orders are read first.
        let mass_cancel = self.trading.switches.mass_cancels.get(&subject).cloned().unwrap_or_default();
        let switched = self.trading.switches.release(&subject);
        self.spare_stops(mass_cancel.open.into_values().flatten());
        Ok(TradingAnswer::Switched(switched))
    }

    /// Engages a kill switch that a node has kept while it had no quorum.
    fn engage_delayed(&mut self, at: Position, switch: DelayedSwitch) -> Result<TradingAnswer, Refusal> {
        let DelayedSwitch { subject, cancel, keep_stops, seen, request, audit } = switch;

        // The client may have retried its request at another node, where it has run.
        if let Some((id, fingerprint)) = request
            && let Some(outcome) = self.outcomes.get(RequestId::Client(id))
            && !outcome.is_of_other_request(Some(fingerprint))
        {
            return Ok(TradingAnswer::Switched(SwitchResult::Unchanged));
        }

        let answer = self.set_kill_switch(at, subject.clone(), true, *audit)?;

        // After a release that the node had not seen, the open orders can be newer than the request. So they
        // are not canceled. `seen` is the last serial that the node had applied.
        if cancel && answer.is_switched() && !self.trading.releases.has_after(&subject, seen) {
            // A delayed switch never closes positions.
            self.begin_mass_cancel(subject, keep_stops, false);
        }
        Ok(answer)
    }

    /// Moves a mass cancel to a later stage. Answers [`TradingAnswer::Stale`] if it is gone or cannot enter
    /// that stage.
    fn advance_mass_cancel(
        &mut self,
        at: Position,
        subject: &Subject,
        stage: Stage,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        audit.check()?;
        let mass_cancel = self.trading.switches.mass_cancels.get_mut(subject);
        let has_advanced = mass_cancel.is_some_and(|mass_cancel| mass_cancel.advance(stage));
        if !has_advanced {
            return Ok(TradingAnswer::Stale);
        }
        self.audit(at, audit)?;
        Ok(TradingAnswer::Switched(SwitchResult::Changed))
    }

    /// Sets the trading mode of a scope. A greater mode allows less.
    fn set_mode(
        &mut self,
        at: Position,
        subject: Subject,
        mode: Mode,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let present_mode = self.trading.switches.mode(&subject);
        // A mode that is set can still be changed after its name has left the configuration.
        if present_mode == Mode::Normal && !self.trading.configuration.has_subject(&subject) {
            return Ok(TradingAnswer::Unknown);
        }

        // Checked here, because an edge does not know the current mode. A mode that allows less needs no
        // reason.
        if mode < present_mode && audit.reason.trim().is_empty() {
            return Ok(TradingAnswer::Unexplained);
        }

        let note = self.write_audit_note(at, &audit)?;
        Ok(TradingAnswer::Switched(self.trading.switches.set_mode(subject, mode, note)))
    }

    /// Forces a venue's circuit breaker open for an operator, or closes it.
    fn set_breaker(
        &mut self,
        at: Position,
        venue: VenueId,
        forced_open: bool,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let was_forced_open = self.trading.switches.breakers.contains_key(&venue);
        if !was_forced_open && self.trading.configuration.venue(&venue).is_none() {
            return Ok(TradingAnswer::Unknown);
        }

        let note = self.write_audit_note(at, &audit)?;
        if forced_open {
            return Ok(TradingAnswer::Switched(self.trading.switches.force_open(venue, note)));
        }

        // The operator's close ends all three: the pauses of the venue's accounts, a breaker that failures
        // have opened, and the forced one.
        let has_resumed = self.trading.reconciled.end_order_pauses(&self.trading.configuration, &venue);
        let has_closed = self.trading.close_breaker(&venue);
        let released = self.trading.switches.close(&venue);
        Ok(TradingAnswer::Switched(if has_closed || has_resumed { SwitchResult::Changed } else { released }))
    }

    /// Applies the leader's transition of a circuit breaker, if the breaker is still as the leader saw it.
    /// `expected` is the serial of its last transition, or 0 if it has had none.
    fn turn_breaker(
        &mut self,
        at: Position,
        venue: VenueId,
        expected: Serial,
        turn: BreakerTransition,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        if self.trading.configuration.venue(&venue).is_none() {
            return Ok(TradingAnswer::Unknown);
        }

        if self.trading.breakers.get(&venue).map_or(Serial(0), |breaker| breaker.note.serial) != expected {
            return Ok(TradingAnswer::Stale);
        }

        let note = self.write_audit_note(at, &audit)?;
        self.trading.breakers.insert(venue, Breaker::after(turn, self.now, note));
        Ok(TradingAnswer::Switched(SwitchResult::Changed))
    }

    /// Writes the command to the audit, and returns the note that the switch keeps.
    fn write_audit_note(&mut self, at: Position, audit: &Audit) -> Result<SwitchNote, Refusal> {
        self.audit(at, audit.clone())?;
        let [actor, reason] =
            [&audit.actor, &audit.reason].map(|text| truncated(text, NOTE_TEXT_BYTES_MAX).to_owned());
        Ok(SwitchNote { actor, reason, serial: self.serial, wall_ms: audit.wall_ms })
    }
}

/// Returns at most the first `bytes_max` bytes of a text, cut between two characters.
fn truncated(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
