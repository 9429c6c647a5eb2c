//! `tenure order amend`: changes the size of a limit order on futures.
//!
//! The order is printed whatever the outcome. The command succeeds only if the exchange has applied the
//! amendment.

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use cli_common::output::Format;
use tenure_client::{Client, request_id};
use tenure_json::order::Amended;
use wire::v1;
use wire::v1::amend_request::Which;

use super::args::{Authority, OrderName};
use super::table;

#[derive(clap::Args, Debug, Clone)]
#[group(skip)]
pub struct Amend {
    /// Order id, or its client order id at the venue.
    id: OrderName,
    /// New total quantity, fills included. Default: unchanged.
    #[arg(long, allow_hyphen_values = true, required_unless_present = "price")]
    quantity: Option<String>,
    /// New limit price. Default: unchanged.
    #[arg(long, allow_hyphen_values = true)]
    price: Option<String>,
    #[command(flatten)]
    authority: Authority,
}

pub(super) async fn run(client: &Client, amend: Amend, format: Format) -> Result<()> {
    let Amend { id, quantity, price, authority: Authority { lease, token } } = amend;
    let which = Some(id.which(Which::OrderId, Which::ClientOrderId));
    let request =
        v1::AmendRequest { which, quantity, price, lease, token, request_id: request_id(), wait_ms: None };
    let amended = Amended::from(client.amend(request).await.map_err(Failure::from)?);

    format.one(&amended, |amended| table::one(&amended.order))?;
    Ok(ensure_applied(&amended)?)
}

fn ensure_applied(Amended { order, amendment }: &Amended) -> Result<(), Failure> {
    let id = order.order_id;
    let next = format!("tenure order get {id}");
    match amendment.state {
        Some("APPLIED") => Ok(()),
        Some("NOT_APPLIED") => {
            let why = amendment.reason.as_deref().unwrap_or("the exchange gave no reason");
            Err(Failure::new(Exit::Refused, "REFUSED", format!("order {id} was not amended: {why}"), &next))
        }
        _ => {
            let message = format!(
                "it is not known yet whether the exchange has amended order {id}; the leader finds out"
            );
            Err(Failure::new(Exit::Unknown, "OUTCOME_UNKNOWN", message, &next))
        }
    }
}

#[cfg(test)]
mod tests {
    use v1::AmendmentState::{Applied, NotApplied, Pending, Unknown};

    use super::*;

    #[test]
    fn only_applied_amendment_succeeds() {
        let outcomes = [
            (Applied, None),
            (NotApplied, Some(Exit::Refused)),
            (Pending, Some(Exit::Unknown)),
            (Unknown, Some(Exit::Unknown)),
        ];
        for (state, exit) in outcomes {
            let amendment = Some(v1::Amendment { state: state.into(), ..Default::default() });
            let amended = v1::AmendResponse { amendment, ..Default::default() }.into();
            assert_eq!(ensure_applied(&amended).err().map(|failure| failure.exit), exit, "{state:?}");
        }
    }
}
