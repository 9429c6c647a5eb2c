//! The key store at its limit: which keys are evicted, which are refused, and that none is ever authorised
//! twice.
//!
//! The keys are the idempotency keys of orders. A full store evicts the keys with the oldest timestamps. It
//! then refuses unknown keys at or below the strategy's watermark. Keys without a timestamp are *permanent*.

use std::collections::{BTreeMap, BTreeSet};

use domain::limits::{KEY_AHEAD_MS_MAX, RESERVED_KEYS_MAX, SETTLED_MS, TOMBSTONE_MS, TOMBSTONES_MAX};
use domain::orders::command::{OrderAction, OrderAnswer, Replace, Submit};
use domain::orders::id::Tag;
use domain::orders::order::Sender;
use domain::orders::reason::Reason;
use domain::orders::report::{OrderName, Rejection, ReportSource};
use domain::orders::tombstone::{Tombstone, Watermark};
use domain::orders::{Fact, Intent, OrderId, Report};
use domain::trading::command::TradingAction;
use domain::trading::limits::Limits;
use domain::{
    Action, Answer, Changes, Command, Decimal, Digest, Epoch, EpochShare, FeatureLevel, Image, LogTime,
    Position, Serial, Stamp, State, StrategyId,
};
use proptest::prelude::*;

use crate::desk::{intent, lease_name, name};
use crate::desk_properties::{audit, draft, state_of};

/// Wall clock at log time zero.
const START_MS: i64 = 1_764_500_000_000;

/// Number of tombstones that the store of these tests holds.
const CAPACITY: usize = 3;

/// State with a small key store and a clock. Two strategies trade on a direct account.
struct KeyStoreFixture {
    state: State,
    now_ms: u64,
}

impl KeyStoreFixture {
    fn new(level: FeatureLevel) -> Self {
        let mut fixture = Self { state: state_of(Image { level, ..Image::default() }), now_ms: 0 };
        fixture.state.limit_tombstones_for_test(CAPACITY);
        let (draft, tag) = (draft(Limits::default()), Tag::parse("desk").expect("four characters"));
        fixture.apply(Action::Trading(Box::new(TradingAction::Configure {
            draft,
            expected: None,
            tag,
            audit: audit(),
        })));
        fixture
    }

    fn wall_ms(&self) -> i64 {
        START_MS + self.now_ms.cast_signed()
    }

    fn apply(&mut self, mut action: Action) -> Answer {
        action.resolve_wall_clock(self.wall_ms());
        let stamp = Some(Stamp { term: 1, time: LogTime::from_ms(self.now_ms) });
        self.state.apply(Position { index: 1, offset: 0, term: 1, stamp }, Command::harmless(action)).answer
    }

    /// Advances the clock, and applies a tick.
    fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        self.apply(Action::Tick);
    }

    /// Takes the lease anew, and returns an order under its token.
    fn request(&mut self, strategy: &str, key: &str) -> Submit {
        let (key_of_lease, holder) = (lease_name("desk").key(), (*b"bot").into());
        let acquire = Action::Acquire { key: key_of_lease, holder, ttl_ms: 1000, take_over: true };
        let Answer::Lease { lease: Some(lease), .. } = self.apply(acquire) else { panic!("no lease") };
        let (key, strategy, account) = (name(key), name(strategy), name("direct"));
        let intent = Intent { key, strategy, account, token: lease.token, ..intent() };
        Submit { intent, sender: Sender::Bot, hold_ms: 0, wall_ms: None, state: Default::default() }
    }

    fn order(&mut self, action: OrderAction) -> OrderAnswer {
        match self.apply(Action::Order(Box::new(action))) {
            Answer::Order(answer) => *answer,
            other => panic!("{other:?}"),
        }
    }

    /// Submits an order. If it is authorised, the exchange rejects it, which settles it.
    fn submit(&mut self, strategy: &str, key: &str) -> OrderAnswer {
        let submit = self.request(strategy, key);
        let answer = self.order(OrderAction::Submit(submit));
        if let OrderAnswer::Authorized { order, .. } = answer {
            self.order(OrderAction::Report(Report {
                account: name("direct"),
                symbol: intent().symbol,
                order: OrderName::Id(order),
                by: ReportSource::Venue,
                venue_ms: None,
                venue_order_id: None,
                client_id: None,
                created_ms: None,
                terms: None,
                fact: Fact::Refused(Rejection::default()),
            }));
        }
        answer
    }

    /// Places orders, and lets them go to the history.
    fn archive(&mut self, orders: &[(&str, String)]) {
        for (strategy, key) in orders {
            assert_eq!(self.outcome(strategy, key), "authorised", "{key}");
        }
        self.pass(SETTLED_MS);
        assert!(self.state.orders().is_empty());
    }

    /// Submits an order, and returns `authorised`, `existing`, or the code of the first reason against it.
    fn outcome(&mut self, strategy: &str, key: &str) -> &'static str {
        match self.submit(strategy, key) {
            OrderAnswer::Authorized { .. } => "authorised",
            OrderAnswer::Existing { .. } => "existing",
            OrderAnswer::Refused { reasons } => reasons[0].code(),
            other => panic!("{other:?}"),
        }
    }

    /// Replaces the state with that of its snapshot.
    fn restart(&mut self) {
        self.state = State::from_image(self.state.image(), self.state.digest()).expect("its own digest");
        self.state.limit_tombstones_for_test(CAPACITY);
    }
}

