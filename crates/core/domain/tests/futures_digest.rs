//! Tests that each field of a futures account is in the digest, and that the rows of income are limited.
//!
//! A field that the digest lacks could differ between nodes unnoticed.

use std::collections::BTreeSet;
use std::sync::Arc;

use domain::image::TradingRecords;
use domain::limits::INCOME_KEPT;
use domain::orders::amendment::{AmendOutcome, Amendment, Size};
use domain::orders::external::{External, ForcedCause};
use domain::orders::options::WorkingType;
use domain::orders::order::{Origin, Sender};
use domain::orders::report::{Terms, Text};
use domain::orders::resolution::Presence;
use domain::orders::{Authorization, Fill, FillKey, Intent, Order, OrderId, PositionSide, Side, Tag};
use domain::trading::balance::{BalanceEntry, Difference};
use domain::trading::command::TradingAction;
use domain::trading::flatten::{Flatten, LiftedStop, Residual, ResidualKind};
use domain::trading::futures::books::{
    FindingKind, FuturesBooks, FuturesEntry, PositionDifference, SymbolFinding,
};
use domain::trading::futures::income::{Income, IncomeKind};
use domain::trading::futures::margin::{AssetMargin, PositionMargin};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use domain::trading::incident::{FailedStop, Incidents};
use domain::trading::mass_cancel::MassCancel;
use domain::trading::profit::PositionSums;
use domain::trading::{Configuration, Draft, Market, PositionKey, Subject, Total, Trading};
use domain::{Action, Audit, Command, Decimal, FeatureLevel, LogTime, Position, Serial, Stamp, State};

use crate::desk::{decimal, intent, lease_name, name, standard_draft, token};

const ONE: Decimal = Decimal::ONE;

/// Applies the changes one after another, and asserts that each gives a digest that none before it gave.
fn assert_each_counts<T, D: Ord>(mut value: T, digest: fn(&T) -> D, changes: &[fn(&mut T)]) {
    let mut digests = BTreeSet::from([digest(&value)]);
    for (at, change) in changes.iter().enumerate() {
        change(&mut value);
        assert!(digests.insert(digest(&value)), "change {at} is not in the digest");
    }
}

