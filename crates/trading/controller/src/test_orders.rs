//! Asks an exchange whether orders work again, while failed ones hold its circuit breaker open.
//!
//! The pause lasts up to five minutes, and no bot can move its stop in it. The exchange validates a *test
//! order* and places nothing, so its outcome is never unknown. If a few are answered, the trial with real
//! orders begins early.

use domain::trading::breaker::venue_failures::VenueFailures;
use tokio::time::sleep;

use crate::controller::Controller;
use crate::limits::{TEST_ORDER_INTERVAL, TEST_ORDERS};
use crate::shared_exchange::SharedExchange;

impl Controller {
    /// Never returns.
    pub(crate) async fn keep_sending_test_orders(&self, exchange: &SharedExchange) {
        let mut answered = 0;
        loop {
            sleep(TEST_ORDER_INTERVAL).await;

            let is_answered = exchange.breaker.awaits_test_orders() && self.send_test_order(exchange).await;
            answered = if is_answered { answered + 1 } else { 0 };
            if answered >= TEST_ORDERS {
                exchange.breaker.decide("test orders were answered", VenueFailures::begin_early_trial);
            }
        }
    }

    /// Returns whether the exchange has answered. Any gateway account serves, because the breaker is that of
    /// the whole exchange.
    async fn send_test_order(&self, exchange: &SharedExchange) -> bool {
        let mut accounts = self.accounts_at(exchange).into_iter();
        let account = accounts.find(|handle| self.sends_for(handle) && handle.faults.lock().key.is_none());

        match account.zip(self.any_symbol(&exchange.venue)) {
            Some((handle, symbol)) => handle.adapter.check_key(&symbol).await.is_ok(),
            None => false,
        }
    }
}
