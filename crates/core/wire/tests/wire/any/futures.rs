//! Proptest strategies for futures accounts, amendments and closing orders.

use domain::Action;
use domain::orders::amendment::{AmendOutcome, Amendment, Size};
use domain::orders::command::{Amend, Close, OrderAction, StopStep};
use domain::orders::external::ForcedCause;
use domain::orders::options::{Options, WorkingType};
use domain::orders::report::{OrderName, ReportSource};
use domain::orders::{Fact, PositionSide, Report};
use domain::trading::command::TradingAction;
use domain::trading::flatten::{Flatten, LiftedStop, Residual, ResidualKind};
use domain::trading::futures::PositionName;
use domain::trading::futures::books::{
    FindingKind, FuturesBooks, FuturesEntry, PositionDifference, ShownPosition, SymbolFinding,
};
use domain::trading::futures::income::{Income, IncomeKind, IncomeLog};
use domain::trading::futures::margin::{AssetMargin, Margins, PositionMargin};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use proptest::array::{uniform3, uniform4};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::orders::{authorization, decimal, lease_name, name, order_id, serial, side, text};
use super::trading::{difference, position_key, subject, total};
use super::{audit, token};
use crate::desk;

/// Generates the commands that only futures accounts and closing orders have.
pub(crate) fn action() -> BoxedStrategy<Action> {
    let report = fact().prop_map(|fact| {
        OrderAction::Report(Report {
            account: desk::name("main"),
            symbol: desk::name("BTCUSDT"),
            order: OrderName::Venue(desk::name("1")),
            by: ReportSource::Venue,
            venue_ms: None,
            venue_order_id: None,
            client_id: None,
            created_ms: None,
            terms: None,
            fact,
        })
    });
    prop_oneof![
        prop_oneof![order_action(), report].prop_map(|action| Action::Order(Box::new(action))),
        trading_action().prop_map(|action| Action::Trading(Box::new(action))),
    ]
    .boxed()
}

pub(super) fn position_side() -> impl Strategy<Value = PositionSide> {
    select(&PositionSide::ALL)
}

pub(super) fn forced_cause() -> impl Strategy<Value = ForcedCause> {
    select(&ForcedCause::ALL)
}

/// Generates options that have only the fields of futures.
pub(super) fn options() -> impl Strategy<Value = Options> {
    (position_side(), option::of(select(&WorkingType::ALL)), any::<bool>()).prop_map(
        |(position_side, working_type, close_position)| Options {
            position_side,
            working_type,
            close_position,
            ..Options::default()
        },
    )
}

pub(super) fn fact() -> BoxedStrategy<Fact> {
    prop_oneof![
        Just(Fact::Triggered),
        Just(Fact::Ended),
        text().prop_map(Fact::TriggerFailed),
        forced_cause().prop_map(Fact::Forced),
        (serial(), outcome()).prop_map(|(amendment, outcome)| Fact::Amend { amendment, outcome }),
    ]
    .boxed()
}

pub(super) fn amendment() -> BoxedStrategy<Box<Amendment>> {
    (authorization(), lease_name(), token(), size(), size(), option::of(outcome()), any::<Option<i64>>())
        .prop_map(|(authorization, lease, token, before, asked, outcome, as_of_ms)| {
            Box::new(Amendment { authorization, lease, token, before, asked, outcome, as_of_ms })
        })
        .boxed()
}

fn size() -> impl Strategy<Value = Size> {
    (decimal(), decimal()).prop_map(|(quantity, price)| Size { quantity, price })
}

fn outcome() -> impl Strategy<Value = AmendOutcome> {
    prop_oneof![
        Just(AmendOutcome::Unknown),
        text().prop_map(AmendOutcome::NotApplied),
        Just(AmendOutcome::Applied)
    ]
}

/// Generates an amendment, or an order by which a kill switch closes a position.
pub(super) fn order_action() -> BoxedStrategy<OrderAction> {
    let new_size = (option::of(decimal()), option::of(decimal()));
    let amend = (order_id(), name(), new_size, lease_name(), token(), any::<Option<i64>>()).prop_map(
        |(order, account, (quantity, price), lease, token, wall_ms)| Amend {
            order,
            account,
            quantity,
            price,
            lease,
            token,
            wall_ms,
        },
    );
    let close = (subject(), position_key(), side(), decimal(), any::<(u32, Option<i64>)>()).prop_map(
        |(subject, position, side, quantity, (round, wall_ms))| Close {
            subject,
            position,
            side,
            quantity,
            round,
            wall_ms,
        },
    );
    prop_oneof![amend.prop_map(OrderAction::Amend), close.prop_map(OrderAction::Close)].boxed()
}

pub(super) fn trading_action() -> BoxedStrategy<TradingAction> {
    prop_oneof![
        4 => (name(), entry()).prop_map(|(account, entry)| TradingAction::RecordFutures { account, entry }),
        1 => (subject(), name(), vec(residual(), 0..3), audit().prop_map(Box::new))
            .prop_map(|(subject, account, residuals, audit)| TradingAction::EndFlatten { subject, account, residuals, audit }),
    ]
    .boxed()
}

fn entry() -> BoxedStrategy<FuturesEntry> {
    let shown = uniform3(decimal()).prop_map(|[quantity, entry_price, mark_price]| ShownPosition {
        quantity,
        entry_price,
        mark_price,
    });
    prop_oneof![
        (any::<i64>(), btree_map(position_name(), shown, 0..3))
            .prop_map(|(venue_ms, positions)| FuturesEntry::Opening { venue_ms, positions }),
        (position_name(), option::of(position_difference()))
            .prop_map(|(position, found)| FuturesEntry::PositionDifference(position, found)),
        (name(), any::<(i64, i64)>()).prop_map(|(symbol, (from_ms, to_ms))| FuturesEntry::TradesLost {
            symbol,
            from_ms,
            to_ms
        }),
        (option::of(name()), option::of(text()))
            .prop_map(|(symbol, text)| FuturesEntry::SettingDifference(symbol, text)),
        income().prop_map(FuturesEntry::Income),
        any::<i64>().prop_map(FuturesEntry::IncomeReadTo),
        margins().prop_map(FuturesEntry::Margins),
    ]
    .boxed()
}

