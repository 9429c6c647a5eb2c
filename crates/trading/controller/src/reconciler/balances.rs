//! Compares the balances of an account with the log, and logs a finding for each difference that lasts.
//!
//! Queries lag by up to the read lag, so a [`Statement`] can mean several differences from the log. If none
//! of them is expected, the asset has a mismatch, which only this leader knows. It has the exchange's
//! lists verified, and becomes a finding if it outlasts that. Nothing here books a trade or a transfer.
//!
//! ```text
//!              no moment of the read lag               its symbols are read after the lag,
//! agrees ──────────explains it──────────▶ mismatch ────and the same difference remains────▶ finding
//!    ▲──────────────a late fill or transfer───┴─────────────────or an operator accepts it──────┘
//! ```
//!
//! A fill that has not reached the log yet must never become a finding. So a mismatch is judged by the
//! statement that raised it, once the log has every trade up to then. That also works for an account that
//! trades all the time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::limits::BALANCE_ASSETS_MAX;
use domain::orders::report::{Fact, Report};
use domain::orders::table::Row;
use domain::trading::balance::{BalanceEntry, Balances, Difference};
use domain::trading::command::TradingAction;
use domain::trading::futures::PositionName;
use domain::trading::futures::books::FuturesEntry;
use domain::trading::futures::income::Income;
use domain::trading::venue::{Instrument, Market, Venue};
use domain::trading::{PositionKey, Total};
use domain::{AccountId, Asset, LogTime, State, Symbol};
use tokio::time::Instant;
use venue::{ReadError, RowSubject};

use super::judgement::{Comparison, Judgement, Mismatch, Verdict};
use super::statement::{Flows, Statement};
use super::{Reconciler, local_error};
use crate::limits::{EVIDENCE_TIMEOUT, QUOTE_READS_MAX, WALLET_WAIT_MAX};
use crate::rule_differences::misnamed_assets;

/// The open mismatches of an account, and all else that one comparison leaves for the next.
#[derive(Default)]
pub(super) struct Mismatches {
    assets: BTreeMap<Asset, Mismatch>,
    pub(super) positions: BTreeMap<PositionName, Mismatch>,
    last_statement: Option<Arc<Statement>>,
    /// Time after which all symbols must be read before provisional opening balances are confirmed.
    opening_visible_at: Option<Instant>,
}

/// Result of a comparison of balances and positions.
#[derive(Default)]
pub(super) struct Verdicts {
    assets: BTreeMap<Asset, Verdict>,
    /// Futures symbols in which a position is not exactly as logged.
    pub(super) changed_positions: BTreeSet<Symbol>,
    /// Whether the opening balances and positions are provisional. Agreement with them proves nothing.
    is_provisional: bool,
    /// Symbols whose trades must be read before a mismatch can be judged, or the opening balances confirmed.
    pub(super) to_read: BTreeSet<Symbol>,
}

/// Whether the log has every trade that could explain a mismatch.
pub(super) enum Evidence {
    /// The read lag has not passed since its statement.
    TooEarly,
    /// These symbols must still be read, or the journal verified.
    Missing(Vec<Symbol>),
    Complete,
    /// These symbols were not read within [`EVIDENCE_TIMEOUT`]. The mismatch is judged without them.
    TimedOut(Vec<Symbol>),
}

