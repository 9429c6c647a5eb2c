//! Requests of a trader to the log: authorise, repeat, cancel and replace orders, alone or in a batch.
//!
//! `ACCOUNT` is the account whose orders the traders send to the exchange themselves. `want` draws a new
//! order, and `self.wanted` has the latest ones.

use rand::RngExt;
use rand::seq::IndexedRandom;
use rust_decimal::Decimal;
use tokio::time::sleep;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::{STALL_MS, Trader};
use crate::clients::orders::Alive;
use crate::clients::orders::convert::{self, ACCOUNT, gateway, new_order};
use crate::clients::orders::exchange::Signing;
use crate::clock::now_ns;
use crate::judge::orders::record::{CallOutcome, CancelCall, Order, OrderRequest, OrderTerms, OrderView};

/// Time for which an order may be held while a switch forbids it.
pub(super) const HOLD_MS: u64 = 5_000;

impl Trader {
    /// Authorises a new order and sends it.
    pub(super) async fn trade(&mut self, token: u64) {
        let wanted = self.want(ACCOUNT, token);
        let hold_ms = if self.random.random_ratio(1, 8) { HOLD_MS } else { 0 };
        self.ask(wanted, hold_ms).await;
    }

    /// Repeats an earlier request by its key, under the current token. Requests without an answer come first.
    pub(super) async fn ask_again(&mut self, token: u64) {
        if let Some(wanted) = self.doubtful.pop() {
            return self.settle_doubt(OrderTerms { token, ..wanted }).await;
        }
        let Some(wanted) = self.wanted.choose(&mut self.random).cloned() else { return };
        if wanted.account == ACCOUNT {
            self.ask(OrderTerms { token, ..wanted }, 0).await;
        }
    }

    /// Requests a different order under a key that is taken.
    pub(super) async fn ask_for_another(&mut self, token: u64) {
        let Some(wanted) = self.wanted.choose(&mut self.random).cloned() else { return };
        if wanted.account == ACCOUNT {
            let quantity = wanted.quantity + Decimal::new(1, 3);
            self.ask(OrderTerms { token, quantity, ..wanted }, 0).await;
        }
    }

    /// Requests an order under an old token, or under another strategy's lease.
    pub(super) async fn ask_wrongly(&mut self, token: u64) {
        let mut wanted = self.want(ACCOUNT, self.old.unwrap_or(token));
        if self.random.random_ratio(1, 4) {
            wanted.lease = "desk-0".to_owned();
        }
        self.ask(wanted, 0).await;
    }

    /// Requests an order, and sends it if this request authorised it. An order that already existed is never
    /// sent again.
    async fn ask(&mut self, wanted: OrderTerms, hold_ms: u64) {
        match self.authorize(wanted.clone(), hold_ms).await {
            CallOutcome::Answer { value: Order { shown, existing: false }, .. }
                if shown.authorized_serial.is_some() =>
            {
                self.stall_at_times().await;
                self.send_at_times(&shown).await;
            }
            CallOutcome::Unknown => self.doubtful.push(wanted),
            _ => {}
        }
    }

    /// Repeats a request without an answer, and reports the order as not sent. It certainly never was,
    /// because no trader knew that it was authorised.
    async fn settle_doubt(&mut self, wanted: OrderTerms) {
        match self.authorize(wanted.clone(), 0).await {
            CallOutcome::Answer { value: Order { shown, .. }, .. } if shown.authorized_serial.is_some() => {
                let report = convert::report_of(&shown.client_order_id);
                self.tell(v1::OrderReport { not_sent: true, ..report }).await;
            }
            CallOutcome::Unknown => self.doubtful.push(wanted),
            _ => {}
        }
    }

    async fn authorize(&mut self, wanted: OrderTerms, hold_ms: u64) -> CallOutcome<Order> {
        let order = Some(new_order(&wanted, hold_ms));
        let request_id = self.caller.request_id();
        let request = v1::AuthorizeRequest { order, request_id: request_id.into() };

        let invoked_ns = now_ns();
        let authorize = async |channel| OrderServiceClient::new(channel).authorize(request.clone()).await;
        let (node, got) = self.caller.call(authorize).await;
        let got = got.map(|response| answered(response.order, response.existing));
        self.note(OrderRequest { node, invoked_ns, wanted, replaces: None, got: got.clone() });
        got
    }

    /// Records a request for the judge. If it shows that the present lease is lost, the trader gives that up.
    pub(super) fn note(&mut self, asked: OrderRequest) {
        tracing::debug!(?asked, "asked");
        if let CallOutcome::Refused { reasons, .. } = &asked.got
            && reasons.iter().any(|reason| matches!(reason.as_str(), "FENCED" | "EXPIRED"))
        {
            let has_present_token = self.held.is_some_and(|held| held.token == asked.wanted.token);
            if has_present_token && asked.wanted.lease == self.lease {
                self.held = None;
            }
        }
        self.load.record.lock().asked.push(asked);
    }

