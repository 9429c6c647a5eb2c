//! Applies the commands on elections, and keeps the history of each named lease in step with its key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::State;
use crate::elections::history::{End, History, Moment};
use crate::elections::{Election, ElectionAction, ElectionChange, Elections};
use crate::keyspace::Change;
use crate::keyspace::reserved::{Reservation, ReservedKeys};
use crate::limits::ELECTIONS_MAX;
use crate::{Activity, Answer, Key, LeaseName, Position, Refusal, Serial, Token, level};

/// Adds or removes an election. Answers whether that has changed anything.
pub(super) fn apply(state: &mut State, at: Position, action: ElectionAction) -> Result<Answer, Refusal> {
    let ElectionAction { name, change, audit } = action;
    let before = state.elections.declared.get(&name).cloned();

    let after = match change {
        ElectionChange::Add { counter } => {
            check_addition(state, &name, counter.as_ref())?;
            let declared_at = before.as_ref().map_or(state.clock.now, |before| before.declared_at);
            let counter = counter.or_else(|| before.as_ref()?.counter.clone());
            Some(Election { counter, declared_at })
        }
        ElectionChange::Remove => None,
    };
    if after == before {
        return Ok(Answer::Changed(false));
    }

    state.audit(at, audit)?;
    let declared = &mut records_mut(state).declared;
    match after {
        Some(election) => declared.insert(name, election),
        None => declared.remove(&name),
    };
    follow_names(state);
    Ok(Answer::Changed(true))
}

fn check_addition(state: &State, name: &LeaseName, counter: Option<&LeaseName>) -> Result<(), Refusal> {
    let others = || state.elections.declared.iter().filter(|(other, _)| *other != name);
    if others().count() >= ELECTIONS_MAX {
        return Err(Refusal::Full);
    }

    // A restore writes a number into each counter, so no key can be both a counter and a lease.
    let is_counter = others().any(|(_, other)| other.counter.as_ref() == Some(name));
    let is_lease = |counter: &LeaseName| counter == name || state.elections.histories.contains_key(counter);
    if is_counter || counter.is_some_and(is_lease) {
        return Err(Refusal::WrongKind);
    }

    // A counter that expires would begin at 1 again.
    let Some(counter) = counter else { return Ok(()) };
    if state.keys.get(&counter.key()).is_some_and(|entry| entry.expires_at.is_some()) {
        return Err(Refusal::NotAnInteger);
    }

    // A counter beyond this epoch could have given the numbers to which a restore would raise it.
    let count = state.keys.integer(&counter.key()).map_err(|_| Refusal::NotAnInteger)?;
    let token = Token::from_u64(count.max(0).cast_unsigned());
    if token.is_some_and(|token| token.epoch() <= state.clock.epoch) {
        Ok(())
    } else {
        Err(Refusal::Overflow)
    }
}

/// Follows a change of the desk, the elections or the feature level: reserves the keys, and begins or drops
/// the histories.
pub(super) fn follow_names(state: &mut State) {
    reserve_keys(state);
    if state.clock.level < level::ELECTIONS {
        return;
    }

    let of_desk = state.trading().configuration.strategies().map(|strategy| strategy.lease.clone());
    let names = BTreeSet::from_iter(of_desk.chain(state.elections.declared.keys().cloned()));
    if names.iter().eq(state.elections.histories.keys()) {
        return;
    }

    let now = moment(state);
    records_mut(state).histories.retain(|name, _| names.contains(name));
    for name in names {
        records_mut(state).histories.entry(name.clone()).or_insert_with(|| History::begin(now));
        record_holder(state, &name, End::Released, now);
    }
}

/// Gives the keyspace the keys that have room of their own.
pub(super) fn reserve_keys(state: &mut State) {
    if state.clock.level < level::RISK_RULES {
        return;
    }

    // A later reason replaces an earlier one, so a key that the desk names is always its lease.
    let mut keys = BTreeMap::new();
    keys.extend(state.elections.counters().map(|counter| (counter.key(), Reservation::Counter)));
    keys.extend(state.elections.declared.keys().map(|name| (name.key(), Reservation::Election)));
    let strategies = state.trading().configuration.strategies();
    keys.extend(strategies.map(|strategy| (strategy.lease.key(), Reservation::DeskLease)));

    state.keys.reserve(ReservedKeys { keys, has_whole_names: state.clock.level >= level::WHOLE_LEASE_NAMES });
}

/// Records the holders of the named leases that a command or an expiry has changed. `end` is the way in which
/// it frees one.
pub(super) fn follow_keys(state: &mut State, changed: &BTreeSet<Key>, end: End) {
    for name in changed.iter().filter_map(|key| LeaseName::new(str::from_utf8(&key.name).ok()?)) {
        record_holder(state, &name, end, moment(state));
    }
}

/// Follows the beginning of an epoch: the blocked leases lose their holders, and the counters rise above
/// every number of the lost log.
pub(super) fn follow_epoch(state: &mut State, change: Change) {
    // Nothing is known of the holders after the last entry that has survived.
    let wall_ms = state.monitor().uptime().map(|uptime| uptime.last_entry_ms(change.now));
    for name in Vec::from_iter(state.elections.histories.keys().cloned()) {
        record_holder(state, &name, End::Recovery, Moment { at: change.now, wall_ms });
    }

    let first_token = Token::new(change.epoch, Serial(0));
    for counter in Vec::from_iter(state.elections.counters().map(LeaseName::key)) {
        if !state.keys.reserved().is_named_lease(&counter) {
            state.keys.raise_counter(change, counter, first_token);
        }
    }
}

/// Dates the records that were made before the present leader had recorded its wall clock.
pub(super) fn follow_clock(state: &mut State) {
    if let Some(clock) = state.clock.term_clock
        && state.elections.histories.values().any(History::is_undated)
    {
        for history in records_mut(state).histories.values_mut() {
            history.date(|at| clock.wall_zero.wall_ms(at));
        }
    }
}

/// Ends the recorded grant of a lease and begins the next, unless the key still has that holder.
fn record_holder(state: &mut State, name: &LeaseName, end: End, now: Moment) {
    let State { keys, clock, elections, activity, .. } = state;
    let entry = keys.get(&name.key()).filter(|entry| !entry.is_blocked(clock.epoch));
    if elections.histories.get(name).is_none_or(|history| history.is_current(entry)) {
        return;
    }

    let elections = Arc::make_mut(elections);
    let history = elections.histories.get_mut(name).expect("it was just read");
    let ended = history.end_grant(now, if entry.is_some() { End::Replaced } else { end }).cloned();
    let begun = entry.map(|entry| history.begin_grant(now, entry).clone());
    elections.evict_grant();

    if let Some(activity) = activity {
        activity.extend(ended.into_iter().chain(begun).map(|grant| Activity::Grant(name.clone(), grant)));
    }
}

/// Returns the present, by the same wall clock as the outages.
fn moment(state: &State) -> Moment {
    let at = state.clock.now;
    let uptime = state.monitor().uptime().filter(|uptime| uptime.interruption.is_none());
    Moment { at, wall_ms: uptime.map(|uptime| uptime.last_entry_ms(at)).or(state.clock.wall_ms()) }
}

/// Returns the records for a change. They are copied first if a snapshot shares them.
fn records_mut(state: &mut State) -> &mut Elections {
    Arc::make_mut(&mut state.elections)
}
