//! Commands on orders, and their answers.
//!
//! Bots and operators submit, cancel, replace and amend orders; bots and the leader report what became of
//! them. Every command goes through the log. A refused command returns all its reasons in the answer.
//!
//! The sender signs a timestamp into each request, and the venue accepts the request only for a window after
//! it. The state machine must never read a clock, so the leader writes that timestamp into the command before
//! it is logged.

use std::collections::BTreeSet;

use lean_string::{LeanString, ToLeanString};

use crate::Audit;
use crate::digest::Hasher;
use crate::limits::{NAME_BYTES_MAX, ORDER_ANSWER_BYTES_MAX, REASON_BYTES, REPORT_ANSWER_BYTES_MAX};
use crate::orders::id::{ClientOrderId, OrderId};
use crate::orders::intent::{Intent, Side};
use crate::orders::oco::Target;
use crate::orders::order::Sender;
use crate::orders::reason::Reason;
use crate::orders::reason_digest::feed_reasons;
use crate::orders::report::Report;
use crate::trading::protection::StopTerms;
use crate::trading::scope::{PositionKey, Subject};
use crate::{AccountId, Decimal, LeaseName, OrderKey, Serial, StateChange, StrategyId, Token};

/// Command on an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderAction {
    Submit(Submit),
    SubmitOco(SubmitOco),
    Cancel(Cancel),
    Replace(Replace),
    Amend(Amend),
    Close(Close),
    StopStep(StopStep),
    StandIn(StandIn),
    /// Adds a report to the evidence of an order. A repetition is harmless.
    Report(Report),
    /// Applies an operator's decision about an order that the reports leave unresolved.
    Resolve {
        order: OrderId,
        audit: Box<Audit>,
    },
    /// Gives external orders to a strategy on an operator's word: all of them, or none.
    Adopt {
        adoption: Adoption,
        audit: Box<Audit>,
    },
}

/// In an *adoption*, an operator gives external orders of an account to a strategy. The strategy then acts on
/// each *adopted* order as on one that it has submitted, under its own lease, kill switch and limits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Adoption {
    pub account: AccountId,
    pub strategy: StrategyId,
    pub orders: BTreeSet<OrderId>,
}

/// Records an order and authorises it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submit {
    pub intent: Intent,
    /// Must match the mode of the account.
    pub sender: Sender,
    /// Longest time to hold the order, in milliseconds of log time, while every reason against it is
    /// temporary. 0: not at all.
    pub hold_ms: u64,
    /// Leader's wall clock, in milliseconds since 1970, set when the command arrives. The sender signs it.
    pub wall_ms: Option<i64>,
    pub state: BotState,
}

/// State of the bot that comes with an order. The default is none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BotState {
    /// Change of the lease's state. It happens when the order is authorised, and only then.
    pub change: StateChange,
    pub files: StateFiles,
}

/// Condition of the bot's state files at the time of an order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StateFiles {
    /// The bot has none.
    #[default]
    None,
    Saved,
    /// They have changes that the cluster lacks, so only an exit may pass.
    Unsaved,
}

/// Records an OCO list, and authorises both its legs or neither. The answer names the stop leg, and holds for
/// both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubmitOco {
    /// The stop leg, with all that the legs share.
    pub stop: Submit,
    pub target: Target,
    /// Bot's name for the list. Only the keys of the legs must be unique.
    pub name: OrderKey,
}

impl SubmitOco {
    /// Returns the intents of the stop leg and of the target leg.
    pub fn legs(&self) -> [Intent; 2] {
        let mut stop = self.stop.intent.clone();
        stop.options.list_name = Some(self.name.clone());

        let target = self.target.beside(&stop);
        [stop, target]
    }
}

/// Cancels an order, and with a leg of an OCO list also the other leg.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancel {
    pub order: OrderId,
    /// Must match the mode of the account.
    pub sender: Sender,
    pub by: Authority,
    /// Same as in [`Submit`].
    pub wall_ms: Option<i64>,
}

/// Authority for a cancel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Authority {
    /// Lease of the current holder for the order's account and strategy.
    Lease { lease: LeaseName, token: Token },
    /// A person, who is named in the audit.
    Operator(Box<Audit>),
    /// The cluster, for a kill switch or a lost lease. Refused if neither holds for the order any more.
    Cluster,
}

