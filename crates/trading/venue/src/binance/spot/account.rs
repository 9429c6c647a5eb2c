//! The [`Exchange`] adapter for one account at Binance Spot.

use std::collections::BTreeSet;
use std::future::ready;
use std::time::Duration;

use domain::orders::report::{CancelOutcome, Fact, Rejection, Report};
use domain::trading::MarginAddition;
use domain::trading::venue::Market;
use domain::{Serial, Symbol};
use futures_util::future::BoxFuture;
use hyper::Method;

use super::events::{self, Standby};
use super::list::reports_in;
use super::message::OrderMessage;
use super::placement::{oco_query, order_query};
use super::{errors, price, weight};
use crate::adapter::Venue;
use crate::binance::message::InvalidMessage;
use crate::binance::session::{Session, identify};
use crate::breaker::Purpose;
use crate::exchange::{
    AmendRequest, Answer, Events, Exchange, Gate, NotSentReason, OrderRef, OrderRoom, Placement, Prices,
    ReadError, ReplaceAnswer, StreamOfForm,
};
use crate::queries::ReadKind;
use crate::settings::SettingChange;

pub(super) const ORDER: &str = "/api/v3/order";
const OCO: &str = "/api/v3/orderList/oco";
const TEST_ORDER: &str = "/api/v3/order/test";

/// The queries that a new leader sends at once: open orders and balances.
const TAKE_OVER_QUERIES: usize = 2;

/// An account at Binance Spot.
pub(super) struct Account {
    pub(super) session: Session,
    /// The event connection that this node keeps open while it does not lead.
    pub(super) standby: Standby,
}

impl Account {
    /// Sends a new order once.
    async fn send_order(&self, placement: &Placement, gate: &Gate<'_>) -> Answer {
        let sent = self.session.send_order(ORDER, placement, order_query, gate).await;
        self.session.classify(sent, |body| reports_in(body, |order| order.reports(&self.session.id)))
    }

    /// Sends both legs of an OCO list in one request, once.
    async fn send_oco(&self, legs: &[Placement; 2], gate: &Gate<'_>) -> Answer {
        let sent = self.session.send(legs[0].purpose, Method::POST, OCO, || Ok(oco_query(legs)), gate).await;
        self.session.classify(sent, |body| reports_in(body, |order| order.reports(&self.session.id)))
    }

    /// Sends a cancel once. `attempt` is the sequence number of its authorisation.
    async fn send_cancel(&self, order: &OrderRef, attempt: Serial, gate: &Gate<'_>) -> Answer {
        let parameters = match identify(order) {
            Ok(parameters) => parameters,
            Err(NotSentReason(why)) => return Answer::not_sent(why),
        };
        let reports = |body: &[u8]| reports_in(body, |order| self.cancel_reports(order, attempt));
        self.session.send_now(Purpose::Cancel, (Method::DELETE, ORDER), parameters, gate, reports).await
    }

    /// Reports the last status of a cancelled order, and that the cancel `attempt` has succeeded.
    pub(super) fn cancel_reports(
        &self,
        message: &OrderMessage,
        attempt: Serial,
    ) -> Result<Vec<Report>, InvalidMessage> {
        let done = Fact::Cancel { cancel: attempt, outcome: CancelOutcome::Done };
        let mut reports = message.reports(&self.session.id)?;

        // A leg of a list can have ended otherwise, before the cancel of the other.
        if message.is_canceled() || !message.is_leg() {
            reports.push(message.report(&self.session.id, done)?);
        }
        Ok(reports)
    }
}

impl Exchange for Account {
    fn venue(&self) -> &dyn Venue {
        &self.session.venue
    }

    fn market(&self) -> Market {
        Market::Spot
    }

    fn place<'a>(&'a self, placement: &'a Placement, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_order(placement, gate))
    }

    fn place_oco<'a>(&'a self, legs: &'a [Placement; 2], gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_oco(legs, gate))
    }

    fn cancel<'a>(
        &'a self,
        order: &'a OrderRef,
        attempt: Serial,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_cancel(order, attempt, gate))
    }

    fn replace<'a>(
        &'a self,
        canceled: &'a OrderRef,
        attempt: Serial,
        placement: &'a Placement,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, ReplaceAnswer> {
        Box::pin(self.send_replacement(canceled, attempt, placement, gate))
    }

    fn amend<'a>(&'a self, _: &'a AmendRequest, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(ready(Answer::not_sent(
            "Binance Spot cannot amend the price of an order; replace the order",
        )))
    }

    fn set_countdown<'a>(&'a self, _: &'a Symbol, _: Duration, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(ready(Answer::not_sent("Binance Spot has no countdown that cancels orders")))
    }

    fn add_margin<'a>(&'a self, _: &'a MarginAddition, _: u64, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(ready(Answer::not_sent("Binance Spot has no positions with a margin")))
    }

    fn change_setting<'a>(&'a self, _: &'a SettingChange, _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(ready(Answer::not_sent("Binance Spot has no position mode, leverage or margin type")))
    }

    fn prices<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> BoxFuture<'a, Result<Prices, ReadError>> {
        Box::pin(price::read_prices(&self.session.transport, symbols))
    }

    fn events(&self) -> BoxFuture<'_, Result<Events, ReadError>> {
        Box::pin(events::subscribe(self))
    }

    fn events_in_each_form(&self) -> BoxFuture<'_, Vec<StreamOfForm>> {
        Box::pin(async { vec![("the signed subscription", self.events().await)] })
    }

    /// Does nothing: Spot has only one form of a subscription.
    fn note_silent_stream(&self) {}

    fn stand_by(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.standby.keep(&self.session.transport))
    }

    fn open_connections(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.session.transport.open_connections(TAKE_OVER_QUERIES))
    }

    fn has_key(&self) -> bool {
        self.session.key.get().is_ok()
    }

    fn check_key<'a>(&'a self, symbol: &'a Symbol) -> BoxFuture<'a, Result<(), ReadError>> {
        Box::pin(self.session.send_test_order(TEST_ORDER, symbol))
    }

    fn may_withdraw(&self) -> BoxFuture<'_, Result<bool, ReadError>> {
        Box::pin(self.read_withdrawal_permission())
    }

    fn cost(&self, kind: ReadKind<'_>) -> u32 {
        self.session.cost(kind, weight::cost)
    }

    fn is_fault_of_bot(&self, rejection: &Rejection) -> bool {
        errors::is_fault_of_bot(rejection)
    }

    fn order_room(&self) -> OrderRoom {
        self.session.order_room()
    }

    fn fills_lower_order_count(&self) -> bool {
        true
    }
}
