//! Requests of a trader to the exchange, and its reports of the answers to the log: at once or late, once or
//! twice, by itself or through another trader.
//!
//! An order without an answer is queried before it is sent again: the exchange frees a client order id as
//! soon as its order is filled.

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::Value;
use wire::v1;
use wire::v1::order_service_client::OrderServiceClient;

use super::Trader;
use crate::clients::orders::convert::{self, report_of, report_of_shown};
use crate::clients::orders::exchange::{ExchangeReply, Signing, ask};
use crate::clients::orders::{Alive, convert::name};
use crate::clock::now_ns;
use crate::judge::orders::record::{CallOutcome, OrderView, ReportCall};

/// Maximum number of reports in a call: each has at most four facts, and a call 32.
const REPORTS_AT_ONCE: usize = 6;

/// Maximum number of attempts while the exchange does not answer.
const ATTEMPTS_MAX: usize = 6;

/// Maximum number of orders remembered as open.
const ALIVE_MAX: usize = 60;

impl Trader {
    pub(super) fn an_order_alive(&mut self) -> Option<Alive> {
        let alive = self.load.alive.lock();
        let own: Vec<&Alive> = alive.iter().filter(|alive| alive.strategy == self.strategy).collect();
        own.choose(&mut self.random).map(|alive| (*alive).clone())
    }

    /// Sends an authorised order, or sometimes reports it as not sent instead.
    pub(super) async fn send_at_times(&mut self, shown: &OrderView) {
        if self.random.random_ratio(1, 20) {
            let report = v1::OrderReport { not_sent: true, ..report_of(&shown.client_order_id) };
            return self.tell(report).await;
        }
        self.send(shown).await;
    }

    /// Sends an order, and reports each outcome to the log. After a lost answer it queries the order, and
    /// sends it again only if the exchange does not have it. It gives up if the query or all attempts get no
    /// answer.
    async fn send(&mut self, shown: &OrderView) {
        let id = shown.client_order_id.as_str();
        let quantity = shown.quantity.to_string();
        let price = shown.price.map(|price| price.to_string());
        let mut params = vec![
            ("symbol", shown.symbol.as_str()),
            ("side", if shown.is_buy { "BUY" } else { "SELL" }),
            ("type", shown.order_type.as_str()),
            ("quantity", quantity.as_str()),
            ("newClientOrderId", id),
            ("newOrderRespType", "FULL"),
        ];
        params.extend(price.as_deref().map(|price| ("price", price)));
        if !shown.time_in_force.is_empty() {
            params.push(("timeInForce", shown.time_in_force.as_str()));
        }

        // Every attempt is signed with the timestamp and the window that the cluster authorised.
        let signing = Signing { timestamp_ms: shown.timestamp_ms, window_ms: shown.window_ms };
        for _ in 0..ATTEMPTS_MAX {
            match ask("POST", "/api/v3/order", &params, signing).await {
                ExchangeReply::Answer(order) => {
                    let trades = order["fills"].as_array().cloned().unwrap_or_default();
                    return self.learn(&shown.strategy, &shown.symbol, id, &order, &trades).await;
                }
                ExchangeReply::Refused(code, reason) => {
                    let ended = v1::OrderStatus::Rejected.into();
                    let code = code.to_string();
                    return self.tell(v1::OrderReport { ended, code, reason, ..report_of(id) }).await;
                }
                ExchangeReply::Lost => {}
            }

            // The order may have been filled, which frees its id. Sending it again without a query could
            // place it twice.
            let unknown = v1::UnknownCause::Reset.into();
            self.tell(v1::OrderReport { unknown, ..report_of(id) }).await;
            match self.query(&shown.symbol, id).await {
                ExchangeReply::Answer(order) => {
                    return self.learn_all(&shown.strategy, &shown.symbol, id, &order).await;
                }
                // The order never reached the exchange, and a lost request of a trader does not arrive later
                // here.
                ExchangeReply::Refused(..) => {}
                ExchangeReply::Lost => return,
            }
        }
    }

    pub(super) async fn send_cancel(&mut self, alive: &Alive, signing: Signing) {
        let Alive { strategy, symbol, client_order_id: id } = alive;
        let params = [("symbol", symbol.as_str()), ("origClientOrderId", id.as_str())];
        let (cancel, report) = match ask("DELETE", "/api/v3/order", &params, signing).await {
            // Without the filled quantity, the report would free a part of the order that the exchange has
            // filled.
            ExchangeReply::Answer(order) if has_fills(&order) => {
                (v1::CancelOutcome::Done, report_of_shown(id, &order, &[]))
            }
            ExchangeReply::Answer(_) => (v1::CancelOutcome::Done, report_of(id)),
            ExchangeReply::Refused(..) => (v1::CancelOutcome::Refused, report_of(id)),
            ExchangeReply::Lost => (v1::CancelOutcome::Unknown, report_of(id)),
        };
        self.tell(v1::OrderReport { cancel: cancel.into(), ..report }).await;

        if let ExchangeReply::Answer(order) = self.query(symbol, id).await {
            self.learn_all(strategy, symbol, id, &order).await;
        }
    }

