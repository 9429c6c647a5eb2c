//! Reads of the desk at the cluster, and of its account in the exchange's ledger.

use serde_json::Value;
use wire::v1;
use wire::v1::account_service_client::AccountServiceClient;
use wire::v1::config_service_client::ConfigServiceClient;
use wire::v1::order_service_client::OrderServiceClient;

use super::Call;
use crate::gateway::IDENTITY;

/// Number of orders in the largest page of a list.
const PAGE_ORDERS_MAX: u32 = 1000;

pub(crate) fn configuration() -> impl Call<v1::ShowResponse> {
    async |node| ConfigServiceClient::new(node).show(v1::ShowRequest {}).await
}

pub(crate) fn switches() -> impl Call<v1::SwitchesResponse> {
    async |node| ConfigServiceClient::new(node).switches(v1::SwitchesRequest {}).await
}

pub(crate) fn positions() -> impl Call<v1::PositionsResponse> {
    async |node| AccountServiceClient::new(node).positions(v1::PositionsRequest::default()).await
}

/// Reads the balances and the findings of the gateway account.
pub(crate) fn balances() -> impl Call<v1::BalancesResponse> {
    async |node| {
        AccountServiceClient::new(node)
            .balances(v1::BalancesRequest { account: IDENTITY.account.into() })
            .await
    }
}

/// Reads one page of orders.
pub(crate) fn orders(request: v1::ListOrdersRequest) -> impl Call<v1::ListOrdersResponse> {
    async move |node| OrderServiceClient::new(node).list(request.clone()).await
}

/// Returns the request for all orders, in the largest pages.
pub(crate) fn every_order() -> v1::ListOrdersRequest {
    v1::ListOrdersRequest { limit: PAGE_ORDERS_MAX, ..Default::default() }
}

/// Returns the orders of all pages of a list. `read` gets one page.
pub(crate) async fn all_pages(
    mut request: v1::ListOrdersRequest,
    mut read: impl AsyncFnMut(v1::ListOrdersRequest) -> v1::ListOrdersResponse,
) -> Vec<v1::Order> {
    let mut orders = Vec::new();
    loop {
        let page = read(request.clone()).await;
        orders.extend(page.orders);
        if page.next_before == 0 {
            return orders;
        }
        request.before = page.next_before;
    }
}

/// Returns the rows of a list in the exchange's ledger that are of the gateway account.
pub(crate) fn rows(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten().filter(|row| row["account"] == IDENTITY.account)
}
