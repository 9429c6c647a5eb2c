//! The reason code of each reason to refuse an order.
//!
//! The table of reason codes is in `tenure-proto`, which clients share; the server's crates use it through
//! this module.

use domain::orders::reason::{Field, Reason as OrderReason};
pub use tenure_proto::cause::{CAUSES, Cause, ORDER, order_of};
pub use tenure_proto::reason::{
    DOMAIN, FIELDS, LIMITS, Reason, all_reasons, denials, reason_of, retry_after,
};

/// Returns the reason code of a reason to refuse an order.
pub fn of_order(reason: &OrderReason) -> Reason {
    match reason {
        OrderReason::Invalid(..) => Reason::InvalidOrder,
        OrderReason::Unknown(Field::Order) => Reason::UnknownOrder,
        OrderReason::Unknown(_) => Reason::UnknownName,
        OrderReason::NotPermitted(_) => Reason::NotPermitted,
        OrderReason::AccountMode => Reason::AccountMode,
        OrderReason::WrongLease { .. } => Reason::WrongLease,
        OrderReason::LeaseFree => Reason::Expired,
        OrderReason::Fenced { .. } => Reason::Fenced,
        OrderReason::Killed(_) => Reason::Killed,
        OrderReason::Mode(..) | OrderReason::Unclaimed(_) | OrderReason::StateUnsaved => Reason::Mode,
        // A restriction acts like the mode `reduce-only`: waiting does not end it, so the bot must not retry.
        OrderReason::Closed(block) if block.cause.is_restriction() => Reason::Mode,
        OrderReason::BreakerOpen => Reason::BreakerOpen,
        OrderReason::Unreconciled | OrderReason::Closed(_) => Reason::Unreconciled,
        OrderReason::NodesDiffer => Reason::NodesDiffer,
        OrderReason::Limit { .. }
        | OrderReason::LongOnly { .. }
        | OrderReason::Collar { .. }
        | OrderReason::MessageRate { .. }
        | OrderReason::Duplicate { .. }
        | OrderReason::NoReferencePrice => Reason::Limit,
        OrderReason::DuplicateKey(_) => Reason::DuplicateKey,
        OrderReason::KeyExpired => Reason::KeyExpired,
        OrderReason::KeyTooOld { .. } => Reason::KeyTooOld,
        OrderReason::NotInState => Reason::OrderState,
        OrderReason::Full | OrderReason::StateFull => Reason::Full,
    }
}

/// Returns the cause of a reason to refuse an order, if its reason code has several that programs tell apart.
pub fn cause_of_order(reason: &OrderReason) -> Option<Cause> {
    matches!(reason, OrderReason::StateUnsaved).then_some(Cause::StateUnsaved)
}

#[cfg(test)]
mod tests {
    use domain::orders::OrderId;
    use domain::orders::reason::{Fault, Limit, LimitScope, Mode, PriceSource, ReferencePrice, Scope};
    use domain::{Decimal, Serial, Token};

    use super::*;

    /// Orders in the history show `OrderReason::code`, and refusals show the code from `of_order`. The two
    /// must agree.
    #[test]
    fn order_reasons_have_one_code() {
        let (scope, allowed, found) = (LimitScope::Account, Decimal::ONE, Decimal::ZERO);
        let reference = ReferencePrice { price: Decimal::ONE, source: PriceSource::Venue, age_ms: None };
        let reasons = [
            OrderReason::Invalid(Field::Price, Fault::Missing),
            OrderReason::Unknown(Field::Order),
            OrderReason::Unknown(Field::Account),
            OrderReason::NotPermitted(Field::Symbol),
            OrderReason::AccountMode,
            OrderReason::WrongLease { expected: domain::LeaseName::new("desk").expect("a name") },
            OrderReason::LeaseFree,
            OrderReason::Fenced { current: Token::from_u64(7).expect("a token") },
            OrderReason::Killed(Scope::All),
            OrderReason::Mode(Scope::All, Mode::Halted),
            OrderReason::BreakerOpen,
            OrderReason::Unreconciled,
            OrderReason::NodesDiffer,
            OrderReason::Limit { limit: Limit::Quantity, scope, allowed, found },
            OrderReason::LongOnly { scope, sellable: allowed },
            OrderReason::Collar { scope, allowed, found, reference },
            OrderReason::MessageRate { scope, count: 2, per_ms: 1, retry_ms: 1 },
            OrderReason::Duplicate { scope, window_ms: 1, age_ms: 1 },
            OrderReason::NoReferencePrice,
            OrderReason::DuplicateKey(OrderId(Serial(1))),
            OrderReason::KeyExpired,
            OrderReason::KeyTooOld { watermark_ms: 1 },
            OrderReason::NotInState,
            OrderReason::Full,
            OrderReason::Unclaimed(OrderId(Serial(1))),
            OrderReason::StateUnsaved,
            OrderReason::StateFull,
        ];
        for reason in reasons {
            assert_eq!(of_order(&reason).name(), reason.code());
        }
    }
}