    /// Queries an open order and reports its present state.
    pub(super) async fn look(&mut self) {
        let Some(Alive { strategy, symbol, client_order_id: id }) = self.an_order_alive() else { return };
        if let ExchangeReply::Answer(order) = self.query(&symbol, &id).await {
            self.learn_all(&strategy, &symbol, &id, &order).await;
        }
    }

    async fn query(&mut self, symbol: &str, id: &str) -> ExchangeReply {
        let params = [("symbol", symbol), ("origClientOrderId", id)];
        for _ in 0..ATTEMPTS_MAX {
            match ask("GET", "/api/v3/order", &params, Signing::now()).await {
                ExchangeReply::Lost => {}
                reply => return reply,
            }
        }
        ExchangeReply::Lost
    }

    /// Reports an order as the exchange shows it, with all its trades or sometimes without.
    async fn learn_all(&mut self, strategy: &str, symbol: &str, id: &str, order: &Value) {
        let order_id = order["orderId"].to_string();
        let omits_trades = self.random.random_ratio(1, 6);
        let trades = if omits_trades {
            ExchangeReply::Lost
        } else {
            let params = [("symbol", symbol), ("orderId", order_id.as_str())];
            ask("GET", "/api/v3/myTrades", &params, Signing::now()).await
        };

        let trades = match trades {
            ExchangeReply::Answer(trades) => trades.as_array().cloned().unwrap_or_default(),
            ExchangeReply::Refused(..) | ExchangeReply::Lost => Vec::new(),
        };
        self.learn(strategy, symbol, id, order, &trades).await;
    }

    /// Updates the desk's list of open orders from the exchange's answer, and reports the answer.
    async fn learn(&mut self, strategy: &str, symbol: &str, id: &str, order: &Value, trades: &[Value]) {
        let is_alive = matches!(order["status"].as_str(), Some("NEW" | "PARTIALLY_FILLED"));
        {
            let mut all = self.load.alive.lock();
            all.retain(|alive| alive.client_order_id != id);
            if is_alive && all.len() < ALIVE_MAX {
                let (strategy, symbol) = (strategy.to_owned(), symbol.to_owned());
                all.push(Alive { strategy, symbol, client_order_id: id.to_owned() });
            }
        }
        self.tell(report_of_shown(id, order, trades)).await;
    }

    /// Reports at once, or leaves the report in the outbox for any trader. One report in six also gets a
    /// duplicate.
    pub(super) async fn tell(&mut self, report: v1::OrderReport) {
        if self.random.random_ratio(1, 6) {
            self.load.outbox.lock().push(report.clone());
        }
        if self.random.random_ratio(3, 4) {
            self.report(vec![report]).await;
        } else {
            self.load.outbox.lock().push(report);
        }
    }

    /// Reports some of the pending reports of all traders, in random order.
    pub(super) async fn tell_some(&mut self) {
        let mut reports = Vec::new();
        {
            let mut outbox = self.load.outbox.lock();
            while !outbox.is_empty() && reports.len() < REPORTS_AT_ONCE {
                let at = self.random.random_range(0..outbox.len());
                reports.push(outbox.swap_remove(at));
            }
        }
        if !reports.is_empty() {
            self.report(reports).await;
        }
    }

    /// Sends reports in one call, and records the outcome of each for the judge.
    async fn report(&mut self, reports: Vec<v1::OrderReport>) {
        let request_id = self.caller.request_id();
        let request = v1::ReportRequest { reports: reports.clone(), request_id: request_id.into() };
        let invoked_ns = now_ns();
        let report = async |channel| OrderServiceClient::new(channel).report(request.clone()).await;
        let (_, got) = self.caller.call(report).await;

        // A report was accepted if its own result has an order.
        for (at, report) in reports.into_iter().enumerate() {
            let got = match &got {
                CallOutcome::Answer { at_ns, value } if value.results[at].order.is_some() => {
                    CallOutcome::Answer {
                        at_ns: *at_ns,
                        value: value.header.clone().unwrap_or_default().serial,
                    }
                }
                CallOutcome::Answer { at_ns, .. } | CallOutcome::Refused { at_ns, .. } => {
                    CallOutcome::Refused { at_ns: *at_ns, reasons: Vec::new() }
                }
                CallOutcome::NotRun => CallOutcome::NotRun,
                CallOutcome::Unknown => CallOutcome::Unknown,
            };

            // A report that may not have reached the log is sent again later.
            if matches!(got, CallOutcome::NotRun | CallOutcome::Unknown) {
                self.load.outbox.lock().push(report.clone());
            }

            let client_order_id = name(&report).unwrap_or_default().to_owned();
            let told = ReportCall { client_order_id, invoked_ns, got, said: convert::said(&report) };
            tracing::debug!(?told, "told");
            self.load.record.lock().told.push(told);
        }
    }
}

fn has_fills(order: &Value) -> bool {
    order["executedQty"].as_str().is_some_and(|quantity| !convert::number(quantity).is_zero())
}
