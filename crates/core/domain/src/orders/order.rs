//! Record of an order: its intent, its authorisation, and the evidence of what became of it.
//!
//! An order keeps its evidence in two parts: `venue` for the venue and trusted bots, and `hints` for
//! untrusted bots. Clients see both joined, but only `venue` ends the order's exposure or settles it.
//!
//! The status is never stored: it is derived from the evidence. A request that the status does not allow is
//! rejected with [`Reason::NotInState`]; a report never is.

use std::borrow::Cow;
use std::sync::Arc;

use planted::Bug;

use crate::limits::{CANCEL_BYTES, CANCELS_PER_ORDER_MAX, ORDER_BYTES};
use crate::orders::amendment::Amendment;
pub use crate::orders::authorization::{Authorization, Sender};
use crate::orders::contradiction::Contradiction;
use crate::orders::evidence::{CancelEvidence, Evidence};
use crate::orders::external::External;
use crate::orders::fills::JoinedFills;
use crate::orders::hints::Hints;
use crate::orders::id::OrderId;
use crate::orders::intent::{Intent, PositionSide, Side};
use crate::orders::oco::Oco;
use crate::orders::reason::Reason;
use crate::orders::report::{Fact, OrderName, Report, ReportSource, Text, Weight};
use crate::orders::resolution::{Presence, Resolution};
use crate::orders::status::{self, Flags, Status};
use crate::orders::tombstone::StrategyKey;
use crate::orders::transition::{self, OrderRequest};
use crate::trading::venue::{Market, Valuation};
use crate::{AccountId, Epoch, FeatureLevel, LogTime, Serial, Symbol, VenueOrderId};

/// Record of one order, with these invariants:
///
/// * An authorisation is never withdrawn. Only an order with an intent is authorised, and only once.
/// * A denied order was never authorised.
/// * Evidence only grows, with three exceptions: `drop_absence` drops the proof of absence of an order that
///   the venue shows after all, `resolve` drops the doubt about a cancel, and `drop_hints` drops the reports
///   of bots about an order that they did not send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    pub id: OrderId,
    pub origin: Origin,
    /// Market of its account when it was recorded or authorised. It decides how the order counts, whatever is
    /// configured later.
    pub market: Market,
    /// Whether the cluster itself has made the order, to close a position for a kill switch.
    pub is_closing: bool,
    /// Whether a logged price has reached the activation price of this trailing stop on futures.
    pub is_activated: bool,
    pub authorization: Option<Authorization>,
    pub denial: Option<Denial>,
    /// Serials under which its cancels were authorised, the [`CANCELS_PER_ORDER_MAX`] last, ascending.
    pub cancels: Vec<Serial>,
    /// Last amendment, pending or not.
    pub amendment: Option<Box<Amendment>>,
    /// Place among conditional replacements, if it is one or was the object of one.
    pub chain: Option<Box<Chain>>,
    /// List of which it is a leg, if it was submitted as one.
    pub oco: Option<Oco>,
    /// Reports that count: those of the venue, and of bots that the account trusts.
    pub venue: Evidence,
    /// Reports of bots that the account does not trust.
    pub hints: Hints,
    pub joined_fills: JoinedFills,
    /// Whether the venue still finds the order, while it is open by its evidence.
    pub presence: Presence,
    /// Last decision of an operator about the order.
    pub resolution: Option<Box<Resolution>>,
    /// Serial of its last change.
    pub revision: Serial,
    pub updated_at: LogTime,
    /// Wall clock time of the last change, in milliseconds since 1970; `None` if the leader had not logged
    /// its wall clock yet.
    pub updated_ms: Option<i64>,
    /// Time since which no more reports are expected.
    pub settled_at: Option<LogTime>,
    /// Time at which a held order is denied.
    pub held_until: Option<LogTime>,
    /// Valuation for notionals, while the order is open.
    pub valuation: Option<Valuation>,
    /// Epoch in which it was recorded, a part of its client order id.
    pub epoch: Epoch,
    /// Wall clock time at which it was recorded, in milliseconds since 1970, by the clock of the leader that
    /// proposed it. For an external order, the time that the venue reported. `None` if it is unknown.
    pub recorded_ms: Option<i64>,
}

