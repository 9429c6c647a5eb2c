//! Converts the desk's configuration between protobuf and the domain types. It checks the form of each value;
//! the state checks what the configuration says.
//!
//! If a value is malformed, the client gets a refusal with all errors, and nothing is proposed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use domain::limits::WINDOW_MS_DEFAULT;
use domain::orders::report::Weight;
use domain::trading::Draft;
use domain::trading::account::{Account, AccountMode, OnDifference};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Market, Venue};
use domain::{Decimal, FeatureLevel, LeaseName, Symbol, VenueKind, level};
use wire::v1;

use super::futures;
use crate::faults::RequestErrors;
use crate::order::enums::{order_type, order_type_to_wire};

/// Returns the well-formed records, and adds an error for each of the others.
pub(super) fn from_wire(configuration: &v1::Configuration, faults: &mut RequestErrors) -> Draft {
    let v1::Configuration { venues, accounts, strategies, day_offset_minutes } = configuration;
    let mut draft = Draft { day_offset_minutes: *day_offset_minutes, ..Draft::default() };
    for record in venues {
        draft.venues.extend(venue(record, faults));
    }
    for record in accounts {
        let is_bridged = is_bridged(record, venues);
        if is_bridged {
            check_bridged_account(record, accounts, faults);
        }

        // The purpose of a bridge is to watch.
        draft.accounts.extend(account(record, record.watch || is_bridged, faults));
    }
    for record in strategies {
        draft.strategies.extend(strategy(record, faults));
    }
    draft
}

/// Gives a draft the safe values. Returns a warning if the feature level lacks one of its settings.
pub(super) fn for_level(draft: Draft, level: FeatureLevel) -> (Draft, Option<String>) {
    let mut draft = draft.with_safe_defaults();
    if level >= level::SAFE_DEFAULTS || !draft.needs_level_9() {
        return (draft, None);
    }

    draft.drop_settings_of_level_9();
    let warning = format!(
        "long_only = false, stop_required = false and safety_stop_bps need feature level {}, and are left out; apply \
         the desk again after `tenure upgrade finish`",
        level::SAFE_DEFAULTS
    );
    (draft, Some(warning))
}

/// Returns a warning for each setting of an account that is ignored, or that a saved desk can have unasked.
pub(super) fn warnings(configuration: &v1::Configuration) -> Vec<String> {
    let mut warnings = Vec::new();
    for account in &configuration.accounts {
        let mut warn = |text| warnings.push(format!("accounts.{}.{text}; remove the setting", account.id));
        let is_gateway = account.mode() == v1::AccountMode::Gateway;
        let is_watched = account.watch || is_bridged(account, &configuration.venues);

        if is_gateway && account.trust_bot_reports == Some(true) {
            warn(
                "trust_bot_reports: true is ignored, because only the exchange reports on a gateway account",
            );
        }
        if !is_gateway && !is_watched && account.trust_bot_reports == Some(false) {
            warn("trust_bot_reports: with false every order stays open, because nobody watches this account");
        }
        if is_gateway && account.reconciliation == Some(false) {
            warn("reconciliation: false is ignored, because a gateway account is always reconciled");
        }
    }
    warnings
}

fn is_bridged(account: &v1::Account, venues: &[v1::Venue]) -> bool {
    venues.iter().any(|venue| venue.id == account.venue && !venue.exchange.is_empty())
}

fn venue(venue: &v1::Venue, faults: &mut RequestErrors) -> Option<Venue> {
    let at = format!("venues.{}", venue.id);
    faults.set_prefix(&at);
    let id = faults.parse("id", &venue.id);
    let kind = kind(venue, faults);

    let mut symbols = BTreeMap::new();
    for rules in &venue.symbols {
        faults.set_prefix(format_args!("{at}.symbols.{}", rules.symbol));
        let symbol = faults.parse("symbol", &rules.symbol);
        if let Some((symbol, instrument)) = symbol.zip(instrument(rules, faults))
            && symbols.insert(symbol, instrument).is_some()
        {
            faults.add_error("symbol", "is listed twice");
        }
    }
    Some(Venue { id: id?, kind: kind?, symbols })
}

/// Returns the kind of a venue. One that is read through a bridge includes its exchange.
fn kind(venue: &v1::Venue, faults: &mut RequestErrors) -> Option<VenueKind> {
    if venue.exchange.is_empty() {
        return faults.parse("kind", &venue.kind);
    }

    if venue.kind != VenueKind::BRIDGED {
        faults.add_error("exchange", "needs kind = \"ccxt\"; set that, or remove the exchange");
    }
    VenueKind::bridged(&venue.exchange).inspect_err(|error| faults.add_error("exchange", error)).ok()
}

