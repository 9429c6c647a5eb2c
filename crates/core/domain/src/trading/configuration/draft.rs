//! Validation of a configuration. It reports every problem at once, so that an operator can fix them all in
//! one pass. Each problem has a path, such as `accounts.main.venue`; the parameters named `at` are such
//! paths.
//!
//! A draft is validated before it is proposed, and again when it is applied. The problems that are found then
//! are part of the replicated state, which is hashed: their words and their order must never change. A better
//! message goes beside the old words, with [`Problems::require_reworded`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::RangeInclusive;

mod futures;

use super::{Draft, Problem};
use crate::limits::{
    ACCOUNTS_MAX, DAY_OFFSET_MINUTES_MAX, DUPLICATE_WINDOW_MS_MAX, INSTRUMENTS_MAX, LEASE_LOSS_MS_MAX,
    LEASE_LOSS_MS_MIN, MESSAGE_RATE_COUNT_MAX, MESSAGE_RATE_COUNT_MIN, MESSAGE_RATE_MS_MAX, PERMISSIONS_MAX,
    PRICE_COLLAR_BPS_MAX, PROBLEMS_MAX, SAFETY_STOP_BPS_MAX, STANDBYS_PER_LEASE_MAX, STRATEGIES_MAX,
    SYMBOL_LIMITS_MAX, VENUES_MAX, WINDOW_MS_MAX,
};
use crate::trading::account::{Account, AccountMode, OnDifference};
use crate::trading::limits::{Limits, MessageRate};
use crate::trading::strategy::Strategy;
use crate::trading::venue::{Instrument, Venue};
use crate::{AccountId, Decimal, Symbol, VenueId};

impl Draft {
    /// Returns all problems, in the order of the draft. Beyond [`PROBLEMS_MAX`], the last one reports how
    /// many more there are.
    pub fn check(&self) -> Vec<Problem> {
        self.problems(Problems::default())
    }

    /// Returns the same problems in the words that the digest of the state holds.
    pub(crate) fn check_for_digest(&self) -> Vec<Problem> {
        self.problems(Problems { is_for_digest: true, ..Problems::default() })
    }

    /// Runs every check, and returns the list of problems. `problems` is empty, and decides which words they
    /// get.
    fn problems(&self, mut problems: Problems) -> Vec<Problem> {
        self.check_counts(&mut problems);
        problems.require(
            (-DAY_OFFSET_MINUTES_MAX..=DAY_OFFSET_MINUTES_MAX).contains(&self.day_offset_minutes),
            "day_offset_minutes",
            format_args!("must be from -{DAY_OFFSET_MINUTES_MAX} to {DAY_OFFSET_MINUTES_MAX}"),
        );

        check_unique("venues", self.venues.iter().map(|venue| &venue.id), &mut problems);
        check_unique("accounts", self.accounts.iter().map(|account| &account.id), &mut problems);
        check_unique("strategies", self.strategies.iter().map(|strategy| &strategy.id), &mut problems);

        for venue in &self.venues {
            for (symbol, instrument) in &venue.symbols {
                instrument.check(&format!("venues.{}.symbols.{symbol}", venue.id), &mut problems);
            }
        }

        // Accounts and strategies refer to other records by name.
        let index = DraftIndex {
            venues: self.venues.iter().map(|venue| (&venue.id, venue)).collect(),
            accounts: self.accounts.iter().map(|account| (&account.id, account)).collect(),
        };
        for account in &self.accounts {
            index.check_account(account, &mut problems);
        }
        for strategy in &self.strategies {
            index.check_strategy(strategy, &mut problems);
        }
        self.check_futures(&index, &mut problems);

        problems.into_list()
    }

    /// Checks the number of records of each kind against its limit.
    fn check_counts(&self, problems: &mut Problems) {
        let Self { venues, accounts, strategies, day_offset_minutes: _ } = self;
        let instruments = venues.iter().map(|venue| venue.symbols.len()).sum();
        let account_limits: usize = accounts.iter().map(|account| account.symbol_limits.len()).sum();
        let strategy_limits: usize = strategies.iter().map(|strategy| strategy.symbol_limits.len()).sum();
        let permissions =
            strategies.iter().map(|strategy| strategy.accounts.len() + strategy.symbols.len()).sum();

        for (what, number, most) in [
            ("venues", venues.len(), VENUES_MAX),
            ("accounts", accounts.len(), ACCOUNTS_MAX),
            ("strategies", strategies.len(), STRATEGIES_MAX),
            ("symbols of all venues", instruments, INSTRUMENTS_MAX),
            ("limits of single symbols", account_limits + strategy_limits, SYMBOL_LIMITS_MAX),
            ("accounts and symbols that strategies name", permissions, PERMISSIONS_MAX),
        ] {
            problems.require_reworded(
                number <= most,
                "",
                format_args!("{number} {what} exceed the limit of {most}"),
                format_args!("{number} {what}, and at most {most} may be"),
            );
        }
    }
}

