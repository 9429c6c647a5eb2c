//! Elections and the history of leases: their calls, their problems, and their time without a holder.

use consensus::Replica;
use diagnosis::Code;
use domain::elections::history::{Grant, History};
use domain::elections::{ElectionAction, ElectionChange};
use domain::limits::{
    ELECTION_FLAPPING_CHANGES, ELECTION_FLAPPING_WINDOW_MS, ELECTION_VACANT_MS, ELECTIONS_MAX,
};
use domain::reliability::spans::{Span, covered_ms, merged, overlap, span};
use domain::trading::Configuration;
use domain::{Action, Answer, Audit, Elections, LeaseName, Refusal, State};
use tonic::Status;
use wire::v1;

use crate::call::{header, propose_refusable, read_state, reused_request_id};
use crate::lease::lease_name;
use crate::limits::RISK_NOTES_PER_CODE_MAX;
use crate::refusal::{Reason, from_read, from_refusal};
use crate::write_id::WriteId;

/// Declares or removes an election. `wall_ms` dates the record in the audit history.
pub(crate) async fn set(
    replica: &Replica,
    id: &WriteId,
    request: v1::SetElectionRequest,
    wall_ms: i64,
) -> Result<v1::SetElectionResponse, Status> {
    let action = parse_action(request, wall_ms)?;
    let outcome = propose_refusable(replica, id, Action::Election(Box::new(action))).await?;

    match outcome.answer {
        Answer::Changed(changed) => {
            Ok(v1::SetElectionResponse { header: Some(header(replica, &outcome)), changed })
        }
        Answer::Refused(refusal) => Err(explain(refusal)),
        _ => Err(reused_request_id()),
    }
}

fn parse_action(request: v1::SetElectionRequest, wall_ms: i64) -> Result<ElectionAction, Status> {
    let v1::SetElectionRequest { name, counter, remove, reason, request_id: _ } = request;
    let Some(v1::Reason { actor, text }) = reason.filter(|reason| !reason.text.trim().is_empty()) else {
        return Err(Reason::Invalid.status("reason.text: missing; say why, for the audit history"));
    };
    let invalid_counter =
        |_| Reason::Invalid.status("counter: must have 1 to 1024 bytes, and must not begin with `tenure:`");
    let counter = counter.as_deref().map(lease_name).transpose().map_err(invalid_counter)?;

    let name = lease_name(&name)?;
    let subject = match &counter {
        Some(_) if remove => return Err(Reason::Invalid.status("counter: a removal takes none")),
        Some(counter) => format!("{name}, counter {counter}"),
        None => name.to_string(),
    };
    let (action, change) = match remove {
        true => ("election remove", ElectionChange::Remove),
        false => ("election add", ElectionChange::Add { counter }),
    };

    // Two names of the greatest length exceed a text of the audit history.
    let subject = subject[..subject.floor_char_boundary(domain::limits::TEXT_BYTES_MAX)].to_owned();
    let audit = Audit { wall_ms, actor, action: action.into(), subject, reason: text };
    Ok(ElectionAction { name, change, audit })
}

fn explain(refusal: Refusal) -> Status {
    let why = match refusal {
        Refusal::Full => {
            format!("the limit of {ELECTIONS_MAX} elections is reached; remove one of `tenure election list`")
        }
        Refusal::WrongKind => {
            "a key cannot be both a lease and a counter; `tenure election list` and `tenure desk show` have the names in use".into()
        }
        Refusal::NotAnInteger => {
            "counter: the key must have a whole number and no expiry; use PERSIST, or delete it".into()
        }
        Refusal::Overflow => {
            "counter: it is beyond the tokens of this cluster, so no restore could raise it; use LEASE.TOKEN"
                .into()
        }
        Refusal::TooLarge => return Reason::Invalid.status("reason: too long"),
        other => return from_refusal(other),
    };
    Reason::Refused.status(why)
}

