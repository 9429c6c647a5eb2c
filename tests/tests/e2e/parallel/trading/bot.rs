//! Three bots of `docs/bot.py` trade at the simulated exchange while bots are frozen and killed, leaders are
//! killed and the exchange fails. None trades without the lease, and the exchange rejects orders that are
//! sent too late.
//!
//! A bot can be frozen at two dangerous moments. After it renewed the lease and before its next order is
//! authorised, the log must refuse the order. After the authorisation and before the order is sent, the
//! exchange must. The second moment lasts only a few milliseconds, so the test advances the holder by one
//! call at a time until it is there.
//!
//! The window of an order is the time after its timestamp in which the exchange accepts it.

use std::ffi::OsString;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tests::bots::Bots;
use tests::cluster::Cluster;
use tests::exchange::ledger::Request;
use tests::process::{self, Frozen};
use tests::rng::Rng;
use tests::trades::{Reigns, judge};
use tests::{figures, grpc, suite, wait};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use wire::v1::{self, OrderStatus};

/// Variable with the seed of the random choices, which each run prints. A seed does not repeat the timing of
/// the bots.
const SEED: &str = "TENURE_BOT_SEED";

/// Variable with the number of cycles; each cycle has every round once. A long run sets more than the
/// default, but not without end: orders with an unknown outcome stay open, and the desk allows at most 50
/// open orders.
const CYCLES: &str = "TENURE_BOT_CYCLES";
const CYCLES_DEFAULT: usize = 2;

/// Further rounds in which a bot is frozen before it asks for an order, if the log has refused none yet.
const LATE_ASK_ATTEMPTS_MAX: usize = 5;

const BOTS: usize = 3;
const LEASE: &str = "desk";
const STRATEGY: &str = "mm";

/// Minimum number of orders at the exchange for each round. With fewer, the run did not test trading.
const ORDERS_PER_ROUND_MIN: usize = 1;

/// Response timeout of a node, which may be down or frozen. Then the next node is asked.
const ANSWERS_WITHIN: Duration = Duration::from_secs(2);

/// Maximum time until the next bot holds the lease: its expiry, a failover, and the start of Python on few
/// processors.
const TAKES_OVER_WITHIN: Duration = Duration::from_secs(40);

/// Maximum time to freeze a bot before the wanted action, which takes up to four attempts.
const CAUGHT_WITHIN: Duration = Duration::from_secs(60);

/// Random delay before a bot is frozen: up to the duration of one iteration of its loop.
const UNTIL_FROZEN_MS: [u64; 2] = [0, 600];

/// Random time for which a bot runs while the leader is frozen: long enough to make its next call, and too
/// short for an election.
const LEADER_FROZEN_MS: [u64; 2] = [80, 120];

/// Maximum time until the log has executed the last request of a frozen bot.
const ANSWERED_WITHIN: Duration = Duration::from_millis(300);

/// Pause between two checks.
const POLL_PAUSE: Duration = Duration::from_millis(20);

/// Delay of an order between its arrival at the exchange and its execution: longer than its window.
const HELD_UP_MS: u64 = 2500;

/// Fault after which the bots must trade again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// The holder is frozen after its order is authorised and before it is sent, until another bot holds the
    /// lease and the order's window is over.
    FrozenBeforeSending,
    /// The holder is frozen for as long after it renewed the lease and before it asks for its next order.
    FrozenBeforeAsking,
    /// The holder is killed at a random moment.
    Killed,
    LeaderKilled,
    /// The exchange executes an order and does not answer.
    AnswerLost,
    /// An order is delayed beyond its window.
    HeldUp,
}

const ROUNDS: [Round; 6] = [
    Round::FrozenBeforeSending,
    Round::FrozenBeforeAsking,
    Round::Killed,
    Round::LeaderKilled,
    Round::AnswerLost,
    Round::HeldUp,
];

/// Next action of the bot that holds the lease, as the log and the exchange show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// Asks for an authorisation: it has renewed the lease since its last order was reported.
    Ask,
    Send,
    Report,
    Renew,
}

/// Bot that holds the lease.
#[derive(Clone, Copy, Debug)]
struct Holder {
    pid: u32,
    token: u64,
    /// Time at which it renewed or took the lease last, in milliseconds since 1970. Slightly too late, by the
    /// time of the query.
    renewed_ms: i64,
}

/// Frozen holder and its last order.
struct Caught {
    holder: Holder,
    order: v1::Order,
    frozen: Frozen,
}