impl Reconciler<'_> {
    /// Compares a statement with the log. Logs the balances and the findings that have changed, also those of
    /// positions, and updates `mismatches`.
    pub(super) async fn compare_balances(
        &self,
        venue: &Venue,
        statement: Statement,
        listed: &[Report],
        mismatches: &mut Mismatches,
    ) -> Result<Verdicts, ReadError> {
        let statement = Arc::new(statement);
        mismatches.last_statement = Some(statement.clone());

        self.record_opening(&statement, listed).await?;
        self.drop_outdated(mismatches);

        // A difference corrects provisional opening balances, and no list is verified before those are
        // confirmed. Income that the log lacked then would count twice.
        let is_provisional = self
            .state()
            .trading()
            .books()
            .balances_of(&self.handle.account)
            .is_some_and(|it| it.is_provisional);
        if self.is_futures && is_provisional && self.can_judge(mismatches) {
            self.read_income().await?;
        }

        if self.begin_searches(venue, &statement, mismatches)? {
            self.until_searched().await;
            self.drop_outdated(mismatches);
        }

        let (logged, flows) = self.logged_balances(venue, &statement, mismatches)?;
        let comparison = Comparison { statement: &statement, logged: &logged, flows: &flows };

        let mut entries = Vec::from_iter(comparison.changed_balances());
        let (mut verdicts, judged) = self.judge_assets(venue, &comparison, mismatches);
        entries.extend(judged);
        self.compare_positions(venue, &statement, mismatches, &mut verdicts).await?;
        // The log drops single rows of income once they are old. It must keep those that an open mismatch is
        // judged by.
        self.progress.lock().income_needed_from_ms =
            mismatches.assets.values().map(|mismatch| mismatch.statement.from_ms).min();

        // Opening balances that were read while the account traded may be off by a fill. They are confirmed
        // once every symbol was read after the lag, and nothing differs.
        if logged.is_provisional {
            let visible_at = *mismatches.opening_visible_at.get_or_insert(statement.trades_visible_at);
            let unread = self.symbols_not_read_since(venue.symbols.keys(), visible_at);
            if unread.is_empty() && mismatches.is_empty() {
                entries.push(BalanceEntry::Confirmed);
            }
            if Instant::now() >= visible_at {
                verdicts.to_read.extend(unread);
            }
            verdicts.is_provisional = true;
        }

        self.record_balances(entries).await?;
        Ok(verdicts)
    }

    /// Drops the mismatches whose statements can no longer be judged, so that this one raises them anew. A
    /// statement is judged by the fills since its time, which the orders in memory have. They lack those of
    /// an order that has gone to the history, and the corrections of the verification.
    fn drop_outdated(&self, mismatches: &mut Mismatches) {
        let has_corrections = std::mem::take(&mut self.progress.lock().schedule.has_corrections);
        let archived_to = self.state().orders().archived_early_until();

        let can_be_judged =
            |it: &Mismatch| !has_corrections && archived_to < Some(it.statement.fills_logged_from);
        mismatches.assets.retain(|_, mismatch| can_be_judged(mismatch));
        mismatches.positions.retain(|_, mismatch| can_be_judged(mismatch));
    }

    /// Has the wallet searched for each mismatch that is about to become a finding. Returns whether its
    /// histories are read now.
    fn begin_searches(
        &self,
        venue: &Venue,
        statement: &Arc<Statement>,
        mismatches: &Mismatches,
    ) -> Result<bool, ReadError> {
        if !self.can_judge(mismatches) {
            return Ok(false);
        }

        let (logged, flows) = self.logged_balances(venue, statement, mismatches)?;
        let comparison = Comparison { statement, logged: &logged, flows: &flows };
        for asset in mismatches.assets.keys().filter(|asset| statement.balances.contains_key(*asset)) {
            if let (Judgement::AwaitsWallet(wanted), _) = self.judge_asset(&comparison, asset, mismatches) {
                self.progress.lock().schedule.searches.add(asset.clone(), wanted);
            }
        }
        Ok(self.searches().is_some_and(|searches| searches.needs_read()))
    }

    /// Waits briefly for the verification, because the next comparison can be many seconds away.
    async fn until_searched(&self) {
        let mut rounds = self.handle.rounds();
        let deadline = Instant::now() + WALLET_WAIT_MAX;
        while self.progress.lock().schedule.searches.has_waiting() && Instant::now() < deadline {
            rounds.next().await;
        }
    }

    /// Judges each asset of the statement, and raises or ends its mismatch. Returns the verdicts, and the
    /// entries that open, replace or end findings.
    fn judge_assets(
        &self,
        venue: &Venue,
        comparison: &Comparison<'_>,
        mismatches: &mut Mismatches,
    ) -> (Verdicts, Vec<BalanceEntry>) {
        let Comparison { statement, logged, .. } = *comparison;

        // The balance of an asset that the exchange does not list is unknown, not zero.
        mismatches.assets.retain(|asset, _| statement.balances.contains_key(asset));
        let misbooked = self.misbooked_assets(venue);

        let mut verdicts = Verdicts::default();
        let mut entries = Vec::new();
        let mut raised = Vec::new();
        let mut differences = BTreeMap::new();
        // The log holds a limited number of assets for an account. Any further one is not judged.
        for asset in statement.balances.keys().filter(|asset| logged.has_room_for(asset)) {
            let (mut judgement, unread) = self.judge_asset(comparison, asset, mismatches);
            verdicts.to_read.extend(unread);

            // An operator who accepted a finding of a misnamed asset would book the same coins under both
            // names.
            let differs = matches!(
                judgement,
                Judgement::Raise(_) | Judgement::AwaitsWallet(_) | Judgement::SetFinding(Some(_))
            );
            if differs && misbooked.contains(asset) {
                judgement = Judgement::Agrees;
            }
            verdicts.assets.insert(asset.clone(), comparison.verdict(asset, &judgement));

            // Only a pending mismatch stays. Any other ends here, or is replaced below.
            match judgement {
                Judgement::Pending => continue,
                Judgement::AwaitsWallet(wanted) => {
                    differences.insert(asset.clone(), wanted);
                    continue;
                }
                Judgement::Agrees => {
                    differences.extend(comparison.wanted_for_finding(asset).map(|it| (asset.clone(), it)));
                }
                Judgement::Raise(history) => raised.push((asset, history)),
                Judgement::SetFinding(difference) => {
                    entries.push(BalanceEntry::Difference(asset.clone(), difference));

                    // A finding comes from an earlier statement, and the present one can differ from it.
                    let amount = difference.map_or(Total::ZERO, Difference::amount);
                    if !comparison.possible_differences(asset).contains(&amount) {
                        raised.push((asset, None));
                    }
                }
            }
            mismatches.assets.remove(asset);
        }

        if !self.is_futures {
            self.progress.lock().schedule.searches.set(differences);
        }

        // The mismatches of one statement wait for the same symbols.
        let raised_assets = raised.iter().map(|(asset, _)| *asset).collect();
        let symbols = Arc::new(self.symbols_that_may_explain(venue, raised_assets));
        for (asset, history) in raised {
            mismatches.assets.insert(asset.clone(), Mismatch::new(statement, symbols.clone(), history));
        }

        (verdicts, entries)
    }

    /// Returns the next step for one asset, and the symbols that must still be read for its mismatch.
    fn judge_asset(
        &self,
        comparison: &Comparison<'_>,
        asset: &Asset,
        mismatches: &Mismatches,
    ) -> (Judgement, Vec<Symbol>) {
        let possible = comparison.possible_differences(asset);
        // The amount is zero without a finding, so this is also the usual case of a balance that agrees.
        if possible.contains(&comparison.finding_amount(asset)) {
            return (Judgement::Agrees, Vec::new());
        }

        // The asset has a finding, but its balance is back at the expected one.
        if possible.contains(&Total::ZERO) {
            return (Judgement::SetFinding(None), Vec::new());
        }

        let Some(mismatch) = mismatches.assets.get(asset) else {
            return (Judgement::Raise(None), Vec::new());
        };
        let judge = || comparison.judge_mismatch(asset, mismatch, &possible, self.searches().as_ref());
        match self.evidence(mismatch) {
            Evidence::TooEarly => (Judgement::Pending, Vec::new()),
            Evidence::Missing(unread) => (Judgement::Pending, unread),
            Evidence::Complete => (judge(), Vec::new()),
            Evidence::TimedOut(unread) => (judge(), unread),
        }
    }

    /// Returns whether the next comparison can decide about a mismatch.
    pub(super) fn can_judge(&self, mismatches: &Mismatches) -> bool {
        let searches = self.searches().unwrap_or_default();
        let of_assets = mismatches.assets.iter().filter(|(asset, _)| !searches.is_waiting(asset));
        let mut waiting = of_assets.map(|(_, mismatch)| mismatch).chain(mismatches.positions.values());
        waiting.any(|mismatch| matches!(self.evidence(mismatch), Evidence::Complete | Evidence::TimedOut(_)))
    }

    /// Returns whether the log has every trade that the statement of a mismatch can contain.
    pub(super) fn evidence(&self, mismatch: &Mismatch) -> Evidence {
        // The exchange's queries lag. Until the lag has passed, a read could miss a trade that this balance
        // already shows.
        let visible_at = mismatch.statement.trades_visible_at;
        let Some(waited) = Instant::now().checked_duration_since(visible_at) else {
            return Evidence::TooEarly;
        };

        // A trade in any of these symbols could explain the mismatch.
        let unread = self.symbols_not_read_since(mismatch.symbols.iter(), visible_at);
        let awaits_verification = self.awaits_verification(mismatch);
        if unread.is_empty() && !awaits_verification {
            return Evidence::Complete;
        }

        // A symbol that cannot be read must not hide a real difference for ever.
        if waited >= EVIDENCE_TIMEOUT { Evidence::TimedOut(unread) } else { Evidence::Missing(unread) }
    }

    /// Returns those of `symbols` that have no complete read of their trades that began at or after `since`.
    pub(crate) fn symbols_not_read_since<'a>(
        &self,
        symbols: impl Iterator<Item = &'a Symbol>,
        since: Instant,
    ) -> Vec<Symbol> {
        let progress = self.progress.lock();
        let mut unread = Vec::new();
        for symbol in symbols {
            let read_at = progress.symbols.get(symbol).and_then(|state| state.read_at);
            if read_at.is_none_or(|read_at| read_at < since) {
                unread.push(symbol.clone());
            }
        }
        unread
    }

    /// Returns the symbols whose trades may explain a difference in these assets.
    fn symbols_that_may_explain(&self, venue: &Venue, assets: BTreeSet<&Asset>) -> BTreeSet<Symbol> {
        let progress = self.progress.lock();
        let mut symbols = BTreeSet::new();
        let mut by_quote = Vec::new();
        for (symbol, instrument) in &venue.symbols {
            if assets.contains(&instrument.base) {
                symbols.insert(symbol.clone());
            }
            if assets.contains(&instrument.quote) {
                by_quote.push(symbol);
            }
        }

        // Many symbols share a quote asset, so only the most recently used are read. A trade in another
        // changes its base asset too.
        by_quote
            .sort_by_cached_key(|symbol| Reverse(progress.symbols.get(*symbol).map(|state| state.last_used)));
        symbols.extend(by_quote.into_iter().take(QUOTE_READS_MAX).cloned());
        symbols
    }

    /// Returns both names of each asset that the desk and the exchange name differently, in the symbols that
    /// the account has traded. Any other symbol has booked nothing, and must not hide a finding.
    fn misbooked_assets(&self, venue: &Venue) -> BTreeSet<Asset> {
        let rules = self.handle.exchange().rules.borrow().clone();
        let state = self.state();
        let sums = state.trading().figures().position_sums();

        let mut assets = BTreeSet::new();
        for (symbol, instrument) in &venue.symbols {
            for misnamed in misnamed_assets(symbol, instrument, &rules) {
                let has_traded = PositionKey::rows_in(sums, &self.handle.account, symbol).next().is_some();
                if has_traded {
                    assets.extend([misnamed.in_desk.clone(), misnamed.at_exchange.clone()]);
                }
            }
        }
        assets
    }

    /// Returns the logged balances, and the fills and transfers among them that this statement or that of a
    /// mismatch may lack.
    fn logged_balances(
        &self,
        venue: &Venue,
        statement: &Statement,
        mismatches: &Mismatches,
    ) -> Result<(Balances, Flows), ReadError> {
        let mut since = statement.fills_logged_from;
        for mismatch in mismatches.assets.values() {
            since = since.min(mismatch.statement.fills_logged_from);
        }

        // Balances and orders are read under one lock, so that the balances contain exactly these fills.
        let state = self.state();
        let account = &self.handle.account;
        let Some(logged) = state.trading().books().balances_of(account).cloned() else {
            return Err(local_error("the account was removed"));
        };

        // If every balance is as expected, no fill is needed to explain one.
        if statement.balances.iter().all(|(asset, actual)| logged.of(asset).expected() == *actual) {
            return Ok((logged, Flows::default()));
        }

        let orders = orders_with_fills(&state, account, since);
        let books = state.trading().books().futures_of(account);
        let income: Vec<Income> =
            books.into_iter().flat_map(|books| books.income.recent.values().cloned()).collect();
        drop(state);

        let flows = Flows::new(&orders, venue, &logged, &income);
        Ok((logged, flows))
    }

    /// Logs the opening balances and positions of an account that has none. They are provisional if it has
    /// traded before, or if a `listed` open order has fills: the opening contains those, and the log will
    /// book them again.
    async fn record_opening(&self, statement: &Statement, listed: &[Report]) -> Result<(), ReadError> {
        let account = &self.handle.account;
        let is_provisional = {
            let state = self.state();
            if state.trading().books().balances().contains_key(account) {
                return Ok(());
            }

            let ledger = state.trading().books().ledgers().0.get(account);
            // A cursor marks the last trade that was read in a symbol, so it shows that the account was
            // followed before.
            let has_cursors = ledger.is_some_and(|ledger| !ledger.read_to.is_empty());
            let has_fills = |order: &Report| matches!(order.fact, Fact::Status { cumulative, .. } if cumulative.is_positive());
            has_cursors
                || listed.iter().any(has_fills)
                || state.orders().symbols_in_use(account).next().is_some()
        };

        // The positions come first: the log takes them only until it has the balances.
        if self.is_futures {
            let positions = statement.positions.clone();
            self.record_futures(vec![FuturesEntry::Opening { venue_ms: statement.asked_ms, positions }])
                .await?;
        }

        let held = statement.balances.iter().filter(|(_, amount)| !amount.is_zero()).take(BALANCE_ASSETS_MAX);
        let assets = held.map(|(asset, amount)| (asset.clone(), *amount)).collect();
        let opening = BalanceEntry::Opening { opened_ms: statement.asked_ms, is_provisional, assets };
        self.record_balances(vec![opening]).await
    }

    /// Proposes these entries once, and warns of each finding among them.
    pub(super) async fn record_balances(&self, entries: Vec<BalanceEntry>) -> Result<(), ReadError> {
        let account = &self.handle.account;
        let mut actions = Vec::with_capacity(entries.len());
        for entry in entries {
            if let BalanceEntry::Difference(asset, Some(Difference { expected, actual, .. })) = &entry {
                tracing::warn!(%account, %asset, %expected, %actual, "a balance differs from the log");
            }
            actions.push(TradingAction::RecordBalance { account: account.clone(), entry });
        }

        if !self.controller.propose_trading(actions).await {
            return Err(local_error("the log did not take the account's balances"));
        }
        Ok(())
    }
}

