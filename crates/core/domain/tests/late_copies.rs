//! Commands on switches and take-overs of leases run once however late a copy comes, within the limits of
//! what the state keeps for that.
//!
//! The outcome of an ordinary command is forgotten after [`CLIENT_OUTCOME_MS`], and a copy then runs again.

use domain::limits::{
    CLIENT_OUTCOME_MS, LASTING_OUTCOMES_MAX, RELEASED_SCOPES_MAX, VALID_MS, VALUE_BYTES_MAX,
};
use domain::orders::reason::Mode;
use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::{
    Action, Answer, Audit, Command, Expiry, FeatureLevel, Fingerprint, IdempotencyKey, Key, Outcome,
    Position, Refusal, RequestId, Serial, SetCondition, Stamp, State, level,
};

const YEAR_MS: u64 = 365 * 24 * 3_600_000;

struct Log(State);

impl Log {
    /// Returns an empty state at a feature level.
    fn at(level: FeatureLevel) -> Self {
        let mut log = Self(State::default());
        log.apply(0, Command::harmless(Action::RaiseLevel { level, audit: audit() }));
        log
    }

    fn apply(&mut self, after_ms: u64, command: Command) -> Outcome {
        let stamp = Some(Stamp { term: 1, time: self.0.now().plus_ms(after_ms) });
        self.0.apply(Position { index: 1, offset: 0, term: 1, stamp }, command)
    }

    fn send(&mut self, after_ms: u64, id: usize, action: TradingAction) -> Outcome {
        self.send_action(after_ms, id, Action::Trading(Box::new(action)))
    }

    /// Applies an action as the client's request `id`, after `after_ms` of log time. Its deadline is always
    /// new, as if a frozen node had only now proposed it.
    fn send_action(&mut self, after_ms: u64, id: usize, action: Action) -> Outcome {
        let once = IdempotencyKey {
            id: RequestId::Client((id as u128).to_le_bytes()),
            valid_until: self.0.now().plus_ms(after_ms + VALID_MS),
            fingerprint: Some(Fingerprint::of(format!("{action:?}").as_bytes())),
        };
        self.apply(after_ms, Command { once: Some(once), action })
    }

    /// Fills the deduplication table with answers that contain a value of the greatest size.
    fn fill_outcomes(&mut self) {
        let set = Action::Set {
            key: Key::new(0, *b"large"),
            value: vec![7; VALUE_BYTES_MAX].into(),
            condition: SetCondition::IfAbsent,
            expiry: Expiry::Never,
            previous: true,
        };
        let valid_until = self.0.now().plus_ms(VALID_MS);

        while self.0.outcomes().has_room(1) {
            let id = RequestId::Node { incarnation: 1, sequence: self.0.serial().0 };
            let once = Some(IdempotencyKey { id, valid_until, fingerprint: None });
            self.apply(0, Command { once, action: set.clone() });
        }
    }

    /// Replaces the state by that of its snapshot.
    fn restart(&mut self) {
        self.0 = State::from_image(self.0.image(), self.0.digest()).expect("the same state");
    }
}

fn audit() -> Box<Audit> {
    let [actor, action, subject, reason] = ["ann", "switch", "", "a test"].map(String::from);
    Box::new(Audit { wall_ms: 0, actor, action, subject, reason })
}

fn kill(engaged: bool) -> TradingAction {
    TradingAction::SetKillSwitch { subject: Subject::All, engaged, audit: audit() }
}

fn mode(mode: Mode) -> TradingAction {
    TradingAction::SetMode { subject: Subject::All, mode, audit: audit() }
}

/// An operator sets a switch and takes that back. A year later a copy of the first command arrives. From
/// level 7 on it is a repetition and changes nothing; before, it runs again.
#[test]
fn late_copy_leaves_last_decision() {
    for (level, runs_once) in [(FeatureLevel(6), false), (level::PROTECTION, true)] {
        for (first, second) in [
            (kill(true), kill(false)),
            (kill(false), kill(true)),
            (mode(Mode::Halted), mode(Mode::Normal)),
            (mode(Mode::Normal), mode(Mode::CancelOnly)),
        ] {
            let mut log = Log::at(level);
            log.send(0, 1, first.clone());
            log.send(0, 2, second);
            let decided = log.0.trading().controls().switches().clone();

            log.restart();
            assert_eq!(log.send(YEAR_MS, 1, first).repeated, runs_once);
            assert_eq!(*log.0.trading().controls().switches() == decided, runs_once);
        }
    }
}

