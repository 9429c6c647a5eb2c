//! Conversions of the desk configuration: venues, accounts, strategies and limits.
//!
//! A `Draft` is a configuration that has not been validated. A command can carry an invalid one, which the
//! state machine refuses; a snapshot cannot.

use std::collections::BTreeMap;
use std::sync::Arc;

use domain::Symbol;
use domain::image::Configured;
use domain::orders::report::Weight;
use domain::trading::account::{Account, AccountMode, OnDifference};
use domain::trading::configuration::{Configuration, Draft};
use domain::trading::limits::{Limits, MessageRate};
use domain::trading::strategy::Strategy;
use domain::trading::venue::{Instrument, Market, Venue};
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::order::{decimal_of, decimal_option_of, decimal_text, parse_stored, tag_of};
use crate::sorted_rows::ascending_map;
use crate::stored::{Stored, stored, stored_enum, stored_enum_with_default, stored_map};
use crate::{DecodeError, log};

stored_enum! {
    AccountMode as AccountMode { Gateway, Direct }
    Weight as BotReports { Hint, Evidence }
}

stored_enum_with_default! { OnDifference as OnDifference { Warn; ReduceOnly, CancelOnly } }

stored! {
    Draft as log::Configuration { venues, accounts, strategies, day_offset_minutes }
    Venue as log::Venue { id, kind, symbols: instruments }
    Account as log::Account {
        id, venue, mode, lease, window_ms, bot_reports, reconciliation, watch, close_on_unknown, futures,
        on_difference, limits, symbol_limits
    }
    Strategy as log::Strategy {
        id, accounts, lease, symbols, cancel_after_lease_loss_ms, keep_stops, protect_positions,
        stop_required, safety_stop_bps, standbys_min, limits, symbol_limits
    }
    Limits as log::Limits {
        price_collar_bps, quantity_max, notional_max, position_max, open_orders_max, message_rate,
        daily_notional_max, duplicate_window_ms, daily_loss_max, limit_exits, long_only
    }
    MessageRate as log::MessageRate { count, per_ms }
}

stored_map! { Symbol => Limits as log::SymbolLimits { symbol => limits } }

impl Stored<Vec<log::Instrument>> for BTreeMap<Symbol, Instrument> {
    fn store(&self) -> Vec<log::Instrument> {
        self.iter().map(|(symbol, instrument)| instrument_row(symbol, instrument)).collect()
    }

    fn load(what: &'static str, rows: Vec<log::Instrument>) -> Result<Self, DecodeError> {
        ascending_map(what, rows.into_iter().map(instrument_of))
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
        order_types: order_types.store(),
        reference_price: reference_price.as_ref().map(decimal_text),
        contract_size: decimal_text(contract_size),
    }
}

fn instrument_of(row: log::Instrument) -> Result<(Symbol, Instrument), DecodeError> {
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
        order_types: Stored::load("Instrument.order_types", row.order_types)?,
        reference_price: decimal_option_of("Instrument.reference_price", row.reference_price)?,
        contract_size: decimal_of("Instrument.contract_size", &row.contract_size)?,
    };
    Ok((parse_stored("Instrument.symbol", &row.symbol)?, instrument))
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
