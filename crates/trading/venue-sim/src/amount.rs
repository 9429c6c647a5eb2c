//! Prices, quantities and balances: exact decimals, and their text format on the wire.
//!
//! The engine and the market maker calculate with these functions, and the endpoints parse and format amounts
//! with them. Sums and products here cannot overflow a [`Decimal`], because the filters of a symbol limit
//! price and quantity, and [`crate::limits`] limits deposits. An overflow is therefore a bug in this crate.
//! It panics, which ends `tenure venue-sim`.

use rust_decimal::{Decimal, RoundingStrategy};

use crate::wire_enum::words;

/// Decimal places of every amount on the wire, and of the smallest unit of every asset.
pub const PLACES: u32 = 8;

const BOUNDED: &str = "amounts are bounded by the filters of their symbol";

words! {
    /// The direction in which an amount is rounded to the smallest unit of an asset.
    Rounding {
        Down = "down",
        Up = "up",
        /// A half rounds up.
        Nearest = "nearest",
    }
}

impl Rounding {
    /// Rounds an amount to [`PLACES`] decimal places.
    pub(crate) fn apply(self, amount: Decimal) -> Decimal {
        let strategy = match self {
            Rounding::Down => RoundingStrategy::ToZero,
            Rounding::Up => RoundingStrategy::AwayFromZero,
            Rounding::Nearest => RoundingStrategy::MidpointAwayFromZero,
        };
        amount.round_dp_with_strategy(PLACES, strategy)
    }
}

/// Parses `[0-9]{1,20}(\.[0-9]{1,20})?`, as the exchange does; `None` for anything else.
pub fn parse(text: &str) -> Option<Decimal> {
    let (whole, part) = text.split_once('.').unwrap_or((text, "0"));
    let digits = |text: &str| (1..=20).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_digit());
    if !digits(whole) || !digits(part) {
        return None;
    }
    Decimal::from_str_exact(text).ok()
}

/// Formats an amount with eight decimal places, such as `"0.00100000"`.
pub fn show(amount: Decimal) -> String {
    let mut amount = amount.round_dp_with_strategy(PLACES, RoundingStrategy::ToZero);
    amount.rescale(PLACES);
    amount.to_string()
}

pub(crate) fn add(a: Decimal, b: Decimal) -> Decimal {
    a.checked_add(b).expect(BOUNDED)
}

pub(crate) fn sub(a: Decimal, b: Decimal) -> Decimal {
    a.checked_sub(b).expect(BOUNDED)
}

pub(crate) fn mul(a: Decimal, b: Decimal) -> Decimal {
    a.checked_mul(b).expect(BOUNDED)
}

/// Divides two amounts. The caller must make sure that the divisor is not zero.
pub(crate) fn div(a: Decimal, b: Decimal) -> Decimal {
    a.checked_div(b).expect(BOUNDED)
}

/// Returns a fraction of an amount, rounded down to the smallest unit of an asset.
pub(crate) fn share(amount: Decimal, rate: Decimal) -> Decimal {
    Rounding::Down.apply(mul(amount, rate))
}

/// Returns the quantity that `amount` buys at `price`, rounded down to a multiple of `step`. With a price of
/// one, it rounds `amount` itself down to the step.
pub(crate) fn lots(amount: Decimal, price: Decimal, step: Decimal) -> Decimal {
    mul(div(amount, mul(price, step)).floor(), step)
}

/// Returns whether `amount` is a multiple of `step`. A step of zero allows every amount.
pub(crate) fn is_multiple(amount: Decimal, step: Decimal) -> bool {
    step.is_zero() || amount.checked_rem(step).expect(BOUNDED).is_zero()
}

/// Serializes an amount as a JSON string with all its decimal places.
pub(crate) mod text {
    use rust_decimal::Decimal;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub(crate) fn serialize<S: Serializer>(amount: &Decimal, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(amount)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Decimal, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_amounts_are_rejected() {
        for text in ["", ".5", "5.", "-1", "+1", "1e3", "1,0", " 1", "NaN", "123456789012345678901"] {
            assert_eq!(parse(text), None, "{text:?}");
        }
        assert_eq!(parse("0.00100000").map(show), Some("0.00100000".into()));
        assert_eq!(parse("12").map(show), Some("12.00000000".into()));
    }

    #[test]
    fn shares_and_lots_round_down() {
        let amount = |text| parse(text).unwrap();
        assert_eq!(show(share(amount("0.00001"), amount("0.001"))), "0.00000001");
        assert_eq!(show(share(amount("0.000019"), amount("0.001"))), "0.00000001");
        assert_eq!(show(lots(amount("100"), amount("30000"), amount("0.00001"))), "0.00333000");
    }
}
