//! Conversions of mass cancels: the kill switches that cancel orders.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.

use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::mass_cancel::{MassCancel, Stage};
use lean_string::ToLeanString;

use crate::error::enum_of;
use crate::log::mass_cancel_row::OpenOrders;
use crate::order::{enum_conversions, order_of, parse_stored};
use crate::record::audit_of;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::trading::records::subject_of;
use crate::{DecodeError, log};

enum_conversions! {
    Stage as Stage { Engaged, Drained, Canceled }
}

/// Decodes the command that engages a kill switch and begins its mass cancel.
pub(crate) fn beginning_of(message: log::KillAndCancel) -> Result<TradingAction, DecodeError> {
    Ok(TradingAction::KillAndCancel {
        subject: subject_of("KillAndCancel.subject", message.subject)?,
        keep_stops: message.keep_stops,
        flatten: message.flatten,
        audit: audit_of("KillAndCancel.audit", message.audit)?,
    })
}

/// Decodes the command that moves a mass cancel to a later stage.
pub(crate) fn advance_of(message: log::AdvanceMassCancel) -> Result<TradingAction, DecodeError> {
    Ok(TradingAction::AdvanceMassCancel {
        subject: subject_of("AdvanceMassCancel.subject", message.subject)?,
        stage: enum_of::<log::Stage>("AdvanceMassCancel.stage", message.stage)?.try_into()?,
        audit: audit_of("AdvanceMassCancel.audit", message.audit)?,
    })
}

/// Encodes the progress of a mass cancel: the orders that are still open, by account, and the counts of the
/// closed ones.
pub(super) fn mass_cancel_row((subject, mass_cancel): (&Subject, &MassCancel)) -> log::MassCancelRow {
    let MassCancel {
        stage,
        ref open,
        canceled,
        filled,
        never_placed,
        keeps_stops,
        ref kept_stops,
        canceled_stops,
        ref flatten,
    } = *mass_cancel;
    let open = open.iter().map(|(account, orders)| OpenOrders {
        account: account.to_lean_string(),
        orders: orders.iter().map(|order| order.0.0).collect(),
    });
    let kept_stops = kept_stops.iter().map(|order| order.0.0).collect();

    log::MassCancelRow {
        subject: Some(subject.into()),
        stage: log::Stage::from(stage).into(),
        open: open.collect(),
        canceled,
        filled,
        never_placed,
        keeps_stops,
        kept_stops,
        canceled_stops,
        flatten: flatten.as_ref().map(Into::into),
    }
}

pub(super) fn mass_cancel_of(row: log::MassCancelRow) -> Result<(Subject, MassCancel), DecodeError> {
    let log::MassCancelRow {
        subject,
        stage,
        open,
        canceled,
        filled,
        never_placed,
        keeps_stops,
        kept_stops,
        canceled_stops,
        flatten,
    } = row;

    let flatten = flatten.map(TryInto::try_into).transpose()?;
    let open = open.into_iter().map(|OpenOrders { account, orders }| {
        let orders = ascending_set("OpenOrders.orders", orders.into_iter().map(|order| Ok(order_of(order))))?;
        Ok((parse_stored("OpenOrders.account", &account)?, orders))
    });
    let open = ascending_map("MassCancelRow.open", open)?;
    let kept_stops =
        ascending_set("MassCancelRow.kept_stops", kept_stops.into_iter().map(|order| Ok(order_of(order))))?;
    let stage = enum_of::<log::Stage>("MassCancelRow.stage", stage)?.try_into()?;

    Ok((
        subject_of("MassCancelRow.subject", subject)?,
        MassCancel {
            stage,
            open,
            canceled,
            filled,
            never_placed,
            keeps_stops,
            kept_stops,
            canceled_stops,
            flatten,
        },
    ))
}
