//! `tenure order submit-oco` and `authorize-oco`. As with one order, a list that is held or was denied is
//! printed, and the command fails.

use anyhow::Result;
use api::Reason;
use cli_common::failure::Failure;
use cli_common::output::Format;
use tenure_client::Client;
use tenure_json::order::SubmittedOco;
use wire::v1;

use super::args::{NewOco, Waiting};
use super::{ensure_authorized, failure_with_lookup, new_order, table, tail};

/// The fields of the target leg as a node names them, and their flags.
const TARGET_FLAGS: [(&str, &str); 5] = [
    ("target.key", "--target-key"),
    ("target.price", "--target-price"),
    ("target.stop_price", "--target-stop-price"),
    ("target.trailing_delta_bps", "--target-trailing-delta-bps"),
    ("target.time_in_force", "--target-tif"),
];

pub(super) async fn submit(client: &Client, list: NewOco, waiting: &Waiting, format: Format) -> Result<()> {
    let into_failure = failure_with_lookup(&new_order(list.stop.clone()));
    let reply = client.submit_oco(request(list)).await;
    let mut list = SubmittedOco::from(reply.map_err(into_failure).map_err(for_list)?);

    let waited = tail::wait(client, [&mut list.stop, &mut list.target], waiting).await;
    print(&list, format).and(waited)
}

pub(super) async fn authorize(client: &Client, list: NewOco, format: Format) -> Result<()> {
    let into_failure = failure_with_lookup(&new_order(list.stop.clone()));
    let reply = client.authorize_oco(request(list)).await;
    let list = SubmittedOco::from(reply.map_err(into_failure).map_err(for_list)?);
    print(&list, format)
}

/// Makes a failure name the flags and the commands of a list.
fn for_list(mut failure: Failure) -> Failure {
    for (field, flag) in TARGET_FLAGS {
        failure.message = failure.message.replace(field, flag);
    }
    if failure.reason == Reason::AccountMode.name() {
        failure.next = "use `tenure order submit-oco` for a gateway account, `tenure order authorize-oco` for a direct account".into();
    }
    failure
}

fn request(list: NewOco) -> v1::OcoRequest {
    let NewOco {
        stop,
        target_key,
        target_type,
        target_price,
        target_stop_price,
        target_trailing_delta_bps,
        target_tif,
        list_name,
    } = list;

    let target = v1::OcoTarget {
        key: target_key,
        r#type: target_type.into(),
        time_in_force: target_tif.unwrap_or_default().into(),
        price: target_price,
        stop_price: target_stop_price,
        trailing_delta_bps: target_trailing_delta_bps,
        venue_strategy_id: stop.venue_strategy_id,
        venue_strategy_type: stop.venue_strategy_type,
    };
    v1::OcoRequest {
        stop: Some(new_order(stop)),
        target: Some(target),
        list_name: list_name.unwrap_or_default(),
        ..v1::OcoRequest::default()
    }
}

fn print(list: &SubmittedOco, format: Format) -> Result<()> {
    format.one(list, table::oco)?;
    // Both legs are authorised together, so the stop stands for the list.
    Ok(ensure_authorized(&list.stop, &list.waits_for)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_names_flags_and_commands() {
        let failure = |reason: Reason, message: &str| for_list(Failure::from_status(reason.status(message)));

        let invalid = failure(Reason::InvalidOrder, "price is missing; target.stop_price is missing");
        assert_eq!(invalid.message, "price is missing; --target-stop-price is missing");
        assert!(failure(Reason::AccountMode, "").next.contains("authorize-oco"));
    }
}
