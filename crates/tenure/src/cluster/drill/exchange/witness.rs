//! [`Witness`]: the exchange's own view of the account, through `VenueService/Probe` at a node. It also
//! measures the read lag.
//!
//! There is no witness of a venue that any voter calls live.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use cli_common::failure::{Exit, Failure};
use domain::VenueOrderId;
use futures_util::future::join_all;
use tenure_client::{Channel, Client};
use tenure_json::diagnosis::Node;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use wire::reason::reason_of;
use wire::v1::probe_request::Probe;
use wire::v1::{self, OrderStatus, OrderType, PlainProbe, ProbeResponse};

use super::super::limits::{
    POLL_INTERVAL, PROBE_TIMEOUT, QUERY_PAUSE_MAX, SHOWN_WITHIN, TRANSCRIPT_LINES_MAX,
};
use super::super::steps::{failed, failure_of, spoken};
use super::super::venues;
use super::answers::{deviation, status_name};
use super::{Exchange, Verdict};
use crate::cluster::status::diagnose;

pub struct Witness {
    subject: v1::OpenProbes,
    /// The voters by their ids. The first one is asked.
    voters: VecDeque<(u64, Channel)>,
    /// `None` after a failure, and while a question has no answer.
    call: Option<Call>,
    /// Whether a second call was opened. The subscription to events ends with the first.
    pub has_reconnected: bool,
    venue: v1::ProbedVenue,
    /// The longest time for which a query has missed a change that it showed later.
    lag: Duration,
    /// The description of that change.
    lagging_change: String,
    /// The questions and answers, for the report. It has no balances, and no list of all open orders.
    pub transcript: Vec<String>,
}

struct Call {
    questions: mpsc::Sender<v1::ProbeRequest>,
    answers: Streaming<ProbeResponse>,
}

impl Witness {
    /// Refuses the drill unless each voter, any of which could send its orders, has proof that the venue is
    /// not live.
    pub async fn open(client: &Client, exchange: &Exchange) -> Result<Self, Failure> {
        let subject = v1::OpenProbes {
            venue: exchange.venue.to_string(),
            account: exchange.account.to_string(),
            symbol: exchange.symbol.to_string(),
        };
        let cluster = diagnose(client).await.map_err(failure_of)?;
        let nodes = Vec::from_iter(cluster.nodes.iter().filter(|node| node.member && node.voter));
        let clients = venues::connect(client, &nodes).await?;
        let voters =
            nodes.iter().zip(clients.channels()).map(|(node, (_, channel))| (node.id, channel.clone()));
        let voters = VecDeque::from_iter(voters);

        // A voter that calls the venue live is reported in preference to one that cannot be asked.
        let opened = join_all(voters.iter().map(|(id, channel)| Call::open(*id, channel, &subject))).await;
        for (node, opened) in nodes.iter().zip(&opened) {
            if let Ok((_, v1::ProbedVenue { live: Some(why), .. })) = opened {
                let message = format!(
                    "venue {} counts as live at {}: {why}; nothing was changed",
                    subject.venue, node.name
                );
                return Err(Failure::new(
                    Exit::Refused,
                    "LIVE_VENUE",
                    message,
                    "run the drill on a test network",
                ));
            }
        }

        // Every voter must have answered. Only the call of the first stays open.
        let mut calls = Vec::new();
        for (node, opened) in nodes.iter().zip(opened) {
            calls.push(opened.map_err(|status| unproven(node, status))?);
        }

        let no_voter =
            || Failure::new(Exit::NoQuorum, "NO_QUORUM", "the cluster has no voter", "tenure status");
        let (call, venue) = calls.into_iter().next().ok_or_else(no_voter)?;
        Ok(Self {
            subject,
            voters,
            call: Some(call),
            has_reconnected: false,
            venue,
            lag: Duration::ZERO,
            lagging_change: String::new(),
            transcript: Vec::new(),
        })
    }

    /// Refuses the drill if the voters are no longer those that were asked.
    pub fn require_same(&self, voters: &[&Node]) -> Result<(), Failure> {
        let asked = BTreeSet::from_iter(self.voters.iter().map(|(id, _)| *id));
        if voters.iter().all(|node| asked.contains(&node.id)) {
            return Ok(());
        }
        let message = "the voters have just changed; nothing was changed";
        Err(Failure::new(Exit::Refused, "UNHEALTHY", message, "run the drill again"))
    }