/// The cluster with its bots, and the record of which token held the lease at which serial (`reigns`).
struct Floor {
    cluster: Cluster,
    bots: Bots,
    rng: Rng,
    reigns: Arc<Mutex<Reigns>>,
    watches: JoinSet<()>,
    /// Number of bots whose request came after their lease was lost, and was refused by the log.
    refused_late: usize,
}

#[test]
#[ignore = "needs Python clients"]
fn no_bot_trades_without_the_lease() {
    let Some(python) = suite::tool("TENURE_PYTHON") else { return };
    suite::parallel(run(python));
}

async fn run(python: OsString) -> Result<()> {
    let seed = Rng::seed_in(SEED)?;
    eprintln!("{SEED}={seed}");
    let cycles = match std::env::var(CYCLES) {
        Ok(cycles) => cycles.parse().with_context(|| format!("{CYCLES}={cycles}"))?,
        Err(_) => suite::rounds(CYCLES_DEFAULT),
    };

    let mut floor = Floor::open(python, seed).await?;
    let mut rounds = 0;
    for _ in 0..cycles {
        let mut cycle = ROUNDS;
        floor.rng.shuffle(&mut cycle);
        for round in cycle {
            floor.play(round).await.with_context(|| format!("{round:?}, {SEED}={seed}"))?;
            rounds += 1;
        }
    }

    // A frozen bot may renew its lease before it asks for an order, and the run needs one that asks.
    for _ in 0..LATE_ASK_ATTEMPTS_MAX {
        if floor.refused_late > 0 {
            break;
        }
        floor.play(Round::FrozenBeforeAsking).await.with_context(|| format!("{SEED}={seed}"))?;
        rounds += 1;
    }

    floor.close(seed, rounds).await.with_context(|| format!("{SEED}={seed}"))
}

impl Floor {
    async fn open(python: OsString, seed: u64) -> Result<Self> {
        let cluster = Cluster::start_with_desk().await?;
        let reigns: Arc<Mutex<Reigns>> = Arc::default();
        let mut watches = JoinSet::new();
        for node in 1..=3 {
            watches.spawn(watch(cluster.api(node), reigns.clone()));
        }
        let bots = Bots::start(&python, cluster.base_port(), BOTS, cluster.data())?;
        let rng = Rng::new(seed);
        let floor = Self { cluster, bots, rng, reigns, watches, refused_late: 0 };
        floor.trades_after(0).await?;
        Ok(floor)
    }

    /// Causes one fault, and waits until the bots trade again.
    async fn play(&mut self, round: Round) -> Result<()> {
        match round {
            Round::FrozenBeforeSending => self.freeze_before_sending().await,
            Round::FrozenBeforeAsking => self.freeze_before_asking().await,
            Round::Killed => self.kill().await,
            Round::LeaderKilled => self.kill_leader().await,
            Round::AnswerLost => self.lose_an_answer().await,
            Round::HeldUp => self.hold_up().await,
        }?;
        let newest = self.newest().await?.map_or(0, |order| order.order_id);
        self.trades_after(newest).await
    }

    /// The bot sends its authorised order only after it has lost the lease. The exchange must refuse the
    /// order as late.
    async fn freeze_before_sending(&mut self) -> Result<()> {
        let Caught { holder, order, frozen } = self.catch(Next::Send).await?;
        self.wait_successor(holder).await?;
        drop(frozen);
        let request = self.request(|request| is_request_for(request, &order)).await?;
        ensure!(request.is_refused_as_late(), "{request:?}");
        Ok(())
    }

    /// The bot continues after it has lost the lease, and must end because of that.
    async fn freeze_before_asking(&mut self) -> Result<()> {
        let Caught { holder, frozen, .. } = self.catch(Next::Ask).await?;
        self.wait_successor(holder).await?;
        drop(frozen);
        let last_words = wait::until(TAKES_OVER_WITHIN, "the end of the bot that was frozen", || async {
            Ok(self.bots.last_words(holder.pid))
        });
        let last_words = last_words.await?;
        // A bot whose next call renews the lease learns there that the lease is lost, and asks for no order.
        match last_words.as_str() {
            _ if last_words.contains(" stops: FENCED: ") => self.refused_late += 1,
            _ if last_words.contains(" stops: the lease is lost") => {}
            _ => bail!("the bot did not end because of its lost lease: {last_words}"),
        }
        Ok(())
    }

