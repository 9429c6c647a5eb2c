//! Disks that fill up: new data needs a majority of voters with free space. Renewals, releases, stops and
//! exits do not.

use std::time::Duration;

use consensus::limits::SURVEY_INTERVAL;
use consensus::{Change, ProposeError};
use domain::orders::command::{Authority, Cancel, OrderAction, OrderAnswer};
use domain::orders::order::Sender;
use domain::orders::{OrderType, PositionSide, Side};
use domain::trading::command::{Adjustment, TradingAction};
use domain::{Action, Answer, BotAction, LeaseName, NodeId, StateChange, StateWrite};
use testing::cluster::{Cluster, audit, key};
use testing::desk::name;
use tokio::time::{sleep, timeout};

use crate::follower_of;
use crate::orders::{acquire, authorized, configure, draft, order, submission};

const RESERVE: u64 = 1 << 20;

/// Nodes check their disks every 2 s and ask each other every 5 s.
const NOTICED_WITHIN: Duration = Duration::from_secs(20);

async fn founded() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.reserve_bytes = RESERVE;
    cluster.found(3).await;
    cluster
}

fn new_data() -> Action {
    Action::Increment { key: key("new"), by: 1 }
}

/// Leaves half of the reserve on the disk of a node.
async fn fill_disk(cluster: &Cluster, id: u64) {
    let space = cluster.disks[&id].mount().space().expect("memory does not fail");
    cluster.disks[&id].set_capacity(space.total - space.available + RESERVE / 2);
    until(async || cluster.replica(id).status().disk_low).await;
}

