//! The limit on keys at its value. The leases of the desk do not count, no command takes the other keys above
//! the limit, and a transaction is refused for room as a whole or not at all.

use domain::limits::KEYS_MAX;
use domain::orders::id::Tag;
use domain::trading::command::TradingAction;
use domain::{
    Action, Alteration, Answer, Command, Key, ListChange, LogTime, Position, Refusal, Side, Stamp, State,
    level,
};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use crate::desk::{lease_name, standard_draft};
use crate::desk_properties::audit;
use crate::log::action;

const FULL: Answer = Answer::Refused(Refusal::Full);

/// Number of random commands. They share one state, because it takes long to fill.
const COMMANDS: usize = 5_000;

/// A state with one free place. Its desk has one lease, `k` at first.
struct Store {
    state: State,
    desk_lease: Key,
}

impl Store {
    fn new() -> Self {
        let mut store = Self { state: State::default(), desk_lease: key("k") };
        store.run(Action::RaiseLevel { level: level::TRANSACTIONS_RESERVE_ROOM, audit: audit() });
        store.configure("k");

        let pairs = (1..KEYS_MAX).map(|number| (Key::new(5, number.to_string().into_bytes()), (*b"").into()));
        for pairs in Vec::from_iter(pairs).chunks(1000) {
            store.run(Action::SetMany { pairs: pairs.to_vec(), if_none_exist: false });
        }
        assert_eq!(store.places_taken(), KEYS_MAX - 1);
        store
    }

    fn run(&mut self, action: Action) -> Answer {
        let at =
            Position { index: 1, offset: 0, term: 1, stamp: Some(Stamp { term: 1, time: LogTime::ZERO }) };
        self.state.apply(at, Command::harmless(action)).answer
    }

    /// Makes this the only lease of the desk. The former one becomes an ordinary key.
    fn configure(&mut self, lease: &str) {
        let mut draft = standard_draft();
        draft.strategies[0].lease = lease_name(lease);
        let tag = Tag::parse("desk").expect("four characters");
        self.run(Action::Trading(Box::new(TradingAction::Configure {
            draft,
            expected: None,
            tag,
            audit: audit(),
        })));

        self.desk_lease = key(lease);
        assert!(
            self.state
                .trading()
                .configuration
                .strategies()
                .all(|strategy| strategy.lease.key() == key(lease))
        );
    }

    fn places_taken(&self) -> usize {
        self.state.keys().len() - usize::from(self.state.get(&self.desk_lease).is_some())
    }

    /// Runs a command, and asserts the rules at the top of this file: the keys stay within the limit, and
    /// only a whole command is refused for room, if its new keys do not fit.
    fn check(&mut self, action: Action) -> Answer {
        let before = self.places_taken();
        let is_new = |key: &&Key| **key != self.desk_lease && self.state.get(key).is_none();
        let parts = match &action {
            Action::Transaction { actions, .. } => actions.as_slice(),
            single => std::slice::from_ref(single),
        };
        let places = parts.iter().flat_map(Action::created_keys).filter(is_new).count();

        let answer = self.run(action.clone());
        assert!(self.places_taken() <= before.max(KEYS_MAX), "{action:?}");
        assert_eq!(self.state.keys().is_full(), self.places_taken() >= KEYS_MAX, "{action:?}");
        match &answer {
            Answer::All(answers) => assert!(!answers.contains(&FULL), "{action:?}"),
            Answer::Refused(Refusal::Full) => assert!(places > 0 && before + places > KEYS_MAX, "{action:?}"),
            _ => {}
        }
        answer
    }
}

fn key(name: &str) -> Key {
    lease_name(name).key()
}

fn set(names: &[&str]) -> Action {
    Action::SetMany {
        pairs: names.iter().map(|name| (key(name), (*b"bot").into())).collect(),
        if_none_exist: false,
    }
}

fn delete(name: &str) -> Action {
    Action::Remove { keys: vec![key(name)], holder: None }
}

/// The lease `k` and one more key fit the last place. A renamed key keeps its place, but the lease has none
/// to keep.
#[test]
fn desk_lease_takes_no_place() {
    let mut store = Store::new();
    assert_eq!(store.check(set(&["k", "last"])), Answer::Changed(true));
    assert_eq!(store.check(set(&["beyond"])), FULL);

    let rename = |from| Action::Copy { from: key(from), to: key("lock"), if_absent: false, moves: true };
    assert_eq!(store.check(rename("k")), FULL);
    assert_eq!(store.check(rename("last")), Answer::Changed(true));

    // A script frees a place and takes it again, also when the former lease has put the store above its
    // limit.
    for lease in ["k", "l"] {
        store.configure(lease);
        let script =
            Action::Transaction { guards: Vec::new(), actions: vec![delete("lock"), set(&["lock"])] };
        assert_eq!(store.check(script), Answer::All(vec![Answer::Count(1), Answer::Changed(true)]));
    }
    assert_eq!(store.check(set(&["l"])), Answer::Changed(true));

    // The new list has no room, so the element stays.
    let side = Side::Left;
    let push = ListChange::Push { side, elements: vec![(*b"job").into()], if_present: false };
    store.check(Action::Remove { keys: vec![key("k"), key("lock")], holder: None });
    store.check(Action::Alter { key: key("queue"), alteration: Alteration::List(push) });
    let move_to =
        |to| Action::MoveElement { from: key("queue"), from_side: side, to: key(to), to_side: side };
    assert_eq!(store.check(move_to("beyond")), FULL);
    assert_eq!(store.check(move_to("queue")), Answer::Value(Some((*b"job").into())));
}

/// Random commands run on an almost full store, while the desk's lease changes now and then. `Store::check`
/// has the assertions.
#[test]
fn every_command_obeys_key_limit() {
    // A flush would empty the store.
    let on_keys =
        action().prop_filter("changes keys", |action| action.changed_keys().next().is_some()).boxed();
    let script =
        vec(on_keys.clone(), 2..6).prop_map(|actions| Action::Transaction { guards: Vec::new(), actions });
    let commands = prop_oneof![on_keys, script];

    let mut store = Store::new();
    let mut refused = 0;
    let mut runner = TestRunner::deterministic();
    for number in 0..COMMANDS {
        if number % 50 == 0 {
            store.configure(["k", "l"][number / 50 % 2]);
        }
        let command = commands.new_tree(&mut runner).expect("few actions are filtered out").current();
        refused += usize::from(store.check(command) == FULL);
    }
    assert!(refused > COMMANDS / 100, "only {refused} commands met the limit");
}
