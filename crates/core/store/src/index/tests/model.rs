//! Property tests: with random files, the index answers random queries like a full scan.
//!
//! `cargo test -p store` runs them. A failure means that a query of closed orders can miss an order or return
//! a wrong one; the test prints the smallest example.

use super::*;
use proptest::prelude::*;
use std::collections::BTreeMap;

/// Returns ids that are dense, sparse, or far above 32 bits.
fn id() -> impl Strategy<Value = u64> {
    prop_oneof![0..500_u64, (0..12_u64).prop_map(|n| n * 250), (0..12_u64).prop_map(|n| n << 35)]
}

fn indexed() -> impl Strategy<Value = RecordKeys> {
    let term = (0..3_u8, 0..3_u8).prop_map(|(dimension, value)| term(dimension, &format!("v{value}")));
    let time = prop_oneof![9 => 0..40_i64, 1 => Just(NO_TIME)];
    (id(), time, proptest::collection::vec(term, 0..4)).prop_map(|(id, time_ms, terms)| RecordKeys {
        id,
        time_ms,
        terms,
    })
}

/// Returns numbered history files. No id occurs twice.
fn files() -> impl Strategy<Value = Vec<(u64, Vec<RecordKeys>)>> {
    proptest::collection::vec(proptest::collection::vec(indexed(), 0..40), 1..20).prop_map(|mut files| {
        let mut ids = BTreeSet::new();
        files.iter_mut().for_each(|records| records.retain(|record| ids.insert(record.id)));
        (1..).zip(files).collect()
    })
}

fn query() -> impl Strategy<Value = IndexQuery> {
    let before = proptest::option::of(id());
    let from = prop_oneof![2 => Just(0), 1 => id()];
    (indexed(), 0..40_i64, before, from, 1..9_usize).prop_map(|(like, length, before, from, limit)| {
        IndexQuery {
            terms: like.terms.into_iter().take(2).collect(),
            times: if length < 20 { like.time_ms..like.time_ms + length } else { i64::MIN..i64::MAX },
            before,
            from,
            limit,
        }
    })
}

/// Returns each record by its id, with its position.
fn model(files: &[(u64, Vec<RecordKeys>)]) -> BTreeMap<u64, (u64, u32, &RecordKeys)> {
    let mut by_id = BTreeMap::new();
    for (file, records) in files {
        for (number, keys) in (0_u32..).zip(records) {
            by_id.insert(keys.id, (*file, number, keys));
        }
    }
    by_id
}

/// Adds the files to the index, and compares each query and the lookup of each id with a full scan.
fn check(index: &dyn HistoryIndex, files: &[(u64, Vec<RecordKeys>)], queries: &[IndexQuery]) {
    index.verify_after_start(&[]).unwrap();
    let mut sealed = Vec::new();
    for (number, records) in files {
        sealed.push(add(index, *number, &records.iter().map(encode).collect::<Vec<_>>()));
    }
    assert_eq!(index.verify_after_start(&sealed).unwrap(), sealed.len() as u64);

    let known = model(files);
    for query in queries {
        let matches_query = |id: &u64, record: &RecordKeys| {
            query.before.is_none_or(|before| *id < before)
                && *id >= query.from
                && query.times.contains(&record.time_ms)
                && query.terms.iter().all(|term| record.terms.contains(term))
        };
        let expected: Vec<_> =
            known.iter().rev().filter(|(id, (_, _, record))| matches_query(id, record)).collect();

        let (hits, ..) = query_all_pages(index, query);
        let found: Vec<_> = hits.iter().map(|hit| (hit.id, hit.place.file, hit.place.record)).collect();
        let wanted: Vec<_> = expected.iter().map(|(id, (file, record, _))| (**id, *file, *record)).collect();
        assert_eq!(found, wanted, "{query:?}");
    }

    for (id, (file, record, keys)) in known {
        let found = index.find(id).unwrap().unwrap();
        assert_eq!((found.place.file, found.place.record, found.time_ms), (file, record, keys.time_ms));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn index_equals_full_scan(
        files in files(),
        queries in proptest::collection::vec(query(), 1..20),
    ) {
        check(&MemoryIndex::default(), &files, &queries);
    }
}
