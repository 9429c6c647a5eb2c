//! Connections of one process to all nodes. They send a call as the Rust and Python clients do, so a silent
//! node keeps a copy that it can execute much later.

use std::time::Duration;

use api::{Reason, all_reasons, reason_of};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Response, Status};
use wire::v1;

use super::ProtectionLoad;
use crate::clients::grpc;
use crate::clients::orders::desk::Call;
use crate::clients::orders::desk::reads;
use crate::clock::true_ms;
use crate::judge::protection::record::Answer;

/// Delay before the next node is asked as well, and timeout of a call, as in the clients.
const HEDGE_AFTER: Duration = Duration::from_millis(500);
const CALL_TIMEOUT: Duration = Duration::from_secs(12);

pub(super) struct Endpoints<'a> {
    load: &'a ProtectionLoad,
    pub(super) random: StdRng,
    channels: Vec<(String, Channel)>,
    /// Index of the node that is asked first: the one that answered last.
    pub(super) first: usize,
}

impl<'a> Endpoints<'a> {
    pub(super) fn new(load: &'a ProtectionLoad, random: StdRng) -> Self {
        Self { load, random, channels: Vec::new(), first: 0 }
    }

    /// Returns a UUIDv7.
    pub(super) fn request_id(&mut self) -> Vec<u8> {
        let mut id: [u8; 16] = self.random.random();

        // 48 bits of Unix milliseconds, then the version 7 and the variant `10` (RFC 9562).
        id[..6].copy_from_slice(&true_ms().to_be_bytes()[2..]);
        id[6] = 0x70 | (id[6] & 0x0f);
        id[8] = 0x80 | (id[8] & 0x3f);
        id.to_vec()
    }

    /// Sends a call to one more node every half second, and returns the first definite answer. Returns
    /// `Answer::Unknown` if no node gives one.
    pub(super) async fn hedged<T>(&mut self, ask: impl Call<T>) -> Result<T, Answer> {
        self.follow_members();

        // Each attempt copies these references into its future.
        let ask = &ask;
        let channels = &self.channels;
        let first = self.first;
        let attempt = |turn: usize| async move {
            let index = (first + turn) % channels.len();
            sleep(HEDGE_AFTER * turn as u32).await;
            (index, answer_of(ask(channels[index].1.clone())).await)
        };
        let mut attempts: FuturesUnordered<_> = (0..self.channels.len()).map(attempt).collect();

        while let Some((index, answer)) = attempts.next().await {
            if !matches!(answer, Err(Answer::Unknown)) {
                self.first = index;
                return answer;
            }
        }
        Err(Answer::Unknown)
    }

    /// Sends a call whose late copy could undo a later change: only to a node that has just answered a probe.
    pub(super) async fn probed<T>(&mut self, ask: impl Call<T>) -> Result<T, Answer> {
        self.switches().await?;
        answer_of(ask(self.channels[self.first].1.clone())).await
    }

    pub(super) async fn switches(&mut self) -> Result<v1::SwitchesResponse, Answer> {
        self.hedged(reads::switches()).await
    }

    /// Connects to the new nodes after a restore.
    fn follow_members(&mut self) {
        let hosts = self.load.shared.hosts.lock();
        if !hosts.iter().map(|(_, host)| host).eq(self.channels.iter().map(|(host, _)| host)) {
            self.channels = hosts.iter().map(|(_, host)| (host.clone(), grpc::connect(host))).collect();
        }
    }
}

/// Waits for one attempt. A node that cannot serve the call now counts as `Answer::Unknown`, like silence, so
/// that the next node is asked.
async fn answer_of<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Result<T, Answer> {
    let status = match timeout(CALL_TIMEOUT, call).await {
        Ok(Ok(response)) => return Ok(response.into_inner()),
        Ok(Err(status)) => status,
        Err(_) => return Err(Answer::Unknown),
    };

    let mut reasons: Vec<String> = all_reasons(&status).into_iter().map(|(name, _)| name).collect();
    match reason_of(&status) {
        None | Some(Reason::OutcomeUnknown | Reason::NoQuorum | Reason::NotLeader | Reason::Draining) => {
            return Err(Answer::Unknown);
        }
        Some(reason) if reasons.is_empty() => reasons.push(reason.name().into()),
        Some(_) => {}
    }
    Err(Answer::Refused(reasons, status.message().into()))
}
