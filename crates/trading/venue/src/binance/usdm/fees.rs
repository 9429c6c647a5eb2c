//! The sign of fees. In the log a paid fee is positive, and a rebate is negative.
//!
//! Events write fees that way. For the list of trades, Binance's documentation shows a paid fee as negative,
//! and recent answers show it as positive. A wrong sign would break the wallet, and quarantine each order
//! whose event has the other one. So the sign must never be assumed: a taker always pays, and a maker pays
//! unless the account's rate is negative.

use domain::orders::fill::Commission;
use domain::{Decimal, Symbol};
use parking_lot::Mutex;
use serde::Deserialize;

use super::account::Account;
use super::trades::TradeMessage;
use crate::binance::number::Number;
use crate::binance::transport::invalid_answer;
use crate::exchange::ReadError;

const COMMISSION_RATE: &str = "/fapi/v1/commissionRate";

/// The sign with which a message writes a fee that was paid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Convention {
    PaidIsPositive,
    PaidIsNegative,
}

/// The convention of the list of trades, once an answer has shown it.
#[derive(Default)]
pub(super) struct FeeSign(Mutex<Option<Convention>>);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Rates {
    maker_commission_rate: Number,
}

impl Account {
    /// Returns the sign with which these rows of the list of trades write a paid fee, and remembers it.
    pub(super) async fn fee_convention(
        &self,
        symbol: &Symbol,
        trades: &[TradeMessage],
    ) -> Result<Convention, ReadError> {
        // A taker always pays, so the fee of a taker shows the convention without a query.
        let known = &self.fee_sign.0;
        if let Some(paid) = newest_fee(trades.iter().filter(|trade| !trade.maker)) {
            *known.lock() = Some(Convention::of_paid(paid));
        }
        if let Some(convention) = *known.lock() {
            return Ok(convention);
        }

        // Without a fee the convention makes no difference.
        let Some(written) = newest_fee(trades.iter()) else { return Ok(Convention::PaidIsPositive) };

        // All fees so far are those of a maker. Only the account's rate shows whether they were paid or
        // received.
        let rates: Rates = self.session.read(COMMISSION_RATE, vec![("symbol", symbol.to_string())]).await?;
        let rate: Decimal =
            rates.maker_commission_rate.parse().map_err(|_| invalid_answer("invalid commission rate"))?;

        // A rate of zero gives no fee, so it has changed since the trade, and shows nothing. The sign of
        // recent answers is assumed but not remembered. If it is wrong, the comparison of the wallet finds a
        // difference.
        if rate.is_zero() {
            return Ok(Convention::PaidIsPositive);
        }

        let paid = if rate.is_positive() { written } else { written.negated() };
        Ok(*known.lock().insert(Convention::of_paid(paid)))
    }
}

/// Returns the last fee that is not zero, with its sign as it is written.
fn newest_fee<'a>(trades: impl DoubleEndedIterator<Item = &'a TradeMessage>) -> Option<Decimal> {
    trades
        .rev()
        .filter_map(|trade| trade.commission.as_ref()?.parse::<Decimal>().ok())
        .find(|fee| !fee.is_zero())
}

impl Convention {
    /// Returns the convention in which a paid fee is written like this.
    fn of_paid(written: Decimal) -> Self {
        if written.is_positive() { Self::PaidIsPositive } else { Self::PaidIsNegative }
    }

    /// Converts a fee as it is written to the sign of the log.
    pub(super) fn paid(self, written: Commission, is_maker: bool) -> Commission {
        // Only a maker can get a rebate, which has the other sign than a paid fee.
        let is_rebate = is_maker && !written.amount.is_zero() && Self::of_paid(written.amount) != self;
        let amount = written.amount.absolute();
        Commission { amount: if is_rebate { amount.negated() } else { amount }, ..written }
    }
}
