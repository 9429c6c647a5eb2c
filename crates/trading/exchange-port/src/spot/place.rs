//! New orders and lists, and `order/test`.

use std::collections::HashMap;
use std::sync::Arc;

use serde_json::{Value, json};
use tenure_client::v1::Side;

use super::json::{self, Detail, amount};
use super::routes::COMMISSION;
use super::terms;
use crate::Port;
use crate::cluster::Deadline;
use crate::json::parsed;
use crate::order::decimal;
use crate::params::Params;
use crate::place::Outcome;
use crate::placement::{Kind, Placement};
use crate::refusal::Refusal;
use crate::routes::Reply;
use crate::terms::Terms;

/// Places an order or a list, and answers in the detail that the request asks for.
pub(super) async fn place(port: &Arc<Port>, placement: Placement, params: &Params) -> Result<Reply, Refusal> {
    let default_detail = match placement.kind {
        Kind::List { .. } => Detail::Full,
        _ => Detail::of_type(placement.order.terms.kind),
    };
    let detail = Detail::parse(params, default_detail)?;

    match port.place_guarded(placement).await {
        Outcome::Accepted(group) => Ok(json::placed(&group, detail).into()),
        Outcome::Refused(refusal) | Outcome::Failed(_, refusal) => Err(refusal),
        Outcome::Unknown => Ok(Reply::Nothing),
    }
}

/// Answers `order/test` with the refusal that the order would get now, if there is one.
pub(super) async fn test(port: &Port, params: &Params, deadline: Deadline) -> Result<Reply, Refusal> {
    let placement = terms::placement(params, deadline)?;

    // The answer has no detail, but an invalid value must be refused as in a real order.
    Detail::parse(params, Detail::Ack)?;
    let wants_rates = params.flag("computeCommissionRates")?;
    port.test_order(&placement).await?;

    if wants_rates {
        commission_rates(port, &placement.order.terms, deadline).await
    } else {
        Ok(json!({}).into())
    }
}

/// Returns the commission rates of an order, from those of the account in its symbol.
async fn commission_rates(port: &Port, terms: &Terms, deadline: Deadline) -> Result<Reply, Refusal> {
    let parameters = HashMap::from([("symbol".to_owned(), terms.symbol.clone())]);
    let answer = port.relay(COMMISSION, parameters, deadline).await?;
    let Some(rates) = parsed(&answer) else { return Ok(Reply::Raw(answer)) };

    Ok(Reply::Json(json!({
        "standardCommissionForOrder": rates_of_side(&rates["standardCommission"], terms.side),
        "specialCommissionForOrder": rates_of_side(&rates["specialCommission"], terms.side),
        "taxCommissionForOrder": rates_of_side(&rates["taxCommission"], terms.side),
        "discount": rates["discount"],
    })))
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
