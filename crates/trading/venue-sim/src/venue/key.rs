//! Authenticates requests: API key, timestamp and signature.
//!
//! The check runs before the handler of an endpoint that needs a key. A request that fails gets Binance's
//! error, and no handler runs. Example: with a `recvWindow` of 5,000 ms, a request with the timestamp
//! 12:00:00.000 is valid until 12:00:05.000. A timestamp 1,000 ms or more ahead of the exchange's clock is
//! refused.

use serde::Deserialize;
use serde_json::{Value, json};

use super::Venue;
use super::call::Call;
use super::control::read;
use crate::api::{Act, Endpoint, Operation};
use crate::deviation::Deviation;
use crate::identity::{ACCOUNT, Identity};
use crate::limits::{AHEAD_MS_MAX, RECEIVE_WINDOW_MS_DEFAULT, RECEIVE_WINDOW_MS_MAX};
use crate::params::Params;
use crate::refusal::Refusal;
use crate::signature::Scheme;

/// An API key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) api_key: &'static str,
    pub(crate) account: &'static str,
    pub(crate) uid: u64,
    pub(crate) scheme: Scheme,
    permission: Permission,
    reads_histories: bool,
    /// Shown among the key's permissions. No endpoint withdraws.
    pub(crate) may_withdraw: bool,
}

/// The requests that a key may send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Permission {
    Trade,
    /// Queries and the user data stream only, as for a new key at Binance.
    ReadOnly,
    Revoked,
}

/// The body of `POST /keys`. Missing permissions keep their value.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyChange {
    account: Option<String>,
    /// Both keys of the account by default.
    api_key: Option<String>,
    permission: Option<Permission>,
    /// Whether the key may read the wallet's histories.
    wallet: Option<bool>,
    withdrawals: Option<bool>,
}

impl Key {
    /// Returns the HMAC key and the Ed25519 key of an account, with the permission to trade.
    pub(super) fn both(identity: &Identity) -> [Key; 2] {
        let Identity { account, uid, .. } = *identity;
        let hmac = (identity.api_key, Scheme::Hmac(identity.secret));
        let ed25519 = (identity.ed25519_api_key, Scheme::Ed25519(identity.ed25519_public_key));
        [hmac, ed25519].map(|(api_key, scheme)| Key {
            api_key,
            account,
            uid,
            scheme,
            permission: Permission::Trade,
            reads_histories: true,
            may_withdraw: false,
        })
    }

    pub(crate) fn may_trade(&self) -> bool {
        self.permission == Permission::Trade
    }

    /// Refuses an operation that the key has no permission for. Binance gives the same answer as to an
    /// unknown key.
    pub(super) fn permit(&self, operation: Operation) -> Result<(), Refusal> {
        if operation.reads_history() && !self.reads_histories {
            return Err(Refusal::unknown_api_key());
        }
        match self.permission {
            Permission::Trade => Ok(()),
            Permission::ReadOnly if !operation.needs_trade_permission() => Ok(()),
            Permission::ReadOnly | Permission::Revoked => Err(Refusal::unknown_api_key()),
        }
    }
}

impl Venue {
    /// Returns the key of a signed request, or refuses it. The timestamp must be valid both at arrival and
    /// now, right before the engine.
    pub(super) fn authenticate(
        &self,
        arrived_ms: i64,
        call: &Call,
        endpoint: &Endpoint,
        params: &Params,
    ) -> Result<Key, Refusal> {
        // A session that has logged on needs no key and no signature, except for another logon.
        let by_logon = self.logged_on(call, params).filter(|_| endpoint.operation != Operation::Logon);
        let key = match by_logon {
            Some(key) => key,
            None => self.key_of(call)?,
        };

        let timestamp_ms = params.time_ms("timestamp")?.ok_or_else(|| Refusal::missing("timestamp"))?;
        let window_ms = receive_window_ms(params)?;
        if timestamp_ms >= arrived_ms + AHEAD_MS_MAX {
            return Err(Refusal::ahead_of_time());
        }
        if !self.deviates(Deviation::IgnoreRecvWindow) {
            if arrived_ms - timestamp_ms > window_ms {
                return Err(Refusal::outside_window());
            }

            // A fault can delay the request between its arrival and now.
            if self.now_ms - timestamp_ms > window_ms {
                self.refuse_late(endpoint.operation)?;
            }
        }

        if by_logon.is_none() && !key.scheme.verify(&call.payload, params.need("signature")?) {
            return Err(Refusal::bad_signature());
        }
        Ok(key)
    }

