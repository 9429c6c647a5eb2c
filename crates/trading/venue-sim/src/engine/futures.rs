//! The commands that only futures have, and their execution.
//!
//! The endpoints and the control API create them, and `Engine::apply` executes them. A rejected command
//! changes nothing.
//!
//! A *countdown* is Binance's dead man's switch: it cancels an account's orders on a symbol unless the
//! account renews it.

use rust_decimal::Decimal;

use super::algo::{ALGO_IDS_BASE, AlgoStatus};
use super::event::{Cause, Event};
use super::forced::ForcedClose;
use super::income::NewIncome;
use super::isolated::MarginChange;
use super::market::Market;
use super::position::{MarginType, Modes, Positions};
use super::{Engine, NewOrder, OrderSelector, Product, Rejection, Side};

/// The client id of cancels that a countdown causes.
const COUNTDOWN: &str = "countdown";

/// A change that only the engine of futures can make.
#[derive(Clone, Debug)]
pub enum FuturesCommand {
    PlaceAlgo(NewOrder),
    /// Cancels a pending algo order, on any symbol.
    CancelAlgo {
        account: String,
        which: OrderSelector,
    },
    /// Cancels all pending algo orders of an account on a symbol.
    CancelAlgos {
        account: String,
        symbol: String,
    },
    /// Triggers a pending algo order at any price. With `fails` it is rejected.
    TriggerAlgo {
        account: String,
        which: OrderSelector,
        fails: bool,
    },
    Amend(Amendment),
    SetModes {
        account: String,
        modes: Modes,
    },
    SetMarginType {
        account: String,
        symbol: String,
        margin_type: MarginType,
    },
    ChangeMargin(MarginChange),
    /// Fixes the mark price. With `None` it follows the last price again.
    SetMark {
        symbol: String,
        price: Option<Decimal>,
    },
    PayFunding {
        symbol: String,
        rate: Decimal,
        /// Whether it is the dividend of a contract on a stock, which is `SPECIAL_FUNDING_FEE`.
        is_special: bool,
    },
    PayIncome(NewIncome),
    Force(ForcedClose),
    /// Liquidates every position whose margin is used up.
    LiquidateUncovered,
}

/// A new price and quantity for a resting limit order.
#[derive(Clone, Debug)]
pub struct Amendment {
    pub account: String,
    pub symbol: String,
    pub which: OrderSelector,
    /// Must be the side of the order.
    pub side: Side,
    pub price: Decimal,
    /// The new total, with the part that is filled.
    pub quantity: Decimal,
    /// Claims that the order is reduce-only, which waives the minimum notional.
    pub reduce_only: bool,
    /// A label that the caller chooses.
    pub modify_id: Option<u64>,
}

impl Engine {
    /// Executes a command, and returns the ids of the orders that its outcome has. Where an arm has `??`, the
    /// first error is an unknown symbol and the second a rejection by the market. `closable` fails if the
    /// market accepts no cancels, and `executor.trigger()` fires the stops whose price is reached.
    pub(super) fn execute_futures(
        &mut self,
        at_ms: i64,
        command: FuturesCommand,
    ) -> Result<Vec<u64>, Rejection> {
        match command {
            FuturesCommand::PlaceAlgo(new) => {
                let symbol = new.symbol.clone();
                let id = ALGO_IDS_BASE + self.algo_ids + 1;
                self.execute_on(&symbol, at_ms, |executor| executor.place_algo(id, new))??;
                self.algo_ids += 1;
            }
            FuturesCommand::CancelAlgo { account, which } => {
                let (symbol, id) = self.pending_algo(&account, &which)?;
                self.closable(&symbol)?;
                self.execute_on(&symbol, at_ms, |executor| {
                    executor.set_algo_status(id, AlgoStatus::Canceled)
                })?;
            }
            FuturesCommand::CancelAlgos { account, symbol } => {
                self.closable(&symbol)?;
                self.execute_on(&symbol, at_ms, |executor| {
                    executor.close_algos(&account, AlgoStatus::Canceled)
                })?;
            }
            FuturesCommand::TriggerAlgo { account, which, fails } => {
                let (symbol, id) = self.pending_algo(&account, &which)?;
                self.execute_on(&symbol, at_ms, |executor| {
                    executor.trigger_algo(id, fails || executor.rules.reject_triggers);
                    executor.trigger();
                })?;
            }
            FuturesCommand::Amend(amendment) => {
                // An order can be amended if it could be cancelled. Futures have no lists, so there is one
                // id.
                let id = self.cancellable(&amendment.account, &amendment.symbol, &amendment.which, None)?[0];
                self.execute_on(&amendment.symbol, at_ms, |executor| executor.modify(id, &amendment))??;
                return Ok(vec![id]);
            }
            FuturesCommand::SetModes { account, modes } => self.set_modes(at_ms, account, modes)?,
            FuturesCommand::SetMarginType { account, symbol, margin_type } => {
                self.check_margin_type(&account, &symbol, margin_type)?;
                self.positions_mut(&account, &symbol)?.margin_type = margin_type;
                self.emit_account_events(at_ms, Cause::MarginType);
            }
            FuturesCommand::ChangeMargin(change) => self.change_margin(change)?,
            FuturesCommand::SetMark { symbol, price } => self.execute_on(&symbol, at_ms, |executor| {
                executor.market.pinned_mark = price;
                executor.trigger();
            })?,
            FuturesCommand::PayFunding { symbol, rate, is_special } => {
                self.pay_funding(at_ms, &symbol, rate, is_special)?
            }
            FuturesCommand::PayIncome(income) => self.pay_income(at_ms, income)?,
            FuturesCommand::Force(close) => return Ok(vec![self.force(at_ms, &close)?]),
            FuturesCommand::LiquidateUncovered => self.liquidate_uncovered(at_ms),
        }
        Ok(Vec::new())
    }

