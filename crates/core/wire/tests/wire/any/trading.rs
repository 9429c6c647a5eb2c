//! Proptest strategies for trading controls: configurations, switches and counters.

use std::collections::BTreeSet;
use std::sync::Arc;

use domain::image::{Configured, TradingRecords};
use domain::orders::archived::ArchivedOrders;
use domain::orders::archived_external::ArchivedExternal;
use domain::orders::options::WorkingType;
use domain::orders::reason::{Limit, LimitScope, Mode};
use domain::orders::report::{Text, Weight};
use domain::orders::{OrderId, Side};
use domain::trading::Market;
use domain::trading::account::{Account, AccountMode, OnDifference};
use domain::trading::balance::{Balance, BalanceEntry, Balances, Difference, Finding, Transfer};
use domain::trading::block::{BlockCause, TradingBlock, TradingBlocks};
use domain::trading::breaker::{Breaker, BreakerTransition, Phase};
use domain::trading::command::{Adjustment, TradingAction, TradingAnswer};
use domain::trading::configuration::{Configuration, Day, Draft, Problem, Revision};
use domain::trading::counters::{Counters, LastTrade, NotionalKey};
use domain::trading::delayed_switch::{DelayedSwitch, Releases};
use domain::trading::failures::{Failures, Streak};
use domain::trading::incident::{ExcessSales, FailedStop, IgnoredPrice, Incidents};
use domain::trading::lease_loss::{Grant, LeaseLoss};
use domain::trading::ledger::{Ledger, LedgerEntry, Ledgers};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::market::{MarketPrice, MarketPrices};
use domain::trading::mass_cancel::{MassCancel, Stage};
use domain::trading::profit::{DayProfit, PositionSums, Profits};
use domain::trading::protection::{
    Doubt, EndedStop, FailedExits, OwedStop, Protection, SalesByHand, StopEnd, StopHabit, StopTerms,
    SuccessorPass, Watch,
};
use domain::trading::reconciled::{Gaps, Reconciled};
use domain::trading::reserve::Reserves;
use domain::trading::scope::{Holder, LimitKey, Owner, PositionKey, Subject, Unassigned};
use domain::trading::strategy::Strategy as Trader;
use domain::trading::suspension::{Severity, Suspension};
use domain::trading::switch::{SwitchNote, SwitchResult, Switches};
use domain::trading::total::Total;
use domain::trading::venue::{Instrument, Venue};
use domain::{AccountId, Epoch, StrategyId, Symbol, VenueId};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::futures;
use super::orders::{decimal, lease_name, name, order_type, serial, tag};
use super::{audit, time};

fn instrument() -> BoxedStrategy<Instrument> {
    let numbers = (decimal(), decimal(), decimal(), decimal(), decimal(), decimal());
    let kinds = (btree_set(order_type(), 0..3), option::of(decimal()));
    (name(), name(), numbers, kinds)
        .prop_map(|(base, quote, numbers, kinds)| {
            let (tick, step, quantity_min, quantity_max, notional_min, contract_size) = numbers;
            let (order_types, reference_price) = kinds;
            Instrument {
                base,
                quote,
                tick,
                step,
                quantity_min,
                quantity_max,
                notional_min,
                order_types,
                reference_price,
                contract_size,
                market: Market::Spot,
            }
        })
        .boxed()
}

fn limits() -> BoxedStrategy<Limits> {
    let rate = any::<(u32, u64)>().prop_map(|(count, per_ms)| MessageRate { count, per_ms });
    let numbers = || (option::of(decimal()), option::of(decimal()));
    let plain = any::<(Option<u32>, Option<u32>, Option<u64>)>();
    (
        plain,
        numbers(),
        numbers(),
        option::of(rate),
        option::of(decimal()),
        any::<(Option<bool>, Option<bool>)>(),
    )
        .prop_map(|(plain, orders, sums, message_rate, daily_loss_max, (limit_exits, long_only))| {
            let (price_collar_bps, open_orders_max, duplicate_window_ms) = plain;
            let ((quantity_max, notional_max), (position_max, daily_notional_max)) = (orders, sums);
            Limits {
                price_collar_bps,
                quantity_max,
                notional_max,
                position_max,
                open_orders_max,
                message_rate,
                daily_notional_max,
                duplicate_window_ms,
                daily_loss_max,
                limit_exits,
                long_only,
            }
        })
        .boxed()
}

fn venue() -> impl Strategy<Value = Venue> {
    (name(), name(), btree_map(name(), instrument(), 0..3)).prop_map(|(id, kind, symbols)| Venue {
        id,
        kind,
        symbols,
    })
}

