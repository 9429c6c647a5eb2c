//! A single-node cluster with a desk: venue `sim` with BTCUSDT, the direct account `bots`, the gateway
//! account `desk`, and strategy `mm` on both.

use std::sync::Arc;
use std::time::Duration;

use api::Orders;
use consensus::Replica;
use domain::orders::command::OrderAction;
use domain::orders::report::ReportSource;
use domain::orders::{Fact, OrderId, Report, Tag};
use domain::trading::Draft;
use domain::trading::command::{TradingAction, TradingAnswer};
use domain::{Action, Answer, FeatureLevel, Key, Serial};
use store::{FaultyDisk, HistoryIndex, MemoryIndex};
use testing::desk::{audit, draft, name};
use testing::node::{self, NoPeers, TestClock, WALL_MS, member, wait_for_active};
use tokio::runtime::{Builder, Runtime};
use tonic::{Request, Response, Status};
use wire::v1::{self, order_service_server::OrderService};

pub(crate) struct Fixture {
    pub(crate) replica: Replica,
    pub(crate) orders: Orders,
    /// Fencing token of the lease `desk`, which authorises all trades.
    pub(crate) token: u64,
    clock: TestClock,
}

impl Fixture {
    /// Starts a cluster with an active leader and a desk, and acquires the desk's lease.
    pub(crate) async fn new() -> Self {
        Self::with_index(Box::<MemoryIndex>::default()).await
    }

    /// Like [`Fixture::new`], with this index of the history.
    pub(crate) async fn with_index(index: Box<dyn HistoryIndex>) -> Self {
        Self::initialise(index, FeatureLevel::NEWEST).await
    }

    /// Like [`Fixture::new`], at this feature level.
    pub(crate) async fn at_level(level: FeatureLevel) -> Self {
        Self::initialise(Box::<MemoryIndex>::default(), level).await
    }

    async fn initialise(index: Box<dyn HistoryIndex>, level: FeatureLevel) -> Self {
        let clock = TestClock::default();
        let replica = start(clock.clone(), index, level).await;
        replica.init(&[member(1)]).await.unwrap();
        wait_for_active(&replica).await;
        let orders = Orders::new(replica.clone(), Arc::new(|| WALL_MS));
        let mut fixture = Self { replica, orders, token: 0, clock };
        fixture.configure(draft("desk")).await;
        fixture.take_the_lease().await;
        fixture
    }

    pub(crate) async fn take_the_lease(&mut self) {
        let (key, holder) = (Key::new(0, *b"desk"), (*b"bot").into());
        let acquire = Action::Acquire { key, holder, ttl_ms: 600_000, take_over: false };
        match self.run(acquire).await {
            Answer::Lease { granted: true, lease: Some(lease) } => self.token = lease.token.as_u64(),
            other => panic!("{other:?}"),
        }
    }

    /// Gives the lease `desk` a holder that reports and a fit standby, for a few seconds.
    pub(crate) fn prepare_hand_over(&self) {
        let standbys = self.replica.standbys();
        standbys.report("desk", self.token, v1::HolderReport::default());
        standbys.announce("desk", v1::Standby { holder: "spare".into(), ..Default::default() });
    }

    /// Advances the log's clock.
    pub(crate) fn pass(&self, time: Duration) {
        self.clock.skip(time);
    }

    pub(crate) async fn run(&self, action: Action) -> Answer {
        self.replica.propose(vec![action]).await.pop().unwrap().unwrap().answer
    }

