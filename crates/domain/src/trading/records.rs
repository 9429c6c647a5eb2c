//! Trading records: everything that the log decides about who may trade. `State` holds them and changes them when it applies a
//! command (`state/trading.rs`), and the pre-trade check reads them for every order. A configuration with a problem changes
//! nothing, and every problem is returned.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::digest::Hasher;
use crate::orders::reason::Mode;
use crate::trading::account::{Account, OnDifference};
use crate::trading::balance::Balances;
use crate::trading::block::{BlockCause, TradingBlock};
use crate::trading::breaker::{Breaker, Phase};
use crate::trading::configuration::{Configuration, Day, Draft, Problem};
use crate::trading::counters::Counters;
use crate::trading::diff::Change;
use crate::trading::incident::{Incidents, feed_incidents};
use crate::trading::lease_loss::LeaseLoss;
use crate::trading::ledger::Ledgers;
use crate::trading::market::MarketPrices;
use crate::trading::profit::Profits;
use crate::trading::reconciled::{Reconciled, gateway_venue};
use crate::trading::reserve::Reserves;
use crate::trading::scope::{PositionKey, Subject};
use crate::trading::switch::{SwitchNote, Switches};
use crate::{AccountId, Digest, LogTime, StrategyId, Symbol, VenueId};

/// Trading records. The sums of open orders are not among them: they follow from the orders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trading {
    /// Shared with readers in the background.
    pub configuration: Arc<Configuration>,
    pub switches: Switches,
    pub counters: Counters,
    pub reconciled: Reconciled,
    /// Circuit breakers that have changed their phase by themselves since an operator last reset them.
    pub breakers: BTreeMap<VenueId, Breaker>,
    pub ledgers: Ledgers,
    pub market_prices: MarketPrices,
    pub profits: Profits,
    /// Balances of the accounts that the leader follows, from its first comparison on.
    pub balances: BTreeMap<AccountId, Balances>,
    pub incidents: BTreeMap<PositionKey, Incidents>,
    pub reserves: Reserves,
    /// Timers of the strategies that have `cancel_after_lease_loss_ms`.
    pub lease_losses: BTreeMap<StrategyId, LeaseLoss>,
}

impl Trading {
    /// Replaces the configuration and returns the changes, or changes nothing and returns every problem. An account that has
    /// moved to another venue must be reconciled again. Positions and the notionals of the day stay. Switches stay, also those of
    /// removed records: what was stopped does not start again when its record comes back.
    pub fn configure(&mut self, draft: Draft) -> Result<Vec<Change>, Vec<Problem>> {
        let new = Configuration::checked(draft, Draft::check_for_digest)?;
        let changes = self.configuration.diff(&new);
        let old = &self.configuration;
        let venue = |of: &Configuration, id: &AccountId| of.account(id).map(|account| account.venue.clone());
        self.reconciled.retain(|id| new.account(id).is_some() && venue(old, id) == venue(&new, id));
        self.reconciled.drop_unconfigured(old, &new);
        self.breakers.retain(|id, _| new.venue(id).is_some());
        self.ledgers.configured(old, &new);
        self.balances.retain(|id, _| {
            new.account(id).is_some_and(Account::is_followed) && venue(old, id) == venue(&new, id)
        });
        self.counters.drop_unconfigured(&new);
        self.market_prices.configured(&new);
        self.configuration = Arc::new(new);
        Ok(changes)
    }

    /// Marks accounts whose mode has changed as not reconciled: from now on bots send their orders instead of the cluster, or the
    /// reverse.
    pub(crate) fn close_changed_modes(&mut self, before: &Configuration) {
        let mode = |of: &Configuration, id: &AccountId| of.account(id).map(|account| account.mode);
        let now = self.configuration.clone();
        self.reconciled.retain(|id| mode(before, id) == mode(&now, id));
    }

