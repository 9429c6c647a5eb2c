//! Collects the evidence in the background: the holders of the lease, the exchange's ledger, the
//! cluster's problems and the nodes' count of fenced requests.
//! Times are milliseconds since 1970 on this machine.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::{join_all, select_ok};
use node::config::Listener;
use node::host::wall_ms;
use tenure_client::{Channel, Client};
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use wire::v1;

use crate::exchange::{self, Exchange, Ledger};
use crate::network::Network;
use crate::plan::Plan;
use crate::prices::Prices;
use crate::testbed::Testbed;

/// Pause between two reads of the lease, and least pause between two of the ledger.
const POLL: Duration = Duration::from_millis(200);

/// Pause between two reads of the nodes' metrics and problems.
const SCRAPE_EVERY: Duration = Duration::from_secs(1);

/// Timeout of a request to a node, which may be frozen or cut off.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

const FENCED_METRIC: &str = "tenure_fenced_requests_total";

/// One grant of the lease.
#[derive(Clone)]
pub(crate) struct Tenure {
    pub token: u64,
    pub holder: String,
    /// `None` if no copy or several have used the holder's name.
    pub copy: Option<u16>,
    /// The grant is not earlier than this, and its end not later than `until_ms`.
    pub from_ms: i64,
    pub until_ms: Option<i64>,
}

#[derive(Default)]
pub(crate) struct Evidence {
    pub tenures: Vec<Tenure>,
    /// Start and end of each time in which no node confirmed a holder.
    pub vacancies: Vec<(i64, Option<i64>)>,
    /// Start of the last read of the lease that was answered.
    pub lease_read_ms: i64,
    /// The ledger, with the times of requests on this machine's clock.
    pub ledger: Ledger,
    pub ledger_read_ms: i64,
    /// The skew of the exchange's clock for the requests after each number.
    pub skews_ms: BTreeMap<u64, i64>,
    /// Client order ids of the orders that faults have placed.
    pub by_hand: BTreeSet<String>,
    /// Fenced requests by node and number of its process. A counter begins at 0 in each process.
    pub fenced: BTreeMap<(u16, u32), u64>,
    pub kills: BTreeMap<u16, u32>,
    pub bot_exits: Vec<String>,
    /// The problems of the cluster by their code, each with the time and the text of its first appearance.
    /// `None` until a node has answered.
    pub problems: Option<BTreeMap<String, (i64, String)>>,
    /// The codes in that first answer. A throw-away cluster has problems of its own, such as no backup.
    pub initial_problems: BTreeSet<String>,
}

impl Evidence {
    /// Returns the present tenure, if the last read confirmed it.
    pub(crate) fn holder(&self) -> Option<&Tenure> {
        self.tenures.last().filter(|_| self.vacancies.last().is_none_or(|(_, end)| end.is_some()))
    }

    fn saw_problems(&mut self, problems: Vec<v1::Problem>) {
        let Some(seen) = &mut self.problems else {
            self.initial_problems = problems.into_iter().map(|problem| problem.code).collect();
            self.problems = Some(BTreeMap::new());
            return;
        };

        for problem in problems.into_iter().filter(|problem| !self.initial_problems.contains(&problem.code)) {
            seen.entry(problem.code).or_insert((wall_ms(), problem.what));
        }
    }

    /// Records a read of the lease. `lease` is `None` without an answer.
    fn saw_lease(&mut self, lease: Option<v1::Lease>, asked_ms: i64, now_ms: i64) {
        let token = lease.as_ref().and_then(|lease| lease.token);

        // A vacancy lasts from the first read that shows no holder to the first that shows one.
        let open_vacancy = self.vacancies.last_mut().filter(|(_, end)| end.is_none());
        match (open_vacancy, token) {
            (Some((_, end)), Some(_)) => *end = Some(now_ms),
            (None, None) => self.vacancies.push((asked_ms, None)),
            _ => {}
        }

        // A read without an answer does not show that a tenure has ended.
        let Some(lease) = lease else { return };

        // A new grant was made at some time after the start of the previous answered read.
        let from_ms = std::mem::replace(&mut self.lease_read_ms, asked_ms);
        if let Some(last) = self.tenures.last_mut().filter(|last| last.until_ms.is_none()) {
            if Some(last.token) == token {
                return;
            }
            last.until_ms = Some(now_ms);
        }

        let holder = lease.holder.unwrap_or_default();
        self.tenures.extend(token.map(|token| Tenure { token, holder, copy: None, from_ms, until_ms: None }));
    }
}

