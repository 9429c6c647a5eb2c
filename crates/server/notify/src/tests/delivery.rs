//! Receivers that fail, hang, limit the rate or are added later.

use std::time::Duration;

use tokio::time::Instant;

use super::world::{HOOK, NODES, World};
use super::{engage_kill_switch, lose_standby, pass};
use crate::Kind;
use crate::limits::{ENDED_INCIDENTS_MAX, HEARTBEAT_INTERVAL, RETRY_PAUSE_MAX, STOP_TIMEOUT};

const ERROR: &str = "HTTP/1.1 500 No\r\ncontent-length: 0\r\n\r\n";

#[tokio::test(start_paused = true)]
async fn hanging_receiver_delays_nothing() {
    let world = World::start();
    world.add_receiver("slow", Kind::Json);
    // An empty answer never comes.
    world.facts().answers.insert("slow", "");
    world.facts().has_hanging_disks = true;

    engage_kill_switch(&world, "main");
    pass(3).await;
    lose_standby(&world, "grid");
    pass(20).await;
    assert_eq!(world.messages(), ["start kill_switch_engaged", "start standbys_missing"]);

    let began = Instant::now();
    world.facts().isolated.insert(1);
    world.stop(1).await;
    assert_eq!(began.elapsed(), STOP_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn any_node_with_a_route_delivers() {
    for online in NODES {
        let world = World::start();
        world.facts().offline.extend(NODES.into_iter().filter(|node| *node != online));
        lose_standby(&world, "grid");
        pass(30).await;
        assert_eq!(Vec::from_iter(world.requests(HOOK).iter().map(|request| request.node)), [online]);
        NODES.into_iter().for_each(|node| world.kill(node));
    }
}

#[tokio::test(start_paused = true)]
async fn all_nodes_obey_retry_after() {
    let world = World::start();
    world.facts().answers.insert(HOOK, "HTTP/1.1 429 No\r\nretry-after: 40\r\ncontent-length: 0\r\n\r\n");
    engage_kill_switch(&world, "main");
    pass(10).await;
    world.facts().answers.clear();
    pass(40).await;

    let [refused, accepted] = &world.requests(HOOK)[..] else { panic!("{:?}", world.requests(HOOK)) };
    assert!(accepted.at - refused.at >= Duration::from_secs(40));
}

#[tokio::test(start_paused = true)]
async fn failing_receiver_is_reported_and_catches_up() {
    let world = World::start();
    world.add_receiver("broken", Kind::Json);
    world.facts().answers.insert("broken", ERROR);
    engage_kill_switch(&world, "main");
    pass(5).await;
    assert_eq!(world.notifier(1).notes(), []);

    world.facts().desk.kill_switches.clear();
    pass(300).await;
    assert_eq!(world.notifier(1).notes()[0].what, "notifications to broken fail: it answered HTTP 500");

    // The backoff has reached its maximum.
    let of_first = Vec::from_iter(world.requests("broken").into_iter().filter(|request| request.node == 1));
    let pause = of_first[of_first.len() - 1].at - of_first[of_first.len() - 2].at;
    assert!(of_first.len() <= 10 && pause.as_secs().abs_diff(RETRY_PAUSE_MAX.as_secs()) <= 2, "{pause:?}");

    world.heal();
    pass(90).await;
    let all = [
        "start kill_switch_engaged",
        "end kill_switch_engaged",
        "start notification_failed",
        "end notification_failed",
    ];
    assert_eq!([world.messages(), world.messages_of("broken")], [all, all]);
    assert_eq!(world.notifier(1).notes(), []);
}

#[tokio::test(start_paused = true)]
async fn queue_keeps_the_newest_incidents() {
    let world = World::start();
    world.facts().answers.insert(HOOK, ERROR);
    for number in 0..ENDED_INCIDENTS_MAX + 3 {
        engage_kill_switch(&world, &format!("account{number}"));
        pass(4).await;
        world.facts().desk.kill_switches.clear();
    }
    pass(20).await;

    let ledger = world.notifier(1).state.lock().tracker.ledger.clone();
    assert_eq!(
        ledger.incidents.iter().filter(|incident| incident.end.is_some()).count(),
        ENDED_INCIDENTS_MAX
    );

    // Incidents 1 to 3 were dropped.
    assert_eq!(ledger.due(HOOK).unwrap().id.number, 4);
}

#[tokio::test(start_paused = true)]
async fn new_receiver_gets_only_open_incidents() {
    let world = World::start();
    engage_kill_switch(&world, "main");
    pass(5).await;
    world.heal();
    lose_standby(&world, "grid");
    pass(30).await;

    world.add_receiver("new", Kind::Json);
    pass(5).await;
    assert_eq!(world.messages_of("new"), ["start standbys_missing"]);
    // `HOOK` also got the start and the end of the kill switch.
    assert_eq!(world.messages().len(), 3);
}

#[tokio::test(start_paused = true)]
async fn heartbeat_stops_with_the_last_node() {
    let world = World::start();
    world.add_receiver("pulse", Kind::Heartbeat);
    [1, 2].into_iter().for_each(|node| world.kill(node));
    pass(2 * HEARTBEAT_INTERVAL.as_secs() + 1).await;
    // Only node 3 calls: at once, and after each of the two intervals.
    assert_eq!(world.requests("pulse").len(), 3);

    world.kill(3);
    pass(300).await;
    assert_eq!(world.requests("pulse").len(), 3);
}

#[tokio::test(start_paused = true)]
async fn test_resolves_its_pagerduty_incident() {
    let world = World::start();
    world.add_receiver("pager", Kind::Pagerduty);
    world.facts().answers.insert(HOOK, ERROR);
    let tests = world.notifier(1).test("").await;
    assert_eq!([tests[0].error.as_deref(), tests[1].error.as_deref()], [Some("it answered HTTP 500"), None]);

    // A trigger without an answer may have arrived.
    world.facts().answers.insert("pager", "");
    assert!(world.notifier(1).test("pager").await[0].error.is_some());

    let requests = world.requests("pager");
    let actions = Vec::from_iter(requests.iter().map(|request| request.body["event_action"].clone()));
    assert_eq!(actions, ["trigger", "resolve", "trigger", "resolve"]);
    assert!(requests.iter().all(|request| request.body["dedup_key"] == "tenure-01234567-test-1"));
    // `HOOK` got one request, and refused it.
    assert_eq!(world.messages().len() + world.requests(HOOK).len(), 1);
}
