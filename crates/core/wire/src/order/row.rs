//! Conversions of stored orders, in snapshots and in the history, and of the tombstones of archived ones.
//!
//! *Evidence* is the join of all reports about an order. An order has two: `venue` from the exchange and from
//! trusted bots, and `hints` from other bots. A *tombstone* keeps the idempotency key of an archived order,
//! so that it is never placed twice. A *watermark* stands for the evicted keys of a strategy.
//!
//! An *external* order is one that the venue showed, and that was not submitted here. `chain` is the place of
//! an order among conditional replacements, and `oco` names its OCO list by the id of the stop leg.

use std::sync::Arc;

use domain::orders::evidence::{CancelEvidence, Ends, Evidence};
use domain::orders::external::External;
use domain::orders::fills::JoinedFills;
use domain::orders::hints::Hints;
use domain::orders::oco::Oco;
use domain::orders::order::{Authorization, Chain, Denial, Order, Origin};
use domain::orders::report::{Terms, Text, UnknownCause};
use domain::orders::tombstone::{StrategyKey, Tombstone, Watermark};
use domain::trading::venue::{Market, Valuation};
use domain::{Digest, LogTime, Serial, StrategyId};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field, u128_of};
use crate::image::epoch_of;
use crate::order::fills::{fills_of, summed_fills};
use crate::order::reason::{PLAIN, reasons_of};
use crate::order::report::trade;
use crate::order::{decimal_of, decimal_option_of, decimal_text, order_of, parse_stored};
use crate::record::u128_bytes;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::stored::{Stored, stored, stored_enum_with_default};
use crate::{DecodeError, log};

impl From<&Order> for log::OrderRow {
    fn from(order: &Order) -> Self {
        use log::order_row::Origin as Kind;
        let Order {
            id,
            origin,
            market,
            is_closing,
            is_activated,
            amendment,
            authorization,
            denial,
            cancels,
            chain,
            oco,
            venue,
            hints,
            // This is a cache, which is never stored.
            joined_fills: _,
            presence,
            resolution,
            revision,
            updated_at,
            settled_at,
            held_until,
            valuation,
            epoch,
            recorded_ms,
            updated_ms,
        } = order;
        let origin = match origin {
            Origin::Intent(intent) => Kind::Intent((&**intent).into()),
            Origin::External(external) => Kind::External((&**external).into()),
        };

        // Empty evidence is left out.
        let evidence_row = |evidence: &Evidence| (!evidence.is_empty()).then(|| evidence.into());
        Self {
            id: id.0.0,
            origin: Some(origin),
            market: market.store(),
            is_closing: *is_closing,
            is_activated: *is_activated,
            amendment: amendment.as_deref().map(Into::into),
            authorization: authorization.as_ref().map(Into::into),
            denial: denial.as_ref().map(Into::into),
            cancels: cancels.iter().map(|cancel| cancel.0).collect(),
            chain: chain.store(),
            oco: oco.map(|oco| oco.stop.0.0),
            venue: evidence_row(venue),
            hints: evidence_row(hints),
            presence: presence.store(),
            resolution: resolution.as_deref().map(Into::into),
            revision: revision.0,
            updated_at_ns: updated_at.as_ns(),
            settled_at_ns: settled_at.map(LogTime::as_ns),
            held_until_ns: held_until.map(LogTime::as_ns),
            valuation: valuation.as_ref().map(Into::into),
            epoch: epoch.get().into(),
            recorded_ms: *recorded_ms,
            updated_ms: *updated_ms,
        }
    }
}

impl TryFrom<log::OrderRow> for Order {
    type Error = DecodeError;

