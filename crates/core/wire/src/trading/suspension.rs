//! Conversions of suspensions: the commands and the records of `tenure stop` and `tenure resume`.

use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::suspension::{Severity, Suspension};

use crate::error::enum_of;
use crate::record::audit_of;
use crate::stored::{stored_enum, stored_map};
use crate::trading::records::subject_of;
use crate::{DecodeError, log};

stored_enum! {
    Severity as Severity { Entries, Freeze, Flatten }
}

stored_map! {
    Subject => Suspension as log::SuspensionRow {
        subject => { cancels_entries, owns_mode, owns_kill_switch }
    }
}

pub(crate) fn beginning_of(message: log::Suspend) -> Result<TradingAction, DecodeError> {
    Ok(TradingAction::Suspend {
        subject: subject_of("Suspend.subject", message.subject)?,
        severity: enum_of::<log::Severity>("Suspend.severity", message.severity)?.try_into()?,
        audit: audit_of("Suspend.audit", message.audit)?,
    })
}

pub(crate) fn end_of(message: log::Resume) -> Result<TradingAction, DecodeError> {
    Ok(TradingAction::Resume {
        subject: subject_of("Resume.subject", message.subject)?,
        audit: audit_of("Resume.audit", message.audit)?,
    })
}
