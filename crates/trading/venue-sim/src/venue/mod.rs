//! The whole exchange without a socket: the server passes in the time and the requests, and gets back answers
//! and messages.
//!
//! A request takes two calls, so that a fault can act in between: [`Venue::arrive`] records it and finds its
//! fault, [`Venue::execute`] checks and executes it. [`Venue::take_frames`] returns the messages for
//! WebSocket connections. It never fails on input: a bad request is answered with Binance's error.
//!
//! Spot and futures are separate *segments*.

mod call;
mod control;
mod execute;
mod feed;
mod futures;
mod futures_control;
mod inspection;
mod intervention;
mod key;
mod listen_key;
mod reply;
mod resume;
mod segment;
mod session;
mod stream;
mod wallet;

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;
use tokio::sync::watch;

pub use call::Call;
pub(crate) use call::RequestContext;
pub use execute::Arrival;
pub(crate) use feed::DepthChange;
pub(crate) use futures::Funding;
pub use futures::FuturesAccount;
pub(crate) use reply::BANNED;
pub use reply::{Body, Reply};
pub use segment::MarketConfig;
pub use session::Frame;
pub(crate) use session::{Logon, Subscription};

use crate::candle::Candles;
use crate::deviation::Deviation;
use crate::engine::{
    Command, Engine, FuturesRules, NewOrder, Order, OrderList, Outcome, Product, Rejection, Rounding,
    UnknownSymbol,
};
use crate::fault::Faults;
use crate::identity::{ACCOUNTS, DEPOSITS, FUTURES_DEPOSITS, HEDGE, Identity};
use crate::journal::RestoredState;
use crate::ledger::Ledger;
use crate::limits::PONG_TIMEOUT_MS;
use crate::market_maker::Quoting;
use crate::network::Network;
use crate::random::Random;
use crate::rate::RateLimits;
use crate::refusal::Refusal;
use crate::view::View;
use crate::wallet::WalletHistory;
use execute::LateRequests;
use key::Key;
use listen_key::ListenKeys;
use segment::{Audience, Segment};

/// The configuration of a new exchange.
#[derive(Clone, Debug)]
pub struct Options {
    /// The seed of the market maker's prices, generated client order ids, and faults with a probability.
    pub seed: u64,
    /// See [`accounts`](crate::identity::accounts).
    pub accounts: Vec<Identity>,
    /// The time that a request and its answer spend in the network, half of it each.
    pub round_trip_ms: u32,
    pub spot: MarketConfig,
    pub futures: MarketConfig,
    /// The settings of futures accounts by name. An account without an entry has the default ones.
    pub futures_accounts: BTreeMap<String, FuturesAccount>,
    pub futures_rules: FuturesRules,
    /// The market maker's parameters; `None` for no market maker.
    pub quoting: Option<Quoting>,
    /// Delay with which queries of an order, of open orders and of the account show a change.
    pub memory_lag_ms: i64,
    /// Delay with which listings of orders and trades show a change.
    pub database_lag_ms: i64,
    /// Whether spot symbols allow self-trade prevention `NONE` and have it as their default.
    pub allow_self_trades: bool,
    /// The direction in which the quote amount of a spot trade is rounded to eight places. Binance does not
    /// document its own.
    pub quote_rounding: Rounding,
    /// Whether REST has only the paths below `/api`, as Binance's test network.
    pub test_network: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            seed: 0,
            accounts: ACCOUNTS.to_vec(),
            round_trip_ms: 0,
            spot: MarketConfig::spot(),
            futures: MarketConfig::futures(),
            futures_accounts: BTreeMap::new(),
            futures_rules: FuturesRules::default(),
            quoting: Some(Quoting::default()),
            memory_lag_ms: 0,
            database_lag_ms: 0,
            allow_self_trades: false,
            quote_rounding: Rounding::Down,
            test_network: false,
        }
    }
}

