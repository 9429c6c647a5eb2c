//! Notes: the leader's observations for `tenure status`, each with the operator's next step.
//!
//! A note reports what the log does not record as a fault, such as a lost event stream or a symbol rule that
//! differs from the desk. Notes are computed for each request from memory. They must never change the state
//! or send a request to an exchange.
//!
//! The runbooks of the crate `diagnosis` explain each code.

use std::collections::BTreeSet;

use domain::desk::kill_switch;
use domain::trading::account::AccountMode;
use domain::trading::day_loss;
use domain::trading::flatten::{Residual, ResidualKind};
use domain::trading::venue::Venue;
use domain::trading::{BlockCause, Holder};
use domain::{AccountId, VenueKind};
use venue::UnreadableRow;

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::shared_exchange::SharedExchange;
use crate::{price_gap, rule_differences};

/// An observation, with the operator's next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub kind: NoteKind,
    /// The observation, in words for people.
    pub what: String,
    /// The command or the action that resolves it.
    pub next: String,
    /// The account, if it is about one.
    pub account: Option<AccountId>,
    /// The name that tells it from other notes of its kind. Can be empty.
    pub subject: String,
}

/// The kind of a note. All kinds but one are warnings, which a diagnosis lists as problems.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteKind {
    UnknownVenueKind,
    LossLimit,
    RestoredOrders,
    AbandonedOrders,
    NoEvents,
    NoComparison,
    RowsUnreadable,
    NoPrices,
    IncomeUnread,
    VerificationBehind,
    SettingsUnread,
    CountdownFailed,
    Overloaded,
    FlattenWaits,
    FlattenIncomplete,
    StopMissing,
    ViewDiffers,
    AssetsDiffer,
    RulesDiffer,
}

impl NoteKind {
    pub const ALL: [Self; 19] = [
        Self::UnknownVenueKind,
        Self::LossLimit,
        Self::RestoredOrders,
        Self::AbandonedOrders,
        Self::NoEvents,
        Self::NoComparison,
        Self::RowsUnreadable,
        Self::NoPrices,
        Self::IncomeUnread,
        Self::VerificationBehind,
        Self::SettingsUnread,
        Self::CountdownFailed,
        Self::Overloaded,
        Self::FlattenWaits,
        Self::FlattenIncomplete,
        Self::StopMissing,
        Self::ViewDiffers,
        Self::AssetsDiffer,
        Self::RulesDiffer,
    ];

    /// Returns whether health checks report a note of this kind.
    pub fn is_warning(self) -> bool {
        self != Self::RulesDiffer
    }

    /// Returns the code in a diagnosis. Programs match on it, so it is never renamed.
    pub fn code(self) -> &'static str {
        match self {
            Self::UnknownVenueKind => "venue_kind_unknown",
            Self::LossLimit => "loss_limit_reached",
            Self::RestoredOrders => "orders_restored",
            Self::AbandonedOrders => "orders_abandoned",
            Self::NoEvents => "events_interrupted",
            Self::NoComparison => "comparison_failed",
            Self::RowsUnreadable => "rows_unreadable",
            Self::NoPrices => "prices_missing",
            Self::IncomeUnread => "income_unread",
            Self::VerificationBehind => "verification_behind",
            Self::SettingsUnread => "settings_unread",
            Self::CountdownFailed => "countdown_failed",
            Self::Overloaded => "exchange_overloaded",
            Self::FlattenWaits => "flatten_waiting",
            Self::FlattenIncomplete => "flatten_incomplete",
            Self::StopMissing => "stop_missing",
            Self::ViewDiffers => "view_differs",
            Self::AssetsDiffer => "assets_differ",
            Self::RulesDiffer => "rules_differ",
        }
    }

    /// Returns a note of this kind that names no account.
    pub(crate) fn note(self, what: String, next: impl Into<String>) -> Note {
        Note { kind: self, what, next: next.into(), account: None, subject: String::new() }
    }
}