/// Origin of an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The intent, which all versions of the order share.
    Intent(Arc<Intent>),
    /// An external order: the venue showed it, and it was not submitted here.
    External(Box<External>),
}

/// Reason why an order was never authorised and never will be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// Canceled while it was held.
    Withdrawn,
    /// Held until its deadline.
    Expired,
    Refused(Vec<Reason>),
}

/// Link in a chain of *conditional* replacements. The venue places each only if it cancels the one before
/// without a fill, so at most one order of a chain is ever filled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chain {
    /// First order of the chain. If that is a leg of an OCO list, the stop leg of this list.
    pub first: OrderId,
    /// Order that this one replaces; `None` for the first.
    pub replaces: Option<OrderId>,
}

/// Current term and log time, on which the status of an order depends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TermAndTime {
    pub term: u64,
    pub now: LogTime,
}

impl Order {
    /// Creates an order that is not authorised yet. Its id is the serial under which it is recorded.
    pub fn recorded(id: OrderId, intent: Intent, at: LogTime) -> Self {
        Self::new(id, Origin::Intent(Arc::new(intent)), at)
    }

    /// Creates an external order from a venue's report. Returns `None` unless the report shows that the order
    /// exists or existed: one that was refused, or is not found, need not be remembered.
    pub fn external(id: OrderId, report: &Report, at: LogTime, level: FeatureLevel) -> Option<Self> {
        let origin = Origin::External(External::new(report.account.clone(), report.symbol.clone()).into());
        let mut order = Self { recorded_ms: report.venue_ms, ..Self::new(id, origin, at) };

        // The id of an order is the serial under which it is recorded.
        order.report(report, Weight::Evidence, id.0, at, level);
        order.venue.is_alive().then_some(order)
    }

    /// Creates an order without authorisation, evidence or cancels.
    pub(super) fn new(id: OrderId, origin: Origin, at: LogTime) -> Self {
        Self {
            id,
            origin,
            market: Market::default(),
            is_closing: false,
            is_activated: false,
            authorization: None,
            denial: None,
            cancels: Vec::new(),
            amendment: None,
            chain: None,
            oco: None,
            venue: Evidence::default(),
            hints: Hints::default(),
            joined_fills: JoinedFills::default(),
            presence: Presence::default(),
            resolution: None,
            revision: id.0,
            updated_at: at,
            updated_ms: None,
            settled_at: None,
            held_until: None,
            valuation: None,
            epoch: Epoch::default(),
            recorded_ms: None,
        }
    }

    /// Authorises the order to be sent. Returns [`Reason::NotInState`] unless it is held.
    pub fn authorize(&mut self, authorization: Authorization) -> Result<(), Reason> {
        let Authorization { serial, term, at, .. } = authorization;
        self.status_after(OrderRequest::Submit, TermAndTime { term, now: at })?;

        self.authorization = Some(authorization);
        self.held_until = None;
        self.changed(serial, at);
        Ok(())
    }

    /// Denies the order: it will never be sent.
    ///
    /// # Panics
    /// If it was authorised: an order that may have been sent cannot be denied.
    pub fn deny(&mut self, denial: Denial, serial: Serial, at: LogTime) {
        assert!(self.authorization.is_none(), "order {} was authorised, and cannot be denied", self.id);

        self.denial = Some(denial);
        self.held_until = None;
        self.changed(serial, at);
    }

    /// Authorises a cancel, or withdraws an order that was never authorised. Returns the status that this
    /// leads to: nothing is sent about a [`Status::Denied`] order.
    ///
    /// Returns [`Reason::NotInState`] for a closed order.
    pub fn cancel(&mut self, serial: Serial, present: TermAndTime) -> Result<Status, Reason> {
        let next_status = self.status_after(OrderRequest::Cancel, present)?;
        if next_status == Status::Denied {
            self.deny(Denial::Withdrawn, serial, present.now);
            return Ok(next_status);
        }

        // A further cancel is never refused, because it reduces risk. The oldest one makes room for it.
        if let Err(at) = self.cancels.binary_search(&serial) {
            self.cancels.insert(at, serial);
        }
        if self.cancels.len() > CANCELS_PER_ORDER_MAX {
            self.cancels.remove(0);
        }

        self.changed(serial, present.now);
        Ok(next_status)
    }

