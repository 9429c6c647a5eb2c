//! A shortage traps nobody: with low disks a bot still takes its lease, moves its stops and closes its
//! position. A used-up count of orders at the exchange closes the account, so `alone` finds that.

use super::record::{Purpose, Record, Request};
use super::{Finding, Harm, alone};

pub(super) fn find<'a>(record: &'a Record) -> Vec<Finding<'a>> {
    let protective = record.requests.iter().filter(|request| is_needed(record, request));

    // A bot can do nothing with a lease that the desk no longer names.
    let is_of_desk =
        |request: &&Request| !record.was_removed(&request.strategy, request.sent_ms..request.answered_ms);
    let leases = record.refused_leases.iter().filter(is_of_desk);
    let refused = protective.chain(leases).filter(|request| request.is_refused_for(&["DISK_LOW"]));

    let finding = |request: &'a Request| Finding {
        request: Some(request),
        ..Finding::new(Harm::TrappedByShortage, &request.strategy, request.answered_ms)
    };
    refused.map(finding).collect()
}

/// Returns whether a request protects a position. A bot that has missed a fill sells one that it lacks.
fn is_needed(record: &Record, request: &Request) -> bool {
    let has_position = |at_ms| record.position(&request.strategy, at_ms).abs() > record.dust;
    let is_order = matches!(request.places, Some((Purpose::Stop | Purpose::Exit, _)));
    let is_idle = is_order && !(has_position(request.sent_ms) && has_position(request.answered_ms));
    alone::is_protective(record, request) && !is_idle
}
