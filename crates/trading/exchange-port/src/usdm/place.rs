//! New orders and stops, and `order/test`.

use std::sync::Arc;

use serde_json::{Value, json};

use super::query::Family;
use super::{closed_trade, terms};
use crate::Port;
use crate::cluster::Deadline;
use crate::params::Params;
use crate::place::Outcome;
use crate::refusal::Refusal;
use crate::routes::Reply;

/// Places an order or a stop, as `family` says. The bot gets no reply if it is unknown whether the cluster
/// has it.
pub(super) async fn place(
    port: &Arc<Port>,
    family: Family,
    params: &Params,
    deadline: Deadline,
) -> Result<Reply, Refusal> {
    let placement = terms::placement(family, params, deadline)?;
    closed_trade::check_stop(port, &placement.order.terms).await?;

    match answer(family, port.place(placement).await) {
        Some(answer) => answer.map(Reply::Json),
        None => Ok(Reply::Nothing),
    }
}

/// Returns the answer to a placement. `None` if the bot must get none.
pub(super) fn answer(family: Family, outcome: Outcome) -> Option<Result<Value, Refusal>> {
    match outcome {
        Outcome::Accepted(group) => Some(Ok(family.row(group.first()))),
        Outcome::Refused(refusal) | Outcome::Failed(_, refusal) => Some(Err(refusal)),
        Outcome::Unknown => None,
    }
}

/// Answers `order/test` with the refusal that the order would get now, if there is one.
pub(super) async fn test(port: &Port, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    port.test_order(&terms::placement(Family::Orders, params, deadline)?).await?;
    Ok(json!({}))
}