pub(super) fn settings() -> BoxedStrategy<FuturesSettings> {
    let margin = || {
        (any::<u32>(), select(&MarginType::ALL))
            .prop_map(|(leverage, margin_type)| MarginSettings { leverage, margin_type })
    };
    (select(&PositionMode::ALL), margin(), btree_map(name(), margin(), 0..3), any::<(Option<u64>, u32)>())
        .prop_map(|(position_mode, margin, symbols, (countdown_ms, liquidation_distance_min_bps))| {
            FuturesSettings { position_mode, margin, symbols, countdown_ms, liquidation_distance_min_bps }
        })
        .boxed()
}

pub(super) fn books() -> BoxedStrategy<FuturesBooks> {
    let kind =
        prop_oneof![
            (position_side(), position_difference())
                .prop_map(|(side, found)| FindingKind::Position(side, found)),
            (order_id(), forced_cause(), any::<i64>())
                .prop_map(|(order, cause, venue_ms)| FindingKind::Forced { order, cause, venue_ms }),
            any::<(i64, i64)>().prop_map(|(from_ms, to_ms)| FindingKind::TradesLost { from_ms, to_ms }),
        ];
    let finding = (name(), kind).prop_map(|(symbol, kind)| SymbolFinding { symbol, kind });
    let log = (any::<i64>(), vec(income(), 0..3)).prop_map(|(read_to_ms, rows)| IncomeLog {
        read_to_ms,
        recent: rows.into_iter().map(|row| (row.id.clone(), row)).collect(),
    });

    (btree_map(serial(), finding, 0..3), btree_map(option::of(name()), text(), 0..3), log, margins())
        .prop_map(|(findings, setting_differences, income, margins)| FuturesBooks {
            findings,
            setting_differences,
            income,
            margins,
        })
        .boxed()
}

pub(super) fn flatten() -> BoxedStrategy<Flatten> {
    (
        btree_set(name(), 0..3),
        btree_map(position_key(), any::<u32>(), 0..3),
        any::<u64>(),
        btree_map(name(), vec(residual(), 1..3), 0..2),
    )
        .prop_map(|(pending, rounds, orders, residuals)| Flatten { pending, rounds, orders, residuals })
        .boxed()
}

/// Generates the commands that need format 7 of a kill switch that closes positions: a step on a stop order,
/// or its end with a residual of a new kind.
pub(crate) fn protecting_action() -> BoxedStrategy<Action> {
    let step = (order_id(), position_key(), option::of(subject()), any::<Option<i64>>()).prop_map(
        |(stop, position, lift_for, wall_ms)| {
            Action::Order(Box::new(OrderAction::StopStep(StopStep { stop, position, lift_for, wall_ms })))
        },
    );
    let end = (subject(), name(), residual(), select(&[ResidualKind::Dust, ResidualKind::Retried])).prop_map(
        |(subject, account, residual, kind)| {
            let residuals = vec![Residual { kind, ..residual }];
            Action::Trading(Box::new(TradingAction::EndFlatten {
                subject,
                account,
                residuals,
                audit: desk::audit(),
            }))
        },
    );
    prop_oneof![step, end].boxed()
}

pub(super) fn lifted_stop() -> BoxedStrategy<LiftedStop> {
    (position_key(), option::of(serial()), any::<u32>())
        .prop_map(|(position, cancel, attempts)| LiftedStop { position, cancel, attempts })
        .boxed()
}

/// Generates a part of a position that a kill switch has not closed, of the kind that format 6 has.
fn residual() -> impl Strategy<Value = Residual> {
    (position_name(), total(), text()).prop_map(|((symbol, position_side), quantity, cause)| Residual {
        kind: ResidualKind::Final,
        symbol,
        position_side,
        quantity,
        cause,
    })
}

fn position_name() -> impl Strategy<Value = PositionName> {
    (name(), position_side())
}

fn position_difference() -> impl Strategy<Value = PositionDifference> {
    (difference(), option::of(decimal()))
        .prop_map(|(difference, entry_price)| PositionDifference { difference, entry_price })
}

pub(super) fn income() -> BoxedStrategy<Income> {
    (any::<i64>(), name(), select(&IncomeKind::ALL), name(), total(), option::of(name()))
        .prop_map(|(venue_ms, id, kind, asset, amount, symbol)| Income {
            venue_ms,
            id,
            kind,
            asset,
            amount,
            symbol,
        })
        .boxed()
}

fn margins() -> BoxedStrategy<Margins> {
    let of_asset = uniform3(decimal()).prop_map(|[margin_balance, maintenance_margin, available]| {
        AssetMargin { margin_balance, maintenance_margin, available }
    });
    let of_position = (uniform4(decimal()), option::of(decimal())).prop_map(
        |([entry_price, mark_price, margin, maintenance_margin], liquidation_price)| PositionMargin {
            entry_price,
            mark_price,
            margin,
            maintenance_margin,
            liquidation_price,
        },
    );

    (any::<i64>(), btree_map(name(), of_asset, 0..2), btree_map(position_name(), of_position, 0..3))
        .prop_map(|(venue_ms, assets, positions)| Margins { venue_ms, assets, positions })
        .boxed()
}
