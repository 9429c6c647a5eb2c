//! Orders that have moved to the history are found like those in memory: by list, id, key and watch.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use domain::orders::report::Weight;
use domain::trading::limits::Limits;
use domain::{Action, Expiry, Key, SetCondition};
use store::{Error, HistoryIndex, IndexPage, IndexQuery, IndexedRecord, MemoryIndex, SealedFile};
use tokio_stream::StreamExt;
use tonic::Request;
use wire::v1::get_order_request::Which;
use wire::v1::{self, order_service_server::OrderService};

use testing::desk::{draft, name};
use testing::node::WALL_MS;

use crate::fixture::Fixture;

/// A closed order moves to the history a day after it was settled.
const OVER_A_DAY: Duration = Duration::from_secs(25 * 60 * 60);

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of fills with which an order fills a sealed file of its own.
const FILLS_OF_A_LONG_ORDER: usize = 160;

const FILLS_OF_A_REPORT: usize = 80;

/// Starts a desk that trusts the reports of its bots, with a maximum quantity of 10.
async fn desk(index: Box<dyn HistoryIndex>) -> Fixture {
    let fixture = Fixture::with_index(index).await;
    let mut draft = draft("desk");
    for account in &mut draft.accounts {
        account.bot_reports = Weight::Evidence;
        account.limits = Limits { quantity_max: Some(name("10")), ..Limits::default() };
    }
    fixture.configure(draft).await;
    fixture
}

fn by_id(order_id: u64) -> Option<v1::order_report::Which> {
    Some(v1::order_report::Which::OrderId(order_id))
}

impl Fixture {
    /// Creates an order that is filled by this number of trades.
    async fn filled(&self, key: &str, trades: usize) -> u64 {
        // Up to the desk's limit of 10 each trade fills 1. A long order fills those 10 in 160 trades of
        // 0.0625.
        let quantity = trades.to_string();
        let order = v1::NewOrder { quantity: "10".into(), ..self.order(key) };
        let order = if trades > 10 { order } else { v1::NewOrder { quantity, ..order } };
        let id = self.authorize(order.clone()).await.unwrap().order.unwrap().order_id;
        let each = if trades > 10 { "0.0625" } else { "1" };
        let fills = (0..trades).map(|number| v1::Fill {
            trade_id: format!("{id}-{number}"),
            venue_order_id: format!("v{id}"),
            quantity: each.into(),
            price: "100".into(),
            ..Default::default()
        });
        let fills: Vec<_> = fills.collect();

        let venue_order_id = Some(format!("v{id}"));
        let report_of = |fills: &[v1::Fill]| v1::OrderReport {
            which: by_id(id),
            venue_order_id: venue_order_id.clone(),
            fills: fills.to_vec(),
            ..Default::default()
        };
        let mut reports: Vec<_> = fills.chunks(FILLS_OF_A_REPORT).map(report_of).collect();
        let last = reports.last_mut().unwrap();
        last.ended = v1::OrderStatus::Filled.into();
        last.cumulative_quantity = Some(order.quantity);

        let reply = self.report(reports).await.unwrap();
        let last = reply.results.last().unwrap();
        assert_eq!(last.order.as_ref().unwrap().status(), v1::OrderStatus::Filled, "{reply:?}");
        id
    }

    async fn canceled(&self, key: &str) -> u64 {
        let id = self.opened(key).await.order_id;
        let report = v1::OrderReport {
            which: by_id(id),
            ended: v1::OrderStatus::Canceled.into(),
            cumulative_quantity: Some("0".into()),
            ..Default::default()
        };
        self.report(vec![report]).await.unwrap();
        id
    }

    /// Submits an order that a limit denies. Returns its id in the history.
    async fn denied(&self, key: &str) -> u64 {
        let refused = self.authorize(v1::NewOrder { quantity: "11".into(), ..self.order(key) }).await;
        let refused = refused.unwrap_err();
        use tonic_types::StatusExt;
        refused.get_details_error_info().unwrap().metadata["order_id"].parse().unwrap()
    }

