//! Reports: facts about orders from venues and bots, in terms that belong to no venue.
//!
//! A report must never claim more than is known: a timeout is [`Fact::Unknown`], and an order that is not
//! found gives no report until its absence is proven. A report is never refused because it is late, repeated
//! or contradictory. One without news changes nothing, and one that contradicts known facts is kept beside
//! them.
//!
//! One invalid field is enough to refuse the whole report.

use crate::limits::{NAME_BYTES_MAX, TRADES_PER_REPORT_MAX};
use crate::orders::amend_outcome::AmendOutcome;
use crate::orders::fill::{Fill, FillKey};
use crate::orders::forced_cause::ForcedCause;
use crate::orders::id::{ClientOrderId, OrderId};
use crate::orders::intent::{OrderType, PositionSide, Side, TimeInForce};
use crate::orders::reason::{Fault, Field, Reason};
pub use crate::orders::text::Text;
use crate::words::words;
use crate::{AccountId, Decimal, ExternalClientId, Serial, Symbol, VenueOrderId};

/// A *report* is one fact about one order, such as its status or some of its trades, from the venue or a bot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub account: AccountId,
    pub symbol: Symbol,
    pub order: OrderName,
    pub by: ReportSource,
    /// Time by the venue's clock in milliseconds since 1970, if it is known.
    pub venue_ms: Option<i64>,
    /// Venue's own id of the order, if it is known.
    pub venue_order_id: Option<VenueOrderId>,
    /// Client order id of the order, unless a cluster has made it. The log keeps it from feature level 7.
    pub client_id: Option<ExternalClientId>,
    /// Time at which the venue has created a Spot order that only the venue's id names. It tells the order
    /// from an earlier one with that id. The log keeps it from feature level 8.
    pub created_ms: Option<i64>,
    /// Terms of the order at the venue, if they are known.
    pub terms: Option<Terms>,
    pub fact: Fact,
}

/// Name of an order, within the account and the symbol of the report.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OrderName {
    Id(OrderId),
    Client(ClientOrderId),
    Venue(VenueOrderId),
}

/// Source of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReportSource {
    /// The venue in its answers to this cluster, or the cluster itself about what it did or did not send.
    Venue,
    /// A bot that talks to the venue itself.
    Bot,
}

/// Weight of a report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// Shown to clients, but settles nothing until the venue confirms it.
    #[default]
    Hint = 0,
    /// Counts as much as a report of the venue.
    Evidence = 1,
}

/// The *terms* of an order, such as its side, quantity and price, as its venue describes them. Where they
/// differ from the intent, the venue's terms are what is traded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Terms {
    pub side: Side,
    /// `None`: a type that [`OrderType`] does not have.
    pub order_type: Option<OrderType>,
    pub time_in_force: Option<TimeInForce>,
    pub quantity: Option<Decimal>,
    pub price: Option<Decimal>,
    pub position_side: PositionSide,
    pub conditions: Conditions,
}

/// Conditions under which the venue executes an order, with the meaning that they have in an intent. The log
/// keeps them from feature level 7.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Conditions {
    pub stop_price: Option<Decimal>,
    pub trailing_delta_bps: Option<u32>,
    pub reduce_only: bool,
    pub close_position: bool,
    pub price_protect: bool,
    pub expires_with_position: bool,
    pub expires_at_ms: Option<i64>,
}

/// Fact about an order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// The venue accepted the order, or answers that it has it already.
    Acknowledged,
    /// Status of the order at the venue, and how much of it is filled by now.
    Status { status: VenueStatus, cumulative: Decimal },
    /// Trades and busts.
    Trades(Vec<(FillKey, Fill)>),
    /// The venue answered the submission with a final rejection.
    Refused(Rejection),
    /// The submission was begun, and its outcome is unknown.
    Unknown(UnknownCause),
    /// It is proven that the venue never had the order and will never have it.
    Absent,
    /// The sender never began to send the order, and will not.
    NotSent,
    /// Same as [`Fact::NotSent`], with the cause.
    Withheld(Text),
    /// The venue no longer finds an open order that it once showed. Holds until the venue shows the order
    /// again.
    Forgotten,
    /// The external order is a leg of this order list, such as an OCO.
    Listed(VenueOrderId),
    /// Outcome of the cancel that was authorised under this serial.
    Cancel { cancel: Serial, outcome: CancelOutcome },
    /// Outcome of the amendment that was authorised under this serial.
    Amend { amendment: Serial, outcome: AmendOutcome },
    /// The stop has triggered, and the venue has placed an order for it under another id.
    Triggered,
    /// The stop has triggered, and the venue has refused its order for this reason, such as a lack of margin.
    TriggerFailed(Text),
    /// The order has left the book, all its trades are logged, and the venue no longer keeps how it was
    /// closed. Holds until the venue shows the order again.
    Ended,
    /// The venue itself has placed this external order, to close a position.
    Forced(ForcedCause),
    /// The trailing stop has reached its activation price, and follows the market.
    Activated,
}

