//! Places orders. A *placement* takes one request of the bot to its answer. It is a task of its own, so that a bot that disconnects
//! does not interrupt it.
//!
//! ```text
//! the symbol's lock ─▶ Submit ─┬─ authorised ─▶ the exchange's answer; `NEW` after 8 s without one
//!                        ▲     ├─ unreconciled ─┐
//!                        └─────┼────────────────┘ until the retry deadline
//!                              ├─ refused ─▶ an error; a held order is withdrawn
//!                              └─ unknown after 8 s ─▶ no answer; canceled if it exists
//! ```
//!
//! The orders of a symbol are authorised one after the other. So they keep their order of arrival through a failover, and none
//! follows an order whose commit is unknown.
//!
//! The cluster *holds* an order that it cannot authorise yet, and checks it again when it is submitted again. A *disowned* order is
//! one that the port cancels if it ever appears. The bot must never get an error for an order that may be at the exchange.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tenure_client::v1::get_order_request::Which;
use tenure_client::{Client, Error, Reason, request_id, v1};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::limits::{HOLD_MS, PLACEMENTS_MAX, RECONCILIATION_PAUSE};
use crate::order::{self, Order, Stage};
use crate::params::Params;
use crate::refusal::{Reasons, Refusal};
use crate::terms::Terms;
use crate::view::Entry;
use crate::{Port, now_ms};

/// The answer to a new order.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    /// The order is at the exchange, or may be.
    Accepted(Arc<Order>),
    /// The order was not authorised.
    Refused(Refusal),
    /// The order was authorised, and then not sent, or refused by the exchange.
    Failed(Refusal),
    /// It is unknown whether the log has the order.
    Unknown,
}

/// A request for a new order.
#[derive(Clone)]
pub(crate) struct Placement {
    pub(crate) client_id: String,
    pub(crate) terms: Terms,
    /// The order that the new one replaces.
    pub(crate) replaced: Option<u64>,
    pub(crate) deadline: Deadline,
}

#[derive(Default)]
pub(crate) struct Placements {
    /// The placements that have not ended, by the bot's client order id.
    running: Mutex<HashMap<String, Running>>,
    /// The lock of each symbol. It exists only while a placement uses it.
    symbol_locks: Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

/// A placement that has not ended. A request that repeats it waits for the same outcome.
#[derive(Clone)]
struct Running {
    terms: Terms,
    outcome: watch::Receiver<Option<Outcome>>,
}

/// The state that the attempts to submit an order may have left in the cluster. A refusal must clean it up.
#[derive(Default)]
struct Attempts {
    /// The id of the order, if it is held.
    held: Option<u64>,
    /// Whether a request was sent more than once. A node that hung can then still have a copy of it.
    was_resent: bool,
}

/// The result of submitting an order that the cluster has not refused.
enum Commit {
    /// The log has the order under this id, and does not hold it.
    Known(u64),
    /// The cluster has not answered in time. The log may have the order.
    Unknown,
}

impl Placement {
    pub(crate) fn parse(params: &Params, deadline: Deadline) -> Result<Self, Refusal> {
        let terms = Terms::parse(params)?;
        let client_id =
            params.client_order_id("newClientOrderId")?.map_or_else(random_order_id, str::to_owned);
        Ok(Self { client_id, terms, replaced: None, deadline })
    }
}

impl Running {
    /// Waits for the outcome. It is unknown if the task has ended without one.
    async fn outcome(mut self) -> Outcome {
        match self.outcome.wait_for(Option::is_some).await {
            Ok(outcome) => outcome.clone().unwrap_or(Outcome::Unknown),
            Err(_) => Outcome::Unknown,
        }
    }
}

impl Placements {
    /// Waits for the answer to the order with this id, if it is being placed.
    pub(crate) async fn outcome(&self, client_id: &str) -> Option<Outcome> {
        let running = self.running.lock().get(client_id).cloned()?;
        Some(running.outcome().await)
    }

    /// Returns the lock of a symbol. It is fair: placements get it in the order in which they ask.
    fn symbol_lock(&self, symbol: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut locks = self.symbol_locks.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);

