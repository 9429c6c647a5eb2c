//! Queries of orders and trades. They show only the strategy's own, and never ask the exchange.
//!
//! Open and recent orders come from the view, so their queries need no leader. Older ones are read from the log.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{ListOrdersRequest, OrderStatus};

use crate::cluster::Deadline;
use crate::limits::{CLOCK_DIFFERENCE_MS_MAX, SEARCHED_ORDERS_MAX};
use crate::order::{Order, Stage};
use crate::params::Params;
use crate::place::Outcome;
use crate::refusal::Refusal;
use crate::{Port, json};

/// The statuses of the closed orders that a bot may know.
const CLOSED: [OrderStatus; 4] =
    [OrderStatus::Filled, OrderStatus::Canceled, OrderStatus::Expired, OrderStatus::NeverPlaced];

/// The names of one order in a request. At least one id is set.
pub(crate) struct Selector<'a> {
    symbol: &'a str,
    id: Option<u64>,
    client_id: Option<&'a str>,
}

/// The rows of a list that a request asks for.
struct Range {
    from_id: Option<u64>,
    from_ms: Option<i64>,
    to_ms: Option<i64>,
    limit: usize,
}

impl<'a> Selector<'a> {
    pub(crate) fn parse(params: &'a Params, id: &str, client_id: &str) -> Result<Self, Refusal> {
        match (params.required("symbol")?, params.number(id)?, params.text(client_id)?) {
            (_, None, None) => Err(Refusal::missing_either(client_id, id)),
            (symbol, id, client_id) => Ok(Self { symbol, id, client_id }),
        }
    }

    fn matches(&self, order: &Order) -> bool {
        order.terms.symbol == self.symbol && self.client_id.is_none_or(|id| id == order.client_id())
    }
}

impl Range {
    fn parse(params: &Params, from_id: &str) -> Result<Self, Refusal> {
        let (from_ms, to_ms) = (params.time_ms("startTime")?, params.time_ms("endTime")?);
        Ok(Self { from_id: params.number(from_id)?, from_ms, to_ms, limit: params.limit()? })
    }

    fn has_start(&self) -> bool {
        self.from_id.is_some() || self.from_ms.is_some()
    }

    /// Selects rows, each with its id and its time: the oldest after a start, and otherwise the newest.
    fn select<T>(&self, rows: impl Iterator<Item = (i64, i64, T)>) -> impl Iterator<Item = T> {
        let is_within = |(id, time_ms, _): &(i64, i64, T)| {
            self.from_id.is_none_or(|from_id| *id >= from_id.cast_signed())
                && (self.from_ms.unwrap_or(i64::MIN)..=self.to_ms.unwrap_or(i64::MAX)).contains(time_ms)
        };
        let mut rows = Vec::from_iter(rows.filter(is_within));
        rows.sort_by_key(|(id, ..)| *id);
        let skipped = if self.has_start() { 0 } else { rows.len().saturating_sub(self.limit) };
        rows.into_iter().skip(skipped).take(self.limit).map(|(.., row)| row)
    }
}

impl Port {
    pub(crate) async fn query_order(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let selector = Selector::parse(params, "orderId", "origClientOrderId")?;
        let mut order = self.find(&selector, deadline).await?;
        if order.is_none() && selector.id.is_none() {
            let is_found = |orders: &[Arc<Order>]| orders.iter().any(|order| selector.matches(order));
            let orders = self.search(selector.symbol, None, deadline, is_found).await?;
            order = orders.into_values().rev().find(|order| selector.matches(order));
        }
        Ok(json::queried(&*order.ok_or_else(Refusal::no_such_order)?))
    }

    pub(crate) fn open_orders(&self, params: &Params) -> Result<Value, Refusal> {
        let open = self.view.list(params.text("symbol")?, |order| !order.stage.is_closed());
        Ok(open.iter().map(|order| json::queried(order)).collect())
    }

