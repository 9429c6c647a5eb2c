//! Reads the fields of a node's answers, and words an answer that deviates.

use cli_common::failure::Failure;
use rust_decimal::Decimal;
use wire::v1::OrderStatus;

use crate::cluster::drill::steps::failed;

/// Returns the failure of a check in which the exchange has not behaved as Tenure assumes.
pub(super) fn deviation(message: impl Into<String>) -> Failure {
    failed(message, "do not go live before this is explained; send us the report")
}

/// Parses a decimal that a node has written. An empty one is 0.
pub(super) fn number(text: &str) -> Decimal {
    text.parse().unwrap_or_default()
}

/// Returns a status as `tenure order get` prints it.
pub(super) fn status_name(status: OrderStatus) -> &'static str {
    status.as_str_name().trim_start_matches("ORDER_STATUS_")
}

pub(super) fn is_closed(status: OrderStatus) -> bool {
    use OrderStatus::{Canceled, Denied, Expired, Filled, NeverPlaced, Rejected};
    matches!(status, Denied | Filled | Canceled | Expired | Rejected | NeverPlaced)
}
