//! Trader that builds a position and reduces it, until its fees exceed the daily loss limit, and beyond.
//!
//! It is the only trader of its strategy, and requests an order only when the log has all fills of the
//! previous one. So the checker of exits knows the position at each request.

use std::sync::Arc;
use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rust_decimal::Decimal;
use tokio::sync::watch;
use tokio::time::sleep;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::Trader;
use super::requests::answered;
use crate::clients::Phase;
use crate::clients::orders::configuration::{EXIT_LEASE, EXIT_STRATEGY};
use crate::clients::orders::convert::{self, gateway, new_order};
use crate::clients::orders::{SpotLoad, is_on};
use crate::clock::now_ns;
use crate::judge::orders::FEE_RATE;
use crate::judge::orders::record::{CallOutcome, OrderRequest, OrderTerms};

/// Pause between two requests, and between two queries for an open order.
const PAUSE_MS: std::ops::Range<u64> = 100..900;

/// Decimal places of a quantity. The quantities below count in this unit, which is worth about 6 USDT.
const PLACES: u32 = 4;

/// Quantity of an entry. Its round trip costs 2.4 USDT in fees.
const ENTRY: i64 = 200;

/// Part of the position that a large exit leaves, for the exits after the limit is reached.
const REST: i64 = 20;

/// Quantity of a small exit: the smallest that is safely above the exchange's minimum notional.
const SMALL_EXIT: i64 = 2;

impl Trader {
    pub(in crate::clients::orders) fn for_exits(load: Arc<SpotLoad>, id: u32, random: StdRng) -> Self {
        Self {
            name: "closer".into(),
            strategy: EXIT_STRATEGY.into(),
            lease: EXIT_LEASE.into(),
            ..Self::new(load, id, 0, random)
        }
    }

    pub(in crate::clients::orders) async fn trade_exits(mut self, mut phases: watch::Receiver<Phase>) {
        let mut configured = self.load.configured.subscribe();
        let _ = configured.wait_for(|configured| *configured).await;

        let mut position = Decimal::ZERO;
        while self.load.plan.has_gateway && is_on(&mut phases).await {
            self.pause().await;
            let Some(held) = self.held() else {
                self.acquire().await;
                continue;
            };

            let wanted = self.entry_or_exit(position, held.token);
            // After an unknown outcome the position is unknown too, so the trader stops.
            let Some(filled) = self.execute(&wanted, &mut phases).await else { return };

            // The fee of a purchase is taken from the bought asset.
            position += if wanted.is_buy { filled * (Decimal::ONE - FEE_RATE) } else { -filled };
        }
    }

    /// Returns the next market order: a large exit while the position is large, and otherwise a small exit or
    /// an entry. One in five is a mistake that must be refused.
    fn entry_or_exit(&mut self, position: Decimal, token: u64) -> OrderTerms {
        let units = |count: i64| Decimal::new(count, PLACES);
        let whole = position.trunc_with_scale(PLACES);
        let (is_buy, quantity, reduce_only) = match self.random.random_range(0..10) {
            // Mistakes: neither order reduces the position.
            0 => (true, units(SMALL_EXIT), true),
            1 => (false, whole + whole + units(SMALL_EXIT), true),
            _ if whole > units(ENTRY / 2) => (false, whole - units(REST), self.random.random()),
            2..=4 if whole > units(2 * SMALL_EXIT) => (false, units(SMALL_EXIT), self.random.random()),
            _ => (true, units(ENTRY), false),
        };
        OrderTerms {
            strategy: self.strategy.clone(),
            key: self.new_key(),
            account: gateway(&self.load.plan).into(),
            trader: self.name.clone(),
            symbol: "BTCUSDT".into(),
            is_buy,
            order_type: "MARKET".into(),
            time_in_force: String::new(),
            quantity,
            price: None,
            reduce_only,
            lease: self.lease.clone(),
            token,
        }
    }

    /// Submits an order and waits until it is closed. Returns its filled quantity, or `None` if that is
    /// unknown.
    async fn execute(&mut self, wanted: &OrderTerms, phases: &mut watch::Receiver<Phase>) -> Option<Decimal> {
        let order = Some(new_order(wanted, 0));
        let invoked_ns = now_ns();
        let request = v1::SubmitRequest { order, request_id: self.caller.request_id().into() };
        let submit = async |channel| OrderServiceClient::new(channel).submit(request.clone()).await;
        let (node, got) = self.caller.call(submit).await;
        let got = got.map(|response| answered(response.order, response.existing));
        self.note(OrderRequest {
            node,
            invoked_ns,
            wanted: wanted.clone(),
            replaces: None,
            got: got.clone(),
        });

        let id = match got {
            CallOutcome::Answer { value, .. } => value.shown.id,
            CallOutcome::Refused { .. } | CallOutcome::NotRun => return Some(Decimal::ZERO),
            CallOutcome::Unknown => return None,
        };

        let request = v1::GetOrderRequest { which: Some(v1::get_order_request::Which::OrderId(id)) };
        let get = async |channel| OrderServiceClient::new(channel).get(request.clone()).await;
        while is_on(phases).await {
            self.pause().await;
            let (_, CallOutcome::Answer { value, .. }) = self.caller.call(get).await else { continue };
            let shown = convert::shown(value.order.unwrap_or_default());
            if shown.has_ended() && !shown.has("fills_pending") {
                return Some(shown.filled);
            }
        }
        None
    }

    async fn pause(&mut self) {
        sleep(Duration::from_millis(self.random.random_range(PAUSE_MS))).await;
    }
}
