//! Configuration of the simulated desk: its symbols, accounts, strategies and limits.

use wire::v1;

use super::convert::{ACCOUNT, VENUE, gateway};
use super::desk::configuration::{self, LEASE_LOSS_MS};
use crate::plan::Trading;

/// Strategy that has `cancel_after_lease_loss_ms` in some runs.
pub(super) const GUARDED_STRATEGY: &str = "s1";

/// Strategy of the trader in `trader/exits.rs`, and its lease.
pub(super) const EXIT_STRATEGY: &str = "s3";
pub(super) const EXIT_LEASE: &str = "desk-3";

/// The only limit of that strategy, in USDT: the fees of three round trips.
pub(super) const DAILY_LOSS_MAX: u32 = 7;

/// The next trading day begins 17 minutes after the start of a run. Only steps of the wall clocks reach it,
/// and then it is ahead.
const DAY_OFFSET_MINUTES: i32 = 90;

/// Returns the configuration as a node shows it, with no value left to a default.
pub(super) fn configuration(plan: &Trading) -> v1::Configuration {
    let instrument = |symbol| configuration::instrument(symbol, v1::OrderType::LimitMaker, 9000);
    let mut symbols: Vec<_> = crate::exchange::symbols(&plan.exchange).into_iter().map(instrument).collect();
    symbols.sort_by(|one, other| one.symbol.cmp(&other.symbol));
    let limits = plan.trusts_traders.then(|| v1::Limits {
        open_orders_max: Some(plan.open_orders_max),
        position_max: Some(plan.position_max.into()),
        limit_exits: Some(true),
        ..v1::Limits::default()
    });
    let account = |id: &str, mode: v1::AccountMode, limits: Option<v1::Limits>| v1::Account {
        trust_bot_reports: Some(plan.trusts_traders && mode == v1::AccountMode::Direct),
        reconciliation: Some(mode == v1::AccountMode::Gateway),
        close_on_unknown: plan.closes_on_unknown && mode == v1::AccountMode::Gateway,
        // The traders sell at random.
        limits: Some(v1::Limits { long_only: Some(false), ..limits.unwrap_or_default() }),
        ..configuration::account(id, mode)
    };
    let strategy = |number: u32| v1::Strategy {
        id: format!("s{number}"),
        accounts: vec![gateway(plan).into(), ACCOUNT.into()],
        lease: format!("desk-{number}"),
        limits: Some(v1::Limits::default()),
        protect_positions: true,
        ..v1::Strategy::default()
    };
    let guarded = v1::Strategy {
        cancel_after_lease_loss_ms: plan.cancels_after_lease_loss.then_some(LEASE_LOSS_MS),
        keep_stops: plan.cancels_after_lease_loss,
        ..strategy(1)
    };
    let loss_limit = v1::Limits { daily_loss_max: Some(DAILY_LOSS_MAX.to_string()), ..v1::Limits::default() };
    v1::Configuration {
        venues: vec![v1::Venue {
            id: VENUE.into(),
            kind: "binance-spot".into(),
            symbols,
            ..Default::default()
        }],
        accounts: vec![
            account(gateway(plan), v1::AccountMode::Gateway, None),
            account(ACCOUNT, v1::AccountMode::Direct, limits),
        ],
        strategies: vec![guarded, strategy(2), v1::Strategy { limits: Some(loss_limit), ..strategy(3) }],
        day_offset_minutes: DAY_OFFSET_MINUTES,
    }
}