impl Controller {
    /// Returns the notes about all accounts and venues. A node that does not lead has none.
    pub fn notes(&self) -> Vec<Note> {
        let is_leader = self.0.replica.stamp().is_some();
        if !is_leader {
            return Vec::new();
        }
        let configuration = self.0.replica.local().trading().configuration.clone();

        let mut notes = Vec::new();
        for handle in &self.accounts() {
            notes.extend(self.account_warnings(handle));
        }
        for handle in &self.accounts() {
            notes.extend(self.abandoned_orders(&handle.account));
        }
        notes.extend(self.desk_warnings());
        notes.extend(self.limits_without_source());
        notes.extend(self.unfinished_flattens());
        notes.extend(self.incomplete_flattens());

        for exchange in &self.exchanges() {
            // The gateway accounts of a venue on another market already have a trading block.
            let Some(venue) =
                configuration.venue(&exchange.venue).filter(|venue| exchange.has_market_of(venue))
            else {
                continue;
            };

            // An unknown kind matters only if the cluster itself sends orders there.
            let Venue { id, kind, .. } = venue;
            if kind.market().is_none() && self.sends_to(exchange) {
                let spot = VenueKind::BINANCE_SPOT;
                let what =
                    format!("venue {id} has the unknown kind {kind}: its orders are sent as to {spot}");
                notes.push(NoteKind::UnknownVenueKind.note(what, "correct the kind in the desk file"));
            }

            notes.extend(self.missing_prices(exchange));
            notes.extend(rule_differences::notes(venue, &exchange.rules.borrow()));
        }
        notes
    }

    /// Returns the venue of each account, with the last wall-clock times at which this node lost the
    /// account's event stream. A node that no longer leads still has them.
    pub fn stream_drops(&self) -> Vec<(String, Vec<i64>)> {
        let mut drops = Vec::new();
        for handle in &self.accounts() {
            drops.push((handle.venue().to_string(), handle.stream_drops_ms.lock().clone()));
        }
        drops
    }

    /// Warns of an account's faults at its exchange: no event stream, a failed request, or orders that are
    /// not sent.
    fn account_warnings(&self, handle: &AccountHandle) -> Vec<Note> {
        let account = &handle.account;
        let faults = handle.faults.lock().clone();
        let warning = |kind: NoteKind, what| Note {
            account: Some(account.clone()),
            subject: account.to_string(),
            ..kind.note(what, "tenure venue check")
        };

        // A silent stream passes `tenure venue check`, so it has a next step of its own.
        let mut notes = faults.views;
        let no_events = "gets no events, and is polled instead";
        let silence = handle.event_watch.lock().problem();
        if let Some(cause) = silence.filter(|_| faults.events.is_none()) {
            let next = "the leader subscribes anew, and the next event of an order ends this; if it lasts, check \
                        events_url and proxy in its config file, or run tenure leader transfer";
            let what = format!("account {account} {no_events}: {cause}");
            notes.push(Note { next: next.into(), ..warning(NoteKind::NoEvents, what) });
        }

        if let Some(rows) = UnreadableRow::describe(&faults.unreadable_rows) {
            let next = "check it at the exchange; the problem ends when that lists no such row";
            let what = format!("account {account} is compared only in part: {rows}");
            notes.push(Note { next: next.into(), ..warning(NoteKind::RowsUnreadable, what) });
        }

        let failures = [
            (NoteKind::NoEvents, no_events, faults.events),
            (
                NoteKind::NoComparison,
                "cannot be compared with its exchange",
                faults.comparison.or(self.watch_conflict(handle)),
            ),
            (NoteKind::IncomeUnread, "may lack funding, because its income cannot be read", faults.income),
            (
                NoteKind::VerificationBehind,
                "has rows that are not verified",
                self.overdue_list(handle, faults.verification),
            ),
            (NoteKind::SettingsUnread, "has settings that cannot be read", faults.settings),
            (NoteKind::CountdownFailed, "has a countdown that was not renewed", faults.countdown),
            (
                NoteKind::Overloaded,
                "gets no entries placed, because the exchange is overloaded",
                faults.overload.problem(),
            ),
        ];
        for (kind, consequence, error) in failures {
            if let Some(error) = error {
                let mut note = warning(kind, format!("account {account} {consequence}: {error}"));
                if kind == NoteKind::NoComparison && handle.is_bridged() {
                    note.next += "; if the bridge of another node works: tenure leader transfer";
                }
                notes.push(note);
            }
        }
        notes
    }

