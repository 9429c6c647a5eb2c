//! Gives the loss limits back the losses that a restore or a recovery has lost, as far as the restored trades
//! show them.
//!
//! A part of those trades can show a loss that never was, so the search waits until every account is read.

use consensus::archive::JournalExtent;
use domain::trading::BlockCause;
use domain::trading::command::TradingAction;
use domain::trading::journal::lows;
use domain::{State, level};
use tokio::time::sleep;

use crate::controller::Controller;
use crate::limits::{RECOVERING_LOSSES_PAUSE, RESTORED_LOSSES_PAUSE};

impl Controller {
    /// Searches the day's journal whenever it has grown, because an assignment moves trades to other limits,
    /// and when a fee has got its price. Never returns.
    pub(crate) async fn log_restored_losses(&self, term: u64) {
        let mut searched = None;
        loop {
            let (journal, is_recovering) = {
                let state = self.0.replica.local();
                let trading = state.trading();
                let unpriced_fees = trading.figures().unpriced_fees().len();
                let journal =
                    (trading.books().last_entry_number(), trading.configuration.revision(), unpriced_fees);
                (is_searchable(&state, term).then_some(journal), trading.controls().is_recovering())
            };

            if journal.is_some() && journal != searched && self.search_restored_losses().await {
                searched = journal;
            }
            sleep(if is_recovering { RECOVERING_LOSSES_PAUSE } else { RESTORED_LOSSES_PAUSE }).await;
        }
    }

    /// Logs the losses that the limits lack. Returns whether the log has all of them.
    async fn search_restored_losses(&self) -> bool {
        let (trading, extent) = {
            let state = self.0.replica.local();
            (state.trading().clone(), JournalExtent::of(&state))
        };
        let day = trading.figures().day();
        let period = trading.configuration.start_of(day)..i64::MAX;

        let mut entries = Vec::new();
        for account in trading.books().journals().keys() {
            match self.0.replica.archive().entries(&extent, account, period.clone(), |_| true).await {
                Ok(found) => entries.extend(found.into_iter().map(|(_, entry)| entry)),
                Err(error) => {
                    tracing::warn!(%account, %error, "cannot read the journal for the losses of restored trades");
                    sleep(RESTORED_LOSSES_PAUSE).await;
                    return false;
                }
            }
        }

        let mut actions = Vec::new();
        for (key, loss) in lows::restored_losses(&trading, &entries) {
            let has_limit =
                trading.configuration.limits(&key.limit).is_some_and(|it| it.daily_loss_max.is_some());
            let lowest =
                trading.figures().day_profits().get(&key).map(|profit| profit.lowest).unwrap_or_default();
            if has_limit && loss.negated() < lowest {
                actions.push(TradingAction::RecordLoss { key, day, loss });
            }
        }
        self.propose_trading(actions).await
    }
}

/// Returns whether a restore or a recovery was on this trading day, and the trades of all accounts are read.
fn is_searchable(state: &State, term: u64) -> bool {
    let trading = state.trading();
    let mut restores = trading.books().journals().values().flat_map(|books| books.restores.values());
    let is_of_today =
        restores.any(|restore| trading.configuration.day_at(restore.wall_ms) == trading.figures().day());

    let is_read = |account| {
        let mut blocks = trading.controls().blocks_of(account).into_iter().flat_map(|it| it.symbols.values());
        trading.controls().is_reconciled(account, term)
            && blocks.all(|block| block.cause != BlockCause::Unread)
    };
    let followed = trading.configuration.accounts().filter(|account| account.is_followed());
    state.level() >= level::WHOLE_LOSSES && is_of_today && followed.map(|account| &account.id).all(is_read)
}
