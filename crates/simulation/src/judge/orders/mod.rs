//! Checkers of trading: they compare requests, answers, listings and the exchange's ledger with the promises about
//! orders.
//!
//! Nothing here knows `domain`. Serial, token and evidence of each answer are checked against all other answers. In
//! reading order: [`record`] (the recorded events), then the checkers, each of which works alone: `names` (a key stands
//! for one order), `authorization` (authorisation: tokens and switches), `limits`, `durability` (acknowledged data is never lost),
//! `ledger` (the log against the ledger), `sending` (requests of the elected node), `opening` (symbols after a take-over).
//!
//! A check never accuses on doubt: where an unknown outcome allows two possibilities, it assumes the correct one.

mod authorization;
mod durability;
mod figures;
mod ledger;
mod limits;
mod names;
mod opening;
pub mod record;
mod sending;

use std::fmt;

use super::history::History;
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
#[derive(Clone, Debug)]
pub struct Gateway {
    pub account: String,
    /// Whether the network may delay a request for longer than its window.
    pub may_arrive_late: bool,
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
    /// authorization: an order or cancel was authorised under a token that was not the lease's any more, or never was.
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
    /// ledger: an order entered the exchange without authorisation, or differently than authorised, or after its time.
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
}

/// Runs all checkers. `history` shows which tokens were granted.
pub fn examine(record: &Record, history: &History, desk: &DeskConfiguration) -> Vec<OrderViolation> {
    let mut wrong = names::examine(record);
    wrong.extend(authorization::examine(record, history, desk));
    wrong.extend(desk.limits.map(|limits| limits::examine(record, desk, limits)).unwrap_or_default());
    wrong.extend(durability::examine(record, desk));
    wrong.extend(ledger::examine(record, desk));
    wrong.extend(desk.gateway.iter().flat_map(|gateway| sending::examine(record, gateway)));
    wrong.extend(opening::examine(record));
    wrong
}

impl OrderViolation {
    fn new(rule: OrderRule, of: impl Into<String>, detail: impl Into<String>) -> Self {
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
        }
    }
}

impl fmt::Display for OrderViolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "orders: {}, {}: {}", self.rule.name(), self.of, self.detail)
    }
}
