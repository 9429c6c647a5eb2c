//! The most used limit of each kind, for each account and strategy. The pre-trade check computes the use.
//!
//! A *share* is the used part of a limit: 1 at the limit.

use std::collections::BTreeMap;

use consensus::Replica;
use domain::orders::PositionSide;
use domain::orders::reason::{Limit, LimitScope};
use domain::trading::check::Usage;
use domain::trading::venue::Instrument;
use domain::trading::{Configuration, Owner, PositionKey, Total};
use domain::{AccountId, State, Symbol};
use wire::v1;

use super::figures::visit_all;
use crate::order::enums::position_side_to_wire;

#[derive(Default)]
pub(super) struct LimitUses(BTreeMap<Owner, BTreeMap<Limit, v1::LimitUse>>);

/// An owner in one position. The account decides the venue, and so the symbol's assets.
struct Place<'a> {
    owner: Owner,
    account: &'a AccountId,
    symbol: &'a Symbol,
    side: PositionSide,
}

impl LimitUses {
    pub(super) async fn read(replica: &Replica, configuration: &Configuration, keys: &[PositionKey]) -> Self {
        // Among equal shares the first counts, so traded symbols come before the others.
        let mut places = traded_places(keys);
        places.extend(configured_places(configuration));

        let mut uses = Self::default();
        visit_all(replica, &places, |state, place| uses.add(state, place)).await;
        uses
    }

    /// Removes and returns the limits of an owner, the greatest share first.
    pub(super) fn take(&mut self, owner: &Owner) -> Vec<v1::LimitUse> {
        let mut uses = Vec::from_iter(self.0.remove(owner).unwrap_or_default().into_values());
        uses.sort_by(|one, other| other.share.total_cmp(&one.share));
        uses
    }

    /// Adds the use of each limit at one place, if it is the greatest of its kind for that owner so far.
    fn add(&mut self, state: &State, Place { owner, account, symbol, side }: &Place<'_>) {
        let Some(instrument) = state.trading().configuration.instrument_of(account, symbol) else { return };

        for usage in state.desk().risk().usage(owner, (symbol, *side), instrument) {
            let greatest = self.0.entry(owner.clone()).or_default();
            if greatest.get(&usage.limit).is_none_or(|known| share(usage) > known.share) {
                greatest.insert(usage.limit, to_wire(usage, (symbol, *side), instrument));
            }
        }
    }
}

/// Returns a place for the account of each position, and one for its strategy.
fn traded_places(keys: &[PositionKey]) -> Vec<Place<'_>> {
    let mut places = Vec::new();
    for PositionKey { account, symbol, position_side, holder } in keys {
        let side = *position_side;
        places.push(Place { owner: Owner::Account(account.clone()), account, symbol, side });
        if let Some(strategy) = holder.strategy() {
            places.push(Place { owner: Owner::Strategy(strategy.clone()), account, symbol, side });
        }
    }
    places
}

/// Returns a place for each table of limits, so that a limit is shown before the first order. Any one symbol
/// stands in for the table that covers all symbols.
fn configured_places(configuration: &Configuration) -> Vec<Place<'_>> {
    let first_symbol = |account: &AccountId| {
        configuration.venue(&configuration.account(account)?.venue)?.symbols.keys().next()
    };

    // In hedge mode this side is never traded, so it stands for either one without a position.
    let side = PositionSide::Both;

    let mut places = Vec::new();
    for account in configuration.accounts() {
        for symbol in account.symbol_limits.keys().chain(first_symbol(&account.id)) {
            places.push(Place {
                owner: Owner::Account(account.id.clone()),
                account: &account.id,
                symbol,
                side,
            });
        }
    }

    for strategy in configuration.strategies() {
        let any_symbol = strategy.symbols.first().or_else(|| first_symbol(strategy.accounts.first()?));
        for symbol in strategy.symbol_limits.keys().chain(any_symbol) {
            let has_symbol = |account: &&AccountId| configuration.instrument_of(account, symbol).is_some();
            if let Some(account) = strategy.accounts.iter().find(has_symbol) {
                places.push(Place { owner: Owner::Strategy(strategy.id.clone()), account, symbol, side });
            }
        }
    }
    places
}

fn to_wire(usage: Usage, (symbol, side): (&Symbol, PositionSide), instrument: &Instrument) -> v1::LimitUse {
    let asset = match usage.limit {
        Limit::Position | Limit::Quantity => Some(&instrument.base),
        Limit::DailyLoss | Limit::DailyNotional | Limit::Notional | Limit::PriceCollar => {
            Some(&instrument.quote)
        }
        Limit::OpenOrders => None,
    };

    // Each symbol has a position of its own, even under a limit for all of them.
    let is_of_symbol = usage.limit == Limit::Position
        || matches!(usage.scope, LimitScope::AccountSymbol | LimitScope::StrategySymbol);

    let is_of_side = usage.limit == Limit::Position && side != PositionSide::Both;
    let position_side = if is_of_side { position_side_to_wire(side) } else { v1::PositionSide::Unspecified };

    v1::LimitUse {
        limit: usage.limit.to_string(),
        symbol: is_of_symbol.then(|| symbol.to_string()),
        asset: asset.map(ToString::to_string),
        used: usage.used.to_string(),
        allowed: usage.allowed.to_string(),
        share: share(usage),
        position_side: position_side.into(),
    }
}

/// Returns the used share of a limit. A limit of zero counts as fully used.
fn share(Usage { used, allowed, .. }: Usage) -> f64 {
    let float = |amount: Total| amount.to_string().parse::<f64>().unwrap_or_default();
    if allowed.is_positive() { float(used) / float(allowed.into()) } else { 1.0 }
}
