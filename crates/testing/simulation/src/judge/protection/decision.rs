//! The last decision wins: a command that was taken back does nothing later.

use super::record::{Act, Record};
use super::{Finding, Harm};

/// Finds released controls that returned, and orders and cancels of the cluster that no command asked for.
pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = returned_controls(record);

    for order in &record.orders {
        let finding =
            |harm, at_ms| Finding { order: Some(order), ..Finding::new(harm, &order.strategy, at_ms) };
        let acts = |at_ms| record.in_force(&order.strategy, at_ms).map(|command| &command.act);

        // Without a flatten, an order of the cluster's own needs an excuse.
        if record.is_of_cluster(order) && !acts(order.placed_ms).any(|act| *act == Act::Flatten) {
            findings.push(finding(Harm::LateOrder, order.placed_ms));
        }

        // Any cancel that no bot has requested needs a mass cancel or a flatten.
        let is_canceled_by_cluster = order.is_canceled && record.cancel_by_bot(order).is_none();
        if is_canceled_by_cluster && !acts(order.closed_ms).any(Act::cancels_all) {
            findings.push(finding(Harm::LateCancel, order.closed_ms));
        }
    }
    findings
}

/// Finds the controls that a quorum shows although the last command about them was a confirmed release.
fn returned_controls(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = Vec::new();
    for status in record.statuses.iter().filter(|status| status.has_leader) {
        for (control, scope) in &status.controls {
            let release = Act::Release(*control);
            let last = record.commands.iter().rfind(|command| {
                let is_about_it = command.act == release || command.act.control() == Some(*control);
                is_about_it && command.scope == *scope && command.sent_ms <= status.answered_ms
            });

            // Only a status that was requested after the confirmation must show the release.
            if last.is_some_and(|last| last.act == release && last.confirmed_ms < status.asked_ms) {
                findings.push(Finding {
                    command: last,
                    ..Finding::new(Harm::ControlReturned, scope, status.answered_ms)
                });
            }
        }
    }
    findings
}
