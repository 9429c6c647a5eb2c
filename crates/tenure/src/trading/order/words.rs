//! Parsers for the words of the protocol's enums on the command line, such as `--side buy`.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use domain::orders::options::SelfTradePrevention;
use domain::orders::report::UnknownCause;
use domain::orders::status::Status;
use domain::orders::{OrderType, PositionSide, Side, TimeInForce};
use wire::v1;

/// Parses the words of a protocol enum in either case, without the enum's prefix.
fn words<E: Clone + Send + Sync + 'static>(
    spelled: impl IntoIterator<Item = &'static str>,
    prefix: &'static str,
    named: fn(&str) -> Option<E>,
) -> impl TypedValueParser<Value = E> {
    let spelled = spelled.into_iter().map(str::to_ascii_lowercase);
    PossibleValuesParser::new(spelled).map(move |word| {
        named(&format!("{prefix}{}", word.to_ascii_uppercase()))
            .expect("the protocol has every word of the state")
    })
}

pub(in crate::trading) fn sides() -> impl TypedValueParser<Value = v1::Side> {
    words(Side::ALL.map(Side::as_str), "SIDE_", v1::Side::from_str_name)
}

pub(in crate::trading) fn position_sides() -> impl TypedValueParser<Value = v1::PositionSide> {
    words(PositionSide::ALL.map(PositionSide::as_str), "POSITION_SIDE_", v1::PositionSide::from_str_name)
}

pub(in crate::trading) fn working_types() -> impl TypedValueParser<Value = v1::WorkingType> {
    words(["MARK", "CONTRACT"], "WORKING_TYPE_", |name| {
        v1::WorkingType::from_str_name(&format!("{name}_PRICE"))
    })
}

pub(in crate::trading) fn types() -> impl TypedValueParser<Value = v1::OrderType> {
    words(OrderType::ALL.map(OrderType::as_str), "ORDER_TYPE_", v1::OrderType::from_str_name)
}

pub(in crate::trading) fn times_in_force() -> impl TypedValueParser<Value = v1::TimeInForce> {
    words(TimeInForce::ALL.map(TimeInForce::as_str), "TIME_IN_FORCE_", v1::TimeInForce::from_str_name)
}

pub(in crate::trading) fn self_trade_preventions() -> impl TypedValueParser<Value = v1::SelfTradePrevention> {
    let modes = SelfTradePrevention::ALL.map(SelfTradePrevention::as_str);
    words(modes, "SELF_TRADE_PREVENTION_", v1::SelfTradePrevention::from_str_name)
}

pub(in crate::trading) fn statuses() -> impl TypedValueParser<Value = v1::OrderStatus> {
    words(Status::ALL.map(Status::as_str), "ORDER_STATUS_", v1::OrderStatus::from_str_name)
}

/// Final statuses that a venue can report.
pub(in crate::trading) fn ends() -> impl TypedValueParser<Value = v1::OrderStatus> {
    let ends = [Status::Filled, Status::Canceled, Status::Expired, Status::Rejected];
    words(ends.map(Status::as_str), "ORDER_STATUS_", v1::OrderStatus::from_str_name)
}

pub(in crate::trading) fn causes() -> impl TypedValueParser<Value = v1::UnknownCause> {
    words(UnknownCause::ALL.map(UnknownCause::as_str), "UNKNOWN_CAUSE_", v1::UnknownCause::from_str_name)
}

pub(in crate::trading) fn cancel_outcomes() -> impl TypedValueParser<Value = v1::CancelOutcome> {
    words(["DONE", "REFUSED", "UNKNOWN"], "CANCEL_OUTCOME_", v1::CancelOutcome::from_str_name)
}
