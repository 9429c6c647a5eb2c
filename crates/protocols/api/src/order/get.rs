//! Finds one order, in memory or in the history.
//!
//! Without a quorum the client gets `NO_QUORUM`, and `HISTORY_INCOMPLETE` if the index of this node is
//! incomplete.
//!
//! The *extent* of the history is the part that exists at one moment. The tombstone of an archived order
//! stays in memory, and maps its idempotency key to its id.

use consensus::archive::HistoryExtent;
use domain::orders::table::Row;
use tonic::Status;
use wire::v1;

use super::{Orders, find};
use crate::order::request::OrderRef;
use crate::refusal::{from_archive, from_read};

impl Orders {
    /// Returns the order with this id, client order id or idempotency key; `None` if there is no such order.
    pub(super) async fn get_any(
        &self,
        name: &OrderRef,
    ) -> Result<(v1::ReplyHeader, Option<v1::Order>), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;

        // One lock covers the memory and the extent of the history, so an order that moves there is not
        // missed.
        let (header, (in_memory, extent, tombstone_id)) = self.read_at(&reading, |view| {
            let in_memory = find(view.state, name).map(|found| view.order(&found.row));
            let tombstone_id = match name {
                OrderRef::Key(key) => view.state.orders().tombstone(key).map(|tombstone| tombstone.order),
                OrderRef::Id(_) | OrderRef::Client(_) => None,
            };
            let extent = in_memory.is_none().then(|| HistoryExtent::of(view.state));
            (in_memory, extent, tombstone_id)
        });
        let Some(extent) = extent else { return Ok((header, in_memory)) };

        let archive = self.replica.archive();
        let archived = match (name, tombstone_id) {
            (_, Some(id)) => archive.find(&extent, id).await,
            (OrderRef::Id(id), None) => archive.find(&extent, *id).await,
            (OrderRef::Client(client), None) => archive.find(&extent, client.order).await,
            (OrderRef::Key(key), None) => archive.by_key(&extent, key).await,
        };
        let archived = archived.map_err(|error| from_archive(&error))?;

        // The search used only the order id within a client order id. Its other part must match too, or the
        // id of another cluster would find an order of this one.
        let (_, shown) = self.read_at(&reading, |view| {
            let has_name = |row: &Row| match name {
                OrderRef::Client(client) => view.state.desk().client_order_id(row) == Some(*client),
                OrderRef::Id(_) | OrderRef::Key(_) => true,
            };
            archived.filter(has_name).map(|row| view.of_history(&row))
        });
        Ok((header, shown))
    }
}
