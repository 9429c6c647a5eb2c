//! `tenure position`: lists positions, assigns quantities to strategies, and acknowledges lost stops.
//!
//! An adjustment whose source does not hold the quantity is refused with exit code 6.

use anyhow::Result;
use clap::{Subcommand, ValueEnum};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use tenure_client::{Client, request_id};
use tenure_json::account::{Position, position_name};
use wire::v1;

use super::amounts;
use super::order::words::position_sides;
use crate::args::Why;
use crate::command::{confirmed, reason, require_reason};

#[derive(Subcommand, Debug)]
pub enum PositionCommand {
    /// Show the position of each account and strategy in each symbol, after fees, and its stops. On futures
    /// also its margin and its distance to liquidation.
    List {
        /// Only positions of this account.
        #[arg(long)]
        account: Option<String>,
        /// Only positions of this strategy.
        #[arg(long)]
        strategy: Option<String>,
        /// Only positions in this symbol.
        #[arg(long)]
        symbol: Option<String>,
    },
    /// Add a quantity to the position of a strategy: from the account's holdings, or with --from from trades
    /// that belong to no strategy. Needs --reason.
    Adjust {
        /// Name of the account.
        #[arg(long)]
        account: String,
        /// Name of the strategy. With --from it can be left out: the quantity then goes to the holdings.
        #[arg(long, required_unless_present = "from")]
        strategy: Option<String>,
        /// Symbol, as in the desk file.
        #[arg(long)]
        symbol: String,
        /// The position: long or short on a futures account in hedge mode. A short one has a negative
        /// quantity. Default: both.
        #[arg(long, ignore_case = true, value_parser = position_sides())]
        position_side: Option<v1::PositionSide>,
        /// Quantity to add; negative to subtract.
        #[arg(long, value_name = "QUANTITY", allow_negative_numbers = true)]
        by: String,
        /// Take the quantity from these trades. The position of the account then stays as it is.
        #[arg(long, ignore_case = true)]
        from: Option<Source>,
        /// Cost of one unit. Default: the market price, or for restored trades their average price.
        #[arg(long)]
        price: Option<String>,
        /// Idempotency key. With it, the same command can be repeated after an unknown outcome.
        #[arg(long)]
        key: Option<String>,
        #[command(flatten)]
        why: Why,
    },
    /// Accept that a position has lost its stop. That clears the problem, until the position loses another
    /// one. Needs --reason.
    Acknowledge {
        /// Name of the account.
        #[arg(long)]
        account: String,
        /// Name of the strategy. Leave it out for a restored stop.
        #[arg(long)]
        strategy: Option<String>,
        /// Symbol, as in the desk file.
        #[arg(long)]
        symbol: String,
        /// The position: long or short on a futures account in hedge mode. Default: both.
        #[arg(long, ignore_case = true, value_parser = position_sides())]
        position_side: Option<v1::PositionSide>,
        #[command(flatten)]
        why: Why,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Source {
    /// Trades that were made at the exchange without Tenure.
    ByHand,
    /// Orders that the cluster placed after the backup from which it was restored.
    Restored,
}

impl From<Source> for v1::PositionSource {
    fn from(source: Source) -> Self {
        match source {
            Source::ByHand => Self::ByHand,
            Source::Restored => Self::Restored,
        }
    }
}

pub async fn run(client: &Client, command: PositionCommand, format: Format) -> Result<()> {
    let positions = match command {
        PositionCommand::List { account, strategy, symbol } => {
            let [account, strategy, symbol] = [account, strategy, symbol].map(Option::unwrap_or_default);
            return list(
                client,
                v1::PositionsRequest { account, strategy, symbol, last_known: false },
                format,
            )
            .await;
        }
        PositionCommand::Adjust { account, strategy, symbol, position_side, by, from, price, key, why } => {
            require_reason(&why)?;

            let side = position_side.unwrap_or(v1::PositionSide::Both);
            client.check_version().await?;

            let name = position_name(&symbol, side.as_str_name().trim_start_matches("POSITION_SIDE_"));
            let target = strategy
                .as_ref()
                .map_or_else(|| "the holdings".to_owned(), |name| format!("strategy {name}"));
            let question = format!("Assign {by} in {name} on account {account} to {target}?");
            let reason = Some(confirmed(client, why, &question).await?);

            let from = from.map_or(v1::PositionSource::Unspecified, Into::into);
            let request = v1::AdjustPositionRequest {
                account,
                strategy: strategy.unwrap_or_default(),
                symbol,
                by,
                from: from.into(),
                price,
                key,
                reason,
                request_id: request_id(),
                position_side: position_side.unwrap_or_default().into(),
            };

            let call = async |channel| Client::accounts(channel).adjust_position(request.clone()).await;
            // After an unknown outcome a second command would add the quantity again.
            let adjusted =
                client.call(call).await.map_err(Failure::from).map_err(|failure| match failure.exit {
                    Exit::Conflict | Exit::Unknown => {
                        Failure { next: "tenure position list".into(), ..failure }
                    }
                    _ => failure,
                });
            adjusted?.positions
        }
        PositionCommand::Acknowledge { account, strategy, symbol, position_side, why } => {
            let request = v1::AcknowledgeLostStopRequest {
                account,
                strategy: strategy.unwrap_or_default(),
                symbol,
                position_side: position_side.unwrap_or_default().into(),
                reason: Some(reason(why)),
                request_id: request_id(),
            };
            let call = async |channel| Client::accounts(channel).acknowledge_lost_stop(request.clone()).await;
            let acknowledged = client.call(call).await.map_err(Failure::from);
            acknowledged
                .map_err(|failure| match failure.exit {
                    Exit::NotFound => Failure { next: "tenure status".into(), ..failure },
                    _ => failure,
                })?
                .positions
        }
    };
    print(positions, format)
}

/// Prints the positions. Without a quorum it prints the last known ones, and still fails.
async fn list(client: &Client, request: v1::PositionsRequest, format: Format) -> Result<()> {
    let read = async |request: v1::PositionsRequest| {
        client.call_any(|c| async { Client::accounts(c).positions(request.clone()).await }).await
    };
    let failure = match read(request.clone()).await {
        Ok(reply) => return print(reply.positions, format),
        Err(error) => Failure::from(error),
    };

    if failure.exit == Exit::NoQuorum
        && let Ok(reply) = read(v1::PositionsRequest { last_known: true, ..request }).await
        && let Some((header, age_ms)) = reply.header.zip(reply.age_ms)
    {
        print(reply.positions, format)?;
        let message = format!(
            "{}; the positions and stops above are those that node {} knew {} s ago",
            failure.message,
            header.node,
            age_ms / 1_000
        );
        return Err(Failure { message, ..failure }.into());
    }
    Err(failure.into())
}

fn print(positions: Vec<v1::Position>, format: Format) -> Result<()> {
    let positions = Vec::from_iter(positions.into_iter().map(Position::from));
    match format {
        Format::Table => Ok(format.one(&positions, |positions| tables(positions))?),
        Format::Json | Format::Jsonl => Ok(format.many(&positions, table)?),
    }
}

/// Returns the positions, followed by the margins of those on futures.
fn tables(positions: &[Position]) -> String {
    // Only a futures position has `funding`.
    if positions.iter().all(|position| position.funding.is_none()) {
        return table(positions).to_string();
    }
    format!("{}\n{}", table(positions), futures_table(positions))
}

/// Joins the items with commas. Returns `None` if that gives no text.
fn joined(items: impl Iterator<Item = String>) -> Option<String> {
    let list = Vec::from_iter(items).join(", ");
    (!list.is_empty()).then_some(list)
}

/// Returns one row for each futures position, with its funding and its margin.
fn futures_table(positions: &[Position]) -> Table {
    let head = [
        "account",
        "symbol",
        "funding",
        "entry_price",
        "mark_price",
        "leverage",
        "margin",
        "liquidation_price",
        "distance",
    ];
    let mut table = Table::with_head(&head);

    // The exchange has one position, so the first row of each stands for it: that of the account, unless a
    // filter hides it.
    let is_same = |one: &Position, next: &Position| {
        (&one.account, &one.symbol, one.position_side) == (&next.account, &next.symbol, next.position_side)
    };
    for position in positions.chunk_by(is_same).map(|rows| &rows[0]) {
        // A Spot position has none.
        let Some(funding) = &position.funding else { continue };
        let mut cells = vec![
            position.account.clone(),
            position_name(&position.symbol, position.position_side),
            amounts::in_quote_asset(funding, &position.symbol),
        ];

        if let Some(margin) = &position.margin {
            let distance =
                margin.liquidation_distance_bps.map(|bps| format!("{:.2} %", f64::from(bps) / 100.0));
            cells.extend([
                amounts::computed_price(&margin.entry_price),
                amounts::computed_price(&margin.mark_price),
                format!("{}x {}", margin.leverage, margin.margin_type),
                amounts::in_quote_asset(&margin.margin, &position.symbol),
                or_dash(margin.liquidation_price.as_deref().map(amounts::computed_price)),
                or_dash(distance),
            ]);
        }
        table.row(cells);
    }
    table
}

fn table(positions: &[Position]) -> Table {
    let head = [
        "account",
        "strategy",
        "symbol",
        "quantity",
        "open_buy",
        "open_sell",
        "cost",
        "price",
        "profit",
        "covered",
        "stop_price",
        "stop_by",
        "fees",
        "limits",
    ];
    let mut table = Table::with_head(&head);
    for position in positions {
        let in_quote_asset = |value: &str| amounts::in_quote_asset(value, &position.symbol);
        let cost = position.cost.as_deref().map(in_quote_asset);
        let profit = position.profit.as_deref().map(in_quote_asset);

        // Spot is valued at the price of a trade, and futures at the mark price, which the exchange computes.
        let is_futures = position.funding.is_some();
        let price = if is_futures {
            position.price.as_deref().map(amounts::computed_price)
        } else {
            position.price.clone()
        };

        let limits =
            position.limits.iter().map(|usage| format!("{} {}", usage.limit, amounts::percent(usage.share)));
        let limits = joined(limits);
        let stop_by = joined(position.covered_by.iter().cloned());
        let fees = joined(amounts::fees(&position.fees).into_iter());

        let strategy = position.strategy.as_deref().unwrap_or("(all)");
        let name = position_name(&position.symbol, position.position_side);
        let known =
            [&position.account, strategy, &name, &position.quantity, &position.open_buy, &position.open_sell]
                .map(str::to_owned);
        let optional = [
            &cost,
            &price,
            &profit,
            &position.covered_quantity,
            &position.stop_price,
            &stop_by,
            &fees,
            &limits,
        ];
        table.row(known.into_iter().chain(optional.map(|cell| or_dash(cell.as_ref()))));

        // Quantities that belong to no strategy get rows of their own.
        for (holder, quantity) in [("(by hand)", &position.by_hand), ("(restored)", &position.restored)] {
            if quantity != "0" {
                table.row([&position.account, holder, &name, quantity]);
            }
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profit_is_rounded_but_not_quantity() {
        let position = v1::Position {
            symbol: "BTCUSDT".into(),
            quantity: "100.10321668".into(),
            profit: Some("-7.5766538".into()),
            ..Default::default()
        };

        let text = tables(&[position.into()]);
        assert!(text.contains(" 100.10321668 ") && text.contains(" -7.58 "), "{text}");
    }

    #[test]
    fn futures_get_a_table_of_margins() {
        let spot = v1::Position { account: "main".into(), symbol: "BTCUSDT".into(), ..Default::default() };
        assert!(!tables(&[spot.clone().into()]).contains("liquidation"));

        let margin = v1::PositionMargin {
            leverage: 5,
            margin_type: v1::MarginType::Cross.into(),
            liquidation_distance_bps: Some(1234),
            ..Default::default()
        };
        let long = v1::Position {
            position_side: v1::PositionSide::Long.into(),
            funding: Some("-3".into()),
            margin: Some(margin),
            by_hand: "0".into(),
            restored: "0".into(),
            ..spot
        };

        // Both rows appear among the positions, but only the first among the margins.
        let of_strategy = v1::Position { strategy: Some("grid".into()), ..long.clone() };

        let text = tables(&[long.into(), of_strategy.into()]);
        assert_eq!(
            (text.matches("BTCUSDT LONG").count(), text.matches("5x cross").count()),
            (3, 1),
            "{text}"
        );
        assert!(text.contains("12.34 %"), "{text}");
    }
}
