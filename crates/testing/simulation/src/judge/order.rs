//! Checks that serials, log indices, tokens and real time agree, over all operations with a known serial.
//!
//! Each write has its own serial. An operation that began after another had returned comes later in the log.
//! The log index never decreases while the serial increases. A token contains the serial of its grant.

use super::history::{History, Operation, Outcome, Reply, serial_of_token};
use super::verdict::{Rule, Violation};

/// Checks all operations together: serials count all commands, whatever their key.
pub(crate) fn examine(history: &History, violations: &mut Vec<Violation>) {
    let operations = &history.operations;
    let with_serial: Vec<usize> =
        (0..operations.len()).filter(|place| operations[*place].serial().is_some()).collect();

    let mut broken = check_log_positions(operations, with_serial.clone());
    broken.extend(check_real_time(operations, with_serial));
    broken.extend(check_grant_tokens(operations));

    for (rule, places, detail) in broken {
        let key = &operations[places[0]].key;
        violations.push(Violation::new(rule, history, key, &places, detail));
    }
}

/// Broken rule, the places of its operations in the history, and the text of the violation.
type Broken = (Rule, Vec<usize>, String);

/// Checks that no two writes share a serial, and that log indices do not decrease while serials increase.
/// `with_serial` has the places of the operations to check.
fn check_log_positions(operations: &[Operation], mut with_serial: Vec<usize>) -> Vec<Broken> {
    // A read at a serial has seen the write with this serial, so it comes after it.
    with_serial.sort_by_key(|place| (operations[*place].serial(), operations[*place].call.is_read()));

    // The serial of the previous write, and the greatest log indices that were written and read so far. Each
    // comes with the place of its operation.
    let mut last_write: Option<(u64, usize)> = None;
    let mut index_written: Option<(u64, usize)> = None;
    let mut index_read: Option<(u64, usize)> = None;

    let mut broken = Vec::new();
    for place in with_serial {
        let operation = &operations[place];
        let Outcome::Returned { index, serial: Some(serial), .. } = operation.outcome else { continue };
        if operation.call.is_read() {
            index_read = index_read.max(index.map(|index| (index, place)));
            continue;
        }

        if let Some((_, other)) = last_write.filter(|(before, _)| *before == serial) {
            broken.push((Rule::SerialTwice, vec![other, place], format!("both have serial {serial}")));
        }
        last_write = Some((serial, place));

        // Commands of one entry share its index, so an earlier write may have the same. An earlier read must
        // not: it has seen the whole of every entry up to its index.
        let Some(index) = index else { continue };
        let conflicting_write = index_written.filter(|(before, _)| *before > index);
        let conflicting_read = index_read.filter(|(before, _)| *before >= index);
        if let Some((before, other)) = conflicting_write.or(conflicting_read) {
            let detail = format!("serial {serial} has index {index}, but an earlier one has or saw {before}");
            broken.push((Rule::IndexAgainstSerial, vec![other, place], detail));
        }
        index_written = index_written.max(Some((index, place)));
    }
    broken
}

/// Checks that an operation that began after another had returned comes later in the log. `by_call` has the
/// places of the operations to check, in any order.
fn check_real_time(operations: &[Operation], mut by_call: Vec<usize>) -> Vec<Broken> {
    let mut broken = Vec::new();
    let mut by_return = by_call.clone();
    by_call.sort_by_key(|place| operations[*place].invoked_ns);
    by_return.sort_by_key(|place| operations[*place].returned_ns());

    // One sweep in the order of the calls. `newest` is the greatest serial that had been returned before the
    // current call began, with the place of its operation.
    let mut returned = by_return.into_iter().peekable();
    let mut newest: Option<(u64, usize)> = None;
    for place in by_call {
        let operation = &operations[place];
        while let Some(other) = returned.next_if(|other| operations[*other].precedes(operation)) {
            newest = newest.max(operations[other].serial().map(|serial| (serial, other)));
        }

        // A read has the serial of the last command that it saw, so only a write needs a new one.
        let (Some((seen, other)), Some(serial)) = (newest, operation.serial()) else { continue };
        if serial < seen || (serial == seen && !operation.call.is_read()) {
            let key = &operations[other].key;
            let detail =
                format!("serial {serial}, but {seen} had been returned before the call, on key {key}");
            broken.push((Rule::OrderAgainstTime, vec![place, other], detail));
        }
    }
    broken
}

/// Checks that the token of each grant contains the serial of that grant.
fn check_grant_tokens(operations: &[Operation]) -> Vec<Broken> {
    let mut broken = Vec::new();
    for (place, operation) in operations.iter().enumerate() {
        if let (Some(Reply::Acquired(lease)), Some(serial)) = (operation.reply(), operation.serial())
            && serial_of_token(lease.token) != serial
        {
            let detail = format!("token {} contains serial {}", lease.token, serial_of_token(lease.token));
            broken.push((Rule::TokenNotOfSerial, vec![place], detail));
        }
    }
    broken
}
