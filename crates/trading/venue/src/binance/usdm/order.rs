//! The JSON of an ordinary order, in an answer or an event, and its conversion to reports for the log.
//!
//! The client order id of a forced order shows the cause, and is not unique.

use domain::orders::PositionSide;
use domain::orders::amendment::AmendOutcome;
use domain::orders::external::ForcedCause;
use domain::orders::id::ClientOrderId;
use domain::orders::intent::{OrderType, TimeInForce};
use domain::orders::report::{
    Conditions, Fact, OrderName, Rejection, Report, ReportSource, Terms, Text, VenueStatus,
};
use domain::{AccountId, Decimal, Symbol, VenueOrderId};
use serde::Deserialize;
use serde_json::Value;

use super::placement::{POST_ONLY, TRAILING_STOP, UNTIL_DATE, WITH_POSITION, trailing_type, type_name};
use super::stop::number;
use crate::binance::message::{InvalidMessage, NO_REASON, parse, positive, side};
use crate::binance::number::Number;
use crate::exchange::AmendRequest;

pub(super) const ORDER: &str = "/fapi/v1/order";

/// The beginnings of the client order ids of forced orders.
const FORCED: [(&str, ForcedCause); 3] = [
    ("autoclose-", ForcedCause::Liquidation),
    ("adl_autoclose", ForcedCause::Adl),
    ("settlement_autoclose-", ForcedCause::Settlement),
];

/// The execution type of a liquidation.
pub(super) const CALCULATED: &str = "CALCULATED";

/// An order. The short names are those of an event, so that answers and events give the same reports.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct OrderMessage {
    #[serde(alias = "s")]
    symbol: String,
    #[serde(alias = "i")]
    pub(super) order_id: u64,
    #[serde(alias = "c")]
    pub(super) client_order_id: String,
    #[serde(flatten)]
    terms: TermsMessage,
    #[serde(alias = "z")]
    executed_qty: Number,
    #[serde(alias = "X")]
    status: String,
    /// Only in the answer to a query.
    #[serde(rename = "time")]
    pub(super) created_ms: Option<i64>,
    #[serde(alias = "T")]
    update_time: Option<i64>,
    /// Only in an event: its kind, as opposed to the current status of the order.
    #[serde(rename = "x")]
    pub(super) execution: Option<String>,
    /// Only in an event: the number of the reason why the order has expired.
    #[serde(default, rename = "er")]
    expiry_reason: Value,
}

/// The terms of an order or a stop.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TermsMessage {
    #[serde(alias = "S")]
    side: String,
    #[serde(alias = "ps")]
    position_side: String,
    #[serde(rename = "type", alias = "orderType", alias = "o")]
    order_type: String,
    #[serde(alias = "f")]
    time_in_force: Option<String>,
    /// 0 in a market order.
    #[serde(alias = "p")]
    price: Option<Number>,
    /// 0 in a stop that closes the position.
    #[serde(alias = "origQty", alias = "q")]
    quantity: Option<Number>,
    /// Only in a stop. The order that it triggers has `stop_price` instead, which is 0 in any other order.
    #[serde(alias = "tp")]
    trigger_price: Option<Number>,
    #[serde(alias = "sp")]
    stop_price: Option<Number>,
    #[serde(alias = "R")]
    reduce_only: Option<bool>,
    #[serde(alias = "cp")]
    close_position: Option<bool>,
    #[serde(alias = "pP")]
    price_protect: Option<bool>,
    /// 0 unless the time in force is [`UNTIL_DATE`].
    #[serde(default, alias = "gtd")]
    good_till_date: Value,
    /// Only in a trailing stop, and not in its events: the delta in percent, and the activation price.
    callback_rate: Option<Number>,
    activate_price: Option<Number>,
}

impl OrderMessage {
    /// Returns the client order id; `None` if no Tenure cluster placed the order.
    pub(super) fn client_order_id(&self) -> Option<ClientOrderId> {
        ClientOrderId::parse(&self.client_order_id)
    }

    /// Returns the quantity that is filled so far.
    pub(super) fn executed(&self) -> Result<Decimal, InvalidMessage> {
        parse(&self.executed_qty)
    }