    /// Refuses a request whose window has closed between its arrival and the engine. A futures stop passes if
    /// the setting `window_checked_for_stops` is off.
    fn refuse_late(&self, operation: Operation) -> Result<(), Refusal> {
        match operation {
            Operation::Futures(Act::PlaceAlgoOrder) if !self.futures_rules().window_checked_for_stops => {
                Ok(())
            }
            Operation::Futures(act) if act.counts_orders() => Err(Refusal::outside_engine_window()),
            _ => Err(Refusal::outside_window()),
        }
    }

    /// Returns the key of the session's logon, if the request itself has no key and no signature.
    pub(super) fn logged_on(&self, call: &Call, params: &Params) -> Option<Key> {
        if params.raw("apiKey").is_some() || params.raw("signature").is_some() {
            return None;
        }
        let logon = self.sessions.get(call.session?)?.logon.as_ref()?;
        self.keys.iter().copied().find(|key| key.api_key == logon.api_key)
    }

    /// Returns the account of the request's API key or of its session's logon.
    pub(super) fn account_of(&self, call: &Call) -> Option<&'static str> {
        let by_logon = call.params.as_ref().ok().and_then(|params| self.logged_on(call, params));
        by_logon.or_else(|| self.key_of(call).ok()).map(|key| key.account)
    }

    /// Returns the API key that the request names, or refuses a missing, malformed or unknown one. The
    /// signature is not checked.
    pub(super) fn key_of(&self, call: &Call) -> Result<Key, Refusal> {
        let api_key = match (&call.api_key, call.session) {
            (Some(api_key), _) => api_key,
            // Over WebSocket the key is a parameter. Over REST it is a header.
            (None, Some(_)) => return Err(Refusal::missing("apiKey")),
            (None, None) => return Err(Refusal::bad_api_key()),
        };
        if api_key.is_empty() || !api_key.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(Refusal::bad_api_key());
        }
        self.keys.iter().copied().find(|key| key.api_key == api_key).ok_or_else(Refusal::unknown_api_key)
    }

    /// Returns a key of the account that a request of the control API names, by default of the first one.
    pub(super) fn key_of_account(&self, account: Option<&str>) -> Result<Key, String> {
        let account = account.unwrap_or(ACCOUNT);
        self.keys.iter().copied().find(|key| key.account == account).ok_or_else(|| {
            let known: Vec<&str> = self.accounts.iter().map(|identity| identity.account).collect();
            format!("unknown account {account:?}; the accounts are {}", known.join(", "))
        })
    }

    /// Sets the permission of an account's keys, and returns these keys.
    pub fn change_keys(&mut self, body: &str) -> Result<Value, String> {
        let KeyChange { account, api_key, permission, wallet, withdrawals } = read(body)?;
        if permission.is_none() && wallet.is_none() && withdrawals.is_none() {
            return Err("missing field `permission`, `wallet` or `withdrawals`".into());
        }
        let account = self.key_of_account(account.as_deref())?.account;

        let mut changed = Vec::new();
        for key in self.keys.iter_mut().filter(|key| key.account == account) {
            if api_key.as_ref().is_none_or(|api_key| api_key == key.api_key) {
                key.permission = permission.unwrap_or(key.permission);
                key.reads_histories = wallet.unwrap_or(key.reads_histories);
                key.may_withdraw = withdrawals.unwrap_or(key.may_withdraw);
                changed.push(key.api_key);
            }
        }

        if changed.is_empty() {
            return Err(format!("account {account} has no such API key; GET /identity lists its keys"));
        }
        Ok(json!({"api_keys": changed}))
    }
}

/// Returns the receive window in milliseconds, rounded down.
fn receive_window_ms(params: &Params) -> Result<i64, Refusal> {
    let window = params.amount("recvWindow")?.unwrap_or_else(|| RECEIVE_WINDOW_MS_DEFAULT.into());
    if window > RECEIVE_WINDOW_MS_MAX.into() {
        return Err(Refusal::too_great("recvWindow", RECEIVE_WINDOW_MS_MAX));
    }
    Ok(i64::try_from(window.trunc()).expect("no more than a minute"))
}