/// Status of an order at its venue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VenueStatus {
    /// Resting or waiting, perhaps filled in part.
    Open,
    Filled,
    Canceled,
    /// Expired, with the venue's reason.
    Expired(Text),
    Rejected(Rejection),
}

/// Reason of a venue for rejecting an order or a cancel, in its own words.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rejection {
    pub code: Text,
    pub message: Text,
}

/// Reason why the outcome of a submission is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnknownCause {
    /// No answer came in time.
    Timeout = 0,
    /// The connection was closed before the answer was complete.
    Reset = 1,
    /// The venue failed, or answers that it does not know the outcome.
    ServerError = 2,
    /// The sender stopped, or was cut off, while it was sending.
    SenderLost = 3,
    /// The answer could not be understood.
    NotUnderstood = 4,
}

/// Outcome of a cancel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CancelOutcome {
    /// The cancel may have been carried out or not. It may be sent again.
    Unknown,
    /// The venue rejected the cancel. That shows nothing about the order: it may be filled, canceled before,
    /// or not there yet.
    Refused(Rejection),
    /// The order is canceled.
    Done,
}

impl Report {
    /// Returns every invalid field of the report, whatever order it is about.
    pub fn faults(&self) -> Vec<Reason> {
        let mut faults = Vec::new();
        let mut add_fault = |field, fault| faults.push(Reason::Invalid(field, fault));

        if let Some(Terms { quantity, price, .. }) = &self.terms {
            for (field, number) in [(Field::Quantity, quantity), (Field::Price, price)] {
                if number.is_some_and(|number| !number.is_positive()) {
                    add_fault(field, Fault::NotPositive);
                }
            }
        }

        match &self.fact {
            Fact::Status { cumulative, .. } if *cumulative < Decimal::ZERO => {
                add_fault(Field::Cumulative, Fault::Negative);
            }
            Fact::Trades(trades) if trades.is_empty() => add_fault(Field::Trades, Fault::Missing),
            Fact::Trades(trades) if trades.len() > TRADES_PER_REPORT_MAX => {
                let maximum = Decimal::from(TRADES_PER_REPORT_MAX as u64);
                add_fault(Field::Trades, Fault::AboveMaximum { maximum });
            }
            // Each field is named once, however many trades have the fault.
            Fact::Trades(trades) => {
                if trades.iter().any(|(_, fill)| !fill.quantity.is_positive()) {
                    add_fault(Field::Quantity, Fault::NotPositive);
                }
                if trades.iter().any(|(_, fill)| !fill.price.is_positive()) {
                    add_fault(Field::Price, Fault::NotPositive);
                }
            }
            _ => {}
        }

        faults
    }

    /// Returns an upper bound of the encoded size.
    pub fn bytes(&self) -> usize {
        let fact = match &self.fact {
            Fact::Trades(trades) => trades.iter().map(|(key, fill)| fill.encoded_bytes(key)).sum(),
            Fact::Status { status: VenueStatus::Expired(reason), .. }
            | Fact::Withheld(reason)
            | Fact::TriggerFailed(reason)
            | Fact::Amend { outcome: AmendOutcome::NotApplied(reason), .. } => reason.as_str().len(),
            Fact::Status { status: VenueStatus::Rejected(rejection), .. }
            | Fact::Refused(rejection)
            | Fact::Cancel { outcome: CancelOutcome::Refused(rejection), .. } => rejection.text_bytes(),
            Fact::Listed(id) => id.as_str().len(),
            _ => 0,
        };

        // Names of the order, its terms, numbers, and their framing.
        let fixed = 2 * NAME_BYTES_MAX + 256;
        let conditions = if self.has_conditions() { 64 } else { 0 };
        let client_id = self.client_id.as_ref().map_or(0, |id| id.as_str().len());
        self.account.as_str().len() + self.symbol.as_str().len() + fixed + conditions + client_id + fact
    }

