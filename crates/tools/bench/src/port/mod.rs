//! `cargo xtask bench port`: the time of an order through the exchange port beside that over gRPC, its market
//! streams, and its memory.
//!
//! The two interfaces take turns, and the one that begins alternates, so that other work on the machine
//! affects both alike.

mod stream;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Parser, value_parser};
use futures_util::future::try_join_all;
use serde_json::json;
use tests::desk::{Desk, Setup, Size};
use tests::{grpc, process, suite};
use tokio::net::TcpListener;
use wire::v1::{self, OrderStatus};

use crate::bot::Bot;
use crate::machine::Machine;
use crate::rest::Connection;
use crate::scratch;

const SIZE: Size = Size { accounts: 1, symbols: 8, pairs: 8, round_trip_ms: 0 };

/// Rounds of each interface, and the orders of one. Rounds are short, because the speed of a shared machine
/// changes within seconds.
const ROUNDS: usize = 40;
const ROUND_ORDERS: usize = 50;

/// An order that rests. The market is at 100.
const QUANTITY: &str = "0.1";
const PRICE: &str = "95";

const TIME_RATIO_MAX: f64 = 1.25;
const MEMORY_RATIO_MAX: f64 = 1.05;

/// Compare orders through the exchange port with those over gRPC, copy a market stream, and measure the
/// port's memory.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench port")]
pub(crate) struct Settings {
    /// Orders for the memory. It is measured after each fifth; the first must exceed the 10,000 closed orders
    /// that the port keeps.
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(60_000..=100_000_000))]
    orders: u64,
    /// Directory for the data and the logs of the nodes.
    #[arg(long, env = "TENURE_BENCH_DATA")]
    data: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(settings: Settings) -> Result<()> {
    suite::unless_stopped(measure(settings)).await
}

async fn measure(Settings { orders, data }: Settings) -> Result<()> {
    scratch::prepare(&data)?;
    let Machine { processor, cores, file_system, .. } = Machine::describe(&data)?;
    println!("{processor}, {cores} cores, {file_system}\n\n| | figure | goal | met |\n|---|---|---|---|");

    let desk = Desk::start(Setup { data: Some(data.clone()), ..Setup::generated(SIZE) }).await?;
    for limit in ["requests_per_5_minutes", "orders_per_10_seconds", "orders_per_day"] {
        desk.control("/settings", json!({limit: 1_000_000_000})).await?;
    }
    desk.control("/settings", json!({"quoting": false})).await?;

    let market = TcpListener::bind("127.0.0.1:0").await?;
    let bot = Bot::start(&desk, market.local_addr()?).await?;

    let is_time_met = times(&desk, &bot).await?;
    let is_stream_met = stream::measure(&bot, market).await?;
    let is_memory_met = memory(&desk, &bot, orders).await?;

    drop(bot);
    desk.discard().await?;
    ensure!(is_time_met && is_stream_met && is_memory_met, "a figure missed its goal");
    Ok(())
}

/// Prints a row of the table, and returns `is_met`.
fn report(name: &str, figure: &str, goal: &str, is_met: bool) -> bool {
    println!("| {name} | {figure} | {goal} | {} |", if is_met { "yes" } else { "**no**" });
    is_met
}

/// Sorts the values, and returns the middle one.
fn median(values: &mut [f64]) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Compares the time of an order through the port with that over gRPC. Returns whether the goal is met.
async fn times(desk: &Desk, bot: &Bot) -> Result<bool> {
    let mut by_port = Vec::new();
    let mut by_grpc = Vec::new();
    for round in 0..2 * ROUNDS {
        let mut connection = bot.login.connect().await?;
        let (_, symbol) = desk.orders().next_pair();

        // Port, gRPC, gRPC, port: each interface is first in every other pair of rounds.
        if matches!(round % 4, 0 | 3) {
            let mut times = Vec::new();
            for _ in 0..ROUND_ORDERS {
                let began = Instant::now();
                place(&mut connection, &symbol, "GTC", "NEW").await?;
                times.push(began.elapsed());
            }
            by_port.push(median_ms(&times));
        } else {
            by_grpc.push(median_ms(&over_grpc(desk, bot.token, &symbol).await?));
        }
        // Cancels the resting orders of the round.
        connection.send("DELETE", "openOrders", &format!("symbol={symbol}")).await?;
    }

    let mut ratios = Vec::from_iter(by_port.iter().zip(&by_grpc).map(|(port, grpc)| port / grpc));
    let ratio = median(&mut ratios);
    let port = median(&mut by_port);
    let grpc = median(&mut by_grpc);

    // `median` has sorted the ratios, so these are their quartiles.
    let least = ratios[ROUNDS / 4];
    let most = ratios[ROUNDS * 3 / 4];
    let figure = format!("{ratio:.2} ({least:.2} to {most:.2}); {port:.2} ms and {grpc:.2} ms");
    Ok(report(
        "time of an order: port ÷ gRPC",
        &figure,
        &format!("at most {TIME_RATIO_MAX}"),
        ratio <= TIME_RATIO_MAX,
    ))
}

