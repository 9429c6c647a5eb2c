//! Tests of the trading records: limits on their number, a digest that covers every field, and sums that do
//! not depend on the order of reports.

use std::collections::BTreeMap;

use domain::image::TradingRecords;
use domain::limits::{
    ACCOUNTS_MAX, INSTRUMENTS_MAX, PERMISSIONS_MAX, PROBLEMS_MAX, STRATEGIES_MAX, SYMBOL_LIMITS_MAX,
    VENUES_MAX,
};
use domain::orders::PositionSide;
use domain::orders::intent::{OrderType, Side};
use domain::orders::reason::Mode;
use domain::orders::report::Weight;
use domain::trading::account::AccountMode;
use domain::trading::counters::LastTrade;
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::venue::Venue;
use domain::trading::{
    Configuration, Counters, Day, Draft, Execution, Holder, PositionKey, Subject, Trading,
};
use domain::{Decimal, Digest, LogTime, Serial};
use proptest::prelude::*;

use crate::desk::{account, decimal, instrument, lease_name, name, note, standard_draft, strategy};

/// Returns a venue with the symbols `S0`, `S1`, and so on.
fn venue(id: &str, symbols: usize) -> Venue {
    let symbols = (0..symbols).map(|n| (name(&format!("S{n}")), instrument())).collect();
    Venue { id: name(id), kind: name("sim"), symbols }
}

/// Returns empty limits for that many symbols of [`venue`].
fn limits_of(symbols: usize) -> BTreeMap<domain::Symbol, Limits> {
    (0..symbols).map(|n| (name(&format!("S{n}")), Limits::default())).collect()
}

/// Creates a draft with a given number of records.
type DraftOf = fn(usize) -> Draft;

#[test]
fn every_record_count_is_limited() {
    // Each kind at its limit, and with one more.
    let cases: [(DraftOf, usize, &str); 6] = [
        (
            |n| Draft { venues: (0..n).map(|n| venue(&format!("v{n}"), 0)).collect(), ..Draft::default() },
            VENUES_MAX,
            "venues",
        ),
        (
            |n| Draft {
                accounts: (0..n).map(|n| account(&format!("a{n}"), "sim")).collect(),
                ..standard_draft()
            },
            ACCOUNTS_MAX,
            "accounts",
        ),
        (
            |n| Draft {
                strategies: (0..n).map(|n| strategy(&format!("s{n}"), "main", "desk")).collect(),
                ..standard_draft()
            },
            STRATEGIES_MAX,
            "strategies",
        ),
        (
            |n| Draft { venues: vec![venue("v", n)], ..Draft::default() },
            INSTRUMENTS_MAX,
            "symbols of all venues",
        ),
        (
            |n| {
                let mut draft = Draft { venues: vec![venue("sim", INSTRUMENTS_MAX)], ..standard_draft() };
                draft.accounts[0].symbol_limits = limits_of(n / 2);
                draft.strategies[0].symbol_limits = limits_of(n - n / 2);
                draft
            },
            SYMBOL_LIMITS_MAX,
            "limits of single symbols",
        ),
        (
            |n| {
                let mut draft = Draft { venues: vec![venue("sim", INSTRUMENTS_MAX)], ..standard_draft() };
                // Eight strategies share the `n` names. Each names one account, and symbols for the rest of
                // its share.
                let each = n.div_ceil(8);
                draft.strategies = (0..8)
                    .map(|number| {
                        let symbols = (n - number * each).min(each) - 1;
                        let symbols = limits_of(symbols).into_keys().collect();
                        let strategy = strategy(&format!("s{number}"), "main", "desk");
                        domain::trading::strategy::Strategy { symbols, ..strategy }
                    })
                    .collect();
                draft
            },
            PERMISSIONS_MAX,
            "accounts and symbols that strategies name",
        ),
    ];

    for (draft, most, what) in cases {
        assert!(
            !draft(most).check().iter().any(|problem| problem.what.contains("the limit")),
            "{most} {what}"
        );
        let message = format!("{} {what} exceed the limit of {most}", most + 1);
        assert!(draft(most + 1).check().iter().any(|problem| problem.what == message), "{message}");
        // Released builds hash these words when they apply the same draft.
        let in_digest = format!("{} {what}, and at most {most} may be", most + 1);
        let problems = Trading::default().configure(draft(most + 1)).unwrap_err();
        assert!(problems.iter().any(|problem| problem.what == in_digest), "{in_digest}");
    }
}

