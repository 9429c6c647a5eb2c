//! `tenure balance`: lists the balances, the margins and the transfers of gateway accounts and watched ones.

use anyhow::Result;
use clap::Subcommand;
use cli_common::output::{Format, Table, or_dash};
use tenure_client::Client;
use tenure_json::account::{AccountMargin, Balance, Transfer};
use wire::v1;

use super::amounts;

#[derive(Subcommand, Debug)]
pub enum BalanceCommand {
    /// Show for each asset the balance that the log expects, its parts, and the balance that the exchange
    /// last reported.
    List(AccountFilter),
    /// Show the margin of each futures account, as the exchange last reported it.
    Margin(AccountFilter),
    /// Show the last 100 deposits and withdrawals that the exchange has reported for each account.
    Transfers(AccountFilter),
}

#[derive(clap::Args, Debug)]
pub struct AccountFilter {
    /// Only this account.
    #[arg(long)]
    pub account: Option<String>,
}

pub async fn run(client: &Client, command: BalanceCommand, format: Format) -> Result<()> {
    match command {
        BalanceCommand::List(filter) => {
            let balances = read(client, filter).await?.balances.into_iter().map(Balance::from);
            Ok(format.many(&Vec::from_iter(balances), balance_table)?)
        }
        BalanceCommand::Margin(filter) => {
            let margins = read(client, filter).await?.margins.into_iter().map(AccountMargin::from);
            Ok(format.many(&Vec::from_iter(margins), margin_table)?)
        }
        BalanceCommand::Transfers(filter) => {
            let transfers = read(client, filter).await?.transfers.into_iter().map(Transfer::from);
            Ok(format.many(&Vec::from_iter(transfers), transfer_table)?)
        }
    }
}

pub(super) async fn read(client: &Client, filter: AccountFilter) -> Result<v1::BalancesResponse> {
    let request = v1::BalancesRequest { account: filter.account.unwrap_or_default() };
    Ok(client.call_any(|c| async { Client::accounts(c).balances(request.clone()).await }).await?)
}

/// The amounts are exact: rounding would hide a small difference between `expected` and `actual`.
fn balance_table(balances: &[Balance]) -> Table {
    let head = [
        "account",
        "asset",
        "expected",
        "actual",
        "state",
        "opening",
        "fills",
        "fees",
        "transfers",
        "adjustments",
    ];
    let mut table = Table::with_head(&head);
    for Balance { account, asset, expected, actual, state, opening, fills, fees, transfers, adjustments } in
        balances
    {
        table.row([account, asset, expected, actual, state, opening, fills, fees, transfers, adjustments]);
    }
    table
}

fn margin_table(margins: &[AccountMargin]) -> Table {
    let mut table =
        Table::with_head(&["account", "asset", "margin_balance", "maintenance_margin", "available", "at"]);
    for AccountMargin { account, asset, margin_balance, maintenance_margin, available, at } in margins {
        table.row([
            account.clone(),
            asset.clone(),
            amounts::in_asset(margin_balance, asset),
            amounts::in_asset(maintenance_margin, asset),
            amounts::in_asset(available, asset),
            or_dash(at.as_ref()),
        ]);
    }
    table
}

fn transfer_table(transfers: &[Transfer]) -> Table {
    let mut table = Table::with_head(&["account", "asset", "amount", "at", "note"]);
    for Transfer { account, asset, amount, at, event_only } in transfers {
        let note = or_dash(event_only.then_some("in no history"));
        table.row([account, asset, amount, &or_dash(at.as_ref()), &note]);
    }
    table
}
