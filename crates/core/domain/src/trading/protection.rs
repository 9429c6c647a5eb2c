//! Records that the protection of positions needs, and that the orders in memory do not show. They are empty
//! below feature level 7.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::orders::id::OrderId;
use crate::orders::intent::Side;
use crate::orders::report::Text;
use crate::trading::scope::{PositionKey, SymbolSide};
use crate::trading::total::Total;
use crate::{LogTime, Serial, StrategyId};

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
}

/// A *watch* is the recent history of the stops and exits of one open position, such as how its last stop has
/// ended. The orders in memory do not show that, because closed ones move to the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watch {
    /// Side that closes the position. A position that has changed its side is a new one.
    pub side: Side,
    pub ended_stop: Option<EndedStop>,
    /// Time since which a part of the position has no cover. Only kept with `stop_required`.
    pub uncovered_since: Option<LogTime>,
    /// Serial at which an operator has accepted that the position lacks cover.
    pub acknowledged: Option<Serial>,
    pub failed_exits: Option<FailedExits>,
    /// Stops that the bot has canceled, and for which it has not placed another stop yet.
    pub passes: BTreeMap<OrderId, SuccessorPass>,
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
        let Self { watches, exit_clocks, old_fees, entered_beside_exits } = self;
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
            failed_exits: None,
            passes: BTreeMap::new(),
        }
    }

    fn feed(&self, hasher: &mut Hasher) {
        let Self { side, ended_stop, uncovered_since, acknowledged, failed_exits, passes } = self;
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
    }
}
