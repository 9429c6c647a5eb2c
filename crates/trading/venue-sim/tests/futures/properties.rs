//! Property tests of futures for random requests and interventions: the ledger's wallet, positions and stops
//! agree with its income, trades and orders.

use proptest::prelude::*;
use proptest::sample::select;
use rust_decimal::Decimal;
use serde_json::{Value, json};
use venue_sim::engine::MarginType;
use venue_sim::{FuturesAccount, Venue};

use super::trader::{ALGO, ORDER, Trader};

/// The values from which one step takes its request.
#[derive(Clone, Debug)]
struct Step {
    /// Selects the request: below 8 and at 14 one of the client, otherwise one of the control API.
    kind: u8,
    side: &'static str,
    /// Selects LONG in hedge mode, and `reduceOnly` otherwise.
    is_marked: bool,
    price: &'static str,
    quantity: &'static str,
    id: &'static str,
    time_in_force: &'static str,
}

/// Generates steps from few prices and client ids, so that orders meet and requests find their order.
fn steps() -> impl Strategy<Value = Step> {
    let prices = select(vec!["56000", "59000", "59900", "60000", "60100", "61000", "64000"]);
    let amounts = (prices, select(vec!["0.001", "0.333", "1", "2"]));
    let words = (
        select(vec!["BUY", "SELL"]),
        select(vec!["a", "b", "c"]),
        select(vec!["GTC", "GTC", "IOC", "FOK", "GTX"]),
    );
    (0..15_u8, any::<bool>(), amounts, words).prop_map(
        |(kind, is_marked, (price, quantity), (side, id, time_in_force))| Step {
            kind,
            side,
            is_marked,
            price,
            quantity,
            id,
            time_in_force,
        },
    )
}

/// Plays a step, which the exchange may refuse.
fn play(trader: &mut Trader, step: &Step, hedge_mode: bool) {
    let Step { kind, side, is_marked, price, quantity, id, time_in_force } = *step;
    let (position_side, position) = match (hedge_mode, is_marked) {
        (true, true) => ("LONG", "positionSide=LONG"),
        (true, false) => ("SHORT", "positionSide=SHORT"),
        (false, true) => ("BOTH", "reduceOnly=true"),
        (false, false) => ("BOTH", "positionSide=BOTH"),
    };
    let order = format!("symbol=BTCUSDT&side={side}&{position}");
    let limit = format!("quantity={quantity}&price={price}&timeInForce={time_in_force}");
    let stop = format!("{order}&algoType=CONDITIONAL&clientAlgoId={id}&triggerPrice={price}");
    let named = format!("symbol=BTCUSDT&origClientOrderId={id}");

    let (method, path, query) = match kind {
        0 | 1 => ("POST", ORDER, format!("{order}&type=LIMIT&{limit}&newClientOrderId={id}")),
        2 => ("POST", ORDER, format!("{order}&type=MARKET&quantity={quantity}")),
        3 => ("POST", ALGO, format!("{stop}&type=STOP&{limit}&workingType=MARK_PRICE")),
        4 => ("POST", ALGO, format!("{stop}&type=TAKE_PROFIT_MARKET&quantity={quantity}")),
        5 => ("POST", ALGO, format!("{stop}&type=STOP_MARKET&closePosition=true")),
        6 => ("PUT", ORDER, format!("{named}&side={side}&quantity={quantity}&price={price}")),
        7 => ("DELETE", ORDER, named),
        14 => {
            let trailing = format!("type=TRAILING_STOP_MARKET&callbackRate=1&quantity={quantity}");
            ("POST", ALGO, format!("{order}&algoType=CONDITIONAL&clientAlgoId={id}&{trailing}"))
        }
        _ => return intervene(&mut trader.venue, step, position_side),
    };
    let (status, answer) = trader.signed(method, path, &query);
    assert!(matches!(status, 200 | 400), "{query}: {answer}");
}

/// Plays a step of the control API, which the exchange may refuse.
fn intervene(venue: &mut Venue, step: &Step, position_side: &str) {
    let body = |mut fields: Value| {
        fields["symbol"] = json!("BTCUSDT");
        fields.to_string()
    };
    let _refused = match step.kind {
        8 => venue.move_price(&body(json!({"product": "futures", "price": step.price}))),
        9 => venue.set_mark_price(&body(json!({"price": step.is_marked.then_some(step.price)}))),
        10 => venue.fill(&body(
            json!({"product": "futures", "client_order_id": step.id, "quantity": step.quantity}),
        )),
        11 => venue.pay_funding(&body(json!({"rate": "0.00012345"}))),
        12 => venue.trigger(&body(json!({"client_algo_id": step.id}))),
        _ => venue.liquidate(&body(json!({"position_side": position_side, "quantity": step.quantity}))),
    };
}

fn number(text: &Value) -> Decimal {
    text.as_str().expect("a text").parse().expect("a number")
}

/// Asserts that the futures part of the ledger is consistent in itself.
fn assert_invariants(ledger: &Value) {
    let rows = |name: &str| ledger[name].as_array().expect("a list").iter();
    let account = &ledger["accounts"]["sim"];

    // The wallet is the initial deposit plus all income.
    let income: Decimal = rows("income").map(|row| number(&row["income"])).sum();
    assert_eq!(number(&account["wallet"]), income + Decimal::from(1_000_000));

    // A position is the sum of its trades. A side of hedge mode never changes its sign, and a flat position
    // has no margin set aside.
    for (side, position) in account["positions"]["BTCUSDT"]["sides"].as_object().expect("an object") {
        let signed = |trade: &Value| {
            if trade["buyer"] == true { number(&trade["qty"]) } else { -number(&trade["qty"]) }
        };
        let traded: Decimal = rows("trades").filter(|trade| trade["positionSide"] == *side).map(signed).sum();
        assert_eq!(number(&position["quantity"]), traded);
        assert!((side != "LONG" || traded >= Decimal::ZERO) && (side != "SHORT" || traded <= Decimal::ZERO));
        assert!(!traded.is_zero() || number(&position["isolated_wallet"]).is_zero());
    }

    // A stop is `TRIGGERED` while its order is open, and `FINISHED` once that has closed. In any other status
    // it has no order.
    for stop in rows("algo_orders") {
        let id = stop["actualOrderId"].as_str().expect("a text").parse::<u64>().ok();
        let order = rows("orders").find(|order| order["orderId"].as_u64() == id);
        let is_open = order.map(|order| order["status"] == "NEW" || order["status"] == "PARTIALLY_FILLED");
        let expected = match stop["algoStatus"].as_str().expect("a text") {
            "TRIGGERED" => Some(true),
            "FINISHED" => Some(false),
            _ => None,
        };
        assert_eq!(is_open, expected, "{stop}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn ledger_agrees_with_itself(
        hedge_mode in any::<bool>(),
        margin_type in select(vec![MarginType::Crossed, MarginType::Isolated]),
        script in prop::collection::vec(steps(), 1..100),
    ) {
        let mut trader = Trader::with(FuturesAccount { hedge_mode, margin_type, ..FuturesAccount::default() });
        trader.withdraw_all_but(20_000);
        for step in &script {
            play(&mut trader, step, hedge_mode);
        }
        trader.ok("GET", "/fapi/v2/positionRisk", "");
        assert_invariants(&trader.venue.ledger()["futures"]);
    }
}
