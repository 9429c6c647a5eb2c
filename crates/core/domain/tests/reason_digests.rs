//! The digests of refused orders stay as released builds computed them.
//!
//! A digest that changes puts nodes of two builds out of service, and makes old snapshots unreadable.
//! `reason_digests.txt` is never written anew: lines are only added, for new reasons.

use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::order::Denial;
use domain::orders::reason::{Fault, Field, Limit, LimitScope, Mode, Reason, Scope};
use domain::orders::{Order, OrderId};
use domain::{Decimal, LogTime, Serial};

use crate::desk::{decimal, lease_name, name, token};

/// One line for each reason: its name, and the digest of an order that was refused for it.
const RELEASED: &str = include_str!("reason_digests.txt");

/// Returns every reason, with each word and each kind of number that can stand in it.
fn reasons() -> Vec<(String, Reason)> {
    let (allowed, found) = (decimal("10"), decimal("12.5"));
    let mut reasons: Vec<(String, Reason)> = vec![
        ("account mode".into(), Reason::AccountMode),
        ("wrong lease".into(), Reason::WrongLease { expected: lease_name("desk") }),
        ("lease free".into(), Reason::LeaseFree),
        ("fenced".into(), Reason::Fenced { current: token(96) }),
        ("breaker open".into(), Reason::BreakerOpen),
        ("unreconciled".into(), Reason::Unreconciled),
        ("nodes differ".into(), Reason::NodesDiffer),
        ("no reference price".into(), Reason::NoReferencePrice),
        ("duplicate key".into(), Reason::DuplicateKey(OrderId(Serial(41)))),
        ("key expired".into(), Reason::KeyExpired),
        ("not in state".into(), Reason::NotInState),
        ("full".into(), Reason::Full),
    ];
    for field in Field::ALL {
        reasons.push((format!("unknown {field}"), Reason::Unknown(field)));
        reasons.push((format!("not permitted {field}"), Reason::NotPermitted(field)));
        reasons.push((format!("missing {field}"), Reason::Invalid(field, Fault::Missing)));
    }

    let faults = [
        ("not of this type", Fault::NotOfThisType),
        ("not positive", Fault::NotPositive),
        ("negative", Fault::Negative),
        ("precision", Fault::Precision { step: decimal("0.001") }),
        ("below minimum", Fault::BelowMinimum { minimum: Decimal::ONE }),
        ("above maximum", Fault::AboveMaximum { maximum: allowed }),
        ("in the future", Fault::InTheFuture),
        ("not of this venue", Fault::NotOfThisVenue),
        ("would not reduce", Fault::WouldNotReduce),
        ("not as replaced", Fault::NotAsReplaced),
        ("only for buys", Fault::OnlyForBuys),
        ("not of this leg", Fault::NotOfThisLeg),
        ("as other leg", Fault::AsOtherLeg),
        ("not in position mode", Fault::NotInPositionMode),
        ("not with close position", Fault::NotWithClosePosition),
        ("not amendable", Fault::NotAmendable),
        ("second time in force", Fault::SecondTimeInForce),
        ("not isolated", Fault::NotIsolated),
    ];
    for (fault_name, fault) in faults {
        reasons.push((format!("{fault_name} quantity"), Reason::Invalid(Field::Quantity, fault)));
    }

    for scope in Scope::ALL {
        reasons.push((format!("killed {scope}"), Reason::Killed(scope)));
        reasons.extend(Mode::ALL.map(|mode| (format!("mode {scope} {mode}"), Reason::Mode(scope, mode))));
    }
    for scope in LimitScope::ALL {
        for limit in Limit::ALL.into_iter().filter(|limit| *limit != Limit::DailyLoss) {
            reasons.push((format!("{limit} {scope}"), Reason::Limit { limit, scope, allowed, found }));
        }
        let rate = Reason::MessageRate { scope, count: 50, per_ms: 10_000, retry_ms: 400 };
        reasons.push((format!("message rate {scope}"), rate));
        reasons.push((format!("duplicate {scope}"), Reason::Duplicate { scope, window_ms: 500, age_ms: 7 }));
    }

    // The order is that of the file, so newer reasons come last.
    reasons.push(("key too old".into(), Reason::KeyTooOld { watermark_ms: 1_764_500_000_000 }));
    for scope in LimitScope::ALL {
        reasons.push((
            format!("long only {scope}"),
            Reason::LongOnly { scope, sellable: "1.5".parse().expect("a decimal") },
        ));
    }
    reasons.push(("unclaimed".into(), Reason::Unclaimed(OrderId(Serial(41)))));
    reasons.push(("state unsaved".into(), Reason::StateUnsaved));
    reasons.push(("state full".into(), Reason::StateFull));
    reasons
}

/// Returns an order that was denied for this reason. Its values are a part of the released digests, and must
/// not change.
fn refused(reason: Reason) -> Order {
    let intent = Intent {
        key: name("k1"),
        account: name("main"),
        strategy: name("mm"),
        algorithm: name("quoter"),
        trader: name("ann"),
        symbol: name("BTCUSDT"),
        side: Side::Buy,
        order_type: OrderType::Limit,
        time_in_force: Some(TimeInForce::Gtc),
        quantity: Decimal::ONE,
        price: Some(decimal("100")),
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: lease_name("desk"),
        token: token(7),
    };
    let mut order = Order::recorded(OrderId(Serial(40)), intent, LogTime::from_ms(1));
    order.deny(Denial::Refused(vec![reason]), Serial(40), LogTime::from_ms(1));
    order
}

#[test]
fn refused_orders_keep_their_released_digest() {
    let digests: Vec<String> =
        reasons().into_iter().map(|(name, reason)| format!("{name}: {}", refused(reason).digest())).collect();
    digests.iter().filter(|line| !RELEASED.contains(*line)).for_each(|line| println!("new: {line}"));
    assert_eq!(digests, RELEASED.lines().collect::<Vec<_>>());
}