#[test]
fn surplus_problems_are_counted() {
    let mut draft = standard_draft();
    let accounts = (0..PROBLEMS_MAX + 7).map(|n| account(&format!("a{n}"), "nowhere"));
    draft.accounts.extend(accounts);
    let problems = draft.check();
    assert_eq!(problems.len(), PROBLEMS_MAX + 1);
    assert_eq!(problems[PROBLEMS_MAX].to_string(), "and 7 more");
}

#[test]
fn day_begins_at_the_configured_offset() {
    // Midnight UTC of day 20,422 since 1970. The offsets are in minutes.
    let midnight_ms = 20_422 * 24 * 60 * 60 * 1000;
    let day = |offset, wall_ms| {
        let draft = Draft { day_offset_minutes: offset, ..Draft::default() };
        Configuration::try_from(draft).unwrap().day_at(wall_ms)
    };
    assert_eq!(day(0, midnight_ms), Day(20_422));
    assert_eq!(day(0, midnight_ms - 1), Day(20_421));
    // West of UTC the day begins later.
    assert_eq!(day(-300, midnight_ms + 5 * 60 * 60 * 1000 - 1), Day(20_421));
    assert_eq!(day(-300, midnight_ms + 5 * 60 * 60 * 1000), Day(20_422));
    assert_eq!(day(60, midnight_ms - 60 * 60 * 1000), Day(20_422));
    assert!(day(60, i64::MAX) > day(-60, i64::MIN), "extreme clocks must not overflow");
}

/// Returns a draft in which every field is set.
fn full() -> Draft {
    let mut draft = standard_draft();
    let all = Limits {
        price_collar_bps: Some(1),
        quantity_max: Some(decimal("2")),
        notional_max: Some(decimal("3")),
        position_max: Some(decimal("4")),
        open_orders_max: Some(5),
        message_rate: Some(MessageRate { count: 6, per_ms: 7 }),
        daily_notional_max: Some(decimal("8")),
        duplicate_window_ms: Some(9),
        daily_loss_max: None,
        limit_exits: None,
        long_only: None,
    };
    draft.accounts.push(account("alt", "sim"));
    draft.accounts[0].limits = all.clone();
    draft.accounts[0].symbol_limits.insert(name("BTCUSDT"), all.clone());
    draft.strategies[0].limits = all.clone();
    draft.strategies[0].symbol_limits.insert(name("BTCUSDT"), all);
    draft
}