/// Returns a key whose timestamp is this long after [`START_MS`].
fn key(offset_ms: i64) -> String {
    format!("{}-a", START_MS + offset_ms)
}

/// Returns a fixture whose key `key(1)` of the strategy `mm` was evicted. It was archived last.
fn evicted() -> KeyStoreFixture {
    let mut fixture = KeyStoreFixture::new(FeatureLevel::NEWEST);
    fixture.archive(&[4, 3, 2, 1].map(|offset_ms| ("mm", key(offset_ms))));
    fixture
}

/// Up to the watermark every unknown key is refused, used or not. Above it, a kept key finds its order and a
/// new one passes.
#[test]
fn oldest_timestamp_is_evicted_and_refused() {
    let mut fixture = evicted();
    assert_eq!(fixture.state.orders().tombstone_count(), CAPACITY);
    let refused = OrderAnswer::Refused { reasons: vec![Reason::KeyTooOld { watermark_ms: START_MS + 1 }] };
    assert_eq!(fixture.submit("mm", &key(1)), refused);
    assert_eq!(fixture.outcome("mm", &format!("{}-unused", START_MS + 1)), "KEY_TOO_OLD");
    assert_eq!(fixture.outcome("mm", &key(2)), "existing");
    assert_eq!(fixture.outcome("mm", &format!("{}-unused", START_MS + 2)), "authorised");
}

#[test]
fn replacement_with_evicted_key_is_refused() {
    let mut fixture = evicted();
    let submit = fixture.request("mm", "open");
    let OrderAnswer::Authorized { order, .. } = fixture.order(OrderAction::Submit(submit)) else { panic!() };
    let replace = Replace { cancel: order, submit: fixture.request("mm", &key(1)) };
    let answer = fixture.order(OrderAction::Replace(replace));
    assert!(
        matches!(&answer, OrderAnswer::Refused { reasons } if reasons[0].code() == "KEY_TOO_OLD"),
        "{answer:?}"
    );
}

/// Each strategy has its own watermark, so a key of `mm2` passes although it is an hour older than that of
/// `mm`.
#[test]
fn slow_clock_of_other_strategy_passes() {
    assert_eq!(evicted().outcome("mm2", &key(-3_600_000)), "authorised");
}

/// The key from the future is archived first, but eviction goes by timestamp. Otherwise it would lock out all
/// keys of the present.
#[test]
fn future_key_does_not_raise_watermark() {
    let mut fixture = KeyStoreFixture::new(FeatureLevel::NEWEST);
    fixture.archive(&[KEY_AHEAD_MS_MAX, 1, 2, 3, 4].map(|offset_ms| ("mm", key(offset_ms))));
    assert_eq!(fixture.outcome("mm", &key(KEY_AHEAD_MS_MAX)), "existing");
    assert_eq!(fixture.outcome("mm", &key(5)), "authorised");
}

