//! Conversions of the records about bots: their grants, their unsaved orders, and hand-overs.
//!
//! Invalid data is a [`DecodeError`], and so is a map or set whose entries are repeated or out of order.
//!
//! An *unsaved* order is one that the saved files of its bot may lack, so that a successor would not know it.

use domain::orders::OrderId;
use domain::trading::bots::{Bots, Grants, UnsavedOrder};
use domain::trading::lease_loss::Grant;
use domain::{LeaseName, LogTime, StrategyId, Token};
use lean_string::ToLeanString;

use crate::error::required_field;
use crate::key::token_of;
use crate::log::lease_loss_row;
use crate::order::{lease_name_of, order_of, parse_stored};
use crate::sorted_rows::ascending_map;
use crate::trading::position::{key_of, key_row};
use crate::{DecodeError, log};

/// Encodes the recent grants of a strategy's lease. `failures` are the ends of the last failed ones, and
/// `looping_until` is the time at which a crash loop ends unless another one fails.
pub(super) fn grants_row((strategy, grants): (&StrategyId, &Grants)) -> log::GrantsRow {
    let Grants { present, ended_at, failures, looping_until } = grants;
    log::GrantsRow {
        strategy: strategy.to_lean_string(),
        present: present
            .map(|Grant { token, at }| lease_loss_row::Grant { token: token.as_u64(), at_ns: at.as_ns() }),
        ended_at_ns: ended_at.as_ns(),
        failures_ns: failures.iter().map(|failed_at| failed_at.as_ns()).collect(),
        looping_until_ns: looping_until.map(LogTime::as_ns),
    }
}

pub(super) fn unsaved_order_row((order, unsaved): (&OrderId, &UnsavedOrder)) -> log::UnsavedOrderRow {
    let UnsavedOrder { position, token } = unsaved;
    log::UnsavedOrderRow { order: order.0.0, key: Some(key_row(position)), token: token.as_u64() }
}

pub(super) fn hand_over_row((lease, token): (&LeaseName, &Token)) -> log::HandOverRow {
    log::HandOverRow { lease: lease.to_lean_string(), token: token.as_u64() }
}

pub(super) fn bots_of(
    grants: Vec<log::GrantsRow>,
    unsaved: Vec<log::UnsavedOrderRow>,
    hand_overs: Vec<log::HandOverRow>,
) -> Result<Bots, DecodeError> {
    Ok(Bots {
        grants: ascending_map("TradingRow.grants", grants.into_iter().map(grants_of))?,
        unsaved: ascending_map("TradingRow.unsaved_orders", unsaved.into_iter().map(unsaved_order_of))?,
        hand_overs: ascending_map("TradingRow.hand_overs", hand_overs.into_iter().map(hand_over_of))?,
    })
}

fn grants_of(row: log::GrantsRow) -> Result<(StrategyId, Grants), DecodeError> {
    let log::GrantsRow { strategy, present, ended_at_ns, failures_ns, looping_until_ns } = row;
    let grant_of = |lease_loss_row::Grant { token, at_ns }| {
        token_of("GrantsRow.token", token).map(|token| Grant { token, at: LogTime::from_ns(at_ns) })
    };

    let grants = Grants {
        present: present.map(grant_of).transpose()?,
        ended_at: LogTime::from_ns(ended_at_ns),
        failures: failures_ns.into_iter().map(LogTime::from_ns).collect(),
        looping_until: looping_until_ns.map(LogTime::from_ns),
    };
    Ok((parse_stored("GrantsRow.strategy", &strategy)?, grants))
}

fn unsaved_order_of(row: log::UnsavedOrderRow) -> Result<(OrderId, UnsavedOrder), DecodeError> {
    let log::UnsavedOrderRow { order, key, token } = row;
    let position = key_of(&required_field("UnsavedOrderRow.key", key)?)?;
    Ok((order_of(order), UnsavedOrder { position, token: token_of("UnsavedOrderRow.token", token)? }))
}

fn hand_over_of(
    log::HandOverRow { lease, token }: log::HandOverRow,
) -> Result<(LeaseName, Token), DecodeError> {
    Ok((lease_name_of("HandOverRow.lease", &lease)?, token_of("HandOverRow.token", token)?))
}
