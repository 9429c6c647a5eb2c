//! Finds one order, in memory or in the history.
//!
//! Without a quorum the client gets `NO_QUORUM`, and `HISTORY_INCOMPLETE` if the index of this node is incomplete.

use consensus::archive::HistoryExtent;
use domain::orders::table::Row;
use tonic::Status;
use wire::v1;

use super::{Orders, find};
use crate::order::request::OrderRef;
use crate::refusal::{from_archive, from_read};

impl Orders {
    /// Returns the order with this id, client order id or key.
    pub(super) async fn get_any(
        &self,
        name: &OrderRef,
    ) -> Result<(v1::ReplyHeader, Option<v1::Order>), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let (header, (here, cut, entombed)) = self.look(&reading, |view| {
            let here = find(view.state, name).map(|found| view.order(&found.row));
            let entombed = match name {
                OrderRef::Key(key) => view.state.orders().tombstone(key).map(|tombstone| tombstone.order),
                OrderRef::Id(_) | OrderRef::Client(_) => None,
            };
            let cut = here.is_none().then(|| HistoryExtent::of(view.state));
            (here, cut, entombed)
        });
        let Some(cut) = cut else { return Ok((header, here)) };
        let archive = self.replica.archive();
        let past = match (name, entombed) {
            (_, Some(id)) => archive.find(&cut, id).await,
            (OrderRef::Id(id), None) => archive.find(&cut, *id).await,
            (OrderRef::Client(client), None) => archive.find(&cut, client.order).await,
            (OrderRef::Key(key), None) => archive.by_key(&cut, key).await,
        };
        let past = past.map_err(|error| from_archive(&error))?;
        let (_, shown) = self.look(&reading, |view| {
            let meant = |row: &Row| match name {
                OrderRef::Client(client) => view.state.client_order_id(row) == Some(*client),
                OrderRef::Id(_) | OrderRef::Key(_) => true,
            };
            past.filter(meant).map(|row| view.of_history(&row))
        });
        Ok((header, shown))
    }
}
