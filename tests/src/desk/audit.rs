//! Compares the cluster's log with the exchange's ledger, for all accounts and for foreign orders too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use wire::v1::{self, OrderStatus};

use super::orders::{submitted_ms, wall_ms};

/// The orders on which log and ledger agree, as each of them has it.
pub struct Audit {
    agreed: Vec<(v1::Order, Placed)>,
    /// The greatest position, long or short, that the ledger's trades have made in a symbol. It assumes one account.
    pub greatest_position: f64,
    /// Number of orders that were authorised, and that the exchange has not accepted.
    pub unplaced: usize,
}

/// The needed fields of the exchange's `GET /ledger`.
#[derive(Deserialize)]
pub struct Ledger {
    requests: Vec<Request>,
    orders: Vec<Placed>,
    trades: Vec<Trade>,
}

#[derive(Deserialize)]
struct Request {
    door: String,
    client_order_id: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Placed {
    pub account: String,
    pub symbol: String,
    pub order_id: u64,
    status: String,
    executed_qty: String,
    time: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Trade {
    symbol: String,
    order_id: u64,
    id: u64,
    is_buyer: bool,
    qty: String,
    commission: String,
}

impl Audit {
    /// Fails if an order was sent twice, or if log and ledger differ in an order, its status or its fills.
    pub fn pass(log: Vec<v1::Order>, ledger: Ledger) -> Result<Self> {
        let mut sent = BTreeSet::new();
        for request in ledger.requests.iter().filter(|request| request.door == "POST /api/v3/order") {
            ensure!(sent.insert(&request.client_order_id), "{:?} was sent twice", request.client_order_id);
        }

        let greatest_position = greatest_position(&ledger.trades)?;
        let mut trades: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
        for Trade { symbol, order_id, id, .. } in ledger.trades {
            trades.entry((symbol, Some(order_id.to_string()))).or_default().insert(id.to_string());
        }
        let by_id = |order: Placed| ((order.symbol.clone(), Some(order.order_id.to_string())), order);
        let mut unmatched: BTreeMap<_, _> = ledger.orders.into_iter().map(by_id).collect();
        let authorized = log.into_iter().filter(|order| order.status() != OrderStatus::Denied);
        let (unplaced, placed): (Vec<_>, Vec<_>) = authorized
            .partition(|order| matches!(order.status(), OrderStatus::Rejected | OrderStatus::NeverPlaced));

        let mut agreed = Vec::new();
        for logged in placed {
            let id = (logged.symbol.clone(), logged.venue_order_id.clone());
            let placed = unmatched.remove(&id).with_context(|| format!("the ledger lacks {logged:?}"))?;
            let trades = trades.remove(&id).unwrap_or_default();
            ensure!(
                agree(&logged, &placed, &trades),
                "{placed:?} with trades {trades:?} is logged as {logged:?}"
            );
            agreed.push((logged, placed));
        }
        ensure!(
            unmatched.is_empty(),
            "the log lacks {} orders: {:?}",
            unmatched.len(),
            unmatched.values().next()
        );
        Ok(Self { agreed, greatest_position, unplaced: unplaced.len() })
    }

    /// Returns the orders that rest at the exchange, oldest first.
    pub fn resting(&self) -> impl Iterator<Item = &Placed> {
        self.agreed.iter().rev().map(|(_, placed)| placed).filter(|placed| placed.status == "NEW")
    }

    /// Returns the time from `since` until the exchange accepted an order that was submitted after it.
    pub fn next_accepted(&self, since: SystemTime) -> Result<Duration> {
        self.next_accepted_of(since, |_| true)
    }

    /// Does the same for each symbol, and returns the longest of these times.
    pub fn next_accepted_in_slowest_symbol(&self, since: SystemTime) -> Result<Duration> {
        let symbols: BTreeSet<&String> = self.agreed.iter().map(|(_, placed)| &placed.symbol).collect();
        let times = symbols.into_iter().map(|symbol| self.next_accepted_of(since, |it| it.symbol == *symbol));
        times.collect::<Result<Vec<_>>>()?.into_iter().max().context("no order was accepted")
    }

    fn next_accepted_of(&self, since: SystemTime, is_wanted: impl Fn(&Placed) -> bool) -> Result<Duration> {
        let since_ms = wall_ms(since);
        let later = self.agreed.iter().filter(|(logged, _)| submitted_ms(&logged.key) > Some(since_ms));
        let times_ms = later.filter(|(_, placed)| is_wanted(placed)).map(|(_, placed)| placed.time);

        let first_ms = times_ms.min().context("no further order was accepted")?;
        Ok(Duration::from_millis(first_ms.saturating_sub(since_ms)))
    }
}

fn greatest_position(trades: &[Trade]) -> Result<f64> {
    let (mut positions, mut greatest) = (BTreeMap::<&str, f64>::new(), 0.0_f64);
    for Trade { symbol, is_buyer, qty, commission, .. } in trades {
        let position = positions.entry(symbol).or_default();
        // A buyer pays the fee in the asset that it gets.
        *position +=
            if *is_buyer { qty.parse::<f64>()? - commission.parse::<f64>()? } else { -qty.parse::<f64>()? };
        greatest = greatest.max(position.abs());
    }
    Ok(greatest)
}

fn agree(logged: &v1::Order, placed: &Placed, trades: &BTreeSet<String>) -> bool {
    let status = if placed.status == "NEW" { "OPEN" } else { &placed.status };
    logged.account == placed.account
        && logged.status().as_str_name().strip_prefix("ORDER_STATUS_") == Some(status)
        && logged.flags.iter().all(|flag| flag == "external")
        && logged.filled_quantity.parse::<f64>() == placed.executed_qty.parse()
        && logged.fills.iter().map(|fill| fill.trade_id.clone()).collect::<BTreeSet<_>>() == *trades
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn passes(change: fn(&mut Vec<v1::Order>, &mut Value)) -> bool {
        let mut log = vec![v1::Order {
            venue_order_id: Some("1".into()),
            status: OrderStatus::Filled.into(),
            filled_quantity: "2".into(),
            fills: vec![v1::Fill { trade_id: "7".into(), ..v1::Fill::default() }],
            ..v1::Order::default()
        }];
        let request = |id| json!({"door": "POST /api/v3/order", "client_order_id": id});
        let mut ledger = json!({
            "requests": [request("a"), request("b")],
            "orders": [{"account": "", "symbol": "", "orderId": 1, "status": "FILLED", "executedQty": "2.00", "time": 0}],
            "trades": [{"symbol": "", "orderId": 1, "id": 7, "isBuyer": true, "qty": "2", "commission": "0"}],
        });
        change(&mut log, &mut ledger);
        Audit::pass(log, serde_json::from_value(ledger).expect("it is a ledger")).is_ok()
    }

    #[test]
    fn any_difference_fails_the_audit() {
        assert!(passes(|_, _| ()));
        assert!(!passes(|log, _| log.clear()));
        assert!(!passes(|log, _| log.push(log[0].clone())));
        assert!(!passes(|log, _| log[0].fills.clear()));
        assert!(!passes(|log, _| log[0].filled_quantity = "4".into()));
        assert!(!passes(|log, _| log[0].set_status(OrderStatus::Open)));
        assert!(!passes(|_, ledger| ledger["requests"][1]["client_order_id"] = json!("a")));
    }
}
