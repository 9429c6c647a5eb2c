//! Judge of the bots' trades: compares the orders in the log, the ledger of the simulated exchange, and the
//! holders of the lease. None of the three is enough alone.
//!
//! [`judge`] fails at the first order that was authorised without the lease, sent twice or changed, executed
//! after its window, or recorded with a wrong outcome.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use wire::v1::{self, OrderStatus};

use crate::audit::{self, Logged};
use crate::exchange::ledger::{Ledger, Request};

/// Number of low bits of a token that hold the serial of its grant.
const SERIAL_BITS: u32 = 44;

/// Holders of the lease over time, in serials of the log.
#[derive(Clone, Debug, Default)]
pub struct Reigns {
    /// Tokens by the serials of their grants.
    granted: BTreeMap<u64, u64>,
    /// Lowest reported serial at which the lease was free again, by the token that had ended.
    free: BTreeMap<u64, u64>,
}

/// Figures of a run without a wrong trade.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    pub authorized: usize,
    /// Orders that the exchange has.
    pub placed: usize,
    /// Orders that were sent too late, and therefore rejected by the exchange.
    pub sent_late: usize,
    /// Orders that arrived in time and were rejected as late all the same, because a fault delayed them.
    pub held_up: usize,
    /// Orders without an outcome in the log.
    pub unknown: usize,
    /// Number of holders that traded.
    pub traders: usize,
}

impl Reigns {
    /// Records a change of the lease that happened at `serial` or earlier. `token` is the new token, or
    /// `None` for a free lease. `before` is the last token from the same watch.
    pub fn heard(&mut self, before: Option<u64>, serial: u64, token: Option<u64>) {
        match (before, token) {
            (_, Some(token)) => drop(self.granted.insert(serial_of(token), token)),
            (Some(before), None) => {
                // Several watches report the same end. The lowest serial is the tightest bound.
                let free = self.free.entry(before).or_insert(serial);
                *free = serial.min(*free);
            }
            (None, None) => {}
        }
    }

    /// Checks that the lease was held under `token` at `serial`.
    fn check(&self, token: u64, serial: u64) -> Result<()> {
        let (_, current) =
            self.granted.range(..serial).next_back().context("the lease had not been granted yet")?;
        ensure!(*current == token, "the lease was held under token {current}, not {token}");

        // The latest grant is not enough: the lease may have ended since.
        let free = self.free.get(&token).copied().unwrap_or(u64::MAX);
        ensure!(serial <= free, "the lease was free, since serial {free} or earlier");
        Ok(())
    }
}

/// Returns the serial of the command that granted a token. The bits above it hold the cluster's epoch.
fn serial_of(token: u64) -> u64 {
    token & ((1 << SERIAL_BITS) - 1)
}

/// Checks that every order at the exchange was authorised for the holder of the lease, sent once and
/// unchanged, and executed within its window, and that the log has the right outcome.
pub fn judge(orders: &[v1::Order], ledger: &Ledger, reigns: &Reigns) -> Result<Verdict> {
    ensure!(
        ledger.requests_forgotten == 0,
        "incomplete ledger: the exchange has dropped {} requests",
        ledger.requests_forgotten
    );

    // The bots place every order through the endpoint that the checks below cover.
    let sent: BTreeSet<&String> =
        ledger.new_orders().filter_map(|request| request.client_order_id.as_ref()).collect();
    for placed in &ledger.orders {
        ensure!(
            sent.contains(&placed.client_order_id),
            "an order at the exchange was never sent: {placed:?}"
        );
    }

    let pairs = audit::compare(orders.iter().map(Logged::from).collect(), ledger)?;
    for (logged, placed) in &pairs {
        // The bots send market orders, and report the answers themselves.
        let outcome = if placed.is_some() { "FILLED" } else { "REJECTED" };
        ensure!(logged.is_unknown() || logged.status() == outcome, "{logged:?} is not {outcome}");
    }

    let mut authorized = BTreeMap::new();
    for order in orders.iter().filter(|order| order.status() != OrderStatus::Denied) {
        check_authority(order, reigns).with_context(|| format!("wrongly authorised: {order:?}"))?;
        authorized.insert(Some(order.client_order_id.as_str()), order);
    }

    for request in ledger.new_orders() {
        // `compare` has found the authorisation of every request.
        let order = authorized[&request.client_order_id.as_deref()];
        check_unchanged(request, order).with_context(|| format!("{request:?} for {order:?}"))?;
    }
    ledger.check_windows()?;

    let late: Vec<&Request> = ledger.new_orders().filter(|request| request.is_refused_as_late()).collect();
    let sent_late = late.iter().filter(|request| request.arrived_late()).count();
    let tokens: BTreeSet<u64> = authorized.values().map(|order| order.token).collect();
    Ok(Verdict {
        authorized: pairs.len(),
        placed: ledger.orders.len(),
        sent_late,
        held_up: late.len() - sent_late,
        unknown: pairs.iter().filter(|(logged, _)| logged.is_unknown()).count(),
        traders: tokens.len(),
    })
}

/// Fails unless the order's token was that of the lease's holder when the order was authorised.
fn check_authority(order: &v1::Order, reigns: &Reigns) -> Result<()> {
    let serial = order.authorized_serial.context("the order has no serial of an authorisation")?;
    reigns.check(order.token, serial).with_context(|| format!("at serial {serial}"))
}

/// Fails unless the exchange has received the symbol, side, quantity, timestamp and window that the log has
/// authorised.
fn check_unchanged(request: &Request, order: &v1::Order) -> Result<()> {
    let Request { symbol, side, quantity, timestamp, receive_window, .. } = request;
    let sent = [symbol, side, quantity, timestamp, receive_window].map(Option::as_deref);

    let authorized_side = order.side().as_str_name().trim_start_matches("SIDE_");
    let time = order.timestamp_ms.context("the order has no timestamp")?.to_string();
    let window = order.window_ms.context("the order has no window")?.to_string();
    let authorized = [&order.symbol, authorized_side, &order.quantity, &time, &window].map(Some);
    ensure!(sent == authorized, "sent {sent:?}, but authorised {authorized:?}");
    Ok(())
}
