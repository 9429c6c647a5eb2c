//! A request before and after authentication.
//!
//! Each request becomes a [`Call`]. Once its endpoint has accepted it, handlers see it as a
//! [`RequestContext`]. Malformed parameters do not fail here: the request is refused when it is executed.

use serde_json::Value;

use super::key::Key;
use crate::api::{Endpoint, FUTURES_PATH, by_method, by_path};
use crate::engine::Product;
use crate::fault::RequestFacts;
use crate::ledger::RequestRow;
use crate::params::Params;
use crate::refusal::Refusal;
use crate::signature::payload;

/// The parameters that name the order or the list of a request. The first one that the request has counts.
const CLIENT_ORDER_ID: &[&str] =
    &["origClientOrderId", "listClientOrderId", "newClientOrderId", "clientAlgoId"];

/// An accepted request, as the handlers see it.
pub(crate) struct RequestContext<'a> {
    pub(crate) product: Product,
    pub(crate) params: &'a Params,
    /// The API key of a signed request.
    pub(crate) key: Option<Key>,
    /// The id of the WebSocket session, if the request came over one.
    pub(crate) session: Option<u64>,
}

impl RequestContext<'_> {
    pub(crate) fn account(&self) -> &'static str {
        self.known_key().account
    }

    pub(crate) fn uid(&self) -> u64 {
        self.known_key().uid
    }

    /// Returns the API key. Panics for an endpoint that requires none.
    pub(crate) fn known_key(&self) -> Key {
        self.key.expect("a signed endpoint requires an API key")
    }
}

/// A request as it arrived.
#[derive(Debug)]
pub struct Call {
    pub(super) product: Product,
    pub(super) address: String,
    /// The method and path, or the method of the WebSocket API.
    pub(super) name: String,
    method: Option<String>,
    pub(super) path: Option<String>,
    ws_method: Option<String>,
    /// `None` if no endpoint has this path or method.
    pub(super) endpoint: Option<&'static Endpoint>,
    pub(super) params: Result<Params, Refusal>,
    leg_client_order_ids: Vec<String>,
    pub(super) api_key: Option<String>,
    /// The text that the signature must cover.
    pub(super) payload: String,
    pub(super) session: Option<u64>,
}

impl std::fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.operation)
    }
}

impl Call {
    /// Creates a REST request. `query` and `body` are still encoded.
    pub fn rest(
        address: &str,
        method: &str,
        path: &str,
        query: &str,
        body: &str,
        api_key: Option<&str>,
    ) -> Call {
        let params = Params::from_form(query, body);
        let is_futures = path.starts_with(FUTURES_PATH);
        Call {
            product: if is_futures { Product::Futures } else { Product::Spot },
            address: address.into(),
            name: format!("{method} {path}"),
            method: Some(method.into()),
            path: Some(path.into()),
            ws_method: None,
            endpoint: by_path(method, path),
            leg_client_order_ids: params.as_ref().map(leg_client_order_ids).unwrap_or_default(),
            params,
            api_key: api_key.map(str::to_owned),
            payload: payload(query, body),
            session: None,
        }
    }

    /// Creates a request of the WebSocket API of spot.
    pub fn ws(address: &str, session: u64, method: &str, params: Option<&Value>) -> Call {
        Call::ws_of(Product::Spot, address, session, method, params)
    }

    /// Creates a request of a product's WebSocket API.
    pub fn ws_of(
        product: Product,
        address: &str,
        session: u64,
        method: &str,
        params: Option<&Value>,
    ) -> Call {
        let params = Params::from_json(params);
        let sent = params.as_ref().ok();
        Call {
            product,
            address: address.into(),
            name: method.into(),
            method: None,
            path: None,
            ws_method: Some(method.into()),
            endpoint: by_method(product, method),
            api_key: sent.and_then(|params| params.raw("apiKey")).map(str::to_owned),
            payload: sent.map(Params::payload).unwrap_or_default(),
            leg_client_order_ids: sent.map(leg_client_order_ids).unwrap_or_default(),
            params,
            session: Some(session),
        }
    }

    /// Returns the unchecked value of the first of these parameters that the request has.
    pub(super) fn raw(&self, names: &[&str]) -> Option<&str> {
        let params = self.params.as_ref().ok()?;
        names.iter().find_map(|name| params.raw(name))
    }

    /// Returns the request weight that Binance documents; 1 for an unknown endpoint or malformed parameters.
    pub(super) fn weight(&self) -> u32 {
        match (self.endpoint, &self.params) {
            (Some(endpoint), Ok(params)) => endpoint.weight(params),
            _ => 1,
        }
    }

    pub(super) fn weighs_only_if_refused(&self) -> bool {
        self.endpoint.is_some_and(|endpoint| endpoint.operation.weighs_only_if_refused())
    }

    /// Returns the properties of the request that a fault can match.
    pub(super) fn facts(&self, account: Option<&'static str>) -> RequestFacts<'_> {
        RequestFacts {
            account,
            method: self.method.as_deref(),
            path: self.path.as_deref(),
            ws_method: self.ws_method.as_deref(),
            symbol: self.raw(&["symbol"]),
            client_order_id: self.raw(CLIENT_ORDER_ID),
            leg_client_order_ids: &self.leg_client_order_ids,
            params: self.params.as_ref().ok(),
            address: &self.address,
        }
    }

    /// Returns the request's row for the ledger. The ledger assigns the number, and adds the result after the
    /// execution.
    pub(super) fn row(
        &self,
        arrived_ms: i64,
        account: Option<&'static str>,
        fault: Option<String>,
    ) -> RequestRow {
        let text = |names: &[&str]| self.raw(names).map(str::to_owned);
        RequestRow {
            number: 0,
            arrived_ms,
            address: self.address.clone(),
            account,
            door: self.name.clone(),
            symbol: text(&["symbol"]),
            client_order_id: text(CLIENT_ORDER_ID),
            leg_client_order_ids: self.leg_client_order_ids.clone(),
            order_id: text(&["orderId", "cancelOrderId", "algoId"]),
            side: text(&["side"]),
            order_type: text(&["type"]),
            quantity: text(&["quantity", "quoteOrderQty"]),
            price: text(&["price"]),
            timestamp: text(&["timestamp"]),
            receive_window: text(&["recvWindow"]),
            fault,
            executed_ms: None,
            status: None,
            code: None,
        }
    }
}

/// Returns the client order ids of the legs of a list, or of the orders of a batch.
fn leg_client_order_ids(params: &Params) -> Vec<String> {
    let legs = ["aboveClientOrderId", "stopClientOrderId", "belowClientOrderId", "limitClientOrderId"];
    let of_list = legs.into_iter().filter_map(|name| params.raw(name));

    // A batch of new orders is a JSON list of objects, and a batch of cancels is a list of client order ids.
    // Clients also send the name of the latter in lower case.
    let batches = ["batchOrders", "origClientOrderIdList", "origclientorderidlist"];
    let batch = batches.into_iter().find_map(|name| params.raw(name));
    let batch: Vec<Value> = batch.and_then(|list| serde_json::from_str(list).ok()).unwrap_or_default();
    let of_batch = batch.iter().filter_map(|order| order.as_str().or(order["newClientOrderId"].as_str()));
    of_list.chain(of_batch).map(str::to_owned).collect()
}
