//! Writes to the log when a holder reports that its bot has started or stopped working. The reliability
//! report needs those times.

use consensus::Replica;
use domain::reliability::bot_gaps::{GapCause, Progress};
use domain::{Action, BotAction, LeaseName, Token};
use tokio::time::timeout;
use wire::v1;

use crate::limits::REPORT_WAIT;

/// Records the phase of a report if it has changed. A failure is ignored: the holder's next report retries.
pub(crate) async fn record(replica: &Replica, lease: &LeaseName, token: Token, report: &v1::HolderReport) {
    let progress = progress_of(report);
    // Holders report all the time. Only a report that changes a strategy's record is worth a log entry.
    if replica.local().monitor().strategies_awaiting(lease, token, progress).is_empty() {
        return;
    }

    let action = Action::Bot(Box::new(BotAction::NoteProgress { lease: lease.clone(), token, progress }));
    let _ = timeout(REPORT_WAIT / 2, replica.propose(vec![action])).await;
}

/// Converts the phase of a bot. The number in `Ended` is the time for which it has already not worked, in
/// milliseconds.
fn progress_of(report: &v1::HolderReport) -> Progress {
    match report.phase() {
        v1::BotPhase::Unspecified => Progress::Working,
        v1::BotPhase::Starting => Progress::Starting,
        v1::BotPhase::Stopping => Progress::Ended(GapCause::Released, 0),
        v1::BotPhase::Hung => Progress::Ended(GapCause::Hung, report.silence_ms()),
        v1::BotPhase::CutOff => Progress::Ended(GapCause::CutOff, report.cut_off_ms()),
    }
}
