//! The columns of an order: one table for the header and the rows of `export`, and for the detail view.
//!
//! Columns are an interface for scripts: never moved or renamed, and new ones are added at the end. Every field of an order is
//! named here, so that a new one does not compile until it has its column.

use tenure_json::order::View;
use wire::v1;

/// Returns the name and the value of each column. Unknown values are empty, flags are separated by spaces. Fills have rows of
/// their own.
pub(super) fn order_columns(order: &View) -> [(&'static str, String); 31] {
    let View {
        order_id,
        key,
        client_order_id,
        venue,
        account,
        strategy,
        algorithm,
        trader,
        symbol,
        side,
        r#type,
        time_in_force,
        quantity,
        price,
        stop_price,
        reduce_only,
        status,
        flags,
        reason,
        filled_quantity,
        venue_order_id,
        lease,
        token,
        authorized_serial,
        serial,
        updated_at,
        timestamp_ms,
        window_ms,
        submitted_at,
        average_price,
        fees,
        fills: _,
    } = order;
    [
        ("order_id", order_id.to_string()),
        ("key", text(key)),
        ("client_order_id", text(client_order_id)),
        ("venue", text(venue)),
        ("account", text(account)),
        ("strategy", text(strategy)),
        ("algorithm", text(algorithm)),
        ("trader", text(trader)),
        ("symbol", text(symbol)),
        ("side", text(side)),
        ("type", text(r#type)),
        ("time_in_force", text(time_in_force)),
        ("quantity", text(quantity)),
        ("price", text(price)),
        ("stop_price", text(stop_price)),
        ("reduce_only", reduce_only.to_string()),
        ("status", text(status)),
        ("flags", flags.join(" ")),
        ("reason", text(reason)),
        ("filled_quantity", filled_quantity.clone()),
        ("venue_order_id", text(venue_order_id)),
        ("lease", text(lease)),
        ("token", text(token)),
        ("authorized_serial", text(authorized_serial)),
        ("serial", serial.to_string()),
        ("updated_at", text(updated_at)),
        ("timestamp_ms", text(timestamp_ms)),
        ("window_ms", text(window_ms)),
        ("submitted_at", text(submitted_at)),
        ("average_price", text(average_price)),
        (
            "fees",
            fees.iter().map(|(asset, amount)| format!("{amount} {asset}")).collect::<Vec<_>>().join("; "),
        ),
    ]
}

pub(super) fn order_column_names() -> Vec<&'static str> {
    order_columns(&v1::Order::default().into()).map(|(name, _)| name).to_vec()
}

fn text(value: &Option<impl ToString>) -> String {
    value.as_ref().map(ToString::to_string).unwrap_or_default()
}
