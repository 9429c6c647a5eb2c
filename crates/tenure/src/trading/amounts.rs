//! Amounts in tables for people, with the digits that a trader reads. JSON and CSV never pass through here.
//!
//! Only computed figures are rounded, such as profits, fees and average prices. Quantities, the prices of
//! orders and fills, and balances stay exact, because users type them again or compare them with the
//! exchange. No amount is rounded to zero, and a text that is not a decimal stays as it is. The console
//! rounds amounts by the same rules, in its `decimal.js`.

use std::collections::BTreeMap;

use rust_decimal::{Decimal, RoundingStrategy};

/// Cash is a currency, or a coin that follows one. Its name contains one of these, or is one of
/// [`OTHER_CASH`].
const DOLLAR_AND_EURO: [&str; 2] = ["USD", "EUR"];

const OTHER_CASH: [&str; 18] = [
    "AED", "ARS", "AUD", "BRL", "CAD", "CHF", "COP", "CZK", "DAI", "GBP", "IDR", "JPY", "MXN", "PLN", "RON",
    "TRY", "UAH", "ZAR",
];

/// The decimal places of an amount of cash.
const CASH_PLACES: u32 = 2;

/// The significant digits of an amount of any other asset.
const COIN_DIGITS: u32 = 6;

/// The significant digits of an amount of cash that would be rounded to zero.
const TINY_DIGITS: u32 = 2;

/// Returns a decimal with all its digits, without the zeros with which an exchange pads it.
pub(super) fn exact(value: &str) -> String {
    let trimmed = if value.contains('.') { value.trim_end_matches('0').trim_end_matches('.') } else { value };
    trimmed.to_owned()
}

/// Rounds an amount of an asset.
pub(super) fn in_asset(value: &str, asset: &str) -> String {
    let is_cash =
        DOLLAR_AND_EURO.iter().any(|currency| asset.contains(*currency)) || OTHER_CASH.contains(&asset);
    if is_cash { cash(value) } else { coins(value) }
}

/// Rounds an amount of the quote asset of a symbol.
pub(super) fn in_quote_asset(value: &str, symbol: &str) -> String {
    if is_quoted_in_cash(symbol) { cash(value) } else { coins(value) }
}

/// Returns a text such as `0.06 USDT` for each asset.
pub(super) fn fees(by_asset: &BTreeMap<String, String>) -> Vec<String> {
    by_asset.iter().map(|(asset, fee)| format!("{} {asset}", in_asset(fee, asset))).collect()
}

/// Rounds a price that need not be a multiple of the tick, such as an average or a mark price.
pub(super) fn computed_price(value: &str) -> String {
    let Ok(price) = value.parse::<Decimal>() else { return value.to_owned() };

    // A high price keeps its cents, and a low one, such as 1.00013, its significant digits.
    let places = places_for_digits(price, COIN_DIGITS).max(CASH_PLACES);
    round(price, places).normalize().to_string()
}

/// Formats the used share of a limit, where 1 is the whole limit. It shows 0 % only for an unused limit, and
/// 100 % only for one that is reached.
pub(super) fn percent(share: f64) -> String {
    if share > 0.0 && share < 0.01 {
        return "< 1 %".to_owned();
    }

    // As a float, 0.29 times 100 is slightly less than 29.
    const FLOAT_ERROR: f64 = 1e-9;
    format!("{} %", (share * 100.0 + FLOAT_ERROR).floor())
}

/// Whether the name of a symbol ends with cash. Positions and orders do not name their quote asset, and a
/// wrong guess changes only the number of digits.
fn is_quoted_in_cash(symbol: &str) -> bool {
    // A futures contract can have a delivery date, as in BTCUSDT_991225.
    let pair = symbol.split_once('_').map_or(symbol, |(pair, _)| pair);

    // A stablecoin can add a character to its currency, as USDT and EURI do.
    let without_last = pair.strip_suffix(|_: char| true).unwrap_or(pair);
    let is_stablecoin = DOLLAR_AND_EURO.iter().any(|currency| without_last.ends_with(*currency));

    is_stablecoin || DOLLAR_AND_EURO.iter().chain(&OTHER_CASH).any(|currency| pair.ends_with(*currency))
}

