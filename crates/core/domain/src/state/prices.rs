//! Takes the prices of reported fills, and values positions anew.
//!
//! A price moves limits, so its reach follows the trust in its source: the exchange's counts for all its
//! accounts, a trusted bot's for its own account, and an untrusted bot's for none. Below feature level 6 a
//! trusted bot's counted like the exchange's.

use std::borrow::Cow;
use std::collections::BTreeMap;

use planted::Bug;

use super::State;
use crate::limits::{REPORTED_PRICE_BPS_MAX, TRADE_AHEAD_MS_MAX, TRADE_MS_MIN};
use crate::orders::id::OrderId;
use crate::orders::order::Order;
use crate::orders::report::{Fact, Report, ReportSource, Weight};
use crate::trading::command::TradingAnswer;
use crate::trading::counters::LastTrade;
use crate::trading::incident::IgnoredPrice;
use crate::trading::{MarketPrice, PositionKey, SwitchResult, Trading};
use crate::{Decimal, Symbol, VenueId, level};

impl State {
    /// Returns a report as it goes into its order: with the exchange's price in the place of a bot's that is
    /// too far from it.
    ///
    /// A slip of the decimal point would be a profit that lifts the loss limit, or a loss that stops the
    /// account. The order keeps the corrected price, so that the fill is taken back at the price at which it
    /// was counted, whatever the market does.
    pub(super) fn screen_prices<'a>(&mut self, order: &Order, report: &'a Report) -> Cow<'a, Report> {
        if self.level < level::RISK_RULES || report.by != ReportSource::Bot || report.trades().is_empty() {
            return Cow::Borrowed(report);
        }

        let position = order.position_key();
        let evidence = order.evidence();
        let mut trades = report.trades().to_vec();
        for (key, fill) in &mut trades {
            // A known fill was judged when it first came. The market may have moved since, and a repetition
            // must change nothing.
            let corrected = match order.hints.fills.get(key).or(evidence.fills.get(key)) {
                // `bound` is `Some` only if the reported price is too far from the known one.
                Some(known) => known.price.bound(fill.price, REPORTED_PRICE_BPS_MAX).map(|_| known.price),
                None => self.refute(order.id, &position, fill.price),
            };
            fill.price = corrected.unwrap_or(fill.price);
        }
        Cow::Owned(Report { fact: Fact::Trades(trades), ..report.clone() })
    }

    /// Updates prices from the fills of a report, new or not, because the result must not depend on the order
    /// of reports. `screened` is the same report after [`Self::screen_prices`]. `is_news` is whether the
    /// report has changed its order.
    pub(super) fn take_prices(
        &mut self,
        order: OrderId,
        report: &Report,
        screened: &Report,
        weight: Weight,
        is_news: bool,
    ) {
        let Some((last_key, last_fill)) = screened.trades().last() else { return };
        let order = self.orders.get(order).expect("the order was just reported");
        let position = order.position_key();
        let last_price = order.as_counted(last_key, last_fill, self.level).price;
        let has_risk_rules = self.level >= level::RISK_RULES;

        if weight == Weight::Evidence {
            self.drop_future_trades(report);
        }
        for ((key, fill), (_, kept)) in report.trades().iter().zip(screened.trades()) {
            // No price is taken from a bust, from a fill whose price was screened out, or from an untrusted
            // bot's report.
            if fill.is_bust || fill.price != kept.price || weight == Weight::Hint {
                continue;
            }

            let trade = self.dated(LastTrade::of(key, fill), report, is_news);
            let is_from_bot = has_risk_rules && report.by == ReportSource::Bot;
            let Trading { counters, configuration, .. } = &mut self.trading;
            // `observe_reported` sets the price for this account alone, and `observe` for the whole venue.
            // The planted bug is absent from the product.
            if is_from_bot && !planted::is_active(Bug::BotSetsAllPrices) {
                counters.observe_reported(configuration, (&report.account, &report.symbol), trade);
            } else {
                counters.observe(configuration, (&report.account, &report.symbol), trade);
            }
            self.trading_touched.records = true;
        }

        // Without any market price a position is valued at its own last fill: its profit would be unknown
        // otherwise.
        let Some(venue) =
            self.trading.configuration.account(&report.account).map(|account| account.venue.clone())
        else {
            return;
        };
        // Below feature level 6 that fill values every position in the symbol.
        let fallback =
            |key: &PositionKey| (is_news && (!has_risk_rules || *key == position)).then_some(last_price);
        self.revalue(&venue, &report.symbol, fallback);
    }

    /// Records one reading of a venue's prices as one valuation. Symbols outside the desk are left out.
    pub(super) fn record_prices(
        &mut self,
        venue: &VenueId,
        venue_ms: i64,
        prices: &BTreeMap<Symbol, Decimal>,
    ) -> TradingAnswer {
        let Trading { market_prices, configuration, .. } = &mut self.trading;
        if configuration.venue(venue).is_none() {
            return TradingAnswer::Unknown;
        }

        for (symbol, &price) in prices {
            market_prices.record(
                configuration,
                (venue.clone(), symbol.clone()),
                MarketPrice { price, venue_ms },
            );
        }

        let wall_ms = self.wall_ms().unwrap_or_default();
        self.trading.revalue(venue, prices.keys(), |_| None, self.level, wall_ms);
        self.trading.convert_fees(wall_ms);

        for symbol in prices.keys() {
            self.activate_stops(venue, symbol);
        }
        TradingAnswer::Switched(SwitchResult::Changed)
    }

    /// Values the positions in a symbol at their market price, or without one at the price that `fallback`
    /// returns.
    pub(super) fn revalue(
        &mut self,
        venue: &VenueId,
        symbol: &Symbol,
        fallback: impl Fn(&PositionKey) -> Option<Decimal>,
    ) {
        let wall_ms = self.wall_ms().unwrap_or_default();
        if self.level >= level::POSITIONS {
            self.trading.revalue(venue, [symbol], fallback, self.level, wall_ms);
            self.trading.convert_fees(wall_ms);
        }
    }

    /// Returns the exchange's price if it refutes one that a bot has reported, and records the incident.
    fn refute(&mut self, order: OrderId, position: &PositionKey, reported: Decimal) -> Option<Decimal> {
        let exchange = self.trading.refuting_price(position, reported, self.wall_ms().unwrap_or_default())?;

        let ignored = IgnoredPrice { order, reported, exchange, at: self.now };
        self.change_incidents(position.clone(), |incidents| incidents.ignored_price = Some(ignored));
        Some(exchange)
    }

    /// Dates a bot's fill that has no time in milliseconds by its first arrival. Otherwise it would outlast
    /// all later fills, or none would count after it.
    fn dated(&self, trade: LastTrade, report: &Report, is_news: bool) -> LastTrade {
        let Some(now_ms) = self.arrival_ms(report) else { return trade };
        if (TRADE_MS_MIN..=now_ms.saturating_add(TRADE_AHEAD_MS_MAX)).contains(&trade.venue_ms) {
            return trade;
        }

        // The first arrival has dated a repeated fill already, so the copy must lose against any other trade.
        LastTrade { venue_ms: if is_news { now_ms } else { i64::MIN }, ..trade }
    }

    /// Drops the last trades in a report's symbol that are from the future. A build before 0.3.0 may have
    /// kept one.
    fn drop_future_trades(&mut self, report: &Report) {
        let has_trade = report.trades().iter().any(|(_, fill)| !fill.is_bust);
        let Some(now_ms) = self.arrival_ms(report).filter(|_| has_trade) else { return };

        let latest_ms = now_ms.saturating_add(TRADE_AHEAD_MS_MAX);
        let trades = &mut self.trading.counters.last_trades;
        trades.retain(|(_, symbol), trade| *symbol != report.symbol || trade.venue_ms <= latest_ms);
        self.trading_touched.records = true;
    }

    /// Returns the wall time at which a bot's report has arrived; `None` for other reports, and while the
    /// leader's clock is unknown.
    fn arrival_ms(&self, report: &Report) -> Option<i64> {
        self.wall_ms().filter(|_| self.is_dated(report))
    }
}
