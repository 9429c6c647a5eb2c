//! Tests that every reason to refuse an order can occur.

use std::collections::BTreeSet;

use domain::Decimal;
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::reason::{Fault, Field, Limit, LimitScope, Mode, Reason, Scope};
use domain::trading::account::AccountMode;
use domain::trading::counters::NotionalKey;
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::profit::DayProfit;
use domain::trading::{LimitKey, Subject, Switches, Total};

use crate::desk::{TestDesk, decimal, intent, name, note, token};

/// Returns the kind of a reason, without its numbers.
fn kind(reason: &Reason) -> String {
    match reason {
        Reason::Invalid(_, fault) => format!("invalid {}", fault_kind(fault)),
        Reason::Unknown(field) => format!("unknown {field}"),
        Reason::NotPermitted(field) => format!("not permitted {field}"),
        Reason::AccountMode => "account mode".into(),
        Reason::WrongLease { .. } => "wrong lease".into(),
        Reason::LeaseFree => "lease free".into(),
        Reason::Fenced { .. } => "fenced".into(),
        Reason::Killed(scope) => format!("killed {scope}"),
        Reason::Mode(scope, mode) => format!("mode {scope} {mode}"),
        Reason::BreakerOpen => "breaker open".into(),
        Reason::Closed(block) => format!("closed: {}", block.cause),
        Reason::Unreconciled => "unreconciled".into(),
        Reason::Limit { limit, scope, .. } => format!("limit {limit} {scope}"),
        // Needs feature level 4; the desk of this test is below it.
        Reason::Collar { scope, .. } => format!("limit price_collar_bps {scope}"),
        // Needs feature level 6; the script `long_only` has it.
        Reason::LongOnly { scope, .. } => format!("limit long_only {scope}"),
        Reason::MessageRate { scope, .. } => format!("limit message_rate {scope}"),
        Reason::Duplicate { scope, .. } => format!("limit duplicate_window_ms {scope}"),
        Reason::NoReferencePrice => "no reference price".into(),
        Reason::KeyExpired => "key expired".into(),
        // Reasons of the order store. The pre-trade check does not know the existing orders.
        Reason::DuplicateKey(_)
        | Reason::KeyTooOld { .. }
        | Reason::NotInState
        | Reason::NodesDiffer
        | Reason::Unclaimed(_)
        | Reason::StateUnsaved
        | Reason::StateFull
        | Reason::Full => "of the orders".into(),
    }
}

fn fault_kind(fault: &Fault) -> &'static str {
    match fault {
        Fault::Missing => "missing",
        Fault::NotOfThisType => "not of this type",
        Fault::NotPositive => "not positive",
        // Only in reports.
        Fault::Negative => "negative",
        Fault::Precision { .. } => "precision",
        Fault::BelowMinimum { .. } => "below minimum",
        Fault::AboveMaximum { .. } => "above maximum",
        Fault::InTheFuture => "in the future",
        Fault::NotOfThisVenue => "not of this venue",
        Fault::WouldNotReduce => "would not reduce",
        Fault::NotAsReplaced => "not as replaced",
        // These need feature level 6; the scripts `order_by_amount` and `oco_keys` have them.
        Fault::OnlyForBuys | Fault::NotOfThisLeg | Fault::AsOtherLeg => "of level 6",
        // The tests of futures accounts have these.
        Fault::NotInPositionMode
        | Fault::NotWithClosePosition
        | Fault::NotAmendable
        | Fault::SecondTimeInForce
        | Fault::NotIsolated => "of futures",
    }
}

/// Returns all kinds of reasons.
fn kinds() -> BTreeSet<String> {
    let plain = [
        "account mode",
        "wrong lease",
        "lease free",
        "fenced",
        "breaker open",
        "unreconciled",
        "no reference price",
        "key expired",
        "not permitted account",
        "not permitted symbol",
        "unknown account",
        "unknown strategy",
        "unknown symbol",
        "invalid missing",
        "invalid not of this type",
        "invalid not positive",
        "invalid precision",
        "invalid below minimum",
        "invalid above maximum",
        "invalid in the future",
        "invalid not of this venue",
        "invalid would not reduce",
        "invalid not as replaced",
    ];
    let mut kinds: BTreeSet<String> = plain.into_iter().map(str::to_owned).collect();
    for scope in Scope::ALL {
        kinds.insert(format!("killed {scope}"));
        let modes = Mode::ALL.into_iter().filter(|mode| *mode != Mode::Normal);
        kinds.extend(modes.map(|mode| format!("mode {scope} {mode}")));
    }
    for scope in LimitScope::ALL {
        kinds.extend(Limit::ALL.map(|limit| format!("limit {limit} {scope}")));
        kinds.insert(format!("limit message_rate {scope}"));
        kinds.insert(format!("limit duplicate_window_ms {scope}"));
    }
    kinds
}

