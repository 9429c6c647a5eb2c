//! `tenure position`: lists positions, and assigns quantities to strategies.
//!
//! An adjustment whose source does not hold the quantity is refused with exit code 6.

use anyhow::Result;
use clap::{Subcommand, ValueEnum};
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use tenure_client::{Client, request_id};
use tenure_json::account::Position;
use wire::v1;

use crate::args::Why;
use crate::command::confirmed;

#[derive(Subcommand, Debug)]
pub enum PositionCommand {
    /// Show the position of each account and strategy in each symbol, after fees.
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
    /// Add a quantity to the position of a strategy: from the account's holdings, or with --from from trades that belong to no
    /// strategy. Needs --reason.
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
        /// Quantity to add; negative to subtract.
        #[arg(long, value_name = "QUANTITY", allow_negative_numbers = true)]
        by: String,
        /// Take the quantity from these trades. The position of the account then stays as it is.
        #[arg(long, ignore_case = true)]
        from: Option<Source>,
        /// Cost of one unit. Default: the market price.
        #[arg(long)]
        price: Option<String>,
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

pub async fn run(client: &Client, command: PositionCommand, format: Format) -> Result<()> {
    let positions = match command {
        PositionCommand::List { account, strategy, symbol } => {
            let [account, strategy, symbol] = [account, strategy, symbol].map(Option::unwrap_or_default);
            let request = v1::PositionsRequest { account, strategy, symbol };
            client
                .call_any(|c| async { Client::accounts(c).positions(request.clone()).await })
                .await?
                .positions
        }
        PositionCommand::Adjust { account, strategy, symbol, by, from, price, why } => {
            let target = strategy
                .as_ref()
                .map_or_else(|| "the holdings".to_owned(), |name| format!("strategy {name}"));
            let reason = Some(
                confirmed(client, why, &format!("Assign {by} in {symbol} on account {account} to {target}?"))
                    .await?,
            );
            let from = match from {
                None => v1::PositionSource::Unspecified,
                Some(Source::ByHand) => v1::PositionSource::ByHand,
                Some(Source::Restored) => v1::PositionSource::Restored,
            };
            let (strategy, from, request_id) = (strategy.unwrap_or_default(), from.into(), request_id());
            let request =
                v1::AdjustPositionRequest { account, strategy, symbol, by, from, price, reason, request_id };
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
    };
    Ok(format.many(&Vec::from_iter(positions.into_iter().map(Position::from)), table)?)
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
        "fees",
        "limits",
    ];
    let mut table = Table::with_head(&head);
    for position in positions {
        let fees = position.fees.iter().map(|(asset, fee)| format!("{fee} {asset}"));
        let limits =
            position.limits.iter().map(|usage| format!("{} {:.0} %", usage.limit, usage.share * 100.0));
        let [fees, limits] = [Vec::from_iter(fees), Vec::from_iter(limits)]
            .map(|all| Some(all.join(", ")).filter(|list| !list.is_empty()));
        let strategy = position.strategy.as_deref().unwrap_or("(all)");
        let known = [
            &position.account,
            strategy,
            &position.symbol,
            &position.quantity,
            &position.open_buy,
            &position.open_sell,
        ]
        .map(str::to_owned);
        table.row(
            known.into_iter().chain(
                [&position.cost, &position.price, &position.profit, &fees, &limits]
                    .map(|cell| or_dash(cell.as_ref())),
            ),
        );
        for (holder, quantity) in [("(by hand)", &position.by_hand), ("(restored)", &position.restored)] {
            if quantity != "0" {
                table.row([&position.account, holder, &position.symbol, quantity]);
            }
        }
    }
    table
}
