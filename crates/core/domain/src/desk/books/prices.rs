//! Takes the prices of venues and of reported fills, and values positions anew.
//!
//! A price moves limits, so its reach follows the trust in its source: the exchange's counts for all its
//! accounts, a trusted bot's for its own account, and an untrusted bot's for none. Below feature level 6 a
//! trusted bot's counted like the exchange's.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use planted::Bug;

use crate::desk::protection::{self, Event};
use crate::desk::{DeskMut, DeskView, order_store};
use crate::limits::{REPORTED_PRICE_BPS_MAX, TRADE_AHEAD_MS_MAX, TRADE_MS_MIN};
use crate::orders::report::{ReportSource, Weight};
use crate::orders::{Fact, Order, OrderId, Report};
use crate::trading::command::TradingAnswer;
use crate::trading::counters::LastTrade;
use crate::trading::incident::IgnoredPrice;
use crate::trading::{Market, MarketPrice, PositionKey, SwitchResult, Trading};
use crate::{Decimal, Symbol, VenueId, level};

/// Records one reading of a venue's prices as one valuation. Symbols outside the desk are left out,
/// unless they give a fee its price.
pub(crate) fn record_prices(
    desk: &mut DeskMut<'_>,
    venue: &VenueId,
    venue_ms: i64,
    prices: &BTreeMap<Symbol, Decimal>,
) -> TradingAnswer {
    if desk.trading.configuration.venue(venue).is_none() {
        return TradingAnswer::Unknown;
    }

    let is_outside = |symbol: &Symbol| desk.trading.configuration.instrument(venue, symbol).is_none();
    let prices_fees = desk.clock.level >= level::WHOLE_LOSSES && prices.keys().any(is_outside);
    let fee_symbols = if prices_fees { desk.trading.fee_symbols(venue) } else { BTreeSet::new() };

    let Trading { market_prices, configuration, .. } = &mut **desk.trading;
    for (symbol, &price) in prices {
        if configuration.instrument(venue, symbol).is_some() || fee_symbols.contains(symbol) {
            market_prices.insert((venue.clone(), symbol.clone()), MarketPrice { price, venue_ms });
        }
    }

    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    desk.trading.revalue(venue, prices.keys(), |_| None, desk.clock.level, wall_ms);
    desk.trading.convert_fees(wall_ms);

    for symbol in prices.keys() {
        activate_stops(desk, venue, symbol);
    }
    TradingAnswer::Switched(SwitchResult::Changed)
}

/// Records the price of one symbol.
pub(crate) fn record_price(
    desk: &mut DeskMut<'_>,
    venue: &VenueId,
    symbol: &Symbol,
    price: MarketPrice,
) -> TradingAnswer {
    let Trading { market_prices, configuration, .. } = &mut **desk.trading;
    let answer = market_prices.record(configuration, (venue.clone(), symbol.clone()), price);
    revalue(desk, venue, symbol, |_| None);
    activate_stops(desk, venue, symbol);
    answer
}

/// Activates the stops in a symbol whose activation price its new price has reached.
fn activate_stops(desk: &mut DeskMut<'_>, venue: &VenueId, symbol: &Symbol) {
    let mut reached = Vec::new();
    for account in desk.trading.configuration.accounts() {
        if account.venue == *venue && account.market() == Market::Linear {
            let open = desk.orders.open_in(&account.id, symbol);
            reached.extend(
                open.into_iter().filter(|order| protection::reaches_activation(desk.view(), order)).cloned(),
            );
        }
    }

    for row in reached {
        let mut stop = Order { is_activated: true, ..(*row).clone() };
        stop.changed(desk.clock.serial, desk.clock.now);
        order_store::put_order(desk, stop);
    }
}

/// Returns a report as it goes into its order: with the exchange's price in the place of a bot's that is
/// too far from it.
///
/// A slip of the decimal point would be a profit that lifts the loss limit, or a loss that stops the
/// account. The order keeps the corrected price, so that the fill is taken back at the price at which it
/// was counted, whatever the market does.
pub(super) fn screen_prices<'a>(
    desk: &mut DeskMut<'_>,
    order: &Order,
    report: &'a Report,
) -> Cow<'a, Report> {
    if desk.clock.level < level::RISK_RULES || report.by != ReportSource::Bot || report.trades().is_empty() {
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
            None => refute(desk, order.id, &position, fill.price),
        };
        fill.price = corrected.unwrap_or(fill.price);
    }
    Cow::Owned(Report { fact: Fact::Trades(trades), ..report.clone() })
}

