//! The wallet's histories: deposits, withdrawals, dust, transfers between wallets, Convert and dividends.
//!
//! A history only describes a movement; the engine has the balances. Beyond [`HISTORY_ROWS_MAX`] the oldest
//! rows are dropped.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};

use crate::amount::text;
use crate::limits::HISTORY_ROWS_MAX;

/// The wallets of an account, as the type of a transfer names them. Only the first two have balances here.
const WALLETS: [&str; 10] = [
    SPOT_WALLET,
    FUTURES_WALLET,
    "CMFUTURE",
    "FUNDING",
    "MARGIN",
    "ISOLATEDMARGIN",
    "ISOLATED_MARGIN",
    "MINING",
    "OPTION",
    "PORTFOLIO_MARGIN",
];
pub(crate) const SPOT_WALLET: &str = "MAIN";
pub(crate) const FUTURES_WALLET: &str = "UMFUTURE";

/// Returns the source and the destination of a type of transfer, such as `MAIN_UMFUTURE`; `None` if it does
/// not name two different wallets.
pub(crate) fn wallets_of(transfer_type: &str) -> Option<[&str; 2]> {
    WALLETS.into_iter().find_map(|from| {
        let to = transfer_type.strip_prefix(from)?.strip_prefix('_')?;
        (to != from && WALLETS.contains(&to)).then_some([from, to])
    })
}

/// The history that a movement is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MovementKind {
    Deposit,
    Withdrawal,
    Dust,
    Transfer,
    Convert,
    Dividend,
}

/// The progress of a movement. A pending deposit is not credited yet; a pending withdrawal is already
/// debited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MovementStatus {
    Pending,
    Completed,
    Failed,
}

/// One row of a history. Stored in journals: a new field needs `#[serde(default)]`, and no field may be
/// renamed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Movement {
    pub(crate) id: u64,
    pub(crate) account: String,
    pub(crate) kind: MovementKind,
    pub(crate) status: MovementStatus,
    pub(crate) asset: String,
    #[serde(with = "text")]
    pub(crate) amount: Decimal,
    /// For a withdrawal in its asset, on top of the amount. For a dust conversion in BNB.
    #[serde(with = "text")]
    pub(crate) fee: Decimal,
    /// The proceeds of a dust conversion, after its fee.
    #[serde(with = "text")]
    pub(crate) bnb: Decimal,
    /// The wallets of a transfer, such as `MAIN_UMFUTURE`; otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) transfer_type: String,
    /// The asset that a Convert has bought; otherwise empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) to_asset: String,
    #[serde(default, with = "text", skip_serializing_if = "Decimal::is_zero")]
    pub(crate) to_amount: Decimal,
    pub(crate) created_ms: i64,
    pub(crate) updated_ms: i64,
}

/// The movements of all accounts.
#[derive(Clone, Debug, Default)]
pub(crate) struct WalletHistory {
    movements: BTreeMap<u64, Movement>,
    /// The ids of the rows that the journal does not have yet.
    changed: BTreeSet<u64>,
}

impl WalletHistory {
    pub(crate) fn next_id(&self) -> u64 {
        self.movements.keys().next_back().map_or(1, |id| id + 1)
    }

    /// Adds a movement, or replaces the one with its id.
    pub(crate) fn store(&mut self, movement: Movement) {
        self.changed.insert(movement.id);
        self.movements.insert(movement.id, movement);
        if self.movements.len() > HISTORY_ROWS_MAX
            && let Some((oldest, _)) = self.movements.pop_first()
        {
            self.changed.remove(&oldest);
        }
    }

    pub(crate) fn get(&self, id: u64) -> Option<&Movement> {
        self.movements.get(&id)
    }

    /// Returns all movements, oldest first.
    pub(crate) fn movements(&self) -> impl DoubleEndedIterator<Item = &Movement> {
        self.movements.values()
    }

    /// Returns the rows that have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Vec<Movement> {
        let changed = std::mem::take(&mut self.changed);
        changed.iter().map(|id| self.movements[id].clone()).collect()
    }
}
