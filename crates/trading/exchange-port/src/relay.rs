//! Balances, positions and fees. The port has no key of the exchange, so the leader of the cluster signs
//! these reads and *relays* the exchange's answers. It also relays the exchange's balance events, which the
//! port passes on to the bot's user data stream.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tenure_client::{Client, Error, Reason, v1};
use tokio::time::{Instant, sleep};
use venue::RawAnswer;

use crate::Port;
use crate::cluster::Deadline;
use crate::json::parsed;
use crate::limits::{BACKGROUND_PAUSE, RETRY_TIME_MAX};
use crate::refusal::Refusal;

impl Port {
    /// Returns the exchange's answer to a signed read. Waits for a leader, and for room in the strategy's
    /// share of the rate limit.
    pub(crate) async fn relay(
        &self,
        path: &str,
        parameters: HashMap<String, String>,
        Deadline { retry_deadline, limit }: Deadline,
    ) -> Result<RawAnswer, Refusal> {
        let request = &v1::RelayRequest {
            account: self.settings.account.clone(),
            strategy: self.settings.strategy.clone(),
            path: path.to_owned(),
            parameters,
        };
        let read = |node| async move { Client::venues(node).relay(request.clone()).await };

        loop {
            let error = match self.client.call_until(retry_deadline, limit, read).await {
                Ok(response) => {
                    // The bot now sees its positions, also one that was closed without it. Its watchdog waits
                    // for that.
                    if path.ends_with("/account") && response.status == 200 {
                        self.traffic.note_account_read();
                    }
                    return Ok(raw_answer(response));
                }
                Err(error) => error,
            };

            // Bots do not back off, so the port waits for the rate limit in their place.
            let text = error.status().map(|status| status.message().to_owned()).unwrap_or_default();
            match error.reason() {
                Some(Reason::Limit) if Instant::now() + BACKGROUND_PAUSE < retry_deadline => {
                    sleep(BACKGROUND_PAUSE).await;
                }
                Some(reason @ (Reason::Limit | Reason::BreakerOpen)) => {
                    self.exchange.held_back.notify_one();
                    return Err(Refusal::throttled(429, reason.name(), text, RETRY_TIME_MAX));
                }
                // The table of an older leader lacks the read.
                Some(Reason::Invalid) => {
                    return Err(Refusal::unsupported(format_args!("{text}; upgrade the nodes")));
                }
                _ => return Err(error.into()),
            }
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

    /// Publishes the balance events of the present leader, until its stream ends.
    async fn relay_events(&self, client: &Client) -> Result<(), Error> {
        let request = &v1::WatchBalancesRequest { account: self.settings.account.clone() };
        let watch = |node| async move { Client::venues(node).watch_balances(request.clone()).await };
        let Deadline { retry_deadline, limit } = Deadline::from_now();
        let mut events = client.call_until(retry_deadline, limit, watch).await?;

        while let Some(v1::WatchBalancesResponse { event }) = events.message().await? {
            match event {
                Some(event) => self.publish_own_part(event).await?,
                // An empty message comes first, and whenever events may be missing. All balances are then
                // read instead.
                None => self.publish_balances().await,
            }
        }
        Ok(())
    }

    /// Reads all balances, and publishes them as one event. Retries until it succeeds; later events stay
    /// queued until then.
    pub(crate) async fn publish_balances(&self) {
        loop {
            if let Ok(answer) =
                self.relay(self.dialect.account_path, HashMap::new(), Deadline::from_now()).await
                && let Some(account) = parsed(&answer)
                && let Some(event) = (self.dialect.account_event)(&account)
                && self.publish_own_part(event.to_string()).await.is_ok()
            {
                return;
            }
            sleep(RETRY_TIME_MAX).await;
        }
    }

    /// Publishes the part of a balance event that concerns the strategy, if there is one.
    async fn publish_own_part(&self, event: String) -> Result<(), Error> {
        let own_part = if self.changes_balances() {
            self.narrowed_event(&event).await?
        } else {
            (self.dialect.own_part)(event, &self.last_desk())
        };

        if let Some(event) = own_part {
            self.view.events.publish(|| event);
        }
        Ok(())
    }
}

/// Converts the leader's response back to the exchange's HTTP answer.
fn raw_answer(response: v1::RelayResponse) -> RawAnswer {
    let v1::RelayResponse { header: _, status, body, retry_after_ms } = response;
    RawAnswer {
        status: status.try_into().unwrap_or(u16::MAX),
        body,
        retry_after: retry_after_ms.map(Duration::from_millis),
        ..RawAnswer::default()
    }
}
