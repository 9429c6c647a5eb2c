//! Property tests of `State::apply`: two states apply random commands at random times. After each command the
//! states must be equal and all invariants must hold.
//!
//! In each check, `before` is a copy of the state from before the command.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::{CLIENT_OUTCOME_MS, ELEMENT_BYTES, INNER_ANSWER_BYTES, OUTCOME_BYTES, VALUE_BYTES_MAX};
use domain::{
    Action, Alteration, Answer, Command, Entry, Epoch, Expiry, Guard, IdempotencyKey, Image, Key, KeyCounts,
    Kind, Lease, LogTime, Outcome, Position, Refusal, RequestId, Scratch, Serial, Stamp, State, Token, Value,
    scan_position,
};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::log::{Step, Time, Valid, action, steps};

/// Two states that apply the same log, and a record of the log to check them against.
struct Run {
    state: State,
    twin: State,
    at: Position,
    /// Greatest token that each key ever had.
    tokens: BTreeMap<Key, Token>,
    /// Serial of the last change of each key.
    changed: BTreeMap<Key, Serial>,
    /// Last command of each id.
    last: BTreeMap<RequestId, IdempotencyKey>,
    /// Id and `valid_until` of each command that ran.
    ran: BTreeSet<(RequestId, LogTime)>,
}

impl Run {
    fn new() -> Self {
        let at = Position { index: 1, offset: 0, term: 3, stamp: None };
        Self {
            state: State::default(),
            twin: State::default(),
            at,
            tokens: BTreeMap::new(),
            changed: BTreeMap::new(),
            last: BTreeMap::new(),
            ran: BTreeSet::new(),
        }
    }

    /// Applies one command to both states, and checks every invariant.
    fn step(&mut self, step: Step) {
        self.at = self.next_position(step.time);
        let command = self.command(step);
        let before = self.state.image();
        let digest_before = self.state.digest();
        let expected = self.run_on_scratch(&command);
        let outcome = self.state.apply(self.at, command.clone());

        let twin_outcome = self.twin.apply(self.at, command.clone());
        assert_eq!(outcome, twin_outcome);
        assert_eq!(self.state.digest(), self.twin.digest());
        assert_ne!(self.state.digest(), digest_before, "the serial alone makes it another state");

        self.check_time_and_serial(&before, &outcome);
        self.check_expiries();
        self.check_tokens(&before, &outcome);
        self.check_refusal_changes_nothing(&before, &outcome);
        self.check_runs_once(&command, &outcome);
        self.check_lease(&before, &command, &outcome);
        self.check_values(&before, &command, &outcome);
        self.check_counts();
        self.check_guards(&before, &command, &outcome);
        if let Some(expected) = expected {
            self.check_against_scratch(&command, &outcome, &expected);
        }
    }

    /// Returns the position in the log of the next command, with the timestamp that `time` describes.
    fn next_position(&self, time: Time) -> Position {
        let Position { index, offset, term, stamp } = self.at;
        let now_ns = self.state.now().as_ns();
        let stamp = match time {
            Time::SameEntry => return Position { index, offset: offset + 1, term, stamp },
            Time::After(ms) => Some(Stamp { term, time: LogTime::from_ns(now_ns).plus_ms(ms) }),
            Time::Before(ms) => {
                Some(Stamp { term, time: LogTime::from_ns(now_ns.saturating_sub(ms * 1_000_000)) })
            }
            Time::Stale => Some(Stamp { term: term - 1, time: LogTime::from_ns(now_ns).plus_ms(60_000) }),
            Time::Unstamped => None,
        };
        Position { index: index + 1, offset: 0, term, stamp }
    }

    /// Makes the command of a step: fills in the key's present token and the deadline, which depend on the
    /// state.
    fn command(&mut self, step: Step) -> Command {
        let Step { token_of_holder, once, mut action, .. } = step;
        if let Action::Renew { key, token, .. } | Action::Release { key, token, .. } = &mut action
            && token_of_holder
        {
            *token = self.state.get(key).map(|entry| entry.token);
        }

        let now = self.state.now();
        let once = once.map(|(id, valid, fingerprint)| match (valid, self.last.get(&id)) {
            (Valid::Copy, Some(last)) => *last,
            (Valid::Copy, None) => IdempotencyKey { id, valid_until: now.plus_ms(10_000), fingerprint },
            (Valid::ForMs(ms), _) => IdempotencyKey { id, valid_until: now.plus_ms(ms), fingerprint },
            (Valid::UntilBefore, _) => IdempotencyKey { id, valid_until: LogTime::ZERO, fingerprint },
        });
        if let Some(once) = once {
            self.last.insert(once.id, once);
        }
        Command { once, action }
    }

