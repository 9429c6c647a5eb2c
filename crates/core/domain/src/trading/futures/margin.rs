//! Margin figures of a futures account, and the distance of its positions to liquidation.
//!
//! The figures are the venue's own, from its last comparison with the log. They are shown, and never compared
//! or computed: they depend on rules of the venue that change without notice. No order is checked against
//! them.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::trading::futures::PositionName;
use crate::trading::futures::settings::MarginSettings;
use crate::trading::records::Trading;
use crate::{AccountId, Asset, Decimal};

/// Margin figures of an account at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Margins {
    /// Venue's time of the query, in milliseconds since 1970.
    pub venue_ms: i64,
    pub assets: BTreeMap<Asset, AssetMargin>,
    /// Positions that are not zero.
    pub positions: BTreeMap<PositionName, PositionMargin>,
}

/// Margin of an account in one asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AssetMargin {
    /// Wallet balance with the unrealised profit.
    pub margin_balance: Decimal,
    /// Margin balance below which the venue liquidates.
    pub maintenance_margin: Decimal,
    /// Amount that new orders can use.
    pub available: Decimal,
}

/// Margin of one position, in its quote asset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionMargin {
    pub entry_price: Decimal,
    pub mark_price: Decimal,
    /// Initial margin of a cross position, or the margin that is set aside for an isolated one.
    pub margin: Decimal,
    pub maintenance_margin: Decimal,
    /// `None`: the margin covers every price.
    pub liquidation_price: Option<Decimal>,
}

/// Margin of a position as people read it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarginView {
    /// The venue's figures, with the newest mark price that the log has.
    pub figures: PositionMargin,
    /// Venue's time of all figures but the mark price.
    pub venue_ms: i64,
    pub settings: MarginSettings,
    /// Move of the mark price that would liquidate the position, in basis points of it, rounded down.
    pub liquidation_distance_bps: Option<u32>,
}

impl Trading {
    /// Returns the margin of a position; `None` if it is closed, or the venue has not shown it yet.
    pub fn margin_of(&self, account: &AccountId, name: &PositionName) -> Option<MarginView> {
        let (symbol, side) = name;
        let margins = &self.futures.get(account)?.margins;
        let shown = *margins.positions.get(name)?;
        if self.account_position(account, symbol, *side).is_zero() {
            return None;
        }

        // Prices are read more often than margins.
        let account = self.configuration.account(account)?;
        let logged = self.market_prices.0.get(&(account.venue.clone(), symbol.clone()));
        let newer = logged.filter(|logged| logged.venue_ms > margins.venue_ms);
        let mark_price = newer.map_or(shown.mark_price, |logged| logged.price);

        Some(MarginView {
            figures: PositionMargin { mark_price, ..shown },
            venue_ms: margins.venue_ms,
            settings: account.futures.as_ref()?.margin_of(symbol),
            liquidation_distance_bps: shown.distance_bps(mark_price),
        })
    }
}

impl PositionMargin {
    /// Returns the distance from a mark price to the liquidation price, in basis points of the mark price and
    /// rounded down. It is zero if the mark price has crossed the liquidation price since these figures.
    /// Returns `None` if there is no liquidation price.
    fn distance_bps(self, mark_price: Decimal) -> Option<u32> {
        let liquidation_price = self.liquidation_price?;

        // The position's side does not show the direction: in hedge mode both sides can share one liquidation
        // price.
        let has_passed = (self.mark_price > liquidation_price) != (mark_price > liquidation_price);
        if has_passed {
            return Some(0);
        }

        let distance = mark_price.minus(liquidation_price)?.absolute();
        let exact_bps = distance.times(Decimal::from(10_000_u64))?.divided_by(mark_price)?;
        let (whole_bps, _) = exact_bps.split();
        Some(u32::try_from(whole_bps).unwrap_or(u32::MAX))
    }
}

impl Margins {
    /// Adds every figure to the digest, the hash by which nodes compare their states.
    pub(super) fn feed(&self, hasher: &mut Hasher) {
        let Self { venue_ms, assets, positions } = self;
        hasher.i64(*venue_ms).u64(assets.len() as u64).u64(positions.len() as u64);

        for (asset, AssetMargin { margin_balance, maintenance_margin, available }) in assets {
            hasher.bytes(asset.as_str().as_bytes());
            for number in [margin_balance, maintenance_margin, available] {
                number.feed(hasher);
            }
        }

        for ((symbol, side), figures) in positions {
            let PositionMargin { entry_price, mark_price, margin, maintenance_margin, liquidation_price } =
                figures;
            hasher.bytes(symbol.as_str().as_bytes()).u64(*side as u64);
            for number in [entry_price, mark_price, margin, maintenance_margin] {
                number.feed(hasher);
            }
            Decimal::feed_option(*liquidation_price, hasher);
        }
    }
}