/// Checks an account whose venue is read through a bridge, which sends nothing and reads one market.
fn check_bridged_account(account: &v1::Account, all: &[v1::Account], faults: &mut RequestErrors) {
    let v1::Account { id, venue, futures, .. } = account;
    faults.set_prefix(format_args!("accounts.{id}"));

    if account.mode() == v1::AccountMode::Gateway {
        faults.add_error(
            "mode",
            format_args!("must be direct: the cluster only reads {venue}, whose kind is ccxt"),
        );
    }
    if futures.is_none() && all.iter().any(|other| other.venue == *venue && other.futures.is_some()) {
        faults.add_error(
            "venue",
            format_args!("{venue} has a futures account too; add a second venue for Spot"),
        );
    }
}

fn instrument(rules: &v1::Instrument, faults: &mut RequestErrors) -> Option<Instrument> {
    let base = faults.parse("base", &rules.base);
    let quote = faults.parse("quote", &rules.quote);
    let tick = faults.parse("tick", &rules.tick);
    let step = faults.parse("step", &rules.step);
    let quantity_min = faults.parse("quantity_min", &rules.quantity_min);
    let quantity_max = faults.parse("quantity_max", &rules.quantity_max);
    let notional_min = faults.parse("notional_min", &rules.notional_min);
    let reference_price = faults.optional("reference_price", rules.reference_price.as_ref());
    let contract_size = faults.optional("contract_size", rules.contract_size.as_ref());
    let order_types: Vec<_> = rules
        .order_types
        .iter()
        .map(|number| order_type("order_types", v1::OrderType::try_from(*number).unwrap_or_default(), faults))
        .collect();

    // `?` comes only after all fields are parsed, so that the client gets the error of each.
    Some(Instrument {
        base: base?,
        quote: quote?,
        tick: tick?,
        step: step?,
        quantity_min: quantity_min?,
        quantity_max: quantity_max?,
        notional_min: notional_min?,
        order_types: each_once("order_types", order_types, |kind| kind.as_str(), faults)?,
        reference_price,
        contract_size: contract_size.unwrap_or(Decimal::ONE),
        // The configuration derives the market from the accounts of the venue.
        market: Market::Spot,
    })
}

fn account(account: &v1::Account, watch: bool, faults: &mut RequestErrors) -> Option<Account> {
    let at = format!("accounts.{}", account.id);
    faults.set_prefix(&at);
    let id = faults.parse("id", &account.id);
    let venue = faults.parse("venue", &account.venue);
    let mode = match v1::AccountMode::try_from(account.mode) {
        Ok(v1::AccountMode::Gateway) => Some(AccountMode::Gateway),
        Ok(v1::AccountMode::Direct) => Some(AccountMode::Direct),
        Ok(v1::AccountMode::Unspecified) | Err(_) => {
            faults.add_error("mode", "must be gateway or direct");
            None
        }
    };
    let lease = account.lease.as_deref().map(|name| lease(name, faults));
    let limits_of_all = limits(account.limits.as_ref(), faults);

    // These two change the prefix of errors, so it is set again afterwards.
    let symbol_limits = symbol_limits(&at, &account.symbol_limits, faults);
    let futures = account.futures.as_ref().and_then(|settings| futures::from_wire(&at, settings, faults));
    faults.set_prefix(&at);
    faults.known::<v1::OnDifference>("on_difference", account.on_difference);

    // A gateway account never trusts bots, and is always reconciled. `warnings` names the settings that it
    // ignores.
    let mode = mode?;
    let is_gateway = mode == AccountMode::Gateway;
    let trusts_bots = !is_gateway && account.trust_bot_reports.unwrap_or(!watch);
    Some(Account {
        id: id?,
        venue: venue?,
        mode,
        lease: lease.flatten(),
        window_ms: account.window_ms.unwrap_or(WINDOW_MS_DEFAULT),
        // Evidence counts like a report of the exchange. A hint is shown, but settles nothing.
        bot_reports: if trusts_bots { Weight::Evidence } else { Weight::Hint },
        reconciliation: is_gateway || account.reconciliation.unwrap_or(mode.reconciliation_default()),
        watch,
        close_on_unknown: account.close_on_unknown,
        on_difference: match account.on_difference() {
            v1::OnDifference::Unspecified => OnDifference::Warn,
            v1::OnDifference::ReduceOnly => OnDifference::ReduceOnly,
            v1::OnDifference::CancelOnly => OnDifference::CancelOnly,
        },
        limits: limits_of_all,
        symbol_limits,
        futures,
    })
}

