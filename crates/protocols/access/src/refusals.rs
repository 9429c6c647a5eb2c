//! Requests that a node would refuse if rights were enforced, for the dry run; and the rate limit for audit
//! records of denials.
//!
//! Beyond the limits, refusals are only counted as missing.

use std::collections::BTreeMap;
use std::net::IpAddr;

use domain::UserName;
use parking_lot::Mutex;

use crate::Caller;
use crate::limits::{DENIAL_RECORD_PAUSE_MS, DENIAL_RECORDS_MAX, REFUSALS_MAX};

/// Requests of one client that would be refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WouldBeRefused {
    /// `None`: the client did not log in.
    pub user: Option<UserName>,
    pub address: Option<IpAddr>,
    pub request: String,
    /// Reason for the last one.
    pub reason: String,
    pub count: u64,
    pub last_ms: i64,
}

/// The user, its address, and the name of its request.
type Client = (Option<UserName>, Option<IpAddr>, String);

fn client(caller: &Caller) -> Client {
    let user = caller.login.as_ref().map(|login| login.user.clone());
    (user, caller.address, caller.request.to_string())
}

#[derive(Default)]
pub(crate) struct Refusals {
    counted: Mutex<Counted>,
    /// Time of the last audit record for each client and act.
    recorded: Mutex<BTreeMap<Client, i64>>,
}

#[derive(Default)]
struct Counted {
    rows: BTreeMap<Client, Row>,
    is_truncated: bool,
}

struct Row {
    reason: String,
    count: u64,
    last_ms: i64,
}

impl Refusals {
    /// Counts a request that would be refused. A full table takes no new client, and is marked as truncated.
    pub(crate) fn count(&self, caller: &Caller, reason: &str, now_ms: i64) {
        let mut counted = self.counted.lock();
        let client = client(caller);
        if counted.rows.len() >= REFUSALS_MAX && !counted.rows.contains_key(&client) {
            counted.is_truncated = true;
            return;
        }

        let row = counted.rows.entry(client).or_insert(Row { reason: String::new(), count: 0, last_ms: 0 });
        row.count += 1;
        row.last_ms = now_ms;
        if row.reason != reason {
            reason.clone_into(&mut row.reason);
        }
    }

    /// Returns all requests counted since the start of the node, and whether some are missing.
    pub(crate) fn list(&self) -> (Vec<WouldBeRefused>, bool) {
        let counted = self.counted.lock();
        let rows = counted.rows.iter().map(|((user, address, request), row)| WouldBeRefused {
            user: user.clone(),
            address: *address,
            request: request.clone(),
            reason: row.reason.clone(),
            count: row.count,
            last_ms: row.last_ms,
        });
        (rows.collect(), counted.is_truncated)
    }

    /// Returns whether the denial of an act, which is a request and its subject, is to be written to the
    /// audit history now. If so, the same denial is not written again for [`DENIAL_RECORD_PAUSE_MS`].
    pub(crate) fn is_recorded(&self, caller: &Caller, act: String, now_ms: i64) -> bool {
        let mut recorded = self.recorded.lock();

        // The wall clock can be set back, so an entry that lies far in the future expires too.
        recorded.retain(|_, at_ms| (now_ms - *at_ms).abs() < DENIAL_RECORD_PAUSE_MS);

        let (user, address, _) = client(caller);
        let client = (user, address, act);
        if recorded.contains_key(&client) || recorded.len() >= DENIAL_RECORDS_MAX {
            return false;
        }
        recorded.insert(client, now_ms);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_recorded(refusals: &Refusals, act: &str, now_ms: i64) -> bool {
        refusals.is_recorded(&Caller::default(), act.to_owned(), now_ms)
    }

    fn caller(request: &str) -> Caller {
        Caller { request: request.to_owned().into(), ..Caller::default() }
    }

    #[test]
    fn repeated_denial_is_recorded_once_a_minute() {
        let refusals = Refusals::default();
        assert!(is_recorded(&refusals, "a", 0));
        assert!(!is_recorded(&refusals, "a", DENIAL_RECORD_PAUSE_MS - 1));
        assert!(is_recorded(&refusals, "b", 1));
        assert!(is_recorded(&refusals, "a", DENIAL_RECORD_PAUSE_MS));
        let recorded = (0..1000).filter(|number| is_recorded(&refusals, &number.to_string(), 2));
        assert!(recorded.count() < DENIAL_RECORDS_MAX);
    }

    #[test]
    fn dry_run_is_limited() {
        let refusals = Refusals::default();
        for number in 0..=REFUSALS_MAX {
            refusals.count(&caller(&number.to_string()), "why", 7);
        }
        refusals.count(&caller("0"), "why", 8);
        let (rows, is_truncated) = refusals.list();
        assert!(is_truncated && rows.len() == REFUSALS_MAX);
        let first = rows.iter().find(|row| row.request == "0").unwrap();
        assert_eq!((first.count, first.last_ms), (2, 8));
    }
}
