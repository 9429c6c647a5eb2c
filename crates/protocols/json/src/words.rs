//! Schemas of strings from a closed list. The lists are those of the enums in the .proto files, so a new
//! value appears by itself.
//!
//! A field of the type `String` names one with `#[schema(value_type = …)]`.

use utoipa::openapi::schema::{Object, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};
use wire::v1;

/// Declares one type without values for each enum of `v1` with the same name. A line has the prefix of the
/// enum's values, which JSON leaves out, and the description for the OpenAPI document.
macro_rules! words {
    ($($name:ident = $prefix:literal, $about:literal;)+) => {$(
        #[doc = $about]
        pub(crate) enum $name {}

        impl $name {
            /// Returns the word for a number in a gRPC message, or `None` if it is unspecified or unknown.
            pub(crate) fn word(number: i32) -> Option<&'static str> {
                let name = v1::$name::try_from(number).ok()?.as_str_name();
                name.strip_prefix($prefix).filter(|word| *word != "UNSPECIFIED")
            }
        }

        impl ToSchema for $name {}

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                // 0 is the unspecified value, and the others follow without a gap.
                let names = (1..).map_while(|number| v1::$name::try_from(number).ok()).map(|value| value.as_str_name());
                schema($about, names.map(|name| name.trim_start_matches($prefix)).collect())
            }
        }
    )+};
}

words! {
    Side = "SIDE_", "The side of an order. A request can have it in lower case.";
    OrderType = "ORDER_TYPE_", "The type of an order. `LIMIT_MAKER` is post-only. A request can have it in lower case.";
    TimeInForce = "TIME_IN_FORCE_", "The time in force of a limit order. A request can have it in lower case.";
    SelfTradePrevention = "SELF_TRADE_PREVENTION_", "What the exchange does when an order would trade with another one of its owner. A request can have it in lower case.";
    OrderStatus = "ORDER_STATUS_", "The status of an order.";
    PositionSide = "POSITION_SIDE_", "`LONG` or `SHORT` on a futures account in hedge mode, otherwise `BOTH`. A request can have it in lower case.";
    WorkingType = "WORKING_TYPE_", "The price that triggers a stop on futures. A request can have it in lower case.";
    ForcedCause = "FORCED_CAUSE_", "The reason why the exchange itself has placed an order.";
    AmendmentState = "AMENDMENT_STATE_", "The outcome of an amendment. The leader resolves an `UNKNOWN` one by a query.";
}

impl PositionSide {
    /// Returns the side of a position. It is `BOTH` unless the account is in hedge mode.
    pub(crate) fn or_both(number: i32) -> &'static str {
        Self::word(number).unwrap_or("BOTH")
    }
}

/// Returns the schema of a string that must be one of these words.
fn schema(about: &str, words: Vec<&str>) -> RefOr<Schema> {
    Object::builder().schema_type(Type::String).description(Some(about)).enum_values(Some(words)).into()
}