    async fn kill(&mut self) -> Result<()> {
        let deadline = Instant::now() + CAUGHT_WITHIN;
        loop {
            let holder = self.holder().await?;
            sleep(self.rng.millis(0, 300)).await;
            // The bot may have ended by itself before the signal.
            match process::signal(holder.pid, Signal::KILL) {
                Ok(()) => return self.wait_successor(holder).await,
                Err(why) => ensure!(Instant::now() < deadline, "no holder could be killed: {why:#}"),
            }
        }
    }

    async fn kill_leader(&mut self) -> Result<()> {
        let newest = self.newest().await?.context("the cluster has no orders")?;
        let leader = self.cluster.leader().await?;
        let pid = self.cluster.pid(leader).await?;
        self.cluster.signal_pid(leader, pid, Signal::KILL)?;
        self.trades_after(newest.order_id).await?;
        self.cluster.wait_ready().await?;
        Ok(())
    }

    /// The exchange executes an order without an answer. The bot must report the outcome as unknown.
    async fn lose_an_answer(&mut self) -> Result<()> {
        let request = self.inject_at_exchange("lost answer", &json!("drop_response")).await?;
        ensure!(request.status == Some(200), "the order was not executed: {request:?}");
        let name = request.client_order_id.context("the order has no client order id")?;
        self.until("the report that the outcome is unknown", || async {
            let order = self.order(&name).await?;
            // Without a report the order gets the same status, but no reason.
            let is_reported = order.status() == OrderStatus::SubmitUnknown && order.reason.is_some();
            Ok(is_reported.then_some(()))
        })
        .await
    }

    async fn hold_up(&mut self) -> Result<()> {
        let delay = json!({"delay": {"before_ms": HELD_UP_MS}});
        let request = self.inject_at_exchange("held up", &delay).await?;
        ensure!(request.is_refused_as_late(), "{request:?}");
        Ok(())
    }

    /// Stops the bots, checks all trades, and records the figures of the run.
    async fn close(self, seed: u64, rounds: usize) -> Result<()> {
        let Self { cluster, mut bots, reigns, mut watches, refused_late, .. } = self;
        let ended = |words| bots.ended_with(words);
        let (fenced, lost) = (ended(" stops: FENCED: "), ended(" stops: the lease is lost"));
        bots.stop().await;

        // The ledger first: the log then has the authorisation of every order in it.
        let ledger = cluster.exchange().ledger().await?;
        let orders = all_orders(&cluster).await?;
        watches.shutdown().await;
        let reigns = reigns.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let verdict = judge(&orders, &ledger, &reigns)?;

        let figure = json!({
            "seed": seed, "rounds": rounds, "verdict": verdict, "fenced": fenced, "lease_lost": lost,
        });
        figures::record("bot", &figure)?;

        ensure!(verdict.placed >= ORDERS_PER_ROUND_MIN * rounds, "inconclusive, too few orders: {figure}");
        ensure!(
            refused_late > 0,
            "inconclusive, no bot asked for an order after its lease was lost: {figure}"
        );
        ensure!(
            verdict.sent_late > 0 && verdict.held_up > 0,
            "inconclusive, no order was sent late or none was delayed: {figure}"
        );
        Ok(())
    }
}

// Faults of bots and exchange.
impl Floor {
    /// Lets the holder run in short steps until its next action is `wanted`.
    ///
    /// It stays frozen between the steps. Otherwise its own pause could end in every check, and it would
    /// place each order before the next step has frozen the leader.
    async fn catch(&mut self, wanted: Next) -> Result<Caught> {
        let deadline = Instant::now() + CAUGHT_WITHIN;
        let mut frozen: Option<Frozen> = None;
        loop {
            let holder = self.holder().await?;

            // While the leader is frozen, the bot gets no further than its next call. If that call asks for
            // an order, the order is authorised when the leader continues, and the frozen bot has not sent
            // it.
            let (leader, [from, to]) = match wanted {
                Next::Send => (Some(self.freeze_leader().await?), LEADER_FROZEN_MS),
                _ => (None, UNTIL_FROZEN_MS),
            };
            drop(frozen.take());
            sleep(self.rng.millis(from, to)).await;
            // The bot may have ended by itself.
            frozen = process::freeze(holder.pid).ok();
            drop(leader);

            if let Some((next, order)) = self.next_action_of(holder).await?
                && next == wanted
                && let Some(frozen) = frozen.take()
            {
                return Ok(Caught { holder, order, frozen });
            }
            ensure!(
                Instant::now() < deadline,
                "no bot could be frozen before the action {wanted:?} within {CAUGHT_WITHIN:?}"
            );
        }
    }

