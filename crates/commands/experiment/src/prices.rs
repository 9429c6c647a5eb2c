//! The prices of a run with a twin or a `market` fault.
//!
//! Two exchanges with one seed would drift apart, because their random walks do not begin in the same second.
//! So the runner makes the walk itself, and posts each price to both.

use std::time::Duration;

use domain::Decimal;
use futures_util::future::join_all;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use venue_sim::engine::Symbol;

use crate::desk::Desk;
use crate::exchange::Exchange;

/// Pause between two steps of a move.
const STEP_PAUSE: Duration = Duration::from_millis(250);

/// The random walk has the pace of the exchange's own: at most two basis points a second.
const WALK_PAUSE: Duration = Duration::from_secs(1);
const WALK_STEP_MAX: f64 = 0.0002;

/// The exchange accepts prices from half to twice the opening price.
const RANGE: f64 = 2.0;

/// Every run has the same walk, so that two runs of one file can be compared.
const SEED: u64 = 0;

pub(crate) struct Prices {
    state: watch::Sender<State>,
    exchanges: Vec<Exchange>,
}

struct State {
    quotes: Vec<Quote>,
    moves: Vec<Move>,
}

/// One symbol on one market.
struct Quote {
    product: &'static str,
    symbol: String,
    tick: Decimal,
    opening: f64,
    price: f64,
}

/// A change of all prices by `factor`, at an even pace.
struct Move {
    factor: f64,
    began: Instant,
    lasts: Duration,
    /// The share of it that the prices have, from 0 to 1.
    done: f64,
}

impl Prices {
    pub(crate) fn new(desk: &Desk, exchanges: Vec<Exchange>) -> Self {
        let spot = Symbol::many(desk.symbol_count()).into_iter().map(|symbol| Quote::of("spot", &symbol));
        let contracts =
            if desk.has_futures() { Symbol::many_futures(desk.symbol_count()) } else { Vec::new() };
        let quotes = spot.chain(contracts.iter().map(|symbol| Quote::of("futures", symbol))).collect();
        Self { state: watch::Sender::new(State { quotes, moves: Vec::new() }), exchanges }
    }

    pub(crate) fn begin_move(&self, factor: f64, lasts: Duration) {
        self.state
            .send_modify(|state| state.moves.push(Move { factor, began: Instant::now(), lasts, done: 0.0 }));
    }

    /// Continues from the price that a fault has posted to `/price`.
    pub(crate) fn follow(&self, body: &Value) {
        let product = body["product"].as_str().unwrap_or("spot");
        let Some(price) = body["price"].as_str().and_then(|price| price.parse().ok()) else { return };

        self.state.send_modify(|state| {
            let is_named = |quote: &&mut Quote| quote.product == product && body["symbol"] == quote.symbol;
            state.quotes.iter_mut().filter(is_named).for_each(|quote| quote.price = price);
        });
    }

    /// Returns the present price of a symbol on `spot` or `futures`.
    pub(crate) fn of(&self, product: &str, symbol: &str) -> Option<f64> {
        let state = self.state.borrow();
        state
            .quotes
            .iter()
            .find(|quote| quote.product == product && quote.symbol == symbol)
            .map(|it| it.price)
    }

    /// Moves the prices. Never returns.
    pub(crate) async fn drive(&self) -> ! {
        let mut random = StdRng::seed_from_u64(SEED);
        let mut next_walk = Instant::now();
        loop {
            let now = Instant::now();
            let walks = now >= next_walk;
            if walks {
                next_walk = now + WALK_PAUSE;
            }

            let mut bodies = Vec::new();
            if walks || !self.state.borrow().moves.is_empty() {
                let mut walk =
                    || if walks { random.random_range(-WALK_STEP_MAX..=WALK_STEP_MAX) } else { 0.0 };
                self.state.send_modify(|state| bodies = state.step(now, &mut walk));
            }

            // A halted symbol refuses its price. The observer notices an exchange that has ended.
            for body in &bodies {
                join_all(self.exchanges.iter().map(|exchange| exchange.post("/price", body.clone()))).await;
            }
            sleep(STEP_PAUSE).await;
        }
    }
}

impl State {
    /// Applies the due part of each move and a step of the walk. Returns the bodies for `/price`.
    fn step(&mut self, now: Instant, mut walk: impl FnMut() -> f64) -> Vec<Value> {
        let factor: f64 = self.moves.iter_mut().map(|it| it.advance(now)).product();
        self.moves.retain(|it| it.done < 1.0);

        for quote in &mut self.quotes {
            let moved = quote.price * factor * (1.0 + walk());
            quote.price = moved.clamp(quote.opening / RANGE, quote.opening * RANGE);
        }
        self.quotes.iter().map(Quote::body).collect()
    }
}

impl Move {
    /// Returns the factor for the time since the last call.
    fn advance(&mut self, now: Instant) -> f64 {
        let elapsed = now.saturating_duration_since(self.began);
        let due = if elapsed >= self.lasts { 1.0 } else { elapsed.div_duration_f64(self.lasts) };
        self.factor.powf(due - std::mem::replace(&mut self.done, due))
    }
}

impl Quote {
    fn of(product: &'static str, symbol: &Symbol) -> Self {
        let opening = symbol.opening_price.to_string().parse().unwrap_or_default();
        let tick = symbol.price.step.to_string().parse().unwrap_or_default();
        Self { product, symbol: symbol.name.clone(), tick, opening, price: opening }
    }

    fn body(&self) -> Value {
        let price: Decimal = format!("{:.8}", self.price).parse().unwrap_or_default();
        let price = price.rounded_down_to(self.tick).to_string();
        json!({"product": self.product, "symbol": self.symbol, "price": price})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moves_multiply_within_range() {
        let prices = Prices::new(&Desk::default(), Vec::new());
        let price_after = |seconds| {
            let now = Instant::now() + Duration::from_secs(seconds);
            prices.state.send_modify(|state| drop(state.step(now, || 0.0)));
            prices.of("spot", "ETHUSDT").unwrap().round()
        };

        prices.begin_move(0.64, Duration::from_secs(2_000));
        assert_eq!([price_after(1_000), price_after(2_000), price_after(3_000)], [2_400.0, 1_920.0, 1_920.0]);

        prices.follow(&json!({"symbol": "ETHUSDT", "price": "2000"}));
        prices.begin_move(0.5, Duration::ZERO);
        assert_eq!(price_after(0), 1_500.0);
    }
}