    pub fn host(&self) -> &str {
        &self.venue.host
    }

    /// Returns the lag of queries that the adapter allows for.
    pub fn read_lag(&self) -> Duration {
        Duration::from_millis(self.venue.read_lag_ms)
    }

    pub async fn market(&mut self) -> Result<v1::ProbedMarket, Failure> {
        Ok(self.ask(Probe::Market(PlainProbe {})).await?.market.unwrap_or_default())
    }

    /// Returns the futures positions in the symbol that are not zero, by their side.
    pub async fn positions(&mut self) -> Result<BTreeMap<String, String>, Failure> {
        Ok(self.ask(Probe::Balances(PlainProbe {})).await?.positions.into_iter().collect())
    }

    /// Waits until a query by the exchange's id shows the order with this status.
    pub async fn shows(
        &mut self,
        order: &v1::Order,
        status: OrderStatus,
    ) -> Result<v1::ExchangeOrder, Failure> {
        let what = format!("order {} as {}", order.order_id, status_name(status));
        self.until(&what, Probe::Order(ids(order)), |answer| {
            answer.orders.into_iter().find(|shown| shown.status() == status)
        })
        .await
    }

    /// Repeats a query until it shows `what`, a change that the exchange has already confirmed. `find` picks
    /// it from an answer. After [`SHOWN_WITHIN`] it fails with the last cause.
    pub async fn until<T>(
        &mut self,
        what: &str,
        probe: Probe,
        find: impl Fn(ProbeResponse) -> Option<T>,
    ) -> Result<T, Failure> {
        let mut queries = Queries::begin();
        loop {
            let cause = match self.ask(probe.clone()).await.map(&find) {
                Ok(Some(found)) => {
                    self.note_lag(&queries, what);
                    return Ok(found);
                }
                Ok(None) => {
                    queries.note_miss();
                    deviation(format!("after {SHOWN_WITHIN:?} the exchange does not show {what}"))
                }
                Err(failure) => failure,
            };
            if !queries.pause().await {
                return Err(cause);
            }
        }
    }

    /// Counts the misses of queries that have now succeeded as lag.
    pub fn note_lag(&mut self, queries: &Queries, what: &str) {
        if queries.missed > self.lag {
            self.lag = queries.missed;
            self.lagging_change = what.into();
        }
    }

    /// Fails if a query has lagged for longer than the adapter allows for.
    pub fn check_read_lag(&self) -> Result<Verdict, Failure> {
        let lag = spoken(self.lag);
        let what = &self.lagging_change;
        let assumed = spoken(self.read_lag());
        if self.lag > self.read_lag() {
            return Err(deviation(format!(
                "after {lag} a query still missed {what}; Tenure allows for {assumed}"
            )));
        }
        Ok(Verdict::Holds(format!("no query missed a change older than {lag} (limit {assumed})")))
    }

    /// Sends one probe, without a retry. After a failure of the node, the next one goes to another voter.
    pub async fn ask(&mut self, probe: Probe) -> Result<ProbeResponse, Failure> {
        let answer = self.exchange(probe.clone()).await.map_err(|status| {
            self.voters.rotate_left(1);
            failed(
                format!("a node cannot be asked about the exchange: {}", status.message()),
                "tenure status",
            )
        })?;

        // The transcript goes into a report that users send away, so it omits balances and others' orders.
        if !matches!(probe, Probe::Balances(_) | Probe::OpenOrders(_))
            && self.transcript.len() < TRANSCRIPT_LINES_MAX
        {
            let ProbeResponse { failure, market, orders, trades, cancel, placement, .. } = &answer;
            self.transcript
                .push(format!("{probe:?}: {:?}", (failure, market, orders, trades, cancel, placement)));
            // Polls repeat the same answer.
            self.transcript.dedup();
        }
        match answer.failure {
            Some(why) => Err(failed(format!("the exchange cannot be asked: {why}"), "tenure venue check")),
            None => Ok(answer),
        }
    }

