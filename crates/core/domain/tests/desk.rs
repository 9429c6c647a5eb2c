//! Test desk: one venue, one account and one strategy under a lease, and what a test adds. It updates the
//! trading records like `State::apply`.
//!
//! It has no log and no order store, so it tests the pre-trade check alone. Its orders are numbered from 1.

use std::collections::BTreeMap;

use domain::image::TradingRecords;
use domain::orders::PositionSide;
use domain::orders::id::OrderId;
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::reason::Reason;
use domain::orders::report::Weight;
use domain::trading::Market;
use domain::trading::account::{Account, AccountMode};
use domain::trading::counters::LastTrade;
use domain::trading::limits::Limits;
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Venue};
use domain::trading::{
    CheckContext, CheckedCancel, Configuration, Counters, Draft, Execution, Exposures, Holder, OrderExposure,
    Overlap, PositionKey, RiskView, SwitchNote, Trading, Valuation,
};
use domain::{Decimal, FeatureLevel, Lease, LeaseName, LogTime, Serial, Symbol, Token};

/// Parses a name of any type.
pub(crate) fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a name")
}

pub(crate) fn decimal(text: &str) -> Decimal {
    text.parse().expect("a decimal")
}

pub(crate) fn lease_name(text: &str) -> LeaseName {
    LeaseName::new(text).expect("not empty")
}

pub(crate) fn token(number: u64) -> Token {
    Token::from_u64(number).expect("small enough")
}

/// Returns the note that a switch keeps about who has set it.
pub(crate) fn note() -> SwitchNote {
    SwitchNote { actor: "ann".into(), reason: "drill".into(), serial: Serial(1), wall_ms: 0 }
}

/// Authorised order.
pub(crate) struct Order {
    pub(crate) intent: Intent,
    valuation: Option<Valuation>,
    at: LogTime,
    filled: Decimal,
    is_closed: bool,
    pub(crate) executions: Vec<Execution>,
}

pub(crate) struct TestDesk {
    pub(crate) draft: Draft,
    pub(crate) trading: Trading,
    pub(crate) exposures: Exposures,
    pub(crate) leases: BTreeMap<String, Lease>,
    pub(crate) orders: BTreeMap<u64, Order>,
    pub(crate) now: LogTime,
    pub(crate) term: u64,
    pub(crate) wall_ms: i64,
}

impl Default for TestDesk {
    fn default() -> Self {
        Self {
            draft: Draft::default(),
            trading: Trading::default(),
            exposures: Exposures::default(),
            leases: BTreeMap::new(),
            orders: BTreeMap::new(),
            now: LogTime::ZERO,
            term: 1,
            wall_ms: 1_764_500_000_000,
        }
    }
}

impl TestDesk {
    /// Creates a desk that accepts orders: venue `sim` with BTCUSDT at 100, account `main`, strategy `mm`
    /// under the lease `desk` with token 7.
    pub(crate) fn standard() -> Self {
        let mut desk = Self { draft: standard_draft(), ..Self::default() };
        desk.configure();
        desk.grant("desk", 7);
        desk.reconcile("main");
        desk
    }

    /// Applies the draft as the configuration.
    pub(crate) fn configure(&mut self) {
        self.trading.configure(self.draft.clone()).expect("nothing is wrong with it");
    }

    /// Changes the records directly, without a command.
    pub(crate) fn change<T>(&mut self, change: impl FnOnce(&mut TradingRecords) -> T) -> T {
        let mut records = self.trading.to_records();
        let result = change(&mut records);
        self.trading = Trading::from_records(self.trading.configuration.clone(), records);
        result
    }

    pub(crate) fn change_counters(&mut self, change: impl FnOnce(&mut Counters, &Configuration)) {
        let configuration = self.trading.configuration.clone();
        self.change(|records| change(&mut records.counters, &configuration));
    }

    pub(crate) fn reconcile(&mut self, account: &str) {
        let term = self.term;
        self.change(|records| records.reconciled.record(name(account), term));
    }

    /// Makes a bot hold a lease under the token `number`.
    pub(crate) fn grant(&mut self, lease: &str, number: u64) {
        let held = Lease {
            holder: b"bot".as_slice().into(),
            token: token(number),
            ttl_ms: Some(10_000),
            remaining_ms: Some(10_000),
        };
        self.leases.insert(lease.to_owned(), held);
    }

