//! Balances and fees. The port has no key of the exchange, so the leader signs these reads, and relays the balance events.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tenure_client::{Client, Error, Reason, v1};
use tokio::time::{Instant, sleep};
use venue::RawAnswer;

use crate::cluster::Deadline;
use crate::limits::{BACKGROUND_PAUSE, RETRY_TIME_MAX};
use crate::refusal::Refusal;
use crate::{Port, json};

pub(crate) const ACCOUNT: &str = "/api/v3/account";

impl Port {
    /// Returns the exchange's answer to a signed read. Waits for a leader, and for room in the strategy's share of the rate limit.
    pub(crate) async fn relay(
        &self,
        path: &str,
        parameters: HashMap<String, String>,
        Deadline { retry_deadline, limit }: Deadline,
    ) -> Result<RawAnswer, Refusal> {
        let (account, strategy) = (self.settings.account.clone(), self.settings.strategy.clone());
        let request = &v1::RelayRequest { account, strategy, path: path.to_owned(), parameters };
        let read = |node| async move { Client::venues(node).relay(request.clone()).await };
        loop {
            let error = match self.client.call_until(retry_deadline, limit, read).await {
                Ok(v1::RelayResponse { header: _, status, body, retry_after_ms }) => {
                    let retry_after = retry_after_ms.map(Duration::from_millis);
                    return Ok(RawAnswer {
                        status: status.try_into().unwrap_or(u16::MAX),
                        body,
                        retry_after,
                        ..RawAnswer::default()
                    });
                }
                Err(error) => error,
            };
            let text = error.status().map(|status| status.message().to_owned()).unwrap_or_default();
            return Err(match error.reason() {
                Some(Reason::Limit) if Instant::now() + BACKGROUND_PAUSE < retry_deadline => {
                    sleep(BACKGROUND_PAUSE).await;
                    continue;
                }
                Some(reason @ (Reason::Limit | Reason::BreakerOpen)) => {
                    Refusal::throttled(429, reason.name(), text, RETRY_TIME_MAX)
                }
                _ => error.into(),
            });
        }
    }

    /// Publishes the balance events of whichever node leads, from the bot's first subscription on.
    pub(crate) async fn follow_balances(self: Arc<Self>) {
        // Keepalives end the stream of a leader that hangs.
        let client = self.client.with_keepalive();
        self.view.events.wanted().await;
        loop {
            if let Err(error) = self.relay_events(&client).await {
                tracing::debug!(%error, "no balance events");
            }
            sleep(BACKGROUND_PAUSE).await;
        }
    }

    async fn relay_events(&self, client: &Client) -> Result<(), Error> {
        let request = &v1::WatchBalancesRequest { account: self.settings.account.clone() };
        let watch = |node| async move { Client::venues(node).watch_balances(request.clone()).await };
        let Deadline { retry_deadline, limit } = Deadline::from_now();
        let mut events = client.call_until(retry_deadline, limit, watch).await?;
        while let Some(v1::WatchBalancesResponse { event }) = events.message().await? {
            match event {
                Some(event) => self.view.events.publish(|| event),
                None => self.publish_balances().await,
            }
        }
        Ok(())
    }

    /// Publishes all balances after a gap. Later events stay queued until then.
    async fn publish_balances(&self) {
        loop {
            let answer = self.relay(ACCOUNT, HashMap::new(), Deadline::from_now()).await;
            let account = answer.ok().and_then(|answer| serde_json::from_slice(&answer.body).ok());
            if let Some(event) = account.as_ref().and_then(json::balances) {
                return self.view.events.publish(|| event);
            }
            sleep(RETRY_TIME_MAX).await;
        }
    }
}
