//! Problems of positions and limits, for `tenure status`. They are computed from the present state, so each
//! ends with its cause.

use std::collections::{BTreeMap, BTreeSet};

use crate::desk::DeskView;
use crate::desk::protection::{self, Counted, LostStop, PositionStops};
use crate::limits::{
    DAY_AHEAD_MS_MAX, EXITS_FAILING_MS_MAX, FAILED_EXITS_SHOWN_MS, FAILED_STOP_SHOWN_MS,
    IGNORED_PRICE_SHOWN_MS,
};
use crate::orders::reason::{Field, Limit, LimitScope, Mode};
use crate::orders::report::Text;
use crate::orders::{OrderId, PositionSide, Side};
use crate::trading::incident::{FailedStop, IgnoredPrice, Incidents};
use crate::trading::protection::FailedExits;
use crate::trading::{Configuration, Day, Holder, LimitKey, PositionKey, Total, TradingBlock, Unassigned};
use crate::{AccountId, Asset, Decimal, LogTime, Symbol};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RiskProblem {
    /// A limit on size has refused the last exit of a position.
    ExitRefused {
        position: PositionKey,
        limit: Limit,
        limits: LimitKey,
    },
    PriceIgnored {
        position: PositionKey,
        price: IgnoredPrice,
    },
    /// The exits of a position keep failing, for any cause.
    ExitsFailing {
        position: PositionKey,
        cause: Text,
    },
    /// A bot keeps trying to sell more than its position, which may be closed.
    ExcessSales {
        position: PositionKey,
    },
    StopLost {
        position: PositionKey,
        cause: LostStop,
    },
    /// A Spot stop would sell more than its position, which an operator has lowered.
    StopTooLarge {
        position: PositionKey,
        order: OrderId,
    },
    /// The venue has refused the order of a stop at its trigger, and that stop was no reducing one.
    EntryStopFailed {
        position: PositionKey,
        order: OrderId,
    },
    /// The mark price is nearer to a liquidation price than the account's `liquidation_distance_min_bps`.
    NearLiquidation {
        account: AccountId,
        symbol: Symbol,
        position_side: PositionSide,
        mark_price: Decimal,
        liquidation_price: Decimal,
        distance_bps: u32,
    },
    /// A symbol of a futures account, or without one the whole account, takes only reducing orders.
    Restricted {
        account: AccountId,
        symbol: Option<Symbol>,
        block: TradingBlock,
    },
    /// Trades by hand lower what a strategy may reduce. `position` is theirs.
    Unassigned {
        position: PositionKey,
        quantity: Total,
    },
    /// The strategies' long positions exceed the balance that the log expects.
    CoinsMissing {
        account: AccountId,
        asset: Asset,
        positions: Total,
        balance: Total,
    },
    Stranded(Stranded),
    /// The trading day is ahead of the clock, so the counters of the day will not be reset in time.
    DayAhead {
        day: Day,
        today: Day,
    },
    /// Fees of the day that are not in its loss, because their asset has no price.
    FeesLeftOut {
        account: AccountId,
        asset: Asset,
        amount: Total,
    },
}

/// A *stranded* position, or open orders: the configuration lacks one of its names, or does not let it trade.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stranded {
    pub position: PositionKey,
    /// Account, strategy, symbol or position side that is missing.
    pub missing: Field,
    pub quantity: Total,
    pub open_orders: u64,
}

/// Returns all problems. `wall_ms` is the present time, in milliseconds since 1970.
pub fn risk_problems(desk: DeskView<'_>, wall_ms: i64) -> Vec<RiskProblem> {
    let mut problems = Vec::new();
    for (position, incidents) in &desk.trading.incidents {
        problems.extend(lasting_incidents(desk, position, incidents));
    }
    problems.extend(failing_exits(desk, &problems));
    for (position, cause) in protection::lost_stops(desk) {
        problems.push(RiskProblem::StopLost { position: position.clone(), cause });
    }
    problems.extend(oversized_stops(desk));
    for account in desk.trading.futures.keys() {
        problems.extend(near_liquidation(desk, account));
        problems.extend(restricted(desk, account));
    }
    problems.extend(unassigned_against_strategies(desk));
    problems.extend(missing_coins(desk));
    problems.extend(stranded_by(desk, &desk.trading.configuration).into_iter().map(RiskProblem::Stranded));
    problems.extend(day_ahead(desk, wall_ms));
    problems.extend(fees_left_out(desk));
    problems
}

/// Returns the positions and open orders of strategies that could not be closed under a configuration.
pub fn stranded_by(desk: DeskView<'_>, configuration: &Configuration) -> Vec<Stranded> {
    let keys: BTreeSet<_> = desk.trading.position_keys().chain(desk.exposures.positions()).collect();

    let mut stranded = Vec::new();
    for key in keys {
        let Some(missing) = configuration.missing_name(key) else { continue };
        let quantity = desk.trading.quantity(key);
        let open_orders = desk.exposures.own(key).orders;
        if !quantity.is_zero() || open_orders > 0 {
            stranded.push(Stranded { position: key.clone(), missing, quantity, open_orders });
        }
    }
    stranded
}