    /// Submits several orders at once, for the account whose orders traders do not send.
    pub(super) async fn batch(&mut self, token: u64) {
        let count = self.random.random_range(2..=4);
        let wanted: Vec<OrderTerms> =
            (0..count).map(|_| self.want(gateway(&self.load.plan), token)).collect();
        let orders = wanted.iter().map(|wanted| new_order(wanted, 0)).collect();
        let request = v1::SubmitBatchRequest { orders, request_id: self.caller.request_id().into() };

        let invoked_ns = now_ns();
        let submit = async |channel| OrderServiceClient::new(channel).submit_batch(request.clone()).await;
        let (node, got) = self.caller.call(submit).await;

        // The judge sees each order of the batch as a request of its own.
        for (at, wanted) in wanted.into_iter().enumerate() {
            let got = match &got {
                CallOutcome::Answer { at_ns, value } => match &value.results[at] {
                    v1::OrderResult { order: Some(order), existing, .. } => {
                        CallOutcome::Answer { at_ns: *at_ns, value: answered(Some(order.clone()), *existing) }
                    }
                    v1::OrderResult { denials, .. } => {
                        let reasons = denials.iter().map(|denial| denial.reason.clone()).collect();
                        CallOutcome::Refused { at_ns: *at_ns, reasons }
                    }
                },
                CallOutcome::Refused { at_ns, reasons } => {
                    CallOutcome::Refused { at_ns: *at_ns, reasons: reasons.clone() }
                }
                CallOutcome::NotRun => CallOutcome::NotRun,
                CallOutcome::Unknown => CallOutcome::Unknown,
            };
            self.remember(&wanted, &got);
            self.note(OrderRequest { node, invoked_ns, wanted, replaces: None, got });
        }
    }

    /// Cancels an order of the strategy, whichever trader sent it.
    pub(super) async fn cancel(&mut self, token: u64) {
        let Some(alive) = self.an_order_alive() else { return };
        if let Some(signing) = self.ask_to_cancel(&alive, token).await {
            self.stall_at_times().await;
            self.send_cancel(&alive, signing).await;
        }
    }

    /// Requests a cancel. Returns the data to sign if it was authorised.
    pub(super) async fn ask_to_cancel(&mut self, alive: &Alive, token: u64) -> Option<Signing> {
        let invoked_ns = now_ns();
        let request = v1::CancelRequest {
            which: Some(v1::cancel_request::Which::ClientOrderId(alive.client_order_id.clone())),
            lease: self.lease.clone(),
            token,
            request_id: self.caller.request_id().into(),
        };
        let cancel = async |channel| OrderServiceClient::new(channel).cancel(request.clone()).await;
        let (node, got) = self.caller.call(cancel).await;

        let signing = got.answer().map(|response| Signing {
            timestamp_ms: response.timestamp_ms.unwrap_or_default(),
            window_ms: response.window_ms.unwrap_or_default(),
        });

        let got = got.map(|response| response.header.unwrap_or_default().serial);
        let client_order_id = alive.client_order_id.clone();
        let lease = self.lease.clone();
        let asked = CancelCall { node, invoked_ns, client_order_id, lease, token, got };
        tracing::debug!(?asked, "cancel");
        self.load.record.lock().cancels.push(asked);
        signing
    }

    /// Replaces an order by another.
    pub(super) async fn replace(&mut self, token: u64) {
        let Some(alive) = self.an_order_alive() else { return };
        let (wanted, got) = self.ask_to_replace(&alive, ACCOUNT, token).await;
        match got {
            CallOutcome::Answer { value: Order { shown, existing: false }, .. } => {
                let OrderView { timestamp_ms, window_ms, .. } = shown;
                // The replacement authorises both requests, so the cancel is signed with the new order's
                // timestamp and window.
                self.send_cancel(&alive, Signing { timestamp_ms, window_ms }).await;
                self.send_at_times(&shown).await;
            }
            CallOutcome::Unknown => self.doubtful.push(wanted),
            _ => {}
        }
    }

    pub(super) async fn ask_to_replace(
        &mut self,
        alive: &Alive,
        account: &str,
        token: u64,
    ) -> (OrderTerms, CallOutcome<Order>) {
        let mut wanted = self.want(account, token);
        if wanted.symbol != alive.symbol {
            // A price for the other symbol would not fit this one.
            wanted.symbol = alive.symbol.clone();
            wanted.order_type = "MARKET".to_owned();
            wanted.time_in_force = String::new();
            wanted.price = None;

            // `want` has remembered the terms before this change.
            self.wanted.pop();
            self.wanted.push(wanted.clone());
        }

        let request = v1::ReplaceRequest {
            which: Some(v1::replace_request::Which::ClientOrderId(alive.client_order_id.clone())),
            order: Some(new_order(&wanted, 0)),
            request_id: self.caller.request_id().into(),
        };
        let invoked_ns = now_ns();
        let replace = async |channel| OrderServiceClient::new(channel).replace(request.clone()).await;
        let (node, got) = self.caller.call(replace).await;

        let got = got.map(|response| answered(response.order, response.existing));
        let replaces = Some(alive.client_order_id.clone());
        self.note(OrderRequest { node, invoked_ns, wanted: wanted.clone(), replaces, got: got.clone() });
        (wanted, got)
    }

    /// Sometimes pauses between an authorisation and its use, so that the lease can be lost in between.
    pub(super) async fn stall_at_times(&mut self) {
        if self.random.random_ratio(1, 12) {
            sleep(std::time::Duration::from_millis(self.random.random_range(STALL_MS))).await;
        }
    }
}

pub(super) fn answered(order: Option<v1::Order>, existing: bool) -> Order {
    Order { shown: convert::shown(order.unwrap_or_default()), existing }
}
