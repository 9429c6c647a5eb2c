//! Activity: the changes and refusals that a desk wants in its log lines and counters.
//!
//! It is recorded only on request. It is no part of the replicated state: no digest covers it, and no
//! decision depends on it.

use crate::orders::table::Row;
use crate::orders::{ClientOrderId, Intent, OrderId, Reason, Status};
use crate::trading::Total;
use crate::trading::scope::PositionKey;
use crate::{Audit, Key, LeaseName, Token};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Activity {
    /// An order is new, or has reached another status.
    Order {
        order: Row,
        client_order_id: Option<ClientOrderId>,
        status: Status,
        is_new: bool,
    },
    /// A new order was refused. It has an id if it is recorded as denied.
    OrderRefused {
        intent: Box<Intent>,
        order: Option<OrderId>,
        reasons: Vec<Reason>,
    },
    CancelRefused {
        order: OrderId,
        lease: LeaseName,
        token: Token,
        reasons: Vec<Reason>,
    },
    /// Fills of an order have changed a position. Both quantities are after fees.
    Position {
        key: PositionKey,
        order: OrderId,
        change: Total,
        quantity: Total,
    },
    /// A renewal or release came from a client that does not hold the lease. `current` is `None` if the lease
    /// is free.
    Fenced {
        lease: Key,
        token: Option<Token>,
        current: Option<Token>,
    },
    /// The lease of a strategy has expired.
    LeaseExpired(Key),
    /// An act of an operator or of the cluster, such as the change of a switch or a circuit breaker.
    Audit(Audit),
}