    /// Checks that only a timestamp of the right term advances log time, never back, and that each expiry and
    /// each command takes a serial.
    fn check_time_and_serial(&self, before: &Image, outcome: &Outcome) {
        let expected = match self.at.stamp {
            Some(Stamp { term, time }) if term == self.at.term => before.now.max(time),
            _ => before.now,
        };

        let state = &self.state;
        assert_eq!(state.now(), expected);
        let expired_count = before
            .keys
            .iter()
            .filter(|(_, entry)| entry.expires_at.is_some_and(|end| end <= expected))
            .count();
        assert_eq!(state.serial().0, before.serial.0 + expired_count as u64 + outcome.serials());
        assert!(outcome.repeated || outcome.made.serial.0 + outcome.serials() == state.serial().0 + 1);
        assert!(outcome.made.serial <= state.serial());
    }

    /// Checks that no key outlives its expiry, and that the next expiry is the earliest one.
    fn check_expiries(&self) {
        let ends: Vec<LogTime> = self.state.keys().iter().filter_map(|(_, entry)| entry.expires_at).collect();
        assert!(ends.iter().all(|end| *end > self.state.now()));
        assert_eq!(self.state.next_end(), ends.iter().min().copied());
        assert_eq!(self.state.keys().expiring_count(), ends.len());
        assert_eq!(self.state.keys().len(), self.state.keys().iter().count());
    }

    /// Checks that a key keeps its token while it keeps its value. A new token must be greater than all
    /// earlier ones of the key, and be that of the command or of an action in it.
    fn check_tokens(&mut self, before: &Image, outcome: &Outcome) {
        for (key, entry) in self.state.keys().iter() {
            let was = find(before, key);
            let kept = was.is_some_and(|was| was.token == entry.token);
            if kept {
                assert_eq!(was.map(|was| &was.value), Some(&entry.value), "a new holder under an old token");
            } else {
                assert!(!outcome.repeated);
                let Serial(first) = outcome.made.serial;
                let mut serials = first..first + outcome.serials();
                assert!(serials.any(|serial| entry.token == Token::new(before.epoch, Serial(serial))));
                assert!(self.tokens.get(key).is_none_or(|greatest| *greatest < entry.token));
                self.tokens.insert(key.clone(), entry.token);
            }
        }
    }

    /// Checks that a refused or repeated command changes only the log time, the serial, and the outcomes.
    fn check_refusal_changes_nothing(&self, before: &Image, Outcome { repeated, answer, .. }: &Outcome) {
        if *repeated || matches!(answer, Answer::Refused(_)) {
            let after = self.state.image();
            let mut expected = before.clone();
            expected.now = after.now;
            expected.serial = after.serial;
            expected.keys.retain(|(_, entry)| entry.expires_at.is_none_or(|end| end > after.now));
            expected.outcomes.clone_from(&after.outcomes);
            // Expired keys leave traces.
            expected.traces.clone_from(&after.traces);
            assert_eq!(after, expected);
        }
    }

    /// Checks that at most one copy of a command runs, and that its outcome is remembered.
    fn check_runs_once(&mut self, command: &Command, Outcome { made, repeated, answer }: &Outcome) {
        let Some(IdempotencyKey { id, valid_until, fingerprint }) = command.once else {
            assert!(!repeated);
            return;
        };
        let ran = !repeated
            && !matches!(answer, Answer::Refused(Refusal::Late | Refusal::StaleStamp | Refusal::ReusedId));
        let image = self.state.image();
        let stored = image.outcomes.iter().find(|(known, _)| *known == id).map(|(_, row)| row);

        if ran {
            assert!(self.ran.insert((id, valid_until)), "two copies of {id:?} ran");
            let stored = stored.expect("it ran");
            assert_eq!((&stored.made, &stored.answer), (made, answer));
            let kept_until_min = match id {
                RequestId::Client(_) => self.state.now().plus_ms(CLIENT_OUTCOME_MS),
                RequestId::Node { .. } => valid_until,
            };
            assert!(stored.until >= kept_until_min.max(valid_until));
        }
        if *repeated {
            assert_eq!(stored.map(|row| row.made), Some(*made));
        }

        // An id is bound to the request that ran under it.
        let bound_to = stored.and_then(|row| row.fingerprint);
        let is_other = bound_to.is_some() && fingerprint.is_some() && bound_to != fingerprint;
        if *answer != Answer::Refused(Refusal::StaleStamp) {
            assert_eq!(*answer == Answer::Refused(Refusal::ReusedId), is_other);
        }
        assert!(!ran || bound_to == fingerprint);
    }

