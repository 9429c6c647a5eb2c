//! Tests of subscriptions: messages between replies, their order, and disconnects.
//!
//! A failure means that a subscriber misses a message without notice, gets a wrong one, or is not
//! disconnected when it must be.

use std::sync::atomic::Ordering;

use domain::{Action, NodeId, Published};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::{Host, WAIT_TIMEOUT, expect, expect_end};
use crate::error::{Error, Failure};
use crate::limits;
use crate::options::{Options, Purpose};

#[tokio::test]
async fn messages_arrive_once_between_replies() {
    let host = Host::new(Options::default());
    let (mut listener, mut publisher) = (host.connect(), host.connect());
    listener.write_all(b"SUBSCRIBE c\r\nGET k\r\nPING\r\nPSUBSCRIBE c*\r\nUNSUBSCRIBE c\r\n").await.unwrap();
    let only = "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in \
                this context\r\n";
    let begun = "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n";
    let then = "*2\r\n$4\r\npong\r\n$0\r\n\r\n*3\r\n$10\r\npsubscribe\r\n$2\r\nc*\r\n:2\r\n\
                *3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:1\r\n";
    expect(&mut listener, &format!("{begun}{only}{then}")).await;
    for number in 0..100 {
        publisher
            .write_all(format!("PUBLISH c {number:02}\r\nPUBLISH d {number:02}\r\n").as_bytes())
            .await
            .unwrap();
    }
    for number in 0..100 {
        let message = format!("*4\r\n$8\r\npmessage\r\n$2\r\nc*\r\n$1\r\nc\r\n$2\r\n{number:02}\r\n");
        expect(&mut listener, &message).await;
        expect(&mut publisher, ":1\r\n:0\r\n").await;
    }
    assert_eq!(host.server.metrics().messages_delivered.load(Ordering::SeqCst), 100);
}

/// In RESP2 a message looks like a reply, so none may arrive while the client waits for a reply.
#[tokio::test]
async fn unsubscribed_client_gets_only_replies() {
    for moment in 0..50 {
        let purpose = Purpose::Sentinel { master: "mymaster".into() };
        let host = Host::new(Options { purpose, ..Options::default() });
        let mut client = host.connect();
        let requests = b"SUBSCRIBE +switch-master\r\nUNSUBSCRIBE\r\nSENTINEL CKQUORUM mymaster\r\n";
        client.write_all(requests).await.unwrap();

        // The leader changes at a different point of the pipeline in each round.
        for _ in 0..moment {
            tokio::task::yield_now().await;
        }
        host.model.lead(Some(NodeId(3)));
        let mut received = Vec::new();
        let last = b"can be reached\r\n";
        while !received.ends_with(last) {
            timeout(WAIT_TIMEOUT, client.read_buf(&mut received)).await.expect("in time").unwrap();
        }
        let received = String::from_utf8(received).unwrap();
        let in_order = "$11\r\nunsubscribe\r\n$14\r\n+switch-master\r\n:0\r\n+OK 3 usable Sentinels";
        assert!(received.contains(in_order), "{received:?}");
    }
}

