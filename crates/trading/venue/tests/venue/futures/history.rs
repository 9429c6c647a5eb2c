//! Tests the lists by time: trades with their cursor, and income.
//!
//! One query covers at most 7 days. `fixture.buy` makes one trade at the simulated exchange, and [`Canned`]
//! is an exchange that gives prepared answers.

use domain::trading::futures::income::IncomeKind;
use domain::{Decimal, TradeCursor};
use serde_json::{Value, json};
use venue::limits::{CURSOR_AGE_MAX, PAGE_ROWS};
use venue::{Adapter, Trades, TradesFrom};

use super::fixture::{DAY_MS, Fixture};
use crate::canned::{Canned, NOW_MS};
use crate::fixture::{START_MS, parsed};

const TRADES: &str = "/fapi/v1/userTrades";

/// Reads one page of the trades in BTCUSDT.
async fn page(fixture: &Fixture, from: TradesFrom) -> Trades {
    fixture
        .account
        .trades(&parsed("BTCUSDT"), &from)
        .await
        .expect("the exchange answers")
        .expect("it knows the symbol")
}

/// Reads all pages after a cursor, and moves it.
async fn pages(fixture: &Fixture, cursor: &mut TradeCursor) -> Vec<Trades> {
    let mut pages: Vec<Trades> = Vec::new();
    while pages.last().is_none_or(|page| page.has_more) {
        assert!(pages.len() < 20, "{pages:?}");
        let page = page(fixture, TradesFrom::After(cursor.clone())).await;
        *cursor = page.read_to.clone().unwrap_or(cursor.clone());
        pages.push(page);
    }
    pages
}

/// Returns the number of trades in each page.
fn counts(pages: &[Trades]) -> Vec<usize> {
    pages.iter().map(|page| page.trades.len()).collect()
}

/// Returns a row of the list of trades.
fn trade(id: usize, time_ms: i64, commission: &str, is_maker: bool) -> Value {
    json!({"id": id, "orderId": 1, "side": "BUY", "positionSide": "LONG", "price": "1", "qty": "1", "realizedPnl": "0",
        "commission": commission, "commissionAsset": "USDT", "maker": is_maker, "time": time_ms})
}

/// A cursor that starts "now" must skip the trade of the day before, and then return a new trade exactly
/// once.
#[tokio::test(start_paused = true)]
async fn empty_page_books_no_old_trades() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    fixture.jump_clocks(DAY_MS).await;

    let mut cursor = page(&fixture, TradesFrom::Now).await.read_to.unwrap();
    assert_eq!(counts(&pages(&fixture, &mut cursor).await), [0]);
    fixture.buy(2).await;
    assert_eq!(counts(&pages(&fixture, &mut cursor).await), [1]);
    assert_eq!(counts(&pages(&fixture, &mut cursor).await), [0]);
    assert_eq!(fixture.account.trades(&parsed("NOSUCH"), &TradesFrom::Now).await, Ok(None));
}

/// Each new cursor is a log entry, so without trades it moves only when it has reached its maximum age.
#[tokio::test(start_paused = true)]
async fn idle_cursor_moves_once_a_day() {
    let fixture = Fixture::new().await;
    let from = TradesFrom::After(page(&fixture, TradesFrom::Now).await.read_to.unwrap());
    fixture.jump_clocks(CURSOR_AGE_MAX.as_millis() as i64 - 60_000).await;
    assert_eq!(page(&fixture, from.clone()).await.read_to, None);
    fixture.jump_clocks(60_000).await;
    assert!(page(&fixture, from).await.read_to.is_some());
}

/// The cursor is ten days old, with trades after one day and after nine. Each span of 7 days has one of them.
#[tokio::test(start_paused = true)]
async fn ten_days_take_two_queries() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    let mut cursor = page(&fixture, TradesFrom::Time(START_MS)).await.read_to.unwrap();
    for (serial, days) in [(2, 1), (3, 8)] {
        fixture.jump_clocks(days * DAY_MS).await;
        fixture.buy(serial).await;
    }
    fixture.jump_clocks(DAY_MS).await;

    let before = fixture.requests("GET", TRADES).await;
    let pages = pages(&fixture, &mut cursor).await;
    assert_eq!((counts(&pages), fixture.requests("GET", TRADES).await - before), (vec![1, 1], 2));
    assert!(pages.iter().all(|page| page.lost.is_none()));
}

/// The cursor is 100 days old, and the exchange keeps about 90. The first trade is reported as lost, and the
/// second is read.
#[tokio::test(start_paused = true)]
async fn gap_beyond_memory_is_reported() {
    let fixture = Fixture::new().await;
    let mut cursor = page(&fixture, TradesFrom::Now).await.read_to.unwrap();
    fixture.buy(1).await;
    fixture.jump_clocks(50 * DAY_MS).await;
    fixture.buy(2).await;
    fixture.jump_clocks(50 * DAY_MS).await;

    let pages = pages(&fixture, &mut cursor).await;
    let lost = Vec::from_iter(pages.iter().filter_map(|page| page.lost));
    assert!(lost.len() == 1 && lost[0].from_ms <= START_MS && lost[0].to_ms > START_MS, "{lost:?}");
    assert_eq!(counts(&pages).iter().sum::<usize>(), 1);
}

