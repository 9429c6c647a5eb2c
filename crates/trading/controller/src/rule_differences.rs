//! Differences between the desk's rules of a symbol and the exchange's. Nothing here does I/O.
//!
//! Each is computed from the present desk, so it ends as soon as the desk file is corrected.
//!
//! In the exchange's rules, a symbol is missing until they are read, and has `None` if the exchange does not
//! list it.

use domain::trading::venue::{Instrument, Venue};
use domain::{Asset, Decimal, Symbol};
use venue::SymbolRules;

use crate::limits::RULE_NOTES_MAX;
use crate::notes::{Note, NoteKind};
use crate::rules::Rules;

/// An asset of a symbol that the desk and the exchange name differently.
pub(crate) struct MisnamedAsset<'a> {
    /// `base` or `quote`.
    setting: &'static str,
    pub(crate) in_desk: &'a Asset,
    pub(crate) at_exchange: &'a Asset,
}

/// Returns a problem for each symbol with a misnamed asset, and a note for each symbol whose other rules
/// differ.
pub(crate) fn notes(venue: &Venue, rules: &Rules) -> Vec<Note> {
    let mut notes =
        notes_of_kind(NoteKind::AssetsDiffer, venue, |symbol, desk| asset_differences(symbol, desk, rules));
    notes.extend(notes_of_kind(NoteKind::RulesDiffer, venue, |symbol, desk| {
        rule_differences(symbol, desk, rules)
    }));
    notes
}

/// Describes each misnamed asset of a symbol.
fn asset_differences(symbol: &Symbol, desk: &Instrument, rules: &Rules) -> Vec<String> {
    let mut differences = Vec::new();
    for MisnamedAsset { setting, in_desk, at_exchange } in misnamed_assets(symbol, desk, rules) {
        differences.push(format!("{setting} is {in_desk} and {at_exchange} there"));
    }
    differences
}

/// Describes the other differences of a symbol; none while the exchange's rules of it are unknown or
/// incomplete.
fn rule_differences(symbol: &Symbol, desk: &Instrument, rules: &Rules) -> Vec<String> {
    match rules.get(symbol) {
        Some(Some(SymbolRules { unsupported: Some(reason), .. })) => vec![reason.clone()],
        Some(Some(SymbolRules { instrument: Some(exchange), .. })) => setting_differences(desk, exchange),
        Some(None) => vec!["it is not listed there".to_owned()],
        _ => Vec::new(),
    }
}

/// Returns the assets of a symbol that the desk names differently; none while the exchange's rules of it are
/// unknown.
pub(crate) fn misnamed_assets<'a>(
    symbol: &Symbol,
    desk: &'a Instrument,
    rules: &'a Rules,
) -> Vec<MisnamedAsset<'a>> {
    let Some(Some(SymbolRules { instrument: Some(exchange), .. })) = rules.get(symbol) else {
        return Vec::new();
    };

    let assets = [
        MisnamedAsset { setting: "base", in_desk: &desk.base, at_exchange: &exchange.base },
        MisnamedAsset { setting: "quote", in_desk: &desk.quote, at_exchange: &exchange.quote },
    ];
    assets.into_iter().filter(|asset| asset.in_desk != asset.at_exchange).collect()
}

/// Returns a note for each of the first symbols that have differences, and one that counts the others.
fn notes_of_kind<'a>(
    kind: NoteKind,
    venue: &'a Venue,
    differences_of: impl Fn(&Symbol, &'a Instrument) -> Vec<String>,
) -> Vec<Note> {
    let id = &venue.id;
    let (subject, remedy) = match kind {
        NoteKind::AssetsDiffer => ("assets", "correct the desk file with the output of "),
        _ => ("rules", ""),
    };

    let symbols = venue.symbols.iter().map(|(symbol, desk)| (symbol, differences_of(symbol, desk)));
    let mut differing = symbols.filter(|(_, differences)| !differences.is_empty());

    let mut notes = Vec::new();
    for (symbol, differences) in differing.by_ref().take(RULE_NOTES_MAX) {
        let what =
            format!("the desk's {symbol} differs from the {subject} of {id}: {}", differences.join(", "));
        notes.push(kind.note(what, format!("{remedy}tenure desk symbols {id} {symbol}")));
    }

    let more = differing.count();
    if more > 0 {
        let what = format!("{more} more symbols differ from the {subject} of {id}");
        notes.push(kind.note(what, format!("{remedy}tenure desk symbols {id}")));
    }
    notes
}

/// Returns a tick or step that differs, and each other setting by which the desk allows more than the
/// exchange.
///
/// A coarser tick or step counts too: it refuses a bot that rounds by the exchange's, and can leave a rest
/// that no order sells.
fn setting_differences(desk: &Instrument, exchange: &Instrument) -> Vec<String> {
    let differs: fn(&Decimal, &Decimal) -> bool = Decimal::ne;
    let settings = [
        ("tick", desk.tick, exchange.tick, differs),
        ("step", desk.step, exchange.step, differs),
        ("quantity_min", desk.quantity_min, exchange.quantity_min, Decimal::lt),
        ("quantity_max", desk.quantity_max, exchange.quantity_max, Decimal::gt),
        ("notional_min", desk.notional_min, exchange.notional_min, Decimal::lt),
    ];

    let mut differences = Vec::new();
    for (name, in_desk, at_exchange, is_noted) in settings {
        if is_noted(&in_desk, &at_exchange) {
            differences.push(format!("{name} is {in_desk} and {at_exchange} there"));
        }
    }

    for kind in desk.order_types.difference(&exchange.order_types) {
        differences.push(format!("{} is no order type there", kind.as_str()));
    }
    differences
}
