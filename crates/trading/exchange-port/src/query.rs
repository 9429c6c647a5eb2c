//! Finds orders, lists and trades for queries. These show only the strategy's own, and never ask the
//! exchange.
//!
//! Open and recent orders come from the view, so their queries need no leader. Older ones are read from the
//! cluster's log.
//!
//! The bot knows an adopted or a restored order under its former id.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;
use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{ListOrdersRequest, OrderStatus};

use crate::Port;
use crate::cluster::Deadline;
use crate::group::Group;
use crate::limits::{CLOCK_DIFFERENCE_MS_MAX, SEARCHED_ORDERS_MAX};
use crate::name::Name;
use crate::order::{Fill, Order, Origin, Stage};
use crate::params::Params;
use crate::place::Outcome;
use crate::refusal::Refusal;
use crate::view::View;

/// The statuses of the closed orders that a bot may know.
const CLOSED: [OrderStatus; 4] =
    [OrderStatus::Filled, OrderStatus::Canceled, OrderStatus::Expired, OrderStatus::NeverPlaced];

/// The ids of one order in a request, or those of one list, which selects its stop leg. At least one id is
/// set.
pub(crate) struct Selector<'a> {
    pub(crate) symbol: Option<&'a str>,
    pub(crate) id: Option<u64>,
    pub(crate) name: Option<Name>,
    /// Whether the route of the request shows an order at all.
    pub(crate) is_shown: fn(&Order) -> bool,
    /// Returns the id under which the route shows an order: its own, or that of its list.
    pub(crate) shown_id: fn(&Order) -> Option<u64>,
}

/// The rows of a list that a request asks for.
#[derive(Clone, Copy)]
pub(crate) struct Range {
    from_id: Option<u64>,
    from_ms: Option<i64>,
    to_ms: Option<i64>,
    limit: usize,
}

impl<'a> Selector<'a> {
    /// Returns the selector of any order in one symbol or in all, to which the caller adds an id.
    pub(crate) fn in_symbol(symbol: Option<&'a str>) -> Self {
        Self { symbol, id: None, name: None, is_shown: |_| true, shown_id: |order| Some(order.known_id) }
    }

    /// Parses the symbol, and the ids in the parameters with these names.
    pub(crate) fn parse(params: &'a Params, id_name: &str, client_id_name: &str) -> Result<Self, Refusal> {
        let symbol = params.required("symbol")?;
        let id = params.number(id_name)?;
        let client_id = params.text(client_id_name)?;

        if id.is_none() && client_id.is_none() {
            return Err(Refusal::missing_either(client_id_name, id_name));
        }
        let name = client_id.map(|client_id| Name::order(symbol, client_id));
        Ok(Self { id, name, ..Self::in_symbol(Some(symbol)) })
    }

    /// Whether an order has the id, the symbol and the name, as far as they are set.
    ///
    /// The id of the log counts too: a bot that has seen an order before its adoption must not be told that
    /// it is gone.
    pub(crate) fn selects(&self, order: &Order) -> bool {
        self.id.is_none_or(|id| id == order.id || Some(id) == (self.shown_id)(order))
            && self.symbol.is_none_or(|symbol| symbol == order.terms.symbol)
            && self.name.as_ref().is_none_or(|name| order.names().contains(name))
            && (self.is_shown)(order)
    }

    /// Returns the order in the view that the selector's id means, unless it still waits for its
    /// authorisation.
    ///
    /// A former id can equal an id of the log. An order that the bot is shown under the id goes first, then
    /// one that the lease covers, then an open one, then the newest.
    fn by_id_in(&self, view: &View) -> Option<Arc<Order>> {
        let orders = view.with_id(self.id?).into_iter();
        orders.filter(|order| order.stage != Stage::Held && self.selects(order)).max_by_key(|order| {
            let is_known_by_id = self.id == (self.shown_id)(order);
            (is_known_by_id, order.origin != Origin::Foreign, !order.stage.is_closed(), order.created_ms)
        })
    }
}

impl Range {
    /// Parses the range. The parameter with the first id has another name for orders than for trades.
    pub(crate) fn parse(params: &Params, from_id_name: &str) -> Result<Self, Refusal> {
        Ok(Self {
            from_ms: params.time_ms("startTime")?,
            to_ms: params.time_ms("endTime")?,
            from_id: params.number(from_id_name)?,
            limit: params.limit()?,
        })
    }

