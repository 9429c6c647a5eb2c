//! Excuses for an order that is still open after its cancel was reported as done.

use super::is_narrow;
use crate::judge::protection::record::Record;
use crate::judge::protection::{Finding, Harm, IN_FLIGHT_MS};

/// Excuses a stop that stays open after a flatten that has reported a residual position in its symbol.
pub(super) fn kept_stop(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let is_left = finding.command?.completion.as_ref()?.rests.contains_key(&record.symbols[&order.strategy]);
    Some(finding.harm == Harm::OrderLeftOpen && order.is_stop && is_left)
}

/// Excuses an order from before a restore that a command for one strategy or trader has left open. The
/// restored log may not know the owner of that order, unless an operator has named it by an adoption.
pub(super) fn restored_without_owner(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let is_restored = (order.placed_ms..finding.at_ms).contains(&(record.restored_ms? + IN_FLIGHT_MS));
    let has_no_owner = is_restored && record.adopted_ms(order) > finding.at_ms;
    Some(finding.harm == Harm::OrderLeftOpen && has_no_owner && is_narrow(finding.command?))
}

/// Excuses an order of the cluster's own, or an adopted one, that a command for the bot's trader has left
/// open. An adoption names only a strategy.
pub(super) fn of_other_trader(record: &Record, finding: &Finding<'_>) -> Option<bool> {
    let order = finding.order?;
    let is_of_trader = finding.command?.scope.starts_with("trader:");
    let has_no_trader = record.is_of_cluster(order) || record.adopted_ms(order) <= finding.at_ms;
    Some(finding.harm == Harm::OrderLeftOpen && is_of_trader && has_no_trader)
}
