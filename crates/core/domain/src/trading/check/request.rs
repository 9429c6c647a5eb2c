//! Inputs of the pre-trade check besides the order: who asks and when, and what the request adds to the
//! counters.

use crate::orders::intent::Intent;
use crate::orders::order::{Sender, TermAndTime};
use crate::trading::account::{Account, AccountMode};
use crate::trading::controls::Waivers;
use crate::trading::strategy::Strategy;
use crate::trading::total::Total;
use crate::trading::venue::Instrument;
use crate::{Lease, LeaseName, LogTime, Token};

/// Context of a check: the sender, the lease and the time.
#[derive(Clone, Copy, Debug)]
pub struct CheckContext<'a> {
    /// `Gateway`: the cluster is to send the order. `Direct`: the cluster authorises an order that a bot
    /// sends.
    pub mode: AccountMode,
    /// Lease that the order or the cancel names, as it is held at `now`. `None`: it is free.
    pub lease: Option<&'a Lease>,
    pub now: LogTime,
    /// Term of the log entry.
    pub term: u64,
    /// Leader's wall clock, in milliseconds since 1970. Only the age of keys and of prices depends on it.
    pub wall_ms: i64,
    pub waivers: Waivers,
}

impl<'a> CheckContext<'a> {
    /// Returns the context for a request of this sender, without any waivers.
    pub(crate) fn new(present: TermAndTime, sender: Sender, lease: Option<&'a Lease>, wall_ms: i64) -> Self {
        let mode = match sender {
            Sender::Cluster => AccountMode::Gateway,
            Sender::Bot => AccountMode::Direct,
        };
        Self { mode, lease, now: present.now, term: present.term, wall_ms, waivers: Waivers::default() }
    }
}

/// Cancel requested by a bot.
#[derive(Clone, Copy, Debug)]
pub struct CheckedCancel<'a> {
    /// Intent of the order to cancel.
    pub order: &'a Intent,
    /// Lease of the bot that cancels: the current holder may cancel the orders of its predecessors.
    pub lease: &'a LeaseName,
    pub token: Token,
}

/// Rule by which an order counts towards limits beside the one that it replaces, or beside the other leg of
/// its list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overlap {
    /// No other order is at the exchange: this one is new, or replaces a held one.
    None,
    /// The order is a leg of a new OCO list. Each leg is checked without the other, so the greater one
    /// counts.
    Leg { other_terms: u128 },
    /// Both can be filled, so both count.
    Both,
    /// The exchange places the new order only if the old one has no fills, so the greater one counts. The
    /// fields are those of the greatest among the old order and its alternatives.
    Greater { quantity: Total, notional: Total },
    /// The order is a new size of a resting one, and the greater size counts. The fields are those of the
    /// present size.
    Amendment { quantity: Total, notional: Total },
}

impl Overlap {
    /// Returns the part of a new order's quantity that the open orders do not contain yet.
    pub fn added_quantity(self, new: Total) -> Total {
        match self {
            Self::None | Self::Leg { .. } | Self::Both => new,
            Self::Greater { quantity, .. } | Self::Amendment { quantity, .. } => {
                new.minus(quantity).max(Total::ZERO)
            }
        }
    }

    /// Returns the part of a new order's notional that the open orders do not contain yet.
    pub(super) fn added_notional(self, new: Total) -> Total {
        match self {
            Self::None | Self::Leg { .. } | Self::Both => new,
            Self::Greater { notional, .. } | Self::Amendment { notional, .. } => {
                new.minus(notional).max(Total::ZERO)
            }
        }
    }

    /// Returns the increase in the number of open orders.
    pub(super) fn added_orders(self) -> u64 {
        match self {
            Self::None => 1,
            Self::Leg { .. } => 2,
            // The order takes the place of an open one.
            Self::Both | Self::Greater { .. } | Self::Amendment { .. } => 0,
        }
    }

    /// Returns the number of orders that the request records.
    pub(crate) fn recorded_orders(self) -> usize {
        if matches!(self, Self::Leg { .. }) { 2 } else { 1 }
    }

    /// Returns the number of messages to the exchange: a replacement is a cancel and an order, and a list
    /// counts as two orders.
    pub(super) fn messages(self) -> u64 {
        if matches!(self, Self::None | Self::Amendment { .. }) { 1 } else { 2 }
    }
}

/// Configuration records that an order names.
#[derive(Clone, Copy)]
pub(super) struct ConfiguredRecords<'a> {
    pub(super) account: Option<&'a Account>,
    pub(super) strategy: Option<&'a Strategy>,
    pub(super) instrument: Option<&'a Instrument>,
}