    /// Returns the first id as the log has it, if the view has its order among those that `rows` selects.
    ///
    /// A bot begins with an id that it has seen, or with the next number. Either can stem from a former id.
    fn first_id_in(&self, view: &View, rows: &Selector<'_>) -> Option<u64> {
        let from_id = self.from_id?;
        [0, 1].into_iter().find_map(|distance| {
            let seen = Selector { id: Some(from_id.checked_sub(distance)?), name: None, ..*rows };
            Some(seen.by_id_in(view)?.id + distance)
        })
    }

    /// Returns whether the request names a first id or a first time.
    fn has_start(&self) -> bool {
        self.from_id.is_some() || self.from_ms.is_some()
    }

    /// Returns whether a search from new to old can stop after `orders`. `is_row` selects the orders that the
    /// answer can list.
    ///
    /// With a first id, the search must have got back to that id. Without any start, it must have enough rows
    /// for a full answer. With only a first time, it goes on to the end of the range, because the answer has
    /// the oldest rows.
    pub(crate) fn is_covered(&self, orders: &[Arc<Order>], is_row: impl Fn(&Order) -> bool) -> bool {
        match self.from_id {
            Some(from_id) => orders.last().is_some_and(|oldest| oldest.id <= from_id),
            None => !self.has_start() && orders.iter().filter(|order| is_row(order)).count() >= self.limit,
        }
    }

    fn contains(&self, id: i64, time_ms: i64) -> bool {
        let times = self.from_ms.unwrap_or(i64::MIN)..=self.to_ms.unwrap_or(i64::MAX);
        self.from_id.is_none_or(|from_id| id >= from_id.cast_signed()) && times.contains(&time_ms)
    }

    /// Returns the rows in the range, by ascending id. Each row comes with its id and its time.
    pub(crate) fn select<T>(&self, rows: impl Iterator<Item = (i64, i64, T)>) -> impl Iterator<Item = T> {
        let mut rows = Vec::from_iter(rows.filter(|(id, time_ms, _)| self.contains(*id, *time_ms)));
        rows.sort_by_key(|(id, ..)| *id);

        // If there are too many, a range with a start gets the oldest, and any other the newest.
        let skipped = if self.has_start() { 0 } else { rows.len().saturating_sub(self.limit) };
        rows.into_iter().skip(skipped).take(self.limit).map(|(.., row)| row)
    }
}

