//! Conversions of the reasons why an order is not authorised.

use domain::orders::reason::{
    Fault, Field, Limit, LimitScope, Mode, PriceSource, Reason, ReferencePrice, Scope,
};

use crate::error::{enum_of, required_field};
use crate::key::token_of;
use crate::log::invalid_field::Fault as FaultKind;
use crate::log::reason::Reason as Kind;
use crate::order::{decimal_of, decimal_text, lease_name_of, order_of};
use crate::stored::stored_enum;
use crate::{DecodeError, log};

stored_enum! {
    Field as OrderField {
        Key, Account, Strategy, Symbol, OrderType, TimeInForce, Quantity, Price, StopPrice, Notional, ReduceOnly, Order,
        Cumulative, Trades, Commission, TrailingDelta, QuoteQuantity, PositionSide, WorkingType, ClosePosition, List, Label,
        PriceProtect, ExpiresWithPosition, ExpiresAt
    }
    Scope as SwitchScope { All, Venue, Account, Strategy, Trader, Symbol }
    Mode as TradingMode { Normal, ReduceOnly, CancelOnly, Halted }
    LimitScope as LimitScope { Account, AccountSymbol, Strategy, StrategySymbol }
    PriceSource as PriceSource { Venue, Fill, Configuration, Stop }
    Limit as LimitName { PriceCollar, Quantity, Notional, Position, OpenOrders, DailyNotional, DailyLoss }
}

/// The empty message, for a variant without data.
pub(super) const PLAIN: log::Plain = log::Plain {};

impl From<&Reason> for log::Reason {
    fn from(reason: &Reason) -> Self {
        let field_number = |field: &Field| log::OrderField::from(*field).into();
        let scope_number = |scope: &Scope| log::SwitchScope::from(*scope).into();
        let limit_scope_number = |scope: &LimitScope| log::LimitScope::from(*scope).into();

        let kind = match reason {
            Reason::Invalid(field, fault) => {
                Kind::Invalid(log::InvalidField { field: field_number(field), fault: Some(fault.into()) })
            }
            Reason::Unknown(field) => Kind::Unknown(field_number(field)),
            Reason::NotPermitted(field) => Kind::NotPermitted(field_number(field)),
            Reason::AccountMode => Kind::AccountMode(PLAIN),
            Reason::WrongLease { expected } => Kind::WrongLease(expected.as_str().into()),
            Reason::LeaseFree => Kind::LeaseFree(PLAIN),
            Reason::Fenced { current } => Kind::Fenced(current.as_u64()),
            Reason::Killed(scope) => Kind::Killed(scope_number(scope)),
            Reason::Mode(scope, mode) => Kind::Mode(log::ModeReason {
                scope: scope_number(scope),
                mode: log::TradingMode::from(*mode).into(),
            }),
            Reason::BreakerOpen => Kind::BreakerOpen(PLAIN),
            Reason::Unreconciled => Kind::Unreconciled(PLAIN),
            Reason::Closed(block) => Kind::Closed(block.into()),
            Reason::Limit { limit, scope, allowed, found } => Kind::Limit(log::LimitReason {
                limit: log::LimitName::from(*limit).into(),
                scope: limit_scope_number(scope),
                allowed: decimal_text(allowed),
                found: decimal_text(found),
            }),
            Reason::LongOnly { scope, sellable } => Kind::LongOnly(log::LongOnlyReason {
                scope: limit_scope_number(scope),
                sellable: decimal_text(sellable),
            }),
            Reason::Collar { scope, allowed, found, reference } => Kind::Collar(log::CollarReason {
                scope: limit_scope_number(scope),
                allowed: decimal_text(allowed),
                found: decimal_text(found),
                reference: decimal_text(&reference.price),
                source: log::PriceSource::from(reference.source).into(),
                age_ms: reference.age_ms,
            }),
            Reason::MessageRate { scope, count, per_ms, retry_ms } => {
                Kind::MessageRate(log::MessageRateReason {
                    scope: limit_scope_number(scope),
                    count: *count,
                    per_ms: *per_ms,
                    retry_ms: *retry_ms,
                })
            }
            Reason::Duplicate { scope, window_ms, age_ms } => Kind::Duplicate(log::DuplicateReason {
                scope: limit_scope_number(scope),
                window_ms: *window_ms,
                age_ms: *age_ms,
            }),
            Reason::NoReferencePrice => Kind::NoReferencePrice(PLAIN),
            Reason::DuplicateKey(order) => Kind::DuplicateKey(order.0.0),
            Reason::KeyExpired => Kind::KeyExpired(PLAIN),
            Reason::KeyTooOld { watermark_ms } => Kind::KeyTooOld(*watermark_ms),
            Reason::NotInState => Kind::NotInState(PLAIN),
            Reason::Full => Kind::Full(PLAIN),
            Reason::Unclaimed(order) => Kind::Unclaimed(order.0.0),
            Reason::StateUnsaved => Kind::StateUnsaved(PLAIN),
            Reason::StateFull => Kind::StateFull(PLAIN),
            Reason::NodesDiffer => Kind::NodesDiffer(PLAIN),
        };
        Self { reason: Some(kind) }
    }
}

