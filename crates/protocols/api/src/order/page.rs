//! Pages of the order list, and of the changes that a watcher receives. Their size is limited, because the
//! state is locked meanwhile.
//!
//! Without a quorum a list is refused as `NO_QUORUM`, and with an incomplete index as `HISTORY_INCOMPLETE`. A
//! page that reaches a limit ends early, and says where the next one begins.
//!
//! Open and recent orders are in memory, and older ones in the history on disk. A *step* reads both for one
//! range of ids.

use std::cmp::Reverse;

use consensus::Reading;
use consensus::archive::{HistoryExtent, Query};
use domain::desk::books;
use domain::orders::OrderId;
use domain::orders::filter::Filter;
use domain::orders::order::{Order, TermAndTime};
use domain::orders::table::Stage;
use domain::{Serial, WallClockOffset};
use tonic::Status;
use wire::v1;

use super::Orders;
use crate::faults::RequestErrors;
use crate::limits::{
    LIST_BYTES_MAX, LIST_STEPS_MAX, ORDER_ROW_BYTES, ORDER_ROWS_DEFAULT, ORDER_ROWS_MAX, ORDERS_LOOKED_AT_MAX,
};
use crate::order::enums;
use crate::order::view::View;
use crate::refusal::{Reason, from_archive, from_read};

/// An id below that of every order. A page that is complete from here is the last one.
const END_OF_LIST: OrderId = OrderId(Serial(0));

/// A list request: filter, position and page size.
#[derive(Debug)]
pub(super) struct Listing {
    selection: Selection,
    /// Whether only unresolved and orphaned orders are listed.
    unresolved: bool,
    /// Only orders with a lower id are listed.
    before: OrderId,
    limit: usize,
}

/// The orders that a list or a watch shows.
#[derive(Debug)]
pub(super) struct Selection {
    filter: Filter,
    /// The filter of a strategy also selects the external orders that count for it. Unless it has adopted
    /// them, its bot gets them only on request, because it cannot cancel them.
    include_owned: bool,
    only_adopted: bool,
}

/// The page that is being built, with orders of descending ids.
#[derive(Debug, Default)]
struct Page {
    orders: Vec<v1::Order>,
    bytes: usize,
    is_full: bool,
}

/// The matching orders in memory, and a reference to the history at the same moment.
struct PageStep {
    orders: Vec<v1::Order>,
    /// All matching orders with this id or a higher one are included.
    complete_from: OrderId,
    /// `None` if no order in the history can match.
    history: Option<HistoryExtent>,
    present: TermAndTime,
}

impl Selection {
    pub(super) fn of_watch(request: &v1::WatchOrdersRequest) -> Result<Self, Status> {
        let mut faults = RequestErrors::default();
        let account = faults.filter("account", &request.account);
        let strategy = faults.filter("strategy", &request.strategy);
        faults.into_result(Reason::Invalid)?;
        Ok(Self {
            filter: Filter { account, strategy, ..Filter::default() },
            include_owned: request.include_owned,
            only_adopted: false,
        })
    }

    pub(super) fn meets(&self, order: &Order, present: TermAndTime) -> bool {
        let is_unwanted_external =
            self.filter.strategy.is_some() && !self.include_owned && order.acting_strategy().is_none();
        !is_unwanted_external
            && (!self.only_adopted || order.is_adopted() || order.former_id().is_some())
            && self.filter.meets(order, present)
    }
}

impl TryFrom<&v1::ListOrdersRequest> for Listing {
    type Error = Status;

    fn try_from(request: &v1::ListOrdersRequest) -> Result<Self, Status> {
        let mut faults = RequestErrors::default();
        let statuses: Option<_> = request.statuses.iter().map(|number| parse_status(*number)).collect();
        if statuses.is_none() {
            faults.add_error("statuses", "one of them is not a status");
        }
        let filter = Filter {
            account: faults.filter("account", &request.account),
            strategy: faults.filter("strategy", &request.strategy),
            symbol: faults.filter("symbol", &request.symbol),
            statuses: statuses.unwrap_or_default(),
            from_ms: request.from_ms,
            to_ms: request.to_ms,
        };
        faults.into_result(Reason::Invalid)?;

        // Protobuf sends an unset number as 0.
        let before = if request.before == 0 { u64::MAX } else { request.before };
        let limit = match request.limit as usize {
            0 => ORDER_ROWS_DEFAULT,
            limit => limit.min(ORDER_ROWS_MAX),
        };
        let selection =
            Selection { filter, include_owned: request.include_owned, only_adopted: request.adopted };
        Ok(Self { selection, unresolved: request.unresolved, before: OrderId(Serial(before)), limit })
    }
}

fn parse_status(status: i32) -> Option<domain::orders::Status> {
    enums::status(v1::OrderStatus::try_from(status).ok()?)
}

