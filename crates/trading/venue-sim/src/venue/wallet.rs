//! The operation `POST /wallet` of the control API: changes of balances that are not trades.
//!
//! Only a transfer can change the futures wallet. An invalid body returns an error text and changes nothing.

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Value, json};

use super::control::{read, signed_amount};
use super::inspection::shown_balances;
use super::segment::Audience;
use super::{PRODUCTS, Venue};
use crate::amount::add;
use crate::engine::{Command, FEE_ASSET, MARGIN_ASSET, Product};
use crate::wallet::{FUTURES_WALLET, Movement, MovementKind, MovementStatus, SPOT_WALLET, wallets_of};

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
    /// A credit that no history lists.
    Reward {
        asset: String,
        amount: String,
    },
    /// A reward that the history of dividends lists.
    Dividend {
        asset: String,
        amount: String,
    },
    Transfer {
        #[serde(rename = "type")]
        transfer_type: String,
        asset: String,
        amount: String,
    },
    Convert {
        asset: String,
        amount: String,
        to_asset: String,
        to_amount: String,
    },
}

/// The effect of a request.
struct Booking {
    /// Changes of balances by wallet and asset. At most one is negative.
    changes: Vec<(Product, String, Decimal)>,
    movement: Option<Movement>,
}

impl Booking {
    /// Returns a booking that changes only the spot wallet.
    fn on_spot(changes: Vec<(String, Decimal)>, movement: Option<Movement>) -> Booking {
        let changes = changes.into_iter().map(|(asset, change)| (Product::Spot, asset, change)).collect();
        Booking { changes, movement }
    }

    /// Returns the booking of a transfer. A wallet that this exchange lacks has no change.
    fn of_transfer(movement: Movement) -> Result<Booking, String> {
        let Movement { transfer_type, asset, amount, .. } = &movement;
        let Some([from, to]) = wallets_of(transfer_type) else {
            return Err(format!("type {transfer_type:?} must name two wallets, as MAIN_UMFUTURE does"));
        };

        let mut changes = Vec::new();
        for (wallet, change) in [(from, -*amount), (to, *amount)] {
            match wallet {
                SPOT_WALLET => changes.push((Product::Spot, asset.clone(), change)),
                FUTURES_WALLET if asset == MARGIN_ASSET || asset == FEE_ASSET => {
                    changes.push((Product::Futures, asset.clone(), change));
                }
                FUTURES_WALLET => {
                    return Err(format!(
                        "asset {asset:?}: the futures wallet holds only {MARGIN_ASSET} and {FEE_ASSET}"
                    ));
                }
                _ => {}
            }
        }
        Ok(Booking { changes, movement: Some(movement) })
    }
}

impl Venue {
    /// Changes the balances of an account, and records the change in its history, if it has one.
    pub fn change_wallet(&mut self, body: &str) -> Result<Value, String> {
        let Request { account, events, change } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        // Binance promises no event for these kinds of change.
        let is_quiet = matches!(change, Change::Dust { .. } | Change::Earn { .. } | Change::Reward { .. });
        let Booking { mut changes, movement } = self.booking(account, change)?;

        // Only the debit can be refused, so it comes first.
        changes.sort_by_key(|(.., change)| *change);
        let now_ms = self.now_ms;
        for (product, asset, change) in changes {
            let transfer = Command::Transfer { account: account.into(), asset, change };
            let engine = &mut self.segment_mut(product).engine;
            engine.apply(now_ms, transfer).map_err(|rejection| rejection.to_string())?;
        }

        for product in PRODUCTS {
            if events.unwrap_or(!is_quiet) {
                self.publish_events(product);
            } else {
                let segment = if product == Product::Spot { &mut self.spot } else { &mut self.futures };
                segment.publish_events(now_ms, &mut self.faults, Audience::Nobody);
            }
        }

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
            transfer_type: String::new(),
            to_asset: String::new(),
            to_amount: Decimal::ZERO,
            created_ms: self.now_ms,
            updated_ms: self.now_ms,
        };
        let fee_of = |fee: Option<String>| fee.map_or(Ok(Decimal::ZERO), |fee| unsigned_amount(&fee));

        match change {
            Change::Deposit { asset, amount, pending } => {
                let amount = unsigned_amount(&amount)?;
                let movement = row(MovementKind::Deposit, &asset, amount, pending);
                let changes = if pending { Vec::new() } else { vec![(asset, amount)] };
                Ok(Booking::on_spot(changes, Some(movement)))
            }
            Change::Withdrawal { asset, amount, fee, pending } => {
                let (amount, fee) = (unsigned_amount(&amount)?, fee_of(fee)?);
                let movement = Movement { fee, ..row(MovementKind::Withdrawal, &asset, amount, pending) };
                Ok(Booking::on_spot(vec![(asset, -add(amount, fee))], Some(movement)))
            }
            Change::Settle { id, failed } => self.settlement(account, id, failed),
            Change::Dust { asset, amount, bnb, fee } => {
                let (amount, bnb, fee) = (unsigned_amount(&amount)?, unsigned_amount(&bnb)?, fee_of(fee)?);
                let movement = Movement { fee, bnb, ..row(MovementKind::Dust, &asset, amount, false) };
                let changes = vec![(asset, -amount), (DUST_PROCEEDS.into(), bnb)];
                Ok(Booking::on_spot(changes, Some(movement)))
            }
            Change::Earn { asset, amount } => {
                let amount = signed_amount(&amount)?;
                let changes = vec![(format!("{EARN_PREFIX}{asset}"), amount), (asset, -amount)];
                Ok(Booking::on_spot(changes, None))
            }
            Change::Reward { asset, amount } => {
                Ok(Booking::on_spot(vec![(asset, unsigned_amount(&amount)?)], None))
            }
            Change::Dividend { asset, amount } => {
                let amount = positive_amount(&amount)?;
                let movement = row(MovementKind::Dividend, &asset, amount, false);
                Ok(Booking::on_spot(vec![(asset, amount)], Some(movement)))
            }
            Change::Transfer { transfer_type, asset, amount } => {
                let movement = row(MovementKind::Transfer, &asset, positive_amount(&amount)?, false);
                Booking::of_transfer(Movement { transfer_type, ..movement })
            }
            Change::Convert { asset, amount, to_asset, to_amount } => {
                let (amount, to_amount) = (positive_amount(&amount)?, positive_amount(&to_amount)?);
                let movement = row(MovementKind::Convert, &asset, amount, false);
                let changes = vec![(asset, -amount), (to_asset.clone(), to_amount)];
                Ok(Booking::on_spot(changes, Some(Movement { to_asset, to_amount, ..movement })))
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
        Ok(Booking::on_spot(changes, Some(Movement { status, updated_ms: self.now_ms, ..pending.clone() })))
    }
}

fn unsigned_amount(text: &str) -> Result<Decimal, String> {
    let amount = signed_amount(text)?;
    if amount.is_sign_negative() { Err(format!("amount {text} must not be negative")) } else { Ok(amount) }
}

fn positive_amount(text: &str) -> Result<Decimal, String> {
    let amount = signed_amount(text)?;
    if amount > Decimal::ZERO { Ok(amount) } else { Err(format!("amount {text} must be above 0")) }
}
