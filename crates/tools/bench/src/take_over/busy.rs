//! The scenario of a busy desk: orders are in flight at every failure, and the exchange's queries lag behind
//! its engine.
//!
//! The bot buys until its position limit refuses an order, and then sells once, so it presses against that
//! limit all the time. An order with an unknown outcome that a new leader left out of the limit would show in
//! the ledger.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use anyhow::{Result, ensure};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde_json::{Value, json};
use tests::desk::orders::{Kind, Orders};
use tests::desk::{Desk, Setup, Size, generated};
use tests::figures::median_and_worst;
use tests::http;
use tests::links::Flow;
use tokio::time::{interval, sleep};

use super::Settings;
use super::figure::Figure;

pub(super) const DESK: Size = Size { accounts: 1, symbols: 5, pairs: 5, round_trip_ms: 80 };
const QUERY_LAG_MS: u32 = 2000;

/// Ten orders a second in each symbol, for which the exchange's limit of orders is lifted.
pub(super) const SPOT: Load = Load {
    name: "busy desk",
    is_futures: false,
    order_interval: Duration::from_millis(20),
    position_max: 20,
    repeats: 0,
};

/// Three orders a second in each symbol: 900 a minute, of the 1,200 that Binance allows.
pub(super) const FUTURES: Load = Load {
    name: "busy futures desk",
    is_futures: true,
    order_interval: Duration::from_micros(66_667),
    position_max: 6,
    repeats: 100,
};

/// Duration of a failure, and the time from its end to the next one.
const FAILURE_TIME: Duration = Duration::from_secs(3);
const RECOVERY_TIME: Duration = Duration::from_secs(3);

/// Pause before a repeat: that of the exchange port.
const REPEAT_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Load {
    name: &'static str,
    is_futures: bool,
    order_interval: Duration,
    /// The bot reaches it within two seconds.
    position_max: u32,
    /// Number of times that the bot repeats an order that is refused as unreconciled, as the manual advises.
    /// Without that, a slow bot would measure the pause between its own orders.
    repeats: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    Killed,
    Frozen,
    CutOff,
    Drained,
}

struct Measured {
    /// For each failure, the time until the slowest symbol traded again.
    times: Vec<Duration>,
    /// Orders within the limits that did not reach the exchange.
    refused: usize,
}

pub(super) async fn run(settings: &Settings, load: &Load) -> Result<Vec<Figure>> {
    // Each failure has its name, and the goals for the median and the worst time in seconds.
    let goals = [
        (Failure::Killed, "killed", 0.7, 2.0),
        (Failure::Frozen, "frozen", 1.0, 2.5),
        (Failure::CutOff, "cut off", 1.0, 2.5),
    ];

    let count = settings.kills;
    let mut figures = Vec::new();
    for (failure, name, median_goal, worst_goal) in goals {
        let (median, worst) = median_and_worst(&measure(settings, load, failure).await?.times);
        let what = format!("{}, leader {name}: until the slowest symbol trades", load.name);
        figures.push(Figure::seconds(format!("{what}, median of {count}"), median, median_goal));
        figures.push(Figure::seconds(format!("{what}, worst"), worst, worst_goal));
    }

    let refused = measure(settings, load, Failure::Drained).await?.refused as f64;
    figures.push(Figure::new(
        format!("{}, leader drained {count} times: refused", load.name),
        refused,
        0.0,
        "orders",
    ));
    Ok(figures)
}

