//! A kill switch with `--flatten`, on futures and on Spot.
//!
//! A flatten cancels all orders, and then closes the positions with market orders, in up to five rounds. It
//! must never reverse a position, or sell the holdings. Market orders need a counterpart, so the tests let
//! another account quote first. On Spot a purchase pays a fee of 0.1 % in the coins.

use std::collections::BTreeMap;
use std::time::Duration;

use controller::NoteKind;
use domain::Action;
use domain::orders::{Intent, PositionSide, Side, Status};
use domain::trading::command::TradingAction;
use domain::trading::futures::settings::PositionMode::{Hedge, OneWay};
use domain::trading::mass_cancel::{MassCancel, Stage};
use domain::trading::{Subject, Total};
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::{Instant, sleep};

use crate::futures::harness::{ORDER, SYMBOL, own_rows, stop_loss, total};
use crate::harness::{Harness, authorized_order, parse};
use crate::symbols::{symbol, within};

impl Harness {
    /// Engages a kill switch with `--flatten`. Does not wait for its end.
    pub(crate) async fn flatten(&self, subject: Subject) {
        let engage = TradingAction::KillAndCancel {
            subject,
            audit: Box::new(audit()),
            keep_stops: false,
            all_stops: false,
            flatten: true,
        };
        self.propose(Action::Trading(Box::new(engage))).await;
    }

    /// Waits until the only flatten has finished, and returns its rests, each as symbol, quantity and cause.
    pub(crate) async fn until_flattened(&self) -> Vec<String> {
        let mass_cancel = async || {
            self.leading().await.local().trading().controls().mass_cancels().values().next().cloned()
        };
        within(120, "the end", async || mass_cancel().await.as_ref().is_some_and(has_ended)).await;

        let flatten = mass_cancel().await.and_then(|ended| ended.flatten).expect("a flatten");
        let rests = flatten.residuals.into_values().flatten();
        rests.map(|rest| format!("{} {}: {}", rest.symbol, rest.quantity, rest.cause)).collect()
    }

    /// Waits for each of these conditions of the mass cancel in turn, and then kills and restarts the leader.
    async fn kill_leader_at(&mut self, moments: &[fn(&MassCancel) -> bool]) {
        for (number, is_reached) in moments.iter().enumerate() {
            within(120, &format!("moment {number}"), async || is_reached(&self.mass_cancel().await)).await;
            let killed = self.kill_leader().await;
            self.restart(killed).await;
        }
    }

    /// Buys on Spot. The fee is paid in the coins bought.
    pub(crate) async fn buy_spot(&mut self, symbol: &str, quantity: &str) {
        let order = authorized_order(&self.submit(symbol, Side::Buy, quantity).await);
        self.until_status(order, &[Status::Open]).await;
        self.end_at_exchange("/fill", symbol, order).await;
        self.until_status(order, &[Status::Filled]).await;
    }

    /// Returns the balance of an asset, as the exchange's trades and these `holdings` give it.
    pub(crate) async fn spot_balance(&self, symbol: &str, holdings: &str) -> Total {
        let mut balance: Total = parse(holdings);
        for trade in own_rows(&self.call_simulator("GET", "/ledger", Value::Null).await["trades"]) {
            if trade["symbol"] == symbol {
                let bought = total(&trade["qty"]).minus(total(&trade["commission"]));
                balance = if trade["isBuyer"] == true {
                    balance.plus(bought)
                } else {
                    balance.minus(total(&trade["qty"]))
                };
            }
        }
        balance
    }
}

/// Returns the number of closing orders that the flatten has had authorised.
fn closing_orders(mass_cancel: &MassCancel) -> u64 {
    mass_cancel.flatten.as_ref().map_or(0, |flatten| flatten.orders)
}

fn has_ended(mass_cancel: &MassCancel) -> bool {
    mass_cancel.flatten.as_ref().is_some_and(|flatten| flatten.pending.is_empty())
}

