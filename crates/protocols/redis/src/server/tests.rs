//! Tests of connections over in-memory streams: pipelines, limits, disabled replies, disconnects.
//!
//! They run against a Raft group in memory. A failure means that a client gets a wrong reply or none, or that
//! a limit or a disconnect does not work.

mod blocking;
mod cuts;
mod memory;
mod redlock;
mod subscriptions;

use std::net::{Ipv4Addr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use domain::NodeId;
use futures_util::stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, ReadBuf, duplex};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::*;
use crate::error::Failure;
use crate::limits;
use crate::options::Purpose;
use crate::testing::{Model, WALL_MS};

/// Long enough for a loaded machine; no test waits for it to pass.
const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

struct Host {
    model: Model,
    server: Server<Model>,
    listener: mpsc::UnboundedSender<Counted>,
    writes: Arc<AtomicUsize>,
}

/// Counts the writes of the server.
struct Counted {
    stream: DuplexStream,
    writes: Arc<AtomicUsize>,
}

impl Host {
    fn new(options: Options) -> Self {
        Self::with_clock(options, Arc::new(|| WALL_MS))
    }

    fn with_clock(options: Options, wall_ms: WallClock) -> Self {
        let model = Model::default();
        let spawn = |task| drop(tokio::spawn(task));
        let environment = Environment {
            wall_ms,
            spawn: Arc::new(spawn),
            spawn_blocking: Arc::new(|work| work()),
            clock: Arc::new(|| Duration::ZERO),
            monotonic: Arc::new(|| Duration::ZERO),
            sleep: Arc::new(|time| Box::pin(tokio::time::sleep(time))),
            process: Arc::new(|| None),
        };
        let connections_max = options.connections_max;
        let server = Server::new(model.clone(), environment, options);
        let (listener, mut arrivals) = mpsc::unbounded_channel::<Counted>();
        let serving = server.clone();
        tokio::spawn(async move {
            let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
            let incoming = stream::poll_fn(move |context| arrivals.poll_recv(context));
            let incoming = incoming.enumerate().map(move |(number, stream)| {
                // The listener's limit: every later connection is refused.
                let requested = (number < connections_max).then(Requested::default);
                Ok(Accepted { stream, peer: address, local: address, identity: None, requested })
            });
            serving.serve(incoming).await;
        });
        Self { model, server, listener, writes: Arc::default() }
    }

    fn connect(&self) -> DuplexStream {
        let (ours, theirs) = duplex(16 * 1024);
        self.listener.send(Counted { stream: theirs, writes: self.writes.clone() }).unwrap();
        ours
    }
}

async fn expect(client: &mut DuplexStream, expected: &str) {
    let mut read = vec![0; expected.len()];
    timeout(WAIT_TIMEOUT, client.read_exact(&mut read)).await.expect("in time").expect("enough");
    assert_eq!(read.escape_ascii().to_string(), expected.as_bytes().escape_ascii().to_string());
}

async fn expect_end(client: &mut DuplexStream) {
    let mut rest = Vec::new();
    timeout(WAIT_TIMEOUT, client.read_to_end(&mut rest)).await.expect("in time").expect("an orderly end");
    assert_eq!(rest.escape_ascii().to_string(), "");
}

#[tokio::test]
async fn pipeline_needs_few_calls_one_write() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    client
        .write_all(b"SET a 1\r\nPING\r\nINCR a\r\nSET b 2\r\nGET a\r\nGET b\r\nFOO\r\nDEL a b\r\n")
        .await
        .unwrap();
    let error = "-ERR unknown command 'FOO', with args beginning with: \r\n";
    expect(&mut client, &format!("+OK\r\n+PONG\r\n:2\r\n+OK\r\n$1\r\n2\r\n$1\r\n2\r\n{error}:2\r\n")).await;

    // Three batches: the first three writes, both reads, and `DEL`.
    assert_eq!(host.model.proposals(), [3, 1]);
    assert_eq!(host.model.rounds(), 1);
    assert_eq!(host.writes.load(Ordering::SeqCst), 1, "the replies left together");
    client.write_all(b"PING\r\n").await.unwrap();
    expect(&mut client, "+PONG\r\n").await;
}