fn cash(value: &str) -> String {
    let Ok(amount) = value.parse::<Decimal>() else { return value.to_owned() };

    let mut rounded = round(amount, CASH_PLACES);
    if rounded.is_zero() && !amount.is_zero() {
        return significant(amount, TINY_DIGITS);
    }

    // Pads with zeros, so that 7 reads 7.00.
    rounded.rescale(CASH_PLACES);
    rounded.to_string()
}

fn coins(value: &str) -> String {
    let Ok(amount) = value.parse::<Decimal>() else { return value.to_owned() };
    significant(amount, COIN_DIGITS)
}

/// Rounds the fraction to a number of significant digits. The whole part keeps all its digits.
fn significant(amount: Decimal, digits: u32) -> String {
    round(amount, places_for_digits(amount, digits)).normalize().to_string()
}

/// Returns the decimal places at which an amount has this many significant digits: 4 for two digits of
/// 0.00123.
fn places_for_digits(amount: Decimal, digits: u32) -> u32 {
    let digits_present = amount.mantissa().unsigned_abs().checked_ilog10().map_or(0, |exponent| exponent + 1);
    (amount.scale() + digits).saturating_sub(digits_present)
}

fn round(amount: Decimal, places: u32) -> Decimal {
    amount.round_dp_with_strategy(places, RoundingStrategy::MidpointAwayFromZero)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_drops_only_padding() {
        for (value, shown) in [
            ("0.01300000", "0.013"),
            ("100.00", "100"),
            ("100", "100"),
            ("0.000", "0"),
            ("0.123456789", "0.123456789"),
        ] {
            assert_eq!(exact(value), shown);
        }
    }

    #[test]
    fn cash_has_two_places() {
        for (value, shown) in [
            ("1.005", "1.01"),
            ("-1.005", "-1.01"),
            ("999.999", "1000.00"),
            ("7", "7.00"),
            ("0.00000000", "0.00"),
        ] {
            assert_eq!(in_asset(value, "USDT"), shown);
        }
    }

    #[test]
    fn coins_have_six_digits() {
        for (value, shown) in
            [("0.12332655", "0.123327"), ("0.9999999", "1"), ("1234567.5", "1234568"), ("0", "0")]
        {
            assert_eq!(in_asset(value, "BTC"), shown);
        }
    }

    #[test]
    fn tiny_amount_is_not_zero() {
        assert_eq!(in_asset("-0.004999", "USDT"), "-0.005");
        assert_eq!(in_asset("0.00000001234", "USDT"), "0.000000012");
        assert_eq!(in_asset("-0.000000000001", "BTC"), "-0.000000000001");
        assert_eq!(computed_price("0.000000012345678"), "0.0000000123457");
    }

    #[test]
    fn quote_asset_follows_from_symbol() {
        for symbol in ["BTCUSDT", "BTCFDUSD", "ETHEUR", "BTCTRY", "BTCUSDT_991225"] {
            assert_eq!(in_quote_asset("0.12345678", symbol), "0.12", "{symbol}");
        }
        for symbol in ["ETHBTC", "TUSDBTC", ""] {
            assert_eq!(in_quote_asset("0.12345678", symbol), "0.123457", "{symbol}");
        }
    }

    #[test]
    fn computed_price_keeps_cents_and_digits() {
        for (value, shown) in [
            ("59981.916666666666666667", "59981.92"),
            ("1.000133333", "1.00013"),
            ("60000.00000000", "60000"),
        ] {
            assert_eq!(computed_price(value), shown);
        }
    }

    #[test]
    fn percent_reaches_neither_end_early() {
        assert_eq!([0.0, 0.001, 0.29, 0.9999, 1.0].map(percent), ["0 %", "< 1 %", "29 %", "99 %", "100 %"]);
    }

    #[test]
    fn unreadable_amount_stays_as_it_is() {
        let too_large = "9".repeat(40);
        for value in ["", too_large.as_str()] {
            assert_eq!(in_asset(value, "USDT"), value);
            assert_eq!(in_asset(value, "BTC"), value);
            assert_eq!(computed_price(value), value);
        }
    }
}
