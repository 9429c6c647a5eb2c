//! Refuses the first start of a Freqtrade whose open trades exceed its strategy's position.
//!
//! Such a bot has traded before it came to Tenure. The cluster would take its next stop and its exit for
//! short sales, and refuse both. Later starts are not checked: after a flatten, the bot must run to learn of
//! it.

use std::path::Path;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use state_file::StateFiles;
use tenure_client::{Client, v1};

use super::desk::{Strategy, until_answered};
use crate::freqtrade::trades::{self, OpenTrade};

/// Share of a trade that its position may lack. Freqtrade takes the fee off some time after the fill.
const FEE_SHARE_MAX: f64 = 0.01;

/// The last flags of each command that is advised.
const CONFIRMATION: &str = "--reason 'moving in' --yes";

pub(super) async fn check(
    client: &Client,
    strategy: &Strategy,
    database: &Path,
    files: &StateFiles,
    is_dry_run: bool,
) -> Result<()> {
    if !database.exists() || files.has_run_on(database) {
        return Ok(());
    }
    let trades = trades::read_file(database)?;

    let request = v1::PositionsRequest { account: strategy.account.id.clone(), ..Default::default() };
    let list =
        async || client.call_any(async |node| Client::accounts(node).positions(request.clone()).await).await;
    let positions = until_answered(is_dry_run, list).await?.positions;

    Ok(compare(&trades, &positions, strategy)?)
}

fn compare(trades: &[OpenTrade], positions: &[v1::Position], strategy: &Strategy) -> Result<(), Failure> {
    let (account, name) = (&strategy.account.id, &strategy.settings.id);
    let names = format!("--account {account} --strategy {name}");

    let mut excesses = Vec::new();
    let mut by_operator = Vec::new();
    let mut commands = Vec::new();

    for OpenTrade { pair, direction, amount, open_rate, .. } in
        trades.iter().filter(|trade| trade.amount != 0.0)
    {
        let amount = direction * amount;
        let symbol = strategy.symbol_of(pair);
        let rows = || positions.iter().filter(|row| Some(&*row.symbol) == symbol);
        let own = rows().filter(|row| row.strategy.as_ref() == Some(name));
        let held: f64 = own.map(|row| number(&row.quantity)).sum();
        if held / amount >= 1.0 - FEE_SHARE_MAX {
            continue;
        }

        excesses.push(format!("{} {pair} against a position of {}", plain(amount), plain(held)));
        match symbol {
            None => by_operator.push(format!("add {pair} to the strategy in the desk file")),
            // A futures position belongs to the strategy that has its symbol, so there is nothing to assign.
            Some(_) if strategy.account.futures.is_some() => {
                by_operator
                    .push(format!("check at the exchange that {pair} is open on the account {account}"));
            }
            Some(symbol) => {
                let of_account = rows().filter(|row| row.strategy.is_none());
                let by_hand = of_account.map(|row| number(&row.by_hand)).sum();
                let adjust = format!("tenure position adjust {names} --symbol {symbol}");
                commands.extend(adjustments(&adjust, amount - held, by_hand, *open_rate));
            }
        }
    }
    if excesses.is_empty() {
        return Ok(());
    }

    commands.push(format!("tenure order adopt {names} {CONFIRMATION}"));
    let next = if by_operator.is_empty() { commands.join(" && ") } else { by_operator.join("; ") };

    let message = format!(
        "the bot is not started, because its open trades exceed the positions of the strategy {name}: {}. Move it in as \
         docs/going-live.md describes. If those trades are closed already, start it with the `lease exec` command above",
        excesses.join(", ")
    );
    Err(Failure::new(Exit::Conflict, "CONFLICT", message, &next))
}

/// Returns the commands that give a strategy what it lacks. A purchase that the cluster has seen is booked
/// as made by hand, and must be moved from there, or the account would have it twice.
fn adjustments(adjust: &str, lacking: f64, by_hand: f64, price: f64) -> Vec<String> {
    let seen = lacking.min(by_hand).max(0.0);
    let unseen = lacking - seen;

    let mut commands = Vec::new();
    if seen > 0.0 {
        commands.push(format!("{adjust} --by {} --from by-hand {CONFIRMATION}", plain(seen)));
    }
    if unseen.abs() > lacking.abs() * FEE_SHARE_MAX {
        commands.push(format!("{adjust} --by {} --price {} {CONFIRMATION}", plain(unseen), plain(price)));
    }
    commands
}

fn number(decimal: &str) -> f64 {
    decimal.parse().unwrap_or_default()
}

/// Formats an amount with the exchange's eight decimal places at most.
fn plain(amount: f64) -> String {
    // An empty sum is -0, and adding 0 drops that sign.
    format!("{:.8}", amount + 0.0).trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(rows: &str, held: &str) -> Result<(), Failure> {
        let file = tempfile::NamedTempFile::new().unwrap();
        let table =
            "CREATE TABLE orders (ft_trade_id, ft_is_open, ft_order_side, ft_amount);
            CREATE TABLE trades (id, pair, amount, is_short, is_open, open_rate DEFAULT 60000, stop_loss, liquidation_price)";
        let insert = format!("INSERT INTO trades (pair, amount, is_short, is_open) VALUES {rows}");
        rusqlite::Connection::open(&file).unwrap().execute_batch(&format!("{table}; {insert}")).unwrap();

        let [symbol, base, quote] = ["BTCUSDT", "BTC", "USDT"].map(String::from);
        let strategy = Strategy {
            settings: v1::Strategy { id: "trend".into(), ..Default::default() },
            account: v1::Account { id: "main".into(), ..Default::default() },
            instruments: vec![v1::Instrument { symbol: symbol.clone(), base, quote, ..Default::default() }],
        };
        let position = v1::Position {
            strategy: Some("trend".into()),
            symbol,
            quantity: held.into(),
            ..Default::default()
        };
        compare(&trades::read_file(file.path()).unwrap(), &[position], &strategy)
    }

    #[test]
    fn trade_beyond_position_is_refused() {
        let refusal = outcome("('BTC/USDT', 0.5, 0, 1)", "0.2").unwrap_err();
        assert!(refusal.message.contains("0.5 BTC/USDT against a position of 0.2"), "{}", refusal.message);
        assert!(refusal.next.contains("--symbol BTCUSDT --by 0.3 --price 60000"), "{}", refusal.next);

        assert!(outcome("('BTC/USDT', 1, 0, 1)", "0.989").is_err());
        assert!(outcome("('BTC/USDT:USDT', 1, 1, 1)", "1").is_err());
        assert!(outcome("('SOL/USDT', 1, 0, 1)", "1").unwrap_err().next.contains("add SOL/USDT"));
    }

    #[test]
    fn seen_purchase_is_not_booked_twice() {
        let flags = |by_hand| adjustments("", 0.5, by_hand, 9.0).concat().replace(CONFIRMATION, "");
        assert_eq!(flags(2.0), " --by 0.5 --from by-hand ");
        assert_eq!(flags(0.2), " --by 0.2 --from by-hand  --by 0.3 --price 9 ");
        assert_eq!(flags(-1.0), " --by 0.5 --price 9 ");
    }

    #[test]
    fn trade_within_position_passes() {
        assert!(
            outcome("('BTC/USDT', 1, 0, 1), ('BTC/USDT', 5, 0, 0), ('SOL/USDT', 0, 0, 1)", "0.99").is_ok()
        );
        assert!(outcome("('BTC/USDT:USDT', 1, 1, 1)", "-1").is_ok());
    }
}
