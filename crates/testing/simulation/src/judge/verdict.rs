//! Verdict on a history: the violations that all checkers found, formatted for a person.
//!
//! [`judge`] runs the checkers; `run` calls it after each simulation. Each violation names its [`Rule`] and
//! shows a table of the operations involved. A key that a checker could not decide within its limit is
//! counted, never passed over.

use std::fmt;

use super::history::{History, Operation, Outcome};
use super::{leases, search, witness, writes};

/// Result of all checkers for one history.
#[derive(Clone, Debug, Default)]
pub struct Verdict {
    pub violations: Vec<Violation>,
    /// Number of keys at which a checker reached its limit. Any such key fails [`Verdict::holds`].
    pub undecided: u64,
    pub operations: u64,
    pub acknowledged: u64,
    pub refused: u64,
    pub unknown: u64,
    pub keys: u64,
    /// Number of keys whose commands all have a serial, so that both checkers judged them.
    pub keys_witnessed: u64,
    /// Number of steps of the model.
    pub steps: u64,
}

/// Result of one checker.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    pub violations: Vec<Violation>,
    pub undecided: u64,
    pub keys: u64,
    pub steps: u64,
}

/// Broken promise, and the operations that show it.
#[derive(Clone, Debug)]
pub struct Violation {
    pub rule: Rule,
    pub key: String,
    /// Indices of the operations in the history.
    pub operations: Vec<usize>,
    pub detail: String,
    /// Table of these operations, and of those that overlapped them on this key.
    pub table: String,
}

/// Rules that a history can break. Several checkers may report the same fault. Each name begins with its
/// checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// search: no order of a key's operations explains the answers.
    NotLinearizable,
    /// witness: in log order, an answer does not follow from the operations before it.
    WrongAnswer,
    /// witness: an answer without a serial fits at no moment between call and return.
    FitsNowhere,
    /// order: an operation that began after another had returned has a smaller serial.
    OrderAgainstTime,
    /// order: two commands have the same serial.
    SerialTwice,
    /// order: the log index decreases while the serial increases.
    IndexAgainstSerial,
    /// order: the token of a grant does not contain its serial.
    TokenNotOfSerial,
    /// witness: a token was shown that no call can have been granted.
    GrantUnasked,
    /// leases: one token belongs to two holders, two keys or two grants.
    TokenTwice,
    /// leases: a later read of a lease shows an older token.
    TokenBack,
    /// leases: a command succeeded under a token after a newer one had been shown.
    FencedServed,
    /// leases: two holders both had reason to believe that they hold the lease.
    TwoHolders,
    /// leases: the lease was granted to another holder before its TTL was over.
    EarlyHandOver,
    /// writes: an acknowledged write is not seen, and no other operation can have undone it.
    WriteLost,
    /// writes: a read returned a value that had been overwritten before it began.
    StaleRead,
    /// writes: two increments returned the same result.
    IncrementTwice,
    /// writes: a counter is below the number of acknowledged increments.
    IncrementLost,
    /// writes: a counter is above the number of requested increments.
    IncrementDoubled,
}

/// Runs all checkers on a history.
pub fn judge(history: &History) -> Verdict {
    let searched = search::examine(history);
    let witnessed = witness::examine(history);
    let mut verdict = Verdict {
        operations: history.operations.len() as u64,
        undecided: searched.undecided + witnessed.undecided,
        keys: searched.keys,
        keys_witnessed: witnessed.keys,
        steps: searched.steps + witnessed.steps,
        ..Verdict::default()
    };

    for operation in &history.operations {
        match operation.outcome {
            Outcome::Returned { .. } => verdict.acknowledged += 1,
            Outcome::Refused { .. } => verdict.refused += 1,
            Outcome::Unknown => verdict.unknown += 1,
        }
    }

    for findings in [leases::examine(history), writes::examine(history), witnessed, searched] {
        verdict.violations.extend(findings.violations);
    }
    verdict
}

impl Verdict {
    /// Whether no promise was broken and every key was decided.
    pub fn holds(&self) -> bool {
        self.violations.is_empty() && self.undecided == 0
    }

    /// Returns the broken rules, sorted and without duplicates.
    pub fn broken(&self) -> Vec<Rule> {
        let mut rules: Vec<Rule> = self.violations.iter().map(|violation| violation.rule).collect();
        rules.sort_unstable();
        rules.dedup();
        rules
    }
}

