//! Conversions of the desk configuration: venues, accounts, strategies and limits.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! A `Draft` is a configuration that has not been validated. A command can carry an invalid one, which the
//! state machine refuses; a snapshot cannot.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::image::Configured;
use domain::orders::intent::OrderType;
use domain::orders::report::Weight;
use domain::trading::account::{Account, AccountMode, OnDifference};
use domain::trading::configuration::{Configuration, Draft};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Market, Venue};
use domain::{LeaseName, Symbol};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::order::{
    decimal_of, decimal_option_of, decimal_text, enum_conversions, lease_name_of, parse_stored, tag_of,
};
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::{DecodeError, log};

enum_conversions! {
    AccountMode as AccountMode { Gateway, Direct }
    Weight as BotReports { Hint, Evidence }
}

impl From<&Draft> for log::Configuration {
    fn from(draft: &Draft) -> Self {
        let Draft { venues, accounts, strategies, day_offset_minutes } = draft;
        Self {
            venues: venues.iter().map(Into::into).collect(),
            accounts: accounts.iter().map(Into::into).collect(),
            strategies: strategies.iter().map(Into::into).collect(),
            day_offset_minutes: *day_offset_minutes,
        }
    }
}

impl TryFrom<log::Configuration> for Draft {
    type Error = DecodeError;

    fn try_from(configuration: log::Configuration) -> Result<Self, DecodeError> {
        let log::Configuration { venues, accounts, strategies, day_offset_minutes } = configuration;
        Ok(Self {
            venues: decode_all(venues)?,
            accounts: decode_all(accounts)?,
            strategies: decode_all(strategies)?,
            day_offset_minutes,
        })
    }
}

fn decode_all<T: TryFrom<L, Error = DecodeError>, L>(rows: Vec<L>) -> Result<Vec<T>, DecodeError> {
    rows.into_iter().map(TryInto::try_into).collect()
}

impl From<&Venue> for log::Venue {
    fn from(venue: &Venue) -> Self {
        let Venue { id, kind, symbols } = venue;
        Self {
            id: id.as_str().into(),
            kind: kind.as_str().into(),
            instruments: symbols
                .iter()
                .map(|(symbol, instrument)| instrument_row(symbol, instrument))
                .collect(),
        }
    }
}

impl TryFrom<log::Venue> for Venue {
    type Error = DecodeError;

    fn try_from(venue: log::Venue) -> Result<Self, DecodeError> {
        let log::Venue { id, kind, instruments } = venue;
        Ok(Self {
            id: parse_stored("Venue.id", &id)?,
            kind: parse_stored("Venue.kind", &kind)?,
            symbols: ascending_map("Venue.instruments", instruments.into_iter().map(instrument_of))?,
        })
    }
}

fn instrument_row(symbol: &Symbol, instrument: &Instrument) -> log::Instrument {
    let Instrument { base, quote, tick, step, quantity_min, quantity_max, notional_min, .. } = instrument;
    let Instrument { order_types, reference_price, contract_size, .. } = instrument;
    log::Instrument {
        symbol: symbol.as_str().into(),
        base: base.as_str().into(),
        quote: quote.as_str().into(),
        tick: decimal_text(tick),
        step: decimal_text(step),
        quantity_min: decimal_text(quantity_min),
        quantity_max: decimal_text(quantity_max),
        notional_min: decimal_text(notional_min),
        order_types: order_types.iter().map(|order_type| log::OrderType::from(*order_type).into()).collect(),
        reference_price: reference_price.as_ref().map(decimal_text),
        contract_size: decimal_text(contract_size),
    }
}

fn instrument_of(row: log::Instrument) -> Result<(Symbol, Instrument), DecodeError> {
    let order_types = row.order_types.into_iter().map(|order_type| {
        OrderType::try_from(enum_of::<log::OrderType>("Instrument.order_types", order_type)?)
    });
    let instrument = Instrument {
        // This is not stored: a validated configuration takes it from the accounts of the venue.
        market: Market::default(),
        base: parse_stored("Instrument.base", &row.base)?,
        quote: parse_stored("Instrument.quote", &row.quote)?,
        tick: decimal_of("Instrument.tick", &row.tick)?,
        step: decimal_of("Instrument.step", &row.step)?,
        quantity_min: decimal_of("Instrument.quantity_min", &row.quantity_min)?,
        quantity_max: decimal_of("Instrument.quantity_max", &row.quantity_max)?,
        notional_min: decimal_of("Instrument.notional_min", &row.notional_min)?,
        order_types: ascending_set("Instrument.order_types", order_types)?,
        reference_price: decimal_option_of("Instrument.reference_price", row.reference_price)?,
        contract_size: decimal_of("Instrument.contract_size", &row.contract_size)?,
    };
    Ok((parse_stored("Instrument.symbol", &row.symbol)?, instrument))
}

