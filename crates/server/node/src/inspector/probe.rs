//! [`Prober`]: puts the questions of `tenure drill exchange` to a test exchange, through the adapter that
//! trading uses.
//!
//! It judges nothing. Its own orders are not in the log, so they must never be able to rest. A stop among
//! them is canceled at once, and could only trigger such an order.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use api::order::fill_to_wire;
use domain::orders::PositionSide;
use domain::orders::id::{ClientOrderId, OrderId, Tag};
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::options::Options;
use domain::orders::report::{Fact, OrderName, Report, VenueStatus};
use domain::{AccountId, Decimal, Epoch, LeaseName, Serial, Symbol, Token, VenueOrderId};
use venue::{
    Exchange, OrderQuery, OrderRef, Outcome, Placement, Purpose, ReadError, Resolution, Signal, TradesFrom,
    Venue,
};
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus, ProbeResponse, ProbeResult};

use super::streams::Streams;

/// The window of an order: the time after its timestamp in which the exchange accepts it. This is the default
/// of a desk.
const WINDOW_MS: u64 = 2_000;

/// Age of a late order. It is below the 5 s that Binance allows by default, so only the order's own window
/// can refuse it.
const LATE_ORDER_AGE_MS: i64 = 4_000;

/// Longest countdown, after which the exchange cancels the open orders of the symbol. One that outlives its
/// drill must not cancel later orders.
const COUNTDOWN_MAX: Duration = Duration::from_secs(10);

/// The name of a probe's strategy, trader and so on. No exchange sees it.
const NAME: &str = "drill";

pub(super) struct Prober {
    account: AccountId,
    symbol: Symbol,
    adapter: Arc<dyn Exchange>,
    transport: Arc<dyn Venue>,
    /// `None` before the subscription.
    streams: Option<Streams>,
}

impl Prober {
    pub(super) fn new(
        account: AccountId,
        symbol: Symbol,
        adapter: Arc<dyn Exchange>,
        transport: Arc<dyn Venue>,
    ) -> Self {
        Self { account, symbol, adapter, transport, streams: None }
    }

    /// Returns the answer, or why there is none.
    pub(super) async fn answer(&mut self, question: v1::ProbeRequest) -> Result<ProbeResponse, String> {
        // A late order makes the adapter doubt its clock, and nothing else measures it here.
        if self.transport.clock_age().is_none() || self.transport.now_ms().is_none() {
            self.transport.measure_clock(Purpose::Query).await.map_err(cause)?;
        }

        match question.probe {
            Some(Probe::Market(_)) => self.market().await,
            Some(Probe::Order(id)) => self.order(id).await,
            Some(Probe::OpenOrders(_)) => {
                Ok(self.show(&self.adapter.open_orders().await.map_err(cause)?.reports))
            }
            Some(Probe::TradesFromMs(from_ms)) => self.trades(from_ms).await,
            Some(Probe::Balances(_)) => self.balances().await,
            Some(Probe::Events(_)) => self.events().await,
            Some(Probe::Cancel(id)) => self.cancel(id).await,
            Some(Probe::LateOrder(order)) => self.late_order(order).await,
            Some(Probe::Replacement(replacement)) => self.replace(replacement).await,
            Some(Probe::CountdownMs(span_ms)) => self.countdown(Duration::from_millis(span_ms)).await,
            Some(Probe::Open(_)) | None => Err("this node does not know the question; upgrade it".into()),
        }
    }

    async fn market(&self) -> Result<ProbeResponse, String> {
        let market = self.transport.quotes(&self.symbol).await.map_err(cause)?;
        let market = v1::ProbedMarket {
            bid: text(market.bid),
            ask: text(market.ask),
            last: text(market.last),
            buy_price_min: text(market.buy_price_min),
            buy_price_max: text(market.buy_price_max),
            sell_price_min: text(market.sell_price_min),
            has_oco: market.has_oco,
        };
        Ok(ProbeResponse { market: Some(market), ..Default::default() })
    }

    /// Returns one order as the exchange has it, or no order if the exchange does not find it.
    async fn order(&self, id: v1::ExchangeOrderId) -> Result<ProbeResponse, String> {
        let order = self.order_ref(id)?;
        let query = OrderQuery {
            order,
            deadline_ms: None,
            seen_ms: None,
            known_fills: Decimal::ZERO,
            not_found_ms: None,
        };
        match self.adapter.resolve(&query).await.map_err(cause)? {
            Resolution::Found(reports) => Ok(self.show(&reports)),
            Resolution::Absent(_)
            | Resolution::NotYet { .. }
            | Resolution::BeyondMemory
            | Resolution::TriggeredOrderLost(_) => Ok(self.show(&[])),
        }
    }

    async fn trades(&self, from_ms: i64) -> Result<ProbeResponse, String> {
        let page = self.adapter.trades(&self.symbol, &TradesFrom::Time(from_ms)).await.map_err(cause)?;
        let page = page.ok_or("the exchange does not know the symbol")?;
        let trades = page.trades.iter().map(|trade| fill_to_wire((&trade.key, &trade.fill))).collect();
        Ok(ProbeResponse { trades, ..Default::default() })
    }

