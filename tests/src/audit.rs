//! Compares the cluster's log with the exchange's ledger, for all accounts and for foreign orders too.
//!
//! A foreign order here is an external one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use wire::v1;

use crate::exchange::ledger::{Ledger, Placed};
use crate::wall_time::{submitted_ms, wall_ms};

/// The orders on which log and ledger agree, as each of them has it.
pub struct Audit {
    agreed: Vec<(Logged, Placed)>,
    /// The greatest position, long or short, that the ledger's trades have made in a symbol. It assumes one
    /// account.
    pub greatest_position: f64,
    /// Number of orders that were authorised, and that the exchange has not accepted.
    pub unplaced: usize,
}

/// An order in the log, from gRPC or from the JSON of `tenure order list`.
#[derive(Clone, Debug, Deserialize)]
pub struct Logged {
    key: Option<String>,
    account: Option<String>,
    symbol: Option<String>,
    client_order_id: Option<String>,
    venue_order_id: Option<String>,
    status: String,
    flags: Vec<String>,
    filled_quantity: String,
    fills: Vec<Fill>,
}

#[derive(Clone, Debug, Deserialize)]
struct Fill {
    trade_id: String,
}

impl Audit {
    /// Fails unless [`compare`] passes, every order has a known outcome, and the log has the exchange's ids
    /// and trades. `log` has the newest order first.
    pub fn pass(log: Vec<Logged>, ledger: &Ledger) -> Result<Self> {
        // The exchange's id of an order is unique only within its symbol.
        let mut trade_ids_by_order: BTreeMap<(&str, u64), BTreeSet<String>> = BTreeMap::new();
        for trade in &ledger.trades {
            trade_ids_by_order
                .entry((&trade.symbol, trade.order_id))
                .or_default()
                .insert(trade.id.to_string());
        }

        let mut agreed = Vec::new();
        let mut unplaced = 0;
        for (logged, placed) in compare(log, ledger)? {
            ensure!(!logged.is_unknown(), "the outcome is unknown: {logged:?}");
            let Some(placed) = placed else {
                unplaced += 1;
                continue;
            };

            let trades =
                trade_ids_by_order.remove(&(placed.symbol.as_str(), placed.order_id)).unwrap_or_default();
            check_details(&logged, placed, &trades)
                .with_context(|| format!("{placed:?} with trades {trades:?} is logged as {logged:?}"))?;
            agreed.push((logged, placed.clone()));
        }
        Ok(Self { agreed, greatest_position: ledger.greatest_position()?, unplaced })
    }

    /// Returns the number of orders that the exchange has.
    pub fn placed(&self) -> usize {
        self.agreed.len()
    }

    /// Returns the number of fills of all orders.
    pub fn fills(&self) -> usize {
        self.agreed.iter().map(|(logged, _)| logged.fills.len()).sum()
    }

    /// Returns an order at the exchange that the cluster has not sent.
    pub fn first_external(&self) -> Option<&Logged> {
        self.agreed.iter().map(|(logged, _)| logged).find(|logged| logged.has_flag("external"))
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
        let times =
            symbols.into_iter().map(|symbol| self.next_accepted_of(since, |placed| placed.symbol == *symbol));
        times.collect::<Result<Vec<_>>>()?.into_iter().max().context("no order was accepted")
    }

    /// Does the same among the orders that `is_wanted` selects.
    fn next_accepted_of(&self, since: SystemTime, is_wanted: impl Fn(&Placed) -> bool) -> Result<Duration> {
        let since_ms = wall_ms(since);

        // A key begins with the time of the order's submission. An order with another key, or with none, is
        // left out.
        let is_submitted_later =
            |logged: &Logged| logged.key.as_deref().and_then(submitted_ms) > Some(since_ms);
        let wanted =
            self.agreed.iter().filter(|(logged, placed)| is_submitted_later(logged) && is_wanted(placed));
        let times_ms = wanted.map(|(_, placed)| placed.time);

        let first_ms = times_ms.min().context("no further order was accepted")?;
        Ok(Duration::from_millis(first_ms.saturating_sub(since_ms)))
    }
}