fn account() -> BoxedStrategy<Account> {
    let kind = (
        select(AccountMode::ALL.to_vec()),
        select(Weight::ALL.to_vec()),
        any::<(bool, bool, bool)>(),
        select(&OnDifference::ALL),
    );
    let all_limits = (limits(), btree_map(name(), limits(), 0..2));
    (
        name(),
        name(),
        option::of(lease_name()),
        any::<u64>(),
        kind,
        all_limits,
        option::of(futures::settings()),
    )
        .prop_map(|(id, venue, lease, window_ms, kind, (limits, symbol_limits), futures)| {
            let (mode, bot_reports, (reconciliation, watch, close_on_unknown), on_difference) = kind;
            Account {
                id,
                venue,
                mode,
                lease,
                window_ms,
                bot_reports,
                reconciliation,
                watch,
                on_difference,
                close_on_unknown,
                limits,
                symbol_limits,
                futures,
            }
        })
        .boxed()
}

/// Generates a strategy of the desk. The type is imported as `Trader`, because `Strategy` is proptest's
/// trait.
fn trader() -> BoxedStrategy<Trader> {
    let on = (btree_set(name(), 0..3), btree_set(name(), 0..3));
    let all_limits = (limits(), btree_map(name(), limits(), 0..2));
    (name(), lease_name(), on, all_limits, any::<(Option<u64>, bool, bool, Option<bool>, u32)>())
        .prop_map(
            |(
                id,
                lease,
                (accounts, symbols),
                (limits, symbol_limits),
                (cancel_after_lease_loss_ms, keep_stops, protect_positions, stop_required, standbys_min),
            )| {
                Trader {
                    cancel_after_lease_loss_ms,
                    keep_stops,
                    protect_positions,
                    stop_required,
                    safety_stop_bps: (standbys_min % 2 == 1).then_some(standbys_min / 2),
                    standbys_min,
                    id,
                    accounts,
                    lease,
                    symbols,
                    limits,
                    symbol_limits,
                }
            },
        )
        .boxed()
}

/// Generates a configuration that has not been validated, and can have any problem.
pub(crate) fn draft() -> BoxedStrategy<Draft> {
    (vec(venue(), 0..3), vec(account(), 0..3), vec(trader(), 0..3), any::<i32>())
        .prop_map(|(venues, accounts, strategies, day_offset_minutes)| Draft {
            venues,
            accounts,
            strategies,
            day_offset_minutes,
        })
        .boxed()
}

/// Generates a valid configuration: one venue, its accounts, and strategies on all of them. It begins with
/// arbitrary parts, and overwrites whatever validation could refuse.
fn configuration() -> BoxedStrategy<Configuration> {
    let accounts = btree_map(name::<AccountId>(), account(), 1..3);
    let traders = btree_map(name::<StrategyId>(), trader(), 0..3);
    (venue(), accounts, traders, any::<i32>())
        .prop_map(|(mut venue, accounts, traders, minutes)| {
            for instrument in venue.symbols.values_mut() {
                make_instrument_valid(instrument);
            }
            let symbols: BTreeSet<Symbol> = venue.symbols.keys().cloned().collect();
            let ids: BTreeSet<AccountId> = accounts.keys().cloned().collect();
            let accounts = accounts.into_iter().map(|(id, account)| Account {
                id,
                venue: venue.id.clone(),
                lease: None,
                watch: true,
                futures: None,
                close_on_unknown: account.close_on_unknown && account.mode == AccountMode::Gateway,
                window_ms: 1 + account.window_ms % 60_000,
                limits: valid_limits(account.limits),
                symbol_limits: symbols
                    .iter()
                    .cloned()
                    .zip(account.symbol_limits.into_values().map(valid_limits))
                    .collect(),
                ..account
            });
            let strategies = traders.into_iter().map(|(id, trader)| Trader {
                id,
                accounts: ids.clone(),
                cancel_after_lease_loss_ms: None,
                keep_stops: false,
                protect_positions: false,
                stop_required: None,
                safety_stop_bps: None,
                standbys_min: 0,
                symbols: if trader.symbols.is_empty() { BTreeSet::new() } else { symbols.clone() },
                limits: valid_limits(trader.limits),
                symbol_limits: symbols
                    .iter()
                    .cloned()
                    .zip(trader.symbol_limits.into_values().map(valid_limits))
                    .collect(),
                ..trader
            });
            let (accounts, strategies) = (accounts.collect(), strategies.collect());
            let draft =
                Draft { venues: vec![venue], accounts, strategies, day_offset_minutes: minutes % 1440 };
            Configuration::try_from(draft).expect("nothing is wrong with it")
        })
        .boxed()
}

