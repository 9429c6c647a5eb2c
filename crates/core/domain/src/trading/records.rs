//! Trading records: everything that the log decides about who may trade.
//!
//! They are replicated state, so only an applied command may change them. In the methods that follow a change
//! of the configuration, `before` is the one that was replaced.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::digest::Hasher;
use crate::orders::archived::ArchivedOrders;
use crate::orders::reason::Mode;
use crate::trading::account::{Account, AccountMode, OnDifference};
use crate::trading::balance::Balances;
use crate::trading::block::{BlockCause, TradingBlock};
use crate::trading::bots::Bots;
use crate::trading::breaker::direct::DirectBreaker;
use crate::trading::breaker::{Breaker, Phase};
use crate::trading::configuration::{Configuration, Day, Draft, Problem};
use crate::trading::counters::Counters;
use crate::trading::delayed_switch::Releases;
use crate::trading::diff::Change;
use crate::trading::failures::Failures;
use crate::trading::futures::books::FuturesBooks;
use crate::trading::incident::{Incidents, feed_incidents};
use crate::trading::journal::Journal;
use crate::trading::lease_loss::LeaseLoss;
use crate::trading::ledger::Ledgers;
use crate::trading::market::MarketPrices;
use crate::trading::profit::Profits;
use crate::trading::protection::Protection;
use crate::trading::reconciled::{Reconciled, gateway_venue};
use crate::trading::reserve::Reserves;
use crate::trading::scope::{PositionKey, Subject};
use crate::trading::switch::{SwitchNote, Switches};
use crate::trading::total::Total;
use crate::trading::venue::Market;
use crate::{AccountId, Asset, Decimal, Digest, FeatureLevel, LogTime, StrategyId, Symbol, VenueId, level};

/// Trading records. The sums of open orders are not among them: they follow from the orders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trading {
    /// Shared with readers in the background.
    pub configuration: Arc<Configuration>,
    pub(crate) switches: Switches,
    pub(crate) counters: Counters,
    pub(crate) reconciled: Reconciled,
    /// Circuit breakers that have changed their phase by themselves since an operator last reset them.
    pub(crate) breakers: BTreeMap<VenueId, Breaker>,
    pub(crate) direct_breakers: BTreeMap<AccountId, DirectBreaker>,
    pub(crate) ledgers: Ledgers,
    pub(crate) market_prices: MarketPrices,
    pub(crate) profits: Profits,
    /// Balances of the accounts that the leader follows, from its first comparison on.
    pub(crate) balances: BTreeMap<AccountId, Balances>,
    /// Books of the futures accounts among them.
    pub(crate) futures: BTreeMap<AccountId, FuturesBooks>,
    pub(crate) incidents: BTreeMap<PositionKey, Incidents>,
    pub(crate) reserves: Reserves,
    /// Timers of the strategies that have `cancel_after_lease_loss_ms`.
    pub(crate) lease_losses: BTreeMap<StrategyId, LeaseLoss>,
    pub(crate) failures: Failures,
    pub(crate) releases: Releases,
    pub(crate) protection: Protection,
    pub(crate) bots: Bots,
    pub(crate) archived: ArchivedOrders,
    pub(crate) journal: Journal,
}

