//! Applies reports about orders: finds the order, and adds the evidence.
//!
//! A venue's report about a known order is rejected only for invalid fields, never for what it says. One
//! about an unknown order may create an external order, unless the store is full. Bots report only on direct
//! accounts.

use planted::Bug;

use super::{futures, prices, stray_reports};
use crate::desk::{DeskMut, DeskView, order_store};
use crate::limits::REPORTED_FEE_BPS_MAX;
use crate::orders::command::OrderAnswer;
use crate::orders::order::{Origin, Sender};
use crate::orders::reason::{Fault, Field};
use crate::orders::report::{OrderName, ReportSource, Weight};
use crate::orders::table::Row;
use crate::orders::{Fill, Order, OrderId, Reason, Report};
use crate::{Answer, Asset, Decimal, Lease, Refusal, VenueOrderId, level};

/// Applies a report. A report about an unknown order is rejected unless it creates an external one: only
/// a venue knows orders that were not submitted here, so a bot's report never does.
pub(crate) fn report_order(desk: &mut DeskMut<'_>, report: &Report) -> Result<Answer, Refusal> {
    let faults = report.faults();
    if !faults.is_empty() {
        return Ok(Answer::order_refused(faults));
    }

    let Some(order) = find_reported(desk.view(), report).map(|row| (**row).clone()) else {
        return Ok(Answer::Order(Box::new(report_of_external(desk, report))));
    };
    if let Some(reason) = reason_against_report(desk.view(), &order, report) {
        return Ok(Answer::order_refused(vec![reason]));
    }

    let id = order.id;
    let weight = report.weight(weight_of_bots(desk.view(), &order));
    // A bot's price that is too far from the exchange's is replaced by that.
    let screened = prices::screen_prices(desk, &order, report);

    // The first report of a forced order is a finding, and that of a failed trigger an incident. Ask
    // before the report is added, so that a repeated one causes no second finding or incident.
    let is_first_of_kind = weight == Weight::Evidence && order.lacks_futures_fact(&report.fact);
    let is_news = add_evidence(desk, order, &screened);
    if is_first_of_kind {
        futures::note_futures_fact(desk, id, report);
    }

    prices::take_prices(desk, id, report, &screened, weight, is_news);
    Ok(Answer::Order(Box::new(OrderAnswer::Reported { order: id })))
}

/// Returns the reason why a bot may not make a report. The cluster follows the orders of a gateway
/// account itself, and a report needs no lease: any client could close a live order otherwise.
fn reason_against_report(desk: DeskView<'_>, order: &Order, report: &Report) -> Option<Reason> {
    if report.by == ReportSource::Venue || desk.clock.level < level::RISK_RULES {
        return None;
    }
    if desk.is_gateway_order(order) {
        return Some(Reason::AccountMode);
    }

    // Only the fees of an untrusted bot are checked.
    if weight_of_bots(desk, order) != Weight::Hint {
        return None;
    }

    let position = order.position_key();
    let base = desk.trading.base_of(&position);
    let instrument = desk.trading.configuration.instrument_of(&position.account, &position.symbol);
    let quote = instrument.map(|instrument| &instrument.quote);

    // A false price must not raise the bound of a rebate.
    let market = desk.trading.market_price(
        &position.account,
        &position.symbol,
        desk.clock.wall_ms().unwrap_or_default(),
    );
    let fault = report.trades().iter().find_map(|(_, fill)| {
        let price = market.map_or(fill.price, |market| market.min(fill.price));
        implausible_fee(fill, price, base, quote)
    })?;
    Some(Reason::Invalid(Field::Commission, fault))
}

/// Adds a report to its order. Returns whether anything in it was new.
fn add_evidence(desk: &mut DeskMut<'_>, mut order: Order, report: &Report) -> bool {
    // A bot's report, even one without news, shows that the new holder of the lease follows an orphaned
    // order. The new revision records that.
    let takes_over = prices::is_dated(desk.view(), report)
        && is_orphaned(desk.view(), &order)
        && has_holder(desk.view(), &order);
    let has_evidence = order.report(
        report,
        weight_of_bots(desk.view(), &order),
        desk.clock.serial,
        desk.clock.now,
        desk.clock.level,
    );

    // The report can have brought the terms by which the order is a trailing stop, so this comes after them.
    let is_activation = order.lacks_activation(&report.fact);
    order.is_activated |= is_activation;
    if takes_over || is_activation {
        order.changed(desk.clock.serial, desk.clock.now);
    }

    let is_news = has_evidence || is_activation;
    if is_news || takes_over {
        if desk.clock.level >= level::SHOWN_IS_NOT_ABSENT {
            order.drop_absence();
        }
        // Once the venue has closed the order, the reports of bots that did not send it are dropped.
        stray_reports::give_way_to_venue(desk.view(), &mut order);
        order_store::put_order_with(desk, order, report.trades());
    }
    is_news
}

