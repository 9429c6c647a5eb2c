//! Converts balances, findings and transfers to protobuf.

use domain::AccountId;
use domain::trading::Trading;
use domain::trading::balance::{Balances, Difference, Finding, Transfer};
use wire::v1;

pub(super) fn list(trading: &Trading, accounts: &[&AccountId]) -> v1::BalancesResponse {
    let mut shown = v1::BalancesResponse::default();
    for (account, balances) in trading.balances.iter().filter(|(account, _)| accounts.contains(account)) {
        shown.balances.extend(balances_of(account, balances));
        shown.findings.extend(findings_of(trading, account, balances));
        shown.transfers.extend(balances.transfers.iter().map(|Transfer { venue_ms, asset, amount }| {
            v1::Transfer {
                account: account.to_string(),
                asset: asset.to_string(),
                amount: amount.to_string(),
                at_ms: *venue_ms,
            }
        }));
    }
    shown
}

pub(crate) fn findings(trading: &Trading) -> Vec<v1::Finding> {
    trading.balances.iter().flat_map(|(account, balances)| findings_of(trading, account, balances)).collect()
}

fn balances_of(account: &AccountId, balances: &Balances) -> impl Iterator<Item = v1::Balance> {
    balances.assets.iter().map(move |(asset, it)| {
        let state = match (balances.findings.contains_key(asset), balances.is_provisional) {
            (true, _) => "finding",
            (false, true) => "provisional",
            (false, false) if it.expected() == it.actual => "agrees",
            (false, false) => "pending",
        };
        v1::Balance {
            account: account.to_string(),
            asset: asset.to_string(),
            expected: it.expected().to_string(),
            actual: it.actual.to_string(),
            state: state.into(),
            opening: it.opening.to_string(),
            fills: it.fills.to_string(),
            fees: it.fees.to_string(),
            transfers: it.transfers.to_string(),
            adjustments: it.adjustments.to_string(),
        }
    })
}

fn findings_of(trading: &Trading, account: &AccountId, balances: &Balances) -> Vec<v1::Finding> {
    let effect = trading.configuration.account(account).map(|it| it.on_difference).unwrap_or_default();
    let findings = balances.findings.iter().map(|(asset, finding)| {
        let Finding { id, difference: Difference { expected, actual, since_ms } } = finding;
        v1::Finding {
            id: id.0,
            account: account.to_string(),
            asset: asset.to_string(),
            expected: expected.to_string(),
            actual: actual.to_string(),
            since_ms: *since_ms,
            effect: effect.to_string(),
        }
    });
    findings.collect()
}
