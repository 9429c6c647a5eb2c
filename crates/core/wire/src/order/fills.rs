//! Conversions of the fills of a stored order.
//!
//! Fills have one of two *layouts*, which decides how they are kept and hashed: the older `Listed`, or
//! `Summed`. Only the latter marks single fills as disputed, and keeps the fills beyond its limit as sums,
//! the *overflow*.

use domain::orders::fills::{Fills, KeptFill, Layout, Overflow};

use crate::order::report::trade_of;
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::stored::stored;
use crate::{DecodeError, log};

/// Encodes the fields that only the summed layout has, or returns `None` for the listed one. A disputed fill
/// is stored as its index among the fills.
pub(super) fn summed_fills(fills: &Fills) -> Option<log::SummedFills> {
    let disputed = (0..).zip(fills.rows()).filter_map(|(index, (_, kept))| kept.is_disputed.then_some(index));
    let overflow = fills.overflow.as_deref().map(Into::into);
    (fills.layout == Layout::Summed).then(|| log::SummedFills { disputed: disputed.collect(), overflow })
}

/// Decodes the fills of an order. The presence of `summed` decides their layout. `conflict` is whether a fill
/// was reported with different values.
pub(super) fn fills_of(
    trades: Vec<log::Trade>,
    conflict: bool,
    summed: Option<log::SummedFills>,
) -> Result<Fills, DecodeError> {
    let layout = if summed.is_some() { Layout::Summed } else { Layout::Listed };
    let log::SummedFills { disputed, overflow } = summed.unwrap_or_default();

    // The indices ascend, so only the last one must be checked against the number of fills.
    let disputed = ascending_set("SummedFills.disputed", disputed.into_iter().map(Ok))?;
    if disputed.last().is_some_and(|index| *index >= trades.len() as u64) {
        return Err(DecodeError::new("SummedFills.disputed", "beyond the last fill"));
    }

    let by_key = ascending_map("Evidence.fills", trades.into_iter().map(trade_of))?;
    let rows = (0..).zip(by_key);
    let mut fills: Fills = rows
        .map(|(index, (key, fill))| (key, KeptFill { fill, is_disputed: disputed.contains(&index) }))
        .collect();
    fills.layout = layout;
    fills.conflict = conflict;
    fills.overflow = overflow.map(TryInto::try_into).transpose()?.map(Box::new);
    Ok(fills)
}

stored! { Overflow as log::FillOverflow { last, traded, busted } }
