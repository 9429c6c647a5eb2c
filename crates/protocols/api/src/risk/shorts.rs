//! Strategies that have sold holdings on Spot. Under `long_only` their next purchases only fill that gap, and
//! can be neither sold nor protected.

use domain::State;
use domain::trading::{Holder, Market, PositionKey, Total};
use wire::v1;

use crate::account::position::options;
use crate::risk::{RiskCode, limit_notes, named};

/// Warns of each such position whose strategy sells only its own coins. Restored trades may still explain
/// one.
pub(super) fn notes(state: &State) -> Vec<v1::TradingNote> {
    let (desk, trading) = (state.desk(), state.trading());
    let is_held_back = |key: &&PositionKey| {
        !desk.is_dust(key, trading.held(key).negated())
            && desk.risk().sells_only_own_coins(key)
            && trading.quantity(&key.held_by(Holder::Restored)).is_zero()
    };

    let mut notes = Vec::from_iter(trading.position_keys().filter(is_held_back).filter_map(|key| {
        let (what, next) = describe(state, key)?;
        let code = RiskCode::CoinsMissing.as_str().into();
        Some(v1::TradingNote { is_warning: true, what, next, code, account: None, subject: named(key) })
    }));
    limit_notes(&mut notes);
    notes
}

/// Returns what is wrong with a position, and the command that cures it; `None` unless it is short on Spot.
pub(super) fn describe(state: &State, key: &PositionKey) -> Option<(String, String)> {
    let trading = state.trading();
    let is_spot = trading.configuration.market_of(&key.account) == Market::Spot;
    let missing = trading.held(key).negated();
    let strategy = key.holder.strategy().filter(|_| is_spot && missing > Total::ZERO)?;

    Some((
        format!("{} is short {missing}, and could not sell that much of its next purchases", named(key)),
        format!("tenure position adjust {} --strategy {strategy} --by {missing} --reason WHY", options(key)),
    ))
}
