//! The standbys of leases in replies, and the problem of a strategy that has too few.

use consensus::Standbys;
use diagnosis::Code;
use domain::State;
use domain::trading::strategy::Strategy;
use wire::v1;

use crate::limits::RISK_NOTES_PER_CODE_MAX;

pub(crate) fn add_to(lease: &mut v1::Lease, standbys: &Standbys) {
    let holders = standbys.of(&lease.name, lease.holder.as_deref());
    lease.standbys = holders.into_iter().map(|holder| v1::Standby { holder }).collect();
}

/// Returns the number of processes that wait for the lease of a strategy.
pub fn count(state: &State, standbys: &Standbys, strategy: &Strategy) -> usize {
    let lease = state.lease(&strategy.lease.key(), state.now()).ok().flatten();
    let holder = lease.as_ref().map(|lease| String::from_utf8_lossy(&lease.holder));
    standbys.of(strategy.lease.as_str(), holder.as_deref()).len()
}

/// Returns a warning for each strategy with fewer standbys than its `standbys_min`.
pub(crate) fn notes(state: &State, standbys: &Standbys) -> Vec<v1::TradingNote> {
    let note = |strategy: &Strategy| {
        let Strategy { id, lease, standbys_min, .. } = strategy;
        let count = count(state, standbys, strategy);
        (count < *standbys_min as usize).then(|| v1::TradingNote {
            is_warning: true,
            code: Code::StandbysMissing.as_str().into(),
            what: format!("strategy {id} has {count} of {standbys_min} standbys for its lease {lease}"),
            next: "start a standby with tenure lease exec, or lower standbys_min in the desk file".into(),
            account: None,
        })
    };

    let demanding = state.trading().configuration.strategies().filter(|strategy| strategy.standbys_min > 0);
    demanding.filter_map(note).take(RISK_NOTES_PER_CODE_MAX).collect()
}
