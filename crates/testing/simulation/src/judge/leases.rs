//! Checks the promises of leases by name and without the model: from times, holders and tokens alone.
//!
//! A lock over Redis is a lease too: `SET NX` with a TTL grants it, and the script that sets a new expiry
//! renews it. Each rule reports at most one violation a key; the first shows enough.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{Call, Condition, History, Operation, Outcome, Reply};
use super::model::earliest_end_ns;
use super::verdict::{Findings, Rule, Violation};

/// Checks every key.
pub fn examine(history: &History) -> Findings {
    let mut findings = Findings::default();
    check_tokens_unique(history, &mut findings.violations);
    for (key, indices) in history.by_key() {
        findings.keys += 1;
        let mut broken = check_tokens_grow(history, &indices);
        broken.extend(check_holders(history, &indices));

        let mut reported_rules = BTreeSet::new();
        for Broken { rule, indices, detail } in broken {
            if reported_rules.insert(rule) {
                findings.violations.push(Violation::new(rule, history, key, &indices, detail));
            }
        }
    }
    findings
}

/// Broken rule, before it is formatted as a [`Violation`].
struct Broken {
    rule: Rule,
    /// Indices in the history of the operations that show it.
    indices: Vec<usize>,
    detail: String,
}

/// Checks that a token belongs to one key, one holder and one grant.
fn check_tokens_unique(history: &History, violations: &mut Vec<Violation>) {
    // By token: the first operation that showed it, with its holder, and the last operation that granted it.
    let mut first_shown: BTreeMap<u64, (usize, &str)> = BTreeMap::new();
    let mut granted: BTreeMap<u64, usize> = BTreeMap::new();

    for (index, operation) in history.operations.iter().enumerate() {
        let Some((token, holder)) = operation.token_shown() else { continue };
        let mut report = |other: usize, detail: String| {
            let indices = [other, index];
            violations.push(Violation::new(Rule::TokenTwice, history, &operation.key, &indices, detail));
        };

        let (first, first_holder) = *first_shown.entry(token).or_insert((index, holder));
        let first_key = &history.operations[first].key;
        if *first_key != operation.key {
            report(first, format!("token {token} also belongs to key {first_key}"));
        } else if first_holder != holder {
            report(first, format!("token {token} belongs to {first_holder} and to {holder}"));
        }

        if matches!(operation.reply(), Some(Reply::Acquired(_)))
            && let Some(other) = granted.insert(token, index)
        {
            report(other, format!("token {token} was granted twice"));
        }
    }
}

/// Checks that tokens grow: an operation that begins after a token was shown sees no older one, and a grant
/// is newer than all tokens shown before.
fn check_tokens_grow(history: &History, indices: &[usize]) -> Vec<Broken> {
    let operations = &history.operations;
    let mut by_call: Vec<usize> =
        indices.iter().copied().filter(|index| operations[*index].token_shown().is_some()).collect();
    let mut by_return = by_call.clone();
    by_call.sort_by_key(|index| operations[*index].invoked_ns);
    by_return.sort_by_key(|index| operations[*index].returned_ns());

    // One sweep in the order of the calls. `newest` is the greatest token that had been returned before the
    // current call began, with the operation that showed it.
    let mut returned = by_return.into_iter().peekable();
    let mut newest: Option<(u64, usize)> = None;
    let mut broken = Vec::new();
    for index in by_call {
        let operation = &operations[index];
        while let Some(other) = returned.next_if(|other| operations[*other].precedes(operation)) {
            newest = newest.max(operations[other].token_shown().map(|(token, _)| (token, other)));
        }

        let (Some((seen, other)), Some((token, _))) = (newest, operation.token_shown()) else { continue };
        let rule = match operation.reply() {
            Some(Reply::Acquired(_)) if token == seen => Rule::TokenTwice,
            Some(Reply::Renewed(_) | Reply::Released) if token < seen => Rule::FencedServed,
            _ if token < seen => Rule::TokenBack,
            _ => continue,
        };
        let detail = format!("token {token} was shown after token {seen}");
        broken.push(Broken { rule, indices: vec![other, index], detail });
    }
    broken
}

/// Evidence that a holder has the lease: a grant or a renewal.
struct Holding<'a> {
    /// Index of the operation in the history.
    index: usize,
    holder: &'a str,
    /// `None` for a lock over Redis, whose answers show no token.
    token: Option<u64>,
    is_grant: bool,
    /// Time at which the holder learns of it.
    known_ns: u64,
    /// Earliest expiry, or the earliest time at which another operation may have ended the lease.
    until_ns: u64,
}

