//! Reads the exchange's rules for the desk's symbols while this node leads.
//!
//! The reconcilers close halted symbols by them, and `rule_differences.rs` shows where the desk differs. No order waits for the
//! rules, and after a failed read the last ones count.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;

use domain::Symbol;
use tokio::time::{Instant, sleep};
use venue::{Purpose, ReadKind, SymbolRules};

use crate::budget::Priority;
use crate::controller::Controller;
use crate::limits::{RULES_DELAY, RULES_INTERVAL, RULES_INTERVAL_IN_DOUBT};
use crate::shared_exchange::SharedExchange;

/// The rules for each symbol of the desk; `None` if the exchange does not list it.
pub(crate) type Rules = BTreeMap<Symbol, Option<SymbolRules>>;

impl Controller {
    pub(crate) async fn follow_rules(&self, site: &SharedExchange, term: u64) {
        let mut last_read = None;
        loop {
            sleep(RULES_DELAY).await;
            let configuration = self.0.replica.local().trading().configuration.clone();
            let is_doubted = site.are_rules_doubted.swap(false, Ordering::Relaxed);
            let interval = if is_doubted { RULES_INTERVAL_IN_DOUBT } else { RULES_INTERVAL };
            let is_fresh = last_read.is_some_and(|(at, revision): (Instant, _)| {
                at.elapsed() < interval && revision == configuration.revision()
            });
            if is_fresh || !site.is_timed(term) || self.admit(site, Purpose::Question).is_err() {
                continue;
            }
            let Some(venue) = configuration.venue(&site.venue).filter(|it| !it.kind.names_futures()) else {
                continue;
            };
            let Some(_reservation) = site.reserve(&[ReadKind::SymbolRules], Priority::Urgent) else {
                continue;
            };
            last_read = Some((Instant::now(), configuration.revision()));
            let symbols: BTreeSet<Symbol> = venue.symbols.keys().cloned().collect();
            match site.exchange.symbol_rules(&symbols).await {
                Ok(mut listed) => {
                    _ = site
                        .rules
                        .send_replace(symbols.iter().map(|it| (it.clone(), listed.remove(it))).collect())
                }
                Err(error) => {
                    tracing::warn!(venue = %site.venue, %error, "cannot read the rules of the symbols")
                }
            }
        }
    }
}
