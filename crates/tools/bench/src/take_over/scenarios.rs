//! The scenarios that measure time and request weight: kills under load, an outage, an empty desk and an idle
//! one.

use std::time::{Duration, Instant, SystemTime};

use anyhow::Result;
use serde_json::json;
use tests::figures::median_and_worst;
use tests::wait;
use tokio::time::sleep;

use super::figure::Figure;
use super::{Settings, busy};
use tests::desk::{Desk, Size, TIMEOUT};
use tests::wall_time::wall_ms;

const DESK: Size = Size { accounts: 3, symbols: 200, pairs: 50, round_trip_ms: 80 };
const RESTING_ORDERS: usize = 2000;

/// Twenty kills at this interval fall on every third second of the minute, in which the exchange counts
/// request weight.
const KILL_INTERVAL: Duration = Duration::from_secs(9);

/// Time for which a killed node stays down: the other two must hold the election.
const DOWN_TIME: Duration = Duration::from_secs(3);

const FOREIGN_TRADES: usize = 1500;
const EXPIRIES: usize = 1000;

/// Time from the last order until a desk counts as idle.
const IDLE_AFTER: Duration = Duration::from_secs(30);

const MINUTE: Duration = Duration::from_secs(60);
const WEIGHT_PER_MINUTE: f64 = 6000.0;
const FUTURES_WEIGHT_PER_MINUTE: f64 = 2400.0;

/// Resting orders of the idle futures desk: a grid of 20 in each symbol.
const FUTURES_RESTING_ORDERS: usize = 100;

/// Kills the leaders of a small and a large desk in turn.
pub(super) async fn kills(settings: &Settings) -> Result<Vec<Figure>> {
    let small = desk_with_orders(settings, DESK).await?;
    let large = desk_with_orders(settings, Size { symbols: 2000, ..DESK }).await?;

    // The large desk's kills fall halfway between those of the small one, so that their failovers do not
    // overlap.
    let (small, large) = tokio::try_join!(
        failovers(small, settings.kills, Duration::ZERO),
        failovers(large, settings.kills, KILL_INTERVAL / 2)
    )?;

    let (median, worst) = median_and_worst(&small);
    let (large_median, large_worst) = median_and_worst(&large);
    Ok(vec![
        Figure::seconds(
            format!("kill to the next accepted order, median of {}", settings.kills),
            median,
            2.0,
        ),
        Figure::seconds("kill to the next accepted order, worst", worst, 5.0),
        Figure::seconds("the same with 2,000 symbols, median", large_median, 3.0),
        Figure::seconds("the same with 2,000 symbols, worst", large_worst, 7.5),
        Figure::new("median with 2,000 symbols against 200", large_median.div_duration_f64(median), 1.5, "×"),
    ])
}

/// Returns the time from each kill to the next accepted order. `offset` shifts the kills. The load never ends
/// by itself, and is dropped after the last kill.
async fn failovers(mut desk: Desk, count: u32, offset: Duration) -> Result<Vec<Duration>> {
    let load = desk.orders().clone().load(desk.http_ports());
    let mut kills = Vec::new();
    let kill = async {
        sleep(DOWN_TIME).await;
        for _ in 0..count {
            wait_for_multiple(KILL_INTERVAL, offset).await;
            let (file, killed) = desk.kill_leader().await?;
            kills.push(killed);
            sleep(DOWN_TIME).await;
            desk.nodes.push(file.start().await?);
        }
        desk.wait_trading().await
    };
    tokio::select! {
        never = load => match never {},
        done = kill => done?,
    }

    let audit = desk.finish().await?;
    kills.into_iter().map(|killed| audit.next_accepted(killed)).collect()
}