/// The exchange answers with a full page that begins at trade 3. The adapter must look before it, and return
/// trades 1 to 3 first.
#[tokio::test(start_paused = true)]
async fn page_of_newest_rows_skips_nothing() {
    let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
    let row = |id| trade(id, NOW_MS - 60_000 + id as i64, "1", false);
    exchange.answer(TRADES, 200, &(3..PAGE_ROWS + 3).map(row).collect());
    exchange.answer("endTime", 200, &(1..=3).map(row).collect());

    let page = account.trades(&parsed("BTCUSDT"), &TradesFrom::Time(NOW_MS - DAY_MS)).await.unwrap().unwrap();
    assert_eq!((page.trades[0].key.trade.as_str(), page.trades.len(), page.has_more), ("1", 3, true));
}

/// One millisecond fills a whole page. The adapter must still find the trade of the millisecond before.
#[tokio::test(start_paused = true)]
async fn page_of_one_millisecond_skips_nothing() {
    let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
    let crowded_ms = NOW_MS - 60_000;
    exchange.answer(TRADES, 200, &(2..PAGE_ROWS + 2).map(|id| trade(id, crowded_ms, "1", false)).collect());
    exchange.answer(
        &format!("endTime={}", crowded_ms - 1),
        200,
        &json!([trade(1, crowded_ms - 1, "1", false)]),
    );

    let page = account.trades(&parsed("BTCUSDT"), &TradesFrom::Time(NOW_MS - DAY_MS)).await.unwrap().unwrap();
    assert_eq!((page.trades[0].key.trade.as_str(), page.has_more), ("1", true));
}

/// A maker's fee is logged with the sign of the account's rate, whatever sign the list writes. The rate is
/// queried only once.
#[tokio::test(start_paused = true)]
async fn rebate_is_negative_in_both_conventions() {
    for (rate, written, logged) in
        [("0.0002", "2", "2"), ("0.0002", "-2", "2"), ("-0.0001", "-2", "-2"), ("-0.0001", "2", "-2")]
    {
        let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
        exchange.answer(TRADES, 200, &json!([trade(1, NOW_MS, written, true)]));
        exchange.answer("commissionRate", 200, &json!({"makerCommissionRate": rate}));

        for _ in 0..2 {
            let page = account.trades(&parsed("BTCUSDT"), &TradesFrom::Time(NOW_MS)).await.unwrap().unwrap();
            assert_eq!(page.trades[0].fill.commission.as_ref().unwrap().amount, parsed::<Decimal>(logged));
        }
        assert_eq!(exchange.requests("commissionRate").len(), 1);
    }
}

/// The wallet changes by a fill, funding, a transfer and, on the next page, a liquidation. Profit and fees of
/// fills are no income.
#[tokio::test(start_paused = true)]
async fn income_leaves_out_fills() {
    let fixture = Fixture::new().await;
    fixture.buy(1).await;
    fixture.operate("/futures/funding", json!({"symbol": "BTCUSDT", "rate": "0.0001"})).await;
    fixture.operate("/futures/income", json!({"type": "TRANSFER", "amount": "-5", "tran_id": 7})).await;
    fixture.jump_clocks(9 * DAY_MS).await;
    fixture.operate("/futures/liquidate", json!({"symbol": "BTCUSDT"})).await;

    let first = fixture.account.income(START_MS - 1_000).await.unwrap();
    let last = fixture.account.income(first.next_ms.unwrap()).await.unwrap();
    assert!(last.next_ms.is_none() && last.read_to_ms < fixture.now_ms() - 10_000, "{last:?}");

    let income = [first.income, last.income].concat();
    let kinds = Vec::from_iter(income.iter().map(|row| (row.kind, row.symbol.is_some())));
    assert_eq!(
        kinds,
        [(IncomeKind::Funding, true), (IncomeKind::Other, false), (IncomeKind::LiquidationFee, true)]
    );
    assert_eq!((income[1].id.as_str(), income[1].amount), ("TRANSFER:7", parsed("-5")));
}

/// The fees of one millisecond fill a whole page. The adapter must read that millisecond's funding by its
/// type, and go on after it.
#[tokio::test(start_paused = true)]
async fn crowded_millisecond_hides_no_funding() {
    let (exchange, account) = Canned::start_with(Adapter::BinanceUsdm, "http://primary").await;
    let time_ms = NOW_MS - 60_000;
    let row = |kind, id| json!({"incomeType": kind, "tranId": id, "income": "-1", "asset": "USDT", "time": time_ms});
    exchange.answer("/income", 200, &(0..PAGE_ROWS).map(|id| row("COMMISSION", id)).collect());
    exchange.answer("incomeType=", 200, &json!([]));
    exchange.answer("incomeType=FUNDING_FEE", 200, &json!([row("FUNDING_FEE", 1)]));

    let page = account.income(time_ms).await.unwrap();
    assert_eq!((page.income.len(), page.next_ms), (1, Some(time_ms + 1)));
}
