//! Messages for the problems of a position that has lost its stop, or whose exits fail.

use domain::State;
use domain::desk::protection::{LostStop, PositionStops};
use domain::desk::status;
use domain::limits::UNCOVERED_MS_MAX;
use domain::orders::{OrderId, PositionSide, Side, explanation};
use domain::trading::protection::StopEnd;
use domain::trading::{Holder, PositionKey, Total, Unassigned};

use super::{cancels, lease_name, named, outside};
use crate::account::position::{options, side_option};
use crate::standby;

/// The text of a problem, and the operator's next step.
type Description = (String, String);

const BOT_FIRST: &str = "its bot runs, and may replace the stop in its next round; if it does not";

/// Describes a position that has lost its stop.
pub(super) fn lost(state: &State, position: &PositionKey, cause: LostStop) -> Description {
    // Until the exchange confirms a cancel, nobody knows whether the stop still rests.
    let is_unconfirmed = matches!(cause, LostStop::Ended(stop, _) if is_open(state, stop));
    let verb = if is_unconfirmed { "may have" } else { "has" };

    let other_cause = |cause: String| {
        let what = format!(
            "{} {verb} no stop for {}: {cause}",
            named(position),
            PositionStops::of(state.desk(), position).cover().uncovered
        );
        (what, place_or_close(state, position))
    };

    let (what, next) = match cause {
        LostStop::Failed(order) => failed(state, position, order),
        LostStop::Abandoned(order) => (
            format!("the cluster has canceled stop {order} of {}, which has no bot", named(position)),
            or_close(state, position, "start the bot"),
        ),
        LostStop::Ended(order, end) => {
            let (what, next) = other_cause(ended(state, order, end));
            (what, if may_be_replaced(state, position, end) { format!("{BOT_FIRST}, {next}") } else { next })
        }
        // A stop-limit order has triggered, but cannot fill at its limit.
        LostStop::Passed(order) => other_cause(format!("the market has passed the limit of stop {order}")),
        LostStop::Unknown => other_cause(
            "one from after the backup may have ended; decide before you release the kill switch".into(),
        ),
        LostStop::Owed => other_cause(
            "the cluster has kept its bot from placing one, and cannot place a stand-in stop now".into(),
        ),
        LostStop::Missing => {
            let strategy =
                position.holder.strategy().and_then(|id| state.trading().configuration.strategy(id));
            let is_required = strategy.is_some_and(|strategy| strategy.stop_required.is_some());
            let why = if is_required { "stop_required is set" } else { "its bot uses stops" };
            other_cause(format!("{why}, and none was placed in {} s", UNCOVERED_MS_MAX / 1_000))
        }
    };

    let strategy = position.holder.strategy().map(|id| format!(" --strategy {id}")).unwrap_or_default();
    (
        what,
        format!(
            "{next}; to go on without a stop: tenure position acknowledge {}{strategy} --reason WHY",
            options(position)
        ),
    )
}

/// Returns whether an operator should leave a stop to its bot at first. Most bots replace a missing stop
/// within seconds. But nobody must wait if the bot has failed at that already, if the market has passed the
/// stop, or while the kill switch of a restore refuses every new one.
fn may_be_replaced(state: &State, position: &PositionKey, end: StopEnd) -> bool {
    let strategy = position.holder.strategy().and_then(|id| state.trading().configuration.strategy(id));
    let has_bot = strategy.is_some_and(|strategy| standby::is_active(state, strategy));

    has_bot
        && !state.trading().controls().is_recovering()
        && !matches!(end, StopEnd::NotReplaced | StopEnd::Passed)
}

fn place_or_close(state: &State, position: &PositionKey) -> String {
    // The kill switch of a restore refuses every new stop.
    let is_recovering = state.trading().controls().is_recovering();
    or_close(
        state,
        position,
        if is_recovering {
            "release the kill switch and let the bot place a new stop"
        } else {
            "place a new stop"
        },
    )
}

