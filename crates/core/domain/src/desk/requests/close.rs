//! Applies the leader's request for one closing order of a flatten.

use super::authorization;
use crate::desk::{DeskMut, kill_switch};
use crate::limits::FLATTEN_ROUNDS_MAX;
use crate::orders::Reason;
use crate::orders::command::Close;
use crate::orders::reason::Field;
use crate::{Answer, Refusal};

/// Name under which the sale of a remainder is recorded, in the place of a bot's algorithm.
const REMAINDER_ALGORITHM: &str = "remainder";

/// Authorises one closing order of a flatten, and counts its round. Answers with all reasons if the order
/// is refused.
pub(crate) fn close_position(desk: &mut DeskMut<'_>, close: Close) -> Result<Answer, Refusal> {
    let Close { subject, position, side, quantity, round, wall_ms } = close;
    let wall_ms = wall_ms.ok_or(Refusal::WallClock)?;
    let Some(mut intent) = desk.view().closing_intent(&position, side, quantity, wall_ms) else {
        return Ok(Answer::order_refused(vec![Reason::NotPermitted(Field::Order)]));
    };

    // The bot has closed the trades that these coins are from, so its port must not show their sale.
    let has_only_remainder = !desk.trading.remainder(&position).is_zero()
        && desk.view().is_dust(&position, desk.trading.open_trade(&position));
    if has_only_remainder {
        intent.algorithm = REMAINDER_ALGORITHM.parse().expect("the name is valid");
    }

    let mut reasons = kill_switch::reasons_against_closing(desk.view(), &subject, &position, desk.present());
    reasons.extend(intent.faults());
    reasons.extend(kill_switch::check_reduces(desk.view(), &subject, &intent, quantity.into()));
    // Even an equal order under the same key refuses this order, which is no retry.
    reasons.extend(
        desk.view()
            .order_with_key(&intent)
            .map(|known| known.map_or_else(|reason| reason, Reason::DuplicateKey)),
    );

    // Rounds count from 1. A position can have several orders in one round, but cannot go back to an
    // earlier one.
    let present_round = kill_switch::flatten_rounds(desk.view(), &subject, &position).max(1);
    if !(present_round..=FLATTEN_ROUNDS_MAX).contains(&round) {
        reasons.push(Reason::NotInState);
    }
    if !reasons.is_empty() {
        return Ok(Answer::order_refused(reasons));
    }

    kill_switch::count_closing_order(desk, &subject, position, round);
    Ok(Answer::Order(Box::new(authorization::authorize_closing(desk, intent, wall_ms))))
}