impl Trading {
    /// Replaces the configuration and returns the changes, or changes nothing and returns every problem. An
    /// account that has moved to another venue must be reconciled again. Positions and the notionals of the
    /// day stay. Switches stay, also those of removed records: what was stopped does not start again when its
    /// record comes back.
    pub fn configure(&mut self, draft: Draft) -> Result<Vec<Change>, Vec<Problem>> {
        let new = Configuration::checked(draft, Draft::check_for_digest)?;
        let old = &self.configuration;
        let changes = old.diff(&new);

        // Facts that a venue has reported about an account hold only as long as the account stays there, in
        // the same market.
        let venue_and_market = |account: &Account| (account.venue.clone(), account.market());
        let stays = |id: &AccountId| {
            new.account(id).is_some_and(|account| {
                old.account(id).map(venue_and_market) == Some(venue_and_market(account))
            })
        };
        self.reconciled.retain(stays);
        self.reconciled.drop_unconfigured(old, &new);
        self.ledgers.0.retain(|id, _| stays(id));
        self.failures.0.retain(|id, _| stays(id));
        self.archived.external.retain_accounts(stays);
        let is_direct = |id: &AccountId| new.account(id).is_some_and(|it| it.mode == AccountMode::Direct);
        self.direct_breakers.retain(|id, _| stays(id) && is_direct(id));

        // Balances and futures books are kept only while the leader compares them with the venue.
        let stays_followed = |id: &AccountId| stays(id) && new.account(id).is_some_and(Account::is_followed);
        self.balances.retain(|id, _| stays_followed(id));
        self.futures.retain(|id, _| stays_followed(id));
        for (id, books) in &mut self.futures {
            books.retain_symbols(|symbol| new.instrument_of(id, symbol).is_some());
        }

        // Records of removed venues, strategies, symbols and limits are dropped.
        self.breakers.retain(|id, _| new.venue(id).is_some());
        self.protection.exit_clocks.retain(|id, _| new.strategy(id).is_some());
        self.bots
            .unsaved
            .retain(|_, order| order.position.holder.strategy().is_some_and(|id| new.strategy(id).is_some()));
        self.counters.drop_unconfigured(&new);
        self.market_prices.drop_unconfigured(&new);

        self.configuration = Arc::new(new);
        Ok(changes)
    }

    /// Marks accounts whose mode has changed as not reconciled: from now on bots send their orders instead of
    /// the cluster, or the reverse.
    pub(crate) fn close_changed_modes(&mut self, before: &Configuration) {
        self.reconciled.retain(|id| {
            let old_mode = before.account(id).map(|account| account.mode);
            let new_mode = self.configuration.account(id).map(|account| account.mode);
            old_mode == new_mode
        });
    }

    /// Drops the prices that are older than a newly set reference price: the newest price counts.
    pub(crate) fn forget_older_prices(&mut self, before: &Configuration) {
        let Self { configuration, counters, market_prices, .. } = self;

        // The prices of a symbol stay unless this change has set another reference price for it.
        let is_kept = |venue: &VenueId, symbol: &Symbol| {
            let price = configured_price(configuration, venue, symbol);
            price.is_none() || price == configured_price(before, venue, symbol)
        };

        counters.last_trades.retain(|(venue, symbol), _| is_kept(venue, symbol));
        market_prices.0.retain(|(venue, symbol), _| is_kept(venue, symbol));
        counters.reported_trades.retain(|(account, symbol), _| {
            configuration.account(account).is_some_and(|account| is_kept(&account.venue, symbol))
        });
    }

    /// Begins the first trading day when there is an account, so that trades count even before the cluster
    /// first looks at the clock.
    pub(crate) fn begin_first_day(&mut self, wall_ms: i64) {
        if self.counters.day == Day::default() && self.configuration.accounts().next().is_some() {
            self.counters.roll(self.configuration.day_at(wall_ms));
        }
    }

    /// Sets the trading day. Only a later day resets the counters of the day. Returns whether the day has
    /// changed.
    pub(crate) fn set_day(&mut self, day: Day) -> bool {
        let before = self.counters.day;
        if day > before {
            self.counters.roll(day);
            self.profits.today.clear();
            self.profits.unassigned_today.values_mut().for_each(|profit| *profit = Total::ZERO);
            self.profits.unpriced_fees.clear();
        }

        // An earlier day corrects a wrong clock: it changes the number, and keeps the counters.
        self.counters.day = day;
        day != before
    }

    /// Gives the present day the number that it has under a new `day_offset_minutes`. With its old number the
    /// next day would begin at once, or a day late.
    pub(crate) fn renumber_day(&mut self, before: &Configuration, wall_ms: i64) {
        // The default day means that none has begun yet.
        if self.counters.day != Day::default() {
            let shift = self.configuration.day_at(wall_ms).0 - before.day_at(wall_ms).0;
            self.counters.day = Day(self.counters.day.0.saturating_add(shift));
        }
    }