    fn try_from(row: log::OrderRow) -> Result<Self, DecodeError> {
        use log::order_row::Origin as Kind;
        let log::OrderRow {
            id,
            origin,
            market,
            is_closing,
            is_activated,
            amendment,
            authorization,
            denial,
            cancels,
            chain,
            oco,
            venue,
            hints,
            presence,
            resolution,
            revision,
            updated_at_ns,
            settled_at_ns,
            held_until_ns,
            valuation,
            epoch,
            recorded_ms,
            updated_ms,
        } = row;
        let origin = match required_field("OrderRow.origin", origin)? {
            Kind::Intent(intent) => Origin::Intent(Arc::new(intent.try_into()?)),
            Kind::External(external) => Origin::External(Box::new(external.try_into()?)),
        };
        let cancels =
            ascending_set("OrderRow.cancels", cancels.into_iter().map(|cancel| Ok(Serial(cancel))))?;
        let evidence = |evidence: Option<log::Evidence>| evidence.map(TryInto::try_into).transpose();
        let time = |ns: Option<u64>| ns.map(LogTime::from_ns);
        Ok(Self {
            id: order_of(id),
            origin,
            market: Stored::load("OrderRow.market", market)?,
            is_closing,
            is_activated,
            amendment: Stored::load("OrderRow.amendment", amendment)?,
            authorization: authorization.map(TryInto::try_into).transpose()?,
            denial: denial.map(TryInto::try_into).transpose()?,
            cancels: cancels.into_iter().collect(),
            chain: Stored::load("OrderRow.chain", chain)?,
            oco: oco.map(|stop| Oco { stop: order_of(stop) }),
            venue: evidence(venue)?.unwrap_or_default(),
            hints: evidence(hints)?.map(Hints::from).unwrap_or_default(),
            joined_fills: JoinedFills::default(),
            presence: Stored::load("OrderRow.presence", presence)?,
            resolution: resolution.map(TryInto::try_into).transpose()?.map(Box::new),
            revision: Serial(revision),
            updated_at: LogTime::from_ns(updated_at_ns),
            settled_at: time(settled_at_ns),
            held_until: time(held_until_ns),
            valuation: valuation.map(TryInto::try_into).transpose()?,
            epoch: epoch_of("OrderRow.epoch", epoch)?,
            recorded_ms,
            updated_ms,
        })
    }
}

stored! {
    External as log::ExternalOrder {
        account, symbol, restored, list, owner, forced, client_id, adopted_at: adopted_at_ns
    }
    Authorization as log::Authorization { serial, term, at: at_ns, sender, wall_ms, window_ms }
    Chain as log::Chain { first, replaces }
    Valuation as log::Valuation { price, contract_size, quote }
}

stored_enum_with_default! { Market as Market { Spot; Linear } }

impl From<&Denial> for log::Denial {
    fn from(denial: &Denial) -> Self {
        use log::denial::Denial as Kind;
        let denial = match denial {
            Denial::Withdrawn => Kind::Withdrawn(PLAIN),
            Denial::Expired => Kind::Expired(PLAIN),
            Denial::Refused(reasons) => {
                Kind::Refused(log::Reasons { reasons: reasons.iter().map(Into::into).collect() })
            }
        };
        Self { denial: Some(denial) }
    }
}

impl TryFrom<log::Denial> for Denial {
    type Error = DecodeError;

    fn try_from(denial: log::Denial) -> Result<Self, DecodeError> {
        use log::denial::Denial as Kind;
        Ok(match required_field("Denial.denial", denial.denial)? {
            Kind::Withdrawn(PLAIN) => Self::Withdrawn,
            Kind::Expired(PLAIN) => Self::Expired,
            Kind::Refused(log::Reasons { reasons }) => Self::Refused(reasons_of(reasons)?),
        })
    }
}

impl From<&Evidence> for log::Evidence {
    fn from(evidence: &Evidence) -> Self {
        let Evidence {
            acknowledged,
            venue_order_ids,
            refused,
            unknown,
            absent,
            not_sent,
            withheld,
            ends,
            cumulative,
            final_quantity,
            terms,
            venue_ms,
            fills,
            cancels,
        } = evidence;
        Self {
            acknowledged: *acknowledged,
            venue_order_ids: venue_order_ids.iter().map(ToLeanString::to_lean_string).collect(),
            refused: refused.as_deref().map(Into::into),
            unknown: unknown.iter().map(|cause| log::UnknownCause::from(*cause).into()).collect(),
            absent: *absent,
            not_sent: *not_sent,
            withheld: withheld.as_ref().map(ToLeanString::to_lean_string),
            filled: ends.filled,
            canceled: ends.canceled,
            expired: ends.expired.as_ref().map(ToLeanString::to_lean_string),
            rejected: ends.rejected.as_deref().map(Into::into),
            cumulative: cumulative.as_ref().map(decimal_text),
            final_quantity: final_quantity.as_ref().map(decimal_text),
            terms: terms.as_ref().map(|(_, terms)| terms.into()),
            terms_venue_ms: terms.as_ref().and_then(|(venue_ms, _)| *venue_ms),
            venue_ms: *venue_ms,
            fills: fills.iter().map(|(key, fill)| trade(key, fill)).collect(),
            fills_conflict: fills.conflict,
            summed_fills: summed_fills(fills),
            cancels: cancels.iter().map(|(cancel, evidence)| cancel_row(*cancel, evidence)).collect(),
        }
    }
}

impl TryFrom<log::Evidence> for Evidence {
    type Error = DecodeError;

