//! Reference price of a symbol, for price collars and for limits on notionals: the newest of the venue's last
//! price, the desk's last trade, and the price that an operator has set. For a linear instrument the venue's
//! price is its mark price, and a trade counts only if that is outdated.
//!
//! The leader asks the venue for prices, and logs one when it has moved by more than a *tolerance*. Without
//! any price, an order that a limit needs one for is rejected. From feature level 6 on, a bot's report must
//! never set the price for another account.
//!
//! A *linear* instrument is a perpetual future.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{
    MARKET_PRICE_AGE_MS_MAX, NOTIONAL_TOLERANCE_BPS, POSITION_TOLERANCE_BPS, REPORTED_PRICE_BPS_MAX,
    TRADE_AHEAD_MS_MAX,
};
use crate::orders::reason::{PriceSource, ReferencePrice};
use crate::trading::answer::TradingAnswer;
use crate::trading::configuration::Configuration;
use crate::trading::counters::LastTrade;
use crate::trading::limits::Limits;
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::switch::SwitchResult;
use crate::trading::venue::Market;
use crate::{AccountId, Decimal, Symbol, VenueId};

/// Price that a venue reported. For a perpetual future it is the *mark price*: an average over several
/// exchanges, at which the venue values and liquidates positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarketPrice {
    pub price: Decimal,
    /// Time of the query by the venue's clock, in milliseconds since 1970.
    pub venue_ms: i64,
}

/// Last recorded price of each symbol.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MarketPrices(pub BTreeMap<(VenueId, Symbol), MarketPrice>);

impl MarketPrices {
    /// Records the price of a configured symbol. A price that is not above zero is ignored.
    pub(crate) fn record(
        &mut self,
        configuration: &Configuration,
        (venue, symbol): (VenueId, Symbol),
        price: MarketPrice,
    ) -> TradingAnswer {
        if configuration.instrument(&venue, &symbol).is_none() {
            return TradingAnswer::Unknown;
        }

        let is_new = self.insert((venue, symbol), price);
        TradingAnswer::Switched(if is_new { SwitchResult::Changed } else { SwitchResult::Unchanged })
    }

    /// Records the price of any symbol, and returns whether it is new.
    pub(crate) fn insert(&mut self, key: (VenueId, Symbol), price: MarketPrice) -> bool {
        // The last entry counts, not the greatest time: a clock that was wrong once must not keep later
        // prices out.
        price.price.is_positive() && self.0.insert(key, price) != Some(price)
    }

    /// Drops the prices of symbols that are no longer configured.
    pub(super) fn drop_unconfigured(&mut self, new: &Configuration) {
        self.0.retain(|(venue, symbol), _| new.instrument(venue, symbol).is_some());
    }

    /// Adds all prices to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        if self.0.is_empty() {
            // Builds without market prices compute the same digest.
            return;
        }

        hasher.bytes(b"market prices").u64(self.0.len() as u64);
        for ((venue, symbol), MarketPrice { price, venue_ms }) in &self.0 {
            hasher.bytes(venue.as_str().as_bytes()).bytes(symbol.as_str().as_bytes());
            price.feed(hasher);
            hasher.i64(*venue_ms);
        }
    }
}

impl Configuration {
    /// Returns the symbols of a venue that have a limit which needs their price, each with its tolerance in
    /// basis points: how far the price may move before it is recorded again. The tolerance is a tenth of the
    /// narrowest collar, and at most [`NOTIONAL_TOLERANCE_BPS`] if a notional is limited.
    pub fn price_tolerances(&self, venue: &VenueId) -> BTreeMap<Symbol, u32> {
        let Some(venue) = self.venue(venue) else { return BTreeMap::new() };

        // All instruments of a venue have the same market.
        let market = venue.symbols.values().next().map(|instrument| instrument.market).unwrap_or_default();
        let mut tolerances = Tolerances { market, ..Tolerances::default() };
        for account in self.accounts().filter(|account| account.venue == venue.id) {
            tolerances.add_for_all(&account.limits);
            for (symbol, limits) in &account.symbol_limits {
                tolerances.add_for(symbol, limits);
            }
        }

        for strategy in self.strategies() {
            if !strategy.accounts.iter().any(|account| self.is_at_venue(account, &venue.id)) {
                continue;
            }

            // A strategy that names no symbols may trade all of them.
            if strategy.symbols.is_empty() {
                tolerances.add_for_all(&strategy.limits);
            }
            for symbol in &strategy.symbols {
                tolerances.add_for(symbol, &strategy.limits);
            }
            for (symbol, limits) in &strategy.symbol_limits {
                tolerances.add_for(symbol, limits);
            }
        }

        let mut by_symbol = BTreeMap::new();
        for symbol in venue.symbols.keys() {
            if let Some(bps) = tolerances.narrowest_for(symbol) {
                by_symbol.insert(symbol.clone(), bps);
            }
        }
        by_symbol
    }
}

