//! Records that the protection of positions needs, and that the orders in memory do not show. They are empty
//! below feature level 7.

use std::collections::{BTreeMap, BTreeSet};

use crate::digest::Hasher;
use crate::orders::id::OrderId;
use crate::orders::intent::{Intent, Side};
use crate::orders::options::WorkingType;
use crate::orders::report::Text;
use crate::trading::scope::{PositionKey, SymbolSide};
use crate::trading::total::Total;
use crate::{Decimal, LogTime, Serial, StrategyId, TraderId};

/// Trader of a safety stop, which no bot has asked for.
pub const SAFETY_TRADER: &str = "tenure-safety-stop";

/// Name of the OCO list of a bot's exit and a safety stop. It is too long for a bot at the exchange port.
pub const SAFETY_LIST: &str = "tenure-safety-stop-beside-a-resting-exit";

/// Records about the stops and exits of all positions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// Only open positions have a watch, and never an empty one.
    pub watches: BTreeMap<PositionKey, Watch>,
    /// Clock of each strategy's allowance for exits, as that of a message rate. It can be in debt.
    pub exit_clocks: BTreeMap<StrategyId, LogTime>,
    /// Fees in the base asset that a position's exits have taken from the holdings. Never zero.
    pub old_fees: BTreeMap<PositionKey, Total>,
    /// Quantity that entries have filled on a side for as long as that has had reducing orders. Never zero.
    pub entered_beside_exits: BTreeMap<SymbolSide, Total>,
    /// Coins that the closed trades of a strategy have left in its Spot position. Never zero.
    pub remainders: BTreeMap<PositionKey, Total>,
    /// Fees in the base asset of those closed trades. They explain no later sale. Never zero.
    pub closed_fees: BTreeMap<PositionKey, Total>,
    /// Unassigned sales under the key of the Spot position `by hand`.
    pub sales_by_hand: BTreeMap<PositionKey, SalesByHand>,
    /// The part of each position that those sales may have closed. Never zero.
    pub doubts: BTreeMap<PositionKey, Doubt>,
    /// Only a position that has had a stop, or whose predecessor has, is listed.
    pub stop_habits: BTreeMap<PositionKey, StopHabit>,
    /// Spot positions that an operator has lowered below their stops.
    pub oversold: BTreeSet<PositionKey>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SalesByHand {
    /// Sum of the sales, whatever was bought by hand. Above zero in the state.
    pub quantity: Total,
    /// Coins in doubt that orders from before these sales have sold since.
    pub sold_again: Total,
    /// Time of the last one at the exchange, in milliseconds since 1970.
    pub last_ms: i64,
    /// Serial at which the log has learned of the last one.
    pub serial: Serial,
}

/// A *doubt* is the part of a position that unassigned sales by hand may have closed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Doubt {
    /// Above zero in the state, and at most `exposed`.
    pub quantity: Total,
    /// Coins that were held at the last of those sales, less the fills of the sales that were open then.
    pub exposed: Total,
    /// Quantity that those open sales still offer.
    pub offered: Total,
}

/// Present position of a bot that uses stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopHabit {
    /// Side that closes the position; `None` between two positions.
    pub side: Option<Side>,
    pub has_had_stop: bool,
}

/// A *watch* is the recent history of the stops and exits of one open position, such as how its last stop has
/// ended. The orders in memory do not show that, because closed ones move to the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    /// Side that closes the position. A position that has changed its side is a new one.
    pub side: Side,
    pub ended_stop: Option<EndedStop>,
    /// Time since which a part of the position has no cover. Only kept if it must have a stop.
    pub uncovered_since: Option<LogTime>,
    /// Serial at which an operator has accepted that the position lacks cover.
    pub acknowledged: Option<Serial>,
    /// Stops that the market had not passed at that time. The operator has not accepted their loss.
    pub unacknowledged_stops: BTreeSet<OrderId>,
    pub failed_exits: Option<FailedExits>,
    /// Stops that the bot has canceled, and for which it has not placed another stop yet.
    pub passes: BTreeMap<OrderId, SuccessorPass>,
    pub owed_stop: Option<OwedStop>,
    /// Time at which the bot has canceled its stop or outgrown it, if it has placed no other since.
    pub next_stop_due_at: Option<LogTime>,
    /// Terms of the bot's last stop, if the exchange has not taken it.
    pub failed_stop: Option<StopTerms>,
    /// Whether the position's strategy had `protect_positions` when it left the desk.
    pub was_protected: bool,
}

