//! Classes of orders, and the table that says which control applies to which class.
//!
//! A control must never trap a trader in a position. So every control asks this table, and none has an
//! exception of its own. A test compares the table with the one in `docs/desk.md`.

use planted::Bug;

use crate::orders::intent::OrderType;
use crate::trading::total::Total;
use crate::words::words;

/// Effect of an order on the position of its strategy. It is judged from the present state, and never stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// An *entry* is any order that is no exit, such as one that opens or enlarges a position.
    Entry,
    /// An *exit* makes its strategy's position smaller, even if all other open orders on its side are filled
    /// too. Suppose that a strategy holds 1 BTC and already offers 0.6: a further sale of 0.4 is an exit, and
    /// one of 0.5 is an entry. Exits pass many controls, so that no limit traps a trader in a position.
    Exit,
    /// A *protective stop* is an exit that waits for a stop price, such as a stop-loss at 95 for coins that
    /// were bought at 100.
    ProtectiveStop,
}

impl Class {
    /// Classifies an order. `committed` is its quantity together with that of the other open orders on its
    /// side, and `closable` the quantity that closes the position.
    pub fn of(order_type: OrderType, committed: Total, closable: Total) -> Self {
        if closable <= Total::ZERO || committed > closable {
            Self::Entry
        } else if order_type.has_stop() {
            Self::ProtectiveStop
        } else {
            Self::Exit
        }
    }

    /// Classifies an order of a futures account. Only the venue's enforcement makes it an exit, whatever the
    /// log's position is.
    pub fn of_futures(order_type: OrderType, is_reducing: bool) -> Self {
        match (is_reducing, order_type.has_stop()) {
            (false, _) => Self::Entry,
            (true, false) => Self::Exit,
            (true, true) => Self::ProtectiveStop,
        }
    }

    pub fn is_exit(self) -> bool {
        self != Self::Entry
    }
}

/// Control that can refuse or cancel a valid order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    Lease,
    /// A kill switch that cancels stops or flattens, and any kill switch after a restore.
    StrictKillSwitch,
    /// Any other kill switch.
    KillSwitch,
    Halted,
    /// The mode `cancel-only`, also by `on_difference`.
    CancelOnly,
    /// A circuit breaker that failed requests have opened, while the venue is reachable and demands no pause.
    FailedBreaker,
    /// The open circuit breaker of a direct account.
    DirectBreaker,
    /// Any other open circuit breaker.
    Breaker,
    TradingBlock,
    ExchangeRules,
    MessageRate,
    DuplicateWindow,
    /// The price collar, for a limit order whose price is better than the market's.
    CollarOnBetterPrice,
    /// The price collar, for any other order.
    PriceCollar,
    /// A `position_max` over several strategies or accounts, whose position the order takes further from
    /// zero.
    SharedPosition,
    /// The limits on the size and the number of orders.
    Size,
    /// Any other `position_max`.
    Position,
    DailyLoss,
    LongOnly,
    /// The mode `reduce-only`, also by `on_difference` or for a symbol of a futures account, and the flag
    /// `reduce_only` of an order.
    ReduceOnly,
    /// A symbol that is closed only because the outcome of an order is unknown.
    UnknownOrder,
    /// An unclaimed order in the symbol, or state files that are not saved.
    SavedState,
    /// The cancels for a kill switch or a lost lease.
    MassCancel,
}

/// Effect of a control on a class of orders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Applies,
    Passes,
    /// The control applies only if its table of limits has `limit_exits = true`.
    ByLimitExits,
    /// The control applies unless the operator has asked to keep stops.
    ByKeepStops,
    /// The control applies unless the order has [`Waivers::missing_stop`].
    ByMissingStop,
    /// The control applies unless the order has [`Waivers::only_exit`].
    ByOnlyExit,
    /// The control applies unless the order has [`Waivers::allowance`].
    ByAllowance,
    /// The control applies unless the order has both that and [`Waivers::successor`]. Other strategies can
    /// use up a rate at any time after the cancel of a stop, so this is the one waiver that an entry can
    /// have.
    BySuccessor,
    /// The control applies unless the order has [`Waivers::protected`].
    ByProtection,
}

/// The operator's choices and the order's waivers, on which an [`Effect`] can depend.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    pub limit_exits: bool,
    pub keep_stops: bool,
    pub waivers: Waivers,
}

/// The *waivers* of an order: the grounds on which protection lets it pass a control.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Waivers {
    /// Its position is protected.
    pub protected: bool,
    /// It is a resting stop for a part of the position that has none.
    pub missing_stop: bool,
    /// It need not wait for the answer to another exit of its strategy.
    pub only_exit: bool,
    /// Its strategy's allowance has room for it.
    pub allowance: bool,
    /// It can take the place of a stop that its position has lost or given up.
    pub successor: bool,
    /// Its futures position has no stop, which could close it before a reversal.
    pub no_stop: bool,
}