/// Returns the evidence that an operation gives; `None` if it is no successful grant or renewal.
fn holding(index: usize, operation: &Operation) -> Option<Holding<'_>> {
    let Outcome::Returned { at_ns, reply, .. } = &operation.outcome else { return None };
    let (holder, token, ttl_ms, is_grant) = match (&operation.call, reply) {
        (Call::Acquire { holder, ttl_ms, .. }, Reply::Acquired(lease)) => {
            (holder, Some(lease.token), *ttl_ms, true)
        }
        (Call::Renew { holder, token, ttl_ms }, Reply::Renewed(lease)) => {
            (holder, Some(*token), ttl_ms.or(lease.ttl_ms)?, false)
        }
        (
            Call::Set { value, condition: Condition::IfAbsent, ttl_ms: Some(ttl_ms), .. },
            Reply::Written(true),
        ) => (value, None, *ttl_ms, true),
        (Call::CompareAndExpire { value, ttl_ms }, Reply::Changed(true)) => (value, None, *ttl_ms, false),
        _ => return None,
    };

    // The TTL cannot have begun before the call, so the holder may count from there.
    let until_ns = earliest_end_ns(operation.invoked_ns, ttl_ms);
    Some(Holding { index, holder, token, is_grant, known_ns: *at_ns, until_ns })
}

/// Checks that two holders never have the lease at once, and that it is never granted before it can expire.
fn check_holders(history: &History, indices: &[usize]) -> Vec<Broken> {
    let holdings = certain_holdings(&history.operations, indices);

    let mut broken = Vec::new();
    for (number, one) in holdings.iter().enumerate() {
        for other in &holdings[number + 1..] {
            if one.holder == other.holder {
                continue;
            }

            // A holder relies on its lease from the answer until its earliest end.
            let from_ns = one.known_ns.max(other.known_ns);
            if from_ns < one.until_ns.min(other.until_ns) {
                let detail = format!(
                    "{} and {} both hold the lease at {} ms",
                    one.holder,
                    other.holder,
                    from_ns / 1_000_000
                );
                let indices = vec![one.index, other.index];
                broken.push(Broken { rule: Rule::TwoHolders, indices, detail });
            }

            // The pair is in no particular order: either may be the later grant.
            broken.extend(
                early_hand_over(history, one, other).or_else(|| early_hand_over(history, other, one)),
            );
        }
    }
    broken
}

/// Returns the grants and renewals of one key, each cut short where another operation may have ended it.
fn certain_holdings<'a>(operations: &'a [Operation], indices: &[usize]) -> Vec<Holding<'a>> {
    let writes: Vec<&Operation> =
        indices.iter().map(|index| &operations[*index]).filter(|other| other.may_have_changed()).collect();
    let mut holdings: Vec<Holding<'a>> =
        indices.iter().filter_map(|index| holding(*index, &operations[*index])).collect();

    for holding in &mut holdings {
        let own = &operations[holding.index];

        // Only a write that had not returned before this call began can have run after it.
        for other in writes.iter().filter(|other| !other.precedes(own) && !std::ptr::eq(**other, own)) {
            if may_end(other, holding) {
                let both_called_ns = other.invoked_ns.max(own.invoked_ns);
                holding.until_ns = holding.until_ns.min(both_called_ns);
            }
        }
    }
    holdings
}

/// Returns a violation if `other` was granted the lease before that of `one` could expire.
fn early_hand_over(history: &History, one: &Holding<'_>, other: &Holding<'_>) -> Option<Broken> {
    let operations = &history.operations;

    // Tokens give the order of two holdings. A lock over Redis has none, so real time must decide.
    let in_order = match (one.token, other.token) {
        (Some(token), Some(later)) => token < later,
        _ => operations[one.index].precedes(&operations[other.index]),
    };
    // Tokens that contradict real time are reported by `check_tokens_grow`.
    let in_order = in_order && !operations[other.index].precedes(&operations[one.index]);
    if !other.is_grant || !in_order || other.known_ns >= one.until_ns {
        return None;
    }

    let early_us = (one.until_ns - other.known_ns) / 1_000;
    let detail = format!(
        "{} was granted the lease {}.{:03} ms before that of {} could expire",
        other.holder,
        early_us / 1_000,
        early_us % 1_000,
        one.holder
    );
    Some(Broken { rule: Rule::EarlyHandOver, indices: vec![one.index, other.index], detail })
}

/// Whether `other` may end the lease of `holding` or shorten it.
fn may_end(other: &Operation, holding: &Holding<'_>) -> bool {
    let shortens = |ttl_ms: u64| earliest_end_ns(other.invoked_ns, ttl_ms) < holding.until_ns;
    let its_token = |token: u64| holding.token.is_none_or(|own| own == token);
    match &other.call {
        Call::Set { condition, .. } => *condition != Condition::IfAbsent,
        Call::Delete | Call::Increment => true,
        Call::CompareAndDelete { value } => value == holding.holder,
        Call::CompareAndExpire { value, ttl_ms } => value == holding.holder && shortens(*ttl_ms),
        // The lease may then be released under the new token.
        Call::Acquire { holder, take_over, .. } => *take_over && holder == holding.holder,
        // Without a TTL the renewal repeats the previous one, which may be unknown here.
        Call::Renew { holder, token, ttl_ms } => {
            holder == holding.holder && its_token(*token) && ttl_ms.is_none_or(shortens)
        }
        Call::Release { holder, token } => holder == holding.holder && its_token(*token),
        Call::Get | Call::TimeLeft | Call::Inspect => false,
    }
}
