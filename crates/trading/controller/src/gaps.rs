//! Keeps the [`Gaps`] of each venue in the log, so that every node refuses the entries which they concern,
//! also those of direct accounts.
//!
//! A new leader knows neither prices nor rules at first. It must end no gap before it has read them.

use std::collections::BTreeSet;

use domain::trading::command::TradingAction;
use domain::trading::reconciled::Gaps;
use domain::{State, Symbol, level};
use tokio::time::sleep;

use crate::controller::Controller;
use crate::limits::ROUND_PAUSE;
use crate::prices::{fee_symbols, symbols_with_positions};
use crate::rule_differences::misnamed_assets;
use crate::shared_exchange::SharedExchange;

impl Controller {
    /// Logs each change of the gaps. Never returns.
    pub(crate) async fn log_gaps(&self, term: u64) {
        loop {
            self.propose_trading(self.changed_gaps(term)).await;
            sleep(ROUND_PAUSE).await;
        }
    }

    fn changed_gaps(&self, term: u64) -> Vec<TradingAction> {
        let exchanges = self.exchanges();
        let state = self.0.replica.local();
        if state.level() < level::WHOLE_LOSSES {
            return Vec::new();
        }

        // A venue that the leader does not read has no gaps.
        let all_logged = state.trading().controls().gaps();
        let venues =
            BTreeSet::from_iter(exchanges.iter().map(|exchange| &exchange.venue).chain(all_logged.keys()));

        let mut actions = Vec::new();
        for venue in venues {
            let logged = all_logged.get(venue).cloned().unwrap_or_default();
            let exchange = exchanges.iter().find(|exchange| exchange.venue == *venue);
            let gaps =
                exchange.map(|exchange| present_gaps(&state, exchange, &logged, term)).unwrap_or_default();
            if gaps != logged {
                actions.push(TradingAction::RecordGaps { venue: venue.clone(), gaps, term });
            }
        }
        actions
    }
}

fn present_gaps(state: &State, exchange: &SharedExchange, logged: &Gaps, term: u64) -> Gaps {
    let venue = state.trading().configuration.venue(&exchange.venue);
    let Some(venue) = venue.filter(|venue| exchange.has_market_of(venue)) else { return Gaps::default() };

    let price_gap = exchange.price_gap.lock().clone();
    let lacks_price =
        |symbol: &Symbol| price_gap.lacks(symbol, term).unwrap_or(logged.unpriced.contains(symbol));
    let mut unpriced = symbols_with_positions(state, &venue.id);
    unpriced.retain(|symbol| venue.symbols.contains_key(symbol));
    unpriced.extend(fee_symbols(state, &venue.id));
    unpriced.retain(lacks_price);

    let rules = exchange.rules.borrow();
    let misnamed = venue.symbols.iter().filter(|(symbol, instrument)| {
        if rules.contains_key(*symbol) {
            !misnamed_assets(symbol, instrument, &rules).is_empty()
        } else {
            logged.misnamed.contains(*symbol)
        }
    });
    Gaps { unpriced, misnamed: misnamed.map(|(symbol, _)| symbol.clone()).collect() }
}
