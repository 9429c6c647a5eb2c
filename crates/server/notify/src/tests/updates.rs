//! Incidents that become worse, that are repeated, or that were stored without a revision.

use serde_json::{Value, json};
use wire::v1::{self, TradingMode};

use super::world::{DAY_MS, HOOK, NODES, World};
use super::{engage_kill_switch, lose_standby, obstruct, pass, raise, set_mode};
use crate::limits::{CHANGE_DELAY, REPEAT_INTERVAL, SUBJECTS_MAX};

#[tokio::test(start_paused = true)]
async fn only_stricter_mode_is_news() {
    let world = World::start();
    for mode in [TradingMode::ReduceOnly, TradingMode::Halted, TradingMode::ReduceOnly, TradingMode::Halted] {
        set_mode(&world, mode);
        pass(30).await;
    }
    world.heal();
    pass(30).await;
    assert_eq!(world.messages(), ["start mode_restricted", "worse mode_restricted", "end mode_restricted"]);

    let requests = world.requests(HOOK);
    assert_eq!([&requests[0].body["severity"], &requests[1].body["severity"]], ["warning", "critical"]);
    assert_eq!(
        [&requests[1].body["event"], &requests[1].body["what"]],
        ["start", "the mode of all is halted"]
    );
    assert!(requests.iter().all(|request| request.body["incident"] == requests[0].body["incident"]));
}

#[tokio::test(start_paused = true)]
async fn worse_problem_ends_no_incident() {
    for (earlier, worse) in [
        ("disk_filling", "disk_low"),
        ("backup_at_risk", "backup_stale"),
        ("drill_overdue", "drill_failed"),
        ("exchange_flapping", "exchange_down"),
    ] {
        let world = World::start();
        for code in [earlier, worse] {
            world.heal();
            raise(&world, code, "subject");
            pass(90).await;
        }
        assert_eq!(world.messages(), [format!("start {earlier}"), format!("start {worse}")]);

        world.heal();
        pass(90).await;
        assert!(world.messages().contains(&format!("end {earlier}")), "{:?}", world.messages());
    }
}

#[tokio::test(start_paused = true)]
async fn days_repeat_only_critical_problem() {
    let world = World::start();
    world.facts().desk.certificates =
        vec![v1::Certificate { ends_unix_ms: 20 * DAY_MS, ..Default::default() }];
    pass(70).await;

    // The certificate is critical from day 13 on.
    for days in [5, 5, 5, 1] {
        world.facts().clock_ahead_ms += days * DAY_MS;
        pass(30).await;
    }
    assert_eq!(
        world.messages(),
        ["start certificate_expiring", "worse certificate_expiring", "repeated certificate_expiring"]
    );
}

#[tokio::test(start_paused = true)]
async fn swinging_clock_repeats_once() {
    let world = World::start();
    raise(&world, "stop_failed", "main");
    for clock_ahead_ms in [DAY_MS, 0].into_iter().cycle().take(20) {
        pass(10).await;
        world.facts().clock_ahead_ms = clock_ahead_ms;
    }
    assert_eq!(world.messages(), ["start stop_failed", "repeated stop_failed"]);

    // The clock stays behind, so the running time counts.
    pass(REPEAT_INTERVAL.as_secs()).await;
    assert_eq!(world.messages()[2..], ["repeated stop_failed"]);
}

#[tokio::test(start_paused = true)]
async fn short_worsening_sends_nothing() {
    let world = World::start();
    let expire_in = |days: i64| {
        let certificate = v1::Certificate { ends_unix_ms: days * DAY_MS, ..Default::default() };
        world.facts().desk.certificates = vec![certificate];
    };
    for _ in 0..3 {
        expire_in(20);
        pass(70).await;
        // A warning that is old enough for a repetition gets none while it is briefly critical.
        world.facts().clock_ahead_ms += DAY_MS;
        expire_in(2);
        pass(CHANGE_DELAY.as_secs() - 1).await;
    }
    assert_eq!(world.messages(), ["start certificate_expiring"]);
}

#[tokio::test(start_paused = true)]
async fn only_cause_of_stop_is_repeated() {
    let world = World::start();
    lose_standby(&world, "before");
    pass(30).await;
    set_mode(&world, TradingMode::Halted);
    lose_standby(&world, "during");
    pass(REPEAT_INTERVAL.as_secs() - 1).await;
    assert_eq!(
        world.messages(),
        ["start standbys_missing", "start mode_restricted", "start standbys_missing"]
    );

    pass(60).await;
    assert_eq!(world.messages()[3..], ["repeated mode_restricted"]);
}

#[tokio::test(start_paused = true)]
async fn switches_cannot_crowd_out_a_stop() {
    let world = World::start();
    (0..2 * SUBJECTS_MAX).for_each(|number| engage_kill_switch(&world, &format!("account{number}")));
    pass(5).await;

    let what = "the kill switch of account:last is engaged";
    let code = "kill_switch_engaged".to_owned();
    let obstacle = v1::Obstacle { code, what: what.into(), stops: true, ..Default::default() };
    engage_kill_switch(&world, "last");
    obstruct(&world, obstacle);
    pass(5).await;

    assert_eq!(world.messages(), ["start kill_switch_engaged"; 2]);
    assert_eq!(world.requests(HOOK)[1].body["what"], what);
}

/// Returns a stored ledger in its first format, with the delivered start of a mode.
fn first_ledger() -> Value {
    let what = "the mode of all is cancel-only";
    let problem = json!({"code": "mode_restricted", "is_critical": false, "what": what, "next": "set it"});
    let start = json!({
        "order": 1, "node": "node1", "cluster_id": "0123456789abcdef", "since_ms": 0,
        "problems": {"first": problem, "others": [], "unlisted": 0},
        "trading": {"stopped": "on account main"}, "is_flapping": false,
    });
    let incident = json!({
        "id": {"topic": "mode_restricted", "number": 1}, "start": start, "end": null,
        "subjects": {"the mode of all is cancel-only": {"sightings": 0, "is_over": false}},
        "is_refuted": false, "deliveries": {"hook": {"started_by": [1], "ended_for": []}},
    });
    json!({"incidents": [incident], "forgotten": 0, "plans": {"1": {"version": 2, "is_leaving": false}}})
}

#[tokio::test(start_paused = true)]
async fn incident_of_first_format_goes_on() {
    let world = World::start();
    set_mode(&world, TradingMode::CancelOnly);
    for node in NODES {
        world.kill(node);
        world.facts().disks.insert(node, serde_json::from_str(&first_ledger().to_string()).unwrap());
        world.boot(node);
    }
    pass(30).await;
    assert!(world.messages().is_empty());

    set_mode(&world, TradingMode::Halted);
    pass(30).await;
    assert_eq!(world.messages(), ["worse mode_restricted"]);
    assert_eq!(world.requests(HOOK)[0].body["incident"], "tenure-01234567-mode_restricted-1");
}
