//! The state of leases: only the present token writes it, a change happens whole or not at all, and each
//! limit holds at its value.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::limits::{
    ALL_STATE_BYTES_MAX, LEASE_STATE_BYTES_MAX, STATE_CHANGE_BYTES_MAX, STATE_CHANGE_KEYS_MAX,
    STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX, STATE_VALUE_BYTES_MIN,
};
use domain::{
    Action, Answer, Audit, BotAction, Command, Position, Refusal, Serial, Stamp, State, StateChange,
    StateWrite, Token, level,
};
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use crate::desk::lease_name;
use crate::words::text;

const TTL_MS: u64 = 1_000;
const LEASES: [&str; 2] = ["grid", "grid2"];

struct Log(State);

impl Log {
    fn new() -> Self {
        let mut log = Self(State::default());
        log.apply(0, Action::RaiseLevel { level: level::STANDBYS, audit: audit() });
        log
    }

    fn apply(&mut self, after_ms: u64, action: Action) -> Answer {
        let stamp = Some(Stamp { term: 1, time: self.0.now().plus_ms(after_ms) });
        self.0.apply(Position { index: 1, offset: 0, term: 1, stamp }, Command::harmless(action)).answer
    }

    /// Begins a new grant, which ends the former one.
    fn take(&mut self, lease: &str) -> Token {
        let key = lease_name(lease).key();
        match self.apply(0, Action::Acquire { key, holder: text("bot"), ttl_ms: TTL_MS, take_over: true }) {
            Answer::Lease { granted: true, lease: Some(lease) } => lease.token,
            other => panic!("{other:?}"),
        }
    }

    fn send(&mut self, write: StateWrite) -> Answer {
        self.apply(0, Action::Bot(Box::new(BotAction::WriteState(write))))
    }

