//! Conversions of an operator's resolution: the command, and its record in a stored order.
//!
//! A *resolution* is an operator's decision about an order that the reports of the venue leave unresolved.
//! `Presence` is whether the venue still has an order that is open by its reports.
//!
//! `missing` is the executed quantity whose fills are no longer awaited. `accepted` has the contradictions
//! between reports that the operator has accepted, each with the number of its instances.

use domain::orders::Contradiction;
use domain::orders::command::OrderAction;
use domain::orders::resolution::{Presence, Resolution};

use crate::order::order_of;
use crate::record::audit_of;
use crate::stored::{stored, stored_enum, stored_enum_with_default, stored_map};
use crate::{DecodeError, log};

stored_enum! {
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

stored! { Resolution as log::Resolution { reason, missing, is_closed, accepted } }

stored_map! { Contradiction => u64 as log::AcceptedContradiction { contradiction => instances } }

stored_enum_with_default! { Presence as Presence { AsReported; Forgotten, Gone, Ended } }