/// Returns limits so tight that the third order of one unit exceeds all of them.
fn tight() -> Limits {
    Limits {
        price_collar_bps: Some(1),
        quantity_max: Some(decimal("1")),
        notional_max: Some(decimal("100")),
        position_max: Some(decimal("1")),
        open_orders_max: Some(1),
        message_rate: Some(MessageRate { count: 2, per_ms: 1000 }),
        daily_notional_max: Some(decimal("100")),
        duplicate_window_ms: Some(1000),
        daily_loss_max: Some(decimal("1")),
        limit_exits: None,
        long_only: None,
    }
}

/// Submits an order, and returns the reasons against it; none if it is authorised.
fn refusals(desk: &mut TestDesk, intent: &Intent) -> Vec<Reason> {
    desk.submit(intent, AccountMode::Gateway).err().unwrap_or_default()
}

/// Collects the reasons against a valid order after each of these changes.
fn collect_for_invalid_orders(reasons_found: &mut Vec<Reason>) {
    let changes: [fn(&mut Intent); 16] = [
        |order| order.quantity = Decimal::ZERO,
        |order| order.price = None,
        |order| order.stop_price = Some(Decimal::ONE),
        |order| order.quantity = decimal("1.0005"),
        |order| order.quantity = decimal("0.001"),
        |order| order.quantity = decimal("1001"),
        |order| order.key = name("9999999999999-1"),
        |order| order.key = name("1000000000000-1"),
        |order| order.reduce_only = true,
        |order| order.account = name("nobody"),
        |order| order.strategy = name("nobody"),
        |order| order.symbol = name("DOGE"),
        |order| order.token = token(6),
        |order| order.lease = crate::desk::lease_name("other"),
        |order| (order.order_type, order.price) = (OrderType::Market, None),
        |order| order.time_in_force = None::<TimeInForce>,
    ];
    for change in changes {
        let mut changed = intent();
        change(&mut changed);
        let refused = refusals(&mut TestDesk::standard(), &changed);
        assert!(!refused.is_empty(), "{changed:?}");
        reasons_found.extend(refused);
    }
}

/// Collects the reasons against a valid order after each of these changes of the desk.
fn collect_for_desk_changes(reasons_found: &mut Vec<Reason>) {
    let changes: [fn(&mut TestDesk); 7] = [
        |desk| drop(desk.leases.remove("desk")),
        |desk| desk.term = 2,
        |desk| desk.draft.accounts[0].mode = AccountMode::Direct,
        |desk| desk.draft.strategies[0].symbols = [name("ETHUSDT")].into(),
        |desk| {
            desk.draft.accounts.push(crate::desk::account("alt", "sim"));
            desk.draft.strategies[0].accounts = [name("alt")].into();
        },
        |desk| {
            let symbols = &mut desk.draft.venues[0].symbols;
            symbols.values_mut().for_each(|symbol| symbol.order_types = [OrderType::Market].into());
        },
        |desk| {
            let symbols = &mut desk.draft.venues[0].symbols;
            symbols.values_mut().for_each(|symbol| symbol.reference_price = None);
            desk.draft.accounts[0].limits.price_collar_bps = Some(1);
        },
    ];
    for change in changes {
        let mut desk = TestDesk::standard();
        let eth = crate::desk::instrument();
        desk.draft.venues[0].symbols.insert(name("ETHUSDT"), eth);
        change(&mut desk);
        desk.configure();
        let refused = refusals(&mut desk, &intent());
        assert_eq!(refused.len(), 1, "{refused:?}");
        reasons_found.extend(refused);
    }
}

