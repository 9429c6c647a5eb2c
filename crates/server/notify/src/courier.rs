//! A [`Courier`] delivers the messages of one receiver from this node, in their order, or calls its heartbeat
//! URL.
//!
//! Any node can deliver any message, but first takes the *turn* for the receiver: it marks the turn as its
//! own, and then asks the other nodes. If none of them has marked it too, no node that it reaches is sending,
//! and it knows all that they have delivered. A node that fails gives the turn up for a pause, in which
//! another one tries.

use std::collections::BTreeMap;
use std::time::Duration;

use diagnosis::Code;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};
use wire::v1;

use crate::ledger::Due;
use crate::limits::{
    FAILURES_REPORTED, MESSAGE_INTERVAL, RETRY_PAUSE_MAX, RETRY_PAUSE_MIN, TEST_PAUSE_MAX, TURN_RETRY,
};
use crate::message::Message;
use crate::notifier::{Notifier, Receiver};
use crate::request::{Failure, send};
use crate::target::Kind;

pub(crate) struct Courier<'a> {
    pub notifier: &'a Notifier,
    /// Name of the receiver.
    pub name: String,
}

/// The results of this node's requests to a receiver, without tests.
#[derive(Clone, Debug, Default)]
pub struct Health {
    pub delivered: u64,
    pub failed: u64,
    /// Failures since the last request that succeeded, or since another node delivered everything.
    failures_in_row: u32,
    last_error: String,
}

impl Courier<'_> {
    /// Runs until the receiver is removed from the settings, and returns its name.
    pub(crate) async fn run(self) -> String {
        let mut reloaded = self.notifier.settings.subscribe();
        loop {
            let receiver = reloaded.borrow_and_update().receivers.get(&self.name).cloned();
            let Some(receiver) = receiver else { break };

            // A reload ends each wait, but never a request: its outcome would be unknown.
            if receiver.kind == Kind::Heartbeat {
                let pause = self.beat(&receiver).await;
                tokio::select! {
                    () = sleep(pause) => {}
                    _ = reloaded.changed() => {}
                }
            } else if self.due().is_some() {
                let pause = self.take_turn(&receiver).await;
                tokio::select! {
                    () = sleep(pause) => {}
                    // Another node may deliver the message during the pause.
                    () = self.wait_until(|due| due.is_none()) => {}
                    _ = reloaded.changed() => {}
                }
            } else {
                // No message is due, so the backoff starts afresh, also if another node delivered the last.
                self.with_health(|health| health.failures_in_row = 0);
                tokio::select! {
                    () = self.wait_until(|due| due.is_some()) => {}
                    _ = reloaded.changed() => {}
                }
            }
        }

        self.notifier.state.lock().health.remove(&self.name);
        self.name
    }

    /// Returns the next message, unless this node is stopping.
    fn due(&self) -> Option<Due> {
        let state = self.notifier.state.lock();
        state.tracker.ledger.due(&self.name).filter(|_| !state.is_stopping)
    }

    /// Waits until the next message, or its absence, meets a condition.
    async fn wait_until(&self, condition: fn(Option<Due>) -> bool) {
        let mut changed = self.notifier.changed.subscribe();
        while !condition(self.due()) && changed.changed().await.is_ok() {}
    }

    /// Tries to deliver the next message. Returns the pause before this node's next attempt.
    async fn take_turn(&self, receiver: &Receiver) -> Duration {
        // Mark first, then ask: of two connected nodes that try at once, at least one sees the other's mark.
        self.notifier.state.lock().turns.insert(self.name.clone());
        let is_taken = self.notifier.share().await.contains(&self.name);

        // The answers may show that another node has delivered the message, so the ledger is read again.
        let pause = match self.due() {
            Some(due) if !is_taken => self.deliver(receiver, &due).await,
            // The pause depends on the node id, so that two nodes do not collide again.
            _ => TURN_RETRY + TURN_RETRY * (self.notifier.node % 8) as u32 / 10,
        };
        self.notifier.state.lock().turns.remove(&self.name);
        pause
    }

    /// Sends a message, and returns the pause before this node's next attempt. The turn is kept through the
    /// pauses that the receiver needs, so that the other nodes obey them too.
    async fn deliver(&self, receiver: &Receiver, due: &Due) -> Duration {
        let notifier = self.notifier;
        let message = Message::of(due, notifier.settings.borrow().cluster.clone());
        let began = Instant::now();
        let result = notifier.post(receiver, Some(&message)).await;

        // Two nodes whose requests hang must not pass the turn between them: the pause has room for an
        // attempt of each other node.
        let backoff = self.record(&result).max(2 * began.elapsed() + RETRY_PAUSE_MIN);

        if let Err(Failure { retry_after, .. }) = result {
            let demanded = retry_after.unwrap_or_default();
            self.wait_retry_after(demanded, receiver).await;
            // The demanded pause has passed already, and counts towards the backoff.
            return backoff.saturating_sub(demanded).max(RETRY_PAUSE_MIN);
        }

        let incident = message.incident();
        let event = message.event();
        tracing::info!(receiver = self.name, incident, event, "delivered a notification");
        notifier.state.lock().tracker.ledger.delivered(&self.name, due, notifier.node);
        notifier.changed.send_replace(());

        // The others must know at once: this node can be the next to fail. The sleep keeps to the receiver's
        // rate limit.
        tokio::join!(notifier.share(), sleep(MESSAGE_INTERVAL));
        Duration::ZERO
    }

    /// Waits for a `Retry-After`, unless the receiver gets another URL.
    async fn wait_retry_after(&self, pause: Duration, receiver: &Receiver) {
        let mut settings = self.notifier.settings.subscribe();
        let replaced = settings.wait_for(|settings| {
            settings.receivers.get(&self.name).is_none_or(|present| present.target != receiver.target)
        });
        let _ = timeout(pause, replaced).await;
    }

    /// Calls the heartbeat URL. Returns the pause before the next call.
    async fn beat(&self, receiver: &Receiver) -> Duration {
        let result = self.notifier.post(receiver, None).await;
        let backoff = self.record(&result);
        match result {
            Ok(()) => receiver.interval,
            // A failed call is retried within the interval, unless the receiver demands a longer pause.
            Err(failure) => backoff.min(receiver.interval).max(failure.retry_after.unwrap_or_default()),
        }
    }

    /// Counts a result, and returns the backoff, which doubles with each consecutive failure.
    fn record(&self, result: &Result<(), Failure>) -> Duration {
        self.with_health(|health| {
            let Err(Failure { why, .. }) = result else {
                health.delivered += 1;
                health.failures_in_row = 0;
                return Duration::ZERO;
            };

            // A receiver that stays down must not fill the log with the same warning.
            if health.failures_in_row == 0 || health.last_error != *why {
                tracing::warn!(receiver = self.name, error = why, "a notification failed, and is retried");
            }

            let backoff = RETRY_PAUSE_MIN.saturating_mul(2_u32.saturating_pow(health.failures_in_row));
            health.failed += 1;
            health.failures_in_row = health.failures_in_row.saturating_add(1);
            health.last_error = why.clone();
            backoff.min(RETRY_PAUSE_MAX)
        })
    }

    fn with_health<T>(&self, change: impl FnOnce(&mut Health) -> T) -> T {
        change(self.notifier.state.lock().health.entry(self.name.clone()).or_default())
    }
}