fn take_over() -> Action {
    let key = Key::new(0, *b"grid");
    Action::Acquire { key, holder: (*b"bot").into(), ttl_ms: 3_600_000, take_over: true }
}

/// A copy arrives after an ordinary outcome would have expired. If it ran again, it would fence its own
/// sender.
#[test]
fn late_take_over_keeps_the_token() {
    for (level, runs_once) in [(FeatureLevel(6), false), (level::TAKE_OVERS_RUN_ONCE, true)] {
        let mut log = Log::at(level);
        let first = log.send_action(0, 1, take_over());

        log.restart();
        let copy = log.send_action(CLIENT_OUTCOME_MS + 1, 1, take_over());
        assert_eq!((copy.repeated, copy.made == first.made), (runs_once, runs_once));
    }
}

/// One take-over more than are kept drops the oldest take-over, and not the older kill switch.
#[test]
fn take_overs_push_out_no_switch() {
    let mut log = Log::at(level::TAKE_OVERS_RUN_ONCE);
    log.send(0, 0, kill(true));
    for id in 1..=LASTING_OUTCOMES_MAX + 1 {
        log.send_action(0, id, take_over());
    }

    log.restart();
    assert!(log.send(YEAR_MS, 0, kill(true)).repeated);
    assert!(log.send_action(0, 2, take_over()).repeated);
    assert!(!log.send_action(0, 1, take_over()).repeated);
}

/// The outcome of a switch never expires, but it refuses other requests under its id only for the usual time.
#[test]
fn id_becomes_free_for_other_requests() {
    let mut log = Log::at(level::PROTECTION);
    log.send(0, 1, kill(false));
    assert_eq!(log.send(CLIENT_OUTCOME_MS - 1, 1, kill(true)).answer, Answer::Refused(Refusal::ReusedId));

    log.send(1, 1, kill(true));
    assert!(log.0.trading().controls().switches().kills.contains_key(&Subject::All));
}

/// Another request under the free id is refused as late, or because the table is full. A copy of the first
/// request must still count as a repetition: it would release the kill switch.
#[test]
fn refused_request_leaves_lasting_outcome() {
    for (valid_ms, refusal) in [(0, Refusal::Late), (VALID_MS, Refusal::Overload)] {
        let mut log = Log::at(level::PROTECTION);
        log.send(0, 1, kill(false));
        log.send(0, 2, kill(true));
        log.apply(CLIENT_OUTCOME_MS, Command::harmless(Action::Tick));
        if refusal == Refusal::Overload {
            log.fill_outcomes();
        }

        let once = IdempotencyKey {
            id: RequestId::Client(1_u128.to_le_bytes()),
            valid_until: log.0.now().plus_ms(valid_ms),
            fingerprint: Some(Fingerprint::of(b"another request")),
        };
        let other = log.apply(0, Command { once: Some(once), action: Action::Tick });
        assert_eq!(other.answer, Answer::Refused(refusal));

        assert!(log.send(YEAR_MS, 1, kill(false)).repeated, "{refusal:?}");
    }
}

/// With one switch more than are kept, the oldest outcome (id 0) expires like an ordinary one, and the next
/// stays.
#[test]
fn oldest_outcome_beyond_limit_expires() {
    let mut log = Log::at(level::PROTECTION);
    for id in 0..=LASTING_OUTCOMES_MAX {
        log.send(0, id, kill(true));
    }

    log.restart();
    assert!(log.send(CLIENT_OUTCOME_MS - 1, 0, kill(true)).repeated, "its client may still retry");
    assert!(log.send(YEAR_MS, 1, kill(true)).repeated);
    assert!(!log.send(0, 0, kill(true)).repeated);
}

/// With one released scope too many, the oldest release is dropped. It then counts as a release of all
/// scopes, under its own serial.
#[test]
fn oldest_release_beyond_limit_covers_all() {
    let mut log = Log::at(level::PROTECTION);
    let trader = |number: usize| Subject::Trader(format!("t{number}").parse().expect("a name"));
    let before = log.0.serial();
    for number in 0..=RELEASED_SCOPES_MAX {
        assert!(!log.0.trading().to_records().releases.has_after(&Subject::All, before));
        log.send(
            0,
            number,
            TradingAction::SetKillSwitch { subject: trader(number), engaged: false, audit: audit() },
        );
    }

    let releases = log.0.trading().to_records().releases;
    assert!(!releases.0.contains_key(&trader(0)) && releases.has_after(&trader(0), before));
    assert!(!releases.has_after(&Subject::All, Serial(before.0 + 1)));
}
