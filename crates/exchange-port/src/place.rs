//! Places orders. Each placement is a task of its own, so that a bot that disconnects does not interrupt it.
//!
//! ```text
//! its turn in the symbol ─▶ Submit ─┬─ authorised ─▶ the exchange's answer; `NEW` after 8 s without one
//!                             ▲     ├─ unreconciled ─┐
//!                             └─────┼────────────────┘ until the end of the retry_deadline
//!                                   ├─ refused ─▶ an error; a held order is withdrawn
//!                                   └─ unknown after 8 s ─▶ no answer; canceled if it exists
//! ```
//!
//! The orders of a symbol are authorised one after the other. So they keep their order of arrival through a failover, and none
//! follows an order whose commit is unknown.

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
    /// The placements that have not ended, by the bot's id.
    running: Mutex<HashMap<String, Running>>,
    turns: Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

#[derive(Clone)]
struct Running {
    terms: Terms,
    outcome: watch::Receiver<Option<Outcome>>,
}

/// The traces that the attempts to have an order authorised have left.
#[derive(Default)]
struct Attempts {
    /// The id of the order, if it is held.
    held: Option<u64>,
    /// Whether a request has gone to more than one node.
    is_doubtful: bool,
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
    async fn outcome(mut self) -> Outcome {
        let outcome = self.outcome.wait_for(Option::is_some).await;
        outcome.ok().and_then(|outcome| outcome.clone()).unwrap_or(Outcome::Unknown)
    }
}

impl Placements {
    /// Waits for the answer to the order with this id, if it is being placed.
    pub(crate) async fn outcome(&self, client_id: &str) -> Option<Outcome> {
        let running = self.running.lock().get(client_id).cloned()?;
        Some(running.outcome().await)
    }

    /// Returns the lock of a symbol. It is fair.
    fn turn(&self, symbol: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut turns = self.turns.lock();
        turns.retain(|_, turn| turn.strong_count() > 0);
        let turn = turns.get(symbol).and_then(Weak::upgrade).unwrap_or_default();
        turns.insert(symbol.to_owned(), Arc::downgrade(&turn));
        turn
    }
}

impl Port {
    /// Places an order, unless the request repeats one that is open or whose answer the bot has not received. The answer counts as
    /// received when this future completes: a bot that has disconnected drops it.
    pub(crate) async fn place(self: &Arc<Self>, placement: Placement) -> Outcome {
        let running = self.placements.running.lock().get(&placement.client_id).cloned();
        let earlier = self.view.newest(&placement.client_id, None).filter(|it| {
            (it.is_undelivered || !it.order.stage.is_closed()) && Some(it.order.id) != placement.replaced
        });
        let outcome = match (running, earlier) {
            (Some(running), _) if running.terms == placement.terms => running.outcome().await,
            (None, Some(earlier)) if earlier.requested == placement.terms => Outcome::Accepted(earlier.order),
            (None, None) => match self.start_placement(placement) {
                Ok(running) => running.outcome().await,
                Err(refusal) => Outcome::Refused(refusal),
            },
            _ => Outcome::Refused(Refusal::duplicate_order()),
        };
        if let Outcome::Accepted(order) = &outcome {
            self.view.update(order.id, |entry| entry.is_undelivered = false);
        }
        outcome
    }

    fn start_placement(self: &Arc<Self>, placement: Placement) -> Result<Running, Refusal> {
        let mut all = self.placements.running.lock();
        if all.len() >= PLACEMENTS_MAX {
            return Err(Refusal::temporary(
                "LIMIT",
                format_args!("{PLACEMENTS_MAX} orders wait for their answers"),
            ));
        }
        let (answer, outcome) = watch::channel(None);
        let (running, port) = (Running { terms: placement.terms.clone(), outcome }, self.clone());
        all.insert(placement.client_id.clone(), running.clone());
        tokio::spawn(async move {
            let outcome = port.run_placement(&placement, &answer).await;
            port.placements.running.lock().remove(&placement.client_id);
            answer.send_replace(Some(outcome));
        });
        Ok(running)
    }

    /// Returns the outcome. An unknown one is sent to `answer` earlier, because the placement keeps its turn until it knows more.
    async fn run_placement(
        self: &Arc<Self>,
        placement: &Placement,
        answer: &watch::Sender<Option<Outcome>>,
    ) -> Outcome {
        let Placement { client_id, terms, deadline, .. } = placement;
        let turn = self.placements.turn(&terms.symbol);
        let Ok(turn) = timeout_at(deadline.retry_deadline, turn.lock()).await else {
            let text = "an earlier order in this symbol still waits for the cluster";
            return Outcome::Refused(Refusal::temporary("NOT_SENT", text));
        };
        let (key, mut attempts) = (order::key(now_ms(), client_id), Attempts::default());
        match self.authorize(placement, &key, &mut attempts).await {
            Ok(Some(id)) => {
                drop(turn);
                self.await_exchange(id, placement).await
            }
            Ok(None) => {
                tracing::error!(
                    key,
                    "unknown whether the cluster has the order; the bot gets no answer, and can miss a fill"
                );
                answer.send_replace(Some(Outcome::Unknown));
                self.find_out(&key, placement).await;
                Outcome::Unknown
            }
            Err(refusal) => {
                if let Some(id) = attempts.held {
                    // A hold also expires by itself.
                    let _ =
                        self.send_cancel(id, Deadline { retry_deadline: Instant::now(), ..*deadline }).await;
                } else if attempts.is_doubtful {
                    self.disowned.insert(&key);
                }
                Outcome::Refused(refusal)
            }
        }
    }

