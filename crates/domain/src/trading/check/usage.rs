//! Use of the limits that add up: positions, open orders, and the notional and the loss of the day.
//!
//! `limits.rs` adds a new order to these figures, and `position.rs` lists them. Restored orders count for every strategy of their
//! account, wherever they tighten a limit. Nothing can fail here.

use crate::orders::intent::Side;
use crate::orders::reason::{Limit, LimitScope};
use crate::trading::desk::DeskView;
use crate::trading::exposure::OpenTotals;
use crate::trading::scope::{Holder, LimitKey, Owner, PositionKey};
use crate::trading::total::Total;
use crate::trading::venue::Instrument;
use crate::{AccountId, Asset, Decimal, Symbol, level};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    pub limit: Limit,
    pub scope: LimitScope,
    pub used: Total,
    pub allowed: Decimal,
}

impl DeskView<'_> {
    /// Returns the use of each limit of an owner that covers a symbol.
    pub fn usage(&self, owner: &Owner, symbol: &Symbol, instrument: &Instrument) -> Vec<Usage> {
        let mut usages = Vec::new();
        for key in [None, Some(symbol.clone())].map(|symbol| LimitKey { owner: owner.clone(), symbol }) {
            let Some(limits) = self.trading.configuration.limits(&key) else { continue };
            let mut add = |limit, allowed: Option<Decimal>, used: &dyn Fn() -> Total| {
                usages.extend(allowed.map(|allowed| Usage {
                    limit,
                    scope: key.scope(),
                    used: used(),
                    allowed,
                }));
            };
            let position = |side| self.worst_position(owner, symbol, instrument, side);
            let orders_max = limits.open_orders_max.map(|it| u64::from(it).into());
            add(Limit::Position, limits.position_max, &|| position(Side::Buy).max(position(Side::Sell)));
            add(Limit::OpenOrders, orders_max, &|| Decimal::from(self.open(&key).orders).into());
            add(Limit::DailyNotional, limits.daily_notional_max, &|| {
                self.daily_notional(&key, &instrument.quote)
            });
            add(Limit::DailyLoss, limits.daily_loss_max, &|| {
                self.trading.profits.loss(&key, &instrument.quote)
            });
        }
        usages
    }

    /// Returns the position after fees on a side, if every open order on that side is filled.
    pub(super) fn worst_position(
        &self,
        owner: &Owner,
        symbol: &Symbol,
        instrument: &Instrument,
        side: Side,
    ) -> Total {
        let trading = self.trading;
        let signed = |position: Total| if side == Side::Buy { position } else { position.negated() };
        let traded = trading.counters.position_of(&trading.configuration, owner, symbol);
        let own = signed(traded.minus(trading.fee_of(owner, symbol, &instrument.base)));
        let restored = self.accounts_of(owner).map(|account| {
            let key =
                PositionKey { account: account.clone(), symbol: symbol.clone(), holder: Holder::Restored };
            signed(trading.quantity(&key)).max(Total::ZERO)
        });
        let open = self.open(&LimitKey { owner: owner.clone(), symbol: Some(symbol.clone()) });
        let covered = signed(self.covered_by_hand(owner, symbol, side));
        own.plus(restored.sum()).plus(open.on(side)).plus(covered)
    }

    /// Returns the sales by hand that an account's holdings cover, which make nobody short. Open ones count on their side.
    fn covered_by_hand(&self, owner: &Owner, symbol: &Symbol, side: Side) -> Total {
        let Owner::Account(account) = owner else { return Total::ZERO };
        if self.level < level::RISK_RULES {
            return Total::ZERO;
        }

        let key = PositionKey { account: account.clone(), symbol: symbol.clone(), holder: Holder::ByHand };
        let offered = if side == Side::Sell { self.exposures.own(&key).sell } else { Total::ZERO };
        self.trading.covered_sale(&key, offered.minus(self.trading.quantity(&key)))
    }

    pub(super) fn open(&self, key: &LimitKey) -> OpenTotals {
        let restored = self.accounts_of(&key.owner).map(|account| {
            self.exposures
                .restored(&LimitKey { owner: Owner::Account(account.clone()), symbol: key.symbol.clone() })
        });
        restored.fold(self.exposures.open(key), OpenTotals::plus)
    }

    /// Returns the notional of today's trades and of the open orders.
    pub(super) fn daily_notional(&self, key: &LimitKey, quote: &Asset) -> Total {
        self.trading.counters.notional(key, quote).plus(self.exposures.notional(key, quote))
    }

    /// Returns the accounts of a strategy; none for an account, whose own figures contain its restored orders.
    fn accounts_of(&self, owner: &Owner) -> impl Iterator<Item = &AccountId> {
        let strategy =
            if let Owner::Strategy(id) = owner { self.trading.configuration.strategy(id) } else { None };
        strategy.into_iter().flat_map(|it| &it.accounts)
    }
}
