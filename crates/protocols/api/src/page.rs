//! Builds one page of the list of leases. Its size is limited, because the state is locked meanwhile.
//!
//! A page that reaches a limit ends early, and names the lease after which the next one begins.

use std::ops::Bound;

use consensus::Standbys;
use domain::{LogTime, State};
use wire::{Message, v1};

use crate::lease::{DATABASE, to_wire};
use crate::limits::{LIST_BYTES_MAX, LIST_LOOKS_MAX, LIST_ROWS_MAX};
use crate::{lease_state, standby};

/// Returns the matching leases, and the name after which the next page begins. An empty name means that this
/// is the last page. Skips keys that only the Redis protocol can use: those without a name, with a name that
/// is not UTF-8, or with a value that is not a string.
pub(crate) fn page(
    state: &State,
    clock: LogTime,
    standbys: &Standbys,
    request: &v1::ListRequest,
) -> (Vec<v1::Lease>, String) {
    let v1::ListRequest { prefix, after, limit } = request;
    let limit = if *limit == 0 { LIST_ROWS_MAX } else { (*limit as usize).min(LIST_ROWS_MAX) };

    // Keys are sorted, so those with the prefix are adjacent. A later page resumes among them.
    let from = if after.is_empty() || after < prefix {
        Bound::Included(prefix.as_bytes())
    } else {
        Bound::Excluded(after.as_bytes())
    };

    let mut leases: Vec<v1::Lease> = Vec::new();
    let mut bytes = 0;
    let mut keys_read = 0;
    let mut last_read = "";
    for (key, entry) in state.keys().range(DATABASE, from) {
        if !key.name.starts_with(prefix.as_bytes()) {
            break;
        }
        let Some(name) = std::str::from_utf8(&key.name).ok().filter(|name| !name.is_empty()) else {
            continue;
        };

        // Keys that are no leases fill no page, but reading them also keeps the state locked.
        if keys_read == LIST_LOOKS_MAX {
            return (leases, last_read.to_owned());
        }
        keys_read += 1;
        last_read = name;

        let Ok(lease) = entry.shown_lease(clock) else { continue };
        let mut lease =
            v1::Lease { state_age_ms: lease_state::age_ms(state, clock, name), ..to_wire(name, Some(lease)) };
        standby::add_to(&mut lease, standbys);

        bytes += lease.encoded_len();
        // The first lease is on the page whatever its size, so that each page makes progress.
        if let Some(last) = leases.last()
            && (leases.len() == limit || bytes > LIST_BYTES_MAX)
        {
            let next_after = last.name.clone();
            return (leases, next_after);
        }
        leases.push(lease);
    }
    (leases, String::new())
}

#[cfg(test)]
mod tests {
    use domain::limits::VALUE_BYTES_MAX;
    use domain::{Action, Alteration, Command, Expiry, HashChange, Key, Position, SetCondition};

    use super::*;

    fn state(keys: impl IntoIterator<Item = (u8, Vec<u8>, Vec<u8>)>) -> State {
        let mut state = State::default();
        for (database, name, value) in keys {
            let key = Key::new(database, name);
            let (value, condition, expiry) = (value.into(), SetCondition::Always, Expiry::Never);
            let at = Position { index: 1, offset: 0, term: 1, stamp: None };
            let set = Action::Set { key, value, condition, expiry, previous: false };
            state.apply(at, Command::harmless(set));
        }
        state
    }

    /// Returns the names on each page, up to the last page.
    fn pages(state: &State, prefix: &str, limit: u32) -> Vec<Vec<String>> {
        let mut request = v1::ListRequest { prefix: prefix.into(), after: String::new(), limit };
        let mut pages = Vec::new();
        loop {
            let (leases, next_after) = page(state, LogTime::ZERO, &Standbys::default(), &request);
            pages.push(leases.into_iter().map(|lease| lease.name).collect());
            if next_after.is_empty() {
                return pages;
            }
            assert!(next_after > request.after, "it goes on");
            request.after = next_after;
        }
    }

