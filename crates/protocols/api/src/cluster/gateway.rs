//! The accounts in a node's status, with their blocks: all gateway accounts, and the direct ones that wait
//! for a reconciliation.
//!
//! A block is a `Closure` in gRPC.

use std::collections::BTreeMap;

use domain::desk::status::{self, GatewayAccount};
use domain::orders::order::TermAndTime;
use domain::trading::account::{Account, AccountMode};
use domain::trading::{BlockCause, TradingBlock};
use domain::{State, Symbol};
use wire::v1;

pub(crate) fn gateway_accounts(state: &State, term: u64) -> Vec<v1::GatewayAccount> {
    let present = TermAndTime { term, now: state.now() };
    let gateways = status::gateway_accounts(state.desk(), present).into_iter().map(gateway_to_wire);

    let trading = state.trading();
    let awaits_reconciliation = |account: &&Account| {
        account.mode == AccountMode::Direct
            && account.reconciliation
            // A reconciliation counts only for the term in which it was made.
            && !trading.reconciled.is_in(&account.id, term)
    };
    let direct = trading.configuration.accounts().filter(awaits_reconciliation).map(unreconciled);
    gateways.chain(direct).collect()
}

fn gateway_to_wire(account: GatewayAccount) -> v1::GatewayAccount {
    v1::GatewayAccount {
        account: account.id.to_string(),
        reconciled: account.is_reconciled,
        unresolved: u32::try_from(account.unresolved).unwrap_or(u32::MAX),
        closure: account.blocks.account.as_ref().map(block_to_wire),
        closed_symbols: grouped(&account.blocks.symbols),
    }
}

/// Converts a direct account that waits for its reconciliation. The leader reconciles only a watched one.
fn unreconciled(direct: &Account) -> v1::GatewayAccount {
    let closure = (!direct.watch).then(|| v1::Closure {
        code: BlockCause::TakeOver.to_string(),
        cause: "it needs reconciliation, and the leader does not watch it".into(),
        next: "set watch = true or reconciliation = false in the desk file".into(),
    });
    v1::GatewayAccount { account: direct.id.to_string(), closure, ..Default::default() }
}

/// Groups symbols by their block: thousands can wait for the same thing.
fn grouped(closed: &BTreeMap<Symbol, TradingBlock>) -> Vec<v1::ClosedSymbols> {
    let mut groups = BTreeMap::new();
    for (symbol, block) in closed {
        let empty = || v1::ClosedSymbols { closure: Some(block_to_wire(block)), symbols: Vec::new() };
        groups.entry((block.cause, block.detail())).or_insert_with(empty).symbols.push(symbol.to_string());
    }
    groups.into_values().collect()
}

fn block_to_wire(block: &TradingBlock) -> v1::Closure {
    v1::Closure { code: block.cause.to_string(), cause: block.to_string(), next: block.cause.remedy().into() }
}