    /// Drops the prices that are older than a newly set reference price: the newest price counts.
    pub(crate) fn forget_older_prices(&mut self, before: &Configuration) {
        let Self { configuration, counters, market_prices, .. } = self;
        let price = |of: &Configuration, venue: &VenueId, symbol: &Symbol| {
            of.instrument(venue, symbol).and_then(|instrument| instrument.reference_price)
        };
        let is_unset = |(venue, symbol): &(VenueId, Symbol)| {
            let now = price(configuration, venue, symbol);
            now.is_none() || now == price(before, venue, symbol)
        };
        counters.last_trades.retain(|key, _| is_unset(key));
        market_prices.0.retain(|key, _| is_unset(key));
        counters.reported_trades.retain(|(account, symbol), _| {
            configuration
                .account(account)
                .is_some_and(|account| is_unset(&(account.venue.clone(), symbol.clone())))
        });
    }

    /// Begins the first trading day when there is an account, so that trades count even before the cluster first looks at the
    /// clock.
    pub(crate) fn begin_first_day(&mut self, wall_ms: i64) {
        if self.counters.day == Day::default() && self.configuration.accounts().next().is_some() {
            self.counters.roll(self.configuration.day_at(wall_ms));
        }
    }

    /// Sets the trading day. Only a later day resets the counters of the day. Returns whether the day has changed.
    pub(crate) fn set_day(&mut self, day: Day) -> bool {
        let before = self.counters.day;
        if day > before {
            self.counters.roll(day);
            self.profits.today.clear();
            self.profits.unpriced_fees.clear();
        }

        self.counters.day = day;
        day != before
    }

    /// Gives the present day the number that it has under a new `day_offset_minutes`. With its old number the next day would
    /// begin at once, or a day late.
    pub(crate) fn renumber_day(&mut self, before: &Configuration, wall_ms: i64) {
        if self.counters.day != Day::default() {
            let shift = self.configuration.day_at(wall_ms).0 - before.day_at(wall_ms).0;
            self.counters.day = Day(self.counters.day.0.saturating_add(shift));
        }
    }

    /// Closes a breaker that has opened by itself, unless the venue has banned the cluster: requests would lengthen the ban.
    /// Returns whether it did.
    pub(crate) fn close_breaker(&mut self, venue: &VenueId) -> bool {
        let is_open = |it: &Breaker| !matches!(it.phase, Phase::Closed | Phase::Banned);
        let closes = self.breakers.get(venue).is_some_and(is_open);
        if closes {
            self.breakers.remove(venue);
        }
        closes
    }

    /// Returns how long an order of this account should wait for the circuit breaker of its venue; `None` if it need not wait, or
    /// if only a person can end the phase.
    pub fn breaker_pause_ms(&self, account: &AccountId, now: LogTime) -> Option<u64> {
        let venue = &self.configuration.account(account)?.venue;
        let is_forced_open = self.switches.breakers.contains_key(venue);
        let breaker = self.breakers.get(venue).filter(|it| !is_forced_open && it.stops_new(now))?;
        breaker.retry_after_ms(now)
    }

    /// Returns the mode to which a finding restricts an account by its `on_difference`, with the block that names the finding.
    pub fn difference_stop(&self, account: &AccountId) -> Option<(Mode, TradingBlock)> {
        let (asset, finding) = self.balances.get(account)?.findings.first_key_value()?;
        let mode = match self.configuration.account(account)?.on_difference {
            OnDifference::Warn => return None,
            OnDifference::ReduceOnly => Mode::ReduceOnly,
            OnDifference::CancelOnly => Mode::CancelOnly,
        };
        let detail = format!("finding {} in {asset}; on_difference is {mode}", finding.id);
        Some((mode, TradingBlock::new(BlockCause::Difference, &detail)))
    }