fn strategy(strategy: &v1::Strategy, faults: &mut RequestErrors) -> Option<Strategy> {
    let at = format!("strategies.{}", strategy.id);
    faults.set_prefix(&at);
    let id = faults.parse("id", &strategy.id);

    let accounts: Vec<_> = strategy.accounts.iter().map(|name| faults.parse("accounts", name)).collect();
    let symbols: Vec<_> = strategy.symbols.iter().map(|name| faults.parse("symbols", name)).collect();
    let accounts = each_once("accounts", accounts, |account| account, faults);
    let symbols = each_once("symbols", symbols, |symbol| symbol, faults);

    let lease = lease(&strategy.lease, faults);
    let limits_of_all = limits(strategy.limits.as_ref(), faults);
    let symbol_limits = symbol_limits(&at, &strategy.symbol_limits, faults);
    Some(Strategy {
        id: id?,
        accounts: accounts?,
        lease: lease?,
        symbols: symbols?,
        cancel_after_lease_loss_ms: strategy.cancel_after_lease_loss_ms,
        // These two are no choice: `for_level` sets them.
        keep_stops: false,
        protect_positions: false,
        stop_required: strategy.stop_required,
        safety_stop_bps: strategy.safety_stop_bps,
        standbys_min: strategy.standbys_min,
        limits: limits_of_all,
        symbol_limits,
    })
}

fn lease(name: &str, faults: &mut RequestErrors) -> Option<LeaseName> {
    let lease = LeaseName::new(name);
    if lease.is_none() {
        faults.add_error("lease", "must be the name of a lease");
    }
    lease
}

/// Returns the items as a set, or `None` if one of them could not be parsed.
///
/// Duplicates are an error, because one of them was probably meant to be another item.
fn each_once<T: Ord + Clone, D: Display + ?Sized>(
    field: &str,
    all: Vec<Option<T>>,
    name_of: impl Fn(&T) -> &D,
    faults: &mut RequestErrors,
) -> Option<BTreeSet<T>> {
    let mut items = BTreeSet::new();
    for item in all.iter().flatten() {
        if !items.insert(item.clone()) {
            faults.add_error(field, format_args!("{} is listed twice", name_of(item)));
        }
    }
    (!all.contains(&None)).then_some(items)
}

/// Parses the limits of single symbols. `at` is the path of their account or strategy in the desk file.
fn symbol_limits(
    at: &str,
    by_symbol: &[v1::SymbolLimits],
    faults: &mut RequestErrors,
) -> BTreeMap<Symbol, Limits> {
    let mut all = BTreeMap::new();
    for v1::SymbolLimits { symbol, limits: of_symbol } in by_symbol {
        faults.set_prefix(format_args!("{at}.symbol_limits.{symbol}"));
        let of_symbol = limits(of_symbol.as_ref(), faults);
        if let Some(symbol) = faults.parse("symbol", symbol)
            && all.insert(symbol, of_symbol).is_some()
        {
            faults.add_error("symbol", "is listed twice");
        }
    }
    all
}

fn limits(limits: Option<&v1::Limits>, faults: &mut RequestErrors) -> Limits {
    let Some(limits) = limits else { return Limits::default() };
    let rate = |rate: v1::MessageRate| MessageRate { count: rate.count, per_ms: rate.per_ms };
    Limits {
        price_collar_bps: limits.price_collar_bps,
        quantity_max: faults.optional("quantity_max", limits.quantity_max.as_ref()),
        notional_max: faults.optional("notional_max", limits.notional_max.as_ref()),
        position_max: faults.optional("position_max", limits.position_max.as_ref()),
        open_orders_max: limits.open_orders_max,
        message_rate: limits.message_rate.map(rate),
        daily_notional_max: faults.optional("daily_notional_max", limits.daily_notional_max.as_ref()),
        daily_loss_max: faults.optional("daily_loss_max", limits.daily_loss_max.as_ref()),
        limit_exits: limits.limit_exits,
        long_only: limits.long_only,
        duplicate_window_ms: limits.duplicate_window_ms,
    }
}

pub(super) fn to_wire(draft: &Draft) -> v1::Configuration {
    v1::Configuration {
        venues: draft.venues.iter().map(venue_to_wire).collect(),
        accounts: draft.accounts.iter().map(account_to_wire).collect(),
        strategies: draft.strategies.iter().map(strategy_to_wire).collect(),
        day_offset_minutes: draft.day_offset_minutes,
    }
}