/// Updates prices from the fills of a report, new or not, because the result must not depend on the order
/// of reports. `screened` is the same report after [`screen_prices`]. `is_news` is whether the
/// report has changed its order.
pub(super) fn take_prices(
    desk: &mut DeskMut<'_>,
    order: OrderId,
    report: &Report,
    screened: &Report,
    weight: Weight,
    is_news: bool,
) {
    let Some((last_key, last_fill)) = screened.trades().last() else { return };
    let order = desk.orders.get(order).expect("the order was just reported");
    let position = order.position_key();
    let last_price = order.as_counted(last_key, last_fill, desk.clock.level).price;
    let has_risk_rules = desk.clock.level >= level::RISK_RULES;

    if weight == Weight::Evidence {
        drop_future_trades(desk, report);
    }
    for ((key, fill), (_, kept)) in report.trades().iter().zip(screened.trades()) {
        // No price is taken from a bust, from a fill whose price was screened out, or from an untrusted
        // bot's report.
        if fill.is_bust || fill.price != kept.price || weight == Weight::Hint {
            continue;
        }

        let trade = dated(desk.view(), LastTrade::of(key, fill), report, is_news);
        let is_from_bot = has_risk_rules && report.by == ReportSource::Bot;
        let Trading { counters, configuration, .. } = &mut **desk.trading;
        // `observe_reported` sets the price for this account alone, and `observe` for the whole venue.
        // The planted bug is absent from the product.
        if is_from_bot && !planted::is_active(Bug::BotSetsAllPrices) {
            counters.observe_reported(configuration, (&report.account, &report.symbol), trade);
        } else {
            counters.observe(configuration, (&report.account, &report.symbol), trade);
        }
    }

    // Without any market price a position is valued at its own last fill: its profit would be unknown
    // otherwise.
    let Some(venue) =
        desk.trading.configuration.account(&report.account).map(|account| account.venue.clone())
    else {
        return;
    };
    // Below feature level 6 that fill values every position in the symbol.
    let fallback =
        |key: &PositionKey| (is_news && (!has_risk_rules || *key == position)).then_some(last_price);
    revalue(desk, &venue, &report.symbol, fallback);
}

/// Values a position that has got trades from the past. If it is new, it still has their price, while the
/// other positions in its symbol have the present one.
pub(super) fn revalue_after_late_trades(desk: &mut DeskMut<'_>, position: &PositionKey) {
    let configuration = desk.trading.configuration.clone();
    if let Some(account) = configuration.account(&position.account)
        && desk.clock.level >= level::JOURNAL
    {
        revalue(desk, &account.venue, &position.symbol, |_| None);
    }
}

/// Values the positions in a symbol at their market price, or without one at the price that `fallback`
/// returns.
pub(super) fn revalue(
    desk: &mut DeskMut<'_>,
    venue: &VenueId,
    symbol: &Symbol,
    fallback: impl Fn(&PositionKey) -> Option<Decimal>,
) {
    let wall_ms = desk.clock.wall_ms().unwrap_or_default();
    if desk.clock.level >= level::POSITIONS {
        desk.trading.revalue(venue, [symbol], fallback, desk.clock.level, wall_ms);
        desk.trading.convert_fees(wall_ms);
    }
}

/// Returns the exchange's price if it refutes one that a bot has reported, and records the incident.
fn refute(
    desk: &mut DeskMut<'_>,
    order: OrderId,
    position: &PositionKey,
    reported: Decimal,
) -> Option<Decimal> {
    let exchange =
        desk.trading.refuting_price(position, reported, desk.clock.wall_ms().unwrap_or_default())?;

    let price = IgnoredPrice { order, reported, exchange, at: desk.clock.now };
    protection::on(desk, Event::PriceIgnored { position, price });
    Some(exchange)
}

/// Dates a bot's fill that has no time in milliseconds by its first arrival. Otherwise it would outlast
/// all later fills, or none would count after it.
fn dated(desk: DeskView<'_>, trade: LastTrade, report: &Report, is_news: bool) -> LastTrade {
    let Some(now_ms) = arrival_ms(desk, report) else { return trade };
    if (TRADE_MS_MIN..=now_ms.saturating_add(TRADE_AHEAD_MS_MAX)).contains(&trade.venue_ms) {
        return trade;
    }

    // The first arrival has dated a repeated fill already, so the copy must lose against any other trade.
    LastTrade { venue_ms: if is_news { now_ms } else { i64::MIN }, ..trade }
}

/// Drops the last trades in a report's symbol that are from the future. A build before 0.3.0 may have
/// kept one.
fn drop_future_trades(desk: &mut DeskMut<'_>, report: &Report) {
    let has_trade = report.trades().iter().any(|(_, fill)| !fill.is_bust);
    let Some(now_ms) = arrival_ms(desk.view(), report).filter(|_| has_trade) else { return };

    let latest_ms = now_ms.saturating_add(TRADE_AHEAD_MS_MAX);
    let trades = &mut desk.trading.counters.last_trades;
    trades.retain(|(_, symbol), trade| *symbol != report.symbol || trade.venue_ms <= latest_ms);
}

/// Returns the wall time at which a bot's report has arrived; `None` for other reports, and while the
/// leader's clock is unknown.
fn arrival_ms(desk: DeskView<'_>, report: &Report) -> Option<i64> {
    desk.clock.wall_ms().filter(|_| is_dated(desk, report))
}

/// Returns whether the time at which a report arrives counts. It does for a bot's, which takes over an
/// orphaned order and dates a fill without a usable time.
pub(super) fn is_dated(desk: DeskView<'_>, report: &Report) -> bool {
    report.by == ReportSource::Bot && desk.clock.level >= level::BOT_REPORTS_ARE_DATED
}
