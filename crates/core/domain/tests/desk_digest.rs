//! Trading part of the digest tests: an image with every trading record, and a change of each field.
//!
//! `digest.rs` applies each of [`CHANGES`] to the full image, and asserts that all digests differ. The
//! numbers in the records are arbitrary. A function that takes the image returns the record to change; some
//! create it if the image has none.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::image::{Configured, TradingRecords};
use domain::orders::PositionSide;
use domain::orders::Side;
use domain::orders::archived::ArchivedOrders;
use domain::orders::archived_external::ArchivedExternal;
use domain::orders::command::{OrderAnswer, Signing};
use domain::orders::id::{ClientOrderId, Tag};
use domain::orders::options::WorkingType;
use domain::orders::order::{Authorization, Denial, Sender};
use domain::orders::reason::{Limit, LimitScope};
use domain::orders::reason::{Mode, Reason, Scope};
use domain::orders::report::{Fact, OrderName, ReportSource, Text, Weight};
use domain::orders::tombstone::Tombstone;
use domain::orders::{Intent, Order, OrderId, OrderType, Report};
use domain::trading::Total;
use domain::trading::balance::{Balance, Balances, Difference, Finding, Transfer};
use domain::trading::block::{BlockCause, TradingBlock};
use domain::trading::command::TradingAnswer;
use domain::trading::counters::{LastTrade, NotionalKey};
use domain::trading::failures::{OrderKind, Streak};
use domain::trading::incident::{ExcessSales, IgnoredPrice, Incidents};
use domain::trading::lease_loss::{Grant, LeaseLoss};
use domain::trading::ledger::{Ledger, Ledgers};
use domain::trading::mass_cancel::{MassCancel, Stage};
use domain::trading::profit::{DayProfit, PositionSums, Profits};
use domain::trading::protection::{
    Doubt, EndedStop, FailedExits, OwedStop, Protection, SalesByHand, StopEnd, StopHabit, StopTerms,
    SuccessorPass, Watch,
};
use domain::trading::reconciled::Reconciled;
use domain::trading::reserve::Reserves;
use domain::trading::{
    Breaker, Configuration, Counters, Day, Draft, Holder, LimitKey, MarketPrice, MarketPrices, Owner, Phase,
    PositionKey, Problem, Revision, Subject, SwitchNote, SwitchResult, Switches, Valuation,
};
use domain::{Answer, Decimal, Digest, Epoch, HistoryEvent, HistoryRecord, Image, LogTime, Serial, VenueId};

use crate::desk::{account, decimal, intent, lease_name, name, standard_draft, strategy, token};