/// Runs a new desk under load through a series of failures of one kind. Fails if the position has exceeded
/// its limit, or has never come near it.
async fn measure(settings: &Settings, load: &Load, failure: Failure) -> Result<Measured> {
    let setup = match load.is_futures {
        true => settings.futures_setup(DESK, load.position_max),
        false => {
            Setup { desk_file: Some(generated::desk_file(DESK, load.position_max)), ..settings.setup(DESK) }
        }
    };
    let mut desk = Desk::start(Setup { has_links: failure == Failure::CutOff, ..setup }).await?;

    // Futures have limits of their own, which stay as at Binance.
    let exchange = json!({"orders_per_10_seconds": u32::MAX, "memory_lag_ms": QUERY_LAG_MS, "database_lag_ms": QUERY_LAG_MS});
    desk.control("/settings", exchange).await?;

    // The bot never ends by itself. It is dropped after the last failure.
    let mut failures = Vec::new();
    let mut refusals = Vec::new();
    let bot = trade(desk.orders().clone(), load, desk.http_ports(), &mut refusals);
    let fail = async {
        sleep(RECOVERY_TIME).await;
        for _ in 0..settings.kills {
            failures.push(failure.inflict(&mut desk).await?);
            sleep(RECOVERY_TIME).await;
        }
        anyhow::Ok(())
    };
    tokio::select! {
        never = bot => match never {},
        done = fail => done?,
    }

    let audit = desk.finish().await?;
    let position = audit.greatest_position;
    let limit = f64::from(load.position_max);
    ensure!(position <= limit, "a position of {position} exceeds the limit of {limit}");
    ensure!(position > limit - 1.0, "inconclusive: the greatest position, {position}, is not at the limit");
    if failure == Failure::Drained
        && let Some(refusal) = refusals.first()
    {
        eprintln!("the first refusal during a drain: {refusal}");
    }

    let times = failures.into_iter().map(|at| audit.next_accepted_in_slowest_symbol(at));
    // `unplaced` counts the authorised orders that the exchange has not accepted.
    Ok(Measured { times: times.collect::<Result<_>>()?, refused: refusals.len() + audit.unplaced })
}

impl Failure {
    /// Lets the leader fail for [`FAILURE_TIME`]. Returns when that began.
    async fn inflict(self, desk: &mut Desk) -> Result<SystemTime> {
        let leader = desk.leader().await?;
        let id = desk.nodes[leader].file.id;
        let began = SystemTime::now();

        match self {
            Self::Killed => {
                let file = desk.nodes.remove(leader).kill().await?;
                sleep(FAILURE_TIME).await;
                desk.nodes.push(file.start().await?);
            }
            Self::Frozen => {
                let _frozen = desk.nodes[leader].freeze()?;
                sleep(FAILURE_TIME).await;
            }
            Self::CutOff => {
                desk.links().set_around(id, Flow::Held, Flow::Held);
                sleep(FAILURE_TIME).await;
                desk.links().heal()?;
            }
            Self::Drained => {
                desk.cli().json(&["drain", &id.to_string(), "--yes"]).await?;
                sleep(FAILURE_TIME).await;
                desk.cli().json(&["drain", &id.to_string(), "--undo", "--yes"]).await?;
            }
        }
        Ok(began)
    }
}

/// Submits orders through all nodes in turn, without waiting for answers. Collects the refusals that are not
/// those of the limit. Each order is a purchase, and comes with a price for the sale that may take its place.
async fn trade(orders: Orders, load: &Load, mut ports: Vec<u16>, refusals: &mut Vec<String>) -> Infallible {
    let mut ticks = interval(load.order_interval);
    let mut in_flight = FuturesUnordered::new();
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                ports.rotate_left(1);
                in_flight.push(buy_or_sell(orders.next(Kind::Filled), orders.marketable_price(false), ports.clone(), load.repeats));
            }
            Some(result) = in_flight.next() => refusals.extend(result.err()),
        }
    }
}

/// Submits a buy order. If the position limit refuses it, submits a sale under a new key instead.
async fn buy_or_sell(
    mut order: Value,
    sale_price: &str,
    ports: Vec<u16>,
    repeats: u32,
) -> Result<(), String> {
    match submit_until_reconciled(&order, &ports, repeats).await {
        Err(refusal) if refusal.contains("position_max") => {
            order["key"] = json!(format!("{}-sale", order["key"].as_str().unwrap_or_default()));
            order["side"] = json!("SELL");
            order["price"] = json!(sale_price);
            submit_until_reconciled(&order, &ports, repeats).await
        }
        result => result,
    }
}

async fn submit_until_reconciled(order: &Value, ports: &[u16], repeats: u32) -> Result<(), String> {
    for _ in 0..repeats {
        match submit(order, ports).await {
            Err(refusal) if refusal.contains("UNRECONCILED") => sleep(REPEAT_PAUSE).await,
            result => return result,
        }
    }
    submit(order, ports).await
}

/// As our clients do, it tries the next node if one is down or unavailable. The error is the last refusal.
async fn submit(order: &Value, ports: &[u16]) -> Result<(), String> {
    let mut refusal = String::new();
    for port in ports {
        match http::post(*port, "/api/v1/orders", order).await {
            Ok(answer) if answer.code == 200 => return Ok(()),
            Ok(answer) if answer.code != 503 => return Err(answer.body),
            Ok(answer) => refusal = answer.body,
            Err(error) => refusal = error.to_string(),
        }
    }
    Err(refusal)
}
