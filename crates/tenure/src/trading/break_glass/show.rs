//! `tenure venue show --break-glass`: the balances, futures positions and open orders of accounts, as their
//! exchanges show them.
//!
//! It only reads. A list that could not be read must never look like an empty one.

use anyhow::{Result, ensure};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash, print_text};
use domain::trading::Total;
use domain::{AccountId, Decimal};
use futures_util::future::join_all;
use serde::Serialize;
use venue::{Exchange, Holdings, Purpose, ReadError, Signal, UnreadableRow};

use super::{NodeFile, Open, name_of, open_orders};

#[derive(clap::Args, Debug)]
pub struct Show {
    /// Confirms that the cluster is bypassed. While it has a quorum, use `tenure position list` and
    /// `tenure order list`.
    #[arg(long, required = true)]
    break_glass: bool,
    #[command(flatten)]
    file: NodeFile,
}

/// An account at its exchange. A list is `None` if it could not be read.
#[derive(Default, Serialize)]
struct Account {
    account: String,
    balances: Option<Vec<Balance>>,
    positions: Option<Vec<Position>>,
    orders: Option<Vec<Order>>,
    error: Option<String>,
}

#[derive(Serialize)]
struct Balance {
    asset: String,
    total: String,
    free: Option<String>,
}

#[derive(Serialize)]
struct Position {
    symbol: String,
    position_side: &'static str,
    quantity: String,
    entry_price: String,
    mark_price: String,
    liquidation_price: Option<String>,
}

#[derive(Serialize)]
struct Order {
    symbol: String,
    venue_order_id: Option<String>,
    side: Option<&'static str>,
    position_side: Option<&'static str>,
    #[serde(rename = "type")]
    order_type: Option<&'static str>,
    quantity: Option<String>,
    filled_quantity: String,
    price: Option<String>,
    stop_price: Option<String>,
    trailing_delta_bps: Option<u32>,
    reduce_only: bool,
    close_position: bool,
    list: Option<String>,
    /// Tag of the cluster that has placed it; `None` for an order that was placed by hand.
    tag: Option<String>,
}

pub async fn run(Show { file, break_glass: _ }: Show, format: Format) -> Result<()> {
    let (_, exchanges) = file.open()?;
    let accounts = join_all(exchanges.iter().map(|(id, exchange)| Account::read(id, &**exchange))).await;

    if format.is_json() {
        format.many(&accounts, |_| Table::default())?;
    } else {
        let parts: Vec<String> = accounts.iter().flat_map(Account::paragraphs).collect();
        print_text(&parts.join("\n\n"))?;
    }

    let unread = Vec::from_iter(
        accounts.iter().filter(|account| account.error.is_some()).map(|account| account.account.as_str()),
    );
    let message = format!("these accounts could not be read completely: {}", unread.join(", "));
    ensure!(
        unread.is_empty(),
        Failure::new(Exit::Error, "CHECK_FAILED", message, "tenure venue check --config FILE")
    );
    Ok(())
}

impl Account {
    async fn read(id: &AccountId, exchange: &dyn Exchange) -> Self {
        let mut account = Self { account: id.to_string(), ..Self::default() };
        account.error = account.fill(exchange).await.err().map(|error| error.to_string());
        account
    }

    /// Reads the lists from the exchange. Those that were read before an error stay.
    async fn fill(&mut self, exchange: &dyn Exchange) -> Result<(), ReadError> {
        exchange.venue().measure_clock(Purpose::Probe).await?;

        // The orders are worth a try without the balances, but a request during a pause would lead to a ban.
        let holdings = exchange.holdings().await;
        match &holdings {
            Ok(holdings) => {
                self.balances = Some(balances(holdings));
                self.positions = Some(positions(holdings));
            }
            Err(ReadError {
                signal: Signal::Throttled(_) | Signal::Blocked(_) | Signal::Banned(_), ..
            }) => return holdings.map(drop),
            Err(_) => {}
        }

        let open = exchange.open_orders().await?;
        self.orders = Some(open_orders(open.reports).iter().map(order).collect());
        UnreadableRow::refuse(holdings?.unreadable.iter().chain(&open.unreadable))
    }

