//! Conversions of what the leader records for the limits: the gaps of a venue, and a loss of the day.

use domain::VenueId;
use domain::trading::command::TradingAction;
use domain::trading::counters::NotionalKey;
use domain::trading::reconciled::Gaps;
use domain::trading::{Day, Total};

use crate::error::required_field;
use crate::stored::{Stored, stored_map};
use crate::{DecodeError, log};

stored_map! {
    VenueId => Gaps as log::GapsRow { venue => { unpriced, misnamed } }
}

pub(crate) fn message(venue: &VenueId, Gaps { unpriced, misnamed }: &Gaps, term: u64) -> log::RecordGaps {
    let gaps = log::GapsRow { venue: venue.store(), unpriced: unpriced.store(), misnamed: misnamed.store() };
    log::RecordGaps { gaps: Some(gaps), term }
}

pub(crate) fn action_of(
    log::RecordGaps { gaps, term }: log::RecordGaps,
) -> Result<TradingAction, DecodeError> {
    let log::GapsRow { venue, unpriced, misnamed } = required_field("RecordGaps.gaps", gaps)?;
    let gaps = Gaps {
        unpriced: Stored::load("GapsRow.unpriced", unpriced)?,
        misnamed: Stored::load("GapsRow.misnamed", misnamed)?,
    };
    Ok(TradingAction::RecordGaps { venue: Stored::load("GapsRow.venue", venue)?, gaps, term })
}

pub(crate) fn loss_message(
    NotionalKey { limit, quote }: &NotionalKey,
    day: Day,
    loss: Total,
) -> log::RecordLoss {
    log::RecordLoss { limit: limit.store(), quote: quote.store(), day: day.0, loss: loss.store() }
}

pub(crate) fn loss_of(message: log::RecordLoss) -> Result<TradingAction, DecodeError> {
    let log::RecordLoss { limit, quote, day, loss } = message;
    let key = NotionalKey {
        limit: Stored::load("RecordLoss.limit", limit)?,
        quote: Stored::load("RecordLoss.quote", quote)?,
    };
    Ok(TradingAction::RecordLoss { key, day: Day(day), loss: Stored::load("RecordLoss.loss", loss)? })
}
