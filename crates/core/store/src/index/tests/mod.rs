//! Tests of the index: against a naive model, for the cost of queries in entries, and after crashes.

mod cost;
mod crashes;
mod model;

use super::*;
use crate::RealDisk;
use crate::limits::INDEX_ENTRIES_PER_QUERY_MAX;

/// Parses the index keys from a record, which is readable text in these tests.
fn describe(record: &Bytes) -> Option<RecordKeys> {
    let text = std::str::from_utf8(record).unwrap();
    let mut words = text.split(' ');
    let id = words.next().unwrap().strip_prefix("order-")?.parse().unwrap();
    let time_ms = words.next().unwrap().parse().unwrap();
    let terms = words.map(|word| {
        let (dimension, value) = word.split_once('=').unwrap();
        term(dimension.parse().unwrap(), value)
    });
    Some(RecordKeys { id, time_ms, terms: terms.collect() })
}

fn term(dimension: u8, value: &str) -> Term {
    Term { dimension, value: value.into() }
}

fn encode(indexed: &RecordKeys) -> Bytes {
    let mut text = format!("order-{} {}", indexed.id, indexed.time_ms);
    for term in &indexed.terms {
        text += &format!(" {}={}", term.dimension, String::from_utf8_lossy(&term.value));
    }
    text.into()
}

