//! Market prices, which limits are checked against and positions are valued at. That of a futures symbol is
//! its mark price.
//!
//! The leader queries each exchange every 5 s. It records a price only if the logged one is old, or off by
//! more than the symbol's tolerance. An exchange that does not answer must never stop an exit: its last price
//! counts until there is a newer one, `status` warns of the limits that rest on it, and loss limits refuse
//! entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::limits::{NOTIONAL_TOLERANCE_BPS, POSITION_TOLERANCE_BPS};
use domain::trading::MarketPrice;
use domain::trading::command::TradingAction;
use domain::{Action, Decimal, State, Symbol, VenueId, level};
use tokio::time::{sleep, timeout};
use venue::{Prices, Purpose, ReadError, ReadKind};

use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{PRICE_INTERVAL, PRICE_RETRY_PAUSE, ROUND_PAUSE, STOP_PRICE_WAIT};
use crate::price_gap::PriceGap;
use crate::shared_exchange::SharedExchange;

/// The symbols that need a price, each with its tolerance in basis points.
type Tolerances = BTreeMap<Symbol, u32>;

/// Result of one attempt to refresh the prices.
enum Refresh {
    /// No price is needed, or the exchange must not be queried now.
    Skipped,
    Answered,
    Failed(ReadError),
}

impl Controller {
    /// Keeps the recorded prices of an exchange near the market, for the life of the node.
    pub(crate) async fn follow_prices(self, exchange: Arc<SharedExchange>) {
        let mut was_answered = true;
        loop {
            let term = self.wait_for_leadership().await;
            let pause = match self.refresh_prices(&exchange, term).await {
                Refresh::Skipped => ROUND_PAUSE,
                Refresh::Answered => {
                    was_answered = true;
                    PRICE_INTERVAL
                }
                Refresh::Failed(error) => {
                    // One warning is enough for each outage.
                    if was_answered {
                        tracing::warn!(venue = %exchange.venue, %error, "no market prices: limits use the last known ones");
                    }
                    was_answered = false;
                    PRICE_RETRY_PAUSE
                }
            };
            sleep(pause).await;
        }
    }

    /// Reads the prices for a stop of the cluster's own, which must lie beyond the market. In a fall, one
    /// from the logged price would trigger at once, and be rejected. The stop waits only briefly for the
    /// answer.
    pub(crate) async fn refresh_prices_for_stop(&self, exchange: &SharedExchange, term: u64) {
        let _ = timeout(STOP_PRICE_WAIT, self.refresh_prices(exchange, term)).await;
    }

    /// Returns whether a limit needs a price that the log has never had, and this term has had no reading.
    pub(crate) fn awaits_first_price(&self, exchange: &SharedExchange, term: u64) -> bool {
        let needed = self.price_tolerances(exchange);
        let price_gap = exchange.price_gap.lock().clone();
        let state = self.0.replica.local();
        let is_logged =
            |symbol: &Symbol| state.trading().figures().logged_price(&exchange.venue, symbol).is_some();
        needed.keys().any(|symbol| !is_logged(symbol) && price_gap.lacks(symbol, term).is_none())
    }

    /// Queries the prices that are needed, and records those that have moved.
    async fn refresh_prices(&self, exchange: &SharedExchange, term: u64) -> Refresh {
        // The price gap makes `status` warn of missing prices. It is cleared if none is needed, and while the
        // circuit breaker holds queries back, which is a problem of its own.
        let tolerances = self.price_tolerances(exchange);
        if tolerances.is_empty() || exchange.admit(Purpose::Query).is_err() {
            *exchange.price_gap.lock() = PriceGap::default();
            return Refresh::Skipped;
        }

        exchange.price_gap.lock().await_reading(term);
        // A new leader sends no query before the exchange has answered its query for the time.
        if !exchange.is_clock_measured(term) {
            return Refresh::Skipped;
        }
        let Some(_reservation) = exchange.reserve(&[ReadKind::Prices], Priority::Urgent) else {
            return Refresh::Skipped;
        };

        // A failure does not count for the circuit breaker: trading goes on without market prices.
        let symbols: BTreeSet<Symbol> = tolerances.keys().cloned().collect();
        let answer = exchange.adapter.prices(&symbols).await;
        exchange.price_gap.lock().note_answer(symbols, &answer);
        let prices = match answer {
            Ok(prices) => prices,
            Err(error) => return Refresh::Failed(error),
        };

        // A price that the log does not take is queried again.
        let actions = self.price_actions(&exchange.venue, &tolerances, prices);
        if !actions.is_empty() {
            self.0.replica.propose(actions).await;
        }
        Refresh::Answered
    }