impl Port {
    /// Returns the order that a query names. A client order id that was used several times finds its newest
    /// order. If the strategy has none, it looks among the restored orders.
    pub(crate) async fn queried_order(
        self: &Arc<Self>,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Arc<Order>, Refusal> {
        let group = self.find_or_search(selector, deadline).await?;
        let order = group.iter().flat_map(Group::orders).find(|order| selector.selects(order));
        match order {
            Some(order) => Ok(order.clone()),
            None => self.find_restored(selector, deadline).await?.ok_or_else(Refusal::no_such_order),
        }
    }

    /// Returns the open and closed orders of one symbol or of all in a range, of those that the route shows.
    pub(crate) async fn orders_in(
        &self,
        symbol: Option<&str>,
        range: &Range,
        is_shown: fn(&Order) -> bool,
        deadline: Deadline,
    ) -> Result<Vec<Arc<Order>>, Refusal> {
        let rows = Selector { is_shown, ..Selector::in_symbol(symbol) };
        let range = self.range_in_log(*range, &rows, deadline).await?;
        let is_enough = |orders: &[Arc<Order>]| range.is_covered(orders, is_shown);
        let orders = self.search(symbol, Some(&range), deadline, is_enough).await?;

        let shown = orders.into_values().filter(|order| is_shown(order) && !order.is_idle_stand_in());
        Ok(range.select(shown.map(|order| (order.id.cast_signed(), order.created_ms, order))).collect())
    }

    /// Returns a range with its first id as the log has it, because orders are listed by that id. `rows`
    /// selects the orders of the answer.
    pub(crate) async fn range_in_log(
        &self,
        range: Range,
        rows: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Range, Refusal> {
        if range.from_id.is_some() && range.first_id_in(&self.view, rows).is_none() {
            self.read_adopted(rows.symbol, deadline).await?;
        }
        Ok(Range { from_id: range.first_id_in(&self.view, rows).or(range.from_id), ..range })
    }

    /// Answers a query of trades: the fills in a range, of one order or of a whole symbol, each as `row`
    /// writes it.
    pub(crate) async fn trades(
        self: &Arc<Self>,
        params: &Params,
        row: fn(&Order, &Fill) -> Value,
        deadline: Deadline,
    ) -> Result<Value, Refusal> {
        let symbol = params.required("symbol")?;
        let range = Range::parse(params, "fromId")?;

        // The times of fills are the exchange's, so the range must begin well after the time from which the
        // view is complete.
        let is_within_view = range
            .from_ms
            .is_some_and(|from_ms| from_ms > self.view.complete_after_ms() + CLOCK_DIFFERENCE_MS_MAX);

        // The fills come from one order, from the view alone, or from a search of the log.
        let order_id = params.number("orderId")?;
        let mut orders = match order_id {
            Some(id) => {
                let selector = Selector { id: Some(id), ..Selector::in_symbol(Some(symbol)) };
                match self.find(&selector, deadline).await? {
                    Some(order) => vec![order],
                    None => Vec::from_iter(self.find_restored(&selector, deadline).await?),
                }
            }
            None if is_within_view => self.view.list(Some(symbol), |order| !order.fills.is_empty()),
            // An order can be filled long after its submission, so the range does not narrow the search.
            // `|_| false` never ends it early.
            None => self.search(Some(symbol), None, deadline, |_| false).await?.into_values().collect(),
        };

        // Freqtrade looks for the fee of an order among the trades of its symbol.
        if order_id.is_none() {
            self.recognized.add_to(&mut orders, symbol);
        }

        let fills = orders.iter().flat_map(|order| order.fills.iter().map(move |fill| (order, fill)));
        let rows = fills.map(|(order, fill)| (fill.trade_id, fill.time_ms, (order, fill)));
        Ok(range.select(rows).map(|(order, fill)| row(order, fill)).collect())
    }

    /// Returns the group of the order that a request names, also if only the log still has it.
    pub(crate) async fn find_or_search(
        self: &Arc<Self>,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Group>, Refusal> {
        let mut order = self.find(selector, deadline).await?;

        // The log finds an order by its whole key, whose timestamp is unknown here. So an older order needs a
        // search.
        if order.is_none() && selector.id.is_none() {
            let is_found = |orders: &[Arc<Order>]| orders.iter().any(|order| selector.selects(order));
            let orders = self.search(selector.symbol, None, deadline, is_found).await?;
            order = orders.into_values().rev().find(|order| selector.selects(order));
        }
        let Some(order) = order else { return Ok(None) };

        // This reads whatever the view lacks of the group, so that a missing leg is never taken for a missing
        // order.
        self.complete_group(order.id, deadline).await?;
        Ok(self.view.group(order.id))
    }

    /// Returns the order that a request names. If it has both ids, they must belong to the same order.
    pub(crate) async fn find(
        self: &Arc<Self>,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Arc<Order>>, Refusal> {
        let order = match (selector.id, &selector.name) {
            (Some(id), _) => self.find_by_id(id, selector, deadline).await?,
            (None, Some(name)) => self.find_by_name(name).await?,
            (None, None) => None,
        };
        Ok(order.filter(|order| selector.selects(order)))
    }

    /// Returns the order that the selector's id means, from the view or else from the log.
    async fn find_by_id(
        self: &Arc<Self>,
        id: u64,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Arc<Order>>, Refusal> {
        let in_view = || selector.by_id_in(&self.view);

        // An id that the view lacks is first taken for one of the log, and then for a former one.
        let cached = in_view().map(|order| order.id);
        self.complete_group(cached.unwrap_or(id), deadline).await?;

        // A stop that was canceled before the port started can have a resized successor.
        let may_have_successor =
            |order: &Order| cached.is_none() && order.stage == Stage::Canceled && order.terms.has_trigger();
        if in_view().is_none_or(|order| (selector.shown_id)(&order) != Some(id) || may_have_successor(&order))
        {
            self.read_adopted(selector.symbol, deadline).await?;
        }
        Ok(in_view())
    }

    /// Reads the group of an order from the log, unless the view has all of it.
    async fn complete_group(self: &Arc<Self>, id: u64, deadline: Deadline) -> Result<(), Refusal> {
        if self.view.group(id).is_none() {
            self.read_group(Which::OrderId(id), deadline).await?;
        }
        Ok(())
    }

    /// Returns the newest order in the view with this name.
    async fn find_by_name(&self, name: &Name) -> Result<Option<Arc<Order>>, Refusal> {
        let newest = || self.view.newest(name);

        // An order that is being placed must not be reported as absent, so this waits for its answer. An
        // order that is open already needs no answer to be canceled.
        let is_open = newest().is_some_and(|order| !order.stage.is_closed());
        if !is_open && let Some(Outcome::Unknown) = self.placements.outcome(name).await {
            return Err(Refusal::unknown("it is not known yet whether the cluster has this order"));
        }
        Ok(newest())
    }

    /// Returns orders of one symbol or of all, by id: all that are visible in the view, and closed ones from
    /// the log.
    ///
    /// The log is read from new to old, within the times of `submitted`, until the orders from it satisfy
    /// `is_enough`, or their number reaches [`SEARCHED_ORDERS_MAX`].
    pub(crate) async fn search(
        &self,
        symbol: Option<&str>,
        submitted: Option<&Range>,
        deadline: Deadline,
        is_enough: impl Fn(&[Arc<Order>]) -> bool,
    ) -> Result<BTreeMap<u64, Arc<Order>>, Refusal> {
        let mut request = ListOrdersRequest {
            symbol: symbol.unwrap_or_default().to_owned(),
            statuses: CLOSED.map(Into::into).into(),
            ..self.own_orders()
        };
        if let Some(range) = submitted {
            // Binance's range includes its end, and the cluster's does not.
            request.from_ms = range.from_ms;
            request.to_ms = range.to_ms.map(|to_ms| to_ms + 1);
        }

        let mut closed = Vec::new();
        loop {
            let page = self.list_page(&request, deadline).await?;
            closed.extend(page.orders.into_iter().filter_map(Order::from_api).map(Arc::new));

            let is_last_page = page.next_before == 0;
            if is_last_page || is_enough(&closed) {
                break;
            }
            if closed.len() >= SEARCHED_ORDERS_MAX {
                tracing::warn!(
                    symbol,
                    "a query has searched only the newest {SEARCHED_ORDERS_MAX} closed orders"
                );
                break;
            }
            request.before = page.next_before;
        }

        // Only the view joins the legs of an adopted list.
        for order in closed.iter().filter(|order| order.origin == Origin::Adopted) {
            self.view.apply(Order::clone(order));
        }

        // The view's version of an order replaces the log's, so that no list is ahead of the user data
        // stream.
        let orders = closed.into_iter().chain(self.view.list(symbol, |_| true));
        let mut orders = BTreeMap::from_iter(orders.map(|order| (order.id, order)));

        // For the bot a resized stop and the one that it has replaced are one order.
        for (replaced, successor) in Vec::from_iter(orders.values().filter_map(|order| order.resizing())) {
            orders.remove(if orders.get(&successor).is_none_or(|order| order.stage.is_placed()) {
                &replaced
            } else {
                &successor
            });
        }
        Ok(orders)
    }
}

#[cfg(test)]
mod tests {
    use tenure_client::v1;

    use super::*;
    use crate::spot::DIALECT;

    /// Returns a view of orders, each given by its id, its former id if it is adopted, and its status. A
    /// higher id is newer.
    fn view(orders: &[(u64, Option<u64>, OrderStatus)]) -> View {
        let view = View::new(DIALECT.order_events);
        for &(id, former_id, status) in orders {
            let order = v1::Order {
                order_id: id,
                former_order_id: former_id.map(|id| id.to_string()),
                flags: Vec::from_iter(former_id.map(|_| "adopted".to_owned())),
                status: status.into(),
                updated_at_ms: id.cast_signed(),
                ..v1::Order::default()
            };
            view.apply(Order::from_api(order).unwrap());
        }
        view
    }

    fn found(view: &View, id: u64) -> Option<u64> {
        Selector { id: Some(id), ..Selector::in_symbol(None) }.by_id_in(view).map(|order| order.id)
    }

    /// The adopted order 7 has the former id 9, which the log has later given to an order of the bot.
    #[test]
    fn shared_id_means_the_open_order() {
        use OrderStatus::{Filled, Open};
        for (adopted, submitted, expected) in [(Open, Filled, 7), (Filled, Open, 9), (Filled, Filled, 9)] {
            assert_eq!(found(&view(&[(7, Some(9), adopted), (9, None, submitted)]), 9), Some(expected));
        }
    }

    /// The former id of order 7 is the id of order 8 in the log, which the bot knows as 900.
    #[test]
    fn known_id_precedes_id_of_log() {
        let view = view(&[(7, Some(8), OrderStatus::Filled), (8, Some(900), OrderStatus::Open)]);
        assert_eq!([7, 8, 900, 901].map(|id| found(&view, id)), [Some(7), Some(7), Some(8), None]);
    }

    #[test]
    fn range_begins_at_former_id() {
        let view = view(&[(7, Some(900), OrderStatus::Open), (9, None, OrderStatus::Open)]);
        let first = |id| {
            let range = Range { from_id: Some(id), from_ms: None, to_ms: None, limit: 1 };
            range.first_id_in(&view, &Selector::in_symbol(None))
        };
        assert_eq!([0, 9, 10, 900, 901, 902].map(first), [None, Some(9), Some(10), Some(7), Some(8), None]);
    }
}