impl Rule {
    pub fn name(self) -> &'static str {
        match self {
            Self::NotLinearizable => "not linearizable",
            Self::WrongAnswer => "wrong answer",
            Self::FitsNowhere => "no linearization point",
            Self::OrderAgainstTime => "real-time order violated",
            Self::SerialTwice => "duplicate serial",
            Self::IndexAgainstSerial => "index contradicts serial",
            Self::TokenNotOfSerial => "token does not match serial",
            Self::GrantUnasked => "unrequested grant",
            Self::TokenTwice => "duplicate token",
            Self::TokenBack => "token went back",
            Self::FencedServed => "fenced token accepted",
            Self::TwoHolders => "two holders",
            Self::EarlyHandOver => "granted before expiry",
            Self::WriteLost => "lost write",
            Self::StaleRead => "stale read",
            Self::IncrementTwice => "duplicate increment",
            Self::IncrementLost => "lost increment",
            Self::IncrementDoubled => "increment executed twice",
        }
    }
}

/// Maximum number of other operations in a table; more would hide the ones that matter.
const AROUND_MAX: usize = 12;

/// Number of columns of a table.
const COLUMNS: usize = 8;

impl Violation {
    pub(crate) fn new(
        rule: Rule,
        history: &History,
        key: &str,
        operations: &[usize],
        detail: String,
    ) -> Self {
        let table = table(history, key, operations);
        Self { rule, key: key.to_owned(), operations: operations.to_vec(), detail, table }
    }
}

/// Formats the operations at the indices `concerned`, and the latest others on the key that began before the
/// last of them ended.
fn table(history: &History, key: &str, concerned: &[usize]) -> String {
    let operations = &history.operations;
    let until_ns = concerned.iter().map(|index| operations[*index].last_ns()).max().unwrap_or(0);
    let mut around: Vec<usize> = (0..operations.len())
        .filter(|index| operations[*index].key == key && operations[*index].invoked_ns <= until_ns)
        .filter(|index| !concerned.contains(index))
        .collect();

    // The operations that ended last are nearest to the violation.
    around.sort_by_key(|index| (operations[*index].last_ns(), *index));
    let left_out = around.len().saturating_sub(AROUND_MAX);
    let mut shown: Vec<usize> = around.split_off(left_out);
    shown.extend(concerned);
    shown.sort_by_key(|index| (operations[*index].invoked_ns, *index));

    let head = ["", "client", "node", "from ms", "to ms", "serial", "call", "outcome"];
    let mut rows = vec![head.map(str::to_owned)];
    rows.extend(shown.iter().map(|index| row(&operations[*index], concerned.contains(index))));

    let mut text = aligned(&rows);
    if left_out > 0 {
        text.push_str(&format!("  {left_out} earlier operations omitted\n"));
    }
    text
}

/// Formats rows as lines, with each column as wide as its widest cell.
fn aligned(rows: &[[String; COLUMNS]]) -> String {
    let widths: Vec<usize> = (0..COLUMNS)
        .map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0))
        .collect();

    let mut text = String::new();
    for row in rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(cells.collect::<Vec<_>>().join("  ").trim_end());
        text.push('\n');
    }
    text
}

/// Returns the cells of one operation. `concerned` marks it as one that shows the violation.
fn row(operation: &Operation, concerned: bool) -> [String; COLUMNS] {
    let (until_ns, outcome) = match &operation.outcome {
        Outcome::Returned { at_ns, reply, repeated, .. } => {
            (Some(*at_ns), format!("{reply}{}", if *repeated { " (repeated)" } else { "" }))
        }
        Outcome::Refused { at_ns } => (Some(*at_ns), "refused".to_owned()),
        Outcome::Unknown => (None, "unknown".to_owned()),
    };
    [
        if concerned { ">".to_owned() } else { String::new() },
        operation.client.to_string(),
        operation.node.to_string(),
        milliseconds(operation.invoked_ns),
        until_ns.map_or_else(|| "?".to_owned(), milliseconds),
        operation.serial().map_or_else(String::new, |serial| serial.to_string()),
        operation.call.to_string(),
        outcome,
    ]
}

fn milliseconds(ns: u64) -> String {
    format!("{}.{:03}", ns / 1_000_000, ns / 1_000 % 1_000)
}

impl Operation {
    /// Returns the last known time of the operation.
    fn last_ns(&self) -> u64 {
        match self.outcome {
            Outcome::Returned { at_ns, .. } | Outcome::Refused { at_ns } => at_ns,
            Outcome::Unknown => self.invoked_ns,
        }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}, key {}: {}", self.rule, self.key, self.detail)?;
        f.write_str(&self.table)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{} operations on {} keys ({} witnessed): {} acknowledged, {} refused, {} unknown; {} undecided, {} \
             violations",
            self.operations,
            self.keys,
            self.keys_witnessed,
            self.acknowledged,
            self.refused,
            self.unknown,
            self.undecided,
            self.violations.len(),
        )?;
        for violation in &self.violations {
            write!(f, "\n{violation}")?;
        }
        Ok(())
    }
}
