//! The histories of an account's wallet: deposits, withdrawals, and conversions of *dust*, which is a balance
//! too small to trade.
//!
//! The wallet (`/sapi`) is a service with rate limits of its own, and the test networks do not have it. Its
//! failures and refusals must never stop trading. A history that the host or the key does not allow counts as
//! empty.

use std::time::UNIX_EPOCH;

use domain::trading::Total;
use domain::trading::balance::Transfer;
use futures_util::future::join3;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::account::Account;
use super::errors;
use crate::binance::message::{InvalidMessage, parse};
use crate::binance::refusal::Refusal;
use crate::binance::row::{self, Row};
use crate::binance::transport::{describe, request};
use crate::breaker::Purpose;
use crate::exchange::Signal;
use crate::limits::READ_TIMEOUT;
use crate::queries::{WalletEntry, WalletHistory};

const DEPOSITS: &str = "/sapi/v1/capital/deposit/hisrec";
const WITHDRAWALS: &str = "/sapi/v1/capital/withdraw/history";
const DUST: &str = "/sapi/v1/asset/dribblet";

/// Statuses of a deposit that is in the balance: successful, and credited but not yet free for withdrawal.
const CREDITED: [u8; 2] = [1, 6];

/// Statuses of a withdrawal whose amount has come back: canceled, rejected and failed.
const REFUNDED: [u8; 3] = [1, 3, 5];