    /// Submits an order and returns its number.
    pub(crate) fn submit(&mut self, intent: &Intent, mode: AccountMode) -> Result<u64, Vec<Reason>> {
        let desk = self.desk();
        let valuation = desk.submit(intent, &self.request(&intent.lease, mode))?;
        self.count(intent, 1);
        Ok(self.open(intent, valuation))
    }

    /// Checks the replacement of an order, and returns the number of the new one. Both stay open. It counts
    /// as two messages.
    pub(crate) fn replace(
        &mut self,
        number: u64,
        intent: &Intent,
        mode: AccountMode,
    ) -> Result<u64, Vec<Reason>> {
        let desk = self.desk();
        let replaced = &self.orders[&number].intent;
        let valuation = desk.replace(replaced, Overlap::Both, intent, &self.request(&intent.lease, mode))?;
        self.count(intent, 2);
        Ok(self.open(intent, valuation))
    }

    /// Checks the cancel of an order, and counts its message. The order stays open until [`Self::close`].
    pub(crate) fn cancel(
        &mut self,
        number: u64,
        lease: &LeaseName,
        token: Token,
        mode: AccountMode,
    ) -> Result<(), Vec<Reason>> {
        let order = self.orders[&number].intent.clone();
        let desk = self.desk();
        desk.cancel(&CheckedCancel { order: &order, lease, token }, &self.request(lease, mode))?;
        self.count(&order, 1);
        Ok(())
    }

    /// Counts messages towards the message rates of an order.
    pub(crate) fn count(&mut self, intent: &Intent, messages: u64) {
        let Intent { account, strategy, symbol, .. } = intent;
        let now = self.now;
        self.change_counters(|counters, configuration| {
            counters.count_messages(configuration, (account, strategy, symbol), messages, now);
        });
    }

    /// Returns a fill of an order without a fee, not booked yet.
    pub(crate) fn execution(&self, number: u64, quantity: Decimal, price: Decimal) -> Execution {
        let order = &self.orders[&number];
        Execution { key: order.key(), side: order.intent.side, quantity, price, commission: None }
    }

    /// Books a fill in its order, the position and the last price. Without `trade`, the trade id is made from
    /// the order's number.
    pub(crate) fn fill(&mut self, number: u64, execution: Execution, venue_ms: i64, trade: Option<&str>) {
        let trade = name(trade.unwrap_or(&format!("{number}-{}", self.orders[&number].executions.len())));

        self.change_order(number, |order| {
            order.filled = order.filled.plus(execution.quantity).expect("small enough");
            order.executions.push(execution.clone());
        });

        self.change_counters(|counters, configuration| {
            counters.fill(configuration, &execution);
            let Execution { key: PositionKey { account, symbol, .. }, price, .. } = execution;
            counters.observe(configuration, (&account, &symbol), LastTrade { venue_ms, trade, price });
        });
    }

    /// Closes an order: it cannot be filled any more.
    pub(crate) fn close(&mut self, number: u64) {
        self.change_order(number, |order| order.is_closed = true);
    }

    /// Closes an order and removes it from the records.
    pub(crate) fn forget(&mut self, number: u64) {
        self.close(number);
        let order = self.orders.remove(&number).expect("it is there");
        self.exposures.forget(order.intent.terms(), order.at, OrderId(Serial(number)));
    }

    /// Records an authorised order in the sums of open orders and for the check of duplicates. Returns its
    /// number.
    fn open(&mut self, intent: &Intent, valuation: Option<Valuation>) -> u64 {
        let number = self.orders.last_key_value().map_or(1, |(last, _)| last + 1);
        let order = Order {
            intent: intent.clone(),
            valuation,
            at: self.now,
            filled: Decimal::ZERO,
            is_closed: false,
            executions: Vec::new(),
        };
        order.working().iter().for_each(|working| self.exposures.add(working));
        self.exposures.remember(intent.terms(), self.now, OrderId(Serial(number)));
        self.orders.insert(number, order);
        number
    }