    #[test]
    fn pages_list_each_lease_in_order() {
        let names = ["a", "b/1", "b/2", "b/3", "c"];
        let keys = names.map(|name| (0, name.into(), b"me".to_vec()));
        let state = state(keys.into_iter().chain([(1, b"b/0".to_vec(), b"me".to_vec())]));
        assert_eq!(pages(&state, "", 2), [vec!["a", "b/1"], vec!["b/2", "b/3"], vec!["c"]]);
        assert_eq!(pages(&state, "b/", 2), [vec!["b/1", "b/2"], vec!["b/3"]]);
        assert_eq!(pages(&state, "b/", 0), [vec!["b/1", "b/2", "b/3"]]);
        assert_eq!(pages(&state, "d", 2), [Vec::<String>::new()]);
        // Begin after a name that has been released since, and after one before the prefix.
        for (after, expected) in [("b/15", "b/2"), ("a", "b/1")] {
            let request = v1::ListRequest { prefix: "b/".into(), after: after.into(), limit: 1 };
            assert_eq!(page(&state, LogTime::ZERO, &Standbys::default(), &request).0[0].name, expected);
        }
    }

    #[test]
    fn list_skips_keys_without_strings() {
        let mut state = state([(0, b"a".to_vec(), b"me".to_vec()), (0, b"c".to_vec(), b"me".to_vec())]);
        let fields = vec![((*b"field").into(), (*b"value").into())];
        let alteration = Alteration::Hash(HashChange::Set { fields, if_absent: false });
        let at = Position { index: 2, offset: 0, term: 1, stamp: None };
        state.apply(at, Command::harmless(Action::Alter { key: Key::new(0, *b"b"), alteration }));
        assert_eq!(state.keys().len(), 3);
        assert_eq!(pages(&state, "", 1), [["a"], ["c"]]);
    }

    #[test]
    fn pages_are_limited_by_rows_and_bytes() {
        let many = state((0..2500).map(|n| (0, format!("{n:04}").into_bytes(), b"me".to_vec())));
        assert_eq!(pages(&many, "", 0).iter().map(Vec::len).collect::<Vec<_>>(), [1000, 1000, 500]);
        // With their names, only 15 holders of 64 KiB fit into the 1 MiB of a page.
        let long = state((0..40).map(|n| (0, format!("{n:02}").into_bytes(), vec![b'x'; VALUE_BYTES_MAX])));
        assert_eq!(pages(&long, "", 0).iter().map(Vec::len).collect::<Vec<_>>(), [15, 15, 10]);
    }

    #[tokio::test]
    async fn standbys_count_towards_a_page() {
        let names = Vec::from_iter((0..200).map(|number| format!("{number:03}")));
        let state = state(names.iter().map(|name| (0, name.clone().into_bytes(), b"me".to_vec())));

        let standbys = Standbys::default();
        for (name, holder) in names.iter().flat_map(|name| (0..16).map(move |holder| (name, holder))) {
            standbys.announce(
                name,
                v1::Standby { holder: holder.to_string(), unfit: "x".repeat(512), ..Default::default() },
            );
        }

        let (leases, next_after) = page(&state, LogTime::ZERO, &standbys, &v1::ListRequest::default());
        assert!(leases.iter().map(Message::encoded_len).sum::<usize>() <= LIST_BYTES_MAX);
        assert_eq!(next_after, leases.last().unwrap().name);
    }

    #[test]
    fn list_skips_names_without_utf8() {
        let names: [&[u8]; 5] = [b"", b"a", b"a\xff", b"a\xff\xff", b"b"];
        let state = state(names.map(|name| (0, name.to_vec(), b"me".to_vec())));
        assert_eq!(pages(&state, "", 1), [["a"], ["b"]]);
    }
}