impl Default for Circumstances {
    fn default() -> Self {
        Self { limit_exits: true, keep_stops: false, waivers: Waivers::default() }
    }
}

impl Control {
    /// Returns the effects on an entry, an exit and a protective stop.
    pub fn effects(self) -> [Effect; 3] {
        use Effect::{
            Applies, ByAllowance, ByKeepStops, ByLimitExits, ByMissingStop, ByOnlyExit, ByProtection,
            BySuccessor, Passes,
        };

        match self {
            // A planted bug, which the checkers must find. It is absent from the product.
            Self::DailyLoss if planted::is_active(Bug::LossLimitTrapsExit) => [Applies, Applies, Applies],

            Self::Lease
            | Self::StrictKillSwitch
            | Self::Halted
            | Self::Breaker
            | Self::TradingBlock
            | Self::ExchangeRules
            | Self::DuplicateWindow
            | Self::PriceCollar
            | Self::SharedPosition => [Applies, Applies, Applies],
            Self::KillSwitch | Self::CancelOnly => [Applies, Applies, ByMissingStop],
            Self::FailedBreaker => [Applies, ByOnlyExit, ByOnlyExit],
            Self::MessageRate => [BySuccessor, ByAllowance, ByAllowance],
            Self::CollarOnBetterPrice => [Applies, ByProtection, Applies],
            Self::Size => [Applies, ByLimitExits, ByLimitExits],
            Self::DirectBreaker
            | Self::Position
            | Self::DailyLoss
            | Self::LongOnly
            | Self::ReduceOnly
            | Self::UnknownOrder
            | Self::SavedState => [Applies, Passes, Passes],
            Self::MassCancel => [Applies, Applies, ByKeepStops],
        }
    }

    /// Returns whether the control can refuse or cancel an order of this class.
    pub fn applies_to(self, class: Class, circumstances: Circumstances) -> bool {
        let Circumstances { limit_exits, keep_stops, waivers } = circumstances;
        match self.effects()[class as usize] {
            Effect::Applies => true,
            Effect::Passes => false,
            Effect::ByLimitExits => limit_exits,
            Effect::ByKeepStops => !keep_stops,
            Effect::ByMissingStop => !waivers.missing_stop,
            Effect::ByOnlyExit => !waivers.only_exit,
            Effect::ByAllowance => !waivers.allowance,
            Effect::BySuccessor => !(waivers.allowance && waivers.successor),
            Effect::ByProtection => !waivers.protected,
        }
    }
}

words! {
    Control {
        Lease => "the lease",
        StrictKillSwitch => "a kill switch that cancels stops or flattens, or after a restore",
        KillSwitch => "any other kill switch",
        Halted => "the mode `halted`",
        CancelOnly => "the mode `cancel-only`",
        FailedBreaker => "a circuit breaker that failed requests have opened",
        DirectBreaker => "the circuit breaker of a direct account",
        Breaker => "any other open circuit breaker",
        TradingBlock => "a closed account or symbol",
        ExchangeRules => "the exchange's rules",
        MessageRate => "`message_rate`",
        DuplicateWindow => "`duplicate_window_ms`",
        CollarOnBetterPrice => "`price_collar_bps`, for a limit that is better than the market",
        PriceCollar => "`price_collar_bps`, for any other price",
        SharedPosition => "a shared `position_max`, if the order takes that position further from zero",
        Size => "`quantity_max`, `notional_max`, `daily_notional_max`, `open_orders_max`",
        Position => "any other `position_max`",
        DailyLoss => "`daily_loss_max`",
        LongOnly => "`long_only`, for a sale of own coins",
        ReduceOnly => "the mode `reduce-only`, the flag `reduce_only`",
        UnknownOrder => "a symbol that is closed for an unknown order",
        SavedState => "an unclaimed order, state files that are not saved",
        MassCancel => "cancels for a kill switch or a lost lease",
    }
    Effect {
        Applies => "applies",
        Passes => "passes",
        ByLimitExits => "passes without `limit_exits = true`",
        ByKeepStops => "stays without `--all-stops`",
        ByMissingStop => "passes for an uncovered part",
        ByOnlyExit => "passes one at a time",
        ByAllowance => "has an allowance",
        BySuccessor => "has an allowance after a canceled or lost stop",
        ByProtection => "passes",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manual_shows_the_same_table() {
        let manual = include_str!("../../../../../docs/desk.md");
        let row = |control: Control| {
            let [entry, exit, stop] = control.effects();
            format!("| {control} | {entry} | {exit} | {stop} |\n")
        };

        let table = Control::ALL.map(row).concat();
        assert!(manual.contains(&table), "docs/desk.md must have these rows:\n{table}");
    }
}
