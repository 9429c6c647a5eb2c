//! Applies reports about orders: finds the order, adds the evidence, and updates the last prices.
//!
//! A report about a known order is rejected only for invalid fields, never for what it says. A report of a venue about an unknown
//! order may create an external order.
//!
//! `State::apply` calls it for each report, which the API proposes for bots and the elected node for venues. An external order
//! beyond the limit of orders is refused.

use super::State;
use super::orders::refused;
use crate::limits::ORDERS_MAX;
use crate::orders::OrderId;
use crate::orders::command::OrderAnswer;
use crate::orders::order::Order;
use crate::orders::reason::{Field, Reason};
use crate::orders::report::{Fact, OrderName, Report, ReportSource, Weight};
use crate::orders::table::Row;
use crate::trading::counters::LastTrade;
use crate::{Answer, Refusal, VenueOrderId, level};

impl State {
    /// Applies a report. A report about an unknown order is rejected unless it creates an external one: only a venue knows orders
    /// that were not submitted here, so a bot's report never does.
    pub(super) fn report_order(&mut self, report: &Report) -> Result<Answer, Refusal> {
        let faults = report.faults();
        if !faults.is_empty() {
            return Ok(refused(faults));
        }
        let known = self.find_reported(report).map(|row| (**row).clone());
        let mut weight = Weight::Evidence;
        let answer = match known {
            Some(mut order) => {
                let (id, bots) = (order.id, self.weight_of_bots(&order));
                weight = report.weight(bots);
                if order.report(report, bots, self.serial, self.now, self.level) {
                    if self.level() >= level::SHOWN_IS_NOT_ABSENT {
                        order.adopt();
                    }
                    self.put_order_with(order, report.trades());
                }
                OrderAnswer::Reported { order: id }
            }
            None => self.report_of_external(report),
        };
        if let (OrderAnswer::Reported { .. }, Weight::Evidence) = (&answer, weight) {
            self.observe(report);
        }
        Ok(Answer::Order(Box::new(answer)))
    }

    /// Updates last prices from a report, new or not, because the result must not depend on the order of reports. A hint moves no
    /// price that other orders are checked against.
    fn observe(&mut self, report: &Report) {
        let Fact::Trades(trades) = &report.fact else { return };
        let Self { trading, trading_touched, .. } = self;
        for (key, fill) in trades.iter().filter(|(_, fill)| !fill.is_bust) {
            let of = (&report.account, &report.symbol);
            trading.counters.observe(&trading.configuration, of, LastTrade::of(key, fill));
            trading_touched.records = true;
        }
    }

    fn report_of_external(&mut self, report: &Report) -> OrderAnswer {
        let external = self
            .may_be_external(report)
            .then(|| Order::external(OrderId(self.serial), report, self.now, self.level))
            .flatten();
        match external {
            None => OrderAnswer::Refused { reasons: vec![Reason::Unknown(Field::Order)] },
            Some(_) if self.orders.len() >= ORDERS_MAX => {
                OrderAnswer::Refused { reasons: vec![Reason::Full] }
            }
            Some(order) => {
                let id = order.id;
                self.put_order_with(order, report.trades());
                OrderAnswer::Reported { order: id }
            }
        }
    }

    /// Returns whether a report is about an external order: the venue reports it with an id by which it can be found again, and
    /// it was not recorded here. An order of this cluster that is not in memory is in the history, with all its trades.
    fn may_be_external(&self, report: &Report) -> bool {
        let is_ours = match &report.order {
            OrderName::Id(_) => true,
            OrderName::Client(client) => self.tag == Some(client.tag) && client.epoch == self.epoch,
            OrderName::Venue(_) => false,
        };
        report.by == ReportSource::Venue && !is_ours && report.venue_order_ids().next().is_some()
    }

    /// Finds the order of a report by the name in the report, or by the venue's id, and only on its account and in its symbol.
    pub fn find_reported(&self, report: &Report) -> Option<&Row> {
        let named = match &report.order {
            OrderName::Id(id) => self.orders.get(*id),
            OrderName::Client(client) => self.by_client_order_id(*client),
            OrderName::Venue(_) => None,
        };
        let by_venue = |id: &VenueOrderId| {
            let name = (report.account.clone(), report.symbol.clone(), id.clone());
            self.orders.by_venue_order_id(&name)
        };
        let found = named.or_else(|| report.venue_order_ids().find_map(by_venue));
        found.filter(|row| row.matches(report))
    }

    fn weight_of_bots(&self, order: &Order) -> Weight {
        let account = self.trading.configuration.account(order.account());
        account.map_or(Weight::Hint, |account| account.bot_reports)
    }
}