/// Each field that futures add to an order changes the order's digest.
#[test]
fn each_order_field_counts() {
    fn intent_of(order: &mut Order) -> &mut Intent {
        let Origin::Intent(intent) = &mut order.origin else { panic!("the order is external") };
        Arc::make_mut(intent)
    }
    fn amendment(order: &mut Order) -> &mut Amendment {
        let authorization = Authorization {
            serial: Serial(2),
            term: 1,
            at: LogTime::ZERO,
            sender: Sender::Cluster,
            wall_ms: 0,
            window_ms: 1,
        };
        let size = Size { quantity: ONE, price: ONE };
        order.amendment.get_or_insert_with(|| {
            Box::new(Amendment {
                authorization,
                lease: lease_name("desk"),
                token: token(1),
                before: size,
                asked: size,
                outcome: None,
                as_of_ms: None,
            })
        })
    }
    fn describe(order: &mut Order, position_side: PositionSide) {
        let terms = Terms {
            side: Side::Buy,
            order_type: None,
            time_in_force: None,
            quantity: None,
            price: None,
            position_side,
            conditions: Default::default(),
        };
        order.venue.terms = Some((None, terms));
    }
    fn fill(order: &mut Order, realized_profit: Option<Decimal>) {
        let fill = Fill {
            quantity: ONE,
            price: ONE,
            quote_quantity: None,
            realized_profit,
            is_bust: false,
            commission: None,
            maker: None,
            venue_ms: None,
        };
        order.venue.fills.add(&FillKey { trade: name("1"), venue_order_id: name("1") }, &fill);
    }
    fn make_external(order: &mut Order) -> &mut External {
        order.origin = Origin::External(External::new(name("main"), name("BTCUSDT")).into());
        let Origin::External(external) = &mut order.origin else { panic!("the order has an intent") };
        external
    }

    assert_each_counts(
        Order::recorded(OrderId(Serial(1)), intent(), LogTime::ZERO),
        |order| order.digest().0,
        &[
            |order| order.market = Market::Linear,
            |order| order.is_closing = true,
            |order| order.is_activated = true,
            |order| order.presence = Presence::Ended,
            |order| intent_of(order).options.position_side = PositionSide::Long,
            |order| intent_of(order).options.position_side = PositionSide::Short,
            |order| intent_of(order).options.working_type = Some(WorkingType::ContractPrice),
            |order| intent_of(order).options.working_type = Some(WorkingType::MarkPrice),
            |order| intent_of(order).options.close_position = true,
            |order| intent_of(order).options.made_reducing = true,
            |order| intent_of(order).options.asked_quantity = Some(intent_of(order).quantity),
            |order| intent_of(order).options.former_id = Some(1),
            |order| intent_of(order).options.price_protect = true,
            |order| intent_of(order).options.expires_with_position = true,
            |order| intent_of(order).options.expires_at_ms = Some(0),
            |order| intent_of(order).options.expires_at_ms = Some(1),
            |order| _ = amendment(order),
            |order| amendment(order).authorization.serial = Serial(3),
            |order| amendment(order).lease = lease_name("other"),
            |order| amendment(order).token = token(2),
            |order| amendment(order).before.quantity = decimal("2"),
            |order| amendment(order).before.price = decimal("2"),
            |order| amendment(order).asked.quantity = decimal("2"),
            |order| amendment(order).asked.price = decimal("2"),
            |order| amendment(order).as_of_ms = Some(0),
            |order| amendment(order).outcome = Some(AmendOutcome::Unknown),
            |order| amendment(order).outcome = Some(AmendOutcome::NotApplied(Text::new("a"))),
            |order| amendment(order).outcome = Some(AmendOutcome::NotApplied(Text::new("b"))),
            |order| amendment(order).outcome = Some(AmendOutcome::Applied),
            |order| describe(order, PositionSide::Both),
            |order| describe(order, PositionSide::Long),
            |order| fill(order, None),
            |order| fill(order, Some(Decimal::ZERO)),
            |order| _ = make_external(order),
            |order| make_external(order).client_id = Some(name("x-1")),
            |order| make_external(order).adopted_at = Some(LogTime::ZERO),
            |order| make_external(order).owner = Some(name("mm")),
            |order| make_external(order).forced = Some(ForcedCause::Adl),
        ],
    );
}

/// Each setting of a futures account changes the revision of the configuration.
#[test]
fn each_setting_counts() {
    fn settings(draft: &mut Draft) -> &mut FuturesSettings {
        draft.accounts[0].futures.as_mut().expect("it is a futures account")
    }

    assert_each_counts(
        futures_draft(),
        |draft| Configuration::try_from(draft.clone()).expect("it is valid").revision().0,
        &[
            |draft| settings(draft).position_mode = PositionMode::Hedge,
            |draft| settings(draft).margin.leverage = 2,
            |draft| settings(draft).margin.margin_type = MarginType::Isolated,
            |draft| _ = settings(draft).symbols.insert(name("BTCUSDT"), MARGIN),
            |draft| settings(draft).symbols.values_mut().for_each(|margin| margin.leverage = 3),
            |draft| settings(draft).countdown_ms = Some(60_000),
            |draft| settings(draft).liquidation_distance_min_bps = 1,
            |draft| draft.accounts[0].futures = None,
        ],
    );
}

