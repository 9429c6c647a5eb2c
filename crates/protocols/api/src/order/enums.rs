//! Converts enums of orders between protobuf and the domain types.
//!
//! A missing value without a default becomes an error of the request, and the client gets all errors at once.

use domain::orders::PositionSide;
use domain::orders::external::ForcedCause;
use domain::orders::intent::{OrderType, Side, TimeInForce};
use domain::orders::options::{SelfTradePrevention, WorkingType};
use domain::orders::status::Status;
use wire::v1;

use crate::faults::RequestErrors;

pub(super) fn side(side: v1::Side, faults: &mut RequestErrors) -> Option<Side> {
    match side {
        v1::Side::Buy => Some(Side::Buy),
        v1::Side::Sell => Some(Side::Sell),
        v1::Side::Unspecified => {
            faults.add_error("side", "must be BUY or SELL");
            None
        }
    }
}

pub(crate) fn order_type(
    field: &str,
    order_type: v1::OrderType,
    faults: &mut RequestErrors,
) -> Option<OrderType> {
    Some(match order_type {
        v1::OrderType::Limit => OrderType::Limit,
        v1::OrderType::LimitMaker => OrderType::LimitMaker,
        v1::OrderType::Market => OrderType::Market,
        v1::OrderType::StopLoss => OrderType::StopLoss,
        v1::OrderType::StopLossLimit => OrderType::StopLossLimit,
        v1::OrderType::TakeProfit => OrderType::TakeProfit,
        v1::OrderType::TakeProfitLimit => OrderType::TakeProfitLimit,
        v1::OrderType::Unspecified => {
            let all: Vec<&str> = OrderType::ALL.into_iter().map(OrderType::as_str).collect();
            faults.add_error(field, format!("must be one of {}", all.join(", ")));
            return None;
        }
    })
}

/// Converts the time in force. Without one, an order that can rest is good till canceled, as at every
/// exchange.
pub(super) fn time_in_force(
    time_in_force: v1::TimeInForce,
    order_type: Option<OrderType>,
) -> Option<TimeInForce> {
    match time_in_force {
        v1::TimeInForce::Gtc => Some(TimeInForce::Gtc),
        v1::TimeInForce::Ioc => Some(TimeInForce::Ioc),
        v1::TimeInForce::Fok => Some(TimeInForce::Fok),
        v1::TimeInForce::Unspecified => {
            order_type.filter(|order_type| order_type.has_time_in_force()).map(|_| TimeInForce::Gtc)
        }
    }
}

pub(super) fn self_trade_prevention(mode: v1::SelfTradePrevention) -> Option<SelfTradePrevention> {
    Some(match mode {
        v1::SelfTradePrevention::Unspecified => return None,
        v1::SelfTradePrevention::None => SelfTradePrevention::None,
        v1::SelfTradePrevention::ExpireMaker => SelfTradePrevention::ExpireMaker,
        v1::SelfTradePrevention::ExpireTaker => SelfTradePrevention::ExpireTaker,
        v1::SelfTradePrevention::ExpireBoth => SelfTradePrevention::ExpireBoth,
        v1::SelfTradePrevention::Decrement => SelfTradePrevention::Decrement,
        v1::SelfTradePrevention::Transfer => SelfTradePrevention::Transfer,
    })
}

pub(super) fn self_trade_prevention_to_wire(mode: Option<SelfTradePrevention>) -> v1::SelfTradePrevention {
    match mode {
        None => v1::SelfTradePrevention::Unspecified,
        Some(SelfTradePrevention::None) => v1::SelfTradePrevention::None,
        Some(SelfTradePrevention::ExpireMaker) => v1::SelfTradePrevention::ExpireMaker,
        Some(SelfTradePrevention::ExpireTaker) => v1::SelfTradePrevention::ExpireTaker,
        Some(SelfTradePrevention::ExpireBoth) => v1::SelfTradePrevention::ExpireBoth,
        Some(SelfTradePrevention::Decrement) => v1::SelfTradePrevention::Decrement,
        Some(SelfTradePrevention::Transfer) => v1::SelfTradePrevention::Transfer,
    }
}

/// Converts a position side. Without one it is BOTH.
pub(crate) fn position_side(number: i32, faults: &mut RequestErrors) -> PositionSide {
    faults.known::<v1::PositionSide>("position_side", number);
    match v1::PositionSide::try_from(number).unwrap_or_default() {
        v1::PositionSide::Unspecified | v1::PositionSide::Both => PositionSide::Both,
        v1::PositionSide::Long => PositionSide::Long,
        v1::PositionSide::Short => PositionSide::Short,
    }
}