    /// Returns all balances of the account, and its positions in the symbol.
    async fn balances(&self) -> Result<ProbeResponse, String> {
        let holdings = self.adapter.holdings().await.map_err(cause)?;
        let balances =
            holdings.balances.iter().map(|(asset, amount)| (asset.to_string(), amount.to_string()));
        let of_symbol = holdings.positions.iter().filter(|((symbol, _), _)| *symbol == self.symbol);
        let positions =
            of_symbol.map(|((_, side), position)| (side.to_string(), position.quantity.to_string()));
        Ok(ProbeResponse {
            positions: positions.collect(),
            balances: balances.collect(),
            balances_updated_ms: holdings.updated_ms,
            ..Default::default()
        })
    }

    /// Returns the orders in the events since the last call. The first call subscribes.
    async fn events(&mut self) -> Result<ProbeResponse, String> {
        // After an error the streams are not put back, so the next question subscribes again.
        let mut streams = match self.streams.take() {
            Some(streams) => streams,
            None => Streams::subscribe(&*self.adapter).await,
        };

        let mut response = ProbeResponse::default();
        for reports in streams.take_events()? {
            response.orders.extend(self.show(&reports).orders);
        }
        response.streams = streams.to_wire();
        self.streams = Some(streams);
        Ok(response)
    }

    async fn cancel(&self, id: v1::ExchangeOrderId) -> Result<ProbeResponse, String> {
        // The log has not authorised this cancel, so its serial is 0. The closure is the last check before a
        // request leaves, and always passes.
        let answer = self.adapter.cancel(&self.order_ref(id)?, Serial(0), &|| Ok(())).await;
        let reports = if let Outcome::Accepted(reports) = &answer.outcome { &reports[..] } else { &[] };
        Ok(ProbeResponse { cancel: Some(outcome(&answer.outcome, answer.signal)), ..self.show(reports) })
    }

    async fn countdown(&self, span: Duration) -> Result<ProbeResponse, String> {
        if span > COUNTDOWN_MAX {
            return Err(format!("a countdown of {span:?} exceeds the limit of {COUNTDOWN_MAX:?}"));
        }
        let answer = self.adapter.set_countdown(&self.symbol, span, &|| Ok(())).await;
        // The outcome of a countdown is reported in the field `cancel`.
        Ok(ProbeResponse { cancel: Some(outcome(&answer.outcome, answer.signal)), ..Default::default() })
    }

    /// Sends an order whose window has already closed. If it is a stop that the exchange may have accepted,
    /// it is canceled at once, because a stop would rest.
    async fn late_order(&self, order: v1::ProbeOrder) -> Result<ProbeResponse, String> {
        let placement = self.placement(&order, LATE_ORDER_AGE_MS)?;
        let answer = self.adapter.place(&placement, &|| Ok(())).await;
        let response =
            ProbeResponse { placement: Some(outcome(&answer.outcome, answer.signal)), ..Default::default() };

        let may_exist = matches!(answer.outcome, Outcome::Accepted(_) | Outcome::Unknown(_));
        if order.stop_price.is_none() || !may_exist {
            return Ok(response);
        }

        // A wrong timestamp can have made the adapter doubt its clock.
        let _ = self.transport.measure_clock(Purpose::Query).await;
        let client_order_id = Some(placement.client_order_id.to_string());
        let stop = v1::ExchangeOrderId { client_order_id, is_stop: true, ..Default::default() };
        Ok(ProbeResponse { cancel: self.cancel(stop).await?.cancel, ..response })
    }

    /// Sends the replacement of a closed order, and returns the outcomes of its cancel and of its new order.
    async fn replace(&self, replacement: v1::ProbeReplacement) -> Result<ProbeResponse, String> {
        let closed = self.order_ref(replacement.closed.unwrap_or_default())?;
        let placement = self.placement(&replacement.order.unwrap_or_default(), 0)?;
        let answer = self.adapter.replace(&closed, Serial(0), &placement, &|| Ok(())).await;
        Ok(ProbeResponse {
            cancel: Some(outcome(&answer.cancel, answer.signal)),
            placement: Some(outcome(&answer.order, answer.signal)),
            ..Default::default()
        })
    }