#[test]
fn every_field_changes_digest_and_diff() {
    let changes: [fn(&mut Draft); 36] = [
        |edited| edited.day_offset_minutes = 1,
        |edited| edited.venues[0].kind = name("other"),
        |edited| edited.venues.push(venue("other", 1)),
        |edited| symbol(edited).base = name("X"),
        |edited| symbol(edited).quote = name("X"),
        |edited| symbol(edited).tick = decimal("7"),
        |edited| symbol(edited).step = decimal("7"),
        |edited| symbol(edited).quantity_min = decimal("7"),
        |edited| symbol(edited).quantity_max = decimal("7"),
        |edited| symbol(edited).notional_min = decimal("7"),
        |edited| symbol(edited).order_types = [OrderType::Limit].into(),
        |edited| symbol(edited).reference_price = None,
        |edited| symbol(edited).contract_size = decimal("7"),
        |edited| edited.accounts[0].mode = AccountMode::Direct,
        |edited| edited.accounts[0].lease = Some(lease_name("desk")),
        |edited| edited.accounts[0].window_ms = 7,
        |edited| edited.accounts[0].bot_reports = Weight::Evidence,
        |edited| edited.accounts[0].reconciliation = false,
        |edited| edited.accounts[0].symbol_limits = BTreeMap::new(),
        |edited| edited.strategies[0].accounts = [name("alt")].into(),
        |edited| edited.strategies[0].lease = lease_name("other"),
        |edited| edited.strategies[0].symbols = [name("BTCUSDT")].into(),
        |edited| edited.strategies[0].limits = Limits::default(),
        |edited| drop(edited.strategies.pop()),
        |edited| edited.accounts[0].limits.price_collar_bps = None,
        |edited| edited.accounts[0].limits.quantity_max = None,
        |edited| edited.accounts[0].limits.notional_max = None,
        |edited| edited.accounts[0].limits.position_max = None,
        |edited| edited.accounts[0].limits.open_orders_max = None,
        |edited| edited.accounts[0].limits.message_rate = None,
        |edited| edited.accounts[0].limits.message_rate = Some(MessageRate { count: 7, per_ms: 7 }),
        |edited| edited.accounts[0].limits.message_rate = Some(MessageRate { count: 6, per_ms: 8 }),
        |edited| edited.accounts[0].limits.daily_notional_max = None,
        |edited| edited.accounts[0].limits.duplicate_window_ms = None,
        |edited| edited.accounts[0].limits.daily_loss_max = Some(decimal("10")),
        |edited| edited.strategies[0].cancel_after_lease_loss_ms = Some(5000),
    ];

    let digest = |draft: Draft| {
        let mut trading = Trading::default();
        trading.configure(draft).unwrap();
        trading.digest()
    };
    let original = digest(full());
    let old = Configuration::try_from(full()).unwrap();
    assert_eq!(digest(old.draft()), original, "what comes back from it is the same");
    assert_eq!(old.diff(&old), []);

    for (number, change) in changes.into_iter().enumerate() {
        let mut draft = full();
        change(&mut draft);
        assert_ne!(digest(draft.clone()), original, "change {number}");
        let new = Configuration::try_from(draft).unwrap();
        let lines = old.diff(&new);
        assert!(!lines.is_empty(), "change {number}");

        // The diff in the other direction has the same lines, with the old and the new value swapped.
        let back = new.diff(&old).into_iter().map(|line| (line.at, line.to, line.from)).collect::<Vec<_>>();
        assert_eq!(lines.into_iter().map(|line| (line.at, line.from, line.to)).collect::<Vec<_>>(), back);
    }
}

/// Trailing zeros change neither the diff nor the revision.
#[test]
fn equal_numbers_give_the_same_configuration() {
    let configuration_with = |step, limit| {
        let mut draft = full();
        symbol(&mut draft).step = decimal(step);
        draft.accounts[0].limits.quantity_max = Some(decimal(limit));
        Configuration::try_from(draft).unwrap()
    };
    let (one, other) = (configuration_with("0.1", "5"), configuration_with("0.100", "5.0"));
    assert_eq!((one.diff(&other), one.revision()), (vec![], other.revision()));
}

/// A command in the log can carry the revision of the configuration that it expects to replace. If this test
/// fails, nodes of two releases would disagree, and the change needs a new log format.
#[test]
fn revision_is_part_of_the_format() {
    let revision = |draft| Configuration::try_from(draft).unwrap().revision().to_string();
    assert_eq!(revision(Draft::default()), "fb3c8fbebe617fdc2911e1580b5f77a9");
    assert_eq!(revision(full()), "c03035929d09d8abb6765d6944f326c3");
}

fn symbol(draft: &mut Draft) -> &mut domain::trading::venue::Instrument {
    draft.venues[0].symbols.get_mut(&name::<domain::Symbol>("BTCUSDT")).expect("it is there")
}

/// Returns a fill whose side, quantity and price follow from `number`.
fn execution(number: u64) -> Execution {
    Execution {
        key: PositionKey {
            account: name("main"),
            symbol: name("BTCUSDT"),
            holder: Holder::Strategy(name("mm")),
            position_side: PositionSide::Both,
        },
        commission: None,
        side: if number.is_multiple_of(3) { Side::Sell } else { Side::Buy },
        // The smallest and the largest quantities, so that sums with a floating scale would round.
        quantity: if number.is_multiple_of(2) {
            decimal("0.000000000000000001")
        } else {
            Decimal::from(number).times(decimal("1000000000000000")).expect("small enough")
        },
        price: Decimal::from(number + 1),
    }
}

