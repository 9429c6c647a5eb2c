//! The effects of the feature level that makes a desk safe without a setting.

use domain::orders::report::Weight;
use domain::trading::account::{Account, AccountMode};
use domain::trading::strategy::{MANUAL, Strategy};
use domain::trading::{Holder, Market, PositionKey, Total};
use domain::{LeasePrefix, State};

use crate::account::position::options;
use crate::risk::{first_of, shorts};

/// Returns the changes of the desk, their meaning for each strategy, and the steps that an operator should
/// take first.
pub(super) fn effects(state: &State) -> Vec<String> {
    let configuration = &state.trading().configuration;
    let changes = configuration.upgrade_changes().into_iter().map(|change| format!("desk: {change}"));
    let strategies = configuration.strategies().filter_map(|strategy| new_behaviour(state, strategy));

    let positions = || state.trading().position_keys();
    let shorts = positions().filter_map(|key| shorts::describe(state, key));
    let shorts = first_of(shorts.map(|(what, cure)| format!("{what}; first run: {cure}")));
    let sales = first_of(positions().filter_map(|key| unassigned_sale(state, key)));

    let for_every_desk = [
        "after a restore or a recovery, an unknown idempotency key from before it is refused",
        "an account whose symbols name an asset otherwise than its exchange takes only exits",
        "the counter of an election can no longer be lowered, deleted or given an expiry",
    ];
    let users = state.leases_by_partial_names().into_iter().map(|(user, leases)| {
        let leases = Vec::from_iter(leases.iter().map(LeasePrefix::as_str)).join(", ");
        format!("user {user} gets these leases by name, which a part of their names has covered: {leases}")
    });
    let steps =
        shorts.into_iter().chain(sales).chain(configuration.strategies().filter_map(dead_man_switch_by_hand));
    for_every_desk
        .map(String::from)
        .into_iter()
        .chain(changes)
        .chain(strategies)
        .chain(users)
        .chain(steps)
        .collect()
}

/// Describes all that changes for one strategy; `None` if nothing does.
fn new_behaviour(state: &State, strategy: &Strategy) -> Option<String> {
    let configuration = &state.trading().configuration;
    let accounts = || strategy.accounts.iter().filter_map(|id| configuration.account(id));
    let has_account = |is_wanted: fn(&Account) -> bool| accounts().any(is_wanted);

    let of_accounts = accounts().flat_map(|account| account.symbol_limits.values().chain([&account.limits]));
    let tables = Vec::from_iter(of_accounts.chain(strategy.symbol_limits.values()).chain([&strategy.limits]));
    let traps_exits = tables.iter().any(|limits| limits.has_size() && limits.limit_exits.is_none());
    let limits_loss = tables.iter().any(|limits| limits.daily_loss_max.is_some());

    let is_spot = |account: &Account| account.market() == Market::Spot;
    let is_direct = accounts().any(|account| configuration.is_direct(&account.id));
    let sells_holdings = strategy.limits.long_only.is_none()
        && accounts().any(|account| is_spot(account) && account.limits.long_only.is_none());

    let changes = [
        (sells_holdings, "on Spot it can no longer sell the holdings, unless you then set long_only = false"),
        (has_account(is_spot), "a sale beyond its own coins is cut by the fees, or refused"),
        (
            has_account(|account| account.market() == Market::Spot && account.mode == AccountMode::Gateway),
            "a stop is replaced when you assign a sale that makes it too large",
        ),
        (
            !strategy.protect_positions || is_direct,
            "its bot cannot cancel a stop that it could not replace, and a lost stop is a problem",
        ),
        (
            strategy.cancel_after_lease_loss_ms.is_some() && !strategy.keep_stops,
            "the loss of its lease leaves its stops",
        ),
        (traps_exits, "its exits pass the limits on size"),
        (
            limits_loss && has_account(Account::is_followed),
            "daily_loss_max counts fees in every asset, refuses entries while a price is missing, and outlasts a restore",
        ),
        (
            has_account(|account| !account.is_followed() && account.bot_reports == Weight::Hint),
            "its bot's reports close its orders, and count for the circuit breaker",
        ),
        (
            has_account(|account| account.market() == Market::Linear),
            "position_max counts a reversal on futures in full only while the position has a stop",
        ),
        (
            strategy.stop_required.is_none(),
            "once it has used a stop, a position without one for 30 s is a problem",
        ),
        (
            has_account(|account| account.mode == AccountMode::Gateway),
            "if its bot is a Freqtrade without stops at the exchange, its positions get safety stops",
        ),
    ];

    let changes =
        Vec::from_iter(changes.into_iter().filter(|(applies, _)| *applies).map(|(_, change)| change));
    (!changes.is_empty()).then(|| format!("strategy {}: {}", strategy.id, changes.join("; ")))
}

/// Describes sales by hand that will count against a strategy's position.
fn unassigned_sale(state: &State, key: &PositionKey) -> Option<String> {
    let trading = state.trading();
    let quantity = trading.quantity(key);
    let is_affected = |other: &PositionKey| {
        other.holder.strategy().is_some()
            && other.held_by(Holder::ByHand) == *key
            && trading.held(other) > Total::ZERO
    };

    let is_sale = key.holder == Holder::ByHand && quantity < Total::ZERO && is_spot(state, key);
    (is_sale && trading.position_keys().any(is_affected)).then(|| {
        format!(
            "sales by hand of {} in {} on account {} will keep its strategies from selling that much; first run, with --strategy S \
             if they have closed a bot's position: tenure position adjust {} --from by-hand --by {quantity} --reason WHY",
            quantity.negated(),
            key.symbol,
            key.account,
            options(key)
        )
    })
}

/// Describes the dead-man switch that an earlier `tenure setup` has written for orders by hand. On futures
/// their strategy has the name of the account, and gets `standbys_min` when a bot takes it over.
fn dead_man_switch_by_hand(strategy: &Strategy) -> Option<String> {
    let Strategy { id, accounts, standbys_min, .. } = strategy;
    let has_name_of_account = accounts.iter().any(|account| account.as_str() == id.as_str());
    let is_by_hand = id.as_str() == MANUAL || (has_name_of_account && *standbys_min == 0);

    let delay_ms = strategy.cancel_after_lease_loss_ms.filter(|_| is_by_hand)?;
    Some(format!(
        "strategies.{id}.cancel_after_lease_loss_ms cancels your orders by hand after {} s; unless a bot trades there, remove it from the desk file",
        delay_ms / 1000
    ))
}

fn is_spot(state: &State, key: &PositionKey) -> bool {
    state.trading().configuration.market_of(&key.account) == Market::Spot
}