/// Cancels an order and submits another as one pair: both are authorised, or neither. The new order must have
/// the same account, strategy and symbol, and both are under its lease. A held order was never sent, and is
/// withdrawn.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replace {
    pub cancel: OrderId,
    pub submit: Submit,
}

/// Changes the quantity and the price of a resting limit order of a futures account. The cluster sends it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Amend {
    pub order: OrderId,
    /// Account of the order, whose exchange's clock dates the request.
    pub account: AccountId,
    /// New quantity, with what is filled, and new price. `None`: it stays as it is when the command is
    /// applied.
    pub quantity: Option<Decimal>,
    pub price: Option<Decimal>,
    /// Lease of the current holder, who may amend the orders of its predecessors.
    pub lease: LeaseName,
    pub token: Token,
    /// Same as in [`Submit`].
    pub wall_ms: Option<i64>,
}

/// Records and authorises a market order that makes a position smaller, for a kill switch that flattens. Sent
/// by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Close {
    /// Scope of the kill switch.
    pub subject: Subject,
    pub position: PositionKey,
    pub side: Side,
    pub quantity: Decimal,
    /// Number of the attempt to close this position, from 1. A large position takes several orders in one
    /// round.
    pub round: u32,
    /// Same as in [`Submit`].
    pub wall_ms: Option<i64>,
}

/// Cancels a spot stop for the sale of a flatten, or places it again. Sent by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopStep {
    pub stop: OrderId,
    /// Position to sell, or to protect again.
    pub position: PositionKey,
    /// Scope of the flatten that cancels the stop; `None`: the stop is placed again.
    pub lift_for: Option<Subject>,
    /// Same as in [`Submit`].
    pub wall_ms: Option<i64>,
}

/// Places or withdraws a stand-in stop of a position, whichever is due. Sent by the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandIn {
    pub position: PositionKey,
    /// Recorded before the step.
    pub decision: Option<StopDecision>,
    /// Same as in [`Submit`].
    pub wall_ms: Option<i64>,
}

/// The leader's decision about the stop that the cluster owes a position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StopDecision {
    /// `None`: the position wants no safety stop.
    pub terms: Option<StopTerms>,
}

/// Answer to a command on an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderAnswer {
    /// The caller may send the order, once, until the window expires.
    Authorized { order: OrderId, signing: Signing },
    /// The order is *held*: recorded, but neither authorised nor denied, because of an obstacle that can
    /// pass. A retry under its key can still authorise it.
    Held { order: OrderId, reasons: Vec<Reason> },
    /// The key was known. This is its order, and nothing was authorised now.
    Existing { order: OrderId },
    /// The cancel may be sent.
    Canceling { order: OrderId, attempt: Serial, signing: Signing },
    /// The amendment may be sent, once, until the window expires.
    Amending { order: OrderId, attempt: Serial, signing: Signing },
    /// The order was never authorised, and never will be.
    Withdrawn { order: OrderId },
    /// Both may be sent, the cancel first. If the replaced order was held, the answer is
    /// [`OrderAnswer::Authorized`].
    Replacing { canceled: OrderId, order: OrderId, signing: Signing },
    /// The order is *denied*: it will never be sent, but it is recorded, because rules require that.
    Denied { order: OrderId, reasons: Vec<Reason> },
    /// The command is *refused*: unlike a denial, this records nothing.
    Refused { reasons: Vec<Reason> },
    /// The report or the resolution was added, or the report was known.
    Reported { order: OrderId },
}

/// Data that the sender signs. After `wall_ms + window_ms`, the venue no longer accepts the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signing {
    /// Client order id of the new order, or of the canceled one.
    pub client_order_id: Option<ClientOrderId>,
    /// Milliseconds since 1970.
    pub wall_ms: i64,
    pub window_ms: u64,
    /// Quantity of the order, if the cluster has cut that of its request.
    pub cut_quantity: Option<Decimal>,
}

