//! Tests of the detection of Redlock clients.
//!
//! A failure means that the node does not notice such a client, or takes another one for it.

use std::sync::atomic::Ordering;

use domain::{Action, ExpireCondition, Expiry, Key, SetCondition};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use super::{Host, WAIT_TIMEOUT, expect};
use crate::options::Options;

const RANDOM: &str = "f3a0c2e5b7d91846a0b2";

/// Requests a lock with the value `asked` that is already held with the value `granted`, and renewed if
/// `is_renewed`. Returns whether that counts as a sign of a Redlock client.
async fn is_seen(granted: &str, asked: &str, is_renewed: bool) -> bool {
    let host = Host::new(Options::default());
    let (key, expiry) = (Key::new(0, *b"lock"), Expiry::InMs(10_000));
    let (value, condition) = (granted.as_bytes().into(), SetCondition::IfAbsent);
    host.model.apply(Action::Set { key: key.clone(), value, condition, expiry, previous: false });
    if is_renewed {
        host.model.apply(Action::Expire { key, expiry, condition: ExpireCondition::Always, holder: None });
    }
    let mut client = host.connect();
    client.write_all(format!("SET lock {asked} NX PX 10000\r\n").as_bytes()).await.unwrap();
    expect(&mut client, "$-1\r\n").await;
    // A value that does not look random causes no quorum round.
    if asked.len() == RANDOM.len() {
        // The check runs in the background. Wait for its quorum round, then let it finish.
        let checked = async {
            while host.model.rounds() == 0 {
                tokio::task::yield_now().await;
            }
            tokio::task::yield_now().await;
        };
        timeout(WAIT_TIMEOUT, checked).await.expect("a look");
    }
    host.server.metrics().redlock_sightings.load(Ordering::SeqCst) == 1
}

#[tokio::test]
async fn lock_refused_by_itself_is_counted() {
    assert!(is_seen(RANDOM, RANDOM, false).await);
    assert!(!is_seen("another-value-of-20-b", RANDOM, false).await, "held with another value");
    assert!(!is_seen(RANDOM, RANDOM, true).await, "a renewed lock");
    assert!(!is_seen("bot-1", "bot-1", false).await, "not a random value");
}
