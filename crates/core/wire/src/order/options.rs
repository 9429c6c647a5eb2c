//! Conversions of the options of an order.
//!
//! Invalid data is a [`DecodeError`].

use domain::orders::PositionSide;
use domain::orders::options::{Options, SelfTradePrevention, WorkingType};
use lean_string::ToLeanString;

use crate::error::enum_of;
use crate::order::{decimal_option_of, decimal_text, enum_conversions, parse_stored_option};
use crate::{DecodeError, log};

enum_conversions! {
    SelfTradePrevention as SelfTradePrevention { None, ExpireMaker, ExpireTaker, ExpireBoth, Decrement, Transfer }
    WorkingType as WorkingType { ContractPrice, MarkPrice }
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
            position_side,
            working_type,
            close_position,
            made_reducing,
            price_protect,
            expires_with_position,
            expires_at_ms,
        } = options;

        let self_trade_prevention =
            self_trade_prevention.map_or(log::SelfTradePrevention::Unspecified, Into::into);
        Self {
            trailing_delta_bps: *trailing_delta_bps,
            self_trade_prevention: self_trade_prevention.into(),
            venue_strategy_id: *venue_strategy_id,
            venue_strategy_type: *venue_strategy_type,
            quote_quantity: quote_quantity.as_ref().map(decimal_text),
            list_name: list_name.as_ref().map(ToLeanString::to_lean_string),
            position_side: position_side_number(*position_side),
            working_type: working_type.map_or(log::WorkingType::Unspecified, Into::into).into(),
            close_position: *close_position,
            made_reducing: *made_reducing,
            price_protect: *price_protect,
            expires_with_position: *expires_with_position,
            expires_at_ms: *expires_at_ms,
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
            position_side,
            working_type,
            close_position,
            made_reducing,
            price_protect,
            expires_with_position,
            expires_at_ms,
        } = options;

        let self_trade_prevention =
            match enum_of("OrderOptions.self_trade_prevention", self_trade_prevention)? {
                log::SelfTradePrevention::Unspecified => None,
                mode => Some(mode.try_into()?),
            };
        let working_type = match enum_of("OrderOptions.working_type", working_type)? {
            log::WorkingType::Unspecified => None,
            working_type => Some(working_type.try_into()?),
        };
        Ok(Self {
            trailing_delta_bps,
            self_trade_prevention,
            venue_strategy_id,
            venue_strategy_type,
            quote_quantity: decimal_option_of("OrderOptions.quote_quantity", quote_quantity)?,
            list_name: parse_stored_option("OrderOptions.list_name", list_name)?,
            position_side: position_side_of("OrderOptions.position_side", position_side)?,
            working_type,
            close_position,
            made_reducing,
            price_protect,
            expires_with_position,
            expires_at_ms,
        })
    }
}

/// Encodes a position side. `Both` is the default, so that records of spot accounts keep their bytes.
pub(crate) fn position_side_number(side: PositionSide) -> i32 {
    let side = match side {
        PositionSide::Both => log::PositionSide::Unspecified,
        PositionSide::Long => log::PositionSide::Long,
        PositionSide::Short => log::PositionSide::Short,
    };
    side.into()
}

pub(crate) fn position_side_of(what: &'static str, side: i32) -> Result<PositionSide, DecodeError> {
    Ok(match enum_of(what, side)? {
        log::PositionSide::Unspecified => PositionSide::Both,
        log::PositionSide::Long => PositionSide::Long,
        log::PositionSide::Short => PositionSide::Short,
    })
}