#[tokio::test]
async fn oversized_write_is_counted() {
    let host = Host::new(Options::default());
    let long_value = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n", limits::BULK_BYTES_MAX + 1);
    let many_arguments = format!("*{}\r\n", limits::ARGUMENTS_MAX + 1);
    // The name of the second request never arrives, so it counts as `other`. The third is malformed, not too
    // large, and does not count.
    for request in [&long_value, &many_arguments, "*2\r\n$3\r\nSET\r\n$x\r\n"] {
        let mut client = host.connect();
        client.write_all(request.as_bytes()).await.unwrap();
        expect(&mut client, "-ERR Protocol error").await;
    }

    let refused = host.server.metrics().refused_writes.recent(WALL_MS);
    assert_eq!(
        Vec::from_iter(refused.iter().map(|row| (row.command, row.count))),
        [("other", 1), ("set", 1)]
    );
}

#[tokio::test]
async fn single_bytes_form_requests() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    for byte in b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3\r\na\r\n\r\nGET k\n" {
        client.write_all(&[*byte]).await.unwrap();
        tokio::task::yield_now().await;
    }
    expect(&mut client, "+OK\r\n$3\r\na\r\n\r\n").await;
}

#[tokio::test]
async fn session_changes_apply_to_later_requests() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    client
        .write_all(b"GET x\r\nHELLO 3\r\nGET x\r\nSELECT 1\r\nSET x 1\r\nSELECT 0\r\nEXISTS x\r\n")
        .await
        .unwrap();
    let hello = "%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:1\r\n\
                 $4\r\nmode\r\n$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n";
    expect(&mut client, &format!("$-1\r\n{hello}_\r\n+OK\r\n+OK\r\n+OK\r\n:0\r\n")).await;
}

#[tokio::test]
async fn pipeline_without_reading_gets_all_replies() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    let value = "v".repeat(200);
    let mut sent = format!("SET k {value}\r\n");
    let mut expected = "+OK\r\n".to_owned();
    for _ in 0..4000 {
        sent.push_str("GET k\r\n");
        expected.push_str(&format!("$200\r\n{value}\r\n"));
    }
    assert!(expected.len() < limits::UNREAD_BYTES_SOFT);
    timeout(WAIT_TIMEOUT, client.write_all(sent.as_bytes())).await.expect("not blocked").unwrap();
    expect(&mut client, &expected).await;
}

#[tokio::test]
async fn backpressure_stops_reading() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    let ping = format!("PING {}\r\n", "x".repeat(1000));

    // A write that does not finish shows that the server has stopped reading.
    let mut sent = 0;
    while timeout(Duration::from_millis(300), client.write_all(ping.as_bytes())).await.is_ok() {
        sent += 1;
        assert!(sent < 20_000, "everything was read");
    }

    // The number of replies at which the server stops executing. Its input buffer takes more requests.
    let soft = limits::UNREAD_BYTES_SOFT / 1000;
    assert!(sent >= soft && sent < 6 * soft, "{sent}");
    // It continues as soon as the client reads.
    for _ in 0..sent {
        expect(&mut client, &format!("$1000\r\n{}\r\n", "x".repeat(1000))).await;
    }
}

