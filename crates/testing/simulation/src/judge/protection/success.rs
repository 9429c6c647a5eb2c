//! Success means done: when a cancel, a mass cancel or a flatten reports success, the exchange shows it.

use super::record::{Act, Answer, Command, Completion, Record};
use super::{Finding, Harm};

/// Finds the orders and positions that were open at the exchange when a success was reported.
pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    let mut findings = Vec::new();

    for request in record.requests.iter().filter(|request| request.answer == Answer::Canceled) {
        let order = request.cancels.as_ref().and_then(|id| record.order(id));
        if order.is_some_and(|order| order.closed_ms > request.answered_ms) {
            let finding = Finding::new(Harm::OrderLeftOpen, &request.strategy, request.answered_ms);
            findings.push(Finding { order, request: Some(request), ..finding });
        }
    }

    for command in &record.commands {
        let Some(completion) = &command.completion else { continue };
        findings.extend(open_orders(record, command, completion.at_ms));
        if command.act == Act::Flatten {
            findings.extend(open_positions(record, command, completion));
        }
    }
    findings
}

/// Finds the orders in the scope of a command that were open at the exchange at `at_ms`.
fn open_orders<'a>(
    record: &'a Record,
    command: &'a Command,
    at_ms: u64,
) -> impl Iterator<Item = Finding<'a>> {
    let open = record.orders.iter().filter(move |order| (order.placed_ms..order.closed_ms).contains(&at_ms));

    // A mass cancel is no request to cancel stops, unless it has `--all-stops`.
    let spares_stops = command.act == Act::MassCancel { keeps_stops: true };
    let meant = open.filter(move |order| !(order.is_stop && spares_stops));
    meant.filter(|order| record.is_in_scope(command, &order.strategy)).map(move |order| Finding {
        order: Some(order),
        command: Some(command),
        ..Finding::new(Harm::OrderLeftOpen, &order.strategy, at_ms)
    })
}

/// Finds the positions that exceed what the flatten has reported as left.
fn open_positions<'a>(record: &'a Record, flatten: &'a Command, completion: &Completion) -> Vec<Finding<'a>> {
    let mut findings = Vec::new();
    for (strategy, symbol) in
        record.symbols.iter().filter(|(strategy, _)| record.is_in_scope(flatten, strategy))
    {
        let reported = completion.rests.get(symbol).copied().unwrap_or_default();
        if record.position(strategy, completion.at_ms).abs() > reported + record.dust {
            let finding = Finding::new(Harm::PositionLeftOpen, strategy, completion.at_ms);
            findings.push(Finding { command: Some(flatten), ..finding });
        }
    }
    findings
}
