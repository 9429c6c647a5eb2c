//! *Gaps*: the symbols of a venue in which the books cannot be trusted, as the leader has found them.
//!
//! Limits rest on the books, so entries are refused where a gap concerns them. A gap must never hold back an
//! exit.

use crate::trading::block::{BlockCause, TradingBlock};
use crate::trading::reconciled::Gaps;
use crate::trading::records::Trading;
use crate::trading::scope::{LimitKey, PositionKey};
use crate::trading::switch::SwitchResult;
use crate::{AccountId, VenueId};

impl Trading {
    /// Replaces the gaps of a venue.
    pub(crate) fn record_gaps(&mut self, venue: VenueId, gaps: Gaps) -> SwitchResult {
        let before = self.reconciled.gaps.remove(&venue).unwrap_or_default();
        let result = if before == gaps { SwitchResult::Unchanged } else { SwitchResult::Changed };
        if gaps != Gaps::default() {
            self.reconciled.gaps.insert(venue, gaps);
        }
        result
    }

    /// Returns the block of an account whose fills would be booked under the wrong name of an asset.
    pub fn misnamed_assets(&self, account: &AccountId) -> Option<TradingBlock> {
        let symbol = self.gaps_of(account)?.misnamed.first()?;
        Some(TradingBlock::new(BlockCause::Assets, symbol.as_str()))
    }

    /// Returns the block of a loss limit that lacks the price of one of its open positions, or of a fee.
    pub(crate) fn blindness_of(&self, limit: &LimitKey) -> Option<TradingBlock> {
        if self.reconciled.gaps.is_empty() {
            return None;
        }

        let is_counted = |position: &PositionKey| {
            LimitKey::all(&position.account, position.holder.strategy(), &position.symbol)
                .any(|key| key == *limit)
        };
        let open =
            self.counters.positions.keys().filter(|key| is_counted(key) && !self.quantity(key).is_zero());
        let of_positions = open.map(|key| (key, key.symbol.clone()));

        let fees = self.profits.unpriced_fees.keys().filter(|(key, _)| is_counted(key));
        let of_fees = fees.flat_map(|(key, asset)| {
            self.symbols_of_fee(key, asset).into_iter().map(move |symbol| (key, symbol))
        });

        let (_, symbol) = of_positions.chain(of_fees).find(|(key, symbol)| {
            self.gaps_of(&key.account).is_some_and(|gaps| gaps.unpriced.contains(symbol))
        })?;
        Some(TradingBlock::new(BlockCause::NoPrice, symbol.as_str()))
    }

    fn gaps_of(&self, account: &AccountId) -> Option<&Gaps> {
        self.reconciled.gaps.get(&self.configuration.account(account)?.venue)
    }
}
