//! Converts the settings of futures accounts between protobuf and the domain types, and warns of those that
//! may surprise.
//!
//! Errors name the keys of the desk file, which stand directly in the account's table.

use std::collections::BTreeMap;

use domain::limits::LIQUIDATION_DISTANCE_BPS_DEFAULT;
use domain::trading::Configuration;
use domain::trading::account::{Account, AccountMode};
use domain::trading::futures::settings::{FuturesSettings, MarginSettings, MarginType, PositionMode};
use domain::trading::venue::Market;
use wire::v1;

use crate::faults::RequestErrors;

/// Parses the settings of the account whose path is `at`. Returns `None` if they are malformed, after adding
/// the errors.
pub(super) fn from_wire(
    at: &str,
    settings: &v1::FuturesSettings,
    faults: &mut RequestErrors,
) -> Option<FuturesSettings> {
    faults.set_prefix(at);
    let position_mode = match settings.position_mode() {
        v1::PositionMode::OneWay => PositionMode::OneWay,
        v1::PositionMode::Hedge => PositionMode::Hedge,
        v1::PositionMode::Unspecified => {
            faults.add_error(
                "position_mode",
                "missing; leverage, margin_type, countdown_ms, liquidation_distance_min_bps and symbols are for futures \
                 accounts: set it to one-way or hedge, or remove them",
            );
            return None;
        }
    };

    let margin_type = margin_type(settings.margin_type, faults);
    if settings.leverage.is_none() {
        faults.add_error(
            "leverage",
            "missing; a futures account needs the leverage that its symbols have at the exchange",
        );
    }
    if margin_type.is_none() {
        faults.add_error("margin_type", "missing; a futures account needs cross or isolated");
    }
    let margin = MarginSettings { leverage: settings.leverage?, margin_type: margin_type? };

    // A symbol takes the account's value for each setting that it leaves out.
    let mut symbols = BTreeMap::new();
    for exception in &settings.symbols {
        faults.set_prefix(format_args!("{at}.symbols.{}", exception.symbol));
        let of_symbol = MarginSettings {
            leverage: exception.leverage.unwrap_or(margin.leverage),
            margin_type: self::margin_type(exception.margin_type, faults).unwrap_or(margin.margin_type),
        };
        if let Some(symbol) = faults.parse("symbol", &exception.symbol)
            && symbols.insert(symbol, of_symbol).is_some()
        {
            faults.add_error("symbol", "is listed twice");
        }
    }

    Some(FuturesSettings {
        position_mode,
        margin,
        symbols,
        countdown_ms: settings.countdown_ms,
        liquidation_distance_min_bps: settings
            .liquidation_distance_min_bps
            .unwrap_or(LIQUIDATION_DISTANCE_BPS_DEFAULT),
    })
}

fn margin_type(number: i32, faults: &mut RequestErrors) -> Option<MarginType> {
    faults.known::<v1::MarginType>("margin_type", number);
    match v1::MarginType::try_from(number).ok()? {
        v1::MarginType::Unspecified => None,
        v1::MarginType::Cross => Some(MarginType::Cross),
        v1::MarginType::Isolated => Some(MarginType::Isolated),
    }
}

pub(super) fn to_wire(settings: &FuturesSettings) -> v1::FuturesSettings {
    let FuturesSettings { position_mode, margin, symbols, countdown_ms, liquidation_distance_min_bps } =
        settings;
    let position_mode = match position_mode {
        PositionMode::OneWay => v1::PositionMode::OneWay,
        PositionMode::Hedge => v1::PositionMode::Hedge,
    };
    let exceptions = symbols.iter().map(|(symbol, margin)| v1::SymbolMargin {
        symbol: symbol.to_string(),
        leverage: Some(margin.leverage),
        margin_type: margin_type_to_wire(margin.margin_type).into(),
    });

    v1::FuturesSettings {
        position_mode: position_mode.into(),
        leverage: Some(margin.leverage),
        margin_type: margin_type_to_wire(margin.margin_type).into(),
        symbols: exceptions.collect(),
        countdown_ms: *countdown_ms,
        liquidation_distance_min_bps: Some(*liquidation_distance_min_bps),
    }
}

pub(crate) fn margin_type_to_wire(margin_type: MarginType) -> v1::MarginType {
    match margin_type {
        MarginType::Cross => v1::MarginType::Cross,
        MarginType::Isolated => v1::MarginType::Isolated,
    }
}

pub(super) fn warnings(configuration: &Configuration) -> Vec<String> {
    configuration.accounts().filter_map(|account| warning(configuration, account)).collect()
}

/// Warns of a futures account with a countdown, and of a gateway account at a futures venue without futures
/// settings.
fn warning(configuration: &Configuration, account: &Account) -> Option<String> {
    let id = &account.id;
    if let Some(settings) = &account.futures {
        return settings.countdown_ms.map(|ms| {
            format!(
                "accounts.{id}.countdown_ms: after {ms} ms without a leader the exchange cancels all orders in the account's \
                 symbols, also those placed by hand, and perhaps the stops"
            )
        });
    }

    let kind = &configuration.venue(&account.venue)?.kind;
    let is_futures_venue = kind.market() == Some(Market::Linear);
    (is_futures_venue && account.mode == AccountMode::Gateway).then(|| {
        format!(
            "accounts.{id}.position_mode: missing, so this gateway account at {kind} takes no orders and is not reconciled; set \
             position_mode, leverage and margin_type"
        )
    })
}