/// Each field of the records about futures and flattens changes the digest of the trading records. The
/// helpers return the record to change, and create it first if there is none.
#[test]
fn each_record_field_counts() {
    fn books(trading: &mut TradingRecords) -> &mut FuturesBooks {
        trading.futures.entry(name("main")).or_default()
    }
    fn set_finding(trading: &mut TradingRecords, kind: FindingKind) {
        books(trading).findings.insert(Serial(1), SymbolFinding { symbol: name("BTCUSDT"), kind });
    }
    fn set_position_difference(
        trading: &mut TradingRecords,
        side: PositionSide,
        actual: &str,
        entry_price: Option<Decimal>,
    ) {
        let difference = Difference { expected: Total::ZERO, actual: decimal(actual).into(), since_ms: 0 };
        set_finding(trading, FindingKind::Position(side, PositionDifference { difference, entry_price }));
    }
    fn income_row(trading: &mut TradingRecords) -> &mut Income {
        books(trading).income.recent.entry(name("F1")).or_insert(income(1, 0))
    }
    fn figures(trading: &mut TradingRecords) -> &mut PositionMargin {
        let first = PositionMargin {
            entry_price: ONE,
            mark_price: ONE,
            margin: ONE,
            maintenance_margin: ONE,
            liquidation_price: None,
        };
        books(trading).margins.positions.entry((name("BTCUSDT"), PositionSide::Long)).or_insert(first)
    }
    fn flatten(trading: &mut TradingRecords) -> &mut Flatten {
        trading.switches.mass_cancels.entry(Subject::All).or_default().flatten.get_or_insert_default()
    }
    fn set_failed_stop(trading: &mut TradingRecords, is_protective: bool) {
        let failed_stop = Some(FailedStop { order: OrderId(Serial(1)), at: LogTime::ZERO, is_protective });
        trading.incidents.insert(key(), Incidents { failed_stop, ..Incidents::default() });
    }
    fn residual(cause: &str) -> Vec<Residual> {
        vec![Residual {
            symbol: name("BTCUSDT"),
            position_side: PositionSide::Both,
            quantity: Total::ZERO,
            cause: Text::new(cause),
            kind: ResidualKind::Final,
        }]
    }
    fn lifted(trading: &mut TradingRecords) -> &mut LiftedStop {
        let first = LiftedStop { position: key(), cancel: None, attempts: 0 };
        trading.switches.lifted_stops.entry(OrderId(Serial(1))).or_insert(first)
    }
    fn suspension(trading: &mut TradingRecords) -> &mut domain::trading::suspension::Suspension {
        trading.switches.suspensions.entry(Subject::All).or_default()
    }
    fn key() -> PositionKey {
        PositionKey::of(&intent())
    }

    assert_each_counts(
        TradingRecords::default(),
        |records| Trading::from_records(Default::default(), records.clone()).digest().0,
        &[
            |trading| _ = books(trading),
            |trading| set_position_difference(trading, PositionSide::Long, "1", None),
            |trading| set_position_difference(trading, PositionSide::Short, "1", None),
            |trading| set_position_difference(trading, PositionSide::Short, "2", None),
            |trading| set_position_difference(trading, PositionSide::Short, "2", Some(ONE)),
            |trading| {
                set_finding(
                    trading,
                    FindingKind::Forced { order: OrderId(Serial(1)), cause: ForcedCause::Adl, venue_ms: 0 },
                )
            },
            |trading| {
                set_finding(
                    trading,
                    FindingKind::Forced { order: OrderId(Serial(2)), cause: ForcedCause::Adl, venue_ms: 0 },
                )
            },
            |trading| set_finding(trading, FindingKind::TradesLost { from_ms: 0, to_ms: 1 }),
            |trading| set_finding(trading, FindingKind::TradesLost { from_ms: 0, to_ms: 2 }),
            |trading| _ = books(trading).setting_differences.insert(None, Text::new("a")),
            |trading| _ = books(trading).setting_differences.insert(None, Text::new("b")),
            |trading| books(trading).income.read_to_ms = 1,
            |trading| _ = income_row(trading),
            |trading| income_row(trading).venue_ms = 5,
            |trading| income_row(trading).kind = IncomeKind::Funding,
            |trading| income_row(trading).amount = Total::ZERO,
            |trading| income_row(trading).symbol = Some(name("BTCUSDT")),
            |trading| books(trading).margins.venue_ms = 1,
            |trading| {
                let margin = AssetMargin { margin_balance: ONE, maintenance_margin: ONE, available: ONE };
                books(trading).margins.assets.insert(name("USDT"), margin);
            },
            |trading| figures(trading).liquidation_price = Some(ONE),
            |trading| figures(trading).liquidation_price = None,
            |trading| figures(trading).mark_price = decimal("2"),
            |trading| _ = trading.profits.sums.insert(key(), PositionSums::at(ONE, Total::ZERO)),
            |trading| trading.profits.sums.values_mut().for_each(|sums| sums.income = ONE.into()),
            |trading| trading.counters.positions = [(key(), ONE.into())].into(),
            |trading| {
                trading.counters.positions =
                    [(PositionKey { position_side: PositionSide::Long, ..key() }, ONE.into())].into()
            },
            |trading| set_failed_stop(trading, false),
            |trading| set_failed_stop(trading, true),
            |trading| _ = trading.switches.mass_cancels.insert(Subject::All, MassCancel::default()),
            |trading| _ = flatten(trading),
            |trading| flatten(trading).orders = 1,
            |trading| _ = flatten(trading).pending.insert(name("main")),
            |trading| _ = flatten(trading).rounds.insert(key(), 1),
            |trading| _ = flatten(trading).rounds.insert(key(), 2),
            |trading| _ = flatten(trading).residuals.insert(name("main"), residual("a")),
            |trading| _ = flatten(trading).residuals.insert(name("main"), residual("b")),
            |trading| {
                flatten(trading)
                    .residuals
                    .values_mut()
                    .for_each(|residuals| residuals[0].kind = ResidualKind::Dust)
            },
            |trading| trading.switches.mass_cancels.entry(Subject::All).or_default().keeps_stops = true,
            |trading| trading.switches.mass_cancels.entry(Subject::All).or_default().cancels_all_stops = true,
            |trading| trading.switches.is_recovering = true,
            |trading| _ = lifted(trading),
            |trading| lifted(trading).cancel = Some(Serial(2)),
            |trading| lifted(trading).attempts = 1,
            |trading| suspension(trading).cancels_entries = true,
            |trading| suspension(trading).owns_mode = true,
            |trading| suspension(trading).owns_kill_switch = true,
        ],
    );
}

