//! Checks that acknowledged writes are kept: named rules that work without the model, on reads that allow
//! only one answer.
//!
//! The rules judge only what is beyond doubt and leave the rest to `search`. Each rule reports at most one
//! violation a key.

use std::collections::BTreeMap;

use super::history::{Call, History, Operation, Reply, TimeLeft};
use super::verdict::{Findings, Rule, Violation};

/// Checks every key.
pub fn examine(history: &History) -> Findings {
    let mut findings = Findings::default();
    for (key, indices) in history.by_key() {
        findings.keys += 1;
        let broken = match Counter::from_history(history, &indices) {
            Some(counter) => counter.examine(),
            None => check_last_write_seen(history, &indices)
                .into_iter()
                .chain(check_overwritten_values(history, &indices))
                .collect(),
        };

        let mut reported_rules = Vec::new();
        for (rule, indices, detail) in broken {
            if !reported_rules.contains(&rule) {
                reported_rules.push(rule);
                findings.violations.push(Violation::new(rule, history, key, &indices, detail));
            }
        }
    }
    findings
}

/// Broken rule, the indices of its operations in the history, and the text of the violation.
type Broken = (Rule, Vec<usize>, String);

/// Returns the value that a read shows: `Some(None)` for an absent key, `None` if it shows no value.
fn value_read(operation: &Operation) -> Option<Option<&str>> {
    match operation.reply()? {
        Reply::Value(value) => Some(value.as_deref()),
        Reply::Inspected(lease) => Some(lease.as_ref().map(|lease| lease.holder.as_str())),
        Reply::TimeLeft(TimeLeft::Absent) => Some(None),
        _ => None,
    }
}

/// Returns the value that an acknowledged write leaves until the next write: `Some(None)` for an absent key,
/// `None` if the result is not certain, as with a key that may expire.
fn value_left(operation: &Operation) -> Option<Option<&str>> {
    match (&operation.call, operation.reply()?) {
        (Call::Set { value, ttl_ms: None, keep: false, .. }, Reply::Written(true)) => Some(Some(value)),
        (Call::Delete, Reply::Removed(_)) => Some(None),
        (Call::CompareAndDelete { .. }, Reply::Removed(true)) | (Call::Release { .. }, Reply::Released) => {
            Some(None)
        }
        _ => None,
    }
}

/// Checks that a read sees the last write before it, if no other operation can have come between them.
fn check_last_write_seen(history: &History, indices: &[usize]) -> Vec<Broken> {
    let operations = &history.operations;
    let mut writes: Vec<usize> =
        indices.iter().copied().filter(|index| operations[*index].may_have_changed()).collect();
    writes.sort_by_key(|index| operations[*index].invoked_ns);

    let mut broken = Vec::new();
    for index in indices {
        let read = &operations[*index];
        let (Some(shown), Some(read_ns)) = (value_read(read), read.returned_ns()) else { continue };

        // Only the writes that were called before the read returned can have affected it.
        let called_count = writes.partition_point(|write| operations[*write].invoked_ns <= read_ns);
        let Some((last, earlier)) = writes[..called_count].split_last() else { continue };

        // The answer is certain only if the last of them overlaps neither the read nor an earlier write.
        let write = &operations[*last];
        let Some(left) = value_left(write).filter(|_| write.precedes(read)) else { continue };
        if shown == left || !earlier.iter().all(|other| operations[*other].precedes(write)) {
            continue;
        }

        // If another read has seen the write, it was not lost: this read was stale.
        let others = indices.iter().filter(|other| *other != index).map(|other| &operations[*other]);
        let was_seen =
            others.filter(|other| write.precedes(other)).any(|other| value_read(other) == Some(left));
        let rule = if was_seen { Rule::StaleRead } else { Rule::WriteLost };
        let detail = format!(
            "the last write left {}, but the read shows {}",
            left.unwrap_or("nothing"),
            shown.unwrap_or("nothing")
        );
        broken.push((rule, vec![*last, *index], detail));
    }
    broken
}