impl From<&Account> for log::Account {
    fn from(account: &Account) -> Self {
        let Account { id, venue, mode, lease, window_ms, bot_reports, reconciliation, .. } = account;
        let Account { limits, symbol_limits, .. } = account;
        Self {
            id: id.as_str().into(),
            venue: venue.as_str().into(),
            mode: log::AccountMode::from(*mode).into(),
            lease: lease.as_ref().map(LeaseName::to_lean_string),
            window_ms: *window_ms,
            bot_reports: log::BotReports::from(*bot_reports).into(),
            reconciliation: *reconciliation,
            watch: account.watch,
            close_on_unknown: account.close_on_unknown,
            futures: account.futures.as_ref().map(Into::into),
            on_difference: match account.on_difference {
                // The default is stored as nothing, so that older configurations keep their bytes.
                OnDifference::Warn => log::OnDifference::Unspecified,
                OnDifference::ReduceOnly => log::OnDifference::ReduceOnly,
                OnDifference::CancelOnly => log::OnDifference::CancelOnly,
            }
            .into(),
            limits: Some(limits.into()),
            symbol_limits: symbol_limits_rows(symbol_limits),
        }
    }
}

impl TryFrom<log::Account> for Account {
    type Error = DecodeError;

    fn try_from(account: log::Account) -> Result<Self, DecodeError> {
        let lease = account.lease.map(|lease| lease_name_of("Account.lease", &lease));
        Ok(Self {
            id: parse_stored("Account.id", &account.id)?,
            venue: parse_stored("Account.venue", &account.venue)?,
            mode: enum_of::<log::AccountMode>("Account.mode", account.mode)?.try_into()?,
            lease: lease.transpose()?,
            window_ms: account.window_ms,
            bot_reports: enum_of::<log::BotReports>("Account.bot_reports", account.bot_reports)?
                .try_into()?,
            reconciliation: account.reconciliation,
            watch: account.watch,
            close_on_unknown: account.close_on_unknown,
            futures: account.futures.map(TryInto::try_into).transpose()?,
            on_difference: match enum_of("Account.on_difference", account.on_difference)? {
                log::OnDifference::Unspecified => OnDifference::Warn,
                log::OnDifference::ReduceOnly => OnDifference::ReduceOnly,
                log::OnDifference::CancelOnly => OnDifference::CancelOnly,
            },
            limits: required_field("Account.limits", account.limits)?.try_into()?,
            symbol_limits: symbol_limits_of(account.symbol_limits)?,
        })
    }
}

impl From<&Strategy> for log::Strategy {
    fn from(strategy: &Strategy) -> Self {
        let Strategy {
            id,
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            keep_stops,
            protect_positions,
            stop_required,
            standbys_min,
            limits,
            symbol_limits,
        } = strategy;
        Self {
            id: id.as_str().into(),
            accounts: accounts.iter().map(ToLeanString::to_lean_string).collect(),
            lease: lease.as_str().into(),
            symbols: symbols.iter().map(ToLeanString::to_lean_string).collect(),
            cancel_after_lease_loss_ms: *cancel_after_lease_loss_ms,
            keep_stops: *keep_stops,
            protect_positions: *protect_positions,
            stop_required: *stop_required,
            standbys_min: *standbys_min,
            limits: Some(limits.into()),
            symbol_limits: symbol_limits_rows(symbol_limits),
        }
    }
}

impl TryFrom<log::Strategy> for Strategy {
    type Error = DecodeError;

    fn try_from(strategy: log::Strategy) -> Result<Self, DecodeError> {
        let log::Strategy {
            id,
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            keep_stops,
            protect_positions,
            stop_required,
            standbys_min,
            limits,
            symbol_limits,
        } = strategy;
        let accounts = accounts.iter().map(|account| parse_stored("Strategy.accounts", account));
        let symbols = symbols.iter().map(|symbol| parse_stored("Strategy.symbols", symbol));
        Ok(Self {
            id: parse_stored("Strategy.id", &id)?,
            accounts: ascending_set("Strategy.accounts", accounts)?,
            lease: lease_name_of("Strategy.lease", &lease)?,
            symbols: ascending_set("Strategy.symbols", symbols)?,
            cancel_after_lease_loss_ms,
            keep_stops,
            protect_positions,
            stop_required,
            standbys_min,
            limits: required_field("Strategy.limits", limits)?.try_into()?,
            symbol_limits: symbol_limits_of(symbol_limits)?,
        })
    }
}