    /// Warns of each account at an exchange whose limits have lost their prices.
    fn missing_prices(&self, exchange: &SharedExchange) -> Vec<Note> {
        let Some(stamp) = self.0.replica.stamp() else { return Vec::new() };
        let gap = exchange.price_gap.lock().clone();
        let state = self.0.replica.local();
        let trading = state.trading();

        let mut notes = Vec::new();
        for account in trading.configuration.accounts().filter(|account| account.venue == exchange.venue) {
            let cause = gap.cause(trading, account, stamp.term);
            notes.extend(cause.map(|cause| no_prices(&account.id, &cause, "tenure venue check")));
        }
        notes
    }

    /// Warns of each direct account whose limits need prices, at a venue that this node does not read. A
    /// gateway account there takes no orders at all.
    fn limits_without_source(&self) -> Vec<Note> {
        let read = BTreeSet::from_iter(self.exchanges().into_iter().map(|exchange| exchange.venue.clone()));
        let state = self.0.replica.local();
        let trading = state.trading();

        let mut notes = Vec::new();
        for account in trading.configuration.accounts().filter(|it| it.mode == AccountMode::Direct) {
            if !read.contains(&account.venue) && price_gap::needs_prices(trading, account) {
                let cause = format!("the leader does not read {}", account.venue);
                notes.push(no_prices(&account.id, &cause, "add a bridge, see docs/ccxt.md"));
            }
        }
        notes
    }

    /// Returns the first list of an account whose verification has fallen behind, and the `failure` of a
    /// pass.
    fn overdue_list(&self, handle: &AccountHandle, failure: Option<String>) -> Option<String> {
        let state = self.0.replica.local();
        let (list, _) = state.trading().books().journal_of(&handle.account)?.overdue_lists().next()?;
        Some(format!("{list}: {}", failure.as_deref().unwrap_or("the passes wait for request weight")))
    }

    /// Describes why a watched account is not reconciled. A gateway account has a trading block for that.
    fn watch_conflict(&self, handle: &AccountHandle) -> Option<String> {
        let state = self.0.replica.local();
        let account = state.trading().configuration.account(&handle.account)?;
        let is_watched = account.watch && account.mode == AccountMode::Direct;

        // No comparison begins while the probes fail, so it has no error of its own.
        let exchange = handle.exchange();
        let lost_bridge = || exchange.reachability.fault().filter(|_| handle.is_bridged());
        let conflict =
            handle.market_conflict(account).or(exchange.kind_conflict(&state.trading().configuration));
        conflict.or_else(lost_bridge).filter(|_| is_watched)
    }

    /// Warns of each account on which a flatten has not ended, with the reason.
    fn unfinished_flattens(&self) -> Vec<Note> {
        let mut notes = Vec::new();
        for (subject, account) in self.pending_flattens() {
            let noted = self
                .account(&account)
                .and_then(|handle| handle.faults.lock().flattens.get(&subject).cloned());
            let block = self.0.replica.local().trading().account_block(&account);
            // Without a block or a noted reason, the flatten has not begun: the account is still being taken
            // over.
            let reason = block.map(|block| block.to_string()).or(noted);
            let reason = reason.as_deref().unwrap_or(BlockCause::TakeOver.meaning());

            let what = format!("the flatten of {subject} has not finished on account {account}: {reason}");
            let note =
                NoteKind::FlattenWaits.note(what, "wait; if it lasts, close the positions at the exchange");
            notes.push(Note { subject: format!("{subject} {account}"), account: Some(account), ..note });
        }
        notes
    }