/// Returns the trading day if it is ahead of a clock, as after a time in which a majority of the clocks
/// was wrong.
pub fn day_ahead(desk: DeskView<'_>, wall_ms: i64) -> Option<RiskProblem> {
    let configuration = &desk.trading.configuration;
    let day = desk.trading.counters.day;
    let is_ahead = day > configuration.day_at(wall_ms.saturating_add(DAY_AHEAD_MS_MAX));
    is_ahead.then(|| RiskProblem::DayAhead { day, today: configuration.day_at(wall_ms) })
}

/// Returns whether an operator could take a strategy's lease and close its position, as no bot, switch or
/// mode is in the way.
pub fn can_be_closed_by_hand(desk: DeskView<'_>, key: &PositionKey) -> bool {
    let switches = &desk.trading.switches;
    let stops_exits =
        |subject| switches.kills.contains_key(&subject) || switches.mode(&subject) >= Mode::CancelOnly;
    !desk.has_bot(key) && !desk.risk().subjects_of(key, None).any(stops_exits)
}

/// Returns whether an order has added to a position of which a part has no confirmed stop. An order that
/// has left the memory counts as an entry, because its side is unknown.
pub fn is_entry_without_stop(desk: DeskView<'_>, id: OrderId, position: &PositionKey) -> bool {
    let closing_side = desk.risk().closing_side(position);
    let is_exit = desk.orders.get(id).is_some_and(|order| order.side() == Some(closing_side));
    !is_exit && !PositionStops::of(desk, position).is_covered_by(Counted::Confirmed)
}

/// Returns the incidents of a position that are still problems: the limit that refused an exit is still
/// set, or the incident is recent.
fn lasting_incidents(desk: DeskView<'_>, position: &PositionKey, incidents: &Incidents) -> Vec<RiskProblem> {
    let Incidents { refused_exit, ignored_price, failed_stop, .. } = *incidents;
    let mut problems = Vec::new();

    if let Some((limit, scope)) = refused_exit
        && let Some(limits) = limits_on_exits(desk, position, scope)
    {
        problems.push(RiskProblem::ExitRefused { position: position.clone(), limit, limits });
    }

    if let Some(price) =
        ignored_price.filter(|price| desk.clock.now < price.at.plus_ms(IGNORED_PRICE_SHOWN_MS))
    {
        problems.push(RiskProblem::PriceIgnored { position: position.clone(), price });
    }

    // A protective stop that has failed is reported as a lost stop instead.
    if let Some(FailedStop { order, at, is_protective: false }) = failed_stop
        && desk.clock.now < at.plus_ms(FAILED_STOP_SHOWN_MS)
    {
        problems.push(RiskProblem::EntryStopFailed { position: position.clone(), order });
    }
    problems
}

/// Returns the positions whose exits keep failing, each once, and without those for which a problem names the
/// limit already.
fn failing_exits(desk: DeskView<'_>, known: &[RiskProblem]) -> Vec<RiskProblem> {
    let is_lasting = |first_at: LogTime, last_at: LogTime| {
        first_at.plus_ms(EXITS_FAILING_MS_MAX) <= last_at
            && desk.clock.now < last_at.plus_ms(FAILED_EXITS_SHOWN_MS)
    };

    let mut problems = BTreeMap::new();
    for (key, incidents) in &desk.trading.incidents {
        if incidents.excess_sales.is_some_and(|sales| is_lasting(sales.first_at, sales.last_at)) {
            problems.insert(key, RiskProblem::ExcessSales { position: key.clone() });
        }
    }
    for (key, watch) in &desk.trading.protection.watches {
        if let Some(FailedExits { first_at, last_at, cause, .. }) = &watch.failed_exits
            && is_lasting(*first_at, *last_at)
        {
            problems.insert(key, RiskProblem::ExitsFailing { position: key.clone(), cause: cause.clone() });
        }
    }

    for problem in known {
        if let RiskProblem::ExitRefused { position, .. } = problem {
            problems.remove(position);
        }
    }
    problems.into_values().collect()
}

/// Returns the stops that `long_only` would refuse today. Unassigned trades and stranded orders are
/// problems of their own.
fn oversized_stops(desk: DeskView<'_>) -> Vec<RiskProblem> {
    let risk = desk.risk();
    let has_no_other_problem = |key: &&PositionKey| {
        let is_stranded = desk.trading.configuration.missing_name(key).is_some();
        !is_stranded && risk.all_unassigned_against(key, Side::Sell).is_zero()
    };

    let mut problems = Vec::new();
    for key in desk.exposures.positions().filter(|key| desk.protects(key)).filter(has_no_other_problem) {
        for stop in desk.orders.resting(&key.account, &key.symbol) {
            // A stop with a firm cancel is going anyway: that cancel is repeated until the stop is
            // closed.
            let is_own = stop.is_stop_loss() && stop.position_key() == *key && !desk.has_firm_cancel(stop);
            if is_own && !protection::reasons_against_size(desk, stop).is_empty() {
                problems.push(RiskProblem::StopTooLarge { position: key.clone(), order: stop.id });
            }
        }
    }
    problems
}

