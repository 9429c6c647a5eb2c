//! A bot that keeps its stop in its memory gets a safety stop. The market is at about 100, and stops are
//! written as in `stand_ins`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use controller::NoteKind;
use domain::desk::bots::{Belief, BotView};
use domain::orders::command::{Authority, Cancel, OrderAction};
use domain::orders::order::Sender;
use domain::orders::reason::{Field, Reason};
use domain::orders::{Intent, PositionSide, Side};
use domain::trading::{Draft, Market, Total};
use domain::{Action, BotAction, LeaseName, StateChange, StateWrite};
use tokio::time::sleep;

use crate::futures::harness::{SYMBOL, exit};
use crate::harness::{parse, refusal_reasons};
use crate::stand_ins::{Bot, MARKETS, protect};
use crate::symbols::within;

impl Bot {
    /// Returns a bot that holds 1, will close at 90, and has its safety stop.
    async fn with_safety_stop(market: Market) -> Self {
        let bot = Self::without_stop(market).await;
        bot.state_position(1, Some("90")).await;
        bot.until_safety_stop(17, 1, 90).await;
        bot
    }

    async fn state_position(&self, entries: usize, price: Option<&str>) {
        let close = price.map(|price| (Side::Sell, parse(price)));
        let belief = Belief { quantity: parse(self.of_entries(entries)), close, ..Belief::default() };
        self.state_view(BotView {
            beliefs: [((parse(SYMBOL), PositionSide::Both), belief)].into(),
            ..BotView::default()
        })
        .await;
    }

    async fn state_view(&self, view: BotView) {
        let token = self.harness.token;
        let mut view = BotView { token: token.as_u64(), ..view };
        let (strategy, account) = (parse("maker"), parse("main"));
        {
            let state = self.harness.leading().await.local();
            view.keep_dropped_prices(
                state.desk(),
                state.trading().configuration.strategy(&strategy).expect("it is in the desk"),
                &account,
            );
        }

        let value = Some(Arc::from(view.to_string().as_bytes()));
        let change = StateChange(BTreeMap::from([(BotView::key(&strategy, &account).into(), value)]));
        let lease = LeaseName::new("desk").expect("a name");
        let write = StateWrite { lease, token, guard: None, clear: None, change, claimed: Vec::new() };
        self.harness.propose(Action::Bot(Box::new(BotAction::WriteState(write)))).await;
    }

    /// Returns the stop for a number of entries, if the bot will close at 90, 95 or 80. It lies 2 % beyond
    /// that, and on futures, with their leverage, 0.5 %.
    fn safety_stop(&self, entries: usize, price: u32) -> String {
        let [on_spot, on_futures] = match price {
            90 => ["88.2", "89.55"],
            95 => ["93.1", "94.52"],
            _ => ["78.4", "79.6"],
        };
        format!(
            "{} at {}",
            self.of_entries(entries),
            if self.market == Market::Spot { on_spot } else { on_futures }
        )
    }