impl Mismatches {
    pub(super) fn is_empty(&self) -> bool {
        self.assets.is_empty() && self.positions.is_empty()
    }

    /// Returns the assets and the symbols that have one, or whose row cannot be read.
    pub(super) fn names(&self, venue: &Venue) -> (BTreeSet<Asset>, BTreeSet<Symbol>) {
        let mut assets = BTreeSet::from_iter(self.assets.keys().cloned());
        let mut symbols = BTreeSet::from_iter(self.positions.keys().map(|(symbol, _)| symbol.clone()));

        // A row that cannot be read was not compared at all.
        for row in self.last_statement.iter().flat_map(|statement| &statement.unreadable) {
            if let RowSubject::Balance(asset) = &row.subject {
                assets.extend(asset.clone());
            }
            symbols.extend(venue.symbols.keys().filter(|symbol| row.may_be_position_in(symbol)).cloned());
        }
        (assets, symbols)
    }
}

impl Verdicts {
    /// Returns the verdict on what every trade in a symbol changes: the balance of its base asset, or its
    /// position. `Missing` means that the comparison proves nothing about the symbol.
    pub(super) fn of_symbol(&self, symbol: &Symbol, instrument: &Instrument) -> Verdict {
        match instrument.market {
            _ if self.is_provisional => Verdict::Missing,
            Market::Linear if self.changed_positions.contains(symbol) => Verdict::Changed,
            Market::Linear => Verdict::AsLogged,
            Market::Spot if !is_named_after(symbol, instrument) => Verdict::Missing,
            Market::Spot => self.assets.get(&instrument.base).copied().unwrap_or(Verdict::Missing),
        }
    }
}

/// Returns whether a symbol's name confirms its base asset. With a mistyped one, an unchanged balance proves
/// nothing.
fn is_named_after(symbol: &Symbol, instrument: &Instrument) -> bool {
    symbol.as_str().strip_prefix(instrument.base.as_str()) == Some(instrument.quote.as_str())
}

/// Returns the orders of an account that have fills and have changed since a log time, the last change first.
pub(super) fn orders_with_fills(state: &State, account: &AccountId, since: LogTime) -> Vec<Row> {
    let mut orders = Vec::new();
    for order in state.orders().changed_since(since) {
        let has_fills = !order.venue.fills.is_empty() || !order.hints.fills.is_empty();
        if has_fills && order.account() == account {
            orders.push(order.clone());
        }
    }
    orders
}
