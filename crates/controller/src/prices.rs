//! Market prices, which limits are checked against and positions are valued at. The elected node asks the exchange, and records a price only if
//! that makes a difference to them. An exchange that does not answer stops nobody: its last price counts until
//! there is a newer one.
//!
//! `controller.rs` starts one task for each exchange with the node. While the node leads, it asks every 5 s.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::limits::{NOTIONAL_TOLERANCE_BPS, POSITION_TOLERANCE_BPS};
use domain::trading::MarketPrice;
use domain::trading::command::TradingAction;
use domain::{Action, Decimal, Symbol, level};
use tokio::time::sleep;
use venue::{Prices, ReadError, ReadKind};

use crate::breaker::Purpose;
use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{PRICE_INTERVAL, ROUND_PAUSE};
use crate::shared_exchange::SharedExchange;

impl Controller {
    /// Keeps the recorded prices of an exchange near the market, for the life of the node.
    pub(crate) async fn follow_prices(self, site: Arc<SharedExchange>) {
        let mut was_answered = true;
        loop {
            let term = self.wait_for_leadership().await;
            let pause = match self.ask_for_prices(&site, term).await {
                None => ROUND_PAUSE,
                Some(answer) => {
                    if let Err(error) = &answer
                        && was_answered
                    {
                        tracing::warn!(venue = %site.venue, %error, "no market prices: limits use the last known ones");
                    }
                    was_answered = answer.is_ok();
                    PRICE_INTERVAL
                }
            };
            sleep(pause).await;
        }
    }

    /// Asks the exchange for prices and records them; `None` if no price is needed, or the exchange must not be asked
    /// now.
    async fn ask_for_prices(&self, site: &SharedExchange, term: u64) -> Option<Result<(), ReadError>> {
        if !site.is_timed(term) || self.admit(site, Purpose::Question).is_err() {
            return None;
        }
        let tolerances = self.price_tolerances(site);
        if tolerances.is_empty() {
            return None;
        }
        let _reservation = site.reserve(&[ReadKind::Prices], Priority::Urgent)?;
        let symbols: BTreeSet<Symbol> = tolerances.keys().cloned().collect();
        Some(match site.exchange.prices(&symbols).await {
            Ok(prices) => {
                self.record_prices(site, &tolerances, prices).await;
                Ok(())
            }
            // It does not count for the circuit breaker: trading goes on without market prices.
            Err(error) => Err(error),
        })
    }

    fn price_tolerances(&self, site: &SharedExchange) -> BTreeMap<Symbol, u32> {
        let (configuration, held, for_fees) = {
            let state = self.0.replica.local();
            if state.level() < level::MARKET_PRICES {
                // Nodes of older versions could not read the prices.
                return BTreeMap::new();
            }
            let trading = state.trading();
            let is_there = |id| trading.configuration.account(id).is_some_and(|it| it.venue == site.venue);
            let held = trading
                .counters
                .positions
                .keys()
                .filter(|it| state.level() >= level::POSITIONS && is_there(&it.account));
            let held = BTreeSet::from_iter(held.map(|it| it.symbol.clone()));
            let counts_fees = state.level() >= level::RISK_RULES;
            (
                trading.configuration.clone(),
                held,
                if counts_fees { trading.fee_symbols(&site.venue) } else { BTreeSet::new() },
            )
        };
        let mut tolerances = configuration.price_tolerances(&site.venue);
        for symbol in
            held.into_iter().filter(|symbol| configuration.instrument(&site.venue, symbol).is_some())
        {
            let tolerance = tolerances.entry(symbol).or_insert(POSITION_TOLERANCE_BPS);
            *tolerance = POSITION_TOLERANCE_BPS.min(*tolerance);
        }
        for symbol in for_fees {
            tolerances.entry(symbol).or_insert(NOTIONAL_TOLERANCE_BPS);
        }
        tolerances
    }

    async fn record_prices(&self, site: &SharedExchange, tolerances: &BTreeMap<Symbol, u32>, prices: Prices) {
        let Prices { asked_ms: venue_ms, by_symbol } = prices;
        let news: Vec<Action> = {
            let state = self.0.replica.local();
            let is_news = |(symbol, price): &(Symbol, Decimal)| {
                let tolerance_bps = tolerances.get(symbol).copied().unwrap_or_default();
                state.trading().lacks_price(
                    &site.venue,
                    symbol,
                    MarketPrice { price: *price, venue_ms },
                    tolerance_bps,
                )
            };
            let record = |(symbol, price)| {
                let (venue, price) = (site.venue.clone(), MarketPrice { price, venue_ms });
                Action::Trading(Box::new(TradingAction::RecordPrice { venue, symbol, price }))
            };
            by_symbol.into_iter().filter(is_news).map(record).collect()
        };
        if !news.is_empty() {
            // A price that is not recorded is requested again.
            self.0.replica.propose(news).await;
        }
    }
}