        let lock = locks.get(symbol).and_then(Weak::upgrade).unwrap_or_default();
        locks.insert(symbol.to_owned(), Arc::downgrade(&lock));
        lock
    }
}

impl Port {
    /// Places an order, unless its client order id is in use. A request with the same terms is then a retry, and gets the earlier
    /// order. One with other terms is refused.
    pub(crate) async fn place(self: &Arc<Self>, placement: Placement) -> Outcome {
        let running = self.placements.running.lock().get(&placement.client_id).cloned();
        let earlier = self.order_using_client_id(&placement);

        let outcome = match (running, earlier) {
            (Some(running), _) if running.terms == placement.terms => running.outcome().await,
            (None, Some(earlier)) if earlier.requested == placement.terms => Outcome::Accepted(earlier.order),
            (None, None) => match self.start_placement(placement) {
                Ok(running) => running.outcome().await,
                Err(refusal) => Outcome::Refused(refusal),
            },
            _ => Outcome::Refused(Refusal::duplicate_order()),
        };

        // The answer counts as delivered here: if the bot had disconnected, this future would have been dropped.
        if let Outcome::Accepted(order) = &outcome {
            self.view.update(order.id, |entry| entry.is_undelivered = false);
        }
        outcome
    }

    /// Returns the earlier order that still occupies the client order id of a placement: it is open, or the bot has not received its
    /// answer. A replacement may take over the id of the order that it replaces.
    fn order_using_client_id(&self, placement: &Placement) -> Option<Entry> {
        let entry = self.view.newest(&placement.client_id, None)?;
        let occupies_id = entry.is_undelivered || !entry.order.stage.is_closed();
        let is_replaced = placement.replaced == Some(entry.order.id);
        (occupies_id && !is_replaced).then_some(entry)
    }

    /// Registers a placement, and starts its task.
    fn start_placement(self: &Arc<Self>, placement: Placement) -> Result<Running, Refusal> {
        let mut all_running = self.placements.running.lock();
        if all_running.len() >= PLACEMENTS_MAX {
            return Err(Refusal::temporary(
                "LIMIT",
                format_args!("{PLACEMENTS_MAX} orders wait for their answers"),
            ));
        }

        let (answer, outcome) = watch::channel(None);
        let running = Running { terms: placement.terms.clone(), outcome };
        all_running.insert(placement.client_id.clone(), running.clone());

        let port = self.clone();
        tokio::spawn(async move {
            let outcome = port.run_placement(&placement, &answer).await;
            port.placements.running.lock().remove(&placement.client_id);
            answer.send_replace(Some(outcome));
        });
        Ok(running)
    }

    /// Takes a placement to its outcome. An unknown outcome is also sent to `answer`, long before this function may return.
    async fn run_placement(
        self: &Arc<Self>,
        placement: &Placement,
        answer: &watch::Sender<Option<Outcome>>,
    ) -> Outcome {
        let Placement { client_id, terms, deadline, .. } = placement;
        let symbol_lock = self.placements.symbol_lock(&terms.symbol);
        let Ok(symbol_guard) = timeout_at(deadline.retry_deadline, symbol_lock.lock()).await else {
            let text = "an earlier order in this symbol still waits for the cluster";
            return Outcome::Refused(Refusal::temporary("NOT_SENT", text));
        };

        let key = order::key(now_ms(), client_id);
        let mut attempts = Attempts::default();
        match self.authorize(placement, &key, &mut attempts).await {
            Ok(Commit::Known(id)) => {
                // The order has its place in the log, so the next one need not wait for the exchange.
                drop(symbol_guard);
                self.await_exchange(id, placement).await
            }
            Ok(Commit::Unknown) => {
                tracing::error!(
                    key,
                    "unknown whether the cluster has the order; the bot gets no answer, and can miss a fill"
                );

                // The bot's request ends now. The symbol stays locked until the cluster answers.
                answer.send_replace(Some(Outcome::Unknown));
                self.resolve_unknown_commit(&key, placement).await;
                Outcome::Unknown
            }
            Err(refusal) => {
                self.withdraw(&key, &attempts, *deadline).await;
                Outcome::Refused(refusal)
            }
        }
    }

