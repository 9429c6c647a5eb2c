//! Tests that a refused command changes nothing: every kind of action with every fault that it can have.
//! `refusals.txt` is the expected table.

use std::sync::Arc;

use domain::Audit;
use domain::limits::{
    OUTCOME_BYTES, OUTCOMES_BYTES_MAX, OUTCOMES_MAX, OUTCOMES_RESERVED, TTL_MS_MAX, VALUE_BYTES_MAX,
};
use domain::trading::command::TradingAction;
use domain::trading::scope::Subject;
use domain::{
    Action, Alteration, Answer, Command, ExpireCondition, Expiry, FeatureLevel, Guard, HashChange,
    IdempotencyKey, Image, Key, ListChange, LogTime, NodeId, Outcome, Position, Published, Refusal,
    RequestId, Score, ScoreBound, ScoreCondition, ScoreRange, Script, Serial, SetChange, SetCondition, Side,
    SortedSetChange, Stamp, State,
};

use crate::log::tenure;

/// Returns one action of every kind. Each changes something in [`table_state`].
fn actions() -> Vec<(&'static str, Action)> {
    // The keys are those of `table_state`.
    let (k, n) = (Key::new(0, *b"k"), Key::new(0, *b"n"));
    let on_hash = |change| Action::Alter { key: Key::new(0, *b"h"), alteration: Alteration::Hash(change) };
    let on_list = |change| Action::Alter { key: Key::new(0, *b"l"), alteration: Alteration::List(change) };
    let on_set = |change| Action::Alter { key: Key::new(0, *b"s"), alteration: Alteration::Set(change) };
    let on_sorted_set =
        |change| Action::Alter { key: Key::new(0, *b"z"), alteration: Alteration::SortedSet(change) };
    let bound = |number| ScoreBound { score: score(number), excluded: false };
    let text = |text: &[u8]| Arc::<[u8]>::from(text);
    let me: Arc<[u8]> = (*b"me").into();
    let note = || {
        Box::new(Audit {
            wall_ms: 0,
            actor: "ops".to_owned(),
            action: "note".to_owned(),
            subject: String::new(),
            reason: String::new(),
        })
    };
    let (key, holder, expiry) = (k.clone(), me.clone(), Expiry::InMs(5));
    let transacted = k.clone();
    let condition = ExpireCondition::Always;
    vec![
        ("tick", Action::Tick),
        (
            "set",
            Action::Set {
                key: key.clone(),
                value: (*b"v").into(),
                condition: SetCondition::Always,
                expiry,
                previous: false,
            },
        ),
        (
            "set many",
            Action::SetMany {
                pairs: vec![(n.clone(), (*b"v").into()), (k.clone(), (*b"v").into())],
                if_none_exist: false,
            },
        ),
        ("remove", Action::Remove { keys: vec![k.clone()], holder: Some(me.clone()) }),
        ("take", Action::Take { key: k.clone() }),
        ("expire", Action::Expire { key: k.clone(), expiry, condition, holder: Some(me.clone()) }),
        ("touch", Action::Touch { key: k.clone(), expiry }),
        ("increment", Action::Increment { key: n.clone(), by: 1 }),
        ("copy", Action::Copy { from: k.clone(), to: n.clone(), if_absent: false, moves: true }),
        ("hash set", on_hash(HashChange::Set { fields: vec![(text(b"g"), text(b"w"))], if_absent: true })),
        ("hash remove", on_hash(HashChange::Remove { fields: vec![text(b"f")] })),
        ("hash increment", on_hash(HashChange::Increment { field: text(b"f"), by: 1 })),
        (
            "list push",
            on_list(ListChange::Push { side: Side::Left, elements: vec![text(b"b")], if_present: false }),
        ),
        ("list pop", on_list(ListChange::Pop { side: Side::Right, count: 1 })),
        ("list remove", on_list(ListChange::Remove { element: text(b"a"), count: 0 })),
        ("list set", on_list(ListChange::Set { index: -1, element: text(b"b") })),
        ("list trim", on_list(ListChange::Trim { start: 1, stop: -1 })),
        ("set add", on_set(SetChange::Add { members: vec![text(b"b")] })),
        ("set remove", on_set(SetChange::Remove { members: vec![text(b"a")] })),
        (
            "sorted set add",
            on_sorted_set(SortedSetChange::Add {
                members: vec![(score(1.0), text(b"b"))],
                condition: ScoreCondition::Always,
                counts_changed: true,
            }),
        ),
        (
            "sorted set increment",
            on_sorted_set(SortedSetChange::Increment {
                member: text(b"a"),
                by: score(1.0),
                condition: ScoreCondition::Always,
            }),
        ),
        ("sorted set remove", on_sorted_set(SortedSetChange::Remove { members: vec![text(b"a")] })),
        (
            "sorted set remove by score",
            on_sorted_set(SortedSetChange::RemoveByScore {
                range: ScoreRange { min: bound(0.0), max: bound(1.0) },
            }),
        ),
        ("sorted set remove by rank", on_sorted_set(SortedSetChange::RemoveByRank { start: 0, stop: -1 })),
        ("sorted set pop", on_sorted_set(SortedSetChange::Pop { greatest: true, count: 1 })),
        ("flush", Action::Flush { database: Some(0), audit: note() }),
        ("acquire", Action::Acquire { key: k.clone(), holder, ttl_ms: 5, take_over: true }),
        ("renew", Action::Renew { key: k.clone(), holder: me.clone(), token: None, ttl_ms: Some(5) }),
        ("release", Action::Release { key: k, holder: me, token: None, is_failure: false }),
        (
            "publish",
            Action::Publish(Published { channel: (*b"c").into(), message: (*b"m").into(), sharded: false }),
        ),
        ("load script", Action::LoadScript(Script::new(*b"return 1"))),
        ("flush scripts", Action::FlushScripts),
        (
            "transaction",
            Action::Transaction {
                guards: vec![Guard::Key { key: transacted.clone(), as_of: Serial(3) }],
                actions: vec![
                    Action::Take { key: transacted.clone() },
                    Action::Increment { key: transacted, by: 1 },
                ],
            },
        ),
        ("members", Action::Members { voters: vec![NodeId(1)], learners: vec![] }),
        ("reserve node", Action::ReserveNode { audit: note() }),
        ("record tenure", Action::RecordTenure(Box::new(tenure(9, NodeId(1))))),
        ("checkpoint", Action::Checkpoint),
        ("report digest", Action::ReportDigest { node: NodeId(1), checkpoint: 0, digest: 1 }),
        ("audit", Action::Audit(note())),
        ("raise level", Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: note() }),
    ]
}

