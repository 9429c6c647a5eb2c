//! Orders that the bot knows under a *former id*, which is not their id in the log.
//!
//! An *adopted* order was placed without the cluster, and an operator has given it to the strategy: its
//! former id is the exchange's. A *restored* order is newer than the backup from which the cluster was
//! restored: its former id is the lost cluster's. A *resized* stop has replaced one that was greater than its
//! position, and has the id of that one.
//!
//! The bot must never be shown such an order under another id, because it would take it for a second order.
//! So all JSON has [`Order::known_id`], and all commands have [`Order::id`].
//!
//! On Spot a restored order belongs to no strategy until it is adopted, so it is read from the log, not the
//! view.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{self, OrderType};
use tokio::time::{sleep, timeout_at};

use crate::Port;
use crate::cancel::cancel_result;
use crate::cluster::Deadline;
use crate::group::Group;
use crate::limits::{ADOPTED_PAGES_MAX, RESTORED_POLL_INTERVAL};
use crate::order::{Order, has_flag};
use crate::query::Selector;
use crate::refusal::Refusal;

/// The last digits of a client order id at the exchange are the order's id, in this base.
const ID_DIGITS: usize = 9;
const ID_BASE: u32 = 36;

/// The restored orders that the bot has asked for by their former ids, which shows them to be its own.
#[derive(Default)]
pub(crate) struct RecognizedOrders(Mutex<BTreeMap<u64, Arc<Order>>>);

impl RecognizedOrders {
    /// Adds those of a symbol that `orders` lacks.
    pub(crate) fn add_to(&self, orders: &mut Vec<Arc<Order>>, symbol: &str) {
        for restored in self.0.lock().values().filter(|order| order.terms.symbol == symbol) {
            if orders.iter().all(|order| order.id != restored.id) {
                orders.push(restored.clone());
            }
        }
    }
}

impl Port {
    /// Reads the strategy's adopted and resized orders of one symbol or of all into the view, which lacks
    /// those that have closed before the port started.
    pub(crate) async fn read_adopted(&self, symbol: Option<&str>, deadline: Deadline) -> Result<(), Refusal> {
        let request = v1::ListOrdersRequest {
            symbol: symbol.unwrap_or_default().to_owned(),
            adopted: true,
            ..self.own_orders()
        };
        let list = |request: v1::ListOrdersRequest| async move { self.list_page(&request, deadline).await };

        for order in newest_adopted(request, list).await?.into_iter().filter_map(Order::from_api) {
            self.view.apply(order);
        }
        Ok(())
    }

