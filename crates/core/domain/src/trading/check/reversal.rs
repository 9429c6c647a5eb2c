//! Part of `position_max` for futures in one-way mode, where an entry against a position can reverse it.
//!
//! Reducing orders pass the limit, but they can take away the position that an entry was set against. While a
//! position has a stop, the limit must hold whenever that is filled, even if the log has not learned of it.

use crate::orders::intent::{Intent, Side};
use crate::trading::account::AccountMode;
use crate::trading::controls::Waivers;
use crate::trading::exit::closed_by;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Owner, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::Market;
use crate::{AccountId, Decimal, level};

impl RiskView<'_> {
    /// Returns the quantity that the log sets against an entry, and that may be gone when the entry is
    /// filled. The caller adds it to the position after the order.
    ///
    /// A reducing order can close the opposite position first, so that the entry is filled from zero. So for
    /// a position with a stop the result is the whole position, or more if a reducing order may have closed
    /// more than that already.
    ///
    /// Otherwise it is the part beyond `position_max`, so that no reversal is greater than the last. Example:
    /// with a limit of 10 and a short position of 15, the result for a buy is 5, so a buy of 20 passes, and
    /// not one of 25.
    pub(super) fn unreliable_offset(
        &self,
        intent: &Intent,
        owner: &Owner,
        position_max: Decimal,
        waivers: Waivers,
    ) -> Total {
        let configuration = &self.trading.configuration;
        let market = configuration.market_of(&intent.account);
        if market == Market::Spot || intent.is_reducing(market) {
            return Total::ZERO;
        }

        let key = PositionKey::of(intent);
        if waivers.no_stop || !self.limits_reversals(intent) {
            return self.opposite(&key, intent.side).minus(position_max.into()).max(Total::ZERO);
        }

        let offset_on = |account: &AccountId| {
            let key = PositionKey { account: account.clone(), ..key.clone() };
            self.opposite(&key, intent.side).max(self.closed_unseen(&key, intent.side)).max(Total::ZERO)
        };

        // The limit of a strategy nets all its accounts, and each futures position can be closed first.
        let is_futures = |account: &&AccountId| configuration.market_of(account) == Market::Linear;
        match owner {
            Owner::Account(account) => offset_on(account),
            Owner::Strategy(_) => self.accounts_of(owner).filter(is_futures).map(offset_on).sum(),
        }
    }

    /// Returns whether `position_max` counts the order from zero, if it is against its position. That needs
    /// a gateway account: only there does an exit that is refused for it get `reduce_only`.
    pub(crate) fn limits_reversals(&self, intent: &Intent) -> bool {
        let configuration = &self.trading.configuration;
        let account = configuration.account(&intent.account);

        self.level >= level::PROTECTION
            && account.is_some_and(|account| {
                account.market() == Market::Linear && account.mode == AccountMode::Gateway
            })
            && configuration.strategy(&intent.strategy).is_some_and(|strategy| strategy.protect_positions)
    }

    /// Returns whether an entry has less room because the reducing orders on its side may be filled already.
    pub(crate) fn counts_exits_as_filled(&self, intent: &Intent) -> bool {
        let key = PositionKey::of(intent);
        self.closed_unseen(&key, intent.side) > self.opposite(&key, intent.side).max(Total::ZERO)
    }

    /// Returns the greatest quantity that the reducing orders on a side can have closed without the log's
    /// knowledge, as when an event is lost.
    ///
    /// They cannot have closed more than the opposite position as it was before the entries that have filled
    /// beside them. Example: the log has a long position of 1, its stop, and then a sale of 1. The result is
    /// 1: if the stop came first, the position is not zero, but short 1.
    fn closed_unseen(&self, key: &PositionKey, side: Side) -> Total {
        let symbol_side = (key.account.clone(), key.symbol.clone(), side);
        let entered = self.trading.protection.entered_beside_exits.get(&symbol_side);

        let before_entries = self.opposite(key, side).plus(entered.copied().unwrap_or_default());
        self.exposures.reducing(&symbol_side).min(before_entries)
    }

    /// Returns the position that orders on a side would close. Below zero they would enlarge it.
    fn opposite(&self, key: &PositionKey, side: Side) -> Total {
        closed_by(side, self.trading.quantity(key))
    }
}
