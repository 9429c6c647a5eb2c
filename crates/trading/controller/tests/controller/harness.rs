//! Test harness: three nodes and one gateway account, at a simulated exchange on which nobody else trades.
//!
//! The desk has the account `main`, and the strategy `maker` under the lease `desk`, which the harness holds
//! as its bot. A *line* is the network between one node and the exchange. Time is paused, so a wait costs no
//! real time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use consensus::{Replica, Timeouts};
use controller::{Account, Accounts, Controller};
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer, Replace, Submit};
use domain::orders::order::{Sender, TermAndTime};
use domain::orders::reason::Reason;
use domain::orders::report::Weight;
use domain::orders::{Intent, OrderId, OrderType, Side, Status, Tag, TimeInForce};
use domain::trading::Market;
use domain::trading::account::AccountMode;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::trading::limits::Limits;
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Venue};
use domain::trading::{Draft, Phase};
use domain::{Action, Answer, Decimal, LeaseName, Serial, Token};
use serde_json::{Value, json};
use testing::cluster::{Cluster, audit, key};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, sleep, timeout};
use venue::{Adapter, ApiKey, Endpoint, KeySlot};
use venue_sim::Options;
use venue_sim::engine::Symbol;
use venue_sim::identity::{ACCOUNTS, Identity};
use venue_sim::memory::Memory;
use venue_testing::{Line, Lines};

/// A Monday noon, some hours before the wall clocks of the nodes.
const NOON_MS: i64 = 1_699_963_200_000;

/// Longest time in which any failure may keep an outcome from the log.
const RESOLVED_WITHIN: Duration = Duration::from_secs(60);

pub(crate) struct Harness {
    pub(crate) cluster: Cluster,
    pub(crate) exchange: Memory,
    pub(crate) lines: Arc<Lines>,
    pub(crate) gateways: BTreeMap<u64, Gateway>,
    /// Fencing token of the bot's lease.
    pub(crate) token: Token,
    /// Number of orders made so far, from which each gets its idempotency key.
    keys: u64,
    /// The initial configuration.
    desk: Draft,
    pub(crate) adapter: Adapter,
    /// Milliseconds for which the machines of the nodes were suspended. Their steady clocks count them, their
    /// timers do not.
    suspended_ms: Arc<AtomicU64>,
    /// Milliseconds by which the exchange's clock was put forward.
    skipped_ms: Arc<AtomicU64>,
    /// Account whose key the nodes get that start from now on.
    pub(crate) identity: Identity,
}

/// The controller of a node, with the parts of its adapter.
pub(crate) struct Gateway {
    pub(crate) controller: Controller,
    pub(crate) transport: Arc<dyn venue::Venue>,
    pub(crate) key: KeySlot,
}

/// Parses a name or a number into the type that the caller needs.
pub(crate) fn parse<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a name or a number")
}

impl Harness {
    /// Returns a harness that is open for orders.
    pub(crate) async fn open() -> Self {
        Self::open_at(json!({})).await
    }

    /// Returns a harness that is open for orders, at an exchange with these settings.
    pub(crate) async fn open_at(settings: Value) -> Self {
        Self::open_in(Cluster::founded(3).await, settings, 1).await
    }

    /// Returns a harness that is open for orders in this many symbols.
    pub(crate) async fn with_symbols(count: usize) -> Self {
        Self::open_in(Cluster::founded(3).await, json!({}), count).await
    }

    /// Returns a harness for tests that last minutes. Heartbeats are most of their cost, so it has a tenth of
    /// them.
    pub(crate) async fn with_slow_heartbeat(settings: Value, symbols: usize) -> Self {
        Self::open_in(cluster_with_slow_heartbeat().await, settings, symbols).await
    }

    /// Starts a Spot exchange and a desk with this many symbols, and waits until the account takes orders.
    async fn open_in(cluster: Cluster, settings: Value, symbols: usize) -> Self {
        let mut options = Options::default();
        options.spot.symbols = Symbol::many(symbols.max(2));
        options.spot.symbols.push(Symbol::ethbtc());

        let harness = Self::start(cluster, options, settings, Adapter::BinanceSpot, draft(symbols)).await;
        harness.until_reconciled().await;
        harness
    }

