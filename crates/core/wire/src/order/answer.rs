//! Conversions of answers to order commands.
//!
//! `Signing` is the data that the sender of an authorised request signs: the client order id, the timestamp,
//! and the window after which the exchange refuses the request.

use domain::Serial;
use domain::orders::command::{OrderAnswer, Signing};
use lean_string::{LeanString, ToLeanString};

use crate::error::required_field;
use crate::log::order_answer::Answer as Kind;
use crate::order::client_order_id_of;
use crate::order::order_of;
use crate::order::reason::reasons_of;
use crate::stored::Stored;
use crate::{DecodeError, log};

impl From<&OrderAnswer> for log::OrderAnswer {
    fn from(answer: &OrderAnswer) -> Self {
        let reason_rows = |reasons: &[domain::orders::Reason]| reasons.iter().map(Into::into).collect();
        let kind = match answer {
            OrderAnswer::Authorized { order, signing } => {
                Kind::Authorized(log::Authorized { order: order.0.0, signing: Some(signing.into()) })
            }
            OrderAnswer::Held { order, reasons } => {
                Kind::Held(log::Held { order: order.0.0, reasons: reason_rows(reasons) })
            }
            OrderAnswer::Existing { order } => Kind::Existing(order.0.0),
            OrderAnswer::Canceling { order, attempt, signing } => Kind::Canceling(log::Canceling {
                order: order.0.0,
                attempt: attempt.0,
                signing: Some(signing.into()),
            }),
            OrderAnswer::Amending { order, attempt, signing } => Kind::Amending(log::Amending {
                order: order.0.0,
                attempt: attempt.0,
                signing: Some(signing.into()),
            }),
            OrderAnswer::Withdrawn { order } => Kind::Withdrawn(order.0.0),
            OrderAnswer::Replacing { canceled, order, signing } => Kind::Replacing(log::Replacing {
                canceled: canceled.0.0,
                order: order.0.0,
                signing: Some(signing.into()),
            }),
            OrderAnswer::Denied { order, reasons } => {
                Kind::Denied(log::Denied { order: order.0.0, reasons: reason_rows(reasons) })
            }
            OrderAnswer::Refused { reasons } => Kind::Refused(log::Reasons { reasons: reason_rows(reasons) }),
            OrderAnswer::Reported { order } => Kind::Reported(order.0.0),
        };
        Self { answer: Some(kind) }
    }
}

impl TryFrom<log::OrderAnswer> for OrderAnswer {
    type Error = DecodeError;

    fn try_from(answer: log::OrderAnswer) -> Result<Self, DecodeError> {
        let signing_of =
            |signing: Option<log::Signing>| required_field("OrderAnswer.signing", signing)?.try_into();
        Ok(match required_field("OrderAnswer.answer", answer.answer)? {
            Kind::Authorized(log::Authorized { order, signing }) => {
                Self::Authorized { order: order_of(order), signing: signing_of(signing)? }
            }
            Kind::Held(log::Held { order, reasons }) => {
                Self::Held { order: order_of(order), reasons: reasons_of(reasons)? }
            }
            Kind::Existing(order) => Self::Existing { order: order_of(order) },
            Kind::Canceling(log::Canceling { order, attempt, signing }) => Self::Canceling {
                order: order_of(order),
                attempt: Serial(attempt),
                signing: signing_of(signing)?,
            },
            Kind::Amending(log::Amending { order, attempt, signing }) => Self::Amending {
                order: order_of(order),
                attempt: Serial(attempt),
                signing: signing_of(signing)?,
            },
            Kind::Withdrawn(order) => Self::Withdrawn { order: order_of(order) },
            Kind::Replacing(log::Replacing { canceled, order, signing }) => Self::Replacing {
                canceled: order_of(canceled),
                order: order_of(order),
                signing: signing_of(signing)?,
            },
            Kind::Denied(log::Denied { order, reasons }) => {
                Self::Denied { order: order_of(order), reasons: reasons_of(reasons)? }
            }
            Kind::Refused(log::Reasons { reasons }) => Self::Refused { reasons: reasons_of(reasons)? },
            Kind::Reported(order) => Self::Reported { order: order_of(order) },
        })
    }
}

impl From<&Signing> for log::Signing {
    fn from(signing: &Signing) -> Self {
        let Signing { client_order_id, wall_ms, window_ms, cut_quantity } = *signing;
        let client_order_id = client_order_id.map_or_else(LeanString::new, |client| client.to_lean_string());
        Self { client_order_id, wall_ms, window_ms, cut_quantity: cut_quantity.store() }
    }
}

impl TryFrom<log::Signing> for Signing {
    type Error = DecodeError;

    fn try_from(signing: log::Signing) -> Result<Self, DecodeError> {
        let log::Signing { client_order_id: client, wall_ms, window_ms, cut_quantity } = signing;

        // The empty text stands for no id, as in the cancel of an order that this cluster has not placed.
        let client_order_id = if client.is_empty() {
            None
        } else {
            Some(client_order_id_of("Signing.client_order_id", &client)?)
        };
        let cut_quantity = Stored::load("Signing.cut_quantity", cut_quantity)?;
        Ok(Self { client_order_id, wall_ms, window_ms, cut_quantity })
    }
}
