//! The *view* of a bot: what it believes about the positions of its strategy on one account, and the price at
//! which it will close each.
//!
//! A view is one value in the state of the bot's lease, so `apply` does not know it. Its first line has the
//! bot's token, and then the fault if it has one. Each further line is a position:
//!
//! ```text
//! 281474976710700
//! BTCUSDT BOTH 0.5 0 0.5 SELL 57000
//! ```
//!
//! The fields are those of a [`Belief`]. The last two can be missing. Stored data has this format.

use std::collections::BTreeMap;
use std::fmt;

use crate::desk::DeskView;
use crate::orders::{PositionSide, Side};
use crate::trading::futures::PositionName;
use crate::trading::strategy::Strategy;
use crate::trading::{Holder, Market, PositionKey, Total};
use crate::{AccountId, Decimal, StrategyId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BotView {
    /// Fencing token of the bot that has stated it.
    pub token: u64,
    /// Reason why its quantities must not be compared with the positions. It has no line break.
    pub fault: Option<String>,
    pub beliefs: BTreeMap<PositionName, Belief>,
}

/// A position as its bot knows it. The default is that of a position which it does not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Belief {
    /// Below zero if it is short.
    pub quantity: Decimal,
    /// Quantity of the orders that the bot regards as open, and whose fills `quantity` lacks.
    pub open_buy: Decimal,
    pub open_sell: Decimal,
    /// Side and price of the order with which the bot will close the position at a loss.
    pub close: Option<(Side, Decimal)>,
}

impl BotView {
    /// Returns the key of a view in the state of its lease. No name contains a space.
    pub fn key(strategy: &StrategyId, account: &AccountId) -> String {
        format!("tenure:view:{strategy} {account}")
    }

    /// Returns the last view that a bot of the strategy has stated.
    pub fn of(desk: DeskView<'_>, strategy: &Strategy, account: &AccountId) -> Option<Self> {
        let key = (strategy.lease.clone(), Self::key(&strategy.id, account).into());
        Self::parse(str::from_utf8(&desk.lease_states.get(&key)?.bytes).ok()?)
    }

    /// Adds the prices of the open positions that the last view had and this one lacks. A bot that has lost a
    /// trade must not take its safety stop along.
    pub fn keep_dropped_prices(&mut self, desk: DeskView<'_>, strategy: &Strategy, account: &AccountId) {
        for (name, Belief { close, .. }) in Self::of(desk, strategy, account).unwrap_or_default().beliefs {
            let key = position_key(strategy, account, name.clone());
            if close.is_some_and(|(side, _)| desk.is_closed_by(&key, side)) {
                self.beliefs.entry(name).or_insert(Belief { close, ..Belief::default() });
            }
        }
    }

    pub fn belief(&self, key: &PositionKey) -> Option<&Belief> {
        self.beliefs.get(&(key.symbol.clone(), key.position_side))
    }

    /// Returns the positions that the view names.
    pub(crate) fn positions(&self, strategy: &Strategy, account: &AccountId) -> Vec<PositionKey> {
        self.beliefs.keys().map(|name| position_key(strategy, account, name.clone())).collect()
    }

    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let first = lines.next()?;
        let (token, fault) =
            first.split_once(' ').map_or((first, None), |(token, fault)| (token, Some(fault)));

        Some(Self {
            token: token.parse().ok()?,
            fault: fault.map(str::to_owned),
            beliefs: lines.map(parse_line).collect::<Option<_>>()?,
        })
    }
}

impl Belief {
    /// Returns whether a position differs from the belief by more than dust, fees in the coin, and the fills
    /// of its open orders.
    pub(crate) fn differs(&self, desk: DeskView<'_>, key: &PositionKey) -> bool {
        let is_spot = desk.trading.configuration.market_of(&key.account) == Market::Spot;
        let fees = if is_spot { desk.risk().overlooked_coins(key) } else { Total::ZERO };
        let least = Total::from(self.quantity).minus(self.open_sell.into()).minus(fees);
        let most = Total::from(self.quantity).plus(self.open_buy.into());

        // One bot counts the remainders of its earlier trades, and another does not.
        let excess = least.minus(desk.trading.held(key)).max(desk.trading.open_trade(key).minus(most));
        !desk.is_dust(key, excess)
    }
}

impl fmt::Display for BotView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.token)?;
        if let Some(fault) = &self.fault {
            write!(f, " {fault}")?;
        }

        for ((symbol, position_side), Belief { quantity, open_buy, open_sell, close }) in &self.beliefs {
            write!(f, "\n{symbol} {position_side} {quantity} {open_buy} {open_sell}")?;
            if let Some((side, price)) = close {
                write!(f, " {} {price}", side.as_str())?;
            }
        }
        Ok(())
    }
}

fn parse_line(line: &str) -> Option<(PositionName, Belief)> {
    let words = Vec::from_iter(line.split(' '));
    let (&[symbol, position_side, quantity, open_buy, open_sell], rest) = words.split_first_chunk()?;

    let close = match *rest {
        [side, price] => Some((Side::ALL.into_iter().find(|it| it.as_str() == side)?, price.parse().ok()?)),
        _ => None,
    };
    let belief = Belief {
        quantity: quantity.parse().ok()?,
        open_buy: open_buy.parse().ok()?,
        open_sell: open_sell.parse().ok()?,
        close,
    };
    let position_side = PositionSide::ALL.into_iter().find(|it| it.as_str() == position_side)?;
    Some(((symbol.parse().ok()?, position_side), belief))
}

fn position_key(strategy: &Strategy, account: &AccountId, name: PositionName) -> PositionKey {
    let (symbol, position_side) = name;
    let holder = Holder::Strategy(strategy.id.clone());
    PositionKey { account: account.clone(), symbol, position_side, holder }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_text_stays_readable() {
        let text = "7 its database is locked\nBTCUSDT BOTH 0.5 0 0.25 SELL 57000.5\nETHUSDT SHORT -2 1 0";
        let view = BotView::parse(text).unwrap();

        assert_eq!((view.token, view.fault.as_deref()), (7, Some("its database is locked")));
        let closes = Vec::from_iter(view.beliefs.values().map(|belief| belief.close));
        assert_eq!(closes, [Some((Side::Sell, "57000.5".parse().unwrap())), None]);
        assert_eq!(view.to_string(), text);

        assert_eq!(BotView::parse("7").map(|view| view.fault), Some(None));
        assert_eq!(BotView::parse("7\nBTCUSDT BOTH"), None);
    }
}
