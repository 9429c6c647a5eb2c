//! Conversions of incidents, reserves and the timers of lost leases, for snapshots.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! An *incident* is an event about a position that an operator must hear of; a position keeps the last one of
//! each kind. *Reserves* are room for orders and keys beyond the limits of a full store, with a share for
//! each owner. The *timer* of a strategy measures the time since it last had a working bot.

use std::collections::BTreeSet;

use domain::orders::OrderId;
use domain::trading::incident::{FailedStop, IgnoredPrice, Incidents};
use domain::trading::lease_loss::{Grant, LeaseLoss};
use domain::trading::reserve::Reserves;
use domain::trading::{LimitKey, Owner, PositionKey};
use domain::{LogTime, StrategyId};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::key::token_of;
use crate::log::{incidents_row, lease_loss_row};
use crate::order::{decimal_of, decimal_text, order_of, parse_stored};
use crate::sorted_rows::{ascending_map, ascending_set};
use crate::trading::position::{key_of, key_row};
use crate::trading::records::limit_key_of;
use crate::{DecodeError, log};

pub(super) fn incidents_row((key, incidents): (&PositionKey, &Incidents)) -> log::IncidentsRow {
    let Incidents { refused_exit, ignored_price, canceled_stop, failed_stop } = *incidents;
    log::IncidentsRow {
        key: Some(key_row(key)),
        refused_exit: refused_exit.map(|(limit, scope)| incidents_row::RefusedExit {
            limit: log::LimitName::from(limit).into(),
            scope: log::LimitScope::from(scope).into(),
        }),
        ignored_price: ignored_price.map(|IgnoredPrice { order, reported, exchange, at }| {
            incidents_row::IgnoredPrice {
                order: order.0.0,
                reported: decimal_text(&reported),
                exchange: decimal_text(&exchange),
                at_ns: at.as_ns(),
            }
        }),
        canceled_stop: canceled_stop.map(|order| order.0.0),
        failed_stop: failed_stop.map(|FailedStop { order, at, is_protective }| incidents_row::FailedStop {
            order: order.0.0,
            at_ns: at.as_ns(),
            is_protective,
        }),
    }
}

pub(super) fn incidents_of(row: log::IncidentsRow) -> Result<(PositionKey, Incidents), DecodeError> {
    let log::IncidentsRow { key, refused_exit, ignored_price, canceled_stop, failed_stop } = row;
    let mut incidents = Incidents { canceled_stop: canceled_stop.map(order_of), ..Incidents::default() };

    if let Some(incidents_row::RefusedExit { limit, scope }) = refused_exit {
        let limit = enum_of::<log::LimitName>("RefusedExit.limit", limit)?.try_into()?;
        let scope = enum_of::<log::LimitScope>("RefusedExit.scope", scope)?.try_into()?;
        incidents.refused_exit = Some((limit, scope));
    }

    if let Some(incidents_row::IgnoredPrice { order, reported, exchange, at_ns }) = ignored_price {
        incidents.ignored_price = Some(IgnoredPrice {
            order: order_of(order),
            reported: decimal_of("IgnoredPrice.reported", &reported)?,
            exchange: decimal_of("IgnoredPrice.exchange", &exchange)?,
            at: LogTime::from_ns(at_ns),
        });
    }

    if let Some(incidents_row::FailedStop { order, at_ns, is_protective }) = failed_stop {
        incidents.failed_stop =
            Some(FailedStop { order: order_of(order), at: LogTime::from_ns(at_ns), is_protective });
    }

    Ok((key_of(&required_field("IncidentsRow.key", key)?)?, incidents))
}

/// Encodes the orders that use the reserve of an account or a strategy. The owner is stored as a `LimitKey`
/// without a symbol.
pub(super) fn reserved_orders_row((owner, orders): (&Owner, &BTreeSet<OrderId>)) -> log::ReservedOrdersRow {
    let owner = LimitKey { owner: owner.clone(), symbol: None };
    log::ReservedOrdersRow {
        owner: Some((&owner).into()),
        orders: orders.iter().map(|order| order.0.0).collect(),
    }
}

pub(super) fn reserved_keys_row((strategy, count): (&StrategyId, &u64)) -> log::ReservedKeysRow {
    log::ReservedKeysRow { strategy: strategy.to_lean_string(), count: *count }
}

pub(super) fn reserves_of(
    orders: Vec<log::ReservedOrdersRow>,
    keys: Vec<log::ReservedKeysRow>,
) -> Result<Reserves, DecodeError> {
    let orders = orders.into_iter().map(|log::ReservedOrdersRow { owner, orders }| {
        let orders =
            ascending_set("ReservedOrdersRow.orders", orders.into_iter().map(|order| Ok(order_of(order))))?;
        Ok((limit_key_of(owner)?.owner, orders))
    });
    let keys = keys.into_iter().map(|log::ReservedKeysRow { strategy, count }| {
        Ok((parse_stored("ReservedKeysRow.strategy", &strategy)?, count))
    });

    Ok(Reserves {
        orders: ascending_map("TradingRow.reserved_orders", orders)?,
        keys: ascending_map("TradingRow.reserved_keys", keys)?,
    })
}

pub(super) fn lease_loss_row(
    (strategy, LeaseLoss { since, grant }): (&StrategyId, &LeaseLoss),
) -> log::LeaseLossRow {
    let grant =
        grant.map(|Grant { token, at }| lease_loss_row::Grant { token: token.as_u64(), at_ns: at.as_ns() });
    log::LeaseLossRow { strategy: strategy.to_lean_string(), since_ns: since.as_ns(), grant }
}

pub(super) fn lease_loss_of(row: log::LeaseLossRow) -> Result<(StrategyId, LeaseLoss), DecodeError> {
    let log::LeaseLossRow { strategy, since_ns, grant } = row;
    let mut timer = LeaseLoss { since: LogTime::from_ns(since_ns), grant: None };
    if let Some(lease_loss_row::Grant { token, at_ns }) = grant {
        timer.grant =
            Some(Grant { token: token_of("LeaseLossRow.token", token)?, at: LogTime::from_ns(at_ns) });
    }
    Ok((parse_stored("LeaseLossRow.strategy", &strategy)?, timer))
}