/// One row more than the account remembers is recorded twice over, each of 1 USDT. The balance must count
/// each once, also the one that was dropped from the list.
#[test]
fn income_beyond_limit_counts_once() {
    let audit = Box::new(Audit {
        wall_ms: 0,
        actor: "ann".into(),
        action: "test".into(),
        subject: String::new(),
        reason: "test".into(),
    });
    let trading = |action| Action::Trading(Box::new(action));
    let tag = Tag::parse("desk").expect("four characters");
    let opening = BalanceEntry::Opening { opened_ms: 0, is_provisional: false, assets: [].into() };

    let mut actions = vec![
        Action::RaiseLevel { level: FeatureLevel(6), audit: audit.clone() },
        trading(TradingAction::Configure { draft: futures_draft(), expected: None, tag, audit }),
        trading(TradingAction::RecordBalance { account: name("main"), entry: opening }),
    ];
    for row in (0..=INCOME_KEPT).chain(0..=INCOME_KEPT) {
        let entry = FuturesEntry::Income(income(row, row as i64));
        actions.push(trading(TradingAction::RecordFutures { account: name("main"), entry }));
    }

    let mut state = State::default();
    for (index, action) in (1..).zip(actions) {
        let at = Position { index, offset: 0, term: 1, stamp: Some(Stamp { term: 1, time: LogTime::ZERO }) };
        state.apply(at, Command::harmless(action));
    }

    let trading = state.trading();
    assert_eq!(trading.books().futures()[&name("main")].income.recent.len(), INCOME_KEPT);
    assert_eq!(
        trading.books().balances()[&name("main")].of(&name("USDT")).expected(),
        Decimal::from(INCOME_KEPT as u64 + 1).into()
    );
}

const MARGIN: MarginSettings = MarginSettings { leverage: 1, margin_type: MarginType::Cross };

/// Returns the standard desk with `main` as a one-way futures account.
fn futures_draft() -> Draft {
    let mut draft = standard_draft();
    draft.venues[0].kind = name("binance-usdm");
    draft.accounts[0].futures = Some(FuturesSettings {
        position_mode: PositionMode::OneWay,
        margin: MARGIN,
        symbols: [].into(),
        countdown_ms: None,
        liquidation_distance_min_bps: 0,
    });
    draft
}

/// Returns an income of 1 USDT whose id is made from `row`.
fn income(row: usize, venue_ms: i64) -> Income {
    Income {
        venue_ms,
        id: name(&format!("F{row}")),
        kind: IncomeKind::Other,
        asset: name("USDT"),
        amount: ONE.into(),
        symbol: None,
    }
}
