//! Order benchmark: authorises orders on a direct account, and renews leases in alternating rounds for
//! comparison.
//!
//! Nothing is sent to a venue. After each round the authorised orders are reported as not sent, so that none
//! stays open or needs attention. The rounds alternate because the speed of a machine changes from minute to
//! minute.
//!
//! A failed authorisation is counted. If another holder has the lease, or the orders cannot be reported as
//! not sent, the benchmark ends with the error.

use std::time::Duration;

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table, or_dash};
use serde::Serialize;
use tenure_client::{Channel, Client, request_id};
use tonic::Status;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::desk::{self, OrderTemplate};
use super::leases::{self, Kind, TTL_MS, holder};
use super::{BenchOrders, COLUMNS, Load, Report, Tally, Work, cells, connect, drive};

/// Length of a round.
const ROUND: Duration = Duration::from_millis(500);

/// Maximum number of reports in one call.
const REPORTS_MAX: usize = 20;

/// One client.
pub(super) struct OrderWork {
    orders: OrderServiceClient<Channel>,
    /// The order that every request submits, each time with a new key.
    order: v1::NewOrder,
    /// Ids of authorised orders that are not reported as not sent yet.
    authorized: Vec<u64>,
    /// Keys of orders whose authorisation has an unknown outcome.
    uncertain: Vec<String>,
}

/// Results for orders and for renewals, and the ratio of their median latencies.
#[derive(Serialize)]
struct Compared {
    #[serde(flatten)]
    orders: Report,
    leases: Report,
    ratio_p50: Option<f64>,
}

pub(super) async fn run(client: &Client, asked: BenchOrders, format: Format) -> Result<()> {
    let load = asked.load.clone();
    let channels = connect(client, &load).await?;
    let template = desk::find_or_set_up(client, asked).await?;
    let token = acquire(client, &template.lease).await?;

    // The lease is released even if the rounds fail.
    let tallies = rounds(client, &template, token, &channels, &load).await;
    release(client, &template.lease, token).await;
    let (orders, leases) = tallies?;
    orders.complain("orders");
    leases.complain("leases");

    let [orders, leases] = [&orders, &leases].map(Report::from);
    let both_succeeded = orders.operations > 0 && leases.operations > 0;
    let ratio = orders.latency_us.p50 as f64 / leases.latency_us.p50.max(1) as f64;
    let ratio_p50 = both_succeeded.then(|| (ratio * 1000.0).round() / 1000.0);
    Ok(format.one(&Compared { orders, leases, ratio_p50 }, table)?)
}

/// Runs all rounds, and returns the results of the orders and those of the renewals.
async fn rounds(
    client: &Client,
    template: &OrderTemplate,
    token: u64,
    channels: &[Channel],
    load: &Load,
) -> Result<(Tally, Tally)> {
    let order = v1::NewOrder { token, ..template.order.clone() };
    let work = channels.iter().cycle().take(load.clients).map(|channel| {
        let orders = Client::orders(channel.clone());
        let work = OrderWork { orders, order: order.clone(), authorized: Vec::new(), uncertain: Vec::new() };
        Work::Orders(Box::new(work))
    });
    let mut orders: Vec<Work> = work.collect();
    let mut leases = leases::work(Kind::Leases, channels, load).await?;

    let mut order_total = Tally::new();
    let mut lease_total = Tally::new();
    let count = load.duration.div_duration_f64(ROUND).ceil().max(1.0) as u32;
    for round in 0..count {
        // The two kinds alternate in who goes first, so that neither always runs after the other.
        for turn in [round % 2, 1 - round % 2] {
            let (work, total) =
                if turn == 0 { (&mut orders, &mut order_total) } else { (&mut leases, &mut lease_total) };
            let (done, tally) = drive(std::mem::take(work), load, load.duration / count).await?;
            *work = done;
            total.took += tally.took;
            total.add(tally)?;
        }

        // This is outside the measured time.
        take_back(&mut orders).await?;
        renew(client, &template.lease, token).await?;
    }
    leases::end(leases).await;
    Ok((order_total, lease_total))
}