fn records(texts: &[&'static str]) -> Vec<Bytes> {
    texts.iter().map(|text| Bytes::from_static(text.as_bytes())).collect()
}

/// Adds a file that exists only in the index.
fn add(index: &dyn HistoryIndex, number: u64, records: &[Bytes]) -> SealedFile {
    let file = SealedFile { number, records: records.len() as u64, chain: u128::from(number) };
    index.add(&file, &IndexedRecord::of(number, records, describe)).unwrap();
    file
}

/// Reads all pages of a query. Returns the hits, the number of pages and the number of entries read.
fn query_all_pages(index: &dyn HistoryIndex, query: &IndexQuery) -> (Vec<IndexHit>, usize, usize) {
    let (mut hits, mut pages, mut entries) = (Vec::new(), 0, 0);
    let mut query = query.clone();
    loop {
        let page = index.query(&query).unwrap();
        assert!(page.hits.len() <= query.limit && page.entries <= INDEX_ENTRIES_PER_QUERY_MAX + 100);
        hits.extend(page.hits);
        pages += 1;
        entries += page.entries;
        match page.next {
            Some(next) => query.before = Some(next),
            None => return (hits, pages, entries),
        }
    }
}

fn ids(index: &dyn HistoryIndex, query: &IndexQuery) -> Vec<u64> {
    query_all_pages(index, query).0.iter().map(|hit| hit.id).collect()
}

fn with_terms(terms: &[(u8, &str)]) -> IndexQuery {
    let terms = terms.iter().map(|(dimension, value)| term(*dimension, value)).collect();
    IndexQuery { terms, ..IndexQuery::default() }
}

/// Calls `test` with an empty index in memory, and with one on disk.
fn with_both(test: impl Fn(&dyn HistoryIndex)) {
    let directory = tempfile::tempdir().unwrap();
    test(&MemoryIndex::default());
    test(&FileIndex::new(Arc::new(RealDisk::open(directory.path()).unwrap())));
}

#[test]
fn query_returns_matches_by_descending_id() {
    with_both(|index| {
        assert_eq!(index.verify_after_start(&[]).unwrap(), 0);
        add(index, 1, &records(&["order-5 100 1=main 2=BTC", "audit", "order-7 110 1=main 2=ETH"]));
        add(index, 2, &records(&["order-6 120 1=other 2=BTC", "order-9 130 1=main 2=BTC 2=ETH"]));
        for (query, expected) in [
            (with_terms(&[]), vec![9, 7, 6, 5]),
            (with_terms(&[(1, "main")]), vec![9, 7, 5]),
            (with_terms(&[(1, "main"), (2, "BTC")]), vec![9, 5]),
            (with_terms(&[(2, "BTC"), (2, "ETH")]), vec![9]),
            (with_terms(&[(1, "mai")]), vec![]),
            (with_terms(&[(2, "main")]), vec![]),
            (IndexQuery { times: 100..120, ..with_terms(&[]) }, vec![7, 5]),
            (IndexQuery { times: 101..131, ..with_terms(&[(1, "main")]) }, vec![9, 7]),
            (IndexQuery { times: 120..120, ..with_terms(&[]) }, vec![]),
            (IndexQuery { before: Some(7), ..with_terms(&[]) }, vec![6, 5]),
            (IndexQuery { before: Some(0), ..with_terms(&[]) }, vec![]),
            (IndexQuery { from: 6, ..with_terms(&[]) }, vec![9, 7, 6]),
            (IndexQuery { from: 6, before: Some(9), ..with_terms(&[(1, "main")]) }, vec![7]),
            (IndexQuery { from: 10, ..with_terms(&[]) }, vec![]),
        ] {
            assert_eq!(ids(index, &query), expected, "{query:?}");
            assert_eq!(ids(index, &IndexQuery { limit: 1, ..query }), expected, "page by page");
        }

        let page = index.query(&IndexQuery { limit: 0, before: Some(7), ..with_terms(&[]) }).unwrap();
        assert_eq!((page.hits, page.next, page.entries), (vec![], Some(7), 0));

        let found = index.find(7).unwrap().unwrap();
        assert_eq!((found.time_ms, found.place.file, found.place.record), (110, 1, 2));
        assert_eq!(index.find(8).unwrap(), None);
    });
}

#[test]
fn only_the_next_file_is_added() {
    let index = MemoryIndex::default();
    let file = |number| SealedFile { number, records: 0, chain: 1 };
    assert!(matches!(index.add(&file(1), &[]), Err(Error::Unfit { .. })), "it is not verified");
    assert!(matches!(index.query(&with_terms(&[])), Err(Error::Unfit { .. })));

    index.verify_after_start(&[]).unwrap();
    index.add(&file(1), &[]).unwrap();
    for number in [1, 3] {
        assert!(matches!(index.add(&file(number), &[]), Err(Error::Unfit { .. })));
    }
    index.rebuild().unwrap();
    index.add(&file(1), &[]).unwrap();
}

#[test]
fn segments_merge_at_their_sizes() {
    let index = MemoryIndex::default();
    index.verify_after_start(&[]).unwrap();

    // The number of files added, and the number of segments then. 63 files are 7 segments of 8 and 7 of 1.
    let expected = [(7, 7), (8, 1), (63, 14), (64, 1), (511, 21), (512, 1), (1024, 2)];
    for number in 1..=1024 {
        add(&index, number, &[format!("order-{number} {number} 1=a").into()]);
        if let Some((_, segments)) = expected.iter().find(|(files, _)| *files == number) {
            assert_eq!(index.disk.list(DIRECTORY).unwrap().len(), *segments, "{number} files");
            assert!(ids(&index, &with_terms(&[(1, "a")])).into_iter().eq((1..=number).rev()));
        }
    }
}

#[test]
fn queries_are_answered_while_files_are_added() {
    let file = |number: u64| -> Vec<Bytes> {
        (0..300).map(|at| Bytes::from(format!("order-{} {number} 1=a", at * 20 + number))).collect()
    };
    with_both(|index| {
        index.verify_after_start(&[]).unwrap();
        std::thread::scope(|scope| {
            // The eighth file causes a merge, which replaces segments while queries read them.
            let adding =
                scope.spawn(|| (1..=9).map(|number| add(index, number, &file(number))).collect::<Vec<_>>());
            while !adding.is_finished() {
                let found = ids(index, &with_terms(&[(1, "a")]));
                assert!(found.is_sorted_by(|greater, id| greater > id), "each once, in order: {found:?}");
            }
        });
        assert_eq!(ids(index, &with_terms(&[(1, "a")])).len(), 9 * 300);
    });
}

#[test]
fn record_with_five_terms_takes_121_bytes() {
    let disk = FaultyDisk::new(1);
    let index = FileIndex::new(disk.mount());
    index.verify_after_start(&[]).unwrap();
    let record = |id| Bytes::from(format!("order-{id} {id} 1=main 2=maker 3=BTCUSDT 4=canceled 5=key-{id}"));
    add(&index, 1, &(0..4096).map(record).collect::<Vec<_>>());
    let bytes = disk.bytes(&index.segments_from(1)[0].path).unwrap().len();
    // 40 bytes for the record and 16 for each of five postings, and a little for checksums and zones.
    assert_eq!(bytes.div_ceil(4096), 121);
}
