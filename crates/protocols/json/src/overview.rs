//! JSON format of the trader's overview and of its series. The fields are described in
//! `proto/tenure/v1/overview.proto`.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{list, optional, rfc3339, sorted};
use crate::lease;
use crate::record::record;
use crate::words::PositionSide;

/// Today's figures of the accounts and strategies in the caller's scope.
#[derive(Serialize, ToSchema)]
pub struct Overview {
    /// The trading day, as 2026-12-29.
    day: String,
    day_began_at: Option<String>,
    /// The revision of the desk's configuration.
    revision: String,
    /// The sums of the accounts.
    totals: Vec<Figures>,
    accounts: Vec<AccountOverview>,
    strategies: Vec<StrategyOverview>,
}

record! {
    #[derive(Serialize, ToSchema)]
    pub struct AccountOverview from v1::AccountOverview {
        account: String,
        figures: Vec<Figures> = list(figures),
        /// The most used limit of each kind, the greatest share first.
        limits: Vec<LimitUse> = list(limits),
    }
}

record! {
    /// A strategy that also trades on accounts outside the caller's scope has neither figures nor limits.
    #[derive(Serialize, ToSchema)]
    pub struct StrategyOverview from v1::StrategyOverview {
        strategy: String,
        accounts: Vec<String>,
        standbys_min: u32,
        /// Null if the caller has no permission for the lease.
        lease: Option<lease::View> = optional(lease),
        figures: Vec<Figures> = list(figures),
        limits: Vec<LimitUse> = list(limits),
    }
}

record! {
    /// The figures of all symbols with one quote asset. Profits and exposure are null while a position has no
    /// price.
    #[derive(Serialize, ToSchema)]
    pub struct Figures from v1::Figures {
        asset: String,
        /// Realised and unrealised profit after fees since the trading day began, as `daily_loss_max` counts
        /// it.
        profit_today: Option<String>,
        /// The sum of the positions' profits since their first trades.
        profit_total: Option<String>,
        /// The sum of the positions' values, long and short alike, without open orders.
        exposure: Option<String>,
        /// The number of open positions.
        positions: u32,
        /// The number of open positions without a price.
        unpriced: u32,
        /// An open position has no market price of the last 10 minutes.
        outdated: bool,
        /// Fees by asset since the first trade.
        fees: BTreeMap<String, String> = sorted(fees),
        /// The part of `exposure` that no confirmed stop-loss order would close.
        exposure_without_stop: Option<String>,
    }
}

record! {
    #[derive(Serialize, ToSchema)]
    pub struct LimitUse from v1::LimitUse {
        limit: String,
        /// Null if the limit counts all symbols together.
        symbol: Option<String>,
        /// The unit of `used` and `allowed`. Null for a number of orders.
        asset: Option<String>,
        used: String,
        allowed: String,
        share: f64,
        /// Null unless the limit counts one side of a position in hedge mode.
        #[schema(value_type = Option<PositionSide>)]
        position_side: Option<&'static str> = PositionSide::word(position_side),
    }
}

/// Figures over time. Each array has one entry for each step, the last for the present one. Null is a gap.
#[derive(Serialize, ToSchema)]
pub struct Series {
    /// `15m`, `4h` or `24h`.
    range: String,
    /// The start of the first step.
    from: Option<String>,
    step_ms: u32,
    /// The most used quote asset first. At most 16.
    assets: Vec<AssetSeries>,
    latency: LatencySeries,
    /// The indexes of the first points of new trading days.
    day_starts: Vec<u32>,
}

/// Today's profit and the exposure at the last sample of each step.
#[derive(Serialize, ToSchema)]
pub struct AssetSeries {
    asset: String,
    profit: Vec<Option<String>>,
    exposure: Vec<Option<String>>,
}

/// The time from the authorisation of an order to its first answer or its timeout, exact to 5 %.
#[derive(Serialize, ToSchema)]
pub struct LatencySeries {
    /// The number of orders that were answered in each step.
    orders: Vec<Option<u64>>,
    median_ms: Vec<Option<f64>>,
    p99_ms: Vec<Option<f64>>,
}

impl From<v1::OverviewResponse> for Overview {
    fn from(reply: v1::OverviewResponse) -> Self {
        let v1::OverviewResponse {
            header: _,
            day,
            day_began_unix_ms,
            revision,
            totals,
            accounts,
            strategies,
        } = reply;
        Self {
            day,
            day_began_at: rfc3339(day_began_unix_ms),
            revision,
            totals: list(totals),
            accounts: list(accounts),
            strategies: list(strategies),
        }
    }
}

impl From<v1::SeriesResponse> for Series {
    fn from(reply: v1::SeriesResponse) -> Self {
        let v1::SeriesResponse { header: _, range, from_unix_ms, step_ms, steps, assets, points } = reply;

        // gRPC lists only the steps that have a point. A chart needs one item for every step, with null for a
        // gap.
        let by_step: BTreeMap<_, _> = points.iter().map(|point| (point.step, point)).collect();
        let slots = Vec::from_iter((0..steps).map(|step| by_step.get(&step).copied()));

        let of_asset = |asset: String| AssetSeries {
            profit: column(&slots, |point| Some(row_of(point, &asset)?.profit.clone())),
            exposure: column(&slots, |point| Some(row_of(point, &asset)?.exposure.clone())),
            asset,
        };
        let latency = LatencySeries {
            orders: column(&slots, |point| Some(point.orders)),
            median_ms: column(&slots, |point| point.median_ms),
            p99_ms: column(&slots, |point| point.p99_ms),
        };

        Self {
            range,
            from: rfc3339(from_unix_ms),
            step_ms,
            assets: assets.into_iter().map(of_asset).collect(),
            latency,
            day_starts: points.iter().filter(|point| point.begins_day).map(|point| point.step).collect(),
        }
    }
}

/// Returns one value for each step: `None` if the step has no point, or its point has no such value.
fn column<T>(
    steps: &[Option<&v1::SeriesPoint>],
    value: impl Fn(&v1::SeriesPoint) -> Option<T>,
) -> Vec<Option<T>> {
    steps.iter().map(|point| point.and_then(&value)).collect()
}

/// Returns the figures of one quote asset at a point.
fn row_of<'a>(point: &'a v1::SeriesPoint, asset: &str) -> Option<&'a v1::AssetPoint> {
    point.assets.iter().find(|row| row.asset == asset)
}
