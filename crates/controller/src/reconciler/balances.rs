//! Compares the balances of an account with the log, and logs a finding for each difference that lasts.
//!
//! ```text
//!              no moment of the read lag              its symbols are read after the lag,
//! agrees ──────────explains it──────────▶ suspect ────and the same difference remains────▶ finding
//!    ▲──────────────a late fill or transfer───┴────────────────or an operator accepts it──────┘
//! ```
//!
//! A suspect is judged by the [`Statement`] that raised it, once the log has every trade up to then. So a fill on its way is never
//! a finding, and an account that trades all the time gets its findings too. `comparison.rs` has the symbols read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::limits::BALANCE_ASSETS_MAX;
use domain::orders::table::Row;
use domain::trading::balance::{BalanceEntry, Balances, Difference};
use domain::trading::command::TradingAction;
use domain::trading::venue::Venue;
use domain::trading::{PositionKey, Total};
use domain::{Asset, Symbol, level};
use tokio::time::Instant;
use venue::ReadError;

use super::statement::{Flows, Statement};
use super::{Reconciler, own_error};
use crate::limits::{QUOTE_READS_MAX, SUSPICION_MAX};
use crate::rule_differences::misnamed_assets;

#[derive(Default)]
pub(super) struct Suspects {
    assets: BTreeMap<Asset, Suspect>,
    last: Option<Arc<Statement>>,
    /// Time after which all symbols must be read before provisional opening balances are confirmed.
    opening_shown_at: Option<Instant>,
}

struct Suspect {
    statement: Arc<Statement>,
    /// Symbols whose trades may explain it.
    symbols: Arc<BTreeSet<Symbol>>,
    /// Exchange's time at which the asset began to differ, and the differences that the statement before could mean.
    since_ms: i64,
    earlier: Vec<Total>,
}

#[derive(Default)]
pub(super) struct Verdicts {
    assets: BTreeMap<Asset, Balance>,
    pub(super) to_read: BTreeSet<Symbol>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Balance {
    /// Equal to the expected balance with all logged fills, or different by exactly its finding.
    AsLogged,
    Changed,
    /// The exchange did not list the asset, or the log has nothing to compare it with.
    Missing,
}

/// One statement, and the log at one moment after it.
struct Comparison<'a> {
    statement: &'a Arc<Statement>,
    logged: &'a Balances,
    flows: &'a Flows,
}

/// Result for one asset.
enum Judgement {
    Agrees,
    Waits,
    /// The statement becomes the suspect, after the one that is returned with its differences.
    Suspect(Option<(i64, Vec<Total>)>),
    Log(Option<Difference>),
}

