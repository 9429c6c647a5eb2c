//! The planned switch to a standby: an operator's request, and the reports of the holder, whose answers
//! deliver it.

use std::time::Duration;

use consensus::Replica;
use domain::desk::bots;
use domain::{Action, Answer, Audit, BotAction};
use tokio::time::{Instant, sleep};
use tonic::Status;
use wire::v1;

use crate::call::{header, local_header, propose, read_state, reused_request_id};
use crate::lease::{lease_name, to_wire, token};
use crate::limits::{HAND_OVER_POLL_INTERVAL, REPORT_WAIT};
use crate::refusal::{Reason, from_read, from_refusal};
use crate::write_id::WriteId;
use crate::{bot_progress, standby};

/// Asks the holder of a lease to hand it over. `wall_ms` dates the record in the audit history.
pub(crate) async fn ask(
    replica: &Replica,
    id: &WriteId,
    request: v1::HandOverRequest,
    wall_ms: i64,
) -> Result<v1::HandOverResponse, Status> {
    let v1::HandOverRequest { name, reason, request_id: _ } = request;
    let lease = lease_name(&name)?;
    let reading = replica.read().await.map_err(from_read)?;
    let (_, held) = read_state(replica, &reading, |state, now| state.lease(&lease.key(), now));
    // The read fails if a Redis client keeps a value of another type under this name.
    let Some(held) = held.map_err(from_refusal)? else {
        return Err(Reason::Expired.status(format!("{name} is free, so there is nothing to hand over")));
    };
    let token = held.token;
    let mut shown = to_wire(&name, Some(held));
    standby::add_to(&mut shown, replica.standbys());

    // A repeated request must get its first answer, although the checks can fail after the hand-over.
    if !id.is_remembered(&replica.local())? {
        check_parties(&shown)?;
    }

    let v1::Reason { actor, text } = reason.unwrap_or_default();
    let audit = Box::new(Audit {
        wall_ms,
        actor,
        action: "lease hand-over".into(),
        subject: name.clone(),
        reason: text,
    });

    // The token binds the request to the holder that was checked. The log refuses it for a later one.
    let outcome =
        propose(replica, id, Action::Bot(Box::new(BotAction::HandOver { lease, token, audit }))).await?;

    let header = Some(header(replica, &outcome));
    match outcome.answer {
        Answer::Lease { granted: true, lease } => {
            Ok(v1::HandOverResponse { header, lease: Some(to_wire(&name, lease)) })
        }
        Answer::Lease { granted: false, .. } => {
            Err(Reason::Refused.status(format!("the holder of {name} has just changed; no holder was asked")))
        }
        _ => Err(reused_request_id()),
    }
}

/// Refuses a hand-over that would not reach the holder, or that would leave the lease without a bot or
/// without the bot's state.
fn check_parties(lease: &v1::Lease) -> Result<(), Status> {
    let v1::Lease { name, standbys, report, .. } = lease;

    // The request reaches a holder only in the answer to its report.
    let Some(v1::HolderReport { save_fault, .. }) = report else {
        return Err(Reason::Refused.status(format!(
            "{}, the holder of {name}, cannot be asked: that takes `tenure lease exec`, or a client library with a watchdog; stop it on its machine",
            lease.holder()
        )));
    };
    if !save_fault.is_empty() {
        return Err(Reason::Refused.status(format!(
            "the state files of {name} are not saved, so a standby would start from an old version: {save_fault}; fix that first"
        )));
    }

    // `unfit` is the reason why a standby could not start, so one without it is enough.
    if standbys.iter().any(|standby| standby.unfit.is_empty()) {
        return Ok(());
    }
    let why = standbys.first().map_or("start one first".to_owned(), standby::unfitness);
    Err(Reason::Refused.status(format!("{name} has no fit standby: {why}")))
}

/// Records the report of a holder, and waits up to `REPORT_WAIT` for a request to hand the lease over.
pub(crate) async fn report(
    replica: &Replica,
    request: v1::ReportHolderRequest,
) -> Result<v1::ReportHolderResponse, Status> {
    let v1::ReportHolderRequest { name, token: number, report } = request;
    let lease = lease_name(&name)?;
    let token = token(number)?;

    // The token is not checked here, because this node may not have applied the grant yet. Readers of the
    // report compare it with the lease.
    let report = report.unwrap_or_default();
    replica.standbys().report(&name, number, report.clone());

    // The holder of a hung bot releases the lease after the answer, so a wait would delay the take-over.
    let wait = if report.phase() == v1::BotPhase::Hung { Duration::ZERO } else { REPORT_WAIT };
    let answer_at = Instant::now() + wait;
    bot_progress::record(replica, &lease, token, &report).await;

    // This polls, because a watch of the log would wake every holder for every order.
    let is_asked = || bots::is_handing_over(replica.local().desk(), &lease, token);
    while !is_asked() && Instant::now() < answer_at {
        // Another node must take the report: this one is about to stop, or would not learn of a request.
        if replica.is_draining() {
            return Err(Reason::Draining.status("this node is draining; report at another node"));
        }
        if replica.is_cut_off() {
            return Err(Reason::NoQuorum.status("this node reaches no leader; report at another node"));
        }
        sleep(HAND_OVER_POLL_INTERVAL).await;
    }

    let held = {
        let state = replica.local();
        state.lease(&lease.key(), state.now()).map_err(from_refusal)?
    };
    let mut shown = to_wire(&name, held);
    standby::add_to(&mut shown, replica.standbys());
    Ok(v1::ReportHolderResponse {
        header: Some(local_header(replica)),
        lease: Some(shown),
        hand_over: is_asked(),
    })
}
