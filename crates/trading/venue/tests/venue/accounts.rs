//! Tests the faults of one account: its key, its order count, and orders that a person has amended.
//!
//! `fixture.account` is the Spot adapter, and `fixture.operate` calls the control API of the simulated
//! exchange behind it.

use domain::Serial;
use serde_json::json;
use tokio::time::sleep;
use venue::{OrderRef, Outcome, Signal};

use crate::fixture::{Fixture, OPEN_GATE, client_id, order_ref, parsed};

/// The check sends a test order. Only the key's permission may decide, even if the symbol is unknown, and
/// nothing may be placed.
#[tokio::test(start_paused = true)]
async fn only_trading_key_passes_check() {
    let fixture = Fixture::new().await;
    let refused = Some(Signal::Unauthorized);
    for (permission, signal) in [("trade", None), ("read_only", refused), ("revoked", refused)] {
        fixture.operate("POST", "/keys", json!({"permission": permission})).await;
        for symbol in ["BTCUSDT", "MISTYPED"] {
            let checked = fixture.account.check_key(&parsed(symbol)).await;
            assert_eq!(checked.err().map(|error| error.signal), signal, "{permission} {symbol}");
        }
    }

    assert_eq!(fixture.operate("GET", "/ledger", json!(null)).await["orders"], json!([]));
}

/// The account may place 2 orders in 10 s. The third is refused, after which the adapter learns the limit.
/// From then on it demands a pause at the limit, so no further order is refused.
#[tokio::test(start_paused = true)]
async fn known_order_limit_pauses_before_refusal() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"orders_per_10_seconds": 2})).await;

    let mut were_accepted = Vec::new();
    for serial in 1..=7 {
        let answer = fixture.account.place(&fixture.limit_buy(serial), OPEN_GATE).await;
        were_accepted.push(matches!(answer.outcome, Outcome::Accepted(_)));
        if let Signal::OrderCount(pause) = answer.signal {
            fixture.account.learn_order_limits().await.unwrap();
            sleep(pause).await;
        }
    }

    assert_eq!(were_accepted, [true, true, false, true, true, true, true]);
}

/// An amendment at the exchange changes the client order id. A cancel and a replacement must still find the
/// order, by the exchange's id.
#[tokio::test(start_paused = true)]
async fn amended_order_is_canceled_and_replaced() {
    let fixture = Fixture::new().await;
    let place_and_amend = async |serial| {
        let order = fixture.limit_buy(serial);
        let Outcome::Accepted(reports) = fixture.account.place(&order, OPEN_GATE).await.outcome else {
            panic!("not accepted")
        };
        let amendment = json!({"symbol": "BTCUSDT", "client_order_id": client_id(serial).to_string(), "quantity": "0.005"});
        fixture.operate("POST", "/amend", amendment).await;
        OrderRef { venue_order_id: reports[0].venue_order_id.clone(), ..order_ref(&order) }
    };

    let canceled = fixture.account.cancel(&place_and_amend(1).await, Serial(1), OPEN_GATE).await;
    assert!(matches!(canceled.outcome, Outcome::Accepted(_)), "{canceled:?}");

    let replaced =
        fixture.account.replace(&place_and_amend(2).await, Serial(2), &fixture.limit_buy(3), OPEN_GATE).await;
    assert!(matches!(replaced.order, Outcome::Accepted(_)), "{replaced:?}");
}
