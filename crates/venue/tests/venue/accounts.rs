//! Tests the faults of one account: its key, its order count, and orders that a person has amended.

use domain::Serial;
use serde_json::json;
use tokio::time::sleep;
use venue::{Exchange, OrderRef, Outcome, Signal};

use crate::world::{OPEN, World, client, name, named};

#[tokio::test(start_paused = true)]
async fn only_trading_key_passes_check() {
    let (world, refused) = (World::new().await, Some(Signal::Unauthorized));
    for (permission, signal) in [("trade", None), ("read_only", refused), ("revoked", refused)] {
        world.operate("POST", "/keys", json!({"permission": permission})).await;
        for symbol in ["BTCUSDT", "MISTYPED"] {
            let checked = world.account.check_key(&name(symbol)).await;
            assert_eq!(checked.err().map(|error| error.signal), signal, "{permission} {symbol}");
        }
    }
    assert_eq!(world.operate("GET", "/ledger", json!(null)).await["orders"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn known_order_limit_pauses_before_refusal() {
    let world = World::new().await;
    world.operate("POST", "/settings", json!({"orders_per_10_seconds": 2})).await;
    let mut answers = Vec::new();
    for serial in 1..=7 {
        let answer = world.account.place(&world.limit_buy(serial), OPEN).await;
        answers.push(matches!(answer.outcome, Outcome::Accepted(_)));
        if let Signal::OrderCount(pause) = answer.signal {
            sleep(pause).await;
        }
    }
    assert_eq!(answers, [true, true, false, true, true, true, true]);
}

#[tokio::test(start_paused = true)]
async fn amended_order_is_canceled_and_replaced() {
    let world = World::new().await;
    let amended = async |serial| {
        let order = world.limit_buy(serial);
        let Outcome::Accepted(reports) = world.account.place(&order, OPEN).await.outcome else {
            panic!("not accepted")
        };
        let amendment =
            json!({"symbol": "BTCUSDT", "client_order_id": client(serial).to_string(), "quantity": "0.005"});
        world.operate("POST", "/amend", amendment).await;
        OrderRef { venue_order_id: reports[0].venue_order_id.clone(), ..named(&order) }
    };
    let canceled = world.account.cancel(&amended(1).await, Serial(1), OPEN).await;
    assert!(matches!(canceled.outcome, Outcome::Accepted(_)), "{canceled:?}");
    let replaced = world.account.replace(&amended(2).await, Serial(2), &world.limit_buy(3), OPEN).await;
    assert!(matches!(replaced.order, Outcome::Accepted(_)), "{replaced:?}");
}
