//! The parameter `filter` of a subscription to the user data stream (change log of Binance Spot, 2026-11-11).
//!
//! An event is sent if it passes every list of the filter. A list concerns only events that have its
//! property: `s` does not hold back a change of a balance.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use crate::engine::Engine;
use crate::params::Params;
use crate::refusal::Refusal;

/// The values of `e` in the user data stream.
const EVENT_TYPES: [&str; 5] =
    ["executionReport", "listStatus", "outboundAccountPosition", "balanceUpdate", "externalLockUpdate"];

/// The events that a subscriber wants. The default is all.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct EventFilter {
    #[serde(rename = "e")]
    event_types: Option<BTreeSet<String>>,
    #[serde(rename = "s")]
    symbols: Option<BTreeSet<String>>,
    #[serde(rename = "a")]
    assets: Option<BTreeSet<String>>,
    #[serde(rename = "x")]
    execution_types: Option<BTreeSet<String>>,
}

impl EventFilter {
    /// Parses the filter of a request. Refuses an empty filter or list, and an unknown event type, symbol or
    /// asset.
    pub(crate) fn of(params: &Params, engine: &Engine) -> Result<EventFilter, Refusal> {
        let Some(text) = params.text("filter")? else { return Ok(EventFilter::default()) };
        let filter: EventFilter = serde_json::from_str(text).map_err(|_| Refusal::invalid("filter"))?;

        let lists = [&filter.event_types, &filter.symbols, &filter.assets, &filter.execution_types];
        let is_empty =
            lists.iter().all(|list| list.is_none()) || lists.into_iter().flatten().any(BTreeSet::is_empty);
        let is_unknown_type = |name: &String| !EVENT_TYPES.contains(&name.as_str());
        if is_empty || filter.event_types.iter().flatten().any(is_unknown_type) {
            return Err(Refusal::invalid("filter"));
        }
        if filter.symbols.iter().flatten().any(|symbol| engine.symbol(symbol).is_none()) {
            return Err(Refusal::bad_symbol());
        }
        if filter.assets.iter().flatten().any(|asset| !engine.lists_asset(asset)) {
            return Err(Refusal::new(400, -1108, "Invalid asset."));
        }
        Ok(filter)
    }

    /// Returns whether an event, in its wire format, is sent to the subscriber.
    pub(crate) fn passes(&self, event: &Value) -> bool {
        // `outboundAccountPosition` lists its balances in `B`, and passes if one of their assets does.
        let has_asset = match event["B"].as_array() {
            Some(balances) => balances.iter().any(|balance| allows(self.assets.as_ref(), &balance["a"])),
            None => allows(self.assets.as_ref(), &event["a"]),
        };
        has_asset
            && allows(self.event_types.as_ref(), &event["e"])
            && allows(self.symbols.as_ref(), &event["s"])
            && allows(self.execution_types.as_ref(), &event["x"])
    }
}

/// Returns whether a list contains the value of a property. A missing list or a missing property passes.
fn allows(list: Option<&BTreeSet<String>>, property: &Value) -> bool {
    match (list, property.as_str()) {
        (Some(list), Some(value)) => list.contains(value),
        _ => true,
    }
}