    async fn freeze_leader(&self) -> Result<Frozen> {
        let leader = self.cluster.leader().await?;
        process::freeze(self.cluster.pid(leader).await?)
    }

    /// Returns the next action of a frozen holder and its last order, after the log has executed its last
    /// request. Returns `None` if the bot has lost the lease, has no order yet, or is not frozen.
    async fn next_action_of(&self, last: Holder) -> Result<Option<(Next, v1::Order)>> {
        let deadline = Instant::now() + ANSWERED_WITHIN;
        loop {
            let seen = self.newest().await?.filter(|order| order.token == last.token);
            let ledger = self.cluster.exchange().ledger().await?;
            let holder = self.holder_now().await?.filter(|holder| holder.token == last.token);

            let seen = seen.zip(holder).map(|(order, Holder { renewed_ms, .. })| {
                let is_sent = ledger.requests.iter().any(|request| is_request_for(request, &order));
                let next = match order.status() {
                    _ if !is_sent => Next::Send,
                    OrderStatus::Submitting => Next::Report,
                    _ if renewed_ms < order.updated_at_ms => Next::Renew,
                    _ => Next::Ask,
                };
                (next, order)
            });

            // Only an unsent order is certain at once. In the other cases a request of the bot may still be
            // on its way into the log.
            if matches!(seen, Some((Next::Send, _))) || Instant::now() > deadline {
                return Ok(seen.filter(|_| process::is_stopped(last.pid).is_ok_and(|is_stopped| is_stopped)));
            }
            sleep(POLL_PAUSE).await;
        }
    }

    /// Waits until another bot holds the lease and the windows of the last holder's orders are over.
    async fn wait_successor(&self, last: Holder) -> Result<()> {
        self.until("another holder", || async {
            Ok(self.holder_now().await?.filter(|next| next.token != last.token))
        })
        .await?;
        self.until("the end of the last holder's windows", || async {
            let orders = all_orders(&self.cluster).await?;
            let last_orders = orders.into_iter().filter(|order| order.token == last.token);
            let window_ends = last_orders
                .filter_map(|order| Some(order.timestamp_ms? + i64::try_from(order.window_ms?).ok()?));
            Ok((window_ends.max().unwrap_or_default() < wall_ms()?).then_some(()))
        })
        .await
    }

    /// Makes the exchange apply a fault to the next order, and returns the request once it is finished there.
    async fn inject_at_exchange(&self, name: &str, act: &Value) -> Result<Request> {
        let known = self.cluster.exchange().ledger().await?.requests.len();
        let matched = json!({"method": "POST", "path": "/api/v3/order"});
        let fault = json!({"name": name, "on": "request", "match": matched, "do": act});
        self.cluster.exchange().arm(&[fault]).await?;
        let name = Some(name.to_owned());
        self.until("an order that meets the fault", || async {
            let requests = self.cluster.exchange().ledger().await?.requests;
            let met = requests.into_iter().skip(known).find(|request| request.fault == name);
            Ok(met.filter(|request| request.status.is_some()))
        })
        .await
    }
}

// Queries to the cluster and the exchange.
impl Floor {
    async fn until<T, F: Future<Output = Result<Option<T>>>>(
        &self,
        what: &str,
        check: impl FnMut() -> F,
    ) -> Result<T> {
        wait::until(TAKES_OVER_WITHIN, what, check).await
    }

    async fn holder(&self) -> Result<Holder> {
        self.until("a holder", || self.holder_now()).await
    }

    /// Returns the bot that holds the lease, or `None` if it is free. The second part of a holder's name is
    /// its process id.
    async fn holder_now(&self) -> Result<Option<Holder>> {
        let lease = at_any_node(&self.cluster, async |port| {
            let request = v1::GetRequest { name: LEASE.into() };
            Ok(grpc::leases(port)?.get(request).await?.into_inner().lease)
        });
        let Some(v1::Lease { holder: Some(name), token: Some(token), ttl_ms, remaining_ms, .. }) =
            lease.await?
        else {
            return Ok(None);
        };
        let pid =
            name.split('-').nth(1).with_context(|| format!("the holder {name} is not a bot"))?.parse()?;

        let since_ms =
            ttl_ms.zip(remaining_ms).map(|(ttl_ms, remaining_ms)| ttl_ms.saturating_sub(remaining_ms));
        let renewed_ms = wall_ms()? - i64::try_from(since_ms.context("the lease of a bot has no expiry")?)?;
        Ok(Some(Holder { pid, token, renewed_ms }))
    }