/// Records of a draft by name.
struct DraftIndex<'a> {
    venues: BTreeMap<&'a VenueId, &'a Venue>,
    accounts: BTreeMap<&'a AccountId, &'a Account>,
}

impl DraftIndex<'_> {
    /// Checks an account's receive window, its venue, the settings that depend on its mode, and its limits.
    fn check_account(&self, account: &Account, problems: &mut Problems) {
        let at = format!("accounts.{}", account.id);
        problems.require(
            (1..=WINDOW_MS_MAX).contains(&account.window_ms),
            &format!("{at}.window_ms"),
            format_args!("must be from 1 to {WINDOW_MS_MAX}"),
        );

        let venue = self.venues.get(&account.venue);
        problems.require(
            venue.is_some(),
            &format!("{at}.venue"),
            format_args!("there is no venue {}", account.venue),
        );

        let is_futures_watched_as_spot = account.watch
            && account.futures.is_none()
            && venue.is_some_and(|venue| venue.kind.names_futures());
        problems.require_reworded(
            !is_futures_watched_as_spot,
            &format!("{at}.watch"),
            "needs position_mode at a venue for futures: without it the account would be read as a spot account",
            "must not be true at a venue for futures: the only adapter reads Spot",
        );

        // Settings that would have no effect on this kind of account are rejected.
        problems.require(
            account.is_followed() || account.on_difference == OnDifference::Warn,
            &format!("{at}.on_difference"),
            "needs watch = true on a direct account",
        );
        problems.require(
            !account.close_on_unknown || account.mode == AccountMode::Gateway,
            &format!("{at}.close_on_unknown"),
            "needs mode = \"gateway\": the symbols of a direct account are never closed",
        );

        account.limits.check(&format!("{at}.limits"), problems);
        for (symbol, limits) in &account.symbol_limits {
            let at = format!("{at}.symbol_limits.{symbol}");
            problems.require(
                // A missing venue is reported above, and not again for each symbol.
                venue.is_none_or(|venue| venue.symbols.contains_key(symbol)),
                &at,
                format_args!("{} has no such symbol", account.venue),
            );
            limits.check(&at, problems);
        }
    }

    /// Checks that the accounts and symbols of a strategy exist, and that its settings and limits are valid.
    fn check_strategy(&self, strategy: &Strategy, problems: &mut Problems) {
        let at = format!("strategies.{}", strategy.id);
        self.check_strategy_accounts(strategy, &at, problems);

        for symbol in &strategy.symbols {
            problems.require(
                self.any_venue_has(strategy, symbol),
                &format!("{at}.symbols"),
                format_args!("no venue of its accounts has {symbol}"),
            );
        }

        self.check_lease_loss(strategy, &at, problems);
        problems.require(
            strategy.standbys_min <= STANDBYS_PER_LEASE_MAX,
            &format!("{at}.standbys_min"),
            format_args!("must be at most {STANDBYS_PER_LEASE_MAX}"),
        );
        problems.require(
            strategy.safety_stop_bps <= Some(SAFETY_STOP_BPS_MAX),
            &format!("{at}.safety_stop_bps"),
            format_args!("must be at most {SAFETY_STOP_BPS_MAX}"),
        );

        self.check_strategy_limits(strategy, &at, problems);
        self.check_same_at_every_venue(strategy, problems);
    }

    /// Checks that a strategy has accounts, that they exist, and that it uses the lease of each account that
    /// has one.
    fn check_strategy_accounts(&self, strategy: &Strategy, at: &str, problems: &mut Problems) {
        let accounts_at = format!("{at}.accounts");
        problems.require_reworded(
            !strategy.accounts.is_empty(),
            &accounts_at,
            "must name at least one account",
            "it may trade on no account",
        );

        for id in &strategy.accounts {
            let account = self.accounts.get(id);
            problems.require(account.is_some(), &accounts_at, format_args!("there is no account {id}"));

            if let Some(lease) = account.and_then(|account| account.lease.as_ref()) {
                problems.require_reworded(
                    *lease == strategy.lease,
                    &format!("{at}.lease"),
                    format_args!("must be {lease}, the lease of account {id}, not {}", strategy.lease),
                    format_args!("it is {}, and that of account {id} is {lease}", strategy.lease),
                );
            }
        }
    }

    /// Checks the settings by which the cluster cancels a strategy's orders after the loss of its lease.
    fn check_lease_loss(&self, strategy: &Strategy, at: &str, problems: &mut Problems) {
        if let Some(delay_ms) = strategy.cancel_after_lease_loss_ms {
            let at = format!("{at}.cancel_after_lease_loss_ms");
            problems.require(
                (LEASE_LOSS_MS_MIN..=LEASE_LOSS_MS_MAX).contains(&delay_ms),
                &at,
                format_args!("must be from {LEASE_LOSS_MS_MIN} to {LEASE_LOSS_MS_MAX}"),
            );

            let mut accounts = strategy.accounts.iter().filter_map(|id| self.accounts.get(id));
            problems.require(
                accounts.any(|account| account.mode == AccountMode::Gateway),
                &at,
                "needs a gateway account: the cluster cancels nothing on direct ones",
            );
        }

        problems.require_reworded(
            !strategy.keep_stops || strategy.cancel_after_lease_loss_ms.is_some(),
            &format!("{at}.keep_stops"),
            "needs cancel_after_lease_loss_ms: without it a lost lease cancels nothing; set both, or remove both",
            "needs cancel_after_lease_loss_ms: without it a lost lease cancels nothing",
        );
    }

    /// Checks the limits of a strategy, and that it trades each symbol that has limits of its own.
    fn check_strategy_limits(&self, strategy: &Strategy, at: &str, problems: &mut Problems) {
        strategy.limits.check(&format!("{at}.limits"), problems);

        for (symbol, limits) in &strategy.symbol_limits {
            let at = format!("{at}.symbol_limits.{symbol}");
            let is_traded = strategy.may_trade(symbol) && self.any_venue_has(strategy, symbol);
            problems.require_reworded(
                is_traded,
                &at,
                format_args!("the strategy does not trade {symbol}; add it to its symbols and a venue, or remove these limits"),
                "it may not trade this symbol",
            );
            limits.check(&at, problems);
        }
    }

    /// Rejects a symbol that is another instrument at another venue of the strategy, because positions in a
    /// symbol are summed over its accounts.
    fn check_same_at_every_venue(&self, strategy: &Strategy, problems: &mut Problems) {
        let venues: BTreeMap<&VenueId, &Venue> =
            self.venues_of(strategy).map(|venue| (&venue.id, venue)).collect();
        if venues.len() < 2 {
            return;
        }

        // Each instrument is compared with the first one of its name.
        let mut known: BTreeMap<&Symbol, &Instrument> = BTreeMap::new();
        for venue in venues.values() {
            let traded = venue.symbols.iter().filter(|(symbol, _)| strategy.may_trade(symbol));
            for (symbol, instrument) in traded {
                let first = known.entry(symbol).or_insert(instrument);
                problems.require_reworded(
                    (&first.base, &first.quote, first.contract_size)
                        == (&instrument.base, &instrument.quote, instrument.contract_size),
                    &format!("strategies.{}.symbols", strategy.id),
                    format_args!(
                        "{symbol} has another base, quote or contract_size at {}; use one strategy for each venue",
                        venue.id
                    ),
                    format_args!(
                        "{symbol} is another thing at {} (base, quote, contract_size): use one strategy for each",
                        venue.id
                    ),
                );
            }
        }
    }

    /// Returns the venue of each account of a strategy, so one can repeat. Unknown accounts and venues are
    /// left out.
    fn venues_of(&self, strategy: &Strategy) -> impl Iterator<Item = &Venue> {
        let accounts = strategy.accounts.iter().filter_map(|id| self.accounts.get(id));
        accounts.filter_map(|account| self.venues.get(&account.venue).copied())
    }

    /// Returns whether the venue of any account of a strategy has a symbol.
    fn any_venue_has(&self, strategy: &Strategy, symbol: &Symbol) -> bool {
        self.venues_of(strategy).any(|venue| venue.symbols.contains_key(symbol))
    }
}

