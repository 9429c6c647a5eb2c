//! One of the exchange's two markets, spot or futures: engine, market maker, rate limits, views for queries,
//! and streams.
//!
//! A segment runs for each of its commands, and whenever the time advances. Each has its own accounts, prices
//! and limits. The clock, the faults and the API keys are shared. If a journal names an unknown symbol, the
//! exchange does not start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rust_decimal::Decimal;

use super::feed::Feed;
use super::futures::FuturesAccount;
use super::listen_key::ListenKeys;
use super::session::Sessions;
use super::stream::UserStream;
use crate::candle::Candles;
use crate::engine::{Command, Commission, Engine, Event, Order, Product, Symbol, UnknownSymbol};
use crate::fault::Faults;
use crate::identity::Identity;
use crate::journal::{Recorder, RestoredMarket};
use crate::market_maker::{MarketMaker, Quoting, cancel_quotes};
use crate::random::Random;
use crate::rate::{RateLimits, Usage};
use crate::view::{LaggingView, View, is_of_house};

/// The configuration of a market.
#[derive(Clone, Debug)]
pub struct MarketConfig {
    pub symbols: Vec<Symbol>,
    pub commission: Commission,
    pub allowance: RateLimits,
}

impl MarketConfig {
    pub fn spot() -> MarketConfig {
        MarketConfig {
            symbols: vec![Symbol::btcusdt(), Symbol::ethusdt()],
            commission: Commission::default(),
            allowance: RateLimits::default(),
        }
    }

    pub fn futures() -> MarketConfig {
        MarketConfig {
            symbols: Symbol::futures(),
            commission: Commission::futures(),
            allowance: RateLimits::futures(),
        }
    }
}