/// Makes an arbitrary instrument valid: its numbers positive, its minimum quantity at most its maximum, and
/// limit orders allowed.
fn make_instrument_valid(instrument: &mut Instrument) {
    let Instrument { tick, step, quantity_min, quantity_max, notional_min, contract_size, .. } = instrument;
    for number in [&mut *tick, step, &mut *quantity_min, quantity_max, notional_min, contract_size] {
        *number = positive(*number);
    }
    if quantity_max < quantity_min {
        std::mem::swap(quantity_min, quantity_max);
    }
    instrument.reference_price = instrument.reference_price.map(positive);
    instrument.order_types.insert(domain::orders::OrderType::Limit);
}

fn positive(number: domain::Decimal) -> domain::Decimal {
    if number.is_zero() { domain::Decimal::ONE } else { number.absolute() }
}

/// Moves each arbitrary limit that is set into the range that a configuration allows.
fn valid_limits(limits: Limits) -> Limits {
    let rate = |MessageRate { count, per_ms }| MessageRate {
        count: 2 + count % 999_999,
        per_ms: 1 + per_ms % 86_400_000,
    };
    Limits {
        price_collar_bps: limits.price_collar_bps.map(|bps| 1 + bps % 100_000),
        quantity_max: limits.quantity_max.map(positive),
        notional_max: limits.notional_max.map(positive),
        position_max: limits.position_max.map(positive),
        open_orders_max: limits.open_orders_max.map(|count| count.max(1)),
        message_rate: limits.message_rate.map(rate),
        daily_notional_max: limits.daily_notional_max.map(positive),
        duplicate_window_ms: limits.duplicate_window_ms.map(|window_ms| 1 + window_ms % 3_600_000),
        daily_loss_max: limits.daily_loss_max.map(positive),
        ..limits
    }
}

pub(super) fn configured() -> impl Strategy<Value = Configured> {
    (tag(), configuration())
        .prop_map(|(tag, configuration)| Configured { tag, configuration: Arc::new(configuration) })
}

pub(super) fn subject() -> impl Strategy<Value = Subject> {
    prop_oneof![
        Just(Subject::All),
        name().prop_map(Subject::Venue),
        name().prop_map(Subject::Account),
        name().prop_map(Subject::Strategy),
        name().prop_map(Subject::Trader),
        name().prop_map(Subject::Symbol),
    ]
}

fn mode() -> impl Strategy<Value = Mode> {
    select(Mode::ALL.to_vec())
}

pub(super) fn trading_action() -> BoxedStrategy<TradingAction> {
    let audit = || audit().prop_map(Box::new);
    prop_oneof![
        (draft(), option::of(any::<u128>().prop_map(Revision)), tag(), audit()).prop_map(
            |(draft, expected, tag, audit)| TradingAction::Configure { draft, expected, tag, audit }
        ),
        (subject(), any::<bool>(), audit()).prop_map(|(subject, engaged, audit)| {
            TradingAction::SetKillSwitch { subject, engaged, audit }
        }),
        (subject(), mode(), audit()).prop_map(|(subject, mode, audit)| TradingAction::SetMode {
            subject,
            mode,
            audit
        }),
        (name(), any::<bool>(), audit()).prop_map(|(venue, forced_open, audit)| {
            TradingAction::SetBreaker { venue, forced_open, audit }
        }),
        (name(), serial(), select(&Phase::ALL), any::<(u64, u32)>(), audit()).prop_map(
            |(venue, expected, phase, (pause_ms, openings), audit)| {
                let turn = BreakerTransition { phase, pause_ms, openings };
                TradingAction::TurnBreaker { venue, expected, turn, audit }
            }
        ),
        (name(), option::of(name()), option::of(block()), any::<u64>()).prop_map(
            |(account, symbol, block, term)| TradingAction::SetBlock { account, symbol, block, term }
        ),
        (name(), ledger_entry()).prop_map(|(account, entry)| TradingAction::RecordLedger { account, entry }),
        (name(), name(), market_price())
            .prop_map(|(venue, symbol, price)| { TradingAction::RecordPrice { venue, symbol, price } }),
        (name(), any::<u64>()).prop_map(|(account, term)| TradingAction::RecordReconciled { account, term }),
        any::<i64>().prop_map(|day| TradingAction::RollDay(Day(day))),
        accounting_action(),
    ]
    .boxed()
}