#[tokio::test]
async fn pipeline_gets_all_large_replies() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    let value = "v".repeat(domain::limits::VALUE_BYTES_MAX);
    let mut sent = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len());
    // Each `SET … GET` returns the previous value, so all keys need a long one first.
    for key in 0..600 {
        sent.push_str(&format!("*3\r\n$3\r\nSET\r\n$4\r\nk{key:03}\r\n${}\r\n{value}\r\n", value.len()));
    }
    let client_reads = async {
        client.write_all(sent.as_bytes()).await.unwrap();
        expect(&mut client, &"+OK\r\n".repeat(601)).await;
        let swap: String = (0..600).map(|key| format!("SET k{key:03} v GET\r\n")).collect();
        client.write_all(swap.as_bytes()).await.unwrap();
        let reply = format!("${}\r\n{value}\r\n", value.len());
        for _ in 0..600 {
            expect(&mut client, &reply).await;
        }
    };
    timeout(WAIT_TIMEOUT, client_reads).await.expect("all replies");
    assert_eq!(host.server.metrics().connections_stalled.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn long_reads_are_answered_in_parts() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    let value = "v".repeat(domain::limits::VALUE_BYTES_MAX);
    client
        .write_all(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${}\r\n{value}\r\n", value.len()).as_bytes())
        .await
        .unwrap();
    expect(&mut client, "+OK\r\n").await;
    client.write_all("GET k\r\n".repeat(700).as_bytes()).await.unwrap();
    for _ in 0..700 {
        expect(&mut client, &format!("${}\r\n{value}\r\n", value.len())).await;
    }
    assert!(host.model.rounds() > 10, "the reads were split into several batches");
}

#[tokio::test]
async fn protocol_error_disconnects_client() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    client.write_all(b"SET a 1\r\n*1\r\n+PING\r\nGET a\r\n").await.unwrap();
    expect(&mut client, "+OK\r\n-ERR Protocol error: expected '$', got '+'\r\n").await;
    expect_end(&mut client).await;
    assert_eq!(host.server.metrics().protocol_errors.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn http_request_disconnects_without_reply() {
    let host = Host::new(Options::default());
    let mut browser = host.connect();
    browser.write_all(b"PING\r\nPOST / HTTP/1.1\r\nHost: x\r\n\r\nFLUSHALL\r\n").await.unwrap();
    expect(&mut browser, "+PONG\r\n").await;
    expect_end(&mut browser).await;
    assert_eq!(host.server.metrics().protocol_errors.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn unauthenticated_client_has_lower_limits() {
    let host =
        Host::new(Options { passwords: crate::Passwords::new(vec!["secret".into()]), ..Options::default() });
    let mut client = host.connect();
    // Before a login a request can have at most 10 arguments.
    client.write_all(b"GET a\r\n*11\r\n").await.unwrap();
    expect(&mut client, "-NOAUTH Authentication required.\r\n").await;
    expect(&mut client, "-ERR Protocol error: unauthenticated multibulk length\r\n").await;
    expect_end(&mut client).await;

    // The higher limits apply right after `AUTH`, even in the same pipeline.
    let mut client = host.connect();
    let many = "*11\r\n$3\r\nDEL\r\n".to_owned() + &"$1\r\na\r\n".repeat(10);
    client.write_all(format!("AUTH secret\r\n{many}").as_bytes()).await.unwrap();
    expect(&mut client, "+OK\r\n:0\r\n").await;
}

#[tokio::test]
async fn withdrawal_ends_connections_of_old_password() {
    let passwords = crate::Passwords::new(vec!["new".into(), "old".into()]);
    let host = Host::new(Options { passwords: passwords.clone(), ..Options::default() });
    let [mut current, mut forgotten, mut changed] = [(); 3].map(|()| host.connect());
    for (client, logins) in [(&mut current, "new"), (&mut forgotten, "old"), (&mut changed, "old new")] {
        for password in logins.split(' ') {
            client.write_all(format!("AUTH {password}\r\n").as_bytes()).await.unwrap();
            expect(client, "+OK\r\n").await;
        }
    }
    assert_eq!(host.server.clients_of_old_password().len(), 1);

    passwords.replace(vec!["new".into()]);
    host.server.end_withdrawn_logins();
    expect_end(&mut forgotten).await;
    for client in [&mut current, &mut changed] {
        client.write_all(b"PING\r\n").await.unwrap();
        expect(client, "+PONG\r\n").await;
    }
}

#[test]
fn node_that_is_cut_off_fails_every_probe() {
    let mut bench = crate::testing::Bench::new(Options::default());
    assert!(bench.say("INFO replication").contains("role:master"));

    bench.model.fail(Some(Failure::OutOfService));
    assert!(bench.say("PING").starts_with("-LOADING") && bench.say("ROLE").starts_with("-LOADING"));
    assert!(bench.say("INFO replication").contains("role:unknown"));
}

#[tokio::test]
async fn connection_fails_above_client_limit() {
    let host = Host::new(Options { connections_max: 1, ..Options::default() });
    let mut first = host.connect();
    first.write_all(b"PING\r\n").await.unwrap();
    expect(&mut first, "+PONG\r\n").await;
    let mut second = host.connect();
    expect(&mut second, "-ERR max number of clients reached\r\n").await;
    expect_end(&mut second).await;
    first.write_all(b"QUIT\r\n").await.unwrap();
    expect(&mut first, "+OK\r\n").await;
    expect_end(&mut first).await;
}

#[tokio::test]
async fn half_closed_client_gets_replies() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    // The last request is incomplete, and gets no reply.
    client.write_all(b"SET a 1\r\nGET a\r\nGET").await.unwrap();
    client.shutdown().await.unwrap();
    expect(&mut client, "+OK\r\n$1\r\n1\r\n").await;
    expect_end(&mut client).await;
}

#[tokio::test]
async fn drain_answers_requests_and_closes_connections() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    let mut idle = host.connect();
    idle.write_all(b"PING\r\n").await.unwrap();
    expect(&mut idle, "+PONG\r\n").await;
    client.write_all(b"SET a 1\r\nGET a\r\nINCR a\r\nGET").await.unwrap();
    let reads = async {
        expect(&mut client, "+OK\r\n$1\r\n1\r\n:2\r\n").await;
        expect_end(&mut client).await;
        expect_end(&mut idle).await;
    };
    let drained = async {
        // The connections must be accepted first: others get no answer.
        while host.server.metrics().connections_open.load(Ordering::SeqCst) < 2 {
            tokio::task::yield_now().await;
        }
        timeout(WAIT_TIMEOUT, host.server.drain()).await.expect("drained");
    };
    tokio::join!(reads, drained);
    timeout(WAIT_TIMEOUT, host.listener.closed()).await.expect("the server accepts no more connections");
}

/// The connection loop may notice the bytes or the drain first; it chooses at random.
#[tokio::test]
async fn drain_answers_unread_requests() {
    for _ in 0..40 {
        let host = Host::new(Options::default());
        let mut client = host.connect();
        client.write_all(b"PING\r\n").await.unwrap();
        expect(&mut client, "+PONG\r\n").await;
        client.write_all(b"INCR a\r\n").await.unwrap();
        timeout(WAIT_TIMEOUT, host.server.drain()).await.expect("drained");
        expect(&mut client, ":1\r\n").await;
        expect_end(&mut client).await;
    }
}

#[tokio::test]
async fn client_kill_disconnects_another_client() {
    let host = Host::new(Options::default());
    let mut first = host.connect();
    first.write_all(b"CLIENT ID\r\n").await.unwrap();
    expect(&mut first, ":1\r\n").await;
    let mut second = host.connect();
    second.write_all(b"CLIENT KILL ID 1\r\n").await.unwrap();
    expect(&mut second, ":1\r\n").await;
    expect_end(&mut first).await;
    second.write_all(b"CLIENT KILL ID 2 SKIPME no\r\n").await.unwrap();
    expect(&mut second, ":1\r\n").await;
    expect_end(&mut second).await;
}

#[tokio::test]
async fn release_succeeds_when_disk_is_low() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    client.write_all(b"SET a 1\r\n").await.unwrap();
    expect(&mut client, "+OK\r\n").await;
    host.model.fail(Some(Failure::DiskLow));
    client.write_all(b"SET b 1\r\nDEL a\r\nPING\r\n").await.unwrap();
    let low = "-OOM command not executed: free disk space is below the reserve, only commands that free keys are accepted\r\n";
    expect(&mut client, &format!("{low}:1\r\n+PONG\r\n")).await;
}

#[tokio::test]
async fn connection_survives_loss_of_leader() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    host.model.fail(Some(Failure::NoQuorum));
    client.write_all(b"SET b 1\r\nGET b\r\nPING\r\n").await.unwrap();
    let loading = "-LOADING No Raft leader; command not executed\r\n";
    expect(&mut client, &format!("{loading}{loading}+PONG\r\n")).await;
    host.model.fail(None);
    client.write_all(b"SET b 1\r\nGET b\r\n").await.unwrap();
    expect(&mut client, "+OK\r\n$1\r\n1\r\n").await;
    let counts: Vec<_> = host
        .server
        .metrics()
        .commands()
        .filter(|line| line.count > 0)
        .map(|line| (line.command, line.outcome.name(), line.count))
        .collect();
    let expected = [
        ("get", "done", 1),
        ("get", "unavailable", 1),
        ("ping", "done", 1),
        ("set", "done", 1),
        ("set", "unavailable", 1),
    ];
    assert_eq!(counts, expected);
}

