//! Conversions of reports: facts about an order from a venue or a bot.
//!
//! A report names an order and has one `Fact`, such as a status, trades or the outcome of a cancel. Its
//! `Terms` are side, type, quantity and price as the exchange describes them.

use domain::Serial;
use domain::orders::external::ForcedCause;
use domain::orders::fill::{Commission, Fill, FillKey};
use domain::orders::report::{
    CancelOutcome, Conditions, Fact, OrderName, Rejection, Report, ReportSource, Terms, Text, UnknownCause,
    VenueStatus,
};
use lean_string::ToLeanString;

use crate::error::{enum_of, required_field};
use crate::order::client_order_id_of;
use crate::order::{
    decimal_of, decimal_option_of, decimal_text, order_of, parse_stored, parse_stored_option,
};
use crate::stored::{Stored, stored, stored_enum};
use crate::{DecodeError, log};

stored_enum! {
    ReportSource as Witness { Venue, Bot }
    ForcedCause as ForcedCause { Liquidation, Adl, Settlement }
    UnknownCause as UnknownCause { Timeout, Reset, ServerError, SenderLost, NotUnderstood }
}

impl From<&Report> for log::Report {
    fn from(report: &Report) -> Self {
        use log::report::Order;
        let Report {
            account,
            symbol,
            order,
            by,
            venue_ms,
            venue_order_id,
            client_id,
            created_ms,
            terms,
            fact,
        } = report;
        let order = match order {
            OrderName::Id(order) => Order::Id(order.0.0),
            OrderName::Client(client) => Order::ClientOrderId(client.to_lean_string()),
            OrderName::Venue(venue) => Order::VenueName(venue.to_lean_string()),
        };
        Self {
            account: account.as_str().into(),
            symbol: symbol.as_str().into(),
            order: Some(order),
            by: log::Witness::from(*by).into(),
            venue_ms: *venue_ms,
            venue_order_id: venue_order_id.as_ref().map(ToLeanString::to_lean_string),
            external_client_id: client_id.as_ref().map(ToLeanString::to_lean_string),
            created_ms: *created_ms,
            terms: terms.as_ref().map(Into::into),
            fact: Some(fact.into()),
        }
    }
}

impl TryFrom<log::Report> for Report {
    type Error = DecodeError;

    fn try_from(report: log::Report) -> Result<Self, DecodeError> {
        use log::report::Order;
        let log::Report {
            account,
            symbol,
            order,
            by,
            venue_ms,
            venue_order_id,
            external_client_id,
            created_ms,
            terms,
            fact,
        } = report;
        let order = match required_field("Report.order", order)? {
            Order::Id(order) => OrderName::Id(order_of(order)),
            Order::ClientOrderId(client) => {
                OrderName::Client(client_order_id_of("Report.client_order_id", &client)?)
            }
            Order::VenueName(venue) => OrderName::Venue(parse_stored("Report.venue_name", &venue)?),
        };
        Ok(Self {
            account: parse_stored("Report.account", &account)?,
            symbol: parse_stored("Report.symbol", &symbol)?,
            order,
            by: enum_of::<log::Witness>("Report.by", by)?.try_into()?,
            venue_ms,
            venue_order_id: parse_stored_option("Report.venue_order_id", venue_order_id)?,
            client_id: parse_stored_option("Report.external_client_id", external_client_id)?,
            created_ms,
            terms: terms.map(TryInto::try_into).transpose()?,
            fact: required_field("Report.fact", fact)?.try_into()?,
        })
    }
}

