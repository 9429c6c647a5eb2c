//! The port's part of the *desk*, which is the cluster's configuration of venues, accounts and strategies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tenure_client::v1::{self, Instrument};
use tenure_client::{Client, Error};
use tokio::time::{sleep, timeout};

use crate::cluster::{Deadline, configuration};
use crate::limits::{DESK_INTERVAL, DESK_WAIT};
use crate::{Port, Settings};

#[derive(Default)]
pub(crate) struct Desk {
    /// The rules of the symbols at the account's venue.
    pub(crate) rules: BTreeMap<String, Instrument>,
    /// The symbols that the strategy may trade. On a futures account it is their only owner.
    pub(crate) symbols: BTreeSet<String>,
    /// The settings of a futures account. Empty for any other.
    pub(crate) futures: v1::FuturesSettings,
    /// The symbols in which the bot is shown only its strategy's own coins.
    pub(crate) own_symbols: BTreeSet<String>,
    /// Whether the strategy gets safety stops without a view.
    pub(crate) has_safety_stops: bool,
}

impl Desk {
    /// Picks the parts that concern the port's venue, account and strategy.
    pub(crate) fn from_configuration(
        configuration: v1::Configuration,
        settings: &Settings,
        venue: &str,
    ) -> Self {
        let v1::Configuration { venues, accounts, strategies, .. } = configuration;

        let instruments =
            venues.into_iter().filter(|listed| listed.id == venue).flat_map(|venue| venue.symbols);
        let rules: BTreeMap<String, Instrument> =
            instruments.map(|instrument| (instrument.symbol.clone(), instrument)).collect();

        // A strategy without a list of symbols may trade all.
        let strategy = strategies.into_iter().find(|listed| listed.id == settings.strategy);
        let symbols: BTreeSet<String> = match &strategy {
            Some(strategy) if strategy.symbols.is_empty() => rules.keys().cloned().collect(),
            Some(strategy) => strategy.symbols.iter().cloned().collect(),
            None => BTreeSet::new(),
        };

        let account = accounts.into_iter().find(|listed| listed.id == settings.account).unwrap_or_default();
        let strategy = strategy.unwrap_or_default();
        let is_narrowed = |symbol: &&String| {
            account.futures.is_none() && (settings.own_balances || is_long_only(&account, &strategy, symbol))
        };
        let own_symbols = symbols.iter().filter(is_narrowed).cloned().collect();
        let has_safety_stops = strategy.safety_stop_bps() > 0;
        Self { rules, symbols, futures: account.futures.unwrap_or_default(), own_symbols, has_safety_stops }
    }
}

/// Returns whether `long_only` holds on Spot. The narrowest table that has it decides, and of two equally
/// narrow ones the stricter.
fn is_long_only(account: &v1::Account, strategy: &v1::Strategy, symbol: &str) -> bool {
    let in_table = |limits: &Option<v1::Limits>| limits.as_ref()?.long_only;
    let in_symbol =
        |tables: &[v1::SymbolLimits]| in_table(&tables.iter().find(|it| it.symbol == symbol)?.limits);

    in_symbol(&strategy.symbol_limits)
        .or(in_table(&strategy.limits).max(in_symbol(&account.symbol_limits)))
        .or(in_table(&account.limits))
        .unwrap_or(true)
}

impl Port {
    /// Reads the desk. Market data needs no quorum, so without an answer the last desk counts.
    pub(crate) async fn current_desk(&self) -> Arc<Desk> {
        let read = configuration(&self.client, Deadline::from_now());
        if let Ok(Ok(configuration)) = timeout(DESK_WAIT, read).await {
            *self.desk.lock() =
                Arc::new(Desk::from_configuration(configuration, &self.settings, &self.exchange.venue));
        }
        self.last_desk()
    }

    /// Reads the strategy's positions on the port's account.
    pub(crate) async fn own_positions(&self, deadline: Deadline) -> Result<Vec<v1::Position>, Error> {
        let request = &v1::PositionsRequest {
            account: self.settings.account.clone(),
            strategy: self.settings.strategy.clone(),
            ..Default::default()
        };
        let read = |node| async move { Client::accounts(node).positions(request.clone()).await };
        let mut positions =
            self.client.call_until(deadline.retry_deadline, deadline.limit, read).await?.positions;

        // The reply can also have the rows of the whole account, which have no strategy.
        positions.retain(|position| position.strategy() == request.strategy);
        Ok(positions)
    }

    /// Keeps the desk current while a bot listens to events, which show only the symbols that its strategy
    /// owns.
    pub(crate) async fn follow_desk(self: Arc<Self>) {
        loop {
            sleep(DESK_INTERVAL).await;
            if self.view.events.are_wanted() {
                self.current_desk().await;
            }
        }
    }

    /// Returns the desk as it was read last, without a request to the cluster.
    pub(crate) fn last_desk(&self) -> Arc<Desk> {
        self.desk.lock().clone()
    }
}
