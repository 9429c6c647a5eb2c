//! Faults drawn from a seed. `TENURE_NOTIFY_SEEDS` sets the number of seeds.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::sleep;

use super::world::{HOOK, NODES, World};
use super::{engage_kill_switch, lose_exchange, lose_standby, pass};
use crate::limits::FLAPPING_END_DELAY;

const SEEDS: u64 = 10;

/// Runs a scenario for each seed, on a runtime of its own.
fn for_each_seed(scenario: impl AsyncFn(&World, &mut StdRng, u64)) {
    let seeds = std::env::var("TENURE_NOTIFY_SEEDS").map_or(SEEDS, |count| count.parse().unwrap());
    for seed in 0..seeds {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let (world, mut random) = (World::start(), StdRng::seed_from_u64(seed));

            // The rounds of the nodes are out of step.
            for node in NODES {
                restart(&world, &mut random, &[node]).await;
            }
            pass(20).await;
            scenario(&world, &mut random, seed).await;
            NODES.into_iter().for_each(|node| world.kill(node));
        });
    }
}

async fn pass_some(random: &mut StdRng, milliseconds: Range<u64>) {
    sleep(Duration::from_millis(random.random_range(milliseconds))).await;
}

async fn restart(world: &World, random: &mut StdRng, nodes: &[u64]) {
    // A crash between a delivery and its announcement repeats the message, as it must.
    while world.requests(HOOK).last().is_some_and(|last| last.at.elapsed() < Duration::from_millis(5)) {
        sleep(Duration::from_millis(5)).await;
    }

    nodes.iter().for_each(|&node| world.kill(node));
    pass_some(random, 0..2500).await;
    nodes.iter().for_each(|&node| world.boot(node));
}

#[test]
fn one_fault_is_one_start_and_one_end() {
    for_each_seed(async |world, random, seed| {
        let mut running = NODES.to_vec();
        let mut kill =
            |random: &mut StdRng| world.kill(running.remove(random.random_range(0..running.len())));
        let codes =
            ["node_unreachable", "no_quorum", "exchange_down", "standbys_missing", "kill_switch_engaged"];
        let code = codes[seed as usize % codes.len()];
        match code {
            "node_unreachable" => kill(random),
            "no_quorum" => (0..2).for_each(|_| kill(random)),
            "exchange_down" => lose_exchange(world),
            "standbys_missing" => lose_standby(world, "grid"),
            _ => engage_kill_switch(world, "main"),
        }
        if running.len() > 1 && random.random() {
            world.facts().offline.insert(running[random.random_range(0..running.len())]);
        }
        pass(30).await;
        assert_eq!(world.messages(), [format!("start {code}")], "seed {seed}");

        // The leader changes, and one node or all of them restart: during the incident, and while it ends.
        for turn in 0..4 {
            if turn == 3 {
                world.heal();
            }
            pass_some(random, 5000..15_000).await;
            world.facts().favourite = random.random_range(1..=3);
            let one = [running[random.random_range(0..running.len())]];
            let nodes = if random.random() { &one[..] } else { &running };
            restart(world, random, nodes).await;
        }
        pass(40).await;
        assert_eq!(world.messages(), [format!("start {code}"), format!("end {code}")], "seed {seed}");
    });
}

#[test]
fn every_start_gets_its_end_after_chaos() {
    for_each_seed(async |world, random, seed| {
        for _ in 0..12 {
            let node = random.random_range(1..=3);
            match random.random_range(0..8) {
                0 | 1 => world.kill(node),
                2 => world.boot(node),
                3 => drop(world.facts().isolated.insert(node)),
                4 => drop(world.facts().offline.insert(node)),
                5 => drop(world.facts().answers.insert(HOOK, "")),
                6 => lose_exchange(world),
                _ => world.heal(),
            }
            pass_some(random, 0..25_000).await;
        }

        // A stop that outlasts the chaos must be reported.
        world.heal();
        engage_kill_switch(world, "main");
        pass(80).await;
        assert!(world.messages().contains(&"start kill_switch_engaged".into()), "seed {seed}");

        world.heal();
        pass(40).await;
        if world.notifier(1).state.lock().tracker.ledger.open().any(|open| open.start.is_flapping) {
            sleep(FLAPPING_END_DELAY).await;
        }

        let mut last_events = BTreeMap::new();
        for request in world.requests(HOOK).into_iter().filter(|request| request.is_accepted) {
            let before =
                last_events.insert(request.body["incident"].to_string(), request.body["event"].clone());
            assert!(before.is_some() || request.body["event"] == "start", "seed {seed}: {request:?}");
        }
        assert!(last_events.values().all(|event| event == "end"), "seed {seed}: {last_events:?}");
    });
}