/// Fails if a trade of a futures account has taken a position beyond zero, or if a position is left at the
/// end.
fn assert_never_reversed(trades: &[Value]) {
    let mut positions: BTreeMap<String, Total> = BTreeMap::new();
    for trade in trades {
        let position = positions.entry(format!("{} {}", trade["symbol"], trade["positionSide"])).or_default();
        let before = *position;
        *position = if trade["side"] == "BUY" {
            before.plus(total(&trade["qty"]))
        } else {
            before.minus(total(&trade["qty"]))
        };
        assert!(
            before.is_zero() || position.is_zero() || (before > Total::ZERO) == (*position > Total::ZERO),
            "{trade}"
        );
    }
    assert!(positions.values().all(|position| position.is_zero()), "{positions:?}");
}

/// A flatten of 50 positions loses its leader in each of its stages. It must still close each position
/// exactly, and cancel all orders and stops.
#[tokio::test(start_paused = true)]
async fn futures_are_flattened_across_failovers() {
    let mut harness = Harness::futures(Hedge, json!({"round_trip_ms": 20}), 27).await;

    // Each of 25 symbols gets a long and a short position, each with one stop and nine resting entries.
    for symbol in (3..28).map(symbol) {
        for (position_side, side, price, stop_price) in
            [(PositionSide::Long, Side::Buy, "99", "90"), (PositionSide::Short, Side::Sell, "101", "110")]
        {
            let entry = |intent: &mut Intent| {
                (intent.symbol, intent.side, intent.price) = (parse(&symbol), side, Some(parse(price)));
                intent.options.position_side = position_side;
            };
            harness.place_and_fill_with(entry).await;
            harness
                .place_resting_with(|intent| {
                    entry(intent);
                    stop_loss(intent);
                    intent.side = if side == Side::Buy { Side::Sell } else { Side::Buy };
                    (intent.stop_price, intent.reduce_only) = (Some(parse(stop_price)), false);
                })
                .await;
            for _ in 0..9 {
                harness.place_resting_with(entry).await;
                sleep(Duration::from_millis(50)).await;
            }
        }
        harness.quote("futures", &symbol, "BUY", "10", "98").await;
        harness.quote("futures", &symbol, "SELL", "10", "102").await;
    }

    // An order without an answer keeps the first stage from ending at once.
    harness.fault_of("POST", ORDER, json!({"hang": {"ms": 3_000, "executed": true}})).await;
    harness.lose_events().await;
    authorized_order(&harness.submit_with(|intent| intent.options.position_side = PositionSide::Long).await);
    sleep(Duration::from_millis(50)).await;

    let began = Instant::now();
    harness.flatten(Subject::All).await;
    harness
        .kill_leader_at(&[
            |progress| progress.stage == Stage::Engaged,
            |progress| progress.stage == Stage::Drained && progress.canceled >= 100,
            |progress| closing_orders(progress) > 0,
            has_ended,
        ])
        .await;
    within(60, "the end", async || harness.mass_cancel().await.is_finished()).await;

    let MassCancel { canceled, .. } = harness.mass_cancel().await;
    let closing = closing_orders(&harness.mass_cancel().await);
    println!("{canceled} orders canceled and {closing} closing orders in {:?}", began.elapsed());

    // Ten orders for each of 50 positions, and the one without an answer.
    assert_eq!((canceled, harness.until_flattened().await), (501, vec![]));
    assert_never_reversed(&harness.ledger_rows("trades").await);
    assert!(harness.ledger_rows("orders").await.iter().all(|order| order["status"] != "NEW"));
    assert!(harness.ledger_rows("algo_orders").await.iter().all(|stop| stop["algoStatus"] == "CANCELED"));
    harness.assert_log_equals_ledger().await;
}

/// A position of 200 exceeds the largest market order, and the exchange's queries lag by 5 s. The flatten
/// must wait until the exchange shows it, and close it with two orders.
#[tokio::test(start_paused = true)]
async fn large_position_is_split_despite_lag() {
    let mut harness =
        Harness::futures(OneWay, json!({"memory_lag_ms": 5_000, "database_lag_ms": 5_000}), 5).await;
    harness
        .place_and_fill_with(|intent| {
            (intent.symbol, intent.quantity, intent.price) =
                (parse("BTCUSDT"), parse("200"), Some(parse("59000")))
        })
        .await;
    harness.quote("futures", "BTCUSDT", "BUY", "200", "59000").await;

    // The exchange does not show the position yet.
    harness.flatten(Subject::All).await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(closing_orders(&harness.mass_cancel().await), 2, "the largest market order is 125");
    assert_never_reversed(&harness.ledger_rows("trades").await);
    harness.assert_log_equals_ledger().await;
}

