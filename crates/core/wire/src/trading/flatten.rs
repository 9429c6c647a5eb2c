//! Conversions for a kill switch that closes positions: its closing orders, its residuals, and its progress.

use domain::AccountId;
use domain::orders::command::{Close, StopStep};
use domain::orders::id::OrderId;
use domain::orders::report::Text;
use domain::trading::PositionKey;
use domain::trading::command::TradingAction;
use domain::trading::flatten::{Flatten, LiftedStop, Residual, ResidualKind};
use domain::trading::futures::PositionName;

use crate::error::enum_of;
use crate::log::flatten_row as row;
use crate::order::parse_stored;
use crate::record::audit_of;
use crate::stored::{Stored, converted, stored, stored_map};
use crate::trading::records::subject_of;
use crate::{DecodeError, log};

stored! {
    Close as log::ClosePosition { subject, position, side, quantity, round, wall_ms }
    StopStep as log::StopStep { stop, position, lift_for, wall_ms }
    Flatten as log::FlattenRow { pending, rounds, orders, residuals: rests }
}

stored_map! {
    PositionKey => u32 as row::Round { key => round }
    AccountId => Vec<Residual> as row::Rests { account => rests }
    OrderId => LiftedStop as log::LiftedStopRow { stop => { position, cancel, attempts } }
}

converted! { Residual as log::Rest }

/// Decodes the command that ends the flatten of one account, with the parts of its positions that were not
/// closed.
pub(crate) fn end_of(message: log::EndFlatten) -> Result<TradingAction, DecodeError> {
    let log::EndFlatten { subject, account, rests, audit } = message;
    Ok(TradingAction::EndFlatten {
        subject: subject_of("EndFlatten.subject", subject)?,
        account: parse_stored("EndFlatten.account", &account)?,
        residuals: Stored::load("EndFlatten.rests", rests)?,
        audit: audit_of("EndFlatten.audit", audit)?,
    })
}

impl From<&Residual> for log::Rest {
    fn from(Residual { symbol, position_side, quantity, cause, kind }: &Residual) -> Self {
        let kind = match kind {
            ResidualKind::Final => log::RestKind::Final,
            ResidualKind::Dust => log::RestKind::Dust,
            ResidualKind::Retried => log::RestKind::Retried,
        };
        let name = (symbol.clone(), *position_side);
        Self { name: name.store(), quantity: quantity.store(), cause: cause.store(), kind: kind.into() }
    }
}

impl TryFrom<log::Rest> for Residual {
    type Error = DecodeError;

    fn try_from(log::Rest { name, quantity, cause, kind }: log::Rest) -> Result<Self, DecodeError> {
        let (symbol, position_side): PositionName = Stored::load("Rest.name", name)?;
        Ok(Self {
            symbol,
            position_side,
            quantity: Stored::load("Rest.quantity", quantity)?,
            cause: Text::new(&cause),
            kind: match enum_of("Rest.kind", kind)? {
                log::RestKind::Final => ResidualKind::Final,
                log::RestKind::Dust => ResidualKind::Dust,
                log::RestKind::Retried => ResidualKind::Retried,
            },
        })
    }
}