pub(crate) struct Observer {
    pub evidence: watch::Sender<Evidence>,
    pub prices: Prices,
    drives_prices: bool,
    /// Held while the ledger is read or the exchange's clock changes.
    ledger_lock: Mutex<()>,
    client: Client,
    exchange: Exchange,
    twin: Option<Exchange>,
    network: Arc<Network>,
    metrics: Vec<(u16, SocketAddr)>,
    lease: String,
    copies: u16,
}

impl Observer {
    pub(crate) fn new(plan: &Plan, testbed: &Testbed) -> Observer {
        let ports = &testbed.layout.ports;
        Observer {
            evidence: watch::Sender::default(),
            prices: Prices::new(&plan.desk, testbed.exchanges()),
            drives_prices: plan.drives_prices(),
            twin: testbed.twin.as_ref().map(|twin| twin.exchange),
            ledger_lock: Mutex::default(),
            client: testbed.client.clone(),
            exchange: testbed.exchange,
            network: testbed.network.clone(),
            metrics: ports.ids().map(|id| (id, ports.node(id, Listener::Http))).collect(),
            lease: plan.bot.lease.clone(),
            copies: plan.bot.copies,
        }
    }

    /// Observes until the ledger cannot be read.
    pub(crate) async fn run(&self) -> anyhow::Error {
        let lease = async {
            loop {
                self.read_lease().await;
                sleep(POLL).await;
            }
        };
        let metrics = async {
            loop {
                self.read_metrics().await;
                self.read_problems().await;
                sleep(SCRAPE_EVERY).await;
            }
        };
        // Only this loop ends: a node may be down by a fault, but the exchange may not.
        let ledger = async {
            loop {
                let started = Instant::now();
                if let Err(error) = self.read_ledger().await {
                    return error;
                }
                // The exchange sends the whole ledger, and serves no order during that time. So the pause is
                // at least ten times as long as the read.
                sleep(POLL.max(10 * started.elapsed())).await;
            }
        };
        tokio::select! {
            error = ledger => error,
            never = lease => never,
            never = metrics => never,
            never = self.prices.drive(), if self.drives_prices => never,
        }
    }

    pub(crate) async fn read_lease(&self) {
        let asked_ms = wall_ms();
        let get =
            async |channel| Client::leases(channel).get(v1::GetRequest { name: self.lease.clone() }).await;
        let lease = self.first_answer(get).await.and_then(|answer| answer.into_inner().lease);
        self.evidence.send_modify(|evidence| {
            // Two reads can overlap.
            if asked_ms >= evidence.lease_read_ms {
                evidence.saw_lease(lease, asked_ms, wall_ms());
            }
            // The holder is the copy in whose requests the relays have seen the holder's name.
            if let Some(tenure) = evidence.tenures.last_mut().filter(|tenure| tenure.copy.is_none()) {
                tenure.copy =
                    if self.copies == 1 { Some(1) } else { self.network.copy_named(&tenure.holder) };
            }
        });
    }

    pub(crate) async fn read_ledger(&self) -> Result<()> {
        let _lock = self.ledger_lock.lock().await;
        let asked_ms = wall_ms();
        let mut ledger = self.exchange.ledger().await?;
        self.evidence.send_modify(|evidence| {
            // A fault can skew the exchange's clock. Each request is corrected by the last skew set before
            // it.
            for request in &mut ledger.requests {
                let last_skew = evidence.skews_ms.range(..request.number).next_back();
                request.arrived_ms -= last_skew.map_or(0, |(_, skew_ms)| *skew_ms);
            }
            evidence.ledger = ledger;
            evidence.ledger_read_ms = asked_ms;
        });
        Ok(())
    }

    /// Posts to the control API of each exchange, and records the effects that measurements must allow for.
    pub(crate) async fn control(&self, path: &str, body: serde_json::Value) -> Result<serde_json::Value> {
        let _lock = self.ledger_lock.lock().await;
        let skew_ms = body["clock_skew_ms"].as_i64();
        // The exchange's time under the old skew.
        let before_ms = wall_ms() + self.evidence.borrow().skews_ms.values().last().unwrap_or(&0);
        let answer = self.exchange.post(path, body.clone()).await?;

        if path == "/price" {
            self.prices.follow(&body);
        }
        self.note_order_by_hand(path, &answer);
        if let Some(twin) = self.twin {
            self.note_order_by_hand(path, &twin.post(path, body).await.context("at the twin's exchange")?);
        }

        // A new skew applies to the requests after the last one that has a time of the old clock.
        if let Some(skew_ms) = skew_ms {
            // Requests since the change are nearer to the new clock than to the old one.
            let after_ms = wall_ms() + skew_ms;
            let requests = self.exchange.ledger().await?.requests;
            let is_new = |at_ms: i64| at_ms.abs_diff(after_ms) < at_ms.abs_diff(before_ms);
            let known = self.evidence.borrow().ledger.requests.last().map_or(0, |request| request.number);
            let last_old =
                requests.iter().rev().find(|request| request.number <= known || !is_new(request.arrived_ms));
            self.evidence.send_modify(|evidence| {
                evidence.skews_ms.extend([(last_old.map_or(0, |request| request.number), skew_ms)])
            });
        }
        Ok(answer)
    }

