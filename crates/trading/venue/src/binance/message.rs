//! The values in Binance's JSON that all markets write alike.
//!
//! A message that differs from the documentation is an [`InvalidMessage`]. The caller then skips the row,
//! fails the read, or treats the outcome as unknown. A value must never be guessed.

use std::str::FromStr;

use domain::Decimal;
use domain::limits::TRADES_PER_REPORT_MAX;
use domain::orders::fill::{Commission, Fill, FillKey};
use domain::orders::intent::Side;
use domain::orders::report::{Fact, Report};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::limits::EXCHANGE_TIME_MS_MAX;

/// The reason reported for an order that expired without one. It sorts after the exchange's own reasons,
/// which are in capitals, so that a later answer with the real reason replaces it.
pub(super) const NO_REASON: &str = "unspecified";

/// The error for a message that does not match the exchange's documentation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidMessage;

/// The exchange's time.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TimeMessage {
    server_time: i64,
}

impl TimeMessage {
    /// Returns the time if it lies between 1970 and 9999. Sums of such times cannot overflow.
    pub(super) fn time_ms(self) -> Result<i64, InvalidMessage> {
        if !(0..=EXCHANGE_TIME_MS_MAX).contains(&self.server_time) {
            return Err(InvalidMessage);
        }
        Ok(self.server_time)
    }
}

pub(super) fn parse<T: FromStr>(text: &str) -> Result<T, InvalidMessage> {
    text.parse().map_err(|_| InvalidMessage)
}

pub(super) fn parse_json<T: DeserializeOwned>(body: &[u8]) -> Result<T, InvalidMessage> {
    serde_json::from_slice(body).map_err(|_| InvalidMessage)
}

/// Parses a number; `None` if it is not above zero. Binance gives a market order the price 0.
pub(super) fn positive(text: &str) -> Result<Option<Decimal>, InvalidMessage> {
    let number: Decimal = parse(text)?;
    Ok(number.is_positive().then_some(number))
}

pub(super) fn side(text: &str) -> Result<Side, InvalidMessage> {
    Side::ALL.into_iter().find(|side| side.as_str() == text).ok_or(InvalidMessage)
}

/// Returns the commission of a trade; `None` if Binance names no asset for it, as it may for a trade without
/// a fee.
pub(super) fn commission(amount: &str, asset: Option<&str>) -> Result<Option<Commission>, InvalidMessage> {
    let Some(asset) = asset.filter(|asset| !asset.is_empty()) else { return Ok(None) };
    Ok(Some(Commission { amount: parse(amount)?, asset: parse(asset)? }))
}

/// Returns reports for those `fills` that belong to one order. `of_order` is any report on that order: the
/// new reports copy its names and its time.
pub(super) fn fill_reports(of_order: &Report, mut fills: Vec<(FillKey, Fill)>) -> Vec<Report> {
    fills.retain(|(key, _)| Some(&key.venue_order_id) == of_order.venue_order_id.as_ref());

    // A report holds a limited number of trades.
    let parts = fills.chunks(TRADES_PER_REPORT_MAX);
    parts.map(|part| Report { terms: None, fact: Fact::Trades(part.to_vec()), ..of_order.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_server_time_is_refused() {
        let time_ms = |server_time| TimeMessage { server_time }.time_ms();
        assert_eq!(time_ms(1_700_000_000_000), Ok(1_700_000_000_000));
        for wrong in [i64::MIN, -1, EXCHANGE_TIME_MS_MAX + 1, i64::MAX] {
            assert_eq!(time_ms(wrong), Err(InvalidMessage), "{wrong}");
        }
    }
}
