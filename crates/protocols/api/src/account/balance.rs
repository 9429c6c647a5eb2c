//! Converts balances, margins and transfers to protobuf.

use domain::AccountId;
use domain::trading::Trading;
use domain::trading::balance::Balances;
use domain::trading::futures::margin::{AssetMargin, Margins};
use wire::v1;

use super::finding;

pub(super) fn list(trading: &Trading, accounts: &[&AccountId], wall_ms: i64) -> v1::BalancesResponse {
    let mut shown = v1::BalancesResponse::default();
    for (account, balances) in
        trading.books().balances().iter().filter(|(account, _)| accounts.contains(account))
    {
        let books = trading.books().journal_of(account);
        let compared = books.and_then(|books| books.compared.as_ref());
        let is_stale = compared.is_some_and(|compared| compared.is_stale(wall_ms));
        shown.balances.extend(balances_of(account, balances, is_stale));
        shown.transfers.extend(balances.transfers.iter().map(|transfer| v1::Transfer {
            account: account.to_string(),
            asset: transfer.asset.to_string(),
            amount: transfer.amount.to_string(),
            at_ms: transfer.venue_ms,
            event_only: books.is_some_and(|books| books.event_only.contains(transfer)),
        }));
    }

    for account in accounts {
        shown.findings.extend(finding::of_account(trading, account));
        let margins = trading.books().futures_of(account).map(|books| &books.margins);
        shown.margins.extend(margins.into_iter().flat_map(|margins| margins_of(account, margins)));
    }
    shown
}

/// Converts the balances of an account. `is_stale`: their last comparison is too old to agree on.
fn balances_of(
    account: &AccountId,
    balances: &Balances,
    is_stale: bool,
) -> impl Iterator<Item = v1::Balance> {
    balances.assets.iter().map(move |(asset, balance)| {
        // A difference is pending until it either vanishes or has lasted long enough to be a finding.
        // Balances are provisional if the account was trading when they were first read, until they are
        // confirmed.
        let state = match (balances.findings.contains_key(asset), balances.is_provisional) {
            (true, _) => "finding",
            (false, true) => "provisional",
            (false, false) if balance.expected() == balance.actual && !is_stale => "agrees",
            (false, false) => "pending",
        };
        v1::Balance {
            account: account.to_string(),
            asset: asset.to_string(),
            expected: balance.expected().to_string(),
            actual: balance.actual.to_string(),
            state: state.into(),
            opening: balance.opening.to_string(),
            fills: balance.fills.to_string(),
            fees: balance.fees.to_string(),
            transfers: balance.transfers.to_string(),
            adjustments: balance.adjustments.to_string(),
        }
    })
}

fn margins_of(account: &AccountId, margins: &Margins) -> impl Iterator<Item = v1::AccountMargin> {
    margins.assets.iter().map(
        move |(asset, AssetMargin { margin_balance, maintenance_margin, available })| v1::AccountMargin {
            account: account.to_string(),
            asset: asset.to_string(),
            margin_balance: margin_balance.to_string(),
            maintenance_margin: maintenance_margin.to_string(),
            available: available.to_string(),
            at_ms: margins.venue_ms,
        },
    )
}