impl AsyncWrite for Counted {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.writes.fetch_add(usize::from(written.is_ready()), Ordering::SeqCst);
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

#[tokio::test]
async fn sentinel_publishes_new_leader() {
    let purpose = Purpose::Sentinel { master: "mymaster".into() };
    let host = Host::new(Options { purpose, ..Options::default() });
    let (mut old, mut new) = (host.connect(), host.connect());
    old.write_all(b"SUBSCRIBE +switch-master +sdown\r\nPSUBSCRIBE +* nothing\r\n").await.unwrap();
    expect(&mut old, "*3\r\n$9\r\nsubscribe\r\n$14\r\n+switch-master\r\n:1\r\n").await;
    expect(&mut old, "*3\r\n$9\r\nsubscribe\r\n$6\r\n+sdown\r\n:2\r\n").await;
    expect(&mut old, "*3\r\n$10\r\npsubscribe\r\n$2\r\n+*\r\n:3\r\n").await;
    expect(&mut old, "*3\r\n$10\r\npsubscribe\r\n$7\r\nnothing\r\n:4\r\n").await;
    new.write_all(b"HELLO 3\r\nSUBSCRIBE +switch-master\r\n").await.unwrap();
    let hello = "%6\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:2\r\n\
                 $4\r\nmode\r\n$8\r\nsentinel\r\n$7\r\nmodules\r\n*0\r\n";
    expect(&mut new, &format!("{hello}>3\r\n$9\r\nsubscribe\r\n$14\r\n+switch-master\r\n:1\r\n")).await;

    // Electing the same leader again publishes nothing.
    host.model.lead(Some(NodeId(2)));
    host.model.lead(Some(NodeId(3)));
    let switch = "$14\r\n+switch-master\r\n$36\r\nmymaster 10.0.0.2 6379 10.0.0.3 6379\r\n";
    expect(&mut new, &format!(">3\r\n$7\r\nmessage\r\n{switch}")).await;
    expect(&mut old, &format!("*3\r\n$7\r\nmessage\r\n{switch}")).await;
    expect(&mut old, &format!("*4\r\n$8\r\npmessage\r\n$2\r\n+*\r\n{switch}")).await;

    // An unsubscribed client gets no messages.
    new.write_all(b"UNSUBSCRIBE\r\n").await.unwrap();
    expect(&mut new, ">3\r\n$11\r\nunsubscribe\r\n$14\r\n+switch-master\r\n:0\r\n").await;
    host.model.lead(Some(NodeId(1)));
    expect(&mut old, "*3\r\n$7\r\nmessage\r\n").await;
    new.write_all(b"PING\r\n").await.unwrap();
    expect(&mut new, "+PONG\r\n").await;
    host.server.drain().await;
    expect_end(&mut new).await;
}
