//! Keys that are blocked after a recovery: no command but a flush changes a lock before it expires, and no
//! command blocks another key.

use std::collections::BTreeMap;

use domain::limits::{LOCK_TTL_MS_MAX, TTL_MS_MAX};
use domain::orders::Tag;
use domain::trading::command::TradingAction;
use domain::{
    Action, Alteration, Answer, Audit, Command, Entry, Epoch, EpochShare, ExpireCondition, Expiry,
    FeatureLevel, HashChange, Key, ListChange, Position, Refusal, Score, ScoreCondition, Scratch, SetChange,
    SetCondition, Side, SortedSetChange, Stamp, State, level,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::desk::{lease_name, standard_draft};
use crate::desk_properties::trading;
use crate::log::action;
use crate::words::{parse_key, text};

const TTL_MS: u64 = 10_000;
const LONG_TTL_MS: u64 = LOCK_TTL_MS_MAX + 1;
const EXPIRY: Expiry = Expiry::InMs(TTL_MS as i64);
const BLOCKED: Answer = Answer::Refused(Refusal::Blocked);

#[derive(Clone)]
struct Log(State);

impl Log {
    /// Returns a state in which a recovery has followed these actions.
    fn recovered(level: FeatureLevel, actions: impl IntoIterator<Item = Action>) -> Self {
        let mut log = Self(State::default());
        log.apply(0, Action::RaiseLevel { level, audit: audit() });
        for action in actions {
            log.apply(0, action);
        }
        log.apply(0, Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() });
        log
    }

    /// Returns a recovered state with the blocked lease `lock`, and the key `data` without an expiry.
    fn with_lock(level: FeatureLevel) -> Self {
        Self::recovered(level, [set("lock", "a", EXPIRY), set("data", "a", Expiry::Never)])
    }

    fn apply(&mut self, after_ms: u64, action: Action) -> Answer {
        let stamp = Some(Stamp { term: 1, time: self.0.now().plus_ms(after_ms) });
        self.0.apply(Position { index: 1, offset: 0, term: 1, stamp }, Command::harmless(action)).answer
    }

    /// Returns the keys that expire and have a token of an earlier epoch.
    fn blocked(&self) -> BTreeMap<Key, Entry> {
        let is_blocked = |entry: &Entry| entry.expires_at.is_some() && entry.token.epoch() < self.0.epoch();
        let blocked = self.0.keys().iter().filter(|(_, entry)| is_blocked(entry));
        blocked.map(|(key, entry)| (key.clone(), entry.clone())).collect()
    }
}

fn audit() -> Box<Audit> {
    let [actor, action, subject, reason] = ["ann", "recover", "", "a test"].map(String::from);
    Box::new(Audit { wall_ms: 0, actor, action, subject, reason })
}

fn set(key: &str, value: &str, expiry: Expiry) -> Action {
    set_if(key, value, expiry, SetCondition::Always)
}

fn set_if(key: &str, value: &str, expiry: Expiry, condition: SetCondition) -> Action {
    Action::Set { key: parse_key(key), value: text(value), condition, expiry, previous: false }
}

fn set_both(if_none_exist: bool) -> Action {
    let pairs = vec![(parse_key("data"), text("b")), (parse_key("lock"), text("b"))];
    Action::SetMany { pairs, if_none_exist }
}

fn copy(from: &str, to: &str, if_absent: bool, moves: bool) -> Action {
    Action::Copy { from: parse_key(from), to: parse_key(to), if_absent, moves }
}

fn expire(key: &str) -> Action {
    expire_in(key, TTL_MS)
}

fn expire_in(key: &str, ttl_ms: u64) -> Action {
    let expiry = Expiry::InMs(ttl_ms as i64);
    Action::Expire { key: parse_key(key), expiry, condition: ExpireCondition::Always, holder: None }
}

fn acquire(key: &str, ttl_ms: u64) -> Action {
    Action::Acquire { key: parse_key(key), holder: text("5"), ttl_ms, take_over: false }
}

fn desk_with_lease(lease: &str) -> Action {
    let mut draft = standard_draft();
    draft.strategies[0].lease = lease_name(lease);
    trading(TradingAction::Configure { draft, expected: None, tag: Tag::of(0), audit: audit() })
}

