//! Conversions of the records that protect positions, and of the acknowledgement of a lost stop.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A *watch* is the recent history of the stop orders and exits of one open position. The *covered* part of a
//! position is the one that confirmed stop-loss orders would close. An *exit clock* paces a strategy's
//! allowance for exits, like a rate limit. *Old fees* are fees in the base asset that a position's exits have
//! taken from the holdings.

use domain::orders::OrderId;
use domain::orders::report::Text;
use domain::trading::command::TradingAction;
use domain::trading::protection::{EndedStop, FailedExits, Protection, SuccessorPass, StopEnd, Watch};
use domain::trading::scope::SymbolSide;
use domain::trading::{PositionKey, Total};
use domain::{Audit, LogTime, Serial};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::log::protection_row as row;
use crate::order::{enum_conversions, order_of, parse_stored};
use crate::record::audit_of;
use crate::sorted_rows::ascending_map;
use crate::trading::position::{key_of, key_row};
use crate::{DecodeError, log};

enum_conversions! {
    StopEnd as StopEnd { ByBot, NotReplaced, ByOperator, ByCluster, AtExchange, Passed, Moved }
}

/// Encodes the command by which an operator acknowledges that a position has lost its stop.
pub(crate) fn message(position: &PositionKey, audit: &Audit) -> log::AcknowledgeLostStop {
    log::AcknowledgeLostStop { key: Some(key_row(position)), audit: Some(audit.into()) }
}

/// Decodes the command by which an operator acknowledges that a position has lost its stop.
pub(crate) fn action_of(message: log::AcknowledgeLostStop) -> Result<TradingAction, DecodeError> {
    let log::AcknowledgeLostStop { key, audit } = message;
    Ok(TradingAction::AcknowledgeLostStop {
        position: key_of(&required_field("AcknowledgeLostStop.key", key)?)?,
        audit: audit_of("AcknowledgeLostStop.audit", audit)?,
    })
}

/// Encodes the records. Returns `None` for empty ones, so that a snapshot below feature level 7 keeps its
/// bytes.
pub(super) fn protection_row(protection: &Protection) -> Option<log::ProtectionRow> {
    let Protection { watches, exit_clocks, old_fees, entered_beside_exits } = protection;
    let clocks = exit_clocks
        .iter()
        .map(|(id, clock)| row::ExitClock { strategy: id.to_lean_string(), clock_ns: clock.as_ns() });
    let fees = old_fees
        .iter()
        .map(|(key, fees)| row::OldFees { key: Some(key_row(key)), amount: fees.to_lean_string() });

    (*protection != Protection::default()).then(|| log::ProtectionRow {
        watches: watches.iter().map(watch_row).collect(),
        exit_clocks: clocks.collect(),
        old_fees: fees.collect(),
        entered_beside_exits: entered_beside_exits.iter().map(entered_row).collect(),
    })
}

/// Decodes the records. A missing row stands for empty ones.
pub(super) fn protection_of(row: Option<log::ProtectionRow>) -> Result<Protection, DecodeError> {
    let log::ProtectionRow { watches, exit_clocks, old_fees, entered_beside_exits } = row.unwrap_or_default();
    let clocks = exit_clocks.into_iter().map(|row::ExitClock { strategy, clock_ns }| {
        Ok((parse_stored("ExitClock.strategy", &strategy)?, LogTime::from_ns(clock_ns)))
    });
    let fees = old_fees.into_iter().map(|row::OldFees { key, amount }| {
        Ok((key_of(&required_field("OldFees.key", key)?)?, parse_stored("OldFees.amount", &amount)?))
    });
    let entered = entered_beside_exits.into_iter().map(entered_of);

    Ok(Protection {
        watches: ascending_map("ProtectionRow.watches", watches.into_iter().map(watch_of))?,
        exit_clocks: ascending_map("ProtectionRow.exit_clocks", clocks)?,
        old_fees: ascending_map("ProtectionRow.old_fees", fees)?,
        entered_beside_exits: ascending_map("ProtectionRow.entered_beside_exits", entered)?,
    })
}

