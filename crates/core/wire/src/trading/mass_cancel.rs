//! Conversions of mass cancels: the kill switches that cancel orders.

use std::collections::BTreeSet;

use domain::AccountId;
use domain::orders::OrderId;
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::mass_cancel::{MassCancel, Stage};

use crate::error::enum_of;
use crate::log::mass_cancel_row as row;
use crate::record::audit_of;
use crate::stored::{stored_enum, stored_map};
use crate::trading::records::subject_of;
use crate::{DecodeError, log};

stored_enum! {
    Stage as Stage { Engaged, Drained, Canceled }
}

/// Decodes the command that engages a kill switch and begins its mass cancel.
pub(crate) fn beginning_of(message: log::KillAndCancel) -> Result<TradingAction, DecodeError> {
    Ok(TradingAction::KillAndCancel {
        subject: subject_of("KillAndCancel.subject", message.subject)?,
        keep_stops: message.keep_stops,
        all_stops: message.all_stops,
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

stored_map! {
    Subject => MassCancel as log::MassCancelRow {
        subject => {
            stage, open, canceled, filled, never_placed, keeps_stops, cancels_all_stops, kept_stops,
            canceled_stops, flatten
        }
    }
    AccountId => BTreeSet<OrderId> as row::OpenOrders { account => orders }
}