fn venue_to_wire(venue: &Venue) -> v1::Venue {
    let symbols = venue.symbols.iter().map(|(symbol, instrument)| instrument_to_wire(symbol, instrument));
    let (kind, exchange) = match venue.kind.bridged_exchange() {
        Some(exchange) => (VenueKind::BRIDGED, exchange),
        None => (venue.kind.as_str(), ""),
    };
    v1::Venue {
        id: venue.id.to_string(),
        kind: kind.into(),
        exchange: exchange.into(),
        symbols: symbols.collect(),
    }
}

pub fn instrument_to_wire(symbol: &Symbol, instrument: &Instrument) -> v1::Instrument {
    v1::Instrument {
        symbol: symbol.to_string(),
        base: instrument.base.to_string(),
        quote: instrument.quote.to_string(),
        tick: instrument.tick.to_string(),
        step: instrument.step.to_string(),
        quantity_min: instrument.quantity_min.to_string(),
        quantity_max: instrument.quantity_max.to_string(),
        notional_min: instrument.notional_min.to_string(),
        order_types: instrument.order_types.iter().map(|kind| order_type_to_wire(*kind).into()).collect(),
        reference_price: text(instrument.reference_price),
        contract_size: Some(instrument.contract_size.to_string()),
    }
}

fn account_to_wire(account: &Account) -> v1::Account {
    let mode = match account.mode {
        AccountMode::Gateway => v1::AccountMode::Gateway,
        AccountMode::Direct => v1::AccountMode::Direct,
    };
    let on_difference = match account.on_difference {
        OnDifference::Warn => v1::OnDifference::Unspecified,
        OnDifference::ReduceOnly => v1::OnDifference::ReduceOnly,
        OnDifference::CancelOnly => v1::OnDifference::CancelOnly,
    };
    v1::Account {
        id: account.id.to_string(),
        venue: account.venue.to_string(),
        mode: mode.into(),
        lease: account.lease.as_ref().map(ToString::to_string),
        window_ms: Some(account.window_ms),
        trust_bot_reports: Some(account.bot_reports == Weight::Evidence),
        reconciliation: Some(account.reconciliation),
        watch: account.watch,
        close_on_unknown: account.close_on_unknown,
        on_difference: on_difference.into(),
        limits: Some(limits_to_wire(&account.limits)),
        symbol_limits: symbol_limits_to_wire(&account.symbol_limits),
        futures: account.futures.as_ref().map(futures::to_wire),
    }
}

fn strategy_to_wire(strategy: &Strategy) -> v1::Strategy {
    v1::Strategy {
        id: strategy.id.to_string(),
        accounts: strategy.accounts.iter().map(ToString::to_string).collect(),
        lease: strategy.lease.to_string(),
        symbols: strategy.symbols.iter().map(ToString::to_string).collect(),
        cancel_after_lease_loss_ms: strategy.cancel_after_lease_loss_ms,
        keep_stops: strategy.keep_stops,
        protect_positions: strategy.protect_positions,
        stop_required: strategy.stop_required,
        safety_stop_bps: strategy.safety_stop_bps,
        standbys_min: strategy.standbys_min,
        limits: Some(limits_to_wire(&strategy.limits)),
        symbol_limits: symbol_limits_to_wire(&strategy.symbol_limits),
    }
}

fn symbol_limits_to_wire(by_symbol: &BTreeMap<Symbol, Limits>) -> Vec<v1::SymbolLimits> {
    let of_symbol = |(symbol, limits): (&Symbol, &Limits)| {
        let limits = Some(limits_to_wire(limits));
        v1::SymbolLimits { symbol: symbol.to_string(), limits }
    };
    by_symbol.iter().map(of_symbol).collect()
}

fn limits_to_wire(limits: &Limits) -> v1::Limits {
    let rate = |MessageRate { count, per_ms }| v1::MessageRate { count, per_ms };
    v1::Limits {
        price_collar_bps: limits.price_collar_bps,
        quantity_max: text(limits.quantity_max),
        notional_max: text(limits.notional_max),
        position_max: text(limits.position_max),
        open_orders_max: limits.open_orders_max,
        message_rate: limits.message_rate.map(rate),
        daily_notional_max: text(limits.daily_notional_max),
        daily_loss_max: text(limits.daily_loss_max),
        limit_exits: limits.limit_exits,
        long_only: limits.long_only,
        duplicate_window_ms: limits.duplicate_window_ms,
    }
}

fn text(number: Option<Decimal>) -> Option<String> {
    number.map(|number| number.to_string())
}
