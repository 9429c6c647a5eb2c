//! The steps that all passes share: the wait for room in the rate limit, the read of the journal, and the
//! record of the result.

use std::collections::BTreeSet;

use consensus::archive::JournalExtent;
use domain::trading::command::TradingAction;
use domain::trading::journal::comparison::Period;
use domain::trading::journal::progress::{Doubt, Progress};
use domain::trading::journal::{JournalAction, List, Movement, Verified};
use domain::{Serial, State};
use tokio::time::{Instant, sleep};
use venue::{ReadError, ReadKind};

use super::Verifier;
use super::schedule::Pass;
use crate::budget::{Priority, Reservation};
use crate::limits::{ROUND_PAUSE, VERIFICATION_LOAD_PERCENT};
use crate::reconciler::{Reconciler, local_error};

/// The entries of a list around a period, at one moment of the state.
pub(super) struct Journaled {
    pub(super) read_at: Serial,
    pub(super) movements: Vec<Movement>,
}

impl Verifier<'_> {
    /// Returns the part of a period that would need a lost history file, and the serial of the state.
    pub(super) async fn lost_period(&self, list: &List, period: Period) -> Option<(Serial, Period)> {
        let (read_at, extent) = self.extent_for(list, period).ok()?;
        let lost =
            self.reconciler.controller.0.replica.archive().lost_period(&extent?, period.journaled()).await?;
        Some((read_at, period.part_that_needs(lost)))
    }

    /// Waits until a query of a pass may be sent. A routine pass takes its time, so that the passes of all
    /// accounts stay within their share of the rate limit.
    pub(super) async fn until_room_for(
        &self,
        read: ReadKind<'_>,
        pass: &Pass,
    ) -> Result<Reservation<'_>, ReadError> {
        let exchange = self.handle.exchange();
        let accounts = self.reconciler.controller.accounts_at(exchange).len();
        let paced_until =
            Instant::now() + exchange.shortest_interval(&[read], accounts, VERIFICATION_LOAD_PERCENT);

        // A pass that an operator waits for must not wait behind the pauses of this one.
        while !pass.is_urgent && Instant::now() < paced_until && !self.has_urgent_pass() {
            sleep(ROUND_PAUSE).await;
        }

        loop {
            self.reconciler.may_query()?;
            if let Some(reservation) = exchange.reserve(&[read], Priority::Background) {
                return Ok(reservation);
            }
            sleep(ROUND_PAUSE).await;
        }
    }

    /// Reads the entries that the comparison of a period needs. Fails unless it gets all of them.
    pub(super) async fn read_journaled(&self, list: &List, period: Period) -> Result<Journaled, ReadError> {
        let needed = period.journaled();
        let (read_at, extent) = self.extent_for(list, period)?;
        let Some(extent) = extent else { return Ok(Journaled { read_at, movements: Vec::new() }) };

        let list = Some(list.clone());
        let archive = self.reconciler.controller.0.replica.archive();
        let entries = archive
            .entries(&extent, &self.handle.account, needed, move |it| it.movement.list() == list)
            .await;
        let entries = entries.map_err(|error| local_error(error.to_string()))?;
        Ok(Journaled { read_at, movements: entries.into_iter().map(|(_, entry)| entry.movement).collect() })
    }

    /// Returns the serial of the state, and the extent of the journal if a list has entries near a period.
    /// Most symbols of a large desk are idle, and need no file.
    fn extent_for(&self, list: &List, period: Period) -> Result<(Serial, Option<JournalExtent>), ReadError> {
        let state = self.reconciler.state();
        let progress =
            self.reconciler.progress_of(&state, list).ok_or_else(|| local_error("the list was removed"))?;
        let has_entries = progress.latest_ms >= period.journaled().start;
        Ok((state.serial(), has_entries.then(|| JournalExtent::of(&state))))
    }

    /// Logs the result of a comparison. Fails if the period has got another entry since it was read.
    pub(super) async fn record_verified(&self, verified: Verified) -> Result<(), ReadError> {
        let Verified { list, from_ms, to_ms, .. } = &verified;
        let entries = verified.trades.len() + verified.payments.len();
        if entries > 0 {
            let account = &self.handle.account;
            tracing::warn!(%account, %list, from_ms, to_ms, entries, "correcting the journal by the exchange's list");
        }

        let result = self.reconciler.record_journal(JournalAction::Verified(Box::new(verified))).await;
        // An unknown outcome may have booked them too.
        self.reconciler.progress.lock().schedule.has_corrections |= entries > 0;
        result
    }
}

impl Reconciler<'_> {
    pub(super) fn progress_of<'a>(&self, state: &'a State, list: &List) -> Option<&'a Progress> {
        state.trading().books().journal_of(&self.handle.account)?.lists.get(list)
    }

    /// Proposes a command on the account's journal once. Fails unless the log has taken it.
    pub(in crate::reconciler) async fn record_journal(&self, action: JournalAction) -> Result<(), ReadError> {
        let action = TradingAction::Journal { account: self.handle.account.clone(), action };
        if !self.controller.propose_trading(vec![action]).await {
            return Err(local_error("the log did not take a record of the account's journal"));
        }
        Ok(())
    }
}

impl Pass {
    /// Returns the result of a period that needs no correction. The period that ends the pass also ends the
    /// wait of an operator's run for the list.
    pub(super) fn verified(&self, period: Period, read_at: Serial, doubt: Option<Doubt>) -> Verified {
        Verified {
            list: self.list.clone(),
            from_ms: period.from_ms,
            to_ms: period.to_ms,
            read_at,
            trades: Vec::new(),
            payments: Vec::new(),
            event_only: BTreeSet::new(),
            doubt,
            run: self.run.filter(|_| period.to_ms >= self.period.to_ms),
        }
    }

    /// Returns the doubt about a period; `None` if every entry is listed, and every row could be read. A row
    /// that cannot be read is most often a fault of one answer, so the pass fails a few times first.
    pub(super) fn doubt(
        &self,
        period: Period,
        unlisted_ms: &[i64],
        has_unreadable: bool,
    ) -> Result<Option<Doubt>, ReadError> {
        if has_unreadable && !self.has_failed_often() {
            return Err(local_error("the exchange lists a row that cannot be read"));
        }

        let has_unlisted = !unlisted_ms.is_empty();
        let (from_ms, to_ms) = match (unlisted_ms.iter().min(), unlisted_ms.iter().max()) {
            // The time of such a row is not known either.
            _ if has_unreadable => (period.proven().start, period.to_ms),
            (Some(first_ms), Some(last_ms)) => (*first_ms, last_ms + 1),
            _ => return Ok(None),
        };
        Ok(Some(Doubt { has_unlisted, has_unreadable, ..doubt_about(from_ms, to_ms) }))
    }
}

pub(super) fn doubt_about_lost(period: Period) -> Doubt {
    Doubt { has_lost: true, ..doubt_about(period.proven().start, period.to_ms) }
}

/// Returns a doubt without its cause. The log gives it its id.
fn doubt_about(from_ms: i64, to_ms: i64) -> Doubt {
    Doubt { id: Serial(0), from_ms, to_ms, has_unlisted: false, has_unreadable: false, has_lost: false }
}