/// Collects the reasons against a valid order under the kill switch and each mode of every scope, and under
/// an open circuit breaker.
fn collect_for_switches(reasons_found: &mut Vec<Reason>) {
    let subjects = [
        Subject::All,
        Subject::Venue(name("sim")),
        Subject::Account(name("main")),
        Subject::Strategy(name("mm")),
        Subject::Trader(name("ann")),
        Subject::Symbol(name("BTCUSDT")),
    ];
    let mut desk = TestDesk::standard();
    for subject in subjects {
        assert!(desk.trading.configuration.has_subject(&subject));
        desk.change(|records| records.switches.engage(subject.clone(), note()));
        reasons_found.extend(refusals(&mut desk, &intent()));
        for mode in Mode::ALL {
            desk.change(|records| records.switches = Switches::default());
            desk.change(|records| records.switches.set_mode(subject.clone(), mode, note()));
            let refused = refusals(&mut desk, &intent());
            assert_eq!(refused.is_empty(), mode == Mode::Normal, "{subject}: {mode}");
            reasons_found.extend(refused);
        }
        desk.change(|records| records.switches = Switches::default());
    }
    desk.change(|records| records.switches.force_open(name("sim"), note()));
    reasons_found.extend(refusals(&mut desk, &intent()));
}

/// Collects the reasons from tight limits, set in turn for the account, its symbol, the strategy and its
/// symbol.
fn collect_for_limits(reasons_found: &mut Vec<Reason>) {
    let places: [fn(&mut TestDesk) -> &mut Limits; 4] = [
        |desk| &mut desk.draft.accounts[0].limits,
        |desk| desk.draft.accounts[0].symbol_limits.entry(name("BTCUSDT")).or_default(),
        |desk| &mut desk.draft.strategies[0].limits,
        |desk| desk.draft.strategies[0].symbol_limits.entry(name("BTCUSDT")).or_default(),
    ];
    for place in places {
        let mut desk = TestDesk::standard();
        *place(&mut desk) = tight();
        desk.configure();
        assert_eq!(refusals(&mut desk, &intent()), [], "each limit is exactly met");

        // The first order has used up the limits, so the same order now exceeds those that add up.
        desk.count(&intent(), 1);
        reasons_found.extend(refusals(&mut desk, &intent()));

        // This one also exceeds the limits on a single order.
        let large = Intent { quantity: decimal("2"), price: Some(decimal("101")), ..intent() };
        reasons_found.extend(refusals(&mut desk, &large));

        // And now the loss of the day is above its limit.
        let loss = DayProfit { now: Total::from(decimal("2")).negated(), ..DayProfit::default() };
        for limit in LimitKey::all(&name("main"), Some(&name("mm")), &name("BTCUSDT")) {
            desk.change(|records| {
                records.profits.today.insert(NotionalKey { limit, quote: name("USDT") }, loss)
            });
        }
        reasons_found.extend(refusals(&mut desk, &intent()));
    }
}

#[test]
fn every_reason_can_occur() {
    let mut reasons_found = Vec::new();
    collect_for_invalid_orders(&mut reasons_found);
    collect_for_desk_changes(&mut reasons_found);
    collect_for_switches(&mut reasons_found);
    collect_for_limits(&mut reasons_found);

    // A replacement in another symbol has a fault of its own.
    let mut desk = TestDesk::standard();
    let number = desk.submit(&intent(), AccountMode::Gateway).unwrap();
    let elsewhere = Intent { symbol: name("ETHUSDT"), side: Side::Sell, ..intent() };
    reasons_found.extend(desk.replace(number, &elsewhere, AccountMode::Gateway).unwrap_err());

    let found: BTreeSet<String> = reasons_found.iter().map(kind).collect();
    assert_eq!(found, kinds());
    let codes: BTreeSet<&str> = reasons_found.iter().map(Reason::code).collect();
    assert_eq!(codes.len(), 13, "one for each way to go on: {codes:?}");
    assert!(reasons_found.iter().all(|reason| !reason.to_string().is_empty()));
}

/// The reasons from switches are temporary. Those from invalid orders and from limits are not.
#[test]
fn only_temporary_reasons_pass_by_themselves() {
    let mut reasons_found = Vec::new();
    collect_for_invalid_orders(&mut reasons_found);
    collect_for_limits(&mut reasons_found);
    assert!(reasons_found.iter().all(|reason| !reason.is_temporary()));
    reasons_found.clear();
    collect_for_switches(&mut reasons_found);
    assert!(reasons_found.iter().all(Reason::is_temporary));
}

#[test]
fn unknown_order_has_its_own_code() {
    assert_ne!(Reason::Unknown(Field::Order).code(), Reason::Unknown(Field::Account).code());
}