/// Trades and expires orders while the exchange refuses connections. The leader is killed too, which closes
/// every symbol.
pub(super) async fn outage(settings: &Settings) -> Result<Vec<Figure>> {
    let trades = settings.scaled(FOREIGN_TRADES);
    let expiries = settings.scaled(EXPIRIES);
    let mut desk = desk_with_orders(settings, DESK).await?;
    let before = desk.audit().await?;

    desk.control("/firewall", json!({"block": "connections"})).await?;
    desk.kill_leader().await?;

    // The nodes see none of these changes, and must find them all when they reconcile.
    for _ in 0..trades {
        let (account, symbol) = desk.orders().next_pair();
        let order =
            json!({"account": account, "symbol": symbol, "side": "BUY", "type": "MARKET", "quantity": "0.1"});
        desk.control("/orders", order).await?;
    }
    for order in before.resting().take(expiries) {
        let order = json!({"account": order.account, "symbol": order.symbol, "order_id": order.order_id});
        desk.control("/expire", order).await?;
    }

    // Wait for the election, so that it is not measured.
    desk.leader().await?;

    // The time counts from the first request that reaches the exchange again, which shows as a rise of the
    // request weight.
    let weight = desk.weight().await?;
    desk.control("/firewall", json!({"block": "nothing"})).await?;
    let is_asked = || async { Ok((desk.weight().await? > weight).then(Instant::now)) };
    let first_answer = wait::until(TIMEOUT, "a request after the outage", is_asked).await?;
    desk.wait_open().await?;
    let took = first_answer.elapsed();

    desk.finish().await?;
    let name = format!("all symbols open after {trades} foreign trades and {expiries} expiries in an outage");
    Ok(vec![Figure::seconds(name, took, 30.0)])
}

/// Opens a desk without orders, and kills its leader at the start of a minute.
pub(super) async fn empty(settings: &Settings) -> Result<Vec<Figure>> {
    // The time counts from the desk file, so the desk starts without one.
    let mut setup = settings.setup(Size { accounts: 1, symbols: 400, pairs: 1, ..DESK });
    let desk_file = setup.desk_file.take().expect("a generated desk has a file");
    let mut desk = Desk::start(setup).await?;

    desk.apply(&desk_file).await?;
    let applied = Instant::now();
    desk.wait_trading().await?;
    let first_order = applied.elapsed();
    desk.audit().await?;

    wait_for_multiple(MINUTE, Duration::ZERO).await;
    let (_, killed) = desk.kill_leader().await?;
    desk.wait_trading().await?;
    let failover = desk.finish().await?.next_accepted(killed)?;
    Ok(vec![
        Figure::seconds("400 symbols without orders: desk file to the first order", first_order, 30.0),
        Figure::seconds("400 symbols without orders: kill to the next accepted order", failover, 3.0),
    ])
}

pub(super) async fn idle(settings: &Settings) -> Result<Vec<Figure>> {
    let desk = desk_with_orders(settings, DESK).await?;
    idle_weight(desk, "request weight of the idle desk", WEIGHT_PER_MINUTE).await
}

pub(super) async fn idle_futures(settings: &Settings) -> Result<Vec<Figure>> {
    let desk = Desk::start(settings.futures_setup(busy::DESK, FUTURES_RESTING_ORDERS as u32)).await?;
    desk.rest(settings.scaled(FUTURES_RESTING_ORDERS)).await?;
    idle_weight(desk, "request weight of the idle futures desk", FUTURES_WEIGHT_PER_MINUTE).await
}

/// Measures the request weight of all three nodes over one minute, as a share of the allowance.
async fn idle_weight(desk: Desk, name: &str, allowance: f64) -> Result<Vec<Figure>> {
    sleep(IDLE_AFTER).await;
    let before = desk.weight().await?;
    sleep(MINUTE).await;
    let percent = 100.0 * (desk.weight().await? - before) as f64 / allowance;
    desk.finish().await?;
    Ok(vec![Figure::new(name, percent, 25.0, "%")])
}

async fn desk_with_orders(settings: &Settings, size: Size) -> Result<Desk> {
    let desk = Desk::start(settings.setup(size)).await?;
    // `rest` places orders that stay open.
    desk.rest(settings.scaled(RESTING_ORDERS)).await?;
    Ok(desk)
}

/// Waits until the wall clock is `offset` past a multiple of `period`.
async fn wait_for_multiple(period: Duration, offset: Duration) {
    let past_ms = wall_ms(SystemTime::now() - offset) % period.as_millis() as u64;
    sleep(period - Duration::from_millis(past_ms)).await;
}