impl Options {
    /// Adds the account [`HEDGE`], in hedge mode.
    pub fn with_hedge_account(mut self) -> Options {
        if !self.accounts.contains(&HEDGE) {
            self.accounts.push(HEDGE);
        }
        self.futures_accounts.entry(HEDGE.account.into()).or_default().hedge_mode = true;
        self
    }
}

/// The consumers of random numbers. Each has a stream of its own under the seed.
enum Stream {
    House = 1,
    Faults = 2,
    Names = 3,
    ListenKeys = 4,
    FuturesHouse = 5,
}

impl Stream {
    fn of_house(product: Product) -> Stream {
        match product {
            Product::Spot => Stream::House,
            Product::Futures => Stream::FuturesHouse,
        }
    }

    /// Returns this consumer's generator under a seed.
    fn rng(self, seed: u64) -> Random {
        Random::new(seed, self as u64)
    }
}

const PRODUCTS: [Product; 2] = [Product::Spot, Product::Futures];

/// The simulated exchange.
#[derive(Debug)]
pub struct Venue {
    seed: u64,
    /// The time by the exchange's own clock.
    now_ms: i64,
    /// How far the exchange's clock is ahead of the caller's.
    skew_ms: i64,
    accounts: Vec<Identity>,
    keys: Vec<Key>,
    network: watch::Sender<Network>,
    /// Whether the journal still has rows that were wiped or aged.
    needs_rewrite: bool,
    in_maintenance: bool,
    allows_self_trades: bool,
    is_test_network: bool,
    delist_schedule: BTreeMap<String, i64>,
    /// The code and the message that a REST client gets instead of each of these codes.
    reworded_refusals: BTreeMap<i64, (i64, String)>,
    wallet: WalletHistory,
    pong_timeout_ms: u32,
    /// The generator of client order ids, for requests that bring none.
    names: Random,
    faults: Faults,
    ledger: Ledger,
    /// The start of the candles.
    begun_ms: i64,
    spot: Segment,
    futures: Segment,
    /// The subscribers of spot accounts. Those of futures accounts have listen keys.
    sessions: session::Sessions,
    listen_keys: ListenKeys,
    schedule: futures::Schedule,
    late: LateRequests,
}

impl Venue {
    /// Creates an exchange. `now_ms` is the wall clock, in milliseconds since 1970.
    pub fn new(options: Options, now_ms: i64) -> Venue {
        Venue::resume(options, now_ms, &RestoredState::default()).expect("an empty journal names no symbol")
    }

    /// Continues from the state of a journal. An empty state gives a new exchange.
    pub(crate) fn resume(
        options: Options,
        now_ms: i64,
        restored: &RestoredState,
    ) -> Result<Venue, UnknownSymbol> {
        let seed = options.seed;
        let lags_ms = [options.memory_lag_ms, options.database_lag_ms];
        let mut venue = Venue {
            seed,
            now_ms,
            skew_ms: 0,
            accounts: options.accounts.clone(),
            keys: options.accounts.iter().flat_map(Key::both).collect(),
            network: watch::Sender::new(Network::new(options.round_trip_ms)),
            needs_rewrite: false,
            in_maintenance: false,
            allows_self_trades: options.allow_self_trades,
            is_test_network: options.test_network,
            delist_schedule: BTreeMap::new(),
            reworded_refusals: BTreeMap::new(),
            wallet: restored.wallet.clone(),
            pong_timeout_ms: PONG_TIMEOUT_MS,
            names: restored.names.map_or_else(|| Stream::Names.rng(seed), Random::at),
            faults: Faults::new(Stream::Faults.rng(seed)),
            ledger: Ledger::default(),
            begun_ms: now_ms,
            spot: Segment::new(Product::Spot, options.spot, &options.accounts, lags_ms),
            futures: Segment::new(Product::Futures, options.futures, &options.accounts, lags_ms),
            sessions: session::Sessions::default(),
            listen_keys: ListenKeys::new(Stream::ListenKeys.rng(seed)),
            schedule: futures::Schedule::new(now_ms),
            late: LateRequests::default(),
        };

        venue.spot.engine.set_rounding(options.quote_rounding);
        venue.futures.engine.rules = options.futures_rules;

        // The journal comes first, because only accounts that it does not know get the initial deposits. Spot
        // accounts have no settings, hence the empty map.
        venue.spot.resume(&restored.spot)?;
        venue.futures.resume(&restored.futures)?;
        venue.spot.fund_new_accounts(now_ms, &options.accounts, &DEPOSITS, &BTreeMap::new());
        venue.futures.fund_new_accounts(
            now_ms,
            &options.accounts,
            &FUTURES_DEPOSITS,
            &options.futures_accounts,
        );

        if let Some(quoting) = options.quoting {
            venue.quote(quoting);
            venue.spot.resume_house(&restored.spot);
            venue.futures.resume_house(&restored.futures);
        }

        venue.advance(now_ms);
        Ok(venue)
    }

