//! Applies the commands on the state of leases and on hand-overs, and finds the strategies that lack a
//! working bot.
//!
//! Only the present token of a lease writes its state, so a frozen former holder cannot.
//!
//! The *state of a lease* is a set of named values that outlive its holders. A *grant* is one holding of a
//! lease, under one fencing token. A *hand-over* asks the holder to give way to a standby. *Dust* is a
//! position below the symbol's minimum order.

use super::State;
use crate::bot::{BotAction, StateWrite};
use crate::lease_state::LeaseStates;
use crate::limits::BOT_MISSING_MS;
use crate::orders::reason::Mode;
use crate::trading::bots::Grants;
use crate::trading::lease_loss::GrantEnd;
use crate::trading::strategy::Strategy;
use crate::trading::{PositionKey, Subject};
use crate::{AccountId, Answer, Audit, Lease, LeaseName, Position, Refusal, Token, level};

// Commands.
impl State {
    pub(super) fn bot_action(&mut self, at: Position, action: BotAction) -> Result<Answer, Refusal> {
        match action {
            BotAction::WriteState(write) => self.write_state(at, write),
            BotAction::HandOver { lease, token, audit } => self.ask_for_hand_over(at, lease, token, *audit),
            BotAction::Acknowledge { order, audit } => self.acknowledge_order(at, order, *audit),
            BotAction::NoteProgress { lease, token, progress } => {
                Ok(self.note_progress(&lease, token, progress))
            }
        }
    }

    /// Changes the state of a lease, whole or not at all. Answers like a renewal: not granted if the writer's
    /// token is not the present one. Answers with a conflict if the guard fails. Refuses a change that is too
    /// large, or has no room.
    fn write_state(&mut self, at: Position, write: StateWrite) -> Result<Answer, Refusal> {
        let growth = self.state_growth(&write);
        let StateWrite { lease: name, token, guard, clear, change, claimed } = write;
        let lease = self.lease_of(&name);
        // Always false in the product: the checkers must find this planted bug.
        let passes_by_bug = lease.is_some() && planted::is_active(planted::Bug::FencedStateWritten);
        if !is_held_under(lease.as_ref(), token) && !passes_by_bug {
            return Ok(Answer::Lease { granted: false, lease });
        }

        // The guard makes the write a compare-and-set. An absent value has the revision 0.
        if let Some((key, expected)) = guard {
            let value = self.lease_states.get(&(name.clone(), key));
            if value.map(|value| value.revision).unwrap_or_default() != expected {
                return Ok(Answer::Conflict);
            }
        }

        // No reserve here: that is for the state which an exit carries.
        change.check_limits()?;
        if !self.lease_states.can_grow(&name, growth, 0) {
            return Err(Refusal::Full);
        }

        if let Some(audit) = clear {
            self.audit(at, *audit)?;
            self.lease_states.clear(&name);
        }

        self.lease_states.change(&name, change, self.serial, self.now);
        // The bot's saved files contain these orders now, or its successor has been shown them.
        self.claim_orders(&name, &claimed);
        Ok(Answer::Lease { granted: true, lease })
    }

    /// Returns the size that a write adds to the state of its lease, less that of the values which it
    /// replaces, deletes or clears.
    pub(super) fn state_growth(&self, write: &StateWrite) -> usize {
        if write.clear.is_some() {
            write.change.size().saturating_sub(self.lease_states.lease_size(&write.lease))
        } else {
            self.lease_states.growth(&write.lease, &write.change)
        }
    }

    /// Records an operator's request that the holder with this token gives way. Answers like a renewal: not
    /// granted if the lease is free or has another token.
    fn ask_for_hand_over(
        &mut self,
        at: Position,
        name: LeaseName,
        token: Token,
        audit: Audit,
    ) -> Result<Answer, Refusal> {
        let lease = self.lease_of(&name);
        if !is_held_under(lease.as_ref(), token) {
            return Ok(Answer::Lease { granted: false, lease });
        }
        self.audit(at, audit)?;

        // A request ends with its grant, and is dropped with the next request.
        let mut hand_overs = std::mem::take(&mut self.trading.bots.hand_overs);
        hand_overs.retain(|name, token| is_held_under(self.lease_of(name).as_ref(), *token));
        hand_overs.insert(name, token);

        self.trading.bots.hand_overs = hand_overs;
        self.trading_touched.records = true;
        Ok(Answer::Lease { granted: true, lease })
    }

