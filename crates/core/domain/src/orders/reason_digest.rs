//! The digest of refusals, made of frozen words. Never edit them.
//!
//! Nodes compare the digests of their states, and a snapshot is read only if its digest matches. The refusals
//! of recorded orders are part of the state, and their digest has always been made of their words. If one
//! letter changes here, nodes of two builds differ and go out of service, and old snapshots are unreadable.
//! People read other words: the `Display` of [`Reason`], which may change at any time.
//!
//! A new reason gets its words here once. `tests/reason_digests.txt` holds the digests that released builds
//! computed.

use std::fmt::{self, Write};

use crate::digest::Hasher;
use crate::orders::reason::{Fault, Reason, ReferencePrice};

/// Adds refusals to a digest: for each its code and its frozen words.
pub(crate) fn feed_reasons(reasons: &[Reason], hasher: &mut Hasher) {
    hasher.u64(reasons.len() as u64);
    for reason in reasons {
        let mut words = String::new();
        write_reason(reason, &mut words).expect("a String takes every text");
        hasher.bytes(reason.code().as_bytes()).bytes(words.as_bytes());
    }
}

/// Writes the frozen words of a reason. They are only hashed, and never shown.
fn write_reason(reason: &Reason, f: &mut String) -> fmt::Result {
    match reason {
        Reason::Invalid(field, fault) => {
            write!(f, "{field} ")?;
            write_fault(fault, f)
        }
        Reason::Unknown(field) => write!(f, "there is no such {field}"),
        Reason::NotPermitted(field) => write!(f, "the strategy may not trade this {field}"),
        Reason::AccountMode => {
            f.write_str("the account is of the other mode: gateway accounts submit, direct ones authorise")
        }
        Reason::WrongLease { expected } => {
            write!(f, "this account and strategy are traded under the lease {expected}")
        }
        Reason::LeaseFree => f.write_str("the lease is free: acquire it, and use its new token"),
        Reason::Fenced { current } => {
            write!(f, "the lease is held under token {current}: whoever has another one must stop")
        }
        Reason::Killed(scope) => write!(f, "the kill switch of {scope} is engaged"),
        Reason::Mode(scope, mode) => write!(f, "the mode of {scope} is {mode}"),
        Reason::BreakerOpen => f.write_str("the breaker of the venue is open"),
        Reason::NodesDiffer => f.write_str(
            "nodes differ in what they hold, and no majority says which is right: see `tenure status`",
        ),
        Reason::Unreconciled => {
            f.write_str("the account has not been reconciled since the last change of leadership")
        }
        Reason::Closed(block) => {
            write!(f, "closed: {}, {}, {:?}", block.cause, block.detail(), block.until_ms)
        }
        Reason::Limit { limit, scope, allowed, found } => {
            write!(f, "{limit} of {scope}: {found}, and {allowed} is allowed")
        }
        Reason::LongOnly { scope, sellable } => write!(f, "long_only of {scope}: {sellable}"),
        Reason::Collar { scope, allowed, found, reference: ReferencePrice { price, source, age_ms } } => {
            let source = *source as u8;
            write!(f, "price_collar_bps of {scope}: {found}, {allowed}, {price}, {source}, {age_ms:?}")
        }
        Reason::MessageRate { scope, count, per_ms, retry_ms } => write!(
            f,
            "message_rate of {scope}: {count} in {per_ms} ms are allowed, half of them and one at once; again in {retry_ms} ms"
        ),
        Reason::Duplicate { scope, window_ms, age_ms } => write!(
            f,
            "duplicate_window_ms of {scope}: the same was authorised {age_ms} ms ago, and {window_ms} must lie between"
        ),
        Reason::NoReferencePrice => {
            f.write_str("there is no price to hold it against: give the symbol a reference price")
        }
        Reason::DuplicateKey(order) => {
            write!(f, "the key is that of order {order}, which asked for something else")
        }
        Reason::KeyExpired => f.write_str("the key is older than keys are remembered: make a new one"),
        Reason::KeyTooOld { watermark_ms } => write!(f, "keys up to {watermark_ms} were evicted"),
        Reason::Unclaimed(order) => write!(f, "order {order} is unclaimed"),
        Reason::StateFull => f.write_str("the state of leases is full"),
        Reason::StateUnsaved => f.write_str("the state files are not saved"),
        Reason::NotInState => f.write_str("the order is in no state for it"),
        Reason::Full => f.write_str(
            "as many orders or keys are remembered as may be; keys that begin with their time are forgotten",
        ),
    }
}

/// Writes the frozen words of a fault, which follow the name of its field.
fn write_fault(fault: &Fault, f: &mut String) -> fmt::Result {
    match fault {
        Fault::Missing => f.write_str("is missing"),
        Fault::NotOfThisType => f.write_str("is not for orders of this type"),
        Fault::NotPositive => f.write_str("must be above zero"),
        Fault::Negative => f.write_str("must not be below zero"),
        Fault::Precision { step } => write!(f, "must be a multiple of {step}"),
        Fault::BelowMinimum { minimum } => write!(f, "must be at least {minimum}"),
        Fault::AboveMaximum { maximum } => write!(f, "must be at most {maximum}"),
        Fault::InTheFuture => {
            f.write_str("says that it was made in the future: look at the clock of the bot")
        }
        Fault::NotOfThisVenue => f.write_str("is not for this venue"),
        Fault::NotAsReplaced => f.write_str("must be that of the order that is replaced"),
        Fault::OnlyForBuys => f.write_str("is only for buys"),
        Fault::NotOfThisLeg => f.write_str("is not for this leg"),
        Fault::AsOtherLeg => f.write_str("is that of the other leg"),
        Fault::NotInPositionMode => f.write_str("is not for this position mode"),
        Fault::NotWithClosePosition => f.write_str("is not for an order that closes the position"),
        Fault::NotAmendable => f.write_str("cannot be amended"),
        Fault::SecondTimeInForce => f.write_str("is a second time in force"),
        Fault::NotIsolated => f.write_str("has no isolated margin"),
        Fault::WouldNotReduce => f.write_str(
            "needs a position that the order makes smaller, also after all else that is open on its side",
        ),
    }
}
