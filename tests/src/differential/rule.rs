//! Decides whether two raw Redis replies count as equal.

use crate::resp::{Body, Frame};

/// Permitted difference between two replies to the same request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rule {
    /// None.
    Same,
    /// Integers may differ by this much, because the time until an expiry passes.
    Near(i64),
    /// Elements may have another order.
    AnyOrder,
    /// Errors of scripts may have another text between the line number and the script's hash.
    OwnWords,
    /// One rule for each element of an array.
    Each(Vec<Rule>),
}

impl Rule {
    /// Whether two replies are equal under this rule.
    pub fn holds(&self, one: &[u8], other: &[u8]) -> bool {
        if one == other {
            return true;
        }
        match self {
            Self::Same => false,
            Self::Near(tolerance) => match (integer(one), integer(other)) {
                // Negative values are answers, not times.
                (Some(one @ 0..), Some(other @ 0..)) => one.abs_diff(other) <= tolerance.unsigned_abs(),
                _ => false,
            },
            Self::OwnWords => match (script_error_place(one), script_error_place(other)) {
                (Some(one), Some(other)) => one == other,
                _ => false,
            },
            Self::AnyOrder => {
                let (mut one, mut other) = (elements(one), elements(other));
                one.sort_unstable();
                other.sort_unstable();
                one == other
            }
            Self::Each(rules) => {
                let (one, other) = (elements(one), elements(other));
                let pairs = one.iter().zip(&other);
                one.len() == rules.len()
                    && other.len() == rules.len()
                    && rules.iter().zip(pairs).all(|(rule, (one, other))| rule.holds(one, other))
            }
        }
    }
}

/// Returns the elements of an aggregate; any other reply is its own element.
fn elements(reply: &[u8]) -> Vec<&[u8]> {
    match Frame::parse(reply) {
        Ok(Some(Frame { body: Body::Items(items), .. })) => items.iter().map(|item| item.raw).collect(),
        _ => vec![reply],
    }
}

/// Returns the parts of a script's error that must be equal: the line at which it failed, and the text from
/// its hash on. All errors of compilation give the same pair. Returns `None` for any other reply.
fn script_error_place(reply: &[u8]) -> Option<(&str, &str)> {
    let reply = str::from_utf8(reply).ok()?;
    if reply.starts_with("-ERR Error compiling script (new function): ") {
        return Some(("compiled", ""));
    }

    let reply = reply.strip_prefix("-ERR user_script:")?;
    let (line, words) = reply.split_once(':')?;
    Some((line, words.rsplit_once(" script: ")?.1))
}

/// Returns the value of an integer reply such as `:42`, or `None` for any other reply.
fn integer(reply: &[u8]) -> Option<i64> {
    str::from_utf8(reply).ok()?.strip_prefix(':')?.strip_suffix("\r\n")?.parse().ok()
}
