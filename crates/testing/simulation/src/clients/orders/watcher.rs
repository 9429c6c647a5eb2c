//! A client that watches all orders from the first one on. It resumes at any node, after a fault and at
//! random.

use std::sync::Arc;
use std::time::Duration;

use api::{Reason, reason_of};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::Status;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::{SpotLoad, is_on};
use crate::clients::{PAUSE, Phase, grpc};
use crate::judge::orders::record::Watched;

/// Time after which it changes to another node, in milliseconds.
const AT_A_NODE_MS: std::ops::Range<u64> = 500..8000;

/// Number of streams in which it must catch up at the end. The faults are over by then, but a node can still
/// be starting.
const LAST_STREAMS_MAX: usize = 5;

pub(super) struct Watcher {
    load: Arc<SpotLoad>,
    random: StdRng,
    resume_after: u64,
    watched: Watched,
    /// Whether a node has refused to resume, because the orders since have been archived.
    is_left_behind: bool,
}

impl Watcher {
    pub(super) fn new(load: Arc<SpotLoad>, random: StdRng) -> Self {
        // The serial 0 would mean "from now on".
        Self { load, random, resume_after: 1, watched: Watched::default(), is_left_behind: false }
    }

    pub(super) async fn work(&mut self, mut phases: watch::Receiver<Phase>) {
        while is_on(&mut phases).await && !self.is_left_behind {
            let length = Duration::from_millis(self.random.random_range(AT_A_NODE_MS));
            self.watch_for(length).await;
        }
    }

    /// Reads on until it has every change that the final reads have shown, and records all that it has seen.
    pub(super) async fn finish(mut self) {
        let listed =
            self.load.record.lock().ends.first().map(|(_, listing)| listing.clone()).unwrap_or_default();
        for _ in 0..LAST_STREAMS_MAX {
            if self.is_left_behind || listed.values().all(|order| self.watched.has_seen(order)) {
                break;
            }
            self.watch_for(Duration::from_millis(AT_A_NODE_MS.start)).await;
        }

        self.load.record.lock().watched = (!self.is_left_behind).then_some(self.watched);
    }

    /// Reads the stream of one node for at most `length`. Pauses if the stream fails.
    async fn watch_for(&mut self, length: Duration) {
        if let Ok(Err(status)) = timeout(length, self.read_stream()).await {
            self.is_left_behind = reason_of(&status) == Some(Reason::Invalid);
            sleep(PAUSE).await;
        }
    }

    async fn read_stream(&mut self) -> Result<(), Status> {
        let (_, host) =
            self.load.shared.hosts.lock().choose(&mut self.random).expect("a run has nodes").clone();
        let request =
            v1::WatchOrdersRequest { after_serial: self.resume_after, progress: true, ..Default::default() };
        let mut stream = OrderServiceClient::new(grpc::connect(&host)).watch(request).await?.into_inner();

        while let Some(message) = stream.message().await? {
            self.resume_after = message.resume_after;
            if let Some(order) = message.order {
                self.watched.serials.entry(order.order_id).or_default().push(order.serial);
            }
        }
        Err(Status::unavailable("the stream has ended"))
    }
}
