//! `/api/v1/orders`: the order service as JSON.
//!
//! Headers that begin with `tenure-` name the origin of an answer. Orders have the format of
//! `tenure order … -o json`.

use axum::extract::State;
use futures_util::TryStreamExt;
use serde::Deserialize;
use tenure_json::adoption::Adopt;
use tenure_json::order::{
    Adopted, Amended, BatchResult, Canceled, CheckedOrder, Replaced, Submitted, SubmittedOco, View,
};
use tenure_json::order_request::{Amend, Batch, Cancel, NewOco, NewOrder, Reports};
use tenure_json::request::{ChangeReason, parse_request_id};
use tonic::Request;
use utoipa::IntoParams;
use wire::v1;

use crate::events::{EventData, Events, LastEventId};
use crate::input::{Body, Name, Parameters, invalid_request};
use crate::refusal::Refusal;
use crate::reply::{List, Paged, Reply, next_link};
use crate::services::Orders;

#[derive(Deserialize, IntoParams)]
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
    /// Only orders submitted at or after this time, in milliseconds since 1970.
    from_ms: Option<i64>,
    /// Only orders submitted before this time.
    to_ms: Option<i64>,
    /// Only orders with a lower `order_id`.
    #[serde(default)]
    before: u64,
    /// The page size. Default: 100, at most 1000.
    limit: Option<u32>,
    /// Only orders whose state at the exchange is unknown.
    #[serde(default)]
    unresolved: bool,
    /// With `strategy`: also the external orders that count for it, such as liquidations.
    #[serde(default)]
    include_owned: bool,
    /// Only adopted orders.
    #[serde(default)]
    adopted: bool,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(crate) struct Watched {
    /// Starts after this event id. Default: now.
    after: Option<u64>,
    #[serde(default)]
    account: String,
    #[serde(default)]
    strategy: String,
    /// With `strategy`: also the external orders that count for it, such as liquidations.
    #[serde(default)]
    include_owned: bool,
}

pub(crate) async fn submit(
    State(orders): State<Orders>,
    Body(body): Body<NewOrder>,
) -> Result<Reply<Submitted>, Refusal> {
    let (order, request_id) = body.into_wire()?;
    let request = v1::SubmitRequest { order: Some(order), request_id };
    let mut reply = orders.submit(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), Submitted::from(reply)))
}

pub(crate) async fn authorize(
    State(orders): State<Orders>,
    Body(body): Body<NewOrder>,
) -> Result<Reply<Submitted>, Refusal> {
    let (order, request_id) = body.into_wire()?;
    let request = v1::AuthorizeRequest { order: Some(order), request_id };
    let mut reply = orders.authorize(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), Submitted::from(reply)))
}

pub(crate) async fn submit_oco(
    State(orders): State<Orders>,
    Body(body): Body<NewOco>,
) -> Result<Reply<SubmittedOco>, Refusal> {
    let mut reply = orders.submit_oco(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), SubmittedOco::from(reply)))
}

pub(crate) async fn authorize_oco(
    State(orders): State<Orders>,
    Body(body): Body<NewOco>,
) -> Result<Reply<SubmittedOco>, Refusal> {
    let mut reply = orders.authorize_oco(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), SubmittedOco::from(reply)))
}

pub(crate) async fn check(
    State(orders): State<Orders>,
    Body(body): Body<NewOrder>,
) -> Result<Reply<CheckedOrder>, Refusal> {
    let (order, _) = body.into_wire()?;
    let reply = orders.check(Request::new(v1::CheckOrderRequest { order: Some(order) })).await?.into_inner();
    Ok(Reply::new(reply.header, CheckedOrder { passes: true }))
}

/// Submits a batch. The status is 200 even if orders are refused; the body has the result of each.
pub(crate) async fn submit_batch(
    State(orders): State<Orders>,
    Body(body): Body<Batch>,
) -> Result<List<BatchResult>, Refusal> {
    let reply = orders.submit_batch(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(List::new(reply.header, reply.results))
}

/// Reports on several orders. The status is 200 even if some are refused; the body has the result of each.
pub(crate) async fn report(
    State(orders): State<Orders>,
    Body(body): Body<Reports>,
) -> Result<List<BatchResult>, Refusal> {
    let reply = orders.report(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(List::new(reply.header, reply.results))
}

pub(crate) async fn cancel(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(body): Body<Cancel>,
) -> Result<Reply<Canceled>, Refusal> {
    use v1::cancel_request::Which;
    let Cancel { lease, token, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));
    let request = v1::CancelRequest { which, lease, token, request_id };
    let mut reply = orders.cancel(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), Canceled::from(reply)))
}

