//! Conversions of order commands: submit, cancel and replace.
//!
//! Invalid data is a [`DecodeError`].
//!
//! An `Intent` is an order as the bot has requested it. The `Sender` is the process that sends it to the
//! exchange: the cluster or the bot.

use domain::orders::command::{Authority, Cancel, Replace, Submit};
use domain::orders::intent::{Intent, OrderType, Side, TimeInForce};
use domain::orders::order::Sender;

use crate::bot::{bot_state_of, bot_state_parts};
use crate::error::{enum_of, required_field};
use crate::key::token_of;
use crate::order::{
    decimal_of, decimal_option_of, decimal_text, enum_conversions, lease_name_of, order_of, parse_stored,
};
use crate::record::audit_of;
use crate::{DecodeError, log};

enum_conversions! {
    Side as OrderSide { Buy, Sell }
    OrderType as OrderType { Limit, LimitMaker, Market, StopLoss, StopLossLimit, TakeProfit, TakeProfitLimit }
    TimeInForce as TimeInForce { Gtc, Ioc, Fok }
    Sender as Sender { Cluster, Bot }
}

impl From<&Intent> for log::Intent {
    fn from(intent: &Intent) -> Self {
        let Intent {
            key,
            account,
            strategy,
            algorithm,
            trader,
            symbol,
            side,
            order_type,
            time_in_force,
            quantity,
            price,
            stop_price,
            reduce_only,
            lease,
            token,
            options,
        } = intent;
        Self {
            key: key.as_str().into(),
            account: account.as_str().into(),
            strategy: strategy.as_str().into(),
            algorithm: algorithm.as_str().into(),
            trader: trader.as_str().into(),
            symbol: symbol.as_str().into(),
            side: log::OrderSide::from(*side).into(),
            order_type: log::OrderType::from(*order_type).into(),
            time_in_force: time_in_force.map_or(log::TimeInForce::Unspecified, Into::into).into(),
            quantity: decimal_text(quantity),
            price: price.as_ref().map(decimal_text),
            stop_price: stop_price.as_ref().map(decimal_text),
            reduce_only: *reduce_only,
            lease: lease.as_str().into(),
            token: token.as_u64(),
            options: (!options.is_empty()).then(|| options.into()),
        }
    }
}

impl TryFrom<log::Intent> for Intent {
    type Error = DecodeError;

    fn try_from(intent: log::Intent) -> Result<Self, DecodeError> {
        let log::Intent {
            key,
            account,
            strategy,
            algorithm,
            trader,
            symbol,
            side,
            order_type,
            time_in_force,
            quantity,
            price,
            stop_price,
            reduce_only,
            lease,
            token,
            options,
        } = intent;
        Ok(Self {
            key: parse_stored("Intent.key", &key)?,
            account: parse_stored("Intent.account", &account)?,
            strategy: parse_stored("Intent.strategy", &strategy)?,
            algorithm: parse_stored("Intent.algorithm", &algorithm)?,
            trader: parse_stored("Intent.trader", &trader)?,
            symbol: parse_stored("Intent.symbol", &symbol)?,
            side: enum_of::<log::OrderSide>("Intent.side", side)?.try_into()?,
            order_type: enum_of::<log::OrderType>("Intent.order_type", order_type)?.try_into()?,
            time_in_force: time_in_force_of("Intent.time_in_force", time_in_force)?,
            quantity: decimal_of("Intent.quantity", &quantity)?,
            price: decimal_option_of("Intent.price", price)?,
            stop_price: decimal_option_of("Intent.stop_price", stop_price)?,
            reduce_only,
            lease: lease_name_of("Intent.lease", &lease)?,
            token: token_of("Intent.token", token)?,
            options: options.map(TryInto::try_into).transpose()?.unwrap_or_default(),
        })
    }
}

/// Decodes an optional time in force: `Unspecified` stands for none.
pub(crate) fn time_in_force_of(what: &'static str, value: i32) -> Result<Option<TimeInForce>, DecodeError> {
    match enum_of(what, value)? {
        log::TimeInForce::Unspecified => Ok(None),
        time_in_force => Ok(Some(time_in_force.try_into()?)),
    }
}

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

impl From<&Replace> for log::ReplaceOrder {
    fn from(replace: &Replace) -> Self {
        let Replace { cancel, submit } = replace;
        Self { cancel: cancel.0.0, submit: Some(submit.into()) }
    }
}

impl TryFrom<log::ReplaceOrder> for Replace {
    type Error = DecodeError;

    fn try_from(replace: log::ReplaceOrder) -> Result<Self, DecodeError> {
        let log::ReplaceOrder { cancel, submit } = replace;
        Ok(Self {
            cancel: order_of(cancel),
            submit: required_field("ReplaceOrder.submit", submit)?.try_into()?,
        })
    }
}