pub(crate) type Change = (&'static str, fn(&mut Image));

/// Adds every kind of trading record to an image without any.
pub(crate) fn fill(image: &mut Image) {
    image.configured = Some(Configured {
        tag: Tag::parse("desk").expect("four characters"),
        configuration: configuration(|_| ()),
    });
    image.trading = TradingRecords {
        journal: Default::default(),
        switches: switches(),
        reconciled: reconciled(),
        counters: counters(),
        breakers: breakers(),
        direct_breakers: Default::default(),
        ledgers: ledgers(),
        market_prices: market_prices(),
        profits: profits(),
        balances: [(name("main"), balances())].into(),
        incidents: Default::default(),
        lease_losses: Default::default(),
        failures: Default::default(),
        releases: Default::default(),
        protection: Default::default(),
        reserves: Default::default(),
        bots: Default::default(),
        archived: Default::default(),
        futures: BTreeMap::new(),
    };

    image.orders = [authorized(), held(), settled()].map(Arc::new).into();
    let tombstone = |order, until| Tombstone {
        payload: 141,
        order: OrderId(Serial(order)),
        filled: decimal("1.5"),
        fills: Digest(142),
        until,
    };
    image.tombstones = vec![
        ((name("mm"), name("0-gone")), tombstone(143, None)),
        ((name("mm"), name("1764500000000-gone")), tombstone(144, Some(LogTime::from_ms(145)))),
    ];

    // A denied order exists only in the history.
    let mut denied = recorded(73, "denied");
    denied.denial = Some(Denial::Refused(vec![Reason::Killed(Scope::All)]));
    image.tail.push(HistoryRecord {
        serial: Serial(73),
        term: 2,
        time: LogTime::from_ms(1),
        event: HistoryEvent::Order(Arc::new(denied)),
    });
}

/// Returns the standard configuration after a change of its draft.
fn configuration(change: impl FnOnce(&mut Draft)) -> Arc<Configuration> {
    let mut draft = standard_draft();
    change(&mut draft);
    Arc::new(Configuration::try_from(draft).expect("nothing is wrong with it"))
}

fn note(serial: u64) -> SwitchNote {
    SwitchNote { actor: "ann".into(), reason: "drill".into(), serial: Serial(serial), wall_ms: 102 }
}

fn switches() -> Switches {
    Switches {
        kills: [(Subject::All, note(103))].into(),
        modes: [(Subject::Account(name("main")), (Mode::ReduceOnly, note(104)))].into(),
        breakers: [(name("sim"), note(105))].into(),
        mass_cancels: [(Subject::All, MassCancel::default())].into(),
        ..Switches::default()
    }
}

fn breakers() -> BTreeMap<VenueId, Breaker> {
    let breaker = Breaker {
        phase: Phase::HalfOpen,
        since: LogTime::from_ms(107),
        until: LogTime::from_ms(108),
        openings: 109,
        trials: 3,
        note: note(110),
    };
    [(name("sim"), breaker)].into()
}

fn ledgers() -> Ledgers {
    let ledger = Ledger { number: Some(name("7")), read_to: [(name("BTCUSDT"), name("t2"))].into() };
    Ledgers([(name("main"), ledger)].into())
}

fn market_prices() -> MarketPrices {
    MarketPrices(
        [((name("sim"), name("BTCUSDT")), MarketPrice { price: decimal("101"), venue_ms: 146 })].into(),
    )
}

/// Returns the key of the position from trades by hand.
fn by_hand() -> PositionKey {
    PositionKey {
        account: name("main"),
        symbol: name("BTCUSDT"),
        holder: Holder::ByHand,
        position_side: PositionSide::Both,
    }
}

fn incidents(image: &mut Image) -> &mut Incidents {
    image.trading.incidents.entry(by_hand()).or_default()
}

/// Returns the streak of failed orders of one kind, or with `None` that of the whole account.
fn streak(image: &mut Image, kind: Option<OrderKind>) -> &mut Streak {
    image.trading.failures.0.entry(name("main")).or_default().entry(kind).or_default()
}

fn watch(image: &mut Image) -> &mut Watch {
    image.trading.protection.watches.entry(by_hand()).or_insert(Watch::empty(Side::Sell))
}

/// Puts a new record of an ended stop into the position's watch, and returns it.
fn ended_stop(image: &mut Image) -> &mut EndedStop {
    let (order, covered, uncovered) = (OrderId(Serial(1)), Total::ZERO, Total::ZERO);
    watch(image).ended_stop.insert(EndedStop { order, end: StopEnd::ByBot, covered, uncovered })
}

/// Puts a new record of failed exits into the position's watch, and returns it.
fn failed_exits(image: &mut Image) -> &mut FailedExits {
    let (first_at, last_at) = (LogTime::ZERO, LogTime::ZERO);
    watch(image).failed_exits.insert(FailedExits {
        first_at,
        last_at,
        are_stops: false,
        cause: Default::default(),
    })
}

fn excess_sales(image: &mut Image) -> &mut ExcessSales {
    incidents(image).excess_sales.insert(ExcessSales { first_at: LogTime::ZERO, last_at: LogTime::ZERO })
}

fn sales_by_hand(image: &mut Image) -> &mut SalesByHand {
    image.trading.protection.sales_by_hand.entry(by_hand()).or_default()
}

fn doubt(image: &mut Image) -> &mut Doubt {
    image.trading.protection.doubts.entry(by_hand()).or_default()
}

fn stop_habit(image: &mut Image) -> &mut StopHabit {
    let habit = StopHabit { side: None, has_had_stop: false };
    image.trading.protection.stop_habits.entry(by_hand()).or_insert(habit)
}

/// Puts a new owed stop into the position's watch, and returns it.
fn owed_stop(image: &mut Image) -> &mut OwedStop {
    let terms = StopTerms {
        trader: name("ann"),
        stop_price: None,
        price: None,
        trailing_delta_bps: None,
        working_type: None,
    };
    watch(image).owed_stop.insert(OwedStop { terms, since: LogTime::ZERO, attempts: 0 })
}

fn lease_loss(image: &mut Image) -> &mut LeaseLoss {
    image.trading.lease_losses.entry(name("mm")).or_insert(LeaseLoss { since: LogTime::ZERO, grant: None })
}

fn market_price(image: &mut Image) -> &mut MarketPrice {
    image.trading.market_prices.0.values_mut().next().expect("there is one")
}

fn ledger(image: &mut Image) -> &mut Ledger {
    image.trading.ledgers.0.values_mut().next().expect("there is one")
}

fn breaker(image: &mut Image) -> &mut Breaker {
    image.trading.breakers.values_mut().next().expect("there is one")
}

fn reconciled() -> Reconciled {
    Reconciled { terms: [(name("main"), 106)].into(), ..Reconciled::default() }
}

fn one() -> Total {
    Decimal::ONE.into()
}

fn profits() -> Profits {
    Profits {
        sums: [(position_key(), PositionSums::at(decimal("147"), one()))].into(),
        today: [(NotionalKey { limit: limit_key(), quote: name("USDT") }, DayProfit::default())].into(),
        former_bases: Default::default(),
        unassigned_today: Default::default(),
        unpriced_fees: Default::default(),
    }
}

fn balances() -> Balances {
    let difference = Difference { expected: Total::ZERO, actual: Total::ZERO, since_ms: 148 };
    Balances {
        assets: [(name("BTC"), Balance::default())].into(),
        findings: [(name("BTC"), Finding { id: Serial(149), difference })].into(),
        ..Balances::default()
    }
}

/// Returns the first value of a map.
fn first<K, V>(rows: &mut BTreeMap<K, V>) -> &mut V {
    rows.values_mut().next().expect("there is one")
}

fn balance(image: &mut Image) -> &mut Balance {
    first(&mut first(&mut image.trading.balances).assets)
}

fn finding(image: &mut Image) -> &mut Finding {
    first(&mut first(&mut image.trading.balances).findings)
}

/// Blocks the account `main`, or one of its symbols.
fn close(image: &mut Image, symbol: Option<&str>, block: TradingBlock) {
    image.trading.reconciled.blocks.entry(name("main")).or_default().set(symbol.map(name), Some(block));
}

fn limit_key() -> LimitKey {
    LimitKey { owner: Owner::Account(name("main")), symbol: Some(name("BTCUSDT")) }
}

fn position_key() -> PositionKey {
    PositionKey {
        account: name("main"),
        symbol: name("BTCUSDT"),
        holder: Holder::Strategy(name("mm")),
        position_side: PositionSide::Both,
    }
}

fn last_trade() -> LastTrade {
    LastTrade { venue_ms: 109, trade: name("t1"), price: decimal("110") }
}

fn counters() -> Counters {
    Counters {
        positions: [(position_key(), decimal("107").into())].into(),
        clocks: [(limit_key(), LogTime::from_ms(108))].into(),
        day: Day(111),
        notionals: [(NotionalKey { limit: limit_key(), quote: name("USDT") }, decimal("112").into())].into(),
        last_trades: [((name("sim"), name("BTCUSDT")), last_trade())].into(),
        reported_trades: Default::default(),
    }
}

/// Returns an order that is not authorised.
fn recorded(id: u64, key: &str) -> Order {
    let intent = Intent { key: name(key), ..intent() };
    Order::recorded(OrderId(Serial(id)), intent, LogTime::from_ms(121))
}

/// Returns an order with all optional parts that [`CHANGES`] needs: an authorisation, a cancel, a valuation
/// and a report.
fn authorized() -> Order {
    let mut order = recorded(31, "sent");
    let (at, sender) = (LogTime::from_ms(122), Sender::Cluster);
    let authorization =
        Authorization { serial: Serial(31), term: 2, at, sender, wall_ms: 123, window_ms: 124 };
    order.authorize(authorization).expect("it was recorded");
    order.cancels = [Serial(32)].into();
    order.valuation =
        Some(Valuation { price: decimal("100"), contract_size: Decimal::ONE, quote: name("USDT") });
    order.report(
        &report(Fact::Acknowledged),
        Weight::Hint,
        Serial(33),
        LogTime::from_ms(125),
        domain::FeatureLevel::NEWEST,
    );
    order
}

fn held() -> Order {
    Order { held_until: Some(LogTime::from_ms(126)), ..recorded(34, "held") }
}

fn settled() -> Order {
    let mut order = recorded(35, "withdrawn");
    order.deny(Denial::Withdrawn, Serial(36), LogTime::from_ms(127));
    assert!(order.settled_at.is_some());
    order
}

/// Returns a report of the venue about the order of [`authorized`].
fn report(fact: Fact) -> Report {
    Report {
        account: name("main"),
        symbol: name("BTCUSDT"),
        order: OrderName::Id(OrderId(Serial(31))),
        by: ReportSource::Venue,
        venue_ms: None,
        venue_order_id: Some(name("v1")),
        client_id: None,
        created_ms: None,
        terms: None,
        fact,
    }
}

/// Returns an order of the image: 0 is authorised, 1 is held, 2 is settled.
fn order(image: &mut Image, number: usize) -> &mut Order {
    Arc::make_mut(&mut image.orders[number])
}

fn authorization(image: &mut Image) -> &mut Authorization {
    order(image, 0).authorization.as_mut().expect("it is authorised")
}

fn valuation(image: &mut Image) -> &mut Valuation {
    order(image, 0).valuation.as_mut().expect("it has one")
}

/// Changes the intent of the authorised order.
fn change_intent(image: &mut Image, change: impl FnOnce(&mut Intent)) {
    let mut intent = order(image, 0).intent().expect("it was asked for").clone();
    change(&mut intent);
    order(image, 0).renew(intent);
}

/// Replaces the image's configuration by the standard one with a change.
fn configured(image: &mut Image, change: impl FnOnce(&mut Draft)) {
    image.configured.as_mut().expect("it is").configuration = configuration(change);
}

/// Returns the denied order, which follows the two audit records in the history.
fn denied(image: &mut Image) -> &mut Order {
    match &mut image.tail[2].event {
        HistoryEvent::Order(order) => Arc::make_mut(order),
        HistoryEvent::Audit(_) | HistoryEvent::Journal(_) => panic!("it is an order"),
    }
}

fn kill_switch_note(image: &mut Image) -> &mut SwitchNote {
    image.trading.switches.kills.get_mut(&Subject::All).expect("it is killed")
}

pub(crate) const CHANGES: &[Change] = &[
    ("tag", |image| image.configured.as_mut().expect("it is").tag = Tag::parse("desl").expect("four")),
    ("configuration, an account more", |image| {
        configured(image, |draft| draft.accounts.push(account("second", "sim")));
    }),
    ("configuration, a strategy more", |image| {
        configured(image, |draft| draft.strategies.push(strategy("second", "main", "desk")));
    }),
    ("configuration, the day", |image| configured(image, |draft| draft.day_offset_minutes = 1)),
    ("kills", |image| image.trading.switches.kills.clear()),
    ("kills, of another", |image| {
        image.trading.switches.kills = [(Subject::Trader(name("ann")), note(103))].into();
    }),
    ("kills, of another of this name", |image| {
        image.trading.switches.kills = [(Subject::Strategy(name("ann")), note(103))].into();
    }),
    ("note.actor", |image| kill_switch_note(image).actor.push('.')),
    ("note.reason", |image| kill_switch_note(image).reason.push('.')),
    ("note.serial", |image| kill_switch_note(image).serial = Serial(101)),
    ("note.wall", |image| kill_switch_note(image).wall_ms += 1),
    ("modes", |image| image.trading.switches.modes.clear()),
    ("modes, another", |image| {
        let subject = Subject::Account(name("main"));
        image.trading.switches.modes = [(subject, (Mode::Halted, note(104)))].into();
    }),
    ("breakers", |image| image.trading.switches.breakers.clear()),
    ("breakers, another", |image| image.trading.switches.breakers = [(name("sin"), note(105))].into()),
    ("ledgers", |image| image.trading.ledgers.0.clear()),
    ("ledgers, another", |image| {
        let ledger = ledger(image).clone();
        image.trading.ledgers.0 = [(name("spare"), ledger)].into();
    }),
    ("sums, cost", |image| first(&mut image.trading.profits.sums).cost = one()),
    ("sums, price", |image| first(&mut image.trading.profits.sums).price = Decimal::ONE),
    ("sums, fee", |image| first(&mut image.trading.profits.sums).fees = [(name("BNB"), one())].into()),
    ("day, profit", |image| first(&mut image.trading.profits.today).now = one()),
    ("day, lowest", |image| first(&mut image.trading.profits.today).lowest = one()),
    ("balances, time", |image| first(&mut image.trading.balances).opened_ms = 1),
    ("balances, provisional", |image| first(&mut image.trading.balances).is_provisional = true),
    ("balances, transfer", |image| {
        let transfer = Transfer { venue_ms: 1, asset: name("BTC"), amount: one() };
        first(&mut image.trading.balances).transfers.insert(transfer);
    }),
    ("balance, opening", |image| balance(image).opening = one()),
    ("balance, fills", |image| balance(image).fills = one()),
    ("balance, fees", |image| balance(image).fees = one()),
    ("balance, transfers", |image| balance(image).transfers = one()),
    ("balance, adjustments", |image| balance(image).adjustments = one()),
    ("balance, unrounded fills", |image| balance(image).unrounded_fills = 1),
    ("balance, actual", |image| balance(image).actual = one()),
    ("finding, id", |image| finding(image).id = Serial(1)),
    ("finding, time", |image| finding(image).difference.since_ms = 1),
    ("finding, expected", |image| finding(image).difference.expected = one()),
    ("finding, actual", |image| finding(image).difference.actual = one()),
    ("mass cancel, stage", |image| first(&mut image.trading.switches.mass_cancels).stage = Stage::Drained),
    ("mass cancel, open", |image| {
        first(&mut image.trading.switches.mass_cancels).open =
            [(name("main"), [OrderId(Serial(31))].into())].into();
    }),
    ("mass cancel, canceled", |image| first(&mut image.trading.switches.mass_cancels).canceled = 1),
    ("mass cancel, filled", |image| first(&mut image.trading.switches.mass_cancels).filled = 1),
    ("mass cancel, never_placed", |image| first(&mut image.trading.switches.mass_cancels).never_placed = 1),
    ("position, restored", |image| {
        let key = position_key().held_by(Holder::Restored);
        image.trading.counters.positions = [(key, decimal("107").into())].into();
    }),
    ("closure", |image| close(image, None, TradingBlock::new(BlockCause::Key, ""))),
    ("closure, symbol", |image| close(image, Some("BTCUSDT"), TradingBlock::new(BlockCause::Key, ""))),
    ("closure, cause", |image| close(image, None, TradingBlock::new(BlockCause::Halted, ""))),
    ("closure, detail", |image| close(image, None, TradingBlock::new(BlockCause::Key, "revoked"))),
    ("closure, end", |image| close(image, None, TradingBlock::new(BlockCause::Key, "").until(Some(1)))),
    ("ledger, number", |image| ledger(image).number = None),
    ("ledger, read to", |image| ledger(image).read_to.clear()),
    ("ledger, read to another", |image| ledger(image).read_to = [(name("BTCUSDT"), name("t3"))].into()),
    ("ledger, read another", |image| ledger(image).read_to = [(name("ETHUSDT"), name("t2"))].into()),
    ("market prices", |image| image.trading.market_prices.0.clear()),
    ("market prices, another venue", |image| {
        let price = *market_price(image);
        image.trading.market_prices.0 = [((name("sin"), name("BTCUSDT")), price)].into();
    }),
    ("market prices, another symbol", |image| {
        let price = *market_price(image);
        image.trading.market_prices.0 = [((name("sim"), name("ETHUSDT")), price)].into();
    }),
    ("market price", |image| market_price(image).price = decimal("102")),
    ("market price, time", |image| market_price(image).venue_ms = 147),
    ("reported trade", |image| {
        let trade = LastTrade { venue_ms: 1, trade: name("t"), price: decimal("1") };
        image.trading.counters.reported_trades.insert((name("main"), name("BTCUSDT")), trade);
    }),
    ("unassigned profit", |image| {
        _ = image.trading.profits.unassigned_today.insert(by_hand(), decimal("1").into())
    }),
    ("unpriced symbol", |image| {
        _ = image.trading.reconciled.gaps.entry(name("sim")).or_default().unpriced.insert(name("BTCUSDT"))
    }),
    ("misnamed symbol", |image| {
        _ = image.trading.reconciled.gaps.entry(name("sim")).or_default().misnamed.insert(name("BTCUSDT"))
    }),
    ("unpriced fee", |image| {
        _ = image.trading.profits.unpriced_fees.insert((by_hand(), name("BNB")), decimal("1").into())
    }),
    ("former base", |image| {
        _ = image.trading.profits.former_bases.insert((name("main"), name("X")), name("X"))
    }),
    ("refused exit", |image| incidents(image).refused_exit = Some((Limit::Notional, LimitScope::Account))),
    ("refused exit, limit", |image| {
        incidents(image).refused_exit = Some((Limit::Quantity, LimitScope::Account))
    }),
    ("refused exit, scope", |image| {
        incidents(image).refused_exit = Some((Limit::Notional, LimitScope::Strategy))
    }),
    ("watch", |image| _ = watch(image)),
    ("watch, side", |image| watch(image).side = Side::Buy),
    ("watch, uncovered", |image| watch(image).uncovered_since = Some(LogTime::ZERO)),
    ("watch, next stop", |image| watch(image).next_stop_due_at = Some(LogTime::ZERO)),
    ("watch, was protected", |image| watch(image).was_protected = true),
    ("watch, acknowledged", |image| watch(image).acknowledged = Some(Serial(0))),
    ("watch, unacknowledged stop", |image| watch(image).unacknowledged_stops = [OrderId(Serial(1))].into()),
    ("reservation", |image| watch(image).passes = [(OrderId(Serial(1)), SuccessorPass::Stop)].into()),
    ("reservation, stop", |image| {
        watch(image).passes = [(OrderId(Serial(2)), SuccessorPass::Stop)].into();
    }),
    ("reservation, exit", |image| {
        watch(image).passes = [(OrderId(Serial(1)), SuccessorPass::StopAndExit)].into();
    }),
    ("ended stop", |image| _ = ended_stop(image)),
    ("ended stop, end", |image| ended_stop(image).end = StopEnd::AtExchange),
    ("ended stop, covered", |image| ended_stop(image).covered = Decimal::ONE.into()),
    ("ended stop, uncovered", |image| ended_stop(image).uncovered = Decimal::ONE.into()),
    ("failed exits", |image| _ = failed_exits(image)),
    ("failed exits, first", |image| failed_exits(image).first_at = LogTime::MAX),
    ("failed exits, last", |image| failed_exits(image).last_at = LogTime::MAX),
    ("failed exits, stops", |image| failed_exits(image).are_stops = true),
    ("exit clock", |image| _ = image.trading.protection.exit_clocks.insert(name("mm"), LogTime::ZERO)),
    ("old fees", |image| _ = image.trading.protection.old_fees.insert(by_hand(), Decimal::ONE.into())),
    ("remainder", |image| _ = image.trading.protection.remainders.insert(by_hand(), Decimal::ONE.into())),
    ("closed fees", |image| _ = image.trading.protection.closed_fees.insert(by_hand(), Decimal::ONE.into())),
    ("doubt", |image| _ = doubt(image)),
    ("doubt, quantity", |image| doubt(image).quantity = Decimal::ONE.into()),
    ("doubt, exposed", |image| doubt(image).exposed = Decimal::ONE.into()),
    ("doubt, offered", |image| doubt(image).offered = Decimal::ONE.into()),
    ("sales by hand, serial", |image| sales_by_hand(image).serial = Serial(1)),
    ("sales by hand", |image| _ = sales_by_hand(image)),
    ("sales by hand, quantity", |image| sales_by_hand(image).quantity = Decimal::ONE.into()),
    ("sales by hand, sold again", |image| sales_by_hand(image).sold_again = Decimal::ONE.into()),
    ("sales by hand, time", |image| sales_by_hand(image).last_ms = 1),
    ("oversold position", |image| _ = image.trading.protection.oversold.insert(by_hand())),
    ("stop habit", |image| _ = stop_habit(image)),
    ("stop habit, side", |image| stop_habit(image).side = Some(Side::Sell)),
    ("stop habit, had stop", |image| stop_habit(image).has_had_stop = true),
    ("failed stop", |image| {
        let terms = owed_stop(image).terms.clone();
        (watch(image).owed_stop, watch(image).failed_stop) = (None, Some(terms));
    }),
    ("owed stop", |image| _ = owed_stop(image)),
    ("owed stop, since", |image| owed_stop(image).since = LogTime::MAX),
    ("owed stop, attempts", |image| owed_stop(image).attempts = 1),
    ("owed stop, trader", |image| owed_stop(image).terms.trader = name("bob")),
    ("owed stop, stop price", |image| owed_stop(image).terms.stop_price = Some(Decimal::ONE)),
    ("owed stop, price", |image| owed_stop(image).terms.price = Some(Decimal::ONE)),
    ("owed stop, trailing", |image| owed_stop(image).terms.trailing_delta_bps = Some(0)),
    ("owed stop, working type", |image| {
        owed_stop(image).terms.working_type = Some(WorkingType::ContractPrice)
    }),
    ("entered beside exits", |image| {
        let side = (name("main"), name("BTCUSDT"), Side::Sell);
        image.trading.protection.entered_beside_exits.insert(side, Decimal::ONE.into());
    }),
    ("last archived", |image| image.trading.archived.last_ids = [(Epoch::MAX, OrderId(Serial(1)))].into()),
    ("last archived, id", |image| {
        image.trading.archived.last_ids = [(Epoch::MAX, OrderId(Serial(2)))].into();
    }),
    ("last archived, epoch", |image| {
        image.trading.archived.last_ids = [(Epoch::default(), OrderId(Serial(1)))].into();
    }),
    ("archived hold", |image| image.trading.archived.holds = [OrderId(Serial(1))].into()),
    ("archived external", |image| {
        image.trading.archived.external.closed_ms = [((name("main"), name("BTCUSDT"), name("1")), 0)].into();
    }),
    ("archived external, id", |image| {
        image.trading.archived.external.closed_ms = [((name("main"), name("BTCUSDT"), name("2")), 0)].into();
    }),
    ("archived external, time", |image| {
        image.trading.archived.external.closed_ms = [((name("main"), name("BTCUSDT"), name("1")), 1)].into();
    }),
    ("external watermark", |image| {
        image.trading.archived.external.watermarks_ms = [((name("main"), name("BTCUSDT")), 0)].into();
    }),
    ("external watermark, time", |image| {
        image.trading.archived.external.watermarks_ms = [((name("main"), name("BTCUSDT")), 1)].into();
    }),
    ("canceled stop", |image| incidents(image).canceled_stop = Some(OrderId(Serial(1)))),
    ("excess sales", |image| _ = excess_sales(image)),
    ("excess sales, first", |image| excess_sales(image).first_at = LogTime::MAX),
    ("excess sales, last", |image| excess_sales(image).last_at = LogTime::MAX),
    ("ignored price", |image| {
        let (order, at) = (OrderId(Serial(1)), LogTime::ZERO);
        incidents(image).ignored_price =
            Some(IgnoredPrice { order, reported: decimal("1"), exchange: decimal("9"), at });
    }),
    ("reserved order", |image| {
        _ = image.trading.reserves.orders.insert(by_hand().owner(), [OrderId(Serial(1))].into())
    }),
    ("reserved key", |image| _ = image.trading.reserves.keys.insert(name("mm"), 1)),
    ("reserved keys", |image| _ = image.trading.reserves.keys.insert(name("mm"), 2)),
    ("release", |image| _ = image.trading.releases.0.insert(Subject::All, Serial(1))),
    ("release, serial", |image| _ = image.trading.releases.0.insert(Subject::All, Serial(2))),
    ("release, scope", |image| _ = image.trading.releases.0.insert(Subject::Venue(name("sim")), Serial(1))),
    ("streak", |image| _ = streak(image, None)),
    ("streak, kind", |image| _ = streak(image, Some((name("A"), OrderType::Limit)))),
    ("streak, symbol", |image| _ = streak(image, Some((name("B"), OrderType::Limit)))),
    ("streak, type", |image| _ = streak(image, Some((name("A"), OrderType::Market)))),
    ("streak, first", |image| streak(image, None).first = LogTime::MAX),
    ("streak, last", |image| streak(image, None).last = LogTime::MAX),
    ("streak, count", |image| streak(image, None).count = 1),
    ("streak, reason", |image| streak(image, None).reason = Text::new("closed")),
    ("lease loss", |image| _ = lease_loss(image)),
    ("lease loss, since", |image| lease_loss(image).since = LogTime::MAX),
    ("lease loss, grant", |image| {
        lease_loss(image).grant = Some(Grant { token: token(1), at: LogTime::ZERO })
    }),
    ("lease loss, time of the grant", |image| {
        lease_loss(image).grant = Some(Grant { token: token(1), at: LogTime::MAX })
    }),
    ("kept stop", |image| {
        image
            .trading
            .switches
            .mass_cancels
            .values_mut()
            .for_each(|mass_cancel| _ = mass_cancel.kept_stops.insert(OrderId(Serial(1))))
    }),
    ("canceled stops", |image| {
        image
            .trading
            .switches
            .mass_cancels
            .values_mut()
            .for_each(|mass_cancel| mass_cancel.canceled_stops += 1)
    }),
    ("direct breakers", |image| image.trading.direct_breakers = [(name("main"), Default::default())].into()),
    ("turned breakers", |image| image.trading.breakers.clear()),
    ("turned breakers, another", |image| {
        let breaker = breaker(image).clone();
        image.trading.breakers = [(name("sin"), breaker)].into();
    }),
    ("breaker, the phase", |image| breaker(image).phase = Phase::Closed),
    ("breaker, since", |image| breaker(image).since = LogTime::from_ms(108)),
    ("breaker, until", |image| breaker(image).until = LogTime::from_ms(109)),
    ("breaker, its openings", |image| breaker(image).openings += 1),
    ("breaker, its trials", |image| breaker(image).trials -= 1),
    ("breaker, the note", |image| breaker(image).note = note(111)),
    ("reconciled", |image| image.trading.reconciled.terms.clear()),
    ("reconciled, another", |image| image.trading.reconciled.terms = [(name("man"), 106)].into()),
    ("reconciled, the term", |image| image.trading.reconciled.terms = [(name("main"), 105)].into()),
    ("position", |image| image.trading.counters.positions.clear()),
    ("position, another", |image| {
        image.trading.counters.positions = [(position_key(), decimal("-107").into())].into();
    }),
    ("position, nobody's", |image| {
        let key = PositionKey { holder: Holder::ByHand, ..position_key() };
        image.trading.counters.positions = [(key, decimal("107").into())].into();
    }),
    ("clock", |image| image.trading.counters.clocks.clear()),
    ("clock, another", |image| image.trading.counters.clocks = [(limit_key(), LogTime::MAX)].into()),
    ("clock, of all symbols", |image| {
        let key = LimitKey { symbol: None, ..limit_key() };
        image.trading.counters.clocks = [(key, LogTime::from_ms(108))].into();
    }),
    ("clock, of a strategy", |image| {
        let key = LimitKey { owner: Owner::Strategy(name("main")), ..limit_key() };
        image.trading.counters.clocks = [(key, LogTime::from_ms(108))].into();
    }),
    ("day", |image| image.trading.counters.day = Day(110)),
    ("notional", |image| image.trading.counters.notionals.clear()),
    ("notional, in another asset", |image| {
        let key = NotionalKey { limit: limit_key(), quote: name("USDC") };
        image.trading.counters.notionals = [(key, decimal("112").into())].into();
    }),
    ("notional, another", |image| {
        let key = NotionalKey { limit: limit_key(), quote: name("USDT") };
        image.trading.counters.notionals = [(key, decimal("113").into())].into();
    }),
    ("last trade", |image| image.trading.counters.last_trades.clear()),
    ("last trade, elsewhere", |image| {
        image.trading.counters.last_trades = [((name("sin"), name("BTCUSDT")), last_trade())].into();
    }),
    ("last trade, its time", |image| change_last_trade(image, |trade| trade.venue_ms += 1)),
    ("last trade, its name", |image| change_last_trade(image, |trade| trade.trade = name("t2"))),
    ("last trade, its price", |image| change_last_trade(image, |trade| trade.price = decimal("111"))),
    ("order removed", |image| drop(image.orders.pop())),
    ("order.id", |image| order(image, 1).id = OrderId(Serial(30))),
    ("order.revision", |image| order(image, 0).revision = Serial(30)),
    ("order.updated", |image| order(image, 0).updated_at = LogTime::MAX),
    ("order.settled", |image| order(image, 2).settled_at = Some(LogTime::from_ms(128))),
    ("order.settled, not", |image| order(image, 2).settled_at = None),
    ("order.held", |image| order(image, 1).held_until = Some(LogTime::from_ms(127))),
    ("order.held, not", |image| order(image, 1).held_until = None),
    ("order.denial", |image| order(image, 2).denial = Some(Denial::Expired)),
    ("order.cancels", |image| order(image, 0).cancels = [Serial(33)].into()),
    ("order.epoch", |image| order(image, 0).epoch = Epoch::new(2).expect("small")),
    ("order.recorded", |image| order(image, 0).recorded_ms = Some(128)),
    ("order.updated_ms", |image| order(image, 0).updated_ms = Some(129)),
    ("order.valuation, none", |image| order(image, 0).valuation = None),
    ("order.valuation.price", |image| valuation(image).price = decimal("101")),
    ("order.valuation.contract", |image| valuation(image).contract_size = decimal("2")),
    ("order.valuation.quote", |image| valuation(image).quote = name("USDC")),
    ("order.authorization, none", |image| order(image, 0).authorization = None),
    ("order.authorization.serial", |image| authorization(image).serial = Serial(30)),
    ("order.authorization.term", |image| authorization(image).term = 3),
    ("order.authorization.at", |image| authorization(image).at = LogTime::MAX),
    ("order.authorization.sender", |image| authorization(image).sender = Sender::Bot),
    ("order.authorization.wall", |image| authorization(image).wall_ms = 122),
    ("order.authorization.window", |image| authorization(image).window_ms = 123),
    ("order.key", |image| change_intent(image, |intent| intent.key = name("sen"))),
    ("order.account", |image| change_intent(image, |intent| intent.account = name("man"))),
    ("order.strategy", |image| change_intent(image, |intent| intent.strategy = name("m"))),
    ("order.algorithm", |image| change_intent(image, |intent| intent.algorithm = name("q"))),
    ("order.trader", |image| change_intent(image, |intent| intent.trader = name("an"))),
    ("order.symbol", |image| change_intent(image, |intent| intent.symbol = name("ETHUSDT"))),
    ("order.quantity", |image| change_intent(image, |intent| intent.quantity = decimal("2"))),
    ("order.lease", |image| change_intent(image, |intent| intent.lease = lease_name("des"))),
    ("order.token", |image| change_intent(image, |intent| intent.token = token(8))),
    ("order, what the venue said", |image| order(image, 0).venue.absent = true),
    ("order, what bots said", |image| order(image, 0).hints.absent = true),
    ("tombstone removed", |image| drop(image.tombstones.pop())),
    ("tombstone.strategy", |image| image.tombstones[0].0.0 = name("m")),
    ("tombstone.key", |image| image.tombstones[0].0.1 = name("gon")),
    ("tombstone.payload", |image| image.tombstones[0].1.payload = 140),
    ("tombstone.order", |image| image.tombstones[0].1.order = OrderId(Serial(142))),
    ("tombstone.filled", |image| image.tombstones[0].1.filled = decimal("1.6")),
    ("tombstone.fills", |image| image.tombstones[0].1.fills = Digest(141)),
    ("tombstone.until", |image| image.tombstones[1].1.until = Some(LogTime::from_ms(146))),
    ("tombstone.until, none", |image| image.tombstones[1].1.until = None),
    ("tail, another order", |image| denied(image).id = OrderId(Serial(74))),
    ("tail, denied for another reason", |image| {
        denied(image).denial = Some(Denial::Refused(vec![Reason::Killed(Scope::Venue)]));
    }),
];

fn change_last_trade(image: &mut Image, change: impl FnOnce(&mut LastTrade)) {
    change(image.trading.counters.last_trades.first_entry().expect("there is one").get_mut());
}

/// Returns answers that differ from each other in one field.
pub(crate) fn answers() -> Vec<Answer> {
    let id = |serial| OrderId(Serial(serial));
    let (order, other) = (id(1), id(2));
    let client = |tag: &str, serial| {
        let tag = Tag::parse(tag).expect("four characters");
        Some(ClientOrderId { tag, epoch: Epoch::default(), order: id(serial) })
    };

    // Answers with signing data, for each change of that data and then of their other fields.
    let signing =
        Signing { client_order_id: client("desk", 1), wall_ms: 3, window_ms: 4, cut_quantity: None };
    let signings = [
        signing,
        Signing { client_order_id: None, ..signing },
        Signing { client_order_id: client("desl", 1), ..signing },
        Signing { client_order_id: client("desk", 2), ..signing },
        Signing { wall_ms: 4, ..signing },
        Signing { window_ms: 5, ..signing },
        Signing { cut_quantity: Some(Decimal::ONE), ..signing },
    ];
    let attempt = Serial(3);
    let mut answers: Vec<OrderAnswer> = signings
        .into_iter()
        .flat_map(|signing| {
            [
                OrderAnswer::Authorized { order, signing },
                OrderAnswer::Canceling { order, attempt, signing },
                OrderAnswer::Replacing { canceled: other, order, signing },
            ]
        })
        .collect();
    answers.extend([
        OrderAnswer::Authorized { order: other, signing },
        OrderAnswer::Canceling { order: other, attempt, signing },
        OrderAnswer::Canceling { order, attempt: Serial(4), signing },
        OrderAnswer::Replacing { canceled: order, order, signing },
        OrderAnswer::Replacing { canceled: other, order: other, signing },
    ]);

    // Answers with reasons, and those with only an order.
    let reasons = [
        vec![],
        vec![Reason::Full],
        vec![Reason::Full, Reason::Full],
        vec![Reason::DuplicateKey(order)],
        vec![Reason::DuplicateKey(other)],
        vec![Reason::Killed(Scope::All)],
        vec![Reason::Killed(Scope::Venue)],
    ];
    for reasons in reasons {
        answers.push(OrderAnswer::Held { order, reasons: reasons.clone() });
        answers.push(OrderAnswer::Denied { order, reasons: reasons.clone() });
        answers.push(OrderAnswer::Refused { reasons });
    }
    for order in [order, other] {
        answers.push(OrderAnswer::Existing { order });
        answers.push(OrderAnswer::Withdrawn { order });
        answers.push(OrderAnswer::Reported { order });
    }
    answers.push(OrderAnswer::Held { order: other, reasons: vec![] });
    answers.push(OrderAnswer::Denied { order: other, reasons: vec![] });

    // Answers to commands on the trading records.
    let problem = |at: &str, what: &str| Problem { at: at.to_owned(), what: what.to_owned() };
    let problems = [
        vec![],
        vec![problem("a", "b")],
        vec![problem("ab", "")],
        vec![problem("a", "c")],
        vec![problem("a", "b"), problem("a", "b")],
    ];
    let misconfigured = problems.map(|problems| TradingAnswer::Misconfigured { problems });
    let switched =
        [SwitchResult::Changed, SwitchResult::Unchanged, SwitchResult::Full].map(TradingAnswer::Switched);
    let configured = [(0, 0), (1, 0), (0, 1)]
        .map(|(changes, revision)| TradingAnswer::Configured { changes, revision: Revision(revision) });
    let others = [TradingAnswer::Unknown, TradingAnswer::Stale, TradingAnswer::Unexplained];
    let trading = configured.into_iter().chain(misconfigured).chain(switched).chain(others);

    let orders = answers.into_iter().map(|answer| Answer::Order(Box::new(answer)));
    orders.chain(trading.map(|answer| Answer::Trading(Box::new(answer)))).collect()
}

/// Does nothing. It stops compiling when a field is added; [`CHANGES`] or `futures_digest.rs` must then
/// change it too.
pub(crate) fn no_field_is_forgotten(image: Image) {
    let Image { configured, trading, orders, tombstones, .. } = image;
    if let Some(Configured { tag: _, configuration: _ }) = configured {}
    let TradingRecords {
        switches,
        reconciled,
        counters,
        breakers,
        direct_breakers: _,
        ledgers,
        market_prices,
        profits,
        balances,
        futures: _,
        incidents,
        reserves: Reserves { orders: _, keys: _ },
        lease_losses,
        failures: _,
        releases: _,
        bots: _,
        journal: _,
        archived:
            ArchivedOrders {
                last_ids: _,
                holds: _,
                external: ArchivedExternal { closed_ms: _, watermarks_ms: _ },
            },
        protection:
            Protection {
                watches: _,
                exit_clocks: _,
                old_fees: _,
                entered_beside_exits: _,
                remainders: _,
                closed_fees: _,
                sales_by_hand: _,
                doubts: _,
                stop_habits: _,
                oversold: _,
            },
    } = trading;
    for (
        _,
        Incidents { refused_exit: _, ignored_price: _, canceled_stop: _, failed_stop: _, excess_sales: _ },
    ) in incidents
    {}
    for (_, LeaseLoss { since: _, grant: _ }) in lease_losses {}
    let Profits { sums, today, unassigned_today: _, unpriced_fees: _, former_bases: _ } = profits;
    for (_, PositionSums { cost: _, fees: _, price: _, income: _ }) in sums {}
    for (_, DayProfit { now: _, lowest: _ }) in today {}
    for (_, Balances { opened_ms: _, is_provisional: _, assets: _, findings: _, transfers: _ }) in balances {}
    for (_, MarketPrice { price: _, venue_ms: _ }) in market_prices.0 {}
    for (_, Ledger { number: _, read_to: _ }) in ledgers.0 {}
    for (_, Breaker { phase: _, since: _, until: _, openings: _, trials: _, note: _ }) in breakers {}
    let Switches {
        kills,
        modes: _,
        breakers: _,
        mass_cancels,
        is_recovering: _,
        lifted_stops: _,
        suspensions: _,
    } = switches;
    for (
        _,
        MassCancel {
            stage: _,
            open: _,
            canceled: _,
            filled: _,
            never_placed: _,
            keeps_stops: _,
            cancels_all_stops: _,
            kept_stops: _,
            canceled_stops: _,
            flatten: _,
        },
    ) in mass_cancels
    {}
    for (_, SwitchNote { actor: _, reason: _, serial: _, wall_ms: _ }) in kills {}
    let Reconciled { terms: _, blocks: _, gaps: _ } = reconciled;
    let Counters { positions, clocks, day: Day(_), notionals, last_trades, reported_trades: _ } = counters;
    for (PositionKey { account: _, symbol: _, position_side: _, holder: _ }, _) in positions {}
    for (LimitKey { owner: _, symbol: _ }, _) in clocks {}
    for (NotionalKey { limit: _, quote: _ }, _) in notionals {}
    for (_, LastTrade { venue_ms: _, trade: _, price: _ }) in last_trades {}
    for row in orders {
        let Order {
            id: _,
            origin: _,
            market: _,
            is_closing: _,
            is_activated: _,
            amendment: _,
            authorization: _,
            denial: _,
            cancels: _,
            chain: _,
            oco: _,
            venue: _,
            hints: _,
            joined_fills: _,
            presence: _,
            resolution: _,
            revision: _,
            updated_at: _,
            updated_ms: _,
            settled_at: _,
            held_until: _,
            valuation: _,
            epoch: _,
            recorded_ms: _,
        } = Arc::unwrap_or_clone(row);
    }
    for (_, Tombstone { payload: _, order: _, filled: _, fills: _, until: _ }) in tombstones {}
}
