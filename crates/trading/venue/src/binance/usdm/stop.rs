//! The JSON of a stop, in an answer or an event, and its conversion to reports for the log.
//!
//! After its trigger, the status of a stop must never close it: `FINISHED` means that the triggered order is
//! filled *or* canceled. A stop that fails at its trigger must never be reported as rejected, which would
//! contradict its acceptance.
//!
//! Binance calls a stop an algo order.

use domain::orders::id::ClientOrderId;
use domain::orders::report::{Fact, Report, Text, VenueStatus};
use domain::{AccountId, Decimal, Symbol, VenueOrderId};
use serde::Deserialize;
use serde_json::Value;

use super::order::{TermsMessage, report};
use crate::binance::message::{InvalidMessage, NO_REASON, parse};
use crate::binance::session::Parameters;
use crate::exchange::{NotSentReason, OrderRef};

pub(super) const STOP: &str = "/fapi/v1/algoOrder";

/// A stop. The short names are those of an event.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct StopMessage {
    #[serde(alias = "s")]
    pub(super) symbol: String,
    #[serde(alias = "aid")]
    algo_id: u64,
    #[serde(alias = "caid")]
    pub(super) client_algo_id: String,
    #[serde(flatten)]
    terms: TermsMessage,
    #[serde(alias = "X")]
    algo_status: String,
    /// The id of the triggered order, as a text. It is empty or missing before the trigger.
    #[serde(default, alias = "ai")]
    actual_order_id: Value,
    #[serde(alias = "ia")]
    is_activated: Option<bool>,
    /// Not in an event.
    #[serde(rename = "createTime")]
    pub(super) created_ms: Option<i64>,
    #[serde(rename = "updateTime")]
    pub(super) updated_ms: Option<i64>,
    /// Only in an event: the reason why the trigger has failed.
    #[serde(rename = "rm")]
    reason: Option<String>,
}

/// The answer to the cancel of a stop.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CanceledStop {
    algo_id: u64,
    client_algo_id: String,
    /// "200" after a success.
    code: Value,
}

impl StopMessage {
    /// Returns the client order id; `None` if no Tenure cluster placed the stop.
    pub(super) fn client_order_id(&self) -> Option<ClientOrderId> {
        ClientOrderId::parse(&self.client_algo_id)
    }

    /// Returns whether the stop has created its order. A rejected stop has failed to.
    pub(super) fn has_triggered(&self) -> bool {
        match self.algo_status.as_str() {
            "TRIGGERED" | "FINISHED" => true,
            "REJECTED" => false,
            _ => self.triggered_order_id().is_some(),
        }
    }

    /// Returns the number of the triggered order; `None` if the message has none.
    pub(super) fn triggered_order_id(&self) -> Option<u64> {
        number(&self.actual_order_id).filter(|id| *id > 0)
    }

    /// Reports the stop under its own id, then its activation if it trails. Its triggered order needs a
    /// report of its own.
    pub(super) fn reports(&self, account: &AccountId) -> Result<Vec<Report>, InvalidMessage> {
        let reason = Text::new(self.reason.as_deref().filter(|text| !text.is_empty()).unwrap_or(NO_REASON));
        let status = |status| Fact::Status { status, cumulative: Decimal::ZERO };

        // The newest terms hold, and those of the triggered order must win: only it has the quantity that
        // closes a position. So a stop at or past its trigger has no time that could be later than that
        // order's.
        let (fact, venue_ms) = match self.algo_status.as_str() {
            _ if self.has_triggered() => (Fact::Triggered, None),
            "TRIGGERING" => (status(VenueStatus::Open), self.created_ms),
            "NEW" => (status(VenueStatus::Open), self.created_ms.or(self.updated_ms)),
            "CANCELED" => (status(VenueStatus::Canceled), self.updated_ms),
            "EXPIRED" => (status(VenueStatus::Expired(reason)), self.updated_ms),
            "REJECTED" => (Fact::TriggerFailed(reason), self.updated_ms),
            _ => return Err(InvalidMessage),
        };

        // Terms without the delta of a trailing stop must never replace those of a query, so they have no
        // time either.
        let venue_ms = venue_ms.filter(|_| !self.terms.lacks_trailing_delta());

        let of_stop =
            report(account, parse(&self.symbol)?, &self.client_algo_id, stop_id(self.algo_id)?, fact);
        let status = Report { venue_ms, terms: Some(self.terms.terms()?), ..of_stop };

        let is_trailing =
            self.algo_status == "NEW" && self.terms.is_trailing() && self.is_activated == Some(true);
        let activation = is_trailing.then(|| Report { fact: Fact::Activated, ..status.clone() });
        Ok([status].into_iter().chain(activation).collect())
    }
}

impl CanceledStop {
    /// Reports the stop as canceled. The answer has neither its symbol nor its terms.
    pub(super) fn report(&self, account: &AccountId, symbol: &Symbol) -> Result<Report, InvalidMessage> {
        if number(&self.code) != Some(200) {
            return Err(InvalidMessage);
        }

        let fact = Fact::Status { status: VenueStatus::Canceled, cumulative: Decimal::ZERO };
        Ok(report(account, symbol.clone(), &self.client_algo_id, stop_id(self.algo_id)?, fact))
    }
}

/// Returns the parameters that name a stop. The client order id goes first: Binance numbers stops by symbol,
/// and does not document that it reads the symbol.
pub(super) fn identify_stop(stop: &OrderRef) -> Result<Parameters, NotSentReason> {
    let id = match (&stop.client_order_id, stop.venue_stop_id.as_ref().and_then(VenueOrderId::as_stop)) {
        (Some(client), _) => ("clientAlgoId", client.to_string()),
        (None, Some(number)) => ("algoId", number.to_owned()),
        (None, None) => return Err(NotSentReason("the stop has no id that the exchange knows".into())),
    };
    Ok(vec![("symbol", stop.symbol.to_string()), id])
}

/// Returns the id of a stop in the log, which differs from that of an order with the same number.
fn stop_id(number: u64) -> Result<VenueOrderId, InvalidMessage> {
    VenueOrderId::of_stop(&number.to_string()).ok_or(InvalidMessage)
}

/// Returns a whole number that Binance writes with or without quotes.
pub(super) fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}
