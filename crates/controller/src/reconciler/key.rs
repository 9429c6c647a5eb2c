//! Checks that the leader's API key may trade: at the take-over, every 5 minutes, and every 5 s while it is refused.
//!
//! A key that only reads passes every query, so the check is a test order, which the exchange does not place.

use tokio::time::Instant;

use super::Reconciler;
use crate::limits::{KEY_INTERVAL, REFUSED_KEY_INTERVAL};

impl Reconciler<'_> {
    /// Returns when a refused key works again. The account is then taken over anew: its trades were not read in between.
    pub(super) async fn watch_key(&self) {
        let mut rounds = self.handle.rounds();
        let is_refused = || self.handle.faults.lock().key.is_some();
        loop {
            self.until_may_ask().await;
            let was_refused = is_refused();
            if self.key_may_trade().await && was_refused {
                return tracing::info!(account = %self.handle.account, "the exchange accepts the API key again");
            }
            let checked = Instant::now();
            while checked.elapsed() < if is_refused() { REFUSED_KEY_INTERVAL } else { KEY_INTERVAL } {
                rounds.next().await;
            }
        }
    }

    async fn key_may_trade(&self) -> bool {
        let configuration = self.configuration();
        let symbol = configuration.venue(&self.handle.site.venue).and_then(|it| it.symbols.keys().next());
        let Some(symbol) = symbol else { return false };
        self.ask(self.handle.exchange.check_key(symbol)).await.is_ok()
    }
}