    /// Sends a probe on the open call, or on a new call to the first voter, and returns its answer.
    async fn exchange(&mut self, probe: Probe) -> Result<ProbeResponse, Status> {
        // The call is put back only with its answer. Otherwise the next question could get the answer to an
        // interrupted one.
        self.has_reconnected |= self.call.is_none();
        let mut call = match self.call.take() {
            Some(call) => call,
            None => {
                let (node, channel) = &self.voters[0];
                let (call, _) = Call::open(*node, channel, &self.subject).await?;
                call
            }
        };

        // If the send fails, the call has ended, and reading the answer reports that.
        let _ = call.questions.send(v1::ProbeRequest { probe: Some(probe) }).await;
        let answer = call.answer().await?;
        self.call = Some(call);
        Ok(answer)
    }
}

impl Call {
    /// Opens a stream of probes at a node, and returns it with that node's description of the venue.
    async fn open(
        node: u64,
        channel: &Channel,
        subject: &v1::OpenProbes,
    ) -> Result<(Self, v1::ProbedVenue), Status> {
        let (questions, rx) = mpsc::channel(1);
        let _ = questions.send(v1::ProbeRequest { probe: Some(Probe::Open(subject.clone())) }).await;
        let mut service = Client::venues(channel.clone());
        let answers =
            timeout(PROBE_TIMEOUT, service.probe(ReceiverStream::new(rx))).await.map_err(|_| silent())??;

        // Behind a load balancer, one node could answer for all.
        let mut call = Self { questions, answers: answers.into_inner() };
        match call.answer().await? {
            ProbeResponse { header: Some(header), venue: Some(venue), .. } if header.node == node => {
                Ok((call, venue))
            }
            _ => Err(Status::unavailable("another node answers at its address")),
        }
    }

    async fn answer(&mut self) -> Result<ProbeResponse, Status> {
        let answer = timeout(PROBE_TIMEOUT, self.answers.message()).await.map_err(|_| silent())??;
        answer.ok_or_else(|| Status::unavailable("the node has ended the call"))
    }
}

/// The pace of the queries for one change.
pub struct Queries {
    began: Instant,
    /// The time from the beginning to the start of the present query.
    age: Duration,
    /// The age of the last query that missed the change. The lag is at least that long.
    missed: Duration,
}

impl Queries {
    pub fn begin() -> Self {
        Self { began: Instant::now(), age: Duration::ZERO, missed: Duration::ZERO }
    }

    pub fn age(&self) -> Duration {
        self.age
    }

    pub fn note_miss(&mut self) {
        self.missed = self.age;
    }

    /// Waits for the next query, longer each time. Returns false if the time is up.
    pub async fn pause(&mut self) -> bool {
        if self.age > SHOWN_WITHIN {
            return false;
        }
        sleep(self.age.clamp(POLL_INTERVAL, QUERY_PAUSE_MAX)).await;
        self.age = self.began.elapsed();
        true
    }
}

/// Returns the ids that the log has for an order.
pub fn ids(order: &v1::Order) -> v1::ExchangeOrderId {
    use OrderType::{StopLoss, StopLossLimit, TakeProfit, TakeProfitLimit};
    v1::ExchangeOrderId {
        client_order_id: Some(order.client_order_id.clone()),
        venue_order_id: order.venue_order_id.clone(),
        venue_stop_id: order.venue_stop_id.clone(),
        is_stop: matches!(order.r#type(), StopLoss | StopLossLimit | TakeProfit | TakeProfitLimit),
    }
}

/// Returns the id under which the exchange shows an order: for a futures stop that of the stop until its
/// trigger.
pub fn shown_id(order: &v1::Order) -> Option<String> {
    let of_stop = || VenueOrderId::of_stop(order.venue_stop_id.as_deref()?).map(|id| id.to_string());
    order.venue_order_id.clone().or_else(of_stop)
}

/// Returns the refusal for a voter that has not shown that the venue is a test exchange.
fn unproven(node: &Node, status: Status) -> Failure {
    let cause = status.message();
    let message =
        format!("{} cannot prove that the venue is not live: {cause}; nothing was changed", node.name);
    if reason_of(&status).is_some() {
        return Failure { message, ..crate::trading::venue::with_remedy(Failure::from_status(status)) };
    }
    let next = "name all voters in --endpoints, with TLS and a login if they need them";
    Failure::new(Exit::NoQuorum, "UNREACHABLE", message, next)
}

fn silent() -> Status {
    Status::deadline_exceeded("timeout: no answer")
}