    /// Starts the exchange and the controllers, applies the desk, and acquires its lease.
    pub(crate) async fn start(
        cluster: Cluster,
        options: Options,
        settings: Value,
        adapter: Adapter,
        desk: Draft,
    ) -> Self {
        let begun = Instant::now();
        let skipped_ms = Arc::<AtomicU64>::default();
        let skipped = skipped_ms.clone();
        let exchange_clock = Arc::new(move || {
            NOON_MS + begun.elapsed().as_millis() as i64 + skipped.load(Ordering::Relaxed) as i64
        });

        // Without the simulator's own quotes, an order rests until a test fills it.
        let options = Options { quoting: None, ..options };
        let (exchange, run) = Memory::new(options, exchange_clock);
        tokio::spawn(run);

        let mut harness = Self {
            cluster,
            lines: Lines::new(exchange.clone()),
            gateways: BTreeMap::new(),
            exchange,
            token: Token::from_u64(1).expect("a token"),
            keys: 0,
            desk,
            adapter,
            skipped_ms,
            suspended_ms: Arc::default(),
            identity: ACCOUNTS[0],
        };

        harness.call_simulator("POST", "/settings", settings).await;
        for node in 1..=3 {
            harness.start_controller(node);
        }
        harness.configure(|_| ()).await;

        // The lease lasts an hour, so no test has to renew it.
        let holder = (*b"bot").into();
        let acquire = Action::Acquire { key: key("desk"), holder, ttl_ms: 3_600_000, take_over: true };
        let Answer::Lease { lease: Some(lease), .. } = harness.propose(acquire).await else {
            panic!("no lease")
        };
        harness.token = lease.token;
        harness
    }

    /// Applies the initial configuration with this change.
    pub(crate) async fn configure(&self, change: impl FnOnce(&mut Draft)) {
        let mut draft = self.desk.clone();
        change(&mut draft);

        let tag = Tag::of(7);
        let audit = Box::new(audit());
        let configure = TradingAction::Configure { draft, expected: None, tag, audit };
        let outcome = self.propose(Action::Trading(Box::new(configure))).await;
        let Answer::Trading(answer) = outcome else { panic!("{outcome:?}") };
        assert!(matches!(*answer, TradingAnswer::Configured { .. }), "{answer:?}");
    }

    /// Starts the controller of a node that was just started.
    fn start_controller(&mut self, node: u64) {
        let steady = Instant::now();
        let suspended_ms = self.suspended_ms.clone();
        let steady_ms =
            Arc::new(move || steady.elapsed().as_millis() as u64 + suspended_ms.load(Ordering::Relaxed));

        // Each node uses a host name of its own, by which `set_lines` can break its connections alone.
        let endpoint: Endpoint = parse(&format!("http://from{node}"));
        let transport = self.adapter.open(endpoint, self.lines.clone(), steady_ms);
        let key =
            ApiKey::new(self.identity.api_key, self.identity.secret).map(KeySlot::from).unwrap_or_default();
        let exchange = transport.account(parse("main"), key.clone());
        let accounts = Accounts::from([(parse("main"), Account { venue: parse("sim"), exchange })]);

        let replica = self.cluster.replica(node).clone();
        let spawn = self.cluster.spawner(node);
        let controller = Controller::start(replica, spawn.clone(), spawn, accounts, Arc::new(|_| ()));
        self.gateways.insert(node, Gateway { controller, transport, key });
    }

    /// Changes the lines between these nodes and the exchange.
    pub(crate) async fn set_lines(&self, nodes: impl IntoIterator<Item = u64>, line: Line) {
        for node in nodes {
            self.lines.set(&format!("from{node}"), line).await;
        }
    }

    /// Places an order, and waits until it is open at the exchange.
    pub(crate) async fn place_resting(&mut self) -> OrderId {
        let order = self.buy().await;
        self.until_status(order, &[Status::Open]).await;
        order
    }

    /// Starts a node that was killed, with a new controller.
    pub(crate) async fn restart(&mut self, node: u64) {
        self.gateways.remove(&node);
        self.cluster.start(node).await;
        self.start_controller(node);
    }

    /// Kills the leader and returns it.
    pub(crate) async fn kill_leader(&mut self) -> u64 {
        let leader = self.cluster.leader().await;
        self.cluster.kill(leader).await;
        leader
    }

    /// Returns the node that leads in the newest term. It makes no quorum round, which would be most of the
    /// cost of polling.
    pub(crate) async fn leading(&self) -> &Replica {
        let terms =
            self.cluster.nodes.keys().filter_map(|id| Some((self.cluster.replica(*id).stamp()?.term, *id)));
        match terms.max() {
            Some((_, node)) => self.cluster.replica(node),
            None => self.cluster.replica(self.cluster.leader().await),
        }
    }