    /// Returns the status that a request leads to, or [`Reason::NotInState`] if the present status does not
    /// allow it.
    pub fn status_after(&self, request: OrderRequest, present: TermAndTime) -> Result<Status, Reason> {
        let shown = self.status(present);
        let ignores_hints = match request {
            OrderRequest::Submit => false,
            // An order that only a bot reports as closed may still rest at the venue, so it can be canceled.
            OrderRequest::Cancel => shown.is_terminal(),
            // An order of the cluster that only a bot reports at the venue may still be in flight, so it
            // cannot be replaced.
            OrderRequest::Replace => self.is_sent_by(Sender::Cluster) && !shown.is_terminal(),
        };

        let status = if ignores_hints { status::status(self, &self.venue, present) } else { shown };
        transition::next(status, request).ok_or(Reason::NotInState)
    }

    /// Adds a report to the evidence or to the hints, by its weight. Returns whether anything was new.
    ///
    /// `bots` is the weight that the account gives to reports of its bots.
    pub fn report(
        &mut self,
        report: &Report,
        bots: Weight,
        serial: Serial,
        at: LogTime,
        level: FeatureLevel,
    ) -> bool {
        // A planted bug for the checkers. The product takes reports about a closed order, too.
        if planted::is_active(Bug::LateFillIgnored) && status::end(self, &self.venue).is_some() {
            return false;
        }

        let reported = self.evidence_in(report, level);
        let changed = match report.weight(bots) {
            // `|`, because all must run. The presence comes first: it depends on the evidence before this
            // report.
            Weight::Evidence => {
                self.update_presence(&report.fact)
                    | self.join_origin(&report.fact)
                    | self.join_client_id(report)
                    | self.join_amendment(report)
                    | self.venue.join(&reported)
            }
            Weight::Hint => self.hints.join(&reported),
        };

        if changed {
            // The report may have reopened an order that an operator had resolved as closed.
            self.reopen_resolution();
            self.joined_fills.update(&self.venue.fills, &self.hints.fills, &reported.fills);
            self.changed(serial, at);
        }
        changed
    }

    /// Returns whether a report of the venue would change the order, so that known facts need not be logged
    /// again.
    pub fn is_news(&self, report: &Report, level: FeatureLevel) -> bool {
        self.presence_after(&report.fact) != self.presence
            || self.extends_origin(&report.fact)
            || self.lacks_client_id(report)
            || self.amendment_after(report).is_some()
            || self.venue.clone().join(&self.evidence_in(report, level))
    }

    /// Returns the evidence of one report about this order. The outcome of a cancel that was not authorised
    /// here is left out, but a successful one still counts as the end of the order.
    fn evidence_in(&self, report: &Report, level: FeatureLevel) -> Evidence {
        let mut reported = Evidence::of(report, level);
        reported.cancels.keep_only(&self.cancels);

        if self.includes_triggered_order() {
            reported.keep_trigger(self.venue.terms.as_ref().filter(|_| report.has_order_id()));
        } else if report.fact == Fact::Triggered && self.is_external() {
            // Its order is an external order of its own. So the stop itself is closed here, without a fill.
            reported.expire_unfilled(Text::new("triggered: its order is listed by itself"));
        }

        // The venue can fill an order completely with less than was ordered. If the venue chooses the
        // quantity, there is none to correct.
        if level >= crate::level::FILLED_WITH_LESS && !self.intent().is_some_and(Intent::has_open_size) {
            reported.keep_reduced_quantity(self.greatest_ordered());
        }
        reported
    }

    /// Drops all reports of bots, and with them the fills that only they have shown.
    pub(crate) fn drop_hints(&mut self, serial: Serial, at: LogTime) {
        self.hints = Hints::default();
        self.joined_fills = JoinedFills::default();
        self.changed(serial, at);
    }

    /// Replaces the intent by that of a repeated submission: the same key, perhaps another lease.
    pub fn renew(&mut self, intent: Intent) {
        self.origin = Origin::Intent(Arc::new(intent));
    }

    /// Records that the order has changed under `serial`, and whether it is settled now.
    pub(crate) fn changed(&mut self, serial: Serial, at: LogTime) {
        self.revision = serial;
        self.updated_at = at;
        // The state fills in the wall clock time when it stores the order.
        self.updated_ms = None;

        // An order that stays settled keeps its first time. A late report can make it unsettled again.
        self.settled_at = if self.is_settled() { Some(self.settled_at.unwrap_or(at)) } else { None };
    }

