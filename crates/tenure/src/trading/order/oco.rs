//! `tenure order submit-oco` and `authorize-oco`. As with one order, a list that is held or was denied is printed, and the command
//! fails.

use anyhow::Result;
use cli_common::output::Format;
use tenure_client::Client;
use tenure_json::order::SubmittedOco;
use wire::v1;

use super::args::NewOco;
use super::{ensure_authorized, failure_with_lookup, new_order, table};

pub(super) async fn submit(client: &Client, list: NewOco, format: Format) -> Result<()> {
    let into_failure = failure_with_lookup(&new_order(list.stop.clone()));
    print(&client.submit_oco(request(list)).await.map_err(into_failure)?.into(), format)
}

pub(super) async fn authorize(client: &Client, list: NewOco, format: Format) -> Result<()> {
    let into_failure = failure_with_lookup(&new_order(list.stop.clone()));
    print(&client.authorize_oco(request(list)).await.map_err(into_failure)?.into(), format)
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
    Ok(ensure_authorized(&list.stop, &list.waits_for)?)
}