pub(super) fn failed(state: &State, position: &PositionKey, order: OrderId) -> Description {
    (
        format!("stop {order} of {} has triggered, and the exchange has refused its order", named(position)),
        format!("tenure order get {order}; {}", place_or_close(state, position)),
    )
}

/// Describes a stop that would sell holdings. The cluster replaces it if an operator has lowered its
/// position.
pub(super) fn too_large(state: &State, position: &PositionKey, order: OrderId) -> Description {
    let held = state.trading().held(position);
    let next = if state.trading().configuration.is_direct(&position.account) {
        format!(
            "cancel stop {order} at the exchange, and correct the trade in the bot, so that it places one for {held}"
        )
    } else if state.trading().figures().is_oversold(position) {
        "wait: the cluster replaces the stop by one that fits, as soon as it can send orders there".into()
    } else {
        let strategy = position.holder.strategy().map_or("", |strategy| strategy.as_str());
        let quantity = state.orders().get(order).and_then(|stop| stop.open_quantity()).unwrap_or_default();
        format!(
            "leave stop {order}: its coins have no other, and this problem ends with it; if a bot must move it through the cluster, \
             give it those coins: tenure position adjust {} --strategy {strategy} --by {} --reason WHY",
            options(position),
            Total::from(quantity).minus(held)
        )
    };

    let what = format!(
        "stop {order} of {} would sell more than the position of {held}, and take the rest from the holdings",
        named(position)
    );
    (what, next)
}

pub(super) fn failing_exits(state: &State, position: &PositionKey, cause: &str) -> Description {
    let strategy = position.holder.strategy().map_or("", |strategy| strategy.as_str());
    let held = state.trading().held(position).absolute();
    let remedy =
        outside::with_flatten(state, strategy, "remove that cause, or close the strategy's positions");

    // A limit is right to refuse more than the position, and must then stay.
    (
        format!("the exits of {} keep failing: {cause}", named(position)),
        format!("if the bot asks for more than its {held}, correct its trade; otherwise {remedy}"),
    )
}

/// Describes a bot that believes in a position that its strategy does not have.
pub(super) fn excess_sales(state: &State, position: &PositionKey) -> Description {
    let held = state.trading().held(position);

    // A sale of unknown outcome counts as made. On a direct account only an operator can end that.
    let mut open = state.orders().open_in(&position.account, &position.symbol);
    open.retain(|order| order.position_key() == *position && order.side() == Some(Side::Sell));
    if let Some(order) = open.iter().find(|order| order.venue_order_id().is_none())
        && state.trading().configuration.is_direct(&position.account)
    {
        return (
            format!(
                "order {} of {} is unknown, so long_only refuses its stops and sales",
                order.id,
                named(position)
            ),
            format!("check it at the exchange, then: tenure reconcile resolve {} --reason WHY", order.id),
        );
    }

    // The bot's trade can be right, and the sale by hand one of the holdings.
    if let Some(advice) = status::unassigned_trades(state.desk(), position, Side::Sell).first() {
        let what = format!(
            "long_only keeps refusing the stops or sales of {}, because unassigned trades may have sold its coins",
            named(position)
        );
        return (what, advice.to_string());
    }
    if let Some(next) = restored_coins(state, position) {
        let what = format!(
            "long_only keeps refusing the stops or sales of {}, whose purchase may be newer than the backup",
            named(position)
        );
        return (what, next);
    }

    (
        format!(
            "long_only keeps refusing the stops or sales of {}, which holds {held}; its bot may have missed a sale",
            named(position)
        ),
        format!(
            "correct the trade in the bot; its fills are in: tenure order list --account {} --symbol {}",
            position.account, position.symbol
        ),
    )
}

/// Returns the advice for a strategy that lacks coins while restored purchases in its symbol are unassigned.
pub(crate) fn restored_coins(state: &State, position: &PositionKey) -> Option<String> {
    let strategy = position.holder.strategy()?;
    let restored = position.held_by(Holder::Restored);
    let bought = state.trading().held(&restored);

    (!state.desk().is_dust(&restored, bought)).then(|| {
        format!(
            "restored purchases of {bought} belong to no strategy; if they are the bot's: `tenure journal assign {} --from restored --strategy {strategy} --reason WHY`",
            options(position)
        )
    })
}

