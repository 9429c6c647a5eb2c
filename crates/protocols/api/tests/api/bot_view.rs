//! The view of a bot is checked whole before the state of its lease gets it.

use std::sync::Arc;

use domain::desk::bots::BotView;
use tonic::{Request, Status};
use wire::v1;
use wire::v1::lease_service_server::LeaseService;

use crate::fixture::Fixture;

fn position(symbol: &str, quantity: &str, price: &str) -> v1::PositionView {
    let close_price = Some(price.to_owned()).filter(|price| !price.is_empty());
    v1::PositionView { symbol: symbol.into(), quantity: quantity.into(), close_price, ..Default::default() }
}

/// Returns the stored view, without its token.
async fn state(fixture: &Fixture, change: impl FnOnce(&mut v1::BotView)) -> Result<String, Status> {
    let v1::NewOrder { strategy, account, .. } = fixture.gateway_order("any");
    let mut view = v1::BotView { strategy: strategy.clone(), account: account.clone(), ..Default::default() };
    change(&mut view);

    let request = v1::WriteStateRequest {
        name: "desk".into(),
        token: fixture.token,
        view: Some(view),
        ..Default::default()
    };
    api::Leases::new(fixture.replica.clone(), Arc::new(|| 0)).write_state(Request::new(request)).await?;

    let state = fixture.replica.local();
    let strategy =
        state.trading().configuration.strategy(&strategy.parse().expect("a name")).expect("a strategy");
    let stored = BotView::of(state.desk(), strategy, &account.parse().expect("a name")).expect("a view");
    Ok(stored.to_string().replace(&fixture.token.to_string(), ""))
}

#[tokio::test]
async fn view_keeps_the_side_of_its_price() {
    let fixture = Fixture::new().await;
    let entering = v1::PositionView { open_sell: "2".into(), ..position("ETHUSDT", "0", "3300") };
    let positions = vec![position("BTCUSDT", "1", "57000"), entering];

    let stored =
        state(&fixture, |view| (view.positions, view.fault) = (positions, "two\nlines".into())).await;
    assert_eq!(stored.unwrap(), " two lines\nBTCUSDT BOTH 1 0 0 SELL 57000\nETHUSDT BOTH 0 0 2 BUY 3300");

    // Neither position is open, so no price is kept.
    assert_eq!(state(&fixture, |_| ()).await.unwrap(), "");
}

#[tokio::test]
async fn bad_view_names_its_fault() {
    let fixture = Fixture::new().await;
    let good = position("BTCUSDT", "1", "");
    for (positions, expected) in [
        (vec![position("BTCUSDT", "1,5", "")], "view.positions[0].quantity"),
        (vec![position("BTCUSDT", "1", "0")], "close_price: must be above zero"),
        (vec![good.clone(); 2], "view.positions[1].symbol: is repeated"),
        (vec![good; 201], "exceed the limit of 200"),
    ] {
        let refusal = state(&fixture, |view| view.positions = positions).await.unwrap_err();
        assert!(refusal.message().contains(expected), "{refusal}");
    }

    let refusal = state(&fixture, |view| view.account = "other".into()).await.unwrap_err();
    assert!(refusal.message().contains("does not trade on account other"), "{refusal}");
}
