//! `/api/v1/orders`: the order service as JSON.
//!
//! Headers that begin with `tenure-` name the origin of an answer. Orders have the format of `tenure order … -o json`.

use std::convert::Infallible;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{Stream, StreamExt, stream};
use serde::Deserialize;
use tonic::Request;
use wire::v1;

use crate::input::{Body, Name, Parameters, invalid_request, parse_request_id};
use crate::order::body::{Batch, Cancel, NewOrder, Replace, Reports};
use crate::refusal::Refusal;
use crate::reply::{headers, next_link};
use crate::services::Orders;

mod body;
mod view;

pub(crate) use view::rfc3339;
pub use view::{BatchResult, Canceled, Denial, Fill, Replaced, Submitted, View};

/// Header of a browser that reopens an event stream, with the id of the last event that it received.
const LAST_EVENT_ID: &str = "last-event-id";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Page {
    #[serde(default)]
    account: String,
    #[serde(default)]
    strategy: String,
    #[serde(default)]
    symbol: String,
    /// One or more statuses, separated by commas.
    #[serde(default)]
    status: String,
    from_ms: Option<i64>,
    to_ms: Option<i64>,
    #[serde(default)]
    before: u64,
    limit: Option<u32>,
    #[serde(default)]
    unresolved: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Watched {
    after: Option<u64>,
    #[serde(default)]
    account: String,
    #[serde(default)]
    strategy: String,
}

pub(crate) async fn submit(
    State(orders): State<Orders>,
    Body(body): Body<NewOrder>,
) -> Result<Response, Refusal> {
    let (order, request_id) = body.into_wire()?;
    let request = v1::SubmitRequest { order: Some(order), request_id };
    let mut reply = orders.submit(Request::new(request)).await?.into_inner();
    Ok((headers(reply.header.take()), Json(Submitted::from(reply))).into_response())
}

pub(crate) async fn authorize(
    State(orders): State<Orders>,
    Body(body): Body<NewOrder>,
) -> Result<Response, Refusal> {
    let (order, request_id) = body.into_wire()?;
    let request = v1::AuthorizeRequest { order: Some(order), request_id };
    let mut reply = orders.authorize(Request::new(request)).await?.into_inner();
    Ok((headers(reply.header.take()), Json(Submitted::from(reply))).into_response())
}

/// Submits a batch. The status is 200 even if orders are refused; the body has the result of each.
pub(crate) async fn submit_batch(
    State(orders): State<Orders>,
    Body(body): Body<Batch>,
) -> Result<Response, Refusal> {
    let reply = orders.submit_batch(Request::new(body.into_wire()?)).await?.into_inner();
    Ok((headers(reply.header), Json(fates(reply.results))).into_response())
}

/// Reports on several orders. The status is 200 even if some are refused; the body has the result of each.
pub(crate) async fn report(
    State(orders): State<Orders>,
    Body(body): Body<Reports>,
) -> Result<Response, Refusal> {
    let reply = orders.report(Request::new(body.into_wire()?)).await?.into_inner();
    Ok((headers(reply.header), Json(fates(reply.results))).into_response())
}

pub(crate) async fn cancel(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(body): Body<Cancel>,
) -> Result<Response, Refusal> {
    use v1::cancel_request::Which;
    let Cancel { lease, token, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));
    let request = v1::CancelRequest { which, lease, token, request_id };
    let mut reply = orders.cancel(Request::new(request)).await?.into_inner();
    Ok((headers(reply.header.take()), Json(Canceled::from(reply))).into_response())
}

pub(crate) async fn replace(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(Replace(body)): Body<Replace>,
) -> Result<Response, Refusal> {
    use v1::replace_request::Which;
    let (order, request_id) = body.into_wire()?;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));
    let request = v1::ReplaceRequest { which, order: Some(order), request_id };
    let mut reply = orders.replace(Request::new(request)).await?.into_inner();
    Ok((headers(reply.header.take()), Json(Replaced::from(reply))).into_response())
}

pub(crate) async fn show(State(orders): State<Orders>, Name(name): Name) -> Result<Response, Refusal> {
    use v1::get_order_request::Which;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));
    let reply = orders.get(Request::new(v1::GetOrderRequest { which })).await?.into_inner();
    Ok((headers(reply.header), Json(View::from(reply.order.unwrap_or_default()))).into_response())
}

