//! Orders and switches. Each method chooses the failover that is safe for its request.
//!
//! The cluster sends the orders of a *gateway* account to the exchange. For a *direct* account it only
//! authorises them, and the bot sends them. *Flatten* closes positions.

use bytes::Bytes;

use crate::failover::Hedge;
use crate::{Client, Error, request_id, v1};

/// Returns a new idempotency key for an order. It begins with a timestamp, so it never fills the key store.
pub fn order_key() -> String {
    uuid::Uuid::now_v7().to_string()
}

/// Orders. If a node is silent for 0.5 s, a node with a quorum gets the request as well. Its key keeps an
/// order from being placed twice. A refusal then counts as [`Error::Unknown`]: the silent node can still
/// execute its copy, until the lease ends.
///
/// An empty `request_id` is replaced by a new one. To repeat a request after [`Error::Unknown`], set your
/// own.
impl Client {
    /// Submits an order of a gateway account. Returns once it is authorised or held, not when the exchange
    /// has answered.
    ///
    /// After [`Error::Unknown`], submit the same order again: under the same key it is placed at most once.
    pub async fn submit(&self, order: v1::NewOrder) -> Result<v1::SubmitResponse, Error> {
        self.check_version_for(&order).await?;
        let request = &v1::SubmitRequest { order: Some(order), request_id: request_id() };
        let call = |node| async move { Self::orders(node).submit(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Authorises an order of a direct account. The bot then sends it to the exchange, and
    /// [reports](Self::report) the answer.
    pub async fn authorize(&self, order: v1::NewOrder) -> Result<v1::AuthorizeResponse, Error> {
        self.check_version_for(&order).await?;
        let request = &v1::AuthorizeRequest { order: Some(order), request_id: request_id() };
        let call = |node| async move { Self::orders(node).authorize(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Submits an OCO list of a gateway account, as [`Self::submit`] does an order.
    pub async fn submit_oco(&self, request: v1::OcoRequest) -> Result<v1::OcoResponse, Error> {
        self.check_version().await?;
        let request = &v1::OcoRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::orders(node).submit_oco(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Authorises an OCO list of a direct account. The bot then sends it to the exchange, and reports each
    /// leg.
    pub async fn authorize_oco(&self, request: v1::OcoRequest) -> Result<v1::OcoResponse, Error> {
        self.check_version().await?;
        let request = &v1::OcoRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::orders(node).authorize_oco(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Checks an order against all controls, and places nothing. Fails as its submission would.
    pub async fn check_order(&self, order: v1::NewOrder) -> Result<v1::CheckOrderResponse, Error> {
        self.check_version_for(&order).await?;
        let request = &v1::CheckOrderRequest { order: Some(order) };
        let call = |node| async move { Self::orders(node).check(request.clone()).await };
        self.call_hedged(Hedge::Read, call).await
    }

    /// Authorises the cancel of an order, or of the whole list of which it is a leg.
    pub async fn cancel(&self, request: v1::CancelRequest) -> Result<v1::CancelResponse, Error> {
        let request = &v1::CancelRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::orders(node).cancel(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Cancels an order and submits another one in its place. Both are authorised or neither.
    pub async fn replace(&self, request: v1::ReplaceRequest) -> Result<v1::ReplaceResponse, Error> {
        if let Some(order) = &request.order {
            self.check_version_for(order).await?;
        }
        let request = &v1::ReplaceRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::orders(node).replace(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Changes the quantity or the price of a limit order on futures, and waits for the exchange. Check
    /// `amendment.state` of the response: the exchange can refuse it.
    ///
    /// It goes to one node only, which has just answered: a silent node could execute it much later, and undo
    /// a later amendment.
    pub async fn amend(&self, request: v1::AmendRequest) -> Result<v1::AmendResponse, Error> {
        let request = &v1::AmendRequest { request_id: or_new(request.request_id), ..request };
        self.call_repeatable(|node| async move { Self::orders(node).amend(request.clone()).await }).await
    }

    /// Moves funds to the isolated margin of a futures position. Check `added` of the response: the exchange
    /// can refuse it.
    ///
    /// It is never repeated, because each copy would add the amount. After [`Error::Unknown`], read the
    /// position before you try again.
    pub async fn add_margin(&self, request: v1::AddMarginRequest) -> Result<v1::AddMarginResponse, Error> {
        let request = &request;
        self.call(|node| async move { Self::venues(node).add_margin(request.clone()).await }).await
    }

    /// Reports the answers of an exchange about orders of a direct account.
    pub async fn report(&self, request: v1::ReportRequest) -> Result<v1::ReportResponse, Error> {
        let request = &v1::ReportRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::orders(node).report(request.clone()).await };
        self.call_hedged(Hedge::Order, call).await
    }

    /// Returns an order that was ever recorded. Linearizable.
    pub async fn get_order(&self, which: v1::get_order_request::Which) -> Result<v1::Order, Error> {
        let request = &v1::GetOrderRequest { which: Some(which) };
        let call = |node| async move { Self::orders(node).get(request.clone()).await };
        Ok(self.call_hedged(Hedge::Read, call).await?.order.unwrap_or_default())
    }

    /// Returns a page of orders, the newest first.
    pub async fn list_orders(&self, request: v1::ListOrdersRequest) -> Result<v1::ListOrdersResponse, Error> {
        let request = &request;
        let call = |node| async move { Self::orders(node).list(request.clone()).await };
        self.call_hedged(Hedge::Read, call).await
    }
}

/// Switches. A request that stops trading goes to the next node as well when one is silent. A request that
/// may resume trading goes only to one node, which has just answered: a silent node could execute it much
/// later, and undo a stop.
impl Client {
    /// Refuses the entries of a scope and cancels the resting ones, or freezes or flattens it. With `flatten`
    /// it goes to one node only: a late copy would close new positions.
    pub async fn stop(&self, request: v1::StopRequest) -> Result<v1::StopResponse, Error> {
        let request = &v1::StopRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::config(node).stop(request.clone()).await };
        if request.flatten { self.call_repeatable(call).await } else { self.call_any(call).await }
    }

    /// Lifts the controls that [`Client::stop`] has set in a scope, and returns those that are left.
    pub async fn resume(&self, request: v1::ResumeRequest) -> Result<v1::ResumeResponse, Error> {
        let request = &v1::ResumeRequest { request_id: or_new(request.request_id), ..request };
        self.call(|node| async move { Self::config(node).resume(request.clone()).await }).await
    }

    /// Engages or releases a kill switch. With `flatten` it goes to one node only: a late copy would close
    /// new positions.
    pub async fn set_kill_switch(
        &self,
        request: v1::SetKillSwitchRequest,
    ) -> Result<v1::SetKillSwitchResponse, Error> {
        if request.flatten {
            self.check_version().await?;
        }

        let request = &v1::SetKillSwitchRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::config(node).set_kill_switch(request.clone()).await };

        // A late copy of a plain engagement only stops trading. That of a flatten or a release could do harm,
        // so each goes to one node, and only the flatten moves on after a broken connection.
        match (request.engaged, request.flatten) {
            (true, false) => self.call_any(call).await,
            (true, true) => self.call_repeatable(call).await,
            (false, _) => self.call(call).await,
        }
    }

    /// Returns the market orders that a kill switch with `flatten` would send now, and sends none.
    pub async fn plan_flatten(&self, subject: v1::Subject) -> Result<v1::PlanFlattenResponse, Error> {
        let request = &v1::PlanFlattenRequest { subject: Some(subject) };
        let call = |node| async move { Self::config(node).plan_flatten(request.clone()).await };
        self.call_hedged(Hedge::Read, call).await
    }

    /// Sets a trading mode. Only `Halted` counts as a stop: any other mode may allow more than the current
    /// one.
    pub async fn set_mode(&self, request: v1::SetModeRequest) -> Result<v1::SetModeResponse, Error> {
        let request = &v1::SetModeRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::config(node).set_mode(request.clone()).await };
        if request.mode() == v1::TradingMode::Halted {
            self.call_any(call).await
        } else {
            self.call(call).await
        }
    }

    /// Forces the circuit breaker of a venue open, or resets it.
    pub async fn set_breaker(&self, request: v1::SetBreakerRequest) -> Result<v1::SetBreakerResponse, Error> {
        let request = &v1::SetBreakerRequest { request_id: or_new(request.request_id), ..request };
        let call = |node| async move { Self::config(node).set_breaker(request.clone()).await };
        // Opening the breaker only stops trading, so several nodes can get it. A reset goes to one.
        if request.forced_open { self.call_any(call).await } else { self.call(call).await }
    }
}

/// Returns the caller's request id, or a new one if it is empty.
fn or_new(id: Bytes) -> Bytes {
    if id.is_empty() { request_id() } else { id }
}
