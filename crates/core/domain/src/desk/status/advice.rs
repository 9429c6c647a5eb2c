//! Advice for a refused order: the causes behind its reasons that a trader could not see from them.
//!
//! It is computed from the present state and is never stored. Exits pass many controls that refuse other
//! orders, so most advice explains why an order is no exit.

use std::fmt;

use crate::desk::{DeskView, protection};
use crate::limits::ADVISED_ORDERS_MAX;
use crate::orders::reason::{Limit, LimitScope};
use crate::orders::{Intent, Order, OrderId, Reason, Side};
use crate::trading::{Market, Overlap, PositionKey, Total, Unassigned};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Advice {
    /// The order is an exit, and would pass the limits on size of this scope without `limit_exits = true`.
    LimitExits(LimitScope),
    /// The order is against the position, but unassigned trades may have closed this much of it.
    Unassigned { holder: Unassigned, quantity: Total, position: PositionKey },
    /// The strategy may be meant to sell coins that it has not bought.
    GiveCoins(PositionKey),
    /// The old order of a replacement counts beside the new one.
    CancelFirst,
    /// Another open order of the strategy uses up the position.
    OpenOrder(OrderId),
    /// An order uses up the position although its bot has reported its end, because the bot is not trusted.
    UnconfirmedEnd(OrderId),
    /// The order is against a futures position, but the venue would not keep it from reversing that.
    SetReduceOnly,
    /// The order would reverse a futures position, and `position_max` counts all of it.
    CloseFirst,
    /// `position_max` counts the reducing orders on the order's side as filled.
    RenewExits,
}

/// Returns the advice for an order that was refused for these reasons. `replaced` is the order that it
/// was to replace.
pub fn advice(
    desk: DeskView<'_>,
    intent: &Intent,
    replaced: Option<OrderId>,
    reasons: &[Reason],
) -> Vec<Advice> {
    // See the order as the check did: with its quantity, and beside the order that it replaces.
    let intent = &desk.risk().sized(intent.clone(), desk.clock.wall_ms().unwrap_or_default());
    let old = replaced.and_then(|id| desk.orders.get(id)).filter(|old| old.exposure().is_some());
    let overlap =
        old.map_or(Overlap::None, |old| desk.conditional_overlap(old, intent).unwrap_or(Overlap::Both));

    let limit = protection::limit_against_exit(desk, intent, overlap, reasons);
    let mut advice = Vec::from_iter(limit.map(|(_, scope)| Advice::LimitExits(scope)));

    // The remaining advice helps only an order that is no exit, and was refused by a control that exits
    // pass.
    let risk = desk.risk();
    let is_exit = risk.classify(intent, overlap.added_quantity(intent.quantity.into())).is_exit();
    if is_exit || !reasons.iter().any(Reason::spares_exits) {
        return advice;
    }

    let key = PositionKey::of(intent);
    let is_against_position = risk.closing_side(&key) == intent.side && !desk.trading.held(&key).is_zero();

    // On futures only a reducing order is an exit. An old order that is not reducing counts towards
    // `position_max` until it is canceled.
    if desk.trading.configuration.market_of(&intent.account) == Market::Linear {
        let is_limited_reversal = risk.limits_reversals(intent) && reasons.iter().any(is_position_limit);
        let way_out = if is_limited_reversal { Advice::CloseFirst } else { Advice::SetReduceOnly };
        advice.extend(is_against_position.then_some(way_out));
        if is_limited_reversal && risk.counts_exits_as_filled(intent) {
            advice.push(Advice::RenewExits);
        }
        advice.extend(
            old.filter(|old| !old.is_reducing() && reasons.iter().any(is_position_limit))
                .map(|_| Advice::CancelFirst),
        );
        return advice;
    }

    // Unassigned trades may have closed a part of the position already.
    if is_against_position {
        advice.extend(unassigned_trades(desk, &key, intent.side));
    }

    // No cancel helps a sale beyond the own coins. A grid or a market maker can be meant to begin with one.
    if intent.side == Side::Sell
        && risk.sells_only_own_coins(&key)
        && Total::from(intent.quantity) > risk.own_coins(&key).plus(desk.cut_max(&key))
    {
        let is_refused = reasons.iter().any(|reason| matches!(reason, Reason::LongOnly { .. }));
        advice.extend((is_refused && !desk.is_in_doubt(&key)).then_some(Advice::GiveCoins(key)));
        return advice;
    }

    // The order alone would fit the position, so other open orders use it up.
    if Total::from(intent.quantity) <= risk.closable(&key, intent.side) {
        advice.extend(competing_orders(desk, intent, replaced));
    }

    // The old order is in the way if it counts beside the new one, or if it is the greater of the two.
    let is_in_the_way = overlap.added_quantity(intent.quantity.into()).is_zero() || overlap == Overlap::Both;
    if old.is_some_and(|old| old.side() == Some(intent.side)) && is_in_the_way {
        advice.push(Advice::CancelFirst);
    }
    advice
}