    /// Returns the restored order that had the selector's id, if it is among the account's newest orders.
    pub(crate) async fn find_restored(
        &self,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Arc<Order>>, Refusal> {
        let Some(id) = selector.id else { return Ok(None) };

        // The order may belong to no strategy, so this lists those of the whole account.
        let request = v1::ListOrdersRequest {
            strategy: String::new(),
            include_owned: false,
            symbol: selector.symbol.unwrap_or_default().to_owned(),
            ..self.own_orders()
        };
        let orders = self.list_page(&request, deadline).await?.orders;

        let is_of_other =
            |order: &v1::Order| !order.strategy.is_empty() && order.strategy != self.settings.strategy;
        let found = orders.into_iter().find(|order| lost_id(order) == Some(id) && !is_of_other(order));

        // A stop on futures that has triggered before the restore is found only as its order, and the bot
        // still asks for the stop. So the selector is tried on both forms.
        let forms = found.into_iter().flat_map(|order| [order.clone(), as_stop(order)]);
        let order = forms.filter_map(Order::from_api).find(|order| selector.selects(order)).map(Arc::new);
        self.recognized.0.lock().extend(order.iter().map(|order| (order.id, order.clone())));
        Ok(order)
    }

    /// Cancels the restored order that had the selector's id, and returns it once the exchange has confirmed
    /// that.
    pub(crate) async fn cancel_restored(
        &self,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Group, Refusal> {
        let found = self.find_restored(selector, deadline).await?;
        let Some(id) = found.filter(|order| !order.stage.is_closed()).map(|order| order.id) else {
            return Err(Refusal::not_open());
        };

        // A cancel with an unknown outcome may be in the log, so the order can still close in time.
        match self.send_cancel(id, deadline).await {
            Ok(_) | Err(tenure_client::Error::Unknown { .. }) => {}
            Err(error) => return Err(error.into()),
        }

        // On Spot the watch of the strategy's orders does not deliver this one, so it is polled.
        let poll = async {
            loop {
                sleep(RESTORED_POLL_INTERVAL).await;
                let Ok(Some(logged)) = self.get_order(Which::OrderId(id), deadline).await else { continue };
                let Some(order) = Order::from_api(logged) else { continue };
                // `cancel_result` takes a group, which here is the order alone.
                let Some(group) = Group::of_order(&Arc::new(order), |_| None) else { continue };

                if let Some(result) = cancel_result(&group, &[id]) {
                    return result;
                }
            }
        };
        timeout_at(deadline.limit, poll).await.unwrap_or_else(|_| Err(Refusal::cancel_unconfirmed(id)))
    }
}

/// Returns the orders in the first [`ADOPTED_PAGES_MAX`] pages of a request. `list` reads one page.
async fn newest_adopted<Page>(
    mut request: v1::ListOrdersRequest,
    list: impl Fn(v1::ListOrdersRequest) -> Page,
) -> Result<Vec<v1::Order>, tenure_client::Error>
where
    Page: Future<Output = Result<v1::ListOrdersResponse, tenure_client::Error>>,
{
    let mut orders = Vec::new();
    for _ in 0..ADOPTED_PAGES_MAX {
        let page = list(request.clone()).await?;
        orders.extend(page.orders);

        let is_last_page = page.next_before == 0;
        if is_last_page {
            return Ok(orders);
        }
        request.before = page.next_before;
    }

    tracing::warn!("a query has searched only the newest {ADOPTED_PAGES_MAX} pages for adopted orders");
    Ok(orders)
}

/// Returns the former id of an adopted or restored order.
pub(crate) fn former_id(order: &v1::Order) -> Option<u64> {
    match &order.former_order_id {
        Some(id) => id.parse().ok(),
        None => lost_id(order),
    }
}

/// Returns the id that a restored order had before, from the end of its client order id at the exchange.
fn lost_id(order: &v1::Order) -> Option<u64> {
    if !has_flag(order, "restored") {
        return None;
    }

    let name = &order.client_order_id;
    let start = name.len().checked_sub(ID_DIGITS)?;
    u64::from_str_radix(name.get(start..)?, ID_BASE).ok()
}

/// Returns an external order as a stop. If the log lacks its trigger, the average price of its fills takes
/// the place of that, or else its limit price, or else 0.
pub(crate) fn as_stop(order: v1::Order) -> v1::Order {
    if order.stop_price.is_some() || order.trailing_delta_bps.is_some() {
        return order;
    }

    let kind = match order.r#type() {
        kind @ (OrderType::TakeProfit | OrderType::TakeProfitLimit) => kind,
        _ if order.price.is_some() => OrderType::StopLossLimit,
        _ => OrderType::StopLoss,
    };
    let stop_price = order.average_price.as_deref().or(order.price.as_deref()).unwrap_or("0").to_owned();
    v1::Order { r#type: kind.into(), stop_price: Some(stop_price), ..order }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns both ids and the client order id that the bot is shown of the open external order 7.
    fn ids(flag: &str, order: v1::Order) -> (u64, u64, String) {
        let flags = vec!["external".to_owned(), flag.to_owned()];
        let status = v1::OrderStatus::Open.into();
        let order = Order::from_api(v1::Order { order_id: 7, flags, status, ..order }).unwrap();
        (order.id, order.known_id, order.client_id().to_owned())
    }

    /// The client order id looks like a key, and must keep its beginning.
    #[test]
    fn only_adoption_shows_the_exchanges_ids() {
        let by_hand =
            v1::Order { external_client_order_id: Some("1800000000000-a".into()), ..v1::Order::default() };
        assert_eq!(ids("", by_hand.clone()), (7, 7, "external-7".into()));

        let adopted = v1::Order { former_order_id: Some("900".into()), ..by_hand };
        assert_eq!(ids("adopted", adopted), (7, 900, "1800000000000-a".into()));
    }

    /// Each page has one order, and the oldest has the id 1.
    #[tokio::test]
    async fn search_for_adopted_orders_is_limited() {
        let limit = ADOPTED_PAGES_MAX as u64;
        for (newest, oldest_found) in [(1, 1), (limit, 1), (limit + 1, 2)] {
            let list = |request: v1::ListOrdersRequest| {
                let order_id = request.before.checked_sub(1).unwrap_or(newest);
                let orders = vec![v1::Order { order_id, ..v1::Order::default() }];
                let next_before = if order_id == 1 { 0 } else { order_id };
                std::future::ready(Ok(v1::ListOrdersResponse { header: None, orders, next_before }))
            };

            let found = newest_adopted(v1::ListOrdersRequest::default(), list).await.unwrap();
            let ids = Vec::from_iter(found.iter().map(|order| order.order_id));
            assert_eq!(ids, Vec::from_iter((oldest_found..=newest).rev()));
        }
    }

    #[test]
    fn restored_order_shows_its_lost_id() {
        let order = v1::Order { client_order_id: "tagtag1000000010".into(), ..v1::Order::default() };
        assert_eq!(ids("restored", order), (7, 36, "external-36".into()));
    }
}
