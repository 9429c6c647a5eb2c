//! Effect of a report on the model, by the trust in its source.
//!
//! The exchange is always trusted, and a bot only on `Account::Trusted`. A trade can be reported twice by
//! each source, in any order, and must be booked once.

use std::collections::BTreeMap;

use super::Model;
use super::orders::{Order, Orders};
use crate::step::{Fact, FeeAsset, Report, Source, Trade};
use crate::terms::{Account, Amount, Label, Place, Side};

/// Trades in the books, by order and time.
pub(crate) type Journal = BTreeMap<(Label, i64), Entry>;

/// Trade as it is booked.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    trade: Trade,
    /// Whether a trusted source has reported it.
    is_confirmed: bool,
    is_reported_by_bot: bool,
}

/// Reason for which a report must be refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    WrongSymbol,
    OnGatewayAccount,
    AbsurdFee,
}

/// Way in which a trade entered the books.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Booking {
    AsReported,
    /// The exchange's price has taken the place of the reported one.
    Refuted,
    /// Both the exchange and an untrusted bot have now reported it, and the exchange's word counts.
    SecondSource,
    /// The exchange has added the amount that it booked.
    AmountAdded,
    Repeated,
}

impl Model {
    /// Returns why the state machine must refuse a report; `None` if it must accept it.
    pub(crate) fn defect_of(&self, report: &Report) -> Option<Defect> {
        let account = self.orders[report.order].place.account;

        // An untrusted bot's fee in the base asset above a tenth of the fill is taken for a mistake in the
        // asset or the amount.
        let has_absurd_fee =
            matches!(report.fact, Fact::Trade(trade) if 10 * trade.fee_in(FeeAsset::Base) > trade.quantity);

        match report.source {
            Source::Exchange => None,
            Source::Bot if report.has_wrong_symbol => Some(Defect::WrongSymbol),
            Source::Bot if account == Account::Main => Some(Defect::OnGatewayAccount),
            Source::Bot => (has_absurd_fee && !self.is_trusted(report)).then_some(Defect::AbsurdFee),
        }
    }

    /// Returns whether a report counts like the exchange's. Trust is a setting of the account, and ends with
    /// it.
    pub(crate) fn is_trusted(&self, report: &Report) -> bool {
        let account = self.orders[report.order].place.account;
        report.source == Source::Exchange
            || account == Account::Trusted && self.desk.accounts.contains(&account)
    }

    /// Follows a report without a defect. Returns how its trade was booked, if it has one.
    pub(crate) fn report(&mut self, report: &Report) -> Option<Booking> {
        let is_trusted = self.is_trusted(report);
        let before = self.orders[report.order];
        let was_closed = before.is_closed;
        let booking = match report.fact {
            Fact::Trade(trade) => Some(self.trade(report, trade, is_trusted)),
            _ => None,
        };
        self.orders.change(report.order, |order| order.learn(report.fact, is_trusted));

        // When a strategy's sale is complete, the amount by which it has exceeded the position can be fees.
        let order = self.orders[report.order];
        let is_settled = |order: &Order| {
            let is_disputed = order.booked != order.confirmed
                || order.has_disputed_trade
                || order.is_reported_unplaced && order.is_shown;
            order.is_closed && order.remaining() == 0 && !is_disputed
        };
        let is_sale = order.side == Side::Sell && order.place.strategy.is_some();
        if is_sale && is_settled(&order) && !is_settled(&before) && self.is_under_protection(order.place) {
            let sold_with_allowance = if self.sells_only_own_coins(order.place) { 0 } else { order.booked };
            if order.booked > 0 || !self.has_safe_defaults {
                self.books.write_off_fees(order.place, sold_with_allowance);
            }
            self.end_incidents_if_closed(order.place);
        }

        // The cancel of a conditional replacement stands or falls with the new order.
        if let Some(old) = order.conditional_on.filter(|_| order.is_shown || order.is_closed && !was_closed) {
            self.orders.change_legs(old, |old| {
                old.has_firm_cancel |= order.is_shown;
                old.is_being_replaced = false;
                old.has_failed_replacement |= !order.is_shown;
            });
        }
        booking
    }