/// Describes how a stop has ended without a fill.
fn ended(state: &State, order: OrderId, end: StopEnd) -> String {
    match end {
        StopEnd::ByBot | StopEnd::NotReplaced => {
            let cancel = if is_open(state, order) { "has tried to cancel" } else { "has canceled" };
            format!("its bot {cancel} stop {order}, and then has ended, or its next stop or exit has failed")
        }
        StopEnd::Passed => {
            format!("the market had passed the limit of stop {order} when its bot canceled it")
        }
        StopEnd::Moved => format!("a restored stop has replaced stop {order}"),
        StopEnd::ByOperator => format!("an operator has canceled stop {order}"),
        StopEnd::ByCluster => format!("the cluster has canceled stop {order}"),
        StopEnd::AtExchange => {
            let reason = state.orders().get(order).and_then(|stop| explanation::of(stop, &stop.venue));
            let reason = reason.map(|reason| format!(" ({reason})")).unwrap_or_default();
            format!("stop {order} has expired or was canceled at the exchange{reason}")
        }
    }
}

fn is_open(state: &State, stop: OrderId) -> bool {
    state.orders().get(stop).is_some_and(|stop| stop.end_at_venue().is_none())
}

/// Returns the advice to apply a remedy, or else to close the position.
fn or_close(state: &State, position: &PositionKey, remedy: &str) -> String {
    // A flatten closes the strategy's other positions too.
    let needs_flatten = !status::can_be_closed_by_hand(state.desk(), position);
    let is_closed = |key: &PositionKey| key == position || (needs_flatten && key.holder == position.holder);

    let action = format!("{remedy}, or close the position");
    let check = outside::check_first(state, is_closed, &action);
    check.unwrap_or_else(|| format!("{action}: {}", closing_command(state, position)))
}

/// Returns the command that closes a position at the market. If the position has no strategy, or trades by
/// hand may have closed it, returns the advice to assign it instead.
fn closing_command(state: &State, position: &PositionKey) -> String {
    let PositionKey { account, symbol, position_side, holder } = position;
    let Some(strategy) = holder.strategy() else {
        return format!("first assign it, as listed by tenure reconcile report --account {account}");
    };

    // Trades by hand may already have closed the position. A second sale would then come from the holdings.
    let desk = state.desk().risk();
    if !desk.unassigned_against(position, desk.closing_side(position), Unassigned::ByHand).is_zero() {
        let doubt = desk.unassigned_against(position, Side::Sell, Unassigned::ByHand);
        let by = if doubt.is_zero() {
            state.trading().quantity(&position.held_by(Holder::ByHand))
        } else {
            doubt.negated()
        };
        return format!(
            "first assign the trades by hand, with --strategy only if they were the bot's: tenure position adjust {} --strategy {strategy} --from by-hand --by {by} --reason WHY",
            options(position)
        );
    }

    // An order by hand needs the lease, and a switch can refuse it. A flatten has neither obstacle.
    if !status::can_be_closed_by_hand(state.desk(), position) {
        return cancels::flatten(state, strategy.as_str());
    }
    let lease = lease_name(state, position);

    // The sequence number in the key below makes it differ from that of an earlier closing order.
    let held = state.trading().held(position);
    let (side, size) = if held < Total::ZERO { ("buy", held.negated()) } else { ("sell", held) };
    let step = state.trading().configuration.instrument_of(account, symbol).map(|instrument| instrument.step);
    let quantity = step.map_or(size.decimal(), |step| size.decimal().rounded_down_to(step));

    // In hedge mode the side of the position makes the order reducing.
    let reducing = if *position_side == PositionSide::Both {
        " --reduce-only".into()
    } else {
        side_option(*position_side)
    };
    format!(
        "tenure lease exec {lease} -- tenure order submit --account {account} --strategy {strategy} --symbol {symbol} \
         --side {side} --type market --quantity {quantity}{reducing} --trader NAME --key close-{}",
        state.serial().0
    )
}
