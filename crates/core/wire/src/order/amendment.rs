//! Conversions of amendments: the command, its outcome, and its record in a stored order.
//!
//! Invalid data is a [`DecodeError`].
//!
//! An *amendment* gives a resting limit order a new quantity and price: `before` is its old size, and `asked`
//! the new one.

use domain::orders::amendment::{AmendOutcome, Amendment, Size};
use domain::orders::command::Amend;
use domain::orders::report::Text;
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::key::token_of;
use crate::log::amend_outcome::Outcome;
use crate::order::reason::PLAIN;
use crate::order::{decimal_of, decimal_option_of, decimal_text, lease_name_of, order_of, parse_stored};
use crate::{DecodeError, log};

impl From<&Amend> for log::AmendOrder {
    fn from(amend: &Amend) -> Self {
        let Amend { order, account, quantity, price, lease, token, wall_ms } = amend;
        Self {
            order: order.0.0,
            account: account.to_lean_string(),
            quantity: quantity.as_ref().map(decimal_text),
            price: price.as_ref().map(decimal_text),
            lease: lease.to_lean_string(),
            token: token.as_u64(),
            wall_ms: *wall_ms,
        }
    }
}

impl TryFrom<log::AmendOrder> for Amend {
    type Error = DecodeError;

    fn try_from(amend: log::AmendOrder) -> Result<Self, DecodeError> {
        let log::AmendOrder { order, account, quantity, price, lease, token, wall_ms } = amend;
        Ok(Self {
            order: order_of(order),
            account: parse_stored("AmendOrder.account", &account)?,
            quantity: decimal_option_of("AmendOrder.quantity", quantity)?,
            price: decimal_option_of("AmendOrder.price", price)?,
            lease: lease_name_of("AmendOrder.lease", &lease)?,
            token: token_of("AmendOrder.token", token)?,
            wall_ms,
        })
    }
}

impl From<&Amendment> for log::Amendment {
    fn from(amendment: &Amendment) -> Self {
        let Amendment { authorization, lease, token, before, asked, outcome, as_of_ms } = amendment;
        Self {
            authorization: Some(authorization.into()),
            lease: lease.to_lean_string(),
            token: token.as_u64(),
            before: Some(before.into()),
            asked: Some(asked.into()),
            outcome: outcome.as_ref().map(Into::into),
            as_of_ms: *as_of_ms,
        }
    }
}

impl TryFrom<log::Amendment> for Amendment {
    type Error = DecodeError;

    fn try_from(amendment: log::Amendment) -> Result<Self, DecodeError> {
        let log::Amendment { authorization, lease, token, before, asked, outcome, as_of_ms } = amendment;
        Ok(Self {
            authorization: required_field("Amendment.authorization", authorization)?.try_into()?,
            lease: lease_name_of("Amendment.lease", &lease)?,
            token: token_of("Amendment.token", token)?,
            before: order_size_of("Amendment.before", before)?,
            asked: order_size_of("Amendment.asked", asked)?,
            outcome: outcome.map(TryInto::try_into).transpose()?,
            as_of_ms,
        })
    }
}

impl From<&AmendOutcome> for log::AmendOutcome {
    fn from(outcome: &AmendOutcome) -> Self {
        let outcome = match outcome {
            AmendOutcome::Unknown => Outcome::Unknown(PLAIN),
            AmendOutcome::NotApplied(cause) => Outcome::NotApplied(cause.to_lean_string()),
            AmendOutcome::Applied => Outcome::Applied(PLAIN),
        };
        Self { outcome: Some(outcome) }
    }
}

impl TryFrom<log::AmendOutcome> for AmendOutcome {
    type Error = DecodeError;

    fn try_from(outcome: log::AmendOutcome) -> Result<Self, DecodeError> {
        Ok(match required_field("AmendOutcome.outcome", outcome.outcome)? {
            Outcome::Unknown(PLAIN) => Self::Unknown,
            Outcome::NotApplied(cause) => Self::NotApplied(Text::new(&cause)),
            Outcome::Applied(PLAIN) => Self::Applied,
        })
    }
}

impl From<&Size> for log::OrderSize {
    fn from(Size { quantity, price }: &Size) -> Self {
        Self { quantity: decimal_text(quantity), price: decimal_text(price) }
    }
}

fn order_size_of(what: &'static str, size: Option<log::OrderSize>) -> Result<Size, DecodeError> {
    let log::OrderSize { quantity, price } = required_field(what, size)?;
    Ok(Size {
        quantity: decimal_of("OrderSize.quantity", &quantity)?,
        price: decimal_of("OrderSize.price", &price)?,
    })
}