impl Listing {
    /// Returns the matching orders in memory, newest first, as far as the limits of one step allow. `room` is
    /// the number of orders that still fit on the page.
    fn step_in_memory(&self, view: View<'_>, before: OrderId, room: usize) -> PageStep {
        // A settled order is never unresolved, so it can be skipped without reading it.
        let may_match =
            |stage: Stage| self.selection.filter.may_match(stage) && !(self.unresolved && stage.is_settled);
        let mut rows = view.state.orders().before(before, may_match).enumerate();

        let mut orders = Vec::new();
        let mut bytes = 0;
        let mut last_read = before;
        let complete_from = loop {
            let Some((rows_read, order)) = rows.next() else { break END_OF_LIST };
            if rows_read == ORDERS_LOOKED_AT_MAX || orders.len() == room || bytes > LIST_BYTES_MAX {
                break last_read;
            }

            last_read = order.id;
            if self.meets(order, view) {
                let shown = view.order(order);
                bytes += bytes_of(&shown);
                orders.push(shown);
            }
        };

        // Unresolved orders are always in memory.
        let may_be_history = self.selection.filter.may_be_history() && !self.unresolved;
        let history = may_be_history.then(|| HistoryExtent::of(view.state));
        PageStep { orders, complete_from, history, present: view.present }
    }

    fn meets(&self, order: &Order, view: View<'_>) -> bool {
        self.selection.meets(order, view.present)
            // An orphaned order is an open one of a direct account whose bot has lost the lease.
            && (!self.unresolved || order.is_unresolved(view.present) || books::is_orphaned(view.state.desk(), order))
    }
}

impl Page {
    /// Adds orders with lower ids than those before. Returns the id from which on the page is complete.
    fn add(&mut self, mut orders: Vec<v1::Order>, complete_from: OrderId, limit: usize) -> OrderId {
        // Below `complete_from` either the memory or the history was not read. The next step reads both
        // there.
        orders.sort_unstable_by_key(|order| Reverse(order.order_id));
        let mut orders =
            orders.into_iter().take_while(|order| order.order_id >= complete_from.0.0).peekable();

        while let Some(order) = orders.next() {
            self.bytes += bytes_of(&order);
            let id = OrderId(Serial(order.order_id));
            self.orders.push(order);

            // Orders that do not fit must be on the next page, so it begins right below this one.
            self.is_full = self.orders.len() >= limit || self.bytes > LIST_BYTES_MAX;
            if self.is_full && orders.peek().is_some() {
                return id;
            }
        }
        complete_from
    }
}

impl Orders {
    /// Returns one page, and the id before which the next one begins. 0 means that this is the last page.
    pub(super) async fn list_page(
        &self,
        listing: Listing,
    ) -> Result<(v1::ReplyHeader, Vec<v1::Order>, u64), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;

        // A step locks the state only briefly, and can find few matches or none. So a page takes several
        // steps.
        let mut page = Page::default();
        let mut before = listing.before;
        let mut steps = 0;
        loop {
            let room = listing.limit - page.orders.len();
            let (header, orders, complete_from) = self.list_step(&reading, &listing, before, room).await?;
            before = page.add(orders, complete_from, listing.limit);

            steps += 1;
            if page.is_full || steps == LIST_STEPS_MAX || before == END_OF_LIST {
                return Ok((header, page.orders, before.0.0));
            }
        }
    }

    /// Returns some orders from a consistent view of memory and history, and the id from which on they are
    /// complete.
    async fn list_step(
        &self,
        reading: &Reading,
        listing: &Listing,
        before: OrderId,
        room: usize,
    ) -> Result<(v1::ReplyHeader, Vec<v1::Order>, OrderId), Status> {
        // One lock covers the memory and the extent of the history, so an order that moves there is listed
        // once.
        let (header, step) = self.read_at(reading, |view| listing.step_in_memory(view, before, room));
        let PageStep { mut orders, complete_from, history, present } = step;
        let Some(extent) = history else { return Ok((header, orders, complete_from)) };

        // The history is searched in the same range of ids as the memory.
        let query =
            Query { filter: listing.selection.filter.clone(), before, from: complete_from, limit: room };
        let archived =
            self.replica.archive().list(&extent, query).await.map_err(|error| from_archive(&error))?;

        if !archived.orders.is_empty() {
            let wall_zero: WallClockOffset = reading.wall_zero;
            let state = reading.state();
            let view = View { state: &state, present, wall_zero };

            // The query had only the filter, not the rest of the selection.
            let selected = archived.orders.iter().filter(|order| listing.selection.meets(order, present));
            orders.extend(selected.map(|order| view.of_history(order)));
        }

        // The result is complete only where both searches are.
        Ok((header, orders, complete_from.max(archived.decided_from)))
    }
}

/// Returns the orders that changed after a sequence number, in the order of their changes, and the number
/// after which to continue. `None` means that there are no more.
pub(super) fn changes(
    view: View<'_>,
    after: Serial,
    selection: &Selection,
) -> (Vec<v1::Order>, Option<Serial>) {
    let mut orders = Vec::new();
    let mut bytes = 0;
    let mut last_revision = after;
    for (rows_read, order) in view.state.orders().changed_after(after).enumerate() {
        // Orders that changed together have the same sequence number. Keep them on one page, because a watch
        // cannot resume between them.
        let is_full =
            rows_read >= ORDERS_LOOKED_AT_MAX || orders.len() >= ORDER_ROWS_MAX || bytes > LIST_BYTES_MAX;
        if is_full && order.revision != last_revision {
            return (orders, Some(last_revision));
        }

        last_revision = order.revision;
        if selection.meets(order, view.present) {
            let shown = view.order(order);
            bytes += bytes_of(&shown);
            orders.push(shown);
        }
    }
    (orders, None)
}

/// Estimates the encoded size of an order. Its lease name is added, because it can be much longer than the
/// others.
fn bytes_of(order: &v1::Order) -> usize {
    ORDER_ROW_BYTES * (1 + order.fills.len()) + order.lease.len()
}
