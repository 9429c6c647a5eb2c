//! The problems of keys that can keep a bot from trading: a full key store, and a lease of the desk in the
//! wrong database or of the wrong type.
//!
//! Only database 0 has the leases of gRPC, HTTP and the command line. A Redis client that has selected
//! another one gets a lease of the same name there, so two bots can each believe that they hold it.

use std::collections::BTreeSet;

use diagnosis::Code;
use domain::limits::KEYS_MAX;
use domain::{Key, Kind, LeaseName, State, Token};
use wire::v1;

use crate::limits::RISK_NOTES_PER_CODE_MAX;

/// Returns a warning for a full key store, and one for each lease of the desk that is blocked or is held in
/// another database.
pub(crate) fn notes(state: &State) -> Vec<v1::TradingNote> {
    let strategies = state.trading().configuration.strategies();
    let leases: BTreeSet<&LeaseName> = strategies.map(|strategy| &strategy.lease).collect();

    let blocked = leases.iter().filter_map(|lease| blocked_lease(state, lease));
    let misplaced = leases.iter().flat_map(|lease| {
        in_other_databases(state, lease).map(move |(database, _)| misplaced_lease(lease, database))
    });

    let mut notes = Vec::from_iter(full_store(state));
    notes.extend(blocked.take(RISK_NOTES_PER_CODE_MAX));
    notes.extend(misplaced.take(RISK_NOTES_PER_CODE_MAX));
    notes
}

/// Returns a hint for a refusal if the token is that of a lease with this name in another database.
pub(crate) fn wrong_database_hint(state: &State, lease: &LeaseName, token: Token) -> Option<String> {
    let (database, _) = in_other_databases(state, lease).find(|(_, granted)| *granted == token)?;
    Some(format!(
        "token {token} is of the lease {lease} in Redis database {database}, but orders need the lease in database 0: connect to database 0"
    ))
}

/// Returns the database and the token of each lease with this name outside database 0.
fn in_other_databases<'a>(
    state: &'a State,
    lease: &LeaseName,
) -> impl Iterator<Item = (u8, Token)> + use<'a> {
    let in_database_0 = lease.key();
    // `counts` is keyed by the number of the database.
    state.keys().counts().keys().filter_map(move |&database| {
        let key = Key { database, ..in_database_0.clone() };
        let held = state.lease(&key, state.now()).ok().flatten()?;
        (key != in_database_0).then_some((database, held.token))
    })
}

/// Returns a warning if the name of the lease is taken by a key that is no string.
fn blocked_lease(state: &State, lease: &LeaseName) -> Option<v1::TradingNote> {
    let kind = match state.get(&lease.key())?.value.kind() {
        Kind::String => return None,
        Kind::Hash => "hash",
        Kind::List => "list",
        Kind::Set => "set",
        Kind::SortedSet => "sorted set",
    };
    Some(warning(
        Code::LeaseOfWrongType,
        lease.as_str(),
        format!("the key {lease} in database 0 is a {kind}, so no bot can acquire the lease {lease}"),
        format!("give the Redis client that writes it another key, then send DEL {lease} with redis-cli"),
    ))
}

fn misplaced_lease(lease: &LeaseName, database: u8) -> v1::TradingNote {
    warning(
        Code::LeaseInOtherDatabase,
        lease.as_str(),
        format!(
            "a Redis client holds {lease} in database {database}, but the desk uses the lease {lease} in database 0: two bots can both believe that they hold it"
        ),
        format!(
            "connect that client to database 0, or rename its key; delete the key in database {database} if it does not expire"
        ),
    )
}

fn full_store(state: &State) -> Option<v1::TradingNote> {
    if !state.keys().is_full() {
        return None;
    }

    let (database, largest) = state.keys().counts().iter().max_by_key(|(_, counts)| counts.keys)?;
    Some(warning(
        Code::KeyStoreFull,
        "",
        format!(
            "the key store has reached its limit of {KEYS_MAX} keys, {} of them in database {database}: new keys are refused, except the leases of the desk",
            largest.keys
        ),
        "delete keys, and move caches and queues to a Redis server".into(),
    ))
}

fn warning(code: Code, subject: &str, what: String, next: String) -> v1::TradingNote {
    let subject = subject.to_owned();
    v1::TradingNote { is_warning: true, code: code.as_str().into(), what, next, account: None, subject }
}