    /// Returns the symbols whose prices are needed: for limits, to value positions, and to value fees.
    fn price_tolerances(&self, exchange: &SharedExchange) -> Tolerances {
        let venue = &exchange.venue;
        let state = self.0.replica.local();
        if !state.level().is_served() {
            return Tolerances::new();
        }

        let configuration = state.trading().configuration.clone();
        let position_symbols = symbols_with_positions(&state, venue);
        let fee_symbols = fee_symbols(&state, venue);
        drop(state);

        if exchange.kind_conflict(&configuration).is_some() {
            return Tolerances::new();
        }

        let mut tolerances = configuration.price_tolerances(venue);

        // If a limit and a position need the same price, the smaller tolerance counts.
        for symbol in position_symbols {
            if configuration.instrument(venue, &symbol).is_some() {
                let tolerance = tolerances.entry(symbol).or_insert(POSITION_TOLERANCE_BPS);
                *tolerance = POSITION_TOLERANCE_BPS.min(*tolerance);
            }
        }

        for symbol in fee_symbols {
            tolerances.entry(symbol).or_insert(NOTIONAL_TOLERANCE_BPS);
        }

        // The price on another market must not pass for that of the desk's symbol.
        let market = exchange.adapter.market();
        tolerances.retain(|symbol, _| {
            configuration.instrument(venue, symbol).is_none_or(|instrument| instrument.market == market)
        });
        tolerances
    }

    /// Returns the actions that record a reading; none if the log lacks none of its prices.
    fn price_actions(&self, venue: &VenueId, tolerances: &Tolerances, prices: Prices) -> Vec<Action> {
        let Prices { asked_ms: venue_ms, by_symbol } = prices;
        let state = self.0.replica.local();
        let is_lacking = |(symbol, price): &(Symbol, Decimal)| {
            let tolerance_bps = tolerances.get(symbol).copied().unwrap_or_default();
            state.trading().lacks_price(venue, symbol, MarketPrice { price: *price, venue_ms }, tolerance_bps)
        };
        let (mut prices, within_tolerance): (BTreeMap<_, _>, BTreeMap<_, _>) =
            by_symbol.into_iter().partition(is_lacking);

        if prices.is_empty() {
            return Vec::new();
        }

        // One leg of a hedge can move by less than its tolerance, and still make up for the loss of the
        // other. So if one position's price is recorded, those of all positions are.
        let held = symbols_with_positions(&state, venue);
        if prices.keys().any(|symbol| held.contains(symbol)) {
            prices.extend(within_tolerance.into_iter().filter(|(symbol, _)| held.contains(symbol)));
        }
        vec![Action::Trading(Box::new(TradingAction::RecordPrices {
            venue: venue.clone(),
            venue_ms,
            prices,
        }))]
    }
}

/// Returns the symbols that give fees their prices, as far as the feature level can record them.
pub(crate) fn fee_symbols(state: &State, venue: &VenueId) -> BTreeSet<Symbol> {
    let trading = state.trading();
    let mut symbols = trading.fee_symbols(venue);
    symbols.retain(|symbol| {
        state.level() >= level::WHOLE_LOSSES || trading.configuration.instrument(venue, symbol).is_some()
    });
    symbols
}

/// Returns the symbols in which an account of this venue has a position or a finding.
pub(crate) fn symbols_with_positions(state: &State, venue: &VenueId) -> BTreeSet<Symbol> {
    let mut symbols = BTreeSet::new();
    let trading = state.trading();
    for position in trading.figures().positions().keys() {
        if trading.configuration.account(&position.account).is_some_and(|account| account.venue == *venue) {
            symbols.insert(position.symbol.clone());
        }
    }

    // An accepted finding is booked at the market price, although the log may have no position before.
    for (account, books) in trading.books().futures() {
        if trading.configuration.account(account).is_some_and(|account| account.venue == *venue) {
            symbols.extend(books.findings.values().map(|finding| finding.symbol.clone()));
        }
    }
    symbols
}
