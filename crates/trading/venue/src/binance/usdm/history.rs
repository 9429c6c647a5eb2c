//! The spans for which Binance keeps orders, trades and income, and the query of a list by time.
//!
//! Each span is a little shorter than Binance's, so that a slow request or a wrong clock cannot cross it.

use std::time::Duration;

use super::errors::NO_SUCH_SYMBOL;
use crate::binance::row::Row;
use crate::binance::session::{Parameters, Session};
use crate::binance::transport::invalid_answer;
use crate::exchange::ReadError;
use crate::limits::{PAGE_ROWS, PAGES_MAX};

const HOUR_S: u64 = 3_600;
const DAY_MS: i64 = 24 * 3_600_000;

/// A canceled or expired order without fills is not found 3 days after its creation.
pub(super) const UNFILLED_ORDER_MEMORY: Duration = Duration::from_secs(71 * HOUR_S);

/// No closed order is found 90 days after its creation.
pub(super) const CLOSED_ORDER_MEMORY: Duration = Duration::from_secs(89 * 24 * HOUR_S);

/// Trades and income last 3 months, which can be 89 days.
pub(super) const HISTORY_MS: i64 = 88 * DAY_MS;

/// One query covers 7 days: without times, the last 7.
pub(super) const SPAN_MS: i64 = 7 * DAY_MS - 3_600_000;

/// The oldest rows of a list from some time on.
pub(super) struct Page {
    pub(super) rows: Vec<Row>,
    /// The time from which later rows may follow; `None` if the page reaches the present. After a full page
    /// it is the time of the last row, which others can share.
    pub(super) next_ms: Option<i64>,
}

impl Session {
    /// Reads the page of a list that begins at `from_ms`; `None` if Binance does not know the symbol.
    pub(super) async fn page_from(
        &self,
        path: &str,
        filter: &Parameters,
        from_ms: i64,
        now_ms: i64,
    ) -> Result<Option<Page>, ReadError> {
        // The newest span has no end, so that a clock that is behind hides no row.
        let span_end_ms = Some(from_ms + SPAN_MS).filter(|end_ms| *end_ms < now_ms);
        let Some(mut rows) = self.rows_between(path, filter, from_ms, span_end_ms).await? else {
            return Ok(None);
        };
        let mut next_ms = span_end_ms;

        // Binance does not document which rows it returns if a span has too many. So a full page counts only
        // once a query has shown that no row precedes it.
        for _ in 0..PAGES_MAX {
            if rows.len() < PAGE_ROWS {
                return Ok(Some(Page { rows, next_ms }));
            }

            let first_ms = time_of(&rows[0])?;
            let last_ms = time_of(&rows[rows.len() - 1])?;

            // If one millisecond fills the page, it would also fill the answer to a query that includes it,
            // and hide earlier rows. So the time before it is queried first.
            if first_ms == last_ms && first_ms > from_ms {
                let earlier =
                    self.rows_between(path, filter, from_ms, Some(first_ms - 1)).await?.unwrap_or_default();
                if !earlier.is_empty() {
                    rows = earlier;
                    next_ms = Some(first_ms);
                    continue;
                }
            }

            // The page is the oldest if the span up to its first row begins with that same row.
            let earlier = self.rows_between(path, filter, from_ms, Some(first_ms)).await?.unwrap_or_default();
            if earlier.first().is_none_or(|row| *row == rows[0]) {
                return Ok(Some(Page { rows, next_ms: Some(last_ms) }));
            }

            // Earlier rows exist. They become the page, and are checked in the same way.
            rows = earlier;
            next_ms = Some(first_ms);
        }
        Err(invalid_answer(&format!("{path} has more than {PAGES_MAX} pages")))
    }

    /// Reads at most a page of the rows between two times, both included; `None` if Binance does not know the
    /// symbol.
    pub(super) async fn rows_between(
        &self,
        path: &str,
        filter: &Parameters,
        from_ms: i64,
        to_ms: Option<i64>,
    ) -> Result<Option<Vec<Row>>, ReadError> {
        let mut parameters = filter.clone();
        parameters.extend([("startTime", from_ms.to_string()), ("limit", PAGE_ROWS.to_string())]);
        parameters.extend(to_ms.map(|to_ms| ("endTime", to_ms.to_string())));
        self.find(path, parameters, &[NO_SUCH_SYMBOL]).await
    }
}

fn time_of(row: &Row) -> Result<i64, ReadError> {
    row.time_ms().ok_or_else(|| row.unreadable())
}
