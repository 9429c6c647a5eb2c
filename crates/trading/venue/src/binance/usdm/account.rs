//! The [`Exchange`] adapter for one account at USD-M futures.
//!
//! An order, a stop and an amendment must never be sent twice.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use domain::orders::report::{CancelOutcome, Fact, Rejection, Report};
use domain::trading::MarginAddition;
use domain::trading::venue::Market;
use domain::{Serial, Symbol};
use futures_util::future::BoxFuture;
use hyper::Method;

use super::alias::FormerAlias;
use super::errors::{NO_SUCH_ORDER, is_refused_as};
use super::fees::FeeSign;
use super::listen_key::ListenKeys;
use super::order::{ORDER, OrderMessage};
use super::placement::{amendment_query, order_query, stop_query, unsupported_option};
use super::stop::{CanceledStop, STOP, StopMessage, identify_stop};
use super::stream_url::{Form, StreamUrls};
use super::{errors, events, market_data, weight};
use crate::adapter::Venue;
use crate::binance::message::parse_json;
use crate::binance::session::{Session, identify};
use crate::breaker::Purpose;
use crate::exchange::{
    AmendRequest, Answer, Events, Exchange, Gate, NotSentReason, OrderRef, OrderRoom, Outcome, Placement,
    Prices, ReadError, ReplaceAnswer, Signal, StreamOfForm,
};
use crate::queries::ReadKind;
use crate::settings::SettingChange;

const TEST_ORDER: &str = "/fapi/v1/order/test";
const COUNTDOWN: &str = "/fapi/v1/countdownCancelAll";

/// The queries that a new leader sends at once: orders, stops, balances, positions, two of settings, and the
/// listen key.
const TAKE_OVER_QUERIES: usize = 7;

/// An account at USD-M futures.
pub(super) struct Account {
    pub(super) session: Session,
    pub(super) fee_sign: FeeSign,
    pub(super) listen_keys: Arc<ListenKeys>,
    pub(super) stream_urls: StreamUrls,
    pub(super) former_alias: FormerAlias,
}

impl Account {
    /// Sends a new order or a new stop, once.
    async fn send_order(&self, placement: &Placement, gate: &Gate<'_>) -> Answer {
        let session = &self.session;
        if let Some(why) = unsupported_option(placement) {
            return Answer::not_sent(why);
        }

        if placement.intent.order_type.has_stop() {
            let sent = session.send_order(STOP, placement, stop_query, gate).await;
            return session.classify(sent, |body| parse_json::<StopMessage>(body)?.reports(&session.id));
        }

        let sent = session.send_order(ORDER, placement, order_query, gate).await;
        session.classify(sent, |body| parse_json::<OrderMessage>(body)?.reports(&session.id))
    }

    /// Cancels an order, a stop, or the order that a stop has triggered. `attempt` is the serial of its
    /// authorisation.
    async fn send_cancel(&self, order: &OrderRef, attempt: Serial, gate: &Gate<'_>) -> Answer {
        // A stop has the id of an order only once its trigger is known.
        if order.is_stop && order.venue_order_id.is_none() {
            let answer = self.cancel_stop(order, attempt, gate).await;

            // A stop that is not there may have triggered. Its client order id leads to the triggered order.
            if !is_refused_as(&answer, &NO_SUCH_ORDER) {
                return answer;
            }
            if order.client_order_id.is_none() {
                return self.cancel_order_of_external_stop(order, attempt, gate).await.unwrap_or(answer);
            }
        }
        self.cancel_order(order, attempt, gate).await
    }

    /// Cancels a stop that has not triggered.
    async fn cancel_stop(&self, stop: &OrderRef, attempt: Serial, gate: &Gate<'_>) -> Answer {
        let parameters = match identify_stop(stop) {
            Ok(parameters) => parameters,
            Err(NotSentReason(why)) => return Answer::not_sent(why),
        };

        let reports = |body: &[u8]| {
            let status = parse_json::<CanceledStop>(body)?.report(&self.session.id, &stop.symbol)?;
            Ok(with_cancel(vec![status], attempt))
        };
        self.session.send_now(Purpose::Cancel, (Method::DELETE, STOP), parameters, gate, reports).await
    }

