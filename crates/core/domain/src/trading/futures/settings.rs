//! Settings of a futures account, as the desk file names them. The venue must have the same, and no bot can
//! change them there.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::limits::{TRAILING_DELTA_BPS_MAX, TRAILING_DELTA_BPS_MIN};
use crate::orders::intent::{Intent, OrderType, PositionSide};
use crate::orders::reason::{Fault, Field, Reason};
use crate::trading::account::Account;
use crate::words::words;
use crate::{Decimal, FeatureLevel, Symbol, level};

/// Settings of a futures account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FuturesSettings {
    pub position_mode: PositionMode,
    /// Leverage and margin type of every symbol that has none of its own.
    pub margin: MarginSettings,
    pub symbols: BTreeMap<Symbol, MarginSettings>,
    /// The *countdown* is the venue's dead man's switch, which the leader keeps renewing. After this time
    /// without a leader, the venue cancels all orders in the account's symbols. `None`: it never does.
    pub countdown_ms: Option<u64>,
    /// Distance between the mark price and the liquidation price below which a position is a problem in
    /// `status`.
    pub liquidation_distance_min_bps: u32,
}

/// Number of positions that an account has in one symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionMode {
    /// One, which is long or short.
    OneWay = 0,
    /// A long one and a short one, side by side.
    Hedge = 1,
}

/// Leverage and margin type of a symbol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarginSettings {
    pub leverage: u32,
    pub margin_type: MarginType,
}

/// Funds that back a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MarginType {
    /// The whole wallet.
    Cross = 0,
    /// Only the margin that was set aside for the position.
    Isolated = 1,
}

words! {
    PositionMode {
        OneWay => "one-way",
        Hedge => "hedge",
    }
    MarginType {
        Cross => "cross",
        Isolated => "isolated",
    }
}

impl FuturesSettings {
    /// Returns the leverage and margin type of a symbol: its own, or else the account's.
    pub fn margin_of(&self, symbol: &Symbol) -> MarginSettings {
        self.symbols.get(symbol).copied().unwrap_or(self.margin)
    }

    /// Adds every field to the hash of the configuration, which must be the same in all builds.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        let Self { position_mode, margin, symbols, countdown_ms, liquidation_distance_min_bps } = self;
        hasher.bytes(b"futures").u64(*position_mode as u64).option(*countdown_ms);
        hasher.u64((*liquidation_distance_min_bps).into()).u64(symbols.len() as u64);

        margin.feed(hasher);
        for (symbol, margin) in symbols {
            margin.feed(hasher.bytes(symbol.as_str().as_bytes()));
        }
    }
}

impl MarginSettings {
    fn feed(self, hasher: &mut Hasher) {
        hasher.u64(self.leverage.into()).u64(self.margin_type as u64);
    }
}

impl PositionMode {
    /// Returns the positions that an account in this mode has in each symbol.
    pub fn sides(self) -> &'static [PositionSide] {
        match self {
            Self::OneWay => &[PositionSide::Both],
            Self::Hedge => &[PositionSide::Long, PositionSide::Short],
        }
    }
}

impl Account {
    /// Returns whether the account has positions on this side.
    pub fn has_position_side(&self, side: PositionSide) -> bool {
        let mode = self.futures.as_ref().map_or(PositionMode::OneWay, |futures| futures.position_mode);
        mode.sides().contains(&side)
    }

    /// Returns a reason for each field of an order that the account's market or position mode does not have.
    pub(crate) fn market_faults(&self, intent: &Intent, level: FeatureLevel) -> Vec<Reason> {
        let options = &intent.options;
        let has_label = options.venue_strategy_id.is_some() || options.venue_strategy_type.is_some();
        let can_trail = level >= level::FUTURES_ORDERS;

        // A spot account lacks the options of futures, and the reverse.
        let checks: &[_] = match &self.futures {
            None => &[
                (options.position_side != PositionSide::Both, Field::PositionSide, Fault::NotOfThisVenue),
                (options.working_type.is_some(), Field::WorkingType, Fault::NotOfThisVenue),
                (options.close_position, Field::ClosePosition, Fault::NotOfThisVenue),
                (options.price_protect, Field::PriceProtect, Fault::NotOfThisVenue),
                (options.expires_with_position, Field::ExpiresWithPosition, Fault::NotOfThisVenue),
                (options.expires_at_ms.is_some(), Field::ExpiresAt, Fault::NotOfThisVenue),
            ],
            Some(FuturesSettings { position_mode, .. }) => &[
                (
                    !self.has_position_side(options.position_side),
                    Field::PositionSide,
                    Fault::NotInPositionMode,
                ),
                (
                    intent.reduce_only && *position_mode == PositionMode::Hedge,
                    Field::ReduceOnly,
                    Fault::NotInPositionMode,
                ),
                (
                    options.trailing_delta_bps.is_some() && !can_trail,
                    Field::TrailingDelta,
                    Fault::NotOfThisVenue,
                ),
                (options.quote_quantity.is_some(), Field::QuoteQuantity, Fault::NotOfThisVenue),
                (options.list_name.is_some(), Field::List, Fault::NotOfThisVenue),
                (has_label, Field::Label, Fault::NotOfThisVenue),
            ],
        };

        let mut faults = Reason::of_failed(checks);
        if self.futures.is_some() && can_trail {
            faults.extend(trailing_faults(intent));
        }
        faults
    }
}

/// Returns the faults of a trailing stop on futures. The venue has one kind: a market order with a quantity,
/// which trails at once, or from a price that is better than the market's. As on Spot, the first is a
/// stop-loss without a stop price, and the second a take-profit with one.
///
/// The step of the delta is left to the venue: a bot must be able to repeat a stop that it has placed there.
fn trailing_faults(intent: &Intent) -> Vec<Reason> {
    let Some(delta_bps) = intent.options.trailing_delta_bps else { return Vec::new() };
    let Intent { order_type, stop_price, .. } = *intent;
    let minimum = Decimal::from(u64::from(TRAILING_DELTA_BPS_MIN));
    let maximum = Decimal::from(u64::from(TRAILING_DELTA_BPS_MAX));

    Reason::of_failed(&[
        (order_type.has_stop() && order_type.has_price(), Field::TrailingDelta, Fault::NotOfThisType),
        (intent.options.close_position, Field::TrailingDelta, Fault::NotWithClosePosition),
        (delta_bps < TRAILING_DELTA_BPS_MIN, Field::TrailingDelta, Fault::BelowMinimum { minimum }),
        (delta_bps > TRAILING_DELTA_BPS_MAX, Field::TrailingDelta, Fault::AboveMaximum { maximum }),
        (order_type == OrderType::StopLoss && stop_price.is_some(), Field::StopPrice, Fault::NotOfThisVenue),
        (order_type == OrderType::TakeProfit && stop_price.is_none(), Field::StopPrice, Fault::Missing),
    ])
}