/// Logs of level 6 must replay as they first ran, so there each of these commands still ends the block.
#[test]
fn write_of_blocked_key_is_refused() {
    for write in [
        set("lock", "b", EXPIRY),
        set("lock", "a", Expiry::InMs(1)),
        set_if("lock", "", Expiry::InMs(0), SetCondition::IfEqual(text("a"))),
        set_both(false),
        Action::Take { key: parse_key("lock") },
        copy("lock", "other", false, true),
        copy("data", "lock", false, false),
    ] {
        let mut log = Log::with_lock(level::BLOCKED_KEYS_STAY);
        let keys = log.0.image().keys;
        assert_eq!(log.apply(0, write.clone()), BLOCKED, "{write:?}");
        assert_eq!(log.0.image().keys, keys);

        let mut old = Log::with_lock(FeatureLevel(6));
        old.apply(0, write.clone());
        old.apply(1, Action::Tick);
        assert!(old.blocked().is_empty(), "{write:?}");
    }
}

#[test]
fn key_that_outlives_locks_can_be_written() {
    let written = Answer::Set { written: true, previous: None };
    for (ttl_ms, answer) in [(LOCK_TTL_MS_MAX, BLOCKED), (LONG_TTL_MS, written)] {
        let expiry = Expiry::InMs(ttl_ms as i64);
        let mut log = Log::recovered(level::BLOCKED_KEYS_STAY, [set("cache", "a", expiry)]);
        assert_eq!(log.apply(0, set("cache", "b", expiry)), answer);
    }
}

/// A counter that `SET NX` has created is data from its first change on, and so is the copy of a lease.
#[test]
fn only_the_acquired_value_is_a_lease() {
    let increment = Action::Increment { key: parse_key("k"), by: 1 };
    for creation in [
        [set_if("k", "0", Expiry::InMs(LONG_TTL_MS as i64), SetCondition::IfAbsent), increment],
        [acquire("l", LONG_TTL_MS), copy("l", "k", false, false)],
    ] {
        let mut log = Log::recovered(level::BLOCKED_KEYS_STAY, creation);
        assert_eq!(log.apply(0, set("k", "b", EXPIRY)), Answer::Set { written: true, previous: None });
    }
}

/// The record is a part of the digest, which a node of an older build must compute too.
#[test]
fn level_6_records_no_acquisition() {
    for creation in known_leases(LONG_TTL_MS) {
        let log = Log::recovered(FeatureLevel(6), creation);
        assert!(log.0.keys().iter().all(|(_, entry)| !entry.is_acquired));
    }
}

/// The client of a script gets the replies of the scratch copy.
#[test]
fn scratch_copy_blocks_every_known_lease() {
    for creation in known_leases(LONG_TTL_MS) {
        let log = Log::recovered(level::BLOCKED_KEYS_STAY, creation.clone());
        let mut scratch = Scratch::new(&log.0, log.0.now());
        scratch.copy(&parse_key("k"), &log.0);
        assert_eq!(scratch.run(set("k", "b", EXPIRY)), BLOCKED, "{creation:?}");
    }
}

/// A client that renews with `GETEX` would take its own name in the answer for a renewal.
#[test]
fn getex_of_blocked_key_is_refused() {
    let mut log = Log::with_lock(level::BLOCKED_KEYS_STAY);
    assert_eq!(log.apply(0, Action::Touch { key: parse_key("lock"), expiry: EXPIRY }), BLOCKED);
}

#[test]
fn harmless_commands_keep_their_answers() {
    let not_written = Answer::Set { written: false, previous: None };
    for (command, answer) in [
        (set_if("lock", "b", EXPIRY, SetCondition::IfAbsent), not_written.clone()),
        (set_if("lock", "b", EXPIRY, SetCondition::IfEqual(text("b"))), not_written),
        (set_both(true), Answer::Changed(false)),
        (copy("data", "lock", true, true), Answer::Changed(false)),
        (copy("lock", "other", false, false), Answer::Changed(true)),
        (expire("lock"), Answer::Changed(false)),
        (Action::Remove { keys: vec![parse_key("lock"), parse_key("data")], holder: None }, Answer::Count(1)),
    ] {
        let mut log = Log::with_lock(level::BLOCKED_KEYS_STAY);
        assert_eq!(log.apply(0, command.clone()), answer, "{command:?}");
    }
}

