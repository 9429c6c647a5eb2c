//! Tests of OCO lists, the options of an order, `Check`, and the refusal of the first two below their feature
//! level.

use api::Reason;
use testing::desk::{draft, name};
use tonic::{Request, Response, Status};
use wire::v1::{self, OrderStatus, OrderType, order_service_server::OrderService};

use crate::fixture::Fixture;

impl Fixture {
    /// Returns a list that sells 1 BTCUSDT at 90 or at 110, on the gateway account.
    pub(crate) fn oco(&self) -> v1::OcoRequest {
        let stop = v1::NewOrder {
            side: v1::Side::Sell.into(),
            r#type: OrderType::StopLoss.into(),
            price: None,
            stop_price: Some("90".into()),
            ..self.gateway_order("stop")
        };
        let target = v1::OcoTarget {
            key: "target".into(),
            r#type: OrderType::LimitMaker.into(),
            price: Some("110".into()),
            ..Default::default()
        };
        v1::OcoRequest { stop: Some(stop), target: Some(target), ..Default::default() }
    }

    async fn submit_oco(&self, list: v1::OcoRequest) -> Result<v1::OcoResponse, Status> {
        self.orders.submit_oco(Request::new(list)).await.map(Response::into_inner)
    }

    async fn check(&self, order: v1::NewOrder) -> Result<(), Status> {
        self.orders.check(Request::new(v1::CheckOrderRequest { order: Some(order) })).await.map(drop)
    }

    async fn recorded(&self) -> Vec<v1::Order> {
        self.list(v1::ListOrdersRequest::default()).await.orders
    }

    /// Returns a trailing stop with both labels and a mode of self-trade prevention.
    fn trailing_stop(&self) -> v1::NewOrder {
        v1::NewOrder {
            r#type: OrderType::StopLoss.into(),
            price: None,
            trailing_delta_bps: Some(50),
            self_trade_prevention: v1::SelfTradePrevention::ExpireBoth.into(),
            venue_strategy_id: Some(-7),
            venue_strategy_type: Some(1_000_000),
            ..self.gateway_order("trailing")
        }
    }

    fn buy_by_amount(&self) -> v1::NewOrder {
        v1::NewOrder {
            r#type: OrderType::Market.into(),
            price: None,
            quantity: "2.0004".into(),
            quote_quantity: Some("200".into()),
            ..self.gateway_order("amount")
        }
    }
}

fn legs(list: v1::OcoResponse) -> [v1::Order; 2] {
    [list.stop.unwrap(), list.target.unwrap()]
}

