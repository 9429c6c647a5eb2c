//! OCO lists of a trader on the gateway account. Each leg is recorded like an order of its own.

use rand::RngExt;
use rust_decimal::Decimal;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::gateway::REPEATED_ONE_IN;
use super::requests::{HOLD_MS, answered};
use super::{MARKETS, Trader};
use crate::clients::orders::convert::{gateway, new_order};
use crate::clock::now_ns;
use crate::judge::orders::record::{OrderRequest, OrderTerms};

/// Distance of each leg from the opening price, in thousandths. A run moves the price by about three.
const DISTANCES: std::ops::RangeInclusive<i64> = 1..=4;

impl Trader {
    pub(super) async fn submit_oco(&mut self, token: u64) {
        let (stop, stop_price, target) = self.want_oco(token);
        let hold_ms = if self.random.random_ratio(1, 8) { HOLD_MS } else { 0 };
        let request = v1::OcoRequest {
            stop: Some(v1::NewOrder {
                stop_price: Some(stop_price.to_string()),
                ..new_order(&stop, hold_ms)
            }),
            target: Some(v1::OcoTarget {
                key: target.key.clone(),
                r#type: v1::OrderType::LimitMaker.into(),
                price: target.price.map(|price| price.to_string()),
                ..v1::OcoTarget::default()
            }),
            list_name: String::new(),
            is_safety: false,
            request_id: self.caller.request_id().into(),
        };
        self.load.record.lock().lists.push([stop.key.clone(), target.key.clone()]);

        let invoked_ns = now_ns();
        let submit = async |channel| OrderServiceClient::new(channel).submit_oco(request.clone()).await;
        let (node, got) = self.caller.call(submit).await;
        if self.random.random_ratio(1, REPEATED_ONE_IN) {
            self.caller.call(submit).await;
        }

        let got_stop = got.clone().map(|response| answered(response.stop, response.existing));
        let got_target = got.map(|response| answered(response.target, response.existing));
        for (wanted, got) in [(stop, got_stop), (target, got_target)] {
            self.remember(&wanted, &got);
            self.note(OrderRequest { node, invoked_ns, wanted, replaces: None, got });
        }
    }

    /// Returns the stop leg of a random list, its stop price, and the target leg.
    fn want_oco(&mut self, token: u64) -> (OrderTerms, Decimal, OrderTerms) {
        let order = self.want(gateway(&self.load.plan), token);
        // A leg is never requested again by itself.
        self.wanted.pop();

        let market =
            MARKETS.iter().find(|market| market.symbol == order.symbol).expect("it was drawn from them");
        let opening_price = Decimal::new(market.opening_price, market.price_places);
        // The stop of a purchase lies above the market, and that of a sale below. The target lies on the
        // other side.
        let towards_loss = if order.is_buy { 1 } else { -1 };
        let price_at = |thousandths: i64| {
            (opening_price * Decimal::new(1_000 + towards_loss * thousandths, 3)).normalize()
        };

        let target = OrderTerms {
            key: self.new_key(),
            order_type: "LIMIT_MAKER".into(),
            time_in_force: String::new(),
            price: Some(price_at(-self.random.random_range(DISTANCES))),
            ..order.clone()
        };

        // Half of the stops sell or buy at any price. The others can rest after their trigger.
        let stop_price = price_at(self.random.random_range(DISTANCES));
        let (order_type, time_in_force, price) = if self.random.random() {
            ("STOP_LOSS", "", None)
        } else {
            ("STOP_LOSS_LIMIT", "GTC", Some(stop_price))
        };
        let stop =
            OrderTerms { order_type: order_type.into(), time_in_force: time_in_force.into(), price, ..order };
        (stop, stop_price, target)
    }
}
