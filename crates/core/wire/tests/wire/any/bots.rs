//! Proptest strategies for the state of leases, and for the records about their bots.

use std::sync::Arc;

use domain::lease_state::{StateKey, StateValue};
use domain::orders::command::{BotState, StateFiles};
use domain::reliability::bot_gaps::{BotGaps, Gap, GapCause, Phase, PresentBot, Progress, StrategyGaps};
use domain::trading::bots::{Bots, Grants, UnsavedOrder};
use domain::trading::lease_loss::Grant;
use domain::{BotAction, StateChange, StateWrite};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::orders::{lease_name, name, order_id, serial};
use super::trading::position_key;
use super::{audit, time, token, value};

pub(super) fn action() -> BoxedStrategy<BotAction> {
    let audit = || audit().prop_map(Box::new);
    let guard = option::of((key(), serial()));
    let write = (lease_name(), token(), guard, option::of(audit()), change(), vec(order_id(), 0..3))
        .prop_map(|(lease, token, guard, clear, change, claimed)| StateWrite {
            lease,
            token,
            guard,
            clear,
            change,
            claimed,
        });

    prop_oneof![
        write.prop_map(BotAction::WriteState),
        (lease_name(), token(), audit()).prop_map(|(lease, token, audit)| BotAction::HandOver {
            lease,
            token,
            audit
        }),
        (order_id(), audit()).prop_map(|(order, audit)| BotAction::Acknowledge { order, audit }),
        (lease_name(), token(), any::<u64>()).prop_map(|(lease, token, id)| BotAction::Disown {
            lease,
            token,
            order: domain::orders::OrderId(domain::Serial(id))
        }),
        (lease_name(), token()).prop_map(|(lease, token)| BotAction::NoteHeldBack { lease, token }),
        (lease_name(), token(), progress()).prop_map(|(lease, token, progress)| BotAction::NoteProgress {
            lease,
            token,
            progress
        }),
    ]
    .boxed()
}

pub(super) fn bot_state() -> BoxedStrategy<BotState> {
    let files = select(vec![StateFiles::None, StateFiles::Saved, StateFiles::Unsaved]);
    let any = (change(), files).prop_map(|(change, files)| BotState { change, files });
    prop_oneof![Just(BotState::default()), any].boxed()
}

pub(super) fn lease_states() -> BoxedStrategy<Vec<(StateKey, StateValue)>> {
    let value = (value(), serial(), time()).prop_map(|(bytes, revision, written_at)| StateValue {
        bytes,
        revision,
        written_at,
    });
    btree_map((lease_name(), key()), value, 0..4).prop_map(Vec::from_iter).boxed()
}

pub(super) fn bots() -> BoxedStrategy<Bots> {
    let grant = (token(), time()).prop_map(|(token, at)| Grant { token, at });
    let grants = (option::of(grant), time(), vec(time(), 0..3), option::of(time())).prop_map(
        |(present, ended_at, failures, looping_until)| Grants { present, ended_at, failures, looping_until },
    );
    let unsaved = (position_key(), token()).prop_map(|(position, token)| UnsavedOrder { position, token });

    (
        btree_map(name(), grants, 0..3),
        btree_map(order_id(), unsaved, 0..3),
        btree_map(lease_name(), token(), 0..3),
    )
        .prop_map(|(grants, unsaved, hand_overs)| Bots { grants, unsaved, hand_overs })
        .boxed()
}

fn key() -> impl Strategy<Value = Arc<str>> {
    ".{1,8}".prop_map(Arc::from)
}

fn change() -> impl Strategy<Value = StateChange> {
    btree_map(key(), option::of(value()), 0..3).prop_map(StateChange)
}

fn progress() -> impl Strategy<Value = Progress> {
    let ended = (select(GapCause::ALL.to_vec()), any::<u64>());
    prop_oneof![
        select(vec![Progress::Starting, Progress::Working]),
        ended.prop_map(|(cause, idle_ms)| Progress::Ended(cause, idle_ms)),
    ]
}

pub(super) fn gaps() -> BoxedStrategy<BotGaps> {
    let phase = select(vec![Phase::Granted, Phase::Starting, Phase::Working, Phase::Ended]);
    let bot =
        (token(), any::<u64>(), phase).prop_map(|(token, ttl_ms, phase)| PresentBot { token, ttl_ms, phase });
    let gap = (select(GapCause::ALL.to_vec()), any::<(i64, u64, Option<i64>)>())
        .prop_map(|(cause, (start_ms, watchdog_ms, end_ms))| Gap { cause, start_ms, watchdog_ms, end_ms });

    let records = (any::<i64>(), option::of(bot), vec(gap, 0..3))
        .prop_map(|(since_ms, bot, gaps)| StrategyGaps { since_ms, bot, gaps: gaps.into() });
    btree_map(name(), records, 0..3).prop_map(BotGaps).boxed()
}