    /// Applies a command, so that due orders move to the history.
    pub(crate) async fn tick(&self) {
        let key = Key::new(0, b"tick".as_slice());
        let (condition, expiry) = (SetCondition::Always, Expiry::Never);
        let set = Action::Set { key, value: (*b"").into(), condition, expiry, previous: false };
        // A command that was proposed before the clock was advanced arrives too late.
        let _ = self.replica.propose(vec![set]).await;
    }

    /// Advances the clock by a day, and waits until only `left` orders are in memory.
    async fn archive(&self, left: usize) {
        self.pass(OVER_A_DAY);
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while self.replica.local().orders().len() > left {
            assert!(Instant::now() < deadline, "{} orders in memory", self.replica.local().orders().len());
            self.tick().await;
        }
    }

    /// Waits until the index has every sealed file.
    async fn indexed(&self) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while self.replica.local().history().sealed_count() != self.replica.archive().indexed() {
            assert!(Instant::now() < deadline, "{} files", self.replica.archive().indexed());
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Returns the orders of all pages.
    async fn listed(&self, request: v1::ListOrdersRequest) -> Vec<v1::Order> {
        self.try_listed(request).await.unwrap()
    }

    async fn try_listed(&self, mut request: v1::ListOrdersRequest) -> Result<Vec<v1::Order>, tonic::Status> {
        let mut orders = Vec::new();
        loop {
            let page = self.orders.list(Request::new(request.clone())).await?.into_inner();
            orders.extend(page.orders);
            if page.next_before == 0 {
                return Ok(orders);
            }
            request.before = page.next_before;
        }
    }

    async fn ids(&self, request: v1::ListOrdersRequest) -> Vec<u64> {
        self.listed(request).await.iter().map(|order| order.order_id).collect()
    }
}

fn archived(order: &v1::Order) -> bool {
    order.flags.iter().any(|flag| flag == "archived")
}

/// Removes the fields that change when an order moves to the history.
fn without_archive_marks(mut order: v1::Order) -> v1::Order {
    order.flags.retain(|flag| flag != "archived");
    order.updated_at_ms = 0;
    order
}

#[tokio::test(flavor = "multi_thread")]
async fn archived_orders_stay_listed() {
    let fixture = desk(Box::<MemoryIndex>::default()).await;
    let mut ids = Vec::new();
    for number in 0..4 {
        ids.push(fixture.filled(&format!("short-{number}"), 2).await);
        ids.push(fixture.canceled(&format!("canceled-{number}")).await);
        ids.push(fixture.denied(&format!("denied-{number}")).await);
        ids.push(fixture.filled(&format!("long-{number}"), FILLS_OF_A_LONG_ORDER).await);
    }
    let open = fixture.opened("open").await.order_id;
    ids.push(open);
    ids.reverse();

    // The lease would expire during the day, and the open order become orphaned then.
    fixture
        .run(Action::Release {
            key: Key::new(0, b"desk".as_slice()),
            holder: (*b"bot").into(),
            token: None,
            is_failure: false,
        })
        .await;
    let page = |limit| v1::ListOrdersRequest { limit, ..Default::default() };
    let before = fixture.listed(page(3)).await;
    assert_eq!(before.iter().map(|order| order.order_id).collect::<Vec<_>>(), ids);
    // A denied order goes to the history at once.
    assert!(before.iter().all(|order| archived(order) == (order.status() == v1::OrderStatus::Denied)));

    fixture.archive(1).await;
    // Each of the four long orders fills a history file, which is then sealed.
    assert!(fixture.replica.local().history().sealed_count() >= 4);
    for limit in [1, 3, 1000] {
        let after = fixture.listed(page(limit)).await;
        assert!(after.iter().all(|order| archived(order) == (order.order_id != open)));
        let stripped =
            |orders: &[v1::Order]| orders.iter().cloned().map(without_archive_marks).collect::<Vec<_>>();
        assert_eq!(stripped(&after), stripped(&before), "pages of {limit}");
        // The first pass may find them in the last sealed file, the later ones find them in the index.
        fixture.indexed().await;
    }

    for order in &before {
        let key = v1::StrategyKey { strategy: order.strategy.clone(), key: order.key.clone() };
        let client = Which::ClientOrderId(order.client_order_id.clone());
        for which in [Which::OrderId(order.order_id), client, Which::Key(key)] {
            let found = fixture.get_by(which.clone()).await.unwrap();
            assert_eq!(without_archive_marks(found), without_archive_marks(order.clone()), "{which:?}");
        }
    }
    assert!(fixture.get(1).await.is_err(), "that is no order");
    // A client order id of another cluster must not be found.
    let other = format!("q{}", "z".repeat(15));
    assert!(fixture.get_by(Which::ClientOrderId(other)).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn list_filters_cover_history() {
    let fixture = desk(Box::<MemoryIndex>::default()).await;
    let mut by_status: [Vec<u64>; 3] = Default::default();
    for number in 0..3 {
        by_status[0].push(fixture.filled(&format!("f{number}"), FILLS_OF_A_LONG_ORDER).await);
        by_status[1].push(fixture.canceled(&format!("c{number}")).await);
        by_status[2].push(fixture.denied(&format!("d{number}")).await);
    }
    by_status.iter_mut().for_each(|ids| ids.reverse());
    let [filled, canceled, denied] = by_status;
    let all = |lists: &[&Vec<u64>]| {
        let mut ids: Vec<u64> = lists.iter().flat_map(|ids| ids.iter().copied()).collect();
        ids.sort_unstable_by(|one, other| other.cmp(one));
        ids
    };
    let every = all(&[&filled, &canceled, &denied]);
    let by = |change: fn(&mut v1::ListOrdersRequest)| {
        let mut request = v1::ListOrdersRequest { limit: 2, ..Default::default() };
        change(&mut request);
        request
    };
    use v1::OrderStatus::{Canceled, Denied, Filled, Open, Rejected};
    let cases = [
        (by(|_| ()), every.clone()),
        (by(|request| request.account = "bots".into()), every.clone()),
        (by(|request| request.account = "desk".into()), vec![]),
        (by(|request| request.strategy = "mm".into()), every.clone()),
        (by(|request| request.strategy = "other".into()), vec![]),
        (by(|request| request.symbol = "BTCUSDT".into()), every.clone()),
        (by(|request| request.symbol = "ETHUSDT".into()), vec![]),
        (by(|request| request.statuses = vec![Filled.into()]), filled.clone()),
        (by(|request| request.statuses = vec![Denied.into(), Canceled.into()]), all(&[&canceled, &denied])),
        (by(|request| request.statuses = vec![Open.into(), Filled.into()]), filled.clone()),
        (by(|request| request.statuses = vec![Rejected.into(), Open.into()]), vec![]),
        (by(|request| request.unresolved = true), vec![]),
        (by(|request| request.from_ms = Some(WALL_MS)), every.clone()),
        (by(|request| request.from_ms = Some(WALL_MS + 1)), vec![]),
        (by(|request| request.to_ms = Some(WALL_MS)), vec![]),
        (by(|request| (request.from_ms, request.to_ms) = (Some(WALL_MS), Some(WALL_MS + 1))), every.clone()),
        (
            by(|request| (request.account, request.statuses) = ("bots".into(), vec![Canceled.into()])),
            canceled.clone(),
        ),
    ];
    for (request, expected) in &cases {
        assert_eq!(fixture.ids(request.clone()).await, *expected, "in memory: {request:?}");
    }
    fixture.archive(0).await;
    for (request, expected) in &cases {
        assert_eq!(fixture.ids(request.clone()).await, *expected, "at hand: {request:?}");
    }
    fixture.indexed().await;
    for (request, expected) in &cases {
        assert_eq!(fixture.ids(request.clone()).await, *expected, "in the index: {request:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn archiving_neither_hides_nor_repeats_orders() {
    let fixture = desk(Box::<MemoryIndex>::default()).await;
    let mut ids = Vec::new();
    for number in 0..200 {
        let trades = if number % 16 == 0 { FILLS_OF_A_LONG_ORDER } else { 1 };
        ids.push(fixture.filled(&format!("k{number}"), trades).await);
    }
    ids.reverse();
    fixture.pass(OVER_A_DAY);

    // Orders move to the history while lists are read, also between two pages of one list. The last list
    // begins after all have moved and are indexed.
    let is_done = AtomicBool::new(false);
    let archiving = async {
        while !fixture.replica.local().orders().is_empty() {
            fixture.tick().await;
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        fixture.indexed().await;
        is_done.store(true, Relaxed);
    };
    let listing = async {
        let mut seen_archived = BTreeSet::new();
        for limit in (1..).map(|number| 1 + number % 37) {
            let was_done = is_done.load(Relaxed);
            let orders = fixture.listed(v1::ListOrdersRequest { limit, ..Default::default() }).await;
            assert_eq!(orders.iter().map(|order| order.order_id).collect::<Vec<_>>(), ids, "{limit}");
            seen_archived.insert(orders.iter().filter(|order| archived(order)).count());
            if was_done {
                return seen_archived;
            }
        }
        unreachable!("it goes on without an end")
    };
    let ((), seen_archived) = tokio::join!(archiving, listing);
    assert!(seen_archived.contains(&200));
}

#[tokio::test(flavor = "multi_thread")]
async fn key_finds_latest_order() {
    let fixture = desk(Box::<MemoryIndex>::default()).await;
    let by_key = |key: &str| Which::Key(v1::StrategyKey { strategy: "mm".into(), key: key.into() });
    let first = fixture.denied("k").await;
    assert_eq!(fixture.get_by(by_key("k")).await.unwrap().order_id, first);
    // A denied order does not use its key up.
    let second = fixture.denied("k").await;
    assert_eq!(fixture.get_by(by_key("k")).await.unwrap().order_id, second);
    let filled = fixture.filled("k", 1).await;
    assert_eq!(fixture.get_by(by_key("k")).await.unwrap().order_id, filled);
    fixture.archive(0).await;
    let found = fixture.get_by(by_key("k")).await.unwrap();
    assert_eq!((found.order_id, found.status()), (filled, v1::OrderStatus::Filled));
    assert!(archived(&found) && found.fills.len() == 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_resumes_from_history() {
    let mut fixture = desk(Box::<MemoryIndex>::default()).await;
    let before = fixture.filled("before", 1).await;
    let after_serial = fixture.get(before).await.unwrap().serial;
    let mut expected = Vec::new();
    for number in 0..3 {
        expected.push(fixture.filled(&format!("long-{number}"), FILLS_OF_A_LONG_ORDER).await);
        expected.push(fixture.denied(&format!("denied-{number}")).await);
        expected.push(fixture.canceled(&format!("canceled-{number}")).await);
    }
    let mut stream = fixture.watched(after_serial).await;
    let received = receive(&mut stream, expected.len()).await;
    assert_eq!(received.iter().map(|(order, _)| order.order_id).collect::<Vec<_>>(), expected);
    fixture.archive(0).await;

    let again = receive(&mut fixture.watched(after_serial).await, expected.len()).await;
    let stripped = |received: &[(v1::Order, u64)]| {
        received
            .iter()
            .map(|(order, resume)| (without_archive_marks(order.clone()), *resume))
            .collect::<Vec<_>>()
    };
    assert_eq!(stripped(&again), stripped(&received));

    // A watch that resumes after the fifth of the nine orders gets the other four.
    let rest = receive(&mut fixture.watched(again[4].1).await, 4).await;
    assert_eq!(stripped(&rest), stripped(&received[5..]));

    // A move to the history is not a change, and the earlier watch continues.
    fixture.take_the_lease().await;
    let refused = fixture.denied("another").await;
    assert_eq!(receive(&mut stream, 1).await[0].0.order_id, refused);
}

type Stream = <api::Orders as OrderService>::WatchStream;

impl Fixture {
    async fn watched(&self, after_serial: u64) -> Stream {
        let request = v1::WatchOrdersRequest { after_serial, ..Default::default() };
        self.orders.watch(Request::new(request)).await.unwrap().into_inner()
    }
}

/// Receives `count` orders, each with the sequence number to resume after.
async fn receive(stream: &mut Stream, count: usize) -> Vec<(v1::Order, u64)> {
    let mut received = Vec::new();
    while received.len() < count {
        let next = tokio::time::timeout(WAIT_TIMEOUT, stream.next()).await.unwrap().unwrap().unwrap();
        received.push((next.order.unwrap(), next.resume_after));
    }
    received
}

/// An in-memory index that can report an error once, and can delay new files.
#[derive(Clone, Default)]
struct FaultyIndex(Arc<Faults>);

#[derive(Default)]
struct Faults {
    index: MemoryIndex,
    is_unfit: AtomicBool,
    is_paused: AtomicBool,
}

impl HistoryIndex for FaultyIndex {
    fn verify_after_start(&self, sealed: &[SealedFile]) -> Result<u64, Error> {
        self.0.index.verify_after_start(sealed)
    }

    fn add(&self, file: &SealedFile, records: &[IndexedRecord]) -> Result<(), Error> {
        while self.0.is_paused.load(Relaxed) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.0.index.add(file, records)
    }

    fn query(&self, query: &IndexQuery) -> Result<IndexPage, Error> {
        if self.0.is_unfit.swap(false, Relaxed) {
            return Err(Error::Unfit { why: "a row of it cannot be read".into() });
        }
        self.0.index.query(query)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_fail_while_history_reindexes() {
    let faulty = FaultyIndex::default();
    let fixture = desk(Box::new(faulty.clone())).await;
    for number in 0..4 {
        fixture.filled(&format!("k{number}"), FILLS_OF_A_LONG_ORDER).await;
    }
    let open = fixture.opened("open").await.order_id;
    fixture.archive(1).await;
    fixture.indexed().await;
    let all = v1::ListOrdersRequest::default();
    let before = fixture.listed(all.clone()).await;
    assert_eq!(before.len(), 5);

    // One failed query makes the node rebuild its index, and the pause keeps that from finishing.
    faulty.0.is_paused.store(true, Relaxed);
    faulty.0.is_unfit.store(true, Relaxed);
    for _ in 0..3 {
        let refused = fixture.try_listed(all.clone()).await.unwrap_err();
        assert_eq!(api::reason_of(&refused), Some(api::Reason::HistoryIncomplete), "{refused:?}");
        assert_eq!(refused.code(), tonic::Code::Unavailable);
        assert!(refused.message().contains("still indexing"), "{refused:?}");
    }

    // Queries that cannot concern the history are still answered.
    let living = v1::ListOrdersRequest { statuses: vec![v1::OrderStatus::Open.into()], ..all.clone() };
    assert_eq!(fixture.ids(living).await, [open]);
    assert_eq!(fixture.get(open).await.unwrap().order_id, open);
    assert!(fixture.get(before[1].order_id).await.is_err());

    faulty.0.is_paused.store(false, Relaxed);
    fixture.indexed().await;
    let ids = |orders: &[v1::Order]| orders.iter().map(|order| order.order_id).collect::<Vec<_>>();
    assert_eq!(ids(&fixture.listed(all).await), ids(&before));
}