    /// Returns the id of the authorised order, or `None` if the commit is unknown.
    async fn authorize(
        self: &Arc<Self>,
        placement: &Placement,
        key: &str,
        attempts: &mut Attempts,
    ) -> Result<Option<u64>, Refusal> {
        self.check_replaced(placement)?;
        let order = self.new_order(placement, key).await?;
        loop {
            let reasons: Reasons = match self.submit(&order, placement, attempts).await {
                Ok((order, waits_for)) if order.status() == v1::OrderStatus::Intent => {
                    attempts.held = Some(order.order_id);
                    waits_for.into_iter().map(|denial| (denial.reason, denial.message)).collect()
                }
                Ok((order, _)) => {
                    let id = order.order_id;
                    self.learn(order);
                    return Ok(Some(id));
                }
                Err(Error::Unknown { .. }) => {
                    // The watch may have seen it.
                    let seen = self.view.by_key(&placement.client_id, key);
                    return Ok(seen.filter(|order| order.stage != Stage::Held).map(|order| order.id));
                }
                Err(error) if error.reasons().iter().any(|(code, _)| code == Reason::OrderState.name()) => {
                    // The old order is closed, or else unconfirmed or being canceled.
                    let old = Which::OrderId(placement.replaced.unwrap_or_default());
                    let _ = self.read(old, placement.deadline).await;
                    return Err(self.check_replaced(placement).err().unwrap_or_else(|| error.into()));
                }
                // A replacement cannot be held.
                Err(error) if error.reason() == Some(Reason::Unreconciled) => error.reasons(),
                Err(error) => return Err(error.into()),
            };
            let is_worth_waiting = reasons.iter().all(|(code, _)| code == Reason::Unreconciled.name());
            if !is_worth_waiting || Instant::now() + RECONCILIATION_PAUSE >= placement.deadline.retry_deadline
            {
                return Err(Refusal::of_reasons(&reasons));
            }
            sleep(RECONCILIATION_PAUSE).await;
        }
    }

    /// Refuses the replacement of an order that is closed.
    fn check_replaced(&self, placement: &Placement) -> Result<(), Refusal> {
        let is_closed = |id| self.view.get(id).is_none_or(|order| order.stage.is_closed());
        if placement.replaced.is_some_and(is_closed) { Err(Refusal::not_open()) } else { Ok(()) }
    }

    /// Makes one attempt. All nodes get it under one request id: the key alone is not enough, because a denied order leaves it free.
    async fn submit(
        &self,
        order: &v1::NewOrder,
        Placement { replaced, deadline, .. }: &Placement,
        attempts: &mut Attempts,
    ) -> Result<(v1::Order, Vec<v1::Denial>), Error> {
        let (request_id, sent) = (request_id(), AtomicUsize::new(0));
        let send = |node| {
            sent.fetch_add(1, Ordering::Relaxed);
            let (order, request_id, mut node) = (order.clone(), request_id.clone(), Client::orders(node));
            async move {
                let Some(id) = *replaced else {
                    let order = Some(v1::NewOrder { hold_ms: HOLD_MS, ..order });
                    let reply = node.submit(v1::SubmitRequest { order, request_id }).await?;
                    return Ok(reply.map(|reply| (reply.order.unwrap_or_default(), reply.waits_for)));
                };
                let which = Some(v1::replace_request::Which::OrderId(id));
                let reply =
                    node.replace(v1::ReplaceRequest { which, order: Some(order), request_id }).await?;
                Ok(reply.map(|reply| (reply.order.unwrap_or_default(), Vec::new())))
            }
        };
        let answer = self.client.call_until(deadline.retry_deadline, deadline.limit, send).await;
        attempts.is_doubtful |= sent.into_inner() > 1;
        answer
    }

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
            hold_ms: 0,
        })
    }

    /// Waits for the exchange's answer to an authorised order. Without one the order is shown as `NEW`.
    async fn await_exchange(self: &Arc<Self>, id: u64, placement: &Placement) -> Outcome {
        let is_answered = |order: &Order| {
            order.stage.is_closed() || (order.stage == Stage::Open && !order.terms.is_immediate())
        };
        self.wait_for(id, placement.deadline.limit, is_answered).await;
        let outcome = self.view.update(id, |entry| match entry.order.stage {
            Stage::Rejected if !entry.is_visible => {
                Outcome::Failed(Refusal::of_exchange(&entry.order.reason))
            }
            Stage::Denied | Stage::NeverPlaced if !entry.is_visible => {
                Outcome::Failed(Refusal::temporary("NOT_SENT", &entry.order.reason))
            }
            stage => {
                if stage == Stage::Sent {
                    tracing::warn!(
                        order = id,
                        "unknown whether the exchange has the order; the bot sees it as NEW"
                    );
                }
                self.view.reveal(entry);
                (entry.requested, entry.is_undelivered) = (placement.terms.clone(), true);
                Outcome::Accepted(entry.order.clone())
            }
        });
        outcome.unwrap_or(Outcome::Unknown)
    }
}
