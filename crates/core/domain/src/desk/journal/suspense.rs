//! Takes accepted findings out of the suspense when the rows arrive for which they have stood.

use std::collections::BTreeMap;

use super::contracts::shift_contracts;
use super::writing::book;
use crate::desk::DeskMut;
use crate::trading::journal::acceptances::Accepted;
use crate::trading::journal::entry::{BalanceChange, PositionChange};
use crate::trading::journal::row::Unit;
use crate::trading::journal::{Books, Kind, Movement};
use crate::trading::{PositionKey, Total};
use crate::{AccountId, Asset};

/// Books a movement. Each amount of it that an accepted finding has stood for leaves the suspense.
pub(super) fn book_in_place_of_suspense(desk: &mut DeskMut<'_>, account: &AccountId, movement: Movement) {
    let Some(books) = desk.trading.journal.books.get(account) else { return };
    let at_ms = movement.at_ms();

    let mut amounts: BTreeMap<Asset, Total> = BTreeMap::new();
    let mut contracts = None;
    for row in movement.rows() {
        match row.unit {
            Unit::Asset(asset) if books.accepted_balances.covers(asset, at_ms) => {
                let sum = amounts.entry(asset.clone()).or_default();
                *sum = sum.plus(row.amount);
            }
            Unit::Asset(_) => {}
            Unit::Contract(_) => contracts = row.position.cloned().map(|position| (position, row.amount)),
        }
    }
    book(desk, account, movement);

    for (asset, amount) in amounts {
        let replaced = books_of(desk, account).accepted_balances.replace(&asset, at_ms, amount);
        take_back_amounts(desk, account, &asset, replaced);
    }
    if let Some((position, quantity)) = contracts {
        let replaced = books_of(desk, account).accepted_positions.replace(&position, at_ms, quantity);
        take_back_contracts(desk, &position, replaced);
    }
}

pub(super) fn take_back_amounts(
    desk: &mut DeskMut<'_>,
    account: &AccountId,
    asset: &Asset,
    parts: Vec<Accepted>,
) {
    for Accepted { at_ms, open, .. } in parts {
        if let Some(balances) = desk.trading.balances.get_mut(account) {
            balances.change(asset, |balance| balance.adjustments = balance.adjustments.minus(open));
        }

        let change = BalanceChange {
            venue_ms: at_ms,
            kind: Kind::Suspense,
            asset: asset.clone(),
            amount: open.negated(),
        };
        book(desk, account, Movement::Balance(change));
    }
}

/// Takes contracts back at the price at which their finding was booked, so that the profit of the real trades
/// remains.
pub(super) fn take_back_contracts(desk: &mut DeskMut<'_>, position: &PositionKey, parts: Vec<Accepted>) {
    for Accepted { at_ms, price, open } in parts {
        let quantity = open.negated();
        desk.trading.change_position(position.clone(), quantity, Some(price), None);

        let instrument = desk.trading.configuration.instrument_of(&position.account, &position.symbol);
        let cost = quantity.times(instrument.map_or(price, |instrument| instrument.unit_price(price)));
        let change = PositionChange {
            venue_ms: at_ms,
            kind: Kind::Suspense,
            position: position.clone(),
            base: None,
            price,
            effect: shift_contracts(desk, position, at_ms, (quantity, cost)),
        };
        book(desk, &position.account, Movement::Position(change));
    }
}

pub(super) fn books_of<'a>(desk: &'a mut DeskMut<'_>, account: &AccountId) -> &'a mut Books {
    desk.trading.journal.books.get_mut(account).expect("the account has books")
}
