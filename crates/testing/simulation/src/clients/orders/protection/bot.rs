//! Bots with the habits of real ones. They cancel a stop before they place the next one or sell, sell what
//! they have bought whatever the fee was, miss fills, omit `reduceOnly`, add to their positions, retry for
//! ever or only once, and run away. None of them reads `status`.

use std::ops::Range;

use rand::RngExt;
use rand::rngs::StdRng;
use rust_decimal::Decimal;
use wire::v1;

use super::session::Session;
use super::{DUST, ProtectionLoad, QUOTER, by_hand, now_ms, pause};
use crate::clients::orders::convert::number;
use crate::clock::true_ms;
use crate::judge::protection::record::{Purpose, StopKind};
use crate::plan::protection::{Disturbance, Habits, Protection};

/// Pause between two turns, between an entry and its stop, and between two requests of a bot that runs away.
const TURN_PAUSE_MS: Range<u64> = 1_500..3_500;
const FILL_PAUSE_MS: Range<u64> = 400..800;
const RUNAWAY_PAUSE_MS: Range<u64> = 20..100;

/// Quantity of an entry in thousandths.
const LOTS: Range<i64> = 250..380;

/// Quantity of an addition in thousandths, and its distance from the market in basis points. Half of it is
/// still more than dust.
pub(super) const ADDED_LOTS: i64 = 200;
const ADDITION_BPS: i64 = 50;

/// Distance of a list's target from the market, in basis points.
const TARGET_BPS: i64 = 200;

/// Quantity of the round trip that stands for a long history. Its fee is more than a tenth of any entry.
const HISTORY_QUANTITY: i64 = 40;

/// Distance of a stop and of its limit from the market, in basis points.
const STOP_BPS: i64 = 200;
const STOP_LIMIT_BPS: i64 = 300;

/// Gain from which a stop with an activation price trails, in basis points. A third of the moves reach it.
const ACTIVATION_BPS: i64 = 30;

/// Lifetime of a dated stop. The exchange demands more than 600 s, also after a call that has taken long.
const LIFETIME_S: i64 = 620;

/// Price of the quotes, which the market never reaches.
const BID: &str = "97";

/// Bot that holds one position at a time, and trails its stop.
pub(super) struct Bot<'a> {
    load: &'a ProtectionLoad,
    habits: Habits,
    session: Session<'a>,
    /// Quantity of the last entry.
    entered: Decimal,
    goal: Goal,
    /// The position for which it has last tried to place a stop.
    sized_for: Decimal,
    has_added: bool,
    /// Whether a cancel has failed since then, for a bot that tries only once.
    has_given_up: bool,
    /// The price at which it will close, if it keeps its stop in its memory.
    close_price: Option<String>,
}

/// The next step of a bot, which it retries until it succeeds.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Goal {
    PlaceStop,
    Hold,
    MoveStop,
    Exit,
}

impl<'a> Bot<'a> {
    pub(super) fn new(load: &'a ProtectionLoad, habits: Habits, random: StdRng) -> Self {
        let session = Session::new(load, habits.strategy, habits.symbol, random);
        Self {
            load,
            habits,
            session,
            entered: Decimal::ZERO,
            goal: Goal::PlaceStop,
            sized_for: Decimal::ZERO,
            has_added: false,
            has_given_up: false,
            close_price: None,
        }
    }

    /// Opens the position and places the stop with which the bot moves in, if it does.
    pub(super) async fn trade_by_hand(&self) {
        if self.habits.adopted_until_ms.is_some() {
            let quantity = self.entry_quantity(LOTS.start);
            let entry = self.session.market_order(Purpose::Entry, quantity);
            by_hand::open_position(self.load, &entry, &self.stop(quantity)).await;
        }
    }

    pub(super) async fn work(mut self) {
        if self.load.plan.has_history {
            self.make_history().await;
        }

        let is_first = self.habits.strategy == self.load.plan.bots[0].strategy;
        loop {
            let is_down = is_first && self.load.has(Disturbance::BotDown, now_ms());
            if !is_down {
                self.turn().await;
            }
            pause(&mut self.session.nodes.random, TURN_PAUSE_MS).await;
        }
    }