/// Returns whether nobody follows an open order of a direct account: its bot has lost the lease, and the
/// next holder has not reported it. The leader follows the orders of an account with `watch`, so none of
/// them is.
pub fn is_orphaned(desk: DeskView<'_>, order: &Order) -> bool {
    let Some(intent) = order.intent().filter(|_| order.is_sent_by(Sender::Bot)) else { return false };

    // The holder has placed the order itself, or the order has changed since the holder got the lease.
    let is_taken_over = |lease: Lease| lease.token == intent.token || order.revision > lease.token.serial();
    desk.clock.level >= level::BOT_REPORTS_ARE_DATED
        && !desk.lease_of(&intent.lease).is_some_and(is_taken_over)
        && desk.trading.configuration.account(&intent.account).is_some_and(|account| !account.is_followed())
        && order.evidence().is_alive()
        && order.is_open()
}

/// Returns whether the lease that the order names is held, under any token.
fn has_holder(desk: DeskView<'_>, order: &Order) -> bool {
    order.intent().is_some_and(|intent| desk.lease_of(&intent.lease).is_some())
}

/// Records a new external order from a report that matches no order in memory. Refuses the report if it
/// shows no such order, if the order is in the history, or if the store is full.
fn report_of_external(desk: &mut DeskMut<'_>, report: &Report) -> OrderAnswer {
    let is_new = may_be_external(desk.view(), report) && !desk.trading.archived.external.accounts_for(report);
    let external = is_new
        .then(|| Order::external(OrderId(desk.clock.serial), report, desk.clock.now, desk.clock.level))
        .flatten();
    match external {
        None => OrderAnswer::Refused { reasons: vec![Reason::Unknown(Field::Order)] },
        Some(order) if !order_store::has_room_for_external(desk.view(), &order) => {
            OrderAnswer::Refused { reasons: vec![Reason::Full] }
        }
        Some(mut order) => {
            let id = order.id;
            attribute(desk.view(), &mut order, report);
            order_store::put_order_with(desk, order, report.trades());
            futures::note_futures_fact(desk, id, report);
            // The venue's prices need no screening, and the report is news.
            prices::take_prices(desk, id, report, report, Weight::Evidence, true);
            OrderAnswer::Reported { order: id }
        }
    }
}

/// Gives a new external order what the state knows about it: its market, its owner, and whether it is a
/// restored order.
fn attribute(desk: DeskView<'_>, order: &mut Order, report: &Report) {
    let configuration = &desk.trading.configuration;
    order.market = configuration.market_of(&report.account);

    let Origin::External(external) = &mut order.origin else { return };
    external.owner = configuration.owner_of(&report.account, &report.symbol).cloned();

    // This cluster's tag in the id of an unknown order means that a restore has lost the order.
    if let OrderName::Client(client) = report.order
        && desk.tag == Some(client.tag)
        && desk.clock.level >= level::EXTERNAL_ORIGINS
    {
        external.restored = Some(client);
    }
}

/// Returns whether a report by an exchange would change anything, so that known facts are not logged
/// again. A report about an order that is not in memory is news.
pub fn is_news(desk: DeskView<'_>, report: &Report) -> bool {
    let changes =
        |order: &Row| order.is_news(report, desk.clock.level) || order.lacks_activation(&report.fact);
    find_reported(desk, report).is_none_or(changes)
}

/// Returns whether a report needs no deduplication, because a second copy changes nothing.
///
/// A bot's report is dated by its arrival. A report about an external order can record the order again,
/// once it has been archived.
pub fn is_idempotent(desk: DeskView<'_>, report: &Report) -> bool {
    report.by == ReportSource::Venue && report.fact.is_idempotent() && !may_be_external(desk, report)
}

