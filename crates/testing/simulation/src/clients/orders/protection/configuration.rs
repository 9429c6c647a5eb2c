//! The desk of a run: the one that `tenure setup` writes, with the few edits that its bots need.

use domain::level;
use wire::v1;

use super::{ProtectionLoad, QUOTER};
use crate::clients::orders::desk::configuration::with_take_profit;
use crate::exchange::{LEVERAGE, protected_symbols};
use crate::gateway::{IDENTITY, VENUE};
use crate::plan::protection::Market;

pub(super) fn configuration(load: &ProtectionLoad) -> v1::Configuration {
    let plan = &load.plan;
    let mut configuration = of_setup(load);

    // Each symbol of a futures account has one owner.
    if !load.is_spot() {
        let symbols = &load.record.lock().symbols;
        configuration.strategies.retain(|strategy| symbols.contains_key(&strategy.id));
        for strategy in &mut configuration.strategies {
            strategy.symbols = vec![symbols[&strategy.id].clone()];
        }
    }

    // An earlier feature level refuses `protect_positions`.
    for strategy in &mut configuration.strategies {
        strategy.protect_positions &= plan.level >= level::PROTECTION.0;
    }

    if plan.bots.iter().any(|bot| bot.is_short) {
        configuration.accounts[0].limits.get_or_insert_default().long_only = Some(false);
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

pub(super) fn symbol_limits(configuration: &mut v1::Configuration) -> impl Iterator<Item = &mut v1::Limits> {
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