    async fn until_safety_stop(&self, seconds: u64, entries: usize, price: u32) {
        self.until_stops(seconds, &[self.safety_stop(entries, price)]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn bot_gets_its_turn_first() {
    for market in MARKETS {
        let bot = Bot::without_stop(market).await;
        bot.state_position(1, Some("90")).await;
        sleep(Duration::from_secs(14)).await;
        assert_eq!(bot.stops().await, [""; 0]);
        bot.until_safety_stop(3, 1, 90).await;
    }
}

/// The entry can have been filled during a lost quorum, long ago.
#[tokio::test(start_paused = true)]
async fn absent_bot_gets_no_turn() {
    let bot = Bot::without_stop(Market::Spot).await;
    bot.state_position(1, Some("90")).await;
    bot.harness.release_lease().await;
    bot.until_safety_stop(4, 1, 90).await;
}

#[tokio::test(start_paused = true)]
async fn stop_follows_slowly_and_yields_at_once() {
    for market in MARKETS {
        let bot = Bot::with_safety_stop(market).await;
        bot.state_position(1, Some("95")).await;
        sleep(Duration::from_secs(55)).await;
        assert_eq!(bot.stops().await, [bot.safety_stop(1, 90)]);
        bot.until_safety_stop(8, 1, 95).await;

        bot.state_position(1, Some("80")).await;
        bot.until_safety_stop(2, 1, 80).await;
        assert!(!bot.has_lost_stop().await);
    }
}

#[tokio::test(start_paused = true)]
async fn growing_position_keeps_one_stop() {
    for market in MARKETS {
        let bot = Bot::with_safety_stop(market).await;
        bot.fill(bot.entry).await;
        bot.until_safety_stop(18, 2, 90).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stop_goes_when_it_is_declined() {
    let without = |desk: &mut Draft| {
        protect(desk);
        desk.strategies[0].safety_stop_bps = Some(0);
    };
    for market in MARKETS {
        for price in [None, Some("1"), Some("90")] {
            let bot = Bot::with_safety_stop(market).await;
            bot.state_position(1, price).await;
            if price == Some("90") {
                bot.harness.configure(without).await;
            }

            bot.until_stops(20, &[]).await;
            sleep(Duration::from_secs(40)).await;
            assert_eq!((bot.stops().await.len(), bot.has_lost_stop().await), (0, false));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn setting_needs_no_view() {
    for market in MARKETS {
        let bot = Bot::without_stop(market).await;
        let with_setting = |desk: &mut Draft| {
            protect(desk);
            desk.strategies[0].safety_stop_bps = Some(1_000);
        };
        bot.harness.configure(with_setting).await;

        let entry = {
            let state = bot.harness.leading().await.local();
            state.trading().average_price(&state.orders().get(bot.entry).unwrap().position_key()).unwrap()
        };
        let price = entry.times(parse("0.9")).unwrap().rounded_down_to(parse("0.01"));
        bot.until_stops(20, &[format!("{} at {}", bot.of_entries(1), Total::from(price))]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stop_gives_way_but_is_not_canceled() {
    for market in MARKETS {
        let mut bot = Bot::with_safety_stop(market).await;
        let stop =
            *bot.harness.leading().await.local().trading().controls().lifted_stops().keys().next().unwrap();
        let by =
            Authority::Lease { lease: LeaseName::new("desk").expect("a name"), token: bot.harness.token };
        let cancel = Cancel { order: stop, sender: Sender::Cluster, by, wall_ms: None };
        let answer = bot.harness.propose(Action::Order(Box::new(OrderAction::Cancel(cancel)))).await;
        assert_eq!(refusal_reasons(&answer), [Reason::NotPermitted(Field::Order)]);

        let quantity = parse(bot.of_entries(1));
        let sell = |intent: &mut Intent| {
            exit(intent);
            intent.quantity = quantity;
        };
        let sale = bot.harness.place_resting_with(sell).await;
        bot.fill(sale).await;
        bot.until_stops(2, &[]).await;
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_trade_is_reported_and_keeps_its_stop() {
    for market in MARKETS {
        let bot = Bot::with_safety_stop(market).await;
        sleep(Duration::from_secs(20)).await;
        assert_eq!(bot.harness.note_text(NoteKind::ViewDiffers).await, None);

        bot.state_view(BotView::default()).await;
        within(32, "the problem", async || bot.harness.note_text(NoteKind::ViewDiffers).await.is_some())
            .await;
        let text = bot.harness.note_text(NoteKind::ViewDiffers).await.unwrap();
        assert!(text.ends_with(&format!("it has 0, but the position is {}", bot.of_entries(1))), "{text}");
        assert_eq!(bot.stops().await, [bot.safety_stop(1, 90)]);
    }
}

#[tokio::test(start_paused = true)]
async fn unreadable_view_is_reported() {
    let bot = Bot::without_stop(Market::Spot).await;
    bot.state_view(BotView { fault: Some("no database".into()), ..BotView::default() }).await;

    let is_named = async || {
        bot.harness.note_text(NoteKind::StopMissing).await.is_some_and(|it| it.ends_with("no database"))
    };
    within(32, "the problem", is_named).await;
    assert_eq!(bot.harness.note_text(NoteKind::ViewDiffers).await, None);
}
