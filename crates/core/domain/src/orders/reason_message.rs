//! Messages for people about the reasons against an order. Clients get them beside [`Reason::code`].
//!
//! They may change at any time, so they must never enter a digest.

use std::fmt;

use crate::Decimal;
use crate::limits::{EXPIRY_AHEAD_MS_MIN, MARKET_PRICE_AGE_MS_MAX};
use crate::orders::reason::{Fault, Field, Limit, LimitScope, PriceSource, Reason, ReferencePrice};

/// Writes the message for people: what is wrong, the value, the limit, and what to do.
impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid(
                field @ (Field::PositionSide
                | Field::WorkingType
                | Field::ClosePosition
                | Field::PriceProtect
                | Field::ExpiresWithPosition
                | Field::ExpiresAt),
                Fault::NotOfThisVenue,
            ) => {
                write!(f, "{field} is only for futures accounts: those with a position_mode in the desk file")
            }
            Self::Invalid(Field::StopPrice, Fault::NotOfThisVenue) => f.write_str(
                "stop_price is not allowed for a trailing STOP_LOSS on futures, which trails at once; for an activation price use TAKE_PROFIT",
            ),
            Self::Invalid(Field::ExpiresAt, Fault::BelowMinimum { minimum }) => {
                write!(f, "expires_at_ms must be more than {} s ahead: at least {minimum}", EXPIRY_AHEAD_MS_MIN / 1_000)
            }
            Self::Invalid(field, fault) => write!(f, "{field} {fault}"),
            Self::Unknown(Field::Order) => f.write_str("unknown order"),
            Self::Unknown(field) => write!(f, "unknown {field}: it is not in the desk's configuration"),
            Self::NotPermitted(Field::Strategy) => write!(f, "the desk no longer has this strategy; add it to the desk file again"),
            Self::NotPermitted(field) => write!(f, "the strategy may not trade this {field}; the desk's configuration shows what it may trade"),
            Self::AccountMode => f.write_str("wrong mode for this account: submit orders of gateway accounts; authorise and report those of direct accounts"),
            Self::WrongLease { expected } => write!(f, "wrong lease: this account and strategy trade under the lease {expected}"),
            Self::LeaseFree => f.write_str("nobody holds the lease: acquire it, and use its new token"),
            Self::Fenced { current } => write!(f, "fenced: the lease is now held under token {current}; stop trading"),
            Self::Killed(scope) => write!(f, "kill switch of {scope} is engaged"),
            Self::Mode(scope, mode) => write!(f, "trading mode of {scope} is {mode}"),
            Self::BreakerOpen => f.write_str("the venue's circuit breaker is open"),
            Self::NodesDiffer => {
                f.write_str("nodes hold different states, and no majority agrees: run `tenure status`")
            }
            Self::Unreconciled => f.write_str("the account has not been reconciled since the last leader election; retry, and see `tenure status` if that lasts"),
            Self::Closed(block) => write!(f, "{block}: {}", block.cause.remedy()),
            Self::Limit { limit: Limit::PriceCollar, scope, allowed, found } => write_collar(f, *scope, *allowed, *found),
            Self::Limit { limit: Limit::DailyLoss, scope, allowed, found } => write!(
                f,
                "daily_loss_max of {} exceeded: the loss reached {found}, limit {allowed}; only reducing orders pass until the next trading day",
                table_of(*scope)
            ),
            Self::Limit { limit, scope, allowed, found } => write!(f, "{limit} of {} exceeded: {found}, limit {allowed}", table_of(*scope)),
            Self::LongOnly { scope, sellable } => write!(
                f,
                "the sale exceeds the strategy's own position (long_only of {}): {sellable} is left to sell, counting its open sales",
                table_of(*scope)
            ),
            Self::Collar { scope, allowed, found, reference } => {
                write_collar(f, *scope, *allowed, *found)?;
                write!(f, " ({reference})")?;
                if reference.is_outdated() {
                    f.write_str("; if the market has moved, set another reference_price")?;
                }
                Ok(())
            }
            Self::MessageRate { scope, count, per_ms, retry_ms } => write!(
                f,
                "rate limit: message_rate of {} is {count} in {per_ms} ms, at most half plus one of them at once; retry in {retry_ms} ms",
                table_of(*scope)
            ),
            Self::Duplicate { scope, window_ms, age_ms } => write!(
                f,
                "duplicate order: an identical one was authorised {age_ms} ms ago (duplicate_window_ms of {}: {window_ms}); retry in {} ms",
                table_of(*scope),
                window_ms.saturating_sub(*age_ms)
            ),
            Self::NoReferencePrice => {
                f.write_str("no reference price to check the order against: set reference_price of the symbol")
            }
            Self::DuplicateKey(order) => {
                write!(f, "the key belongs to order {order}, which has other content, and may be the previous bot's; see `tenure order get {order}`")
            }
            Self::KeyExpired => f.write_str("the key is older than two days: use a new one"),
            Self::KeyTooOld { watermark_ms } => write!(
                f,
                "the key is too old to be checked for a duplicate: the strategy's keys up to timestamp {watermark_ms} were evicted, or lost in a restore or a recovery; look the order up, also among the restored ones, before you use a new key that begins with the present time"
            ),
            Self::Unclaimed(order) => write!(
                f,
                "order {order} of the previous bot is unclaimed, so only exits pass in its symbol; `tenure status` has the next step"
            ),
            Self::StateUnsaved => f.write_str("the bot's state files are not saved, so only exits pass"),
            Self::StateFull => f.write_str("the state of leases is full: delete values, or send the order without state"),
            Self::NotInState => f.write_str("the order's status does not allow this"),
            Self::Full => f.write_str(
                "order store is full: close open orders, and use keys that begin with a timestamp; other keys are kept forever",
            ),
        }
    }
}

