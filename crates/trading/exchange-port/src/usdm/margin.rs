//! `positionMargin`: a bot adds funds to the isolated margin of its position.
//!
//! The exchange has no id for this request, and each copy would add the amount. So it is repeated only after
//! the proof that it was not executed.

use serde_json::{Number, Value, json};
use tenure_client::Error;
use tenure_client::v1::{self, MarginType};
use tokio::time::{Instant, sleep, timeout_at};

use super::routes::POSITION_MARGIN;
use super::settings::margin_of;
use super::terms::position_side;
use crate::Port;
use crate::cluster::Deadline;
use crate::limits::RECONCILIATION_PAUSE;
use crate::params::Params;
use crate::refusal::Refusal;
use crate::terms::amount;

/// Binance's values of `type`.
const ADD: u64 = 1;
const REMOVE: u64 = 2;

/// Adds margin, and answers once the exchange has.
pub(super) async fn add(port: &Port, params: &Params, deadline: Deadline) -> Result<Value, Refusal> {
    check_type(params)?;
    let symbol = params.required("symbol")?;
    // `true` makes the parameter required, so the default never applies.
    let amount = amount(params, "amount", true)?.unwrap_or_default().to_string();
    let position_side = position_side(params)?;

    // The cluster checks this too, but blames the symbol, which the bot would be told is invalid.
    let (_, margin_type) = margin_of(&*port.current_desk().await, symbol)?;
    if margin_type != MarginType::Isolated {
        return Err(Refusal::new(-4049, "Add margin only support for isolated position."));
    }

    let request = v1::AddMarginRequest {
        account: port.settings.account.clone(),
        strategy: port.settings.strategy.clone(),
        symbol: symbol.to_owned(),
        position_side: position_side.into(),
        amount: amount.clone(),
        lease: port.settings.lease.clone(),
        token: port.token,
    };
    let v1::AddMarginResponse { added, code, message, .. } = send(port, &request, deadline).await?;
    if !added {
        return Err(Refusal::of_exchange(&format!("{code}: {message}")));
    }

    // Unlike Binance's other amounts, this one is a JSON number.
    let amount: Option<Number> = amount.parse().ok();
    Ok(json!({"amount": amount, "code": 200, "msg": "Successfully modify position margin.", "type": ADD}))
}

/// Refuses every request but one that adds margin. The message has the form of a refused route, so that the
/// manual's list of refused methods has it.
fn check_type(params: &Params) -> Result<(), Refusal> {
    match params.number("type")? {
        Some(ADD) => Ok(()),
        Some(REMOVE) => Err(Refusal::unsupported(format_args!(
            "\"POST {POSITION_MARGIN}?type={REMOVE}\": less margin brings a liquidation closer, and no limit covers that; remove it at Binance"
        ))),
        Some(_) => Err(Refusal::invalid("type")),
        None => Err(Refusal::missing("type")),
    }
}

/// Has the leader send the request, and waits for a leader until the retry deadline.
async fn send(
    port: &Port,
    request: &v1::AddMarginRequest,
    deadline: Deadline,
) -> Result<v1::AddMarginResponse, Refusal> {
    loop {
        match timeout_at(deadline.limit, port.client.add_margin(request.clone())).await {
            Ok(Ok(response)) => return Ok(response),
            Ok(Err(Error::Unknown { .. })) | Err(_) => {
                let text =
                    "it is unknown whether the margin was added; read the position before you try again";
                return Err(Refusal::unknown(text));
            }
            Ok(Err(Error::NotExecuted { .. })) if Instant::now() < deadline.retry_deadline => {}
            Ok(Err(error)) => return Err(port.refusal_of_order(error)),
        }
        sleep(RECONCILIATION_PAUSE).await;
    }
}
