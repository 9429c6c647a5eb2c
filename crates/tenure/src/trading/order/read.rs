//! `tenure order get` and `list`: reads orders, page by page.
//!
//! If the connection to a node fails, the next one is asked. A refusal of the request ends the command; with
//! `jsonl` the earlier pages are printed by then.

use anyhow::Result;
use cli_common::failure::Failure;
use cli_common::output::{Format, print_line};
use tenure_client::Client;
use tenure_json::order::View;
use wire::v1;
use wire::v1::get_order_request::Which;

use super::args::{Filter, OrderName};
use super::table;

/// Orders requested for a page. It is the server's limit.
const PAGE_ROWS: u64 = 1000;

/// Identifies an order by its id or by its key. The arguments guarantee one of them.
pub(super) fn which(id: Option<OrderName>, key: Option<(String, String)>) -> Which {
    match (id, key) {
        (Some(id), _) => id.which(Which::OrderId, Which::ClientOrderId),
        (None, Some((strategy, key))) => Which::Key(v1::StrategyKey { strategy, key }),
        (None, None) => unreachable!("the arguments ask for one of them"),
    }
}

pub(super) async fn get(client: &Client, which: Which) -> Result<v1::Order, Failure> {
    Ok(client.get_order(which).await?)
}

pub(super) fn request(filter: Filter, from_ms: Option<i64>, to_ms: Option<i64>) -> v1::ListOrdersRequest {
    let Filter { account, strategy, symbol, status, include_owned } = filter;
    let statuses = status.into_iter().map(i32::from).collect();
    v1::ListOrdersRequest {
        account,
        strategy,
        symbol,
        statuses,
        from_ms,
        to_ms,
        include_owned,
        ..Default::default()
    }
}

/// A list that is fetched page by page.
pub(super) struct Pages<'a> {
    client: &'a Client,
    /// The request for the next page. `None` after the last.
    request: Option<v1::ListOrdersRequest>,
    /// The number of orders that may still be fetched.
    left: u64,
}

impl<'a> Pages<'a> {
    /// Creates a list of at most `limit` orders, or of all.
    pub(super) fn new(client: &'a Client, request: v1::ListOrdersRequest, limit: Option<u64>) -> Self {
        Self { client, request: Some(request), left: limit.unwrap_or(u64::MAX) }
    }

    /// Fetches the next page, newest orders first. A page can be empty without being the last.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<v1::Order>>, Failure> {
        let Some(mut request) = self.request.take().filter(|_| self.left > 0) else { return Ok(None) };
        request.limit = u32::try_from(self.left.min(PAGE_ROWS)).expect("a page is small");
        let page = self.client.list_orders(request.clone()).await?;

        self.left = self.left.saturating_sub(page.orders.len() as u64);
        if page.next_before > 0 {
            self.request = Some(v1::ListOrdersRequest { before: page.next_before, ..request });
        }
        Ok(Some(page.orders))
    }
}

/// Prints a list. With `jsonl` each page is printed as it arrives, otherwise everything at the end.
pub(super) async fn list(
    client: &Client,
    request: v1::ListOrdersRequest,
    limit: Option<u64>,
    format: Format,
) -> Result<()> {
    let mut pages = Pages::new(client, request, limit);
    let mut all: Vec<View> = Vec::new();
    while let Some(page) = pages.next().await? {
        let views = page.into_iter().map(View::from);
        match format {
            Format::Jsonl => views.into_iter().try_for_each(|view| print_line(&view))?,
            Format::Table | Format::Json => all.extend(views),
        }
    }
    match format {
        Format::Jsonl => Ok(()),
        Format::Table | Format::Json => Ok(format.many(&all, |all| table::many(all))?),
    }
}