    /// Books a reported trade, or corrects an earlier version of it, and takes its price. Returns which of
    /// these happened.
    fn trade(&mut self, report: &Report, reported: Trade, is_trusted: bool) -> Booking {
        let Order { label, place, side, .. } = self.orders[report.order];
        let is_from_bot = report.source == Source::Bot;
        let known = self.journal.get(&(label, reported.at_ms)).copied();

        // Choose the version of the trade that counts. The exchange's beats a bot's, and a bot's price that
        // is far off the market is replaced.
        let refuting = self.prices.refuting(place.symbol, reported.price, self.now_ms);
        let refuting = refuting.filter(|_| is_from_bot && self.desk.describes(place));
        let (booking, trade) = match (known, refuting) {
            (None, None) => (Booking::AsReported, reported),
            (None, Some(price)) => (Booking::Refuted, Trade { price, ..reported }),
            (Some(known), _) if !is_from_bot && !known.is_confirmed => (Booking::SecondSource, reported),
            (Some(known), _) if is_from_bot && !known.is_reported_by_bot => {
                (Booking::SecondSource, known.trade)
            }
            // `None` is less than any `Some`, so this matches the first report that has the amount.
            (Some(known), _) if known.trade.amount < reported.amount => (Booking::AmountAdded, reported),
            (Some(known), _) => (Booking::Repeated, known.trade),
        };

        // Put it into the books, in the place of an earlier version. A booking with −1 takes that version
        // back.
        let was_confirmed = known.is_some_and(|known| known.is_confirmed);
        let is_reported_by_bot = is_from_bot || known.is_some_and(|known| known.is_reported_by_bot);
        let entry = Entry { trade, is_confirmed: is_trusted || was_confirmed, is_reported_by_bot };
        self.journal.insert((label, trade.at_ms), entry);
        let is_correction = !is_from_bot && booking != Booking::Repeated;
        if known.is_none() || is_correction {
            let position_before = self.books.position(place);
            if let Some(known) = known {
                self.books.book(&self.desk, (place, side), &known.trade, -1);
            }
            self.books.book(&self.desk, (place, side), &trade, 1);

            let bought = self.books.position(place) - position_before;
            match (place.strategy, side) {
                (None, Side::Sell) if bought != 0 => {
                    let later = |place| bought_since(&self.journal, &self.orders, place, trade.at_ms);
                    self.doubts.sell_by_hand(
                        (&self.books, &self.orders),
                        place,
                        (-bought, trade.at_ms),
                        later,
                    );
                }
                (Some(_), Side::Buy) if known.is_none() => {
                    self.doubts.buy(&self.books, place, trade.quantity, trade.at_ms)
                }
                (Some(_), Side::Sell) if known.is_none() => {
                    self.doubts.sell(&self.books, &self.orders[label], trade.quantity)
                }
                _ => {}
            }
            self.end_incidents_if_closed(place);
        }
        let terms = |trade: &Trade| (trade.quantity, trade.price, trade.fee, trade.fee_asset);
        let credible = Trade { price: refuting.unwrap_or(reported.price), ..reported };
        let differs = |known: Entry| ![terms(&reported), terms(&credible)].contains(&terms(&known.trade));
        self.orders.change(label, |order| {
            order.has_disputed_trade |= known.is_some_and(differs);
            order.booked += if known.is_none() { trade.quantity } else { 0 };
            order.confirmed += if is_trusted && !was_confirmed { trade.quantity } else { 0 };
        });

        // Take its price as far as its source is trusted.
        if booking == Booking::Refuted {
            self.incidents.entry(place).or_default().price_ignored_ms = Some(self.now_ms);
        }
        if self.desk.describes(place) && is_trusted && trade.price == reported.price {
            match report.source {
                Source::Exchange => self.prices.record_from_exchange(place.symbol, trade.at_ms, trade.price),
                Source::Bot => self.prices.record_from_trusted_bot(place.symbol, trade.at_ms, trade.price),
            }
        }
        if self.desk.accounts.contains(&place.account) {
            let own_fill = (booking != Booking::Repeated).then_some((place, trade.price));
            self.books.revalue(&self.desk, &self.prices, place.symbol, own_fill);
        }
        booking
    }
}

/// Returns the coins of a position that were bought after a time, and are still held.
fn bought_since(journal: &Journal, orders: &Orders, place: Place, since_ms: i64) -> Amount {
    let later =
        journal.iter().filter(|((label, at_ms), _)| orders[*label].place == place && *at_ms > since_ms);
    let mut changes = Vec::from_iter(later.map(|((label, at_ms), Entry { trade, .. })| {
        (*at_ms, orders[*label].side.sign() * trade.quantity - trade.fee_in(FeeAsset::Base))
    }));

    changes.sort_unstable();
    changes.into_iter().fold(0, |held, (_, change)| (held + change).max(0))
}

impl Order {
    /// Records a reported fact. Only a trusted source can confirm or close the order.
    fn learn(&mut self, fact: Fact, is_trusted: bool) {
        let (is_shown, is_closed, announced) = match fact {
            Fact::Acknowledged | Fact::Trade(_) => (true, false, 0),
            Fact::Filled { filled } | Fact::Canceled { filled } => (true, true, filled),
            Fact::Rejected | Fact::NotSent => (false, true, 0),
        };

        self.announced = self.announced.max(announced);
        if is_trusted {
            self.is_shown |= is_shown;

            // The quantity of a buy by amount is an estimate, so its fills cannot show that it is complete.
            let is_filled = self.confirmed >= self.quantity && !self.is_by_amount;
            self.is_closed |= is_closed || is_filled;
        } else {
            self.is_reported_closed |= is_closed;
            self.is_reported_canceled |= matches!(fact, Fact::Canceled { .. });
            self.is_reported_unplaced |= !is_shown;
        }
    }
}
