//! Planted deviations: ways in which the exchange can be made to differ from Binance.
//!
//! They exist so that a check of an exchange can show that it fails. None is active unless the setting
//! `deviations` names it.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

/// The part of a fill's proceeds that [`Deviation::HiddenFee`] takes: 0.1 %.
pub(crate) const HIDDEN_FEE_RATE: Decimal = Decimal::from_parts(1, 0, 0, false, 3);

/// The decimal places of a quote amount with [`Deviation::CoarseQuoteAmount`].
pub(crate) const COARSE_PLACES: u32 = 4;

/// A *deviation* is a rule of Binance Spot that the exchange breaks on purpose, once a test switches it on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Deviation {
    /// A signed request is executed although its window has passed.
    IgnoreRecvWindow,
    /// A cancel-replace with `STOP_ON_FAILURE` places its order although the cancel has failed.
    ReplaceDespiteFailedCancel,
    /// The cancel of a leg or of a list closes only one leg.
    OcoCancelLeavesLeg,
    /// The next cancel of an order is confirmed, but the order stays open.
    CancelLeavesOrder,
    /// Each fill costs a fee that no trade or event reports.
    HiddenFee,
    /// Quote amounts are rounded down to fewer than eight decimal places.
    CoarseQuoteAmount,
}