    /// Warns of each position that a flatten has left, unless it is too small for an order.
    fn incomplete_flattens(&self) -> Vec<Note> {
        let state = self.0.replica.local();
        let mut notes: Vec<Note> = Vec::new();
        for subject in state.trading().controls().mass_cancels().keys() {
            for (account, Residual { symbol, position_side, quantity, cause, kind }) in
                kill_switch::open_residuals(state.desk(), subject)
            {
                let what = format!(
                    "the flatten of {subject} has left {quantity} {symbol} on account {account}: {cause}"
                );
                let next = match kind {
                    ResidualKind::Retried => {
                        "the leader keeps trying; if it lasts, close the position at the exchange"
                    }
                    ResidualKind::Final | ResidualKind::Dust => {
                        "remove the cause and repeat the flatten, or close the position at the exchange"
                    }
                };

                // Several strategies can have a residual position in one symbol, and no two notes may have
                // the same subject.
                let subject = format!("{subject} {account} {symbol} {position_side}");
                if let Some(earlier) = notes.iter_mut().find(|note| note.subject == subject) {
                    earlier.what += &format!("; and {quantity}: {cause}");
                    continue;
                }

                notes.push(Note {
                    subject,
                    account: Some(account.clone()),
                    ..NoteKind::FlattenIncomplete.note(what, next)
                });
            }
        }
        notes
    }

    /// Warns of an account that was removed from the desk while it had open orders.
    fn abandoned_orders(&self, account: &AccountId) -> Option<Note> {
        let state = self.0.replica.local();
        if state.trading().configuration.account(account).is_some() {
            return None;
        }

        let count: usize =
            state.orders().symbols_in_use(account).map(|(_, orders)| orders.resting.len()).sum();
        if count == 0 {
            return None;
        }

        let what =
            format!("account {account} was removed with {count} open orders: their fills are not recorded");
        Some(NoteKind::AbandonedOrders.note(what, "add it to the desk file again, until they are closed"))
    }

    /// Warns of exceeded daily loss limits, and of restored orders that an operator has yet to settle.
    fn desk_warnings(&self) -> Vec<Note> {
        let state = self.0.replica.local();
        let trading = state.trading();
        let mut notes = Vec::new();

        for (key, allowed) in day_loss::exceeded(trading) {
            let what = format!(
                "{} is beyond its daily_loss_max of {allowed} {}: only reducing orders pass",
                key.limit, key.quote
            );
            let next = "wait for the next trading day, or raise the limit in the desk file";
            notes.push(Note { subject: key.limit.to_string(), ..NoteKind::LossLimit.note(what, next) });
        }

        // A restored order was placed after the backup from which the cluster was restored, so its strategy
        // is unknown. An account gets one warning for as long as such orders are open or have left a
        // position.
        let mut accounts = BTreeSet::new();
        for key in trading.figures().positions().keys().chain(state.desk().exposures.positions()) {
            if key.holder == Holder::Restored
                && (!trading.quantity(key).is_zero() || state.desk().exposures.own(key).orders > 0)
            {
                accounts.insert(&key.account);
            }
        }
        for account in &accounts {
            let what = format!(
                "account {account} has orders from after the backup, which count for all its strategies"
            );
            notes.push(NoteKind::RestoredOrders.note(what, "tenure reconcile report"));
        }

        // On futures, restored orders count for the owner of their symbol, so the search above misses them. A
        // stop that its bot cannot cancel would close the next position.
        for account in trading.books().futures().keys().filter(|account| !accounts.contains(account)) {
            if state.orders().restored(account).next().is_some() {
                let what = format!(
                    "account {account} has open orders from after the backup, which belong to no bot"
                );
                notes.push(NoteKind::RestoredOrders.note(what, "tenure reconcile report"));
            }
        }
        notes
    }
}

/// Returns the warning of an account whose limits lack prices.
fn no_prices(account: &AccountId, cause: &str, remedy: &str) -> Note {
    let what = format!("the limits of account {account} have no current market prices: {cause}");
    let next = format!("{remedy}; to stop entries: tenure mode set reduce-only --scope account:{account}");
    Note {
        account: Some(account.clone()),
        subject: account.to_string(),
        ..NoteKind::NoPrices.note(what, next)
    }
}