/// Keys without a timestamp fill the store and the entries' half of the reserve. A key with a timestamp still
/// passes, and is the one that is evicted.
#[test]
fn permanent_keys_stay_and_fill_store() {
    let mut fixture = KeyStoreFixture::new(FeatureLevel::NEWEST);
    let reserved = (0..RESERVED_KEYS_MAX / 2).map(|number| format!("reserved{number}"));
    let keys = ["a", "b", "c"].map(String::from).into_iter().chain(reserved);
    keys.for_each(|key| fixture.archive(&[("mm", key)]));
    assert_eq!(fixture.outcome("mm", "d"), "FULL");
    let timed = key(fixture.now_ms.cast_signed());
    fixture.archive(&[("mm", timed.clone())]);
    assert_eq!((fixture.outcome("mm", &timed), fixture.outcome("mm", "a")), ("KEY_TOO_OLD", "existing"));
}

/// Before eviction existed, a full store refused new keys and kept the old ones.
#[test]
fn full_store_refuses_below_level_five() {
    let mut fixture = KeyStoreFixture::new(FeatureLevel(4));
    fixture.archive(&[1, 2, 3].map(|offset_ms| ("mm", key(offset_ms))));
    assert_eq!((fixture.outcome("mm", &key(4)), fixture.outcome("mm", &key(1))), ("FULL", "existing"));
}

/// Once the watermark is gone, the evicted key is refused for its age.
#[test]
fn watermark_expires_with_its_tombstone() {
    let mut fixture = evicted();
    fixture.state.track_changes(false);
    fixture.pass(TOMBSTONE_MS - 1);
    assert_eq!(fixture.state.image().watermarks.len(), 1);
    fixture.pass(1);
    assert_eq!(Changes::from(fixture.state.take_changes()).watermarks, [(name("mm"), None)]);
    assert_eq!(fixture.outcome("mm", &key(1)), "KEY_EXPIRED");
}

/// A snapshot is refused if it lacks the watermark, or if any field of it differs.
#[test]
fn digest_covers_watermarks() {
    let state = evicted().state;
    let [(strategy, found)]: [(StrategyId, Watermark); 1] =
        Vec::from_iter(state.image().watermarks).try_into().unwrap();
    for other in [
        None,
        Some((name("mm2"), found)),
        Some((strategy.clone(), Watermark { made_ms: 0, ..found })),
        Some((strategy, Watermark { until: LogTime::MAX, ..found })),
    ] {
        let image = Image { watermarks: other.into_iter().collect(), ..state.image() };
        assert!(State::from_image(image, state.digest()).is_err());
    }
}

/// A snapshot shares the tombstones with the state. An eviction after it was taken must not change it.
#[test]
fn frozen_state_ignores_later_evictions() {
    let mut fixture = evicted();
    let (frozen, digest) = (fixture.state.freeze(), fixture.state.digest());
    fixture.archive(&[("mm", key(5))]);
    State::from_image(frozen.image(), digest).unwrap();
}

/// With the real limit: permanent tombstones fill all places but one. The first key with a timestamp stays,
/// and the second evicts it.
#[test]
fn eviction_begins_beyond_the_limit() {
    let mut fixture = KeyStoreFixture::new(FeatureLevel::NEWEST);
    let (order, strategy) = (OrderId(Serial(1)), name::<StrategyId>("mm"));
    let row = Tombstone { payload: 0, order, filled: Decimal::ZERO, fills: Digest(0), until: None };
    let tombstones =
        (1..TOMBSTONES_MAX).map(|number| ((strategy.clone(), name(&format!("{number:07}"))), row.clone()));
    fixture.state = state_of(Image { tombstones: tombstones.collect(), ..fixture.state.image() });
    fixture.archive(&[("mm", key(1))]);
    assert_eq!(fixture.outcome("mm", &key(1)), "existing");
    fixture.archive(&[("mm", key(2))]);
    assert_eq!(fixture.state.orders().tombstone_count(), TOMBSTONES_MAX);
    assert_eq!((fixture.outcome("mm", &key(1)), fixture.outcome("mm", &key(2))), ("KEY_TOO_OLD", "existing"));
}

