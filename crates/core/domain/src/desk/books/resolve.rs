//! Applies an operator's resolution of an order, together with its audit record.
//!
//! The order is judged as it is now, not as the operator saw it, so a report that came in between is never
//! overruled. A refused resolution changes nothing.

use super::{prices, stray_reports};
use crate::desk::{DeskMut, DeskView, order_store};
use crate::orders::command::OrderAnswer;
use crate::orders::reason::Field;
use crate::orders::report::Text;
use crate::orders::{Order, OrderId, Reason};
use crate::trading::venue::Valuation;
use crate::{Answer, Audit, Refusal, level};

/// Resolves an order, and drops its stray reports. Refuses the command if it would do neither.
pub(crate) fn resolve_order(desk: &mut DeskMut<'_>, id: OrderId, audit: Audit) -> Result<Answer, Refusal> {
    let Some(mut order) = desk.orders.get(id).map(|row| (**row).clone()) else {
        return Ok(Answer::order_refused(vec![Reason::Unknown(Field::Order)]));
    };

    // Without its stray reports the order may need no resolution at all.
    let is_corrected =
        desk.clock.level >= level::RISK_RULES && stray_reports::has_stray_reports(desk.view(), &order);
    if is_corrected {
        order.drop_hints(desk.clock.serial, desk.clock.now);
    }
    let is_resolved = order.resolve(Text::new(&audit.reason), desk.clock.serial, desk.present()).is_ok();
    if !is_resolved && !is_corrected {
        return Ok(Answer::order_refused(vec![Reason::NotInState]));
    }

    desk.audit(audit)?;

    // The resolution can book a quantity without fills, which needs a price.
    if order.estimated_price().is_none() {
        order.valuation = market_valuation(desk.view(), &order);
    }

    let position = order.position_key();
    order_store::put_order(desk, order);
    prices::revalue_after_late_trades(desk, &position);
    Ok(Answer::Order(Box::new(OrderAnswer::Reported { order: id })))
}

/// Returns the valuation by which an order without any price, such as an external market order, is
/// booked.
fn market_valuation(desk: DeskView<'_>, order: &Order) -> Option<Valuation> {
    let configuration = &desk.trading.configuration;
    let venue = &configuration.account(order.account())?.venue;
    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    let market = desk.trading.account_price(order.account(), order.symbol(), wall_ms)?;
    Some(configuration.instrument(venue, order.symbol())?.valuation(market.price))
}
