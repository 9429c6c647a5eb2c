//! Commands that let a standby take over from a bot: they write the state of its lease, and ask it to give
//! way.

use std::sync::Arc;

use crate::lease_state::StateChange;
use crate::orders::id::OrderId;
use crate::reliability::bot_gaps::Progress;
use crate::{Audit, LeaseName, Serial, Token};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BotAction {
    /// Answers as a renewal does, or with a conflict if its guard fails.
    WriteState(StateWrite),
    /// A *hand-over* asks the holder with this token to stop and to release the lease, so that a standby can
    /// take it. Answers as a renewal does.
    HandOver { lease: LeaseName, token: Token, audit: Box<Audit> },
    /// Accepts that no bot knows an unclaimed order. Answers whether the order was unclaimed.
    Acknowledge { order: OrderId, audit: Box<Audit> },
    /// Makes an order unclaimed whose answer has never reached the bot of this grant. Answers as a renewal
    /// does.
    Disown { lease: LeaseName, token: Token, order: OrderId },
    /// Records that the exchange port has refused a read of this grant's bot, which may then be late with its
    /// stops. Answers as a renewal does.
    NoteHeldBack { lease: LeaseName, token: Token },
    /// Records that the bot of this grant has started or stopped working. Answers whether that was news.
    NoteProgress { lease: LeaseName, token: Token, progress: Progress },
}

/// Changes the state of a lease, if it is held under `token`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateWrite {
    pub lease: LeaseName,
    pub token: Token,
    /// A key, and the revision that its value must have. The serial 0 stands for no value.
    pub guard: Option<(Arc<str>, Serial)>,
    /// If set, all values are deleted before the change, and the audit history records that.
    pub clear: Option<Box<Audit>>,
    pub change: StateChange,
    /// Orders that the bot's state files now contain, or that its successor has been shown.
    pub claimed: Vec<OrderId>,
}

impl BotAction {
    /// Returns an upper bound of the encoded size.
    pub fn bytes(&self) -> usize {
        const ORDER_ID_BYTES: usize = 10;

        match self {
            Self::WriteState(StateWrite { lease, token: _, guard, clear, change, claimed }) => {
                lease.as_str().len()
                    + guard.as_ref().map_or(0, |(key, _)| key.len())
                    + clear.as_ref().map_or(0, |audit| audit.bytes())
                    + change.encoded_bytes_max()
                    + ORDER_ID_BYTES * claimed.len()
            }
            Self::HandOver { lease, audit, .. } => lease.as_str().len() + audit.bytes(),
            Self::Acknowledge { audit, .. } => audit.bytes(),
            Self::Disown { lease, .. }
            | Self::NoteHeldBack { lease, .. }
            | Self::NoteProgress { lease, .. } => lease.as_str().len(),
        }
    }

    /// Returns whether the command runs even if disk space is low.
    pub fn frees_space(&self) -> bool {
        match self {
            Self::WriteState(write) => write.change.only_deletes(),
            Self::HandOver { .. }
            | Self::Acknowledge { .. }
            | Self::Disown { .. }
            | Self::NoteHeldBack { .. }
            | Self::NoteProgress { .. } => true,
        }
    }
}
