//! The pure parts of the journal: the comparison with a list, and the average cost. Also the keys of
//! adjustments.

use domain::limits::{ADJUSTMENT_KEYS_MAX, TRADE_TIME_SKEW_MS_MAX as SKEW_MS};
use domain::orders::{Fill, FillKey, PositionSide, Side};
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::execution::ExecutionChange;
use domain::trading::futures::income::{Income, IncomeKind};
use domain::trading::journal::comparison::{Difference, Period, compare_payments, compare_trades};
use domain::trading::journal::lot::Lot;
use domain::trading::journal::{Payment, Trade};
use domain::trading::limits::Limits;
use domain::trading::{Holder, Market, PositionKey, Total};
use domain::{Action, Decimal, FeatureLevel};
use proptest::collection::vec;
use proptest::prelude::*;

use crate::desk::{intent, name};
use crate::desk_properties::{Log, audit, trading};

const PERIOD: Period = Period { begun_ms: 0, from_ms: 100_000, to_ms: 200_000 };

fn trade(id: u32, venue_ms: i64, quantity: u64) -> Trade {
    let position = PositionKey {
        account: name("main"),
        symbol: name("BTCUSDT"),
        position_side: PositionSide::Both,
        holder: Holder::ByHand,
    };
    let key = FillKey { trade: name(&id.to_string()), venue_order_id: name("7") };
    let fill = Fill {
        quantity: quantity.into(),
        price: 100_u64.into(),
        quote_quantity: None,
        realized_profit: None,
        is_bust: false,
        commission: None,
        maker: None,
        venue_ms: Some(venue_ms),
    };
    Trade {
        venue_ms,
        change: ExecutionChange::new(position, Market::Spot, Side::Buy, (key, fill)),
        order: None,
    }
}

fn funding(amount: &str) -> Income {
    let amount = amount.parse().expect("a decimal");
    Income {
        venue_ms: 150_000,
        id: name("1"),
        kind: IncomeKind::Funding,
        asset: name("USDT"),
        amount,
        symbol: None,
    }
}

#[test]
fn trade_matches_across_the_edge() {
    for (row_ms, entry_ms) in
        [(PERIOD.to_ms - 1, PERIOD.to_ms - 1 + SKEW_MS), (PERIOD.from_ms - SKEW_MS, PERIOD.from_ms)]
    {
        assert!(PERIOD.listed().contains(&row_ms) && PERIOD.journaled().contains(&entry_ms));
        let differences = compare_trades(&[trade(1, entry_ms, 1)], &[trade(1, row_ms, 1)], PERIOD);
        assert_eq!((differences.corrections, differences.unlisted_ms), (vec![], vec![]));
    }
}

#[test]
fn id_beyond_skew_is_another_trade() {
    let row = trade(1, 150_001 + SKEW_MS, 1);
    let differences = compare_trades(&[trade(1, 150_000, 1)], std::slice::from_ref(&row), PERIOD);
    assert_eq!(differences.corrections, [Difference { missing: Some(row), wrong: vec![] }]);
    assert_eq!(differences.unlisted_ms, [150_000]);
}

#[test]
fn other_quantity_and_time_is_another_trade() {
    let entry = trade(1, 150_000, 1);
    for (later_ms, wrong) in [(0, vec![entry.clone()]), (1, vec![])] {
        let row = trade(1, 150_000 + domain::limits::SAME_TRADE_MS as i64 + later_ms, 2);
        let differences = compare_trades(std::slice::from_ref(&entry), std::slice::from_ref(&row), PERIOD);
        assert_eq!(differences.corrections, [Difference { missing: Some(row), wrong }]);
    }
}

#[test]
fn both_sides_of_self_trade_count() {
    let mut other_side = trade(1, 150_000, 1);
    other_side.change.fill.as_mut().unwrap().venue_order_id = name("8");
    let differences =
        compare_trades(&[trade(1, 150_000, 1)], &[trade(1, 150_000, 1), other_side.clone()], PERIOD);
    assert_eq!(differences.corrections, [Difference { missing: Some(other_side), wrong: vec![] }]);
}