/// Narrowest tolerances that the limits at a venue need, in basis points.
#[derive(Default)]
struct Tolerances<'a> {
    market: Market,
    for_all: Option<u32>,
    by_symbol: BTreeMap<&'a Symbol, u32>,
}

impl<'a> Tolerances<'a> {
    /// Adds limits that hold for all symbols.
    fn add_for_all(&mut self, limits: &Limits) {
        let Some(bps) = limits.price_tolerance_bps(self.market) else { return };
        self.for_all = Some(self.for_all.unwrap_or(bps).min(bps));
    }

    /// Adds limits that hold for one symbol.
    fn add_for(&mut self, symbol: &'a Symbol, limits: &Limits) {
        let Some(bps) = limits.price_tolerance_bps(self.market) else { return };
        let narrowest = self.by_symbol.entry(symbol).or_insert(bps);
        *narrowest = bps.min(*narrowest);
    }

    /// Returns the tolerance of a symbol; `None` if no limit needs its price.
    fn narrowest_for(&self, symbol: &Symbol) -> Option<u32> {
        let own = self.by_symbol.get(symbol).copied();
        [own, self.for_all].into_iter().flatten().min()
    }
}

impl Limits {
    /// Returns the tolerance that these limits need, in basis points. `None`: none of them needs a price.
    pub fn price_tolerance_bps(&self, market: Market) -> Option<u32> {
        let of_collar = self.price_collar_bps.map(|bps| (bps / 10).max(1));
        let of_notional = self.has_notional().then_some(NOTIONAL_TOLERANCE_BPS);

        // A new futures position is valued at the logged mark price. An old one would show a loss that holds
        // for the whole day.
        let values_at_mark = market == Market::Linear && self.daily_loss_max.is_some();
        let of_loss = values_at_mark.then_some(POSITION_TOLERANCE_BPS);

        [of_collar, of_notional, of_loss].into_iter().flatten().min()
    }
}

impl ReferencePrice {
    /// Returns whether the log should record the venue's `price` instead: this one is old, not a market
    /// price, or too far from it.
    fn should_be_replaced_by(&self, price: Decimal, tolerance_bps: u32) -> bool {
        // A price is renewed at half the age at which it would be reported as outdated.
        let is_old = self.age_ms.is_none_or(|age_ms| age_ms > MARKET_PRICE_AGE_MS_MAX / 2);

        // `bound` returns a value only if `price` is beyond the tolerance.
        is_old || self.price.bound(price, tolerance_bps).is_some()
    }
}

impl Trading {
    /// Returns the newest price of a symbol that counts for every account of a venue. `wall_ms` is the
    /// current time, in milliseconds since 1970.
    pub fn reference_price(&self, venue: &VenueId, symbol: &Symbol, wall_ms: i64) -> Option<ReferencePrice> {
        self.newest_price(venue, symbol, None, wall_ms)
    }

    /// Returns the newest price of a symbol for one account, for which the reports of its trusted bots count
    /// too.
    pub fn account_price(
        &self,
        account: &AccountId,
        symbol: &Symbol,
        wall_ms: i64,
    ) -> Option<ReferencePrice> {
        let reported = self.counters.reported_trades.get(&(account.clone(), symbol.clone()));
        self.newest_price(&self.configuration.account(account)?.venue, symbol, reported, wall_ms)
    }

    /// Returns the price at which an account's positions are valued. Returns `None` rather than a configured
    /// price, which may be months old.
    pub fn market_price(&self, account: &AccountId, symbol: &Symbol, wall_ms: i64) -> Option<Decimal> {
        let reference = self.account_price(account, symbol, wall_ms)?;
        (reference.source != PriceSource::Configuration).then_some(reference.price)
    }

    /// Returns whether the log should record `asked`, a price that the venue has just reported: for some
    /// account of the venue the known price is missing, old, or more than the tolerance away from it.
    pub fn lacks_price(
        &self,
        venue: &VenueId,
        symbol: &Symbol,
        asked: MarketPrice,
        tolerance_bps: u32,
    ) -> bool {
        let needs_update = |known: Option<ReferencePrice>| {
            known.is_none_or(|known| known.should_be_replaced_by(asked.price, tolerance_bps))
        };
        if needs_update(self.reference_price(venue, symbol, asked.venue_ms)) {
            return true;
        }

        // An account whose trusted bot has reported a trade can have a price of its own.
        for (account, traded_symbol) in self.counters.reported_trades.keys() {
            if traded_symbol == symbol
                && self.configuration.is_at_venue(account, venue)
                && needs_update(self.account_price(account, symbol, asked.venue_ms))
            {
                return true;
            }
        }
        false
    }

