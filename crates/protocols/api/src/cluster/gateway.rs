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

    let accounts = state.trading().configuration.accounts();
    let direct = accounts.filter(|it| it.mode == AccountMode::Direct);
    let direct = direct.filter_map(|account| direct_to_wire(state, account, present));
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

/// Converts a direct account that waits for its reconciliation, or has orders that the leader cannot resolve.
/// The leader follows only a watched one.
fn direct_to_wire(state: &State, direct: &Account, present: TermAndTime) -> Option<v1::GatewayAccount> {
    // A reconciliation counts only for the term in which it was made.
    let reconciled =
        !direct.reconciliation || state.trading().controls().is_reconciled(&direct.id, present.term);
    let unresolved =
        if direct.watch { status::count_unresolved(state.desk(), &direct.id, present) } else { 0 };
    if reconciled && unresolved == 0 {
        return None;
    }

    let closure = (!direct.watch).then(|| v1::Closure {
        code: BlockCause::TakeOver.to_string(),
        cause: "it needs reconciliation, and the leader does not watch it".into(),
        next: "set watch = true or reconciliation = false in the desk file".into(),
    });
    Some(v1::GatewayAccount {
        account: direct.id.to_string(),
        reconciled,
        unresolved: u32::try_from(unresolved).unwrap_or(u32::MAX),
        closure,
        closed_symbols: Vec::new(),
    })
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
