use api::limits::BATCH_ORDERS_MAX;
use tonic::{Request, Response};
use wire::v1::{self, order_service_server::OrderService};

use testing::node::WALL_MS;

use crate::fixture::Fixture;

fn status(order: &v1::Order) -> v1::OrderStatus {
    order.status()
}

#[tokio::test(flavor = "multi_thread")]
async fn authorize_returns_signing_data() {
    let fixture = Fixture::new().await;
    let reply = fixture.authorize(fixture.order("k1")).await.unwrap();
    let header = reply.header.unwrap();
    assert!(header.serial > 0 && header.log_index > 0 && !header.repeated && header.cluster_id.len() == 32);
    assert!(!reply.existing && reply.waits_for.is_empty());
    let order = reply.order.unwrap();
    assert_eq!(status(&order), v1::OrderStatus::Submitting);
    assert_eq!((order.timestamp_ms, order.window_ms), (Some(WALL_MS), Some(2000)));
    assert_eq!((order.client_order_id.len(), &order.client_order_id[..1]), (16, "q"));
    assert_eq!((order.authorized_serial, order.serial), (Some(header.serial), header.serial));
    assert_eq!((order.venue.as_str(), order.filled_quantity.as_str()), ("sim", "0"));
    assert_eq!(order.time_in_force(), v1::TimeInForce::Gtc);
    assert_eq!((order.lease.as_str(), order.token), ("desk", fixture.token));
    assert_eq!(order.updated_at_ms, WALL_MS);

    let client = v1::get_order_request::Which::ClientOrderId(order.client_order_id.clone());
    let key = v1::StrategyKey { strategy: "mm".into(), key: "k1".into() };
    for which in [v1::get_order_request::Which::OrderId(order.order_id), client, key_of(key)] {
        let found = fixture.get_by(which).await.unwrap();
        assert_eq!(found, order);
    }
}