#[derive(Clone, Debug)]
enum Step {
    /// A new key, from a clock that is off by this much; without a timestamp if `None`.
    New(&'static str, Option<i64>),
    Retry(prop::sample::Index),
    PassHours(u64),
    Restart,
    /// A restore from a backup of the present state.
    Restore,
}

fn step() -> impl Strategy<Value = Step> {
    let clock = prop_oneof![4 => -3..3_i64, 1 => Just(KEY_AHEAD_MS_MAX), 2 => -100_000_000..0_i64];
    let new = (prop::sample::select(vec!["mm", "mm2"]), prop::option::weighted(0.95, clock));
    prop_oneof![
        8 => new.prop_map(|(strategy, clock)| Step::New(strategy, clock)),
        8 => any::<prop::sample::Index>().prop_map(Step::Retry),
        2 => prop::sample::select(vec![1, 12, 24]).prop_map(Step::PassHours),
        1 => Just(Step::Restart),
        1 => Just(Step::Restore),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// New keys from skewed clocks and retries are mixed with waits, restarts and restores. Whatever is
    /// evicted, no key passes twice, and the store stays within its capacity and the reserves.
    #[test]
    fn no_key_is_authorised_twice(steps in prop::collection::vec(step(), 1..120)) {
        let mut fixture = KeyStoreFixture::new(FeatureLevel::NEWEST);
        let (mut sent, mut authorised, mut epochs) = (Vec::new(), BTreeSet::new(), 0);
        let mut newest: BTreeMap<&str, i64> = BTreeMap::new();
        for step in steps {
            let mut new_key_ms = None;
            let (strategy, key) = match step {
                Step::New(strategy, clock) => {
                    new_key_ms = clock.map(|offset_ms| fixture.wall_ms() + offset_ms);
                    let prefix = new_key_ms.map_or("k".into(), |made_ms| made_ms.to_string());
                    sent.push((strategy, format!("{prefix}-{}", sent.len())));
                    sent[sent.len() - 1].clone()
                }
                // Mostly the latest keys, which are not yet refused for their age.
                Step::Retry(which) if !sent.is_empty() => which.get(&sent[sent.len().saturating_sub(12)..]).clone(),
                Step::PassHours(hours) => {
                    fixture.pass(hours * 3_600_000);
                    continue;
                }
                Step::Restore if epochs < 3 => {
                    fixture.restart();
                    fixture.apply(Action::BeginEpoch { after: Epoch::default(), share: EpochShare::ALL, audit: audit() });
                    fixture.pass(60_000);
                    epochs += 1;
                    continue;
                }
                Step::Restart | Step::Restore | Step::Retry(_) => {
                    fixture.restart();
                    continue;
                }
            };

            let outcome = fixture.outcome(strategy, &key);
            if let Some(made_ms) = new_key_ms {
                // A key that is newer than all of its strategy always passes.
                let newest = newest.entry(strategy).or_insert(0);
                prop_assert!(outcome == "authorised" || made_ms <= *newest && outcome == "KEY_TOO_OLD", "{outcome}");
                *newest = made_ms.max(*newest);
            }
            prop_assert!(outcome != "authorised" || authorised.insert((strategy, key.clone())), "{key}");
            let reserved: u64 = fixture.state.trading().to_records().reserves.keys.values().sum();
            prop_assert!(fixture.state.orders().tombstone_count() <= CAPACITY + reserved as usize);
        }
    }
}

/// Keys without a timestamp fill the store, and then the half of the strategy's reserve that entries may use.
/// A restart does not give the reserve back.
#[test]
fn full_key_store_keeps_a_reserve() {
    let mut fixture = KeyStoreFixture::new(domain::level::RISK_RULES);
    let entries = RESERVED_KEYS_MAX as usize / 2;
    for number in 0..CAPACITY + entries {
        assert_eq!(fixture.outcome("mm", &format!("k{number}")), "authorised", "{number}");
    }
    fixture.restart();

    assert_eq!(fixture.outcome("mm", "more"), "FULL");
    assert_eq!(fixture.outcome("mm2", "first"), "authorised", "each strategy has its own share");
}
