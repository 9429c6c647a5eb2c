//! `lease exec` with an exchange port.

use std::net::SocketAddr;
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use futures_util::StreamExt;
use tests::desk::{Desk, TIMEOUT};
use tests::grpc;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::timeout;
use tokio_tungstenite::{WebSocketStream, client_async};
use wire::v1;

use crate::rest::Login;

pub(crate) struct Bot {
    /// The process of `lease exec`, which has the port.
    pub(crate) pid: u32,
    pub(crate) token: u64,
    pub(crate) login: Login,
    _process: Child,
}

impl Bot {
    /// Takes over the lease of the desk. The port gets its market data from `market`.
    pub(crate) async fn start(desk: &Desk, market: SocketAddr) -> Result<Self> {
        // The desk's set-up holds the lease, and `lease exec` must get it.
        let release = v1::ReleaseRequest {
            name: "bench".into(),
            holder: "bench".into(),
            token: desk.token,
            ..Default::default()
        };
        grpc::leases(desk.nodes[0].file.first_port)?.release(release).await?;

        // The leader is first, as it is for the port of a bot that has read its balances.
        let mut endpoints = Vec::from_iter(desk.nodes.iter().map(|node| node.file.api()));
        endpoints.swap(0, desk.leader().await?);

        let (account, _) = desk.orders().next_pair();
        // A lost lease would end the port, and with it a long run. So its TTL outlasts any stall.
        let flags = format!(
            "lease exec bench --ttl 1h --exchange-port 0 --strategy bench --account {account} --exchange-url http://{market}"
        );

        // The program prints what `lease exec` gives a bot. `cat` then keeps it, and so the port, running.
        let program = "echo $TENURE_FENCING_TOKEN ${TENURE_EXCHANGE_URL#http://} $BINANCE_API_KEY $BINANCE_API_SECRET; exec cat";
        let mut command = Command::new(&desk.nodes[0].file.binary);
        command
            .env("TENURE_ENDPOINTS", endpoints.join(","))
            .env("TENURE_LOG", "error")
            .args(flags.split(' '))
            .args(["--", "sh", "-c", program]);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;

        let stdout = process.stdout.take().context("it is piped")?;
        let line = BufReader::new(stdout).lines().next_line().await?.unwrap_or_default();
        let [token, address, api_key, secret] = Vec::from_iter(line.split(' '))[..] else {
            bail!("lease exec has failed")
        };
        let [address, api_key, secret] = [address, api_key, secret].map(str::to_owned);
        Ok(Self {
            pid: process.id().context("it runs")?,
            token: token.parse()?,
            login: Login { address, api_key, secret },
            _process: process,
        })
    }

    pub(crate) async fn open(&self, path: &str) -> Result<WebSocketStream<TcpStream>> {
        let url = format!("ws://{}{path}", self.login.address);
        let stream = TcpStream::connect(&self.login.address).await?;
        let (socket, _response) = client_async(url, stream).await?;
        Ok(socket)
    }

    /// Subscribes to the user data stream. Returns a future that completes after `count` order events.
    pub(crate) async fn count_events(&self, count: u64) -> Result<impl Future<Output = Result<()>>> {
        let key = self.login.connect().await?.send("POST", "userDataStream", "").await?;
        let mut events = self.open(&format!("/ws/{}", key["listenKey"].as_str().unwrap_or_default())).await?;
        Ok(async move {
            let mut seen = 0;
            while seen < count {
                let event = timeout(TIMEOUT, events.next())
                    .await
                    .with_context(|| format!("only {seen} of {count} events"))?;
                let message = event.context("the stream has ended")??;
                if message.to_text()?.contains("executionReport") {
                    seen += 1;
                }
            }
            Ok(())
        })
    }
}