/// Reports the authorised orders of all clients as not sent, all at once.
async fn take_back(all: &mut [Work]) -> Result<(), Failure> {
    let taken = all.iter_mut().map(async |work| match work {
        Work::Orders(work) => work.take_back().await,
        Work::Leases(_) => Ok(()),
    });
    futures_util::future::try_join_all(taken).await.map(drop).map_err(Failure::from_status)
}

impl OrderWork {
    pub(super) async fn once(&mut self) -> Result<(), Status> {
        let key = uuid::Uuid::now_v7().to_string();
        let order = v1::NewOrder { key: key.clone(), ..self.order.clone() };
        let request = v1::AuthorizeRequest { order: Some(order), request_id: request_id() };
        match self.orders.authorize(request).await {
            Ok(reply) => {
                self.authorized.extend(reply.into_inner().order.map(|order| order.order_id));
                Ok(())
            }
            Err(status) => {
                // The order may exist although the call failed. `take_back` looks it up by its key.
                if matches!(api::reason_of(&status), None | Some(api::Reason::OutcomeUnknown)) {
                    self.uncertain.push(key);
                }
                Err(status)
            }
        }
    }

    /// Reports this client's orders as not sent, also those that were authorised without an answer.
    async fn take_back(&mut self) -> Result<(), Status> {
        for key in std::mem::take(&mut self.uncertain) {
            let key = v1::StrategyKey { strategy: self.order.strategy.clone(), key };
            let which = Some(v1::get_order_request::Which::Key(key));
            match self.orders.get(v1::GetOrderRequest { which }).await {
                Ok(reply) => self.authorized.extend(reply.into_inner().order.map(|order| order.order_id)),
                Err(status) if api::reason_of(&status) == Some(api::Reason::UnknownOrder) => {}
                Err(status) => return Err(status),
            }
        }

        for ids in std::mem::take(&mut self.authorized).chunks(REPORTS_MAX) {
            let not_sent = |id: &u64| {
                let which = Some(v1::order_report::Which::OrderId(*id));
                v1::OrderReport { which, not_sent: true, ..v1::OrderReport::default() }
            };
            let reports = ids.iter().map(not_sent).collect();
            self.orders.report(v1::ReportRequest { reports, request_id: request_id() }).await?;
        }
        Ok(())
    }
}

/// Acquires the lease of the desk's strategy. Never takes it over from another holder, who may be trading.
async fn acquire(client: &Client, name: &str) -> Result<u64, Failure> {
    let request = v1::AcquireRequest {
        name: name.into(),
        holder: holder(),
        ttl_ms: TTL_MS,
        take_over: false,
        request_id: request_id(),
    };
    let reply = client.call(|c| async { Client::leases(c).acquire(request.clone()).await }).await?;
    let lease = reply.lease.unwrap_or_default();
    if !reply.acquired {
        let message = format!("{name} is held by {}, who may be trading", lease.holder.unwrap_or_default());
        return Err(Failure::new(Exit::Conflict, "HELD", message, &format!("tenure lease get {name}")));
    }
    Ok(lease.token.unwrap_or(0))
}

async fn renew(client: &Client, name: &str, token: u64) -> Result<(), Failure> {
    let (name, holder) = (name.to_owned(), holder());
    let request = v1::RenewRequest { name, holder, token, ttl_ms: None, request_id: request_id() };
    client.call(|c| async { Client::leases(c).renew(request.clone()).await }).await?;
    Ok(())
}

/// Releases the lease. If that fails, it expires.
async fn release(client: &Client, name: &str, token: u64) {
    let (name, holder) = (name.to_owned(), holder());
    let request = v1::ReleaseRequest { name, holder, token, request_id: request_id(), ..Default::default() };
    let _ = client.call(|c| async { Client::leases(c).release(request.clone()).await }).await;
}

fn table(Compared { orders, leases, ratio_p50 }: &Compared) -> Table {
    let head: Vec<&str> = ["of"].into_iter().chain(COLUMNS).chain(["ratio_p50"]).collect();
    let mut table = Table::with_head(&head);
    table.row(["orders".to_owned()].into_iter().chain(cells(orders)).chain([or_dash(*ratio_p50)]));
    table.row(["leases".to_owned()].into_iter().chain(cells(leases)));
    table
}
