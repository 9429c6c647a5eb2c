//! The JSON of order lists, such as an OCO.
//!
//! Each leg of a list is an order with reports of its own. The status of a list must never close a leg: it
//! does not show which one was filled.

use domain::orders::report::Report;
use serde::Deserialize;

use super::message::OrderMessage;
use crate::binance::message::{InvalidMessage, parse};
use crate::exchange::Event;

/// The answer to a new list, or to the cancel of one of its legs.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListMessage {
    order_reports: Vec<OrderMessage>,
}

/// The event of a list, with the field names that Binance documents.
#[derive(Deserialize)]
pub(super) struct ListStatus {
    #[serde(rename = "s")]
    symbol: String,
    #[serde(rename = "L")]
    status: String,
    #[serde(rename = "O")]
    legs: Vec<Leg>,
}

#[derive(Deserialize)]
struct Leg {
    #[serde(rename = "i")]
    order_id: u64,
}

/// Returns the reports for the log from the answer to a new order or a cancel. The answer has one order, or
/// all legs of a list, and `reports` converts each of them.
pub(super) fn reports_in(
    body: &[u8],
    reports: impl Fn(&OrderMessage) -> Result<Vec<Report>, InvalidMessage>,
) -> Result<Vec<Report>, InvalidMessage> {
    let by_order: Result<Vec<_>, _> = orders_in(body)?.iter().map(reports).collect();
    Ok(by_order?.into_iter().flatten().collect())
}

/// Parses one order, or the legs of a list.
fn orders_in(body: &[u8]) -> Result<Vec<OrderMessage>, InvalidMessage> {
    if let Ok(order) = serde_json::from_slice(body) {
        return Ok(vec![order]);
    }

    match serde_json::from_slice(body) {
        Ok(ListMessage { order_reports }) if !order_reports.is_empty() => Ok(order_reports),
        _ => Err(InvalidMessage),
    }
}

impl ListStatus {
    /// Converts the event; `None` unless the list is done.
    pub(super) fn closed(&self) -> Result<Option<Event>, InvalidMessage> {
        if self.status != "ALL_DONE" {
            return Ok(None);
        }

        let legs = self.legs.iter().map(|leg| parse(&leg.order_id.to_string())).collect::<Result<_, _>>()?;
        Ok(Some(Event::ListClosed { symbol: parse(&self.symbol)?, legs }))
    }
}