    /// Advances the time: executes delayed requests, updates the market maker's quotes, fires countdowns and
    /// sends delayed events. The time never goes back.
    pub fn advance(&mut self, now_ms: i64) {
        self.now_ms = self.now_ms.max(now_ms + self.skew_ms);
        self.execute_due_requests();
        for key in self.listen_keys.take_expired(self.now_ms) {
            self.announce_expiry(&key);
        }

        // `now_ms` is the caller's clock. The exchange's own differs from it by the setting `clock_skew_ms`.
        for product in PRODUCTS {
            let own_ms = self.now_ms;
            self.segment_mut(product).advance(now_ms, own_ms);
            self.publish_events(product);
        }
        self.advance_futures();

        self.spot.send_due(self.now_ms, Audience::Sessions(&mut self.sessions));
        self.futures.send_due(self.now_ms, Audience::KeyHolders(&self.listen_keys));
        for product in PRODUCTS {
            let own_ms = self.now_ms;
            let Segment { feed, engine, .. } = self.segment_mut(product);
            feed.send_depths(own_ms, engine);
        }
    }

    /// Sends `listenKeyExpired` to the subscribers of a listen key.
    fn announce_expiry(&mut self, listen_key: &str) {
        let event = json!({"e": "listenKeyExpired", "E": self.now_ms, "listenKey": listen_key});
        let silent = self.futures_rules().silent_streams;
        self.futures.feed.send_account_event(listen_key, &event, silent);
    }

    /// Returns the network in front of the exchange, which the control API can change.
    pub fn network(&self) -> watch::Receiver<Network> {
        self.network.subscribe()
    }

    pub(crate) fn segment(&self, product: Product) -> &Segment {
        match product {
            Product::Spot => &self.spot,
            Product::Futures => &self.futures,
        }
    }

    pub(crate) fn segment_mut(&mut self, product: Product) -> &mut Segment {
        match product {
            Product::Spot => &mut self.spot,
            Product::Futures => &mut self.futures,
        }
    }

    /// Returns the time by the exchange's own clock.
    pub(crate) fn now_ms(&self) -> i64 {
        self.now_ms
    }

    pub(crate) fn is_in_maintenance(&self) -> bool {
        self.in_maintenance
    }

    /// Returns the timeout of a ping to a WebSocket client.
    pub(crate) fn pong_timeout(&self) -> Duration {
        Duration::from_millis(self.pong_timeout_ms.into())
    }

    pub(crate) fn allows_self_trades(&self) -> bool {
        self.allows_self_trades
    }

    /// Returns whether a planted deviation from Binance is active.
    pub(crate) fn deviates(&self, deviation: Deviation) -> bool {
        self.spot.engine.deviations().contains(&deviation)
    }

    pub(crate) fn delist_schedule(&self) -> &BTreeMap<String, i64> {
        &self.delist_schedule
    }

    pub(crate) fn wallet(&self) -> &WalletHistory {
        &self.wallet
    }

    /// Returns the list of a spot order, without the lag of queries.
    pub(crate) fn list_of(&self, order: &Order) -> Option<&OrderList> {
        self.spot.truth.list(order.list_id?)
    }

