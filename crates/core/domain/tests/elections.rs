//! Elections: their room, their block, their counters, their problems, and the history of their holders.

use domain::elections::history::{End, History};
use domain::elections::{Election, ElectionAction, ElectionChange, Elections};
use domain::limits::{
    ELECTION_FLAPPING_CHANGES, ELECTION_FLAPPING_WINDOW_MS, ELECTION_VACANT_MS, ELECTIONS_MAX,
    GRANT_HOLDER_BYTES_MAX, GRANTS_MAX, GRANTS_PER_LEASE_MAX, KEYS_MAX, LOCK_TTL_MS_MAX,
};
use domain::orders::id::Tag;
use domain::trading::command::TradingAction;
use domain::{
    AccessAction, Action, Alteration, Answer, Cause, Command, Epoch, EpochShare, ExpireCondition, Expiry,
    HashChange, Key, LeasePrefix, LogTime, NodeId, Position, Refusal, Rights, Role, Scratch, SetCondition,
    Stamp, State, Tenure, Value, level,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::desk::{lease_name, standard_draft};
use crate::desk_properties::audit;

const CHANGED: Answer = Answer::Changed(true);

/// A state with the election `leader` and its counter `fence`.
struct Cluster {
    state: State,
    now: LogTime,
}

impl Cluster {
    fn new() -> Self {
        let mut cluster = Self { state: State::default(), now: LogTime::ZERO };
        cluster.run(Action::RaiseLevel { level: level::ELECTIONS, audit: audit() });
        assert_eq!(cluster.add("leader", Some("fence")), CHANGED);
        cluster
    }

    fn run(&mut self, action: Action) -> Answer {
        let at = Position { index: 1, offset: 0, term: 1, stamp: Some(Stamp { term: 1, time: self.now }) };
        self.state.apply(at, Command::harmless(action)).answer
    }

    fn pass(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
        self.run(Action::Tick);
    }

    fn add(&mut self, name: &str, counter: Option<&str>) -> Answer {
        self.change(name, ElectionChange::Add { counter: counter.map(lease_name) })
    }

    fn change(&mut self, name: &str, change: ElectionChange) -> Answer {
        self.run(Action::Election(Box::new(ElectionAction {
            name: lease_name(name),
            change,
            audit: *audit(),
        })))
    }

    fn set(&mut self, name: &str, value: &str, ttl_ms: u64) -> Answer {
        self.run(set(name, value, Expiry::InMs(ttl_ms.cast_signed())))
    }

    fn increment(&mut self, name: &str, by: i64) -> Answer {
        self.run(Action::Increment { key: key(name), by })
    }

    fn recover(&mut self) {
        self.run(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() });
    }

    /// Gives the desk one strategy, with this lease.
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
    }

    fn holders(&self, name: &str) -> Vec<(&str, Option<End>)> {
        let grants = &self.state.elections().histories[&lease_name(name)].grants;
        grants.iter().map(|grant| (grant.holder.as_str(), grant.end)).collect()
    }

    fn problems(&self) -> [bool; 2] {
        let (elections, name) = (self.state.elections(), lease_name("leader"));
        [elections.is_vacant(&name, self.now), elections.is_flapping(&name, self.now)]
    }
}

fn key(name: &str) -> Key {
    lease_name(name).key()
}

fn set(name: &str, value: &str, expiry: Expiry) -> Action {
    let value = value.as_bytes().into();
    Action::Set { key: key(name), value, condition: SetCondition::Always, expiry, previous: false }
}

#[test]
fn history_has_cause_of_each_end() {
    let mut cluster = Cluster::new();
    cluster.set("leader", "ann", 1000);
    cluster.set("leader", "ann", 1000);
    cluster.pass(1000);
    cluster.set("leader", "bob", 1000);
    cluster.run(Action::Remove { keys: vec![key("leader")], holder: None });
    cluster.set("leader", "cat", 1000);
    cluster.set("leader", "dan", 1000);
    cluster.run(Action::Release {
        key: key("leader"),
        holder: (*b"dan").into(),
        token: None,
        is_failure: true,
    });
    cluster.set("leader", "eve", 1000);
    cluster.recover();
    cluster.pass(1000);
    cluster.set("leader", "fay", 1000);

    let ends = [End::Expired, End::Released, End::Replaced, End::Failed, End::Recovery].map(Some);
    let expected = ["ann", "bob", "cat", "dan", "eve", "fay"].into_iter().zip(ends.into_iter().chain([None]));
    assert_eq!(cluster.holders("leader"), Vec::from_iter(expected));
}

