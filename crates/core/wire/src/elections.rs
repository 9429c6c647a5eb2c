//! Conversions of elections: the command, and the row with the history of leases.

use domain::elections::history::{End, Grant, History, Moment};
use domain::elections::{Election, ElectionAction, ElectionChange, Elections};
use domain::{Action, LeaseName};

use crate::record::audit_of;
use crate::stored::{Stored, stored, stored_enum, stored_map, stored_message};
use crate::{DecodeError, log};

stored_message! { Elections as log::ElectionsRow { declared, histories } }

stored_map! {
    LeaseName => Election as log::ElectionRow { name => { counter, declared_at: declared_at_ns } }
    LeaseName => History as log::LeaseHistoryRow { name => { since, grants, grant_count } }
}

stored! {
    Grant as log::LeaseGrant { holder, token, from, to, end }
    Moment as log::Moment { at: at_ns, wall_ms }
}

stored_enum! {
    End as LeaseGrantEnd { Released, Failed, Expired, Replaced, Recovery }
}

pub(crate) fn command(ElectionAction { name, change, audit }: &ElectionAction) -> log::ChangeElection {
    let (remove, counter) = match change {
        ElectionChange::Add { counter } => (false, counter.store()),
        ElectionChange::Remove => (true, None),
    };
    log::ChangeElection { name: name.store(), remove, counter, audit: Some(audit.into()) }
}

pub(crate) fn action_of(command: log::ChangeElection) -> Result<Action, DecodeError> {
    let log::ChangeElection { name, remove, counter, audit } = command;
    let change = match (remove, Stored::load("ChangeElection.counter", counter)?) {
        (false, counter) => ElectionChange::Add { counter },
        (true, None) => ElectionChange::Remove,
        (true, Some(_)) => return Err(DecodeError::new("ChangeElection.counter", "a removal has none")),
    };

    let name = Stored::load("ChangeElection.name", name)?;
    let audit = *audit_of("ChangeElection.audit", audit)?;
    Ok(Action::Election(Box::new(ElectionAction { name, change, audit })))
}

#[cfg(test)]
mod tests {
    use domain::limits::{ELECTIONS_MAX, GRANT_HOLDER_BYTES_MAX, GRANTS_MAX, KEY_BYTES_MAX, STRATEGIES_MAX};
    use domain::{LogTime, Token};

    use super::*;
    use crate::long_rows::{PARTS_MAX, elections_parts};

    #[test]
    fn largest_records_fit_their_row() {
        let name = |number: usize| LeaseName::new(&format!("{number:KEY_BYTES_MAX$}")).unwrap();
        let latest = Moment { at: LogTime::MAX, wall_ms: Some(i64::MAX) };
        let grant = Grant {
            holder: "x".repeat(GRANT_HOLDER_BYTES_MAX),
            token: Token::from_u64((1 << 53) - 1).unwrap(),
            from: latest,
            to: Some(latest),
            end: Some(End::Recovery),
        };

        let leases = ELECTIONS_MAX + STRATEGIES_MAX;
        let grants = vec![grant; GRANTS_MAX.div_ceil(leases)].into();
        let history = History { since: latest, grants, grant_count: u64::MAX };
        let election = Election { counter: Some(name(0)), declared_at: LogTime::MAX };
        let elections = Elections {
            declared: (0..ELECTIONS_MAX).map(|number| (name(number), election.clone())).collect(),
            histories: (0..leases).map(|number| (name(number), history.clone())).collect(),
        };
        assert!(elections_parts(&elections).count() <= PARTS_MAX as usize);
    }
}