    pub(crate) async fn all_orders(&self, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
        let (symbol, range) = (params.required("symbol")?, Range::parse(params, "orderId")?);
        let is_enough = |orders: &[Arc<Order>]| match range.from_id {
            Some(from_id) => orders.last().is_some_and(|order| order.id <= from_id),
            None => !range.has_start() && orders.len() >= range.limit,
        };
        let orders = self.search(symbol, Some(&range), deadline, is_enough).await?;
        let rows = orders.values().map(|order| (order.id.cast_signed(), order.created_ms, order));
        Ok(range.select(rows).map(|order| json::queried(order)).collect())
    }

    pub(crate) async fn trades(
        self: &Arc<Self>,
        params: &Params,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let (symbol, range) = (params.required("symbol")?, Range::parse(params, "fromId")?);
        let is_recent = range
            .from_ms
            .is_some_and(|from_ms| from_ms > self.view.complete_after_ms() + CLOCK_DIFFERENCE_MS_MAX);
        let orders = match params.number("orderId")? {
            id @ Some(_) => {
                Vec::from_iter(self.find(&Selector { symbol, id, client_id: None }, deadline).await?)
            }
            None if is_recent => self.view.list(Some(symbol), |order| !order.fills.is_empty()),
            // An order can be filled long after its submission, so the range does not narrow the search.
            None => self.search(symbol, None, deadline, |_| false).await?.into_values().collect(),
        };
        let fills = orders.iter().flat_map(|order| order.fills.iter().map(move |fill| (order, fill)));
        let rows = fills.map(|(order, fill)| (fill.trade_id, fill.time_ms, (order, fill)));
        Ok(range.select(rows).map(|(order, fill)| json::trade(order, fill)).collect())
    }

    /// Returns any order by the cluster's id, or the newest in the view by the bot's. Waits for the answer to one that is being placed.
    pub(crate) async fn find(
        self: &Arc<Self>,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Arc<Order>>, Refusal> {
        let order = match (selector.id, selector.client_id) {
            (Some(id), _) => {
                if self.view.get(id).is_none() {
                    self.read(Which::OrderId(id), deadline).await?;
                }
                self.view.get(id).filter(|order| order.stage != Stage::Held)
            }
            (None, client_id) => {
                let newest = |id| self.view.newest(id, Some(selector.symbol)).map(|entry| entry.order);
                let id = client_id.unwrap_or_default();
                // An open order needs no answer to be canceled.
                if newest(id).is_none_or(|order| order.stage.is_closed())
                    && let Some(Outcome::Unknown) = self.placements.outcome(id).await
                {
                    return Err(Refusal::unknown("it is not known yet whether the cluster has this order"));
                }
                newest(id)
            }
        };
        Ok(order.filter(|order| selector.matches(order)))
    }

    /// Returns the orders of a symbol in the view, and the newest closed ones in the log until those are enough.
    async fn search(
        &self,
        symbol: &str,
        submitted: Option<&Range>,
        deadline: Deadline,
        is_enough: impl Fn(&[Arc<Order>]) -> bool,
    ) -> Result<BTreeMap<u64, Arc<Order>>, Refusal> {
        let (from_ms, to_ms) =
            submitted.map(|it| (it.from_ms, it.to_ms.map(|to_ms| to_ms + 1))).unwrap_or_default();
        let (statuses, own) = (CLOSED.map(Into::into).into(), self.own_orders());
        let mut request = ListOrdersRequest { symbol: symbol.to_owned(), statuses, from_ms, to_ms, ..own };
        let mut closed = Vec::new();
        loop {
            let page = self.page(&request, deadline).await?;
            closed.extend(page.orders.into_iter().filter_map(Order::of).map(Arc::new));
            request.before = page.next_before;
            if request.before == 0 || is_enough(&closed) {
                break;
            }
            if closed.len() >= SEARCHED_ORDERS_MAX {
                tracing::warn!(
                    symbol,
                    "a query has searched only the newest {SEARCHED_ORDERS_MAX} closed orders"
                );
                break;
            }
        }
        // The view wins, so that no list is ahead of the user data stream.
        let orders = closed.into_iter().chain(self.view.list(Some(symbol), |_| true));
        Ok(orders.map(|order| (order.id, order)).collect())
    }
}
