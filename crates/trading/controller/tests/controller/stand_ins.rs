//! A bot that the cluster has kept from protecting its position gets a stand-in stop. The exchange's ledger
//! decides. Stops are written as "quantity at stop price".

use std::time::Duration;

use domain::desk::status::{self, RiskProblem};
use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::order::Sender;
use domain::orders::reason::Reason;
use domain::orders::{OrderId, OrderType, Side, Status};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::{BreakerTransition, Draft, Market, Phase, Subject};
use domain::{Action, LeaseName, Serial};
use serde_json::{Value, json};
use testing::cluster::audit;
use tokio::time::sleep;

use crate::futures::harness::{ALGO_ORDER, SYMBOL, exit, own_rows, stop_loss, total};
use crate::harness::{Harness, authorized_order, parse, refusal_reasons};
use crate::symbols::within;

pub(crate) const MARKETS: [Market; 2] = [Market::Spot, Market::Linear];

/// A bot that holds 1 with a stop at 90, and has a resting entry for 1 more.
pub(crate) struct Bot {
    pub(crate) harness: Harness,
    pub(crate) market: Market,
    stop: OrderId,
    pub(crate) entry: OrderId,
}

pub(crate) fn protect(desk: &mut Draft) {
    desk.strategies[0].protect_positions = true;
    for instrument in desk.venues[0].symbols.values_mut() {
        instrument.order_types.insert(OrderType::StopLoss);
    }
}

impl Bot {
    async fn start(market: Market) -> Self {
        let mut bot = Self::without_stop(market).await;
        bot.stop = bot.place_stop(bot.of_entries(1), "90").await;
        bot
    }

    pub(crate) async fn without_stop(market: Market) -> Self {
        let mut harness = match market {
            Market::Spot => Harness::with_slow_heartbeat(json!({}), 5).await,
            Market::Linear => Harness::one_way_futures().await,
        };
        harness.configure(protect).await;

        let (stop, entry) = (OrderId(Serial(0)), harness.place_resting_with(|_| ()).await);
        let mut bot = Self { harness, market, stop, entry };
        bot.fill(bot.entry).await;
        bot.entry = bot.harness.place_resting_with(|_| ()).await;
        bot
    }

    /// Returns what a number of entries leaves. On Spot each pays its fee in the coins.
    pub(crate) fn of_entries(&self, count: usize) -> &'static str {
        let quantities = if self.market == Market::Spot { ["0.999", "1.998"] } else { ["1", "2"] };
        quantities[count - 1]
    }

    async fn place_stop(&mut self, quantity: &str, price: &str) -> OrderId {
        self.harness
            .place_resting_with(|intent| {
                stop_loss(intent);
                (intent.quantity, intent.stop_price) = (parse(quantity), Some(parse(price)));
            })
            .await
    }

    pub(crate) async fn fill(&self, order: OrderId) {
        match self.market {
            Market::Spot => self.harness.end_at_exchange("/fill", SYMBOL, order).await,
            Market::Linear => self.harness.fill_futures(order).await,
        }
        self.harness.until_status(order, &[Status::Filled]).await;
    }

    async fn cancel_stop(&self) {
        self.harness.cancel(self.stop).await;
        self.harness.until_status(self.stop, &[Status::Canceled]).await;
    }

    /// Does what Freqtrade does after a fill under a kill switch: it tries once to cancel its stop.
    async fn add_under_kill_switch(&self) {
        self.set_kill_switch(true).await;
        self.fill(self.entry).await;

        let by =
            Authority::Lease { lease: LeaseName::new("desk").expect("a name"), token: self.harness.token };
        let cancel = Cancel { order: self.stop, sender: Sender::Cluster, by, wall_ms: None };
        let answer = self.harness.propose(Action::Order(Box::new(OrderAction::Cancel(cancel)))).await;
        assert!(matches!(refusal_reasons(&answer)[..], [Reason::Killed(_)]), "{answer:?}");
    }

    async fn set_kill_switch(&self, engaged: bool) {
        let set = TradingAction::SetKillSwitch { subject: Subject::All, engaged, audit: Box::new(audit()) };
        self.harness.propose(Action::Trading(Box::new(set))).await;
    }

    /// Returns the open stops in the exchange's ledger.
    pub(crate) async fn stops(&self) -> Vec<String> {
        let ledger = self.harness.call_simulator("GET", "/ledger", Value::Null).await;
        let (rows, [status, quantity, price]) = match self.market {
            Market::Spot => (&ledger["orders"], ["status", "origQty", "stopPrice"]),
            Market::Linear => (&ledger["futures"]["algo_orders"], ["algoStatus", "quantity", "triggerPrice"]),
        };

        let open = own_rows(rows).into_iter().filter(|row| row[status] == "NEW" && row["type"] != "LIMIT");
        open.map(|stop| format!("{} at {}", total(&stop[quantity]), total(&stop[price]))).collect()
    }

    pub(crate) async fn until_stops(&self, seconds: u64, expected: &[String]) {
        let what = format!("{expected:?} on {:?}", self.market);
        within(seconds, &what, async || self.stops().await == expected).await;
    }

    /// Waits until the bot's first stop has a stand-in of its size beside it.
    async fn until_stand_in(&self, seconds: u64) {
        let stop = format!("{} at 90", self.of_entries(1));
        self.until_stops(seconds, &[stop.clone(), stop]).await;
    }

    pub(crate) async fn has_lost_stop(&self) -> bool {
        let state = self.harness.leading().await.local();
        let problems = status::risk_problems(state.desk(), state.wall_ms().unwrap_or_default());
        problems.iter().any(|problem| matches!(problem, RiskProblem::StopLost { .. }))
    }
}

