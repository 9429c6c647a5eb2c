//! Checks and valuations skip the sums that cannot affect their result. These tests hold both sides of each
//! such condition to the plain result.

use domain::orders::{Intent, PositionSide, Reason, Side};
use domain::trading::account::AccountMode;
use domain::trading::command::{Adjustment, TradingAction};
use domain::trading::limits::Limits;
use domain::trading::profit::PositionSums;
use domain::trading::{Draft, Holder, LimitKey, MarketPrice, Owner, PositionKey, RiskView, Total};
use domain::{Action, FeatureLevel};

use crate::desk::{TestDesk, decimal, intent, name};
use crate::desk_properties::{Log, audit, trading};

fn total(text: &str) -> Total {
    decimal(text).into()
}

/// An order is under four tables of limits, and only one of them has the limit.
#[test]
fn limit_holds_in_any_one_table() {
    let tables: [fn(&mut Draft, Limits); 4] = [
        |draft, limits| draft.accounts[0].limits = limits,
        |draft, limits| draft.accounts[0].symbol_limits = [(name("BTCUSDT"), limits)].into(),
        |draft, limits| draft.strategies[0].limits = limits,
        |draft, limits| draft.strategies[0].symbol_limits = [(name("BTCUSDT"), limits)].into(),
    ];
    let cases = [
        (Limits { duplicate_window_ms: Some(500), ..Limits::default() }, Some("duplicate_window_ms")),
        (
            Limits { daily_notional_max: Some(decimal("199")), ..Limits::default() },
            Some("daily_notional_max"),
        ),
        (Limits { daily_notional_max: Some(decimal("200")), ..Limits::default() }, None),
        (Limits { notional_max: Some(decimal("100")), ..Limits::default() }, None),
    ];

    for set_limits in tables {
        for (limits, expected) in &cases {
            let mut desk = TestDesk::standard();
            set_limits(&mut desk.draft, limits.clone());
            desk.configure();

            // Both orders buy 1 at 100.
            assert_eq!(desk.submit(&intent(), AccountMode::Gateway), Ok(1));
            let second = desk.submit(&Intent { key: name("k2"), ..intent() }, AccountMode::Gateway);
            let reasons = second.err().unwrap_or_default();
            assert_eq!(reasons.first().and_then(Reason::limit_name), *expected, "{limits:?}");
        }
    }
}

#[test]
fn trades_by_hand_only_lower_closable() {
    for (own, by_hand, side, closable) in [
        ("2", "-0.5", Side::Sell, "1.5"),
        ("2", "-3", Side::Sell, "0"),
        ("0.001", "1", Side::Sell, "0.001"),
        ("0", "1", Side::Sell, "0"),
        ("-1", "2", Side::Sell, "0"),
        ("-2", "0.5", Side::Buy, "1.5"),
        ("2", "-3", Side::Buy, "0"),
    ] {
        let key = PositionKey::of(&intent());
        let mut desk = TestDesk::standard();
        desk.change(|records| records.counters.adjust(key.clone(), total(own)));
        desk.change(|records| records.counters.adjust(key.held_by(Holder::ByHand), total(by_hand)));

        // Later levels count a sale by hand when it is booked, and not by its sum.
        let view = RiskView {
            trading: &desk.trading,
            exposures: &desk.exposures,
            level: domain::level::STAND_IN_STOPS,
        };
        assert_eq!(view.closable(&key, side), total(closable), "{own} beside {by_hand}");
    }
}

#[test]
fn only_base_fees_lower_a_position() {
    let key = PositionKey::of(&intent());
    let mut desk = TestDesk::standard();
    desk.change(|records| records.counters.adjust(key.clone(), total("2")));
    assert_eq!(desk.trading.quantity(&key), total("2"));

    let mut sums = PositionSums::at(decimal("100"), total("2"));
    for (asset, quantity) in [("USDT", "2"), ("BTC", "1.9"), ("BNB", "1.9")] {
        sums.fees.insert(name(asset), total("0.1"));
        desk.change(|records| records.profits.sums.insert(key.clone(), sums.clone()));
        assert_eq!(desk.trading.quantity(&key), total(quantity), "{asset}");
    }
}

/// A price with other trailing zeros changes no profit, but is stored as it was reported.
#[test]
fn repeated_price_changes_no_profit() {
    let Intent { account, strategy, symbol, .. } = intent();
    let limit = LimitKey { owner: Owner::Account(account.clone()), symbol: None };
    let adjustment = Adjustment {
        account,
        symbol,
        position_side: PositionSide::Both,
        from: None,
        to: Some(strategy),
        quantity: decimal("2"),
        price: None,
    };

    let mut log = Log::new(Limits::default());
    log.apply(Action::RaiseLevel { level: FeatureLevel::NEWEST, audit: audit() });
    log.apply(trading(TradingAction::AdjustPosition { adjustment, key: None, audit: audit() }));

    // The position has no price yet, so the first one is its cost.
    for (text, loss) in [("100", "0"), ("100", "0"), ("90", "20"), ("90", "20"), ("90.0", "20"), ("80", "40")]
    {
        let price = MarketPrice { price: decimal(text), venue_ms: 1 };
        log.apply(trading(TradingAction::RecordPrice { venue: name("sim"), symbol: name("BTCUSDT"), price }));

        let sums = log.state.trading().figures().position_sums();
        assert_eq!(log.state.trading().day_loss(&limit, &name("USDT")), total(loss), "{text}");
        assert_eq!(sums[&PositionKey::of(&intent())].price.to_string(), text);
    }
}