    /// Closes a breaker that has opened by itself, unless the venue has banned the cluster: requests would
    /// lengthen the ban. Returns whether it did.
    pub(crate) fn close_breaker(&mut self, venue: &VenueId) -> bool {
        let Some(breaker) = self.breakers.get(venue) else { return false };
        if matches!(breaker.phase, Phase::Closed | Phase::Banned) {
            return false;
        }

        self.breakers.remove(venue);
        true
    }

    /// Closes the breakers of the direct accounts at a venue. Returns whether one was not closed.
    pub(crate) fn close_direct_breakers(&mut self, venue: &VenueId) -> bool {
        let Self { configuration, direct_breakers, .. } = self;
        let is_at_venue = |id: &AccountId| configuration.account(id).is_some_and(|it| it.venue == *venue);

        let removed = Vec::from_iter(direct_breakers.extract_if(.., |id, _| is_at_venue(id)));
        removed.iter().any(|(_, breaker)| breaker.phase != Phase::Closed)
    }

    /// Returns the breakers of direct accounts that are open or half-open.
    pub fn unclosed_direct_breakers(&self) -> impl Iterator<Item = (&AccountId, &DirectBreaker)> {
        self.direct_breakers.iter().filter(|(_, breaker)| breaker.phase != Phase::Closed)
    }

    /// Returns how long an order of this account should wait for a circuit breaker; `None` if it need not
    /// wait, or if only a person can end the phase.
    pub fn breaker_pause_ms(&self, account: &AccountId, now: LogTime) -> Option<u64> {
        let venue = &self.configuration.account(account)?.venue;
        if self.switches.breakers.contains_key(venue) {
            return None;
        }

        match self.breakers.get(venue).filter(|breaker| breaker.stops_new(now)) {
            Some(breaker) => breaker.retry_after_ms(now),
            None => self.direct_breakers.get(account)?.retry_after_ms(now),
        }
    }

    /// Returns the mode to which a finding restricts an account by its `on_difference`, with the block that
    /// names the finding.
    pub fn difference_halt(&self, account: &AccountId, level: FeatureLevel) -> Option<(Mode, TradingBlock)> {
        let mode = match self.configuration.account(account)?.on_difference {
            OnDifference::Warn => return None,
            OnDifference::ReduceOnly => Mode::ReduceOnly,
            OnDifference::CancelOnly => Mode::CancelOnly,
        };

        // Earlier feature levels also stop for an asset that the desk does not trade.
        let stops_trading =
            |asset| level < level::FOREIGN_ASSETS_STOP_NOTHING || self.is_traded_asset(account, asset);
        let (asset, finding) =
            self.balances.get(account)?.findings.iter().find(|(asset, _)| stops_trading(asset))?;

        let detail = format!("finding {} in {asset}; on_difference is {mode}", finding.id);
        Some((mode, TradingBlock::new(BlockCause::Difference, &detail)))
    }

    /// Returns whether an asset is in a symbol of the desk, or the account has paid fees in it. No order
    /// changes any other.
    fn is_traded_asset(&self, account: &AccountId, asset: &Asset) -> bool {
        let has_fees = self.balances.get(account).is_some_and(|balances| !balances.of(asset).fees.is_zero());
        let Some(venue) = self.configuration.venue_of(account) else { return has_fees };
        has_fees || venue.symbols.values().any(|instrument| !instrument.is_third_asset(asset))
    }

    /// Returns the block of a whole gateway account.
    pub fn account_block(&self, account: &AccountId) -> Option<TradingBlock> {
        let venue = gateway_venue(&self.configuration, account)?;

        // Without a position mode the account would be traded as a spot account. This block follows from the
        // configuration alone.
        let kind = &self.configuration.venue(venue)?.kind;
        if self.configuration.market_of(account) == Market::Spot && kind.names_futures() {
            return Some(TradingBlock::new(BlockCause::Futures, kind.as_str()));
        }

        self.reconciled.blocks.get(account)?.account.clone()
    }