impl Instrument {
    /// Checks that orders can be valid under these trading rules.
    fn check(&self, at: &str, problems: &mut Problems) {
        let Self { tick, step, quantity_min, quantity_max, notional_min, contract_size, .. } = self;
        for (name, number) in [
            ("tick", Some(*tick)),
            ("step", Some(*step)),
            ("quantity_min", Some(*quantity_min)),
            ("contract_size", Some(*contract_size)),
            ("reference_price", self.reference_price),
        ] {
            problems.require_positive(at, name, number);
        }

        problems.require(
            *notional_min >= Decimal::ZERO,
            &format!("{at}.notional_min"),
            "must not be below zero",
        );
        problems.require(
            quantity_max >= quantity_min,
            &format!("{at}.quantity_max"),
            "must not be below quantity_min",
        );
        problems.require_reworded(
            !self.order_types.is_empty(),
            &format!("{at}.order_types"),
            "must name at least one order type",
            "there is none",
        );
    }
}

impl Limits {
    /// Checks that each limit that is set is within its range.
    fn check(&self, at: &str, problems: &mut Problems) {
        for (name, number) in [
            ("quantity_max", self.quantity_max),
            ("notional_max", self.notional_max),
            ("position_max", self.position_max),
            ("daily_notional_max", self.daily_notional_max),
            ("daily_loss_max", self.daily_loss_max),
            ("open_orders_max", self.open_orders_max.map(|orders| u64::from(orders).into())),
        ] {
            problems.require_positive(at, name, number);
        }

        if let Some(bps) = self.price_collar_bps {
            problems.require_within(at, "price_collar_bps", bps.into(), 1..=PRICE_COLLAR_BPS_MAX.into());
        }
        if let Some(window_ms) = self.duplicate_window_ms {
            problems.require_within(at, "duplicate_window_ms", window_ms, 1..=DUPLICATE_WINDOW_MS_MAX);
        }
        if let Some(MessageRate { count, per_ms }) = self.message_rate {
            let counts = MESSAGE_RATE_COUNT_MIN.into()..=MESSAGE_RATE_COUNT_MAX.into();
            problems.require_within(at, "message_rate.count", count.into(), counts);
            problems.require_within(at, "message_rate.per_ms", per_ms, 1..=MESSAGE_RATE_MS_MAX);
        }
    }
}