    /// Returns a heading with the counts, and a table for each list that has rows.
    fn paragraphs(&self) -> Vec<String> {
        let Self { account, balances, positions, orders, error } = self;
        let counts = [
            balances.as_ref().map(Vec::len),
            positions.as_ref().map(Vec::len),
            orders.as_ref().map(Vec::len),
        ];
        let [assets, held, open] =
            counts.map(|count| count.map_or("unknown".into(), |count| count.to_string()));
        let error = error.as_ref().map(|error| format!(" ({})", error.escape_debug())).unwrap_or_default();
        let heading = format!(
            "account {account}: balances {assets}, futures positions {held}, open orders {open}{error}"
        );

        let tables = [
            table(balances.as_deref(), &["asset", "total", "free"]),
            table(
                positions.as_deref(),
                &["symbol", "position_side", "quantity", "entry_price", "mark_price", "liquidation_price"],
            ),
            table(
                orders.as_deref(),
                &[
                    "symbol",
                    "side",
                    "type",
                    "quantity",
                    "filled_quantity",
                    "price",
                    "stop_price",
                    "list",
                    "tag",
                ],
            ),
        ];
        [heading].into_iter().chain(tables.into_iter().flatten()).collect()
    }
}

/// Returns these fields of the rows as a table; `None` without a row.
fn table(rows: Option<&[impl Serialize]>, fields: &[&str]) -> Option<String> {
    let mut table = Table::with_head(fields);
    for row in rows.filter(|rows| !rows.is_empty())? {
        let row = serde_json::to_value(row).expect("a row has only plain fields");
        table.row(fields.iter().map(|field| or_dash(row[field].as_str())));
    }
    Some(table.to_string().trim_end().to_owned())
}

fn balances(holdings: &Holdings) -> Vec<Balance> {
    let held = holdings.balances.iter().filter(|(_, total)| !total.is_zero());
    held.map(|(asset, total)| Balance {
        asset: asset.to_string(),
        total: plain(*total),
        free: holdings.free.get(asset).copied().map(plain),
    })
    .collect()
}

fn positions(holdings: &Holdings) -> Vec<Position> {
    let mut positions = Vec::new();
    for (name @ (symbol, side), position) in &holdings.positions {
        let margin = holdings.margins.as_ref().and_then(|margins| margins.positions.get(name));
        positions.push(Position {
            symbol: symbol.to_string(),
            position_side: side.as_str(),
            quantity: plain(position.quantity),
            entry_price: plain(position.entry_price),
            mark_price: plain(position.mark_price),
            liquidation_price: margin.and_then(|margin| margin.liquidation_price).map(plain),
        });
    }
    positions
}

fn order(Open { order, terms, filled, list }: &Open) -> Order {
    let (symbol, id) = name_of(order);
    let terms = terms.as_ref();
    let conditions = terms.map(|terms| terms.conditions).unwrap_or_default();
    Order {
        symbol: symbol.to_string(),
        venue_order_id: id.map(|id| id.to_string()),
        side: terms.map(|terms| terms.side.as_str()),
        position_side: terms.map(|terms| terms.position_side.as_str()),
        order_type: terms.and_then(|terms| Some(terms.order_type?.as_str())),
        quantity: terms.and_then(|terms| terms.quantity).map(plain),
        filled_quantity: plain(*filled),
        price: terms.and_then(|terms| terms.price).map(plain),
        stop_price: conditions.stop_price.map(plain),
        trailing_delta_bps: conditions.trailing_delta_bps,
        reduce_only: conditions.reduce_only,
        close_position: conditions.close_position,
        list: list.as_ref().map(ToString::to_string),
        tag: order.client_order_id.map(|id| id.tag.to_string()),
    }
}

/// Returns a number without the zeros with which an exchange pads it.
fn plain(number: Decimal) -> String {
    Total::from(number).to_string()
}
