//! Applies an operator's word about a position: an adjustment of its quantity, or that it may lack its stop.

use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, kill_switch, order_store};
use crate::limits::ADJUSTMENT_KEYS_MAX;
use crate::trading::command::{Adjustment, TradingAnswer};
use crate::trading::journal::books::KeyedAdjustment;
use crate::trading::{PositionKey, SwitchResult};
use crate::{Audit, OrderKey, Refusal};

const UNCHANGED: TradingAnswer = TradingAnswer::Switched(SwitchResult::Unchanged);

/// Applies an operator's adjustment. Under a `key` that is known it changes nothing, and answers
/// [`TradingAnswer::Stale`] unless that key was for the same adjustment.
pub(crate) fn adjust_position(
    desk: &mut DeskMut<'_>,
    adjustment: &Adjustment,
    key: Option<OrderKey>,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let Some(key) = key else { return move_quantity(desk, adjustment, audit) };
    let payload = adjustment.payload();
    if let Some(first) = desk.trading.journal.adjustments.get(&key) {
        return Ok(if first.payload == payload { UNCHANGED } else { TradingAnswer::Stale });
    }

    let answer = move_quantity(desk, adjustment, audit)?;
    if answer == TradingAnswer::Switched(SwitchResult::Changed) {
        let known = &mut desk.trading.journal.adjustments;
        if known.len() >= ADJUSTMENT_KEYS_MAX {
            let oldest = known.values().map(|first| first.serial).min();
            known.retain(|_, first| Some(first.serial) != oldest);
        }
        known.insert(key, KeyedAdjustment { serial: desk.clock.serial, payload });
    }
    Ok(answer)
}

/// Applies an adjustment, which takes a quantity from a source position, gives it to a target
/// position, or both.
///
/// Answers [`TradingAnswer::Stale`] if the source does not hold the quantity, as after another operator
/// has assigned it. Answers [`TradingAnswer::Unknown`] if the desk lacks its names, unless a position is
/// left under them.
fn move_quantity(
    desk: &mut DeskMut<'_>,
    adjustment: &Adjustment,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    let Adjustment { account, symbol, position_side, to, quantity, .. } = adjustment;
    let source = adjustment.source();
    let target = adjustment.target();

    let has_account = desk
        .trading
        .configuration
        .account(account)
        .is_some_and(|configured| configured.has_position_side(*position_side));
    let is_configured =
        has_account && to.as_ref().is_none_or(|id| desk.trading.configuration.strategy(id).is_some());

    // A position can outlast its account or strategy in the desk, and must still be corrected.
    if !is_configured
        && !target.as_ref().or(source.as_ref()).is_some_and(|key| desk.view().is_left_behind(key))
    {
        return Ok(TradingAnswer::Unknown);
    }
    if source.as_ref().is_some_and(|source| !desk.view().has_quantity(source, (*quantity).into())) {
        return Ok(if has_returned(desk.view(), adjustment) { UNCHANGED } else { TradingAnswer::Stale });
    }

    desk.audit(audit)?;
    let price = desk.trading.market_price(account, symbol, desk.clock.wall_ms().unwrap_or_default());
    desk.trading.adjust(adjustment, price, desk.clock.level);
    super::assignment::follow_adjustment(desk, adjustment);

    if let Some(target) = &target {
        kill_switch::note_adopted_stops(desk, target);
        if quantity.negated().is_positive() {
            protection::on(
                desk,
                Event::PositionLowered { position: target, is_assignment: source.is_some() },
            );
        }
    }
    for position in source.iter().chain(&target) {
        order_store::follow_position(desk, position);
    }
    if let Some(source) = &source {
        protection::on(desk, Event::Assigned(source));
    }
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}

/// Returns whether an adjustment is for restored trades that have returned to its strategy by themselves. A
/// runbook that still assigns them must not fail.
fn has_returned(desk: DeskView<'_>, adjustment: &Adjustment) -> bool {
    let Some((source, target)) = adjustment.source().zip(adjustment.target()) else { return false };
    let is_restored =
        desk.trading.journal.books.get(&source.account).is_some_and(|it| !it.restores.is_empty());
    is_restored
        && desk.trading.quantity(&source).is_zero()
        && desk.trading.configuration.returned(&source) == Some(target)
}

/// Ends the problem of a lost stop on an operator's word. Answers [`TradingAnswer::Unknown`] if the
/// position has none.
pub(crate) fn acknowledge_lost_stop(
    desk: &mut DeskMut<'_>,
    key: &PositionKey,
    audit: Audit,
) -> Result<TradingAnswer, Refusal> {
    if protection::lost_stop(desk.view(), key).is_none() {
        return Ok(TradingAnswer::Unknown);
    }
    desk.audit(audit)?;

    protection::on(desk, Event::LossAcknowledged(key));
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
}
