//! `lease exec` with an exchange port, and a client of that port which costs as little as one of gRPC.

use std::net::SocketAddr;
use std::process::Stdio;
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use futures_util::StreamExt;
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;
use tests::{grpc, suite};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::timeout;
use tokio_tungstenite::{WebSocketStream, client_async};
use wire::v1;

use tests::desk::{Desk, TIMEOUT};
use tests::wall_time::wall_ms;

pub(super) struct Bot {
    /// The process of `lease exec`, which has the port.
    pub(super) pid: u32,
    pub(super) token: u64,
    address: String,
    api_key: String,
    secret: String,
    _process: Child,
}

pub(super) struct Connection<'a> {
    bot: &'a Bot,
    stream: BufReader<TcpStream>,
}

impl Bot {
    /// Takes over the lease of the desk. The port gets its market data from `market`.
    pub(super) async fn start(desk: &Desk, market: SocketAddr) -> Result<Self> {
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
        let flags = format!(
            "lease exec bench --exchange-port 0 --strategy bench --account {account} --exchange-url http://{market}"
        );
        let program = "echo $TENURE_FENCING_TOKEN ${TENURE_EXCHANGE_URL#http://} $BINANCE_API_KEY $BINANCE_API_SECRET; exec cat";
        let mut command = Command::new(suite::binary());
        command
            .env("TENURE_ENDPOINTS", endpoints.join(","))
            .args(flags.split(' '))
            .args(["--", "sh", "-c", program]);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let line = BufReader::new(process.stdout.take().context("it is piped")?)
            .lines()
            .next_line()
            .await?
            .unwrap_or_default();
        let [token, address, api_key, secret] = Vec::from_iter(line.split(' '))[..] else {
            bail!("lease exec has failed")
        };
        let [address, api_key, secret] = [address, api_key, secret].map(str::to_owned);
        Ok(Self {
            pid: process.id().context("it runs")?,
            token: token.parse()?,
            address,
            api_key,
            secret,
            _process: process,
        })
    }

    pub(super) async fn connect(&self) -> Result<Connection<'_>> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        Ok(Connection { bot: self, stream: BufReader::new(stream) })
    }

    pub(super) async fn open(&self, path: &str) -> Result<WebSocketStream<TcpStream>> {
        Ok(client_async(format!("ws://{}{path}", self.address), TcpStream::connect(&self.address).await?)
            .await?
            .0)
    }

    /// Subscribes to the user data stream. Returns the wait for so many order events.
    pub(super) async fn count_events(&self, count: u64) -> Result<impl Future<Output = Result<()>>> {
        let key = self.connect().await?.send("POST", "userDataStream", "").await?;
        let mut events = self.open(&format!("/ws/{}", key["listenKey"].as_str().unwrap_or_default())).await?;
        Ok(async move {
            let mut seen = 0;
            while seen < count {
                let event = timeout(TIMEOUT, events.next())
                    .await
                    .with_context(|| format!("only {seen} of {count} events"))?;
                seen +=
                    u64::from(event.context("the stream has ended")??.to_text()?.contains("executionReport"));
            }
            Ok(())
        })
    }
}

impl Connection<'_> {
    /// Sends a signed request, and returns its result.
    pub(super) async fn send(&mut self, method: &str, path: &str, parameters: &str) -> Result<Value> {
        let Bot { api_key, secret, .. } = self.bot;
        let query = format!("{parameters}&timestamp={}", wall_ms(SystemTime::now()));
        let signature =
            Hmac::<Sha256>::new_from_slice(secret.as_bytes())?.chain_update(&query).finalize().into_bytes();
        let signature = String::from_iter(signature.iter().map(|byte| format!("{byte:02x}")));
        let request = format!(
            "{method} /api/v3/{path}?{query}&signature={signature} HTTP/1.1\r\nx-mbx-apikey: {api_key}\r\n\r\n"
        );
        self.stream.write_all(request.as_bytes()).await?;
        let mut head = String::new();
        while self.stream.read_line(&mut head).await? > "\r\n".len() {}
        let length =
            head.lines().find_map(|line| line.strip_prefix("content-length: ")).context("no answer")?;
        let mut body = vec![0; length.parse()?];
        self.stream.read_exact(&mut body).await?;
        ensure!(head.starts_with("HTTP/1.1 200"), "{method} {path}: {}", String::from_utf8_lossy(&body));
        Ok(serde_json::from_slice(&body)?)
    }
}
