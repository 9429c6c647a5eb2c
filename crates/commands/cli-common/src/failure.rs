//! Errors of the command line: the exit code, the reason code, the message and the next command to try.
//!
//! Every command returns a [`Failure`], and `main` prints it to standard error: as text, or as JSON with
//! `-o json`. Exit codes and reason codes are an interface for scripts and must not change. An error of
//! another type gets exit code 1.

use std::time::Duration;

use serde::Serialize;
use tenure_client::Error;
use tonic::{Code, Status};
use wire::reason::{Cause, Reason, all_reasons, order_of, reason_of, retry_after};

use crate::hint;

/// The next step after a refused login. Its reader may have no other, so no command in it needs one.
const NEXT_LOGIN: &str = "pass a valid token with --token-file or TENURE_TOKEN; \
    for the tokens of a set-up folder run `tenure setup rotate DIR`; root on a node gets another one with \
    `tenure token issue NAME --endpoints unix:/run/tenure/admin.sock`";

/// Exit codes, an interface for scripts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Error = 1,
    Usage = 2,
    NotFound = 3,
    NotPermitted = 4,
    NoQuorum = 5,
    Conflict = 6,
    Unknown = 7,
    Refused = 8,
    /// `lease exec`: the wait timed out, or a request to stop came first.
    NeverAcquired = 75,
    /// `lease exec`: the lease was lost and the program was stopped.
    Lost = 76,
    /// `node`: its configuration file or its data directory must be corrected first. `deploy/tenure.service`
    /// does not restart it.
    Configuration = 78,
    /// `lease exec`: the program cannot be executed. 126 and 127 are the codes that shells use.
    CannotBeRun = 126,
    NoSuchProgram = 127,
}

/// An error with its cause and the next command to try.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    pub exit: Exit,
    /// The reason code for programs, such as `FENCED`.
    pub reason: String,
    pub message: String,
    /// The command or the action to try next.
    pub next: String,
    /// All reasons of a refusal that has several: the reason code for programs and the message for people.
    pub reasons: Vec<(String, String)>,
    /// Time until a retry can succeed, if known.
    pub retry_after: Option<Duration>,
}

/// The error as `-o json` prints it on standard error.
#[derive(Serialize)]
struct Json<'a> {
    code: i32,
    reason: &'a str,
    message: &'a str,
    next: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    reasons: Vec<ReasonView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    retry_after_ms: Option<u64>,
}

/// One reason of a refusal that has several.
#[derive(Serialize)]
struct ReasonView<'a> {
    reason: &'a str,
    message: &'a str,
}

impl Failure {
    pub fn new(exit: Exit, reason: &str, message: impl Into<String>, next: &str) -> Self {
        Self {
            exit,
            reason: reason.into(),
            message: message.into(),
            next: next.into(),
            reasons: Vec::new(),
            retry_after: None,
        }
    }

    pub fn usage(message: String) -> Self {
        Self::new(Exit::Usage, "USAGE", message, "tenure --help")
    }