    /// Returns the trading mode that holds for an account: the strictest of the modes that cover it, and at
    /// least cancel-only while a kill switch does. Returns `None` for an account that is not configured.
    pub fn account_mode(&self, account: &AccountId, level: FeatureLevel) -> Option<Mode> {
        let venue = &self.configuration.account(account)?.venue;
        let covering = [Subject::All, Subject::Venue(venue.clone()), Subject::Account(account.clone())];

        // A greater mode is a stricter one.
        let mut strictest = self.difference_halt(account, level).map_or(Mode::Normal, |(mode, _)| mode);
        for subject in &covering {
            strictest = strictest.max(self.switches.mode(subject));
            if self.switches.kills.contains_key(subject) {
                strictest = strictest.max(Mode::CancelOnly);
            }
        }
        Some(strictest)
    }

    /// Returns the state of a venue's circuit breaker: its phase, or `forced_open`. Returns `None` for a
    /// venue that is not configured.
    pub fn breaker_state(&self, venue: &VenueId) -> Option<&'static str> {
        if !self.configuration.has_subject(&Subject::Venue(venue.clone())) {
            return None;
        }
        if self.switches.breakers.contains_key(venue) {
            return Some("forced_open");
        }

        let phase = self.breakers.get(venue).map_or(Phase::Closed, |breaker| breaker.phase);
        Some(phase.as_str())
    }

    /// Returns the breakers that reject some or all orders, each with its phase and the note of its last
    /// change. The phase is `None` if a person has forced the breaker open; otherwise the leader has changed
    /// it.
    pub fn unclosed_breakers(&self) -> impl Iterator<Item = (&VenueId, Option<Phase>, &SwitchNote)> {
        let forced_open = &self.switches.breakers;
        let by_operators = forced_open.iter().map(|(venue, note)| (venue, None, note));

        // A breaker that is forced open is listed once, whatever its own phase is.
        let by_leader = self
            .breakers
            .iter()
            .filter(|(venue, breaker)| breaker.phase != Phase::Closed && !forced_open.contains_key(*venue))
            .map(|(venue, breaker)| (venue, Some(breaker.phase), &breaker.note));

        by_operators.chain(by_leader)
    }

    /// Uses up one of the trial orders that a half-open breaker at the account's venue allows. No other phase
    /// has any.
    pub(crate) fn count_trial(&mut self, account: &AccountId) {
        let Some(account) = self.configuration.account(account) else { return };
        if let Some(breaker) = self.breakers.get_mut(&account.venue) {
            breaker.trials = breaker.trials.saturating_sub(1);
        }
    }

    /// Returns the digest of the trading records alone.
    pub fn digest(&self) -> Digest {
        let mut hasher = Hasher::new("trading");
        self.feed(&mut hasher);
        Digest(hasher.finish())
    }

    /// Adds every record to the digest, the hash by which nodes compare their states. Their order must never
    /// change.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self {
            configuration,
            switches,
            counters,
            reconciled,
            breakers,
            direct_breakers,
            ledgers,
            market_prices,
            profits,
            balances,
            futures,
            incidents,
            reserves,
            lease_losses,
            failures,
            releases,
            protection,
            bots,
            archived,
            journal,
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
        for (account, breaker) in direct_breakers {
            breaker.feed(hasher.bytes(b"direct breaker").bytes(account.as_str().as_bytes()));
        }

        ledgers.feed(hasher);
        market_prices.feed(hasher);
        profits.feed(hasher);
        for (account, balances) in balances {
            balances.feed(hasher.bytes(b"balances").bytes(account.as_str().as_bytes()));
        }
        for (account, books) in futures {
            books.feed(hasher.bytes(b"futures").bytes(account.as_str().as_bytes()));
        }
        feed_incidents(incidents, hasher);
        protection.feed(hasher);
        bots.feed(hasher);
        archived.feed(hasher);
        journal.feed(hasher);
        reserves.feed(hasher);
        failures.feed(hasher);
        releases.feed(hasher);
        for (strategy, timer) in lease_losses {
            timer.feed(hasher.bytes(b"lease loss").bytes(strategy.as_str().as_bytes()));
        }
    }
}

/// Returns the reference price that an operator has set for a symbol.
fn configured_price(configuration: &Configuration, venue: &VenueId, symbol: &Symbol) -> Option<Decimal> {
    configuration.instrument(venue, symbol)?.reference_price
}
