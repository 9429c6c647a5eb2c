//! Holds the history that the cluster keeps of each lease to what the clients of that lease saw.

use domain::Elections;
use domain::elections::history::{End, Grant};

use super::history::{History, Operation, Reply};

/// Returns the violations. `elections` are the records at the end of the run.
pub fn examine(history: &History, elections: &Elections) -> Vec<String> {
    let mut violations = Vec::new();
    for (name, recorded) in &elections.histories {
        let grants = Vec::from_iter(&recorded.grants);
        let has_dropped_some = recorded.grant_count > grants.len() as u64;
        let first_token = grants.first().filter(|_| has_dropped_some).map_or(0, |grant| grant.token.as_u64());

        let operations = history.operations.iter().filter(|operation| operation.key == name.as_str());
        let mut faults = operations.filter_map(|operation| contradiction(operation, &grants, first_token));
        let fault = disorder(&grants).or_else(|| faults.next());
        violations.extend(fault.map(|fault| format!("wrong history, key {name}: {fault}")));
    }
    violations
}

/// Returns a fault of the records themselves: each grant ends before the next begins, which has a greater
/// token.
fn disorder(grants: &[&Grant]) -> Option<String> {
    let follows = |pair: &&[&Grant]| {
        pair[0].token < pair[1].token && pair[0].to.is_some_and(|to| to.at <= pair[1].from.at)
    };
    let pair = grants.windows(2).find(|pair| !follows(pair))?;
    Some(format!("{:?} is followed by {:?}", pair[0], pair[1]))
}

/// Returns how an answer contradicts the records. They are complete from `first_token` on.
fn contradiction(operation: &Operation, grants: &[&Grant], first_token: u64) -> Option<String> {
    let (token, holder) = operation.token_shown().filter(|(token, _)| *token >= first_token)?;
    let Some(grant) = grants.iter().find(|grant| grant.token.as_u64() == token) else {
        return Some(format!("it lacks token {token}, which a client saw with {holder}"));
    };

    let is_release = matches!(operation.reply(), Some(Reply::Released));
    let has_its_end = !is_release || matches!(grant.end, Some(End::Released | End::Failed));
    (grant.holder != holder || !has_its_end)
        .then(|| format!("it has {grant:?}, and a client saw {operation:?}"))
}
