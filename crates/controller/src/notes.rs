//! The leader's observations for `tenure status` that are not in the log: missing events, failed comparisons, unknown kinds of
//! venues, and rules that differ from the desk. Nothing can fail here.

use std::collections::BTreeSet;

use domain::trading::Holder;
use domain::trading::venue::Venue;
use domain::{AccountId, VenueKind, level};

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::rule_differences;

/// An observation, with the operator's next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    pub kind: NoteKind,
    pub what: String,
    pub next: String,
    /// The account, if it is about one.
    pub account: Option<AccountId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteKind {
    UnknownVenueKind,
    LossLimit,
    RestoredOrders,
    AbandonedOrders,
    NoEvents,
    NoComparison,
    NotSent,
    AssetsDiffer,
    RulesDiffer,
}

impl NoteKind {
    pub const ALL: [Self; 9] = [
        Self::UnknownVenueKind,
        Self::LossLimit,
        Self::RestoredOrders,
        Self::AbandonedOrders,
        Self::NoEvents,
        Self::NoComparison,
        Self::NotSent,
        Self::AssetsDiffer,
        Self::RulesDiffer,
    ];

    /// Whether health checks report it.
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
            Self::NotSent => "orders_not_sent",
            Self::AssetsDiffer => "assets_differ",
            Self::RulesDiffer => "rules_differ",
        }
    }

    pub(crate) fn note(self, what: String, next: impl Into<String>) -> Note {
        Note { kind: self, what, next: next.into(), account: None }
    }
}

impl Controller {
    /// Returns the observations of this node; none unless it leads.
    pub fn notes(&self) -> Vec<Note> {
        if self.0.replica.stamp().is_none() {
            return Vec::new();
        }
        let configuration = self.0.replica.local().trading().configuration.clone();
        let mut notes: Vec<Note> =
            self.0.accounts.values().flat_map(|it| self.account_warnings(it)).collect();
        notes.extend(self.0.accounts.keys().filter_map(|account| self.abandoned_orders(account)));
        notes.extend(self.desk_warnings());
        for site in &self.0.sites {
            let Some(venue) = configuration.venue(&site.venue).filter(|it| !it.kind.names_futures()) else {
                continue;
            };
            let (Venue { id, kind, .. }, spot) = (venue, VenueKind::BINANCE_SPOT);
            if !kind.as_str().eq_ignore_ascii_case(spot)
                && site.accounts.iter().any(|account| self.sends_for(account, id))
            {
                let what =
                    format!("venue {id} has the unknown kind {kind}: its orders are sent as to {spot}");
                notes.push(NoteKind::UnknownVenueKind.note(what, "correct the kind in the desk file"));
            }
            notes.extend(rule_differences::notes(venue, &site.rules.borrow()));
        }
        notes
    }

    /// Warns of loss limits that stop trading, and of restored orders that wait for an operator.
    fn desk_warnings(&self) -> Vec<Note> {
        let state = self.0.replica.local();
        let trading = state.trading();
        let losses = trading.profits.today.iter().filter_map(|(key, day)| {
            let allowed = trading
                .configuration
                .limits(&key.limit)?
                .daily_loss_max
                .filter(|it| day.loss() > (*it).into())?;
            let what = format!(
                "{} is beyond its daily_loss_max of {allowed} {}: only reducing orders pass",
                key.limit, key.quote
            );
            Some(
                NoteKind::LossLimit
                    .note(what, "wait for the next trading day, or raise the limit in the desk file"),
            )
        });
        let restored = trading.counters.positions.keys().chain(state.exposures().positions());
        let restored = restored.filter(|key| key.holder == Holder::Restored);
        let restored =
            restored.filter(|key| !trading.quantity(key).is_zero() || state.exposures().own(key).orders > 0);
        let restored = BTreeSet::from_iter(restored.map(|key| &key.account)).into_iter().map(|account| {
            let what = format!(
                "account {account} has orders from after the backup, which count for all its strategies"
            );
            NoteKind::RestoredOrders.note(what, "tenure reconcile report")
        });
        losses.chain(restored).collect()
    }

    /// Warns of an account that was removed from the desk while it had open orders.
    fn abandoned_orders(&self, account: &AccountId) -> Option<Note> {
        let state = self.0.replica.local();
        if state.trading().configuration.account(account).is_some() {
            return None;
        }
        let count: usize = state.orders().symbols_in_use(account).map(|(_, it)| it.resting.len()).sum();
        let what =
            format!("account {account} was removed with {count} open orders: their fills are not recorded");
        (count > 0)
            .then(|| NoteKind::AbandonedOrders.note(what, "add it to the desk file again, and cancel them"))
    }

    fn account_warnings(&self, handle: &AccountHandle) -> Vec<Note> {
        let (account, faults) = (&handle.account, handle.faults.lock().clone());
        let is_logged = self.0.replica.local().level() >= level::BLOCKS;
        let events = faults
            .events
            .map(|error| format!("account {account} gets no events, and is polled instead: {error}"));
        let comparison = faults
            .comparison
            .map(|error| format!("account {account} cannot be compared with its exchange: {error}"));
        let block =
            handle.block_after(None).filter(|_| !is_logged && self.sends_for(account, &handle.site.venue));
        let not_sent = block.map(|it| format!("orders of account {account} are not sent: {it}"));
        let warnings = [
            (NoteKind::NoEvents, events),
            (NoteKind::NoComparison, comparison),
            (NoteKind::NotSent, not_sent),
        ];
        let notes =
            warnings.into_iter().filter_map(|(kind, what)| Some(kind.note(what?, "tenure venue check")));
        notes.map(|note| Note { account: Some(account.clone()), ..note }).collect()
    }
}
