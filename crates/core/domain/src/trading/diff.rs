//! Difference between two configurations, for the operator who applies one and for the audit.
//!
//! Each configuration is flattened into *records*: a path such as `accounts.main`, and the fields there as
//! texts. The audit is part of the replicated state, so the texts must never change.

use std::collections::BTreeMap;
use std::fmt;

use crate::orders::report::Weight;
use crate::trading::account::{Account, OnDifference};
use crate::trading::configuration::Configuration;
use crate::trading::futures::settings::MarginSettings;
use crate::trading::limits::Limits;
use crate::trading::strategy::Strategy;
use crate::trading::venue::Instrument;
use crate::{Decimal, LeaseName, Symbol};

/// Line of a difference: a record that was added or removed, with all its fields, or a field that was
/// changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Path, as in `accounts.main` or `accounts.main.symbol_limits.BTCUSDT.quantity_max`.
    pub at: String,
    /// Old value. `None`: the record was added.
    pub from: Option<String>,
    /// New value. `None`: the record was removed.
    pub to: Option<String>,
}

/// Writes `+` for an added record, `-` for a removed one, `~` for a changed field.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at, from, to } = self;
        match (from, to) {
            (Some(from), Some(to)) => write!(f, "~ {at}: {from} -> {to}"),
            (Some(from), None) => write!(f, "- {at}: {from}"),
            (None, to) => write!(f, "+ {at}: {}", to.as_deref().unwrap_or_default()),
        }
    }
}

