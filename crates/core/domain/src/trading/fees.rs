//! Fees in a third asset, such as BNB, as a part of the day's loss.
//!
//! A fee is converted once, at the first price that is known after it was paid. Until then it is pending in
//! [`Profits::unpriced_fees`](crate::trading::profit::Profits::unpriced_fees), and `status` notes that it is
//! left out. The profit of a position never contains it.
//!
//! The price comes from the symbols of the desk. If none leads from the asset to the quote asset, the leader
//! reads the symbol of that pair by itself.

use std::collections::{BTreeMap, BTreeSet};

use crate::trading::counters::NotionalKey;
use crate::trading::records::Trading;
use crate::trading::scope::PositionKey;
use crate::trading::venue::Venue;
use crate::{AccountId, Asset, Decimal, Symbol, VenueId};

/// Symbol whose price converts one asset into another.
enum Conversion {
    /// The amount is in the base asset, and is multiplied by the price.
    FromBase(Symbol),
    /// The amount is in the quote asset, and is divided by the price.
    FromQuote(Symbol),
}

impl Trading {
    /// Moves every fee that has a price by now into the profit of the day.
    pub(crate) fn convert_fees(&mut self, wall_ms: i64) {
        // Rates are cached: most fees of an account are in one asset, and the search for its symbol reads all
        // symbols.
        let mut rates = BTreeMap::new();
        let mut converted = Vec::new();
        for ((key, asset), fee) in &self.profits.unpriced_fees {
            let Some(instrument) = self.configuration.instrument_of(&key.account, &key.symbol) else {
                continue;
            };

            let quote = &instrument.quote;
            let rate = rates
                .entry((&key.account, asset, quote))
                .or_insert_with(|| self.rate(&key.account, asset, quote, wall_ms));
            if let Some(rate) = rate {
                converted.push((key.clone(), asset.clone(), quote.clone(), fee.times(*rate)));
            }
        }

        // The day's lowest profit is taken once, after all fees: it is what a loss limit compares with.
        let mut day_keys = Vec::new();
        for (key, asset, quote, value) in converted {
            self.profits.add_to_day(&key, &quote, value.negated());
            day_keys.extend(NotionalKey::all(&key, &quote));
            self.profits.unpriced_fees.remove(&(key, asset));
        }
        self.keep_lowest(day_keys);
    }

    /// Returns the symbols of a venue whose prices are needed for the fees that the desk pays there.
    pub fn fee_symbols(&self, venue: &VenueId) -> BTreeSet<Symbol> {
        let Some(venue) = self.configuration.venue(venue) else { return BTreeSet::new() };

        // Each fee in a third asset is converted into the quote asset of its position.
        let mut pairs = BTreeSet::new();
        for (key, sums) in &self.profits.sums {
            if !self.configuration.is_at_venue(&key.account, &venue.id) {
                continue;
            }

            let Some(instrument) = venue.symbols.get(&key.symbol) else { continue };
            for asset in sums.fees.keys() {
                if instrument.is_third_asset(asset) {
                    pairs.insert((asset, &instrument.quote));
                }
            }
        }

        pairs.into_iter().flat_map(|(from, to)| symbols_between(venue, from, to)).collect()
    }

    /// Returns the symbols whose prices are needed for a position's fee in a third asset.
    pub fn symbols_of_fee(&self, key: &PositionKey, asset: &Asset) -> Vec<Symbol> {
        let Some(venue) = self.configuration.venue_of(&key.account) else { return Vec::new() };
        let Some(instrument) = venue.symbols.get(&key.symbol) else { return Vec::new() };
        symbols_between(venue, asset, &instrument.quote).collect()
    }

    /// Returns the worth of one unit of an asset in another, by the last recorded prices.
    pub(crate) fn last_rate(&self, account: &AccountId, from: &Asset, to: &Asset) -> Option<Decimal> {
        let venue = self.configuration.venue_of(account)?;
        let recorded = |symbol: &Symbol| self.market_prices.0.get(&(venue.id.clone(), symbol.clone()));
        fee_rate(venue, from, to, |symbol| Some(recorded(symbol)?.price))
    }

    /// Returns the worth of one unit of an asset in another; `None` if a symbol or its price is missing.
    fn rate(&self, account: &AccountId, from: &Asset, to: &Asset, wall_ms: i64) -> Option<Decimal> {
        let venue = self.configuration.venue_of(account)?;
        fee_rate(venue, from, to, |symbol| self.market_price(account, symbol, wall_ms))
    }
}

/// Returns the worth of one unit of an asset in another at these prices; `None` if a symbol or its price is
/// missing.
pub fn fee_rate(
    venue: &Venue,
    from: &Asset,
    to: &Asset,
    price_of: impl Fn(&Symbol) -> Option<Decimal>,
) -> Option<Decimal> {
    let mut rate = Decimal::ONE;
    for conversion in conversions(venue, from, to)? {
        rate = match conversion {
            Conversion::FromBase(symbol) => rate.times(price_of(&symbol)?)?,
            Conversion::FromQuote(symbol) => rate.divided_by(price_of(&symbol)?)?,
        };
    }
    Some(rate)
}

fn symbols_between(venue: &Venue, from: &Asset, to: &Asset) -> impl Iterator<Item = Symbol> + use<> {
    let symbol_of = |(Conversion::FromBase(symbol) | Conversion::FromQuote(symbol)): Conversion| symbol;
    conversions(venue, from, to).unwrap_or_default().into_iter().map(symbol_of)
}

/// Returns the symbols that lead from one asset to another: one, or two as from BNB over USDT to BTC.
fn conversions(venue: &Venue, from: &Asset, to: &Asset) -> Option<Vec<Conversion>> {
    if let Some(direct) = conversion(venue, from, to) {
        return Some(vec![direct]);
    }

    // Otherwise the asset is sold for any quote asset that a second symbol converts.
    for (symbol, instrument) in &venue.symbols {
        if instrument.base == *from
            && let Some(second) = conversion(venue, &instrument.quote, to)
        {
            return Some(vec![Conversion::FromBase(symbol.clone()), second]);
        }
    }
    Some(vec![Conversion::FromBase(symbol_outside_desk(venue, from, to)?)])
}

/// Returns the name that the venue would give to a pair, by the pattern of a symbol in the desk with the same
/// quote asset: BTCUSDT gives BNBUSDT, and BTC/USDT gives BNB/USDT.
fn symbol_outside_desk(venue: &Venue, base: &Asset, quote: &Asset) -> Option<Symbol> {
    let mut same_quote = venue.symbols.iter().filter(|(_, instrument)| instrument.quote == *quote);
    let ending =
        same_quote.find_map(|(symbol, instrument)| symbol.as_str().strip_prefix(instrument.base.as_str()));

    let symbol: Symbol = format!("{base}{}", ending.unwrap_or(quote.as_str())).parse().ok()?;
    (!venue.symbols.contains_key(&symbol)).then_some(symbol)
}

/// Returns the first symbol that trades the two assets against each other, in either direction.
fn conversion(venue: &Venue, from: &Asset, to: &Asset) -> Option<Conversion> {
    for (symbol, instrument) in &venue.symbols {
        if instrument.base == *from && instrument.quote == *to {
            return Some(Conversion::FromBase(symbol.clone()));
        }
        if instrument.base == *to && instrument.quote == *from {
            return Some(Conversion::FromQuote(symbol.clone()));
        }
    }
    None
}
