//! The histories of an account's wallet: deposits, withdrawals, transfers from and to its other wallets,
//! Convert, rewards, and conversions of *dust*, which is a balance too small to trade.
//!
//! The wallet (`/sapi`) is a service with rate limits of its own, and the test networks do not have it. Its
//! failures and refusals must never stop trading. A history that the host or the key does not allow counts as
//! empty.

use std::time::UNIX_EPOCH;

use domain::trading::Total;
use domain::trading::balance::Transfer;
use futures_util::future::join_all;
use hyper::{Method, StatusCode};
use serde::Deserialize;
use tokio::time::{Instant, timeout_at};

use super::account::Account;
use super::errors;
use crate::binance::message::{InvalidMessage, parse};
use crate::binance::number::Number;
use crate::binance::refusal::Refusal;
use crate::binance::row::{self, Row};
use crate::binance::session::Parameters;
use crate::binance::transport::{describe, request};
use crate::breaker::Purpose;
use crate::exchange::Signal;
use crate::limits::{READ_TIMEOUT, WALLET_READS_MAX};
use crate::queries::{WalletEntry, WalletHistory};

const DEPOSITS: &str = "/sapi/v1/capital/deposit/hisrec";
const WITHDRAWALS: &str = "/sapi/v1/capital/withdraw/history";
const DUST: &str = "/sapi/v1/asset/dribblet";
const TRANSFERS: &str = "/sapi/v1/asset/transfer";
const CONVERT: &str = "/sapi/v1/convert/tradeFlow";
const REWARDS: &str = "/sapi/v1/asset/assetDividend";

/// The Spot wallet, and the others with which it exchanges funds. The type of a transfer is `FROM_TO`.
const SPOT_WALLET: &str = "MAIN";
const OTHER_WALLETS: [&str; 6] = ["UMFUTURE", "CMFUTURE", "FUNDING", "MARGIN", "OPTION", "PORTFOLIO_MARGIN"];

/// Statuses of a deposit that is in the balance: successful, and credited but not yet free for withdrawal.
const CREDITED: [u8; 2] = [1, 6];

/// Statuses of a withdrawal whose amount has come back: canceled, rejected and failed.
const REFUNDED: [u8; 3] = [1, 3, 5];

/// The type of the Spot wallet in a deposit or a withdrawal. Those of the funding wallet are listed too.
const SPOT_WALLET_TYPE: u8 = 0;

/// The asset that dust becomes, unless the conversion names another.
const DUST_TARGET: &str = "BNB";

/// The query of one history, and the meaning of its rows.
struct History {
    path: &'static str,
    /// The parameters beside the times. They ask for the greatest page.
    parameters: Parameters,
    /// The field of the answer that has the rows; `None` if the answer is the list.
    list: Option<&'static str>,
    entries: fn(Row) -> Result<Vec<WalletEntry>, InvalidMessage>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Deposit {
    coin: String,
    amount: Number,
    status: u8,
    insert_time: Time,
    complete_time: Option<Time>,
    wallet_type: Option<u8>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Withdrawal {
    coin: String,
    amount: Number,
    transaction_fee: Option<Number>,
    status: u8,
    apply_time: Time,
    wallet_type: Option<u8>,
}

#[derive(Deserialize)]
struct WalletTransfer {
    asset: String,
    amount: Number,
    #[serde(rename = "type")]
    direction: String,
    status: String,
    timestamp: Time,
}

/// A trade by Convert, which is in no list of orders or trades.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConvertTrade {
    order_status: String,
    from_asset: String,
    from_amount: Number,
    to_asset: String,
    to_amount: Number,
    create_time: Time,
}

/// A distribution by Binance, such as interest, a rebate or an airdrop.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reward {
    asset: String,
    amount: Number,
    div_time: Time,
    /// −1 for a debit, whatever the sign of the amount.
    direction: Option<i64>,
}

/// The conversion of the dust of several assets into one.
#[derive(Deserialize)]
struct Conversion {
    #[serde(rename = "totalTransferedAmount")]
    received: Number,
    #[serde(rename = "totalServiceChargeAmount")]
    fee: Number,
    #[serde(rename = "userAssetDribbletDetails")]
    parts: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Dust {
    from_asset: String,
    target_asset: Option<String>,
    amount: Number,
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
        let mut wallet = WalletHistory::default();
        if !self.session.transport.has_wallet() {
            return wallet;
        }

        // The caller's comparison waits for this read, so all histories share one deadline.
        let deadline = Instant::now() + READ_TIMEOUT;
        let histories = histories();
        for batch in histories.chunks(WALLET_READS_MAX) {
            let mut reads = Vec::new();
            for history in batch {
                reads.push(self.read_history(history, since_ms, deadline));
            }

            // A history that has failed must not hide the entries of the others.
            for (history, result) in batch.iter().zip(join_all(reads).await) {
                match result {
                    Ok(Some(entries)) => {
                        wallet.entries.extend(entries);
                        wallet.read.insert(history.path);
                    }
                    Ok(None) => _ = wallet.refused.insert(history.path),
                    Err(cause) => wallet.failure = Some(cause),
                }
            }
        }

        // Transfers take a request for each type, and an account can lack the wallets of some types.
        wallet.refused.retain(|path| !wallet.read.contains(path));
        wallet.entries.sort_by_key(|entry| entry.transfer.venue_ms);
        wallet
    }