/// The exchange deleverages a position from 3 to 2, with neither an event nor a listed trade. The flatten
/// must close the 2 that the exchange has, and not the 3 of the log.
#[tokio::test(start_paused = true)]
async fn position_that_the_log_lacks_closes() {
    let mut harness = Harness::futures(OneWay, json!({"futures": {"forced_trades_listed": false}}), 5).await;
    harness.place_and_fill_with(|intent| intent.quantity = parse("3")).await;
    harness.quote("futures", SYMBOL, "BUY", "10", "98").await;
    harness.lose_events().await;
    harness
        .call_simulator(
            "POST",
            "/futures/liquidate",
            json!({"symbol": SYMBOL, "kind": "adl", "quantity": "1"}),
        )
        .await;

    harness.flatten(Subject::All).await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_never_reversed(&harness.ledger_rows("trades").await);
}

/// The exchange refuses every closing order. After five rounds the position is a rest, and must keep its
/// stop. It is closed as soon as the exchange takes orders again.
#[tokio::test(start_paused = true)]
async fn rest_keeps_stop_and_is_retried() {
    let mut harness = Harness::one_way_futures().await;
    harness.place_and_fill_with(|_| ()).await;
    let stop = harness.place_resting_with(stop_loss).await;
    let refusal = json!({"answer": {"status": 400, "code": -4131, "msg": "no price", "executed": false}});
    let fault =
        json!({"on": "request", "match": {"method": "POST", "path": ORDER}, "count": null, "do": refusal});
    harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

    harness.flatten(Subject::All).await;
    within(15, "the note", async || {
        harness.note_text(NoteKind::FlattenWaits).await.is_some_and(|note| note.contains("no price"))
    })
    .await;
    assert_eq!(harness.until_flattened().await, ["A0003USDT 1: still open after 5 rounds: no price (-4131)"]);
    sleep(Duration::from_secs(5)).await;
    assert_eq!((closing_orders(&harness.mass_cancel().await), harness.status(stop).await), (5, Status::Open));
    assert_eq!(harness.note_text(NoteKind::FlattenWaits).await, None);
    assert!(harness.note_text(NoteKind::FlattenIncomplete).await.is_some_and(|note| note.contains("-4131")));

    // The next leader goes on, and leaves what was bought after the report.
    harness.fail_over().await;
    harness.buy_futures_by_hand(SYMBOL).await;
    harness.quote("futures", SYMBOL, "BUY", "10", "97").await;
    harness.call_simulator("DELETE", "/faults", Value::Null).await;
    within(30, "the retry", async || harness.note_text(NoteKind::FlattenIncomplete).await.is_none()).await;

    sleep(Duration::from_secs(25)).await;
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, parse("1"));
    assert_eq!(harness.status(stop).await, Status::Open);
}

/// Entries with an unknown outcome must not delay the closing order, even if five of them have opened the
/// circuit breaker. They delay only the end of the flatten.
#[tokio::test(start_paused = true)]
async fn failed_entries_delay_no_futures_flatten() {
    for failures in [1, 5] {
        let mut harness = Harness::one_way_futures().await;
        harness.place_and_fill_with(|_| ()).await;
        harness.quote("futures", SYMBOL, "BUY", "10", "98").await;
        for _ in 0..failures {
            harness
                .fault_of("POST", ORDER, json!({"answer": {"signal": "unknown_error", "executed": false}}))
                .await;
            let entry = authorized_order(&harness.submit_with(|_| ()).await);
            harness.until_status(entry, &[Status::SubmitUnknown]).await;
        }

        harness.flatten(Subject::All).await;
        within(3, "the close", async || harness.futures_position(SYMBOL, PositionSide::Both).await.is_zero())
            .await;
        assert!(!has_ended(&harness.mass_cancel().await), "an unknown entry can still open a position");
    }
}

