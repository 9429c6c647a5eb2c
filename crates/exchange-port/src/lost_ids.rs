//! Answers the query of an order under an id that a restore has taken from the log.
//!
//! The bot's records can be newer than the backup. The cluster has found such an order at the exchange, and has given it a new id.
//! Its client order id there still contains the old one.

use std::sync::Arc;

use tenure_client::v1;

use crate::Port;
use crate::cluster::Deadline;
use crate::order::{Order, has_flag};
use crate::query::Selector;
use crate::refusal::Refusal;

/// The last digits of a client order id at the exchange are the order's id, in this base.
const ID_DIGITS: usize = 9;
const ID_BASE: u32 = 36;

impl Port {
    /// Returns the restored order that had the selector's id, if it is among the account's newest orders. It shows that id.
    pub(crate) async fn find_restored(
        &self,
        selector: &Selector<'_>,
        deadline: Deadline,
    ) -> Result<Option<Arc<Order>>, Refusal> {
        let Some(id) = selector.id else { return Ok(None) };

        // On Spot a restored order belongs to no strategy.
        let request = v1::ListOrdersRequest {
            strategy: String::new(),
            include_owned: false,
            symbol: selector.symbol.unwrap_or_default().to_owned(),
            ..self.own_orders()
        };
        let mut orders = self.list_page(&request, deadline).await?.orders.into_iter();

        let restored = orders.find(|order| has_flag(order, "restored") && lost_id(order) == Some(id));
        let order = restored.and_then(|order| Order::of(v1::Order { order_id: id, ..order }));
        Ok(order.filter(|order| selector.selects(order)).map(Arc::new))
    }
}

fn lost_id(order: &v1::Order) -> Option<u64> {
    let name = &order.client_order_id;
    u64::from_str_radix(name.get(name.len().checked_sub(ID_DIGITS)?..)?, ID_BASE).ok()
}
