//! Reads what the API key itself may do. `canWithdraw` of the account does not tell that.

use hyper::Method;
use serde::Deserialize;

use super::account::Account;
use crate::ReadError;
use crate::binance::transport::{describe, request};
use crate::breaker::Purpose;

const PATH: &str = "/sapi/v1/account/apiRestrictions";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Restrictions {
    enable_withdrawals: bool,
}

impl Account {
    /// See [`Exchange::may_withdraw`](crate::Exchange::may_withdraw).
    pub(super) async fn read_withdrawal_permission(&self) -> Result<bool, ReadError> {
        let session = &self.session;
        if !session.transport.has_wallet() {
            return Ok(false);
        }

        let build = || request(Method::GET, PATH, &session.query_with_time(Vec::new())?, Some(&session.key));
        let sent = session.transport.send(Purpose::Wallet, build).await;
        let reply = sent.map_err(|failure| describe(Purpose::Wallet, &failure))?;
        Ok(session.transport.parse::<Restrictions>(&reply)?.enable_withdrawals)
    }
}
