//! `tenure journal`: exports the movements of the accounts, and gives unassigned trades to a strategy.
//!
//! An export holds one page at a time. If a page cannot be fetched, the command fails, and the output ends
//! after the page before.

mod beancount;

use std::io::{self, BufWriter};

use anyhow::Result;
use clap::builder::NonEmptyStringValueParser;
use clap::{Subcommand, ValueEnum};
use cli_common::output::Format;
use tenure_client::{Client, request_id};
use tenure_json::journal::{Assigned, JournalRow};
use wire::v1;

use super::order::args::{ExportFormat, instant};
use super::order::words::position_sides;
use super::position::Source;
use super::rows::{Rows, cells_of};
use crate::args::Why;
use crate::command::{confirmed, require_reason};

#[derive(Subcommand, Debug)]
pub enum JournalCommand {
    /// Write every trade, fee, funding payment and transfer, by the exchange's time.
    Export(Export),
    /// Give the trades of a symbol that belong to no strategy to one, with their cost, fees and profit. Needs
    /// --reason.
    Assign(Assign),
}

#[derive(clap::Args, Debug)]
pub struct Export {
    /// Only rows of this account.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    account: Option<String>,
    /// At or after this time: 2026-12-01T08:00:00Z, or an age such as 24h.
    #[arg(long, value_parser = instant)]
    from: Option<i64>,
    /// Before this time.
    #[arg(long, value_parser = instant)]
    to: Option<i64>,
    /// One JSON document a line, CSV as in RFC 4180, or a ledger for Beancount.
    #[arg(long, ignore_case = true, default_value = "jsonl")]
    format: JournalFormat,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum JournalFormat {
    Jsonl,
    Csv,
    Beancount,
}

#[derive(clap::Args, Debug)]
pub struct Assign {
    /// Name of the account.
    #[arg(long)]
    account: String,
    /// Name of the strategy that gets the trades.
    #[arg(long)]
    strategy: String,
    /// Symbol, as in the desk file.
    #[arg(long)]
    symbol: String,
    /// The position: long or short on a futures account in hedge mode. Default: both.
    #[arg(long, ignore_case = true, value_parser = position_sides())]
    position_side: Option<v1::PositionSide>,
    /// The trades to give.
    #[arg(long, ignore_case = true)]
    from: Source,
    /// Only the trades of these orders, if several bots have traded the symbol. Default: all.
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    orders: Vec<u64>,
    /// Show their quantity and profit, and change nothing.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    why: Why,
}

/// The pages of the journal in a period.
struct Pages<'a> {
    client: &'a Client,
    /// `None` after the last page.
    request: Option<v1::JournalRequest>,
}

impl<'a> Pages<'a> {
    fn new(client: &'a Client, account: String, from_ms: Option<i64>, to_ms: Option<i64>) -> Self {
        Self { client, request: Some(v1::JournalRequest { account, from_ms, to_ms, page: String::new() }) }
    }

    async fn next(&mut self) -> Result<Option<Vec<JournalRow>>> {
        let Some(request) = self.request.take() else { return Ok(None) };
        let page =
            self.client.call_any(|c| async { Client::accounts(c).journal(request.clone()).await }).await?;

        if !page.next_page.is_empty() {
            self.request = Some(v1::JournalRequest { page: page.next_page, ..request });
        }
        Ok(Some(page.rows.into_iter().map(JournalRow::from).collect()))
    }
}

pub async fn run(client: &Client, command: JournalCommand, format: Format) -> Result<()> {
    match command {
        JournalCommand::Export(arguments) => export(client, arguments).await,
        JournalCommand::Assign(arguments) => assign(client, arguments, format).await,
    }
}

async fn export(client: &Client, Export { account, from, to, format }: Export) -> Result<()> {
    let format = match format {
        JournalFormat::Jsonl => ExportFormat::Jsonl,
        JournalFormat::Csv => ExportFormat::Csv,
        JournalFormat::Beancount => return beancount::export(client, account, from, to).await,
    };

    // The first page comes before the head, so that a refused export writes nothing.
    let mut pages = Pages::new(client, account.unwrap_or_default(), from, to);
    let mut next = pages.next().await?;
    let mut rows = Rows::new(format, JournalRow::FIELDS, BufWriter::new(io::stdout()))?;
    while let Some(page) = next {
        for row in &page {
            rows.row(row, || cells_of(row, JournalRow::FIELDS))?;
        }
        rows.flush()?;
        next = pages.next().await?;
    }
    Ok(())
}

async fn assign(client: &Client, arguments: Assign, format: Format) -> Result<()> {
    let Assign { account, strategy, symbol, position_side, from, orders, dry_run, why } = arguments;
    let mut request = v1::AssignRequest {
        account,
        strategy: strategy.clone(),
        symbol: symbol.clone(),
        position_side: position_side.unwrap_or_default().into(),
        from: v1::PositionSource::from(from).into(),
        order_ids: orders,
        dry_run: true,
        reason: None,
        request_id: request_id(),
    };
    let send = async |request: &v1::AssignRequest| {
        let call = async |channel| Client::accounts(channel).assign(request.clone()).await;
        client.call(call).await.map(Assigned::from)
    };
    let describe = |Assigned { quantity, profit, quote }: &Assigned| {
        format!("trades in {symbol} with an open quantity of {quantity} and a profit of {profit} {quote}")
    };

    if dry_run {
        let preview = send(&request).await?;
        return Ok(format.one(&preview, |it| format!("strategy {strategy} would get {}", describe(it)))?);
    }

    require_reason(&why)?;
    let question = format!("Give strategy {strategy} {}?", describe(&send(&request).await?));
    request.reason = Some(confirmed(client, why, &question).await?);
    (request.dry_run, request.request_id) = (false, request_id());
    let assigned = send(&request).await?;
    Ok(format.one(&assigned, |it| format!("strategy {strategy} has got {}", describe(it)))?)
}