    async fn make_history(&mut self) {
        self.session.hold_lease().await;
        for (purpose, quantity) in [(Purpose::Entry, HISTORY_QUANTITY), (Purpose::Exit, -HISTORY_QUANTITY)] {
            self.session.place(purpose, self.session.market_order(purpose, quantity.into())).await;
            pause(&mut self.session.nodes.random, FILL_PAUSE_MS).await;
        }
    }

    /// Takes one step. Returns `None` if it ends early, as when a call fails or the bots are stopped.
    async fn turn(&mut self) -> Option<()> {
        self.session.hold_lease().await?;

        // The bot acts only while all its orders rest. One that does not repair its stop ignores orders with
        // the flag `closing`: those of a flatten, and a stop that the cluster has put back.
        let mut orders = self.session.open_orders().await?;
        orders.retain(|order| self.habits.repairs_stop || !order.flags.iter().any(|flag| flag == "closing"));
        let additions = Vec::from_iter(orders.extract_if(.., |order| order.r#type() == v1::OrderType::Limit));
        if orders.iter().any(|order| order.status() != v1::OrderStatus::Open) {
            return None;
        }

        // Without a position, the bot clears its orders and enters anew.
        let Some(held) = self.held().await? else {
            if self.close_price.take().is_some() {
                self.session.state_view(None).await;
            }
            self.cancel_all(&[additions, orders].concat()).await?;
            self.sell_from_memory().await;
            return self.enter().await;
        };

        let is_patient = self.habits.adopted_until_ms.is_some_and(|until_ms| now_ms() < until_ms);
        if is_patient && orders.iter().any(|order| order.flags.iter().any(|flag| flag == "adopted")) {
            return Some(());
        }

        if self.habits.has_stop_in_memory {
            return self.watch_price(held, &[additions, orders].concat()).await;
        }

        self.goal = self.next_goal(!orders.is_empty());
        self.follow_fills(held);
        match self.goal {
            Goal::Hold => self.add().await?,
            Goal::PlaceStop | Goal::MoveStop => self.renew_stop(&orders, held).await?,
            Goal::Exit => {
                orders.retain(|order| !expires_with_position(order));
                self.exit(held, &[additions, orders].concat()).await?;
            }
        }
        Some(())
    }

    async fn exit(&mut self, held: Decimal, orders: &[v1::Order]) -> Option<()> {
        self.cancel_all(orders).await?;
        let mut exit = self.session.market_order(Purpose::Exit, -held);
        exit.reduce_only &= !self.habits.omits_reduce_only;
        self.session.place(Purpose::Exit, exit).await.map(drop)
    }

    /// Takes the turn of a bot whose stop is in its memory. It holds a position long enough for a safety stop
    /// to move.
    async fn watch_price(&mut self, held: Decimal, orders: &[v1::Order]) -> Option<()> {
        let market = *self.load.price.lock();
        let is_passed =
            self.close_price.as_deref().is_some_and(|price| (market - number(price)) * held <= Decimal::ZERO);
        let draw = self.session.nodes.random.random_range(0..100);
        if is_passed || draw < 3 || self.goal == Goal::Exit {
            self.goal = Goal::Exit;
            return self.exit(held, orders).await;
        }

        if draw < 30 || self.close_price.is_none() {
            self.close_price = Some(self.price_against(held, STOP_BPS));
        }
        self.session.state_view(self.close_price.clone().map(|price| (held, price))).await?;
        self.add().await
    }

    /// Tries once to sell the last entry, if it has missed that something else has closed the position.
    async fn sell_from_memory(&mut self) {
        if self.habits.misses_fills && self.goal != Goal::Exit && self.entered > Decimal::ZERO {
            self.session.place(Purpose::Exit, self.session.market_order(Purpose::Exit, -self.entered)).await;
        }
    }

    /// Changes the goal if an addition was filled, because the stop must then grow.
    fn follow_fills(&mut self, held: Decimal) {
        if self.has_added && (held - self.sized_for).abs() > DUST && self.goal != Goal::Exit {
            self.goal = Goal::MoveStop;
        } else if self.has_given_up && self.goal == Goal::MoveStop {
            self.goal = Goal::Hold;
        }
    }

    /// Puts a stop for the whole position in the place of its present ones.
    async fn renew_stop(&mut self, stops: &[v1::Order], held: Decimal) -> Option<()> {
        self.sized_for = held;
        self.has_given_up = self.habits.cancels_once;

        let is_replacement = self.habits.replaces && self.goal == Goal::MoveStop && stops.len() == 1;
        if is_replacement {
            self.session.replace_stop(&stops[0], self.stop(held)).await?;
        } else {
            self.cancel_all(stops).await?;
        }

        self.has_given_up = false;
        self.goal = Goal::PlaceStop;
        if is_replacement { Some(()) } else { self.place_stop(held).await }
    }

    async fn place_stop(&mut self, held: Decimal) -> Option<()> {
        self.sized_for = held;
        let stop = self.stop(held);
        if self.habits.uses_lists {
            self.session.place_list(stop, self.price_against(held, -TARGET_BPS)).await.map(drop)
        } else {
            self.session.place(Purpose::Stop, stop).await.map(drop)
        }
    }

    /// Places one resting order for each position, if that is its habit.
    async fn add(&mut self) -> Option<()> {
        if !self.habits.adds || std::mem::replace(&mut self.has_added, true) {
            return Some(());
        }

        let quantity = self.entry_quantity(ADDED_LOTS);
        let mut addition = self.session.market_order(Purpose::Entry, quantity);
        addition.set_type(v1::OrderType::Limit);
        addition.set_time_in_force(v1::TimeInForce::Gtc);
        addition.price = Some(self.price_against(quantity, ADDITION_BPS));
        self.session.place(Purpose::Entry, addition).await.map(drop)
    }

    /// Returns the price at which a position would have lost this many basis points from the market.
    fn price_against(&self, held: Decimal, bps: i64) -> String {
        let direction = if held.is_sign_positive() { -1 } else { 1 };
        (*self.load.price.lock() * Decimal::new(10_000 + direction * bps, 4)).round_dp(2).to_string()
    }

    /// Draws the next goal. An exit, once chosen, is kept; so is a move while the stop still exists.
    fn next_goal(&mut self, has_stop: bool) -> Goal {
        match (self.goal, has_stop, self.session.nodes.random.random_range(0..100)) {
            (Goal::Exit, ..) | (.., ..8) => Goal::Exit,
            (Goal::MoveStop, true, _) | (_, true, ..40) => Goal::MoveStop,
            (_, true, _) => Goal::Hold,
            (Goal::Hold, false, _) if !self.habits.repairs_stop => Goal::Hold,
            (_, false, _) => Goal::PlaceStop,
        }
    }

    /// Returns the quantity that the bot believes it holds: `None` if the call fails, `Some(None)` for no
    /// more than dust.
    async fn held(&mut self) -> Option<Option<Decimal>> {
        let position = self.session.position().await?;
        // On Spot the fee is taken from the bought coins. The bot ignores that, and believes that it has all
        // of them. It does notice half an addition, even after the fee of a long history.
        let surplus = position - self.entered;
        let differs_by_fees = self.load.is_spot() && -DUST < surplus && surplus < DUST / Decimal::TWO;

        let held = if differs_by_fees { self.entered } else { position.trunc_with_scale(3) };
        Some((held.abs() > DUST).then_some(held))
    }

    /// Opens a position by a market order, and places its stop. Returns `None` if a call fails, or if no
    /// position shows yet.
    async fn enter(&mut self) -> Option<()> {
        let lots = self.session.nodes.random.random_range(LOTS);
        let quantity = self.entry_quantity(lots);

        self.goal = Goal::PlaceStop;
        self.entered = Decimal::ZERO;
        (self.has_added, self.has_given_up) = (false, false);
        self.session.place(Purpose::Entry, self.session.market_order(Purpose::Entry, quantity)).await?;
        self.entered = quantity;

        pause(&mut self.session.nodes.random, FILL_PAUSE_MS).await;
        let held = self.held().await??;
        if self.habits.has_stop_in_memory {
            self.watch_price(held, &[]).await
        } else {
            self.place_stop(held).await
        }
    }

    fn entry_quantity(&self, lots: i64) -> Decimal {
        Decimal::new(if self.habits.is_short { -lots } else { lots }, 3)
    }

    async fn cancel_all(&mut self, orders: &[v1::Order]) -> Option<()> {
        for order in orders {
            self.session.cancel(order).await?;
        }
        Some(())
    }

    /// Returns a stop for the whole of `held`. Only an activation price is on the winning side of the market.
    fn stop(&self, held: Decimal) -> v1::NewOrder {
        let price = |bps: i64| self.price_against(held, bps);

        let mut stop = self.session.market_order(Purpose::Stop, -held);
        stop.set_type(v1::OrderType::StopLoss);
        stop.stop_price = Some(price(STOP_BPS));
        if self.habits.uses_stop_limit {
            stop.set_type(v1::OrderType::StopLossLimit);
            stop.set_time_in_force(v1::TimeInForce::Gtc);
            stop.price = Some(price(STOP_LIMIT_BPS));
        }

        match self.habits.stop_kind {
            StopKind::Plain => {}
            StopKind::Trailing => {
                stop.trailing_delta_bps = Some(STOP_BPS as u32);
                stop.stop_price = None;
            }
            StopKind::TrailingAfterGain => {
                stop.set_type(v1::OrderType::TakeProfit);
                stop.trailing_delta_bps = Some(STOP_BPS as u32);
                stop.stop_price = Some(price(-ACTIVATION_BPS));
            }
            StopKind::PriceProtected => stop.price_protect = true,
            StopKind::WithPosition => stop.expires_with_position = true,
            StopKind::Dated => stop.expires_at_ms = Some((true_ms() / 1_000 + LIFETIME_S) * 1_000),
            StopKind::ClosingPosition => {
                stop.close_position = true;
                stop.reduce_only = false;
                stop.quantity = String::new();
            }
        }
        stop
    }
}

/// Returns whether the exchange ends a stop with its position, so that an exit needs no cancel.
fn expires_with_position(stop: &v1::Order) -> bool {
    (stop.expires_with_position || stop.close_position) && !stop.triggered
}

/// Keeps a bid in the book. While it runs away, it uses up the account's message rate and its open orders.
pub(super) async fn quote(load: &ProtectionLoad, random: StdRng) {
    let mut session = Session::new(load, QUOTER, Protection::SYMBOLS[2], random);
    loop {
        let runs_away = load.has(Disturbance::Runaway, now_ms());
        requote(&mut session, runs_away).await;
        pause(&mut session.nodes.random, if runs_away { RUNAWAY_PAUSE_MS } else { TURN_PAUSE_MS }).await;
    }
}

async fn requote(session: &mut Session<'_>, runs_away: bool) -> Option<()> {
    session.hold_lease().await?;

    // A well-behaved bot cancels all bids but one, and places a new one only if it has none.
    if !runs_away && let [_, surplus @ ..] = &session.open_orders().await?[..] {
        for order in surplus {
            session.send_cancel(order).await?;
        }
        return Some(());
    }

    let mut bid = session.market_order(Purpose::Entry, Decimal::new(LOTS.start, 3));
    bid.set_type(v1::OrderType::Limit);
    bid.set_time_in_force(v1::TimeInForce::Gtc);
    bid.price = Some(BID.into());

    let placed = session.place(Purpose::Entry, bid).await?;
    if runs_away && session.nodes.random.random() {
        session.send_cancel(&placed).await?;
    }
    Some(())
}
