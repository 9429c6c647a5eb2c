//! The routes of an order from a bot to the exchange, each with its client.

use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use futures_util::future::try_join_all;
use serde_json::json;
use tests::desk::orders::Orders;
use tests::grpc;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::sync::broadcast;
use tonic::transport::Channel;
use wire::v1::order_service_client::OrderServiceClient;
use wire::v1::{self, OrderStatus};

use super::schedule::{QUANTITY, Schedule, Timer, Trade};
use crate::compare::etcd::EtcdClient;
use crate::rest::Connection;

const TIMED_ORDERS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/clients/scenarios/timed_orders.py");

const PYTHON_ENDED: &str = "the Python bot has ended; see its error above";

/// Strategies of the gRPC client and of the Python client. Each has a lease of its name, and hears only of
/// its own orders.
pub(super) const GRPC: &str = "grpc";
pub(super) const PYTHON: &str = "python";

/// Fills that can arrive while a gRPC bot waits for the answer to its order: a second at the highest rate.
const FILLS_QUEUED_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Route {
    /// The bot sends the order itself, and records nothing.
    Direct,
    /// The bot writes its intent to etcd, and then sends the order itself.
    Etcd,
    /// A bot in Python does the same.
    PythonEtcd,
    /// The bot submits the order by gRPC.
    Grpc,
    /// The bot submits it with the Python client.
    Python,
    /// The bot sends it to the exchange port.
    Port,
}

/// The bots of one route.
pub(super) enum Clients {
    Rust(Vec<Sender>),
    Python(Box<PythonBots>),
}

/// A bot in this process.
pub(super) enum Sender {
    /// One that talks to the exchange or to the exchange port.
    Rest(Connection),
    Etcd(Box<EtcdClient>, Connection),
    Grpc(Box<GrpcBot>),
}

pub(super) struct GrpcBot {
    client: OrderServiceClient<Channel>,
    orders: Orders,
    token: u64,
    /// The ids of the strategy's orders, as they are filled.
    fills: broadcast::Receiver<u64>,
}

/// A Python process with one thread for each bot.
pub(super) struct PythonBots {
    schedules: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

/// The times of one order at the bot.
pub(super) struct Call {
    pub(super) began: SystemTime,
    pub(super) learnt_fill: SystemTime,
}

impl Route {
    /// Returns the route with etcd in the same language; `None` if Tenure has no part in this one.
    pub(super) fn baseline(self) -> Option<Self> {
        match self {
            Self::Direct | Self::Etcd | Self::PythonEtcd => None,
            Self::Grpc | Self::Port => Some(Self::Etcd),
            Self::Python => Some(Self::PythonEtcd),
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Etcd => "etcd, then direct",
            Self::PythonEtcd => "Python: etcd, then direct",
            Self::Grpc => "gRPC",
            Self::Python => "Python client",
            Self::Port => "exchange port",
        }
    }
}

impl Clients {
    /// Lets each bot send its orders. Returns the calls of each; a bot that meets the deadline has fewer
    /// calls than orders.
    pub(super) async fn follow(&mut self, schedule: &Schedule) -> Result<Vec<Vec<Call>>> {
        match self {
            Self::Rust(senders) => {
                let bots = senders.iter_mut().zip(&schedule.bots);
                try_join_all(bots.map(|(sender, trades)| sender.follow(trades, schedule.deadline))).await
            }
            Self::Python(bots) => bots.follow(schedule).await,
        }
    }
}

impl Sender {
    /// Sends each order when it is due, or when the one before is filled.
    async fn follow(&mut self, trades: &[Trade], deadline: SystemTime) -> Result<Vec<Call>> {
        let timer = Timer::new()?;
        let mut calls = Vec::with_capacity(trades.len());
        for &trade in trades {
            timer.wait_until(trade.due).await?;
            let began = SystemTime::now();
            if began > deadline {
                break;
            }

            self.trade(trade).await?;
            calls.push(Call { began, learnt_fill: SystemTime::now() });
        }
        Ok(calls)
    }

