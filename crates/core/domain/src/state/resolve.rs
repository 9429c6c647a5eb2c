//! Applies an operator's resolution of an order, together with its audit record.
//!
//! The order is judged as it is now, not as the operator saw it, so a report that came in between is never
//! overruled. A refused resolution changes nothing.
//!
//! A resolution is an operator's decision about an order whose outcome is unknown, or whose reports
//! contradict each other. *Stray reports* are those of bots about an order that they did not send.

use super::State;
use super::orders::refused;
use crate::orders::command::OrderAnswer;
use crate::orders::id::OrderId;
use crate::orders::order::Order;
use crate::orders::reason::{Field, Reason};
use crate::orders::report::Text;
use crate::trading::venue::Valuation;
use crate::{Answer, Audit, Position, Refusal, level};

impl State {
    /// Resolves an order, and drops its stray reports. Refuses the command if it would do neither.
    pub(super) fn resolve_order(
        &mut self,
        at: Position,
        id: OrderId,
        audit: Audit,
    ) -> Result<Answer, Refusal> {
        let Some(mut order) = self.orders.get(id).map(|row| (**row).clone()) else {
            return Ok(refused(vec![Reason::Unknown(Field::Order)]));
        };

        // Without its stray reports the order may need no resolution at all.
        let is_corrected = self.level >= level::RISK_RULES && self.has_stray_reports(&order);
        if is_corrected {
            order.drop_hints(self.serial, self.now);
        }
        let is_resolved = order.resolve(Text::new(&audit.reason), self.serial, self.present(at)).is_ok();
        if !is_resolved && !is_corrected {
            return Ok(refused(vec![Reason::NotInState]));
        }

        self.audit(at, audit)?;

        // The resolution can book a quantity without fills, which needs a price.
        if order.estimated_price().is_none() {
            order.valuation = self.market_valuation(&order);
        }
        self.put_order(order);
        Ok(Answer::Order(Box::new(OrderAnswer::Reported { order: id })))
    }

    /// Returns the valuation by which an order without any price, such as an external market order, is
    /// booked.
    fn market_valuation(&self, order: &Order) -> Option<Valuation> {
        let configuration = &self.trading.configuration;
        let venue = &configuration.account(order.account())?.venue;
        let wall_ms = self.wall_ms().unwrap_or_default();
        let market = self.trading.account_price(order.account(), order.symbol(), wall_ms)?;
        Some(configuration.instrument(venue, order.symbol())?.valuation(market.price))
    }
}
