//! Queries and cancels an order under an id that a restore has taken from the log.
//!
//! The bot's records can be newer than the backup. The cluster has found such an order at the exchange, and
//! has given it a new id. Its client order id there still contains the old one. On Spot it belongs to no
//! strategy, so it is read from the log, not the view.

use std::sync::Arc;

use tenure_client::v1::get_order_request::Which;
use tenure_client::v1::{self, OrderType};
use tokio::time::{sleep, timeout_at};

use crate::Port;
use crate::cancel::cancel_result;
use crate::cluster::Deadline;
use crate::group::Group;
use crate::limits::RESTORED_POLL_INTERVAL;
use crate::order::{Order, has_flag};
use crate::query::Selector;
use crate::refusal::Refusal;

/// The last digits of a client order id at the exchange are the order's id, in this base.
const ID_DIGITS: usize = 9;
const ID_BASE: u32 = 36;

/// An order that the cluster has found at the exchange after a restore.
pub(crate) struct Restored {
    /// The id that it has in the log now.
    new_id: u64,
    /// The order, with the id that the bot knows.
    pub(crate) order: Arc<Order>,
}

impl Port {
    /// Returns the restored order that had the selector's id, if it is among the account's newest orders.
    pub(crate) async fn find_restored(
        &self,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Restored>, Refusal> {
        let Some(id) = selector.id else { return Ok(None) };

        // The order may belong to no strategy, so this lists those of the whole account.
        let request = v1::ListOrdersRequest {
            strategy: String::new(),
            include_owned: false,
            symbol: selector.symbol.unwrap_or_default().to_owned(),
            ..self.own_orders()
        };
        let mut orders = self.list_page(&request, deadline).await?.orders.into_iter();

        // The log may have a triggered stop as an ordinary order, so the selector is tried on both forms.
        let found = orders.find(|order| has_flag(order, "restored") && lost_id(order) == Some(id));
        let forms = found.into_iter().flat_map(|order| [order.clone(), as_triggered_stop(order)]);
        Ok(forms.filter_map(Restored::from_api).find(|restored| selector.selects(&restored.order)))
    }

    /// Cancels the restored order that had the selector's id, and returns it once the exchange has confirmed
    /// that.
    pub(crate) async fn cancel_restored(
        &self,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Group, Refusal> {
        let found = self.find_restored(selector, deadline).await?;
        let Some(Restored { new_id, order }) = found.filter(|found| !found.order.stage.is_closed()) else {
            return Err(Refusal::not_open());
        };

        // A cancel with an unknown outcome may be in the log, so the order can still close in time.
        match self.send_cancel(new_id, deadline).await {
            Ok(_) | Err(tenure_client::Error::Unknown { .. }) => {}
            Err(error) => return Err(error.into()),
        }

        // On Spot the watch of the strategy's orders does not deliver this one, so it is polled.
        let poll = async {
            loop {
                sleep(RESTORED_POLL_INTERVAL).await;
                let Ok(Some(logged)) = self.get_order(Which::OrderId(new_id), deadline).await else {
                    continue;
                };
                let Some(restored) = Restored::from_api(logged) else { continue };
                // `cancel_result` takes a group, which here is the order alone, under its old id.
                let Some(group) = Group::of_order(&restored.order, |_| None) else { continue };

                if let Some(result) = cancel_result(&group, &[order.id]) {
                    return result;
                }
            }
        };
        timeout_at(deadline.limit, poll).await.unwrap_or_else(|_| Err(Refusal::cancel_unconfirmed(order.id)))
    }
}

impl Restored {
    /// Converts an order of the log, and gives it its old id. `None` if it has none, or if a bot cannot be
    /// shown the order.
    fn from_api(order: v1::Order) -> Option<Self> {
        let new_id = order.order_id;
        let order = Order::from_api(v1::Order { order_id: lost_id(&order)?, ..order })?;
        Some(Self { new_id, order: Arc::new(order) })
    }
}

/// Returns an ordinary order as the stop that may have triggered it. A stop on futures that has triggered
/// before the restore is found only as its order, and the bot still asks for the stop. The log lacks the
/// trigger price, so the average price of its fills takes its place, or else its limit price.
fn as_triggered_stop(order: v1::Order) -> v1::Order {
    let kind = if order.price.is_some() { OrderType::StopLossLimit } else { OrderType::StopLoss };
    let stop_price = order.average_price.clone().or(order.price.clone());
    v1::Order { r#type: kind.into(), stop_price, ..order }
}

/// Returns the id that an order had before the restore, from the end of its client order id at the exchange.
fn lost_id(order: &v1::Order) -> Option<u64> {
    let name = &order.client_order_id;
    let start = name.len().checked_sub(ID_DIGITS)?;
    u64::from_str_radix(name.get(start..)?, ID_BASE).ok()
}