/// Pairs each authorised order of the log with its order at the exchange.
///
/// Fails if an order was sent twice or without authorisation, if the log lacks an order of the exchange, or
/// if an outcome differs. The log may still show an outcome as unknown.
pub fn compare(mut log: Vec<Logged>, ledger: &Ledger) -> Result<Vec<(Logged, Option<&Placed>)>> {
    // A denied order must not reach the exchange. Without it here, its request fails as never authorised.
    log.retain(|logged| logged.status != "DENIED");
    check_sent_once(&log, ledger)?;

    // The cluster names its own orders. It knows the others by the exchange's id, which is unique within a
    // symbol.
    let mut by_client_order_id = BTreeMap::new();
    let mut by_exchange_id = BTreeMap::new();
    for (index, placed) in ledger.orders.iter().enumerate() {
        by_client_order_id.insert(Some(placed.client_order_id.as_str()), index);
        by_exchange_id.insert((Some(placed.symbol.clone()), Some(placed.order_id.to_string())), index);
    }

    // A match takes the order out of this list, so two orders of the log cannot share one of the exchange.
    let mut unmatched: Vec<Option<&Placed>> = ledger.orders.iter().map(Some).collect();
    let mut pairs = Vec::new();
    for logged in log {
        let index = if logged.has_flag("external") {
            by_exchange_id.get(&(logged.symbol.clone(), logged.venue_order_id.clone())).copied()
        } else {
            by_client_order_id.get(&logged.client_order_id.as_deref()).copied()
        };
        let placed = index.and_then(|index| unmatched[index].take());
        check_outcome(&logged, placed).with_context(|| format!("{logged:?}, at the exchange {placed:?}"))?;
        pairs.push((logged, placed));
    }

    let missing: Vec<&Placed> = unmatched.into_iter().flatten().collect();
    ensure!(missing.is_empty(), "the log lacks {} orders: {:?}", missing.len(), missing.first());
    Ok(pairs)
}

/// Fails if the exchange has received two requests with one client order id, or one with an id that the log
/// lacks.
fn check_sent_once(log: &[Logged], ledger: &Ledger) -> Result<()> {
    let authorized: BTreeSet<&str> =
        log.iter().filter_map(|logged| logged.client_order_id.as_deref()).collect();
    let mut sent = BTreeSet::new();
    for request in ledger.new_orders() {
        let name = request.client_order_id.as_deref().context("a new order without a client order id")?;
        ensure!(sent.insert(name), "sent twice: {request:?}");
        ensure!(authorized.contains(name), "never authorised: {request:?}");
    }
    Ok(())
}

/// Fails if the log has a status or a filled quantity that the exchange contradicts. `placed` is `None` if
/// the exchange does not have the order.
fn check_outcome(logged: &Logged, placed: Option<&Placed>) -> Result<()> {
    if logged.has_flag("quarantined") || logged.has_flag("overfilled") {
        bail!("the order is quarantined or overfilled");
    }
    if logged.is_unknown() {
        return Ok(());
    }

    let Some(placed) = placed else {
        let is_unplaced = matches!(logged.status.as_str(), "REJECTED" | "NEVER_PLACED");
        ensure!(is_unplaced, "the exchange does not have the order");
        return Ok(());
    };

    // The two name all other statuses alike.
    let status = if placed.status == "NEW" { "OPEN" } else { &placed.status };
    ensure!(logged.status == status, "the statuses differ");
    ensure!(
        without_trailing_zeros(&logged.filled_quantity) == without_trailing_zeros(&placed.executed_qty),
        "the filled quantities differ"
    );
    Ok(())
}

/// Fails unless the log has the order's account, symbol, id and `trades` (their ids) as the exchange has
/// them.
fn check_details(logged: &Logged, placed: &Placed, trades: &BTreeSet<String>) -> Result<()> {
    ensure!(logged.account.as_ref() == Some(&placed.account), "the accounts differ");
    ensure!(logged.symbol.as_ref() == Some(&placed.symbol), "the symbols differ");
    ensure!(logged.venue_order_id == Some(placed.order_id.to_string()), "the exchange's ids differ");
    ensure!(logged.flags.iter().all(|flag| flag == "external"), "the order has a flag");

    let fills: BTreeSet<String> = logged.fills.iter().map(|fill| fill.trade_id.clone()).collect();
    ensure!(fills == *trades, "the fills differ");
    Ok(())
}

