//! Applies an operator's word about a position: an adjustment of its quantity, or that it may lack its stop.

use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, order_store};
use crate::trading::command::{Adjustment, TradingAnswer};
use crate::trading::{PositionKey, SwitchResult};
use crate::{Audit, Refusal};

/// Applies an operator's adjustment, which takes a quantity from a source position, gives it to a target
/// position, or both.
///
/// Answers [`TradingAnswer::Stale`] if the source does not hold the quantity, as after another operator
/// has assigned it. Answers [`TradingAnswer::Unknown`] if the desk lacks its names, unless a position is
/// left under them.
pub(crate) fn adjust_position(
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
        return Ok(TradingAnswer::Stale);
    }

    desk.audit(audit)?;
    let price = desk.trading.market_price(account, symbol, desk.clock.wall_ms().unwrap_or_default());
    desk.trading.adjust(adjustment, price, desk.clock.level);
    super::assignment::follow_adjustment(desk, adjustment);
    for position in source.iter().chain(&target) {
        order_store::follow_position(desk, position);
    }
    Ok(TradingAnswer::Switched(SwitchResult::Changed))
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