/// Stop that the cluster must place for the uncovered part of a position, because it has kept the bot from
/// doing so.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwedStop {
    pub terms: StopTerms,
    pub since: LogTime,
    /// Stand-in stops that the leader has tried to place for it.
    pub attempts: u32,
}

/// The parts of a bot's stop-loss that a stand-in stop copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopTerms {
    /// The stand-in is an order of this trader, so that its switches and modes hold for it too.
    pub trader: TraderId,
    pub stop_price: Option<Decimal>,
    pub price: Option<Decimal>,
    pub trailing_delta_bps: Option<u32>,
    pub working_type: Option<WorkingType>,
}

/// A *pass* admits the successor of one canceled stop, beyond every message rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuccessorPass {
    /// The next stop, and one exit before it.
    StopAndExit = 0,
    /// The next stop alone, because an exit has passed.
    Stop = 1,
}

/// Stop that has ended unfilled or is being canceled, and whose cover no stop of its holder has replaced yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndedStop {
    pub order: OrderId,
    pub end: StopEnd,
    /// Parts of the position with and without cover while the stop rested. A bot may cover only a part on
    /// purpose.
    pub covered: Total,
    pub uncovered: Total,
}

/// Cause for which a stop has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopEnd {
    /// Its bot has canceled it, as bots do before the next stop or the sale. That is no problem yet.
    ByBot = 0,
    /// Its bot has canceled it, and then the bot has ended, or its next stop or exit has failed.
    NotReplaced = 1,
    ByOperator = 2,
    ByCluster = 3,
    /// It has expired, or was canceled at the exchange without the cluster.
    AtExchange = 4,
    /// The market had passed its limit when its bot canceled it, so it was lost already.
    Passed = 5,
    /// A restored stop has taken its place, so its bot has probably moved it. That is no problem. On Spot the
    /// record keeps the restored stop counting for this position.
    Moved = 6,
}

/// Exits of a position that have failed in a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedExits {
    pub first_at: LogTime,
    pub last_at: LogTime,
    /// Whether all of them were stops.
    pub are_stops: bool,
    /// Code of the last refusal, or the exchange's words for it.
    pub cause: Text,
}

impl Protection {
    /// Adds all records to the digest, the hash by which nodes compare their states.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self {
            watches,
            exit_clocks,
            old_fees,
            entered_beside_exits,
            remainders,
            closed_fees,
            sales_by_hand,
            doubts,
            stop_habits,
            oversold,
        } = self;
        for (key, watch) in watches {
            key.feed(hasher.bytes(b"watch"));
            watch.feed(hasher);
        }
        for (strategy, clock) in exit_clocks {
            hasher.bytes(b"exit clock").bytes(strategy.as_str().as_bytes()).u64(clock.as_ns());
        }
        for (key, fees) in old_fees {
            key.feed(hasher.bytes(b"old fees"));
            fees.feed(hasher);
        }
        for ((account, symbol, side), entered) in entered_beside_exits {
            hasher.bytes(b"entered").bytes(account.as_str().as_bytes()).bytes(symbol.as_str().as_bytes());
            entered.feed(hasher.u64(*side as u64));
        }
        for (key, remainder) in remainders {
            key.feed(hasher.bytes(b"remainder"));
            remainder.feed(hasher);
        }
        for (key, fees) in closed_fees {
            key.feed(hasher.bytes(b"closed fees"));
            fees.feed(hasher);
        }
        for (key, SalesByHand { quantity, sold_again, last_ms, serial }) in sales_by_hand {
            key.feed(hasher.bytes(b"sales by hand"));
            quantity.feed(hasher.i64(*last_ms).u64(serial.0));
            sold_again.feed(hasher);
        }
        for (key, Doubt { quantity, exposed, offered }) in doubts {
            key.feed(hasher.bytes(b"doubt"));
            for part in [quantity, exposed, offered] {
                part.feed(hasher);
            }
        }
        for (key, StopHabit { side, has_had_stop }) in stop_habits {
            key.feed(hasher.bytes(b"stop habit"));
            hasher.option(side.map(|side| side as u64)).u64((*has_had_stop).into());
        }
        for key in oversold {
            key.feed(hasher.bytes(b"oversold"));
        }
    }
}

