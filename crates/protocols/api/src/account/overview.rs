//! The trader's overview: today's figures of each account and strategy in the caller's scope, the use of
//! their limits, and the bots.

use std::time::{Duration, UNIX_EPOCH};

use access::ReadScope;
use consensus::limits::STANDBY_NAME_BYTES_MAX;
use consensus::{Reading, Replica};
use domain::State;
use domain::trading::strategy::Strategy;
use domain::trading::{Configuration, Day, Owner};
use tonic::Status;
use wire::v1;

use super::Accounts;
use super::figures::{self, ByAsset, DeskFigures, position_keys, visit_all};
use super::limit_use::LimitUses;
use crate::call::read_state;
use crate::refusal::from_read;
use crate::{lease, standby};

const DAY_MS: i64 = 86_400_000;

impl Accounts {
    pub(super) async fn overview_in(&self, read_scope: &ReadScope) -> Result<v1::OverviewResponse, Status> {
        let replica = &self.replica;
        let reading = replica.read().await.map_err(from_read)?;
        let (header, configuration) =
            read_state(replica, &reading, |state, _| state.trading().configuration.clone());

        let keys = position_keys(replica, read_scope).await;
        let mut desk = DeskFigures::read(replica, &keys).await;
        let mut limits = LimitUses::read(replica, &configuration, &keys).await;

        let mut totals = ByAsset::new();
        let mut accounts = Vec::new();
        for account in configuration.accounts().filter(|account| read_scope.has_account(&account.id)) {
            let owner = Owner::Account(account.id.clone());
            let by_asset = desk.take(&owner);
            for (asset, figures) in &by_asset {
                totals.entry(asset.clone()).or_default().add(figures);
            }

            accounts.push(v1::AccountOverview {
                account: account.id.to_string(),
                figures: figures::to_wire(by_asset),
                limits: limits.take(&owner),
            });
        }

        let mut strategies = Vec::new();
        visit_all(replica, &strategies_in(&configuration, read_scope), |state, strategy| {
            let mut row = strategy_to_wire(replica, &reading, state, strategy, read_scope);

            // The day's profit and the limits of a strategy count all its accounts together. So only a caller
            // who may see all of them gets them.
            if row.accounts.len() == strategy.accounts.len() {
                let owner = Owner::Strategy(strategy.id.clone());
                row.figures = figures::to_wire(desk.take(&owner));
                row.limits = limits.take(&owner);
            }
            strategies.push(row);
        })
        .await;

        // The log has no trading day before the first desk is applied. Until then the clock gives it.
        let day = if desk.day == Day::default() { configuration.day_at((self.wall_ms)()) } else { desk.day };
        // A day counts from 1970 in the desk's time zone, which is `day_offset_minutes` ahead of UTC.
        let midnight_ms = day.0.saturating_mul(DAY_MS);
        Ok(v1::OverviewResponse {
            header: Some(header),
            day: date(midnight_ms),
            day_began_unix_ms: midnight_ms - i64::from(configuration.day_offset_minutes()) * 60_000,
            revision: configuration.revision().to_string(),
            totals: figures::to_wire(totals),
            accounts,
            strategies,
        })
    }
}

/// Returns the strategies with at least one account that the caller may see.
fn strategies_in<'a>(configuration: &'a Configuration, read_scope: &ReadScope) -> Vec<&'a Strategy> {
    let is_in_sight = |strategy: &&Strategy| {
        read_scope.has_all_accounts()
            || strategy.accounts.iter().any(|account| read_scope.has_account(account))
    };
    configuration.strategies().filter(is_in_sight).collect()
}

/// Returns a strategy with its accounts and its lease, and without figures.
fn strategy_to_wire(
    replica: &Replica,
    reading: &Reading,
    state: &State,
    strategy: &Strategy,
    read_scope: &ReadScope,
) -> v1::StrategyOverview {
    let name = strategy.lease.as_str();
    let held = state.lease(&strategy.lease.key(), reading.now(state)).ok().flatten();

    let mut lease = lease::to_wire(name, held);
    standby::add_to(&mut lease, replica.standbys());
    // A holder's name can have 64 KiB. It is cut to the length with which standbys are listed.
    if let Some(holder) = &mut lease.holder {
        holder.truncate(holder.floor_char_boundary(STANDBY_NAME_BYTES_MAX));
    }

    let accounts = strategy.accounts.iter().filter(|account| read_scope.has_account(account));
    v1::StrategyOverview {
        strategy: strategy.id.to_string(),
        accounts: accounts.map(ToString::to_string).collect(),
        lease: read_scope.has_lease(name.as_bytes()).then_some(lease),
        standbys_min: strategy.standbys_min,
        figures: Vec::new(),
        limits: Vec::new(),
    }
}

/// Returns the date of a time in UTC, as 2026-12-29. It is empty beyond the year 9999.
fn date(wall_ms: i64) -> String {
    use std::fmt::Write;

    let time = UNIX_EPOCH + Duration::from_millis(wall_ms.try_into().unwrap_or_default());
    let mut text = String::new();
    let _ = write!(text, "{}", humantime::format_rfc3339_seconds(time));
    text.truncate("2026-12-29".len());
    text
}