fn symbol_limits_rows(limits: &BTreeMap<Symbol, Limits>) -> Vec<log::SymbolLimits> {
    let row = |(symbol, limits): (&Symbol, &Limits)| log::SymbolLimits {
        symbol: symbol.as_str().into(),
        limits: Some(limits.into()),
    };
    limits.iter().map(row).collect()
}

fn symbol_limits_of(rows: Vec<log::SymbolLimits>) -> Result<BTreeMap<Symbol, Limits>, DecodeError> {
    let rows = rows.into_iter().map(|log::SymbolLimits { symbol, limits }| {
        let limits = required_field("SymbolLimits.limits", limits)?.try_into()?;
        Ok((parse_stored("SymbolLimits.symbol", &symbol)?, limits))
    });
    ascending_map("SymbolLimits", rows)
}

impl From<&Limits> for log::Limits {
    fn from(limits: &Limits) -> Self {
        let Limits { price_collar_bps, quantity_max, notional_max, position_max, .. } = limits;
        let Limits { open_orders_max, message_rate, daily_notional_max, duplicate_window_ms, .. } = limits;
        let rate = |MessageRate { count, per_ms }| log::MessageRate { count, per_ms };
        Self {
            price_collar_bps: *price_collar_bps,
            quantity_max: quantity_max.as_ref().map(decimal_text),
            notional_max: notional_max.as_ref().map(decimal_text),
            position_max: position_max.as_ref().map(decimal_text),
            open_orders_max: *open_orders_max,
            message_rate: message_rate.map(rate),
            daily_notional_max: daily_notional_max.as_ref().map(decimal_text),
            duplicate_window_ms: *duplicate_window_ms,
            daily_loss_max: limits.daily_loss_max.as_ref().map(decimal_text),
            limit_exits: limits.limit_exits,
            long_only: limits.long_only,
        }
    }
}

impl TryFrom<log::Limits> for Limits {
    type Error = DecodeError;

    fn try_from(limits: log::Limits) -> Result<Self, DecodeError> {
        let rate = |log::MessageRate { count, per_ms }| MessageRate { count, per_ms };
        Ok(Self {
            price_collar_bps: limits.price_collar_bps,
            quantity_max: decimal_option_of("Limits.quantity_max", limits.quantity_max)?,
            notional_max: decimal_option_of("Limits.notional_max", limits.notional_max)?,
            position_max: decimal_option_of("Limits.position_max", limits.position_max)?,
            open_orders_max: limits.open_orders_max,
            message_rate: limits.message_rate.map(rate),
            daily_notional_max: decimal_option_of("Limits.daily_notional_max", limits.daily_notional_max)?,
            duplicate_window_ms: limits.duplicate_window_ms,
            daily_loss_max: decimal_option_of("Limits.daily_loss_max", limits.daily_loss_max)?,
            limit_exits: limits.limit_exits,
            long_only: limits.long_only,
        })
    }
}

/// Encodes the configuration as a row of a snapshot.
pub(crate) fn configuration_row(configured: &Configured) -> log::ConfigurationRow {
    let Configured { tag, configuration } = configured;
    log::ConfigurationRow { tag: tag.to_lean_string(), configuration: Some((&configuration.draft()).into()) }
}

/// Decodes the configuration of a snapshot, and validates it again. The error has its first problem.
pub(crate) fn configured_of(row: log::ConfigurationRow) -> Result<Configured, DecodeError> {
    let log::ConfigurationRow { tag, configuration } = row;
    let draft: Draft = required_field("ConfigurationRow.configuration", configuration)?.try_into()?;
    let configuration = Configuration::try_from(draft).map_err(|problems| {
        let problem = problems.first().map(ToString::to_string).unwrap_or_default();
        DecodeError::new("ConfigurationRow.configuration", problem)
    })?;
    Ok(Configured { tag: tag_of("ConfigurationRow.tag", &tag)?, configuration: Arc::new(configuration) })
}