#[tokio::test(start_paused = true)]
async fn flatten_stays_within_its_scope() {
    let mut harness = Harness::one_way_futures().await;
    for symbol in [symbol(3), symbol(4)] {
        harness.place_and_fill_with(|intent| intent.symbol = parse(&symbol)).await;
        harness.quote("futures", &symbol, "BUY", "10", "98").await;
    }

    harness.flatten(Subject::Symbol(parse(SYMBOL))).await;
    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(harness.futures_position(SYMBOL, PositionSide::Both).await, parse("0"));
    assert_eq!(harness.futures_position(&symbol(4), PositionSide::Both).await, parse("1"));
}

/// Each of 50 symbols has holdings of 7, a position, and ten resting orders. Despite four failovers and two
/// lost requests or answers, exactly the positions must be sold.
#[tokio::test(start_paused = true)]
async fn spot_flatten_keeps_holdings_across_failovers() {
    let mut harness =
        Harness::with_slow_heartbeat(json!({"round_trip_ms": 20, "orders_per_10_seconds": 1_000}), 52).await;
    for symbol in (3..53).map(symbol) {
        harness.deposit(symbol.trim_end_matches("USDT"), "7").await;
        harness.buy_spot(&symbol, "2").await;
        for side in [Side::Buy, Side::Sell].repeat(5) {
            let order = authorized_order(&harness.submit(&symbol, side, "0.1").await);
            harness.until_status(order, &[Status::Open]).await;
        }
        harness.quote("spot", &symbol, "BUY", "20", "98").await;
    }

    // The first two sales lose their answer and their request.
    harness.lose_events().await;
    harness.fault_next("POST", &json!("drop_response")).await;
    harness.fault_next("POST", &json!("drop_request")).await;

    let began = Instant::now();
    harness.flatten(Subject::All).await;
    harness
        .kill_leader_at(&[
            |_| true,
            |progress| progress.canceled >= 100,
            |progress| closing_orders(progress) > 0,
            |progress| closing_orders(progress) >= 50,
        ])
        .await;
    assert_eq!(harness.until_flattened().await, [""; 0]);

    let done = harness.mass_cancel().await;
    println!(
        "{} orders canceled and {} closing orders in {:?}",
        done.canceled,
        closing_orders(&done),
        began.elapsed()
    );
    // Ten resting orders in each of 50 symbols.
    assert_eq!((done.canceled, done.is_finished()), (500, true));
    for symbol in (3..53).map(symbol) {
        assert_eq!(harness.spot_balance(&symbol, "7").await, parse("7"), "{symbol}");
    }
}

/// A trader sells 1.5 of the position by hand just before the flatten, and the log learns of it only 8 s
/// later. The flatten must sell only the remainder, so that the holdings of 7 stay whole.
#[tokio::test(start_paused = true)]
async fn unseen_sale_never_costs_holdings() {
    let mut harness =
        Harness::with_slow_heartbeat(json!({"memory_lag_ms": 0, "database_lag_ms": 8_000}), 5).await;
    harness.deposit("A0003", "7").await;
    harness.buy_spot(SYMBOL, "2").await;
    harness.quote("spot", SYMBOL, "BUY", "20", "98").await;
    sleep(Duration::from_secs(15)).await;

    harness.lose_events().await;
    harness
        .call_simulator(
            "POST",
            "/orders",
            json!({"symbol": SYMBOL, "side": "SELL", "type": "MARKET", "quantity": "1.5"}),
        )
        .await;
    harness.flatten(Subject::All).await;

    assert_eq!(
        harness.until_flattened().await,
        [
            "A0003USDT 1.5: open or unassigned sales, or trades in another symbol, may already sell these coins"
        ]
    );
    assert_eq!(harness.spot_balance(SYMBOL, "7").await, parse("7"));
}

