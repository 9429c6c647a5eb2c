//! Format 8: the commands on the journal, on stand-in stops, on suspensions and on elections.

use domain::orders::command::{OrderAction, StandIn};
use domain::{Action, Command, FeatureLevel, LogTime, Stamp};
use proptest::prelude::*;
use wire::{Payload, decode_payload, encode_payload, required_level};

fn new_action() -> impl Strategy<Value = Action> {
    let stand_in = (crate::any::trading::position_key(), any::<Option<i64>>())
        .prop_map(|(position, wall_ms)| OrderAction::StandIn(StandIn { position, wall_ms }));
    prop_oneof![
        1 => crate::any::trading::suspension_action().prop_map(|action| Action::Trading(Box::new(action))),
        9 => crate::any::journal::action().prop_map(|action| Action::Trading(Box::new(action))),
        1 => crate::any::elections::action(),
        1 => stand_in.prop_map(|action| Action::Order(Box::new(action))),
    ]
}

proptest! {
    #[test]
    fn new_commands_round_trip(action in new_action()) {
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