    /// Checks that a lease is granted only if it was free or its own holder takes it over, and for the
    /// requested TTL.
    fn check_lease(&self, before: &Image, command: &Command, outcome: &Outcome) {
        let now = self.state.now();
        let (key, holder) = match (&command.action, &outcome.answer) {
            (
                Action::Acquire { key, holder, .. } | Action::Renew { key, holder, .. },
                Answer::Lease { granted: true, .. },
            ) => (key, holder),
            _ => return,
        };

        let entry = self.state.get(key).expect("it was granted");
        // A repetition can have another action than the command that ran.
        if outcome.repeated {
            return;
        }

        let unexpired = find(before, key).filter(|entry| entry.expires_at.is_none_or(|end| end > now));
        assert_eq!(entry.value.string(), Ok(holder));
        match &command.action {
            Action::Acquire { ttl_ms, take_over, .. } => {
                assert!(unexpired.is_none_or(|was| *take_over && was.value == holder.clone().into()));
                assert_eq!(entry.expires_at, Some(now.plus_ms(*ttl_ms)));
            }
            Action::Renew { token, .. } => {
                let was = unexpired.expect("nothing else is renewed");
                assert_eq!((was.value.string(), was.token), (Ok(holder), entry.token));
                assert!(token.is_none_or(|token| token == was.token));
            }
            _ => unreachable!("matched above"),
        }
    }

    /// Checks that no collection is empty or too large, that a change for one type is refused on every other
    /// type, and that it does not move the expiry.
    fn check_values(&self, before: &Image, command: &Command, outcome: &Outcome) {
        for (key, entry) in self.state.keys().iter() {
            let bytes = value_bytes(&entry.value);
            assert!(bytes <= VALUE_BYTES_MAX);
            assert!(bytes > 0 || entry.value.kind() == Kind::String, "{key:?} is empty");
            if let Value::SortedSet(set) = &entry.value {
                assert!(set.ranked().is_sorted_by(|a, b| a < b), "{key:?} is out of order");
                let places = set.ranked().iter().map(|(_, member)| set.rank(member));
                assert!(places.eq((0..set.ranked().len()).map(Some)), "{key:?} is not found by its members");
            }
        }

        let Action::Alter { key, alteration } = &command.action else { return };
        let kind = match alteration {
            Alteration::Hash(_) => Kind::Hash,
            Alteration::List(_) => Kind::List,
            Alteration::Set(_) => Kind::Set,
            Alteration::SortedSet(_) => Kind::SortedSet,
        };
        let now = self.state.now();
        let unexpired = find(before, key).filter(|entry| entry.expires_at.is_none_or(|end| end > now));
        let is_other = unexpired.is_some_and(|entry| entry.value.kind() != kind);

        // A command with an id or a stale timestamp can be refused before it runs.
        let ran = command.once.is_none() && self.at.stamp.is_none_or(|stamp| stamp.term == self.at.term);
        let refused = outcome.answer == Answer::Refused(Refusal::WrongKind);
        assert!(!ran || is_other == refused, "{command:?}: {:?}", outcome.answer);
        if let (Some(unexpired), Some(after)) = (unexpired, self.state.get(key)) {
            assert_eq!(
                (unexpired.expires_at, unexpired.ttl_ms),
                (after.expires_at, after.ttl_ms),
                "an alteration moved an end"
            );
        }
    }

