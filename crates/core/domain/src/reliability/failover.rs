//! The length of a failover: the time from the start of an outage until the last account and symbol have
//! opened.
//!
//! After a change of leader the account is halted until it is reconciled, and then perhaps a symbol. Such
//! halts form a chain, in which each begins before the one before it has ended.

use super::halts::{Halt, HaltKey, Halts};
use super::spans::{Span, length_ms, real_ms};
use super::uptime::{Outage, Uptime};
use crate::limits::HALT_PRECISION_MS;
use crate::trading::HaltCause;

/// Returns the length of the failover that began with an outage. An ongoing halt counts up to `now_ms`.
pub fn failover_ms(outage: &Outage, uptime: &Uptime, halts: &Halts, now_ms: i64) -> u64 {
    let mut last_opened_ms = outage.closed_until_ms();
    for records in halts.0.values() {
        // One pass is enough, because the halts come in the order of their ends.
        let mut opened_ms = outage.closed_until_ms();
        for (key, time) in records.all(now_ms) {
            opened_ms = prolonged(opened_ms, key, &time);
        }
        last_opened_ms = last_opened_ms.max(opened_ms);
    }
    real_ms(&(outage.start_ms..last_opened_ms), uptime.skipped())
}

/// Keeps in the outages what [`failover_ms`] needs of a halt that is dropped.
pub(super) fn note_dropped(uptime: &mut Uptime, halt: &Halt) {
    for outage in uptime.outages.iter_mut().filter(|outage| outage.cause.is_failure()) {
        let opened_ms = prolonged(outage.closed_until_ms(), &halt.key, &halt.span());
        outage.closed_ms = length_ms(&(outage.end_ms..opened_ms));
    }
}

/// Returns the end of a chain that has lasted until `end_ms`, after one more halt.
fn prolonged(end_ms: i64, key: &HaltKey, time: &Span) -> i64 {
    // These two keep an account from being reconciled, and are recorded in place of its take-over.
    let hides_take_over = matches!(key.cause, HaltCause::Key | HaltCause::Futures);
    let is_in_chain = (key.cause.is_of_failover() || hides_take_over)
        && time.start <= end_ms.saturating_add_unsigned(HALT_PRECISION_MS);
    if is_in_chain { end_ms.max(time.end) } else { end_ms }
}