#[test]
fn reentrant_lock_is_one_grant() {
    let mut cluster = Cluster::new();
    for _ in 0..3 {
        let alteration = Alteration::Hash(HashChange::Increment { field: (*b"uuid:1").into(), by: 1 });
        cluster.run(Action::Alter { key: key("leader"), alteration });
    }
    assert_eq!(cluster.holders("leader"), [("uuid:1", None)]);
}

#[test]
fn tenure_dates_earlier_grants() {
    let mut cluster = Cluster::new();
    cluster.set("leader", "ann", 1000);
    cluster.pass(300);
    let from_ms =
        |cluster: &Cluster| cluster.state.elections().histories[&lease_name("leader")].grants[0].from.wall_ms;
    assert_eq!(from_ms(&cluster), None);

    let [detected_ms, elected_ms, applied_ms, reconciled_ms, active_ms] = [0; 5];
    cluster.run(Action::RecordTenure(Box::new(Tenure {
        term: 1,
        node: NodeId(1),
        from: None,
        cause: Cause::Start,
        detected_ms,
        elected_ms,
        applied_ms,
        reconciled_ms,
        active_ms,
        wall_ms: 5000,
    })));
    assert_eq!(from_ms(&cluster), Some(4700));
}

#[test]
fn election_and_counter_have_room_in_full_store() {
    let mut cluster = Cluster::new();
    let pairs = (0..KEYS_MAX).map(|number| (Key::new(5, number.to_string().into_bytes()), (*b"").into()));
    for pairs in Vec::from_iter(pairs).chunks(1000) {
        cluster.run(Action::SetMany { pairs: pairs.to_vec(), if_none_exist: false });
    }

    let grows = |name| cluster.state.grows_by(&set(name, "1", Expiry::Never));
    assert_eq!(["leader", "fence", "other"].map(grows), [false, false, true]);
    assert_eq!(cluster.set("other", "ann", 1000), Answer::Refused(Refusal::Full));
    assert_eq!(cluster.set("leader", "ann", 1000), Answer::Set { written: true, previous: None });
    assert_eq!(cluster.increment("fence", 1), Answer::Integer(1));
}

#[test]
fn long_lock_of_election_stays_blocked() {
    let mut cluster = Cluster::new();
    for name in ["leader", "other"] {
        cluster.set(name, "ann", LOCK_TTL_MS_MAX + 1);
    }
    cluster.recover();
    assert_eq!(cluster.set("leader", "ann", 1), Answer::Refused(Refusal::Blocked));
    assert_eq!(cluster.set("other", "ann", 1), Answer::Set { written: true, previous: None });
}

#[test]
fn recovery_raises_only_declared_counters() {
    let mut cluster = Cluster::new();
    cluster.increment("other", 100);
    for epoch in 1..=2 {
        cluster.recover();
        assert_eq!(cluster.increment("fence", 1), Answer::Integer((epoch << 44) + 1));
    }
    assert_eq!(cluster.increment("other", 1), Answer::Integer(101));

    // The desk can take the name of a counter for a lease, which must not get a number as its holder.
    cluster.run(Action::Take { key: key("fence") });
    cluster.configure("fence");
    cluster.recover();
    assert_eq!(cluster.state.get(&key("fence")), None);
}

#[test]
fn unusable_counter_is_refused() {
    let mut cluster = Cluster::new();
    cluster.run(set("text", "ann", Expiry::Never));
    cluster.set("expiring", "7", 1000);
    cluster.increment("greatest", (1 << 44) - 1);
    cluster.increment("beyond", 1 << 44);

    for (name, counter, refusal) in [
        ("second", Some("second"), Refusal::WrongKind),
        ("second", Some("leader"), Refusal::WrongKind),
        ("fence", None, Refusal::WrongKind),
        ("second", Some("text"), Refusal::NotAnInteger),
        ("second", Some("expiring"), Refusal::NotAnInteger),
        ("second", Some("beyond"), Refusal::Overflow),
    ] {
        assert_eq!(cluster.add(name, counter), Answer::Refused(refusal), "{name} {counter:?}");
    }
    assert_eq!(cluster.add("second", Some("greatest")), CHANGED);
    assert_eq!(cluster.add("second", Some("greatest")), Answer::Changed(false));
    assert_eq!(cluster.add("second", None), Answer::Changed(false), "a repetition keeps the counter");
}

