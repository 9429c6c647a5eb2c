//! The ledger of order requests: what the exchange really did with each, whatever answer the caller got.
//!
//! Each request is recorded when it arrives, and its result when it is executed. Tests read the ledger over
//! the control API and compare it with the client's view. Beyond [`HISTORY_ROWS_MAX`] the oldest requests are
//! dropped and counted.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use crate::limits::HISTORY_ROWS_MAX;

/// A request to place or to cancel orders.
#[derive(Clone, Debug, Serialize, PartialEq)]
pub(crate) struct RequestRow {
    /// The number of the request, starting at 1.
    pub(crate) number: u64,
    pub(crate) arrived_ms: i64,
    /// The address of the caller, without a port.
    pub(crate) address: String,
    /// The account of its API key or session; null if the exchange knows neither.
    pub(crate) account: Option<&'static str>,
    /// The endpoint: `POST /api/v3/order`, or a method of the WebSocket API.
    pub(crate) door: String,
    pub(crate) symbol: Option<String>,
    /// `newClientOrderId` of a new order, `origClientOrderId` of a cancel, `listClientOrderId` of a list, or
    /// `clientAlgoId`.
    pub(crate) client_order_id: Option<String>,
    /// The client order ids that a new list has for its legs: above and below, or stop and limit. Also those
    /// of a batch.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) leg_client_order_ids: Vec<String>,
    pub(crate) order_id: Option<String>,
    pub(crate) side: Option<String>,
    pub(crate) order_type: Option<String>,
    pub(crate) quantity: Option<String>,
    pub(crate) price: Option<String>,
    pub(crate) timestamp: Option<String>,
    pub(crate) receive_window: Option<String>,
    /// The name of the fault that affected the request.
    pub(crate) fault: Option<String>,
    /// The time at which the request was executed or refused by the rules; null if a fault prevented both.
    pub(crate) executed_ms: Option<i64>,
    /// The real status, which a fault may have hidden from the caller.
    pub(crate) status: Option<u16>,
    pub(crate) code: Option<i64>,
}

/// Order requests in the order of their arrival.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    requests: VecDeque<RequestRow>,
    numbers: u64,
    /// The number of requests of any kind, by endpoint.
    pub(crate) counts: BTreeMap<String, u64>,
    /// Requests of any kind, and connections to the WebSocket API, from an address during its ban.
    pub(crate) requests_while_banned: u64,
}

impl Ledger {
    /// Records a new request and returns its number.
    pub(crate) fn arrived(&mut self, row: RequestRow) -> u64 {
        self.numbers += 1;
        self.requests.push_back(RequestRow { number: self.numbers, ..row });
        if self.requests.len() > HISTORY_ROWS_MAX {
            self.requests.pop_front();
        }
        self.numbers
    }

    /// Records the result of a request. Does nothing if its row is already dropped.
    pub(crate) fn executed(&mut self, number: u64, at_ms: i64, status: u16, code: Option<i64>) {
        // Numbers start at 1, and the dropped rows had the lowest ones.
        let forgotten = self.forgotten();
        let index = number.checked_sub(forgotten + 1).and_then(|index| usize::try_from(index).ok());
        if let Some(row) = index.and_then(|index| self.requests.get_mut(index)) {
            row.executed_ms = Some(at_ms);
            row.status = Some(status);
            row.code = code;
        }
    }

    pub(crate) fn requests(&self) -> &VecDeque<RequestRow> {
        &self.requests
    }

    /// Returns the number of dropped requests.
    pub(crate) fn forgotten(&self) -> u64 {
        self.numbers - self.requests.len() as u64
    }
}