/// Names the unassigned trades that count against a position which orders on this side close.
pub fn unassigned_trades(desk: DeskView<'_>, position: &PositionKey, side: Side) -> Vec<Advice> {
    let mut advice = Vec::new();
    for holder in Unassigned::ALL {
        let quantity = desk.risk().unassigned_against(position, side, holder);
        if !quantity.is_zero() {
            advice.push(Advice::Unassigned { holder, quantity, position: position.clone() });
        }
    }
    advice
}

/// Names the first open orders without which an order would be an exit. Those that look closed come
/// first.
fn competing_orders(desk: DeskView<'_>, intent: &Intent, replaced: Option<OrderId>) -> Vec<Advice> {
    let key = PositionKey::of(intent);
    let mut open = desk.orders.open_in(&key.account, &key.symbol);

    // A restored order, which the log had lost, may be one of the strategy's own.
    open.retain(|order| {
        let competes = order.position_key() == key || order.is_restored();
        competes && order.side() == Some(intent.side) && Some(order.id) != replaced
    });

    // `open_in` goes by the venue's reports, and `is_open` also by those of untrusted bots. `false` sorts
    // first.
    open.sort_by_key(|order| order.is_open());

    let advise = |order: &Order| match order.is_open() {
        true => Advice::OpenOrder(order.id),
        false => Advice::UnconfirmedEnd(order.id),
    };
    open.into_iter().take(ADVISED_ORDERS_MAX).map(|order| advise(order)).collect()
}

fn adjust_command(PositionKey { account, symbol, holder, .. }: &PositionKey) -> String {
    let strategy = holder.strategy().map_or("S", |strategy| strategy.as_str());
    format!("tenure position adjust --account {account} --symbol {symbol} --strategy {strategy}")
}

fn is_position_limit(reason: &Reason) -> bool {
    matches!(reason, Reason::Limit { limit: Limit::Position, .. })
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LimitExits(scope) => {
                write!(
                    f,
                    "this order is an exit: it passes without limit_exits = true in the limits of {scope}"
                )
            }
            Self::Unassigned { holder, quantity, position } => {
                let (trades, source) = match holder {
                    Unassigned::ByHand => ("trades by hand", "by-hand"),
                    Unassigned::Restored => ("restored orders", "restored"),
                };
                write!(
                    f,
                    "{trades} of {quantity} count against the position until they are assigned: `{} --from {source} --by QUANTITY --reason WHY`, without --strategy if they were not the bot's",
                    adjust_command(position)
                )
            }
            Self::GiveCoins(position) => write!(
                f,
                "if the bot has missed a sale, correct its trade; only if it is meant to sell your holdings, give it coins: `{} --by QUANTITY --reason WHY`",
                adjust_command(position)
            ),
            Self::CancelFirst => f.write_str(
                "the old order counts until it is canceled: cancel it first, then place the new one",
            ),
            Self::SetReduceOnly => f.write_str(
                "on futures an order is an exit only with reduce_only, which the exchange enforces",
            ),
            Self::CloseFirst => f.write_str(
                "a reversal counts in full, because the stop could close the position before it: close the position with reduce_only, then open the new one",
            ),
            Self::RenewExits => f.write_str(
                "a reducing order on this side may have closed the position before the entries that have filled beside it, so position_max counts it as filled: cancel it, and then place it again",
            ),
            Self::OpenOrder(order) => {
                write!(f, "open order {order} counts against the position: cancel or replace it")
            }
            Self::UnconfirmedEnd(order) => write!(
                f,
                "order {order} counts as open, because only an untrusted bot has reported its end: check it at the exchange, then run `tenure reconcile resolve {order}`"
            ),
        }
    }
}