pub(crate) async fn replace(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(body): Body<NewOrder>,
) -> Result<Reply<Replaced>, Refusal> {
    use v1::replace_request::Which;
    let (order, request_id) = body.into_wire()?;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));
    let request = v1::ReplaceRequest { which, order: Some(order), request_id };
    let mut reply = orders.replace(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), Replaced::from(reply)))
}

/// Amends an order. The status is 200 once the amendment is authorised; the body has its outcome.
pub(crate) async fn amend(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(body): Body<Amend>,
) -> Result<Reply<Amended>, Refusal> {
    use v1::amend_request::Which;
    let Amend { quantity, price, lease, token, wait_ms, request_id } = body;
    let request_id = parse_request_id(request_id.as_deref())?;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));

    let request = v1::AmendRequest { which, quantity, price, lease, token, request_id, wait_ms };
    let mut reply = orders.amend(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), Amended::from(reply)))
}

/// Closes an order whose state at the exchange is unknown, on the word of an operator. Needs a reason.
pub(crate) async fn resolve(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<View>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    let order_id = id_of(&orders, name).await?;
    let request = v1::ResolveRequest { order_id, reason, request_id };
    let reply = orders.resolve(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header, View::from(reply.order.unwrap_or_default())))
}

pub(crate) async fn force_cancel(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<Canceled>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    let request = v1::ForceCancelRequest { order_id: id_of(&orders, name).await?, reason, request_id };
    let mut reply = orders.force_cancel(Request::new(request)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), reply.into()))
}

/// Acknowledges an unclaimed order, one that its bot did not save before it ended, and returns it.
pub(crate) async fn acknowledge(
    State(orders): State<Orders>,
    Name(name): Name,
    Body(why): Body<ChangeReason>,
) -> Result<Reply<View>, Refusal> {
    let (reason, request_id) = why.into_wire()?;
    // The service's reply has no order, so it is read first.
    let order = find(&orders, name).await?.order.unwrap_or_default();

    let request = v1::AcknowledgeOrderRequest { order_id: order.order_id, reason, request_id };
    let header = orders.acknowledge(Request::new(request)).await?.into_inner().header;
    Ok(Reply::new(header, order.into()))
}

/// Gives external orders to a strategy, or with `dry_run` lists those that it would get.
pub(crate) async fn adopt(
    State(orders): State<Orders>,
    Body(body): Body<Adopt>,
) -> Result<Reply<Adopted>, Refusal> {
    let mut reply = orders.adopt(Request::new(body.into_wire()?)).await?.into_inner();
    Ok(Reply::new(reply.header.take(), Adopted::from(reply)))
}

/// Returns the id of an order, for a method that takes no client order id.
async fn id_of(orders: &Orders, name: String) -> Result<u64, Refusal> {
    match name.parse() {
        Ok(id) => Ok(id),
        Err(_) => Ok(find(orders, name).await?.order.unwrap_or_default().order_id),
    }
}

pub(crate) async fn show(State(orders): State<Orders>, Name(name): Name) -> Result<Reply<View>, Refusal> {
    let reply = find(&orders, name).await?;
    Ok(Reply::new(reply.header, View::from(reply.order.unwrap_or_default())))
}

/// Returns one page of orders, newest first. The `Link` header leads to the next page, if there may be one.
pub(crate) async fn list(
    State(orders): State<Orders>,
    Parameters(page): Parameters<Page>,
) -> Result<Paged<View>, Refusal> {
    let request = page.to_wire()?;
    let reply = orders.list(Request::new(request)).await?.into_inner();
    let next = (reply.next_before > 0).then(|| next_link("/api/v1/orders", page.next(reply.next_before)));
    Ok(Paged(List::new(reply.header, reply.orders), next))
}