    /// Returns the exchange's price if a price that a bot has reported is too far from it to be true. An
    /// outdated price of the exchange refutes nothing.
    pub(crate) fn refuting_price(
        &self,
        key: &PositionKey,
        reported: Decimal,
        wall_ms: i64,
    ) -> Option<Decimal> {
        let venue = &self.configuration.account(&key.account)?.venue;
        let known = self.reference_price(venue, &key.symbol, wall_ms)?;

        let is_current = known.age_ms.is_some_and(|age_ms| age_ms <= MARKET_PRICE_AGE_MS_MAX);
        if !is_current {
            return None;
        }

        let is_too_far = known.price.bound(reported, REPORTED_PRICE_BPS_MAX).is_some();
        is_too_far.then_some(known.price)
    }

    /// Returns the last trade if it is newer than the venue's price, or else the venue's price, or else the
    /// configured one. `reported` is a further trade, which counts only for the caller's account.
    fn newest_price(
        &self,
        venue: &VenueId,
        symbol: &Symbol,
        reported: Option<&LastTrade>,
        wall_ms: i64,
    ) -> Option<ReferencePrice> {
        let key = (venue.clone(), symbol.clone());
        let market = self.market_prices.0.get(&key);
        let age_ms =
            |venue_ms: i64| -> u64 { u64::try_from(wall_ms.saturating_sub(venue_ms)).unwrap_or_default() };

        // A fill that claims to be from the future must not outlast every price of the venue.
        let latest_ms = wall_ms.saturating_add(TRADE_AHEAD_MS_MAX);
        let is_after_market = |trade: &&LastTrade| {
            market.is_none_or(|market| trade.venue_ms > market.venue_ms && trade.venue_ms <= latest_ms)
        };

        // A current mark price counts even if there is a newer trade.
        let is_current_mark = |market: &MarketPrice| {
            let instrument = self.configuration.instrument(venue, symbol);
            instrument.is_some_and(|instrument| instrument.market == Market::Linear)
                && age_ms(market.venue_ms) <= MARKET_PRICE_AGE_MS_MAX
        };

        let trades = self.counters.last_trades.get(&key).into_iter().chain(reported);
        if let Some(trade) = trades.filter(is_after_market).max()
            && !market.is_some_and(is_current_mark)
        {
            // A fill without a time is stored with the earliest one, and has no age.
            let is_dated = trade.venue_ms > i64::MIN;
            let age_ms = is_dated.then(|| age_ms(trade.venue_ms));
            return Some(ReferencePrice { price: trade.price, source: PriceSource::Fill, age_ms });
        }

        if let Some(MarketPrice { price, venue_ms }) = market.copied() {
            return Some(ReferencePrice {
                price,
                source: PriceSource::Venue,
                age_ms: Some(age_ms(venue_ms)),
            });
        }

        let price = self.configuration.instrument(venue, symbol)?.reference_price?;
        Some(ReferencePrice { price, source: PriceSource::Configuration, age_ms: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(price_collar_bps: Option<u32>, notional_max: Option<Decimal>) -> Limits {
        Limits { price_collar_bps, notional_max, ..Limits::default() }
    }

    #[test]
    fn tolerance_is_tenth_of_collar() {
        let notional = Some(Decimal::ONE);
        assert_eq!(limits(None, None).price_tolerance_bps(Market::Spot), None);
        assert_eq!(limits(Some(500), None).price_tolerance_bps(Market::Spot), Some(50));

        // The tolerance is at least one basis point.
        assert_eq!(limits(Some(5), None).price_tolerance_bps(Market::Spot), Some(1));

        // A limit on notionals needs a price too. With both limits the narrower tolerance counts.
        assert_eq!(limits(None, notional).price_tolerance_bps(Market::Spot), Some(NOTIONAL_TOLERANCE_BPS));
        assert_eq!(limits(Some(500), notional).price_tolerance_bps(Market::Spot), Some(50));
    }

    #[test]
    fn moved_or_old_price_is_replaced() {
        let known = |source, age_ms| ReferencePrice { price: "100".parse().unwrap(), source, age_ms };
        let fresh = known(PriceSource::Venue, Some(0));
        let is_replaced =
            |known: ReferencePrice, price: &str| known.should_be_replaced_by(price.parse().unwrap(), 50);

        // The known price is 100 and the tolerance 50 basis points, so 99.5 and 100.5 are the last prices
        // within it.
        assert!(!is_replaced(fresh, "100.5") && !is_replaced(fresh, "99.5"));
        assert!(is_replaced(fresh, "100.51") && is_replaced(fresh, "99.49"));

        // An equal price is recorded again after half of the greatest age.
        assert!(!is_replaced(known(PriceSource::Fill, Some(MARKET_PRICE_AGE_MS_MAX / 2)), "100"));
        assert!(is_replaced(known(PriceSource::Fill, Some(MARKET_PRICE_AGE_MS_MAX / 2 + 1)), "100"));
        assert!(is_replaced(known(PriceSource::Configuration, None), "100"), "not a market price");
    }
}
