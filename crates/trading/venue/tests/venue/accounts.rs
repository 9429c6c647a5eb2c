//! Tests the faults of one account: its key, its order count, and orders that a person has amended.

use domain::Serial;
use serde_json::json;
use tokio::time::sleep;
use venue::{OrderRef, Outcome, Signal};

use crate::fixture::{Fixture, OPEN, client, name, named};

#[tokio::test(start_paused = true)]
async fn only_trading_key_passes_check() {
    let (fixture, refused) = (Fixture::new().await, Some(Signal::Unauthorized));
    for (permission, signal) in [("trade", None), ("read_only", refused), ("revoked", refused)] {
        fixture.operate("POST", "/keys", json!({"permission": permission})).await;
        for symbol in ["BTCUSDT", "MISTYPED"] {
            let checked = fixture.account.check_key(&name(symbol)).await;
            assert_eq!(checked.err().map(|error| error.signal), signal, "{permission} {symbol}");
        }
    }
    assert_eq!(fixture.operate("GET", "/ledger", json!(null)).await["orders"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn known_order_limit_pauses_before_refusal() {
    let fixture = Fixture::new().await;
    fixture.operate("POST", "/settings", json!({"orders_per_10_seconds": 2})).await;
    let mut answers = Vec::new();
    for serial in 1..=7 {
        let answer = fixture.account.place(&fixture.limit_buy(serial), OPEN).await;
        answers.push(matches!(answer.outcome, Outcome::Accepted(_)));
        if let Signal::OrderCount(pause) = answer.signal {
            fixture.account.learn_order_limits().await.unwrap();
            sleep(pause).await;
        }
    }
    assert_eq!(answers, [true, true, false, true, true, true, true]);
}

#[tokio::test(start_paused = true)]
async fn amended_order_is_canceled_and_replaced() {
    let fixture = Fixture::new().await;
    let amended = async |serial| {
        let order = fixture.limit_buy(serial);
        let Outcome::Accepted(reports) = fixture.account.place(&order, OPEN).await.outcome else {
            panic!("not accepted")
        };
        let amendment =
            json!({"symbol": "BTCUSDT", "client_order_id": client(serial).to_string(), "quantity": "0.005"});
        fixture.operate("POST", "/amend", amendment).await;
        OrderRef { venue_order_id: reports[0].venue_order_id.clone(), ..named(&order) }
    };
    let canceled = fixture.account.cancel(&amended(1).await, Serial(1), OPEN).await;
    assert!(matches!(canceled.outcome, Outcome::Accepted(_)), "{canceled:?}");
    let replaced = fixture.account.replace(&amended(2).await, Serial(2), &fixture.limit_buy(3), OPEN).await;
    assert!(matches!(replaced.order, Outcome::Accepted(_)), "{replaced:?}");
}
