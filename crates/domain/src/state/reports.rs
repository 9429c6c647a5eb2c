//! Applies reports about orders: finds the order, adds the evidence, and updates the last prices.
//!
//! A report about a known order is rejected only for invalid fields, never for what it says. A report of a venue about an unknown
//! order may create an external order.
//!
//! `State::apply` calls it for each report, which the API proposes for bots and the elected node for venues. An external order
//! beyond the limit of orders is refused.

use super::State;
use super::orders::refused;
use crate::limits::{ORDERS_MAX, TRADE_AHEAD_MS_MAX, TRADE_MS_MIN};
use crate::orders::OrderId;
use crate::orders::command::OrderAnswer;
use crate::orders::order::{Order, Origin, Sender};
use crate::orders::reason::{Field, Reason};
use crate::orders::report::{OrderName, Report, ReportSource, Weight};
use crate::orders::table::Row;
use crate::trading::counters::LastTrade;
use crate::{Answer, Lease, Refusal, VenueOrderId, level};

impl State {
    /// Applies a report. A report about an unknown order is rejected unless it creates an external one: only a venue knows orders
    /// that were not submitted here, so a bot's report never does.
    pub(super) fn report_order(&mut self, report: &Report) -> Result<Answer, Refusal> {
        let faults = report.faults();
        if !faults.is_empty() {
            return Ok(refused(faults));
        }
        let known = self.find_reported(report).map(|row| (**row).clone());
        let (mut weight, mut is_news) = (Weight::Evidence, true);
        let answer = match known {
            Some(mut order) => {
                let (id, bots) = (order.id, self.weight_of_bots(&order));
                weight = report.weight(bots);
                let adopts = self.is_dated(report) && self.is_orphaned(&order) && self.has_holder(&order);
                is_news = order.report(report, bots, self.serial, self.now, self.level);
                if adopts {
                    order.changed(self.serial, self.now);
                }
                if is_news || adopts {
                    if self.level() >= level::SHOWN_IS_NOT_ABSENT {
                        order.adopt();
                    }
                    self.put_order_with(order, report.trades());
                }
                OrderAnswer::Reported { order: id }
            }
            None => self.report_of_external(report),
        };
        if let (OrderAnswer::Reported { .. }, Some((_, fill))) = (&answer, report.trades().last()) {
            if weight == Weight::Evidence {
                self.observe(report, is_news);
            }
            if let Some(venue) =
                self.trading.configuration.account(&report.account).map(|it| it.venue.clone())
            {
                self.revalue(&venue, &report.symbol, is_news.then_some(fill.price));
            }
        }
        Ok(Answer::Order(Box::new(answer)))
    }

    /// Returns whether nobody follows an open order of a direct account: its bot has lost the lease, and the next holder has not
    /// reported it.
    pub fn is_orphaned(&self, order: &Order) -> bool {
        let Some(intent) = order.intent().filter(|_| order.is_sent_by(Sender::Bot)) else { return false };
        let is_adopted = |lease: Lease| lease.token == intent.token || order.revision > lease.token.serial();
        self.level >= level::BOT_REPORTS_ARE_DATED
            && !self.lease_of(&intent.lease).is_some_and(is_adopted)
            && self.trading.configuration.account(&intent.account).is_some_and(|it| !it.is_followed())
            && order.evidence().is_alive()
            && order.is_open()
    }

    fn has_holder(&self, order: &Order) -> bool {
        order.intent().is_some_and(|intent| self.lease_of(&intent.lease).is_some())
    }

    /// Returns whether the time at which a report arrives counts.
    fn is_dated(&self, report: &Report) -> bool {
        report.by == ReportSource::Bot && self.level >= level::BOT_REPORTS_ARE_DATED
    }

    /// Updates last prices from a report, new or not, because the result must not depend on the order of reports. A hint moves no
    /// price that other orders are checked against.
    ///
    /// A bot's fill without a time in milliseconds counts from its first arrival. Otherwise it would outlast all later fills, or
    /// none would count after it.
    fn observe(&mut self, report: &Report, is_news: bool) {
        let arrived_ms = self.wall_ms().filter(|_| self.is_dated(report));
        let Self { trading, trading_touched, .. } = self;
        for (key, fill) in report.trades().iter().filter(|(_, fill)| !fill.is_bust) {
            let mut seen = LastTrade::of(key, fill);
            if let Some(now_ms) = arrived_ms {
                let usable = TRADE_MS_MIN..=now_ms.saturating_add(TRADE_AHEAD_MS_MAX);
                // A build before 0.3.0 may have kept a trade from the future.
                trading
                    .counters
                    .last_trades
                    .retain(|(_, symbol), it| *symbol != report.symbol || it.venue_ms <= *usable.end());
                if !usable.contains(&seen.venue_ms) {
                    seen.venue_ms = if is_news { now_ms } else { i64::MIN };
                }
            }
            trading.counters.observe(&trading.configuration, (&report.account, &report.symbol), seen);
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
            Some(mut order) => {
                let id = order.id;
                if let (Origin::External { restored, .. }, OrderName::Client(client)) =
                    (&mut order.origin, &report.order)
                {
                    *restored = Some(*client)
                        .filter(|it| self.tag == Some(it.tag) && self.level >= level::EXTERNAL_ORIGINS);
                }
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