fn entered_row(((account, symbol, side), quantity): (&SymbolSide, &Total)) -> row::Entered {
    row::Entered {
        account: account.to_lean_string(),
        symbol: symbol.to_lean_string(),
        side: log::OrderSide::from(*side).into(),
        quantity: quantity.to_lean_string(),
    }
}

fn entered_of(row: row::Entered) -> Result<(SymbolSide, Total), DecodeError> {
    let row::Entered { account, symbol, side, quantity } = row;
    let symbol_side: SymbolSide = (
        parse_stored("Entered.account", &account)?,
        parse_stored("Entered.symbol", &symbol)?,
        enum_of::<log::OrderSide>("Entered.side", side)?.try_into()?,
    );
    Ok((symbol_side, parse_stored("Entered.quantity", &quantity)?))
}

fn watch_row((key, watch): (&PositionKey, &Watch)) -> row::Watch {
    let Watch { side, ended_stop, uncovered_since, acknowledged, failed_exits, passes } = watch.clone();
    row::Watch {
        key: Some(key_row(key)),
        side: log::OrderSide::from(side).into(),
        ended_stop: ended_stop.map(|EndedStop { order, end, covered, uncovered }| row::EndedStop {
            order: order.0.0,
            end: log::StopEnd::from(end).into(),
            covered: covered.to_lean_string(),
            uncovered: uncovered.to_lean_string(),
        }),
        uncovered_since_ns: uncovered_since.map(LogTime::as_ns),
        acknowledged: acknowledged.map(|serial| serial.0),
        failed_exits: failed_exits.map(|FailedExits { first_at, last_at, are_stops, cause }| {
            row::FailedExits {
                first_at_ns: first_at.as_ns(),
                last_at_ns: last_at.as_ns(),
                are_stops,
                cause: cause.to_lean_string(),
            }
        }),
        reservations: passes.into_iter().map(pass_row).collect(),
    }
}

fn pass_row((stop, pass): (OrderId, SuccessorPass)) -> row::Reservation {
    row::Reservation { stop: stop.0.0, has_exit: pass == SuccessorPass::StopAndExit }
}

fn watch_of(row: row::Watch) -> Result<(PositionKey, Watch), DecodeError> {
    let row::Watch { key, side, ended_stop, uncovered_since_ns, acknowledged, failed_exits, reservations } =
        row;
    let reservations = reservations.into_iter().map(|row::Reservation { stop, has_exit }| {
        Ok((order_of(stop), if has_exit { SuccessorPass::StopAndExit } else { SuccessorPass::Stop }))
    });

    let watch = Watch {
        side: enum_of::<log::OrderSide>("Watch.side", side)?.try_into()?,
        ended_stop: ended_stop.map(ended_stop_of).transpose()?,
        uncovered_since: uncovered_since_ns.map(LogTime::from_ns),
        acknowledged: acknowledged.map(Serial),
        failed_exits: failed_exits.map(|row::FailedExits { first_at_ns, last_at_ns, are_stops, cause }| {
            FailedExits {
                first_at: LogTime::from_ns(first_at_ns),
                last_at: LogTime::from_ns(last_at_ns),
                are_stops,
                cause: Text::new(&cause),
            }
        }),
        passes: ascending_map("Watch.reservations", reservations)?,
    };
    Ok((key_of(&required_field("Watch.key", key)?)?, watch))
}

fn ended_stop_of(
    row::EndedStop { order, end, covered, uncovered }: row::EndedStop,
) -> Result<EndedStop, DecodeError> {
    Ok(EndedStop {
        order: order_of(order),
        end: enum_of::<log::StopEnd>("EndedStop.end", end)?.try_into()?,
        covered: parse_stored("EndedStop.covered", &covered)?,
        uncovered: parse_stored("EndedStop.uncovered", &uncovered)?,
    })
}