    /// Returns whether the reported terms have any [`Conditions`].
    pub fn has_conditions(&self) -> bool {
        self.terms.as_ref().is_some_and(|terms| terms.conditions != Conditions::default())
    }

    /// Returns every id that the report has for the order at its venue: as its name, beside it, and in
    /// trades. Ids can repeat.
    pub fn venue_order_ids(&self) -> impl Iterator<Item = &VenueOrderId> {
        let as_name = if let OrderName::Venue(id) = &self.order { Some(id) } else { None };
        let in_trades = self.trades().iter().map(|(key, _)| &key.venue_order_id);
        as_name.into_iter().chain(&self.venue_order_id).chain(in_trades)
    }

    /// Returns whether the report has the venue's id of an order, and not only that of a stop.
    pub(crate) fn has_order_id(&self) -> bool {
        self.venue_order_ids().any(|id| id.as_stop().is_none())
    }

    /// Returns the reported trades and busts; none for any other fact.
    pub fn trades(&self) -> &[(FillKey, Fill)] {
        if let Fact::Trades(trades) = &self.fact { trades } else { &[] }
    }

    /// Returns the weight of the report. `bots` is the weight that the account gives to reports of its bots.
    pub fn weight(&self, bots: Weight) -> Weight {
        match self.by {
            ReportSource::Venue => Weight::Evidence,
            ReportSource::Bot => bots,
        }
    }
}

impl Fact {
    /// Returns whether a second report of this fact leaves the order as it is, whatever was reported in
    /// between. An open status does not: it overrules a later [`Fact::Forgotten`] or [`Fact::Ended`].
    pub fn is_idempotent(&self) -> bool {
        use VenueStatus::{Canceled, Expired, Filled};
        matches!(self, Self::Trades(_) | Self::Status { status: Filled | Canceled | Expired(_), .. })
    }
}

impl Rejection {
    /// Returns the length of its code and its message.
    pub(super) fn text_bytes(&self) -> usize {
        self.code.as_str().len() + self.message.as_str().len()
    }
}

words! {
    Weight {
        Hint => "hint",
        Evidence => "evidence",
    }
    UnknownCause {
        Timeout => "timeout",
        Reset => "reset",
        ServerError => "server_error",
        SenderLost => "sender_lost",
        NotUnderstood => "not_understood",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a bot's report of one fact, without terms.
    fn report(fact: Fact) -> Report {
        Report {
            account: "a".parse().unwrap(),
            symbol: "BTCUSDT".parse().unwrap(),
            order: OrderName::Id(OrderId(Serial(1))),
            by: ReportSource::Bot,
            venue_ms: None,
            venue_order_id: None,
            client_id: None,
            created_ms: None,
            terms: None,
            fact,
        }
    }

    #[test]
    fn invalid_report_fields_are_named() {
        let fault_messages =
            |report: Report| report.faults().iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let number = |text: &str| text.parse::<Decimal>().unwrap();
        let status = |cumulative| Fact::Status { status: VenueStatus::Open, cumulative };
        let trade = |quantity, price| {
            let key = FillKey { trade: "1".parse().unwrap(), venue_order_id: "1".parse().unwrap() };
            let fill = Fill {
                quantity: number(quantity),
                price: number(price),
                quote_quantity: None,
                is_bust: false,
                commission: None,
                maker: None,
                venue_ms: None,
                realized_profit: None,
            };
            (key, fill)
        };

        let mut with_invalid_terms = report(Fact::Acknowledged);
        with_invalid_terms.terms = Some(Terms {
            side: Side::Buy,
            order_type: None,
            time_in_force: None,
            quantity: Some(Decimal::ZERO),
            price: Some(number("-1")),
            position_side: PositionSide::Both,
            conditions: Default::default(),
        });

        // Each report, and the messages of its faults. A valid report has none.
        for (report, expected) in [
            (report(status(Decimal::ZERO)), ""),
            (report(status(number("-1"))), "filled_quantity must not be below zero"),
            (report(Fact::Trades(vec![trade("1", "1")])), ""),
            (report(Fact::Trades(vec![])), "trades is missing"),
            (
                report(Fact::Trades(vec![trade("1", "1"); TRADES_PER_REPORT_MAX + 1])),
                "trades must be at most 128",
            ),
            (
                report(Fact::Trades(vec![trade("0", "-1")])),
                "quantity must be above zero, price must be above zero",
            ),
            (with_invalid_terms, "quantity must be above zero, price must be above zero"),
        ] {
            assert_eq!(fault_messages(report), expected);
        }
    }
}