impl OrderAction {
    /// Returns the submission of the new order, if the command has one. That of an OCO list is its stop leg.
    pub fn submit(&self) -> Option<&Submit> {
        match self {
            Self::Submit(submit)
            | Self::SubmitOco(SubmitOco { stop: submit, .. })
            | Self::Replace(Replace { submit, .. }) => Some(submit),
            Self::Cancel(_)
            | Self::Amend(_)
            | Self::Close(_)
            | Self::StopStep(_)
            | Self::StandIn(_)
            | Self::Report(_)
            | Self::Resolve { .. }
            | Self::Adopt { .. } => None,
        }
    }

    /// Sets the timestamp that the sender signs to the leader's wall clock time.
    pub fn resolve_wall_clock(&mut self, now_ms: i64) {
        match self {
            Self::Submit(Submit { wall_ms, .. })
            | Self::SubmitOco(SubmitOco { stop: Submit { wall_ms, .. }, .. })
            | Self::Cancel(Cancel { wall_ms, .. })
            | Self::Amend(Amend { wall_ms, .. })
            | Self::Close(Close { wall_ms, .. })
            | Self::StopStep(StopStep { wall_ms, .. })
            | Self::StandIn(StandIn { wall_ms, .. })
            | Self::Replace(Replace { submit: Submit { wall_ms, .. }, .. }) => *wall_ms = Some(now_ms),
            Self::Report(_) | Self::Resolve { .. } | Self::Adopt { .. } => {}
        }
    }

    /// Sets the timestamp that the sender signs. An order or an amendment that the cluster sends gets the
    /// exchange's time, if `exchange_ms` knows it. Any other request gets `majority_ms`, the time of a
    /// majority of the nodes.
    pub fn resolve_signing_clock(
        &mut self,
        majority_ms: i64,
        exchange_ms: &dyn Fn(&AccountId) -> Option<i64>,
    ) {
        let now_ms = self.gateway_account().and_then(exchange_ms).unwrap_or(majority_ms);
        self.resolve_wall_clock(now_ms);
    }

    /// Returns the account of a request that the cluster sends at most once: a new order or an amendment.
    /// Returns `None` for an order that a bot sends itself, and for a cancel, a report or a resolution. A
    /// step of a flatten always has its account, even if it cancels a stop.
    pub fn gateway_account(&self) -> Option<&AccountId> {
        match self {
            Self::Amend(amend) => Some(&amend.account),
            Self::Close(close) => Some(&close.position.account),
            Self::StopStep(step) => Some(&step.position.account),
            Self::StandIn(request) => Some(&request.position.account),
            _ => {
                let submit = self.submit()?;
                (submit.sender == Sender::Cluster).then_some(&submit.intent.account)
            }
        }
    }

    /// Returns an upper bound of the encoded size.
    pub fn bytes(&self) -> usize {
        // Three decimals, a token, a time, and their framing.
        const FIXED_BYTES: usize = 224;
        // A decimal, seven numbers, and their framing.
        const OPTIONS_BYTES: usize = 104;

        let intent_bytes = |intent: &Intent| {
            let options_bytes = if intent.options.is_empty() { 0 } else { OPTIONS_BYTES };
            intent.text_bytes() + FIXED_BYTES + options_bytes
        };
        let submit_bytes =
            |submit: &Submit| intent_bytes(&submit.intent) + submit.state.change.encoded_bytes_max();

        match self {
            Self::Submit(submit) | Self::Replace(Replace { submit, .. }) => submit_bytes(submit),
            Self::SubmitOco(oco) => {
                submit_bytes(&oco.stop) + oco.legs().iter().map(intent_bytes).sum::<usize>()
            }
            Self::Cancel(Cancel { by: Authority::Lease { lease, .. }, .. }) => {
                lease.as_str().len() + FIXED_BYTES
            }
            Self::Cancel(Cancel { by: Authority::Operator(audit), .. }) | Self::Resolve { audit, .. } => {
                audit.bytes() + FIXED_BYTES
            }
            Self::Cancel(Cancel { by: Authority::Cluster, .. }) => FIXED_BYTES,
            Self::Amend(amend) => amend.lease.as_str().len() + NAME_BYTES_MAX + FIXED_BYTES,
            // The name of the scope or the trader, and the account, the symbol and the strategy of the
            // position.
            Self::Close(_) | Self::StopStep(_) | Self::StandIn(_) => 4 * NAME_BYTES_MAX + FIXED_BYTES,
            Self::Report(report) => report.bytes(),
            // An encoded id has at most ten bytes.
            Self::Adopt { adoption, audit } => {
                2 * NAME_BYTES_MAX + 10 * adoption.orders.len() + audit.bytes() + FIXED_BYTES
            }
        }
    }

