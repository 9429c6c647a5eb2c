//! Tests of the commands of a flatten that need format version 7.

use domain::{Command, FeatureLevel, LogTime, Stamp};
use proptest::prelude::*;
use wire::{Payload, decode_payload, encode_payload, required_level};

proptest! {
    #[test]
    fn commands_round_trip_at_level_7(action in crate::any::futures::protecting_action()) {
        prop_assert_eq!(required_level(&action), FeatureLevel(7));

        let stamp = Stamp { term: 1, time: LogTime::ZERO };
        let batch = Payload::Batch { stamp, commands: vec![Command::harmless(action)] };
        prop_assert_eq!(decode_payload(&encode_payload(&batch)).expect("it was just encoded"), batch);
    }
}
