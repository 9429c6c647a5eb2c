//! Applies the [`Network`] to HTTP requests and WebSocket upgrades: delays them, and answers those that it
//! blocks.
//!
//! [`carry`] runs in front of every endpoint of the exchange. The control API is not behind it.

use std::sync::Arc;

use axum::Extension;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse, Response};

use super::Address;
use super::hub::Hub;
use crate::limits::BODY_BYTES_MAX;
use crate::network::{Block, Network};

const RESTRICTED_LOCATION: &str = r#"{"code":0,"msg":"Service unavailable from a restricted location."}"#;

/// Carries a request to the exchange and its answer back.
pub(super) async fn carry(
    State(hub): State<Arc<Hub>>,
    Extension(Address(address)): Extension<Address>,
    request: Request,
    exchange: Next,
) -> Response {
    let (head, body) = request.into_parts();
    let Ok(body) = to_bytes(body, BODY_BYTES_MAX).await else {
        return StatusCode::PAYLOAD_TOO_LARGE.into_response();
    };
    let blocked = blocked(&hub.network.borrow(), &address, &head);
    // In a task of its own, so that a request that was sent is executed even if the client disconnects.
    let carried = tokio::spawn(async move {
        hub.travel().await;
        let response = match blocked {
            Some(response) => response,
            None => exchange.run(Request::from_parts(head, Body::from(body))).await,
        };
        hub.travel().await;
        response
    });
    carried.await.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

/// Returns the answer of the network if the request does not reach the exchange. `Block::Connections` has no
/// answer: the server closes such a connection itself.
fn blocked(network: &Network, address: &str, head: &Parts) -> Option<Response> {
    let page = |status: StatusCode| (status, Html(format!("<h1>{status}</h1>"))).into_response();
    let lacks_length = head.method == Method::POST && !head.headers.contains_key(header::CONTENT_LENGTH);
    match network.block(address) {
        Block::Location => {
            let json = [(header::CONTENT_TYPE, "application/json")];
            Some((StatusCode::UNAVAILABLE_FOR_LEGAL_REASONS, json, RESTRICTED_LOCATION).into_response())
        }
        Block::Websockets if head.headers.contains_key(header::UPGRADE) => Some(page(StatusCode::FORBIDDEN)),
        _ if network.requires_length && lacks_length => Some(page(StatusCode::LENGTH_REQUIRED)),
        _ => None,
    }
}
