//! A *placement*: the bot's request for a new order, a replacement or a list, once it is parsed.

use std::iter::once;

use tenure_client::v1::{self, OrderType, TimeInForce};

use crate::cluster::Deadline;
use crate::name::{self, Name};
use crate::terms::Terms;

#[derive(Clone)]
pub(crate) struct Placement {
    /// The single order, or the stop leg.
    pub(crate) order: Requested,
    pub(crate) kind: Kind,
    pub(crate) deadline: Deadline,
}

#[derive(Clone)]
pub(crate) enum Kind {
    Order,
    /// A stop on futures. Its client order id counts in all symbols.
    Stop,
    /// The order takes the place of the one with this id.
    Replacement(u64),
    /// The order is a Spot exit, and has a safety stop beside it that the bot does not know.
    GuardedExit {
        stop_client_id: String,
        stop_price: String,
    },
    List {
        client_id: String,
        target: Box<Requested>,
    },
}

/// One order of a request.
#[derive(Clone)]
pub(crate) struct Requested {
    pub(crate) client_id: String,
    pub(crate) terms: Terms,
}

impl Placement {
    /// Returns the single order, or the stop leg and then the target leg.
    pub(crate) fn orders(&self) -> impl Iterator<Item = &Requested> {
        let target = match &self.kind {
            Kind::List { target, .. } => Some(&**target),
            Kind::Order | Kind::Stop | Kind::Replacement(_) | Kind::GuardedExit { .. } => None,
        };
        once(&self.order).chain(target)
    }

    /// Returns the terms of each of its orders. A request with equal names and terms is a retry.
    pub(crate) fn terms(&self) -> Vec<Terms> {
        self.orders().map(|order| order.terms.clone()).collect()
    }

    /// Returns all the bot's ids that the placement uses: those of its orders, and that of its list or stop.
    pub(crate) fn names(&self) -> Vec<Name> {
        let mut names: Vec<Name> = self.orders().map(Requested::name).collect();
        match &self.kind {
            Kind::List { client_id, .. } => names.push(Name::List(client_id.clone())),
            Kind::Stop => names.push(Name::Stop(self.order.client_id.clone())),
            Kind::Order | Kind::Replacement(_) | Kind::GuardedExit { .. } => {}
        }
        names
    }

    /// Returns the id of the order that it replaces, if it is a replacement.
    pub(crate) fn replaced(&self) -> Option<u64> {
        match self.kind {
            Kind::Replacement(id) => Some(id),
            Kind::Order | Kind::Stop | Kind::GuardedExit { .. } | Kind::List { .. } => None,
        }
    }
}

impl Requested {
    pub(crate) fn name(&self) -> Name {
        Name::order(&self.terms.symbol, &self.client_id)
    }

    /// Returns the order's idempotency key: this timestamp and the bot's client order id.
    pub(crate) fn key(&self, key_ms: i64) -> String {
        name::key(key_ms, &self.client_id)
    }

    /// Returns the list of a stop leg, with this order as its target.
    pub(crate) fn in_list_with(&self, stop: v1::NewOrder, key_ms: i64, list_name: &str) -> v1::OcoRequest {
        let target = Some(self.as_target(key_ms));
        v1::OcoRequest { stop: Some(stop), target, list_name: list_name.to_owned(), ..Default::default() }
    }

    /// Returns the order as the target leg of a list. It shares all other fields with the stop leg.
    fn as_target(&self, key_ms: i64) -> v1::OcoTarget {
        let terms = &self.terms;
        v1::OcoTarget {
            key: self.key(key_ms),
            r#type: terms.kind.into(),
            time_in_force: terms.time_in_force.into(),
            price: terms.price.map(|price| price.to_string()),
            stop_price: terms.stop_price.map(|price| price.to_string()),
            trailing_delta_bps: terms.trailing_delta_bps,
            venue_strategy_id: terms.strategy_id,
            venue_strategy_type: terms.strategy_type,
        }
    }
}

/// Returns the list of an exit and its safety stop. Both keys begin with `key_ms`.
pub(crate) fn guarded_list(
    exit: v1::NewOrder,
    key_ms: i64,
    stop_client_id: &str,
    stop_price: &str,
) -> v1::OcoRequest {
    let target = v1::OcoTarget {
        key: exit.key.clone(),
        r#type: OrderType::LimitMaker.into(),
        price: exit.price.clone(),
        venue_strategy_id: exit.venue_strategy_id,
        venue_strategy_type: exit.venue_strategy_type,
        ..Default::default()
    };
    let stop = v1::NewOrder {
        key: name::key(key_ms, stop_client_id),
        r#type: OrderType::StopLoss.into(),
        time_in_force: TimeInForce::Unspecified.into(),
        price: None,
        stop_price: Some(stop_price.to_owned()),
        ..exit
    };
    v1::OcoRequest { stop: Some(stop), target: Some(target), is_safety: true, ..Default::default() }
}