impl Reconciler<'_> {
    pub(super) async fn compare_balances(
        &self,
        venue: &Venue,
        statement: Statement,
        suspects: &mut Suspects,
    ) -> Result<Verdicts, ReadError> {
        let statement = Arc::new(statement);
        let last = suspects.last.replace(statement.clone());
        if !self.has_level(level::BALANCES) {
            return Ok(Verdicts::of_changes(&statement, last.as_deref()));
        }
        self.record_opening(&statement).await?;
        let (logged, flows) = self.logged_balances(venue, &statement, suspects)?;
        let comparison = Comparison { statement: &statement, logged: &logged, flows: &flows };
        let (mut verdicts, mut entries, mut raised) = (Verdicts::default(), Vec::new(), Vec::new());
        entries.extend(comparison.changed_balances());
        suspects.assets.retain(|asset, _| statement.balances.contains_key(asset));
        let misbooked = self.misbooked_assets(venue);
        for asset in statement.balances.keys().filter(|asset| logged.has_room_for(asset)) {
            let suspect = suspects.assets.get(asset);
            let judgement =
                match comparison.judge(asset, suspect, |it| self.is_read(it, &mut verdicts.to_read)) {
                    // An operator who accepted such a finding would book the same coins under both names.
                    Judgement::Suspect(_) | Judgement::Log(Some(_)) if misbooked.contains(asset) => {
                        Judgement::Agrees
                    }
                    judgement => judgement,
                };
            verdicts.assets.insert(asset.clone(), comparison.verdict(asset, &judgement));
            match judgement {
                Judgement::Waits => continue,
                Judgement::Agrees => {}
                Judgement::Suspect(before) => raised.push((asset, before)),
                Judgement::Log(difference) => {
                    entries.push(BalanceEntry::Difference(asset.clone(), difference))
                }
            }
            suspects.assets.remove(asset);
        }
        let symbols = Arc::new(self.symbols_of(venue, raised.iter().map(|(asset, _)| *asset).collect()));
        for (asset, before) in raised {
            let (since_ms, earlier) = before.unwrap_or((statement.asked_ms, Vec::new()));
            let suspect =
                Suspect { statement: statement.clone(), symbols: symbols.clone(), since_ms, earlier };
            suspects.assets.insert(asset.clone(), suspect);
        }
        if logged.is_provisional {
            let shown_at = *suspects.opening_shown_at.get_or_insert(statement.shown_at);
            let unread = self.unread_since(venue.symbols.keys(), shown_at);
            entries.extend((unread.is_empty() && suspects.is_empty()).then_some(BalanceEntry::Confirmed));
            verdicts.assets.values_mut().for_each(|it| *it = Balance::Missing);
            verdicts.to_read.extend(unread.into_iter().filter(|_| Instant::now() >= shown_at));
        }
        self.record_balances(entries).await?;
        Ok(verdicts)
    }

    pub(super) async fn record_balances(&self, entries: Vec<BalanceEntry>) -> Result<(), ReadError> {
        if !self.has_level(level::BALANCES) {
            return Ok(());
        }
        let account = &self.handle.account;
        let record = |entry| {
            if let BalanceEntry::Difference(asset, Some(Difference { expected, actual, .. })) = &entry {
                tracing::warn!(%account, %asset, %expected, %actual, "a balance differs from the log");
            }
            TradingAction::RecordBalance { account: account.clone(), entry }
        };
        let is_logged = self.controller.propose_trading(entries.into_iter().map(record).collect()).await;
        is_logged.then_some(()).ok_or_else(|| own_error("the log did not take the account's balances"))
    }

    /// Returns both names of each misnamed asset in the symbols that the account has traded. Any other symbol has booked nothing,
    /// and must not hide a finding.
    fn misbooked_assets(&self, venue: &Venue) -> BTreeSet<Asset> {
        let rules = self.handle.site.rules.borrow().clone();
        let state = self.state();
        let sums = &state.trading().profits.sums;

        let mut assets = BTreeSet::new();
        for (symbol, instrument) in &venue.symbols {
            for misnamed in misnamed_assets(symbol, instrument, &rules) {
                if PositionKey::rows_in(sums, &self.handle.account, symbol).next().is_some() {
                    assets.extend([misnamed.in_desk.clone(), misnamed.at_exchange.clone()]);
                }
            }
        }
        assets
    }

    /// Logs the opening balances of an account that has none. They are provisional if it has traded before.
    async fn record_opening(&self, statement: &Statement) -> Result<(), ReadError> {
        let is_provisional = {
            let (state, account) = (self.state(), &self.handle.account);
            if state.trading().balances.contains_key(account) {
                return Ok(());
            }
            let has_cursors = state.trading().ledgers.0.get(account).is_some_and(|it| !it.read_to.is_empty());
            has_cursors || state.orders().symbols_in_use(account).next().is_some()
        };
        let held = statement.balances.iter().filter(|(_, amount)| !amount.is_zero()).take(BALANCE_ASSETS_MAX);
        let assets = held.map(|(asset, amount)| (asset.clone(), *amount)).collect();
        self.record_balances(vec![BalanceEntry::Opening {
            opened_ms: statement.asked_ms,
            is_provisional,
            assets,
        }])
        .await
    }

    /// Returns the logged balances, and the fills and transfers among them that this statement or a suspect may lack.
    fn logged_balances(
        &self,
        venue: &Venue,
        statement: &Statement,
        suspects: &Suspects,
    ) -> Result<(Balances, Flows), ReadError> {
        let from = suspects.assets.values().map(|it| it.statement.from).fold(statement.from, Ord::min);
        let (state, account) = (self.state(), &self.handle.account);
        let logged = state
            .trading()
            .balances
            .get(account)
            .cloned()
            .ok_or_else(|| own_error("the account was removed"))?;
        let is_exact = |(asset, actual): (&Asset, &Total)| logged.of(asset).expected() == *actual;
        if statement.balances.iter().all(is_exact) {
            return Ok((logged, Flows::default()));
        }
        let has_fills = |it: &&Row| !(it.venue.fills.is_empty() && it.hints.fills.is_empty());
        let orders: Vec<_> = state
            .orders()
            .changed_since(from)
            .filter(has_fills)
            .filter(|it| it.account() == account)
            .cloned()
            .collect();
        drop(state);
        let flows = Flows::new(&orders, venue, &logged);
        Ok((logged, flows))
    }

    /// Returns whether the next comparison decides about a suspect.
    pub(super) fn can_judge(&self, suspects: &Suspects) -> bool {
        suspects.assets.values().any(|suspect| self.is_read(suspect, &mut BTreeSet::new()))
    }

    /// Returns whether the log has every trade that a suspect's statement can show. Adds the symbols that are still to be read.
    fn is_read(&self, suspect: &Suspect, to_read: &mut BTreeSet<Symbol>) -> bool {
        let Some(age) = Instant::now().checked_duration_since(suspect.statement.shown_at) else {
            return false;
        };
        let unread = self.unread_since(suspect.symbols.iter(), suspect.statement.shown_at);
        let is_read = unread.is_empty() || age >= SUSPICION_MAX;
        to_read.extend(unread);
        is_read
    }

    fn unread_since<'a>(&self, symbols: impl Iterator<Item = &'a Symbol>, at: Instant) -> Vec<Symbol> {
        let progress = self.progress.lock();
        symbols.filter(|it| progress.symbols.get(*it).and_then(|it| it.read_at) < Some(at)).cloned().collect()
    }

    /// Returns the symbols whose trades may explain a difference in these assets.
    fn symbols_of(&self, venue: &Venue, assets: BTreeSet<&Asset>) -> BTreeSet<Symbol> {
        let progress = self.progress.lock();
        let mut quoted: Vec<_> = venue.symbols.iter().filter(|(_, it)| assets.contains(&it.quote)).collect();
        quoted.sort_by_cached_key(|(symbol, _)| Reverse(progress.symbols.get(*symbol).map(|it| it.used)));
        let based = venue.symbols.iter().filter(|(_, it)| assets.contains(&it.base));
        based.chain(quoted.into_iter().take(QUOTE_READS_MAX)).map(|(symbol, _)| symbol.clone()).collect()
    }
}