impl Notifier {
    /// Returns the counts of each receiver.
    pub fn health(&self) -> BTreeMap<String, Health> {
        self.state.lock().health.clone()
    }

    /// Returns a warning for the status about each receiver that this node cannot use.
    pub fn notes(&self) -> Vec<v1::TradingNote> {
        let health = self.health();
        let mut notes = Vec::new();
        for (name, receiver) in &self.settings.borrow().receivers {
            let (what, next) = match (&receiver.target, health.get(name)) {
                (Err(why), _) => (
                    format!("notify.{name}.url is unusable: {why}"),
                    "correct it on that machine, then: systemctl reload tenure".to_owned(),
                ),
                (Ok(_), Some(health)) if health.failures_in_row >= FAILURES_REPORTED => (
                    format!("notifications to {name} fail: {}", health.last_error),
                    format!("tenure notify test --receiver {name}"),
                ),
                _ => continue,
            };

            let code = Code::NotificationFailed.as_str().into();
            notes.push(v1::TradingNote {
                is_warning: true,
                code,
                what,
                next,
                account: None,
                subject: name.clone(),
            });
        }
        notes
    }

    /// Sends a test message to the receiver with this name, or to all if the name is empty. The caller must
    /// not cancel it: that could leave an incident open at PagerDuty.
    pub async fn test(&self, only: &str) -> Vec<v1::NotificationTest> {
        let _alone = self.testing.lock().await;
        let settings = self.settings.borrow().clone();
        let message = Message::test(&self.host.diagnose().await, self.node, &self.name, settings.cluster);

        let chosen = settings.receivers.iter().filter(|(name, _)| only.is_empty() || *name == only);
        let tests = chosen.map(async |(name, receiver)| v1::NotificationTest {
            node: self.name.clone(),
            receiver: name.clone(),
            kind: receiver.kind.to_string(),
            error: self.test_one(receiver, &message).await.err(),
        });
        join_all(tests).await
    }

    /// Sends the test message to one receiver. At PagerDuty that opens an incident, which is then resolved.
    async fn test_one(&self, receiver: &Receiver, message: &Message) -> Result<(), String> {
        let sent = self.post(receiver, Some(message)).await.map_err(|failure| failure.why);
        if receiver.kind != Kind::Pagerduty {
            return sent;
        }

        // A trigger that has failed may still have arrived, so it is resolved in any case.
        let resolve = message.resolved();
        let mut resolved = self.post(receiver, Some(&resolve)).await;

        // The incident is certainly open, so a failed resolve is retried once.
        if let (Ok(()), Err(failure)) = (&sent, &resolved) {
            sleep(failure.retry_after.unwrap_or_default().clamp(RETRY_PAUSE_MIN, TEST_PAUSE_MAX)).await;
            resolved = self.post(receiver, Some(&resolve)).await;
        }

        sent?;
        resolved.map_err(|Failure { why, .. }| {
            format!("the test incident is still open, until the next test: {why}")
        })
    }

    /// Sends a message, or only calls the URL.
    async fn post(&self, receiver: &Receiver, message: Option<&Message>) -> Result<(), Failure> {
        let target = receiver.target.as_ref().map_err(|why| format!("its url is unusable: {why}"))?;
        let body = message.and_then(|message| message.body(target));
        send(&*receiver.network, target, body, self.host.wall_ms()).await
    }
}