/// The subscribers of account events.
pub(crate) enum Audience<'a> {
    Sessions(&'a mut Sessions),
    /// Subscribers by listen key, which are connections of the market's own feed.
    KeyHolders(&'a ListenKeys),
    /// For changes that only queries show.
    Nobody,
}

#[derive(Debug)]
pub(crate) struct Segment {
    product: Product,
    pub(crate) engine: Engine,
    pub(crate) house: Option<MarketMaker>,
    pub(crate) usage: Usage,
    pub(crate) candles: Candles,
    /// The candles of the mark price; empty for spot.
    pub(crate) mark_candles: Candles,
    /// The view without a lag, for the ledger and the journal.
    pub(crate) truth: View,
    /// The view for queries of single orders, open orders and balances.
    pub(crate) memory: LaggingView,
    /// The view for listings of past orders and trades.
    pub(crate) database: LaggingView,
    pub(crate) stream: UserStream,
    pub(crate) feed: Feed,
    /// Collects changes for the journal, if there is one.
    pub(crate) recorder: Option<Recorder>,
}

impl Segment {
    pub(crate) fn new(
        product: Product,
        listing: MarketConfig,
        accounts: &[Identity],
        lags_ms: [i64; 2],
    ) -> Segment {
        let [memory_lag_ms, database_lag_ms] = lags_ms;
        let accounts: Vec<&str> = accounts.iter().map(|identity| identity.account).collect();
        Segment {
            product,
            engine: Engine::new(product, listing.symbols, &accounts, listing.commission),
            house: None,
            usage: Usage::new(listing.allowance),
            candles: Candles::default(),
            mark_candles: Candles::default(),
            truth: View::new(),
            memory: LaggingView::new(memory_lag_ms),
            database: LaggingView::new(database_lag_ms),
            stream: UserStream::new(product),
            feed: Feed::new(product),
            recorder: None,
        }
    }

    /// Restores the state from a journal.
    pub(crate) fn resume(&mut self, restored: &RestoredMarket) -> Result<(), UnknownSymbol> {
        let RestoredMarket { view, marks } = restored;
        self.engine.resume(marks)?;
        for (name, held) in view.all_holdings() {
            self.engine.resume_account(&name, &held)?;
        }

        // Orders enter the book in the order in which they became active, which restores their time priority.
        let mut open: Vec<&Order> = view.open_orders().collect();
        open.sort_by_key(|order| (order.working_ms, order.id));
        for order in open {
            self.engine.resume_order(order)?;
        }
        for list in view.lists().filter(|list| !list.is_done) {
            self.engine.resume_list(list)?;
        }
        for algo in view.algo_orders().filter(|algo| !algo.status.is_final()) {
            self.engine.resume_algo(algo)?;
        }

        self.truth = view.clone();
        Ok(())
    }

    /// Gives each new account its initial deposits and settings. Queries show them at once, whatever their
    /// lag.
    pub(crate) fn fund_new_accounts(
        &mut self,
        now_ms: i64,
        accounts: &[Identity],
        deposits: &[(&str, i64)],
        settings: &BTreeMap<String, FuturesAccount>,
    ) {
        for identity in accounts {
            if self.truth.holdings(identity.account).is_some() {
                continue;
            }

            for (asset, amount) in deposits {
                let account = identity.account.into();
                let change = Decimal::from(*amount);
                let deposit = Command::Transfer { account, asset: (*asset).into(), change };
                self.engine.apply(now_ms, deposit).expect("deposits are always accepted");
            }

            let Some(settings) = settings.get(identity.account) else { continue };
            for command in settings.commands(identity.account, &self.symbols()) {
                self.engine.apply(now_ms, command).expect("a new account accepts every setting");
            }
        }
        self.publish_to_views();
    }

    /// Removes all orders and trades of these symbols without an event, and unlocks their balances.
    pub(crate) fn wipe(&mut self, now_ms: i64, symbols: &BTreeSet<String>) {
        for symbol in symbols.iter().cloned() {
            self.engine
                .apply(now_ms, Command::ExpireAll { symbol })
                .expect("the caller has checked the symbol");
        }
        self.publish_to_views();
        self.truth.wipe(symbols);
        self.memory.wipe(symbols);
        self.database.wipe(symbols);
    }

    /// Makes all orders, algo orders, trades and income older.
    pub(crate) fn age(&mut self, ms: i64) {
        self.engine.age(ms);
        self.truth.age(ms);
        self.memory.age(ms);
        self.database.age(ms);
    }

    /// Records the current mark price of a contract in its candles.
    pub(crate) fn note_mark(&mut self, symbol: &str, at_ms: i64) {
        if self.product == Product::Futures {
            self.mark_candles.record_price(symbol, at_ms, self.engine.mark_price(symbol).unwrap_or_default());
        }
    }

    /// Publishes the engine's events to queries without their lag, and to no stream. The initial deposits are
    /// no income.
    fn publish_to_views(&mut self) {
        let is_shown = |event: &Event| !is_of_house(event) && !matches!(event, Event::Income(_));
        for event in self.engine.take_events().into_iter().filter(is_shown) {
            // A time far in the past is due whatever the lag is.
            self.record_in_views(i64::MIN / 2, &Arc::new(event));
        }
    }

    /// The lagging views come first: one that begins to lag copies the state before the event.
    fn record_in_views(&mut self, at_ms: i64, event: &Arc<Event>) {
        self.memory.enqueue(at_ms, event, &self.truth);
        self.database.enqueue(at_ms, event, &self.truth);
        self.truth.record(event);
    }

    pub(crate) fn symbols(&self) -> Vec<Symbol> {
        self.engine.symbols().map(|(symbol, _)| symbol.clone()).collect()
    }

    pub(crate) fn quote(&mut self, quoting: Quoting, rng: Random) {
        self.house = Some(MarketMaker::new(quoting, rng));
    }

    /// Lets the market maker continue from the last prices in the journal.
    pub(crate) fn resume_house(&mut self, restored: &RestoredMarket) {
        if let Some(house) = &mut self.house {
            house.resume(&restored.marks.markets);
        }
    }

    /// Cancels the market maker's quotes and stops it.
    pub(crate) fn stop_quoting(&mut self, now_ms: i64) {
        self.house = None;
        for symbol in self.symbols() {
            // A closed market refuses the cancel, and its quotes stay.
            let _refused = self.engine.apply(now_ms, cancel_quotes(&symbol));
        }
    }

    /// Moves the market maker's quotes to a price, and lets the market trade there.
    pub(crate) fn move_price(&mut self, now_ms: i64, symbol: &Symbol, price: Decimal) {
        let quotes = self.house.as_mut().map(|house| house.quotes_around(symbol, price));
        for command in quotes.into_iter().flatten() {
            // There may be nothing to cancel.
            let _refused = self.engine.apply(now_ms, command);
        }
        let command = Command::MovePrice { symbol: symbol.name.clone(), price };
        self.engine.apply(now_ms, command).expect("the caller has checked the symbol");
    }

    /// Fires the countdowns that are due, and renews the market maker's quotes if their interval has passed.
    /// The interval runs on the caller's clock `caller_ms`, and commands get the exchange's own time
    /// `now_ms`.
    pub(crate) fn advance(&mut self, caller_ms: i64, now_ms: i64) {
        self.engine.apply(now_ms, Command::Elapse).expect("the clock can always advance");

        let Some(house) = &mut self.house else { return };
        if !house.is_due(caller_ms) {
            return;
        }
        let all: Vec<&Symbol> = self.engine.symbols().map(|(symbol, _)| symbol).collect();
        for symbol in house.next_symbols(&all) {
            for command in house.quotes(&symbol) {
                // A closed market refuses the quotes. The first time there is also nothing to cancel.
                let _refused = self.engine.apply(now_ms, command);
            }
        }
    }

    /// Publishes the engine's events to queries, streams and the journal.
    pub(crate) fn publish_events(&mut self, now_ms: i64, faults: &mut Faults, mut audience: Audience<'_>) {
        for event in self.engine.take_events() {
            // A trade is public market data, and belongs to no account.
            if let Event::Trade(trade) = &event {
                self.candles.record(trade);
                self.note_mark(&trade.symbol, trade.at_ms);
                self.feed.send_trade(trade, now_ms);
                continue;
            }

            // No client can query the market maker's account, and the journal omits it.
            if is_of_house(&event) {
                continue;
            }

            self.count_fill(now_ms, &event);
            let event = Arc::new(event);
            if let Some(recorder) = &mut self.recorder {
                recorder.record(&event);
            }
            self.record_in_views(now_ms, &event);

            let Segment { stream, engine, feed, .. } = self;
            match &mut audience {
                Audience::Sessions(sessions) => stream.send(now_ms, &event, engine, faults, *sessions),
                Audience::KeyHolders(keys) => {
                    let mut listeners = keys.listeners(feed, engine.rules.silent_streams);
                    stream.send(now_ms, &event, engine, faults, &mut listeners);
                }
                Audience::Nobody => {}
            }
        }
        self.feed.send_quotes(&self.engine, now_ms);
    }

    /// Sends the account events that were delayed until now.
    pub(crate) fn send_due(&mut self, now_ms: i64, audience: Audience<'_>) {
        match audience {
            Audience::Sessions(sessions) => self.stream.send_due(now_ms, sessions),
            Audience::KeyHolders(keys) => {
                let mut listeners = keys.listeners(&mut self.feed, self.engine.rules.silent_streams);
                self.stream.send_due(now_ms, &mut listeners);
            }
            Audience::Nobody => {}
        }
    }

    /// Takes a spot order out of the count of unfilled orders after its first fill. Futures count every
    /// order. A fill is the first one if it is all that the order has executed.
    fn count_fill(&mut self, now_ms: i64, event: &Event) {
        if self.product == Product::Spot
            && let Event::Report(report) = event
            && let Some(fill) = &report.fill
            && fill.quantity == report.order.executed
        {
            self.usage.filled(&fill.account, now_ms);
        }
    }
}