impl Comparison<'_> {
    fn changed_balances(&self) -> Option<BalanceEntry> {
        let is_changed = |(asset, actual): &(&Asset, &Total)| {
            self.logged.of(asset).actual != **actual && self.logged.has_room_for(asset)
        };
        let changed = self.statement.balances.iter().filter(is_changed).take(BALANCE_ASSETS_MAX);
        let changed: BTreeMap<_, _> = changed.map(|(asset, actual)| (asset.clone(), *actual)).collect();
        (!changed.is_empty()).then_some(BalanceEntry::Actual(changed))
    }

    fn judge(
        &self,
        asset: &Asset,
        suspect: Option<&Suspect>,
        is_read: impl FnOnce(&Suspect) -> bool,
    ) -> Judgement {
        let (known, expected) = (self.known(asset), self.logged.of(asset).expected());
        let now = self.statement.differences(asset, expected, self.flows).possible;
        if now.contains(&known) {
            return Judgement::Agrees;
        }
        if now.contains(&Total::ZERO) {
            return Judgement::Log(None);
        }
        let Some(suspect) = suspect else { return Judgement::Suspect(None) };
        if !is_read(suspect) {
            return Judgement::Waits;
        }
        let then = suspect.statement.differences(asset, expected, self.flows);
        if then.possible.contains(&known) || then.possible.contains(&Total::ZERO) {
            return Judgement::Suspect(None);
        }
        // Fills that the exchange has booked in another order leave a difference too, but not the same one twice.
        let repeated = then.possible.iter().find(|it| now.contains(it) || suspect.earlier.contains(it));
        let certain = then.possible.first().filter(|_| then.excludes(known) && then.excludes(Total::ZERO));
        let Some(amount) = repeated.or(certain) else {
            return Judgement::Suspect(Some((suspect.since_ms, then.possible)));
        };
        let actual = suspect.statement.balances[asset];
        let since_ms = self.logged.findings.get(asset).map_or(suspect.since_ms, |it| it.difference.since_ms);
        Judgement::Log(Some(Difference { expected: actual.minus(*amount), actual, since_ms }))
    }

    fn verdict(&self, asset: &Asset, judgement: &Judgement) -> Balance {
        let known = if let Judgement::Log(it) = judgement {
            it.map_or(Total::ZERO, Difference::amount)
        } else {
            self.known(asset)
        };
        let is_exact = self.logged.of(asset).expected().plus(known) == self.statement.balances[asset];
        if is_exact { Balance::AsLogged } else { Balance::Changed }
    }

    fn known(&self, asset: &Asset) -> Total {
        self.logged.findings.get(asset).map_or(Total::ZERO, |it| it.difference.amount())
    }
}

impl Suspects {
    pub(super) fn is_empty(&self) -> bool {
        self.assets.is_empty()
    }
}

impl Verdicts {
    /// Marks the balances that have changed since the last statement, at a feature level that logs none.
    fn of_changes(statement: &Statement, last: Option<&Statement>) -> Self {
        let has_changed = |(asset, actual): &(&Asset, &Total)| {
            last.is_some_and(|it| it.balances.get(*asset) != Some(actual))
        };
        let changed = statement.balances.iter().filter(has_changed);
        Self {
            assets: changed.map(|(asset, _)| (asset.clone(), Balance::Changed)).collect(),
            ..Self::default()
        }
    }

    pub(super) fn of(&self, asset: &Asset) -> Balance {
        self.assets.get(asset).copied().unwrap_or(Balance::Missing)
    }
}