    /// Returns the block of a whole gateway account.
    pub fn account_block(&self, account: &AccountId) -> Option<TradingBlock> {
        let kind = &self.configuration.venue(gateway_venue(&self.configuration, account)?)?.kind;
        if kind.names_futures() {
            return Some(TradingBlock::new(BlockCause::Futures, kind.as_str()));
        }
        self.reconciled.blocks.get(account)?.account.clone()
    }

    /// Returns the trading mode that holds for an account: the strictest of the modes that cover it, and at least cancel-only while
    /// a kill switch does. Returns `None` for an account that is not configured.
    pub fn account_mode(&self, account: &AccountId) -> Option<Mode> {
        let venue = &self.configuration.account(account)?.venue;
        let covering = [Subject::All, Subject::Venue(venue.clone()), Subject::Account(account.clone())];
        let is_killed = covering.iter().any(|subject| self.switches.kills.contains_key(subject));
        let strictest = covering.iter().map(|subject| self.switches.mode(subject)).max().unwrap_or_default();
        let strictest = strictest.max(self.difference_stop(account).map_or(Mode::Normal, |(mode, _)| mode));
        Some(if is_killed { strictest.max(Mode::CancelOnly) } else { strictest })
    }

    /// Returns the state of a venue's circuit breaker: its phase, or `forced_open`. Returns `None` for a venue that is not
    /// configured.
    pub fn breaker_state(&self, venue: &VenueId) -> Option<&'static str> {
        self.configuration.has_subject(&Subject::Venue(venue.clone())).then(|| {
            if self.switches.breakers.contains_key(venue) {
                return "forced_open";
            }
            self.breakers.get(venue).map(|breaker| breaker.phase).unwrap_or_default().as_str()
        })
    }

    /// Returns the breakers that reject some or all orders, each with its phase and the note of its last change. The phase is
    /// `None` if a person has forced the breaker open; otherwise the elected node has changed it.
    pub fn unclosed_breakers(&self) -> impl Iterator<Item = (&VenueId, Option<Phase>, &SwitchNote)> {
        let forced = &self.switches.breakers;
        let is_unclosed =
            |(venue, it): &(&VenueId, &Breaker)| it.phase != Phase::Closed && !forced.contains_key(*venue);
        let turned = self.breakers.iter().filter(is_unclosed);
        let forced = forced.iter().map(|(venue, note)| (venue, None, note));
        forced.chain(turned.map(|(venue, it)| (venue, Some(it.phase), &it.note)))
    }

    /// Counts an order as a trial order of a half-open breaker.
    pub(crate) fn count_trial(&mut self, account: &AccountId) {
        let venue = self.configuration.account(account).map(|account| &account.venue);
        if let Some(breaker) = venue.and_then(|venue| self.breakers.get_mut(venue)) {
            breaker.trials = breaker.trials.saturating_sub(1);
        }
    }

    /// Returns the digest of the trading records alone.
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("trading");
        self.feed(&mut hasher);
        Digest(hasher.finish())
    }

    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self {
            configuration,
            switches,
            counters,
            reconciled,
            breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            incidents,
            reserves,
            lease_losses,
        } = self;
        configuration.feed(hasher);
        switches.feed(hasher);
        counters.feed(hasher);
        reconciled.feed(hasher);
        // Older builds have no breakers. They compute the same digest until one changes its phase.
        if !breakers.is_empty() {
            hasher.bytes(b"breakers").u64(breakers.len() as u64);
        }
        for (venue, breaker) in breakers {
            hasher.bytes(venue.as_str().as_bytes());
            breaker.feed(hasher);
        }
        ledgers.feed(hasher);
        market_prices.feed(hasher);
        profits.feed(hasher);
        for (account, balances) in balances {
            balances.feed(hasher.bytes(b"balances").bytes(account.as_str().as_bytes()));
        }
        feed_incidents(incidents, hasher);
        reserves.feed(hasher);
        for (strategy, timer) in lease_losses {
            timer.feed(hasher.bytes(b"lease loss").bytes(strategy.as_str().as_bytes()));
        }
    }
}
