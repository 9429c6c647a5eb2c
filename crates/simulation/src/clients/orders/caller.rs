//! Client of the order and configuration services. It calls one node after another and repeats a call under the same id
//! until it is answered, as a careful client does.

use std::sync::Arc;

use api::{Reason, all_reasons, reason_of};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use crate::clients::{ANSWER_WITHIN, PAUSE, REPEAT_WITHIN_NS, Shared, grpc};
use crate::clock::now_ns;
use crate::coverage;
use crate::judge::orders::record::CallOutcome;

/// Mean number of calls before it changes to another node.
const CALLS_AT_A_NODE: u32 = 8;

pub(super) struct Caller {
    shared: Arc<Shared>,
    pub(super) random: StdRng,
    at: usize,
    line: Option<(String, Channel)>,
}

/// Outcome of a call that returned an error.
enum Fate {
    /// Refused for these reasons, by the log or because the request is invalid.
    Refused(Vec<String>),
    NotRun,
    Unknown,
}

impl Caller {
    pub(super) fn new(shared: Arc<Shared>, random: StdRng) -> Self {
        Self { shared, random, at: 0, line: None }
    }

    /// Returns a new request id.
    pub(super) fn request_id(&mut self) -> Vec<u8> {
        self.random.random::<[u8; 16]>().to_vec()
    }

    /// Repeats a call until its outcome is known or it may not be repeated any more. Returns the last node with the
    /// outcome.
    pub(super) async fn call<T>(
        &mut self,
        ask: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> (u64, CallOutcome<T>) {
        let invoked_ns = now_ns();
        let mut may_have_run = false;
        if self.random.random_ratio(1, CALLS_AT_A_NODE) {
            self.move_on();
        }
        loop {
            let (node, answered) = self.ask(&ask).await;
            let fate = match answered {
                Ok(response) => {
                    return (node, CallOutcome::Answer { at_ns: now_ns(), value: response.into_inner() });
                }
                Err(status) => fate(&status),
            };
            match fate {
                Fate::Refused(reasons) => return (node, CallOutcome::Refused { at_ns: now_ns(), reasons }),
                Fate::NotRun if !may_have_run => {
                    self.move_on();
                    sleep(PAUSE).await;
                    return (node, CallOutcome::NotRun);
                }
                Fate::NotRun => {}
                Fate::Unknown => may_have_run = true,
            }
            self.move_on();
            if now_ns() - invoked_ns > REPEAT_WITHIN_NS {
                return (node, CallOutcome::Unknown);
            }
            sleep(PAUSE).await;
        }
    }

    /// Repeats a harmless call until it is answered.
    pub(super) async fn call_until_answered<T>(
        &mut self,
        ask: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> T {
        loop {
            if let (_, CallOutcome::Answer { value, .. }) = self.call(&ask).await {
                return value;
            }
        }
    }

    /// Repeats a call at one node until it is answered.
    pub(super) async fn call_at<T>(
        &mut self,
        host: &str,
        ask: impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> T {
        loop {
            if let Ok(Ok(response)) = timeout(ANSWER_WITHIN, ask(grpc::connect(host))).await {
                return response.into_inner();
            }
            sleep(PAUSE).await;
        }
    }

    fn move_on(&mut self) {
        self.at = self.random.random_range(0..1 << 16);
        self.line = None;
    }

    async fn ask<T>(
        &mut self,
        ask: &impl AsyncFn(Channel) -> Result<Response<T>, Status>,
    ) -> (u64, Result<Response<T>, Status>) {
        let (node, host) = {
            let hosts = self.shared.hosts.lock();
            hosts[self.at % hosts.len()].clone()
        };
        if self.line.as_ref().is_none_or(|(at, _)| *at != host) {
            self.line = Some((host.clone(), grpc::connect(&host)));
        }
        let channel = self.line.as_ref().expect("it was just set").1.clone();
        let answered = timeout(ANSWER_WITHIN, ask(channel)).await;
        (node, answered.unwrap_or_else(|_| Err(Status::unknown("timed out waiting for an answer"))))
    }
}

fn fate(status: &Status) -> Fate {
    coverage::count_refusal(status);
    let reasons: Vec<String> = all_reasons(status).into_iter().map(|(name, _)| name).collect();
    match reason_of(status) {
        Some(_) if !reasons.is_empty() => Fate::Refused(reasons),
        Some(Reason::OutcomeUnknown) => Fate::Unknown,
        Some(reason @ (Reason::Invalid | Reason::InvalidOrder)) => Fate::Refused(vec![reason.name().into()]),
        Some(_) => Fate::NotRun,
        // This error comes from the connection, not from a node.
        None if status.code() == Code::Unavailable && status.message().contains("tcp connect error") => {
            Fate::NotRun
        }
        None => Fate::Unknown,
    }
}
