//! Tests of blocking pops.
//!
//! A failure means that an element is lost or popped twice, that a wait does not end, or that it delays other
//! clients.

use super::*;

const POPPED: &str = "*2\r\n$1\r\nq\r\n$1\r\nx\r\n";

async fn ask(client: &mut DuplexStream, request: &str, expected: &str) {
    client.write_all(request.as_bytes()).await.unwrap();
    expect(client, expected).await;
}

/// Repeats `CLIENT UNBLOCK` until it finds the first connection waiting.
async fn unblock(operator: &mut DuplexStream, words: &str) {
    let unblocked = async {
        loop {
            operator.write_all(format!("CLIENT UNBLOCK 1{words}\r\n").as_bytes()).await.unwrap();
            let mut reply = [0; 4];
            operator.read_exact(&mut reply).await.unwrap();
            if reply == *b":1\r\n" {
                return;
            }
            assert_eq!(reply, *b":0\r\n");
        }
    };
    timeout(WAIT_TIMEOUT, unblocked).await.expect("it waits");
}

#[tokio::test]
async fn blocked_client_delays_no_other() {
    let host = Host::new(Options::default());
    let (mut waiting, mut other) = (host.connect(), host.connect());
    ask(&mut waiting, "SET k v\r\nBLPOP p q 0\r\nGET k\r\n", "+OK\r\n").await;
    ask(&mut other, "RPUSH o x\r\n", ":1\r\n").await;
    ask(&mut other, "RPUSH q x y\r\n", ":2\r\n").await;
    expect(&mut waiting, &format!("{POPPED}$1\r\nv\r\n")).await;
    ask(&mut other, "BRPOP q 0\r\n", "*2\r\n$1\r\nq\r\n$1\r\ny\r\n").await;
}

#[tokio::test]
async fn each_element_goes_to_one_client() {
    let host = Host::new(Options::default());
    let mut waiting = [(); 3].map(|()| host.connect());
    for client in &mut waiting {
        client.write_all(b"BLPOP q 0\r\n").await.unwrap();
    }
    let mut other = host.connect();
    ask(&mut other, "RPUSH q x x x\r\n", ":3\r\n").await;
    for client in &mut waiting {
        expect(client, POPPED).await;
    }
    ask(&mut other, "EXISTS q\r\n", ":0\r\n").await;
}

#[tokio::test]
async fn wait_ends_by_timeout_unblock_drain() {
    let host = Host::new(Options::default());
    let (mut waiting, mut other) = (host.connect(), host.connect());
    ask(&mut waiting, "BLPOP q 0.001\r\n", "*-1\r\n").await;

    // All waits use one connection, so each also shows that the end of the one before does not affect it.
    waiting.write_all(b"BLPOP q 0\r\n").await.unwrap();
    unblock(&mut other, "").await;
    expect(&mut waiting, "*-1\r\n").await;

    waiting.write_all(b"BRPOP q 0\r\n").await.unwrap();
    unblock(&mut other, " ERROR").await;
    expect(&mut waiting, "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n").await;

    // The reply to `PING` shows that the server has read the pop before the drain begins.
    ask(&mut waiting, "PING\r\nBLPOP q 0\r\n", "+PONG\r\n").await;
    timeout(WAIT_TIMEOUT, host.server.drain()).await.expect("the drain ends");
    expect(&mut waiting, "*-1\r\n").await;
    expect_end(&mut waiting).await;
}

#[tokio::test]
async fn disconnected_client_pops_nothing() {
    let host = Host::new(Options::default());
    let (mut waiting, mut other) = (host.connect(), host.connect());
    ask(&mut waiting, "PING\r\nBLPOP q 0\r\n", "+PONG\r\n").await;
    drop(waiting);

    // The push must come after the server has noticed the disconnect.
    let gone = async {
        while host.server.node.clients.len() > 1 {
            tokio::task::yield_now().await;
        }
    };
    timeout(WAIT_TIMEOUT, gone).await.expect("its connection ends");
    ask(&mut other, "RPUSH q x\r\nLLEN q\r\n", ":1\r\n:1\r\n").await;
}

#[tokio::test]
async fn each_element_is_moved_once() {
    let host = Host::new(Options::default());
    let mut waiting = [(); 3].map(|()| host.connect());
    for client in &mut waiting {
        ask(client, "PING\r\nBLMOVE q taken LEFT RIGHT 0\r\n", "+PONG\r\n").await;
    }

    let blocked = || host.server.metrics().clients_blocked.get();
    let all_blocked = async {
        while blocked() < 3 {
            tokio::task::yield_now().await;
        }
    };
    timeout(WAIT_TIMEOUT, all_blocked).await.expect("all wait");

    let mut other = host.connect();
    for _ in &waiting {
        other.write_all(b"RPUSH q x\r\n").await.unwrap();
    }
    for client in &mut waiting {
        expect(client, "$1\r\nx\r\n").await;
    }
    ask(&mut host.connect(), "LLEN q\r\nLLEN taken\r\n", ":0\r\n:3\r\n").await;
    assert_eq!(blocked(), 0);
}
