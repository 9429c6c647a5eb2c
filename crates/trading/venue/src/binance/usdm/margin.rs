//! Adds margin to an isolated position.
//!
//! The request has no id, so it must never be sent twice: the exchange would move the amount again.

use domain::orders::report::Report;
use domain::trading::MarginAddition;
use hyper::Method;
use serde_json::Value;

use super::account::Account;
use super::placement::with_window;
use super::stop::number;
use crate::binance::message::{InvalidMessage, parse_json};
use crate::breaker::Purpose;
use crate::exchange::{Answer, Gate, NotSentReason};

const POSITION_MARGIN: &str = "/fapi/v1/positionMargin";

/// The `type` that adds margin. The other one takes it back.
const ADD: &str = "1";

impl Account {
    /// See [`Exchange::add_margin`](crate::Exchange::add_margin).
    pub(super) async fn send_margin(
        &self,
        addition: &MarginAddition,
        window_ms: u64,
        gate: &Gate<'_>,
    ) -> Answer {
        let session = &self.session;
        let parameters = vec![
            ("symbol", addition.symbol.to_string()),
            ("positionSide", addition.position_side.as_str().to_owned()),
            ("amount", addition.amount.to_string()),
            ("type", ADD.to_owned()),
        ];
        let query = || match session.now_ms() {
            Ok(now_ms) => Ok(with_window(parameters, now_ms, window_ms)),
            Err(error) => Err(NotSentReason(error.message)),
        };

        // More margin protects a position, so it is worth a try although other requests have failed.
        let sent = session.send(Purpose::Exit, Method::POST, POSITION_MARGIN, query, gate).await;
        session.classify(sent, confirmation)
    }
}

/// Fails unless the answer states the success. It has nothing to report to the log.
fn confirmation(body: &[u8]) -> Result<Vec<Report>, InvalidMessage> {
    let answer: Value = parse_json(body)?;
    if number(&answer["code"]) == Some(200) { Ok(Vec::new()) } else { Err(InvalidMessage) }
}