    /// Returns the symbol and the id of a pending algo order.
    fn pending_algo(&self, account: &str, which: &OrderSelector) -> Result<(String, u64), Rejection> {
        let mut pending = self.markets.values().flat_map(|market| market.pending_algos(account));
        let algo = pending.find(|algo| algo.is_selected(account, which)).ok_or(Rejection::UnknownOrder)?;
        Ok((algo.stop.symbol.clone(), algo.stop.id))
    }

    /// Sets the modes of an account. The position mode can change only while the account has no order and no
    /// position on any symbol.
    fn set_modes(&mut self, at_ms: i64, account: String, modes: Modes) -> Result<(), Rejection> {
        let before = self.modes(&account);
        if modes == before {
            return Err(Rejection::NoChange);
        }
        if modes.credits_mode && !modes.multi_assets {
            return Err(Rejection::CreditsMode);
        }

        if modes.hedge_mode != before.hedge_mode {
            self.markets.values().try_for_each(|market| market.check_no_orders(&account))?;
            self.markets.values().try_for_each(|market| market.check_no_position(&account))?;
        }

        // An unknown account has no rejection of its own: it counts as one without a balance.
        self.accounts.get_mut(&account).ok_or(Rejection::InsufficientBalance)?.modes = modes;
        self.events.push(Event::Modes { account, at_ms, before, modes });
        Ok(())
    }

    /// Checks that an account can change to this margin type on a symbol.
    pub(crate) fn check_margin_type(
        &self,
        account: &str,
        symbol: &str,
        wanted: MarginType,
    ) -> Result<(), Rejection> {
        let market = self.markets.get(symbol).ok_or(Rejection::NoSuchSymbol)?;
        if market.positions_of(account).margin_type == wanted {
            return Err(Rejection::NoChange);
        }
        market.check_no_orders(account)?;
        market.check_no_position(account)
    }

    /// Sets the leverage of an account on a symbol. A lower leverage needs more margin, so it is rejected for
    /// an open isolated position, and if the available balance does not cover it.
    pub(super) fn set_leverage(
        &mut self,
        at_ms: i64,
        account: String,
        symbol: String,
        leverage: u32,
    ) -> Result<(), Rejection> {
        let before = self.market_mut(&symbol)?.positions_of(&account);
        let is_lower = leverage < before.leverage;
        if is_lower && before.is_isolated() && !before.is_flat() {
            return Err(Rejection::OpenPosition);
        }

        // The margin is computed from the stored leverage. So the new one is stored first, and taken back if
        // it does not fit. If the symbol uses no margin, the change passes even with a negative available
        // balance.
        self.market_mut(&symbol)?.positions.insert(account.clone(), Positions { leverage, ..before });
        let needs_margin = !self.margin(&account, &symbol).initial().is_zero();
        if is_lower && needs_margin && self.available(&account).is_sign_negative() {
            self.market_mut(&symbol)?.positions.insert(account, before);
            return Err(Rejection::InsufficientMargin);
        }

        self.events.push(Event::Leverage { account, at_ms, symbol, leverage });
        Ok(())
    }

    /// Returns the positions of an account for a change, and marks them for the next account event.
    pub(super) fn positions_mut(&mut self, account: &str, symbol: &str) -> Result<&mut Positions, Rejection> {
        let market = self.markets.get_mut(symbol).ok_or(Rejection::NoSuchSymbol)?;
        self.accounts.get_mut(account).ok_or(Rejection::InsufficientBalance)?.note_position(symbol);
        Ok(market.positions.entry(account.into()).or_default())
    }

    /// Expires outdated orders. Then cancels the orders of every account whose countdown has expired, and
    /// returns their ids.
    pub(super) fn elapse(&mut self, at_ms: i64) -> Vec<u64> {
        // Spot has no countdowns, so its commands cost the same with any number of symbols.
        if self.product == Product::Spot {
            return Vec::new();
        }
        self.expire_outdated(at_ms);

        let mut ended = Vec::new();
        for (symbol, market) in &self.markets {
            let expired = market.countdowns.iter().filter(|(_, until_ms)| **until_ms <= at_ms);
            ended.extend(expired.map(|(account, _)| (symbol.clone(), account.clone())));
        }

        // A halted symbol accepts no cancels. Its countdowns stay, and fire when it reopens.
        ended.retain(|(symbol, _)| self.closable(symbol).is_ok());

        let mut ids = Vec::new();
        for (symbol, account) in ended {
            let canceled = self.execute_on(&symbol, at_ms, |executor| {
                executor.market.countdowns.remove(&account);
                if executor.rules.countdown_cancels_stops {
                    executor.close_algos(&account, AlgoStatus::Canceled);
                }
                executor.cancel_all(&account, COUNTDOWN)
            });
            ids.extend(canceled.into_iter().flatten());
        }
        ids
    }

    /// Makes all open orders and algo orders older.
    pub(crate) fn age(&mut self, ms: i64) {
        for market in self.markets.values_mut() {
            market.algos.values_mut().for_each(|algo| algo.age(ms));
            market.open.values_mut().for_each(|order| order.age(ms));
        }
    }
}

impl Market {
    fn check_no_orders(&self, account: &str) -> Result<(), Rejection> {
        let has_orders =
            !self.order_ids_of(account).is_empty() || self.pending_algos(account).next().is_some();
        if has_orders { Err(Rejection::OpenOrders) } else { Ok(()) }
    }

    fn check_no_position(&self, account: &str) -> Result<(), Rejection> {
        if self.positions_of(account).is_flat() { Ok(()) } else { Err(Rejection::OpenPosition) }
    }
}