    /// Cancels the order that an external stop has triggered; `None` if no query shows one.
    async fn cancel_order_of_external_stop(
        &self,
        stop: &OrderRef,
        attempt: Serial,
        gate: &Gate<'_>,
    ) -> Option<Answer> {
        let number = stop.venue_stop_id.as_ref()?.as_stop()?;
        let mut reports = self.look_up_stop(&stop.symbol, number).await.ok()?;

        // The first report is that of the stop. The log needs it, if it has the two as separate orders.
        let triggered = OrderRef::of_report(reports.get(1)?);
        reports.truncate(1);

        let Answer { outcome, signal } = self.cancel_order(&triggered, attempt, gate).await;
        let outcome = match outcome {
            Outcome::Accepted(canceled) => Outcome::Accepted([reports, canceled].concat()),
            other => other,
        };
        Some(Answer { outcome, signal })
    }

    /// Cancels an ordinary order, or a triggered one.
    async fn cancel_order(&self, order: &OrderRef, attempt: Serial, gate: &Gate<'_>) -> Answer {
        let parameters = match identify(order) {
            Ok(parameters) => parameters,
            Err(NotSentReason(why)) => return Answer::not_sent(why),
        };

        let reports = |body: &[u8]| {
            let status = parse_json::<OrderMessage>(body)?.reports(&self.session.id)?;
            Ok(with_cancel(status, attempt))
        };
        self.session.send_now(Purpose::Cancel, (Method::DELETE, ORDER), parameters, gate, reports).await
    }

    /// Replaces an order with two requests, because there is none for both. The second is sent only after the
    /// exchange has confirmed the first.
    async fn send_replacement(
        &self,
        canceled: &OrderRef,
        attempt: Serial,
        placement: &Placement,
        gate: &Gate<'_>,
    ) -> ReplaceAnswer {
        // The old order must stay if the new one could not be sent anyway.
        if let Some(why) = unsupported_option(placement) {
            let Answer { outcome, signal } = Answer::not_sent(why);
            return ReplaceAnswer { cancel: outcome.clone(), order: outcome, signal };
        }

        // Two reducing stops cannot close more than the position, but Binance takes only one without a
        // quantity.
        let intent = &placement.intent;
        let can_rest_together = intent.is_reducing(Market::Linear) && !intent.options.close_position;
        if canceled.is_stop && intent.order_type.is_stop_loss() && can_rest_together {
            self.place_then_cancel(canceled, attempt, placement, gate).await
        } else {
            self.cancel_then_place(canceled, attempt, placement, gate).await
        }
    }

    /// Replaces a stop, so that its position has one at every moment.
    async fn place_then_cancel(
        &self,
        canceled: &OrderRef,
        attempt: Serial,
        placement: &Placement,
        gate: &Gate<'_>,
    ) -> ReplaceAnswer {
        let Answer { outcome: order, signal } = self.send_order(placement, gate).await;
        if !matches!(order, Outcome::Accepted(_)) {
            let why = NotSentReason("the exchange did not confirm the stop that replaces this one".into());
            return ReplaceAnswer { cancel: Outcome::NotSent(why), order, signal };
        }

        // The answer to the order can show that the order count is used up, which that to a cancel cannot.
        let cancel = self.send_cancel(canceled, attempt, gate).await;
        let is_cancel_sound = matches!(cancel.signal, Signal::Healthy | Signal::None);
        ReplaceAnswer {
            cancel: cancel.outcome,
            order,
            signal: if is_cancel_sound { signal } else { cancel.signal },
        }
    }

    /// Replaces an order that must never be open together with its successor.
    async fn cancel_then_place(
        &self,
        canceled: &OrderRef,
        attempt: Serial,
        placement: &Placement,
        gate: &Gate<'_>,
    ) -> ReplaceAnswer {
        let Answer { outcome: cancel, signal } = self.send_cancel(canceled, attempt, gate).await;
        let withheld = |why: &str| Outcome::NotSent(NotSentReason(why.into()));
        let order = match &cancel {
            Outcome::NotSent(_) => cancel.clone(),
            Outcome::Refused(_) => withheld("the exchange did not cancel the order that this one replaces"),
            Outcome::Unknown(_) => {
                withheld("the exchange did not confirm the cancel of the order that this one replaces")
            }
            Outcome::Accepted(_) if self.is_late(placement) => {
                withheld("the window of the order ended during the cancel of the order that it replaces")
            }
            Outcome::Accepted(_) => {
                let Answer { outcome: order, signal } = self.send_order(placement, gate).await;
                return ReplaceAnswer { cancel, order, signal };
            }
        };
        ReplaceAnswer { cancel, order, signal }
    }