    /// Returns the failure of a request that timed out, and so may have been executed.
    pub fn deadline() -> Self {
        let message = "timeout: it is unknown whether the request was executed";
        Self::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, "tenure status")
    }

    /// Returns the failure of a call that no node has taken. `status` is the last error, and `address` its
    /// endpoint.
    pub fn unreachable(address: &str, status: &Status) -> Self {
        // A node that refuses the user is reachable, and the operator needs other advice.
        if matches!(reason_of(status), Some(Reason::LoginRequired | Reason::AccessDenied)) {
            return Self::from_status(status.clone());
        }
        let message = format!("no node is reachable; last error from {address}: {}", status.message());
        Self::new(
            Exit::NoQuorum,
            "UNREACHABLE",
            message,
            "check --endpoints and that the nodes are running; `tenure dev` starts a local cluster, and \
             `tenure explain no_quorum` has the steps for one that is down",
        )
    }

    /// Returns the failure to report for a query that has failed at every node.
    ///
    /// A refusal of the user ranks first, because a silent node would refuse it too. Then comes any other
    /// answer of a node, and then silence. Among equals the last one counts. Do not use it for a change,
    /// whose unknown outcome must never be hidden: the client ranks those errors.
    pub fn of_all_nodes(failures: impl IntoIterator<Item = Self>) -> Self {
        let rank = |failure: &Self| match failure.exit {
            Exit::NotPermitted => 2,
            Exit::Unknown => 0,
            _ if failure.reason == "UNREACHABLE" => 0,
            _ => 1,
        };
        let first_ranked = failures.into_iter().max_by_key(rank);
        first_ranked.unwrap_or_else(|| Self::usage("no endpoints: set --endpoints".into()))
    }

    /// Converts a gRPC error. Its reason code, or else its gRPC code, decides the exit code and the next
    /// command.
    ///
    /// `cargo xtask reference` reads the exit codes for `docs/reasons.md` from the arms of this function.
    pub fn from_status(status: Status) -> Self {
        let reason = reason_of(&status);
        let (exit, next) = match reason {
            Some(Reason::NoQuorum) => (Exit::NoQuorum, "tenure status"),
            Some(Reason::OutcomeUnknown) => (Exit::Unknown, "tenure status"),
            Some(Reason::Expired) => (Exit::NotFound, "tenure lease acquire NAME --holder H --ttl 10s"),
            Some(Reason::Fenced | Reason::NotHolder) => (Exit::Conflict, "tenure lease get NAME"),
            Some(
                Reason::Limit
                | Reason::DiskLow
                | Reason::OutOfService
                | Reason::Draining
                | Reason::HistoryIncomplete
                | Reason::NotLeader,
            ) => (Exit::Refused, "tenure status"),
            Some(Reason::Refused) => (Exit::Conflict, "tenure status"),
            Some(Reason::DuplicateKey) => (Exit::Conflict, "tenure order get ID"),
            Some(Reason::KeyExpired) => (Exit::Conflict, "use a new idempotency key for a new order"),
            Some(Reason::KeyTooOld) => (Exit::Conflict, "tenure order get --strategy STRATEGY --key KEY"),
            Some(Reason::WrongLease) => (Exit::Conflict, "pass the lease of the strategy with --lease"),
            Some(Reason::OrderState) => (Exit::Conflict, "tenure order get ID"),
            Some(Reason::Killed) => (Exit::Refused, "tenure kill-switch show"),
            Some(Reason::Mode) => (Exit::Refused, "tenure mode show"),
            Some(Reason::BreakerOpen) => (Exit::Refused, "tenure breaker list"),
            Some(Reason::Unreconciled | Reason::NodesDiffer) => (Exit::Refused, "tenure status"),
            Some(Reason::Full) => (Exit::Refused, "use keys that begin with a timestamp"),
            Some(Reason::InvalidOrder) => (Exit::Usage, "correct the order and submit it again"),
            Some(Reason::AccountMode) => (
                Exit::Usage,
                "use `tenure order submit` for a gateway account, `tenure order authorize` for a direct account",
            ),
            Some(Reason::UnknownOrder) => (Exit::NotFound, "tenure order list"),
            Some(Reason::UnknownName) => (Exit::NotFound, "tenure desk show"),
            Some(Reason::StaleRevision) => (Exit::Conflict, "tenure desk show"),
            Some(Reason::NotPermitted) => (Exit::NotPermitted, "tenure status"),
            Some(Reason::UnknownUser) => (Exit::NotFound, "tenure user list"),
            Some(Reason::LoginRequired) => (Exit::NotPermitted, NEXT_LOGIN),
            Some(Reason::AccessDenied) => (
                Exit::NotPermitted,
                "log in as a user with this right, or ask an admin for `tenure user grant NAME`",
            ),
            Some(Reason::Invalid) => (Exit::Usage, "tenure --help"),
            Some(Reason::NotFound) => (Exit::NotFound, "tenure member list"),
            _ => match status.code() {
                Code::PermissionDenied | Code::Unauthenticated => (Exit::NotPermitted, "tenure --help"),
                Code::DeadlineExceeded | Code::Unknown | Code::Cancelled => (Exit::Unknown, "tenure status"),
                Code::Unavailable => (Exit::Unknown, "tenure status"),
                _ => (Exit::Error, "tenure status"),
            },
        };

        let next = next_for(&status, next);

        let reason: String = match reason {
            Some(reason) => reason.name().into(),
            None => format!("{:?}", status.code()).to_uppercase(),
        };
        let reasons = all_reasons(&status);
        let retry_after = retry_after(&status);

        // The message can quote text of other users, such as the name of a holder, so control characters are
        // escaped.
        let message = text::printable(status.message()).into();
        Self { exit, reason, message, next, reasons, retry_after }
    }

    /// Converts an error of the client by its gRPC status alone. Unlike `from`, it never reports that no node
    /// is reachable, so it suits a call to one particular node.
    pub fn from_status_of(error: Error) -> Self {
        error.status().cloned().map_or_else(|| error.into(), Self::from_status)
    }

    /// Turns an error of the client that a command has passed on into a failure, with its exit code. Keeps
    /// any other error.
    pub fn wrap(error: anyhow::Error) -> anyhow::Error {
        error.downcast::<Error>().map_or_else(|other| other, |error| Self::from(error).into())
    }

    /// Writes the failure to standard error, as JSON or as text.
    pub fn print(&self, json: bool) {
        // Both texts can name commands, which must address the same cluster as this one.
        let message = &hint::for_target(&self.message);
        let next = &hint::for_target(&self.next);

        if json {
            let Self { exit, reason, reasons, retry_after, .. } = self;
            let reasons = reasons.iter().map(|(reason, message)| ReasonView { reason, message }).collect();
            let retry_after_ms = retry_after.map(|pause| pause.as_millis() as u64);
            let json = Json { code: *exit as i32, reason, message, next, reasons, retry_after_ms };
            eprintln!("{}", serde_json::to_string(&json).expect("strings and a number"));
        } else {
            // The line breaks of the message stay. All other control characters are escaped.
            let lines: Vec<_> = message.lines().map(text::printable).collect();
            eprintln!("tenure: {}\n  next: {}", lines.join("\n"), text::printable(next));
        }
    }
}

