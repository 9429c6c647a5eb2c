//! Facts about one position: its strategy, the rules that hold for it, and whether it is large enough to
//! matter.

use super::DeskView;
use crate::orders::Side;
use crate::trading::account::AccountMode;
use crate::trading::strategy::Strategy;
use crate::trading::{Holder, Market, PositionKey, Total};
use crate::{AccountId, LeaseName, level};

// Strategy and rules.
impl<'a> DeskView<'a> {
    /// Returns the strategy that holds a position; `None` for another holder, or if the desk no longer has
    /// it.
    pub(crate) fn strategy_of(self, key: &PositionKey) -> Option<&'a Strategy> {
        self.trading.configuration.strategy(key.holder.strategy()?)
    }

    /// Returns whether a position belongs to a strategy that trades under this lease.
    pub(crate) fn is_traded_under(self, position: &PositionKey, lease: &LeaseName) -> bool {
        self.strategy_of(position).is_some_and(|strategy| strategy.lease == *lease)
    }

    /// Returns whether the lease of the position's strategy is held.
    pub(crate) fn has_bot(self, position: &PositionKey) -> bool {
        self.strategy_of(position).is_some_and(|strategy| self.lease_of(&strategy.lease).is_some())
    }

    /// Returns whether an account is *under protection*: the rules of protection hold for it.
    pub(crate) fn is_under_protection(self, account: &AccountId) -> bool {
        self.acts_for(account)
            || (self.clock.level >= level::DIRECT_PROTECTION && self.trading.configuration.is_direct(account))
    }

    /// Returns whether protection may also send, change and cancel the orders of an account.
    pub(crate) fn acts_for(self, account: &AccountId) -> bool {
        let account = self.trading.configuration.account(account);
        self.clock.level >= level::PROTECTION
            && account.is_some_and(|account| account.mode == AccountMode::Gateway)
    }

    /// Returns whether a position is *protected*: the setting `protect_positions` holds for it.
    ///
    /// The position of restored orders can be any strategy's, and a strategy that has left the desk has no
    /// settings any more. Such a position is protected if any strategy on its account has the setting, or if
    /// its own had it to the last.
    pub(crate) fn protects(self, key: &PositionKey) -> bool {
        let asks =
            |strategy: &Strategy| strategy.protect_positions && strategy.accounts.contains(&key.account);
        let was_protected = || self.trading.protection.watches.get(key).is_some_and(|it| it.was_protected);

        let is_asked = match self.strategy_of(key) {
            Some(strategy) => strategy.protect_positions,
            None => self.trading.configuration.strategies().any(asks) || was_protected(),
        };
        is_asked && self.is_under_protection(&key.account)
    }

    /// Returns whether a position can be adjusted although the desk no longer has its names.
    pub fn is_left_behind(self, key: &PositionKey) -> bool {
        self.clock.level >= level::RISK_RULES && !self.trading.quantity(key).is_zero()
    }
}

// Size.
impl DeskView<'_> {
    /// Returns whether a part of a position is *dust*: below its symbol's minimum order, so that it needs no
    /// stop. A quantity that is not above zero is dust. Outside the desk no minimum is known, so no other is.
    pub fn is_dust(self, key: &PositionKey, quantity: Total) -> bool {
        let instrument = self.trading.configuration.instrument_of(&key.account, &key.symbol);
        let Some(instrument) = instrument.filter(|_| quantity > Total::ZERO) else {
            return quantity <= Total::ZERO;
        };

        // On futures a reducing order has no minimum notional.
        let price = self.trading.valued_at(key).or(instrument.reference_price);
        let price = price.filter(|_| instrument.market == Market::Spot);
        let notional = price.map(|price| instrument.valuation(price).notional(quantity.decimal()));
        quantity < instrument.quantity_min.into()
            || notional.is_some_and(|notional| notional < instrument.notional_min.into())
    }

    /// Returns whether a position is at least the symbol's minimum quantity. Fees leave remainders that no
    /// order can close.
    pub(crate) fn is_tradable(self, key: &PositionKey) -> bool {
        let size = self.trading.held(key).absolute();
        let instrument = self.trading.configuration.instrument_of(&key.account, &key.symbol);
        !size.is_zero() && instrument.is_none_or(|instrument| size >= instrument.quantity_min.into())
    }

    /// Returns whether a position is more than dust, and orders on this side close it.
    pub(crate) fn is_closed_by(self, key: &PositionKey, side: Side) -> bool {
        let risk = self.risk();
        risk.closing_side(key) == side && !self.is_dust(key, risk.position_to_cover(key).absolute())
    }

    /// Returns whether unassigned trades may have closed more than dust of a long position.
    pub(crate) fn is_in_doubt(self, key: &PositionKey) -> bool {
        !self.is_dust(key, self.risk().all_unassigned_against(key, Side::Sell))
    }

    /// Returns the most by which a sale is cut to the own coins of its position. In doubt none is: its bot
    /// must not take a trade for closed of which a part may be left.
    pub(crate) fn cut_max(self, key: &PositionKey) -> Total {
        if self.is_in_doubt(key) { Total::ZERO } else { self.risk().overlooked_coins(key) }
    }

    /// Returns whether a quantity is between zero and a position, before or after its fees. Sales by hand can
    /// be assigned even if purchases by hand offset them.
    pub(crate) fn has_quantity(self, key: &PositionKey, quantity: Total) -> bool {
        let sold = if key.holder == Holder::ByHand { self.trading.sold_by_hand(key) } else { Total::ZERO };
        let bounds =
            [Total::ZERO, self.trading.counters.position(key), self.trading.quantity(key), sold.negated()];
        bounds.iter().any(|bound| *bound <= quantity) && bounds.iter().any(|bound| *bound >= quantity)
    }
}