#[tokio::test(flavor = "multi_thread")]
async fn legs_name_each_other() {
    let fixture = Fixture::new().await;
    let request = v1::OcoRequest { list_name: "bracket".into(), ..fixture.oco() };
    let first = fixture.submit_oco(request.clone()).await.unwrap();
    assert!(!first.existing);

    let [stop, target] = legs(first);
    assert_eq!((stop.key.as_str(), target.key.as_str()), ("stop", "target"));
    assert_ne!(stop.client_order_id, target.client_order_id);
    for (leg, other) in [(&stop, &target), (&target, &stop)] {
        assert_eq!((leg.status(), leg.side()), (OrderStatus::Submitting, v1::Side::Sell));
        assert_eq!((leg.list_id, leg.list_name()), (Some(stop.order_id), "bracket"));
        assert_eq!(leg.other_leg_id, Some(other.order_id));
    }

    let again = fixture.submit_oco(request).await.unwrap();
    assert!(again.existing);
    assert_eq!(legs(again).map(|leg| leg.order_id), [stop.order_id, target.order_id]);

    fixture.cancel(target.order_id).await.unwrap();
    assert_eq!(fixture.get(stop.order_id).await.unwrap().status(), OrderStatus::PendingCancel);
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_request_returns_both_legs() {
    let fixture = Fixture::new().await;
    let request = v1::OcoRequest { request_id: vec![7; 16].into(), ..fixture.oco() };
    let first = fixture.submit_oco(request.clone()).await.unwrap();
    let again = fixture.submit_oco(request).await.unwrap();

    // The reply is that of the first run, in which the keys were new.
    assert!(!again.existing);
    assert_eq!(legs(first), legs(again));
}

#[tokio::test(flavor = "multi_thread")]
async fn held_list_waits_whole() {
    let fixture = Fixture::new().await;
    let mut request = fixture.oco();
    request.stop.as_mut().unwrap().hold_ms = 60_000;

    fixture.kill_switch(true).await;
    let held = fixture.submit_oco(request.clone()).await.unwrap();
    assert_eq!(held.waits_for[0].reason, "KILLED");
    assert_eq!(legs(held).map(|leg| leg.status()), [OrderStatus::Intent; 2]);

    fixture.kill_switch(false).await;
    let sent = fixture.submit_oco(request).await.unwrap();
    assert_eq!(legs(sent).map(|leg| leg.status()), [OrderStatus::Submitting; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn direct_list_needs_authorize() {
    let fixture = Fixture::new().await;
    let mut request = fixture.oco();
    request.stop.as_mut().unwrap().account = "bots".into();

    let refused = fixture.submit_oco(request.clone()).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(Reason::AccountMode));

    request.stop.as_mut().unwrap().key = "stop-2".into();
    request.target.as_mut().unwrap().key = "target-2".into();
    let list = fixture.orders.authorize_oco(Request::new(request)).await.unwrap().into_inner();
    let [stop, target] = legs(list);
    assert!(stop.timestamp_ms.is_some());
    assert_eq!((stop.timestamp_ms, stop.window_ms), (target.timestamp_ms, target.window_ms));
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_list_names_its_legs() {
    let fixture = Fixture::new().await;
    let mut request = fixture.oco();
    request.stop.as_mut().unwrap().stop_price = Some("ninety".into());
    request.target.as_mut().unwrap().key.clear();

    let refused = fixture.submit_oco(request).await.unwrap_err();
    for field in ["stop.stop_price: ", "target.key: "] {
        assert!(refused.message().contains(field), "{field}{refused:?}");
    }

    let empty = fixture.submit_oco(v1::OcoRequest::default()).await.unwrap_err();
    assert_eq!(api::all_reasons(&empty).len(), 2, "{empty:?}");
    assert_eq!(fixture.recorded().await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn swapped_prices_are_refused() {
    let fixture = Fixture::new().await;
    let cases = [
        (v1::Side::Sell, "120", "the target of a sell must be higher"),
        (v1::Side::Sell, "110", "the target of a sell must be higher"),
        (v1::Side::Buy, "90", "the stop of a buy must be higher"),
        (v1::Side::Buy, "110", "the stop of a buy must be higher"),
    ];
    for (side, price, rule) in cases {
        let mut request = fixture.oco();
        let stop = request.stop.as_mut().unwrap();
        stop.set_side(side);
        stop.stop_price = Some(price.into());

        let denial = wire::reason::denials(&fixture.submit_oco(request).await.unwrap_err()).remove(0);
        let expected = format!("prices: the stop is at {price} and the target at 110, but {rule}");
        assert_eq!([denial.reason.as_str(), denial.field.as_str()], ["INVALID_ORDER", ""]);
        assert!(denial.message.starts_with(&expected), "{denial:?}");
    }
    assert_eq!(fixture.recorded().await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn fault_of_target_names_it() {
    let fixture = Fixture::new().await;
    let mut request = fixture.oco();
    request.target.as_mut().unwrap().set_type(OrderType::TakeProfit);

    let refused = fixture.submit_oco(request).await.unwrap_err();
    let expected = "target.price is not allowed for this order type; target.stop_price is missing";
    assert_eq!(refused.message(), expected);
    assert_eq!(wire::reason::denials(&refused)[0].field, "price");
}

#[tokio::test(flavor = "multi_thread")]
async fn order_shows_its_options() {
    let fixture = Fixture::new().await;
    let stop = fixture.submit(fixture.trailing_stop()).await.unwrap().order.unwrap();
    assert_eq!((stop.trailing_delta_bps, stop.stop_price.as_deref()), (Some(50), None));
    assert_eq!(stop.self_trade_prevention(), v1::SelfTradePrevention::ExpireBoth);
    assert_eq!((stop.venue_strategy_id, stop.venue_strategy_type), (Some(-7), Some(1_000_000)));

    let buy = fixture.submit(fixture.buy_by_amount()).await.unwrap().order.unwrap();
    // The estimate of 2.0004 is rounded to the symbol's step.
    assert_eq!((buy.quote_quantity(), buy.quantity.parse()), ("200", Ok(2.0)));
}

#[tokio::test(flavor = "multi_thread")]
async fn check_names_limits_and_fields() {
    let fixture = Fixture::new().await;
    let mut desk = draft("desk");
    desk.strategies[0].limits.quantity_max = Some(name("1"));
    fixture.configure(desk).await;
    let order = fixture.gateway_order("k");
    let denial = async |order| wire::reason::denials(&fixture.check(order).await.unwrap_err()).remove(0);

    fixture.check(order.clone()).await.unwrap();
    fixture.check(fixture.order("k")).await.unwrap();

    let too_large = denial(v1::NewOrder { quantity: "1.001".into(), ..order.clone() }).await;
    assert_eq!([too_large.reason, too_large.limit, too_large.field], ["LIMIT", "quantity_max", ""]);

    let off_tick = denial(v1::NewOrder { price: Some("100.001".into()), ..order }).await;
    assert_eq!([off_tick.reason, off_tick.limit, off_tick.field], ["INVALID_ORDER", "", "price"]);
    assert_eq!(fixture.recorded().await, []);
}