    /// Returns whether the window of the order has ended, so that the exchange would refuse it.
    fn is_late(&self, placement: &Placement) -> bool {
        let deadline_ms = placement.timestamp_ms.saturating_add_unsigned(placement.window_ms);
        self.session.transport.clock.estimate_ms() > Some(deadline_ms)
    }

    /// Sends an amendment once, with the timestamp of its authorisation.
    async fn send_amendment(&self, amendment: &AmendRequest, gate: &Gate<'_>) -> Answer {
        let session = &self.session;
        if amendment.order.is_stop {
            return Answer::not_sent("Binance cannot amend a stop; replace it");
        }

        let sent =
            session.send(Purpose::Order, Method::PUT, ORDER, || amendment_query(amendment), gate).await;
        session.classify(sent, |body| {
            parse_json::<OrderMessage>(body)?.amendment_reports(&session.id, amendment)
        })
    }

    /// Sets the countdown after which the exchange cancels the orders of a symbol. It is sent like a cancel:
    /// a pause of new orders must not let it run out.
    async fn send_countdown(&self, symbol: &Symbol, span: Duration, gate: &Gate<'_>) -> Answer {
        let parameters =
            vec![("symbol", symbol.to_string()), ("countdownTime", span.as_millis().to_string())];
        self.session
            .send_now(Purpose::Cancel, (Method::POST, COUNTDOWN), parameters, gate, |_| Ok(Vec::new()))
            .await
    }
}

/// Appends the report that the cancel `attempt` has succeeded. The first of `reports` is the status of the
/// order.
fn with_cancel(mut reports: Vec<Report>, attempt: Serial) -> Vec<Report> {
    let fact = Fact::Cancel { cancel: attempt, outcome: CancelOutcome::Done };
    reports.push(Report { terms: None, fact, ..reports[0].clone() });
    reports
}

impl Exchange for Account {
    fn venue(&self) -> &dyn Venue {
        &self.session.venue
    }

    fn market(&self) -> Market {
        Market::Linear
    }

    fn place<'a>(&'a self, placement: &'a Placement, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_order(placement, gate))
    }

    fn place_oco<'a>(&'a self, _: &'a [Placement; 2], _: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(ready(Answer::not_sent("Binance's futures have no OCO lists; place two reducing orders")))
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

    fn amend<'a>(&'a self, amendment: &'a AmendRequest, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_amendment(amendment, gate))
    }

    fn set_countdown<'a>(
        &'a self,
        symbol: &'a Symbol,
        span: Duration,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_countdown(symbol, span, gate))
    }

    fn add_margin<'a>(
        &'a self,
        addition: &'a MarginAddition,
        window_ms: u64,
        gate: &'a Gate<'a>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_margin(addition, window_ms, gate))
    }

    fn change_setting<'a>(&'a self, change: &'a SettingChange, gate: &'a Gate<'a>) -> BoxFuture<'a, Answer> {
        Box::pin(self.send_setting(change, gate))
    }

    fn prices<'a>(&'a self, symbols: &'a BTreeSet<Symbol>) -> BoxFuture<'a, Result<Prices, ReadError>> {
        Box::pin(market_data::read_mark_prices(&self.session.transport, symbols))
    }

    fn events(&self) -> BoxFuture<'_, Result<Events, ReadError>> {
        Box::pin(events::subscribe(self, self.stream_urls.choose()))
    }

    fn events_in_each_form(&self) -> BoxFuture<'_, Vec<StreamOfForm>> {
        Box::pin(async {
            let mut streams = Vec::new();
            for form in Form::ALL {
                streams.push((form.name(), events::subscribe(self, form).await));
            }
            streams
        })
    }

    fn note_silent_stream(&self) {
        self.stream_urls.try_other();
    }

    /// Keeps only the listen key. It is a part of the URL, so there is no connection without a subscription.
    fn stand_by(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.listen_keys.stand_by())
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
        false
    }
}
