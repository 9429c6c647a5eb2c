//! Logs the margin figures of a futures account: margin balances, and each position's mark price, margin and
//! liquidation price.
//!
//! They are shown, and never compared. Every comparison has them, and a fill or a margin call prompts a read
//! of its own. An account without positions must not write to the log while nothing changes.

use std::time::Duration;

use domain::trading::futures::books::FuturesEntry;
use domain::trading::futures::margin::Margins;
use tokio::time::sleep;
use venue::{ReadError, ReadKind};

use super::Reconciler;
use crate::budget::Priority;
use crate::limits::PROMPTED_READ_PAUSE;

impl Reconciler<'_> {
    /// Reads the figures when an event has prompted that. Never returns.
    pub(super) async fn follow_margins(&self) {
        loop {
            self.until_prompted(&self.prompts.margins, Duration::MAX).await;

            // A read that fails, or for which there is no spare weight, is left to the next comparison.
            let _ = self.read_margins().await;
            // Events come in bursts. The pause makes one read serve all that arrive during it.
            sleep(PROMPTED_READ_PAUSE).await;
        }
    }

    async fn read_margins(&self) -> Result<(), ReadError> {
        let reservation = self.reserve(&[ReadKind::Holdings], Priority::Sweep)?;
        let holdings = self.query_uncounted(self.handle.adapter.holdings()).await?;
        drop(reservation);
        self.record_margins(holdings.margins).await
    }

    /// Logs these figures, if the exchange has any. Those of an open position are logged even if they are the
    /// same: their age is shown.
    pub(super) async fn record_margins(&self, margins: Option<Margins>) -> Result<(), ReadError> {
        let Some(margins) = margins else { return Ok(()) };
        let is_logged =
            self.state().trading().books().futures_of(&self.handle.account).is_some_and(|books| {
                books.margins.assets == margins.assets && books.margins.positions.is_empty()
            });
        if is_logged && margins.positions.is_empty() {
            return Ok(());
        }
        self.record_futures(vec![FuturesEntry::Margins(margins)]).await
    }
}