    fn try_from(row: log::Evidence) -> Result<Self, DecodeError> {
        let unknown = row
            .unknown
            .into_iter()
            .map(|cause| UnknownCause::try_from(enum_of::<log::UnknownCause>("Evidence.unknown", cause)?));
        let ids = row.venue_order_ids.iter().map(|id| parse_stored("Evidence.venue_order_ids", id));

        // The terms are kept together with the time of their report, so that time cannot be there without
        // them.
        let terms: Option<Terms> = row.terms.map(TryInto::try_into).transpose()?;
        if terms.is_none() && row.terms_venue_ms.is_some() {
            return Err(DecodeError::new("Evidence.terms_venue_ms", "set without terms"));
        }

        Ok(Self {
            acknowledged: row.acknowledged,
            venue_order_ids: ascending_set("Evidence.venue_order_ids", ids)?.into(),
            refused: row.refused.map(Into::into).map(Box::new),
            unknown: ascending_set("Evidence.unknown", unknown)?.into_iter().collect(),
            absent: row.absent,
            not_sent: row.not_sent,
            withheld: row.withheld.as_deref().map(Text::new),
            ends: Ends {
                filled: row.filled,
                canceled: row.canceled,
                expired: row.expired.as_deref().map(Text::new),
                rejected: row.rejected.map(Into::into).map(Box::new),
            },
            cumulative: decimal_option_of("Evidence.cumulative", row.cumulative)?,
            final_quantity: decimal_option_of("Evidence.final_quantity", row.final_quantity)?,
            terms: terms.map(|terms| (row.terms_venue_ms, terms)),
            venue_ms: row.venue_ms,
            fills: fills_of(row.fills, row.fills_conflict, row.summed_fills)?,
            cancels: ascending_map("Evidence.cancels", row.cancels.into_iter().map(cancel_of))?.into(),
        })
    }
}

/// Encodes the reports about one attempt to cancel. `cancel` is the serial under which the attempt was
/// authorised.
fn cancel_row(
    cancel: Serial,
    CancelEvidence { unknown, refused, done }: &CancelEvidence,
) -> log::CancelEvidence {
    let refused = refused.as_deref().map(Into::into);
    log::CancelEvidence { cancel: cancel.0, unknown: *unknown, refused, done: *done }
}

fn cancel_of(row: log::CancelEvidence) -> Result<(Serial, CancelEvidence), DecodeError> {
    let log::CancelEvidence { cancel, unknown, refused, done } = row;
    Ok((Serial(cancel), CancelEvidence { unknown, refused: refused.map(Into::into).map(Box::new), done }))
}

pub(crate) fn tombstone_row((strategy, key): &StrategyKey, tombstone: &Tombstone) -> log::TombstoneRow {
    let Tombstone { payload, order, filled, fills, until } = tombstone;
    log::TombstoneRow {
        strategy: strategy.as_str().into(),
        key: key.as_str().into(),
        payload: u128_bytes(*payload),
        order: order.0.0,
        filled: decimal_text(filled),
        fills: u128_bytes(fills.0),
        until_ns: until.map(LogTime::as_ns),
    }
}

pub(crate) fn tombstone_of(row: log::TombstoneRow) -> Result<(StrategyKey, Tombstone), DecodeError> {
    let log::TombstoneRow { strategy, key, payload, order, filled, fills, until_ns } = row;
    let key = (parse_stored("TombstoneRow.strategy", &strategy)?, parse_stored("TombstoneRow.key", &key)?);
    let tombstone = Tombstone {
        payload: u128_of("TombstoneRow.payload", &payload)?,
        order: order_of(order),
        filled: decimal_of("TombstoneRow.filled", &filled)?,
        fills: Digest(u128_of("TombstoneRow.fills", &fills)?),
        until: until_ns.map(LogTime::from_ns),
    };
    Ok((key, tombstone))
}

pub(crate) fn watermark_row(strategy: &StrategyId, watermark: &Watermark) -> log::WatermarkRow {
    let Watermark { made_ms, until } = *watermark;
    log::WatermarkRow { strategy: strategy.as_str().into(), made_ms, until_ns: until.as_ns() }
}

pub(crate) fn watermark_of(row: log::WatermarkRow) -> Result<(StrategyId, Watermark), DecodeError> {
    let log::WatermarkRow { strategy, made_ms, until_ns } = row;
    let watermark = Watermark { made_ms, until: LogTime::from_ns(until_ns) };
    Ok((parse_stored("WatermarkRow.strategy", &strategy)?, watermark))
}