/// Sends an event for each change. Its id is the sequence number to resume after. The last event of a stream,
/// `error`, has the reason for its end.
pub(crate) async fn watch(
    State(orders): State<Orders>,
    Parameters(Watched { after, account, strategy, include_owned }): Parameters<Watched>,
    LastEventId(last_event_id): LastEventId,
) -> Result<Events<View>, Refusal> {
    // A browser reconnects with the same URL, so its `after` is older than the header. Without either, the
    // present number is looked up, so that the stream can begin with an id to resume after.
    let after_serial = match last_event_id.or(after) {
        Some(after) => after,
        None => present_serial(&orders).await?,
    };

    let request = v1::WatchOrdersRequest { account, strategy, after_serial, progress: false, include_owned };
    let changes = orders.watch(Request::new(request)).await?.into_inner();
    let events =
        changes.map_ok(|change| (change.order.unwrap_or_default().into(), Some(change.resume_after)));
    Ok(Events::new(events).after(after_serial))
}

impl EventData for View {
    const EVENT: &'static str = "order";
}

/// Looks an order up by its id or its client order id.
async fn find(orders: &Orders, name: String) -> Result<v1::GetOrderResponse, Refusal> {
    use v1::get_order_request::Which;
    let which = Some(identify_order(name, Which::OrderId, Which::ClientOrderId));
    Ok(orders.get(Request::new(v1::GetOrderRequest { which })).await?.into_inner())
}

/// Returns the current sequence number. Every reply has it in its header, so a list of one order is enough.
async fn present_serial(orders: &Orders) -> Result<u64, Refusal> {
    let request = v1::ListOrdersRequest { limit: 1, ..v1::ListOrdersRequest::default() };
    let header = orders.list(Request::new(request)).await?.into_inner().header;
    Ok(header.unwrap_or_default().serial)
}

/// Identifies the order by its id, or else by its client order id.
/// Each request has its own enum `W` for this choice, so the caller passes the two variants.
fn identify_order<W>(
    name: String,
    by_id: impl FnOnce(u64) -> W,
    by_client_id: impl FnOnce(String) -> W,
) -> W {
    match name.parse() {
        Ok(id) => by_id(id),
        Err(_) => by_client_id(name),
    }
}

/// Parses names of statuses, separated by commas, into the numbers of the protobuf enum.
fn parse_statuses(list: &str) -> Result<Vec<i32>, Refusal> {
    let mut statuses = Vec::new();
    for name in list.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        let variant = format!("ORDER_STATUS_{}", name.to_uppercase());
        let Some(status) = v1::OrderStatus::from_str_name(&variant) else {
            return Err(invalid_request(format!("status: unknown value {name:?}")));
        };
        statuses.push(i32::from(status));
    }
    Ok(statuses)
}

impl Page {
    fn to_wire(&self) -> Result<v1::ListOrdersRequest, Refusal> {
        let Self {
            account,
            strategy,
            symbol,
            status,
            from_ms,
            to_ms,
            before,
            limit,
            unresolved,
            include_owned,
            adopted,
        } = self;
        Ok(v1::ListOrdersRequest {
            account: account.clone(),
            strategy: strategy.clone(),
            symbol: symbol.clone(),
            statuses: parse_statuses(status)?,
            from_ms: *from_ms,
            to_ms: *to_ms,
            before: *before,
            limit: limit.unwrap_or(0),
            unresolved: *unresolved,
            include_owned: *include_owned,
            adopted: *adopted,
        })
    }

    /// Returns the query parameters of the next page.
    fn next(self, before: u64) -> impl Iterator<Item = (&'static str, String)> {
        let Self {
            account,
            strategy,
            symbol,
            status,
            from_ms,
            to_ms,
            before: _,
            limit,
            unresolved,
            include_owned,
            adopted,
        } = self;
        let texts = [("account", account), ("strategy", strategy), ("symbol", symbol), ("status", status)];
        let optional = [
            ("from_ms", from_ms.map(|ms| ms.to_string())),
            ("to_ms", to_ms.map(|ms| ms.to_string())),
            ("unresolved", unresolved.then(|| "true".to_owned())),
            ("include_owned", include_owned.then(|| "true".to_owned())),
            ("adopted", adopted.then(|| "true".to_owned())),
            ("before", Some(before.to_string())),
            ("limit", limit.map(|limit| limit.to_string())),
        ];

        // The link leaves out the parameters that the client did not give.
        let texts = texts.into_iter().filter(|(_, text)| !text.is_empty());
        let optional = optional.into_iter().filter_map(|(name, value)| Some((name, value?)));
        texts.chain(optional)
    }
}