/// Records a problem for each repeated name. `what` is the kind of the records, which begins the path.
fn check_unique<'a, T: Ord + Display + 'a>(
    what: &str,
    names: impl Iterator<Item = &'a T>,
    problems: &mut Problems,
) {
    let mut known = BTreeSet::new();
    for name in names {
        problems.require_reworded(
            known.insert(name),
            &format!("{what}.{name}"),
            "is defined twice; rename or remove one",
            "there is another one of this name",
        );
    }
}

/// Problems that were found so far.
#[derive(Default)]
struct Problems {
    /// Whether a reworded problem gets the old words, which the digest holds.
    is_for_digest: bool,
    /// The first [`PROBLEMS_MAX`] problems.
    first: Vec<Problem>,
    /// Number of the problems after those.
    more: usize,
}

impl Problems {
    /// Records a problem unless a condition holds.
    fn require(&mut self, holds: bool, at: &str, what: impl Display) {
        if holds {
            return;
        }

        if self.first.len() < PROBLEMS_MAX {
            self.first.push(Problem { at: at.to_owned(), what: what.to_string() });
        } else {
            self.more += 1;
        }
    }

    /// Records a problem unless a condition holds. People get `message`. The replicated state gets
    /// `in_digest`, the words that all builds must hash.
    fn require_reworded(&mut self, holds: bool, at: &str, message: impl Display, in_digest: impl Display) {
        let what: &dyn Display = if self.is_for_digest { &in_digest } else { &message };
        self.require(holds, at, what);
    }

    /// Records a problem at `at.name` if the number is set and not above zero.
    fn require_positive(&mut self, at: &str, name: &str, number: Option<Decimal>) {
        let is_positive = number.is_none_or(Decimal::is_positive);
        self.require(is_positive, &format!("{at}.{name}"), "must be above zero");
    }

    /// Records a problem at `at.name` if the number is outside the range.
    fn require_within(&mut self, at: &str, name: &str, number: u64, range: RangeInclusive<u64>) {
        let least = range.start();
        let most = range.end();
        self.require(
            range.contains(&number),
            &format!("{at}.{name}"),
            format_args!("must be from {least} to {most}"),
        );
    }

    /// Returns the recorded problems, and a last one with the number of those that were left out.
    fn into_list(mut self) -> Vec<Problem> {
        if self.more > 0 {
            self.first.push(Problem { at: String::new(), what: format!("and {} more", self.more) });
        }
        self.first
    }
}