#[test]
fn expiry_or_flush_ends_a_block() {
    let mut log = Log::with_lock(level::BLOCKED_KEYS_STAY);
    let mut flushed = log.clone();
    let written = Answer::Set { written: true, previous: None };

    assert_eq!(log.apply(TTL_MS - 1, set("lock", "b", EXPIRY)), BLOCKED);
    assert_eq!(log.apply(1, set("lock", "b", EXPIRY)), written);

    flushed.apply(0, Action::Flush { database: Some(0), audit: audit() });
    assert_eq!(flushed.apply(0, set("lock", "b", EXPIRY)), written);
}

/// At level 6 the key keeps its old token, and so counts as blocked.
#[test]
fn first_expiry_blocks_no_old_key() {
    let renew =
        Action::Renew { key: parse_key("data"), holder: text("a"), token: None, ttl_ms: Some(TTL_MS) };
    for command in [expire("data"), set("data", "a", EXPIRY), renew] {
        for (level, is_blocked) in [(FeatureLevel(6), true), (level::BLOCKED_KEYS_STAY, false)] {
            let mut log = Log::with_lock(level);
            log.apply(0, command.clone());
            assert_eq!(log.blocked().contains_key(&parse_key("data")), is_blocked, "{command:?}");
        }
    }
}

/// Returns actions for each type of value that give the key `k` that type and this TTL, in two databases. The
/// generator of actions uses the names `k` and `l`: `l` gets the same type, without an expiry.
fn keys_of_each_type(ttl_ms: u64) -> Vec<Vec<Action>> {
    let score = Score::new(1.0).expect("a number");
    let collections = [
        Alteration::Hash(HashChange::Set { fields: vec![(text("a"), text("5"))], if_absent: false }),
        Alteration::List(ListChange::Push { side: Side::Left, elements: vec![text("a")], if_present: false }),
        Alteration::Set(SetChange::Add { members: vec![text("a")] }),
        Alteration::SortedSet(SortedSetChange::Add {
            members: vec![(score, text("a"))],
            condition: ScoreCondition::Always,
            counts_changed: false,
        }),
    ];
    let creations = collections.map(|alteration| Action::Alter { key: parse_key("l"), alteration });

    let with_copies = |creation: Action| {
        vec![creation, copy("l", "k", false, false), expire_in("k", ttl_ms), copy("k", "1/k", false, false)]
    };
    creations.into_iter().chain([set("l", "5", Expiry::Never)]).map(with_copies).collect()
}

/// Returns actions for each way in which the key `k` becomes known as a lease with this TTL.
fn known_leases(ttl_ms: u64) -> Vec<Vec<Action>> {
    let expiry = Expiry::InMs(ttl_ms as i64);
    let renew = Action::Renew { key: parse_key("k"), holder: text("5"), token: None, ttl_ms: None };
    vec![
        vec![acquire("k", ttl_ms)],
        vec![acquire("k", TTL_MS), set("k", "5", expiry)],
        vec![set("k", "5", expiry), renew],
        vec![set_if("k", "5", expiry, SetCondition::IfAbsent)],
        vec![set_if("k", "5", Expiry::Never, SetCondition::IfAbsent), expire_in("k", ttl_ms)],
        vec![set("k", "5", expiry), desk_with_lease("k")],
    ]
}

/// Whether the action may change the blocked keys: a flush ends blocks, and a recovery begins them.
fn is_exempt(action: &Action) -> bool {
    match action {
        Action::Transaction { actions, .. } => actions.iter().any(is_exempt),
        _ => matches!(action, Action::Flush { .. } | Action::BeginEpoch { .. }),
    }
}

proptest! {
    /// Applies random commands of every kind, alone and in transactions, while no time passes.
    #[test]
    fn no_command_changes_a_blocked_lock(
        ttl_ms in select(vec![1, TTL_MS, LOCK_TTL_MS_MAX, LONG_TTL_MS, TTL_MS_MAX as u64]),
        actions in vec(action(), 1..40),
    ) {
        let mut locks = known_leases(ttl_ms);
        if ttl_ms <= LOCK_TTL_MS_MAX {
            locks.extend(keys_of_each_type(ttl_ms));
        }

        for creation in locks {
            let mut log = Log::recovered(level::BLOCKED_KEYS_STAY, creation.clone());
            let blocked = log.blocked();
            prop_assert!(blocked.contains_key(&parse_key("k")), "{:?}", creation);

            for action in actions.iter().filter(|action| !is_exempt(action)) {
                log.apply(0, action.clone());
                prop_assert_eq!(&log.blocked(), &blocked, "{:?} after {:?}", action, creation);
            }
        }
    }
}