    /// Checks that the counters which each command updates equal a full count.
    fn check_counts(&self) {
        let image = self.state.image();
        fn value(answer: &Answer) -> usize {
            match answer {
                Answer::Set { previous: Some(Some(value)), .. } | Answer::Value(Some(value)) => value.len(),
                Answer::Lease { lease: Some(lease), .. } => lease.holder.len(),
                Answer::Values(Some(values)) => elements(values.iter().map(|value| value.len())),
                Answer::Scored(members) => elements(members.iter().map(|(_, member)| member.len())),
                Answer::All(answers) => answers.iter().map(|answer| INNER_ANSWER_BYTES + value(answer)).sum(),
                _ => 0,
            }
        }
        let bytes = image.outcomes.iter().map(|(_, row)| OUTCOME_BYTES + value(&row.answer)).sum::<usize>();
        assert_eq!(self.state.outcomes().bytes(), bytes);
        assert_eq!(self.state.outcomes().len(), image.outcomes.len());
        let sources = image.scripts.iter().map(|script| script.source().len());
        assert_eq!(self.state.scripts().bytes(), sources.sum::<usize>());

        // The keys of each database.
        let mut counts: BTreeMap<u8, KeyCounts> = BTreeMap::new();
        for (key, entry) in self.state.keys().iter() {
            let counts = counts.entry(key.database).or_default();
            counts.keys += 1;
            counts.ending += usize::from(entry.expires_at.is_some());
            counts.expiries_ns += entry.expires_at.map_or(0, |end| u128::from(end.as_ns()));
            counts.bytes += key.name.len() + value_bytes(&entry.value);
        }
        let found = self.state.keys().counts().iter().filter(|(_, counts)| counts.keys > 0);
        assert_eq!(found.map(|(database, counts)| (*database, *counts)).collect::<BTreeMap<_, _>>(), counts);

        // A scan returns each key once in the order of its hash, and continues after any key.
        for database in counts.keys() {
            let keys = self.state.keys().range(*database, std::ops::Bound::Unbounded).map(|(key, _)| key);
            let mut keys: Vec<_> = keys.map(|key| (scan_position(&key.name), key)).collect();
            keys.sort_unstable();
            let scanned: Vec<_> = self.state.keys().scan(*database, 0, None).map(|(key, _)| key).collect();
            assert_eq!(scanned, keys.iter().map(|(_, key)| *key).collect::<Vec<_>>());
            for (at, (position, key)) in keys.iter().enumerate() {
                let next =
                    self.state.keys().scan(*database, *position, Some(&key.name)).next().map(|(key, _)| key);
                assert_eq!(next, scanned.get(at + 1).copied(), "after {key:?}");
            }
        }

        // A database that has lost all keys has no counts left.
        let none = self.state.keys().counts().values().filter(|counts| counts.keys == 0);
        assert!(none.copied().all(|counts| counts == KeyCounts::default()));
    }

    /// Checks that a guard holds only if its key has not changed since. The reverse cannot be checked: a
    /// guard can also fail because another key shares the bucket.
    fn check_guards(&mut self, before: &Image, command: &Command, outcome: &Outcome) {
        if let (Action::Transaction { guards, .. }, Answer::All(_), false) =
            (&command.action, &outcome.answer, outcome.repeated)
        {
            for guard in guards {
                let (last, as_of) = match guard {
                    Guard::Key { key, as_of } => (self.changed.get(key).copied(), as_of),
                    Guard::Database { database, as_of } => {
                        let in_database = self.changed.iter().filter(|(key, _)| key.database == *database);
                        (in_database.map(|(_, serial)| *serial).max(), as_of)
                    }
                };
                assert!(last.is_none_or(|last| last <= *as_of), "{guard:?} held, but changed at {last:?}");
            }
        }

        // Record the keys that this step has changed, for the guards of later ones.
        let now: BTreeMap<&Key, &Entry> = self.state.keys().iter().collect();
        let then: BTreeMap<&Key, &Entry> = before.keys.iter().map(|(key, entry)| (key, entry)).collect();
        for key in now.keys().chain(then.keys()) {
            if now.get(key) != then.get(key) {
                // An expired key changed with the first serial of this step, any other key at the latest with
                // the command.
                let ended =
                    self.state.now() >= then.get(key).and_then(|was| was.expires_at).unwrap_or(LogTime::MAX);
                let serial = if ended { Serial(before.serial.0 + 1) } else { outcome.made.serial };
                self.changed.insert((*key).clone(), serial);
            }
        }
    }

    /// Runs a transaction on copies of all keys. Skips a transaction that names a token which it creates
    /// itself: on a scratch copy that token differs.
    fn run_on_scratch(&self, command: &Command) -> Option<(Scratch, Vec<Answer>)> {
        let Action::Transaction { actions, .. } = &command.action else { return None };
        let names_future_token = |action: &Action| match action {
            Action::Renew { token: Some(token), .. } | Action::Release { token: Some(token), .. } => {
                token.serial() > self.state.serial()
            }
            _ => false,
        };
        if actions.iter().any(names_future_token) {
            return None;
        }
        let mut scratch = Scratch::new(&self.state, self.state.now());
        self.state.keys().iter().for_each(|(key, _)| scratch.copy(key, &self.state));
        let answers = actions.iter().map(|action| scratch.run(action.clone())).collect();
        Some((scratch, answers))
    }

