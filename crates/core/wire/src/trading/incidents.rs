//! Conversions of incidents, reserves and the timers of lost leases, for snapshots.

use std::collections::BTreeSet;

use domain::StrategyId;
use domain::orders::OrderId;
use domain::orders::reason::{Limit, LimitScope};
use domain::trading::incident::{ExcessSales, FailedStop, IgnoredPrice, Incidents};
use domain::trading::lease_loss::{Grant, LeaseLoss};
use domain::trading::{LimitKey, Owner, PositionKey};

use crate::log::{incidents_row, lease_loss_row};
use crate::stored::{Stored, stored, stored_map};
use crate::{DecodeError, log};

stored_map! {
    PositionKey => Incidents as log::IncidentsRow {
        key => { refused_exit, ignored_price, canceled_stop, failed_stop, excess_sales }
    }
    Owner => BTreeSet<OrderId> as log::ReservedOrdersRow { owner => orders }
    StrategyId => u64 as log::ReservedKeysRow { strategy => count }
    StrategyId => LeaseLoss as log::LeaseLossRow { strategy => { since: since_ns, grant } }
}

stored! {
    IgnoredPrice as incidents_row::IgnoredPrice { order, reported, exchange, at: at_ns }
    FailedStop as incidents_row::FailedStop { order, at: at_ns, is_protective }
    ExcessSales as incidents_row::ExcessSales { first_at: first_at_ns, last_at: last_at_ns }
    Grant as lease_loss_row::Grant { token, at: at_ns }
}

impl Stored<incidents_row::RefusedExit> for (Limit, LimitScope) {
    fn store(&self) -> incidents_row::RefusedExit {
        incidents_row::RefusedExit { limit: self.0.store(), scope: self.1.store() }
    }

    fn load(_: &'static str, row: incidents_row::RefusedExit) -> Result<Self, DecodeError> {
        Ok((Stored::load("RefusedExit.limit", row.limit)?, Stored::load("RefusedExit.scope", row.scope)?))
    }
}

/// The owner of a reserve is stored as a `LimitKey` without a symbol.
impl Stored<Option<log::LimitKey>> for Owner {
    fn store(&self) -> Option<log::LimitKey> {
        LimitKey { owner: self.clone(), symbol: None }.store()
    }

    fn load(what: &'static str, key: Option<log::LimitKey>) -> Result<Self, DecodeError> {
        Ok(LimitKey::load(what, key)?.owner)
    }
}