pub(crate) fn position_side_to_wire(side: PositionSide) -> v1::PositionSide {
    match side {
        PositionSide::Both => v1::PositionSide::Both,
        PositionSide::Long => v1::PositionSide::Long,
        PositionSide::Short => v1::PositionSide::Short,
    }
}

pub(super) fn working_type(working_type: v1::WorkingType) -> Option<WorkingType> {
    match working_type {
        v1::WorkingType::Unspecified => None,
        v1::WorkingType::ContractPrice => Some(WorkingType::ContractPrice),
        v1::WorkingType::MarkPrice => Some(WorkingType::MarkPrice),
    }
}

pub(super) fn working_type_to_wire(working_type: Option<WorkingType>) -> v1::WorkingType {
    match working_type {
        None => v1::WorkingType::Unspecified,
        Some(WorkingType::ContractPrice) => v1::WorkingType::ContractPrice,
        Some(WorkingType::MarkPrice) => v1::WorkingType::MarkPrice,
    }
}

pub(super) fn forced_to_wire(cause: Option<ForcedCause>) -> v1::ForcedCause {
    match cause {
        None => v1::ForcedCause::Unspecified,
        Some(ForcedCause::Liquidation) => v1::ForcedCause::Liquidation,
        Some(ForcedCause::Adl) => v1::ForcedCause::Adl,
        Some(ForcedCause::Settlement) => v1::ForcedCause::Settlement,
    }
}

pub(crate) fn side_to_wire(side: Side) -> v1::Side {
    match side {
        Side::Buy => v1::Side::Buy,
        Side::Sell => v1::Side::Sell,
    }
}

pub(crate) fn order_type_to_wire(order_type: OrderType) -> v1::OrderType {
    match order_type {
        OrderType::Limit => v1::OrderType::Limit,
        OrderType::LimitMaker => v1::OrderType::LimitMaker,
        OrderType::Market => v1::OrderType::Market,
        OrderType::StopLoss => v1::OrderType::StopLoss,
        OrderType::StopLossLimit => v1::OrderType::StopLossLimit,
        OrderType::TakeProfit => v1::OrderType::TakeProfit,
        OrderType::TakeProfitLimit => v1::OrderType::TakeProfitLimit,
    }
}

pub(super) fn time_in_force_to_wire(time_in_force: Option<TimeInForce>) -> v1::TimeInForce {
    match time_in_force {
        None => v1::TimeInForce::Unspecified,
        Some(TimeInForce::Gtc) => v1::TimeInForce::Gtc,
        Some(TimeInForce::Ioc) => v1::TimeInForce::Ioc,
        Some(TimeInForce::Fok) => v1::TimeInForce::Fok,
    }
}

pub(super) fn status_to_wire(status: Status) -> v1::OrderStatus {
    match status {
        Status::Intent => v1::OrderStatus::Intent,
        Status::Denied => v1::OrderStatus::Denied,
        Status::Submitting => v1::OrderStatus::Submitting,
        Status::SubmitUnknown => v1::OrderStatus::SubmitUnknown,
        Status::Open => v1::OrderStatus::Open,
        Status::PartiallyFilled => v1::OrderStatus::PartiallyFilled,
        Status::PendingCancel => v1::OrderStatus::PendingCancel,
        Status::Filled => v1::OrderStatus::Filled,
        Status::Canceled => v1::OrderStatus::Canceled,
        Status::Expired => v1::OrderStatus::Expired,
        Status::Rejected => v1::OrderStatus::Rejected,
        Status::NeverPlaced => v1::OrderStatus::NeverPlaced,
    }
}

/// Converts a status. Returns `None` if it is unspecified.
pub(super) fn status(status: v1::OrderStatus) -> Option<Status> {
    Some(match status {
        v1::OrderStatus::Unspecified => return None,
        v1::OrderStatus::Intent => Status::Intent,
        v1::OrderStatus::Denied => Status::Denied,
        v1::OrderStatus::Submitting => Status::Submitting,
        v1::OrderStatus::SubmitUnknown => Status::SubmitUnknown,
        v1::OrderStatus::Open => Status::Open,
        v1::OrderStatus::PartiallyFilled => Status::PartiallyFilled,
        v1::OrderStatus::PendingCancel => Status::PendingCancel,
        v1::OrderStatus::Filled => Status::Filled,
        v1::OrderStatus::Canceled => Status::Canceled,
        v1::OrderStatus::Expired => Status::Expired,
        v1::OrderStatus::Rejected => Status::Rejected,
        v1::OrderStatus::NeverPlaced => Status::NeverPlaced,
    })
}
