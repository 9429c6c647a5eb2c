//! Margin that an account adds to an isolated position, or takes from it.
//!
//! The money stays in the account's wallet, so a change is no income. A rejected change moves nothing.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use super::{Cause, Engine, Event, MARGIN_ASSET, Margin, PositionSide, Rejection};
use crate::amount::{add, sub, text};

/// A change of the margin of an isolated position. Stored in journals: a new field needs `#[serde(default)]`,
/// and no field may be renamed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MarginChange {
    pub account: String,
    pub symbol: String,
    pub position_side: PositionSide,
    /// Negative if margin returns to the cross wallet.
    #[serde(with = "text")]
    pub amount: Decimal,
    pub at_ms: i64,
}

impl Engine {
    /// Moves margin between the cross wallet and an isolated position, and reports it.
    pub(super) fn change_margin(&mut self, change: MarginChange) -> Result<(), Rejection> {
        self.check_margin_change(&change)?;

        let position = self.positions_mut(&change.account, &change.symbol)?.of_mut(change.position_side);
        position.isolated_wallet = add(position.isolated_wallet, change.amount);
        position.updated_ms = change.at_ms;
        // The balance stays, but its cross part changes, so the account event must have it.
        let account = self.accounts.get_mut(&change.account).expect("a position has an account");
        account.receive(MARGIN_ASSET, Decimal::ZERO);

        let at_ms = change.at_ms;
        self.events.push(Event::Margin(Box::new(change)));
        self.emit_account_events(at_ms, Cause::MarginTransfer);
        Ok(())
    }

    fn check_margin_change(&self, change: &MarginChange) -> Result<(), Rejection> {
        let market = self.markets.get(&change.symbol).ok_or(Rejection::NoSuchSymbol)?;
        let positions = market.positions_of(&change.account);
        if !self.modes(&change.account).sides().contains(&change.position_side) {
            return Err(Rejection::WrongPositionSide);
        }
        if !positions.is_isolated() {
            return Err(Rejection::NotIsolated);
        }
        if positions.of(change.position_side).quantity.is_zero() {
            return Err(Rejection::NoPositionForMargin);
        }

        if change.amount.is_sign_positive() {
            let is_covered = change.amount <= self.available(&change.account);
            return if is_covered { Ok(()) } else { Err(Rejection::InsufficientCrossBalance) };
        }

        // The position keeps its initial margin, towards which its profit counts, and its maintenance margin
        // without that profit. The default stands for no open orders.
        let margin = Margin::of(&positions, change.position_side, market.mark_price(), Default::default());
        let kept = sub(margin.of_positions, margin.unrealized).max(margin.maintenance);
        if add(margin.isolated_wallet, change.amount) < kept {
            return Err(Rejection::InsufficientIsolatedBalance);
        }
        Ok(())
    }
}