    /// Returns the bots' newest order.
    async fn newest(&self) -> Result<Option<v1::Order>> {
        let reply = at_any_node(&self.cluster, async |port| {
            let request = v1::ListOrdersRequest { strategy: STRATEGY.into(), limit: 1, ..Default::default() };
            Ok(grpc::orders(port)?.list(request).await?.into_inner())
        });
        Ok(reply.await?.orders.into_iter().next())
    }

    async fn order(&self, name: &str) -> Result<v1::Order> {
        let reply = at_any_node(&self.cluster, async |port| {
            let which = Some(v1::get_order_request::Which::ClientOrderId(name.into()));
            Ok(grpc::orders(port)?.get(v1::GetOrderRequest { which }).await?.into_inner())
        });
        reply.await?.order.context("the answer has no order")
    }

    /// Returns the first request that `is_wanted` accepts, once it is finished at the exchange.
    async fn request(&self, is_wanted: impl Fn(&Request) -> bool) -> Result<Request> {
        self.until("the request at the exchange", || async {
            let requests = self.cluster.exchange().ledger().await?.requests;
            Ok(requests.into_iter().find(|request| request.status.is_some() && is_wanted(request)))
        })
        .await
    }

    /// Waits for a filled order that is newer than `order`.
    async fn trades_after(&self, order: u64) -> Result<()> {
        self.until("a new filled order", || async {
            let newest = self.newest().await?.filter(|newest| newest.order_id > order);
            Ok(newest.filter(|newest| newest.status() == OrderStatus::Filled).map(drop))
        })
        .await
    }
}

/// Returns whether this request to the exchange places this order.
fn is_request_for(request: &Request, order: &v1::Order) -> bool {
    request.is_new_order() && request.client_order_id.as_ref() == Some(&order.client_order_id)
}

fn wall_ms() -> Result<i64> {
    Ok(i64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?)
}

async fn all_orders(cluster: &Cluster) -> Result<Vec<v1::Order>> {
    let (mut orders, mut before) = (Vec::new(), 0);
    loop {
        let page = at_any_node(cluster, async |port| {
            let strategy = STRATEGY.into();
            let request = v1::ListOrdersRequest { strategy, before, limit: 1000, ..Default::default() };
            Ok(grpc::orders(port)?.list(request).await?.into_inner())
        });
        let page = page.await?;
        orders.extend(page.orders);
        before = page.next_before;
        if before == 0 {
            return Ok(orders);
        }
    }
}

/// Returns the first answer of any node. The nodes are asked in turn, because one may be down or frozen.
async fn at_any_node<T>(cluster: &Cluster, ask: impl AsyncFn(u16) -> Result<T>) -> Result<T> {
    wait::until(TAKES_OVER_WITHIN, "a node that answers", || async {
        let mut refused = Vec::new();
        for node in 1..=3 {
            match timeout(ANSWERS_WITHIN, ask(cluster.api(node))).await {
                Ok(Ok(answer)) => return Ok(Some(answer)),
                Ok(Err(why)) => refused.push(format!("{why:#}")),
                Err(_) => refused.push("no answer".into()),
            }
        }
        bail!("{refused:?}")
    })
    .await
}

/// Records every change of the lease that the node at `port` reports. Watches again when the node has
/// restarted.
async fn watch(port: u16, reigns: Arc<Mutex<Reigns>>) {
    loop {
        // The node may be down. Then the watches of the other nodes record the changes.
        if let Err(_ended) = record_changes(port, &reigns).await {
            sleep(POLL_PAUSE).await;
        }
    }
}

/// Records the changes of the lease that one node reports. Returns only with an error, when the watch ends.
async fn record_changes(port: u16, reigns: &Mutex<Reigns>) -> Result<()> {
    let request = v1::WatchRequest { name: LEASE.into(), ..Default::default() };
    let mut changes = grpc::leases(port)?.watch(request).await?.into_inner();
    let mut before = None;
    while let Some(v1::WatchResponse { header, lease, .. }) = changes.message().await? {
        let token = lease.and_then(|lease| lease.token);
        let serial = header.context("the response has no header")?.serial;
        reigns.lock().unwrap_or_else(PoisonError::into_inner).heard(before, serial, token);
        before = token;
    }
    bail!("the watch has ended")
}
