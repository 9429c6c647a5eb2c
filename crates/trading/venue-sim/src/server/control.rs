//! The HTTP router of the control API: JSON in, JSON out. An invalid request is answered with 400 and an
//! `error`.
//!
//! It serves tests and operators. It has a listener of its own, so that clients of the exchange cannot reach
//! it. The operations are in `venue::control`.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodRouter, get, post};
use serde_json::{Value, json};

use super::hub::Hub;
use crate::limits::CONTROL_BODY_BYTES_MAX;
use crate::venue::Venue;

/// A change to the exchange by its operator. The text is the body of the request.
type Act = fn(&mut Venue, &str) -> Result<Value, String>;

pub(super) fn router(hub: Arc<Hub>) -> Router {
    Router::new()
        .route("/identity", get(identity))
        .route("/ledger", get(ledger))
        .route("/usage", get(usage))
        .route("/faults", act(Venue::arm).get(list_faults).delete(disarm))
        .route("/fill", act(Venue::fill))
        .route("/price", act(Venue::move_price))
        .route("/amend", act(Venue::amend))
        .route("/expire", act(Venue::expire))
        .route("/wipe", act(Venue::wipe))
        .route("/keys", act(Venue::change_keys))
        .route("/order-count", act(Venue::set_order_count))
        .route("/firewall", act(Venue::set_firewall))
        .route("/orders", act(Venue::place_manual_order))
        .route("/deposit", act(Venue::deposit))
        .route("/wallet", act(Venue::change_wallet))
        .route("/halt", act(Venue::halt))
        .route("/maintenance", act(Venue::set_maintenance))
        .route("/settings", act(Venue::change_settings))
        .route("/futures/account", act(Venue::change_futures_account))
        .route("/futures/margin", act(Venue::change_isolated_margin))
        .route("/futures/mark", act(Venue::set_mark_price))
        .route("/futures/funding", act(Venue::pay_funding))
        .route("/futures/liquidate", act(Venue::liquidate))
        .route("/futures/trigger", act(Venue::trigger))
        .route("/futures/income", act(Venue::book_income))
        .route("/futures/age", act(Venue::age_records))
        .route("/futures/expire-listen-key", act(Venue::expire_listen_key))
        .fallback(no_such_path)
        .layer(DefaultBodyLimit::max(CONTROL_BODY_BYTES_MAX))
        .with_state(hub)
}

/// Returns the `POST` route of an operation. It advances the exchange's clock, runs the operation on the
/// body, and answers an error with 400.
fn act(act: Act) -> MethodRouter<Arc<Hub>> {
    post(move |State(hub): State<Arc<Hub>>, body: String| async move {
        let result = hub.with(|venue, now_ms| {
            venue.advance(now_ms);
            act(venue, &body)
        });
        match result {
            Ok(value) => json_response(StatusCode::OK, &value),
            Err(error) => json_response(StatusCode::BAD_REQUEST, &json!({"error": error})),
        }
    })
}

async fn identity(State(hub): State<Arc<Hub>>) -> Response {
    json_response(StatusCode::OK, &hub.with(|venue, _| venue.identity()))
}

async fn ledger(State(hub): State<Arc<Hub>>) -> Response {
    let ledger = hub.with(|venue, now_ms| {
        venue.advance(now_ms);
        venue.ledger()
    });
    json_response(StatusCode::OK, &ledger)
}

async fn usage(State(hub): State<Arc<Hub>>) -> Response {
    json_response(StatusCode::OK, &hub.with(|venue, _| venue.usage()))
}

async fn list_faults(State(hub): State<Arc<Hub>>) -> Response {
    json_response(StatusCode::OK, &hub.with(|venue, _| venue.list_faults()))
}

async fn disarm(State(hub): State<Arc<Hub>>, Query(query): Query<BTreeMap<String, String>>) -> Response {
    let name = query.get("name").map(String::as_str);
    json_response(StatusCode::OK, &hub.with(|venue, _| venue.disarm(name)))
}

async fn no_such_path() -> Response {
    json_response(
        StatusCode::NOT_FOUND,
        &json!({"error": "unknown path; docs/simulated-exchange.md lists all"}),
    )
}

fn json_response(status: StatusCode, value: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], value.to_string()).into_response()
}
