//! Conversions of the options of an order.

use domain::orders::PositionSide;
use domain::orders::options::{Options, SelfTradePrevention, WorkingType};

use crate::stored::{Stored, stored_enum, stored_enum_with_default, stored_message};
use crate::{DecodeError, log};

stored_enum! {
    SelfTradePrevention as SelfTradePrevention { None, ExpireMaker, ExpireTaker, ExpireBoth, Decrement, Transfer }
    WorkingType as WorkingType { ContractPrice, MarkPrice }
}

stored_message! {
    Options as log::OrderOptions {
        trailing_delta_bps, self_trade_prevention, venue_strategy_id, venue_strategy_type, quote_quantity,
        list_name, position_side, working_type, close_position, made_reducing, price_protect,
        expires_with_position, expires_at_ms, asked_quantity, former_id
    }
}

/// An order without options has no message, so that it keeps the bytes of the formats before them.
impl Stored<Option<log::OrderOptions>> for Options {
    fn store(&self) -> Option<log::OrderOptions> {
        (!self.is_empty()).then(|| self.into())
    }

    fn load(_: &'static str, options: Option<log::OrderOptions>) -> Result<Self, DecodeError> {
        Ok(options.map(Self::try_from).transpose()?.unwrap_or_default())
    }
}

stored_enum_with_default! { PositionSide as PositionSide { Both; Long, Short } }
