//! `order/test`: the desk's own check of an order. It places nothing, and the log does not record it.
//!
//! The exchange is not asked. So an order that passes can still be refused there, for example for its balance.

use std::collections::HashMap;

use serde_json::{Value, json};
use tenure_client::Client;
use tenure_client::v1::{self, Side};
use tokio::time::sleep;

use crate::cluster::Deadline;
use crate::json::{Detail, amount};
use crate::limits::RECONCILIATION_PAUSE;
use crate::order::decimal;
use crate::params::Params;
use crate::place::is_worth_waiting;
use crate::placement::Placement;
use crate::refusal::Refusal;
use crate::relay::COMMISSION;
use crate::routes::Reply;
use crate::terms::Terms;
use crate::{Port, name, now_ms, wallet};

impl Port {
    /// Answers `order/test` with the refusal that the order would get now, if there is one.
    pub(crate) async fn test_order(&self, params: &Params, deadline: Deadline) -> Result<Reply, Refusal> {
        let placement = Placement::parse(params, deadline)?;
        Detail::parse(params, Detail::Ack)?;
        let wants_rates = params.flag("computeCommissionRates")?;
        self.require_order_options("order/test", deadline).await?;

        // The key is not recorded. Its own id keeps it apart from that of an order which the bot places at the same time.
        let key = name::key(now_ms(), &crate::key::random_order_id());
        let order = self.new_order(&placement, key).await?;
        if let Err(refusal) = self.check(&order, deadline).await {
            self.converted_if_passing(order, &placement, refusal).await?;
        }

        if wants_rates {
            self.commission_rates(&placement.order.terms, deadline).await
        } else {
            Ok(json!({}).into())
        }
    }

    /// Runs the cluster's pre-trade check on an order. Waits for reconciliation, as a placement does.
    pub(crate) async fn check(&self, order: &v1::NewOrder, deadline: Deadline) -> Result<(), Refusal> {
        let request = &v1::CheckOrderRequest { order: Some(order.clone()) };
        let check = |node| async move { Client::orders(node).check(request.clone()).await };

        loop {
            match self.client.call_until(deadline.retry_deadline, deadline.limit, check).await {
                Ok(_) => return Ok(()),
                Err(error) if is_worth_waiting(&error.denials(), deadline) => {
                    sleep(RECONCILIATION_PAUSE).await
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Returns the commission rates of an order, from those of the account in its symbol.
    async fn commission_rates(&self, terms: &Terms, deadline: Deadline) -> Result<Reply, Refusal> {
        let parameters = HashMap::from([("symbol".to_owned(), terms.symbol.clone())]);
        let answer = self.relay(COMMISSION, parameters, deadline).await?;
        let Some(rates) = wallet::parsed(&answer) else { return Ok(Reply::Raw(answer)) };

        Ok(Reply::Json(json!({
            "standardCommissionForOrder": rates_of_side(&rates["standardCommission"], terms.side),
            "specialCommissionForOrder": rates_of_side(&rates["specialCommission"], terms.side),
            "taxCommissionForOrder": rates_of_side(&rates["taxCommission"], terms.side),
            "discount": rates["discount"],
        })))
    }
}

/// Adds the rate of a buyer or a seller to those of maker and taker (Binance's "Commission Rates" FAQ).
fn rates_of_side(rates: &Value, side: Side) -> Value {
    let rate = |role: &str| decimal(rates[role].as_str().unwrap_or_default());
    let of_side = rate(if side == Side::Buy { "buyer" } else { "seller" });
    json!({
        "maker": amount(rate("maker").saturating_add(of_side)),
        "taker": amount(rate("taker").saturating_add(of_side)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_include_that_of_the_side() {
        let rates = json!({"maker": "0.001", "taker": "0.002", "buyer": "0.0003", "seller": "0.0004"});
        assert_eq!(rates_of_side(&rates, Side::Buy), json!({"maker": "0.00130000", "taker": "0.00230000"}));
        assert_eq!(rates_of_side(&rates, Side::Sell), json!({"maker": "0.00140000", "taker": "0.00240000"}));
    }
}