/// Returns the positions of a futures account whose mark price is nearer to liquidation than its settings
/// allow.
fn near_liquidation(desk: DeskView<'_>, account: &AccountId) -> Vec<RiskProblem> {
    let settings = desk.trading.configuration.account(account).and_then(|account| account.futures.as_ref());
    let Some((settings, books)) = settings.zip(desk.trading.futures.get(account)) else {
        return Vec::new();
    };

    let mut problems = Vec::new();
    for name in books.margins.positions.keys() {
        if let Some(margin) = desk.trading.margin_of(account, name)
            && let Some((distance_bps, liquidation_price)) =
                margin.liquidation_distance_bps.zip(margin.figures.liquidation_price)
            && distance_bps < settings.liquidation_distance_min_bps
        {
            problems.push(RiskProblem::NearLiquidation {
                account: account.clone(),
                symbol: name.0.clone(),
                position_side: name.1,
                mark_price: margin.figures.mark_price,
                liquidation_price,
                distance_bps,
            });
        }
    }
    problems
}

/// Returns a problem for each symbol of a futures account that takes only reducing orders, or for the
/// whole account.
fn restricted(desk: DeskView<'_>, account: &AccountId) -> impl Iterator<Item = RiskProblem> {
    let problem = |(symbol, block): (Option<&Symbol>, _)| RiskProblem::Restricted {
        account: account.clone(),
        symbol: symbol.cloned(),
        block,
    };
    desk.trading.restrictions(account).map(problem)
}

/// Returns the limits of a scope if they still hold exits back.
fn limits_on_exits(desk: DeskView<'_>, position: &PositionKey, scope: LimitScope) -> Option<LimitKey> {
    let mut keys = LimitKey::all(&position.account, position.holder.strategy(), &position.symbol);
    let key = keys.find(|key| key.scope() == scope)?;
    let limits = desk.trading.configuration.limits(&key)?;
    (limits.has_size() && limits.limits_exits()).then_some(key)
}

/// Returns the positions from trades by hand that are against a strategy's position, and so may have
/// closed a part of it.
fn unassigned_against_strategies(desk: DeskView<'_>) -> Vec<RiskProblem> {
    let risk = desk.risk();
    let mut by_hand = BTreeSet::new();
    for key in desk.trading.position_keys().filter(|key| key.holder.strategy().is_some()) {
        let against = risk.unassigned_against(key, risk.closing_side(key), Unassigned::ByHand);
        // The dust of a closed trade needs no decision, also once the bot has bought again.
        let is_dust = desk
            .trading
            .doubt(key, desk.clock.level)
            .is_some_and(|it| it == against && desk.is_dust(key, it));
        if !against.is_zero() && !is_dust && desk.is_tradable(key) {
            by_hand.insert(key.held_by(Holder::ByHand));
        }
    }

    // The question remains when a stop has sold the coins in doubt.
    let with_sales = desk.trading.protection.sales_by_hand.keys();
    by_hand.extend(with_sales.filter(|key| !desk.is_dust(key, desk.trading.sold_twice(key))).cloned());

    let problem = |position: PositionKey| {
        let sold = desk.trading.sold_by_hand(&position);
        let quantity = if sold.is_zero() { desk.trading.quantity(&position) } else { sold.negated() };
        RiskProblem::Unassigned { quantity, position }
    };
    by_hand.into_iter().map(problem).collect()
}

/// Returns the assets of which the strategies' long positions exceed the account's balance in the log.
/// Provisional balances are not compared: they were read while the account traded, and can be wrong.
fn missing_coins(desk: DeskView<'_>) -> Vec<RiskProblem> {
    let mut problems = Vec::new();
    for ((account, asset), positions) in desk.trading.long_positions() {
        let confirmed = desk.trading.balances.get(account).filter(|balances| !balances.is_provisional);
        let Some(balance) = confirmed.map(|balances| balances.of(asset).expected()) else { continue };
        if positions > balance {
            problems.push(RiskProblem::CoinsMissing {
                account: account.clone(),
                asset: asset.clone(),
                positions,
                balance,
            });
        }
    }
    problems
}

/// Returns the fees without a price on the accounts where a limit on the loss would count them.
fn fees_left_out(desk: DeskView<'_>) -> Vec<RiskProblem> {
    let has_loss_limit = |position: &PositionKey| {
        let keys = LimitKey::all(&position.account, position.holder.strategy(), &position.symbol);
        keys.filter_map(|key| desk.trading.configuration.limits(&key))
            .any(|limits| limits.daily_loss_max.is_some())
    };

    let mut sums = BTreeMap::new();
    for ((position, asset), fee) in &desk.trading.profits.unpriced_fees {
        if has_loss_limit(position) {
            let sum: &mut Total = sums.entry((position.account.clone(), asset.clone())).or_default();
            *sum = sum.plus(*fee);
        }
    }
    sums.into_iter()
        .map(|((account, asset), amount)| RiskProblem::FeesLeftOut { account, asset, amount })
        .collect()
}