    pub(crate) fn any_node(&self) -> u64 {
        *self.cluster.nodes.keys().next().expect("a node runs")
    }

    pub(crate) async fn propose(&self, action: Action) -> Answer {
        self.cluster.propose(self.any_node(), action).await.answer
    }

    /// Waits until the account takes orders in the present term, and returns the time that took.
    pub(crate) async fn until_reconciled(&self) -> Duration {
        let begun = Instant::now();
        let open = async {
            loop {
                let replica = self.leading().await;
                let term = replica.stamp().map_or(0, |stamp| stamp.term);
                let is_open = replica.local().trading().controls().is_reconciled(&parse("main"), term);
                if is_open {
                    return;
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(RESOLVED_WITHIN, open).await.expect("the account is reconciled in time");
        begun.elapsed()
    }

    /// Returns the command for a new order: a buy of 0.01 BTCUSDT at 59,000, which is below the market and so
    /// rests.
    pub(crate) fn submission(&mut self) -> Action {
        self.keys += 1;
        let intent = Intent {
            key: parse(&format!("k{}", self.keys)),
            account: parse("main"),
            strategy: parse("maker"),
            algorithm: parse("quoter"),
            trader: parse("ann"),
            symbol: parse("BTCUSDT"),
            side: Side::Buy,
            order_type: OrderType::Limit,
            time_in_force: Some(TimeInForce::Gtc),
            quantity: parse("0.01"),
            price: Some(parse("59000")),
            stop_price: None,
            reduce_only: false,
            options: Default::default(),
            lease: LeaseName::new("desk").expect("a name"),
            token: self.token,
        };
        let submit =
            Submit { intent, sender: Sender::Cluster, hold_ms: 0, wall_ms: None, state: Default::default() };
        Action::Order(Box::new(OrderAction::Submit(submit)))
    }

    /// Submits the usual order. Returns its id once the log has authorised it, without waiting for the
    /// exchange.
    pub(crate) async fn buy(&mut self) -> OrderId {
        let action = self.submission();
        authorized_order(&self.propose(action).await)
    }

    /// Replaces this order with an identical new one.
    pub(crate) async fn replace(&mut self, order: OrderId) -> OrderId {
        let Action::Order(submission) = self.submission() else { panic!("it submits") };
        let OrderAction::Submit(submit) = *submission else { panic!("it submits") };
        let replace = Replace { cancel: order, submit };
        match self.propose(Action::Order(Box::new(OrderAction::Replace(replace)))).await {
            Answer::Order(answer) => match *answer {
                OrderAnswer::Replacing { order, .. } => order,
                answer => panic!("{answer:?}"),
            },
            answer => panic!("{answer:?}"),
        }
    }

    /// Returns the number of orders with an unknown outcome.
    pub(crate) async fn unresolved(&self) -> usize {
        let replica = self.leading().await;
        let state = replica.local();
        let present = TermAndTime { term: replica.stamp().map_or(0, |stamp| stamp.term), now: state.now() };
        let rows = state.orders().before(OrderId(Serial(u64::MAX)), |stage| !stage.is_settled);
        rows.filter(|row| row.status(present) == Status::SubmitUnknown).count()
    }

    /// Has the bot cancel an order. Fails unless the log authorises that; does not wait for the exchange.
    pub(crate) async fn cancel(&self, order: OrderId) {
        let by = Authority::Lease { lease: LeaseName::new("desk").expect("a name"), token: self.token };
        let cancel = Cancel { order, sender: Sender::Cluster, by, wall_ms: None };
        let answer = self.propose(Action::Order(Box::new(OrderAction::Cancel(cancel)))).await;
        let Answer::Order(answer) = answer else { panic!("{answer:?}") };
        assert!(matches!(*answer, OrderAnswer::Canceling { .. }), "{answer:?}");
    }

    pub(crate) async fn release_lease(&self) {
        self.propose(Action::Release {
            key: key("desk"),
            holder: (*b"bot").into(),
            token: None,
            is_failure: false,
        })
        .await;
    }

    /// Returns the status of the order at the leader.
    pub(crate) async fn status(&self, order: OrderId) -> Status {
        let replica = self.leading().await;
        let state = replica.local();
        let present = TermAndTime { term: replica.stamp().map_or(0, |stamp| stamp.term), now: state.now() };
        state.orders().get(order).expect("it was recorded").status(present)
    }

    /// Returns the number of trades of the order in the log.
    pub(crate) async fn fills(&self, order: OrderId) -> usize {
        let replica = self.leading().await;
        let state = replica.local();
        state.orders().get(order).expect("it was recorded").venue.fills.len()
    }

    /// Waits until the order has one of these statuses, and returns the time that took.
    pub(crate) async fn until_status(&self, order: OrderId, wanted: &[Status]) -> Duration {
        let begun = Instant::now();
        while begun.elapsed() < RESOLVED_WITHIN {
            if wanted.contains(&self.status(order).await) {
                return begun.elapsed();
            }
            sleep(Duration::from_millis(5)).await;
        }
        let withheld = self.order(order).await.venue.withheld.clone();
        panic!("order {order} is {} and not {wanted:?}; withheld: {withheld:?}", self.status(order).await);
    }

    /// Returns the phase of the exchange's circuit breaker at the leader; `None` if the log has no change of
    /// it yet.
    pub(crate) async fn breaker_phase(&self) -> Option<Phase> {
        let replica = self.leading().await;
        replica.local().trading().controls().breaker(&parse("sim")).map(|breaker| breaker.phase)
    }

    /// Waits until the circuit breaker is in this phase.
    pub(crate) async fn until_phase(&self, wanted: Phase) {
        let reached = async {
            loop {
                if self.breaker_phase().await == Some(wanted) {
                    return;
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(RESOLVED_WITHIN, reached).await.expect("the breaker turns in time");
    }

    /// Suspends all machines for this time. Then they go on.
    pub(crate) fn suspend(&self, time: Duration) {
        self.suspended_ms.fetch_add(time.as_millis() as u64, Ordering::Relaxed);
    }

    /// Lets this time pass at the exchange while all machines are suspended.
    pub(crate) fn skip_time(&self, time: Duration) {
        self.suspend(time);
        self.skipped_ms.fetch_add(time.as_millis() as u64, Ordering::Relaxed);
    }

    /// Sends a request without a signature from the address of the nodes, as another program there would. It
    /// uses up their rate limit.
    pub(crate) async fn request_from_same_address(&self, target: &str) {
        let mut socket = self.exchange.connect("nodes");
        let request = format!("GET {target} HTTP/1.1\r\nhost: sim\r\nconnection: close\r\n\r\n");
        socket.write_all(request.as_bytes()).await.expect("the exchange reads");
        socket.read_to_end(&mut Vec::new()).await.expect("the exchange answers");
    }

    /// Returns the number of requests of any kind that the nodes sent to the exchange while they were banned.
    pub(crate) async fn requests_while_banned(&self) -> u64 {
        self.call_simulator("GET", "/ledger", Value::Null).await["requests_while_banned"]
            .as_u64()
            .expect("a number")
    }

    /// Calls the simulator's control API, which injects faults, fills orders, changes settings and shows the
    /// ledger.
    pub(crate) async fn call_simulator(&self, method: &str, path: &str, body: Value) -> Value {
        self.exchange.operate(method, path, &body).await.expect("the operator is answered")
    }

    /// Injects a fault into the next request of this method for a Spot order: `POST` places one, and `DELETE`
    /// cancels one.
    pub(crate) async fn fault_next(&self, method: &str, act: &Value) {
        let fault = json!({"on": "request", "match": {"method": method, "path": "/api/v3/order"}, "do": act});
        self.call_simulator("POST", "/faults", json!({"faults": [fault]})).await;
    }

    /// Fills a resting order at the exchange.
    pub(crate) async fn fill(&self, order: OrderId) {
        let client_order_id = self.client_order_id(order);
        self.call_simulator(
            "POST",
            "/fill",
            json!({"symbol": "BTCUSDT", "client_order_id": client_order_id}),
        )
        .await;
    }

    pub(crate) fn client_order_id(&self, order: OrderId) -> String {
        self.applied_client_order_id(order).expect("a node has recorded it")
    }

    /// Returns `None` while no running node has applied the order, as just after the end of the leader that
    /// authorised it.
    pub(crate) fn applied_client_order_id(&self, order: OrderId) -> Option<String> {
        let mut states = self.cluster.nodes.keys().map(|node| self.cluster.replica(*node).local());
        let id = states.find_map(|state| state.desk().client_order_id(state.orders().get(order)?));
        id.map(|id| id.to_string())
    }

    /// Returns how many requests to place this order have reached the exchange.
    pub(crate) async fn times_sent(&self, order: OrderId) -> usize {
        let (requests, _) = self.times_sent_and_status(order).await;
        requests
    }

    /// Returns the status of an order in the exchange's ledger; `None` if it was never placed.
    pub(crate) async fn status_at_exchange(&self, order: OrderId) -> Option<String> {
        let (_, status) = self.times_sent_and_status(order).await;
        status
    }

    /// Returns how many requests for this new order reached the exchange, and the status of the order there.
    pub(crate) async fn times_sent_and_status(&self, order: OrderId) -> (usize, Option<String>) {
        let id = json!(self.client_order_id(order));
        let ledger = self.call_simulator("GET", "/ledger", Value::Null).await;

        // An order can be placed alone, by a replacement, or as a leg of an OCO list.
        let routes = ["POST /api/v3/order", "POST /api/v3/order/cancelReplace", "POST /api/v3/orderList/oco"];
        let places_order = |request: &&Value| {
            let is_placement = request["door"].as_str().is_some_and(|route| routes.contains(&route));
            let is_leg = request["leg_client_order_ids"].as_array().is_some_and(|legs| legs.contains(&id));
            is_placement && (request["client_order_id"] == id || is_leg)
        };
        let requests = ledger["requests"].as_array().expect("a list").iter().filter(places_order).count();

        let orders = ledger["orders"].as_array().expect("a list").iter();
        let mut orders = orders.filter(|row| row["clientOrderId"] == id);
        let status = orders.next().and_then(|order| order["status"].as_str().map(str::to_owned));
        assert!(orders.next().is_none(), "two orders of one name: {ledger}");
        (requests, status)
    }
}

pub(crate) async fn cluster_with_slow_heartbeat() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.timeouts = Timeouts::from_ms(500, 2_000, 4_000);
    cluster.found(3).await;
    cluster
}

/// Returns the reasons for which the log has refused an order. Panics at any other answer.
pub(crate) fn refusal_reasons(answer: &Answer) -> Vec<Reason> {
    match answer {
        Answer::Order(answer) => match &**answer {
            OrderAnswer::Denied { reasons, .. } | OrderAnswer::Refused { reasons } => reasons.clone(),
            _ => panic!("{answer:?}"),
        },
        _ => panic!("{answer:?}"),
    }
}

/// Returns the id of the order that the log has authorised. Panics at any other answer.
pub(crate) fn authorized_order(answer: &Answer) -> OrderId {
    match answer {
        Answer::Order(answer) => match **answer {
            OrderAnswer::Authorized { order, .. } => order,
            _ => panic!("{answer:?}"),
        },
        _ => panic!("{answer:?}"),
    }
}

/// Returns a Spot desk without limits: one gateway account, one strategy, and the first `symbols` symbols of
/// the exchange.
pub(crate) fn draft(symbols: usize) -> Draft {
    let instrument = Instrument {
        base: parse("BTC"),
        quote: parse("USDT"),
        tick: parse("0.01"),
        step: parse("0.00001"),
        quantity_min: parse("0.00001"),
        quantity_max: parse("100"),
        notional_min: Decimal::ZERO,
        order_types: BTreeSet::from([OrderType::Limit]),
        reference_price: None,
        contract_size: Decimal::ONE,
        market: Market::Spot,
    };
    let account = domain::trading::account::Account {
        id: parse("main"),
        venue: parse("sim"),
        mode: AccountMode::Gateway,
        lease: None,
        window_ms: 2_000,
        bot_reports: Weight::Hint,
        reconciliation: true,
        watch: false,
        on_difference: Default::default(),
        close_on_unknown: false,
        limits: Limits::default(),
        symbol_limits: BTreeMap::new(),
        futures: None,
    };
    let strategy = Strategy {
        id: parse("maker"),
        accounts: BTreeSet::from([parse("main")]),
        lease: LeaseName::new("desk").expect("a name"),
        cancel_after_lease_loss_ms: None,
        symbols: BTreeSet::new(),
        limits: Limits::default(),
        symbol_limits: BTreeMap::new(),
        keep_stops: false,
        protect_positions: false,
        stop_required: None,
        safety_stop_bps: None,
        standbys_min: 0,
    };

    let listed = Symbol::many(symbols.max(2)).into_iter().take(symbols);
    let symbols = listed
        .map(|symbol| {
            (
                parse(&symbol.name),
                Instrument { base: parse(symbol.name.trim_end_matches("USDT")), ..instrument.clone() },
            )
        })
        .collect();
    Draft {
        venues: vec![Venue { id: parse("sim"), kind: parse("binance-spot"), symbols }],
        accounts: vec![account],
        strategies: vec![strategy],
        day_offset_minutes: 0,
    }
}
