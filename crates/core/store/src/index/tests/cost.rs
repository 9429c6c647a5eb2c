//! Cost of queries on 100,000 records, in index entries read.
//!
//! `cargo test -p store` runs it. A failure means that a query of closed orders reads more of the index than
//! its hits justify, and would be slow on a large history.

use super::*;

const RECORDS: u64 = 100_000;
const PER_FILE: u64 = 4096;
/// Distance between the ids of two orders: other commands use the serials in between.
const IDS_APART: u64 = 30;

/// Returns one of the test records: one a second, on 7 accounts, of 100 strategies. Strategies with odd
/// numbers never cancel an order.
fn record(number: u64) -> RecordKeys {
    let status = if number.is_multiple_of(2) { "canceled" } else { "filled" };
    let terms = vec![
        term(1, &format!("account-{}", number % 7)),
        term(2, &format!("strategy-{}", number % 100)),
        term(3, status),
    ];
    RecordKeys { id: number * IDS_APART, time_ms: number as i64 * 1000, terms }
}

fn index() -> MemoryIndex {
    let index = MemoryIndex::default();
    index.verify_after_start(&[]).unwrap();
    let numbers: Vec<u64> = (0..RECORDS).collect();
    for (file, numbers) in (1..).zip(numbers.chunks(PER_FILE as usize)) {
        add(&index, file, &numbers.iter().map(|number| encode(&record(*number))).collect::<Vec<_>>());
    }
    index
}

#[test]
fn query_cost_follows_its_hits() {
    let index = index();
    let page =
        |terms: &[(u8, &str)], times: Range<i64>| IndexQuery { times, limit: 100, ..with_terms(terms) };
    let always = i64::MIN..i64::MAX;
    let hour = 3_600_000;
    let long_ago = 10 * hour..10 * hour + 60_000;
    for (query, hits, entries_max) in [
        // For each hit: one step that finds it, and one that confirms it.
        (page(&[], always.clone()), 100, 210),
        (page(&[(1, "account-3")], always.clone()), 100, 310),
        // The shorter list leads: for each of its entries, one of the other list is read. One in seven is a
        // hit.
        (page(&[(1, "account-3"), (2, "strategy-33")], always.clone()), 100, 2_600),
        (page(&[(2, "strategy-33"), (3, "filled")], always.clone()), 100, 610),
        // A minute long ago: zones skip everything newer.
        (page(&[], long_ago.clone()), 60, 1_200),
        (page(&[(3, "filled")], long_ago.clone()), 30, 1_200),
        (page(&[(1, "account-3"), (3, "filled")], long_ago), 4, 1_200),
        // No hits, which is found without reading the whole longer list.
        (page(&[(3, "canceled"), (2, "strategy-33")], always.clone()), 0, 4_100),
        (page(&[(1, "account-8")], always), 0, 4),
        (page(&[], -hour..0), 0, 0),
    ] {
        let answer = index.query(&query).unwrap();
        assert_eq!(answer.hits.len(), hits, "{query:?}");
        assert!(answer.entries <= entries_max, "{} entries for {query:?}", answer.entries);
    }
}

#[test]
fn entry_limit_ends_long_pages() {
    let index = index();

    // Two long lists without a common id: the limit on entries ends the page, and the next one continues
    // there.
    let alternating = with_terms(&[(3, "filled"), (3, "canceled")]);
    let answer = index.query(&alternating).unwrap();
    assert_eq!(answer.hits, []);
    assert!(answer.next.is_some() && answer.entries > INDEX_ENTRIES_PER_QUERY_MAX - 20);
    let (hits, pages, entries) = query_all_pages(&index, &alternating);
    assert_eq!(hits, []);
    assert!(pages <= entries.div_ceil(INDEX_ENTRIES_PER_QUERY_MAX) && entries <= 160_000, "{entries}");

    // All records, in no more pages than the limit requires.
    let (hits, pages, _) = query_all_pages(&index, &IndexQuery::default());
    assert_eq!(hits.len() as u64, RECORDS);
    assert!(pages <= 25, "{pages}");
}
