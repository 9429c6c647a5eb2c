//! Logs which symbols of an account are blocked and why, and opens the account for orders after a take-over.
//!
//! A [`TradingBlock`] refuses the new orders of one symbol or of the whole account, and names its cause. Each
//! round derives the blocks from the reconciler's progress, and proposes those that differ from the log.
//!
//! The account must never open before the log has the blocks of its symbols.

use std::collections::BTreeMap;

use domain::orders::id::OrderId;
use domain::orders::status::{flags, is_unresolved};
use domain::trading::command::TradingAction;
use domain::trading::{BlockCause, TradingBlock, TradingBlocks};
use domain::{Action, Symbol};
use tokio::sync::watch;

use super::Reconciler;
use crate::account::AccountHandle;
use crate::limits::OPENING_GRACE;
use crate::rules::Rules;

/// The loop that opens an account and its symbols.
pub(super) struct Opener<'a> {
    pub(super) reconciler: &'a Reconciler<'a>,
    pub(super) handle: &'a AccountHandle,
}

impl Opener<'_> {
    /// Keeps the logged blocks up to date, and opens the account once. Returns when the take-over is void,
    /// because the desk has changed the account's mode or venue.
    pub(super) async fn run(self) {
        let mut rounds = self.handle.rounds();
        let mut rules = self.handle.exchange().rules.subscribe();
        rules.mark_changed();

        let mut has_opened = false;
        // If the log no longer has an opened account as reconciled, the take-over must begin anew.
        while self.reconciler.controller.sends_for(self.handle) && (!has_opened || self.is_reconciled()) {
            self.apply_changed_rules(&mut rules);

            // The blocks of the symbols come first: an open account takes orders in every symbol that has
            // none.
            let may_open = match self.symbol_blocks() {
                Some(blocks) => self.log_symbol_blocks(blocks).await,
                None => false,
            };
            if may_open {
                self.handle.end_take_over(self.reconciler.term);
            }

            let is_block_logged = self.log_account_block(may_open || has_opened).await;
            if is_block_logged && may_open && !has_opened {
                has_opened = self.open_account().await;
            }

            rounds.next().await;
        }
    }

    /// Passes the exchange's rules to the symbols, if they were read again. The rules show which symbols are
    /// halted.
    fn apply_changed_rules(&self, rules: &mut watch::Receiver<Rules>) {
        // The first comparison creates the states of the symbols. Until then a change stays unseen.
        let has_symbols = self.reconciler.progress.lock().compared_at.is_some();
        if !has_symbols || !rules.has_changed().unwrap_or_default() {
            return;
        }

        let mut progress = self.reconciler.progress.lock();
        for (symbol, symbol_rules) in rules.borrow_and_update().iter() {
            if let Some(state) = progress.symbols.get_mut(symbol) {
                state.apply_rules(symbol_rules.as_ref());
            }
        }
    }

    /// Opens the symbols that are ready, and returns the blocks of the desk's others; `None` while the whole
    /// account must stay closed.
    fn symbol_blocks(&self) -> Option<BTreeMap<Symbol, TradingBlock>> {
        let compared_at = self.reconciler.progress.lock().compared_at?;
        // A futures account must not trade before its leverage and modes were compared with the desk.
        if self.reconciler.is_futures && !self.reconciler.progress.lock().has_settings {
            return None;
        }

        let blocking_orders = self.blocking_orders();
        let configuration = self.reconciler.configuration();

        let mut blocks = BTreeMap::new();
        let mut has_unread = false;
        for (symbol, state) in &mut self.reconciler.progress.lock().symbols {
            let Some(block) = state.try_open(blocking_orders.get(symbol).copied()) else { continue };
            // A symbol that has left the desk takes no orders anyway, and needs no block.
            let is_in_desk = configuration.instrument(self.handle.venue(), symbol).is_some();
            if is_in_desk {
                blocks.insert(symbol.clone(), block);
                has_unread |= state.is_unread();
            }
        }

        // Most reads end within the grace period. A bot that waits for the account then meets no blocked
        // symbol, and no limit without a price.
        let is_reading = || {
            has_unread
                || self.reconciler.controller.awaits_first_price(self.handle.exchange(), self.reconciler.term)
        };
        if compared_at.elapsed() < OPENING_GRACE && is_reading() {
            return None;
        }
        Some(blocks)
    }

    /// Returns, for each symbol that waits for one, an order from before the take-over whose outcome or fills
    /// the log may lack.
    fn blocking_orders(&self) -> BTreeMap<Symbol, OrderId> {
        let present = self.reconciler.controller.term_and_time(self.reconciler.term);

        // The unlisted orders are read first: one that leaves them without an outcome is pending from then
        // on, so none is missed.
        let unlisted = self.reconciler.unlisted_orders();
        let mut pending = self.reconciler.pending_orders();
        // `is_alive` means that the exchange has shown the order. A quarantined one has reports that
        // contradict each other, which no query resolves.
        pending.retain(|order| {
            let is_unknown = !order.venue.is_alive() || is_unresolved(order, &order.venue, present);
            is_unknown && !flags(order, &order.venue).quarantined
        });

        // An order that one query has not resolved counts at its worst in every limit, as a lost answer does
        // within a term. So it blocks its symbol only until that query, unless the account waits for the
        // outcome.
        let waits_for_outcome = self.closes_on_unknown();
        let progress = self.reconciler.progress.lock();
        let mut blocking = BTreeMap::new();
        for order in unlisted.iter().chain(&pending) {
            if self.reconciler.predates_take_over(order)
                && (waits_for_outcome || !progress.queried.contains(&order.id))
            {
                blocking.insert(order.symbol().clone(), order.id);
            }
        }
        blocking
    }

    /// Returns whether an unknown order blocks its symbol until its outcome is known.
    fn closes_on_unknown(&self) -> bool {
        self.reconciler
            .configuration()
            .account(&self.handle.account)
            .is_some_and(|account| account.close_on_unknown)
    }

    /// Proposes the difference between the logged blocks of the symbols and these. Returns whether the log
    /// has exactly these now.
    async fn log_symbol_blocks(&self, blocks: BTreeMap<Symbol, TradingBlock>) -> bool {
        let logged = self.reconciler.logged_blocks().symbols;

        let mut changes = Vec::new();
        for symbol in logged.keys() {
            if !blocks.contains_key(symbol) {
                changes.push(self.set_block(Some(symbol.clone()), None));
            }
        }

        for (symbol, block) in blocks {
            let logged_block = logged.get(&symbol);
            if logged_block == Some(&block) {
                continue;
            }

            // An unread symbol is normal in a take-over, and needs no warning.
            let is_new_cause = logged_block.is_none_or(|logged| logged.cause != block.cause);
            if is_new_cause && block.cause != BlockCause::Unread {
                tracing::warn!(account = %self.handle.account, %symbol, cause = %block, "the symbol takes no new orders");
            }
            changes.push(self.set_block(Some(symbol), Some(block)));
        }

        self.reconciler.controller.propose_trading(changes).await
    }

    /// Logs the block of the whole account, or its end. Returns whether the log has it now.
    async fn log_account_block(&self, is_taken_over: bool) -> bool {
        // A fault, such as a refused key or a pause, goes before an unfinished take-over.
        let logged = self.reconciler.logged_blocks().account;
        let mut block = self.handle.block_after(logged.as_ref());
        if block.is_none() {
            block = self.take_over_block().filter(|_| !is_taken_over);
        }
        if block == logged {
            return true;
        }

        if let Some(block) = &block
            && block.cause != BlockCause::TakeOver
        {
            tracing::warn!(account = %self.handle.account, cause = %block, "the account takes no new orders");
        }
        self.reconciler.controller.propose_trading(vec![self.set_block(None, block)]).await
    }

    /// Returns the block of an unfinished take-over.
    fn take_over_block(&self) -> Option<TradingBlock> {
        let obstacle = self.reconciler.progress.lock().obstacle.clone();
        if obstacle.is_some() {
            return obstacle;
        }

        // A new term closes the account by itself. Only a second take-over in the same term needs a block for
        // that.
        self.is_reconciled().then(|| TradingBlock::new(BlockCause::TakeOver, ""))
    }

    /// Logs that the account is reconciled in this term, which opens it. Returns whether it is open now.
    async fn open_account(&self) -> bool {
        let account = &self.handle.account;
        let term = self.reconciler.term;
        let reconciled = TradingAction::RecordReconciled { account: account.clone(), term };
        self.reconciler.controller.propose_trading(vec![reconciled]).await;
        if !self.is_reconciled() {
            return false;
        }
        tracing::info!(%account, term, "the account is reconciled");

        // The audit record is for people. Without it the account is open all the same.
        let reason = match self.reconciler.logged_blocks().symbols.len() {
            0 => "the log agrees with the exchange".to_owned(),
            count => format!("the log agrees with the exchange; symbols still closed: {count}"),
        };
        let audit = self.reconciler.controller.audit("account reconciled", account.to_string(), &reason);
        self.reconciler.controller.0.replica.propose(vec![Action::Audit(Box::new(audit))]).await;
        true
    }

    /// Returns the action that sets or ends the block of a symbol; without a symbol, that of the whole
    /// account.
    fn set_block(&self, symbol: Option<Symbol>, block: Option<TradingBlock>) -> TradingAction {
        TradingAction::SetBlock {
            account: self.handle.account.clone(),
            symbol,
            block,
            term: self.reconciler.term,
        }
    }

    /// Returns whether the log has the account as reconciled in this term.
    fn is_reconciled(&self) -> bool {
        self.reconciler.state().trading().controls().is_reconciled(&self.handle.account, self.reconciler.term)
    }
}

impl Reconciler<'_> {
    pub(super) fn logged_blocks(&self) -> TradingBlocks {
        self.state().trading().controls().blocks_of(&self.handle.account).cloned().unwrap_or_default()
    }
}