    /// Returns an upper bound of the memory that the stored answer takes.
    pub(crate) fn answer_bytes_max(&self) -> usize {
        match self {
            Self::Submit(_)
            | Self::Cancel(_)
            | Self::Replace(_)
            | Self::Amend(_)
            | Self::Close(_)
            | Self::StopStep(_)
            | Self::StandIn(_) => ORDER_ANSWER_BYTES_MAX,
            Self::SubmitOco(_) => 2 * ORDER_ANSWER_BYTES_MAX,
            Self::Report(_) | Self::Resolve { .. } | Self::Adopt { .. } => REPORT_ANSWER_BYTES_MAX,
        }
    }

    /// Returns whether the command runs even if disk space is low: it frees space, or closes or protects a
    /// position for the cluster.
    pub fn frees_space(&self) -> bool {
        matches!(
            self,
            Self::Cancel(_)
                | Self::Close(_)
                | Self::StopStep(_)
                | Self::StandIn(_)
                | Self::Report(_)
                | Self::Resolve { .. }
        )
    }
}

impl OrderAnswer {
    /// Returns an estimate of the memory that its reasons take.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Held { reasons, .. } | Self::Denied { reasons, .. } | Self::Refused { reasons } => {
                reasons.iter().map(reason_bytes).sum()
            }
            _ => 0,
        }
    }

    /// Adds the answer to a digest. The first number identifies the variant, and must never change: all
    /// builds must compute the same digest.
    pub(crate) fn feed(&self, hasher: &mut Hasher) {
        match self {
            Self::Authorized { order, signing } => {
                hasher.u64(0).u64(order.0.0);
                signing.feed(hasher);
            }
            Self::Held { order, reasons } => {
                hasher.u64(1).u64(order.0.0);
                feed_reasons(reasons, hasher);
            }
            Self::Existing { order } => _ = hasher.u64(2).u64(order.0.0),
            Self::Canceling { order, attempt, signing } => {
                hasher.u64(3).u64(order.0.0).u64(attempt.0);
                signing.feed(hasher);
            }
            Self::Withdrawn { order } => _ = hasher.u64(4).u64(order.0.0),
            Self::Replacing { canceled, order, signing } => {
                hasher.u64(5).u64(canceled.0.0).u64(order.0.0);
                signing.feed(hasher);
            }
            Self::Denied { order, reasons } => {
                hasher.u64(6).u64(order.0.0);
                feed_reasons(reasons, hasher);
            }
            Self::Refused { reasons } => {
                hasher.u64(7);
                feed_reasons(reasons, hasher);
            }
            Self::Reported { order } => _ = hasher.u64(8).u64(order.0.0),
            Self::Amending { order, attempt, signing } => {
                hasher.u64(9).u64(order.0.0).u64(attempt.0);
                signing.feed(hasher);
            }
        }
    }
}

impl Signing {
    /// Adds every field to a digest. A missing client order id is hashed as the empty text.
    fn feed(&self, hasher: &mut Hasher) {
        let Self { client_order_id, wall_ms, window_ms, cut_quantity } = self;
        let client_order_id = client_order_id.map_or_else(LeanString::new, |id| id.to_lean_string());
        hasher.bytes(client_order_id.as_bytes()).i64(*wall_ms).u64(*window_ms);
        if let Some(quantity) = cut_quantity {
            quantity.feed(hasher.bytes(b"cut"));
        }
    }
}

/// Returns an estimate of the memory that a reason takes, with the free text of a trading block.
fn reason_bytes(reason: &Reason) -> usize {
    match reason {
        Reason::Closed(block) => REASON_BYTES + block.detail().len(),
        _ => REASON_BYTES,
    }
}
