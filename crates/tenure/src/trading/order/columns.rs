//! The columns of an order, for `export` and for the detail view. They are the fields of its JSON, so a new
//! field has a column.
//!
//! Columns are an interface for scripts: never moved or renamed, and new ones are added at the end.

use serde_json::Value;
use tenure_json::order::{Amendment, View};

/// Returns the name and the value of each column.
pub(super) fn order_columns(order: &View) -> Vec<(&'static str, String)> {
    let mut json = serde_json::to_value(order).expect("an order has only string keys and whole numbers");
    json["amendment"] = order.amendment.as_ref().map(amendment).into();
    order_column_names().into_iter().map(|name| (name, cell(&json[name]))).collect()
}

pub(super) fn order_column_names() -> Vec<&'static str> {
    let mut names = Vec::new();
    for field in View::FIELDS {
        match field.trim_start_matches("r#") {
            // Fills have rows of their own.
            "fills" => {}
            // `submitted_at` was released as a column after `window_ms`, though the JSON has it earlier.
            "submitted_at" => {}
            "window_ms" => names.extend(["window_ms", "submitted_at"]),
            name => names.push(name),
        }
    }
    names
}

/// Formats an amendment as `APPLIED: 2 at 101, before 1 at 100`.
fn amendment(amendment: &Amendment) -> String {
    let Amendment { serial: _, state, quantity, price, previous_quantity, previous_price, reason } =
        amendment;
    let because = reason.as_ref().map(|reason| format!(" ({reason})")).unwrap_or_default();
    format!(
        "{}: {quantity} at {price}, before {previous_quantity} at {previous_price}{because}",
        state.unwrap_or("-")
    )
}

/// Formats a value. An unknown one is empty, flags are separated by spaces, and fees read
/// `0.000001 BTC; 0.06 USDT`.
fn cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Array(words) => words.iter().map(cell).collect::<Vec<_>>().join(" "),
        Value::Object(amounts) => {
            let amounts = amounts.iter().map(|(asset, amount)| format!("{} {asset}", cell(amount)));
            amounts.collect::<Vec<_>>().join("; ")
        }
    }
}

#[cfg(test)]
mod tests {
    use wire::v1;

    use super::*;

    #[test]
    fn fees_are_sorted_by_asset() {
        let fees = [("USDT", "0.06"), ("BTC", "0.000001")].map(|(asset, fee)| (asset.into(), fee.into()));
        let order = v1::Order { fees: fees.into(), ..v1::Order::default() };

        assert!(order_columns(&order.into()).contains(&("fees", "0.000001 BTC; 0.06 USDT".into())));
    }
}