    /// Records an order that a fault has placed, which must not count as one of a bot.
    fn note_order_by_hand(&self, path: &str, answer: &serde_json::Value) {
        if let ("/orders", Some(id)) = (path, answer["clientOrderId"].as_str()) {
            self.evidence.send_modify(|evidence| evidence.by_hand.extend([id.to_owned()]));
        }
    }

    /// Reads each node's count of fenced requests. A node that does not answer keeps its last count.
    pub(crate) async fn read_metrics(&self) {
        let read = async |&(id, address): &(u16, SocketAddr)| {
            // The counter restarts with the node, so each of its processes has an entry.
            let process = self.evidence.borrow().kills.get(&id).copied().unwrap_or(0);
            let text = exchange::http(address, "GET", "/metrics", "", ANSWER_WITHIN).await.ok()?;
            let line = text.lines().find(|line| line.starts_with(FENCED_METRIC))?;
            let count: u64 = line.rsplit(' ').next()?.parse().ok()?;
            self.evidence.send_modify(|evidence| {
                let known = evidence.fenced.entry((id, process)).or_default();
                *known = count.max(*known);
            });
            Some(())
        };
        join_all(self.metrics.iter().map(read)).await;
    }

    async fn read_problems(&self) {
        // One node is enough, because it asks the others.
        let ask = async |node| Client::cluster(node).diagnose(v1::DiagnoseRequest {}).await;
        if let Ok(Ok(answer)) = timeout(ANSWER_WITHIN, self.client.call_any(ask)).await {
            let problems = answer.diagnosis.unwrap_or_default().problems;
            self.evidence.send_modify(|evidence| evidence.saw_problems(problems));
        }
    }

    /// Returns the leader that a quorum confirms.
    pub(crate) async fn leader(&self) -> Option<u16> {
        let ask = async |channel| {
            let status = Client::cluster(channel).status(v1::StatusRequest { quorum_wait_ms: 1000 }).await?;
            status.into_inner().proven_leader.ok_or(Status::unavailable("no leader"))
        };
        self.first_answer(ask).await.and_then(|id| id.try_into().ok())
    }

    /// Returns all orders of the log.
    pub(crate) async fn orders(&self) -> Result<Vec<v1::Order>> {
        let mut orders = Vec::new();
        let mut before = 0;
        loop {
            let request = v1::ListOrdersRequest { before, limit: 1000, ..Default::default() };
            let page =
                self.client.call_any(async |node| Client::orders(node).list(request.clone()).await).await;
            let page = page.context("the orders of the log cannot be listed")?;
            orders.extend(page.orders);
            before = page.next_before;
            if before == 0 {
                return Ok(orders);
            }
        }
    }

    /// Asks all nodes at once, so that one that hangs delays nothing.
    async fn first_answer<T>(&self, ask: impl AsyncFn(Channel) -> Result<T, Status>) -> Option<T> {
        let calls = self.client.channels().map(|(_, channel)| Box::pin(ask(channel.clone())));
        Some(timeout(ANSWER_WITHIN, select_ok(calls)).await.ok()?.ok()?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unanswered_read_ends_no_tenure() {
        let mut evidence = Evidence::default();
        let lease = |token| Some(v1::Lease { token, ..Default::default() });
        for (at_ms, lease) in [(10, lease(None)), (20, lease(Some(7))), (30, None), (40, lease(Some(9)))] {
            evidence.saw_lease(lease, at_ms, at_ms + 1);
            assert_eq!(evidence.holder().is_some(), at_ms % 20 == 0);
        }
        let spans: Vec<_> =
            evidence.tenures.iter().map(|tenure| (tenure.token, tenure.from_ms, tenure.until_ms)).collect();
        assert_eq!(spans, [(7, 10, Some(41)), (9, 20, None)]);
        assert_eq!(evidence.vacancies, [(10, Some(21)), (30, Some(41))]);
    }
}
