//! Checks that the leader's API key may trade: at the take-over, every 5 minutes, and every 5 s while it is
//! refused.
//!
//! A key that only reads passes every query, so the check is a test order, which the exchange does not place.

use std::time::Duration;

use tokio::time::Instant;

use super::Reconciler;
use crate::limits::{KEY_INTERVAL, REFUSED_KEY_INTERVAL};

impl Reconciler<'_> {
    /// Checks the key until a refused one works again. The account is then taken over anew: its trades were
    /// not read in between.
    pub(super) async fn watch_key(&self) {
        let mut rounds = self.handle.rounds();
        loop {
            self.until_may_query().await;
            let was_refused = self.is_key_refused();
            if self.key_may_trade().await && was_refused {
                tracing::info!(account = %self.handle.account, "the exchange accepts the API key again");
                return;
            }

            // The interval is read in each round, because the answer to any other request can refuse the key.
            let checked_at = Instant::now();
            while checked_at.elapsed() < self.key_check_interval() {
                rounds.next().await;
            }
        }
    }

    /// Sends a test order in any symbol of the desk. A refusal of the key becomes a fault of the account.
    async fn key_may_trade(&self) -> bool {
        let configuration = self.configuration();
        let Some(venue) = configuration.venue(self.handle.venue()) else { return false };
        let Some(symbol) = venue.symbols.keys().next() else { return false };
        self.query_uncounted(self.handle.adapter.check_key(symbol)).await.is_ok()
    }

    fn key_check_interval(&self) -> Duration {
        if self.is_key_refused() { REFUSED_KEY_INTERVAL } else { KEY_INTERVAL }
    }

    fn is_key_refused(&self) -> bool {
        self.handle.faults.lock().key.is_some()
    }
}