/// Fields of a record. Numbers are normalized, so that another notation of the same number is no difference.
type Fields = Vec<(&'static str, String)>;

impl Configuration {
    /// Returns the changes that lead to `new`, in the order of their paths.
    pub fn diff(&self, new: &Self) -> Vec<Change> {
        let old = self.records();
        let new = new.records();

        let mut changes = Vec::new();
        for (at, from) in &old {
            match new.get(at) {
                Some(to) => changes.extend(fields_changed(at, from, to)),
                None => changes.push(Change { at: at.clone(), from: Some(line(from)), to: None }),
            }
        }
        for (at, to) in &new {
            if !old.contains_key(at) {
                changes.push(Change { at: at.clone(), from: None, to: Some(line(to)) });
            }
        }

        changes.sort_by(|one, other| one.at.cmp(&other.at));
        changes
    }

    /// Returns all records by their paths. The settings of the desk itself have the empty path.
    fn records(&self) -> BTreeMap<String, Fields> {
        let day = vec![("day_offset_minutes", self.day_offset_minutes().to_string())];
        let mut records = BTreeMap::from([(String::new(), day)]);

        for venue in self.venues() {
            let at = format!("venues.{}", venue.id);
            for (symbol, instrument) in &venue.symbols {
                records.insert(format!("{at}.symbols.{symbol}"), instrument.fields());
            }
            records.insert(at, vec![("kind", venue.kind.to_string())]);
        }

        for account in self.accounts() {
            let at = format!("accounts.{}", account.id);
            records.extend(limits(&at, &account.limits, &account.symbol_limits));
            for (symbol, margin) in account.futures.iter().flat_map(|futures| &futures.symbols) {
                records.insert(format!("{at}.symbols.{symbol}"), MarginSettings::fields(Some(margin)));
            }
            records.insert(at, account.fields());
        }

        for strategy in self.strategies() {
            let at = format!("strategies.{}", strategy.id);
            records.extend(limits(&at, &strategy.limits, &strategy.symbol_limits));
            records.insert(at, strategy.fields());
        }
        records
    }
}

/// Returns a change for each field that differs between two versions of the record at the path `at`.
fn fields_changed(at: &str, old: &Fields, new: &Fields) -> Vec<Change> {
    let mut changes = Vec::new();

    // The names differ only if records of two kinds have one path, as the account `a.limits` and the limits
    // of `a` do. The changes are a part of the digest, so such a field must count as changed.
    for ((name, from), (new_name, to)) in old.iter().zip(new) {
        if name != new_name || from != to {
            let at = if at.is_empty() { (*name).to_owned() } else { format!("{at}.{name}") };
            changes.push(Change { at, from: Some(from.clone()), to: Some(to.clone()) });
        }
    }
    changes
}

/// Returns the fields that are set as one line: `venue sim, mode gateway`.
fn line(fields: &Fields) -> String {
    let set = fields.iter().filter(|(_, value)| value != NONE);
    set.map(|(name, value)| format!("{name} {value}")).collect::<Vec<_>>().join(", ")
}

/// Value of a field that is not set. The line of an added or removed record leaves such a field out.
const NONE: &str = "none";

fn or_none(value: Option<impl fmt::Display>) -> String {
    value.map_or(NONE.to_owned(), |value| value.to_string())
}

fn names(names: impl IntoIterator<Item = impl fmt::Display>) -> String {
    names.into_iter().map(|name| name.to_string()).collect::<Vec<_>>().join(" ")
}

/// Returns a record for each set of limits that limits anything.
fn limits(at: &str, for_all: &Limits, by_symbol: &BTreeMap<Symbol, Limits>) -> Vec<(String, Fields)> {
    let mut records = Vec::new();
    if *for_all != Limits::default() {
        records.push((format!("{at}.limits"), for_all.fields()));
    }

    for (symbol, limits) in by_symbol {
        if *limits != Limits::default() {
            records.push((format!("{at}.symbol_limits.{symbol}"), limits.fields()));
        }
    }
    records
}

impl Instrument {
    /// Returns the trading rules under their names in the desk file.
    fn fields(&self) -> Fields {
        let Self { base, quote, tick, step, quantity_min, quantity_max, notional_min, .. } = self;
        let Self { order_types, reference_price, contract_size, .. } = self;
        vec![
            ("base", base.to_string()),
            ("quote", quote.to_string()),
            ("tick", tick.shortest().to_string()),
            ("step", step.shortest().to_string()),
            ("quantity_min", quantity_min.shortest().to_string()),
            ("quantity_max", quantity_max.shortest().to_string()),
            ("notional_min", notional_min.shortest().to_string()),
            ("order_types", names(order_types.iter().map(|order_type| order_type.as_str()))),
            ("reference_price", or_none(reference_price.map(Decimal::shortest))),
            ("contract_size", contract_size.shortest().to_string()),
        ]
    }
}

impl Account {
    /// Returns the settings under their names in the desk file. Limits and the margins of symbols are records
    /// of their own.
    fn fields(&self) -> Fields {
        let Self { id: _, venue, mode, lease, window_ms, bot_reports, reconciliation, .. } = self;
        let futures = self.futures.as_ref();
        let mut fields = vec![
            ("venue", venue.to_string()),
            ("mode", mode.to_string()),
            ("lease", or_none(lease.as_ref())),
            ("window_ms", window_ms.to_string()),
            ("trust_bot_reports", (*bot_reports == Weight::Evidence).to_string()),
            ("reconciliation", reconciliation.to_string()),
            // These three are `none` at their default, so the line of an added or removed account leaves them
            // out.
            ("watch", or_none(self.watch.then_some(true))),
            (
                "on_difference",
                or_none((self.on_difference != OnDifference::Warn).then_some(self.on_difference)),
            ),
            ("close_on_unknown", or_none(self.close_on_unknown.then_some(true))),
            ("position_mode", or_none(futures.map(|futures| futures.position_mode))),
            ("countdown_ms", or_none(futures.and_then(|futures| futures.countdown_ms))),
            (
                "liquidation_distance_min_bps",
                or_none(futures.map(|futures| futures.liquidation_distance_min_bps)),
            ),
        ];
        fields.extend(MarginSettings::fields(futures.map(|futures| &futures.margin)));
        fields
    }
}

impl MarginSettings {
    /// Returns leverage and margin type. A spot account has neither, but the same fields: they are compared
    /// by their place.
    fn fields(margin: Option<&Self>) -> Fields {
        vec![
            ("leverage", or_none(margin.map(|margin| margin.leverage))),
            ("margin_type", or_none(margin.map(|margin| margin.margin_type))),
        ]
    }
}

impl Strategy {
    /// Returns the settings under their names in the desk file. Limits are records of their own.
    fn fields(&self) -> Fields {
        let Self {
            id: _,
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            keep_stops,
            protect_positions,
            stop_required,
            safety_stop_bps,
            standbys_min,
            limits: _,
            symbol_limits: _,
        } = self;

        let symbols = if symbols.is_empty() { "all".to_owned() } else { names(symbols) };
        vec![
            ("accounts", names(accounts)),
            ("lease", LeaseName::to_string(lease)),
            ("symbols", symbols),
            ("cancel_after_lease_loss_ms", or_none(*cancel_after_lease_loss_ms)),
            ("keep_stops", or_none(keep_stops.then_some(true))),
            ("protect_positions", or_none(protect_positions.then_some(true))),
            ("stop_required", or_none(*stop_required)),
            ("safety_stop_bps", or_none(*safety_stop_bps)),
            ("standbys_min", or_none((*standbys_min > 0).then_some(standbys_min))),
        ]
    }
}

impl Limits {
    /// Returns the limits under their names in the desk file.
    fn fields(&self) -> Fields {
        let Self { price_collar_bps, quantity_max, notional_max, position_max, .. } = self;
        let Self { open_orders_max, message_rate, daily_notional_max, duplicate_window_ms, .. } = self;
        let rate = message_rate.map(|rate| format!("{} per {} ms", rate.count, rate.per_ms));
        vec![
            ("price_collar_bps", or_none(*price_collar_bps)),
            ("quantity_max", or_none(quantity_max.map(Decimal::shortest))),
            ("notional_max", or_none(notional_max.map(Decimal::shortest))),
            ("position_max", or_none(position_max.map(Decimal::shortest))),
            ("open_orders_max", or_none(*open_orders_max)),
            ("message_rate", or_none(rate)),
            ("daily_notional_max", or_none(daily_notional_max.map(Decimal::shortest))),
            ("daily_loss_max", or_none(self.daily_loss_max.map(Decimal::shortest))),
            ("duplicate_window_ms", or_none(*duplicate_window_ms)),
            ("limit_exits", or_none(self.limit_exits)),
            ("long_only", or_none(self.long_only)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The account `a.limits` and the limits of the account `a` have the same path. Their fields differ,
    /// although both are unset.
    #[test]
    fn field_of_another_name_has_changed() {
        let limits = vec![("notional_max", NONE.to_owned())];
        let account = vec![("lease", NONE.to_owned())];

        assert_eq!(fields_changed("accounts.a.limits", &limits, &account).len(), 1);
        assert!(fields_changed("accounts.a.limits", &limits, &limits).is_empty());
    }
}