pub(super) fn trading_answer() -> BoxedStrategy<TradingAnswer> {
    let problem = ("\\PC{0,8}", "\\PC{0,8}").prop_map(|(at, what)| Problem { at, what });
    let switched = vec![SwitchResult::Changed, SwitchResult::Unchanged, SwitchResult::Full];
    prop_oneof![
        any::<(u64, u128)>().prop_map(|(changes, revision)| TradingAnswer::Configured {
            changes,
            revision: Revision(revision)
        }),
        vec(problem, 0..3).prop_map(|problems| TradingAnswer::Misconfigured { problems }),
        select(switched).prop_map(TradingAnswer::Switched),
        Just(TradingAnswer::Unknown),
        Just(TradingAnswer::Stale),
        Just(TradingAnswer::Unexplained),
    ]
    .boxed()
}

fn note() -> impl Strategy<Value = SwitchNote> {
    ("\\PC{0,8}", "\\PC{0,8}", serial(), any::<i64>())
        .prop_map(|(actor, reason, serial, wall_ms)| SwitchNote { actor, reason, serial, wall_ms })
}

fn limit_key() -> impl Strategy<Value = LimitKey> {
    let owner = prop_oneof![name().prop_map(Owner::Account), name().prop_map(Owner::Strategy)];
    (owner, option::of(name())).prop_map(|(owner, symbol)| LimitKey { owner, symbol })
}

/// Generates totals with up to 19 digits before the point and 18 after it.
pub(super) fn total() -> impl Strategy<Value = Total> {
    (any::<i64>(), 0_u64..10_u64.pow(18))
        .prop_map(|(whole, fraction)| format!("{whole}.{fraction:018}").parse().expect("it is a sum"))
}

fn ledgers() -> BoxedStrategy<Ledgers> {
    let ledger = (option::of(name()), btree_map(name(), name(), 0..3));
    let ledger = ledger.prop_map(|(number, read_to)| Ledger { number, read_to });
    btree_map(name(), ledger, 0..3).prop_map(Ledgers).boxed()
}

pub(crate) fn position_key() -> impl Strategy<Value = PositionKey> {
    let holder = prop_oneof![Just(Holder::ByHand), Just(Holder::Restored), name().prop_map(Holder::Strategy)];
    (name(), name(), holder, futures::position_side()).prop_map(|(account, symbol, holder, position_side)| {
        PositionKey { account, symbol, holder, position_side }
    })
}

fn notional_key() -> impl Strategy<Value = NotionalKey> {
    (limit_key(), name()).prop_map(|(limit, quote)| NotionalKey { limit, quote })
}

fn profits() -> BoxedStrategy<Profits> {
    let sums = (total(), btree_map(name(), total(), 0..3), decimal(), total())
        .prop_map(|(cost, fees, price, income)| PositionSums { cost, fees, price, income });
    let day = (total(), total()).prop_map(|(now, lowest)| DayProfit { now, lowest });
    (
        btree_map(position_key(), sums, 0..3),
        btree_map(notional_key(), day, 0..3),
        btree_map(position_key(), total(), 0..3),
        btree_map((position_key(), name()), total(), 0..3),
        btree_map((name(), name()), name(), 0..3),
    )
        .prop_map(|(sums, today, unassigned_today, unpriced_fees, former_bases)| Profits {
            sums,
            today,
            unassigned_today,
            unpriced_fees,
            former_bases,
        })
        .boxed()
}

pub(super) fn difference() -> impl Strategy<Value = Difference> {
    (total(), total(), any::<i64>()).prop_map(|(expected, actual, since_ms)| Difference {
        expected,
        actual,
        since_ms,
    })
}

fn transfer() -> impl Strategy<Value = Transfer> {
    (any::<i64>(), name(), total()).prop_map(|(venue_ms, asset, amount)| Transfer { venue_ms, asset, amount })
}

fn balances() -> BoxedStrategy<Balances> {
    let balance = (std::array::from_fn(|_| total()), any::<u64>()).prop_map(
        |([opening, fills, fees, transfers, adjustments, actual], unrounded_fills)| Balance {
            unrounded_fills,
            opening,
            fills,
            fees,
            transfers,
            adjustments,
            actual,
        },
    );
    let finding = (serial(), difference()).prop_map(|(id, difference)| Finding { id, difference });
    (
        any::<(i64, bool)>(),
        btree_map(name(), balance, 0..3),
        btree_map(name(), finding, 0..2),
        btree_set(transfer(), 0..3),
    )
        .prop_map(|((opened_ms, is_provisional), assets, findings, transfers)| Balances {
            opened_ms,
            is_provisional,
            assets,
            findings,
            transfers,
        })
        .boxed()
}

