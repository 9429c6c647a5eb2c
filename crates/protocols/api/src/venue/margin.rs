//! `VenueService/AddMargin`: a bot moves funds from the wallet to the isolated margin of its position.
//!
//! The exchange has no id for such a request, so nobody can ask later what became of it. It is therefore
//! never repeated, and the log keeps no state for it: only an audit record before the request, and one with
//! the outcome. A first record without a second means that the outcome is unknown.
//!
//! Only [`Reason::OutcomeUnknown`] may be returned once the request may have left. After other errors clients
//! try the next node.

use access::Caller;
use domain::desk::requests;
use domain::orders::report::{Rejection, Text};
use domain::trading::MarginAddition;
use domain::{Action, Audit, Decimal, Outcome};
use tonic::Status;
use wire::v1;

use super::Venues;
use crate::call::{header, propose, read_state};
use crate::faults::RequestErrors;
use crate::order::enums::position_side;
use crate::order::request::authority;
use crate::refusal::{Reason, from_read, from_reasons, reason_of};
use crate::write_id::WriteId;

/// The leader's connection to the exchanges, for added margin.
#[tonic::async_trait]
pub trait MarginSender: Send + Sync {
    /// Fails unless this node leads and could send the request now. Counts it against the strategy's share of
    /// the rate limit, which so bounds the audit records too.
    fn admit(&self, addition: &MarginAddition) -> Result<(), Status>;

    /// Sends the request at most once. Right before its first byte leaves, this node must still lead in
    /// `term`, and the state must have no reason against it.
    async fn send(&self, addition: &MarginAddition, term: u64) -> MarginOutcome;
}

/// Outcome of a request for more margin. The texts are causes, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MarginOutcome {
    Added,
    /// The exchange has certainly not added it.
    Refused(Rejection),
    NotSent(Text),
    Unknown(Text),
}

impl Venues {
    /// Checks a request, records it, sends it, and records its outcome.
    pub(super) async fn send_margin(
        &self,
        request: &v1::AddMarginRequest,
    ) -> Result<v1::AddMarginResponse, Status> {
        let addition = parse_addition(request)?;
        let sender = self
            .local
            .margin_sender()
            .ok_or_else(|| Reason::UnknownName.status("this node has no venues"))?;
        self.check_margin(&addition).await?;
        sender.admit(&addition)?;

        // The commit also proves that the term is current, so the sender's last check sees the newest lease.
        let recorded = self.audit_margin("margin add", &addition, String::new()).await.map_err(not_sent)?;
        let outcome = sender.send(&addition, recorded.made.term).await;

        let (action, cause) = match &outcome {
            MarginOutcome::Added => ("margin added", String::new()),
            MarginOutcome::Refused(Rejection { code, message }) => {
                ("margin not added", format!("{code} {message}"))
            }
            MarginOutcome::NotSent(cause) => ("margin not added", cause.to_string()),
            MarginOutcome::Unknown(cause) => ("margin unknown", cause.to_string()),
        };
        // The bot must learn the outcome, also if the quorum is lost by now.
        let _ = self.audit_margin(action, &addition, cause).await;

        let response =
            v1::AddMarginResponse { header: Some(header(&self.replica, &recorded)), ..Default::default() };
        match outcome {
            MarginOutcome::Added => Ok(v1::AddMarginResponse { added: true, ..response }),
            MarginOutcome::Refused(Rejection { code, message }) => {
                Ok(v1::AddMarginResponse { code: code.to_string(), message: message.to_string(), ..response })
            }
            MarginOutcome::NotSent(cause) => {
                Err(Reason::Refused.status(format!("no margin was added: {cause}")))
            }
            MarginOutcome::Unknown(cause) => Err(Reason::OutcomeUnknown.status(format!(
                "it is unknown whether the margin was added: {cause}; read the position before you try again"
            ))),
        }
    }

    /// Checks the request after a quorum round, so that a refused one writes nothing.
    async fn check_margin(&self, addition: &MarginAddition) -> Result<(), Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let (_, reasons) = read_state(&self.replica, &reading, |state, _| {
            requests::reasons_against_margin(state.desk(), addition)
        });
        if reasons.is_empty() { Ok(()) } else { Err(from_reasons(&reasons, None, false)) }
    }

    async fn audit_margin(
        &self,
        action: &str,
        addition: &MarginAddition,
        cause: String,
    ) -> Result<Outcome, Status> {
        let MarginAddition { account, strategy, symbol, position_side, amount, token, lease: _ } = addition;
        let audit = Audit {
            wall_ms: (self.wall_ms)(),
            actor: Caller::current().author(format!("strategy {strategy}")),
            action: action.into(),
            subject: format!(
                "account {account}: {amount} for {symbol} {position_side} of {strategy}, token {token}"
            ),
            reason: cause,
        };
        propose(&self.replica, &WriteId::default(), Action::Audit(Box::new(audit))).await
    }
}

/// Parses a request. It parses every field before it gives up, so that the client gets all errors.
fn parse_addition(request: &v1::AddMarginRequest) -> Result<MarginAddition, Status> {
    let mut faults = RequestErrors::default();
    let addition = parse_fields(request, &mut faults);
    faults.into_result(Reason::Invalid)?;
    Ok(addition.expect("a field without a value has added an error"))
}

fn parse_fields(request: &v1::AddMarginRequest, faults: &mut RequestErrors) -> Option<MarginAddition> {
    let account = faults.parse("account", &request.account);
    let strategy = faults.parse("strategy", &request.strategy);
    let symbol = faults.parse("symbol", &request.symbol);
    let position_side = position_side(request.position_side, faults);

    let amount: Option<Decimal> = faults.parse("amount", &request.amount);
    if amount.is_some_and(|amount| !amount.is_positive()) {
        faults.add_error("amount", "must be above zero: margin can only be added");
    }

    let (lease, token) = authority(&request.lease, request.token, faults)?;
    Some(MarginAddition {
        account: account?,
        strategy: strategy?,
        symbol: symbol?,
        position_side,
        amount: amount?,
        lease,
        token,
    })
}

/// Converts the failure of the first audit record. Whatever became of that, the exchange has got nothing.
fn not_sent(failure: Status) -> Status {
    match reason_of(&failure) {
        Some(Reason::OutcomeUnknown) => {
            Reason::NoQuorum.status("no margin was added: no majority has confirmed its audit record")
        }
        _ => failure,
    }
}