    /// Withdraws what the attempts have left of a refused order: an error promises the bot that the order is never placed.
    async fn withdraw(&self, key: &str, attempts: &Attempts, deadline: Deadline) {
        if let Some(id) = attempts.held {
            // A hold also expires by itself, so the cancel does not wait for a leader, and may fail.
            let without_retry = Deadline { retry_deadline: Instant::now(), ..deadline };
            let _ = self.send_cancel(id, without_retry).await;
        } else if attempts.was_resent {
            self.disowned.insert(key);
        }
    }

    /// Submits an order to the cluster, and repeats that until the retry deadline while its account is being reconciled.
    async fn authorize(
        self: &Arc<Self>,
        placement: &Placement,
        key: &str,
        attempts: &mut Attempts,
    ) -> Result<Commit, Refusal> {
        self.check_replaced(placement)?;
        let new_order = self.new_order(placement, key).await?;

        loop {
            let reasons: Reasons = match self.submit(&new_order, placement, attempts).await {
                Ok((order, waits_for)) if order.status() == v1::OrderStatus::Intent => {
                    attempts.held = Some(order.order_id);
                    waits_for.into_iter().map(|denial| (denial.reason, denial.message)).collect()
                }
                Ok((order, _)) => {
                    let id = order.order_id;
                    self.update_view(order);
                    return Ok(Commit::Known(id));
                }
                Err(Error::Unknown { .. }) => return Ok(self.commit_in_view(placement, key)),
                Err(error) if error.reasons().iter().any(|(code, _)| code == Reason::OrderState.name()) => {
                    return Err(self.refusal_of_replacement(placement, error).await);
                }
                // A replacement cannot be held, so it is refused where a new order would wait.
                Err(error) if error.reason() == Some(Reason::Unreconciled) => error.reasons(),
                Err(error) => return Err(error.into()),
            };

            // Only reconciliation is worth waiting for: it follows each failover, and ends by itself.
            let is_only_unreconciled = reasons.iter().all(|(code, _)| code == Reason::Unreconciled.name());
            if !is_only_unreconciled
                || Instant::now() + RECONCILIATION_PAUSE >= placement.deadline.retry_deadline
            {
                return Err(Refusal::of_reasons(&reasons));
            }
            sleep(RECONCILIATION_PAUSE).await;
        }
    }

    /// Looks for an order whose submission got no answer. The watch of the strategy's orders may have delivered it all the same.
    fn commit_in_view(&self, placement: &Placement, key: &str) -> Commit {
        match self.view.by_key(&placement.client_id, key) {
            Some(order) if order.stage != Stage::Held => Commit::Known(order.id),
            _ => Commit::Unknown,
        }
    }

    /// Translates the refusal of a replacement for the state of the old order.
    ///
    /// The cluster has one reason for an order that is closed, unconfirmed or being canceled. The bot may take only the first as gone,
    /// so the order is read again.
    async fn refusal_of_replacement(self: &Arc<Self>, placement: &Placement, error: Error) -> Refusal {
        let old = Which::OrderId(placement.replaced.unwrap_or_default());
        let _ = self.read_order(old, placement.deadline).await;

        match self.check_replaced(placement) {
            Err(gone) => gone,
            Ok(()) => error.into(),
        }
    }

    /// Refuses the replacement of an order that is closed, or no longer in the view.
    fn check_replaced(&self, placement: &Placement) -> Result<(), Refusal> {
        let Some(id) = placement.replaced else { return Ok(()) };
        match self.view.get(id) {
            Some(order) if !order.stage.is_closed() => Ok(()),
            _ => Err(Refusal::not_open()),
        }
    }