/// Freqtrade sleeps for 30 s after one refused cancel, so it never asks about its other pairs.
#[tokio::test(start_paused = true)]
async fn fill_alone_brings_a_stand_in() {
    for market in MARKETS {
        let bot = Bot::start(market).await;
        bot.set_kill_switch(true).await;
        bot.fill(bot.entry).await;
        bot.until_stand_in(5).await;
    }
}

/// A lost quorum stops the bot, and the log learns of the fill only after its lease has ended.
#[tokio::test(start_paused = true)]
async fn fill_after_a_failure_brings_a_stand_in() {
    for market in MARKETS {
        for is_failure in [true, false] {
            let bot = Bot::start(market).await;
            let key = LeaseName::new("desk").expect("a name").key();
            bot.harness
                .propose(Action::Release { key, holder: (*b"bot").into(), token: None, is_failure })
                .await;

            bot.fill(bot.entry).await;
            sleep(Duration::from_secs(5)).await;
            assert_eq!(bot.stops().await.len(), if is_failure { 2 } else { 1 }, "{market:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn added_coins_get_a_stand_in() {
    for market in MARKETS {
        let mut bot = Bot::start(market).await;
        bot.add_under_kill_switch().await;
        bot.until_stand_in(5).await;

        // After the release the bot moves its stop, for the whole position.
        bot.set_kill_switch(false).await;
        bot.cancel_stop().await;
        bot.place_stop(bot.of_entries(2), "92").await;
        sleep(Duration::from_secs(10)).await;
        assert_eq!(bot.stops().await, [format!("{} at 92", bot.of_entries(2))]);
        assert!(!bot.has_lost_stop().await);
    }
}

#[tokio::test(start_paused = true)]
async fn lowered_position_gets_a_smaller_stop() {
    let bot = Bot::start(Market::Spot).await;
    let own_coins_only = |desk: &mut Draft| {
        protect(desk);
        desk.accounts[0].limits.long_only = Some(true);
    };
    bot.harness.configure(own_coins_only).await;
    let position = bot.harness.leading().await.local().orders().get(bot.stop).unwrap().position_key();

    for (change, stops) in [("-0.4", vec!["0.599 at 90"]), ("-0.2", vec!["0.399 at 90"]), ("-0.399", vec![])]
    {
        let adjustment = Adjustment {
            account: position.account.clone(),
            symbol: position.symbol.clone(),
            position_side: position.position_side,
            from: None,
            to: position.holder.strategy().cloned(),
            quantity: parse(change),
            price: None,
        };
        let adjust = TradingAction::AdjustPosition { adjustment, key: None, audit: Box::new(audit()) };
        bot.harness.propose(Action::Trading(Box::new(adjust))).await;

        bot.until_stops(5, &Vec::from_iter(stops.into_iter().map(String::from))).await;
        sleep(Duration::from_secs(1)).await;
        assert!(!bot.has_lost_stop().await);

        // Each successor has the id of the bot's own stop.
        let state = bot.harness.leading().await.local();
        for stop in
            state.orders().resting(&position.account, &position.symbol).filter(|order| order.is_stop())
        {
            assert_eq!(stop.former_id(), Some(bot.stop.to_string()));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn next_leader_places_the_stand_in() {
    for market in MARKETS {
        let mut bot = Bot::start(market).await;
        bot.add_under_kill_switch().await;
        bot.harness.fail_over().await;
        bot.until_stand_in(10).await;
    }
}

#[tokio::test(start_paused = true)]
async fn refused_stand_in_is_reported_and_retried() {
    for (market, path) in MARKETS.into_iter().zip(["/api/v3/order", ALGO_ORDER]) {
        let bot = Bot::start(market).await;
        let refusal = json!({"answer": {"status": 400, "code": -2010, "msg": "no", "executed": false}});
        let fault =
            json!({"on": "request", "match": {"method": "POST", "path": path}, "count": null, "do": refusal});
        bot.harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

        bot.add_under_kill_switch().await;
        within(10, "the problem", async || bot.has_lost_stop().await).await;

        bot.harness.call_simulator("DELETE", "/faults", Value::Null).await;
        bot.until_stand_in(15).await;
        within(1, "the end of the problem", async || !bot.has_lost_stop().await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stand_in_leaves_with_its_position() {
    for market in MARKETS {
        let mut bot = Bot::start(market).await;
        bot.add_under_kill_switch().await;
        bot.until_stand_in(5).await;
        bot.set_kill_switch(false).await;

        bot.cancel_stop().await;
        let quantity = parse(bot.of_entries(2));
        let sale = bot
            .harness
            .place_resting_with(|intent| {
                exit(intent);
                intent.quantity = quantity;
            })
            .await;
        bot.fill(sale).await;
        bot.until_stops(2, &[]).await;
    }
}

/// The stand-in can still appear, or can have sold already. The bot's order would then sell the holdings.
#[tokio::test(start_paused = true)]
async fn unknown_stand_in_holds_sales_back() {
    let mut bot = Bot::start(Market::Spot).await;
    let failure = json!({"status": 503, "code": -1000, "msg": "Unknown error.", "executed": false});
    bot.harness.fault_next("POST", &json!({"answer": failure})).await;
    bot.add_under_kill_switch().await;
    within(5, "the unknown stand-in", async || bot.harness.unresolved().await == 1).await;
    bot.set_kill_switch(false).await;
    bot.cancel_stop().await;

    let quantity = parse(bot.of_entries(2));
    for kind in [stop_loss, exit] {
        // The gate would refuse a reducing order by itself.
        let answer = bot
            .harness
            .submit_with(|intent| {
                kind(intent);
                (intent.quantity, intent.reduce_only) = (quantity, false);
            })
            .await;

        let sale = authorized_order(&answer);
        bot.harness.until_status(sale, &[Status::Denied]).await;
        assert_eq!(bot.harness.times_sent(sale).await, 0);
    }
}

/// Sent at once, it would fail, and the next one would have to wait 24 s for its proof.
#[tokio::test(start_paused = true)]
async fn stand_in_waits_for_a_short_pause() {
    let bot = Bot::start(Market::Spot).await;
    let failure = json!({"answer": {"signal": "unavailable", "executed": false}});
    let fault = json!({"on": "request", "match": {"method": "POST"}, "count": null, "do": failure});
    bot.harness.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;

    let turn = BreakerTransition { phase: Phase::Open, pause_ms: 12_000, openings: 1 };
    let (venue, audit) = (parse("sim"), Box::new(audit()));
    let open = TradingAction::TurnBreaker { venue, expected: Serial(0), turn, audit };
    bot.harness.propose(Action::Trading(Box::new(open))).await;

    bot.fill(bot.entry).await;
    within(10, "the problem", async || bot.has_lost_stop().await).await;
    bot.harness.call_simulator("DELETE", "/faults", Value::Null).await;
    bot.until_stand_in(10).await;
}

/// Three round trips leave 0.000491 each, which would make the sale of the flatten 0.001 too large.
#[tokio::test(start_paused = true)]
async fn flatten_sells_the_open_trade_alone() {
    let mut harness = Harness::with_slow_heartbeat(json!({}), 5).await;
    let as_at_exchange = |desk: &mut Draft| {
        desk.venues[0].symbols.values_mut().for_each(|instrument| instrument.quantity_min = parse("0.001"));
    };
    harness.configure(as_at_exchange).await;

    for _ in 0..3 {
        harness.buy_spot(SYMBOL, "0.509").await;
        let sale = authorized_order(&harness.submit(SYMBOL, Side::Sell, "0.508").await);
        harness.until_status(sale, &[Status::Open]).await;
        harness.end_at_exchange("/fill", SYMBOL, sale).await;
        harness.until_status(sale, &[Status::Filled]).await;
    }
    harness.buy_spot(SYMBOL, "1").await;

    harness.quote("spot", SYMBOL, "BUY", "20", "98").await;
    harness.flatten(Subject::All).await;
    harness.until_flattened().await;

    let orders = own_rows(&harness.call_simulator("GET", "/ledger", Value::Null).await["orders"]);
    let sales = orders.iter().filter(|order| order["type"] == "MARKET");
    assert_eq!(Vec::from_iter(sales.map(|sale| total(&sale["executedQty"]))), [parse("0.999")]);
}
