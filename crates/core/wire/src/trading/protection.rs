//! Conversions of the records that protect positions, and of the acknowledgement of a lost stop.
//!
//! A *watch* is the recent history of the stop orders and exits of one open position. The *covered* part of a
//! position is the one that confirmed stop-loss orders would close. An *exit clock* paces a strategy's
//! allowance for exits, like a rate limit. *Old fees* are fees in the base asset that a position's exits have
//! taken from the holdings.

use domain::StrategyId;
use domain::orders::OrderId;
use domain::orders::command::{StandIn, StopDecision};
use domain::trading::command::TradingAction;
use domain::trading::protection::{
    Doubt, EndedStop, FailedExits, OwedStop, Protection, SalesByHand, StopEnd, StopHabit, StopTerms,
    SuccessorPass, Watch,
};
use domain::trading::scope::SymbolSide;
use domain::trading::{PositionKey, Total};
use domain::{Audit, LogTime};

use crate::log::protection_row as row;
use crate::record::audit_of;
use crate::stored::{Stored, stored, stored_enum, stored_map};
use crate::{DecodeError, log};

stored_enum! {
    StopEnd as StopEnd { ByBot, NotReplaced, ByOperator, ByCluster, AtExchange, Passed, Moved }
}

/// Encodes the command by which an operator acknowledges that a position has lost its stop.
pub(crate) fn message(position: &PositionKey, audit: &Audit) -> log::AcknowledgeLostStop {
    log::AcknowledgeLostStop { key: position.store(), audit: Some(audit.into()) }
}

/// Decodes the command by which an operator acknowledges that a position has lost its stop.
pub(crate) fn action_of(message: log::AcknowledgeLostStop) -> Result<TradingAction, DecodeError> {
    let log::AcknowledgeLostStop { key, audit } = message;
    Ok(TradingAction::AcknowledgeLostStop {
        position: Stored::load("AcknowledgeLostStop.key", key)?,
        audit: audit_of("AcknowledgeLostStop.audit", audit)?,
    })
}

stored! {
    Protection as log::ProtectionRow {
        watches, exit_clocks, old_fees, entered_beside_exits, remainders, closed_fees, sales_by_hand, doubts,
        stop_habits, oversold
    }
    OwedStop as row::OwedStop { terms, since: since_ns, attempts }
    StopTerms as row::StopTerms { trader, stop_price, price, trailing_delta_bps, working_type }
    StandIn as log::StandIn { position, decision, wall_ms }
    StopDecision as log::StopDecision { terms }
    EndedStop as row::EndedStop { order, end, covered, uncovered }
    FailedExits as row::FailedExits { first_at: first_at_ns, last_at: last_at_ns, are_stops, cause }
}

stored_map! {
    PositionKey => Watch as row::Watch {
        key => {
            side, ended_stop, uncovered_since: uncovered_since_ns, acknowledged, failed_exits, passes:
            reservations, owed_stop, next_stop_due_at: next_stop_due_at_ns, failed_stop, was_protected,
            unacknowledged_stops
        }
    }
    OrderId => SuccessorPass as row::Reservation { stop => has_exit }
    StrategyId => LogTime as row::ExitClock { strategy => clock_ns }
    PositionKey => Total as row::OldFees { key => amount }
    PositionKey => SalesByHand as row::SalesByHand { key => { quantity, sold_again, last_ms, serial } }
    PositionKey => Doubt as row::Doubt { key => { quantity, exposed, offered } }
    PositionKey => StopHabit as row::StopHabit { key => { side, has_had_stop } }
    SymbolSide => Total as row::Entered { account, symbol, side => quantity }
}

impl Stored<bool> for SuccessorPass {
    fn store(&self) -> bool {
        *self == Self::StopAndExit
    }

    fn load(_: &'static str, has_exit: bool) -> Result<Self, DecodeError> {
        Ok(if has_exit { Self::StopAndExit } else { Self::Stop })
    }
}
