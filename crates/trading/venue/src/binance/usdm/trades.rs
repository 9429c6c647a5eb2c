//! The trades of an account, by their cursor or by their order.
//!
//! A query covers 7 days, so a cursor has a time beside the id of the last trade: the caller has all trades
//! before that time. A cursor must never skip a trade that the exchange keeps, and an empty page must never
//! become the id 0, which would book old trades.

use std::fmt;

use domain::orders::fill::{Fill, FillKey};
use domain::{Symbol, TradeCursor};
use serde::Deserialize;

use super::account::Account;
use super::errors::NO_SUCH_SYMBOL;
use super::fees::Convention;
use super::history::{HISTORY_MS, Page, SPAN_MS};
use super::order::position_side;
use crate::binance::absence::READ_LAG_MS;
use crate::binance::message::{InvalidMessage, commission, parse, side};
use crate::binance::number::Number;
use crate::binance::row::{self, Row};
use crate::exchange::{ReadError, Signal};
use crate::limits::{CURSOR_AGE_MAX, EXCHANGE_TIME_MS_MAX, PAGE_ROWS};
use crate::queries::{LostTrades, Trade, Trades, TradesFrom};

pub(super) const TRADES: &str = "/fapi/v1/userTrades";

/// A cursor. Its text is `TIME` or `TIME:ID`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Cursor {
    time_ms: i64,
    /// `None` before the first trade.
    last_id: Option<u64>,
}

/// A row in the list of trades. The short names are those of an order's event.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct TradeMessage {
    #[serde(alias = "t")]
    pub(super) id: i64,
    #[serde(alias = "i")]
    order_id: u64,
    #[serde(alias = "S")]
    side: String,
    #[serde(alias = "ps")]
    position_side: String,
    #[serde(alias = "L")]
    price: Number,
    #[serde(alias = "l")]
    pub(super) qty: Number,
    #[serde(alias = "rp")]
    realized_pnl: Option<Number>,
    /// An event has neither if there is no fee.
    #[serde(alias = "n")]
    pub(super) commission: Option<Number>,
    #[serde(alias = "N")]
    commission_asset: Option<String>,
    #[serde(alias = "m")]
    pub(super) maker: bool,
    #[serde(alias = "T")]
    time: i64,
}

impl Account {
    /// Reads one page of trades, oldest first; `None` if Binance does not know the symbol.
    pub(super) async fn read_trades(
        &self,
        symbol: &Symbol,
        from: &TradesFrom,
    ) -> Result<Option<Trades>, ReadError> {
        let now_ms = self.session.now_ms()?;
        let start = match from {
            TradesFrom::After(text) => Cursor::parse(text)?,
            TradesFrom::Time(time_ms) => Cursor { time_ms: *time_ms, last_id: None },
            TradesFrom::Now => Cursor { time_ms: now_ms - READ_LAG_MS, last_id: None },
        };

        // Trades from before the exchange's history are reported as lost, and the read starts where the
        // history does.
        let kept_from_ms = now_ms - HISTORY_MS;
        let mut lost = (start.time_ms < kept_from_ms)
            .then_some(LostTrades { from_ms: start.time_ms, to_ms: kept_from_ms });
        let kept = Cursor { time_ms: start.time_ms.max(kept_from_ms), ..start };

        let Some(mut page) = self.page_after(symbol, kept, now_ms).await? else { return Ok(None) };
        let mut cursor = kept.after(&page, now_ms);

        // More than a page of old trades in one millisecond: a query by time would return the same page for
        // ever. So the cursor skips that millisecond, and its further trades count as lost.
        if page.next_ms.is_some() && cursor == kept {
            cursor.time_ms += 1;
            lost = Some(LostTrades { from_ms: start.time_ms, to_ms: cursor.time_ms });
        }

        // A page by time can repeat trades that the caller has. "Now" asks for no trades, only for a cursor.
        let is_now = *from == TradesFrom::Now;
        page.rows.retain(|row| !is_now && row.field("id").is_none_or(|id: u64| Some(id) > start.last_id));
        let trades = self.convert_trades(symbol, &page.rows).await?;

        // "Now" must become a fixed cursor even without a trade.
        let read_to = (is_now || cursor != start).then(|| cursor.text());
        Ok(Some(Trades {
            unreadable: page.rows.len() - trades.len(),
            trades,
            read_to,
            has_more: page.next_ms.is_some(),
            lost,
        }))
    }

    /// Reads the recent trades of one order. Older ones, and those beyond a page, come with the cursor of its
    /// symbol.
    pub(super) async fn trades_of_order(
        &self,
        symbol: &Symbol,
        order_id: u64,
    ) -> Result<Vec<Trade>, ReadError> {
        let parameters = vec![
            ("symbol", symbol.to_string()),
            ("orderId", order_id.to_string()),
            ("limit", PAGE_ROWS.to_string()),
        ];
        let rows: Vec<Row> = self.session.read(TRADES, parameters).await?;
        self.convert_trades(symbol, &rows).await
    }