/// Returns whether a report is about an external order: the venue reports it with an id by which it can
/// be found again, and it was not recorded here. An order of this cluster that is not in memory is in the
/// history, with all its trades.
fn may_be_external(desk: DeskView<'_>, report: &Report) -> bool {
    // An id of an earlier epoch can belong to an order that a restore has lost. The planted bug is absent
    // from the product.
    let is_ours = match &report.order {
        OrderName::Id(_) => true,
        OrderName::Client(_) if planted::is_active(Bug::TriggeredStopBookedTwice) => false,
        OrderName::Client(client) => {
            desk.tag == Some(client.tag)
                && (client.epoch == desk.clock.epoch || desk.trading.archived.accounts_for(*client))
        }
        OrderName::Venue(_) => false,
    };
    report.by == ReportSource::Venue && !is_ours && report.venue_order_ids().next().is_some()
}

/// Finds the order of a report by the name in the report, or by the venue's id, and only on its account
/// and in its symbol. The order that an adopted stop has triggered is found as that stop.
pub fn find_reported<'a>(desk: DeskView<'a>, report: &Report) -> Option<&'a Row> {
    let named = match &report.order {
        OrderName::Id(id) => desk.orders.get(*id),
        OrderName::Client(client) => desk.by_client_order_id(*client),
        OrderName::Venue(_) => None,
    };
    // This filter drops an order only in a planted bug, which the checkers must find.
    let named = named
        .filter(|row| !planted::is_active(Bug::TriggeredStopBookedTwice) || !is_triggered_by(row, report));

    let by_venue = |id: &VenueOrderId| {
        let name = (report.account.clone(), report.symbol.clone(), id.clone());
        if desk.clock.level < level::REUSED_IDS {
            return desk.orders.by_venue_order_id(&name);
        }

        // Of two orders with one id, a trade belongs to the one that is nearer to it in time.
        let is_possible = |order: &&Row| !order.contradicts_report(desk.client_order_id(order), report);
        desk.orders
            .claiming(&name)
            .filter(is_possible)
            .min_by_key(|order| distance_ms(report, order).unwrap_or(u64::MAX))
    };
    let as_stop = || {
        let mut resting = desk.orders.resting(&report.account, &report.symbol);
        resting.find(|stop| stop.awaits_triggered_order(report))
    };
    let found = named.or_else(|| report.venue_order_ids().find_map(by_venue)).or_else(as_stop);
    found.filter(|row| row.matches(report))
}

/// Returns the time between a report and the last one about an order, by the venue's clock.
fn distance_ms(report: &Report, order: &Order) -> Option<u64> {
    let reported_ms = report.venue_ms.or_else(|| report.trades().first()?.1.venue_ms)?;
    Some(reported_ms.abs_diff(order.venue.venue_ms?))
}

/// Returns how much the reports of bots count on the order's account. They are hints if the desk no
/// longer has it.
fn weight_of_bots(desk: DeskView<'_>, order: &Order) -> Weight {
    let account = desk.trading.configuration.account(order.account());
    account.map_or(Weight::Hint, |account| account.bot_reports)
}

/// Returns whether a report is about the order that a stop has triggered, and not about the stop itself.
fn is_triggered_by(stop: &Order, report: &Report) -> bool {
    stop.venue_stop_id().is_some() && report.has_order_id()
}

/// Returns the fault of a fee that would loosen a limit by more than any exchange's fee can.
///
/// A fee in the base asset moves the position like a fill, but no authorisation bounds it. A rebate in the
/// base or the quote asset lowers the loss of the day.
fn implausible_fee(
    fill: &Fill,
    price: Decimal,
    base: Option<&Asset>,
    quote: Option<&Asset>,
) -> Option<Fault> {
    // A fee in a third asset is not checked.
    let fee = fill.commission.as_ref().filter(|fee| [base, quote].contains(&Some(&fee.asset)))?;
    let is_in_base = Some(&fee.asset) == base;
    let traded = if is_in_base { fill.quantity } else { fill.quantity.times(price)? };
    let maximum = traded.basis_points(REPORTED_FEE_BPS_MAX)?;

    // A fee below zero is a rebate.
    if fee.amount < maximum.negated() {
        return Some(Fault::BelowMinimum { minimum: maximum.negated() });
    }
    (is_in_base && fee.amount > maximum).then_some(Fault::AboveMaximum { maximum })
}
