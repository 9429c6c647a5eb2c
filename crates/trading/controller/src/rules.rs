//! Reads the exchange's rules for the desk's symbols while this node leads.
//!
//! The rules show which symbols are halted, and where the desk differs from the exchange, such as in a tick.
//! No order may wait for them, and after a failed read the last ones count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use domain::trading::venue::Venue;
use domain::{State, Symbol};
use tokio::time::{Instant, sleep};
use venue::{Purpose, ReadError, ReadKind, SymbolRules};

use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{RULES_DELAY, RULES_INTERVAL, RULES_INTERVAL_IN_DOUBT};
use crate::shared_exchange::SharedExchange;

/// The rules for each symbol of the desk; `None` if the exchange does not list it.
pub(crate) type Rules = BTreeMap<Symbol, Option<SymbolRules>>;

impl Controller {
    /// Reads the rules at an interval, and soon after each change of the desk. Never returns.
    pub(crate) async fn follow_rules(&self, exchange: &SharedExchange, term: u64) {
        let mut last_read: Option<(Instant, _)> = None;
        loop {
            sleep(RULES_DELAY).await;
            let configuration = self.0.replica.local().trading().configuration.clone();

            // Refused orders or cancels shorten the interval: a halt may have begun or ended.
            let is_doubted = exchange.are_rules_doubted.load(Ordering::Relaxed)
                || has_halted_position(&self.0.replica.local(), exchange);
            let interval = if is_doubted { RULES_INTERVAL_IN_DOUBT } else { RULES_INTERVAL };
            let is_fresh = last_read.is_some_and(|(read_at, revision)| {
                read_at.elapsed() < interval && revision == configuration.revision()
            });
            if is_fresh || !exchange.is_clock_measured(term) || exchange.admit(Purpose::Query).is_err() {
                continue;
            }

            let Some(venue) = configuration.venue(&exchange.venue) else { continue };
            // An adapter for another market would return the rules of other symbols with the same names.
            if !exchange.has_market_of(venue) {
                continue;
            }
            let Some(_reservation) = exchange.reserve(&[ReadKind::SymbolRules], Priority::Urgent) else {
                continue;
            };

            // The doubt lasts until a read begins, because the refusal that raised it may be the only one.
            exchange.are_rules_doubted.store(false, Ordering::Relaxed);

            // A read that fails waits for the interval too.
            last_read = Some((Instant::now(), configuration.revision()));
            if let Err(error) = read_rules(exchange, venue).await {
                tracing::warn!(venue = %exchange.venue, %error, "cannot read the rules of the symbols");
            }
        }
    }
}

/// Returns whether a position is in a halted symbol. The cluster refuses its stops and exits itself, so no
/// answer of the exchange would show the end of the halt.
fn has_halted_position(state: &State, exchange: &SharedExchange) -> bool {
    let rules = exchange.rules.borrow();
    let is_halted = |symbol| rules.get(symbol).into_iter().flatten().any(|rules| rules.halted.is_some());

    let trading = state.trading();
    trading.figures().positions().keys().any(|key| {
        is_halted(&key.symbol)
            && trading.configuration.venue_of(&key.account).is_some_and(|venue| venue.id == exchange.venue)
            && !state.desk().is_dust(key, trading.held(key).absolute())
    })
}

/// Queries the rules of the venue's symbols, and publishes them to the accounts of the exchange.
pub(crate) async fn read_rules(exchange: &SharedExchange, venue: &Venue) -> Result<(), ReadError> {
    let symbols: BTreeSet<Symbol> = venue.symbols.keys().cloned().collect();
    let mut listed = exchange.adapter.symbol_rules(&symbols).await?;
    let rules = symbols.iter().map(|symbol| (symbol.clone(), listed.remove(symbol))).collect();
    exchange.rules.send_replace(rules);
    Ok(())
}
