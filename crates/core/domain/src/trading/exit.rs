//! Room for exits: the quantity that closes a strategy's position, and the class of an order that follows
//! from it.
//!
//! Exits pass limits, so the room must never be greater than the coins that the strategy really has. Whatever
//! is in doubt is taken off it. A futures account needs no such room: its venue enforces that an exit
//! reduces.
//!
//! The *fee allowance* lets a bot sell all that it has bought, although fees in the base asset have left it a
//! little less.

use crate::limits::EXIT_EXCESS_BPS_MAX;
use crate::orders::intent::{Intent, Side};
use crate::trading::check::Overlap;
use crate::trading::controls::Class;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Holder, PositionKey, Unassigned};
use crate::trading::total::Total;
use crate::trading::venue::Market;
use crate::{Decimal, level};

impl RiskView<'_> {
    /// Returns the class of an order. `added` is the part of its quantity that the open orders do not contain
    /// yet.
    pub fn classify(&self, intent: &Intent, added: Total) -> Class {
        match self.trading.configuration.market_of(&intent.account) {
            Market::Spot => {
                let key = PositionKey::of(intent);
                let committed = self.open_against(&key, intent.side).plus(added);
                Class::of(intent.order_type, committed, self.closable(&key, intent.side))
            }
            Market::Linear => Class::of_futures(intent.order_type, intent.is_reducing(Market::Linear)),
        }
    }

    /// Returns the greatest quantity with which a new order like this one is an exit.
    pub fn reducible(&self, intent: &Intent) -> Total {
        let key = PositionKey::of(intent);
        let room = self.closable(&key, intent.side).minus(self.open_against(&key, intent.side));
        room.max(Total::ZERO)
    }

    /// Returns whether no sale of a position may exceed its [own coins](Self::own_coins).
    pub fn sells_only_own_coins(&self, key: &PositionKey) -> bool {
        let configuration = &self.trading.configuration;
        self.level >= level::OWN_COINS
            && key.holder.strategy().is_some()
            && configuration.market_of(&key.account) == Market::Spot
            && configuration.is_long_only(key)
    }

    /// Returns the greatest quantity of a new sale of own coins. Below zero, the other open sales exceed
    /// them.
    pub(crate) fn room_for_sale(&self, key: &PositionKey, overlap: Overlap) -> Total {
        let committed = self.exposures.own(key).sell.plus(self.restored_sales_of(key));
        let unsold = self.own_coins(key).minus(committed);
        match overlap {
            // The exchange can confirm a cancel seconds after the bot, whose next stop must not wait for
            // that. A canceled sale can be the one that offers the doubt, so only the greater of the two
            // counts.
            Overlap::None | Overlap::Leg { .. } | Overlap::Both => {
                unsold.plus(self.trading.offered_doubt(key).max(self.exposures.canceled_sales(key)))
            }
            Overlap::Greater { quantity, .. } => unsold.plus(quantity),
            // An order can always become smaller.
            Overlap::Amendment { quantity, .. } => unsold.max(Total::ZERO).plus(quantity),
        }
    }

    /// Returns the greatest quantity that a strategy can sell without going short, where it may sell more
    /// than its own coins. Unassigned trades do not lower it: they make no strategy short.
    pub fn sellable(&self, key: &PositionKey) -> Total {
        let position = self.confirmed_position(key, Side::Sell);
        let committed = self.exposures.own(key).sell.plus(self.restored_sales_of(key));
        self.with_fee_allowance(key, Side::Sell, position).minus(committed).max(Total::ZERO)
    }

    /// Returns the part of the open restored sales that must be for this position. Their strategy is unknown,
    /// so they are first set against all other coins that the account's positions have left to sell.
    fn restored_sales_of(&self, key: &PositionKey) -> Total {
        let restored = key.held_by(Holder::Restored);
        let offered = self.exposures.own(&restored).sell;
        if offered.is_zero() || self.level < level::PROTECTION {
            return Total::ZERO;
        }

        let mut sellable_by_others =
            self.with_fee_allowance(&restored, Side::Sell, self.trading.held(&restored));
        for other in self.strategies_beside(key).filter(|other| *other != key) {
            let position = self.with_fee_allowance(other, Side::Sell, self.trading.held(other));
            let left_to_sell = position.minus(self.exposures.own(other).sell).max(Total::ZERO);
            sellable_by_others = sellable_by_others.plus(left_to_sell);
        }

        offered.minus(sellable_by_others).max(Total::ZERO)
    }

    /// Returns the own coins of a spot position that are left to sell. Below zero, the open sales exceed
    /// them.
    pub(crate) fn certainly_held(&self, key: &PositionKey) -> Total {
        self.own_coins(key).minus(self.open_against(key, Side::Sell))
    }

    /// Returns the *own coins* of a spot position: those that it certainly has, without any allowance for
    /// fees. A sale beyond them could take from the holdings.
    pub fn own_coins(&self, key: &PositionKey) -> Total {
        let in_symbol = self.undoubted(key);
        let venue = self.trading.configuration.venue_of(&key.account);
        let Some((venue, coin)) = venue.zip(self.trading.base_of(key)) else { return in_symbol };

        // The coins can have left through another symbol: sold for another currency, or paid for another
        // coin.
        let mut elsewhere = Total::ZERO;
        for (symbol, instrument) in venue.symbols.iter().filter(|(symbol, _)| **symbol != key.symbol) {
            let other = || PositionKey { symbol: symbol.clone(), ..key.clone() };
            if instrument.base == *coin {
                let other = other();
                elsewhere =
                    elsewhere.plus(self.undoubted(&other)).minus(self.open_against(&other, Side::Sell));
            } else if instrument.quote == *coin {
                let other = other();
                let cost = self.trading.profits.sums.get(&other).map_or(Total::ZERO, |sums| sums.cost);
                let spent = cost.plus(self.trading.fee(&other, coin)).max(Total::ZERO);
                elsewhere = elsewhere.minus(spent);
            }
        }

        // The other symbols can only lower the result, never raise it.
        in_symbol.plus(elsewhere.min(Total::ZERO))
    }

    /// Returns a position less the unassigned sales in its symbol.
    fn undoubted(&self, key: &PositionKey) -> Total {
        self.confirmed_position(key, Side::Sell).minus(self.all_unassigned_against(key, Side::Sell))
    }

    /// Returns the coins of a spot position that its bot can take for its own, although it does not have
    /// them: the fees of its open trade, and what it has spent in other symbols.
    pub(crate) fn overlooked_coins(&self, key: &PositionKey) -> Total {
        let closed = self.trading.protection.closed_fees.get(key).copied().unwrap_or_default();
        let fees = self.fees_in_coin(key).minus(closed).max(Total::ZERO);
        fees.plus(self.confirmed_position(key, Side::Sell).minus(self.own_coins(key)))
    }

    /// Returns the quantity that exits on a side can have together; zero if that side does not close the
    /// position.
    pub fn closable(&self, key: &PositionKey, side: Side) -> Total {
        if self.level < level::RISK_RULES {
            return self.closable_before_level_6(key, side);
        }

        // Unassigned trades can only lower the position, so they are not read if there is none to close.
        let confirmed = self.confirmed_position(key, side);
        if confirmed <= Total::ZERO {
            return Total::ZERO;
        }

        let position = confirmed.minus(self.all_unassigned_against(key, side));
        self.with_fee_allowance(key, side, position)
    }

    /// Returns the quantity that the protective stops of a position can have together. Small unassigned
    /// trades do not lower it: one of them would cost every strategy in the symbol its whole stop. In a
    /// protected position no trade by hand does.
    pub fn protectable(&self, key: &PositionKey, side: Side) -> Total {
        let has_restored = key.holder == Holder::Restored
            || !self.unassigned_against(key, side, Unassigned::Restored).is_zero();
        if has_restored && self.level >= level::PROTECTION {
            return self.protectable_after_restore(key, side);
        }

        let position = self.confirmed_position(key, side);
        let is_small = self.all_unassigned_against(key, side) <= excess_max(position);

        // A resting stop locks its coins, so a sale by hand has taken other coins. It counts against this
        // position only once an operator assigns it.
        let strategy = key.holder.strategy().and_then(|id| self.trading.configuration.strategy(id));
        let is_protected = strategy.is_some_and(|strategy| strategy.protect_positions)
            || self.trading.keeps_doubts(key, self.level);

        if (is_small || is_protected) && self.level >= level::RISK_RULES {
            self.with_fee_allowance(key, side, position)
        } else {
            self.closable(key, side)
        }
    }

    /// Returns the quantity that the protective stops of a position can have together, while restored trades
    /// are not assigned. Any strategy may have made those trades, so a stop fits as long as the account has
    /// its position.
    fn protectable_after_restore(&self, key: &PositionKey, side: Side) -> Total {
        let of_account = closed_by(side, self.position_to_cover(&key.held_by(Holder::Restored)));
        let position = match &key.holder {
            Holder::Restored => of_account,
            _ => self.confirmed_position(key, side).min(of_account),
        };

        // The fees are spread over the strategies and the restored trades, so the greatest allowance stands
        // for them.
        position.plus(excess_max(position)).max(Total::ZERO)
    }

    /// Returns the position that the stops of a holder protect. Restored stops protect all that the
    /// strategies have on the account.
    pub fn position_to_cover(&self, key: &PositionKey) -> Total {
        let own = self.trading.held(key);
        if key.holder != Holder::Restored {
            return own;
        }
        own.plus(self.strategies_beside(key).map(|key| self.trading.held(key)).sum())
    }

    /// Returns the positions that strategies have in the account, the symbol and the position side of a key.
    pub(crate) fn strategies_beside(&self, key: &PositionKey) -> impl Iterator<Item = &PositionKey> {
        let rows = PositionKey::rows_in(&self.trading.counters.positions, &key.account, &key.symbol);
        let is_beside = |other: &&PositionKey| {
            other.position_side == key.position_side && other.holder.strategy().is_some()
        };
        rows.map(|(other, _)| other).filter(is_beside)
    }

    /// Returns the quantity of all unassigned trades against a position: they may have closed it. Those that
    /// would raise it prove nothing.
    pub(crate) fn all_unassigned_against(&self, key: &PositionKey, side: Side) -> Total {
        Unassigned::ALL.into_iter().map(|holder| self.unassigned_against(key, side, holder)).sum()
    }

    /// Returns the quantity of the unassigned trades that are on the side which closes a position.
    pub fn unassigned_against(&self, key: &PositionKey, side: Side, holder: Unassigned) -> Total {
        let are_sales_by_hand = holder == Unassigned::ByHand && side == Side::Sell;
        match self.trading.doubt(key, self.level).filter(|_| are_sales_by_hand) {
            Some(doubt) => doubt,
            None => self.confirmed_position(&key.held_by(holder.into()), side).negated().max(Total::ZERO),
        }
    }

    /// Returns the side that closes a position: in hedge mode by its position side, and otherwise by its
    /// sign.
    pub fn closing_side(&self, key: &PositionKey) -> Side {
        let by_sign = if self.position_to_cover(key) < Total::ZERO { Side::Buy } else { Side::Sell };
        key.position_side.closing_side().unwrap_or(by_sign)
    }

    /// Returns the position that orders on a side would close, without the fills that a bot has reported
    /// beyond its authorisations. Below zero the position is on the other side.
    fn confirmed_position(&self, key: &PositionKey, side: Side) -> Total {
        let unauthorized = self.exposures.unauthorized(key).on(side.opposite());
        closed_by(side, self.trading.held(key)).minus(unauthorized)
    }

    /// Returns `position` with its fees in the base asset added back, because bots sell what they have
    /// bought, not what was left after fees. Fees add up over the years, so a share of the position bounds
    /// them. Returns zero unless `position` is above zero.
    fn with_fee_allowance(&self, key: &PositionKey, side: Side, position: Total) -> Total {
        if position <= Total::ZERO {
            return Total::ZERO;
        }

        let fees = match side {
            // Old fees are a part of the short position that the books show, and a bot buys that back.
            Side::Buy if self.level >= level::OWN_COINS => self.trading.old_fees(key),
            Side::Buy | Side::Sell => closed_by(side, self.fees_in_coin(key)).max(Total::ZERO),
        };
        let allowance = fees.min(excess_max(position));
        position.plus(allowance)
    }

    /// Returns the fees in the base asset that have made a position smaller than its purchases.
    fn fees_in_coin(&self, key: &PositionKey) -> Total {
        // An operator assigns a restored purchase without its fee, which stays in the books of the restored
        // trades.
        let mut fees = self.trading.recent_fees(key);
        if self.level >= level::PROTECTION && key.holder.strategy().is_some() {
            fees = fees.plus(self.trading.base_fee(&key.held_by(Holder::Restored)));
        }
        fees
    }

    /// Returns the quantity of the open orders on a side that compete for a position: its own, and the
    /// restored ones, because any of those may be the strategy's.
    fn open_against(&self, key: &PositionKey, side: Side) -> Total {
        let own = self.exposures.own(key).on(side);
        if self.level < level::POSITIONS {
            return own;
        }
        own.plus(self.exposures.own(&key.held_by(Holder::Restored)).on(side))
    }
}

/// Returns the share of a position by which an exit may exceed it, and up to which unassigned trades count as
/// small.
pub(crate) fn excess_max(position: Total) -> Total {
    position.times(Decimal::ONE.basis_points(EXIT_EXCESS_BPS_MAX).expect("a share of one does not overflow"))
}

/// Returns a position as seen from the side that would close it: a long one is above zero for a sale.
pub(crate) fn closed_by(side: Side, position: Total) -> Total {
    if side == Side::Sell { position } else { position.negated() }
}
