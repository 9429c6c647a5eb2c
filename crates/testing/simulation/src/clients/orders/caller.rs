//! Client of the order and configuration services. It calls one node after another and repeats a call under
//! the same id until it is answered, as a careful client does.

use std::sync::Arc;

use api::{Reason, all_reasons, reason_of};
use rand::RngExt;
use rand::rngs::StdRng;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

use super::desk::Call;
use crate::clients::{ANSWER_WITHIN, PAUSE, REPEAT_WITHIN_NS, Shared, grpc};
use crate::clock::now_ns;
use crate::coverage;
use crate::judge::orders::record::CallOutcome;

/// Mean number of calls before it changes to another node.
const CALLS_AT_A_NODE: u32 = 8;

pub(super) struct Caller {
    shared: Arc<Shared>,
    pub(super) random: StdRng,
    /// Position in the list of hosts of the node that is called next.
    at: usize,
    connection: Option<(String, Channel)>,
}

/// Outcome of a call that returned an error.
enum Failure {
    /// Refused for these reasons, by the log or because the request is invalid.
    Refused(Vec<String>),
    NotRun,
    Unknown,
}

impl Caller {
    pub(super) fn new(shared: Arc<Shared>, random: StdRng) -> Self {
        Self { shared, random, at: 0, connection: None }
    }

    /// Returns a new request id.
    pub(super) fn request_id(&mut self) -> Vec<u8> {
        self.random.random::<[u8; 16]>().to_vec()
    }

    /// Repeats a call until its outcome is known or it may not be repeated any more. Returns the last node
    /// with the outcome. A first attempt that certainly did not run is not repeated: it returns `NotRun`.
    pub(super) async fn call<T>(&mut self, ask: impl Call<T>) -> (u64, CallOutcome<T>) {
        let invoked_ns = now_ns();
        let mut may_have_run = false;
        if self.random.random_ratio(1, CALLS_AT_A_NODE) {
            self.move_on();
        }

        loop {
            let (node, answered) = self.attempt(&ask).await;
            let failure = match answered {
                Ok(response) => {
                    return (node, CallOutcome::Answer { at_ns: now_ns(), value: response.into_inner() });
                }
                Err(status) => classify(&status),
            };

            match failure {
                Failure::Refused(reasons) => {
                    return (node, CallOutcome::Refused { at_ns: now_ns(), reasons });
                }
                Failure::NotRun if !may_have_run => {
                    self.move_on();
                    sleep(PAUSE).await;
                    return (node, CallOutcome::NotRun);
                }
                // An earlier attempt may have run, so the outcome is still unknown.
                Failure::NotRun => {}
                Failure::Unknown => may_have_run = true,
            }

            self.move_on();
            if now_ns() - invoked_ns > REPEAT_WITHIN_NS {
                return (node, CallOutcome::Unknown);
            }
            sleep(PAUSE).await;
        }
    }

    /// Repeats a harmless call until it is answered.
    pub(super) async fn call_until_answered<T>(&mut self, ask: impl Call<T>) -> T {
        loop {
            if let (_, CallOutcome::Answer { value, .. }) = self.call(&ask).await {
                return value;
            }
        }
    }

    /// Repeats a call at one node until it is answered.
    pub(super) async fn call_at<T>(&mut self, host: &str, ask: impl Call<T>) -> T {
        loop {
            if let Ok(Ok(response)) = timeout(ANSWER_WITHIN, ask(grpc::connect(host))).await {
                return response.into_inner();
            }
            sleep(PAUSE).await;
        }
    }

    fn move_on(&mut self) {
        self.at = self.random.random_range(0..1 << 16);
        self.connection = None;
    }

    /// Makes one attempt at the present node, and returns that node with the result.
    async fn attempt<T>(&mut self, ask: &impl Call<T>) -> (u64, Result<Response<T>, Status>) {
        let (node, host) = {
            let hosts = self.shared.hosts.lock();
            hosts[self.at % hosts.len()].clone()
        };
        if self.connection.as_ref().is_none_or(|(at, _)| *at != host) {
            self.connection = Some((host.clone(), grpc::connect(&host)));
        }
        let channel = self.connection.as_ref().expect("it was just set").1.clone();

        let answered = timeout(ANSWER_WITHIN, ask(channel)).await;
        (node, answered.unwrap_or_else(|_| Err(Status::unknown("timed out waiting for an answer"))))
    }
}

/// Returns what an error shows about the effect of a call.
fn classify(status: &Status) -> Failure {
    coverage::count_refusal(status);
    let reasons: Vec<String> = all_reasons(status).into_iter().map(|(name, _)| name).collect();
    match reason_of(status) {
        Some(_) if !reasons.is_empty() => Failure::Refused(reasons),
        Some(Reason::OutcomeUnknown) => Failure::Unknown,
        Some(reason @ (Reason::Invalid | Reason::InvalidOrder)) => {
            Failure::Refused(vec![reason.name().into()])
        }
        // Any other reason of a node means that the call had no effect.
        Some(_) => Failure::NotRun,
        // This error comes from the connection, not from a node.
        None if status.code() == Code::Unavailable && status.message().contains("tcp connect error") => {
            Failure::NotRun
        }
        None => Failure::Unknown,
    }
}