/// Removes trailing zeros, so that equal decimals have equal texts.
fn without_trailing_zeros(decimal: &str) -> &str {
    if decimal.contains('.') { decimal.trim_end_matches('0').trim_end_matches('.') } else { decimal }
}

impl Logged {
    /// Whether the log has no outcome of the order yet.
    pub fn is_unknown(&self) -> bool {
        matches!(self.status.as_str(), "SUBMITTING" | "SUBMIT_UNKNOWN")
    }

    pub fn status(&self) -> &str {
        &self.status
    }

    fn has_flag(&self, name: &str) -> bool {
        self.flags.iter().any(|flag| flag == name)
    }
}

impl From<&v1::Order> for Logged {
    fn from(order: &v1::Order) -> Self {
        Self {
            key: Some(order.key.clone()),
            account: Some(order.account.clone()),
            symbol: Some(order.symbol.clone()),
            client_order_id: Some(order.client_order_id.clone()),
            venue_order_id: order.venue_order_id.clone(),
            status: order.status().as_str_name().trim_start_matches("ORDER_STATUS_").to_owned(),
            flags: order.flags.clone(),
            filled_quantity: order.filled_quantity.clone(),
            fills: order.fills.iter().map(|fill| Fill { trade_id: fill.trade_id.clone() }).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use wire::v1::OrderStatus;

    use super::*;

    /// Builds a log and a ledger that agree on a filled order `a` and a rejected order `b`, applies `change`
    /// to them, and returns whether the audit passes.
    fn audit_passes_after(change: fn(&mut Vec<v1::Order>, &mut Value)) -> bool {
        let filled = v1::Order {
            client_order_id: "a".into(),
            venue_order_id: Some("1".into()),
            status: OrderStatus::Filled.into(),
            filled_quantity: "2".into(),
            fills: vec![v1::Fill { trade_id: "7".into(), ..v1::Fill::default() }],
            ..v1::Order::default()
        };
        let rejected = v1::Order {
            client_order_id: "b".into(),
            status: OrderStatus::Rejected.into(),
            ..v1::Order::default()
        };
        let mut log = vec![filled, rejected];

        let request = |id| json!({"arrived_ms": 0, "door": "POST /api/v3/order", "client_order_id": id});
        let mut ledger = json!({
            "requests": [request("a"), request("b")],
            "requests_forgotten": 0,
            "orders": [{
                "account": "", "symbol": "", "orderId": 1, "clientOrderId": "a", "status": "FILLED",
                "executedQty": "2.00", "time": 0,
            }],
            "trades": [{
                "account": "", "symbol": "", "orderId": 1, "id": 7, "isBuyer": true, "qty": "2", "commission": "0",
            }],
        });

        change(&mut log, &mut ledger);
        let ledger = serde_json::from_value(ledger).expect("it is a ledger");
        Audit::pass(log.iter().map(Logged::from).collect(), &ledger).is_ok()
    }

    #[test]
    fn equal_log_and_ledger_pass() {
        assert!(audit_passes_after(|_, _| ()));
    }

    #[test]
    fn any_difference_fails_the_audit() {
        // The log lacks an order of the exchange, or has it twice.
        assert!(!audit_passes_after(|log, _| log.clear()));
        assert!(!audit_passes_after(|log, _| log.push(log[0].clone())));

        // The log differs in a detail of the filled order.
        assert!(!audit_passes_after(|log, _| log[0].fills.clear()));
        assert!(!audit_passes_after(|log, _| log[0].filled_quantity = "4".into()));
        assert!(!audit_passes_after(|log, _| log[0].venue_order_id = None));
        assert!(!audit_passes_after(|log, _| log[0].set_status(OrderStatus::Open)));

        // The rejected order has no outcome, or was sent although it was denied.
        assert!(!audit_passes_after(|log, _| log[1].set_status(OrderStatus::SubmitUnknown)));
        assert!(!audit_passes_after(|log, _| log[1].set_status(OrderStatus::Denied)));

        // The filled order was sent twice.
        assert!(!audit_passes_after(|_, ledger| ledger["requests"][1]["client_order_id"] = json!("a")));
    }

    #[test]
    fn external_order_matches_by_exchange_id() {
        assert!(audit_passes_after(|log, ledger| {
            log[0].flags.push("external".into());
            ledger["orders"][0]["clientOrderId"] = json!("by hand");
        }));
    }
}