/// Writes the message of a price collar. `allowed` is the farthest permitted price on the side of `found`.
fn write_collar(
    f: &mut fmt::Formatter<'_>,
    scope: LimitScope,
    allowed: Decimal,
    found: Decimal,
) -> fmt::Result {
    let bound = if found > allowed { "at most" } else { "at least" };
    write!(
        f,
        "price {found} is outside price_collar_bps of {}: {bound} {allowed} is allowed",
        table_of(scope)
    )
}

/// Returns the place of a limit, in the words of the desk file.
fn table_of(scope: LimitScope) -> &'static str {
    match scope {
        LimitScope::Account => "account",
        LimitScope::AccountSymbol => "account's symbol_limits",
        LimitScope::Strategy => "strategy",
        LimitScope::StrategySymbol => "strategy's symbol_limits",
    }
}

impl ReferencePrice {
    /// Returns whether the market may have moved away from the price unnoticed.
    fn is_outdated(&self) -> bool {
        match self.source {
            PriceSource::Venue | PriceSource::Fill => {
                self.age_ms.is_none_or(|age_ms| age_ms > MARKET_PRICE_AGE_MS_MAX)
            }
            PriceSource::Configuration => true,
            PriceSource::Stop => false,
        }
    }
}

/// Writes the price, its source and its age.
impl fmt::Display for ReferencePrice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "reference price {} from {}", self.price, self.source)?;

        // Seconds up to two minutes, minutes up to two hours, and then hours.
        match self.age_ms.map(|age_ms| age_ms / 1_000) {
            Some(age_s @ 0..120) => write!(f, ", {age_s} s old"),
            Some(age_s @ 120..7_200) => write!(f, ", {} min old", age_s / 60),
            Some(age_s) => write!(f, ", {} h old", age_s / 3_600),
            None => Ok(()),
        }
    }
}

/// Writes the rest of a sentence that begins with the name of the field: `quantity must be above zero`.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing => f.write_str("is missing"),
            Self::NotOfThisType => f.write_str("is not allowed for this order type"),
            Self::NotPositive => f.write_str("must be above zero"),
            Self::Negative => f.write_str("must not be below zero"),
            Self::Precision { step } => write!(f, "must be a multiple of {step}"),
            Self::BelowMinimum { minimum } => write!(f, "must be at least {minimum}"),
            Self::AboveMaximum { maximum } => write!(f, "must be at most {maximum}"),
            Self::InTheFuture => f.write_str("has a timestamp in the future: check the clock of the bot"),
            Self::NotOfThisVenue => f.write_str("is not supported by this venue"),
            Self::NotAsReplaced => f.write_str("must be the same as in the replaced order"),
            Self::OnlyForBuys => f.write_str("is allowed only for a BUY: give a quantity"),
            Self::NotOfThisLeg => f.write_str(
                "is not allowed for this leg: the stop is STOP_LOSS or STOP_LOSS_LIMIT, the target LIMIT_MAKER, TAKE_PROFIT or TAKE_PROFIT_LIMIT",
            ),
            Self::AsOtherLeg => f.write_str("is the same in both legs: give each its own"),
            Self::NotInPositionMode => f.write_str(
                "contradicts the account's position mode: in hedge mode give position_side LONG or SHORT and no reduce_only, because a SELL on LONG and a BUY on SHORT reduce; in one-way mode give no position_side",
            ),
            Self::NotWithClosePosition => f.write_str("is not allowed with close_position, which closes the whole position"),
            Self::NotAmendable => f.write_str("cannot be amended: only a limit order that was submitted on a futures account can; while it is open, replace it instead"),
            Self::SecondTimeInForce => f.write_str("is a second time in force: give only one of IOC, FOK, expires_at_ms and expires_with_position"),
            Self::NotIsolated => f.write_str("has no isolated margin in the desk file, so no margin can be added to its position"),
            Self::WouldNotReduce => f.write_str(
                "is set, but the order would not reduce the position, counting all open orders on its side",
            ),
        }
    }
}
