//! Engages a kill switch, also without a quorum: this node then halts trading, and keeps the switch until the
//! log takes it.
//!
//! A flatten must never be kept: hours later it would close positions that were opened after the incident.

use consensus::ClientRequest;
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::delayed_switch::DelayedSwitch;
use domain::{Action, Serial};
use tonic::Status;
use wire::v1;

use super::{Config, is_unlogged};
use crate::call::has_applied;
use crate::refusal::{Reason, reason_of};
use crate::write_id::WriteId;

impl Config {
    /// Engages a kill switch, and returns whether that changed its state. Without a quorum the client gets an
    /// error, so that it asks the next node. This node then keeps `set`, the ordinary command on the kill
    /// switch that stands for `action`.
    pub(super) async fn engage_to_the_end(
        &self,
        id: WriteId,
        action: TradingAction,
        set: TradingAction,
    ) -> Result<(v1::ReplyHeader, bool), Status> {
        // It runs in a task of its own, so that it finishes even if the client stops waiting.
        let service = self.clone();
        let engaging = self.replica.finish(async move { service.engage(id, action, set).await });
        engaging.await.ok_or_else(|| Reason::OutcomeUnknown.status("the node is stopping"))?
    }

    async fn engage(
        &self,
        id: WriteId,
        action: TradingAction,
        set: TradingAction,
    ) -> Result<(v1::ReplyHeader, bool), Status> {
        // The first attempt can run although its answer is lost. Only an id keeps a later attempt from
        // running again.
        let id = id.or(self.replica.own_request());
        let seen = self.replica.local().serial();

        // Without the log this node can only halt all its trading. For scope all it does so at once. For a
        // narrower scope it does so only if the log is slow to take the switch. Trading resumes when the halt
        // is dropped.
        let is_all = matches!(
            &set,
            TradingAction::SetKillSwitch { subject: Subject::All, .. }
                | TradingAction::KillAndCancel { subject: Subject::All, .. }
        );
        let immediate_halt = is_all.then(|| self.replica.halt_trading());
        let (switched, late_halt) = self.replica.halt_trading_unless_done(self.switch(&id, action)).await;

        // A node without a cluster trades nothing, and must not keep a switch for whichever cluster it joins
        // later.
        let is_pending = switched.as_ref().is_err_and(|status| reason_of(status).is_some_and(is_unlogged));
        if !is_pending || !self.replica.is_member() {
            return switched;
        }

        // There is no quorum: keep the switch for later, but never a flatten. `logged_as` is the id for that
        // later proposal, and `left_out` the end of the message to the client.
        let request = id.parse()?.filter(|_| !planted::is_active(planted::Bug::LateSwitchUnderNewId));
        let (logged_as, kept, left_out) = match set {
            // The client's id stays free for the flatten itself, at the next node.
            TradingAction::KillAndCancel { subject, flatten: true, audit, .. } => {
                let switch = TradingAction::SetKillSwitch { subject, engaged: true, audit };
                (None, switch, "; the flatten is not kept for later, so repeat it")
            }
            set => (request, set, ""),
        };
        // A cluster that does not serve takes only the plain command.
        let can_delay = self.replica.local().level().is_served();
        let kept = if can_delay { delayed(kept, seen, request) } else { kept };

        // Trading stays halted at this node until the log has the switch.
        let halt = immediate_halt.or(late_halt).unwrap_or_else(|| self.replica.halt_trading());
        self.replica.log_later(logged_as, Action::Trading(Box::new(kept)), halt);
        Err(Reason::OutcomeUnknown.status(format!(
            "no quorum: node {} alone sends and authorises no more orders; the log gets the kill switch when a majority answers, \
             unless another node has run this request or this one restarts before{left_out}",
            self.replica.node()
        )))
    }

    /// Returns whether a reply only repeats that of a kill switch which has been released since.
    pub(super) async fn is_taken_back(&self, header: &v1::ReplyHeader, subject: &Subject) -> bool {
        let engaged = Serial(header.serial);
        header.repeated
            && has_applied(&self.replica, engaged).await
            && !self.replica.local().trading().controls().switches().kills.contains_key(subject)
    }
}

/// Returns the form in which a kill switch waits for a quorum. `seen` is the last serial that this node had
/// applied when it got the request, so that the log can recognise a later release.
fn delayed(set: TradingAction, seen: Serial, request: Option<ClientRequest>) -> TradingAction {
    let (subject, cancel, keep_stops, all_stops, audit) = match set {
        TradingAction::KillAndCancel { subject, keep_stops, all_stops, audit, .. } => {
            (subject, true, keep_stops, all_stops, audit)
        }
        TradingAction::SetKillSwitch { subject, audit, .. } => (subject, false, false, false, audit),
        other => return other,
    };
    let request = request.map(|request| (request.id, request.fingerprint));
    TradingAction::EngageDelayed(DelayedSwitch {
        subject,
        cancel,
        keep_stops,
        all_stops,
        seen,
        request,
        audit,
    })
}
