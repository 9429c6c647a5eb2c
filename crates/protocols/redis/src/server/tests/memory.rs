//! Tests of connections while the node's memory for clients is short.

use client_memory::{Budget, Held};

use super::*;

const MIB: usize = 1 << 20;
const VALUE_BYTES: usize = domain::limits::VALUE_BYTES_MAX;
const REFUSAL: &str = "-OOM command not executed: this node has no memory for a request or reply of";

/// Returns a server with a budget of 4 MiB, and a client that has set the key `k` to the longest value.
async fn with_value() -> (Host, Budget, DuplexStream) {
    let budget = Budget::new(4 * MIB);
    let host = Host::new(Options { client_memory: budget.clone(), ..Options::default() });

    let mut client = host.connect();
    client.write_all(&request(&["SET", "k", &value()])).await.unwrap();
    expect(&mut client, "+OK\r\n").await;
    (host, budget, client)
}

/// Takes all of the budget but its reserve, as other clients would.
fn crowd(budget: &Budget) -> Held {
    budget.open(None).hold(3 * MIB)
}

fn value() -> String {
    "v".repeat(VALUE_BYTES)
}

fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

fn request(words: &[&str]) -> Vec<u8> {
    format!("*{}\r\n{}", words.len(), String::from_iter(words.iter().map(|word| bulk(word)))).into_bytes()
}

async fn expect_refusal(client: &mut DuplexStream) {
    expect(client, REFUSAL).await;
    while client.read_u8().await.unwrap() != b'\n' {}
}

#[tokio::test]
async fn large_read_is_refused_while_crowded() {
    let (_host, budget, mut client) = with_value().await;
    let others = crowd(&budget);

    client.write_all(b"MGET k k\r\nGET k\r\n").await.unwrap();
    expect_refusal(&mut client).await;
    expect(&mut client, &bulk(&value())).await;

    drop(others);
    client.write_all(b"MGET k k\r\n").await.unwrap();
    expect(&mut client, &format!("*2\r\n{}", bulk(&value()).repeat(2))).await;
}

#[tokio::test]
async fn refused_write_aborts_its_transaction() {
    let (_host, budget, mut client) = with_value().await;
    let _others = crowd(&budget);

    let large = request(&["MSET", "a", &value(), "b", &value()]);
    client
        .write_all(&[b"MULTI\r\nDEL k\r\n", &large[..], b"EXEC\r\nEXISTS a b k\r\n"].concat())
        .await
        .unwrap();

    expect(&mut client, "+OK\r\n+QUEUED\r\n").await;
    expect_refusal(&mut client).await;
    expect(&mut client, "-EXECABORT Transaction discarded because of previous errors.\r\n:1\r\n").await;
}

#[tokio::test]
async fn longest_renewal_passes_while_crowded() {
    let (_host, budget, mut client) = with_value().await;
    let _others = crowd(&budget);

    let name = "n".repeat(domain::limits::KEY_BYTES_MAX);
    for condition in ["NX", "XX"] {
        client.write_all(&request(&["SET", &name, &value(), condition, "PX", "10000"])).await.unwrap();
        expect(&mut client, "+OK\r\n").await;
    }
}

/// The reply to a transaction cannot be refused, because its writes are done.
#[tokio::test]
async fn holder_of_whole_budget_is_disconnected() {
    let (host, budget, mut bystander) = with_value().await;

    let mut client = host.connect();
    client.write_all(format!("MULTI\r\nMGET{}\r\n", " k".repeat(64)).as_bytes()).await.unwrap();
    expect(&mut client, "+OK\r\n+QUEUED\r\n").await;
    client.write_all(b"EXEC\r\n").await.unwrap();
    expect_end(&mut client).await;

    bystander.write_all(b"PING\r\n").await.unwrap();
    expect(&mut bystander, "+PONG\r\n").await;
    assert_eq!((budget.usage().evictions, budget.usage().held_bytes), (1, 0));
}

#[tokio::test]
async fn subscriptions_count_until_they_end() {
    let (_host, budget, mut client) = with_value().await;

    client.write_all(b"SUBSCRIBE news\r\n").await.unwrap();
    expect(&mut client, "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n").await;
    assert!(budget.usage().held_bytes > 0);

    client.write_all(b"UNSUBSCRIBE\r\n").await.unwrap();
    expect(&mut client, "*3\r\n$11\r\nunsubscribe\r\n$4\r\nnews\r\n:0\r\n").await;
    assert_eq!(budget.usage().held_bytes, 0);
}
