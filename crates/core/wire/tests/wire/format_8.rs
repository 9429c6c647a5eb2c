//! The formats that this build writes, and the levels that they need.

use domain::orders::command::{OrderAction, StandIn, StopDecision};
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::trading::protection::StopTerms;
use domain::{Action, Command, FeatureLevel, Key, LogTime, Stamp};
use proptest::prelude::*;
use prost::Message;
use wire::{Payload, decode_payload, encode_payload, log, required_level};

use crate::desk::audit;
use crate::format::batch;

fn new_action() -> impl Strategy<Value = Action> {
    let stand_in = (crate::any::trading::position_key(), any::<Option<i64>>())
        .prop_map(|(position, wall_ms)| OrderAction::StandIn(StandIn { position, decision: None, wall_ms }));
    prop_oneof![
        1 => crate::any::trading::suspension_action().prop_map(|action| Action::Trading(Box::new(action))),
        9 => crate::any::journal::action().prop_map(|action| Action::Trading(Box::new(action))),
        1 => crate::any::elections::action(),
        1 => stand_in.prop_map(|action| Action::Order(Box::new(action))),
    ]
}

/// The releases before this one must be able to read a cluster that has not finished its upgrade.
#[test]
fn unserved_levels_take_only_upkeep_and_kill_switch() {
    let switch = TradingAction::SetKillSwitch { subject: Subject::All, engaged: true, audit: audit() };
    for (action, format) in [
        (Action::Tick, 1),
        (Action::Checkpoint, 1),
        (Action::Audit(audit()), 1),
        (Action::Trading(Box::new(switch)), 3),
        (Action::FlushScripts, FeatureLevel::OLDEST_SERVED.0),
        (Action::Take { key: Key::new(0, *b"k") }, FeatureLevel::OLDEST_SERVED.0),
    ] {
        assert_eq!(required_level(&action), FeatureLevel(format.max(3)), "{action:?}");
        let entry = encode_payload(&batch(vec![Command::harmless(action)]));
        assert_eq!(log::Entry::decode(entry).unwrap().version, format);
    }
}

proptest! {
    #[test]
    fn futures_commands_round_trip(
        action in prop_oneof![crate::any::futures::action(), crate::any::futures::protecting_action()]
    ) {
        let batch = batch(vec![Command::harmless(action)]);
        prop_assert_eq!(decode_payload(&encode_payload(&batch)), Ok(batch));
    }

    #[test]
    fn decision_needs_level_9(position in crate::any::trading::position_key(), price in any::<Option<u32>>()) {
        let terms = price.map(|price| StopTerms {
            trader: "ann".parse().unwrap(),
            stop_price: Some(u64::from(price).into()),
            price: None,
            trailing_delta_bps: None,
            working_type: None,
        });
        let request = StandIn { position, decision: Some(StopDecision { terms }), wall_ms: None };
        let action = Action::Order(Box::new(OrderAction::StandIn(request)));
        prop_assert_eq!(required_level(&action), FeatureLevel(9));

        let batch = batch(vec![Command::harmless(action)]);
        prop_assert_eq!(decode_payload(&encode_payload(&batch)), Ok(batch));
    }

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