/// Checks the leases that a desk file adds. Refuses a counter, and returns a warning for each election.
pub(crate) fn check_desk(state: &State, new: &Configuration) -> Result<Vec<String>, Status> {
    let (elections, present) = (state.elections(), &state.trading().configuration);
    let is_added = |lease: &&LeaseName| !present.strategies().any(|strategy| strategy.lease == **lease);

    let mut warnings = Vec::new();
    for lease in new.strategies().map(|strategy| &strategy.lease).filter(is_added) {
        if elections.counters().any(|counter| counter == lease) {
            let why = format!("the lease {lease} is the counter of an election; choose another name");
            return Err(Reason::Invalid.status(why));
        }
        if elections.declared.contains_key(lease) {
            warnings.push(format!(
                "the election {lease} becomes the lease of a strategy, which the role client cannot take or renew"
            ));
        }
    }
    Ok(warnings)
}

pub(crate) async fn list(replica: &Replica) -> Result<v1::ListElectionsResponse, Status> {
    let reading = replica.read().await.map_err(from_read)?;
    let (header, elections) = read_state(replica, &reading, |state, _| {
        let Elections { declared, histories } = &**state.elections();
        let shown = declared.iter().map(|(name, election)| {
            let present = histories.get(name).and_then(History::present);
            v1::Election {
                name: name.to_string(),
                counter: election.counter.as_ref().map(LeaseName::to_string),
                holder: present.map(|grant| grant.holder.clone()),
                token: present.map(|grant| grant.token.as_u64()),
            }
        });
        shown.collect()
    });
    Ok(v1::ListElectionsResponse { header: Some(header), elections })
}

pub(crate) async fn history(replica: &Replica, name: &str) -> Result<v1::ListGrantsResponse, Status> {
    let lease = lease_name(name)?;
    let reading = replica.read().await.map_err(from_read)?;
    let (header, history) =
        read_state(replica, &reading, |state, _| state.elections().histories.get(&lease).cloned());

    let Some(History { since, grants, .. }) = history else {
        let why = format!(
            "{name} has no history: only elections and the leases of strategies do; see `tenure election add`"
        );
        return Err(Reason::NotFound.status(why));
    };
    let show = |Grant { holder, token, from, to, end }| v1::Grant {
        holder,
        token: token.as_u64(),
        from_unix_ms: from.wall_ms,
        to_unix_ms: to.and_then(|to| to.wall_ms),
        end: end.map(|end| end.as_str().to_owned()),
    };
    let grants = grants.into_iter().map(show).collect();
    Ok(v1::ListGrantsResponse { header: Some(header), grants, since_unix_ms: since.wall_ms })
}

/// Returns a warning for each election that nobody holds, that never ends, or that keeps changing hands.
pub(crate) fn notes(state: &State) -> Vec<v1::TradingNote> {
    let (elections, now) = (state.elections(), state.now());
    let warning = |code: Code, name: &LeaseName, what: String, next: &str| v1::TradingNote {
        is_warning: true,
        code: code.as_str().into(),
        what,
        next: format!("{next}; see: tenure lease history {name}"),
        account: None,
        subject: name.to_string(),
    };

    let vacant = elections.declared.keys().filter(|name| elections.is_vacant(name, now)).map(|name| {
        let what = format!("nobody has held the election {name} for {} s", ELECTION_VACANT_MS / 1000);
        // A key that exists and has no holder is blocked.
        let next = match state.get(&name.key()) {
            Some(_) => "wait until its block after the recovery expires",
            None => "start a candidate, or check that it reaches database 0 of this cluster",
        };
        warning(Code::ElectionVacant, name, what, next)
    });
    let is_endless = |name: &&LeaseName| {
        let grant = elections.histories.get(*name).and_then(History::present);
        let is_old = grant.is_some_and(|grant| grant.from.at.plus_ms(ELECTION_VACANT_MS) <= now);
        is_old && state.get(&name.key()).is_some_and(|lock| lock.expires_at.is_none())
    };
    let endless = elections.declared.keys().filter(is_endless).map(|name| {
        let what = format!("the lock of the election {name} has no expiry, so no standby can take over");
        warning(
            Code::ElectionEndless,
            name,
            what,
            "if a move from Redis has closed it, finish the move; otherwise use PEXPIRE",
        )
    });
    let flapping = elections.declared.keys().filter(|name| elections.is_flapping(name, now)).map(|name| {
        let minutes = ELECTION_FLAPPING_WINDOW_MS / 60_000;
        let what =
            format!("the election {name} has lost {ELECTION_FLAPPING_CHANGES} holders in {minutes} minutes");
        warning(Code::ElectionFlapping, name, what, "read the logs of its holders, and check their TTL")
    });
    let most = RISK_NOTES_PER_CODE_MAX;
    vacant.take(most).chain(endless.take(most)).chain(flapping.take(most)).collect()
}

