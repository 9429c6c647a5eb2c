//! The changes of the wallet that are no fills: funding, liquidation fees, transfers and the like.
//!
//! The list also has the realised profit and the fee of each fill. They must never be returned, because the
//! fill has them already.

use domain::trading::futures::income::{Income, IncomeKind};
use serde::Deserialize;
use serde_json::Value;

use super::account::Account;
use super::history::{HISTORY_MS, Page};
use super::stop::number;
use crate::binance::absence::READ_LAG_MS;
use crate::binance::message::{InvalidMessage, parse};
use crate::binance::number::Number;
use crate::binance::row::{self, Row};
use crate::binance::transport::invalid_answer;
use crate::exchange::ReadError;
use crate::queries::IncomePage;

const INCOME: &str = "/fapi/v1/income";

const FUNDING: &str = "FUNDING_FEE";
/// The dividend of the share behind a contract, which holders of its positions pay or receive.
const SPECIAL_FUNDING: &str = "SPECIAL_FUNDING_FEE";
const LIQUIDATION_FEE: &str = "INSURANCE_CLEAR";
const TRANSFER: &str = "TRANSFER";

/// The types of income that fills have.
const OF_FILLS: [&str; 2] = ["REALIZED_PNL", "COMMISSION"];

/// Binance rounds the time of income down to a second, so a row can be that much older than its booking.
const ROUNDING_MS: i64 = 1_000;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct IncomeMessage {
    income_type: String,
    /// A number or a text. The funding of both legs of a hedge can have the same.
    tran_id: Value,
    income: Number,
    asset: String,
    /// Empty in a transfer.
    symbol: Option<String>,
    time: i64,
}

impl Account {
    /// See [`Queries::income`](crate::Queries::income). Income that is too old, or cannot be parsed, is
    /// missing: the comparison of the wallet then finds it.
    pub(super) async fn read_income(&self, from_ms: i64) -> Result<IncomePage, ReadError> {
        let now_ms = self.session.now_ms()?;
        let start_ms = from_ms.max(now_ms - HISTORY_MS);
        let page = self.session.page_from(INCOME, &Vec::new(), start_ms, now_ms).await?;
        let Page { mut rows, mut next_ms } =
            page.ok_or_else(|| invalid_answer("it has no list of income"))?;

        // The fills of one large order can fill a page with one time, and the list pages only by time. The
        // next page would then begin where this one does, so the other types of that millisecond are read by
        // name, and the list goes on after it.
        if next_ms.is_some_and(|next_ms| next_ms <= start_ms) {
            rows.extend(self.usual_income_at(start_ms).await?);
            next_ms = Some(start_ms + 1);
        }

        let converted = row::convert(&rows, INCOME, IncomeMessage::income);
        let unreadable = rows.len() - converted.len();
        let income = converted.into_iter().flatten().collect();

        // A row of the last seconds can still be missing from the list, so the caller must read that time
        // again.
        let complete_to_ms = next_ms.unwrap_or(now_ms).min(now_ms - READ_LAG_MS - ROUNDING_MS);
        Ok(IncomePage { income, unreadable, read_to_ms: complete_to_ms.max(from_ms), next_ms })
    }

    /// Reads the funding, the liquidation fees and the transfers of one millisecond.
    async fn usual_income_at(&self, time_ms: i64) -> Result<Vec<Row>, ReadError> {
        let mut rows = Vec::new();
        for income_type in [FUNDING, SPECIAL_FUNDING, LIQUIDATION_FEE, TRANSFER] {
            let filter = vec![("incomeType", income_type.to_owned())];
            let of_type = self.session.rows_between(INCOME, &filter, time_ms, Some(time_ms)).await?;
            rows.extend(of_type.unwrap_or_default());
        }
        Ok(rows)
    }
}

impl IncomeMessage {
    /// Converts the row; `None` if it belongs to a fill.
    fn income(self) -> Result<Option<Income>, InvalidMessage> {
        let kind = match self.income_type.as_str() {
            name if OF_FILLS.contains(&name) => return Ok(None),
            FUNDING | SPECIAL_FUNDING => IncomeKind::Funding,
            LIQUIDATION_FEE => IncomeKind::LiquidationFee,
            _ => IncomeKind::Other,
        };

        let number = number(&self.tran_id).ok_or(InvalidMessage)?;
        Ok(Some(Income {
            venue_ms: self.time,
            id: parse(&format!("{}:{number}", self.income_type))?,
            kind,
            asset: parse(&self.asset)?,
            amount: parse(&self.income)?,
            symbol: self.symbol.and_then(|symbol| symbol.parse().ok()),
        }))
    }
}