fn mass_cancel() -> BoxedStrategy<MassCancel> {
    let open = btree_map(name(), btree_set(serial().prop_map(OrderId), 1..3), 0..3);
    (
        select(&Stage::ALL),
        open,
        btree_set(serial().prop_map(OrderId), 0..3),
        any::<(u64, u64, u64, u64, bool, bool)>(),
        option::of(futures::flatten()),
    )
        .prop_map(
            |(
                stage,
                open,
                kept_stops,
                (canceled, filled, never_placed, canceled_stops, keeps_stops, cancels_all_stops),
                flatten,
            )| {
                MassCancel {
                    keeps_stops,
                    cancels_all_stops,
                    kept_stops,
                    canceled_stops,
                    stage,
                    open,
                    canceled,
                    filled,
                    never_placed,
                    flatten,
                }
            },
        )
        .boxed()
}

/// Generates the actions on positions, balances and mass cancels.
fn accounting_action() -> BoxedStrategy<TradingAction> {
    let assets = || btree_map(name(), total(), 0..3);
    let entry = prop_oneof![
        (any::<(i64, bool)>(), assets()).prop_map(|((opened_ms, is_provisional), assets)| {
            BalanceEntry::Opening { opened_ms, is_provisional, assets }
        }),
        Just(BalanceEntry::Confirmed),
        assets().prop_map(BalanceEntry::Actual),
        (name(), option::of(difference())).prop_map(|(asset, found)| BalanceEntry::Difference(asset, found)),
        transfer().prop_map(BalanceEntry::Transfer),
    ];
    let from = option::of(select(&[Unassigned::ByHand, Unassigned::Restored]));
    let adjustment = (
        name(),
        name(),
        from,
        option::of(name()),
        decimal(),
        option::of(decimal()),
        futures::position_side(),
    )
        .prop_map(|(account, symbol, from, to, quantity, price, position_side)| Adjustment {
            account,
            symbol,
            from,
            to,
            quantity,
            price,
            position_side,
        });
    let audit = || audit().prop_map(Box::new);
    prop_oneof![
        (name(), entry).prop_map(|(account, entry)| TradingAction::RecordBalance { account, entry }),
        (adjustment, audit()).prop_map(|(adjustment, audit)| TradingAction::AdjustPosition {
            adjustment,
            key: None,
            audit
        }),
        (position_key(), audit())
            .prop_map(|(position, audit)| TradingAction::AcknowledgeLostStop { position, audit }),
        (serial(), audit()).prop_map(|(id, audit)| TradingAction::AcceptFinding { id, audit }),
        (subject(), any::<[bool; 3]>(), audit()).prop_map(
            |(subject, [keep_stops, all_stops, flatten], audit)| {
                TradingAction::KillAndCancel { subject, keep_stops, all_stops, flatten, audit }
            }
        ),
        action_of_level_7(),
        action_of_level_9(),
        futures::trading_action(),
        (any::<i64>(), audit()).prop_map(|(day, audit)| TradingAction::SetDay { day: Day(day), audit }),
        (subject(), select(&Stage::ALL), audit())
            .prop_map(|(subject, stage, audit)| TradingAction::AdvanceMassCancel { subject, stage, audit }),
    ]
    .boxed()
}

pub(super) fn block() -> BoxedStrategy<TradingBlock> {
    (select(&BlockCause::ALL), ".{0,20}", any::<Option<i64>>())
        .prop_map(|(cause, detail, until_ms)| TradingBlock::new(cause, &detail).until(until_ms))
        .boxed()
}

fn suspension() -> impl Strategy<Value = Suspension> {
    any::<[bool; 3]>().prop_map(|[cancels_entries, owns_mode, owns_kill_switch]| Suspension {
        cancels_entries,
        owns_mode,
        owns_kill_switch,
    })
}

pub(crate) fn suspension_action() -> impl Strategy<Value = TradingAction> {
    (subject(), option::of(select(&Severity::ALL)), audit().prop_map(Box::new)).prop_map(
        |(subject, severity, audit)| match severity {
            Some(severity) => TradingAction::Suspend { subject, severity, audit },
            None => TradingAction::Resume { subject, audit },
        },
    )
}

