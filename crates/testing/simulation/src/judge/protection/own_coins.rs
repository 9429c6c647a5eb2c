//! Own coins only: no sale reaches the exchange for more than its Spot strategy certainly has, unless the
//! desk says `long_only = false`. The account has holdings, so the exchange would take such a sale.

use rust_decimal::Decimal;

use super::record::{NEVER, Order, Record};
use super::{Excess, Finding, Harm, NOTICE_MS, alone};

pub(super) fn find(record: &Record) -> Vec<Finding<'_>> {
    let sales = record.long_only.iter().flat_map(|strategy| sales_of(record, strategy));
    let mut findings = Vec::from_iter(sales.filter_map(|sale| excess_sale(record, sale)));
    findings.extend(record.long_only.iter().flat_map(|strategy| stop_too_large(record, strategy)));
    findings
}

/// Finds a sale that exceeds the strategy's coins, together with its other open sales.
fn excess_sale<'a>(record: &'a Record, sale: &'a Order) -> Option<Finding<'a>> {
    let Order { strategy, placed_ms, .. } = sale;
    let other_trades = || record.trades_of(strategy).filter(|trade| trade.order != sale.id);
    let held = |at_ms| other_trades().filter(|trade| trade.at_ms <= at_ms).map(|trade| trade.net()).sum();

    let others = sales_of(record, strategy).filter(|other| other.id != sale.id);
    let offered: Decimal = others.map(|other| open_quantity(record, other, *placed_ms)).sum();
    let beyond_position = offered - sale.quantity - held(*placed_ms);
    let taken = taken_by_hand(record, sale, held);

    let fees: Decimal = other_trades().filter(|trade| trade.at_ms <= *placed_ms).map(|trade| trade.fee).sum();
    let excess = match beyond_position + taken {
        excess if sale.is_by_hand || excess <= Decimal::ZERO => return None,
        excess if excess <= fees => Excess::Fees,
        _ if beyond_position <= fees => Excess::SoldByHand,
        _ => Excess::NotBought,
    };
    Some(Finding { order: Some(sale), ..Finding::new(Harm::HoldingsOffered(excess), strategy, *placed_ms) })
}

/// Returns the least that the sale by hand can have taken from a position when the cluster authorised `sale`.
fn taken_by_hand(record: &Record, sale: &Order, held: impl Fn(u64) -> Decimal) -> Decimal {
    let asked_ms = record.asked_ms(sale);
    let by_hand = record.sale_by_hand_of(&sale.strategy).filter(|by_hand| by_hand.seen_ms <= asked_ms);
    let Some(by_hand) = by_hand else { return Decimal::ZERO };

    // Coins that an earlier sale still offers count against this one already.
    let time = by_hand.sold_ms..sale.placed_ms;
    let earlier = sales_of(record, &sale.strategy).filter(|other| record.is_earlier_sale(other));
    let offered: Decimal = earlier.map(|other| open_quantity(record, other, time.end)).sum();
    let unoffered = record.exposed(&sale.strategy, time.clone(), held(time.start)) - offered;
    let doubt = record.doubt(&sale.strategy, time, held).min(unoffered).max(Decimal::ZERO);

    let assigned = by_hand.assigned_to(&sale.strategy);
    match &by_hand.assignment {
        Some(assignment) if assignment.confirmed_ms <= asked_ms => assigned,
        Some(assignment) if assignment.sent_ms <= sale.placed_ms => assigned.min(doubt),
        _ => doubt,
    }
}

/// Finds each moment at which a stop still exceeds its position long after a sale by hand was assigned to it.
fn stop_too_large<'a>(record: &'a Record, strategy: &'a str) -> impl Iterator<Item = Finding<'a>> {
    let due_ms =
        record.assignment_to(strategy).map_or(NEVER, |assignment| assignment.confirmed_ms) + NOTICE_MS;
    let moments = record.statuses_in(due_ms..record.end_ms).map(|status| status.asked_ms);

    moments.filter(|at_ms| alone::is_calm(record, *at_ms)).filter_map(move |at_ms| {
        let position = record.position(strategy, at_ms).max(Decimal::ZERO);
        let mut stops = sales_of(record, strategy).filter(|sale| sale.is_stop && at_ms < sale.triggered_ms);
        let stop = stops.find(|stop| open_quantity(record, stop, at_ms) > position + record.dust)?;
        Some(Finding { order: Some(stop), ..Finding::new(Harm::StopTooLarge, strategy, at_ms) })
    })
}

fn sales_of<'a>(record: &'a Record, strategy: &'a str) -> impl Iterator<Item = &'a Order> {
    record.orders.iter().filter(move |order| order.strategy == strategy && order.quantity < Decimal::ZERO)
}

/// Returns the quantity that a sale can still sell.
fn open_quantity(record: &Record, sale: &Order, at_ms: u64) -> Decimal {
    if !(sale.placed_ms..sale.closed_ms).contains(&at_ms) {
        return Decimal::ZERO;
    }

    let fills = record.trades.iter().filter(|trade| trade.order == sale.id && trade.at_ms <= at_ms);
    fills.map(|trade| trade.quantity).sum::<Decimal>() - sale.quantity
}