    /// Reads the newest page of one history, once; `None` if it is not allowed. Fails with the cause if a
    /// later attempt could succeed.
    async fn read_history(
        &self,
        history: &History,
        since_ms: i64,
        deadline: Instant,
    ) -> Result<Option<Vec<WalletEntry>>, String> {
        let session = &self.session;
        let path = history.path;
        let build = || {
            let now_ms = session.transport.clock.now_ms().unwrap_or(since_ms);
            let mut parameters = history.parameters.clone();
            parameters.extend([("startTime", since_ms.to_string()), ("endTime", now_ms.to_string())]);
            request(Method::GET, path, &session.query_with_time(parameters)?, Some(&session.key))
        };
        let reply = match timeout_at(deadline, session.transport.send(Purpose::Wallet, build)).await {
            Ok(sent) => sent.map_err(|failure| describe(Purpose::Wallet, &failure).message)?,
            Err(_) => return Err(format!("the exchange did not answer {path} in time")),
        };

        if Refusal::from_reply(&reply).is_some_and(|refusal| is_not_allowed(&refusal)) {
            return Ok(None);
        }

        // An answer without rows can lack their field.
        let rows: Result<Vec<Row>, _> = match history.list {
            Some(name) => {
                session.transport.parse::<Row>(&reply).map(|body| body.field(name).unwrap_or_default())
            }
            None => session.transport.parse(&reply),
        };
        let rows = rows.map_err(|error| error.message)?;
        Ok(Some(row::convert(&rows, path, history.entries).concat()))
    }
}

/// Returns all histories that show changes of the Spot wallet. Those of Convert and rewards also show changes
/// of other wallets, so an entry proves nothing without a difference of its amount.
fn histories() -> Vec<History> {
    let mut histories = vec![
        History {
            path: DEPOSITS,
            parameters: Vec::new(),
            list: None,
            entries: |row| row.parse().and_then(Deposit::entries),
        },
        History {
            path: WITHDRAWALS,
            parameters: Vec::new(),
            list: None,
            entries: |row| row.parse().and_then(Withdrawal::entries),
        },
        History {
            path: DUST,
            parameters: Vec::new(),
            list: Some("userAssetDribblets"),
            entries: |row| row.parse().and_then(Conversion::entries),
        },
        History {
            path: CONVERT,
            parameters: vec![("limit", "1000".into())],
            list: Some("list"),
            entries: |row| row.parse().and_then(ConvertTrade::entries),
        },
        History {
            path: REWARDS,
            parameters: vec![("limit", "500".into())],
            list: Some("rows"),
            entries: |row| row.parse().and_then(Reward::entries),
        },
    ];

    // Binance lists transfers only by their type.
    for other in OTHER_WALLETS {
        for direction in [format!("{SPOT_WALLET}_{other}"), format!("{other}_{SPOT_WALLET}")] {
            histories.push(History {
                path: TRANSFERS,
                parameters: vec![("type", direction), ("size", "100".into())],
                list: Some("rows"),
                entries: |row| row.parse().and_then(WalletTransfer::entries),
            });
        }
    }
    histories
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
        let listed_ms = self.insert_time.ms()?;
        let deposit = entry(listed_ms.max(completed_ms), &self.coin, parse(&self.amount)?, Total::ZERO)?;
        Ok(vec![WalletEntry { certain_since_ms: is_spot(self.wallet_type).then_some(listed_ms), ..deposit }])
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

        let certain_since_ms = is_spot(self.wallet_type).then_some(venue_ms);
        Ok(entries.into_iter().map(|entry| WalletEntry { certain_since_ms, ..entry }).collect())
    }
}

impl WalletTransfer {
    /// Returns the change of the Spot wallet if the transfer is complete, and else nothing.
    fn entries(self) -> Result<Vec<WalletEntry>, InvalidMessage> {
        if self.status != "CONFIRMED" {
            return Ok(Vec::new());
        }

        let amount: Total = parse(&self.amount)?;
        let change = if self.direction.starts_with(SPOT_WALLET) { amount.negated() } else { amount };
        let venue_ms = self.timestamp.ms()?;
        let transfer = entry(venue_ms, &self.asset, change, Total::ZERO)?;
        Ok(vec![WalletEntry { certain_since_ms: Some(venue_ms), ..transfer }])
    }
}

impl ConvertTrade {
    /// Returns an entry for the asset that was given and one for the asset that was received, if the trade
    /// has succeeded.
    fn entries(self) -> Result<Vec<WalletEntry>, InvalidMessage> {
        if self.order_status != "SUCCESS" {
            return Ok(Vec::new());
        }

        let venue_ms = self.create_time.ms()?;
        let given: Total = parse(&self.from_amount)?;
        Ok(vec![
            entry(venue_ms, &self.from_asset, given.negated(), Total::ZERO)?,
            entry(venue_ms, &self.to_asset, parse(&self.to_amount)?, Total::ZERO)?,
        ])
    }
}

impl Reward {
    fn entries(self) -> Result<Vec<WalletEntry>, InvalidMessage> {
        let amount: Total = parse(&self.amount)?;
        let amount = if self.direction == Some(-1) { amount.absolute().negated() } else { amount };
        Ok(vec![entry(self.div_time.ms()?, &self.asset, amount, Total::ZERO)?])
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

fn is_spot(wallet_type: Option<u8>) -> bool {
    wallet_type.is_none_or(|wallet_type| wallet_type == SPOT_WALLET_TYPE)
}

/// Returns a change of one balance, in any wallet. A negative `amount` has left the account.
fn entry(venue_ms: i64, asset: &str, amount: Total, fee: Total) -> Result<WalletEntry, InvalidMessage> {
    Ok(WalletEntry {
        transfer: Transfer { venue_ms, asset: parse(asset)?, amount },
        fee,
        certain_since_ms: None,
    })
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
