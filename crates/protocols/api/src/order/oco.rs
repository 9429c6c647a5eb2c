//! Submits or authorises an OCO list: both legs, or neither.
//!
//! If the outcome is unknown, the client can repeat the request under the same keys.

use domain::Answer;
use domain::orders::command::{OrderAction, SubmitOco};
use domain::orders::intent::Intent;
use domain::orders::oco::{Oco, Target};
use domain::orders::order::Sender;
use domain::orders::{OrderType, Side};
use domain::trading::protection::SAFETY_LIST;
use tonic::Status;
use tonic_types::StatusExt;
use wire::v1;

use crate::call::{header, propose, reused_request_id};
use crate::faults::RequestErrors;
use crate::order::enums::{order_type, time_in_force};
use crate::order::view::View;
use crate::order::{Orders, action, order, request, result};
use crate::refusal::{Reason, status_of_all};
use crate::write_id::WriteId;

impl Orders {
    pub(super) async fn submit_oco_as(
        &self,
        sender: Sender,
        write_id: &WriteId,
        request: v1::OcoRequest,
    ) -> Result<v1::OcoResponse, Status> {
        let mut faults = RequestErrors::default();
        let oco = parse(&request, sender, &mut faults);
        faults.into_result(Reason::InvalidOrder)?;
        let oco = oco.expect("the request has no errors");

        let [stop, target] = oco.legs();
        check_prices(&stop, &target)?;

        let outcome = propose(&self.replica, write_id, action(OrderAction::SubmitOco(oco))).await?;
        let Answer::Order(answer) = &outcome.answer else { return Err(reused_request_id()) };

        // The answer names only the stop leg. The id of the target leg follows from it.
        let accepted = self.accepted(&outcome, answer, &stop).await;
        let stop_id = accepted.map_err(|refused| name_target(refused, &stop, &target))?;
        let list = Oco { stop: stop_id };

        let show = |view: View<'_>| {
            let target = order(view, list.target(), Some(&target.strategy_key()));
            (result(view, answer, Some(&stop.strategy_key())), target)
        };
        let (v1::OrderResult { order: stop, existing, denials }, target) =
            self.read_after_write(&outcome, show).await?;

        let header = Some(header(&self.replica, &outcome));
        Ok(v1::OcoResponse { header, stop, target: Some(target), existing, waits_for: denials })
    }
}

/// Refuses legs whose prices are wrong at any market price. The log refuses malformed legs, with its own
/// reasons.
fn check_prices(stop: &Intent, target: &Intent) -> Result<(), Status> {
    if stop.order_type.is_take_profit() || !stop.faults().is_empty() || !target.faults().is_empty() {
        return Ok(());
    }

    // The target takes effect at its limit price or at its trigger price, depending on its type.
    let target_price = match target.order_type {
        OrderType::LimitMaker => target.price,
        kind if kind.is_take_profit() => target.stop_price,
        _ => None,
    };
    let (Some(stop_price), Some(target_price)) = (stop.stop_price, target_price) else { return Ok(()) };

    let rule = match stop.side {
        Side::Sell if target_price <= stop_price => "the target of a sell must be higher than its stop",
        Side::Buy if stop_price <= target_price => "the stop of a buy must be higher than its target",
        _ => return Ok(()),
    };

    // The exchange port recognises this refusal by its first word.
    let message = format!("prices: the stop is at {stop_price} and the target at {target_price}, but {rule}");
    Err(status_of_all(Reason::InvalidOrder, &[message]))
}

/// Puts `target.` before each malformed field of the target leg. The log names a field without its leg.
fn name_target(refused: Status, stop: &Intent, target: &Intent) -> Status {
    // A fault that both legs have keeps its name.
    let of_stop = stop.faults();
    let of_target = target.faults().into_iter().filter(|fault| !of_stop.contains(fault));
    let of_target: Vec<String> = of_target.map(|fault| fault.to_string()).collect();

    let mut details = refused.get_error_details();
    let mut violations =
        details.precondition_failure().map(|failure| failure.violations.clone()).unwrap_or_default();
    if of_target.is_empty() || violations.is_empty() {
        return refused;
    }

    for violation in violations.iter_mut().filter(|violation| of_target.contains(&violation.description)) {
        violation.description.insert_str(0, "target.");
    }
    let messages: Vec<&str> = violations.iter().map(|violation| violation.description.as_str()).collect();
    let message = messages.join("; ");

    details.set_precondition_failure(violations);
    Status::with_error_details(refused.code(), message, details)
}

/// Parses a list. Returns `None` if it is malformed, after adding the errors.
fn parse(request: &v1::OcoRequest, sender: Sender, faults: &mut RequestErrors) -> Option<SubmitOco> {
    let v1::OcoRequest { stop, target, list_name, is_safety, request_id: _ } = request;
    let name = faults.filter("list_name", if *is_safety { SAFETY_LIST } else { list_name });
    for (leg, is_missing) in [("stop", stop.is_none()), ("target", target.is_none())] {
        if is_missing {
            faults.add_error(leg, "missing");
        }
    }

    faults.set_prefix("stop");
    let stop = stop.as_ref().and_then(|stop| request::submit(Some(stop), sender, faults));
    faults.set_prefix("target");
    let target = target.as_ref().and_then(|target| parse_target(target, faults));

    // A list without a name takes the key of its stop leg.
    let stop = stop?;
    Some(SubmitOco { name: name.unwrap_or_else(|| stop.intent.key.clone()), stop, target: target? })
}

fn parse_target(target: &v1::OcoTarget, faults: &mut RequestErrors) -> Option<Target> {
    let v1::OcoTarget {
        key,
        r#type: _,
        time_in_force: _,
        price,
        stop_price,
        trailing_delta_bps,
        venue_strategy_id,
        venue_strategy_type,
    } = target;

    faults.known::<v1::TimeInForce>("time_in_force", target.time_in_force);
    let order_type = order_type("type", target.r#type(), faults);
    let key = faults.parse("key", key);
    let price = faults.optional("price", price.as_ref());
    let stop_price = faults.optional("stop_price", stop_price.as_ref());
    Some(Target {
        key: key?,
        order_type: order_type?,
        time_in_force: time_in_force(target.time_in_force(), order_type),
        price,
        stop_price,
        trailing_delta_bps: *trailing_delta_bps,
        venue_strategy_id: *venue_strategy_id,
        venue_strategy_type: *venue_strategy_type,
    })
}