fn score(number: f64) -> Score {
    Score::new(number).expect("a number")
}

/// Fault with its name and a function that adds it to a command. The function returns `None` if the action
/// cannot have it.
type Fault = (&'static str, fn(&mut Position, &mut Command) -> Option<()>);

const FAULTS: [Fault; 25] = [
    ("stale stamp", |at, _| {
        at.stamp.as_mut()?.term = 1;
        Some(())
    }),
    ("late", |at, command| {
        let id = RequestId::Client([9; 16]);
        command.once = Some(IdempotencyKey { id, valid_until: at.stamp?.time, fingerprint: None });
        Some(())
    }),
    ("long key", |_, command| key_of(&mut command.action).map(|key| key.name = vec![0; 1025].into())),
    ("database 16", |_, command| match &mut command.action {
        Action::Flush { database, .. } => {
            *database = Some(16);
            Some(())
        }
        action => key_of(action).map(|key| key.database = 16),
    }),
    ("long value", |_, command| {
        let long: Arc<[u8]> = vec![0; 65_537].into();
        match &mut command.action {
            Action::Set { value, .. } => *value = long,
            Action::SetMany { pairs, .. } => pairs.last_mut()?.1 = long,
            Action::Acquire { key, holder, .. } => {
                key.name = (*b"free").into();
                *holder = long;
            }
            Action::Renew { holder, .. } | Action::Release { holder, .. } => *holder = long,
            Action::Remove { holder, .. } | Action::Expire { holder, .. } => *holder = Some(long),
            Action::Alter { alteration, .. } => match alteration {
                Alteration::Hash(HashChange::Set { fields, .. }) => fields.last_mut()?.1 = long,
                Alteration::Hash(HashChange::Increment { field, .. }) => *field = long,
                Alteration::List(ListChange::Push { elements, .. }) => *elements.last_mut()? = long,
                Alteration::List(ListChange::Set { element, .. }) => *element = long,
                Alteration::Set(SetChange::Add { members }) => *members.last_mut()? = long,
                Alteration::SortedSet(SortedSetChange::Add { members, .. }) => members.last_mut()?.1 = long,
                Alteration::SortedSet(SortedSetChange::Increment { member, .. }) => *member = long,
                _ => return None,
            },
            _ => return None,
        }
        Some(())
    }),
    ("zero TTL", |_, command| match &mut command.action {
        Action::Acquire { ttl_ms, .. } | Action::Renew { ttl_ms: Some(ttl_ms), .. } => {
            *ttl_ms = 0;
            Some(())
        }
        _ => None,
    }),
    ("long TTL", |_, command| match &mut command.action {
        Action::Acquire { ttl_ms, .. } | Action::Renew { ttl_ms: Some(ttl_ms), .. } => {
            *ttl_ms = TTL_MS_MAX as u64 + 1;
            Some(())
        }
        action => expiry_of(action).map(|expiry| *expiry = Expiry::InMs(TTL_MS_MAX + 1)),
    }),
    ("huge TTL", |_, command| match &mut command.action {
        Action::Acquire { ttl_ms, .. } | Action::Renew { ttl_ms: Some(ttl_ms), .. } => {
            *ttl_ms = u64::MAX;
            Some(())
        }
        action => expiry_of(action).map(|expiry| *expiry = Expiry::LaterByMs(i64::MAX)),
    }),
    ("wall clock", |_, command| expiry_of(&mut command.action).map(|expiry| *expiry = Expiry::AtWallMs(5))),
    ("forbidden action", |_, command| match &mut command.action {
        Action::Transaction { actions, .. } => {
            actions.push(Action::Checkpoint);
            Some(())
        }
        _ => None,
    }),
    ("nested transaction", |_, command| match &mut command.action {
        Action::Transaction { actions, .. } => {
            actions.push(Action::Transaction { guards: vec![], actions: vec![] });
            Some(())
        }
        _ => None,
    }),
    ("many actions", |_, command| match &mut command.action {
        Action::Transaction { actions, .. } => {
            *actions = vec![actions.first()?.clone(); 2049];
            Some(())
        }
        _ => None,
    }),
    ("many guards", |_, command| match &mut command.action {
        Action::Transaction { guards, .. } => {
            *guards = vec![guards.first()?.clone(); 1025];
            Some(())
        }
        _ => None,
    }),
    ("many keys", |_, command| {
        match &mut command.action {
            Action::SetMany { pairs, .. } => *pairs = vec![pairs.first()?.clone(); 1025],
            Action::Remove { keys, .. } => *keys = vec![keys.first()?.clone(); 1025],
            _ => return None,
        }
        Some(())
    }),
    ("long channel", |_, command| match &mut command.action {
        Action::Publish(published) => {
            published.channel = vec![0; 1025].into();
            Some(())
        }
        _ => None,
    }),
    ("long message", |_, command| match &mut command.action {
        Action::Publish(published) => {
            published.message = vec![0; 65_537].into();
            Some(())
        }
        _ => None,
    }),
    ("long script", |_, command| match &mut command.action {
        Action::LoadScript(script) => {
            *script = Script::new(vec![0; 65_537]);
            Some(())
        }
        _ => None,
    }),
    ("long text", |_, command| match &mut command.action {
        Action::Flush { audit, .. }
        | Action::ReserveNode { audit }
        | Action::Audit(audit)
        | Action::RaiseLevel { audit, .. }
        | Action::BeginEpoch { audit, .. } => {
            audit.reason = "x".repeat(4097);
            Some(())
        }
        _ => None,
    }),
    ("not an integer", |_, command| match &mut command.action {
        Action::Increment { key, .. } => {
            key.name = (*b"k").into();
            Some(())
        }
        Action::Alter { alteration: Alteration::Hash(HashChange::Increment { field, .. }), .. } => {
            *field = (*b"text").into();
            Some(())
        }
        _ => None,
    }),
    ("wrong type", |_, command| match &mut command.action {
        Action::Alter { key, .. } => {
            key.name = (*b"k").into();
            Some(())
        }
        Action::Set { previous: false, .. }
        | Action::SetMany { .. }
        | Action::Remove { holder: None, .. }
        | Action::Copy { .. } => None,
        action => key_of(action).map(|key| key.name = (*b"h").into()),
    }),
    ("absent", |_, command| match &mut command.action {
        Action::Alter { alteration: Alteration::List(ListChange::Push { if_present, .. }), key } => {
            *if_present = true;
            key.name = (*b"absent").into();
            Some(())
        }
        Action::Alter {
            alteration: Alteration::Hash(HashChange::Remove { .. }) | Alteration::List(_),
            key,
        }
        | Action::Alter { alteration: Alteration::Set(SetChange::Remove { .. }), key }
        | Action::Alter {
            alteration:
                Alteration::SortedSet(
                    SortedSetChange::Remove { .. }
                    | SortedSetChange::RemoveByScore { .. }
                    | SortedSetChange::RemoveByRank { .. }
                    | SortedSetChange::Pop { .. },
                ),
            key,
        } => {
            key.name = (*b"absent").into();
            Some(())
        }
        _ => None,
    }),
    ("not a number", |_, command| match &mut command.action {
        Action::Alter {
            alteration: Alteration::SortedSet(SortedSetChange::Increment { member, by, .. }),
            ..
        } => {
            *member = (*b"infinite").into();
            *by = score(f64::NEG_INFINITY);
            Some(())
        }
        _ => None,
    }),
    ("index out of range", |_, command| match &mut command.action {
        Action::Alter { alteration: Alteration::List(ListChange::Set { index, .. }), .. } => {
            *index = 2;
            Some(())
        }
        _ => None,
    }),
    ("absent source", |_, command| match &mut command.action {
        Action::Copy { from, .. } => {
            from.name = (*b"absent").into();
            Some(())
        }
        _ => None,
    }),
    ("overflow", |_, command| match &mut command.action {
        Action::Increment { by, .. }
        | Action::Alter { alteration: Alteration::Hash(HashChange::Increment { by, .. }), .. } => {
            *by = i64::MAX;
            Some(())
        }
        _ => None,
    }),
];

/// Returns the last key of an action.
fn key_of(action: &mut Action) -> Option<&mut Key> {
    match action {
        Action::Set { key, .. }
        | Action::Take { key }
        | Action::Expire { key, .. }
        | Action::Touch { key, .. }
        | Action::Increment { key, .. }
        | Action::Copy { to: key, .. }
        | Action::Alter { key, .. }
        | Action::Acquire { key, .. }
        | Action::Renew { key, .. }
        | Action::Release { key, .. } => Some(key),
        Action::SetMany { pairs, .. } => pairs.last_mut().map(|(key, _)| key),
        Action::Remove { keys, .. } => keys.last_mut(),
        _ => None,
    }
}

fn expiry_of(action: &mut Action) -> Option<&mut Expiry> {
    match action {
        Action::Set { expiry, .. } | Action::Expire { expiry, .. } | Action::Touch { expiry, .. } => {
            Some(expiry)
        }
        _ => None,
    }
}

/// Returns a state with two voters and a key of each type, and the position at which the next command runs.
/// `k` is a lease of `me`, `n` the integer 5, `h` a hash, `l` a list, `s` a set and `z` a sorted set.
fn table_state() -> (State, Position) {
    let mut state = State::default();
    let stamp = Some(Stamp { term: 2, time: LogTime::from_ms(1000) });
    let at = Position { index: 1, offset: 0, term: 2, stamp };
    let set = |name: &[u8], value: &[u8]| Action::Set {
        key: Key::new(0, name),
        value: value.into(),
        condition: SetCondition::Always,
        expiry: Expiry::InMs(60_000),
        previous: false,
    };
    let members = Action::Members { voters: vec![NodeId(1), NodeId(2)], learners: vec![] };
    let text = |text: &[u8]| Arc::<[u8]>::from(text);
    let fields = vec![(text(b"f"), text(b"5")), (text(b"text"), text(b"v"))];
    let hash = Alteration::Hash(HashChange::Set { fields, if_absent: false });
    let elements = vec![text(b"a"), text(b"b")];
    let list = Alteration::List(ListChange::Push { side: Side::Right, elements, if_present: false });
    let one_set = Alteration::Set(SetChange::Add { members: vec![text(b"a")] });
    let ranked = vec![(score(1.0), text(b"a")), (score(f64::INFINITY), text(b"infinite"))];
    let sorted_set = Alteration::SortedSet(SortedSetChange::Add {
        members: ranked,
        condition: ScoreCondition::Always,
        counts_changed: false,
    });
    let alter = |name: &[u8], alteration| Action::Alter { key: Key::new(0, name), alteration };
    for action in [
        members,
        set(b"k", b"me"),
        set(b"n", b"5"),
        alter(b"h", hash),
        alter(b"l", list),
        alter(b"s", one_set),
        alter(b"z", sorted_set),
    ] {
        state.apply(at, Command::harmless(action));
    }
    (state, at)
}

/// Returns the image without the serial, which even a refused command advances.
fn without_serial(state: &State) -> Image {
    Image { serial: Serial(0), ..state.image() }
}

/// Without a fault the actions do change the state. Otherwise the next test would prove nothing.
#[test]
fn every_valid_action_changes_the_state() {
    for (name, action) in actions() {
        let (mut state, at) = table_state();
        let before = without_serial(&state);
        let outcome = state.apply(at, Command::harmless(action));
        assert!(!matches!(outcome.answer, Answer::Refused(_)), "{name}: {outcome:?}");
        let stores_nothing = ["tick", "publish"].contains(&name);
        assert_eq!(without_serial(&state) == before, stores_nothing, "{name}: {outcome:?}");
    }
}

/// Applies every action with every fault and compares the answers with `refusals.txt`.
#[test]
fn refused_commands_change_nothing() {
    let mut table = String::new();
    for (name, action) in actions() {
        for (wrong, add_fault) in FAULTS {
            let (mut state, mut at) = table_state();
            let mut command = Command::harmless(action.clone());
            if add_fault(&mut at, &mut command).is_none() {
                continue;
            }

            let before = without_serial(&state);
            let Outcome { answer, repeated, .. } = state.apply(at, command);
            assert!(!repeated);
            let tells = match answer {
                Answer::Refused(refusal) => format!("{refusal:?}"),
                Answer::Lease { granted: false, lease: Some(_) } => "not granted, held".to_owned(),
                other => format!("{other:?}"),
            };
            assert_eq!(without_serial(&state), before, "{name}, {wrong}: {tells}");
            table.push_str(&format!("{name}, {wrong}: {tells}\n"));

            let always = [("stale stamp", "StaleStamp"), ("late", "Late")];
            assert!(
                always.into_iter().all(|(known, refusal)| wrong != known || tells == refusal),
                "{name}: {tells}"
            );
        }
    }
    assert_eq!(table, include_str!("refusals.txt"), "{table}");
}

/// With a full deduplication table, a command with an id is refused before it runs: dropping an entry early
/// could run another command twice.
#[test]
fn full_outcome_table_refuses_commands() {
    let (mut state, at) = table_state();
    let once = |sequence, until_ms| {
        let id = RequestId::Node { incarnation: 1, sequence };
        Some(IdempotencyKey { id, valid_until: LogTime::from_ms(until_ms), fingerprint: None })
    };

    // Fill the table. The first entry expires at 2 s, and all others at 9 s.
    for sequence in 0..OUTCOMES_MAX as u64 {
        let until_ms = if sequence == 0 { 2000 } else { 9000 };
        state.apply(at, Command { once: once(sequence, until_ms), action: Action::Tick });
    }

    let acquire = |sequence| {
        let (key, holder) = (Key::new(0, *b"free"), (*b"me").into());
        let action = Action::Acquire { key, holder, ttl_ms: 5000, take_over: false };
        Command { once: once(sequence, 9000), action }
    };
    let refused = state.apply(at, acquire(u64::MAX));
    assert_eq!(refused.answer, Answer::Refused(Refusal::Overload));
    assert!(state.get(&Key::new(0, *b"free")).is_none());
    assert!(state.apply(at, acquire(0)).repeated, "known ids still get their answer");
    let harmless = state.apply(at, Command::harmless(Action::Checkpoint));
    assert_eq!(harmless.answer, Answer::Done, "a command without an id needs no entry");

    // The first entry is removed, which makes room for one.
    let at = Position { index: 2, stamp: Some(Stamp { term: 2, time: LogTime::from_ms(2000) }), ..at };
    assert!(matches!(state.apply(at, acquire(u64::MAX)).answer, Answer::Lease { granted: true, .. }));
    assert_eq!(state.outcomes().len(), OUTCOMES_MAX);
    assert_eq!(state.apply(at, acquire(u64::MAX - 1)).answer, Answer::Refused(Refusal::Overload));

    // A limited number of entries is reserved for commands that stop trading.
    let audit = || {
        let text = String::new;
        Box::new(Audit { wall_ms: 0, actor: text(), action: text(), subject: text(), reason: text() })
    };
    let kill = |sequence, engaged| {
        let action = TradingAction::SetKillSwitch { subject: Subject::All, engaged, audit: audit() };
        Command { once: once(sequence, 9000), action: Action::Trading(Box::new(action)) }
    };
    let reserved = u64::MAX / 2..u64::MAX / 2 + OUTCOMES_RESERVED as u64;
    for sequence in reserved.clone() {
        assert!(matches!(state.apply(at, kill(sequence, true)).answer, Answer::Trading(_)));
    }
    assert_eq!(state.apply(at, kill(reserved.end, true)).answer, Answer::Refused(Refusal::Overload));
    assert_eq!(state.apply(at, kill(reserved.end, false)).answer, Answer::Refused(Refusal::Overload));
}

// Answers with large values fill the table long before it reaches its maximum number of entries.
#[test]
fn outcome_table_has_a_size_limit() {
    let mut state = State::default();
    let position_at = |ms| {
        let stamp = Some(Stamp { term: 2, time: LogTime::from_ms(ms) });
        Position { index: ms, offset: 0, term: 2, stamp }
    };
    let set = |condition, previous| Action::Set {
        key: Key::new(0, *b"k"),
        value: vec![7; VALUE_BYTES_MAX].into(),
        condition,
        expiry: Expiry::Never,
        previous,
    };
    state.apply(position_at(1), Command::harmless(set(SetCondition::Always, false)));

    // Each request writes nothing, and has the key's whole value in its answer. All expire at 9 ms.
    let ask_until = |sequence, ms| {
        let id = RequestId::Node { incarnation: 1, sequence };
        let once = IdempotencyKey { id, valid_until: LogTime::from_ms(ms), fingerprint: None };
        Command { once: Some(once), action: set(SetCondition::IfAbsent, true) }
    };
    let ask = |sequence| ask_until(sequence, 9);

    let entry_bytes = OUTCOME_BYTES + VALUE_BYTES_MAX;
    let entries_max = OUTCOMES_BYTES_MAX / entry_bytes + 1;
    for sequence in 0..entries_max as u64 {
        let outcome = state.apply(position_at(2), ask(sequence));
        assert!(matches!(outcome.answer, Answer::Set { written: false, previous: Some(Some(_)) }));
    }
    // The last one was accepted because there was room for an answer without a value.
    assert_eq!((state.outcomes().len(), state.outcomes().bytes()), (entries_max, entries_max * entry_bytes));
    assert!(!state.outcomes().has_room(1));
    assert_eq!(state.apply(position_at(2), ask(u64::MAX)).answer, Answer::Refused(Refusal::Overload));
    assert!(state.apply(position_at(2), ask(0)).repeated, "known ids still get their answer");

    let answer = state.apply(position_at(9), ask_until(u64::MAX, 10)).answer;
    assert!(matches!(answer, Answer::Set { previous: Some(Some(_)), .. }), "{answer:?}");
    assert_eq!(
        (state.outcomes().len(), state.outcomes().bytes()),
        (1, entry_bytes),
        "all other entries were removed"
    );
}

/// 1,025 actions are one more than a transaction could have before that level.
#[test]
fn long_transaction_needs_its_feature_level() {
    let mut state = State::default();
    let actions = vec![Action::Take { key: Key::new(0, *b"absent") }; 1025];
    let at = Position { index: 1, offset: 0, term: 1, stamp: None };
    let is_done = |state: &mut State| {
        let action = Action::Transaction { guards: vec![], actions: actions.clone() };
        matches!(state.apply(at, Command { once: None, action }).answer, Answer::All(_))
    };
    assert!(!is_done(&mut state));

    let audit = Audit {
        wall_ms: 0,
        actor: "ops".to_owned(),
        action: "note".to_owned(),
        subject: String::new(),
        reason: String::new(),
    };
    let action = Action::RaiseLevel { level: domain::level::LONG_TRANSACTIONS, audit: Box::new(audit) };
    state.apply(at, Command { once: None, action });
    assert!(is_done(&mut state));
}