    /// Sends an order, and waits for its fill.
    async fn trade(&mut self, trade: Trade) -> Result<()> {
        match self {
            Self::Rest(connection) => place(connection, trade).await,
            Self::Etcd(etcd, connection) => {
                etcd.put().await?;
                place(connection, trade).await
            }
            Self::Grpc(bot) => bot.trade(trade).await,
        }
    }
}

async fn place(connection: &mut Connection, trade: Trade) -> Result<()> {
    let terms = format!(
        "symbol={}&side={}&type=LIMIT&timeInForce=IOC&quantity={QUANTITY}&price={}",
        trade.symbol(),
        trade.side(),
        trade.price()
    );

    let order = connection.send("POST", "order", &terms).await?;
    ensure!(order["status"] == "FILLED", "{order}");
    Ok(())
}

impl GrpcBot {
    /// Returns `count` bots that share one connection and one watch of their orders.
    pub(super) async fn connect(port: u16, orders: &Orders, token: u64, count: usize) -> Result<Vec<Sender>> {
        let mut client = grpc::orders(port)?;
        let own = v1::WatchOrdersRequest { strategy: GRPC.into(), ..Default::default() };
        let mut changes = client.watch(own).await?.into_inner();

        // The task ends with the watch, or at the first fill after the bots have gone.
        let (filled, fills) = broadcast::channel(FILLS_QUEUED_MAX);
        tokio::spawn(async move {
            while let Ok(Some(change)) = changes.message().await {
                let order = change.order.unwrap_or_default();
                if order.status() == OrderStatus::Filled && filled.send(order.order_id).is_err() {
                    break;
                }
            }
        });

        let bot =
            || Self { client: client.clone(), orders: orders.clone(), token, fills: fills.resubscribe() };
        Ok((0..count).map(|_| Sender::Grpc(Box::new(bot()))).collect())
    }

    async fn trade(&mut self, trade: Trade) -> Result<()> {
        let order = v1::NewOrder {
            symbol: trade.symbol().into(),
            quantity: QUANTITY.into(),
            price: Some(trade.price()),
            strategy: GRPC.into(),
            lease: GRPC.into(),
            token: self.token,
            ..self.orders.next_filled(trade.buys)
        };

        // The fill can arrive before the answer.
        let mut fills = self.fills.resubscribe();
        let request = v1::SubmitRequest { order: Some(order), request_id: grpc::request_id() };
        let id = self.client.submit(request).await?.into_inner().order.unwrap_or_default().order_id;

        while fills.recv().await.context("the watch has failed")? != id {}
        Ok(())
    }
}

impl PythonBots {
    /// Starts `count` bots, and waits until they are ready. `route` has the further arguments of the program.
    pub(super) async fn start(mut python: Command, count: usize, route: &[&str]) -> Result<Clients> {
        python.arg(TIMED_ORDERS).arg(count.to_string()).args(route);
        let mut process = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (schedules, output) =
            process.stdin.take().zip(process.stdout.take()).context("both are piped")?;

        let mut output = BufReader::new(output).lines();
        output.next_line().await?.context(PYTHON_ENDED)?;
        Ok(Clients::Python(Box::new(Self { schedules, output, _process: process })))
    }

    /// Passes the whole schedule, and returns the times that the program itself has taken. So the pipes do
    /// not count.
    async fn follow(&mut self, schedule: &Schedule) -> Result<Vec<Vec<Call>>> {
        let row = |trade: &Trade| (nanos(trade.due), trade.side(), trade.symbol(), QUANTITY, trade.price());
        let bots = Vec::from_iter(schedule.bots.iter().map(|trades| Vec::from_iter(trades.iter().map(row))));
        let request = json!({"deadline": nanos(schedule.deadline), "bots": bots});
        self.schedules.write_all(format!("{request}\n").as_bytes()).await.context(PYTHON_ENDED)?;

        let line = self.output.next_line().await?.context(PYTHON_ENDED)?;
        let times: Vec<Vec<[u64; 2]>> = serde_json::from_str(&line)?;
        let call = |times: [u64; 2]| {
            let [began, learnt_fill] = times.map(|nanos| UNIX_EPOCH + Duration::from_nanos(nanos));
            Call { began, learnt_fill }
        };
        Ok(times.into_iter().map(|bot| bot.into_iter().map(call).collect()).collect())
    }
}

fn nanos(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos() as u64
}