#[test]
fn rows_before_the_beginning_stay_unbooked() {
    let period = Period { begun_ms: PERIOD.from_ms, ..PERIOD };
    assert_eq!(compare_trades(&[], &[trade(1, period.begun_ms - 1, 1)], period).corrections, []);
    assert_eq!(compare_trades(&[], &[trade(1, period.begun_ms, 1)], period).corrections.len(), 1);
}

#[test]
fn equal_payments_are_counted() {
    let payment = |is_reversal| Payment { income: funding("-3"), is_reversal };
    let listed = [funding("-3"), funding("-3")];
    assert_eq!(compare_payments(&[payment(false)], &listed, PERIOD).corrections, [payment(false)]);
    assert_eq!(compare_payments(&vec![payment(false); 3], &listed, PERIOD).corrections, [payment(true)]);

    let forgotten = compare_payments(&[payment(false)], &[], PERIOD);
    assert_eq!((forgotten.corrections, forgotten.unlisted_ms), (vec![], vec![150_000]));
}

proptest! {
    /// Each listed trade has some entries: right or wrong, and each of them a reversal or not.
    #[test]
    fn corrections_leave_no_difference(entries in vec(vec((1..3_u64, any::<bool>()), 0..5), 1..8)) {
        let listed = Vec::from_iter((0..entries.len() as u32).map(|id| trade(id, 150_000, 1)));
        let mut journal = Vec::new();
        for (id, entries) in (0..).zip(entries) {
            for (quantity, is_reversal) in entries {
                let entry = trade(id, 150_000, quantity);
                journal.push(if is_reversal { entry.reversed() } else { entry });
            }
        }

        for Difference { missing, wrong } in compare_trades(&journal, &listed, PERIOD).corrections {
            journal.extend(wrong.iter().map(Trade::reversed).chain(missing));
        }
        let bought = |trades: &[Trade]| trades.iter().map(|trade| trade.change.bought()).sum::<Total>();
        prop_assert_eq!(bought(&journal), bought(&listed));
        prop_assert_eq!(compare_trades(&journal, &listed, PERIOD).corrections, []);
    }

    /// Whatever is traded and reversed, a position that is flat again has realised what it has taken in.
    #[test]
    fn flat_lot_has_realised_its_proceeds(trades in vec((-9..10_i32, 1..200_u64, any::<bool>()), 0..12)) {
        let total = |number: i32| number.to_string().parse::<Total>().unwrap();
        let closing = (-trades.iter().map(|(quantity, ..)| quantity).sum::<i32>(), 77, false);

        let (mut lot, mut realized, mut proceeds) = (Lot::default(), Total::ZERO, Total::ZERO);
        for (quantity, price, is_reversal) in trades.into_iter().chain([closing]) {
            let (quantity, price) = (total(quantity), Decimal::from(price));
            let effect = if is_reversal { lot.reverse(quantity, price) } else { lot.trade(quantity, price) };
            lot = lot.plus(effect);
            realized = realized.plus(effect.realized);
            proceeds = proceeds.minus(quantity.times(price));
        }
        prop_assert_eq!((lot, realized), (Lot::default(), proceeds));
    }
}

#[test]
fn oldest_adjustment_key_makes_room() {
    let position = PositionKey::of(&intent());
    let adjustment = Adjustment {
        account: position.account.clone(),
        symbol: position.symbol.clone(),
        position_side: PositionSide::Both,
        from: None,
        to: Some(intent().strategy),
        quantity: Decimal::ONE,
        price: None,
    };
    let mut log = Log::new(Limits::default());
    log.apply(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() });

    let mut adjust = |key: usize| {
        let key = Some(name(&format!("k{key}")));
        log.apply(trading(TradingAction::AdjustPosition {
            adjustment: adjustment.clone(),
            key,
            audit: audit(),
        }));
        log.state.trading().quantity(&position)
    };
    let full = (0..ADJUSTMENT_KEYS_MAX).map(&mut adjust).max().unwrap();
    assert_eq!(adjust(0), full);

    let beyond = adjust(ADJUSTMENT_KEYS_MAX);
    assert_eq!(adjust(1), beyond);
    assert!(adjust(0) > beyond);
}