fn market_price() -> BoxedStrategy<MarketPrice> {
    (decimal(), any::<i64>()).prop_map(|(price, venue_ms)| MarketPrice { price, venue_ms }).boxed()
}

fn ledger_entry() -> BoxedStrategy<LedgerEntry> {
    let read_to = (name(), name()).prop_map(|(symbol, cursor)| LedgerEntry::ReadTo { symbol, cursor });
    let renumber = (name(), name()).prop_map(|(former, number)| LedgerEntry::Renumber { former, number });
    prop_oneof![name().prop_map(LedgerEntry::Number), renumber, read_to].boxed()
}

fn breaker() -> BoxedStrategy<Breaker> {
    (select(&Phase::ALL), time(), time(), any::<(u32, u32)>(), note())
        .prop_map(|(phase, since, until, (openings, trials), note)| Breaker {
            phase,
            since,
            until,
            openings,
            trials,
            note,
        })
        .boxed()
}

/// Generates the trading records of a state. A third of them are empty, because a snapshot then has no row
/// for them.
pub(super) fn trading() -> BoxedStrategy<TradingRecords> {
    let switches = (
        btree_map(subject(), note(), 0..3),
        btree_map(subject(), (mode(), note()), 0..3),
        btree_map(name::<VenueId>(), note(), 0..2),
        btree_map(subject(), mass_cancel(), 0..2),
        any::<bool>(),
        btree_map(serial().prop_map(OrderId), futures::lifted_stop(), 0..2),
        btree_map(subject(), suspension(), 0..2),
    )
        .prop_map(|(kills, modes, breakers, mass_cancels, is_recovering, lifted_stops, suspensions)| {
            Switches { is_recovering, lifted_stops, kills, modes, breakers, mass_cancels, suspensions }
        });
    let blocks = (option::of(block()), btree_map(name(), block(), 1..3))
        .prop_map(|(account, symbols)| TradingBlocks { account, symbols });
    let reconciled = (btree_map(name(), any::<u64>(), 0..3), btree_map(name(), blocks, 0..3))
        .prop_map(|(terms, blocks)| Reconciled { terms, blocks, ..Reconciled::default() });
    let reconciled = (reconciled, btree_map(name(), gaps(), 0..3))
        .prop_map(|(reconciled, gaps)| Reconciled { gaps, ..reconciled });
    let last_trade = || {
        (any::<i64>(), name(), decimal()).prop_map(|(venue_ms, trade, price)| LastTrade {
            venue_ms,
            trade,
            price,
        })
    };
    let counters = (
        btree_map(position_key(), total(), 0..4),
        btree_map(limit_key(), time(), 0..3),
        any::<i64>(),
        btree_map(notional_key(), total(), 0..4),
        btree_map((name(), name()), last_trade(), 0..3),
        btree_map((name(), name()), last_trade(), 0..3),
    )
        .prop_map(|(positions, clocks, day, notionals, last_trades, reported_trades)| Counters {
            reported_trades,
            positions,
            clocks,
            day: Day(day),
            notionals,
            last_trades,
        });
    let breakers = btree_map(name(), breaker(), 0..3);
    let market_prices = btree_map((name(), name()), market_price(), 0..3).prop_map(MarketPrices);

    // Proptest takes tuples only up to a certain length, so the last records are nested.
    let records = (
        switches,
        reconciled,
        counters,
        breakers,
        ledgers(),
        market_prices,
        profits(),
        btree_map(name(), balances(), 0..2),
        (
            btree_map(position_key(), incidents(), 0..3),
            reserves(),
            btree_map(name(), lease_loss(), 0..3),
            protection(),
        ),
        (
            btree_map(name(), futures::books(), 0..2),
            btree_map(subject(), serial(), 0..3).prop_map(Releases),
            failures(),
            super::bots::bots(),
            archived(),
            super::journal::journal(),
            btree_map(name(), direct_breaker(), 0..3),
        ),
    )
        .prop_map(
            |(
                switches,
                reconciled,
                counters,
                breakers,
                ledgers,
                market_prices,
                profits,
                balances,
                protection,
                (futures, releases, failures, bots, archived, journal, direct_breakers),
            )| {
                let (incidents, reserves, lease_losses, protection) = protection;
                TradingRecords {
                    incidents,
                    reserves,
                    lease_losses,
                    failures,
                    releases,
                    bots,
                    archived,
                    journal,
                    protection,
                    profits,
                    balances,
                    switches,
                    reconciled,
                    counters,
                    breakers,
                    direct_breakers,
                    ledgers,
                    market_prices,
                    futures,
                }
            },
        );
    prop_oneof![1 => Just(TradingRecords::default()), 2 => records].boxed()
}