#[tokio::test(start_paused = true)]
async fn spot_rests_are_reported_with_causes() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 7).await;
    for symbol in (3..7).map(symbol) {
        harness.buy_spot(&symbol, "1").await;
        harness.quote("spot", &symbol, "BUY", "20", "98").await;
    }

    // One cause for each symbol: a remainder below the minimum order, a halt, withdrawn coins, and a purchase
    // by hand.
    harness.buy_spot(&symbol(3), "0.101").await;
    harness.call_simulator("POST", "/halt", json!({"symbol": symbol(4)})).await;
    harness.deposit("A0005", "-0.599").await;
    harness.buy_by_hand(&symbol(7)).await;
    within(35, "the halt", async || harness.symbol_block(&symbol(4)).await.is_some()).await;

    harness.flatten(Subject::All).await;
    // Each purchase of 1 leaves 0.999 after its fee. A0003 has 1.099899, of which the exchange's step of
    // 0.001 lets 1.099 be sold.
    let rests = [
        "A0003USDT 0.000899: dust, below the minimum order of 0.001 A0003",
        "A0004USDT 0.999: the exchange has halted the symbol (HALT)",
        "A0005USDT 0.599: only 0 A0005 are free",
        "A0007USDT 0.999: no strategy has the position",
    ];
    assert_eq!(harness.until_flattened().await, rests);
}

/// The entry cannot be canceled during the halt, and is filled the moment that it ends.
#[tokio::test(start_paused = true)]
async fn flatten_outwaits_entry_in_halted_symbol() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 3).await;
    harness.quote("spot", SYMBOL, "BUY", "20", "98").await;
    let entry = authorized_order(&harness.submit(SYMBOL, Side::Buy, "1").await);
    harness.until_status(entry, &[Status::Open]).await;
    harness.call_simulator("POST", "/halt", json!({"symbol": SYMBOL, "status": "HALT"})).await;
    within(35, "the halt", async || harness.symbol_block(SYMBOL).await.is_some()).await;

    harness.flatten(Subject::All).await;
    within(15, "the note", async || {
        let note = harness.note_text(NoteKind::FlattenWaits).await;
        note.is_some_and(|note| note.contains(&format!("order {entry} in {SYMBOL}")))
    })
    .await;

    harness.call_simulator("POST", "/halt", json!({"symbol": SYMBOL, "status": "TRADING"})).await;
    harness.end_at_exchange("/fill", SYMBOL, entry).await;

    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(closing_orders(&harness.mass_cancel().await), 1);
    assert_eq!(harness.spot_balance(SYMBOL, "0").await, parse("0"));
}

/// The rules are read every few seconds, so the log still has the halt when most of these flattens begin.
#[tokio::test(start_paused = true)]
async fn flatten_sells_at_any_time_after_a_halt() {
    for seconds in [0, 1, 3, 5] {
        let mut harness = Harness::with_slow_heartbeat(json!({}), 3).await;
        harness.buy_spot(SYMBOL, "1").await;
        harness.quote("spot", SYMBOL, "BUY", "20", "98").await;
        harness.call_simulator("POST", "/halt", json!({"symbol": SYMBOL, "status": "HALT"})).await;
        within(35, "the halt", async || harness.symbol_block(SYMBOL).await.is_some()).await;

        harness.call_simulator("POST", "/halt", json!({"symbol": SYMBOL, "status": "TRADING"})).await;
        sleep(Duration::from_secs(seconds)).await;
        harness.flatten(Subject::All).await;

        assert_eq!(harness.until_flattened().await, [""; 0], "{seconds} s after the halt");
        assert_eq!(harness.spot_balance(SYMBOL, "0").await, parse("0"), "{seconds} s after the halt");
    }
}

/// A sale with an unknown outcome may have sold a part of the position. The flatten must send nothing until
/// it is resolved, and then sell everything.
#[tokio::test(start_paused = true)]
async fn spot_flatten_waits_for_unknown_order() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    harness.buy_spot(SYMBOL, "2").await;
    harness.quote("spot", SYMBOL, "BUY", "20", "98").await;
    harness.fault_next("POST", &json!("drop_request")).await;
    let lost = authorized_order(&harness.submit(SYMBOL, Side::Sell, "1").await);
    harness.until_status(lost, &[Status::SubmitUnknown]).await;

    harness.flatten(Subject::All).await;
    sleep(Duration::from_secs(10)).await;
    let note = harness.note_text(NoteKind::FlattenWaits).await.expect("it waits");
    assert!(note.ends_with(&format!("order {lost} in {SYMBOL} is open, unknown, or lacks fills")), "{note}");
    assert_eq!(closing_orders(&harness.mass_cancel().await), 0);

    assert_eq!(harness.until_flattened().await, [""; 0]);
    assert_eq!(harness.spot_balance(SYMBOL, "0").await, parse("0"));
}