/// Records the price of [`execution`] `number` as a trade. Three trades share each timestamp.
fn observe(counters: &mut Counters, configuration: &Configuration, number: u64) {
    let Execution { key: PositionKey { account, symbol, .. }, price, .. } = execution(number);
    let (venue_ms, trade) = ((number / 3).cast_signed(), name(&format!("t{number}")));
    counters.observe(configuration, (&account, &symbol), LastTrade { venue_ms, trade, price });
}

/// Each change is made on a copy of the same records. No two results may have the same digest.
#[test]
fn every_record_changes_the_digest() {
    let changes: [fn(&mut TradingRecords, &Configuration); 11] = [
        |records, _| {
            records.switches.engage(Subject::All, note());
        },
        |records, _| {
            records.switches.engage(Subject::Symbol(name("BTCUSDT")), note());
        },
        |records, _| {
            records.switches.engage(Subject::Trader(name("BTCUSDT")), note());
        },
        |records, _| {
            let later = domain::trading::SwitchNote { serial: Serial(2), ..note() };
            records.switches.engage(Subject::All, later);
        },
        |records, _| {
            records.switches.set_mode(Subject::All, Mode::ReduceOnly, note());
        },
        |records, _| {
            records.switches.set_mode(Subject::All, Mode::Halted, note());
        },
        |records, _| {
            records.switches.force_open(name("sim"), note());
        },
        |records, _| records.reconciled.record(name("main"), 1),
        |records, _| records.counters.roll(Day(1)),
        |records, configuration| records.counters.fill(configuration, &execution(1)),
        |records, configuration| observe(&mut records.counters, configuration, 1),
    ];
    let mut original = Trading::default();
    original.configure(full()).unwrap();
    let configuration = &original.configuration;
    let digest = |records| Trading::from_records(configuration.clone(), records).digest();

    let mut digests: Vec<Digest> = vec![original.digest()];
    for change in changes {
        let mut changed = original.to_records();
        change(&mut changed, configuration);
        digests.push(digest(changed));
    }

    // Messages at two times set the clocks of the message rates differently.
    let (account, strategy, symbol) = (name("main"), name("mm"), name("BTCUSDT"));
    for ms in [1, 2] {
        let mut changed = original.to_records();
        let names = (&account, &strategy, &symbol);
        changed.counters.count_messages(configuration, names, 1, LogTime::from_ms(ms));
        digests.push(digest(changed));
    }

    let number = digests.len();
    digests.sort_unstable();
    digests.dedup();
    assert_eq!(digests.len(), number);
}

proptest! {
    /// Fills and busts give the same counters in any order, and taking all fills back leaves none.
    #[test]
    fn counters_do_not_depend_on_report_order(
        numbers in prop::collection::btree_set(0_u64..60, 1..30).prop_map(Vec::from_iter).prop_shuffle(),
        busts in prop::collection::vec(any::<prop::sample::Index>(), 0..4),
    ) {
        let configuration = Configuration::try_from(standard_draft()).unwrap();
        let count = |numbers: &[u64]| {
            let mut counters = Counters::default();
            for number in numbers {
                counters.fill(&configuration, &execution(*number));
                observe(&mut counters, &configuration, *number);
                // A repeated report does not change the last price.
                observe(&mut counters, &configuration, *number);
            }
            counters
        };
        let mut sorted = numbers.clone();
        sorted.sort_unstable();
        let (mut counters, mut in_order) = (count(&numbers), count(&sorted));
        prop_assert_eq!(&counters, &in_order);
        for bust in &busts {
            counters.bust(&execution(*bust.get(&numbers)));
        }
        for bust in busts.iter().rev() {
            in_order.bust(&execution(*bust.get(&numbers)));
        }
        prop_assert_eq!(&counters, &in_order);
        let mut undone = count(&numbers);
        numbers.iter().for_each(|number| undone.unfill(&configuration, &execution(*number)));
        prop_assert!(undone.positions.is_empty() && undone.notionals.is_empty());
    }
}
