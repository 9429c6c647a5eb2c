//! Applies commands on the trading records: configuration, kill switches, trading modes, circuit breakers, ledgers and prices.
//!
//! A rejected command changes none of them. Every change by a person, and every change of a breaker, is written to the audit.
//!
//! `State::apply` calls it for each `Action::Trading`, which the API or the elected node proposes. The answer contains the cause
//! of a rejection, which the operator gets as an error.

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
    pub(super) fn trading_action(&mut self, at: Position, action: TradingAction) -> Result<Answer, Refusal> {
        let answer = match action {
            TradingAction::Configure { draft, expected, tag, audit } => {
                self.configure(at, draft, expected, tag, *audit)?
            }
            TradingAction::SetKillSwitch { subject, engaged, audit } => {
                self.set_kill_switch(at, subject, engaged, *audit)?
            }
            TradingAction::KillAndCancel { subject, keep_stops, flatten, audit } => {
                let answer = self.set_kill_switch(at, subject.clone(), true, *audit)?;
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
                    None => TradingAnswer::Unknown,
                }
            }
            TradingAction::EngageDelayed(switch) => self.engage_delayed(at, switch)?,
            TradingAction::RecordPrices { venue, venue_ms, prices } => {
                self.record_prices(&venue, venue_ms, &prices)
            }
            TradingAction::CountRejection(order) => self.count_rejection(order),
            TradingAction::RollDay(day) => {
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
        match self.trading.configure(draft) {
            Err(mut problems) => {
                problems.truncate(PROBLEMS_MAX);
                Ok(TradingAnswer::Misconfigured { problems })
            }
            Ok(changes) => {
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
                self.tag.get_or_insert(tag);
                self.trading_touched.configuration = true;
                let lines: Vec<String> = changes.iter().map(ToString::to_string).collect();
                let subject = beginning(&lines.join("\n"), TEXT_BYTES_MAX).to_owned();
                self.audit(at, Audit { subject, ..audit })?;
                let revision = self.trading.configuration.revision();
                Ok(TradingAnswer::Configured { changes: changes.len() as u64, revision })
            }
        }
    }

    /// Carries the day, the positions and the leases over to a new configuration, so that it resets and strands nothing.
    fn carry_over(&mut self, before: &Configuration, wall_ms: i64) {
        self.trading.renumber_day(before, wall_ms);
        self.trading.keep_former_bases(before, self.exposures.positions());
        self.trading.correct_asset_names(before);
        self.trading.move_positions_to_owners();
        self.drop_unconfigured_flattens();
        self.follow_all_watches();
        self.name_desk_leases();
        self.update_lease_timers(GrantEnd::Ordinary);
    }

    fn set_kill_switch(
        &mut self,
        at: Position,
        subject: Subject,
        engaged: bool,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let is_switched = self.trading.switches.kills.contains_key(&subject);
        if !is_switched && !self.is_known_subject(&subject) {
            return Ok(TradingAnswer::Unknown);
        }
        let note = self.write_audit_note(at, &audit)?;
        if !engaged && self.level >= level::PROTECTION {
            self.trading.releases.record(subject.clone(), self.serial);
        }

        if engaged {
            return Ok(TradingAnswer::Switched(self.trading.switches.engage(subject, note)));
        }

        let mass_cancel = self.trading.switches.mass_cancels.get(&subject).cloned().unwrap_or_default();
        let switched = self.trading.switches.release(&subject);
        self.spare_stops(mass_cancel.open.into_values().flatten());
        Ok(TradingAnswer::Switched(switched))
    }

    fn engage_delayed(&mut self, at: Position, switch: DelayedSwitch) -> Result<TradingAnswer, Refusal> {
        let DelayedSwitch { subject, cancel, keep_stops, seen, request, audit } = switch;
        if let Some((id, fingerprint)) = request
            && let Some(outcome) = self.outcomes.get(RequestId::Client(id))
            && !outcome.is_of_other_request(Some(fingerprint))
        {
            return Ok(TradingAnswer::Switched(SwitchResult::Unchanged));
        }

        let answer = self.set_kill_switch(at, subject.clone(), true, *audit)?;
        if cancel && answer.is_switched() && !self.trading.releases.has_after(&subject, seen) {
            self.begin_mass_cancel(subject, keep_stops, false);
        }
        Ok(answer)
    }

    fn advance_mass_cancel(
        &mut self,
        at: Position,
        subject: &Subject,
        stage: Stage,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        audit.check()?;
        if !self.trading.switches.mass_cancels.get_mut(subject).is_some_and(|it| it.advance(stage)) {
            return Ok(TradingAnswer::Stale);
        }
        self.audit(at, audit)?;
        Ok(TradingAnswer::Switched(SwitchResult::Changed))
    }

    fn set_mode(
        &mut self,
        at: Position,
        subject: Subject,
        mode: Mode,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let stands = self.trading.switches.mode(&subject);
        if stands == Mode::Normal && !self.trading.configuration.has_subject(&subject) {
            return Ok(TradingAnswer::Unknown);
        }
        // Checked here, because an edge does not know the current mode. A mode that allows less needs no reason.
        if mode < stands && audit.reason.trim().is_empty() {
            return Ok(TradingAnswer::Unexplained);
        }
        let note = self.write_audit_note(at, &audit)?;
        Ok(TradingAnswer::Switched(self.trading.switches.set_mode(subject, mode, note)))
    }

    fn set_breaker(
        &mut self,
        at: Position,
        venue: VenueId,
        forced_open: bool,
        audit: Audit,
    ) -> Result<TradingAnswer, Refusal> {
        let is_switched = self.trading.switches.breakers.contains_key(&venue);
        if !is_switched && self.trading.configuration.venue(&venue).is_none() {
            return Ok(TradingAnswer::Unknown);
        }
        let note = self.write_audit_note(at, &audit)?;
        if forced_open {
            return Ok(TradingAnswer::Switched(self.trading.switches.force_open(venue, note)));
        }
        let resumes = self.trading.reconciled.end_order_pauses(&self.trading.configuration, &venue);
        let closes = self.trading.close_breaker(&venue);
        let released = self.trading.switches.close(&venue);
        Ok(TradingAnswer::Switched(if closes || resumes { SwitchResult::Changed } else { released }))
    }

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
            [&audit.actor, &audit.reason].map(|text| beginning(text, NOTE_TEXT_BYTES_MAX).to_owned());
        Ok(SwitchNote { actor, reason, serial: self.serial, wall_ms: audit.wall_ms })
    }
}

fn beginning(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}
