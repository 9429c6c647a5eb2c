//! Conversions of the options of an order.
//!
//! Invalid data is a [`DecodeError`].

use domain::orders::options::{Options, SelfTradePrevention};

use crate::error::enum_of;
use crate::order::{alike, decimal_option_of, decimal_text, parse_stored_option};
use crate::{DecodeError, log};

alike! {
    SelfTradePrevention as SelfTradePrevention { None, ExpireMaker, ExpireTaker, ExpireBoth, Decrement, Transfer }
}

impl From<&Options> for log::OrderOptions {
    fn from(options: &Options) -> Self {
        let Options {
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity,
            list_name,
        } = options;

        let self_trade_prevention =
            self_trade_prevention.map_or(log::SelfTradePrevention::Unspecified, Into::into);
        Self {
            trailing_delta_bps: *trailing_delta_bps,
            self_trade_prevention: self_trade_prevention.into(),
            venue_strategy_id: *venue_strategy_id,
            venue_strategy_type: *venue_strategy_type,
            quote_quantity: quote_quantity.as_ref().map(decimal_text),
            list_name: list_name.as_ref().map(ToString::to_string),
        }
    }
}

impl TryFrom<log::OrderOptions> for Options {
    type Error = DecodeError;

    fn try_from(options: log::OrderOptions) -> Result<Self, DecodeError> {
        let log::OrderOptions {
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity,
            list_name,
        } = options;

        let self_trade_prevention =
            match enum_of("OrderOptions.self_trade_prevention", self_trade_prevention)? {
                log::SelfTradePrevention::Unspecified => None,
                mode => Some(mode.try_into()?),
            };
        Ok(Self {
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity: decimal_option_of("OrderOptions.quote_quantity", quote_quantity)?,
            list_name: parse_stored_option("OrderOptions.list_name", list_name)?,
        })
    }
}
