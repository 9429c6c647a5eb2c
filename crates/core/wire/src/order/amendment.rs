//! Conversions of amendments: the command, its outcome, and its record in a stored order.
//!
//! An *amendment* gives a resting limit order a new quantity and price: `before` is its old size, and `asked`
//! the new one.

use domain::orders::amendment::{AmendOutcome, Amendment, Size};
use domain::orders::command::Amend;
use domain::orders::report::Text;
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::log::amend_outcome::Outcome;
use crate::order::reason::PLAIN;
use crate::stored::{converted, stored};
use crate::{DecodeError, log};

stored! {
    Amend as log::AmendOrder { order, account, quantity, price, lease, token, wall_ms }
    Amendment as log::Amendment { authorization, lease, token, before, asked, outcome, as_of_ms }
    Size as log::OrderSize { quantity, price }
}

converted! { AmendOutcome as log::AmendOutcome }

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