fn direct_breaker() -> impl Strategy<Value = domain::trading::DirectBreaker> {
    (breaker(), any::<u32>()).prop_map(|(Breaker { phase, until, openings, note, .. }, failures)| {
        domain::trading::DirectBreaker { phase, failures, openings, until, note }
    })
}

fn archived() -> BoxedStrategy<ArchivedOrders> {
    let epoch = (0..=Epoch::MAX.get()).prop_map(|epoch| Epoch::new(epoch).expect("it is in range"));
    let id = || serial().prop_map(OrderId);

    let orders = btree_map((name(), name(), name()), any::<i64>(), 0..3);
    let watermarks = btree_map((name(), name()), any::<i64>(), 0..3);
    let external = (orders, watermarks)
        .prop_map(|(closed_ms, watermarks_ms)| ArchivedExternal { closed_ms, watermarks_ms });

    (btree_map(epoch, id(), 0..3), btree_set(id(), 0..3), external)
        .prop_map(|(last_ids, holds, external)| ArchivedOrders { last_ids, holds, external })
        .boxed()
}

fn protection() -> BoxedStrategy<Protection> {
    use StopEnd::{AtExchange, ByBot, ByCluster, ByOperator, Moved, NotReplaced, Passed};

    let end = select(vec![ByBot, NotReplaced, ByOperator, ByCluster, AtExchange, Passed, Moved]);
    let ended = (serial().prop_map(OrderId), end, total(), total())
        .prop_map(|(order, end, covered, uncovered)| EndedStop { order, end, covered, uncovered });
    let failed =
        (time(), time(), any::<bool>(), ".{0,9}").prop_map(|(first_at, last_at, are_stops, cause)| {
            FailedExits { first_at, last_at, are_stops, cause: Text::new(&cause) }
        });
    let pass = select(vec![SuccessorPass::StopAndExit, SuccessorPass::Stop]);
    let prices = (option::of(decimal()), option::of(decimal()));
    let terms = (name(), prices, any::<Option<u32>>(), option::of(select(&WorkingType::ALL)))
        .prop_map(|(trader, (stop_price, price), trailing_delta_bps, working_type)| StopTerms {
            trader,
            stop_price,
            price,
            trailing_delta_bps,
            working_type,
        })
        .boxed();
    let owed = (terms.clone(), time(), any::<u32>()).prop_map(|(terms, since, attempts)| OwedStop {
        terms,
        since,
        attempts,
    });
    let watch = (
        select(&Side::ALL),
        option::of(ended),
        option::of(time()),
        option::of(serial()),
        option::of(failed),
        btree_map(serial().prop_map(OrderId), pass, 0..3),
        (
            option::of(owed),
            option::of(time()),
            option::of(terms),
            any::<bool>(),
            btree_set(serial().prop_map(OrderId), 0..3),
        ),
    )
        .prop_map(|(side, ended_stop, uncovered_since, acknowledged, failed_exits, passes, stops)| {
            let (owed_stop, next_stop_due_at, failed_stop, was_protected, unacknowledged_stops) = stops;
            Watch {
                side,
                ended_stop,
                uncovered_since,
                acknowledged,
                unacknowledged_stops,
                failed_exits,
                passes,
                owed_stop,
                next_stop_due_at,
                failed_stop,
                was_protected,
            }
        });

    (
        btree_map(position_key(), watch, 0..3),
        btree_map(name(), time(), 0..3),
        btree_map(position_key(), total(), 0..3),
        btree_map((name::<AccountId>(), name::<Symbol>(), select(&Side::ALL)), total(), 0..3),
        [(); 2].map(|()| btree_map(position_key(), total(), 0..3)),
        btree_map(
            position_key(),
            [total(), total(), total()].prop_map(|[quantity, exposed, offered]| Doubt {
                quantity,
                exposed,
                offered,
            }),
            0..3,
        ),
        btree_map(
            position_key(),
            (total(), total(), any::<i64>(), serial()).prop_map(|(quantity, sold_again, last_ms, serial)| {
                SalesByHand { quantity, sold_again, last_ms, serial }
            }),
            0..3,
        ),
        btree_map(
            position_key(),
            (option::of(select(&Side::ALL)), any::<bool>())
                .prop_map(|(side, has_had_stop)| StopHabit { side, has_had_stop }),
            0..3,
        ),
        btree_set(position_key(), 0..3),
    )
        .prop_map(
            |(
                watches,
                exit_clocks,
                old_fees,
                entered_beside_exits,
                [remainders, closed_fees],
                doubts,
                sales_by_hand,
                stop_habits,
                oversold,
            )| Protection {
                closed_fees,
                doubts,
                sales_by_hand,
                stop_habits,
                oversold,
                remainders,
                watches,
                exit_clocks,
                old_fees,
                entered_beside_exits,
            },
        )
        .boxed()
}

