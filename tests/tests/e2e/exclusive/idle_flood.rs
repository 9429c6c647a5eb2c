//! Twice as many idle connections as the leader has descriptors, at each of its listeners. It stays the
//! leader, its clients go on, and new ones are served.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use tests::authority::Authority;
use tests::cli::Cli;
use tests::cluster::all_ready;
use tests::node::{Node, NodeFile};
use tests::ports::Ports;
use tests::{figures, grpc, http, process, resp, suite, wait};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpStream, UnixStream};

/// Limit of open files of each node: little more than it needs to start.
const FILES: usize = 2200;

/// Cap on the address space of each node, in KiB. Most of it is reserved and never used.
const ADDRESS_SPACE_KIB: u64 = 4 << 20;

/// Limit of the leader's resident memory.
const RESIDENT_BYTES_MAX: u64 = 256 << 20;

const ACCEPTED_WITHIN: Duration = Duration::from_secs(30);

/// Bytes that an idle connection sends: none, or the incomplete start of a protocol.
const NOTHING: &[u8] = b"";
const TLS: &[u8] = b"\x16\x03";
const HTTP2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const REDIS: &[u8] = b"*1\r\n";
const HTTP: &[u8] = b"GET /";

#[test]
fn idle_connections_disturb_nobody() {
    suite::exclusive(async {
        process::allow_open_files(3 * FILES as u64)?;
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let nodes = start(ports.base, directory.path()).await?;
        let cli = Cli::of_nodes(&nodes);
        cli.init_open().await?;
        let before = all_ready(&cli, [0, 1, 2].map(|index| nodes[index].file.http_port())).await?;
        let leader = nodes.iter().find(|node| Some(node.file.id) == before.leader).context("a leader")?;
        let file = &leader.file;
        let socket = leader.file.data.join("admin.sock");

        // These clients connect before the flood. An unchanged client id shows that the Redis connection has
        // survived.
        let admin = Cli::new(&[format!("unix:{}", socket.display())]);
        let mut leases = grpc::leases(file.first_port)?;
        let mut redis = resp::Connection::open(file.redis_port()).await?;
        let client_id = redis.ask(&["CLIENT", "ID"]).await?;

        let mut all_are_served = async |listener: &str| {
            ensure!(leases.acquire(grpc::acquire(listener, "bot", 60_000)).await?.get_ref().acquired);
            ensure!(
                redis.ask(&["CLIENT", "ID"]).await? == client_id
                    && redis.ask(&["SET", "k", "v"]).await?.is_ok()
            );
            for port in [file.redis_port(), file.sentinel_port()] {
                ensure!(resp::ask(port, &["PING"]).await?.text()? == "PONG");
            }
            ensure!(http::code(file.http_port(), "/livez").await? == 200);
            admin.json(&["kill-switch", "engage", "--yes"]).await?;
            Cli::new(&[file.api()]).json(&["lease", "list"]).await.map(drop)
        };
        all_are_served("none").await?;

        for (listener, port, beginning) in [
            ("api", file.first_port, HTTP2),
            ("peer", file.first_port + 1, HTTP2),
            ("redis", file.redis_port(), REDIS),
            ("sentinel", file.sentinel_port(), REDIS),
            ("http", file.http_port(), HTTP),
        ] {
            let mut idle = Vec::new();
            for sent in [NOTHING, TLS, beginning].into_iter().cycle().take(2 * FILES) {
                let mut connection = TcpStream::connect(("127.0.0.1", port)).await?;
                // It may have been evicted already.
                let _ = connection.write_all(sent).await;
                idle.push(connection);
            }

            // The node cannot hold all of them, so it must evict idle connections to accept new ones.
            let evicted = format!("tenure_listener_connections_evicted_total{{listener=\"{listener}\"}}");
            wait::until(ACCEPTED_WITHIN, &evicted, || async {
                let count = http::metric(&http::get(file.http_port(), "/metrics").await?.body, &evicted)?;
                Ok((count >= FILES as u64).then_some(()))
            })
            .await?;
            all_are_served(listener)
                .await
                .with_context(|| format!("beside idle connections to {listener}"))?;
        }

        // The local socket of operators is flooded last.
        let mut idle = Vec::new();
        while idle.len() < 2 * FILES {
            let connect = || async { Ok(Some(UnixStream::connect(&socket).await?)) };
            idle.push(wait::until(ACCEPTED_WITHIN, "room in the backlog", connect).await?);
        }
        all_are_served("admin").await?;

        let (after, peak) = (cli.status().await?, process::peak_bytes(leader.pid()?)?);
        ensure!((after.term, after.leader) == (before.term, before.leader), "an election: {after:?}");
        figures::record("idle_flood", &json!({"connections": 2 * FILES, "peak_bytes": peak}))?;
        ensure!(peak <= RESIDENT_BYTES_MAX, "the leader took {peak} bytes");
        Ok(())
    });
}

/// Starts three nodes with their limits. TLS is optional, so that connections are idle before, in and after
/// their handshake.
async fn start(base_port: u16, directory: &Path) -> Result<Vec<Node>> {
    let binary =
        suite::wrapped_binary(directory, &format!("ulimit -n {FILES}; ulimit -v {ADDRESS_SPACE_KIB}; exec"))?;
    let files = NodeFile::three(directory, base_port).map(|file| NodeFile { binary: binary.clone(), ..file });
    files.iter().try_for_each(|file| file.write().map(drop))?;
    let authority = Authority::create(directory.join("authority"), &files).await?;
    let mut nodes = Vec::new();
    for mut file in files {
        file.settings +=
            &format!("[raft]\nprofile = \"robust\"\n{}", authority.settings(file.id, "optional"));
        nodes.push(file.start().await?);
    }
    Ok(nodes)
}