    /// Takes the lease, and writes values of these keys and lengths in one change.
    fn set(&mut self, lease: &str, values: impl IntoIterator<Item = (String, usize)>) -> Result<(), Refusal> {
        let token = self.take(lease);
        let change = values.into_iter().map(|(key, bytes)| (key.into(), Some(vec![7; bytes].into())));
        match self.send(write(lease, token, StateChange(change.collect()))) {
            Answer::Lease { granted: true, .. } => Ok(()),
            Answer::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }

    /// Writes values of the greatest size that take `bytes` together.
    fn fill(&mut self, lease: &str, bytes: usize) {
        for number in 0..bytes / STATE_VALUE_BYTES_MAX {
            assert_eq!(self.set(lease, [large_value(number)]), Ok(()));
        }
    }
}

fn audit() -> Box<Audit> {
    let [actor, action, subject, reason] = ["ann", "state", "", "a test"].map(String::from);
    Box::new(Audit { wall_ms: 0, actor, action, subject, reason })
}

fn write(lease: &str, token: Token, change: StateChange) -> StateWrite {
    StateWrite { lease: lease_name(lease), token, guard: None, clear: None, change, claimed: Vec::new() }
}

/// Returns a key and the length of a value that take [`STATE_VALUE_BYTES_MAX`] together.
fn large_value(number: usize) -> (String, usize) {
    let key = format!("{number:08}");
    let bytes = STATE_VALUE_BYTES_MAX - key.len();
    (key, bytes)
}

/// Each pair has a change at a limit and one just beyond: the shortest and the longest key, the longest
/// value, the number of keys, and the total size.
#[test]
fn change_is_limited() {
    let key = |bytes| vec![("k".repeat(bytes), 1)];
    let value = |bytes| vec![("k".to_owned(), bytes)];
    let keys = |count| Vec::from_iter((0..count).map(|number| (format!("{number}"), 0)));
    let whole = || (0..STATE_CHANGE_BYTES_MAX / STATE_VALUE_BYTES_MAX).map(large_value);

    for (at_limit, beyond) in [
        (key(1), key(0)),
        (key(STATE_KEY_BYTES_MAX), key(STATE_KEY_BYTES_MAX + 1)),
        (value(STATE_VALUE_BYTES_MAX), value(STATE_VALUE_BYTES_MAX + 1)),
        (keys(STATE_CHANGE_KEYS_MAX), keys(STATE_CHANGE_KEYS_MAX + 1)),
        (whole().collect(), whole().chain(value(0)).collect()),
    ] {
        let mut log = Log::new();
        assert_eq!(log.set("grid", beyond), Err(Refusal::TooLarge));
        assert!(log.0.lease_states().is_empty());
        assert_eq!(log.set("grid", at_limit), Ok(()));
    }
}

/// First one lease is full, and then all state.
#[test]
fn full_state_evicts_nothing_and_can_shrink() {
    let small = || [("small".to_owned(), 0)];
    let mut log = Log::new();

    log.fill("grid", LEASE_STATE_BYTES_MAX);
    assert_eq!(log.set("grid", small()), Err(Refusal::Full));

    log.fill("trend", ALL_STATE_BYTES_MAX - LEASE_STATE_BYTES_MAX);
    assert_eq!(log.set("swing", small()), Err(Refusal::Full));
    assert_eq!(log.0.lease_states().size(), ALL_STATE_BYTES_MAX);

    // A value can still be replaced. A shorter one frees just the room that the smallest value counts for.
    let (key, bytes) = large_value(0);
    assert_eq!(log.set("grid", [(key.clone(), bytes)]), Ok(()));
    assert_eq!(log.set("grid", [(key, bytes - STATE_VALUE_BYTES_MIN)]), Ok(()));
    assert_eq!(log.set("swing", small()), Ok(()));
    assert_eq!(log.0.lease_states().size(), ALL_STATE_BYTES_MAX);

    // A write that clears its lease first has the room of the cleared values, and no more.
    let mut clear_and_set = |lease: &str, keys: &[&str]| {
        let change = StateChange(keys.iter().map(|key| (Arc::from(*key), Some(text("v")))).collect());
        let write = StateWrite { clear: Some(audit()), ..write(lease, log.take(lease), change) };
        let grows = log.0.grows_by(&Action::Bot(Box::new(BotAction::WriteState(write.clone()))));
        (grows, log.send(write))
    };
    assert_eq!(clear_and_set("swing", &["one", "two"]), (true, Answer::Refused(Refusal::Full)));
    assert!(matches!(clear_and_set("swing", &["one"]), (false, Answer::Lease { granted: true, .. })));
    assert!(matches!(clear_and_set("grid", &["one", "two"]), (false, Answer::Lease { granted: true, .. })));
}

/// Each value with its revision, by lease and key.
type Values = BTreeMap<(&'static str, Arc<str>), (Arc<[u8]>, Serial)>;

#[derive(Clone, Debug)]
enum Step {
    Take,
    Expire,
    Restart,
    /// Writes under the token of an earlier grant, counted back from the last one of any lease.
    Write {
        grants_back: usize,
        guard: Option<(Arc<str>, bool)>,
        clears: bool,
        change: StateChange,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let key = || "[ab]{1,2}".prop_map(Arc::<str>::from);
    let value = vec(any::<u8>(), 0..3).prop_map(Arc::from);
    let change = btree_map(key(), option::of(value), 0..4).prop_map(StateChange);
    let write = (0..3_usize, option::of((key(), any::<bool>())), prop::bool::weighted(0.1), change)
        .prop_map(|(grants_back, guard, clears, change)| Step::Write { grants_back, guard, clears, change });

    prop_oneof![2 => Just(Step::Take), 1 => Just(Step::Expire), 1 => Just(Step::Restart), 10 => write]
}

proptest! {
    /// Compares the state with a plain map. A write must pass exactly if its token is the lease's present one
    /// and its guard holds. The flag of a generated guard says whether it is to hold.
    #[test]
    fn state_is_what_its_holders_wrote(steps in vec((0..LEASES.len(), step()), 0..60)) {
        let mut log = Log::new();
        let mut tokens = Vec::from(LEASES.map(|lease| log.take(lease)));
        let mut present = BTreeMap::from_iter(LEASES.into_iter().zip(tokens.clone()));
        let mut expected: Values = BTreeMap::new();

        for (lease, step) in steps {
            let lease = LEASES[lease];
            match step {
                Step::Take => {
                    let token = log.take(lease);
                    tokens.push(token);
                    present.insert(lease, token);
                }
                Step::Expire => {
                    log.apply(TTL_MS, Action::Tick);
                    present.clear();
                }
                Step::Restart => log.0 = State::from_image(log.0.image(), log.0.digest()).expect("the same state"),
                Step::Write { grants_back, guard, clears, change } => {
                    let token = tokens[(tokens.len() - 1).saturating_sub(grants_back)];
                    let passes = present.get(lease) == Some(&token) && guard.as_ref().is_none_or(|(_, holds)| *holds);
                    let guard = guard.map(|(key, holds)| {
                        let revision = expected.get(&(lease, key.clone())).map_or(0, |(_, revision)| revision.0);
                        (key, Serial(revision + u64::from(!holds)))
                    });

                    let answer = log.send(StateWrite { guard, clear: clears.then(audit), ..write(lease, token, change.clone()) });
                    prop_assert_eq!(matches!(answer, Answer::Lease { granted: true, .. }), passes);

                    if passes {
                        expected.retain(|(owner, key), _| *owner != lease || !(clears || change.0.contains_key(key)));
                        let written = change.0.into_iter().filter_map(|(key, value)| Some((key, value?)));
                        expected.extend(written.map(|(key, value)| ((lease, key), (value, log.0.serial()))));
                    }
                }
            }

            let rows = log.0.lease_states().iter();
            let found = rows.map(|((lease, key), value)| ((lease.as_str(), key.clone()), (value.bytes.clone(), value.revision)));
            prop_assert_eq!(BTreeMap::from_iter(found), expected.clone());

            // All values are tiny, so each counts for the minimum.
            prop_assert_eq!(log.0.lease_states().size(), expected.len() * STATE_VALUE_BYTES_MIN);
        }
    }
}
