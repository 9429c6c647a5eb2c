//! Configuration of the futures desk: one gateway account, and a strategy for each of its symbols.

use rust_decimal::Decimal;
use venue_sim::engine::Symbol;
use wire::v1;

use crate::clients::orders::desk::configuration::{LEASE_LOSS_MS, account, with_take_profit};
use crate::exchange::LEVERAGE;
use crate::gateway::{IDENTITY, VENUE};
use crate::plan::Futures;

/// Limit of each position: 0.06, which three or four entries reach.
pub(super) const POSITION_MAX: Decimal = Decimal::from_parts(6, 0, 0, false, 2);

/// Symbol, with the strategy that owns it.
pub(super) struct Contract {
    pub(super) symbol: &'static str,
    pub(super) opening_price: i64,
    pub(super) strategy: &'static str,
    pub(super) lease: &'static str,
}

pub(super) static CONTRACTS: [Contract; 2] = [
    Contract { symbol: "BTCUSDT", opening_price: 60_000, strategy: "s1", lease: "desk-1" },
    Contract { symbol: "ETHUSDT", opening_price: 3_000, strategy: "s2", lease: "desk-2" },
];

impl Contract {
    /// Returns the price that is so many basis points from the opening price.
    pub(super) fn price(&self, bps: i64) -> String {
        Decimal::new(self.opening_price * (10_000 + bps), 4).normalize().to_string()
    }
}

pub(super) fn configuration(plan: &Futures) -> v1::Configuration {
    let position_mode = if plan.is_hedge { v1::PositionMode::Hedge } else { v1::PositionMode::OneWay };
    let margin_type = if plan.is_isolated { v1::MarginType::Isolated } else { v1::MarginType::Cross };
    let account = v1::Account {
        futures: Some(v1::FuturesSettings {
            position_mode: position_mode.into(),
            leverage: Some(LEVERAGE),
            margin_type: margin_type.into(),
            ..v1::FuturesSettings::default()
        }),
        ..account(IDENTITY.account, v1::AccountMode::Gateway)
    };

    let strategy = |contract: &Contract| v1::Strategy {
        id: contract.strategy.into(),
        accounts: vec![IDENTITY.account.into()],
        symbols: vec![contract.symbol.into()],
        lease: contract.lease.into(),
        cancel_after_lease_loss_ms: plan.cancels_after_lease_loss.then_some(LEASE_LOSS_MS),
        limits: Some(v1::Limits { position_max: Some(POSITION_MAX.to_string()), ..v1::Limits::default() }),
        ..v1::Strategy::default()
    };

    let symbols = Symbol::futures().into_iter().map(with_take_profit).collect();
    v1::Configuration {
        venues: vec![v1::Venue {
            id: VENUE.into(),
            kind: "binance-usdm".into(),
            symbols,
            ..Default::default()
        }],
        accounts: vec![account],
        strategies: CONTRACTS.iter().map(strategy).collect(),
        day_offset_minutes: 0,
    }
}
