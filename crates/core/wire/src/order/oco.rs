//! Conversions of the command that submits an OCO list.
//!
//! Invalid data is a [`DecodeError`].
//!
//! An OCO list has two orders of which one cancels the other: the *stop* limits the loss, and the *target*
//! takes the profit.

use domain::orders::command::SubmitOco;
use domain::orders::oco::Target;
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::order::request::time_in_force_of;
use crate::order::{decimal_option_of, decimal_text, parse_stored};
use crate::{DecodeError, log};

impl From<&SubmitOco> for log::SubmitOco {
    fn from(SubmitOco { stop, target, name }: &SubmitOco) -> Self {
        Self { stop: Some(stop.into()), target: Some(target.into()), name: name.to_lean_string() }
    }
}

impl TryFrom<log::SubmitOco> for SubmitOco {
    type Error = DecodeError;

    fn try_from(log::SubmitOco { stop, target, name }: log::SubmitOco) -> Result<Self, DecodeError> {
        Ok(Self {
            stop: required_field("SubmitOco.stop", stop)?.try_into()?,
            target: required_field("SubmitOco.target", target)?.try_into()?,
            name: parse_stored("SubmitOco.name", &name)?,
        })
    }
}

impl From<&Target> for log::OcoTarget {
    fn from(target: &Target) -> Self {
        let Target {
            key,
            order_type,
            time_in_force,
            price,
            stop_price,
            trailing_delta_bps,
            venue_strategy_id,
            venue_strategy_type,
        } = target;
        Self {
            key: key.to_lean_string(),
            order_type: log::OrderType::from(*order_type).into(),
            time_in_force: time_in_force.map_or(log::TimeInForce::Unspecified, Into::into).into(),
            price: price.as_ref().map(decimal_text),
            stop_price: stop_price.as_ref().map(decimal_text),
            trailing_delta_bps: *trailing_delta_bps,
            venue_strategy_id: *venue_strategy_id,
            venue_strategy_type: *venue_strategy_type,
        }
    }
}

impl TryFrom<log::OcoTarget> for Target {
    type Error = DecodeError;

    fn try_from(target: log::OcoTarget) -> Result<Self, DecodeError> {
        let log::OcoTarget {
            key,
            order_type,
            time_in_force,
            price,
            stop_price,
            trailing_delta_bps,
            venue_strategy_id,
            venue_strategy_type,
        } = target;
        Ok(Self {
            key: parse_stored("OcoTarget.key", &key)?,
            order_type: enum_of::<log::OrderType>("OcoTarget.order_type", order_type)?.try_into()?,
            time_in_force: time_in_force_of("OcoTarget.time_in_force", time_in_force)?,
            price: decimal_option_of("OcoTarget.price", price)?,
            stop_price: decimal_option_of("OcoTarget.stop_price", stop_price)?,
            trailing_delta_bps,
            venue_strategy_id,
            venue_strategy_type,
        })
    }
}