/// Returns each election's time without a holder. `leases` gives the period, its unknown time, and its
/// outages. Those count too: no lock expires in them, but no holder can renew its own.
pub(crate) fn availability(
    elections: &Elections,
    leases: &v1::AvailabilityResponse,
) -> Vec<v1::ElectionAvailability> {
    let period = leases.from_unix_ms..leases.to_unix_ms;
    let as_span = |time: &v1::Outage| span(time.at_unix_ms, time.duration_ms);
    let unknown = Vec::from_iter(leases.unknown.iter().map(as_span));
    let known_ms = |time: &Span| covered_ms(&[overlap(time, &period)], &unknown);

    let declared = elections.histories.iter().filter(|(name, _)| elections.declared.contains_key(name));
    let of_election = |(name, history): (&LeaseName, &History)| {
        let recorded = history.since.wall_ms.unwrap_or(period.end)..period.end;
        let outages = leases.outages.iter().map(|outage| overlap(&as_span(outage), &recorded));
        let vacancies = merged(history.vacancies(period.end).into_iter().chain(outages));

        let vacancies_ms = Vec::from_iter(vacancies.iter().map(known_ms));
        let has_begun_in_period = |grant: &&Grant| grant.from.wall_ms.is_some_and(|ms| period.contains(&ms));
        v1::ElectionAvailability {
            name: name.to_string(),
            recorded_ms: known_ms(&recorded),
            without_holder_ms: vacancies_ms.iter().sum(),
            longest_ms: vacancies_ms.iter().copied().max().unwrap_or(0),
            grants: history.grants.iter().filter(has_begun_in_period).count() as u64,
        }
    };
    declared.map(of_election).collect()
}

#[cfg(test)]
mod tests {
    use domain::elections::Election;
    use domain::elections::history::{End, Moment};
    use domain::{LogTime, Token};

    use super::*;

    #[test]
    fn vacancy_counts_only_known_time_of_period() {
        let at = |wall_ms| Moment { at: LogTime::ZERO, wall_ms: Some(wall_ms) };
        let grant = |from_ms, to_ms| Grant {
            holder: "bot".into(),
            token: Token::from_u64(1).unwrap(),
            from: at(from_ms),
            to: Some(at(to_ms)),
            end: Some(End::Expired),
        };
        let history =
            History { since: at(0), grants: [grant(110, 200), grant(500, 980)].into(), grant_count: 2 };
        let name = LeaseName::new("leader").unwrap();
        let elections = Elections {
            declared: [(name.clone(), Election { counter: None, declared_at: LogTime::ZERO })].into(),
            histories: [(name, history)].into(),
        };

        let unknown = vec![v1::Outage { at_unix_ms: 200, duration_ms: 250, ..Default::default() }];
        let leases =
            v1::AvailabilityResponse { from_unix_ms: 100, to_unix_ms: 1000, unknown, ..Default::default() };
        let [shown] = &availability(&elections, &leases)[..] else { panic!("one election") };

        // 10 ms before the first grant, 50 ms after the unknown time, and 20 ms at the end.
        assert_eq!((shown.recorded_ms, shown.without_holder_ms, shown.longest_ms), (650, 80, 50));
        assert_eq!(shown.grants, 2);

        // An outage that ends after the last grant is one vacancy with the time after it.
        let outages = vec![v1::Outage { at_unix_ms: 900, duration_ms: 90, ..Default::default() }];
        let shown = &availability(&elections, &v1::AvailabilityResponse { outages, ..leases })[0];
        assert_eq!((shown.without_holder_ms, shown.longest_ms), (160, 100));
    }
}
