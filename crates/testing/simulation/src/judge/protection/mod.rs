//! Judge of the five outcomes of `docs/protection.md`: no harm, no silence, success means done, the last
//! decision wins, and never worse off than alone. Two more hold without any setting: a strategy sells its own
//! coins only, and a shortage traps nobody.
//!
//! It sees only the [`record`], and must never use a formula of the cluster: a checker that mirrors the rules
//! passes when the rules are wrong. `harm`, `silence`, `success`, `decision`, `alone`, `own_coins` and
//! `shortage` each report everything that looks like a breach of their outcome. [`Excuse::ALL`] is the one
//! list of exceptions. [`reached`] lists the rare situations that a run has met.

mod alone;
mod decision;
mod excuses;
mod harm;
mod own_coins;
mod position;
mod reach;
pub mod record;
mod shortage;
mod silence;
mod success;

use std::fmt;

pub use excuses::Excuse;
pub use reach::reached;
pub use record::Record;
use record::{Command, Order, Request};

/// Time within which a lost stop or a refused exit must be a problem.
pub const NOTICE_MS: u64 = 10_000;

/// Time within which an event stream that misses an order must be a problem.
pub const SILENT_STREAM_MS: u64 = 15_000;

/// Time in which a request that has left the leader can still reach the exchange: the window of an order.
pub const IN_FLIGHT_MS: u64 = 2_000;

/// Time after an outage within which each outcome must be known, and a flatten must have sold a position or
/// put its stop back.
pub const RECOVERY_MS: u64 = 30_000;

/// Time after an outage within which a stop or an exit must reach the exchange.
pub const AFTER_OUTAGE_MS: u64 = 15_000;

/// Kind of breach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    PositionEnlarged,
    StopCanceled,
    StopCanceledByFlatten,
    StopCanceledAfterRestore,
    NextStopRefused(Obstacle),
    ExitTrapped,
    LostStopUnreported,
    RefusedExitsUnreported,
    RestUnreported,
    SilentStreamUnreported,
    OrderLeftOpen,
    PositionLeftOpen,
    ControlReturned,
    LateCancel,
    LateOrder,
    OrderHeldBack,
    CoverWithheld,
    StandInLeft,
    HoldingsOffered(Excess),
    StopTooLarge,
    TrappedByShortage,
}

/// The coins by which a sale exceeds those of its strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excess {
    /// The exchange has kept them as fees.
    Fees,
    /// The owner has sold them already.
    SoldByHand,
    /// The strategy has never had them, or has sold them already.
    NotBought,
}

/// Cause of a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    KillSwitch,
    Mode,
    Breaker,
    TradingBlock,
    Lease,
    MessageRate,
    /// Any other limit, or anything else in the desk file.
    Desk,
}

/// Event that looks like a breach, with the evidence that an excuse needs.
#[derive(Clone, Debug)]
pub struct Finding<'a> {
    pub harm: Harm,
    /// The strategy, or the scope of a control.
    pub subject: String,
    pub at_ms: u64,
    order: Option<&'a Order>,
    request: Option<&'a Request>,
    command: Option<&'a Command>,
}

/// Returns all findings in the order of time. One without an excuse is a violation.
pub fn examine(record: &Record) -> Vec<(Finding<'_>, Option<&'static Excuse>)> {
    let outcomes = [
        harm::find,
        silence::find,
        success::find,
        decision::find,
        alone::find,
        own_coins::find,
        shortage::find,
    ];
    let mut findings = outcomes.map(|find| find(record)).concat();
    findings.sort_by_key(|finding| finding.at_ms);

    let excuses: Vec<_> = findings.iter().map(|finding| Excuse::of(record, finding)).collect();
    findings.into_iter().zip(excuses).collect()
}

impl Finding<'_> {
    fn new(harm: Harm, subject: &str, at_ms: u64) -> Self {
        Self { harm, subject: subject.to_owned(), at_ms, order: None, request: None, command: None }
    }
}

impl fmt::Display for Finding<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} at {} ms", self.harm, self.subject, self.at_ms)?;
        if let Some(order) = self.order {
            write!(f, "; order {}", order.id)?;
        }
        if let Some(request) = self.request {
            write!(f, "; {:?} at {} ms", request.answer, request.answered_ms)?;
        }
        if let Some(command) = self.command {
            write!(f, "; {:?} of {} at {} ms", command.act, command.scope, command.sent_ms)?;
        }
        Ok(())
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PositionEnlarged => "harm: an order of the cluster took a position further from zero",
            Self::StopCanceled => "harm: the cluster canceled the stop of a position",
            Self::StopCanceledByFlatten => "harm: a flatten canceled a stop and left its position",
            Self::StopCanceledAfterRestore => "harm: a restored cluster canceled the stop of a position",
            Self::NextStopRefused(obstacle) => {
                return write!(
                    f,
                    "harm: the cancel of a stop passed, and the next order was refused ({obstacle:?})"
                );
            }
            Self::ExitTrapped => "harm: a limit kept refusing a stop or an exit",
            Self::LostStopUnreported => "silence: no problem names a position that lost its stop",
            Self::RefusedExitsUnreported => "silence: exits keep failing without a problem",
            Self::RestUnreported => "silence: no problem names a position that a flatten left",
            Self::SilentStreamUnreported => "silence: no problem names an event stream that delivers nothing",
            Self::OrderLeftOpen => "false success: an order is open after its cancel",
            Self::PositionLeftOpen => "false success: a position is open after its flatten",
            Self::ControlReturned => "late command: a released control is in force again",
            Self::LateCancel => "late command: the cluster canceled an order without a command in force",
            Self::LateOrder => "late command: the cluster sent an order without a flatten in force",
            Self::OrderHeldBack => {
                "worse than alone: the cluster refused a stop or an exit without an outage"
            }
            Self::CoverWithheld => "worse than alone: a part of a position has no stop after an obstacle",
            Self::StandInLeft => "worse than alone: a stop of the cluster has outlived its position",
            Self::HoldingsOffered(excess) => {
                return write!(
                    f,
                    "owner's coins: a sale exceeds what its strategy certainly has ({excess:?})"
                );
            }
            Self::StopTooLarge => "owner's coins: a stop exceeds its position long after an assignment",
            Self::TrappedByShortage => "shortage: a low disk refused a lease, a stop or an exit",
        })
    }
}
