//! The incidents of positions, kept so that they can be reported to an operator.
//!
//! A position keeps only its last incident of each kind. That an incident is kept does not mean that it is
//! still a problem.

use std::collections::BTreeMap;

use crate::digest::Hasher;
use crate::orders::id::OrderId;
use crate::orders::reason::{Limit, LimitScope};
use crate::trading::scope::PositionKey;
use crate::{Decimal, LogTime};

/// Last incidents of one position. An *incident* is an event that an operator must hear of, and that nothing
/// else in the state would show, such as a refused exit or a failed stop.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Incidents {
    /// Limit that has refused an exit because `limit_exits` is true.
    pub refused_exit: Option<(Limit, LimitScope)>,
    pub ignored_price: Option<IgnoredPrice>,
    /// Stop against the position that the cluster has canceled.
    pub canceled_stop: Option<OrderId>,
    pub failed_stop: Option<FailedStop>,
    pub excess_sales: Option<ExcessSales>,
}

/// Series of stops and sales that `long_only` has refused, because they exceed the position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExcessSales {
    pub first_at: LogTime,
    pub last_at: LogTime,
}

/// Stop whose order the venue has refused when it triggered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FailedStop {
    pub order: OrderId,
    pub at: LogTime,
    /// Whether it was to reduce a position that is still open.
    pub is_protective: bool,
}

/// Price of a fill that a bot has reported, and that was too far from the exchange's price to be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IgnoredPrice {
    pub order: OrderId,
    pub reported: Decimal,
    pub exchange: Decimal,
    pub at: LogTime,
}

/// Adds the incidents of all positions to the digest, the hash by which nodes compare their states.
pub(crate) fn feed_incidents(incidents: &BTreeMap<PositionKey, Incidents>, hasher: &mut Hasher) {
    for (key, Incidents { refused_exit, ignored_price, canceled_stop, failed_stop, excess_sales }) in
        incidents
    {
        key.feed(hasher.bytes(b"incidents"));
        hasher.option(refused_exit.map(|(limit, _)| limit as u64));
        hasher.option(refused_exit.map(|(_, scope)| scope as u64));
        hasher.option(canceled_stop.map(|order| order.0.0));

        if let Some(IgnoredPrice { order, reported, exchange, at }) = ignored_price {
            reported.feed(hasher.bytes(b"ignored price").u64(order.0.0).u64(at.as_ns()));
            exchange.feed(hasher);
        }
        if let Some(FailedStop { order, at, is_protective }) = failed_stop {
            hasher.bytes(b"failed stop").u64(order.0.0).u64(at.as_ns()).u64((*is_protective).into());
        }
        if let Some(ExcessSales { first_at, last_at }) = excess_sales {
            hasher.bytes(b"excess sales").u64(first_at.as_ns()).u64(last_at.as_ns());
        }
    }
}
