//! Conversions for a kill switch that closes positions: its closing orders, its residuals, and its progress.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use domain::Serial;
use domain::orders::command::{Close, StopStep};
use domain::orders::id::OrderId;
use domain::orders::report::Text;
use domain::trading::command::TradingAction;
use domain::trading::flatten::{Flatten, LiftedStop, Residual, ResidualKind};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::log::flatten_row::{Rests, Round};
use crate::order::{decimal_of, decimal_text, order_of, parse_stored};
use crate::record::audit_of;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::trading::futures::{name_of, name_row};
use crate::trading::position::{key_of, key_row};
use crate::trading::records::subject_of;
use crate::{DecodeError, log};

impl From<&Close> for log::ClosePosition {
    fn from(close: &Close) -> Self {
        let Close { subject, position, side, quantity, round, wall_ms } = close;
        Self {
            subject: Some(subject.into()),
            position: Some(key_row(position)),
            side: log::OrderSide::from(*side).into(),
            quantity: decimal_text(quantity),
            round: *round,
            wall_ms: *wall_ms,
        }
    }
}

impl TryFrom<log::ClosePosition> for Close {
    type Error = DecodeError;

    fn try_from(close: log::ClosePosition) -> Result<Self, DecodeError> {
        let log::ClosePosition { subject, position, side, quantity, round, wall_ms } = close;
        Ok(Self {
            subject: subject_of("ClosePosition.subject", subject)?,
            position: key_of(&required_field("ClosePosition.position", position)?)?,
            side: enum_of::<log::OrderSide>("ClosePosition.side", side)?.try_into()?,
            quantity: decimal_of("ClosePosition.quantity", &quantity)?,
            round,
            wall_ms,
        })
    }
}

impl From<&StopStep> for log::StopStep {
    fn from(step: &StopStep) -> Self {
        let StopStep { stop, position, lift_for, wall_ms } = step;
        Self {
            stop: stop.0.0,
            position: Some(key_row(position)),
            lift_for: lift_for.as_ref().map(Into::into),
            wall_ms: *wall_ms,
        }
    }
}

impl TryFrom<log::StopStep> for StopStep {
    type Error = DecodeError;

    fn try_from(step: log::StopStep) -> Result<Self, DecodeError> {
        let log::StopStep { stop, position, lift_for, wall_ms } = step;
        Ok(Self {
            stop: order_of(stop),
            position: key_of(&required_field("StopStep.position", position)?)?,
            lift_for: lift_for.map(|subject| subject_of("StopStep.lift_for", Some(subject))).transpose()?,
            wall_ms,
        })
    }
}

/// Decodes the command that ends the flatten of one account, with the parts of its positions that were not
/// closed.
pub(crate) fn end_of(message: log::EndFlatten) -> Result<TradingAction, DecodeError> {
    let log::EndFlatten { subject, account, rests, audit } = message;
    Ok(TradingAction::EndFlatten {
        subject: subject_of("EndFlatten.subject", subject)?,
        account: parse_stored("EndFlatten.account", &account)?,
        residuals: rests_of(rests)?,
        audit: audit_of("EndFlatten.audit", audit)?,
    })
}

impl From<&Flatten> for log::FlattenRow {
    fn from(flatten: &Flatten) -> Self {
        let Flatten { pending, rounds, orders, residuals } = flatten;
        let rounds = rounds.iter().map(|(key, round)| Round { key: Some(key_row(key)), round: *round });
        let rests = residuals.iter().map(|(account, rests)| Rests {
            account: account.to_lean_string(),
            rests: rests.iter().map(rest_row).collect(),
        });

        Self {
            pending: pending.iter().map(ToLeanString::to_lean_string).collect(),
            rounds: rounds.collect(),
            orders: *orders,
            rests: rests.collect(),
        }
    }
}

impl TryFrom<log::FlattenRow> for Flatten {
    type Error = DecodeError;

    fn try_from(row: log::FlattenRow) -> Result<Self, DecodeError> {
        let log::FlattenRow { pending, rounds, orders, rests } = row;
        let pending = pending.iter().map(|account| parse_stored("FlattenRow.pending", account));
        let rounds = rounds
            .into_iter()
            .map(|Round { key, round }| Ok((key_of(&required_field("Round.key", key)?)?, round)));
        let rests = rests
            .into_iter()
            .map(|Rests { account, rests }| Ok((parse_stored("Rests.account", &account)?, rests_of(rests)?)));

        Ok(Self {
            pending: ascending_set("FlattenRow.pending", pending)?,
            rounds: ascending_map("FlattenRow.rounds", rounds)?,
            orders,
            residuals: ascending_map("FlattenRow.rests", rests)?,
        })
    }
}

pub(super) fn rest_row(rest: &Residual) -> log::Rest {
    let Residual { symbol, position_side, quantity, cause, kind } = rest;
    let kind = match kind {
        ResidualKind::Final => log::RestKind::Final,
        ResidualKind::Dust => log::RestKind::Dust,
        ResidualKind::Retried => log::RestKind::Retried,
    };
    log::Rest {
        name: name_row(symbol, *position_side),
        quantity: quantity.to_lean_string(),
        cause: cause.to_lean_string(),
        kind: kind.into(),
    }
}

fn rests_of(rows: Vec<log::Rest>) -> Result<Vec<Residual>, DecodeError> {
    let rest_of = |log::Rest { name, quantity, cause, kind }| {
        let (symbol, position_side) = name_of(name)?;
        Ok(Residual {
            symbol,
            position_side,
            quantity: parse_stored("Rest.quantity", &quantity)?,
            cause: Text::new(&cause),
            kind: match enum_of::<log::RestKind>("Rest.kind", kind)? {
                log::RestKind::Final => ResidualKind::Final,
                log::RestKind::Dust => ResidualKind::Dust,
                log::RestKind::Retried => ResidualKind::Retried,
            },
        })
    };
    rows.into_iter().map(rest_of).collect()
}

pub(super) fn lifted_stop_row((stop, lifted): (&OrderId, &LiftedStop)) -> log::LiftedStopRow {
    let LiftedStop { position, cancel, attempts } = lifted;
    log::LiftedStopRow {
        stop: stop.0.0,
        position: Some(key_row(position)),
        cancel: cancel.map(|cancel| cancel.0),
        attempts: *attempts,
    }
}

pub(super) fn lifted_stop_of(row: log::LiftedStopRow) -> Result<(OrderId, LiftedStop), DecodeError> {
    let log::LiftedStopRow { stop, position, cancel, attempts } = row;
    let position = key_of(&required_field("LiftedStopRow.position", position)?)?;
    Ok((order_of(stop), LiftedStop { position, cancel: cancel.map(Serial), attempts }))
}