    /// Reports the status of the order, then the cause if it is forced.
    pub(super) fn reports(&self, account: &AccountId) -> Result<Vec<Report>, InvalidMessage> {
        let fact = Fact::Status { status: self.status()?, cumulative: self.executed()? };
        let id = parse(&self.order_id.to_string())?;

        // The client id of a forced order names its cause, and no order.
        let client_id = if self.forced().is_some() { "" } else { self.client_order_id.as_str() };
        let status = Report {
            venue_ms: self.update_time,
            terms: Some(self.terms.terms()?),
            ..report(account, parse(&self.symbol)?, client_id, id, fact)
        };

        let forced = self.forced().map(|cause| Report { fact: Fact::Forced(cause), ..status.clone() });
        Ok([status].into_iter().chain(forced).collect())
    }

    /// Reports the outcome of the amendment that this is the answer to, then the status of the order.
    pub(super) fn amendment_reports(
        &self,
        account: &AccountId,
        amendment: &AmendRequest,
    ) -> Result<Vec<Report>, InvalidMessage> {
        // Binance cancels the order instead if the new quantity is filled already, or if a post-only order
        // would cross. It can also cut a reducing order to the position, so other terms than those asked for
        // are no failure.
        let outcome = match self.status()? {
            VenueStatus::Open | VenueStatus::Filled => AmendOutcome::Applied,
            _ => AmendOutcome::NotApplied(Text::new("the exchange has closed the order instead")),
        };

        let mut reports = self.reports(account)?;
        let fact = Fact::Amend { amendment: amendment.serial, outcome };
        reports.insert(0, Report { fact, ..reports[0].clone() });
        Ok(reports)
    }

    /// Returns why the exchange has placed this order itself; `None` for an order of the account's owner.
    fn forced(&self) -> Option<ForcedCause> {
        let by_name = FORCED.iter().find(|(prefix, _)| self.client_order_id.starts_with(prefix));
        let by_execution =
            (self.execution.as_deref() == Some(CALCULATED)).then_some(ForcedCause::Liquidation);
        by_name.map(|(_, cause)| *cause).or(by_execution)
    }

    /// Returns a name for the number with which an event explains an expired order.
    fn expiry_reason(&self) -> &'static str {
        match number(&self.expiry_reason) {
            Some(1 | 3) => "SELF_TRADE_PREVENTION",
            Some(2) => "UNFILLED_IMMEDIATE_ORDER",
            Some(4) => "REDUCING_ORDER_DISPLACED",
            Some(5) => "LIQUIDATION",
            Some(6) => "POSITION_CLOSED",
            Some(7) => "SYMBOL_DELISTED",
            Some(8) => "STOP_TRIGGERED",
            Some(9) => "INSUFFICIENT_LIQUIDITY",
            _ => NO_REASON,
        }
    }

    /// Maps Binance's status to that of the log. An unknown status is an error.
    fn status(&self) -> Result<VenueStatus, InvalidMessage> {
        Ok(match self.status.as_str() {
            "NEW" | "PARTIALLY_FILLED" => VenueStatus::Open,
            "FILLED" => VenueStatus::Filled,
            "CANCELED" => VenueStatus::Canceled,
            "EXPIRED" => VenueStatus::Expired(Text::new(self.expiry_reason())),
            "EXPIRED_IN_MATCH" => VenueStatus::Expired(Text::new("EXPIRED_IN_MATCH")),
            "REJECTED" => VenueStatus::Rejected(Rejection::default()),
            // These statuses of forced orders do not show how far they are filled.
            "NEW_INSURANCE" | "NEW_ADL" if self.terms.terms()?.quantity == Some(self.executed()?) => {
                VenueStatus::Filled
            }
            "NEW_INSURANCE" | "NEW_ADL" => VenueStatus::Open,
            _ => return Err(InvalidMessage),
        })
    }
}

