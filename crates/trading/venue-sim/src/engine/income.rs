//! Income: every change of a futures wallet, as a row with a type.
//!
//! Fills, transfers, funding and liquidations each book their rows. Invariant: the opening deposit plus all
//! income of an account is its wallet balance.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::account::HOUSE;
use super::event::{Cause, Event};
use super::rejection::Rejection;
use super::symbol::MARGIN_ASSET;
use super::{Engine, PositionSide};
use crate::amount::{add, mul, share, sub, text};

pub(super) const REALIZED_PNL: &str = "REALIZED_PNL";
pub(super) const COMMISSION: &str = "COMMISSION";
pub(super) const TRANSFER: &str = "TRANSFER";
pub(super) const FUNDING_FEE: &str = "FUNDING_FEE";
const SPECIAL_FUNDING_FEE: &str = "SPECIAL_FUNDING_FEE";
pub(super) const INSURANCE_CLEAR: &str = "INSURANCE_CLEAR";

/// One change of a futures wallet. Stored in journals: a new field needs `#[serde(default)]`, and no field
/// may be renamed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Income {
    /// The transaction id, unique within the type.
    pub id: u64,
    pub account: String,
    pub symbol: Option<String>,
    /// Binance's income type.
    pub kind: String,
    /// Negative if the account pays.
    #[serde(with = "text")]
    pub amount: Decimal,
    #[serde(default = "margin_asset")]
    pub asset: String,
    pub trade_id: Option<u64>,
    pub at_ms: i64,
}

fn margin_asset() -> String {
    MARGIN_ASSET.into()
}

/// Income that no fill causes.
#[derive(Clone, Debug)]
pub struct NewIncome {
    /// The transaction id; a new one by default.
    pub id: Option<u64>,
    pub account: String,
    pub symbol: Option<String>,
    pub kind: String,
    pub amount: Decimal,
}

impl NewIncome {
    pub(super) fn new(account: &str, symbol: Option<&str>, kind: &str, amount: Decimal) -> NewIncome {
        let symbol = symbol.map(str::to_owned);
        NewIncome { id: None, account: account.into(), symbol, kind: kind.into(), amount }
    }
}

impl Engine {
    /// Pays income from the exchange's own money, and reports it with an account event of its own.
    pub(super) fn pay_income(&mut self, at_ms: i64, new: NewIncome) -> Result<(), Rejection> {
        let account = self.accounts.get_mut(&new.account).ok_or(Rejection::InsufficientBalance)?;
        let asset =
            if new.kind == TRANSFER { MARGIN_ASSET } else { account.modes.settlement_asset(MARGIN_ASSET) };
        account.receive(asset, new.amount);
        let fees = self.fees.entry(asset.into()).or_default();
        *fees = sub(*fees, new.amount);

        let cause = match new.kind.as_str() {
            TRANSFER => Cause::Transfer(new.amount),
            FUNDING_FEE | SPECIAL_FUNDING_FEE => Cause::Funding(new.amount),
            INSURANCE_CLEAR => Cause::InsuranceClear(new.amount),
            _ => Cause::Adjustment(new.amount),
        };
        self.report_income(at_ms, new, asset);
        self.emit_account_events(at_ms, cause);
        Ok(())
    }

    /// Emits the row of income. The caller changes the wallet.
    pub(super) fn report_income(&mut self, at_ms: i64, new: NewIncome, asset: &str) {
        self.report_ids += 1;
        let NewIncome { id, account, symbol, kind, amount } = new;
        let id = id.unwrap_or(self.report_ids);
        let income = Income { id, account, symbol, kind, amount, asset: asset.into(), trade_id: None, at_ms };
        self.events.push(Event::Income(Box::new(income)));
    }

    /// Lets each position in a contract pay its value at the mark price times `rate`. A short position has a
    /// negative value.
    pub(super) fn pay_funding(
        &mut self,
        at_ms: i64,
        symbol: &str,
        rate: Decimal,
        is_special: bool,
    ) -> Result<(), Rejection> {
        let kind = if is_special { SPECIAL_FUNDING_FEE } else { FUNDING_FEE };
        let market = self.market_mut(symbol)?;
        let mark = market.mark_price();

        // Each payment is the change of the account's wallet: negative if the position pays.
        let mut payments: Vec<(String, PositionSide, Decimal)> = Vec::new();
        for (account, positions) in market.positions.iter().filter(|(account, _)| *account != HOUSE) {
            for (side, position) in positions.open() {
                payments.push((account.clone(), side, -share(mul(position.quantity, mark), rate)));
            }
        }

        for (account, side, amount) in payments.into_iter().filter(|(.., amount)| !amount.is_zero()) {
            // The isolated wallet is a part of the account's wallet, so both change.
            if self.market_mut(symbol)?.positions_of(&account).is_isolated() {
                let position = self.positions_mut(&account, symbol)?.of_mut(side);
                position.isolated_wallet = add(position.isolated_wallet, amount);
            }
            self.pay_income(at_ms, NewIncome::new(&account, Some(symbol), kind, amount))?;
        }
        Ok(())
    }
}