fn median_ms(times: &[Duration]) -> f64 {
    median(&mut Vec::from_iter(times.iter().map(|time| time.as_secs_f64() * 1e3)))
}

/// Places a purchase below the market through the port. Fails unless the answer has `status`.
async fn place(connection: &mut Connection, symbol: &str, time_in_force: &str, status: &str) -> Result<()> {
    let terms = format!(
        "symbol={symbol}&side=BUY&type=LIMIT&timeInForce={time_in_force}&quantity={QUANTITY}&price={PRICE}"
    );
    let order = connection.send("POST", "order", &terms).await?;
    ensure!(order["status"] == status, "{order}");
    Ok(())
}

/// Returns the times from `Submit` until `Watch` shows the exchange's acknowledgement. Both go to the leader.
async fn over_grpc(desk: &Desk, token: u64, symbol: &str) -> Result<Vec<Duration>> {
    let mut orders = grpc::orders(desk.nodes[desk.leader().await?].file.first_port)?;
    let mut changes = orders.watch(v1::WatchOrdersRequest::default()).await?.into_inner();

    let mut times = Vec::new();
    for _ in 0..ROUND_ORDERS {
        let order = v1::NewOrder {
            symbol: symbol.to_owned(),
            quantity: QUANTITY.to_owned(),
            price: Some(PRICE.to_owned()),
            time_in_force: v1::TimeInForce::Gtc.into(),
            token,
            ..desk.orders().next_filled(true)
        };

        let began = Instant::now();
        let submitted =
            orders.submit(v1::SubmitRequest { order: Some(order), request_id: grpc::request_id() }).await?;
        let id = submitted.into_inner().order.unwrap_or_default().order_id;
        let is_acknowledged = |order: v1::Order| order.order_id == id && order.status() == OrderStatus::Open;
        loop {
            let change = changes.message().await?.context("the watch has ended")?;
            if change.order.is_some_and(is_acknowledged) {
                break;
            }
        }
        times.push(began.elapsed());
    }
    Ok(times)
}

/// Sends orders that expire at once, on a connection for each symbol, while the user data stream is read.
/// Samples the port's memory after each fifth, and returns whether its growth from the first sample to the
/// last meets the goal.
async fn memory(desk: &Desk, bot: &Bot, orders: u64) -> Result<bool> {
    let orders_per_connection = orders / 5 / SIZE.symbols as u64;
    let send = async |(_, symbol): (String, String)| {
        let mut connection = bot.login.connect().await?;
        for _ in 0..orders_per_connection {
            place(&mut connection, &symbol, "IOC", "EXPIRED").await?;
        }
        anyhow::Ok(())
    };

    // Each order has two events: its acknowledgement and its expiry.
    let sent = 5 * orders_per_connection * SIZE.symbols as u64;
    let events = bot.count_events(2 * sent).await?;

    let mut resident = Vec::new();
    let fifths = async {
        for _ in 0..5 {
            try_join_all((0..SIZE.symbols).map(|_| send(desk.orders().next_pair()))).await?;
            resident.push(process::resident_bytes(bot.pid)? as f64 / f64::from(1 << 20));
        }
        anyhow::Ok(())
    };
    tokio::try_join!(fifths, events)?;

    let ratio = resident[4] / resident[0];
    let figures = Vec::from_iter(resident.iter().map(|mib| format!("{mib:.1}")));
    let name = format!("memory after each fifth of {orders} orders");
    let figure = format!("{} MiB: {ratio:.2} ×", figures.join(", "));
    Ok(report(&name, &figure, &format!("at most {MEMORY_RATIO_MAX} ×"), ratio <= MEMORY_RATIO_MAX))
}
