//! Use of the limits that add up: positions, open orders, and the notional and the loss of the day.
//!
//! The strategy of restored orders is unknown, so they count for every strategy of their account, but must
//! never loosen a limit.

use crate::orders::intent::{PositionSide, Side};
use crate::orders::reason::{Limit, LimitScope};
use crate::trading::exposure::OpenTotals;
use crate::trading::risk_view::RiskView;
use crate::trading::scope::{Holder, LimitKey, Owner, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::Instrument;
use crate::{AccountId, Asset, Decimal, Symbol, level};

/// Used and allowed amount of one limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub limit: Limit,
    pub scope: LimitScope,
    pub used: Total,
    pub allowed: Decimal,
}

impl RiskView<'_> {
    /// Returns the use of each limit of an owner that covers a position. `name` is the symbol and the
    /// position side of that position.
    pub fn usage(&self, owner: &Owner, name: (&Symbol, PositionSide), instrument: &Instrument) -> Vec<Usage> {
        let (symbol, _) = name;
        let mut usages = Vec::new();

        // The owner has one set of limits for all symbols, and can have one for this symbol.
        for limited_symbol in [None, Some(symbol.clone())] {
            let key = LimitKey { owner: owner.clone(), symbol: limited_symbol };
            let Some(limits) = self.trading.configuration.limits(&key) else { continue };
            let scope = key.scope();

            if let Some(allowed) = limits.position_max {
                let long = self.worst_position(owner, name, instrument, Side::Buy);
                let short = self.worst_position(owner, name, instrument, Side::Sell);
                usages.push(Usage { limit: Limit::Position, scope, used: long.max(short), allowed });
            }

            if let Some(orders_max) = limits.open_orders_max {
                let allowed = Decimal::from(u64::from(orders_max));
                let used = Decimal::from(self.open_orders(&key)).into();
                usages.push(Usage { limit: Limit::OpenOrders, scope, used, allowed });
            }

            if let Some(allowed) = limits.daily_notional_max {
                let used = self.daily_notional(&key, &instrument.quote);
                usages.push(Usage { limit: Limit::DailyNotional, scope, used, allowed });
            }

            if let Some(allowed) = limits.daily_loss_max {
                let used = self.trading.day_loss(&key, &instrument.quote);
                usages.push(Usage { limit: Limit::DailyLoss, scope, used, allowed });
            }
        }
        usages
    }

    /// Returns the position after fees if every open order on a side is filled. Above zero it is long for
    /// `Buy`, and short for `Sell`.
    pub(super) fn worst_position(
        &self,
        owner: &Owner,
        name: (&Symbol, PositionSide),
        instrument: &Instrument,
        side: Side,
    ) -> Total {
        let (symbol, position_side) = name;
        let trading = self.trading;
        let signed = |position: Total| if side == Side::Buy { position } else { position.negated() };

        let traded = trading.counters.position_of(&trading.configuration, owner, name);
        let base_fees = trading.fee_of(owner, name, &instrument.base);
        let own = signed(traded.minus(base_fees));

        // A restored position may be the strategy's own. It counts only if it is on this side, where it
        // tightens the limit.
        let mut restored = Total::ZERO;
        for account in self.accounts_of(owner) {
            let key = PositionKey {
                account: account.clone(),
                symbol: symbol.clone(),
                position_side,
                holder: Holder::Restored,
            };
            restored = restored.plus(signed(trading.quantity(&key)).max(Total::ZERO));
        }

        let key = LimitKey { owner: owner.clone(), symbol: Some(symbol.clone()) };
        let open = self.restored_totals(&key).plus(self.exposures.open_on(key, position_side));

        // The figures above count a covered sale by hand as a short position. Adding it back takes it out.
        let covered = signed(self.covered_by_hand(owner, symbol, side));
        own.plus(restored).plus(open.on(side)).plus(covered)
    }

    /// Returns the quantity of the sales by hand that an account's holdings cover: they do not make it short.
    /// Open ones count only for the side `Sell`. It is zero for a strategy.
    fn covered_by_hand(&self, owner: &Owner, symbol: &Symbol, side: Side) -> Total {
        let Owner::Account(account) = owner else { return Total::ZERO };
        if self.level < level::RISK_RULES {
            return Total::ZERO;
        }

        let key = PositionKey {
            account: account.clone(),
            symbol: symbol.clone(),
            position_side: PositionSide::Both,
            holder: Holder::ByHand,
        };

        // Sales make the position negative, so subtracting it adds what is sold already.
        let open_sales = if side == Side::Sell { self.exposures.own(&key).sell } else { Total::ZERO };
        let sold = open_sales.minus(self.trading.quantity(&key));
        self.trading.covered_sale(&key, sold)
    }

    /// Returns the number of open orders that a limit counts.
    pub(super) fn open_orders(&self, key: &LimitKey) -> u64 {
        self.exposures.open(key).orders + self.restored_totals(key).orders
    }

    /// Returns the restored orders of a strategy's accounts, which its limits count beside its own.
    fn restored_totals(&self, key: &LimitKey) -> OpenTotals {
        let mut totals = OpenTotals::default();
        for account in self.accounts_of(&key.owner) {
            let account_key = LimitKey { owner: Owner::Account(account.clone()), symbol: key.symbol.clone() };
            totals = totals.plus(self.exposures.restored(&account_key));
        }
        totals
    }

    /// Returns the notional of today's trades and of the open orders.
    pub(super) fn daily_notional(&self, key: &LimitKey, quote: &Asset) -> Total {
        self.trading.counters.notional(key, quote).plus(self.exposures.notional(key, quote))
    }

    /// Returns the accounts of a strategy; none for an account, whose own figures contain its restored
    /// orders.
    pub(super) fn accounts_of(&self, owner: &Owner) -> impl Iterator<Item = &AccountId> {
        let strategy = match owner {
            Owner::Strategy(id) => self.trading.configuration.strategy(id),
            Owner::Account(_) => None,
        };
        strategy.into_iter().flat_map(|strategy| &strategy.accounts)
    }
}