impl From<&Fact> for log::report::Fact {
    fn from(fact: &Fact) -> Self {
        match fact {
            Fact::Acknowledged => Self::Acknowledged(log::Acknowledged {}),
            Fact::Status { status, cumulative } => Self::Status(log::Status {
                status: Some(status.into()),
                cumulative: decimal_text(cumulative),
            }),
            Fact::Trades(trades) => Self::Trades(log::Trades {
                trades: trades.iter().map(|(key, fill)| trade(key, fill)).collect(),
            }),
            Fact::Refused(rejection) => Self::Refused(rejection.into()),
            Fact::Unknown(cause) => Self::Unknown(log::UnknownCause::from(*cause).into()),
            Fact::Absent => Self::Absent(log::Absent {}),
            Fact::NotSent => Self::NotSent(log::NotSent {}),
            Fact::Withheld(cause) => Self::Withheld(cause.to_lean_string()),
            Fact::Forgotten => Self::Forgotten(log::Plain {}),
            Fact::Listed(list) => Self::Listed(list.to_lean_string()),
            Fact::Amend { amendment, outcome } => {
                Self::Amend(log::AmendFact { amendment: amendment.0, outcome: Some(outcome.into()) })
            }
            Fact::Triggered => Self::Triggered(log::Plain {}),
            Fact::TriggerFailed(reason) => Self::TriggerFailed(reason.to_lean_string()),
            Fact::Ended => Self::Ended(log::Plain {}),
            Fact::Activated => Self::Activated(log::Plain {}),
            Fact::Forced(cause) => Self::Forced(log::ForcedCause::from(*cause).into()),
            Fact::Cancel { cancel, outcome } => {
                use log::cancel_fact::Outcome;
                let outcome = match outcome {
                    CancelOutcome::Unknown => Outcome::Unknown(log::CancelUnknown {}),
                    CancelOutcome::Refused(rejection) => Outcome::Refused(rejection.into()),
                    CancelOutcome::Done => Outcome::Done(log::CancelDone {}),
                };
                Self::Cancel(log::CancelFact { cancel: cancel.0, outcome: Some(outcome) })
            }
        }
    }
}

impl TryFrom<log::report::Fact> for Fact {
    type Error = DecodeError;

    fn try_from(fact: log::report::Fact) -> Result<Self, DecodeError> {
        use log::report::Fact as Kind;
        Ok(match fact {
            Kind::Acknowledged(log::Acknowledged {}) => Self::Acknowledged,
            Kind::Status(log::Status { status, cumulative }) => Self::Status {
                status: required_field("Status.status", status)?.into(),
                cumulative: decimal_of("Status.cumulative", &cumulative)?,
            },
            Kind::Trades(log::Trades { trades }) => {
                Self::Trades(trades.into_iter().map(trade_of).collect::<Result<_, _>>()?)
            }
            Kind::Refused(rejection) => Self::Refused(rejection.into()),
            Kind::Unknown(cause) => {
                Self::Unknown(enum_of::<log::UnknownCause>("Report.unknown", cause)?.try_into()?)
            }
            Kind::Absent(log::Absent {}) => Self::Absent,
            Kind::NotSent(log::NotSent {}) => Self::NotSent,
            Kind::Withheld(cause) => Self::Withheld(Text::new(&cause)),
            Kind::Forgotten(log::Plain {}) => Self::Forgotten,
            Kind::Listed(list) => Self::Listed(parse_stored("Report.listed", &list)?),
            Kind::Amend(log::AmendFact { amendment, outcome }) => Self::Amend {
                amendment: Serial(amendment),
                outcome: required_field("AmendFact.outcome", outcome)?.try_into()?,
            },
            Kind::Triggered(log::Plain {}) => Self::Triggered,
            Kind::TriggerFailed(reason) => Self::TriggerFailed(Text::new(&reason)),
            Kind::Ended(log::Plain {}) => Self::Ended,
            Kind::Activated(log::Plain {}) => Self::Activated,
            Kind::Forced(cause) => {
                Self::Forced(enum_of::<log::ForcedCause>("Report.forced", cause)?.try_into()?)
            }
            Kind::Cancel(log::CancelFact { cancel, outcome }) => {
                use log::cancel_fact::Outcome;
                let outcome = match required_field("CancelFact.outcome", outcome)? {
                    Outcome::Unknown(log::CancelUnknown {}) => CancelOutcome::Unknown,
                    Outcome::Refused(rejection) => CancelOutcome::Refused(rejection.into()),
                    Outcome::Done(log::CancelDone {}) => CancelOutcome::Done,
                };
                Self::Cancel { cancel: Serial(cancel), outcome }
            }
        })
    }
}

impl From<&VenueStatus> for log::status::Status {
    fn from(status: &VenueStatus) -> Self {
        match status {
            VenueStatus::Open => Self::Open(log::Open {}),
            VenueStatus::Filled => Self::Filled(log::Filled {}),
            VenueStatus::Canceled => Self::Canceled(log::Canceled {}),
            VenueStatus::Expired(reason) => Self::Expired(reason.as_str().into()),
            VenueStatus::Rejected(rejection) => Self::Rejected(rejection.into()),
        }
    }
}