#[test]
fn removal_takes_nothing_from_desk_lease() {
    let mut cluster = Cluster::new();
    cluster.configure("leader");
    cluster.set("leader", "ann", 1000);
    cluster.pass(1000);
    cluster.pass(ELECTION_VACANT_MS);
    assert_eq!(cluster.problems(), [true, false]);

    assert_eq!(cluster.change("leader", ElectionChange::Remove), CHANGED);
    assert_eq!(cluster.problems(), [false, false]);
    assert_eq!(cluster.holders("leader"), [("ann", Some(End::Expired))]);
    assert!(!cluster.state.grows_by(&set("leader", "bob", Expiry::Never)));

    cluster.configure("other");
    assert_eq!(Vec::from_iter(cluster.state.elections().histories.keys()), [&lease_name("other")]);
}

#[test]
fn problems_begin_and_end_at_their_limits() {
    let mut cluster = Cluster::new();
    cluster.pass(ELECTION_VACANT_MS - 1);
    assert_eq!(cluster.problems(), [false, false]);
    cluster.pass(1);
    assert_eq!(cluster.problems(), [true, false]);

    for number in 0..=ELECTION_FLAPPING_CHANGES {
        cluster.run(set("leader", &number.to_string(), Expiry::Never));
        assert_eq!(cluster.problems(), [false, number == ELECTION_FLAPPING_CHANGES]);
    }
    cluster.pass(ELECTION_FLAPPING_WINDOW_MS - 1);
    assert_eq!(cluster.problems(), [false, true]);
    cluster.pass(1);
    assert_eq!(cluster.problems(), [false, false]);
}

#[test]
fn elections_and_histories_are_bounded() {
    let mut cluster = Cluster::new();
    cluster.set("leader", &"é".repeat(GRANT_HOLDER_BYTES_MAX), 1000);

    for name in (1..ELECTIONS_MAX).map(|number| number.to_string()) {
        assert_eq!(cluster.add(&name, None), CHANGED);
        for holder in 0..=GRANTS_PER_LEASE_MAX {
            cluster.set(&name, &holder.to_string(), 1000);
        }
        if name == "1" {
            let holders = cluster.holders(&name);
            assert_eq!((holders.len(), holders[0].0), (GRANTS_PER_LEASE_MAX, "1"));
        }
    }
    assert_eq!(cluster.add("further", None), Answer::Refused(Refusal::Full));
    assert_eq!(cluster.add("leader", Some("other")), CHANGED, "an election can change its counter");

    let histories = cluster.state.elections().histories.values();
    assert_eq!(histories.map(|history| history.grants.len()).sum::<usize>(), GRANTS_MAX);
    assert_eq!(cluster.holders("leader"), [(&*"é".repeat(GRANT_HOLDER_BYTES_MAX / 2), None)]);
}

#[test]
fn digest_covers_every_field() {
    fn election(records: &mut Elections) -> &mut Election {
        records.declared.values_mut().next().expect("there is one")
    }
    fn history(records: &mut Elections) -> &mut History {
        records.histories.values_mut().next().expect("there is one")
    }
    let changes: [fn(&mut Elections); 12] = [
        |records| records.declared.clear(),
        |records| records.histories.clear(),
        |records| election(records).counter = None,
        |records| election(records).declared_at = LogTime::from_ms(1),
        |records| history(records).since.at = LogTime::from_ms(1),
        |records| history(records).since.wall_ms = Some(0),
        |records| history(records).grant_count += 1,
        |records| history(records).grants[0].holder.clear(),
        |records| history(records).grants[0].token = crate::desk::token(1),
        |records| history(records).grants[0].from.wall_ms = Some(1),
        |records| history(records).grants[0].to = None,
        |records| history(records).grants[0].end = Some(End::Released),
    ];

    let mut cluster = Cluster::new();
    cluster.set("leader", "ann", 1000);
    cluster.pass(1000);
    for (number, change) in changes.iter().enumerate() {
        let mut image = cluster.state.image();
        change(std::sync::Arc::make_mut(&mut image.elections));
        assert!(State::from_image(image, cluster.state.digest()).is_err(), "change {number}");
    }
}