    /// Brings the records of grants in step with the leases and the configuration.
    /// They show a missing bot and a crash loop. `end` is the way in which the last command frees a lease.
    pub(super) fn follow_grants(&mut self, end: GrantEnd) {
        if self.level < level::STANDBYS {
            return;
        }

        // The map is built anew, so that a strategy without `standbys_min` loses its record.
        let before = std::mem::take(&mut self.trading.bots.grants);
        let configuration = self.trading.configuration.clone();
        for strategy in configuration.strategies().filter(|strategy| strategy.standbys_min > 0) {
            let token = self.lease_of(&strategy.lease).map(|lease| lease.token);

            let mut grants = before.get(&strategy.id).cloned().unwrap_or_else(|| Grants::begin(self.now));
            grants.follow(token, end, self.now);
            self.trading.bots.grants.insert(strategy.id.clone(), grants);
        }

        self.trading_touched.records |= self.trading.bots.grants != before;
        self.follow_bot_gaps(end);
    }
}

// Reads.
impl State {
    pub fn lease_states(&self) -> &LeaseStates {
        &self.lease_states
    }

    /// Returns whether an operator has asked the holder with this token to give way.
    pub fn is_handing_over(&self, lease: &LeaseName, token: Token) -> bool {
        self.trading.bots.hand_overs.get(lease) == Some(&token)
    }

    /// Returns whether a strategy that trades under this lease has a position beyond dust.
    pub fn has_position_under(&self, lease: &LeaseName) -> bool {
        self.trading.position_keys().any(|key| self.is_traded_under(key, lease) && self.is_open_position(key))
    }

    /// Returns whether a strategy must have a bot now: it has a position beyond dust or open orders, and no
    /// operator has stopped it.
    pub fn needs_bot(&self, strategy: &Strategy) -> bool {
        let keys = self.trading.position_keys().chain(self.exposures.positions());
        let mut own_keys = keys.filter(|key| key.holder.strategy() == Some(&strategy.id));

        !self.is_stopped_by_operator(strategy)
            && own_keys.any(|key| self.is_open_position(key) || self.exposures.own(key).orders > 0)
    }

    /// Returns whether a strategy with `standbys_min` needs a bot, and its lease has been free for
    /// [`BOT_MISSING_MS`].
    pub fn is_bot_missing(&self, strategy: &Strategy) -> bool {
        let Some(grants) = self.trading.bots.grants.get(&strategy.id) else { return false };
        let is_overdue = grants.present.is_none() && grants.ended_at.plus_ms(BOT_MISSING_MS) <= self.now;
        is_overdue && self.needs_bot(strategy)
    }

    /// Returns whether the bots of a strategy with `standbys_min` keep failing, although no operator has
    /// stopped it.
    pub fn is_in_crash_loop(&self, strategy: &Strategy) -> bool {
        let grants = self.trading.bots.grants.get(&strategy.id);
        grants.is_some_and(|grants| grants.is_looping(self.now)) && !self.is_stopped_by_operator(strategy)
    }

    fn is_open_position(&self, key: &PositionKey) -> bool {
        !self.is_dust(key, self.trading.held(key).absolute())
    }

    /// Returns whether a kill switch or a mode refuses the strategy's orders on all its accounts.
    fn is_stopped_by_operator(&self, strategy: &Strategy) -> bool {
        let switches = &self.trading.switches;
        let is_stopped = |subject: Subject| {
            switches.kills.contains_key(&subject) || switches.mode(&subject) >= Mode::CancelOnly
        };

        let is_account_stopped = |id: &AccountId| {
            let venue = self.trading.configuration.account(id).map(|account| account.venue.clone());
            is_stopped(Subject::Account(id.clone())) || venue.map(Subject::Venue).is_some_and(is_stopped)
        };
        is_stopped(Subject::All)
            || is_stopped(Subject::Strategy(strategy.id.clone()))
            || strategy.accounts.iter().all(is_account_stopped)
    }
}

fn is_held_under(lease: Option<&Lease>, token: Token) -> bool {
    lease.is_some_and(|lease| lease.token == token)
}