    /// Returns whether a report is about this account and symbol. No other report may be added.
    pub fn matches(&self, report: &Report) -> bool {
        (self.account(), self.symbol()) == (&report.account, &report.symbol)
    }

    /// Returns the joined evidence of the venue and of bots, which clients are shown.
    pub fn evidence(&self) -> Cow<'_, Evidence> {
        // Without hints there is nothing to join, and nothing is copied.
        if self.hints.is_empty() {
            return Cow::Borrowed(&self.venue);
        }

        // The fills come from a cache, because an order can have thousands of them.
        let mut joined = self.venue.clone();
        joined.join_without_fills(&self.hints);
        joined.fills = self.joined_fills.get(&self.venue.fills, &self.hints.fills);
        Cow::Owned(joined)
    }

    /// Returns the status that clients are shown, by the reports of the venue and of bots.
    pub fn status(&self, present: TermAndTime) -> Status {
        status::status(self, &self.evidence(), present)
    }

    /// Returns whether the order is not closed, by the reports of the venue and of bots.
    pub fn is_open(&self) -> bool {
        status::end(self, &self.evidence()).is_none()
    }

    /// Returns the terminal status without the hints of untrusted bots; `None` while the order is not closed
    /// by that.
    pub fn end_at_venue(&self) -> Option<Status> {
        status::end(self, &self.venue)
    }

    /// Returns the flags that clients are shown, by the reports of the venue and of bots.
    pub fn flags(&self) -> Flags {
        status::flags(self, &self.evidence())
    }

    /// Returns whether the order is *unresolved*: its outcome at the venue is unknown, so that an operator
    /// must look into it.
    pub fn is_unresolved(&self, present: TermAndTime) -> bool {
        status::is_unresolved(self, &self.evidence(), present)
    }

    /// Returns the contradictions that quarantine the order.
    pub fn contradictions(&self) -> Vec<Contradiction> {
        Contradiction::all_in(self, &self.evidence())
    }

    /// Returns whether the order is *settled*, which means that no more reports are expected: the venue
    /// closed the order or it was never authorised, all its fills are here, no bot reported more than the
    /// venue confirms, and no reports of the venue or of bots contradict each other. Differences that an
    /// operator has resolved do not count.
    pub fn is_settled(&self) -> bool {
        if self.hints.is_empty() {
            return status::is_complete(self, &self.venue);
        }

        // Both are checked: a trade that only a bot has reported can hide a contradiction among the venue's
        // own reports.
        let evidence = self.evidence();
        status::is_complete(self, &self.venue)
            && status::is_complete(self, &evidence)
            && (evidence.filled() == self.venue.filled() || self.is_resolved_as_closed())
    }

    /// Returns the intent; `None` for an external order.
    pub fn intent(&self) -> Option<&Intent> {
        match &self.origin {
            Origin::Intent(intent) => Some(intent),
            Origin::External(_) => None,
        }
    }

    /// Returns the idempotency key; `None` for an external order.
    pub fn strategy_key(&self) -> Option<StrategyKey> {
        self.intent().map(Intent::strategy_key)
    }

    /// Returns whether `sender` was authorised to send the order. It may not have done so.
    pub fn is_sent_by(&self, sender: Sender) -> bool {
        self.authorization.is_some_and(|authorization| authorization.sender == sender)
    }

    /// Returns whether the order is the target leg of an OCO list.
    pub fn is_target(&self) -> bool {
        self.oco.is_some_and(|oco| oco.stop != self.id)
    }

    /// Returns the stop leg of its OCO list, or its own id if it is in none.
    pub fn stop_leg(&self) -> OrderId {
        self.oco.map_or(self.id, |oco| oco.stop)
    }

    /// Returns the other leg of its OCO list.
    pub fn other_leg(&self) -> Option<OrderId> {
        self.oco?.legs().into_iter().find(|leg| *leg != self.id)
    }

    /// Returns the first of its alternatives, such as the legs of its OCO list. `None` if it has none.
    pub fn first_alternative(&self) -> Option<OrderId> {
        let list = self.oco.filter(|_| !planted::is_active(Bug::ListCountsTwice));

        let first_of_chain = self.chain.as_ref().map(|chain| chain.first);
        first_of_chain.or(list.map(|oco| oco.stop))
    }

    /// Returns whether the order may be placed only if the one that it replaces is canceled without a fill.
    pub fn is_conditional(&self) -> bool {
        self.chain.as_ref().is_some_and(|chain| chain.replaces.is_some())
    }

    pub fn is_external(&self) -> bool {
        self.intent().is_none()
    }

    /// Returns when the order was authorised, or else `recorded_ms`, in milliseconds since 1970.
    pub fn submitted_ms(&self) -> Option<i64> {
        self.authorization.map(|authorization| authorization.wall_ms).or(self.recorded_ms)
    }

    pub fn account(&self) -> &AccountId {
        match &self.origin {
            Origin::Intent(intent) => &intent.account,
            Origin::External(external) => &external.account,
        }
    }

    pub fn symbol(&self) -> &Symbol {
        match &self.origin {
            Origin::Intent(intent) => &intent.symbol,
            Origin::External(external) => &external.symbol,
        }
    }

    /// Returns the side of the intent, or else the side that the venue reported; `None` if it reported none.
    pub fn side(&self) -> Option<Side> {
        match self.intent() {
            Some(intent) => Some(intent.side),
            None => self.evidence().terms.as_ref().map(|(_, terms)| terms.side),
        }
    }

    /// Returns the position side of the intent, or else the one that the venue reported.
    pub fn position_side(&self) -> PositionSide {
        match self.intent() {
            Some(intent) => intent.options.position_side,
            None => self.venue.terms.as_ref().map(|(_, terms)| terms.position_side).unwrap_or_default(),
        }
    }

    /// Returns the order's id at the venue; the least, if there are two. A stop on futures has one only after
    /// its trigger.
    pub fn venue_order_id(&self) -> Option<VenueOrderId> {
        self.evidence().venue_order_ids.iter().find(|id| !self.is_stop_id(id)).cloned()
    }

    /// Returns the id of a stop on futures in the venue's series of stops.
    pub fn venue_stop_id(&self) -> Option<VenueOrderId> {
        self.evidence().venue_order_ids.iter().find(|id| self.is_stop_id(id)).cloned()
    }

    /// Returns whether an id is in the series of stops. A spot market has none, whatever the id looks like.
    pub(super) fn is_stop_id(&self, id: &VenueOrderId) -> bool {
        self.market == Market::Linear && id.as_stop().is_some()
    }

    /// Returns whether its last cancel may still be carried out.
    pub fn is_cancel_pending(&self, evidence: &Evidence) -> bool {
        let Some(last_cancel) = self.cancels.last() else { return false };

        // A cancel without any report is pending, too.
        evidence.cancels.get(last_cancel).is_none_or(CancelEvidence::is_pending)
    }

    /// Returns whether the outcome of its last cancel was reported as unknown, and nothing else since.
    pub(super) fn is_cancel_unknown(&self, evidence: &Evidence) -> bool {
        let Some(last_cancel) = self.cancels.last() else { return false };
        evidence.cancels.get(last_cancel).is_some_and(|outcome| outcome.unknown && outcome.is_pending())
    }

    /// Returns an estimate of the memory that the order takes.
    pub fn bytes(&self) -> usize {
        let texts = match &self.origin {
            Origin::Intent(intent) => intent.text_bytes(),
            Origin::External(external) => external.text_bytes(),
        };
        let evidence = self.venue.bytes() + self.hints.bytes();
        let resolution = self.resolution.as_ref().map_or(0, |resolution| resolution.reason.as_str().len());
        let amendment = self.amendment.as_deref().map_or(0, Amendment::bytes);

        ORDER_BYTES + texts + resolution + amendment + self.cancels.len() * CANCEL_BYTES + evidence
    }
}

impl Report {
    /// Returns a report of one fact about an order in the log.
    pub fn of(order: &Order, by: ReportSource, fact: Fact) -> Self {
        Self {
            account: order.account().clone(),
            symbol: order.symbol().clone(),
            order: OrderName::Id(order.id),
            by,
            venue_ms: None,
            venue_order_id: None,
            client_id: None,
            created_ms: None,
            terms: None,
            fact,
        }
    }
}