/// Returns one page of orders, newest first. The `Link` header leads to the next page, if there may be one.
pub(crate) async fn list(
    State(orders): State<Orders>,
    Parameters(page): Parameters<Page>,
) -> Result<Response, Refusal> {
    let request = page.to_wire()?;
    let reply = orders.list(Request::new(request)).await?.into_inner();
    let mut headers = headers(reply.header);
    if reply.next_before > 0 {
        headers.insert(header::LINK, next_link("/api/v1/orders", page.next(reply.next_before)));
    }
    let views = reply.orders.into_iter().map(View::from);
    Ok((headers, Json(views.collect::<Vec<_>>())).into_response())
}

/// Sends an event for each change. Its id is the sequence number to resume after. The last event of a stream, `error`, has the
/// reason for its end.
pub(crate) async fn watch(
    State(orders): State<Orders>,
    sent: HeaderMap,
    Parameters(watched): Parameters<Watched>,
) -> Result<Sse<impl Stream<Item = Result<Event, Infallible>>>, Refusal> {
    let Watched { after, account, strategy } = watched;
    let seen = sent.get(LAST_EVENT_ID).map(|id| id.to_str().unwrap_or_default().parse());
    let seen = seen.transpose().map_err(|_| invalid_request("last-event-id: must be the id of an event"))?;
    let after_serial = match seen.or(after) {
        Some(after) => after,
        None => present_serial(&orders).await?,
    };
    let request = v1::WatchOrdersRequest { account, strategy, after_serial };
    let changes = orders.watch(Request::new(request)).await?.into_inner();
    // Send an id first: without one a client that reconnects would miss changes.
    let begin = stream::once(async move { Event::default().id(after_serial.to_string()) });
    let events = begin.chain(changes.map(event)).map(Ok);
    Ok(Sse::new(events).keep_alive(KeepAlive::default()))
}

async fn present_serial(orders: &Orders) -> Result<u64, Refusal> {
    let request = v1::ListOrdersRequest { limit: 1, ..v1::ListOrdersRequest::default() };
    let header = orders.list(Request::new(request)).await?.into_inner().header;
    Ok(header.unwrap_or_default().serial)
}

fn fates(results: Vec<v1::OrderResult>) -> Vec<BatchResult> {
    results.into_iter().map(BatchResult::from).collect()
}

fn event(change: Result<v1::WatchOrdersResponse, tonic::Status>) -> Event {
    let (name, id, data) = match change {
        Ok(v1::WatchOrdersResponse { header: _, order, resume_after }) => {
            let view = View::from(order.unwrap_or_default());
            ("order", Some(resume_after), serde_json::to_string(&view))
        }
        Err(ended) => ("error", None, Refusal::from(ended).json()),
    };
    let event = Event::default().event(name).data(data.expect("strings and numbers"));
    match id {
        Some(id) => event.id(id.to_string()),
        None => event,
    }
}

/// Identifies the order by its id, or else by its client order id.
fn identify_order<W>(name: String, number: impl FnOnce(u64) -> W, client: impl FnOnce(String) -> W) -> W {
    match name.parse() {
        Ok(id) => number(id),
        Err(_) => client(name),
    }
}

impl Page {
    fn to_wire(&self) -> Result<v1::ListOrdersRequest, Refusal> {
        let Self { account, strategy, symbol, status, from_ms, to_ms, before, limit, unresolved } = self;
        let names = status.split(',').map(str::trim).filter(|name| !name.is_empty());
        let statuses = names.map(|name| {
            let status = v1::OrderStatus::from_str_name(&format!("ORDER_STATUS_{}", name.to_uppercase()));
            status.map(i32::from).ok_or_else(|| invalid_request(format!("status: unknown value {name:?}")))
        });
        Ok(v1::ListOrdersRequest {
            account: account.clone(),
            strategy: strategy.clone(),
            symbol: symbol.clone(),
            statuses: statuses.collect::<Result<_, _>>()?,
            from_ms: *from_ms,
            to_ms: *to_ms,
            before: *before,
            limit: limit.unwrap_or(0),
            unresolved: *unresolved,
        })
    }

    /// Returns the query parameters of the next page.
    fn next(self, before: u64) -> impl Iterator<Item = (&'static str, String)> {
        let Self { account, strategy, symbol, status, from_ms, to_ms, before: _, limit, unresolved } = self;
        let texts = [("account", account), ("strategy", strategy), ("symbol", symbol), ("status", status)];
        let numbers = [
            ("from_ms", from_ms.map(|it| it.to_string())),
            ("to_ms", to_ms.map(|it| it.to_string())),
            ("unresolved", unresolved.then(|| "true".to_owned())),
            ("before", Some(before.to_string())),
            ("limit", limit.map(|it| it.to_string())),
        ];
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        texts.chain(numbers.into_iter().filter_map(|(name, number)| Some((name, number?))))
    }
}
