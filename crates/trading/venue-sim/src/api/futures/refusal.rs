//! Converts the engine's rejections to the codes and messages of Binance's futures.
//!
//! Every rejection has a code. Clients compare these messages, so they must stay exactly as Binance writes
//! them.

use rust_decimal::Decimal;

use crate::engine::{Breach, Rejection};
use crate::refusal::Refusal;

/// Returns the answer to a new order that the engine or one of its filters rejects.
pub(super) fn of_order(rejection: Rejection) -> Refusal {
    let (code, msg) = match rejection {
        Rejection::NoSuchSymbol => return Refusal::bad_symbol(),
        Rejection::Filter(filter, breach) => of_filter(filter, breach),
        Rejection::MarketClosed => (-4141, "Symbol is closed.".into()),
        Rejection::DuplicateOrder => (-4116, "ClientOrderId is duplicated.".into()),
        Rejection::InsufficientMargin | Rejection::InsufficientBalance => {
            (-2019, "Margin is insufficient.".into())
        }
        Rejection::NothingToReduce => (-2022, "ReduceOnly Order is rejected.".into()),
        Rejection::WouldTriggerImmediately => (-2021, "Order would immediately trigger.".into()),
        Rejection::WouldMatchImmediately => (
            -5022,
            "Due to the order could not be executed as maker, the Post Only order will be rejected. The order \
             will not be recorded in the order history"
                .into(),
        ),
        Rejection::WrongPositionSide => (-4061, rejection.to_string()),
        Rejection::NotReduceOnly => (-5047, rejection.to_string()),
        Rejection::NotAmendable => (-1116, rejection.to_string()),
        Rejection::NoPositionForStop => (-4509, rejection.to_string()),
        Rejection::SecondClosingStop => (-4130, rejection.to_string()),
        Rejection::NotIsolated => (-4049, rejection.to_string()),
        Rejection::InsufficientCrossBalance => (-4050, rejection.to_string()),
        Rejection::InsufficientIsolatedBalance => (-4051, rejection.to_string()),
        Rejection::NoPositionForMargin => (-4054, rejection.to_string()),
        // Binance documents no answer for this, so it has the code of any unsupported operation.
        Rejection::CreditsMode => (-1020, rejection.to_string()),
        Rejection::LiquidityTooLow
        | Rejection::BadListPrices
        | Rejection::UnknownList
        | Rejection::UnknownOrder
        | Rejection::CancelRestricted
        | Rejection::NoChange
        | Rejection::OpenOrders
        | Rejection::OpenPosition => (-2010, rejection.to_string()),
    };
    Refusal::new(400, code, msg)
}

/// Returns the answer to a rejected amendment of an order.
pub(super) fn of_amendment(rejection: Rejection) -> Refusal {
    match rejection {
        Rejection::UnknownOrder => Refusal::no_such_order(),
        Rejection::NoChange => Refusal::new(400, -5027, "No need to modify the order."),
        _ => of_order(rejection),
    }
}

/// Returns the answer to a rejected change of the leverage.
pub(super) fn of_leverage(rejection: Rejection) -> Refusal {
    let (code, msg) = match rejection {
        Rejection::InsufficientMargin => {
            (-2028, "Leverage is smaller than permitted: insufficient margin balance.")
        }
        Rejection::OpenPosition => {
            (-4161, "Leverage reduction is not supported in Isolated Margin Mode with open positions.")
        }
        _ => return of_order(rejection),
    };
    Refusal::new(400, code, msg)
}

/// Returns the answer to a rejected change between cross and isolated margin.
pub(super) fn of_margin_type(rejection: Rejection) -> Refusal {
    let (code, msg) = match rejection {
        Rejection::NoChange => (-4046, "No need to change margin type."),
        Rejection::OpenOrders => (-4047, "Margin type cannot be changed if there exists open orders."),
        Rejection::OpenPosition => (-4048, "Margin type cannot be changed if there exists position."),
        _ => return of_order(rejection),
    };
    Refusal::new(400, code, msg)
}

/// Returns the answer to a rejected change between one-way and hedge mode.
pub(super) fn of_position_mode(rejection: Rejection) -> Refusal {
    let (code, msg) = match rejection {
        Rejection::NoChange => (-4059, "No need to change position side."),
        Rejection::OpenOrders => (-4067, "Position side cannot be changed if there exists open orders."),
        Rejection::OpenPosition => (-4068, "Position side cannot be changed if there exists position."),
        _ => return of_order(rejection),
    };
    Refusal::new(400, code, msg)
}

/// Returns the answer to a rejected change between single-asset and multi-assets mode.
pub(super) fn of_assets_mode(rejection: Rejection) -> Refusal {
    let msg = "Adjusted asset mode is currently set and does not need to be adjusted repeatedly.";
    match rejection {
        Rejection::NoChange => Refusal::new(400, -4171, msg),
        _ => of_order(rejection),
    }
}

/// Returns the code and the message for a broken filter. The engine names filters as spot does, but futures
/// have a code for each breach.
fn of_filter(filter: &str, breach: Breach) -> (i64, String) {
    let plain = |amount: Decimal| amount.normalize();
    match (filter, breach) {
        ("PRICE_FILTER", Breach::Below(_)) => (-4013, "Price less than min price.".into()),
        ("PRICE_FILTER", Breach::Above(_)) => (-4002, "Price greater than max price.".into()),
        ("PRICE_FILTER", Breach::OffStep) => (-4014, "Price not increased by tick size.".into()),
        ("LOT_SIZE" | "MARKET_LOT_SIZE", Breach::Below(_)) => {
            (-4004, "Quantity less than min quantity.".into())
        }
        ("LOT_SIZE" | "MARKET_LOT_SIZE", Breach::Above(_)) => {
            (-4005, "Quantity greater than max quantity.".into())
        }
        ("LOT_SIZE" | "MARKET_LOT_SIZE", Breach::OffStep) => {
            (-1111, "Precision is over the maximum defined for this asset.".into())
        }
        ("PERCENT_PRICE_BY_SIDE", Breach::Below(least)) => {
            (-4024, format!("Limit price can't be lower than {}.", plain(least)))
        }
        ("PERCENT_PRICE_BY_SIDE", Breach::Above(most)) => {
            (-4016, format!("Limit price can't be higher than {}.", plain(most)))
        }
        ("NOTIONAL", Breach::Below(least)) => {
            let least = plain(least);
            (
                -4164,
                format!("Order's notional must be no smaller than {least} (unless you choose reduce only)."),
            )
        }
        ("MAX_NUM_ORDERS", _) => (-2025, "Reach max open order limit.".into()),
        ("MAX_NUM_ALGO_ORDERS", _) => (-4045, "Reach max stop order limit.".into()),
        _ => (-1013, format!("Filter failure: {filter}")),
    }
}