fn incidents() -> BoxedStrategy<Incidents> {
    let limit = (select(&Limit::ALL), select(&LimitScope::ALL));
    let price = (serial().prop_map(OrderId), decimal(), decimal(), time())
        .prop_map(|(order, reported, exchange, at)| IgnoredPrice { order, reported, exchange, at });
    let failed = (serial().prop_map(OrderId), time(), any::<bool>())
        .prop_map(|(order, at, is_protective)| FailedStop { order, at, is_protective });
    let sales = (time(), time()).prop_map(|(first_at, last_at)| ExcessSales { first_at, last_at });
    let canceled = serial().prop_map(OrderId);
    (option::of(limit), option::of(price), option::of(canceled), option::of(failed), option::of(sales))
        .prop_map(|(refused_exit, ignored_price, canceled_stop, failed_stop, excess_sales)| Incidents {
            excess_sales,
            refused_exit,
            ignored_price,
            canceled_stop,
            failed_stop,
        })
        .boxed()
}

fn reserves() -> BoxedStrategy<Reserves> {
    let orders =
        btree_map(limit_key().prop_map(|key| key.owner), btree_set(serial().prop_map(OrderId), 1..3), 0..3);
    (orders, btree_map(name(), any::<u64>(), 0..3))
        .prop_map(|(orders, keys)| Reserves { orders, keys })
        .boxed()
}

fn lease_loss() -> BoxedStrategy<LeaseLoss> {
    let grant = (super::token(), time()).prop_map(|(token, at)| Grant { token, at });
    (time(), option::of(grant)).prop_map(|(since, grant)| LeaseLoss { since, grant }).boxed()
}

fn gaps() -> BoxedStrategy<Gaps> {
    (btree_set(name(), 1..3), btree_set(name(), 0..3))
        .prop_map(|(unpriced, misnamed)| Gaps { unpriced, misnamed })
        .boxed()
}

/// Generates the gaps of a venue, or a loss of the day.
fn action_of_level_9() -> BoxedStrategy<TradingAction> {
    let gaps = (name(), gaps(), any::<u64>()).prop_map(|(venue, gaps, term)| TradingAction::RecordGaps {
        venue,
        gaps,
        term,
    });
    let loss = (limit_key(), name(), any::<i32>(), decimal()).prop_map(|(limit, quote, day, loss)| {
        TradingAction::RecordLoss {
            key: NotionalKey { limit, quote },
            day: Day(day.into()),
            loss: loss.into(),
        }
    });
    prop_oneof![gaps, loss].boxed()
}

/// Generates a delayed kill switch, a reading of several prices, or a counted rejection.
fn action_of_level_7() -> BoxedStrategy<TradingAction> {
    let request = option::of(any::<[u8; 16]>().prop_map(|id| (id, domain::Fingerprint::of(&id))));
    let delayed = (subject(), any::<[bool; 3]>(), serial(), request, audit().prop_map(Box::new)).prop_map(
        |(subject, [cancel, keep_stops, all_stops], seen, request, audit)| {
            TradingAction::EngageDelayed(DelayedSwitch {
                subject,
                cancel,
                keep_stops,
                all_stops,
                seen,
                request,
                audit,
            })
        },
    );
    let prices = (name(), any::<i64>(), btree_map(name(), decimal(), 0..4))
        .prop_map(|(venue, venue_ms, prices)| TradingAction::RecordPrices { venue, venue_ms, prices });
    let rejection = serial().prop_map(|serial| TradingAction::CountRejection(OrderId(serial)));
    prop_oneof![delayed, prices, rejection].boxed()
}

fn failures() -> BoxedStrategy<Failures> {
    let kind = option::of((name(), order_type()));
    let streak = (time(), time(), any::<(u64, String)>()).prop_map(|(first, last, (count, reason))| Streak {
        first,
        last,
        count,
        reason: Text::new(&reason),
    });
    btree_map(name(), btree_map(kind, streak, 1..3), 0..3).prop_map(Failures).boxed()
}