/// Returns the next step after a refusal: the `usual` one of its reason code, unless its cause says more.
fn next_for(status: &Status, usual: &str) -> String {
    let cause = Cause::of_status(status);
    if cause == Some(Cause::LevelTooLow) {
        return "tenure upgrade plan".into();
    }
    // More rights for the timers' user would defeat its role.
    if cause == Some(Cause::BackupRole) {
        return "log in as another user: the role backup is only for backups and restore drills".into();
    }
    let Some(command) = usual.strip_suffix(" ID") else { return usual.into() };

    // Some states of an order pass by themselves.
    if cause == Some(Cause::NotYet) || retry_after(status).is_some() {
        return "wait, and repeat the command".into();
    }
    order_of(status).map_or_else(|| usual.into(), |order| format!("{command} {order}"))
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::NotExecuted { status, unreachable: Some(address) } => Self::unreachable(&address, &status),
            Error::NotExecuted { status, .. } | Error::Unknown { status } | Error::Refused { status } => {
                Self::from_status(status)
            }
            Error::Config(message) => Self::usage(message),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = include_str!("../../../../docs/reasons.md");

    /// The table of reasons is what bots are written against. Its last column, what to do, is for people.
    #[test]
    fn reasons_page_matches_code() {
        let expected: Vec<String> = Reason::ALL
            .into_iter()
            .map(|reason| {
                let status = reason.status("why");
                let (code, http) = (grpc_name(status.code()), http::status_of(reason));
                let exit = Failure::from_status(status).exit as i32;
                format!("| `{}` | {} | {code} | {http} | {exit} | ", reason.name(), reason.meaning())
            })
            .collect();

        // The table of reasons is the first one on the page. Each row must begin as expected, and have a last
        // cell.
        let rows: Vec<&str> =
            PAGE.lines().filter(|line| line.starts_with("| `")).take(expected.len()).collect();
        assert_eq!(rows.len(), expected.len());
        for (row, expected) in rows.into_iter().zip(&expected) {
            let what_to_do = row.strip_prefix(expected.as_str());
            assert!(
                what_to_do.is_some_and(|text| text.len() > " |".len()),
                "the page has\n{row}\ninstead of\n{expected}"
            );
        }
    }

    #[test]
    fn next_names_order_or_retry() {
        let order = std::collections::HashMap::from([(wire::reason::ORDER.to_owned(), "29".to_owned())]);
        for (refusal, next) in [
            (Cause::NotYet.status(Reason::OrderState, "no terms yet"), "wait, and repeat the command"),
            (Reason::OrderState.status_with("it has triggered", order), "tenure order get 29"),
            (Reason::OrderState.status("the order is closed"), "tenure order get ID"),
        ] {
            assert_eq!(Failure::from_status(refusal).next, next);
        }
    }

    #[test]
    fn refused_user_can_follow_next() {
        for (reason, message, advice) in [
            (Reason::LoginRequired, "this needs a login", "tenure setup rotate DIR"),
            (Reason::LoginRequired, "this needs a login", "unix:/run/tenure/admin.sock"),
            (Reason::AccessDenied, "this needs the role admin, and the user has viewer", "ask an admin"),
        ] {
            let next = Failure::from_status(reason.status(message)).next;
            assert!(next.contains(advice), "{message}: {next}");
        }

        let of_timer = Cause::BackupRole.status(Reason::AccessDenied, "this needs the role viewer");
        assert!(Failure::from_status(of_timer).next.contains("another user"));
    }

    /// Tries the refusing node at each place among the endpoints.
    #[test]
    fn refused_user_outranks_other_nodes() {
        let dead = Failure::unreachable("node1:7101", &Status::unavailable("connection refused"));
        let cut_off = Failure::from_status(Reason::NoQuorum.status("no leader"));
        let reported = |failures: &[Failure]| Failure::of_all_nodes(failures.to_vec()).reason;

        for refusal in [Reason::LoginRequired, Reason::AccessDenied] {
            let refused = Failure::unreachable("node2:7101", &refusal.status("why"));
            assert_eq!(refused.exit, Exit::NotPermitted);

            let mut failures = [dead.clone(), Failure::deadline(), cut_off.clone(), refused];
            for _ in 0..failures.len() {
                failures.rotate_left(1);
                assert_eq!(reported(&failures), refusal.name());
            }
        }
        assert_eq!(reported(&[cut_off, dead, Failure::deadline()]), "NO_QUORUM");
    }

    #[test]
    fn unit_does_not_restart_misconfigured_node() {
        let unit = include_str!("../../../../deploy/tenure.service");
        let code = Exit::Configuration as u8;
        assert!(unit.lines().any(|line| line == format!("RestartPreventExitStatus={code}")));
    }

    /// Returns the name that the gRPC documentation gives a code: `FAILED_PRECONDITION` for
    /// `FailedPrecondition`.
    fn grpc_name(code: Code) -> String {
        let name = format!("{code:?}");
        let separated = name.char_indices().flat_map(|(at, letter)| {
            let underscore = (at > 0 && letter.is_uppercase()).then_some('_');
            underscore.into_iter().chain([letter.to_ascii_uppercase()])
        });
        separated.collect()
    }
}