    /// Reads the page after a cursor: by its id if the last 7 days contain all later trades, and otherwise by
    /// its time.
    async fn page_after(
        &self,
        symbol: &Symbol,
        cursor: Cursor,
        now_ms: i64,
    ) -> Result<Option<Page>, ReadError> {
        let mut parameters = vec![("symbol", symbol.to_string())];
        let Some(last_id) = cursor.last_id.filter(|_| now_ms - cursor.time_ms <= SPAN_MS) else {
            return self.session.page_from(TRADES, &parameters, cursor.time_ms, now_ms).await;
        };

        parameters
            .extend([("fromId", last_id.saturating_add(1).to_string()), ("limit", PAGE_ROWS.to_string())]);
        let rows: Option<Vec<Row>> = self.session.find(TRADES, parameters, &[NO_SUCH_SYMBOL]).await?;
        let Some(rows) = rows else { return Ok(None) };

        // Only a full page can have a successor.
        let next_ms = rows.get(PAGE_ROWS - 1).and_then(Row::time_ms);
        Ok(Some(Page { rows, next_ms }))
    }

    /// Converts rows of the list. One that cannot be parsed is left out: its order then lacks a fill, and its
    /// position differs.
    async fn convert_trades(&self, symbol: &Symbol, rows: &[Row]) -> Result<Vec<Trade>, ReadError> {
        let messages: Vec<TradeMessage> = rows.iter().filter_map(|row| row.parse().ok()).collect();
        let convention = self.fee_convention(symbol, &messages).await?;
        Ok(row::convert(rows, TRADES, |trade: TradeMessage| trade.trade(convention)))
    }
}

impl Cursor {
    /// Parses a cursor from the log. Fails for a text of another form.
    fn parse(text: &TradeCursor) -> Result<Self, ReadError> {
        let parts = || {
            let (time, id) = match text.as_str().split_once(':') {
                Some((time, id)) => (time, Some(id)),
                None => (text.as_str(), None),
            };
            let time_ms = time.parse().ok().filter(|time_ms| (0..=EXCHANGE_TIME_MS_MAX).contains(time_ms))?;
            Some(Self { time_ms, last_id: id.map(str::parse).transpose().ok()? })
        };
        parts().ok_or_else(|| ReadError {
            message: format!(
                "the cursor of trades {text} is not one of Binance's futures; check the venue's kind"
            ),
            signal: Signal::None,
        })
    }

    /// Returns the cursor as the log stores it.
    fn text(self) -> TradeCursor {
        self.to_string().parse().expect("two numbers are a name")
    }

    /// Returns the cursor after a page that begins at this one.
    fn after(self, page: &Page, now_ms: i64) -> Self {
        let last_id = row::last_id(&page.rows, "id").max(self.last_id);

        // A trade of the last seconds can still be missing from the page.
        let complete_to_ms = page.next_ms.unwrap_or(now_ms).min(now_ms - READ_LAG_MS);

        // Each new cursor is a log entry, so one without new trades moves only to the next page, or when it
        // is old.
        let is_old = now_ms - self.time_ms >= CURSOR_AGE_MAX.as_millis() as i64;
        let must_move = last_id != self.last_id || page.next_ms.is_some() || is_old;

        Self { time_ms: if must_move { self.time_ms.max(complete_to_ms) } else { self.time_ms }, last_id }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.last_id {
            Some(id) => write!(f, "{}:{id}", self.time_ms),
            None => write!(f, "{}", self.time_ms),
        }
    }
}

impl TradeMessage {
    /// Converts the trade. Its quote amount is left out: no balance changes by it, and an event does not have
    /// it.
    pub(super) fn trade(&self, convention: Convention) -> Result<Trade, InvalidMessage> {
        let key = FillKey {
            trade: parse(&self.id.to_string())?,
            venue_order_id: parse(&self.order_id.to_string())?,
        };
        let written = match &self.commission {
            Some(amount) => commission(amount, self.commission_asset.as_deref())?,
            None => None,
        };

        let fill = Fill {
            quantity: parse(&self.qty)?,
            price: parse(&self.price)?,
            quote_quantity: None,
            is_bust: false,
            realized_profit: self.realized_pnl.as_deref().map(parse).transpose()?,
            commission: written.map(|fee| convention.paid(fee, self.maker)),
            maker: Some(self.maker),
            venue_ms: Some(self.time),
        };
        Ok(Trade {
            key,
            fill,
            side: Some(side(&self.side)?),
            position_side: position_side(&self.position_side)?,
        })
    }
}
