//! The routes of an order from a bot to the exchange, each with its client.

use std::ffi::OsStr;
use std::process::Stdio;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use tests::desk::orders::Orders;
use tests::{drivers, grpc};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout};
use tonic::Streaming;
use tonic::transport::Channel;
use wire::v1::order_service_client::OrderServiceClient;
use wire::v1::{self, OrderStatus};

use crate::compare::etcd::EtcdClient;
use crate::rest::Connection;

const TIMED_ORDERS: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/clients/scenarios/timed_orders.py");

/// Strategies of the gRPC client and of the Python client. Each has a lease of its name, and hears only of
/// its own orders.
pub(super) const GRPC: &str = "grpc";
pub(super) const PYTHON: &str = "python";

const QUANTITY: &str = "0.1";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Route {
    /// The bot sends the order itself, and records nothing.
    Direct,
    /// The bot writes its intent to etcd, and then sends the order itself.
    Etcd,
    /// The bot submits the order by gRPC.
    Grpc,
    /// The bot submits it with the Python client.
    Python,
    /// The bot sends it to the exchange port.
    Port,
}

/// A bot on one route.
pub(super) enum Sender {
    /// One that talks to the exchange or to the exchange port.
    Rest(Connection),
    Etcd(Box<EtcdClient>, Connection),
    Grpc(Box<GrpcBot>),
    Python(Box<PythonBot>),
}

pub(super) struct GrpcBot {
    pub(super) client: OrderServiceClient<Channel>,
    pub(super) orders: Orders,
    pub(super) token: u64,
    /// The changes of its orders. Without them it does not wait for fills.
    pub(super) changes: Option<Streaming<v1::WatchOrdersResponse>>,
}

pub(super) struct PythonBot {
    requests: ChildStdin,
    times: Lines<BufReader<ChildStdout>>,
    _process: Child,
}

/// An order that is filled at once.
#[derive(Clone, Copy)]
pub(super) struct Trade<'a> {
    pub(super) symbol: &'a str,
    pub(super) buys: bool,
}

/// The times of one order at the bot.
pub(super) struct Call {
    pub(super) began: SystemTime,
    pub(super) learnt_fill: SystemTime,
}

impl Route {
    /// Returns whether Tenure has no part in it.
    pub(super) fn is_baseline(self) -> bool {
        matches!(self, Self::Direct | Self::Etcd)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Etcd => "etcd, then direct",
            Self::Grpc => "gRPC",
            Self::Python => "Python client",
            Self::Port => "exchange port",
        }
    }
}

impl Sender {
    /// Sends an order, and waits for its fill.
    pub(super) async fn trade(&mut self, trade: Trade<'_>) -> Result<Call> {
        let began = SystemTime::now();
        match self {
            Self::Rest(connection) => trade.place(connection).await?,
            Self::Etcd(etcd, connection) => {
                etcd.put().await?;
                trade.place(connection).await?;
            }
            Self::Grpc(bot) => bot.trade(trade).await?,
            Self::Python(bot) => return bot.trade(trade).await,
        }
        Ok(Call { began, learnt_fill: SystemTime::now() })
    }
}

impl Trade<'_> {
    /// Returns the side and the limit price. The market is at 100.
    fn terms(self) -> (&'static str, &'static str) {
        if self.buys { ("BUY", "105") } else { ("SELL", "95") }
    }

    async fn place(self, connection: &mut Connection) -> Result<()> {
        let symbol = self.symbol;
        let (side, price) = self.terms();
        let terms = format!(
            "symbol={symbol}&side={side}&type=LIMIT&timeInForce=IOC&quantity={QUANTITY}&price={price}"
        );

        let order = connection.send("POST", "order", &terms).await?;
        ensure!(order["status"] == "FILLED", "{order}");
        Ok(())
    }
}

impl GrpcBot {
    async fn trade(&mut self, Trade { symbol, buys }: Trade<'_>) -> Result<()> {
        let order = v1::NewOrder {
            symbol: symbol.into(),
            strategy: GRPC.into(),
            lease: GRPC.into(),
            token: self.token,
            ..self.orders.next_filled(buys)
        };
        let submitted = self
            .client
            .submit(v1::SubmitRequest { order: Some(order), request_id: grpc::request_id() })
            .await?;
        let id = submitted.into_inner().order.unwrap_or_default().order_id;

        let Some(changes) = &mut self.changes else { return Ok(()) };
        loop {
            let change = changes.message().await?.context("the watch has ended")?;
            if change.order.is_some_and(|order| order.order_id == id && order.status() == OrderStatus::Filled)
            {
                return Ok(());
            }
        }
    }
}

impl PythonBot {
    pub(super) fn start(python: &OsStr, endpoints: &[String], account: &str) -> Result<Self> {
        let mut command = drivers::python_command(python, endpoints);
        command.args([TIMED_ORDERS, PYTHON, account]).stdin(Stdio::piped()).stdout(Stdio::piped());

        let mut process = command.spawn()?;
        let (requests, times) = process.stdin.take().zip(process.stdout.take()).context("both are piped")?;
        Ok(Self { requests, times: BufReader::new(times).lines(), _process: process })
    }

    /// Returns the times that the program itself has taken, so the pipes do not count.
    async fn trade(&mut self, trade: Trade<'_>) -> Result<Call> {
        let (side, price) = trade.terms();
        let request = format!("{side} {} {QUANTITY} {price}\n", trade.symbol);

        let ended = "the Python bot has ended; see its error above";
        self.requests.write_all(request.as_bytes()).await.context(ended)?;
        let line = self.times.next_line().await?.context(ended)?;
        let nanos: [u64; 2] = serde_json::from_str(&line)?;
        let [began, learnt_fill] = nanos.map(|nanos| UNIX_EPOCH + Duration::from_nanos(nanos));
        Ok(Call { began, learnt_fill })
    }
}
