//! Conversions of an operator's resolution: the command, and its record in a stored order.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A *resolution* is an operator's decision about an order that the reports of the venue leave unresolved.
//! `Presence` is whether the venue still has an order that is open by its reports.
//!
//! `missing` is the executed quantity whose fills are no longer awaited. `accepted` has the contradictions
//! between reports that the operator has accepted, each with the number of its instances.

use domain::orders::Contradiction;
use domain::orders::command::OrderAction;
use domain::orders::report::Text;
use domain::orders::resolution::{Presence, Resolution};
use lean_string::ToLeanString;

use crate::error::enum_of;
use crate::order::{decimal_of, decimal_text, enum_conversions, order_of};
use crate::record::audit_of;
use crate::sorted_rows::ascending_map;
use crate::{DecodeError, log};

enum_conversions! {
    Contradiction as Contradiction {
        AliveAndRefused, AliveAndAbsent, AliveAndNotSent, AliveAndNotAuthorized, SentAndNotSent, CanceledAndExpired,
        FilledAndEndedShort, TwoVenueOrderIds, FillsDiffer, BustedBeyondFilled, OtherSide, TooManyFills
    }
}

impl TryFrom<log::ResolveOrder> for OrderAction {
    type Error = DecodeError;

    fn try_from(log::ResolveOrder { order, audit }: log::ResolveOrder) -> Result<Self, DecodeError> {
        Ok(Self::Resolve { order: order_of(order), audit: audit_of("ResolveOrder.audit", audit)? })
    }
}

impl From<&Resolution> for log::Resolution {
    fn from(Resolution { reason, missing, is_closed, accepted }: &Resolution) -> Self {
        let accepted = accepted.iter().map(|(contradiction, instances)| log::AcceptedContradiction {
            contradiction: log::Contradiction::from(*contradiction).into(),
            instances: *instances,
        });
        Self {
            reason: reason.to_lean_string(),
            missing: decimal_text(missing),
            is_closed: *is_closed,
            accepted: accepted.collect(),
        }
    }
}

impl TryFrom<log::Resolution> for Resolution {
    type Error = DecodeError;

    fn try_from(resolution: log::Resolution) -> Result<Self, DecodeError> {
        let log::Resolution { reason, missing, is_closed, accepted } = resolution;
        let accepted = accepted.into_iter().map(|log::AcceptedContradiction { contradiction, instances }| {
            Ok((enum_of::<log::Contradiction>("Resolution.accepted", contradiction)?.try_into()?, instances))
        });
        Ok(Self {
            reason: Text::new(&reason),
            missing: decimal_of("Resolution.missing", &missing)?,
            is_closed,
            accepted: ascending_map("Resolution.accepted", accepted)?,
        })
    }
}

impl From<Presence> for log::Presence {
    fn from(presence: Presence) -> Self {
        match presence {
            Presence::AsReported => Self::Unspecified,
            Presence::Forgotten => Self::Forgotten,
            Presence::Gone => Self::Gone,
            Presence::Ended => Self::Ended,
        }
    }
}

impl From<log::Presence> for Presence {
    fn from(presence: log::Presence) -> Self {
        match presence {
            log::Presence::Unspecified => Self::AsReported,
            log::Presence::Forgotten => Self::Forgotten,
            log::Presence::Gone => Self::Gone,
            log::Presence::Ended => Self::Ended,
        }
    }
}
