//! Tells an order from a later one with the same id at the venue. A venue that was reset uses its ids again,
//! and the old order must not get the fills of the new one.

use crate::Decimal;
use crate::limits::{SAME_TRADE_MS, TRADE_TIME_SKEW_MS_MAX};
use crate::orders::fill::{Fill, FillKey};
use crate::orders::id::ClientOrderId;
use crate::orders::intent::Side;
use crate::orders::order::Order;
use crate::orders::report::{OrderName, Report, ReportSource};
use crate::trading::Market;

/// The parts of a trade that can show it to be one of another order.
#[derive(Clone, Copy, Debug)]
pub struct SeenTrade<'a> {
    pub key: &'a FillKey,
    pub side: Option<Side>,
    pub quantity: Decimal,
    pub venue_ms: Option<i64>,
    pub is_bust: bool,
}

impl Order {
    /// Returns whether a report about a Spot order with this one's id at the venue must be about another.
    /// `own_id` is the client order id that this cluster has given the order.
    pub(crate) fn contradicts_report(&self, own_id: Option<ClientOrderId>, report: &Report) -> bool {
        if self.market != Market::Spot || report.by != ReportSource::Venue {
            return false;
        }

        let has_other_client_id = match report.order {
            OrderName::Client(id) => {
                own_id.is_some_and(|own| own != id) || self.external_client_id().is_some()
            }
            OrderName::Id(_) | OrderName::Venue(_) => false,
        };

        let seen_ms = self.venue.venue_ms.map(|ms| ms.saturating_add_unsigned(SAME_TRADE_MS));
        let is_created_later = seen_ms.is_some_and(|seen_ms| report.created_ms > Some(seen_ms));

        // An amendment changes only the quantity.
        let terms = report.terms.as_ref().zip(self.venue.terms.as_ref());
        let has_other_terms = terms.is_some_and(|(new, (_, old))| {
            new.side != old.side || new.price.zip(old.price).is_some_and(|(new, old)| new != old)
        });

        let has_other_trade = report.trades().iter().any(|(key, fill)| {
            self.contradicts_trade(SeenTrade {
                key,
                side: None,
                quantity: fill.quantity,
                venue_ms: fill.venue_ms,
                is_bust: fill.is_bust,
            })
        });
        has_other_client_id || is_created_later || has_other_terms || has_other_trade
    }

    /// Returns whether a trade that has this order's id at the venue must be one of another order.
    pub fn contradicts_trade(&self, trade: SeenTrade<'_>) -> bool {
        let SeenTrade { key, side, quantity, venue_ms, is_bust } = trade;
        let has_other_side = self.side().zip(side).is_some_and(|(ordered, traded)| ordered != traded);
        let is_long_after = |known_ms: i64| venue_ms > Some(known_ms.saturating_add(TRADE_TIME_SKEW_MS_MAX));

        // Only a bust comes after the last fill.
        let filled_ms = self.venue.venue_ms.filter(|_| self.venue.ends.filled && !is_bust);

        // Two reports of one trade can differ in its time or in its quantity, but not in both.
        let is_other_fill = |known: &Fill| {
            let is_later = |known_ms: i64| venue_ms > Some(known_ms.saturating_add_unsigned(SAME_TRADE_MS));
            known.venue_ms.is_some_and(|ms| is_long_after(ms) || is_later(ms) && known.quantity != quantity)
        };

        has_other_side
            || filled_ms.is_some_and(is_long_after)
            || self.venue.fills.get(key).is_some_and(is_other_fill)
    }
}