async fn until(holds: impl AsyncFn() -> bool) {
    let held = async {
        while !holds().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(NOTICED_WITHIN, held).await.expect("in time");
}

async fn rejects_new_data(cluster: &Cluster, at: u64) -> bool {
    match cluster.replica(at).propose(vec![new_data()]).await.remove(0) {
        Ok(_) => false,
        Err(ProposeError::DiskLow) => true,
        Err(error) => panic!("node {at}: {error}"),
    }
}

async fn give_position(cluster: &Cluster, at: u64, quantity: &str) {
    let adjustment = Adjustment {
        account: name("direct"),
        symbol: name("BTCUSDT"),
        position_side: PositionSide::Both,
        from: None,
        to: Some(name("maker")),
        quantity: name(quantity),
        price: Some(name("100")),
    };
    let action = TradingAction::AdjustPosition { adjustment, key: None, audit: Box::new(audit()) };
    cluster.propose(at, Action::Trading(Box::new(action))).await;
}

#[tokio::test(start_paused = true)]
async fn leader_without_space_hands_over() {
    let cluster = founded().await;
    let leader = cluster.leader().await;

    // The first follower with space is drained and would not lead.
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    let drain = Change::Drain { node: NodeId(others[0]), undo: false };
    cluster.replica(leader).change(drain, audit()).await.expect("drained");
    fill_disk(&cluster, leader).await;
    until(async || cluster.leader().await == others[1]).await;

    // Each node has surveyed the disks of the others by then.
    sleep(SURVEY_INTERVAL).await;
    for id in 1..=3 {
        assert!(!rejects_new_data(&cluster, id).await, "two of three disks have space");
    }
}

#[tokio::test(start_paused = true)]
async fn new_data_needs_a_majority_with_space() {
    let cluster = founded().await;
    let leader = cluster.leader().await;
    let spacious = follower_of(leader);
    cluster.propose(leader, new_data()).await;

    for id in (1..=3).filter(|id| *id != spacious) {
        fill_disk(&cluster, id).await;
    }
    for id in 1..=3 {
        until(async || rejects_new_data(&cluster, id).await).await;
    }
    until(async || cluster.replica(spacious).local().monitor().is_disk_low()).await;

    // Existing data can be deleted through every node.
    let remove = Action::Remove { keys: vec![key("new")], holder: None };
    assert_eq!(cluster.propose(spacious, remove).await.answer, Answer::Count(1));

    // A second disk with space makes a majority again.
    cluster.disks[&leader].set_capacity(u64::MAX);
    for id in 1..=3 {
        until(async || !rejects_new_data(&cluster, id).await).await;
    }
    until(async || !cluster.replica(spacious).local().monitor().is_disk_low()).await;
}

#[tokio::test(start_paused = true)]
async fn low_disk_traps_no_position() {
    let cluster = founded().await;
    let leader = cluster.leader().await;
    let mut desk = draft(0);
    let instrument = desk.venues[0].symbols.values_mut().next().expect("the desk has a symbol");
    instrument.order_types.insert(OrderType::StopLossLimit);
    configure(&cluster, leader, desk).await;

    give_position(&cluster, leader, "2").await;

    for id in 1..=3 {
        fill_disk(&cluster, id).await;
    }
    let leader = cluster.leader().await;
    until(async || rejects_new_data(&cluster, leader).await).await;

    // The bot starts only now, as after a crash.
    let token = acquire(&cluster, leader).await;
    let sale = |number, stop_price: Option<&str>| {
        let OrderAction::Submit(mut submit) = submission("direct", number, token) else { unreachable!() };
        submit.intent.side = Side::Sell;
        submit.intent.quantity = name("1");
        if let Some(stop_price) = stop_price {
            submit.intent.order_type = OrderType::StopLossLimit;
            submit.intent.stop_price = Some(name(stop_price));
        }
        OrderAction::Submit(submit)
    };
    let is_refused = async |action| {
        let result = cluster.replica(leader).propose(vec![Action::Order(Box::new(action))]).await.remove(0);
        matches!(result, Err(ProposeError::DiskLow))
    };

    // One half of the position gets a stop, and the other half is sold.
    let stop = authorized(&order(&cluster, leader, sale(2, Some("100"))).await);
    let exit = authorized(&order(&cluster, leader, sale(3, None)).await);
    assert_eq!(order(&cluster, leader, sale(3, None)).await, OrderAnswer::Existing { order: exit });

    assert!(is_refused(sale(4, None)).await, "nothing is left to sell");
    assert!(is_refused(submission("direct", 5, token)).await, "a purchase is an entry");

    // The bot moves its stop.
    let lease = LeaseName::new("desk").expect("a name");
    let by = Authority::Lease { lease: lease.clone(), token };
    let cancel = Cancel { order: stop, sender: Sender::Bot, by, wall_ms: None };
    order(&cluster, leader, OrderAction::Cancel(cancel)).await;
    authorized(&order(&cluster, leader, sale(6, Some("101"))).await);

    // Its successor must learn of that.
    let change = StateChange([("stop".into(), Some(b"101".as_slice().into()))].into());
    let write = StateWrite { lease, token, guard: None, clear: None, change, claimed: Vec::new() };
    let saved = cluster.propose(leader, Action::Bot(Box::new(BotAction::WriteState(write)))).await;
    assert!(!matches!(saved.answer, Answer::Refused(_)), "{saved:?}");
}

#[tokio::test(start_paused = true)]
async fn low_disk_gives_back_log_and_older_snapshot() {
    let mut cluster = Cluster::new();
    cluster.reserve_bytes = RESERVE;
    cluster.snapshot_entries = 50;
    cluster.found(3).await;
    let leader = cluster.leader().await;
    for _ in 0..200 {
        cluster.propose(leader, new_data()).await;
    }

    let snapshots =
        |id: u64| cluster.disks[&id].names().iter().filter(|name| name.ends_with(".snap")).count();
    let low = follower_of(leader);
    until(async || snapshots(low) == 2).await;
    assert_eq!(cluster.replica(low).status().purged, 0, "the log is kept for nodes that were away");

    fill_disk(&cluster, low).await;
    until(async || snapshots(low) == 1 && cluster.replica(low).status().purged > 0).await;
}