    pub(crate) fn engine(&self, product: Product) -> &Engine {
        &self.segment(product).engine
    }

    /// Returns the view that queries of single orders, open orders and balances read. It lags behind the
    /// engine by `memory_lag_ms`.
    pub(crate) fn memory(&mut self, product: Product) -> &View {
        let now_ms = self.now_ms;
        let Segment { memory, truth, .. } = self.segment_mut(product);
        memory.at(now_ms, truth)
    }

    /// Returns the view that listings of past orders and trades read. It lags behind the engine by
    /// `database_lag_ms`.
    pub(crate) fn database(&mut self, product: Product) -> &View {
        let now_ms = self.now_ms;
        let Segment { database, truth, .. } = self.segment_mut(product);
        database.at(now_ms, truth)
    }

    pub(crate) fn candles(&self, product: Product) -> &Candles {
        &self.segment(product).candles
    }

    pub(crate) fn begun_ms(&self) -> i64 {
        self.begun_ms
    }

    /// Returns the rate limits of a product.
    pub(crate) fn allowance(&self, product: Product) -> RateLimits {
        self.segment(product).usage.allowance
    }

    /// Returns an account's order counts: in the current ten seconds, and in the current day (spot) or minute
    /// (futures).
    pub(crate) fn order_counts(&mut self, product: Product, account: &str) -> [u32; 2] {
        let now_ms = self.now_ms;
        self.segment_mut(product).usage.orders(account, now_ms)
    }

    /// Counts new orders of the request's account, or refuses all of them if they exceed an order rate limit.
    pub(crate) fn count_orders(&mut self, request: &RequestContext<'_>, orders: u32) -> Result<(), Refusal> {
        let (product, now_ms) = (request.product, self.now_ms);
        self.segment_mut(product).usage.count_orders(product, request.account(), now_ms, orders)
    }

    pub(crate) fn draw_client_order_id(&mut self) -> String {
        self.names.client_order_id()
    }

    pub(crate) fn listen_keys(&mut self) -> &mut ListenKeys {
        &mut self.listen_keys
    }

    /// Checks an order against the filters.
    pub(crate) fn examine(&self, product: Product, order: &NewOrder) -> Result<(), Rejection> {
        self.engine(product).examine(self.now_ms, order)
    }

    /// Executes a command in the engine and publishes its events.
    pub(crate) fn command(&mut self, product: Product, command: Command) -> Result<Outcome, Rejection> {
        let now_ms = self.now_ms;
        let outcome = self.segment_mut(product).engine.apply(now_ms, command);
        self.publish_events(product);
        outcome
    }

    /// Passes the new events of a product's engine to queries, streams and the journal.
    fn publish_events(&mut self, product: Product) {
        let (segment, audience) = match product {
            Product::Spot => (&mut self.spot, Audience::Sessions(&mut self.sessions)),
            Product::Futures => (&mut self.futures, Audience::KeyHolders(&self.listen_keys)),
        };
        segment.publish_events(self.now_ms, &mut self.faults, audience);
    }

    /// Starts the market makers of both products. They place their first quotes when the time next advances.
    fn quote(&mut self, quoting: Quoting) {
        let seed = self.seed;
        for product in PRODUCTS {
            let rng = Stream::of_house(product).rng(seed);
            self.segment_mut(product).quote(quoting, rng);
        }
    }

    fn stop_quoting(&mut self) {
        let now_ms = self.now_ms;
        for product in PRODUCTS {
            self.segment_mut(product).stop_quoting(now_ms);
            self.publish_events(product);
        }
    }

    /// Returns the pending messages, each with the id of its WebSocket connection, in order.
    pub fn take_frames(&mut self) -> Vec<(u64, Frame)> {
        let mut frames = self.sessions.take_frames();
        frames.extend(self.spot.feed.take_frames());
        frames.extend(self.futures.feed.take_frames());
        frames
    }
}
