//! [`Outcome`]: result of a command, returned by [`State::apply`](crate::State::apply). Refusals are outcomes
//! too.
//!
//! `Replica::propose` returns it to the edge or the controller that proposed the command. Overload and a late
//! command become errors there.

use crate::AccessAnswer;
use crate::Refusal;
use std::sync::Arc;

use crate::orders::Reason;
use crate::orders::command::OrderAnswer;
use crate::trading::command::TradingAnswer;
use crate::{Lease, NodeId, Score, Scored, Serial};

/// Answer to a command, with the position at which the command ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Position at which the command first ran. Only an outcome of the present term may cause a request to a
    /// venue.
    pub made: Made,
    /// Whether the command had already run under the same id. The answer is then that of the first run.
    pub repeated: bool,
    pub answer: Answer,
}

/// Position at which a command ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Made {
    pub serial: Serial,
    pub index: u64,
    pub term: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// Success without a result.
    Done,
    /// The command was refused and changed nothing.
    Refused(Refusal),
    /// Whether a conditional write took place, and the previous value if it was requested.
    Set {
        written: bool,
        previous: Option<Option<Arc<[u8]>>>,
    },
    /// Number of affected keys, elements or scripts.
    Count(u64),
    /// Whether the command took effect. False if its condition failed, or if there was nothing to change.
    Changed(bool),
    /// Value of a key; `None` if the key is absent.
    Value(Option<Arc<[u8]>>),
    Integer(i64),
    /// Removed elements; `None` if the key is absent.
    Values(Option<Vec<Arc<[u8]>>>),
    /// New score of a member; `None` if the condition failed.
    Score(Option<Score>),
    /// Removed members with their scores.
    Scored(Vec<Scored>),
    /// Whether a lease was acquired, renewed or released, and the present lease (`None`: it is free).
    Lease {
        granted: bool,
        lease: Option<Lease>,
    },
    /// Reserved node id.
    Node(NodeId),
    /// Answer to an order command.
    Order(Box<OrderAnswer>),
    /// Answer to a command on the trading configuration or its switches.
    Trading(Box<TradingAnswer>),
    /// Answer to a command on users and their rights.
    Access(AccessAnswer),
    /// Answers of the actions of a transaction.
    All(Vec<Answer>),
    /// A guard of the transaction failed, and nothing was done.
    Conflict,
}

impl Answer {
    /// Returns the answer to a request about an order that changes nothing for these reasons.
    pub(crate) fn order_refused(reasons: Vec<Reason>) -> Self {
        Self::Order(Box::new(OrderAnswer::Refused { reasons }))
    }

    /// Whether the reply to the client contains an order from the state. The node must then have applied the
    /// command first. A new order is known from the answer itself, and a refusal has no order to show.
    pub fn is_shown(&self) -> bool {
        let needs_no_read = |answer: &OrderAnswer| {
            matches!(
                answer,
                OrderAnswer::Authorized { .. } | OrderAnswer::Denied { .. } | OrderAnswer::Refused { .. }
            )
        };
        match self {
            Self::Order(answer) => !needs_no_read(answer),
            Self::All(answers) => answers.iter().any(|answer| matches!(answer, Self::Order(_))),
            _ => false,
        }
    }
}

impl Outcome {
    /// Returns the number of serials that the command took, without those of expired keys. A transaction that
    /// runs takes one for itself, and one for each action.
    pub fn serials(&self) -> u64 {
        match &self.answer {
            Answer::All(answers) if !self.repeated => 1 + answers.len() as u64,
            _ => 1,
        }
    }
}