/// Checks that a value that only one call wrote does not come back after it was overwritten.
fn check_overwritten_values(history: &History, indices: &[usize]) -> Vec<Broken> {
    let operations = &history.operations;
    let mut writers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for index in indices {
        match &operations[*index].call {
            Call::Set { value, .. } | Call::Acquire { holder: value, .. } => {
                writers.entry(value).or_default().push(*index);
            }
            // An increment can write a value again without naming it in its call.
            Call::Increment => return Vec::new(),
            _ => {}
        }
    }

    let mut broken = Vec::new();
    for index in indices {
        let read = &operations[*index];
        let Some(Some(shown)) = value_read(read) else { continue };
        let Some([writer]) = writers.get(shown).map(Vec::as_slice) else { continue };

        // The read is stale if another write lies wholly between the value's only writer and the read.
        let overwriter = indices.iter().find(|other| {
            let other = &operations[**other];
            let overwrites = match (&other.call, other.reply()) {
                (Call::Set { value, .. }, Some(Reply::Written(true))) => value != shown,
                (Call::Acquire { holder, .. }, Some(Reply::Acquired(_))) => holder != shown,
                _ => value_left(other) == Some(None),
            };
            overwrites && operations[*writer].precedes(other) && other.precedes(read)
        });
        if let Some(overwriter) = overwriter {
            let detail = format!("the read shows {shown}, which had been overwritten before it began");
            broken.push((Rule::StaleRead, vec![*writer, *overwriter, *index], detail));
        }
    }
    broken
}

/// Counter: a key that is only incremented and read.
struct Counter<'a> {
    operations: &'a [Operation],
    increments: Vec<usize>,
    /// Values that were shown, with the operation of each.
    shown: Vec<(i64, usize)>,
}

impl<'a> Counter<'a> {
    /// Returns `None` if the key is not a counter.
    fn from_history(history: &'a History, indices: &[usize]) -> Option<Self> {
        let operations = &history.operations;
        let mut increments = Vec::new();
        let mut shown = Vec::new();
        for index in indices {
            let operation = &operations[*index];
            match (&operation.call, operation.reply()) {
                (Call::Increment, reply) if operation.may_have_changed() => {
                    increments.push(*index);
                    if let Some(Reply::Integer(integer)) = reply {
                        shown.push((*integer, *index));
                    }
                }
                (Call::Get, Some(Reply::Value(value))) => {
                    // As for `INCR`, an absent key counts as 0.
                    shown.push((value.as_deref().unwrap_or("0").parse().ok()?, *index));
                }
                _ if operation.may_have_changed() => return None,
                _ => {}
            }
        }
        (!increments.is_empty()).then_some(Self { operations, increments, shown })
    }

    /// Checks that no two increments return the same value, and that each value is within its bounds.
    fn examine(&self) -> Vec<Broken> {
        let mut broken = Vec::new();
        let mut increment_by_result: BTreeMap<i64, usize> = BTreeMap::new();
        for (value, index) in &self.shown {
            let operation = &self.operations[*index];
            let is_increment = operation.call == Call::Increment;
            if is_increment && let Some(other) = increment_by_result.insert(*value, *index) {
                broken.push((Rule::IncrementTwice, vec![other, *index], format!("both returned {value}")));
            }

            // The value must include every increment that had returned before the call, and may include any
            // that was called before the return. The result of an increment also includes itself.
            let others = || {
                self.increments.iter().filter(|other| *other != index).map(|other| &self.operations[*other])
            };
            let own = i64::from(is_increment);
            let least = count(others().filter(|other| other.precedes(operation))) + own;
            let most = count(others().filter(|other| !operation.precedes(other))) + own;

            if *value < least {
                let detail = format!("the counter is {value} after {least} acknowledged increments");
                broken.push((Rule::IncrementLost, vec![*index], detail));
            } else if *value > most {
                let detail = format!("the counter is {value} after at most {most} requested increments");
                broken.push((Rule::IncrementDoubled, vec![*index], detail));
            }
        }
        broken
    }
}

fn count<'a>(operations: impl Iterator<Item = &'a Operation>) -> i64 {
    i64::try_from(operations.count()).unwrap_or(i64::MAX)
}
