//! The audit records for a reliability report, from their copy in the state. No history file is read.

use consensus::{AuditPage, AuditRecord};
use domain::reliability::audits::ReportedAudit;
use domain::{Serial, State};

/// Returns all copies with a serial below `before`, or `None` if there is none. The next page continues in
/// the history.
pub(super) fn page(state: &State, before: Serial) -> Option<AuditPage> {
    let copies = state.monitor().reported_audits().0.iter().rev().filter(|copy| copy.serial < before);
    let record = |ReportedAudit { serial, term, audit }| AuditRecord { serial, term, audit };
    let records = Vec::from_iter(copies.cloned().map(record));

    let oldest = records.last()?.serial;
    Some(AuditPage { records, next: Some(oldest) })
}
