//! Trader: takes the lease of its strategy and makes one request after another under it, sometimes under a
//! lease that it has lost.

mod exits;
mod gateway;
mod oco;
mod requests;
mod sending;
mod state;

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rust_decimal::Decimal;
use tokio::sync::watch;
use tokio::time::sleep;

use super::caller::Caller;
use super::configuration::GUARDED_STRATEGY;
use super::convert::ACCOUNT;
use super::{SpotLoad, is_on};
use crate::clients::lease::Leases;
use crate::clients::redis::Redis;
use crate::clients::{Client, Phase};
use crate::clock::{now_ns, true_ms};
use crate::exchange::ROUNDED_SYMBOL;
use crate::judge::Call;
use crate::judge::orders::record::OrderTerms;

/// TTL of the lease in milliseconds: short enough that others get it between two actions.
const TTL_MS: std::ops::Range<u64> = 500..4000;

/// Length of a stall in milliseconds, during which others can take over.
const STALL_MS: std::ops::Range<u64> = 500..3500;

/// Period in which all traders of a strategy with `cancel_after_lease_loss_ms` are down once, and the end of
/// it in which they are: longer than most leases and the delay together.
const OUTAGE_PERIOD_MS: u64 = 20_000;
const OUTAGE_MS: u64 = 4_500;

/// Age of the timestamp in a new key. No step of a wall clock makes it a time in the future, and a day later
/// it is still valid.
const KEY_AGE_MS: i64 = 12 * 60 * 60 * 1000;

/// Maximum number of keys remembered for a repeated request.
const KEYS_REMEMBERED: usize = 30;

/// Traded symbol. Its prices and quantities count in the units of their last decimal places.
#[derive(Clone, Copy)]
struct Market {
    symbol: &'static str,
    opening_price: i64,
    price_places: u32,
    quantities: (i64, i64),
    quantity_places: u32,
}

/// Traders send the orders of the first two themselves. Incidents concern the next two.
const MARKETS: [Market; 5] = [
    Market {
        symbol: "BTCUSDT",
        opening_price: 60_000,
        price_places: 0,
        quantities: (2, 20),
        quantity_places: 3,
    },
    Market {
        symbol: "ETHUSDT",
        opening_price: 3_000,
        price_places: 0,
        quantities: (2, 20),
        quantity_places: 3,
    },
    Market {
        symbol: "A0003USDT",
        opening_price: 100,
        price_places: 0,
        quantities: (2, 20),
        quantity_places: 1,
    },
    Market {
        symbol: "A0004USDT",
        opening_price: 100,
        price_places: 0,
        quantities: (2, 20),
        quantity_places: 1,
    },
    Market {
        symbol: ROUNDED_SYMBOL,
        opening_price: 5_000,
        price_places: 5,
        quantities: (23, 199),
        quantity_places: 4,
    },
];

pub(super) struct Trader {
    load: Arc<SpotLoad>,
    name: String,
    strategy: String,
    lease: String,
    caller: Caller,
    client: Client,
    grpc: Leases,
    redis: Redis,
    /// Whether it takes the lease over Redis.
    by_redis: bool,
    random: StdRng,
    held: Option<Held>,
    /// Earlier token of this trader.
    old: Option<u64>,
    /// Number of the last key.
    number: u64,
    /// The latest new orders, whose keys can be repeated.
    wanted: Vec<OrderTerms>,
    /// Requests that may have been authorised, and whose orders were certainly never sent.
    doubtful: Vec<OrderTerms>,
}

#[derive(Clone, Copy)]
struct Held {
    token: u64,
    until_ns: u64,
}

impl Trader {
    /// Returns a trader; `id` is its client id, and `at` counts traders from 0.
    pub(super) fn new(load: Arc<SpotLoad>, id: u32, at: u32, mut random: StdRng) -> Self {
        // There is one strategy fewer than traders, so two traders compete for the first lease.
        let strategies = load.plan.traders - 1;
        let strategy = at % strategies + 1;
        let caller = load.caller(StdRng::seed_from_u64(random.random()));
        let client = Client::new(load.shared.clone(), id, StdRng::seed_from_u64(random.random()));
        Self {
            name: format!("trader{}", at + 1),
            strategy: format!("s{strategy}"),
            lease: format!("desk-{strategy}"),
            caller,
            client,
            grpc: Leases::default(),
            redis: Redis::new(Arc::default()),
            by_redis: at == 1,
            random,
            held: None,
            old: None,
            number: 0,
            wanted: Vec::new(),
            doubtful: Vec::new(),
            load,
        }
    }

    pub(super) async fn work(mut self, mut phases: watch::Receiver<Phase>) {
        let mut configured = self.load.configured.subscribe();
        let _ = configured.wait_for(|configured| *configured).await;
        while is_on(&mut phases).await {
            self.turn().await;
            let mean_pause_us = self.load.plan.pause.as_micros() as u64;
            sleep(Duration::from_micros(self.random.random_range(0..=2 * mean_pause_us))).await;
        }
    }