impl TryFrom<log::Reason> for Reason {
    type Error = DecodeError;

    fn try_from(reason: log::Reason) -> Result<Self, DecodeError> {
        Ok(match required_field("Reason.reason", reason.reason)? {
            Kind::Invalid(log::InvalidField { field, fault }) => {
                Self::Invalid(field_of(field)?, required_field("InvalidField.fault", fault)?.try_into()?)
            }
            Kind::Unknown(field) => Self::Unknown(field_of(field)?),
            Kind::NotPermitted(field) => Self::NotPermitted(field_of(field)?),
            Kind::AccountMode(PLAIN) => Self::AccountMode,
            Kind::WrongLease(name) => {
                Self::WrongLease { expected: lease_name_of("Reason.wrong_lease", &name)? }
            }
            Kind::LeaseFree(PLAIN) => Self::LeaseFree,
            Kind::Fenced(token) => Self::Fenced { current: token_of("Reason.fenced", token)? },
            Kind::Killed(scope) => Self::Killed(scope_of(scope)?),
            Kind::Mode(log::ModeReason { scope, mode }) => Self::Mode(
                scope_of(scope)?,
                enum_of::<log::TradingMode>("ModeReason.mode", mode)?.try_into()?,
            ),
            Kind::BreakerOpen(PLAIN) => Self::BreakerOpen,
            Kind::Unreconciled(PLAIN) => Self::Unreconciled,
            Kind::Closed(block) => Self::Closed(block.try_into()?),
            Kind::Limit(log::LimitReason { limit, scope, allowed, found }) => Self::Limit {
                limit: enum_of::<log::LimitName>("LimitReason.limit", limit)?.try_into()?,
                scope: limit_scope_of(scope)?,
                allowed: decimal_of("LimitReason.allowed", &allowed)?,
                found: decimal_of("LimitReason.found", &found)?,
            },
            Kind::LongOnly(log::LongOnlyReason { scope, sellable }) => Self::LongOnly {
                scope: limit_scope_of(scope)?,
                sellable: decimal_of("LongOnlyReason.sellable", &sellable)?,
            },
            Kind::Collar(log::CollarReason { scope, allowed, found, reference, source, age_ms }) => {
                let price = decimal_of("CollarReason.reference", &reference)?;
                let source = enum_of::<log::PriceSource>("CollarReason.source", source)?.try_into()?;
                Self::Collar {
                    scope: limit_scope_of(scope)?,
                    allowed: decimal_of("CollarReason.allowed", &allowed)?,
                    found: decimal_of("CollarReason.found", &found)?,
                    reference: ReferencePrice { price, source, age_ms },
                }
            }
            Kind::MessageRate(log::MessageRateReason { scope, count, per_ms, retry_ms }) => {
                Self::MessageRate { scope: limit_scope_of(scope)?, count, per_ms, retry_ms }
            }
            Kind::Duplicate(log::DuplicateReason { scope, window_ms, age_ms }) => {
                Self::Duplicate { scope: limit_scope_of(scope)?, window_ms, age_ms }
            }
            Kind::NoReferencePrice(PLAIN) => Self::NoReferencePrice,
            Kind::DuplicateKey(order) => Self::DuplicateKey(order_of(order)),
            Kind::KeyExpired(PLAIN) => Self::KeyExpired,
            Kind::KeyTooOld(watermark_ms) => Self::KeyTooOld { watermark_ms },
            Kind::NotInState(PLAIN) => Self::NotInState,
            Kind::Full(PLAIN) => Self::Full,
            Kind::Unclaimed(order) => Self::Unclaimed(order_of(order)),
            Kind::StateUnsaved(PLAIN) => Self::StateUnsaved,
            Kind::StateFull(PLAIN) => Self::StateFull,
            Kind::NodesDiffer(PLAIN) => Self::NodesDiffer,
        })
    }
}

