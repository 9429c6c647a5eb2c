use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use store::FaultyDisk;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

use crate::client::parse;
use crate::nodes::{Network, Node, start};

/// Sends a keep-alive request, and reads its answer, whose body is `ok`.
async fn ask(socket: &mut DuplexStream) -> u16 {
    socket.write_all(b"GET /livez HTTP/1.1\r\nhost: n\r\n\r\n").await.unwrap();
    let mut answer = Vec::new();
    while !answer.ends_with(b"ok\n") {
        answer.push(socket.read_u8().await.unwrap());
    }
    parse(&answer).status
}

async fn wait_for_open(node: &Node, connections: u64) {
    let deadline = Instant::now() + Duration::from_secs(10);
    while node.metrics.connections_open.load(Relaxed) != connections {
        assert!(Instant::now() < deadline, "{:?} instead of {connections}", node.metrics.connections_open);
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_serves_several_requests() {
    let node = start(1, &Network::default(), &FaultyDisk::new(1)).await;
    let mut socket = node.open();
    assert_eq!(ask(&mut socket).await, 200);
    assert_eq!(ask(&mut socket).await, 200);
    wait_for_open(&node, 1).await;
    drop(socket);
    wait_for_open(&node, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_answers_pending_requests() {
    let node = start(1, &Network::default(), &FaultyDisk::new(1)).await;
    let mut idle = node.open();
    assert_eq!(ask(&mut idle).await, 200);

    // The readiness check takes a second, because there is no leader. The stop falls into that time.
    let mut asking = node.open();
    asking.write_all(b"GET /readyz HTTP/1.1\r\nhost: n\r\n\r\n").await.unwrap();
    wait_for_open(&node, 2).await;
    tokio::time::sleep(Duration::from_millis(100)).await;
    node.stop();

    let mut rest = Vec::new();
    assert_eq!(idle.read_to_end(&mut rest).await.unwrap(), 0);
    asking.read_to_end(&mut rest).await.unwrap();
    assert_eq!(parse(&rest).status, 503);
    assert!(parse(&rest).body.contains("linearizable_read failed"));
    node.served.await.unwrap().unwrap();
}
