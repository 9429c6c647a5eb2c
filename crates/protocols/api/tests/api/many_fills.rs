//! Tests of the messages that show an order with the most fills, and with the longest names.

use std::ops::Range;

use api::limits::REPLY_FILLS_MAX;
use domain::limits::{FILLS_PER_ORDER_MAX, TRADES_PER_REPORT_MAX};
use domain::orders::fill::Commission;
use domain::orders::{Fact, Fill, FillKey};
use prost::Message;
use testing::desk::name;
use wire::v1;

use crate::fixture::Fixture;

/// Largest message that gRPC clients accept by default.
const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

fn trade(number: usize) -> (FillKey, Fill) {
    let key = FillKey { trade: name(&format!("{number:064}")), venue_order_id: name(&"v".repeat(64)) };
    let (quantity, price) = (name("0.000000000000000001"), name("12345678901234567.890"));
    let commission = Some(Commission { amount: price, asset: name(&"A".repeat(64)) });
    (
        key,
        Fill {
            quantity,
            price,
            quote_quantity: None,
            is_bust: false,
            commission,
            maker: Some(true),
            venue_ms: Some(-1),
            realized_profit: None,
        },
    )
}

async fn fill(fixture: &Fixture, order_id: u64, numbers: Range<usize>) {
    for trades in numbers.map(trade).collect::<Vec<_>>().chunks(TRADES_PER_REPORT_MAX) {
        fixture.venue_reports(order_id, Fact::Trades(trades.to_vec())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn write_reply_omits_many_fills() {
    let fixture = Fixture::new().await;
    let id = fixture.authorized("k1").await.order_id;
    fill(&fixture, id, 0..REPLY_FILLS_MAX).await;
    let order = fixture.cancel(id).await.unwrap().order.unwrap();
    assert_eq!((order.fills.len(), order.flags), (REPLY_FILLS_MAX, vec![]));

    // With one more fill the reply omits them all. A read still has them.
    fill(&fixture, id, REPLY_FILLS_MAX..REPLY_FILLS_MAX + 1).await;
    let order = fixture.cancel(id).await.unwrap().order.unwrap();
    assert_eq!((order.fills.len(), order.flags), (0, vec!["fills_omitted".to_owned()]));
    assert_eq!(fixture.get(id).await.unwrap().fills.len(), REPLY_FILLS_MAX + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn fullest_page_fits_one_message() {
    let fixture = Fixture::new().await;
    // The newest order leaves just enough room on the page for another one. A fill is estimated at 512 bytes,
    // so 2040 of them stay just below the page's 1 MiB.
    for (key, fills) in [("k1", 0), ("k2", FILLS_PER_ORDER_MAX + 1), ("k3", 2040)] {
        fill(&fixture, fixture.authorized(key).await.order_id, 0..fills).await;
    }
    let page = fixture.list(v1::ListOrdersRequest::default()).await;
    assert!(page.encoded_len() <= MESSAGE_BYTES_MAX, "{} bytes", page.encoded_len());
    let largest = &page.orders[1];
    assert_eq!((largest.fills.len(), page.next_before), (FILLS_PER_ORDER_MAX, largest.order_id));
    assert_eq!(largest.flags, ["quarantined", "fills_omitted"]);
}
