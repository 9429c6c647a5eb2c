//! The format of the journal, and the state that a journal restores.
//!
//! `Journal::open` reads the whole journal at each start. An incomplete last line is skipped; any other
//! damage is an error with its line number, and the exchange does not start.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{Change, JournalError};
use crate::engine::{EngineMarks, Product};
use crate::view::View;
use crate::wallet::{Movement, WalletHistory};

/// The version of the format. A new version must still read all earlier ones.
pub(super) const VERSION: u64 = 1;

/// The name of the format in the first line.
const FORMAT: &str = "tenure venue-sim journal";

/// The changes of one command.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Line {
    /// The state of the generator of client order ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) names: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) spot: Option<Change>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) futures: Option<Change>,
    /// New and changed rows of the wallet's histories.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) wallet: Vec<Movement>,
}

impl Line {
    pub(crate) fn of(product: Product, change: Change) -> Line {
        match product {
            Product::Spot => Line { spot: Some(change), ..Line::default() },
            Product::Futures => Line { futures: Some(change), ..Line::default() },
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec(self).expect("texts and numbers are JSON");
        bytes.push(b'\n');
        bytes
    }
}

/// Returns the first line of a journal, with the name and the version of the format.
pub(super) fn header() -> Vec<u8> {
    format!("{}\n", json!({"format": FORMAT, "version": VERSION})).into_bytes()
}

/// The restored state of an exchange; empty for a new one.
#[derive(Default)]
pub(crate) struct RestoredState {
    pub(crate) names: Option<u64>,
    pub(crate) spot: RestoredMarket,
    pub(crate) futures: RestoredMarket,
    pub(crate) wallet: WalletHistory,
}

/// The restored state of one market.
pub(crate) struct RestoredMarket {
    pub(crate) view: View,
    pub(crate) marks: EngineMarks,
}

impl RestoredState {
    /// Parses a journal. Skips a last line without a line feed: its write never completed, so it was never
    /// acknowledged.
    pub(super) fn read(bytes: &[u8]) -> Result<RestoredState, JournalError> {
        let mut restored = RestoredState::default();
        if bytes.is_empty() {
            return Ok(restored);
        }

        let last_line_feed = bytes.iter().rposition(|byte| *byte == b'\n').ok_or(JournalError::Foreign)?;
        let mut lines = bytes[..last_line_feed].split(|byte| *byte == b'\n');
        check_header(lines.next().unwrap_or_default())?;

        for (index, line) in lines.enumerate() {
            // Lines count from 1, and the header is the first.
            let damaged = |reason| JournalError::Damaged { line: index + 2, reason };
            let line: Line = serde_json::from_slice(line).map_err(|error| damaged(error.to_string()))?;
            restored.names = line.names.or(restored.names);
            for movement in line.wallet {
                restored.wallet.store(movement);
            }
            for (market, change) in [(&mut restored.spot, line.spot), (&mut restored.futures, line.futures)] {
                market.record(change.unwrap_or_default()).map_err(damaged)?;
            }
        }
        Ok(restored)
    }
}

/// Checks that the first line names this format, in the version that this program reads.
fn check_header(line: &[u8]) -> Result<(), JournalError> {
    let header: Value = serde_json::from_slice(line).map_err(|_| JournalError::Foreign)?;
    match header["version"].as_u64() {
        _ if header["format"] != FORMAT => Err(JournalError::Foreign),
        Some(VERSION) => Ok(()),
        version => Err(JournalError::Version(version.unwrap_or_default())),
    }
}

impl Default for RestoredMarket {
    fn default() -> RestoredMarket {
        RestoredMarket { view: View::new(), marks: EngineMarks::default() }
    }
}

impl RestoredMarket {
    /// Applies the changes of one line. A change of an order that is already closed is an error, because an
    /// order closes only once.
    fn record(&mut self, change: Change) -> Result<(), String> {
        self.marks = change.marks.unwrap_or_else(|| std::mem::take(&mut self.marks));
        for order in &change.orders {
            if self.view.order(&order.symbol, order.id).is_some_and(|known| !known.status.is_open()) {
                return Err(format!("order {} on {} is already closed", order.id, order.symbol));
            }
            self.view.record_order(order);
        }

        for trade in &change.trades {
            self.view.record_fill(trade);
        }
        for list in &change.lists {
            self.view.record_list(list);
        }
        for algo in &change.algo_orders {
            self.view.record_algo(algo);
        }
        for income in &change.income {
            self.view.record_income(income);
        }
        for margin_change in &change.margin_changes {
            self.view.record_margin_change(margin_change);
        }
        self.view.resume(change.accounts, change.forgotten);
        Ok(())
    }
}
