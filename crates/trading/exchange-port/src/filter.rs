//! The parameter `filter` of a subscription to the user data stream: the values that an event must have in
//! some of its fields.
//!
//! A list concerns only the events that have its field. So a list of symbols holds back no change of a
//! balance.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::params::Params;
use crate::refusal::Refusal;

/// The fields of a filter: event type, symbol, asset and execution type.
const FIELDS: [&str; 4] = ["e", "s", "a", "x"];

const EVENT_TYPES: [&str; 5] =
    ["executionReport", "listStatus", "outboundAccountPosition", "balanceUpdate", "externalLockUpdate"];

const EXECUTION_TYPES: [&str; 7] =
    ["NEW", "CANCELED", "REPLACED", "REJECTED", "TRADE", "EXPIRED", "TRADE_PREVENTION"];

/// The allowed values by field. The default allows every event.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter(BTreeMap<String, Vec<String>>);

impl Filter {
    /// Parses the filter of a request, if it has one. Refuses one that could only be a mistake, because it
    /// would hide all fills.
    pub(crate) fn parse(params: &Params) -> Result<Self, Refusal> {
        let Some(text) = params.text("filter")? else { return Ok(Self::default()) };
        let filter = Self(serde_json::from_str(text).map_err(|_| Refusal::invalid("filter"))?);

        let are_lists_valid =
            filter.0.iter().all(|(field, values)| FIELDS.contains(&field.as_str()) && !values.is_empty());
        let are_types_known = filter.values("e").iter().all(|kind| EVENT_TYPES.contains(&kind.as_str()))
            && filter.values("x").iter().all(|kind| EXECUTION_TYPES.contains(&kind.as_str()));
        if filter.0.is_empty() || !are_lists_valid || !are_types_known {
            return Err(Refusal::invalid("filter"));
        }
        Ok(filter)
    }

    /// Returns the filter that allows the events of these types.
    pub(crate) fn of_types(types: Vec<String>) -> Self {
        Self([("e".to_owned(), types)].into())
    }

    /// Returns the symbols that the filter names; none if it allows all.
    pub(crate) fn symbols(&self) -> &[String] {
        self.values("s")
    }

    /// Whether the subscriber wants an event, which is given as JSON.
    pub(crate) fn passes(&self, event: &str) -> bool {
        if self.0.is_empty() {
            return true;
        }
        let event: Value = serde_json::from_str(event).unwrap_or_default();

        // An event with several balances passes if one of them does.
        let has_wanted_balance = match event["B"].as_array() {
            Some(balances) => balances.iter().any(|balance| self.allows(balance)),
            None => true,
        };
        self.allows(&event) && has_wanted_balance
    }

    /// Returns whether each filtered field of a JSON object has an allowed value, or is missing.
    fn allows(&self, object: &Value) -> bool {
        self.0.iter().all(|(field, values)| match object[field].as_str() {
            Some(value) => values.iter().any(|allowed| allowed == value),
            None => true,
        })
    }

    /// Returns the allowed values of a field; none if the field is not filtered.
    fn values(&self, field: &str) -> &[String] {
        self.0.get(field).map(Vec::as_slice).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Filter, Refusal> {
        Filter::parse(&Params([("filter".to_owned(), text.to_owned())].into()))
    }

    #[test]
    fn list_concerns_events_with_its_field() {
        let filter = parse(r#"{"a":["BTC"],"s":["BTCUSDT"],"x":["TRADE"]}"#).unwrap();
        for (event, passes) in [
            (r#"{"e":"executionReport","s":"BTCUSDT","x":"TRADE"}"#, true),
            (r#"{"e":"executionReport","s":"BTCUSDT","x":"NEW"}"#, false),
            (r#"{"e":"executionReport","s":"ETHUSDT","x":"TRADE"}"#, false),
            (r#"{"e":"listStatus","s":"BTCUSDT"}"#, true),
            (r#"{"e":"balanceUpdate","a":"BTC"}"#, true),
            (r#"{"e":"balanceUpdate","a":"ETH"}"#, false),
            (r#"{"e":"outboundAccountPosition","B":[{"a":"ETH"},{"a":"BTC"}]}"#, true),
            (r#"{"e":"outboundAccountPosition","B":[{"a":"ETH"}]}"#, false),
        ] {
            assert_eq!(filter.passes(event), passes, "{event}");
        }
    }

    #[test]
    fn malformed_filter_is_refused() {
        for text in [
            "{}",
            "[]",
            r#"{"e":[]}"#,
            r#"{"e":["fill"]}"#,
            r#"{"x":["FILLED"]}"#,
            r#"{"S":["BUY"]}"#,
            r#"{"s":"BTCUSDT"}"#,
        ] {
            assert_eq!(parse(text).err(), Some(Refusal::invalid("filter")), "{text}");
        }
    }
}
