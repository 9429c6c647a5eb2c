//! Cuts a Spot sale to the coins that its strategy has.
//!
//! A bot buys 1 BTC, gets 0.999 after the fee, and sells 1. The rest would come from the holdings, and a
//! refusal would trap the bot in its position. So the order is for 0.999, and the answer shows that.

use super::lift;
use crate::desk::DeskView;
use crate::orders::{Intent, Order, Side};
use crate::trading::{Overlap, PositionKey, Total};

/// Returns the intent with the quantity that may be sent. `replaced` is the order that it replaces. A sale
/// that exceeds its position for another cause stays as it is, and the check refuses it.
pub(super) fn cut_to_position(desk: DeskView<'_>, mut intent: Intent, replaced: Option<&Order>) -> Intent {
    let risk = desk.risk();
    let key = PositionKey::of(&intent);
    if intent.side != Side::Sell || !risk.sells_only_own_coins(&key) {
        return intent;
    }
    let Some(instrument) = desk.trading.configuration.instrument_of(&key.account, &key.symbol) else {
        return intent;
    };

    let overlap = replaced.and_then(|old| desk.conditional_overlap(old, &intent));
    let unlocked = risk.room_for_sale(&key, overlap.unwrap_or(Overlap::None));
    let asked = Total::from(intent.quantity);
    if asked <= unlocked {
        return intent;
    }

    // The stops that the bot does not know give way only if the sale needs their coins.
    let tolerance = desk.cut_max(&key);
    let room = if asked <= unlocked.plus(tolerance) {
        unlocked
    } else {
        unlocked.plus(lift::locked_by(&lift::stops_unknown_to_bot(desk, &key, replaced)))
    };

    let quantity = room.decimal().rounded_down_to(instrument.step).shortest();
    if room < asked && asked <= room.plus(tolerance) && !desk.is_dust(&key, quantity.into()) {
        intent.options.asked_quantity = Some(intent.quantity);
        intent.quantity = quantity;
    }
    intent
}