pub(crate) fn reasons_of(reasons: Vec<log::Reason>) -> Result<Vec<Reason>, DecodeError> {
    reasons.into_iter().map(TryInto::try_into).collect()
}

fn field_of(field: i32) -> Result<Field, DecodeError> {
    enum_of::<log::OrderField>("Reason.field", field)?.try_into()
}

fn scope_of(scope: i32) -> Result<Scope, DecodeError> {
    enum_of::<log::SwitchScope>("Reason.scope", scope)?.try_into()
}

fn limit_scope_of(scope: i32) -> Result<LimitScope, DecodeError> {
    enum_of::<log::LimitScope>("Reason.scope", scope)?.try_into()
}

impl From<&Fault> for FaultKind {
    fn from(fault: &Fault) -> Self {
        match fault {
            Fault::Missing => Self::Missing(PLAIN),
            Fault::NotOfThisType => Self::NotOfThisType(PLAIN),
            Fault::NotPositive => Self::NotPositive(PLAIN),
            Fault::Negative => Self::Negative(PLAIN),
            Fault::Precision { step } => Self::Precision(decimal_text(step)),
            Fault::BelowMinimum { minimum } => Self::BelowMinimum(decimal_text(minimum)),
            Fault::AboveMaximum { maximum } => Self::AboveMaximum(decimal_text(maximum)),
            Fault::InTheFuture => Self::InTheFuture(PLAIN),
            Fault::NotOfThisVenue => Self::NotOfThisVenue(PLAIN),
            Fault::WouldNotReduce => Self::WouldNotReduce(PLAIN),
            Fault::NotAsReplaced => Self::NotAsReplaced(PLAIN),
            Fault::OnlyForBuys => Self::OnlyForBuys(PLAIN),
            Fault::NotOfThisLeg => Self::NotOfThisLeg(PLAIN),
            Fault::AsOtherLeg => Self::AsOtherLeg(PLAIN),
            Fault::NotInPositionMode => Self::NotInPositionMode(PLAIN),
            Fault::NotWithClosePosition => Self::NotWithClosePosition(PLAIN),
            Fault::NotAmendable => Self::NotAmendable(PLAIN),
            Fault::SecondTimeInForce => Self::SecondTimeInForce(PLAIN),
            Fault::NotIsolated => Self::NotIsolated(PLAIN),
        }
    }
}

impl TryFrom<FaultKind> for Fault {
    type Error = DecodeError;

    fn try_from(fault: FaultKind) -> Result<Self, DecodeError> {
        Ok(match fault {
            FaultKind::Missing(PLAIN) => Self::Missing,
            FaultKind::NotOfThisType(PLAIN) => Self::NotOfThisType,
            FaultKind::NotPositive(PLAIN) => Self::NotPositive,
            FaultKind::Negative(PLAIN) => Self::Negative,
            FaultKind::Precision(step) => Self::Precision { step: decimal_of("Fault.precision", &step)? },
            FaultKind::BelowMinimum(minimum) => {
                Self::BelowMinimum { minimum: decimal_of("Fault.below_minimum", &minimum)? }
            }
            FaultKind::AboveMaximum(maximum) => {
                Self::AboveMaximum { maximum: decimal_of("Fault.above_maximum", &maximum)? }
            }
            FaultKind::InTheFuture(PLAIN) => Self::InTheFuture,
            FaultKind::NotOfThisVenue(PLAIN) => Self::NotOfThisVenue,
            FaultKind::WouldNotReduce(PLAIN) => Self::WouldNotReduce,
            FaultKind::NotAsReplaced(PLAIN) => Self::NotAsReplaced,
            FaultKind::OnlyForBuys(PLAIN) => Self::OnlyForBuys,
            FaultKind::NotOfThisLeg(PLAIN) => Self::NotOfThisLeg,
            FaultKind::AsOtherLeg(PLAIN) => Self::AsOtherLeg,
            FaultKind::NotInPositionMode(PLAIN) => Self::NotInPositionMode,
            FaultKind::NotWithClosePosition(PLAIN) => Self::NotWithClosePosition,
            FaultKind::NotAmendable(PLAIN) => Self::NotAmendable,
            FaultKind::SecondTimeInForce(PLAIN) => Self::SecondTimeInForce,
            FaultKind::NotIsolated(PLAIN) => Self::NotIsolated,
        })
    }
}
