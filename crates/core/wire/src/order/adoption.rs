//! Conversions of an adoption, the command that gives external orders to a strategy.

use domain::Audit;
use domain::orders::command::{Adoption, OrderAction};

use crate::order::{order_of, parse_stored};
use crate::record::audit_of;
use crate::sorted_rows::ascending_set;
use crate::{DecodeError, log};

pub(crate) fn message(Adoption { account, strategy, orders }: &Adoption, audit: &Audit) -> log::AdoptOrders {
    log::AdoptOrders {
        account: account.as_str().into(),
        strategy: strategy.as_str().into(),
        orders: orders.iter().map(|order| order.0.0).collect(),
        audit: Some(audit.into()),
    }
}

impl TryFrom<log::AdoptOrders> for OrderAction {
    type Error = DecodeError;

    fn try_from(message: log::AdoptOrders) -> Result<Self, DecodeError> {
        let log::AdoptOrders { account, strategy, orders, audit } = message;
        let adoption = Adoption {
            account: parse_stored("AdoptOrders.account", &account)?,
            strategy: parse_stored("AdoptOrders.strategy", &strategy)?,
            orders: ascending_set("AdoptOrders.orders", orders.into_iter().map(|order| Ok(order_of(order))))?,
        };
        Ok(Self::Adopt { adoption, audit: audit_of("AdoptOrders.audit", audit)? })
    }
}