/// A message published right after the acknowledgement is never missed, and one published before the request
/// is never delivered.
#[tokio::test]
async fn subscription_starts_at_acknowledgement() {
    for round in 0..50 {
        let host = Host::new(Options::default());
        let (mut listener, mut other) = (host.connect(), host.connect());
        // Another client has subscribed already, so the group records messages.
        other.write_all(b"SUBSCRIBE elsewhere\r\n").await.unwrap();
        expect(&mut other, "*3\r\n$9\r\nsubscribe\r\n$9\r\nelsewhere\r\n:1\r\n").await;
        host.model.apply(published(b"c", b"before"));

        // In half of the rounds the server gets no turn to deliver that message before the subscription.
        if round % 2 == 0 {
            tokio::task::yield_now().await;
        }
        listener.write_all(b"SUBSCRIBE c\r\n").await.unwrap();
        expect(&mut listener, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
        host.model.apply(published(b"c", b"after"));
        expect(&mut listener, "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$5\r\nafter\r\n").await;
    }
}

#[tokio::test]
async fn slow_subscriber_alone_is_disconnected() {
    let host = Host::new(Options::default());
    let (mut slow, mut listener) = (host.connect(), host.connect());
    for client in [&mut slow, &mut listener] {
        client.write_all(b"SUBSCRIBE c\r\n").await.unwrap();
        expect(client, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    }
    let long = vec![b'x'; domain::limits::MESSAGE_BYTES_MAX];
    let each = format!("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n${}\r\n{}\r\n", long.len(), "x".repeat(long.len()));

    // Enough to overflow both the connection's output and the mailbox.
    let count = (limits::SUBSCRIBER_BYTES_MAX + limits::UNREAD_BYTES_SOFT) / long.len() + 4;
    for _ in 0..count {
        host.model.apply(published(b"c", &long));
        expect(&mut listener, &each).await;
    }
    let mut rest = Vec::new();
    let _ = timeout(WAIT_TIMEOUT, slow.read_to_end(&mut rest)).await.expect("disconnected");
    assert!(rest.len() < count * each.len(), "it received everything");
    let metrics = host.server.metrics();
    assert_eq!(metrics.subscribers_slow.load(Ordering::SeqCst), 1);
    host.model.apply(published(b"c", b"on"));
    expect(&mut listener, "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$2\r\non\r\n").await;
}

#[tokio::test]
async fn lost_messages_disconnect_subscribers() {
    let host = Host::new(Options::default());
    let (mut listener, mut other) = (host.connect(), host.connect());
    listener.write_all(b"HELLO 3\r\nSSUBSCRIBE s\r\n").await.unwrap();
    other.write_all(b"PING\r\n").await.unwrap();
    expect(&mut other, "+PONG\r\n").await;
    let mut received = Vec::new();
    while !received.ends_with(b">3\r\n$10\r\nssubscribe\r\n$1\r\ns\r\n:1\r\n") {
        assert!(timeout(WAIT_TIMEOUT, listener.read_buf(&mut received)).await.expect("in time").unwrap() > 0);
    }
    host.model.lose();
    expect_end(&mut listener).await;
    other.write_all(b"PUBSUB SHARDCHANNELS\r\n").await.unwrap();
    expect(&mut other, "*0\r\n").await;
    let metrics = host.server.metrics();
    assert_eq!(metrics.subscribers_lost.load(Ordering::SeqCst), 1);
    assert_eq!(metrics.subscriptions.load(Ordering::SeqCst), 0);
}

#[tokio::test]
async fn subscribe_fails_only_out_of_service() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    host.model.fail(Some(Failure::NoQuorum));
    client.write_all(b"SUBSCRIBE c\r\n").await.unwrap();
    expect(&mut client, "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    host.model.fail(Some(Failure::OutOfService));
    client.write_all(b"SUBSCRIBE d\r\n").await.unwrap();
    expect(
        &mut client,
        "-ERR this node is out of service because it was removed or its data is wrong; use another node\r\n",
    )
    .await;
    expect_end(&mut client).await;
}

/// The second `SUBSCRIBE` gets no reply, so the client would take that of `GET` for it.
#[tokio::test]
async fn refused_subscription_is_the_last_reply() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    host.model.fail(Some(Failure::OutOfService));
    client.write_all(b"HELLO 3\r\nSUBSCRIBE a\r\nSUBSCRIBE b\r\nGET k\r\n").await.unwrap();

    let mut replies = String::new();
    timeout(WAIT_TIMEOUT, client.read_to_string(&mut replies)).await.expect("it is closed").unwrap();
    assert_eq!(replies.matches("out of service").count(), 1, "{replies}");
}

#[tokio::test]
async fn subscriptions_are_limited_per_connection() {
    let host = Host::new(Options::default());
    let mut client = host.connect();
    client.write_all(b"HELLO 3\r\n").await.unwrap();
    let names: String = (0..limits::SUBSCRIPTIONS_MAX).map(|number| format!(" {number:04}")).collect();
    client
        .write_all(format!("SUBSCRIBE{names}\r\nPSUBSCRIBE *\r\nSUBSCRIBE 0000\r\n").as_bytes())
        .await
        .unwrap();
    let error = format!("-{}\r\n", Error::TooManySubscriptions);
    let last = format!("{error}>3\r\n$9\r\nsubscribe\r\n$4\r\n0000\r\n:{}\r\n", limits::SUBSCRIPTIONS_MAX);
    let mut received = Vec::new();
    while !received.ends_with(last.as_bytes()) {
        assert!(timeout(WAIT_TIMEOUT, client.read_buf(&mut received)).await.expect("in time").unwrap() > 0);
    }
    drop(client);
    timeout(WAIT_TIMEOUT, async {
        while host.server.metrics().subscriptions.load(Ordering::SeqCst) > 0 {
            tokio::task::yield_now().await;
        }
    })
    .await
    .expect("a disconnect ends the subscriptions");
}

fn published(channel: &[u8], message: &[u8]) -> Action {
    Action::Publish(Published { channel: channel.into(), message: message.into(), sharded: false })
}
