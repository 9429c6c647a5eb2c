//! Orders on a desk at rest: each route sends one at a time, and times count from the bot's call.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::time::sleep;

use super::Settings;
use super::bots::Bots;
use super::report::{Lane, Tables, Times, Turns};
use super::schedule::Schedule;
use crate::ratio::shuffle;
use crate::scratch;

/// Timed orders of each route in a turn: enough for a 99th percentile. Their slices are mixed with those of
/// the other routes, because the speed of a shared machine changes within a turn.
const TURN_ORDERS: usize = 200;

/// Timed orders of a slice. Those before them meet servers that have rested, and the last work of another
/// route.
const SLICE_ORDERS: usize = 5;
const WARM_UP_ORDERS: usize = 2;

/// Pause after each order, in which the last work for it ends.
const ORDER_PAUSE: Duration = Duration::from_millis(2);

/// Number of turns before the intervals are first judged.
const TURNS_MIN: usize = 12;

/// Runs turns until the medians on the way to the exchange are narrow, or until the time is over. Returns the
/// tables.
pub(super) async fn measure(settings: &Settings) -> Result<Tables> {
    let deadline = Instant::now() + Duration::from_secs(settings.seconds);
    let mut turns = Turns::default();
    for count in 1.. {
        scratch::within(&settings.data, async |data| turn(settings, data, &mut turns).await).await?;

        let is_precise = count >= TURNS_MIN && turns.are_narrow();
        if is_precise || Instant::now() >= deadline {
            break;
        }
    }
    Ok(Tables { headlines: turns.headlines("alone"), full: turns.tables("alone") })
}

/// Adds one turn of every lane. It has new servers, because two desks of one build can differ by 5 % for as
/// long as they run.
async fn turn(settings: &Settings, data: &Path, turns: &mut Turns) -> Result<()> {
    let stages = settings.start_stages(0, data).await?;
    let mut lanes = Vec::new();
    for (build, route) in settings.lanes() {
        lanes.push(((build, route), Bots::connect(&stages[&build], route, 1).await?));
    }

    // The lanes send their slices in a new random order each time.
    let mut times = BTreeMap::<Lane, Times>::new();
    for number in 0..TURN_ORDERS / SLICE_ORDERS {
        shuffle(&mut lanes);
        for (lane, bots) in &mut lanes {
            slice(bots, number, times.entry(*lane).or_default()).await?;
        }
    }

    for (lane, lane_times) in times {
        turns.add(lane, lane_times.figures());
    }
    Ok(())
}

/// Adds the times of the slice with this number to `times`.
async fn slice(bots: &mut Bots<'_>, number: usize, times: &mut Times) -> Result<()> {
    for order in 0..WARM_UP_ORDERS + SLICE_ORDERS {
        // The bot buys and sells in turn, so that no balance runs out.
        let buys = (number + order).is_multiple_of(2);
        for journey in bots.follow(&Schedule::single(buys)).await? {
            if order >= WARM_UP_ORDERS {
                times.record(journey.call.began, &journey)?;
            }
        }
        sleep(ORDER_PAUSE).await;
    }
    Ok(())
}
