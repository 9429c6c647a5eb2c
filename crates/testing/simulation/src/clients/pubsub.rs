//! Publishers and subscribers. A publisher sends messages through one node after another; a subscriber stays
//! at a node for as long as it is connected.
//!
//! The judge checks what they recorded.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::redis::refused;
use super::resp::{Connection, Value};
use super::{ANSWER_WITHIN, Answered, PAUSE, Phase, Shared};
use crate::clock::now_ns;
use crate::judge::messages::{MessageRecord, PublishOutcome, PublishedMessage, ReceivedMessages};
use crate::nodes::REDIS_PORT;

const CHANNEL: &str = "news";

const PUBLISHERS: u64 = 2;
const SUBSCRIBERS: u64 = 3;

/// Mean interval between two messages of a publisher.
const PUBLISH_INTERVAL: Duration = Duration::from_millis(150);

/// Silence after which a subscriber changes to another node.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// After a message, a subscriber leaves its node with a probability of one in this number.
const LEAVES_ONE_IN: u32 = 100;

/// All publishers and subscribers; each may use any node.
#[derive(Clone)]
pub(super) struct PubSubClients {
    shared: Arc<Shared>,
    talk: Arc<Mutex<MessageRecord>>,
}

impl PubSubClients {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, talk: Arc::default() }
    }

    pub(super) fn talk(&self) -> MessageRecord {
        self.talk.lock().clone()
    }

    /// Runs all publishers and subscribers until the load is over.
    pub(super) async fn work(self, phases: watch::Receiver<Phase>, mut random: StdRng) {
        let mut draw = || StdRng::seed_from_u64(random.random());
        let publishers = (1..=PUBLISHERS).map(|id| (id, draw())).collect::<Vec<_>>();
        let subscribers = (1..=SUBSCRIBERS).map(|_| draw()).collect::<Vec<_>>();
        let publish = publishers.into_iter().map(|(id, random)| self.publish(id, phases.clone(), random));
        let subscribe = subscribers.into_iter().map(|random| self.subscribe(phases.clone(), random));
        tokio::join!(futures_util::future::join_all(publish), futures_util::future::join_all(subscribe));
    }

    async fn publish(&self, id: u64, mut phases: watch::Receiver<Phase>, mut random: StdRng) {
        let mut connection: Option<Connection> = None;
        for number in 0_u64.. {
            if has_load_ended(&mut phases).await {
                return;
            }

            let mut open = match connection.take() {
                Some(open) => open,
                None => match self.open(&mut random).await {
                    Some((_, open)) => open,
                    None => continue,
                },
            };

            let text = format!("s{id}-{number}");
            let invoked_ns = now_ns();
            let outcome = match timeout(ANSWER_WITHIN, open.call(&["PUBLISH", CHANNEL, &text])).await {
                Ok(Ok(Value::Integer(_))) => PublishOutcome::Published { at_ns: now_ns() },
                Ok(Ok(Value::Error(error))) => match refused(&error) {
                    Answered::Refused => PublishOutcome::Refused,
                    _ => PublishOutcome::Unknown,
                },
                Ok(Ok(other)) => panic!("unexpected reply to PUBLISH: {other:?}"),
                Ok(Err(_)) | Err(_) => PublishOutcome::Unknown,
            };

            // After a failure the next message goes over a new connection, to a random node.
            if matches!(outcome, PublishOutcome::Published { .. }) {
                connection = Some(open);
            }
            self.talk.lock().said.push(PublishedMessage { text, invoked_ns, told: outcome });
            self.shared.pace.pause(PUBLISH_INTERVAL.mul_f64(random.random_range(0.0..2.0))).await;
        }
    }

    /// Subscribes at one node after another, and records the messages of each connection, until the load is
    /// over.
    async fn subscribe(&self, mut phases: watch::Receiver<Phase>, mut random: StdRng) {
        loop {
            if has_load_ended(&mut phases).await {
                return;
            }

            let Some((node, mut connection)) = self.open(&mut random).await else { continue };
            let subscribed = timeout(ANSWER_WITHIN, connection.call(&["SUBSCRIBE", CHANNEL])).await;
            let Ok(Ok(Value::Array(Some(_)))) = subscribed else {
                sleep(PAUSE).await;
                continue;
            };

            // Each subscription has a record of its own: messages between two subscriptions may be missed.
            let subscription = {
                let heard = &mut self.talk.lock().heard;
                heard.push(ReceivedMessages { node, since_ns: now_ns(), texts: Vec::new() });
                heard.len() - 1
            };
            while let Ok(Ok(pushed)) = timeout(SILENCE_MAX, connection.pushed()).await {
                self.talk.lock().heard[subscription].texts.push(text(pushed));
                if random.random_ratio(1, LEAVES_ONE_IN) {
                    break;
                }
            }
        }
    }

    /// Connects to a random node. Returns `None`, after a pause, if it does not answer.
    async fn open(&self, random: &mut StdRng) -> Option<(u64, Connection)> {
        let (node, host) = {
            let hosts = self.shared.hosts.lock();
            hosts[random.random_range(0..hosts.len())].clone()
        };
        match timeout(ANSWER_WITHIN, Connection::open(&host, REDIS_PORT)).await {
            Ok(Ok(connection)) => Some((node, connection)),
            Ok(Err(_)) | Err(_) => {
                sleep(PAUSE).await;
                None
            }
        }
    }
}

/// Waits until the load has begun, and returns whether it has ended.
async fn has_load_ended(phases: &mut watch::Receiver<Phase>) -> bool {
    phases.wait_for(|phase| *phase != Phase::Wait).await.is_ok_and(|phase| *phase == Phase::LastLook)
}

/// Returns the payload of a pushed `message`.
fn text(pushed: Value) -> String {
    match pushed {
        Value::Array(Some(parts)) => match &parts[..] {
            [Value::Bulk(Some(kind)), _, Value::Bulk(Some(text))] if kind == b"message" => {
                String::from_utf8_lossy(text).into_owned()
            }
            other => panic!("unexpected message to a subscriber: {other:?}"),
        },
        other => panic!("unexpected message to a subscriber: {other:?}"),
    }
}