/// The asset that dust becomes, unless the conversion names another.
const DUST_TARGET: &str = "BNB";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Deposit {
    coin: String,
    amount: String,
    status: u8,
    insert_time: Time,
    complete_time: Option<Time>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Withdrawal {
    coin: String,
    amount: String,
    transaction_fee: Option<String>,
    status: u8,
    apply_time: Time,
}

#[derive(Default, Deserialize)]
struct DustLog {
    #[serde(rename = "userAssetDribblets")]
    conversions: Option<Vec<Row>>,
}

/// The conversion of the dust of several assets into one.
#[derive(Deserialize)]
struct Conversion {
    #[serde(rename = "totalTransferedAmount")]
    received: String,
    #[serde(rename = "totalServiceChargeAmount")]
    fee: String,
    #[serde(rename = "userAssetDribbletDetails")]
    parts: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Dust {
    from_asset: String,
    target_asset: Option<String>,
    amount: String,
    operate_time: Time,
}

/// A time of the wallet: milliseconds since 1970 as a number or a text, or a date and time in UTC.
#[derive(Deserialize)]
#[serde(untagged)]
enum Time {
    Number(i64),
    Text(String),
}

impl Account {
    /// See [`Queries::wallet_history`](crate::Queries::wallet_history).
    pub(super) async fn read_wallet(&self, since_ms: i64) -> WalletHistory {
        let mut history = WalletHistory::default();
        if !self.session.transport.has_wallet() {
            return history;
        }

        let (deposits, withdrawals, dust) = join3(
            self.read_history::<Vec<Row>>(DEPOSITS, since_ms),
            self.read_history::<Vec<Row>>(WITHDRAWALS, since_ms),
            self.read_history::<DustLog>(DUST, since_ms),
        )
        .await;

        let lists = [
            deposits.map(|rows| row::convert(&rows, DEPOSITS, Deposit::entries)),
            withdrawals.map(|rows| row::convert(&rows, WITHDRAWALS, Withdrawal::entries)),
            dust.map(|log| row::convert(&log.conversions.unwrap_or_default(), DUST, Conversion::entries)),
        ];

        // A history that has failed must not hide the entries of the others.
        for list in lists {
            match list {
                Ok(entries) => history.entries.extend(entries.into_iter().flatten()),
                Err(cause) => history.failure = Some(cause),
            }
        }

        history.entries.sort_by_key(|entry| entry.transfer.venue_ms);
        history
    }

    /// Reads the newest page of one history, once. Fails with the cause if a later attempt could succeed.
    async fn read_history<T: DeserializeOwned + Default>(
        &self,
        path: &str,
        since_ms: i64,
    ) -> Result<T, String> {
        let build = || {
            let now_ms = self.session.transport.clock.now_ms().unwrap_or(since_ms);
            let range = vec![("startTime", since_ms.to_string()), ("endTime", now_ms.to_string())];
            request(Method::GET, path, &self.session.query_with_time(range)?, Some(&self.session.key))
        };
        let reply = match timeout(READ_TIMEOUT, self.session.transport.send(Purpose::Wallet, build)).await {
            Ok(sent) => sent.map_err(|failure| describe(Purpose::Wallet, &failure).message)?,
            Err(_) => return Err(format!("the exchange did not answer {path} in time")),
        };

        if Refusal::from_reply(&reply).is_some_and(|refusal| is_not_allowed(&refusal)) {
            return Ok(T::default());
        }
        self.session.transport.parse(&reply).map_err(|error| error.message)
    }
}

/// Returns whether a refusal will last: the host has no such history, or the key may not read it.
fn is_not_allowed(refusal: &Refusal) -> bool {
    // `Healthy` is the signal of an ordinary refusal with one of Binance's codes.
    refusal.status == StatusCode::NOT_FOUND
        || matches!(errors::signal(refusal), Signal::Healthy | Signal::Unauthorized | Signal::Blocked(_))
}

impl Deposit {
    /// Returns the deposit if it is in the balance, and else nothing.
    fn entries(self) -> Result<Vec<WalletEntry>, InvalidMessage> {
        if !CREDITED.contains(&self.status) {
            return Ok(Vec::new());
        }

        // A deposit is listed from its first sight on, which can be hours before it is credited.
        let completed_ms = self.complete_time.and_then(|time| time.ms().ok()).unwrap_or_default();
        let venue_ms = self.insert_time.ms()?.max(completed_ms);
        Ok(vec![entry(venue_ms, &self.coin, parse(&self.amount)?, Total::ZERO)?])
    }
}

impl Withdrawal {
    /// Returns the withdrawal, and its refund if it has one. The history has no time for the refund.
    fn entries(self) -> Result<Vec<WalletEntry>, InvalidMessage> {
        let venue_ms = self.apply_time.ms()?;
        let amount: Total = parse(&self.amount)?;
        let fee = self.transaction_fee.as_deref().map_or(Ok(Total::ZERO), parse)?;

        let mut entries = vec![entry(venue_ms, &self.coin, amount.negated(), fee)?];
        if REFUNDED.contains(&self.status) {
            entries.push(entry(venue_ms, &self.coin, amount, fee.negated())?);
        }
        Ok(entries)
    }
}

impl Conversion {
    /// Returns an entry for each asset that was given, and one for the asset that was received.
    fn entries(self) -> Result<Vec<WalletEntry>, InvalidMessage> {
        let mut entries = row::convert(&self.parts, DUST, |dust: Dust| {
            let venue_ms = dust.operate_time.ms()?;
            let given: Total = parse(&dust.amount)?;
            entry(venue_ms, &dust.from_asset, given.negated(), Total::ZERO)
        });

        // The time and the received asset are taken from the first part that can be parsed.
        let first: Dust = self.parts.iter().find_map(|part| part.parse().ok()).ok_or(InvalidMessage)?;
        let target = first.target_asset.as_deref().unwrap_or(DUST_TARGET);
        entries.push(entry(first.operate_time.ms()?, target, parse(&self.received)?, parse(&self.fee)?)?);
        Ok(entries)
    }
}

/// Returns a change of one balance. A negative `amount` has left the account.
fn entry(venue_ms: i64, asset: &str, amount: Total, fee: Total) -> Result<WalletEntry, InvalidMessage> {
    Ok(WalletEntry { transfer: Transfer { venue_ms, asset: parse(asset)?, amount }, fee })
}

impl Time {
    /// Returns the time in milliseconds since 1970.
    fn ms(&self) -> Result<i64, InvalidMessage> {
        let text = match self {
            Self::Number(ms) => return Ok(*ms),
            Self::Text(text) => text,
        };
        if let Ok(ms) = text.parse() {
            return Ok(ms);
        }

        let time = humantime::parse_rfc3339_weak(text).map_err(|_| InvalidMessage)?;
        let since_1970 = time.duration_since(UNIX_EPOCH).map_err(|_| InvalidMessage)?;
        since_1970.as_millis().try_into().map_err(|_| InvalidMessage)
    }
}
