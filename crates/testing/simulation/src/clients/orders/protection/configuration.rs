//! The desk of a run: the one that `tenure setup` writes, or one with only the required keys. Each has the
//! few edits that its bots need.

use wire::v1;

use super::{ProtectionLoad, QUOTER};
use crate::clients::orders::desk::configuration::with_take_profit;
use crate::exchange::{LEVERAGE, protected_symbols};
use crate::gateway::{IDENTITY, VENUE};
use crate::plan::protection::{Market, Protection};

pub(super) fn configuration(load: &ProtectionLoad) -> v1::Configuration {
    let plan = &load.plan;
    let mut configuration = of_setup(load);
    if plan.has_minimal_desk {
        keep_required_keys(&mut configuration);
    }

    // Each symbol of a futures account has one owner.
    if !load.is_spot() {
        let symbols = &load.record.lock().symbols;
        configuration.strategies.retain(|strategy| symbols.contains_key(&strategy.id));
        for strategy in &mut configuration.strategies {
            strategy.symbols = vec![symbols[&strategy.id].clone()];
        }
    }

    // A bot that sells short trades the holdings. Its neighbour must not.
    if load.is_spot() && plan.bots.iter().any(|bot| bot.is_short) {
        for strategy in &mut configuration.strategies {
            let is_short = plan.bots.iter().any(|bot| bot.strategy == strategy.id && bot.is_short);
            if is_short {
                strategy.limits = Some(v1::Limits { long_only: Some(false), ..v1::Limits::default() });
            }
        }

        // An older feature level has no `false` that overrules a wider table.
        if !plan.has_safe_defaults() {
            configuration.accounts[0].limits.get_or_insert_default().long_only = Some(false);
        }
    }

    // The round trip that stands for a long history is worth about 4,000 USDT each way, and must pass the
    // limits.
    if plan.has_history {
        for limits in symbol_limits(&mut configuration) {
            limits.notional_max = Some("5000".into());
            limits.daily_notional_max = Some("50000".into());
        }
    }
    configuration
}

/// Sets limits that are less than the fee and the notional of any entry.
pub(super) fn tighten_limits(configuration: &mut v1::Configuration) {
    let account = &mut configuration.accounts[0];
    if account.symbol_limits.is_empty() {
        let of_symbol =
            |symbol: &str| v1::SymbolLimits { symbol: symbol.into(), limits: Some(v1::Limits::default()) };
        account.symbol_limits = Protection::SYMBOLS.map(of_symbol).into();
    }

    for limits in symbol_limits(configuration) {
        limits.daily_loss_max = Some("0.001".into());
        limits.notional_max = Some("10".into());
    }
}

fn keep_required_keys(configuration: &mut v1::Configuration) {
    for account in &mut configuration.accounts {
        let v1::Account { id, venue, mode, futures, .. } = std::mem::take(account);
        *account = v1::Account { id, venue, mode, futures, ..Default::default() };
    }
    for strategy in &mut configuration.strategies {
        let v1::Strategy { id, accounts, lease, .. } = std::mem::take(strategy);
        *strategy = v1::Strategy { id, accounts, lease, ..Default::default() };
    }
}

fn symbol_limits(configuration: &mut v1::Configuration) -> impl Iterator<Item = &mut v1::Limits> {
    configuration.accounts[0].symbol_limits.iter_mut().filter_map(|symbol| symbol.limits.as_mut())
}

fn of_setup(load: &ProtectionLoad) -> v1::Configuration {
    let settings =
        |mode| format!("position_mode = \"{mode}\"\nleverage = {LEVERAGE}\nmargin_type = \"cross\"\n");
    let futures = match load.plan.market {
        Market::Spot => None,
        Market::OneWay => Some(settings("one-way")),
        Market::Hedge => Some(settings("hedge")),
    };

    // The target of a list is a `LIMIT_MAKER` order.
    let mut symbols = Vec::from_iter(protected_symbols(load.plan.market).into_iter().map(with_take_profit));
    if load.plan.bots.iter().any(|bot| bot.uses_lists) {
        symbols.iter_mut().for_each(|symbol| symbol.push_order_types(v1::OrderType::LimitMaker));
    }

    let bots = Vec::from_iter(load.plan.bots.iter().map(|bot| bot.strategy).chain([QUOTER]));
    setup::first_desk(VENUE, &symbols, IDENTITY.account, futures.as_deref(), &bots)
        .expect("the names are valid")
}
