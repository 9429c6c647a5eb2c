//! A desk is reconciled through a proxy and a fallback URL. When the proxy stops, `status` and
//! `breaker reset` report the outage.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use tests::cluster::{Cluster, Options};
use tests::exchange::Exchange;
use tests::{gateway, suite, wait};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Time for every node to probe its routes.
const PROBED: Duration = Duration::from_secs(30);

/// Runs a proxy that leads the host `127.0.0.1` to the exchange, and refuses all others.
async fn proxy(listener: TcpListener, exchange: SocketAddr) -> Result<()> {
    let mut tunnels = JoinSet::new();
    loop {
        tunnels.spawn(tunnel(listener.accept().await?.0, exchange));
    }
}

/// Answers one `CONNECT` request, and then copies bytes between the node and the exchange.
async fn tunnel(mut node: TcpStream, exchange: SocketAddr) -> Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(node.read_u8().await?);
    }
    if !head.starts_with(b"CONNECT 127.0.0.1:") {
        return Ok(node.write_all(b"HTTP/1.1 403 Forbidden\r\n\r\n").await?);
    }
    let mut exchange = TcpStream::connect(exchange).await?;
    node.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    copy_bidirectional(&mut node, &mut exchange).await?;
    Ok(())
}

#[test]
fn proxy_and_fallback_reach_exchange() {
    suite::parallel(async {
        let (exchange, listener) = (Exchange::start().await?, TcpListener::bind("127.0.0.1:0").await?);
        let address = listener.local_addr()?;
        let proxy = tokio::spawn(proxy(listener, exchange.address().parse()?));

        // The proxy refuses the host `localhost` of the first URL, so only the fallback leads to the
        // exchange.
        let set = [
            format!("venues.sim.url='http://localhost:{}'", address.port()),
            format!("venues.sim.fallback_urls=['http://{address}']"),
            format!("venues.sim.proxy='http://{address}'"),
        ];
        let set = set.map(|setting| &*setting.leak()).to_vec();
        let cluster = Cluster::start_with(Options { with_desk: true, set, ..Options::default() }).await?;
        gateway::wait_settled(&cluster).await?;

        proxy.abort();
        let cli = cluster.cli();
        wait::until(PROBED, "three nodes without a route", || async {
            let problems = cli.json(&["status"]).await?["problems"].to_string();
            Ok((problems.matches("cannot reach sim").count() == 3 && problems.contains("is open"))
                .then_some(()))
        })
        .await?;
        let reset = cli.json(&["breaker", "reset", "sim", "--reason", "a try"]).await?;
        ensure!(reset["state"] == "open", "{reset}");
        Ok(())
    });
}
