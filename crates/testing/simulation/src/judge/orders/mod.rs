//! Checkers of trading: they compare requests, answers, listings and the exchange's ledger with the promises
//! about orders.
//!
//! Nothing here knows `domain`. Serial, token and evidence of each answer are checked against all other
//! answers. In reading order: [`record`] (the recorded events), then the checkers, each of which works alone:
//! `names` (a key stands for one order), `authorization` (authorisation: tokens and switches), `limits`,
//! `durability` (acknowledged data is never lost), `ledger` (the log against the ledger), `sending` (requests
//! of the elected node), `opening` (symbols after a take-over), `cancels` (mass cancels and lost leases),
//! `exits` (reducing orders and the daily loss), `eviction` (keys in a full key store), `lists` (both legs of
//! an OCO), `state` (an order and its state), `watch` (a watch of all orders).
//!
//! A checker reports only certain violations: if an unknown outcome allows two explanations, it assumes the
//! one in which the cluster was right.

mod authorization;
mod cancels;
mod durability;
mod eviction;
mod exits;
mod figures;
mod ledger;
mod limits;
mod lists;
mod names;
mod opening;
pub mod record;
mod sending;
mod state;
mod watch;

use std::fmt;

use super::history::History;
pub use exits::FEE_RATE;
pub use figures::Figures;
pub use record::Record;
pub(crate) use sending::is_settled;

/// Configuration of the desk that the checkers assume.
#[derive(Clone, Debug)]
pub struct DeskConfiguration {
    /// Account whose orders the traders send to the exchange.
    pub account: String,
    pub venue: String,
    /// Limits of this account, if it has any.
    pub limits: Option<Limits>,
    /// Gateway account, in runs in which the elected node sends orders.
    pub gateway: Option<Gateway>,
}

/// Account whose orders the elected node sends.
#[derive(Clone, Debug, Default)]
pub struct Gateway {
    pub account: String,
    /// Whether the network may delay a request for longer than its window.
    pub may_arrive_late: bool,
    /// Symbol with a lasting fault, whose orders cannot be canceled.
    pub stuck_symbol: Option<String>,
    /// Strategy with `cancel_after_lease_loss_ms`.
    pub guarded_strategy: Option<String>,
    pub exit_trader: Option<ExitTrader>,
}

/// Strategy that trades one symbol, one order after the other, and has no limit but its daily loss.
#[derive(Clone, Debug)]
pub struct ExitTrader {
    pub strategy: String,
    pub daily_loss_max: rust_decimal::Decimal,
    /// Whether a step of a wall clock may begin a new trading day.
    pub may_begin_day: bool,
}

/// Limits of an account.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub open_orders: usize,
    pub position: rust_decimal::Decimal,
}

/// Violation: the broken rule, the order or switch, and the evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderViolation {
    pub rule: OrderRule,
    pub of: String,
    pub detail: String,
}

