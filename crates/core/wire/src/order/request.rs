//! Conversions of order commands: submit, cancel and replace.
//!
//! An `Intent` is an order as the bot has requested it. The `Sender` is the process that sends it to the
//! exchange: the cluster or the bot.

use domain::orders::command::{Authority, Cancel, Replace, Submit};
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::order::Sender;

use crate::bot::{bot_state_of, bot_state_parts};
use crate::error::{enum_of, required_field};
use crate::key::token_of;
use crate::order::{lease_name_of, order_of};
use crate::record::audit_of;
use crate::stored::{converted, stored, stored_enum};
use crate::{DecodeError, log};

stored_enum! {
    Side as OrderSide { Buy, Sell }
    OrderType as OrderType { Limit, LimitMaker, Market, StopLoss, StopLossLimit, TakeProfit, TakeProfitLimit }
    TimeInForce as TimeInForce { Gtc, Ioc, Fok }
    Sender as Sender { Cluster, Bot }
}

stored! {
    Intent as log::Intent {
        key, account, strategy, algorithm, trader, symbol, side, order_type, time_in_force, quantity, price,
        stop_price, reduce_only, lease, token, options
    }
    Replace as log::ReplaceOrder { cancel, submit }
}

converted! { Submit as log::SubmitOrder }

impl From<&Submit> for log::SubmitOrder {
    fn from(submit: &Submit) -> Self {
        let Submit { intent, sender, hold_ms, wall_ms, state } = submit;
        let (state, state_files) = bot_state_parts(state);
        Self {
            intent: Some(intent.into()),
            sender: log::Sender::from(*sender).into(),
            hold_ms: *hold_ms,
            wall_ms: *wall_ms,
            state,
            state_files: state_files.into(),
        }
    }
}

impl TryFrom<log::SubmitOrder> for Submit {
    type Error = DecodeError;

    fn try_from(submit: log::SubmitOrder) -> Result<Self, DecodeError> {
        let log::SubmitOrder { intent, sender, hold_ms, wall_ms, state, state_files } = submit;
        Ok(Self {
            intent: required_field("SubmitOrder.intent", intent)?.try_into()?,
            sender: enum_of::<log::Sender>("SubmitOrder.sender", sender)?.try_into()?,
            hold_ms,
            wall_ms,
            state: bot_state_of(state, state_files)?,
        })
    }
}

impl From<&Cancel> for log::CancelOrder {
    fn from(cancel: &Cancel) -> Self {
        use log::cancel_order::By;
        let Cancel { order, sender, by, wall_ms } = cancel;
        let by = match by {
            Authority::Lease { lease, token } => {
                By::Lease(log::LeaseAuthority { lease: lease.as_str().into(), token: token.as_u64() })
            }
            Authority::Operator(audit) => By::Operator((&**audit).into()),
            Authority::Cluster => By::Cluster(log::Plain {}),
        };
        let sender = log::Sender::from(*sender).into();
        Self { order: order.0.0, by: Some(by), wall_ms: *wall_ms, sender }
    }
}

impl TryFrom<log::CancelOrder> for Cancel {
    type Error = DecodeError;

    fn try_from(cancel: log::CancelOrder) -> Result<Self, DecodeError> {
        use log::cancel_order::By;
        let log::CancelOrder { order, by, wall_ms, sender } = cancel;
        let sender = enum_of::<log::Sender>("CancelOrder.sender", sender)?.try_into()?;
        let by = match required_field("CancelOrder.by", by)? {
            By::Lease(log::LeaseAuthority { lease, token }) => Authority::Lease {
                lease: lease_name_of("LeaseAuthority.lease", &lease)?,
                token: token_of("LeaseAuthority.token", token)?,
            },
            By::Cluster(log::Plain {}) => Authority::Cluster,
            By::Operator(audit) => Authority::Operator(audit_of("CancelOrder.operator", Some(audit))?),
        };
        Ok(Self { order: order_of(order), sender, by, wall_ms })
    }
}
