//! Tests of the clients of a node that is cut off from the others.

use tokio::time::{Instant, sleep};

use super::*;

async fn ping(client: &mut DuplexStream, expected: &str) {
    client.write_all(b"PING\r\n").await.unwrap();
    expect(client, expected).await;
}

#[tokio::test]
async fn ping_fails_before_the_node_knows_of_its_cut() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    host.model.forget_proof();
    ping(&mut client, "+PONG\r\n").await;

    host.model.fail(Some(Failure::NoQuorum));
    ping(&mut client, "-LOADING").await;
}

#[test]
fn ping_fails_at_once_while_an_earlier_one_is_overdue() {
    let bench = crate::testing::Bench::new(Options::default());
    bench.model.forget_proof();
    for (pause_ms, is_overdue) in [(0, false), (1000, false), (1000, true), (1900, true), (200, false)] {
        bench.model.advance(pause_ms);
        assert_eq!(bench.node.is_proof_overdue(), is_overdue);
    }
}

#[tokio::test(start_paused = true)]
async fn refused_ping_ends_its_connection_unless_more_follows() {
    let refusal = "-LOADING No Raft leader; command not executed\r\n";
    let host = Host::new(Options::default());
    let mut client = host.connect();
    host.model.fail(Some(Failure::OutOfService));
    ping(&mut client, refusal).await;

    client.write_all(b"ECHO a\r\n").await.unwrap();
    expect(&mut client, "$1\r\na\r\n").await;
    sleep(limits::FAILED_PROBE_SILENCE * 2).await;

    ping(&mut client, refusal).await;
    expect_end(&mut client).await;
}

#[tokio::test(start_paused = true)]
async fn long_cut_ends_only_silent_connections() {
    let start = Instant::now();
    let wall_ms = move || WALL_MS + i64::try_from(start.elapsed().as_millis()).unwrap();
    let host = Host::with_clock(Options::default(), Arc::new(wall_ms));
    let (mut silent, mut talking) = (host.connect(), host.connect());

    for cut in [limits::LONG_CUT / 2, limits::LONG_CUT * 2] {
        ping(&mut silent, "+PONG\r\n").await;
        host.model.fail(Some(Failure::OutOfService));
        sleep(cut).await;
        talking.write_all(b"ECHO a\r\n").await.unwrap();
        expect(&mut talking, "$1\r\na\r\n").await;

        host.model.fail(None);
        sleep(limits::PROOF_INTERVAL * 2).await;
    }
    expect_end(&mut silent).await;
    ping(&mut talking, "+PONG\r\n").await;
}
