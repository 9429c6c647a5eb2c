//! The problems of access tokens that are in use and expire soon, or have expired.
//!
//! Each node reports when clients have presented a token to it. A token's *successor* is a later one of the
//! same user that outlasts it, and that a client has used. A problem names a token only by its id.

use std::collections::BTreeMap;

use text::rfc3339_clamped;
use wire::v1::{Problem, Severity, TokenUse};

use crate::limits::{
    DAY_MS, SHORT_TOKEN_LIFE_MS_MAX, SUCCEEDED_TOKEN_IDLE_MS_MAX, TOKEN_IDLE_MS_MAX, TOKEN_LIFE_PARTS,
    TOKEN_WARNING_MS, TOKEN_WARNING_PARTS,
};
use crate::problem::{Code, about};
use crate::survey::Survey;

/// Returns a problem for each token in use that is near its end, or past it.
pub(crate) fn problems(survey: &Survey) -> Vec<Problem> {
    let Some(records) = survey.safeguards() else { return Vec::new() };
    let now_ms = records.at_unix_ms;
    let is_set_up = survey.all_safeguards().any(|of_node| of_node.set_up_name.is_some());
    let tokens = join(survey);

    let mut problems = Vec::new();
    for token in tokens.values() {
        let Some(expires_ms) = token.expires_unix_ms else { continue };
        let life_ms = expires_ms.saturating_sub(token.issued_unix_ms);
        let Some(severity) = severity(life_ms, expires_ms.saturating_sub(now_ms)) else { continue };

        if is_in_use(token, &tokens, now_ms) {
            // Without enforced permissions its client keeps working.
            let severity = if records.enforced { severity } else { Severity::Warning };
            let what = describe(token, expires_ms, expires_ms <= now_ms);
            let problem = Code::TokenExpiring.problem(severity, what, next_step(token, life_ms, is_set_up));
            problems.push(about(&token.id.to_string(), problem));
        }
    }
    problems
}

/// Returns the tokens by their ids, each with its first and its last use at any node.
fn join(survey: &Survey) -> BTreeMap<u64, TokenUse> {
    let mut tokens: BTreeMap<u64, TokenUse> = BTreeMap::new();
    for at_node in survey.all_safeguards().flat_map(|of_node| &of_node.tokens) {
        let token = tokens.entry(at_node.id).or_insert_with(|| at_node.clone());
        token.first_unix_ms = token.first_unix_ms.min(at_node.first_unix_ms);
        token.last_unix_ms = token.last_unix_ms.max(at_node.last_unix_ms);
    }
    tokens
}

/// Returns the severity of a token with so much of its life left, or `None` if it needs no successor yet.
fn severity(life_ms: i64, left_ms: i64) -> Option<Severity> {
    let warning_ms = TOKEN_WARNING_MS.min(life_ms / TOKEN_LIFE_PARTS);
    if life_ms <= SHORT_TOKEN_LIFE_MS_MAX || left_ms > warning_ms {
        return None;
    }
    Some(if left_ms > warning_ms / TOKEN_WARNING_PARTS { Severity::Warning } else { Severity::Critical })
}

/// Whether a client still depends on a token. Its expiry changes nothing: a client that has given up, or
/// whose timer is not due yet, still needs a new one.
fn is_in_use(token: &TokenUse, tokens: &BTreeMap<u64, TokenUse>, now_ms: i64) -> bool {
    let successors = tokens.values().filter(|other| is_successor(other, token));
    let idle_ms_max = match successors.map(|successor| successor.first_unix_ms).max() {
        // Its client has changed to the successor.
        Some(first_ms) if first_ms > token.last_unix_ms => return false,
        // Both were in use, as while a standby is restarted before its bot.
        Some(_) => SUCCEEDED_TOKEN_IDLE_MS_MAX,
        None => TOKEN_IDLE_MS_MAX,
    };
    now_ms.saturating_sub(token.last_unix_ms) <= idle_ms_max
}

fn is_successor(later: &TokenUse, token: &TokenUse) -> bool {
    let end_ms = |token: &TokenUse| token.expires_unix_ms.unwrap_or(i64::MAX);
    later.user == token.user && later.id > token.id && end_ms(later) > end_ms(token)
}

fn describe(TokenUse { id, user, .. }: &TokenUse, expires_ms: i64, has_expired: bool) -> String {
    let verb = if has_expired { "has expired" } else { "expires" };
    format!("token {id} of {user} is in use, and {verb} at {}", rfc3339_clamped(expires_ms))
}

/// Returns the commands that replace a token by one with the same life.
fn next_step(TokenUse { id, user, .. }: &TokenUse, life_ms: i64, is_set_up: bool) -> String {
    // A life of one day would count as short, and end unnoticed.
    let days = (life_ms.saturating_add(DAY_MS / 2) / DAY_MS).max(2);
    let by_hand = format!(
        "tenure token issue {user} --expires {days}d, give it to its client, then tenure token revoke {id}"
    );
    if !is_set_up {
        return by_hand;
    }

    // The cluster does not know which of its tokens the folder has.
    format!(
        "for a token of the set-up folder: tenure setup rotate DIR, then the commands that it prints; \
         for another one: {by_hand}"
    )
}
