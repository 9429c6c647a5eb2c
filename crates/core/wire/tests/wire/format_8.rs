//! Format 8: the commands on the journal.

use domain::{Action, Command, FeatureLevel, LogTime, Stamp};
use proptest::prelude::*;
use wire::{Payload, decode_payload, encode_payload, required_level};

proptest! {
    #[test]
    fn journal_commands_round_trip(action in crate::any::journal::action()) {
        let action = Action::Trading(Box::new(action));
        prop_assert_eq!(required_level(&action), FeatureLevel(8));

        // The rest of an entry has less than 64 bytes.
        let bytes_max = action.bytes() + 64;
        let stamp = Stamp { term: 1, time: LogTime::ZERO };
        let batch = Payload::Batch { stamp, commands: vec![Command::harmless(action)] };
        let encoded = encode_payload(&batch);
        prop_assert!(encoded.len() <= bytes_max, "{} bytes, and {} were estimated", encoded.len(), bytes_max);
        prop_assert_eq!(decode_payload(&encoded), Ok(batch));
    }
}