/// The reply to an authorisation is built without reading the state, so it must match a later read.
#[tokio::test(flavor = "multi_thread")]
async fn authorize_reply_matches_stored_order() {
    let fixture = Fixture::new().await;
    let assert_stored = async |replied: v1::Order| {
        let found = fixture.get(replied.order_id).await.unwrap();
        assert_eq!(replied.updated_at_ms, WALL_MS);
        assert_eq!(v1::Order { updated_at_ms: WALL_MS, ..found }, replied);
    };

    let limit = fixture.order("k1");
    let stop = v1::OrderType::StopLossLimit;
    for (number, order) in [
        v1::NewOrder { time_in_force: v1::TimeInForce::Ioc.into(), ..limit.clone() },
        v1::NewOrder { r#type: v1::OrderType::Market.into(), price: None, ..limit.clone() },
        v1::NewOrder { r#type: stop.into(), stop_price: Some("99".into()), ..limit.clone() },
        v1::NewOrder { side: v1::Side::Sell.into(), ..limit.clone() },
    ]
    .into_iter()
    .enumerate()
    {
        let order = v1::NewOrder { key: format!("k{number}"), ..order };
        assert_stored(fixture.authorize(order).await.unwrap().order.unwrap()).await;
    }

    // An order that was held keeps its first id.
    let order = v1::NewOrder { hold_ms: 60_000, ..fixture.gateway_order("held") };
    fixture.kill_switch(true).await;
    let held = fixture.submit(order.clone()).await.unwrap().order.unwrap();
    fixture.kill_switch(false).await;
    let replied = fixture.submit(order).await.unwrap().order.unwrap();
    assert_eq!(replied.order_id, held.order_id);
    assert!(replied.authorized_serial.unwrap() > held.order_id);
    assert_stored(replied).await;
}

fn key_of(key: v1::StrategyKey) -> v1::get_order_request::Which {
    v1::get_order_request::Which::Key(key)
}

#[tokio::test(flavor = "multi_thread")]
async fn same_key_returns_same_order() {
    let fixture = Fixture::new().await;
    let first = fixture.submit(fixture.gateway_order("k1")).await.unwrap();
    let again = fixture.submit(fixture.gateway_order("k1")).await.unwrap();
    assert!(!first.existing && again.existing);
    assert_eq!(first.order.unwrap().order_id, again.order.unwrap().order_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_request_runs_once() {
    let fixture = Fixture::new().await;
    let request = |id: u8, key: &str| {
        let request_id = vec![id; 16].into();
        Request::new(v1::SubmitRequest { order: Some(fixture.gateway_order(key)), request_id })
    };
    let first = fixture.orders.submit(request(1, "k1")).await.unwrap().into_inner();
    let again = fixture.orders.submit(request(1, "k1")).await.unwrap().into_inner();

    let first_header = first.header.unwrap();
    let repeated_header = again.header.unwrap();
    assert!(!first_header.repeated);
    assert!(repeated_header.repeated);
    assert_eq!(first_header.serial, repeated_header.serial);
    assert_eq!(first.order.unwrap().order_id, again.order.unwrap().order_id);
    assert!(!again.existing, "what it did then is what it says now");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_refusal_is_marked() {
    let fixture = Fixture::new().await;
    let unknown = v1::NewOrder { account: "none".into(), ..fixture.gateway_order("k2") };
    let unknown = || {
        let request_id = vec![2; 16].into();
        Request::new(v1::SubmitRequest { order: Some(unknown.clone()), request_id })
    };
    let refused = fixture.orders.submit(unknown()).await.unwrap_err();
    let repeated = fixture.orders.submit(unknown()).await.unwrap_err();
    assert_eq!((api::is_repeated(&refused), api::is_repeated(&repeated)), (false, true));
    assert_eq!(api::reason_of(&repeated), Some(api::Reason::UnknownName));
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_under_used_id_is_refused() {
    let fixture = Fixture::new().await;
    let submit =
        v1::SubmitRequest { order: Some(fixture.gateway_order("k1")), request_id: vec![1; 16].into() };
    let order = fixture.orders.submit(Request::new(submit)).await.unwrap().into_inner().order.unwrap();

    let which = Some(v1::cancel_request::Which::OrderId(order.order_id));
    let (lease, token, request_id) = ("desk".into(), fixture.token, vec![1; 16].into());
    let cancel = v1::CancelRequest { which, lease, token, request_id };
    let mixed = fixture.orders.cancel(Request::new(cancel)).await.unwrap_err();
    assert_eq!(api::reason_of(&mixed), Some(api::Reason::Invalid), "{mixed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn short_request_id_is_refused() {
    let fixture = Fixture::new().await;
    let short = v1::SubmitRequest { order: Some(fixture.gateway_order("k3")), request_id: vec![1].into() };
    let short = fixture.orders.submit(Request::new(short)).await.unwrap_err();
    assert_eq!(api::reason_of(&short), Some(api::Reason::Invalid), "{short:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_orders_are_judged_separately() {
    let fixture = Fixture::new().await;
    let batch =
        |orders, id: u8| Request::new(v1::SubmitBatchRequest { orders, request_id: vec![id; 16].into() });

    // The second order has an unknown symbol, and the fourth repeats the key of the first.
    let wrong = v1::NewOrder { symbol: "XRPUSDT".into(), ..fixture.gateway_order("k2") };
    let orders =
        vec![fixture.gateway_order("k1"), wrong, fixture.gateway_order("k3"), fixture.gateway_order("k1")];
    let reply = fixture.orders.submit_batch(batch(orders.clone(), 1)).await.unwrap().into_inner();
    let recorded: Vec<_> = reply.results.iter().map(|result| result.order.is_some()).collect();
    assert_eq!(recorded, [true, false, true, true]);
    assert_eq!(reply.results[1].denials[0].reason, "UNKNOWN_NAME");
    assert!(reply.results[3].existing && !reply.results[0].existing);
    let again = fixture.orders.submit_batch(batch(orders, 1)).await.unwrap().into_inner();
    assert!(again.header.unwrap().repeated);
    assert_eq!(again.results.len(), 4);

    // One malformed order refuses the whole batch.
    let malformed = v1::NewOrder { quantity: "1e3".into(), ..fixture.gateway_order("k5") };
    let orders = vec![fixture.gateway_order("k4"), malformed];
    let refused = fixture.orders.submit_batch(batch(orders, 2)).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::InvalidOrder));
    assert!(refused.message().starts_with("orders[1].quantity: "), "{refused:?}");
    assert_eq!(fixture.list(v1::ListOrdersRequest::default()).await.orders.len(), 2);

    // A batch has from one to `BATCH_ORDERS_MAX` orders.
    for count in [0, BATCH_ORDERS_MAX + 1] {
        let orders = (0..count).map(|number| fixture.gateway_order(&format!("b{number}"))).collect();
        let refused = fixture.orders.submit_batch(batch(orders, 3)).await.unwrap_err();
        assert_eq!(api::reason_of(&refused), Some(api::Reason::Invalid), "{count}");
    }
    let orders = (0..BATCH_ORDERS_MAX).map(|number| fixture.gateway_order(&format!("b{number}"))).collect();
    let full = fixture.orders.submit_batch(batch(orders, 4)).await.unwrap().into_inner();
    assert!(full.results.iter().all(|result| result.order.is_some()));
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_returns_signing_data() {
    let fixture = Fixture::new().await;
    let order = fixture.authorized("k1").await;
    let canceled = fixture.cancel(order.order_id).await.unwrap();
    assert_eq!(status(canceled.order.as_ref().unwrap()), v1::OrderStatus::PendingCancel);
    assert_eq!((canceled.timestamp_ms, canceled.window_ms), (Some(WALL_MS), Some(2000)));
}

#[tokio::test(flavor = "multi_thread")]
async fn cancel_withdraws_held_order() {
    let fixture = Fixture::new().await;
    fixture.kill_switch(true).await;
    let held = v1::NewOrder { hold_ms: 60_000, ..fixture.gateway_order("k2") };
    let held = fixture.submit(held).await.unwrap();
    assert_eq!(held.waits_for[0].reason, "KILLED");
    let held = held.order.unwrap();
    assert_eq!((status(&held), held.timestamp_ms), (v1::OrderStatus::Intent, None));

    // No cancel goes to the exchange, so there is nothing to sign.
    let withdrawn = fixture.cancel(held.order_id).await.unwrap();
    assert_eq!(withdrawn.timestamp_ms, None);
    let withdrawn = withdrawn.order.unwrap();
    assert_eq!(status(&withdrawn), v1::OrderStatus::Denied);
    assert!(withdrawn.reason.unwrap().contains("withdrawn"));
}

#[tokio::test(flavor = "multi_thread")]
async fn replace_is_atomic() {
    let fixture = Fixture::new().await;
    let order = fixture.opened("k1").await;
    let replace = |key: &str, quantity: &str| {
        let which = Some(v1::replace_request::Which::ClientOrderId(order.client_order_id.clone()));
        let new = v1::NewOrder { quantity: quantity.into(), ..fixture.order(key) };
        Request::new(v1::ReplaceRequest { which, order: Some(new), ..Default::default() })
    };

    // The new order is invalid, so the old one must not be canceled.
    let refused = fixture.orders.replace(replace("k2", "0.0001")).await.unwrap_err();
    assert_eq!(api::reason_of(&refused), Some(api::Reason::InvalidOrder));
    assert_eq!(status(&fixture.get(order.order_id).await.unwrap()), v1::OrderStatus::Open);

    let replaced = fixture.orders.replace(replace("k2", "2")).await.map(Response::into_inner).unwrap();
    assert_eq!(status(&replaced.canceled.unwrap()), v1::OrderStatus::PendingCancel);
    let new = replaced.order.unwrap();
    assert_eq!((status(&new), new.quantity.as_str()), (v1::OrderStatus::Submitting, "2"));
    let again = fixture.orders.replace(replace("k2", "2")).await.map(Response::into_inner).unwrap();
    assert!(again.existing && again.order.unwrap().order_id == new.order_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_are_listed_newest_first() {
    let fixture = Fixture::new().await;
    let mut ids = Vec::new();
    for key in ["k1", "k2", "k3", "k4", "k5"] {
        ids.push(fixture.authorized(key).await.order_id);
    }
    ids.reverse();
    let listed =
        |reply: &v1::ListOrdersResponse| reply.orders.iter().map(|order| order.order_id).collect::<Vec<_>>();
    let mut request = v1::ListOrdersRequest { limit: 2, ..Default::default() };
    let mut pages = Vec::new();
    loop {
        let page = fixture.list(request.clone()).await;
        pages.push(listed(&page));
        if page.next_before == 0 {
            break;
        }
        request.before = page.next_before;
    }
    assert_eq!(pages, [&ids[..2], &ids[2..4], &ids[4..]]);

    fixture.cancel(ids[1]).await.unwrap();
    let desk = fixture.submit(fixture.gateway_order("k6")).await.unwrap().order.unwrap().order_id;
    let by = |change: fn(&mut v1::ListOrdersRequest)| {
        let mut request = v1::ListOrdersRequest::default();
        change(&mut request);
        request
    };
    for (request, expected) in [
        (by(|request| request.account = "desk".into()), vec![desk]),
        (by(|request| request.symbol = "ETHUSDT".into()), vec![]),
        (by(|request| request.strategy = "other".into()), vec![]),
        (by(|request| request.statuses = vec![v1::OrderStatus::PendingCancel.into()]), vec![ids[1]]),
        (by(|request| request.unresolved = true), vec![]),
        (by(|request| request.from_ms = Some(WALL_MS + 60_000)), vec![]),
        (by(|request| request.to_ms = Some(WALL_MS - 60_000)), vec![]),
    ] {
        assert_eq!(listed(&fixture.list(request.clone()).await), expected, "{request:?}");
    }
    let wrong = v1::ListOrdersRequest { account: "a b".into(), statuses: vec![99], ..Default::default() };
    let refused = fixture.orders.list(Request::new(wrong)).await.unwrap_err();
    assert!(refused.message().contains("account") && refused.message().contains("statuses"), "{refused:?}");
}
