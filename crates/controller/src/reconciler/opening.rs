//! Logs which symbols of an account are closed and why, and opens the account.
//!
//! Each round derives the blocks from the reconciler's progress, and proposes those that differ from the log. The account opens
//! only after the log has the blocks of its symbols. Below feature level 5 there are none: it opens with its last symbol.

use std::collections::BTreeMap;

use domain::orders::id::OrderId;
use domain::orders::status::{flags, is_unresolved};
use domain::orders::table::Row;
use domain::trading::command::TradingAction;
use domain::trading::{BlockCause, TradingBlock, TradingBlocks};
use domain::{Action, Symbol, level};

use super::Reconciler;
use crate::limits::OPENING_GRACE;

impl Reconciler<'_> {
    /// Returns when the take-over is void, because the desk has changed the account's mode or venue.
    pub(super) async fn keep_opening(&self) {
        let mut rounds = self.handle.rounds();
        let mut rules = self.handle.site.rules.subscribe();
        rules.mark_changed();
        let mut has_opened = false;
        while self.controller.sends_for(&self.handle.account, &self.handle.site.venue)
            && (!has_opened || self.is_reconciled())
        {
            if self.progress.lock().compared_at.is_some() && rules.has_changed().unwrap_or_default() {
                let mut progress = self.progress.lock();
                for (symbol, rules) in rules.borrow_and_update().iter() {
                    progress.symbols.entry(symbol.clone()).and_modify(|it| it.apply_rules(rules.as_ref()));
                }
            }
            let may_open = match self.closed_symbols() {
                Some(closed) => self.log_symbols(closed).await,
                None => false,
            };
            if may_open {
                self.handle.end_take_over(self.term);
            }
            if self.log_account(may_open || has_opened).await && may_open && !has_opened {
                has_opened = self.open_account().await;
            }
            rounds.next().await;
        }
    }

    /// Returns the closed symbols of the desk; `None` while the whole account must stay closed.
    fn closed_symbols(&self) -> Option<BTreeMap<Symbol, TradingBlock>> {
        let compared_at = self.progress.lock().compared_at?;
        let (blocking, configuration) = (self.blocking_orders(), self.configuration());
        let (mut closed, mut has_unread, mut are_all_open) = (BTreeMap::new(), false, true);
        for (symbol, state) in &mut self.progress.lock().symbols {
            let Some(block) = state.try_open(blocking.get(symbol).copied()) else { continue };
            if configuration.instrument(&self.handle.site.venue, symbol).is_some() {
                closed.insert(symbol.clone(), block);
                has_unread |= state.is_unread();
                are_all_open &= state.is_open();
            }
        }
        if self.has_level(level::BLOCKS) {
            (!has_unread || compared_at.elapsed() >= OPENING_GRACE).then_some(closed)
        } else {
            are_all_open.then(BTreeMap::new)
        }
    }

    /// Returns, for each symbol, an order from before the take-over whose outcome or fills the log may lack, and for which
    /// the symbol waits.
    fn blocking_orders(&self) -> BTreeMap<Symbol, OrderId> {
        let present = self.controller.present(self.term);
        // Unlisted orders first: one that leaves them without an outcome is pending from then on.
        let unlisted = self.unlisted_orders();
        let mut pending: Vec<Row> = self.state().orders().pending(&self.handle.account).cloned().collect();
        pending.retain(|it| {
            let is_unknown = !it.venue.is_alive() || is_unresolved(it, &it.venue, present);
            is_unknown && !flags(it, &it.venue).quarantined
        });
        let earlier = unlisted.iter().chain(&pending).filter(|order| self.is_from_before(order));

        // An order that one query has not resolved counts at its worst in every limit, as a lost answer does within a term.
        let waits_for_outcome = self.closes_on_unknown();
        let progress = self.progress.lock();
        let blocking = earlier.filter(|order| waits_for_outcome || !progress.asked.contains(&order.id));
        blocking.map(|order| (order.symbol().clone(), order.id)).collect()
    }

    fn closes_on_unknown(&self) -> bool {
        let is_configured =
            self.configuration().account(&self.handle.account).is_some_and(|it| it.close_on_unknown);
        is_configured || !self.has_level(level::UNKNOWN_ORDERS_CLOSE_NOTHING)
    }

    /// Returns whether the log has exactly these closed symbols now.
    async fn log_symbols(&self, mut closed: BTreeMap<Symbol, TradingBlock>) -> bool {
        let logged = self.logged_blocks().symbols;
        let opened = logged.keys().filter(|symbol| !closed.contains_key(*symbol));
        let mut changes: Vec<_> = opened.map(|symbol| self.set_block(Some(symbol.clone()), None)).collect();
        closed.retain(|symbol, block| logged.get(symbol) != Some(block));
        for (symbol, block) in closed {
            if block.cause != BlockCause::Unread
                && logged.get(&symbol).is_none_or(|it| it.cause != block.cause)
            {
                tracing::warn!(account = %self.handle.account, %symbol, cause = %block, "the symbol takes no new orders");
            }
            changes.push(self.set_block(Some(symbol), Some(block)));
        }
        self.controller.propose_trading(changes).await
    }

    /// Logs the block of the whole account, or its end. Returns whether the log has it now.
    async fn log_account(&self, is_taken_over: bool) -> bool {
        if !self.has_level(level::BLOCKS) {
            return true;
        }
        let logged = self.logged_blocks().account;
        let take_over = || self.take_over_block().filter(|_| !is_taken_over);
        let block = self.handle.block_after(logged.as_ref()).or_else(take_over);
        if block == logged {
            return true;
        }
        if let Some(block) = block.as_ref().filter(|it| it.cause != BlockCause::TakeOver) {
            tracing::warn!(account = %self.handle.account, cause = %block, "the account takes no new orders");
        }
        self.controller.propose_trading(vec![self.set_block(None, block)]).await
    }

    /// Returns the block of an unfinished take-over. One without an obstacle needs none if a new term has closed the account.
    fn take_over_block(&self) -> Option<TradingBlock> {
        let obstacle = self.progress.lock().obstacle.clone();
        obstacle.or_else(|| self.is_reconciled().then(|| TradingBlock::new(BlockCause::TakeOver, "")))
    }

    /// Returns whether the account is open now.
    async fn open_account(&self) -> bool {
        let (account, term) = (&self.handle.account, self.term);
        self.controller
            .propose_trading(vec![TradingAction::RecordReconciled { account: account.clone(), term }])
            .await;
        if !self.is_reconciled() {
            return false;
        }
        tracing::info!(%account, term, "the account is reconciled");
        let reason = match self.logged_blocks().symbols.len() {
            0 => "the log agrees with the exchange".to_owned(),
            count => format!("the log agrees with the exchange; symbols still closed: {count}"),
        };
        let audit = self.controller.audit("account reconciled", account.to_string(), &reason);
        // For people. Without this record the account is open all the same.
        self.controller.0.replica.propose(vec![Action::Audit(Box::new(audit))]).await;
        true
    }

    fn set_block(&self, symbol: Option<Symbol>, block: Option<TradingBlock>) -> TradingAction {
        TradingAction::SetBlock { account: self.handle.account.clone(), symbol, block, term: self.term }
    }

    pub(super) fn logged_blocks(&self) -> TradingBlocks {
        self.state().trading().reconciled.blocks.get(&self.handle.account).cloned().unwrap_or_default()
    }

    fn is_reconciled(&self) -> bool {
        self.state().trading().reconciled.is_in(&self.handle.account, self.term)
    }
}
