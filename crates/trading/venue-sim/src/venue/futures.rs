//! Timed events of futures, and the settings with which their accounts start.
//!
//! Whenever the time advances, the exchange pays funding that is due, liquidates positions whose margin is
//! used up, and repeats the state in the market streams.

use std::collections::VecDeque;

use rust_decimal::Decimal;

use super::Venue;
use crate::api::futures::{next_funding_ms, snapshots};
use crate::engine::{
    Command, FuturesCommand, FuturesRules, LEVERAGE_DEFAULT, MarginType, Modes, Outcome, Product, Rejection,
    Symbol,
};
use crate::limits::{HISTORY_ROWS_MAX, SNAPSHOT_INTERVAL_MS};

/// The settings of a futures account at its first start, for all symbols. Afterwards the journal has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FuturesAccount {
    pub hedge_mode: bool,
    /// From 1 to [`LEVERAGE_MAX`](crate::engine::LEVERAGE_MAX).
    pub leverage: u32,
    pub margin_type: MarginType,
}

impl Default for FuturesAccount {
    fn default() -> FuturesAccount {
        FuturesAccount { hedge_mode: false, leverage: LEVERAGE_DEFAULT, margin_type: MarginType::Crossed }
    }
}

impl FuturesAccount {
    /// Returns the commands that give a new account these settings.
    pub(super) fn commands(self, account: &str, symbols: &[Symbol]) -> Vec<Command> {
        let FuturesAccount { hedge_mode, leverage, margin_type } = self;
        let mut commands = Vec::new();
        if hedge_mode {
            let modes = Modes { hedge_mode, ..Modes::default() };
            commands.push(FuturesCommand::SetModes { account: account.into(), modes }.into());
        }
        for symbol in symbols.iter().map(|symbol| &symbol.name) {
            if leverage != LEVERAGE_DEFAULT {
                commands.push(Command::SetLeverage {
                    account: account.into(),
                    symbol: symbol.clone(),
                    leverage,
                });
            }
            if margin_type != MarginType::Crossed {
                let (account, symbol) = (account.into(), symbol.clone());
                commands.push(FuturesCommand::SetMarginType { account, symbol, margin_type }.into());
            }
        }
        commands
    }
}

/// A payment of funding in one contract.
#[derive(Clone, Debug)]
pub(crate) struct Funding {
    pub(crate) symbol: String,
    pub(crate) at_ms: i64,
    pub(crate) rate: Decimal,
    pub(crate) mark: Decimal,
    /// Whether it is the dividend of a contract on a stock.
    pub(crate) is_special: bool,
}

/// The state of the recurring work.
#[derive(Debug)]
pub(super) struct Schedule {
    /// Oldest first.
    fundings: VecDeque<Funding>,
    next_funding_ms: i64,
    last_snapshots_ms: i64,
}

impl Schedule {
    pub(super) fn new(now_ms: i64) -> Schedule {
        Schedule {
            fundings: VecDeque::new(),
            next_funding_ms: next_funding_ms(now_ms),
            last_snapshots_ms: now_ms,
        }
    }
}

impl Venue {
    pub(crate) fn futures_rules(&self) -> FuturesRules {
        self.futures.engine.rules
    }

    pub(crate) fn futures_command(&mut self, command: FuturesCommand) -> Result<Outcome, Rejection> {
        self.command(Product::Futures, command.into())
    }

    /// Returns the fundings that were paid since the start.
    pub(crate) fn fundings(&self) -> impl Iterator<Item = &Funding> {
        self.schedule.fundings.iter()
    }

    /// Does the recurring work that is due: funding, liquidations and the streams that repeat a state.
    pub(super) fn advance_futures(&mut self) {
        self.pay_due_funding();
        self.liquidate_uncovered();
        self.send_snapshots();
    }

    /// Pays the regular funding. After a jump of the clock it is paid only once.
    fn pay_due_funding(&mut self) {
        let due_ms = self.schedule.next_funding_ms;
        if self.now_ms < due_ms {
            return;
        }
        self.schedule.next_funding_ms = next_funding_ms(self.now_ms);

        let rate = self.futures_rules().funding_rate;
        let perpetuals = self.futures.symbols().into_iter().filter(|symbol| symbol.delivery_ms.is_none());
        for symbol in perpetuals.filter(|_| !rate.is_zero()) {
            let is_special = false;
            self.pay_funding_at(due_ms, symbol.name, rate, is_special);
        }
    }

    /// Pays funding on a listed symbol, and records it with the time `at_ms`.
    pub(super) fn pay_funding_at(&mut self, at_ms: i64, symbol: String, rate: Decimal, is_special: bool) {
        let mark = self.futures.engine.mark_price(&symbol).unwrap_or_default();
        let command = FuturesCommand::PayFunding { symbol: symbol.clone(), rate, is_special };
        self.futures_command(command).expect("the caller has checked the symbol");

        let fundings = &mut self.schedule.fundings;
        fundings.push_back(Funding { symbol, at_ms, rate, mark, is_special });
        if fundings.len() > HISTORY_ROWS_MAX {
            fundings.pop_front();
        }
    }

    /// Liquidates the positions whose margin is used up, unless the setting `liquidates` is off.
    pub(super) fn liquidate_uncovered(&mut self) {
        if self.futures_rules().liquidates {
            self.futures_command(FuturesCommand::LiquidateUncovered)
                .expect("a liquidation is never rejected");
        }
    }

    /// Sends the current state, such as the mark price, to each subscribed stream that repeats it. Does so at
    /// most once per interval.
    fn send_snapshots(&mut self) {
        let previous_ms = self.schedule.last_snapshots_ms;
        if self.now_ms < previous_ms + SNAPSHOT_INTERVAL_MS {
            return;
        }

        self.schedule.last_snapshots_ms = self.now_ms;
        for stream in self.futures.feed.subscribed() {
            for message in snapshots(self, &stream, previous_ms) {
                self.futures.feed.send(&stream, &message);
            }
        }
    }
}