    /// Changes an order, and keeps the sums of open orders in step.
    fn change_order(&mut self, number: u64, change: impl FnOnce(&mut Order)) {
        let order = self.orders.get_mut(&number).expect("it is there");
        order.working().iter().for_each(|working| self.exposures.remove(working));
        change(order);
        order.working().iter().for_each(|working| self.exposures.add(working));
    }

    fn desk(&self) -> RiskView<'_> {
        RiskView { trading: &self.trading, exposures: &self.exposures, level: FeatureLevel::UNRECORDED }
    }

    /// Returns the context of a check under the present holder of a lease.
    fn request(&self, lease: &LeaseName, mode: AccountMode) -> CheckContext<'_> {
        CheckContext {
            mode,
            lease: self.leases.get(lease.as_str()),
            now: self.now,
            term: self.term,
            wall_ms: self.wall_ms,
            waivers: Default::default(),
        }
    }
}

impl Order {
    fn key(&self) -> PositionKey {
        let Intent { account, symbol, strategy, .. } = self.intent.clone();
        PositionKey { account, symbol, holder: Holder::Strategy(strategy), position_side: PositionSide::Both }
    }

    /// Returns the part of the order that can still be filled; `None` if it is closed or fully filled.
    fn working(&self) -> Option<OrderExposure<'_>> {
        let remaining = self.intent.quantity.minus(self.filled).filter(|unfilled| unfilled.is_positive())?;
        (!self.is_closed).then_some(OrderExposure {
            key: self.key(),
            side: self.intent.side,
            remaining,
            is_open: true,
            valuation: self.valuation.as_ref(),
            amount: None,
            is_reducing: false,
        })
    }
}

/// Returns a Spot symbol BTC/USDT with a reference price of 100, which allows all order types.
pub(crate) fn instrument() -> Instrument {
    Instrument {
        base: name("BTC"),
        quote: name("USDT"),
        tick: decimal("0.01"),
        step: decimal("0.001"),
        quantity_min: decimal("0.001"),
        quantity_max: decimal("1000"),
        notional_min: decimal("10"),
        order_types: OrderType::ALL.into(),
        reference_price: Some(decimal("100")),
        contract_size: Decimal::ONE,
        market: Market::Spot,
    }
}

/// Returns a gateway account without limits, which must be reconciled before it trades.
pub(crate) fn account(id: &str, venue: &str) -> Account {
    Account {
        id: name(id),
        venue: name(venue),
        mode: AccountMode::Gateway,
        lease: None,
        window_ms: 2000,
        bot_reports: Weight::Hint,
        reconciliation: true,
        watch: false,
        on_difference: Default::default(),
        close_on_unknown: false,
        limits: Limits::default(),
        symbol_limits: BTreeMap::new(),
        futures: None,
    }
}

/// Returns a strategy on one account, without limits or protection.
pub(crate) fn strategy(id: &str, account: &str, lease: &str) -> Strategy {
    Strategy {
        id: name(id),
        accounts: [name(account)].into(),
        lease: lease_name(lease),
        cancel_after_lease_loss_ms: None,
        symbols: [].into(),
        limits: Limits::default(),
        symbol_limits: BTreeMap::new(),
        keep_stops: false,
        protect_positions: false,
        stop_required: None,
        safety_stop_bps: None,
        standbys_min: 0,
    }
}

/// Returns the configuration of [`TestDesk::standard`].
pub(crate) fn standard_draft() -> Draft {
    let symbol: Symbol = name("BTCUSDT");
    Draft {
        venues: vec![Venue { id: name("sim"), kind: name("sim"), symbols: [(symbol, instrument())].into() }],
        accounts: vec![account("main", "sim")],
        strategies: vec![strategy("mm", "main", "desk")],
        day_offset_minutes: 0,
    }
}

/// Returns an order that buys 1 BTCUSDT at 100.
pub(crate) fn intent() -> Intent {
    Intent {
        key: name("k1"),
        account: name("main"),
        strategy: name("mm"),
        algorithm: name("quoter"),
        trader: name("ann"),
        symbol: name("BTCUSDT"),
        side: Side::Buy,
        order_type: OrderType::Limit,
        time_in_force: Some(TimeInForce::Gtc),
        quantity: decimal("1"),
        price: Some(decimal("100")),
        stop_price: None,
        reduce_only: false,
        options: Default::default(),
        lease: lease_name("desk"),
        token: token(7),
    }
}