impl TermsMessage {
    /// Converts the terms. A type or a time in force that Tenure does not know is left out.
    pub(super) fn terms(&self) -> Result<Terms, InvalidMessage> {
        let (order_type, stop_price) = self.type_and_stop_price()?;

        // Both expiries only end a good-till-canceled order earlier.
        let lifetime = self.time_in_force.as_deref();
        let time_in_force = match lifetime {
            Some(WITH_POSITION | UNTIL_DATE) => Some(TimeInForce::Gtc),
            _ => TimeInForce::ALL.into_iter().find(|known| Some(known.as_str()) == lifetime),
        };
        let date_ms = number(&self.good_till_date).and_then(|at_ms| i64::try_from(at_ms).ok());

        Ok(Terms {
            side: side(&self.side)?,
            order_type,
            time_in_force,
            quantity: amount(self.quantity.as_deref())?,
            price: amount(self.price.as_deref())?,
            position_side: position_side(&self.position_side)?,
            conditions: Conditions {
                stop_price,
                trailing_delta_bps: self.trailing_delta_bps(),
                reduce_only: self.reduce_only.unwrap_or_default(),
                close_position: self.close_position.unwrap_or_default(),
                price_protect: self.price_protect.unwrap_or_default(),
                expires_with_position: lifetime == Some(WITH_POSITION),
                expires_at_ms: date_ms.filter(|at_ms| *at_ms > 0 && lifetime == Some(UNTIL_DATE)),
            },
        })
    }

    pub(super) fn is_trailing(&self) -> bool {
        self.order_type == TRAILING_STOP
    }

    /// Returns whether these are the terms of a trailing stop without its delta, as its events have them.
    pub(super) fn lacks_trailing_delta(&self) -> bool {
        self.is_trailing() && self.trailing_delta_bps().is_none()
    }

    fn type_and_stop_price(&self) -> Result<(Option<OrderType>, Option<Decimal>), InvalidMessage> {
        // The trigger price of a trailing stop is not documented. Without its delta nothing is known about
        // its trigger, so it must not count as the stop of a position.
        if self.lacks_trailing_delta() {
            return Ok((None, None));
        }
        if self.is_trailing() {
            let activation_price = amount(self.activate_price.as_deref())?;
            return Ok((Some(trailing_type(activation_price.is_some())), activation_price));
        }

        // A limit order and a post-only order have the same type at Binance. Only the time in force separates
        // them.
        let is_post_only = self.order_type == type_name(OrderType::LimitMaker)
            && self.time_in_force.as_deref() == Some(POST_ONLY);
        let is_this_type = |known: &OrderType| {
            type_name(*known) == self.order_type && (*known == OrderType::LimitMaker) == is_post_only
        };
        let stop_price = amount(self.trigger_price.as_deref())?.or(amount(self.stop_price.as_deref())?);
        Ok((OrderType::ALL.into_iter().find(is_this_type), stop_price))
    }

    fn trailing_delta_bps(&self) -> Option<u32> {
        let percent: f64 = self.callback_rate.as_deref()?.parse().ok()?;
        let delta_bps = (percent * 100.0).round() as u32;
        (self.is_trailing() && delta_bps > 0).then_some(delta_bps)
    }
}

/// Parses a price or a quantity. One that does not apply is missing, empty or 0.
fn amount(text: Option<&str>) -> Result<Option<Decimal>, InvalidMessage> {
    text.filter(|text| !text.is_empty()).map_or(Ok(None), positive)
}

pub(super) fn position_side(text: &str) -> Result<PositionSide, InvalidMessage> {
    PositionSide::ALL.into_iter().find(|known| known.as_str() == text).ok_or(InvalidMessage)
}

/// Returns a report without time and terms. It names the order by its client order id, or by the exchange's
/// `id` if no Tenure cluster placed it. The log then keeps its `client_id` for the bot that adopts it.
pub(super) fn report(
    account: &AccountId,
    symbol: Symbol,
    client_id: &str,
    id: VenueOrderId,
    fact: Fact,
) -> Report {
    let (order, client_id) = match ClientOrderId::parse(client_id) {
        Some(client) => (OrderName::Client(client), None),
        None => (OrderName::Venue(id.clone()), client_id.parse().ok()),
    };
    Report {
        account: account.clone(),
        symbol,
        order,
        client_id,
        created_ms: None,
        by: ReportSource::Venue,
        venue_ms: None,
        venue_order_id: Some(id),
        terms: None,
        fact,
    }
}