    /// Returns a fill-or-kill BUY, or a stop for one, whose timestamp has this age.
    fn placement(&self, order: &v1::ProbeOrder, age_ms: i64) -> Result<Placement, String> {
        let now_ms = self.transport.now_ms().ok_or("the exchange's time is unknown")?;

        // The random tag keeps the id apart from those of this cluster.
        let epoch = Epoch::MAX;
        let client_order_id =
            ClientOrderId { tag: Tag::of(rand::random()), epoch, order: OrderId(Serial(1)) };

        // `is_long` is set only for futures in hedge mode.
        let position_side = if order.is_long { PositionSide::Long } else { PositionSide::Both };
        // The adapter needs a whole intent. Its key, names, lease and token are placeholders.
        let intent = Intent {
            key: parse(NAME)?,
            account: self.account.clone(),
            strategy: parse(NAME)?,
            algorithm: parse(NAME)?,
            trader: parse(NAME)?,
            symbol: self.symbol.clone(),
            side: Side::Buy,
            order_type: if order.stop_price.is_some() { OrderType::StopLossLimit } else { OrderType::Limit },
            time_in_force: Some(TimeInForce::Fok),
            quantity: parse(&order.quantity)?,
            price: Some(parse(&order.price)?),
            stop_price: order.stop_price.as_deref().map(parse).transpose()?,
            reduce_only: false,
            lease: LeaseName::new(NAME).expect("the name is not empty"),
            token: Token::new(epoch, Serial(1)),
            options: Options { position_side, ..Options::default() },
        };

        let timestamp_ms = now_ms - age_ms;
        Ok(Placement {
            client_order_id,
            intent,
            timestamp_ms,
            window_ms: WINDOW_MS,
            only_if_unfilled: false,
            purpose: Purpose::Order,
        })
    }

    fn order_ref(&self, id: v1::ExchangeOrderId) -> Result<OrderRef, String> {
        let stop_id = |id| VenueOrderId::of_stop(id).ok_or_else(|| format!("{id:?} is not the id of a stop"));
        Ok(OrderRef {
            symbol: self.symbol.clone(),
            client_order_id: id.client_order_id.as_deref().and_then(ClientOrderId::parse),
            venue_order_id: id.venue_order_id.as_deref().map(parse).transpose()?,
            venue_stop_id: id.venue_stop_id.as_deref().map(stop_id).transpose()?,
            is_stop: id.is_stop,
        })
    }

    /// Returns an answer with one entry for each order of the symbol that the reports are about.
    fn show(&self, reports: &[Report]) -> ProbeResponse {
        let mut orders: Vec<v1::ExchangeOrder> = Vec::new();
        for report in reports.iter().filter(|report| report.symbol == self.symbol) {
            let Some(venue_order_id) = text(report.venue_order_id.as_ref()) else { continue };
            let known_index = orders.iter().position(|order| order.venue_order_id == venue_order_id);
            let index = known_index.unwrap_or_else(|| {
                orders.push(v1::ExchangeOrder { venue_order_id, ..Default::default() });
                orders.len() - 1
            });
            add_report(&mut orders[index], report);
        }
        ProbeResponse { orders, ..Default::default() }
    }
}

/// Adds the facts of a report to its order.
fn add_report(order: &mut v1::ExchangeOrder, report: &Report) {
    if let OrderName::Client(id) = &report.order {
        order.client_order_id = Some(id.to_string());
    }
    if let Some(terms) = &report.terms {
        order.quantity = text(terms.quantity);
        order.price = text(terms.price);
        order.stop_price = text(terms.conditions.stop_price);
        order.trailing_delta_bps = terms.conditions.trailing_delta_bps;
        order.price_protect = terms.conditions.price_protect;
        order.expires_at_ms = terms.conditions.expires_at_ms;
    }

    match &report.fact {
        Fact::Status { status, cumulative } => {
            order.filled_quantity = cumulative.to_string();
            order.set_status(match status {
                VenueStatus::Open => OrderStatus::Open,
                VenueStatus::Filled => OrderStatus::Filled,
                VenueStatus::Canceled => OrderStatus::Canceled,
                VenueStatus::Expired(_) => OrderStatus::Expired,
                VenueStatus::Rejected(_) => OrderStatus::Rejected,
            });
        }
        Fact::Trades(trades) => {
            order.fills.extend(trades.iter().map(|(key, fill)| fill_to_wire((key, fill))))
        }
        Fact::Triggered => order.triggered = true,
        _ => {}
    }
}

/// Converts the outcome of a request. A refusal because of its timestamp is reported as too late.
fn outcome(outcome: &Outcome, signal: Signal) -> v1::ProbeOutcome {
    let (result, message) = match outcome {
        Outcome::Accepted(_) => (ProbeResult::Executed, String::new()),
        Outcome::Refused(rejection) => {
            let result =
                if signal == Signal::ClockWrong { ProbeResult::TooLate } else { ProbeResult::Refused };
            (result, format!("{} {}", rejection.code.as_str(), rejection.message.as_str()))
        }
        Outcome::NotSent(reason) => (ProbeResult::NotSent, reason.0.clone()),
        Outcome::Unknown(cause) => (ProbeResult::Unknown, format!("{cause:?}")),
    };
    v1::ProbeOutcome { result: result.into(), message }
}

fn cause(error: ReadError) -> String {
    error.message
}

fn text(value: Option<impl Display>) -> Option<String> {
    value.map(|value| value.to_string())
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|error| format!("{text:?}: {error}"))
}
