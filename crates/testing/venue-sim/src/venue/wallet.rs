//! The operation `POST /wallet` of the control API: changes of spot balances that are not trades.
//!
//! Binance promises an event only for deposits, withdrawals and transfers, so the others send none by
//! default. An invalid body returns an error text and changes nothing.

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Value, json};

use super::Venue;
use super::control::{read, signed_amount};
use super::inspection::shown_balances;
use super::segment::Audience;
use crate::amount::add;
use crate::engine::Command;
use crate::wallet::{Movement, MovementKind, MovementStatus};

/// The asset that a dust conversion pays.
const DUST_PROCEEDS: &str = "BNB";

/// The prefix under which an account shows what it holds in Simple Earn.
const EARN_PREFIX: &str = "LD";

/// The body of `POST /wallet`.
#[derive(Debug, Deserialize)]
struct Request {
    account: Option<String>,
    /// Whether the user data stream reports the change.
    events: Option<bool>,
    #[serde(flatten)]
    change: Change,
}

#[derive(Debug, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
enum Change {
    Deposit {
        asset: String,
        amount: String,
        #[serde(default)]
        pending: bool,
    },
    Withdrawal {
        asset: String,
        amount: String,
        fee: Option<String>,
        #[serde(default)]
        pending: bool,
    },
    /// Ends a pending deposit or withdrawal.
    Settle {
        id: u64,
        #[serde(default)]
        failed: bool,
    },
    Dust {
        asset: String,
        amount: String,
        bnb: String,
        fee: Option<String>,
    },
    /// Subscribes to Simple Earn, or redeems a negative amount.
    Earn {
        asset: String,
        amount: String,
    },
    Reward {
        asset: String,
        amount: String,
    },
}

/// The effect of a request.
struct Booking {
    /// Changes of balances by asset. At most one is negative.
    changes: Vec<(String, Decimal)>,
    movement: Option<Movement>,
}

impl Venue {
    /// Changes the balances of a spot account, and records the change in its history, if it has one.
    pub fn change_wallet(&mut self, body: &str) -> Result<Value, String> {
        let Request { account, events, change } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        // Whether Binance promises an event for this kind of change.
        let is_promised =
            matches!(change, Change::Deposit { .. } | Change::Withdrawal { .. } | Change::Settle { .. });
        let Booking { mut changes, movement } = self.booking(account, change)?;

        // Only the debit can be refused, so it comes first.
        changes.sort_by_key(|(_, change)| *change);
        for (asset, change) in changes {
            let transfer = Command::Transfer { account: account.into(), asset, change };
            self.spot.engine.apply(self.now_ms, transfer).map_err(|rejection| rejection.to_string())?;
        }
        let sends_events = events.unwrap_or(is_promised);
        let audience = if sends_events { Audience::Sessions(&mut self.sessions) } else { Audience::Nobody };
        self.spot.publish_events(self.now_ms, &mut self.faults, audience);

        let mut answer = json!({"balances": shown_balances(&self.spot.engine, account)});
        if let Some(movement) = movement {
            answer["id"] = json!(movement.id);
            self.wallet.store(movement);
        }
        Ok(answer)
    }

    /// Returns the balance changes and the history row that a request causes. Changes nothing.
    fn booking(&self, account: &str, change: Change) -> Result<Booking, String> {
        let row = |kind, asset: &str, amount, pending| Movement {
            id: self.wallet.next_id(),
            account: account.into(),
            kind,
            status: if pending { MovementStatus::Pending } else { MovementStatus::Completed },
            asset: asset.into(),
            amount,
            fee: Decimal::ZERO,
            bnb: Decimal::ZERO,
            created_ms: self.now_ms,
            updated_ms: self.now_ms,
        };
        let fee_of = |fee: Option<String>| fee.map_or(Ok(Decimal::ZERO), |fee| unsigned_amount(&fee));

        match change {
            Change::Deposit { asset, amount, pending } => {
                let amount = unsigned_amount(&amount)?;
                let movement = row(MovementKind::Deposit, &asset, amount, pending);
                let changes = if pending { Vec::new() } else { vec![(asset, amount)] };
                Ok(Booking { changes, movement: Some(movement) })
            }
            Change::Withdrawal { asset, amount, fee, pending } => {
                let (amount, fee) = (unsigned_amount(&amount)?, fee_of(fee)?);
                let movement = Movement { fee, ..row(MovementKind::Withdrawal, &asset, amount, pending) };
                Ok(Booking { changes: vec![(asset, -add(amount, fee))], movement: Some(movement) })
            }
            Change::Settle { id, failed } => self.settlement(account, id, failed),
            Change::Dust { asset, amount, bnb, fee } => {
                let (amount, bnb, fee) = (unsigned_amount(&amount)?, unsigned_amount(&bnb)?, fee_of(fee)?);
                let movement = Movement { fee, bnb, ..row(MovementKind::Dust, &asset, amount, false) };
                let changes = vec![(asset, -amount), (DUST_PROCEEDS.into(), bnb)];
                Ok(Booking { changes, movement: Some(movement) })
            }
            Change::Earn { asset, amount } => {
                let amount = signed_amount(&amount)?;
                let changes = vec![(format!("{EARN_PREFIX}{asset}"), amount), (asset, -amount)];
                Ok(Booking { changes, movement: None })
            }
            Change::Reward { asset, amount } => {
                Ok(Booking { changes: vec![(asset, unsigned_amount(&amount)?)], movement: None })
            }
        }
    }

    /// Credits a deposit that completes, and refunds a withdrawal that fails.
    fn settlement(&self, account: &str, id: u64, failed: bool) -> Result<Booking, String> {
        let is_pending = |row: &&Movement| row.account == account && row.status == MovementStatus::Pending;
        let Some(pending) = self.wallet.get(id).filter(is_pending) else {
            return Err(format!("account {account} has no pending deposit or withdrawal with id {id}"));
        };

        let changes = match (pending.kind, failed) {
            (MovementKind::Deposit, false) | (MovementKind::Withdrawal, true) => {
                vec![(pending.asset.clone(), add(pending.amount, pending.fee))]
            }
            _ => Vec::new(),
        };
        let status = if failed { MovementStatus::Failed } else { MovementStatus::Completed };
        Ok(Booking {
            changes,
            movement: Some(Movement { status, updated_ms: self.now_ms, ..pending.clone() }),
        })
    }
}

fn unsigned_amount(text: &str) -> Result<Decimal, String> {
    let amount = signed_amount(text)?;
    if amount.is_sign_negative() { Err(format!("amount {text} must not be negative")) } else { Ok(amount) }
}