    /// Performs one random action. Without the lease, the action is to acquire it.
    async fn turn(&mut self) {
        if self.is_down() {
            return;
        }
        if self.random.random_ratio(1, 3) {
            // Sends some of the reports that any trader has left in the outbox.
            self.tell_some().await;
        }

        let Some(held) = self.held() else { return self.acquire().await };
        if self.load.plan.has_gateway && self.random.random() {
            return self.use_gateway(held.token).await;
        }

        match self.random.random_range(0..100) {
            0..=41 => self.trade(held.token).await,
            42..=49 => self.ask_again(held.token).await,
            50..=53 => self.ask_for_another(held.token).await,
            54..=65 => self.cancel(held.token).await,
            66..=72 => self.replace(held.token).await,
            73..=76 => self.batch(held.token).await,
            77..=79 => self.ask_wrongly(held.token).await,
            80..=86 => self.look().await,
            87..=90 => self.write_state(held.token).await,
            91..=93 => self.release(held.token).await,
            94..=97 => self.renew(held.token).await,
            _ => sleep(Duration::from_millis(self.random.random_range(STALL_MS))).await,
        }
    }

    /// Whether the guarded strategy is in its periodic outage, which makes the cluster cancel its orders.
    fn is_down(&self) -> bool {
        let is_guarded = self.load.plan.cancels_after_lease_loss && self.strategy == GUARDED_STRATEGY;
        if !is_guarded {
            return false;
        }
        let into_period_ms = now_ns() / 1_000_000 % OUTAGE_PERIOD_MS;
        into_period_ms >= OUTAGE_PERIOD_MS - OUTAGE_MS
    }

    /// Returns the lease if it is still valid by the trader's clock, which it sometimes ignores.
    fn held(&mut self) -> Option<Held> {
        let is_careless = self.random.random_ratio(1, 6);
        self.held.filter(|held| is_careless || now_ns() < held.until_ns)
    }

    async fn acquire(&mut self) {
        let lease = self.lease.clone();
        let invoked_ns = now_ns();
        let ttl_ms = self.random.random_range(TTL_MS);
        let call = Call::Acquire { holder: self.name.clone(), ttl_ms, take_over: false };

        // The client stores the token of a grant. Remove the previous one, so that a token afterwards means
        // success.
        self.old = self.held.take().map(|held| held.token).or(self.old);
        self.client.tokens.remove(&lease);
        if self.by_redis && self.random.random() {
            self.client.perform(&mut self.redis, lease.clone(), call).await;
        } else {
            self.client.perform(&mut self.grpc, lease.clone(), call).await;
        }

        // The TTL counts from the request, because the grant can have happened at any time since.
        let until_ns = invoked_ns + ttl_ms * 1_000_000;
        self.held = self.client.tokens.get(&lease).map(|token| Held { token: *token, until_ns });
    }

    async fn renew(&mut self, token: u64) {
        let invoked_ns = now_ns();
        let ttl_ms = self.random.random_range(TTL_MS);
        let call = Call::Renew { holder: self.name.clone(), token, ttl_ms: Some(ttl_ms) };
        // `perform` returns true for any answer, also for a lost lease. The trader then goes on under a stale
        // token.
        if self.client.perform(&mut self.grpc, self.lease.clone(), call).await {
            self.held = Some(Held { token, until_ns: invoked_ns + ttl_ms * 1_000_000 });
        }
    }

    /// Releases the lease. Sometimes the trader goes on as if it still had it.
    async fn release(&mut self, token: u64) {
        let call = Call::Release { holder: self.name.clone(), token };
        self.client.perform(&mut self.grpc, self.lease.clone(), call).await;
        if self.random.random_ratio(3, 4) {
            self.held = None;
            self.old = Some(token);
        }
    }

    /// Returns a new key. Only keys that begin with a timestamp are ever evicted.
    fn new_key(&mut self) -> String {
        self.number += 1;
        let key = format!("{}-{}", self.name, self.number);
        if self.load.plan.evicts_keys { format!("{}-{key}", true_ms() - KEY_AGE_MS) } else { key }
    }

    /// Returns a new random order.
    fn want(&mut self, account: &str, token: u64) -> OrderTerms {
        let key = self.new_key();
        // `ACCOUNT` is the account whose orders the traders send themselves.
        let markets = if account == ACCOUNT { &MARKETS[..2] } else { &MARKETS };
        let Market {
            symbol,
            opening_price: middle,
            price_places,
            quantities: (least, most),
            quantity_places,
        } = *markets.choose(&mut self.random).expect("it is not empty");

        // A near price is within 0.1 % of the opening price. A far one is 2 % into the other side of the
        // book.
        let is_buy = self.random.random::<bool>();
        let near = middle / 1000 * self.random.random_range(-1..=1_i64);
        let far = if is_buy { middle / 50 } else { -middle / 50 };
        let (order_type, time_in_force, price) = match self.random.random_range(0..20) {
            // The price crosses the book.
            0..=5 => ("LIMIT", "GTC", Some(middle + far)),
            6..=14 => ("LIMIT", "GTC", Some(middle - near)),
            15..=16 => ("LIMIT", "IOC", Some(middle)),
            17..=18 => ("MARKET", "", None),
            _ => ("LIMIT_MAKER", "", Some(middle - near)),
        };

        let wanted = OrderTerms {
            strategy: self.strategy.clone(),
            key,
            account: account.to_owned(),
            trader: self.name.clone(),
            symbol: symbol.to_owned(),
            is_buy,
            order_type: order_type.to_owned(),
            time_in_force: time_in_force.to_owned(),
            quantity: Decimal::new(self.random.random_range(least..=most), quantity_places),
            price: price.map(|price| Decimal::new(price, price_places)),
            reduce_only: false,
            lease: self.lease.clone(),
            token,
        };

        self.wanted.push(wanted.clone());
        if self.wanted.len() > KEYS_REMEMBERED {
            self.wanted.remove(0);
        }
        wanted
    }
}