proptest! {
    /// Whatever command changes a key, its history names its present holder, and a snapshot has all of it.
    #[test]
    fn history_follows_every_command(steps in vec((crate::log::action(), 0..300_u64), 1..60)) {
        let mut cluster = Cluster::new();
        cluster.add("k", None);

        for (action, ms) in steps {
            cluster.run(action);
            cluster.pass(ms);

            let state = &cluster.state;
            let present = state.elections().histories[&lease_name("k")].present();
            let entry = state.get(&key("k"));
            let held = entry.filter(|entry| entry.expires_at.is_none() || entry.token.epoch() == state.epoch());
            prop_assert_eq!(present.is_some(), held.is_some());

            if let Some(entry) = held.filter(|entry| matches!(entry.value, Value::String(_))) {
                prop_assert_eq!(present.map(|grant| grant.token), Some(entry.token));
            }
        }

        let restored = State::from_image(cluster.state.image(), cluster.state.digest()).expect("the same digest");
        prop_assert_eq!(restored.keys().reserved(), cluster.state.keys().reserved());
    }
}

/// Returns an action that names the counter `fence`, alone or beside another key.
fn action_on_counter() -> impl Strategy<Value = Action> {
    let expiry = || prop::sample::select(vec![Expiry::Keep, Expiry::Never, Expiry::InMs(5), Expiry::InMs(0)]);
    let value = || prop::sample::select(vec!["-1", "0", "3", "40", "text"]);
    let pair = |name, value: &str| (key(name), value.as_bytes().into());
    let copy = |from, to, moves| Action::Copy { from: key(from), to: key(to), if_absent: false, moves };

    prop_oneof![
        (-3_i64..4).prop_map(|by| Action::Increment { key: key("fence"), by }),
        (value(), expiry()).prop_map(|(value, expiry)| set("fence", value, expiry)),
        (value(), any::<bool>()).prop_map(move |(value, if_none_exist)| {
            Action::SetMany { pairs: vec![pair("other", "1"), pair("fence", value)], if_none_exist }
        }),
        expiry().prop_map(|expiry| Action::Touch { key: key("fence"), expiry }),
        expiry().prop_map(|expiry| {
            Action::Expire { key: key("fence"), expiry, condition: ExpireCondition::Always, holder: None }
        }),
        any::<bool>().prop_map(move |moves| copy("fence", "other", moves)),
        any::<bool>().prop_map(move |moves| copy("other", "fence", moves)),
        Just(Action::Remove { keys: vec![key("other"), key("fence")], holder: None }),
        Just(Action::Take { key: key("fence") }),
        Just(Action::Acquire { key: key("fence"), holder: (*b"0").into(), ttl_ms: 5, take_over: true }),
        Just(Action::Flush { database: None, audit: audit() }),
    ]
}

proptest! {
    /// A script runs on a copy first, which must give it the answer that the log will give.
    #[test]
    fn counter_only_rises(actions in vec(action_on_counter(), 1..12)) {
        let mut cluster = Cluster::new();
        cluster.run(Action::RaiseLevel { level: level::COUNTERS_ONLY_RISE, audit: audit() });

        let mut last_token = 0;
        for action in actions {
            let mut copy = Scratch::new(&cluster.state, cluster.now);
            ["fence", "other"].into_iter().for_each(|name| copy.copy(&key(name), &cluster.state));
            let foreseen = copy.run(action.clone());
            let is_refused = |answer: Answer| matches!(answer, Answer::Refused(_));
            prop_assert_eq!(is_refused(cluster.run(action)), is_refused(foreseen));

            cluster.pass(10);
            let Answer::Integer(token) = cluster.increment("fence", 1) else { panic!("it is no number") };
            prop_assert!(token > last_token, "{token} after {last_token}");
            last_token = token;
        }
    }
}

#[test]
fn upgrade_leaves_each_user_its_strategies() {
    let mut cluster = Cluster::new();
    cluster.configure("grid-eth");
    for (user, prefix) in [("partial", "grid"), ("family", "grid-"), ("other", "trend")] {
        let rights =
            Rights { leases: [LeasePrefix::new(prefix).unwrap()].into(), ..Rights::new(Role::Trader) };
        let add = AccessAction::AddUser { user: user.parse().unwrap(), rights, audit: audit() };
        cluster.run(Action::Access(Box::new(add)));
    }

    cluster.run(Action::RaiseLevel { level: level::WHOLE_LEASE_NAMES, audit: audit() });
    let users = cluster.state.access().users.values();
    let prefixes = users.map(|user| Vec::from_iter(user.rights.leases.iter().map(LeasePrefix::as_str)));
    assert_eq!(Vec::from_iter(prefixes), [&["grid-"][..], &["trend"], &["grid", "grid-eth"]]);
}