    pub(crate) async fn trading(&self, action: TradingAction) -> TradingAnswer {
        match self.run(Action::Trading(Box::new(action))).await {
            Answer::Trading(answer) => *answer,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) async fn configure(&self, draft: Draft) {
        let configure = TradingAction::Configure { draft, expected: None, tag: Tag::of(1), audit: audit() };
        let answer = self.trading(configure).await;
        assert!(matches!(answer, TradingAnswer::Configured { .. }), "{answer:?}");
        // There is no exchange, so mark the account as reconciled.
        let term = self.replica.status().term;
        self.trading(TradingAction::RecordReconciled { account: name("desk"), term }).await;
    }

    /// Returns a limit order for 1 BTCUSDT at 100 on the direct account.
    pub(crate) fn order(&self, key: &str) -> v1::NewOrder {
        v1::NewOrder {
            key: key.into(),
            account: "bots".into(),
            strategy: "mm".into(),
            algorithm: "maker".into(),
            trader: "ann".into(),
            symbol: "BTCUSDT".into(),
            side: v1::Side::Buy.into(),
            r#type: v1::OrderType::Limit.into(),
            time_in_force: v1::TimeInForce::Unspecified.into(),
            quantity: "1".into(),
            price: Some("100".into()),
            stop_price: None,
            reduce_only: false,
            lease: "desk".into(),
            token: self.token,
            ..v1::NewOrder::default()
        }
    }

    /// Returns the same order on the gateway account.
    pub(crate) fn gateway_order(&self, key: &str) -> v1::NewOrder {
        v1::NewOrder { account: "desk".into(), ..self.order(key) }
    }

    pub(crate) async fn authorize(&self, order: v1::NewOrder) -> Result<v1::AuthorizeResponse, Status> {
        let request = v1::AuthorizeRequest { order: Some(order), ..Default::default() };
        self.orders.authorize(Request::new(request)).await.map(Response::into_inner)
    }

    pub(crate) async fn submit(&self, order: v1::NewOrder) -> Result<v1::SubmitResponse, Status> {
        let request = v1::SubmitRequest { order: Some(order), ..Default::default() };
        self.orders.submit(Request::new(request)).await.map(Response::into_inner)
    }

    /// Authorises an order of the direct account.
    pub(crate) async fn authorized(&self, key: &str) -> v1::Order {
        self.authorize(self.order(key)).await.unwrap().order.unwrap()
    }

    /// Authorises an order, and reports that the venue has acknowledged it.
    pub(crate) async fn opened(&self, key: &str) -> v1::Order {
        let which = Some(v1::order_report::Which::OrderId(self.authorized(key).await.order_id));
        let report = v1::OrderReport { which, acknowledged: true, ..Default::default() };
        self.report(vec![report]).await.unwrap().results[0].order.clone().unwrap()
    }

    pub(crate) async fn cancel(&self, order_id: u64) -> Result<v1::CancelResponse, Status> {
        let which = Some(v1::cancel_request::Which::OrderId(order_id));
        let (lease, token) = ("desk".into(), self.token);
        let request = v1::CancelRequest { which, lease, token, ..Default::default() };
        self.orders.cancel(Request::new(request)).await.map(Response::into_inner)
    }

    pub(crate) async fn get(&self, order_id: u64) -> Result<v1::Order, Status> {
        self.get_by(v1::get_order_request::Which::OrderId(order_id)).await
    }

    pub(crate) async fn get_by(&self, which: v1::get_order_request::Which) -> Result<v1::Order, Status> {
        let request = Request::new(v1::GetOrderRequest { which: Some(which) });
        self.orders.get(request).await.map(|response| response.into_inner().order.unwrap())
    }

    pub(crate) async fn list(&self, request: v1::ListOrdersRequest) -> v1::ListOrdersResponse {
        self.orders.list(Request::new(request)).await.unwrap().into_inner()
    }

    /// Logs a fact as the leader does when the exchange has answered.
    pub(crate) async fn venue_reports(&self, order_id: u64, fact: Fact) {
        let row = self.replica.local().orders().get(OrderId(Serial(order_id))).cloned().unwrap();
        self.run(Action::Order(Box::new(OrderAction::Report(Report::of(&row, ReportSource::Venue, fact)))))
            .await;
    }

    pub(crate) async fn report(&self, reports: Vec<v1::OrderReport>) -> Result<v1::ReportResponse, Status> {
        let request = v1::ReportRequest { reports, ..Default::default() };
        self.orders.report(Request::new(request)).await.map(Response::into_inner)
    }
}

/// Starts a node whose tasks then stand still, because nothing polls their runtime. Every request waits.
pub(crate) fn stuck() -> (Replica, Runtime) {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    std::thread::spawn(|| (runtime.block_on(Fixture::new()).replica, runtime)).join().unwrap()
}

async fn start(clock: TestClock, index: Box<dyn HistoryIndex>, level: FeatureLevel) -> Replica {
    node::start(1, &FaultyDisk::new(1), clock, Arc::new(NoPeers), index, level).await
}
