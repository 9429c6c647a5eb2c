//! Tests of what needs format version 6. An older node would read these commands without their new fields.

use domain::orders::id::Tag;
use domain::trading::command::TradingAction;
use domain::trading::{Day, Draft, Subject};
use domain::{Action, Command, FeatureLevel, Fingerprint, IdempotencyKey, Key, LogTime, RequestId, Stamp};
use proptest::prelude::*;
use prost::Message;
use wire::{Payload, encode_payload, log, required_level, required_level_of_command};

use crate::desk::{audit, draft};

/// Returns the command that configures the example desk after `change`. Without a change it needs no level
/// above 3.
pub(crate) fn configure(change: fn(&mut Draft)) -> Action {
    let mut draft = draft();
    change(&mut draft);
    let tag = Tag::parse("desk").expect("four characters");
    Action::Trading(Box::new(TradingAction::Configure { draft, expected: None, tag, audit: audit() }))
}

/// Returns the release of a lease. `is_failure` is new in format 6.
fn release(is_failure: bool) -> Action {
    Action::Release {
        key: Key::new(0, b"desk".as_slice()),
        holder: (*b"bot").into(),
        token: None,
        is_failure,
    }
}

/// Returns a kill switch that cancels all orders. `keep_stops` is new in format 6.
fn kill(keep_stops: bool) -> Action {
    Action::Trading(Box::new(TradingAction::KillAndCancel {
        subject: Subject::All,
        keep_stops,
        all_stops: false,
        audit: audit(),
        flatten: false,
    }))
}

#[test]
fn new_fields_need_level_6() {
    for action in [
        configure(|draft| draft.accounts[0].limits.limit_exits = Some(true)),
        configure(|draft| draft.strategies[0].limits.long_only = Some(true)),
        configure(|draft| draft.strategies[0].keep_stops = true),
        configure(|draft| draft.strategies[0].standbys_min = 1),
        configure(|draft| draft.accounts[0].close_on_unknown = true),
        Action::AcceptFewerVoters { audit: audit() },
        Action::RecordDiskLow(false),
        Action::MoveElement {
            from: Key::new(0, *b"a"),
            from_side: domain::Side::Left,
            to: Key::new(0, *b"b"),
            to_side: domain::Side::Right,
        },
        release(true),
        Action::Transaction { guards: Vec::new(), actions: vec![release(true)] },
        kill(true),
        Action::Trading(Box::new(TradingAction::KillAndCancel {
            subject: Subject::All,
            keep_stops: false,
            all_stops: false,
            flatten: true,
            audit: audit(),
        })),
        Action::Trading(Box::new(TradingAction::SetDay { day: Day(1), audit: audit() })),
    ] {
        assert_eq!(required_level(&action), FeatureLevel(6), "{action:?}");
    }
}

proptest! {
    #[test]
    fn futures_commands_need_level_6(action in crate::any::futures::action()) {
        prop_assert_eq!(required_level(&action), FeatureLevel(6));
    }
}

#[test]
fn commands_without_new_fields_keep_their_level() {
    for action in [configure(|_| ()), release(false), kill(false)] {
        assert!(required_level(&action) < FeatureLevel(6), "{action:?}");
    }
}

/// The same old command needs level 6, and is written in format 6, only if its request id has a fingerprint.
/// Otherwise it has format 1 and level 3, the lowest level.
#[test]
fn fingerprint_needs_level_6() {
    for (fingerprint, level, format) in [(Some(Fingerprint::of(b"release")), 6, 6), (None, 3, 1)] {
        let once = IdempotencyKey { id: RequestId::Client([7; 16]), valid_until: LogTime::ZERO, fingerprint };
        let command = Command { once: Some(once), action: release(false) };
        assert_eq!(required_level_of_command(&command), FeatureLevel(level));

        let batch = Payload::Batch { stamp: Stamp { term: 1, time: LogTime::ZERO }, commands: vec![command] };
        assert_eq!(log::Entry::decode(encode_payload(&batch)).expect("it was just encoded").version, format);
    }
}
