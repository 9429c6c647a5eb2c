//! The orders, positions and accounts in the scope of a kill switch.

use std::collections::BTreeSet;

use crate::desk::DeskView;
use crate::orders::table::Row;
use crate::orders::{Order, OrderId, PositionSide};
use crate::trading::account::{Account, AccountMode};
use crate::trading::{Configuration, PositionKey, Subject};
use crate::{AccountId, Serial, Symbol, level};

/// Returns whether a scope can have a kill switch: the desk has its name, or orders or positions are left
/// under it.
pub(crate) fn is_known_subject(desk: DeskView<'_>, subject: &Subject) -> bool {
    desk.trading.configuration.has_subject(subject)
        || desk.clock.level >= level::RISK_RULES && unsettled_in(desk, subject).next().is_some()
        || desk.clock.level >= level::PROTECTION && !positions_to_flatten(desk, subject).is_empty()
}

/// Returns the open orders of a scope that the cluster cannot cancel, because bots send the requests of
/// their account.
pub fn direct_orders_in<'a>(desk: DeskView<'a>, subject: &Subject) -> impl Iterator<Item = &'a Row> {
    unsettled_in(desk, subject).filter(move |order| !desk.is_gateway_order(order) && order.is_open())
}

/// Returns the orders of a scope for which reports are still expected, the newest first.
pub(super) fn unsettled_in<'a>(desk: DeskView<'a>, subject: &Subject) -> impl Iterator<Item = &'a Row> {
    let unsettled = desk.orders.before(OrderId(Serial(u64::MAX)), |stage| !stage.is_settled);
    unsettled.filter(move |order| covers(&desk.trading.configuration, subject, order))
}

/// Returns the strategies' open positions in a scope, also those on direct accounts, which the cluster
/// cannot close.
pub fn positions_to_flatten(desk: DeskView<'_>, subject: &Subject) -> Vec<PositionKey> {
    let keys = desk.trading.counters.positions.keys();
    keys.filter(|key| covers_position(desk, subject, key) && !desk.trading.held(key).is_zero())
        .cloned()
        .collect()
}

/// Returns the key under which a position that a futures venue shows is closed: that of the symbol's
/// owner, or else that of a strategy that has left it behind. `None`: no strategy in the scope has the
/// position.
pub fn position_to_flatten(
    desk: DeskView<'_>,
    subject: &Subject,
    account: &AccountId,
    symbol: &Symbol,
    side: PositionSide,
) -> Option<PositionKey> {
    let owner_key = desk.trading.configuration.position_of_owner(account, symbol, side);
    let logged = PositionKey::rows_in(&desk.trading.counters.positions, account, symbol).map(|(key, _)| key);

    let mut candidates = std::iter::once(&owner_key).chain(logged.filter(|key| key.position_side == side));
    candidates.find(|key| covers_position(desk, subject, key)).cloned()
}

/// Returns the open positions of an account that a scope does not cover. A futures symbol can have got
/// another owner, whose position the stops of the former one still protect.
pub(super) fn positions_beyond(
    desk: DeskView<'_>,
    subject: &Subject,
    account: &AccountId,
) -> BTreeSet<(Symbol, PositionSide)> {
    if desk.clock.level < level::PROTECTION {
        return BTreeSet::new();
    }

    let keys = desk.trading.counters.positions.keys().filter(|key| key.account == *account);
    keys.filter(|key| !covers_position(desk, subject, key))
        .filter(|key| !desk.trading.account_position(account, &key.symbol, key.position_side).is_zero())
        .map(|key| (key.symbol.clone(), key.position_side))
        .collect()
}

/// Returns whether the exchange can have open orders of a scope that the log has lost, and has not found
/// again yet. `unreadable` are the accounts whose list of open orders has a row that cannot be read.
pub fn may_lack_orders(desk: DeskView<'_>, subject: &Subject, unreadable: &BTreeSet<AccountId>) -> bool {
    let configuration = &desk.trading.configuration;
    // `begin_recovery` has emptied `terms`, so an account in it has been reconciled since.
    desk.trading.switches.is_recovering
        && configuration.accounts().any(|account| {
            account.mode == AccountMode::Gateway
                && covers_account(configuration, subject, account)
                && (!desk.trading.reconciled.terms.contains_key(&account.id)
                    || unreadable.contains(&account.id))
        })
}

/// Returns whether an order is of this cluster or adopted, and in a scope. An external order is of no trader,
/// and of a strategy only if that is its owner. The market order of a flatten is in no scope, because a kill
/// switch has asked for it.
pub(super) fn covers(configuration: &Configuration, subject: &Subject, order: &Order) -> bool {
    (order.authorization.is_some() || order.is_restored() || order.is_adopted())
        && (!order.is_closing || order.is_stop())
        && match subject {
            Subject::All => true,
            Subject::Venue(id) => {
                configuration.account(order.account()).is_some_and(|account| account.venue == *id)
            }
            Subject::Account(id) => order.account() == id,
            Subject::Strategy(id) => order.strategy() == Some(id),
            Subject::Trader(id) => order.intent().is_some_and(|intent| intent.trader == *id),
            Subject::Symbol(id) => order.symbol() == id,
        }
}

/// Returns whether a position is a strategy's, and in a scope. No position belongs to a trader.
pub(super) fn covers_position(desk: DeskView<'_>, subject: &Subject, key: &PositionKey) -> bool {
    let Some(strategy) = key.holder.strategy() else { return false };
    match subject {
        Subject::All => true,
        Subject::Venue(id) => {
            desk.trading.configuration.account(&key.account).is_some_and(|account| account.venue == *id)
        }
        Subject::Account(id) => key.account == *id,
        Subject::Strategy(id) => strategy == id,
        Subject::Symbol(symbol) => key.symbol == *symbol,
        Subject::Trader(_) => false,
    }
}

/// Returns whether a scope can have positions on an account.
pub(super) fn covers_account(configuration: &Configuration, subject: &Subject, account: &Account) -> bool {
    match subject {
        Subject::All => true,
        Subject::Venue(id) => account.venue == *id,
        Subject::Account(id) => account.id == *id,
        // A strategy that the desk no longer has can have left positions on any account.
        Subject::Strategy(id) => {
            configuration.strategy(id).is_none_or(|strategy| strategy.accounts.contains(&account.id))
        }
        Subject::Symbol(symbol) => configuration.instrument(&account.venue, symbol).is_some(),
        Subject::Trader(_) => false,
    }
}