impl Watch {
    /// Returns the watch of a position to which nothing has happened yet. `side` closes that position.
    pub fn empty(side: Side) -> Self {
        Self {
            side,
            ended_stop: None,
            uncovered_since: None,
            acknowledged: None,
            unacknowledged_stops: BTreeSet::new(),
            failed_exits: None,
            passes: BTreeMap::new(),
            owed_stop: None,
            next_stop_due_at: None,
            failed_stop: None,
            was_protected: false,
        }
    }

    fn feed(&self, hasher: &mut Hasher) {
        let Self {
            side,
            ended_stop,
            uncovered_since,
            acknowledged,
            unacknowledged_stops,
            failed_exits,
            passes,
            owed_stop,
            next_stop_due_at,
            failed_stop,
            was_protected,
        } = self;
        hasher.u64(*side as u64).option(uncovered_since.map(LogTime::as_ns));
        hasher.option(acknowledged.map(|serial| serial.0)).u64(passes.len() as u64);

        for (stop, pass) in passes {
            hasher.u64(stop.0.0).u64(*pass as u64);
        }
        if let Some(EndedStop { order, end, covered, uncovered }) = ended_stop {
            covered.feed(hasher.bytes(b"ended stop").u64(order.0.0).u64(*end as u64));
            uncovered.feed(hasher);
        }
        if let Some(FailedExits { first_at, last_at, are_stops, cause }) = failed_exits {
            hasher.bytes(b"failed exits").u64(first_at.as_ns()).u64(last_at.as_ns());
            hasher.u64((*are_stops).into()).bytes(cause.as_str().as_bytes());
        }
        if let Some(OwedStop { terms, since, attempts }) = owed_stop {
            terms.feed(hasher.bytes(b"owed stop").u64(since.as_ns()).u64((*attempts).into()));
        }
        if let Some(due_at) = next_stop_due_at {
            hasher.bytes(b"next stop").u64(due_at.as_ns());
        }
        if let Some(terms) = failed_stop {
            terms.feed(hasher.bytes(b"failed stop"));
        }
        for stop in unacknowledged_stops {
            hasher.bytes(b"unacknowledged stop").u64(stop.0.0);
        }
        if *was_protected {
            hasher.bytes(b"was protected");
        }
    }
}

impl Intent {
    /// Returns whether it is a bot's exit with a safety stop beside it, or that stop.
    pub(crate) fn is_in_safety_list(&self) -> bool {
        self.options.list_name.as_ref().is_some_and(|name| name.as_str() == SAFETY_LIST)
    }
}

impl StopTerms {
    /// Returns the terms of a stop-loss. A futures take-profit is one once it trails, and its stop price has
    /// only activated it.
    pub(crate) fn of(stop: &Intent) -> Self {
        if let Some(price) = stop.stop_price.filter(|_| stop.is_in_safety_list()) {
            return Self::of_safety_stop(price);
        }

        Self {
            trader: stop.trader.clone(),
            stop_price: stop.stop_price.filter(|_| stop.order_type.is_stop_loss()),
            price: stop.price,
            trailing_delta_bps: stop.options.trailing_delta_bps,
            working_type: stop.options.working_type,
        }
    }

    pub(crate) fn of_safety_stop(stop_price: Decimal) -> Self {
        Self {
            trader: SAFETY_TRADER.parse().expect("the name is valid"),
            stop_price: Some(stop_price),
            price: None,
            trailing_delta_bps: None,
            working_type: None,
        }
    }

    pub(crate) fn is_safety(&self) -> bool {
        self.trader.as_str() == SAFETY_TRADER
    }

    fn feed(&self, hasher: &mut Hasher) {
        let Self { trader, stop_price, price, trailing_delta_bps, working_type } = self;
        hasher.bytes(trader.as_str().as_bytes());
        Decimal::feed_option(*stop_price, hasher);
        Decimal::feed_option(*price, hasher);
        hasher.option(trailing_delta_bps.map(u64::from)).option(working_type.map(|it| it as u64));
    }
}