    /// Checks that a transaction gives the same result as its actions on the copies, if log time has not
    /// advanced.
    fn check_against_scratch(
        &self,
        command: &Command,
        outcome: &Outcome,
        (scratch, answers): &(Scratch, Vec<Answer>),
    ) {
        let ran = matches!(outcome.answer, Answer::All(_)) && !outcome.repeated;
        if !ran || scratch.state().now() != self.state.now() {
            return;
        }
        let without_token = |answer: &Answer| match answer.clone() {
            Answer::Lease { granted, lease: Some(lease) } => Answer::Lease {
                granted,
                lease: Some(Lease { token: Token::new(Epoch::default(), Serial(0)), ..lease }),
            },
            other => other,
        };
        let Answer::All(found) = &outcome.answer else { unreachable!("it ran") };
        let found: Vec<Answer> = found.iter().map(without_token).collect();
        assert_eq!(found, answers.iter().map(without_token).collect::<Vec<_>>(), "{command:?}");
        let values = |state: &State| {
            let value = |(key, entry): (&Key, &Entry)| (key.clone(), (entry.value.clone(), entry.expires_at));
            state.keys().iter().map(value).collect::<BTreeMap<_, _>>()
        };
        assert_eq!(values(scratch.state()), values(&self.state));
        assert!(scratch.state().scripts().iter().eq(self.state.scripts().iter()));
    }

    /// Rebuilds the state from its image. Checks that the incremental digest equals the new one and that the
    /// image is unchanged.
    fn rebuild(&mut self) {
        let image = self.state.image();
        self.state = State::from_image(image.clone(), self.state.digest()).expect("it is its own digest");
        assert_eq!(self.state.image(), image);
        self.check_counts();
    }
}

/// Returns the size of a value by the definition of [`VALUE_BYTES_MAX`].
fn value_bytes(value: &Value) -> usize {
    match value {
        Value::String(value) => value.len(),
        Value::Hash(hash) => elements(hash.iter().map(|(field, value)| field.len() + value.len())),
        Value::List(list) => elements(list.elements().iter().map(|element| element.len())),
        Value::Set(set) => elements(set.iter().map(|(member, ())| member.len())),
        Value::SortedSet(set) => elements(set.ranked().iter().map(|(_, member)| member.len())),
    }
}

/// Returns the size of a collection whose elements have these lengths.
fn elements(lengths: impl Iterator<Item = usize>) -> usize {
    lengths.map(|length| ELEMENT_BYTES + length).sum()
}

fn find<'a>(image: &'a Image, key: &Key) -> Option<&'a Entry> {
    image.keys.iter().find(|(known, _)| known == key).map(|(_, entry)| entry)
}

proptest! {
    #[test]
    fn invariants_hold_after_every_command(steps in steps()) {
        let mut run = Run::new();
        for (number, step) in steps.into_iter().enumerate() {
            run.step(step);
            // One of the two states is sometimes rebuilt from its image: a restart must not change anything.
            if number % 8 == 7 {
                run.rebuild();
            }
        }
        run.rebuild();
    }

    /// Applies actions with extreme numbers. Each must return an outcome and not panic.
    #[test]
    fn apply_is_total(
        times in vec(any::<(u64, bool)>(), 1..20),
        actions in vec(action(), 20),
        (ttl_ms, ms, by) in any::<(u64, i64, i64)>(),
    ) {
        let mut state = State::default();
        for (index, ((ns, is_own_term), mut action)) in times.into_iter().zip(actions).enumerate() {
            match &mut action {
                Action::Set { expiry, .. } | Action::Expire { expiry, .. } | Action::Touch { expiry, .. } => {
                    *expiry = match *expiry {
                        Expiry::InMs(_) => Expiry::InMs(ms),
                        Expiry::LaterByMs(_) => Expiry::LaterByMs(ms),
                        other => other,
                    };
                }
                Action::Acquire { ttl_ms: ttl, .. } | Action::Renew { ttl_ms: Some(ttl), .. } => *ttl = ttl_ms,
                Action::Increment { by: add, .. } => *add = by,
                _ => {}
            }
            let stamp = Some(Stamp { term: u64::from(is_own_term), time: LogTime::from_ns(ns) });
            let at = Position { index: index as u64, offset: 0, term: 1, stamp };
            state.apply(at, Command::harmless(action));
            prop_assert!(state.keys().iter().all(|(_, entry)| entry.expires_at.is_none_or(|end| end > state.now())));
        }
    }
}
