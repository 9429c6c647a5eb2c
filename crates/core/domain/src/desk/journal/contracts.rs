//! Keeps the cost of a futures position right, in whatever order its trades arrive.
//!
//! The exchange books the profit of each trade, so the cost is a plain sum, and that of a flat position is
//! zero. If some is left, it is dropped, or else it would falsify the next position. But while trades are
//! missing, a position can add up to zero by chance:
//!
//! | entry | quantity | cost |
//! |---|---|---|
//! | buy 1 at 100 | 1 | 100 |
//! | sell 1 at 120, with a profit of 10 | 0 | −10, which is dropped |
//! | the missing purchase of 1 at 120 | 1 | 110, because the −10 return |

use super::suspense::books_of;
use super::writing::book;
use crate::Decimal;
use crate::desk::DeskMut;
use crate::trading::journal::acceptances::Accepted;
use crate::trading::journal::entry::PositionChange;
use crate::trading::journal::lot::Effect;
use crate::trading::journal::{Kind, List, Movement};
use crate::trading::{PositionKey, Total};

/// Returns the effect of an entry that adds contracts and their cost to a position. The caller must book it
/// next.
pub(super) fn shift_contracts(
    desk: &mut DeskMut<'_>,
    position: &PositionKey,
    at_ms: i64,
    (quantity, cost): (Total, Total),
) -> Effect {
    return_dropped_costs(desk, position, at_ms);

    let books = books_of(desk, &position.account);
    let effect = books.lots.get(position).copied().unwrap_or_default().shift(quantity, cost);

    let open = cost.minus(effect.cost);
    if !open.is_zero() {
        let trades = books.lists.get(&List::Trades(position.symbol.clone()));
        let covers_ms = trades.map_or(at_ms, |progress| progress.latest_ms.max(at_ms));
        books.dropped_costs.add(position, covers_ms, Accepted { at_ms, price: Decimal::ZERO, open });
    }
    effect
}

/// Books each cost again that was dropped although an entry of this time was missing.
fn return_dropped_costs(desk: &mut DeskMut<'_>, position: &PositionKey, at_ms: i64) {
    for dropped in books_of(desk, &position.account).dropped_costs.take_covering(position, at_ms) {
        let change = PositionChange {
            venue_ms: dropped.at_ms,
            kind: Kind::Suspense,
            position: position.clone(),
            base: None,
            price: Decimal::ZERO,
            effect: Effect { cost: dropped.open, ..Effect::default() },
        };
        book(desk, &position.account, Movement::Position(change));
    }
}