/// Rules that a record can break. Each name begins with its checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OrderRule {
    /// names: a key stands for two orders, or two keys for one.
    KeyTwice,
    /// names: an order was authorised for two requests.
    AuthorizedTwice,
    /// names: an order differs from the request.
    OtherOrder,
    /// names: a request was refused as a duplicate key, but no other order uses the key.
    NotDuplicate,
    /// authorization: an order or cancel was authorised under a token that was not the lease's any more, or
    /// never was.
    FencedServed,
    /// authorization: a request was fenced, but no newer token was ever granted.
    FencedWithoutReason,
    /// authorization: an order or cancel was authorised while a switch forbade it.
    SwitchIgnored,
    /// authorization: a request was refused because of a switch, but none was ever set.
    SwitchedWithoutReason,
    /// limits: an order was authorised beyond a limit.
    LimitPassed,
    /// durability: an acknowledged order, report, switch or configuration is gone.
    Lost,
    /// ledger: an order entered the exchange without authorisation, or differently than authorised, or after
    /// its time.
    Unauthorized,
    /// ledger: at the end a node shows an order or a position differently than the exchange.
    NotTheTruth,
    /// ledger: two nodes show an order differently.
    NodesDiffer,
    /// sending: an order reached the exchange more than once.
    SentTwice,
    /// sending: an order was signed for another time or window than authorised.
    SentOtherwise,
    /// sending: an order arrived after its window.
    SentLate,
    /// sending: an order came from a node that did not lead in the term of its authorisation.
    SentByAnother,
    /// sending: at the end the outcome of an order is unknown.
    Unresolved,
    /// opening: a symbol took orders before the log had the outcome and the fills of its earlier orders.
    OpenedEarly,
    /// cancels: an order is open at the exchange after a mass cancel, or after its strategy has lost the
    /// lease.
    LeftOpen,
    /// cancels: the cluster canceled an order without a request, a mass cancel or a lost lease.
    CanceledWithoutReason,
    /// exits: an order that reduces the position was refused by a control that must let it pass.
    ExitRefused,
    /// exits: an order that does not reduce the position passed a control that lets only exits pass.
    EntryPassed,
    /// eviction: a used key was taken for a new one.
    KeyForgotten,
    /// eviction: a new key was refused as too old.
    NewKeyRefused,
    /// lists: only one leg of a list was recorded, authorised or placed.
    ListSplit,
    /// state: an order was authorised without the state that it carried, or the other way round.
    StateApart,
    /// watch: it showed an older state of an order after a newer one.
    WatchWentBack,
    /// watch: it never showed the last change of an order.
    WatchMissed,
}

/// Runs all checkers. `history` shows which tokens were granted.
pub fn examine(record: &Record, history: &History, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let mut violations = names::examine(record);
    violations.extend(authorization::examine(record, history, desk));
    if let Some(limits) = desk.limits {
        violations.extend(limits::examine(record, desk, limits));
    }
    violations.extend(durability::examine(record, desk));
    violations.extend(ledger::examine(record, desk));
    if let Some(gateway) = &desk.gateway {
        violations.extend(sending::examine(record, gateway));
    }
    violations.extend(opening::examine(record));
    violations.extend(cancels::examine(record, desk));
    violations.extend(exits::examine(record, desk));
    violations.extend(eviction::examine(record));
    violations.extend(lists::examine(record));
    violations.extend(state::examine(record));
    violations.extend(watch::examine(record));
    violations
}

impl OrderViolation {
    pub(super) fn new(rule: OrderRule, of: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { rule, of: of.into(), detail: detail.into() }
    }
}

impl OrderRule {
    pub fn name(self) -> &'static str {
        match self {
            Self::KeyTwice => "ambiguous key",
            Self::AuthorizedTwice => "authorised twice",
            Self::OtherOrder => "order differs from request",
            Self::NotDuplicate => "false duplicate",
            Self::FencedServed => "fenced token accepted",
            Self::FencedWithoutReason => "fenced without reason",
            Self::SwitchIgnored => "switch ignored",
            Self::SwitchedWithoutReason => "refused without a switch",
            Self::LimitPassed => "limit exceeded",
            Self::Lost => "lost",
            Self::Unauthorized => "unauthorised at the exchange",
            Self::NotTheTruth => "differs from the exchange",
            Self::NodesDiffer => "nodes differ",
            Self::SentTwice => "sent twice",
            Self::SentOtherwise => "signed differently than authorised",
            Self::SentLate => "sent too late",
            Self::SentByAnother => "sent by a node that did not lead",
            Self::Unresolved => "unresolved",
            Self::OpenedEarly => "opened too early",
            Self::LeftOpen => "left open",
            Self::CanceledWithoutReason => "canceled without reason",
            Self::ExitRefused => "exit refused",
            Self::EntryPassed => "entry passed",
            Self::KeyForgotten => "used key forgotten",
            Self::NewKeyRefused => "new key refused",
            Self::ListSplit => "list split",
            Self::StateApart => "order and state apart",
            Self::WatchWentBack => "watch went back",
            Self::WatchMissed => "watch missed a change",
        }
    }
}

impl fmt::Display for OrderViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "orders: {}, {}: {}", self.rule.name(), self.of, self.detail)
    }
}