impl From<log::status::Status> for VenueStatus {
    fn from(status: log::status::Status) -> Self {
        use log::status::Status;
        match status {
            Status::Open(log::Open {}) => Self::Open,
            Status::Filled(log::Filled {}) => Self::Filled,
            Status::Canceled(log::Canceled {}) => Self::Canceled,
            Status::Expired(reason) => Self::Expired(Text::new(&reason)),
            Status::Rejected(rejection) => Self::Rejected(rejection.into()),
        }
    }
}

impl From<&Rejection> for log::Rejection {
    fn from(Rejection { code, message }: &Rejection) -> Self {
        Self { code: code.as_str().into(), message: message.as_str().into() }
    }
}

impl From<log::Rejection> for Rejection {
    fn from(log::Rejection { code, message }: log::Rejection) -> Self {
        Self { code: Text::new(&code), message: Text::new(&message) }
    }
}

impl From<&Terms> for log::Terms {
    fn from(terms: &Terms) -> Self {
        let Terms { side, order_type, time_in_force, quantity, price, position_side, conditions } = terms;
        let Conditions {
            stop_price,
            trailing_delta_bps,
            reduce_only,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
        } = *conditions;
        Self {
            side: log::OrderSide::from(*side).into(),
            order_type: order_type.store(),
            time_in_force: time_in_force.store(),
            quantity: quantity.as_ref().map(decimal_text),
            price: price.as_ref().map(decimal_text),
            position_side: position_side.store(),
            stop_price: stop_price.as_ref().map(decimal_text),
            trailing_delta_bps,
            reduce_only,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
        }
    }
}

impl TryFrom<log::Terms> for Terms {
    type Error = DecodeError;

    fn try_from(terms: log::Terms) -> Result<Self, DecodeError> {
        let log::Terms {
            side,
            order_type,
            time_in_force,
            quantity,
            price,
            position_side,
            stop_price,
            trailing_delta_bps,
            reduce_only,
            close_position,
            price_protect,
            expires_with_position,
            expires_at_ms,
        } = terms;
        let stop_price = decimal_option_of("Terms.stop_price", stop_price)?;
        Ok(Self {
            side: enum_of::<log::OrderSide>("Terms.side", side)?.try_into()?,
            order_type: Stored::load("Terms.order_type", order_type)?,
            time_in_force: Stored::load("Terms.time_in_force", time_in_force)?,
            quantity: decimal_option_of("Terms.quantity", quantity)?,
            price: decimal_option_of("Terms.price", price)?,
            position_side: Stored::load("Terms.position_side", position_side)?,
            conditions: Conditions {
                stop_price,
                trailing_delta_bps,
                reduce_only,
                close_position,
                price_protect,
                expires_with_position,
                expires_at_ms,
            },
        })
    }
}

/// Encodes one fill with its key: the id of the trade, and that of the order at the venue.
pub(crate) fn trade(key: &FillKey, fill: &Fill) -> log::Trade {
    let FillKey { trade, venue_order_id } = key;
    let Fill { quantity, price, quote_quantity, realized_profit, is_bust, commission, maker, venue_ms } =
        fill;
    log::Trade {
        trade: trade.as_str().into(),
        venue_order_id: venue_order_id.as_str().into(),
        quantity: decimal_text(quantity),
        price: decimal_text(price),
        quote_quantity: quote_quantity.as_ref().map(decimal_text),
        realized_profit: realized_profit.as_ref().map(decimal_text),
        is_bust: *is_bust,
        commission: commission.store(),
        maker: *maker,
        venue_ms: *venue_ms,
    }
}

pub(crate) fn trade_of(trade: log::Trade) -> Result<(FillKey, Fill), DecodeError> {
    let log::Trade {
        trade,
        venue_order_id,
        quantity,
        price,
        quote_quantity,
        realized_profit,
        is_bust,
        commission,
        maker,
        venue_ms,
    } = trade;
    let key = FillKey {
        trade: parse_stored("Trade.trade", &trade)?,
        venue_order_id: parse_stored("Trade.venue_order_id", &venue_order_id)?,
    };
    let fill = Fill {
        quantity: decimal_of("Trade.quantity", &quantity)?,
        price: decimal_of("Trade.price", &price)?,
        quote_quantity: decimal_option_of("Trade.quote_quantity", quote_quantity)?,
        realized_profit: decimal_option_of("Trade.realized_profit", realized_profit)?,
        is_bust,
        commission: Stored::load("Trade.commission", commission)?,
        maker,
        venue_ms,
    };
    Ok((key, fill))
}

stored! { Commission as log::Commission { amount, asset } }
