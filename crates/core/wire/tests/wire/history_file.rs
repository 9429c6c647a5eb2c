//! The records of a history file, with the journal in one pack.

use bytes::Bytes;
use domain::{HistoryEvent, HistoryRecord};
use proptest::collection::vec;
use proptest::prelude::*;
use wire::history_file::PACK_BYTES_MAX;

use crate::any;

fn is_journal(record: &HistoryRecord) -> bool {
    matches!(record.event, HistoryEvent::Journal(_))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn file_survives_round_trip(mut records in vec(any::history_record(), 0..8)) {
        let stored = wire::encode_history_file(&records);
        prop_assert_eq!(&wire::decode_history_file(&stored).unwrap(), &records);

        records.retain(is_journal);
        prop_assert_eq!(wire::decode_journal(&stored).unwrap(), records);
    }

    /// The index points to these bytes, and earlier releases read them.
    #[test]
    fn only_the_journal_is_packed(records in vec(any::history_record(), 0..8)) {
        for (record, stored) in records.iter().zip(wire::encode_history_file(&records)) {
            prop_assert_eq!(stored == wire::encode_history_record(record), !is_journal(record));
        }
    }

    #[test]
    fn pack_must_fit_its_places(record in any::history_record().prop_filter("journal", is_journal)) {
        let stored = wire::encode_history_file(&[record.clone(), record]);
        let (pack, place) = (&stored[0], &stored[1]);

        let truncated = pack.slice(..pack.len() - 1);
        let with_more_places = vec![pack.clone(), place.clone(), place.clone()];
        for damaged in [vec![pack.clone()], vec![place.clone()], with_more_places, vec![truncated, place.clone()]] {
            prop_assert!(wire::decode_journal(&damaged).is_err());
            prop_assert!(wire::decode_history_file(&damaged).is_err());
        }
    }
}

#[test]
fn pack_beyond_its_limit_is_refused() {
    let error_of = |bytes: usize| {
        let pack = [vec![0], zstd::bulk::compress(&vec![0; bytes], 1).unwrap()].concat();
        wire::decode_journal(&[Bytes::from(pack)]).unwrap_err().to_string()
    };

    assert_eq!(error_of(PACK_BYTES_MAX), "JournalPack is truncated or damaged");
    assert_eq!(error_of(PACK_BYTES_MAX + 1), format!("JournalPack: has more than {PACK_BYTES_MAX} bytes"));
}