    /// Makes one attempt to submit an order or a replacement. Returns the order as the log has it, and the reasons why it is held.
    async fn submit(
        &self,
        order: &v1::NewOrder,
        placement: &Placement,
        attempts: &mut Attempts,
    ) -> Result<(v1::Order, Vec<v1::Denial>), Error> {
        let Placement { replaced, deadline, .. } = placement;

        // All nodes get the attempt under one request id. The key alone is not enough, because a denied order leaves it free.
        let request_id = request_id();
        let times_sent = AtomicUsize::new(0);

        let send = |node| {
            times_sent.fetch_add(1, Ordering::Relaxed);
            let order = order.clone();
            let request_id = request_id.clone();
            let mut orders = Client::orders(node);

            async move {
                match *replaced {
                    None => {
                        let order = Some(v1::NewOrder { hold_ms: HOLD_MS, ..order });
                        let reply = orders.submit(v1::SubmitRequest { order, request_id }).await?;
                        Ok(reply.map(|reply| (reply.order.unwrap_or_default(), reply.waits_for)))
                    }
                    Some(id) => {
                        let which = Some(v1::replace_request::Which::OrderId(id));
                        let request = v1::ReplaceRequest { which, order: Some(order), request_id };
                        let reply = orders.replace(request).await?;
                        Ok(reply.map(|reply| (reply.order.unwrap_or_default(), Vec::new())))
                    }
                }
            }
        };

        let answer = self.client.call_until(deadline.retry_deadline, deadline.limit, send).await;
        attempts.was_resent |= times_sent.into_inner() > 1;
        answer
    }

    /// Builds the order for the cluster: the bot's terms, under the port's names and fencing token.
    async fn new_order(&self, placement: &Placement, key: &str) -> Result<v1::NewOrder, Refusal> {
        let Terms { symbol, side, kind, time_in_force, quantity, quote_quantity, price, stop_price } =
            &placement.terms;
        let quantity = match quote_quantity {
            Some(amount) => self.quantity_for(*amount, placement).await?,
            None => *quantity,
        };

        let settings = &self.settings;
        Ok(v1::NewOrder {
            key: key.to_owned(),
            account: settings.account.clone(),
            strategy: settings.strategy.clone(),
            algorithm: settings.algorithm.clone(),
            trader: settings.trader.clone(),
            symbol: symbol.clone(),
            side: (*side).into(),
            r#type: (*kind).into(),
            time_in_force: (*time_in_force).into(),
            quantity: quantity.to_string(),
            price: price.map(|price| price.to_string()),
            stop_price: stop_price.map(|price| price.to_string()),
            reduce_only: false,
            lease: settings.lease.clone(),
            token: self.token,
            ..Default::default()
        })
    }

    /// Waits for the exchange's answer to an authorised order, until the deadline of the request.
    async fn await_exchange(self: &Arc<Self>, id: u64, placement: &Placement) -> Outcome {
        // Binance answers a market, IOC or FOK order with its final status, so such an order must close first.
        let is_answered = |order: &Order| {
            order.stage.is_closed() || (order.stage == Stage::Open && !order.terms.is_immediate())
        };
        self.wait_for(id, placement.deadline.limit, is_answered).await;

        self.view.update(id, |entry| self.decide_outcome(entry, placement)).unwrap_or(Outcome::Unknown)
    }

    /// Decides the answer to an authorised order, and makes the order visible to the bot unless that answer is an error.
    fn decide_outcome(&self, entry: &mut Entry, placement: &Placement) -> Outcome {
        // An order that the bot has seen as `NEW` cannot fail any more: it expires.
        match entry.order.stage {
            Stage::Rejected if !entry.is_visible => {
                return Outcome::Failed(Refusal::of_exchange(&entry.order.reason));
            }
            Stage::Denied | Stage::NeverPlaced if !entry.is_visible => {
                return Outcome::Failed(Refusal::temporary("NOT_SENT", &entry.order.reason));
            }
            // Bots have no status *unknown*, and *open* is the safe side.
            Stage::Sent => tracing::warn!(
                order = entry.order.id,
                "unknown whether the exchange has the order; the bot sees it as NEW"
            ),
            _ => {}
        }

        self.view.reveal(entry);

        // Until the bot has the answer, a repeated request must get this order, and not a second one.
        entry.requested = placement.terms.clone();
        entry.is_undelivered = true;
        Outcome::Accepted(entry.order.clone())
    }
}
