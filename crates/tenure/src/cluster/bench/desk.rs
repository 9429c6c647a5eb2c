//! The desk of `bench orders`: an account from the command line, or a desk that the benchmark creates.
//!
//! A desk's configuration is replaced as a whole. So the benchmark creates one only in a cluster without any,
//! and never changes an existing desk.
//!
//! An unknown name, or an account whose orders could not be closed afterwards, ends the benchmark with an
//! error.

use cli_common::audit::actor;
use cli_common::failure::{Exit, Failure};
use tenure_client::{Client, request_id};
use wire::v1;
use wire::v1::config_service_client::ConfigServiceClient;

use super::BenchOrders;

/// Name of the benchmark's own venue, account and strategy.
const NAME: &str = "bench";
const SYMBOL: &str = "BENCHUSDT";
const PRICE: &str = "100";
const QUANTITY: &str = "1";

/// The order that every request submits, without key and token, and the lease that authorises it.
pub(super) struct OrderTemplate {
    pub(super) lease: String,
    pub(super) order: v1::NewOrder,
}

/// The account, strategy, symbol, quantity and price to use.
struct Named {
    account: String,
    strategy: String,
    symbol: String,
    quantity: String,
    price: String,
}

/// Returns the values of the benchmark's own desk.
fn own() -> Named {
    let [account, strategy, symbol, quantity, price] =
        [NAME, NAME, SYMBOL, QUANTITY, PRICE].map(str::to_owned);
    Named { account, strategy, symbol, quantity, price }
}

/// Returns the order that the benchmark submits. Creates a desk for it if the cluster has none.
pub(super) async fn find_or_set_up(client: &Client, asked: BenchOrders) -> Result<OrderTemplate, Failure> {
    let show = client.call(|c| async { ConfigServiceClient::new(c).show(v1::ShowRequest {}).await });
    let shown = show.await?;
    let desk = shown.configuration.unwrap_or_default();

    // An account on the command line takes precedence over the desk of an earlier benchmark.
    if let BenchOrders { account: Some(account), strategy, symbol, quantity, price, .. } = asked {
        let [strategy, symbol, quantity, price] =
            [strategy, symbol, quantity, price].map(Option::unwrap_or_default);
        return find(&desk, Named { account, strategy, symbol, quantity, price });
    }
    if desk.accounts.iter().any(|account| account.id == NAME) {
        return find(&desk, own());
    }

    // A configuration is replaced as a whole, so applying the benchmark's would remove an existing desk.
    if desk != v1::Configuration::default() {
        let message =
            "the cluster has a desk without an account named bench, and the benchmark does not change it";
        let next = "name a direct account: tenure bench orders --account A --strategy S --symbol X --quantity Q --price P";
        return Err(Failure::new(Exit::Usage, "USAGE", message, next));
    }

    let own_desk = configuration();
    let request = v1::ApplyRequest {
        configuration: Some(own_desk.clone()),
        dry_run: false,
        reason: Some(v1::Reason { actor: actor(), text: "tenure bench orders".into() }),
        request_id: request_id(),
        // If another client has configured a desk meanwhile, it stays.
        expected: Some(shown.revision),
    };
    client.call(|c| async { ConfigServiceClient::new(c).apply(request.clone()).await }).await?;
    eprintln!("tenure: the cluster had no desk; created venue, account and strategy {NAME:?}");
    find(&own_desk, own())
}

/// Returns the order for a configured account. Rejects an account whose orders the benchmark could not close
/// afterwards.
fn find(desk: &v1::Configuration, named: Named) -> Result<OrderTemplate, Failure> {
    let Named { account, strategy, symbol, quantity, price } = named;
    let unknown = |what: &str, name: &str| {
        Failure::new(
            Exit::NotFound,
            "UNKNOWN_NAME",
            format!("{what} {name} does not exist"),
            "tenure desk show",
        )
    };
    let Some(desk_account) = desk.accounts.iter().find(|known| known.id == account) else {
        return Err(unknown("account", &account));
    };
    let Some(desk_strategy) = desk.strategies.iter().find(|known| known.id == strategy) else {
        return Err(unknown("strategy", &strategy));
    };

    if desk_account.mode() != v1::AccountMode::Direct || !desk_account.trust_bot_reports() {
        let message = format!(
            "{account} is not a direct account with trust_bot_reports: the orders of the benchmark would stay open"
        );
        return Err(Failure::new(Exit::Usage, "ACCOUNT_MODE", message, "name another account"));
    }

    let order = v1::NewOrder {
        account,
        strategy,
        algorithm: NAME.into(),
        trader: actor(),
        symbol,
        side: v1::Side::Buy.into(),
        r#type: v1::OrderType::Limit.into(),
        quantity,
        price: Some(price),
        lease: desk_account.lease.clone().unwrap_or_else(|| desk_strategy.lease.clone()),
        ..v1::NewOrder::default()
    };
    Ok(OrderTemplate { lease: order.lease.clone(), order })
}

/// Returns the smallest desk that the benchmark works with. It has no limits.
fn configuration() -> v1::Configuration {
    let [name, price] = [NAME, PRICE].map(str::to_owned);
    let instrument = v1::Instrument {
        symbol: SYMBOL.into(),
        base: "BENCH".into(),
        quote: "USDT".into(),
        tick: "0.01".into(),
        step: "1".into(),
        quantity_min: "1".into(),
        quantity_max: "1000".into(),
        notional_min: "1".into(),
        order_types: vec![v1::OrderType::Limit.into()],
        reference_price: Some(price),
        contract_size: None,
    };
    let account = v1::Account {
        id: name.clone(),
        venue: name.clone(),
        mode: v1::AccountMode::Direct.into(),
        trust_bot_reports: Some(true),
        ..v1::Account::default()
    };
    let strategy = v1::Strategy {
        id: name.clone(),
        accounts: vec![name.clone()],
        lease: "bench-orders".into(),
        ..v1::Strategy::default()
    };
    v1::Configuration {
        venues: vec![v1::Venue {
            id: name,
            kind: "simulated".into(),
            symbols: vec![instrument],
            ..Default::default()
        }],
        accounts: vec![account],
        strategies: vec![strategy],
        day_offset_minutes: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn account_without_trusted_reports_is_refused() {
        assert_eq!(find(&configuration(), own()).unwrap().lease, "bench-orders");
        let changes: [fn(&mut v1::Account); 2] = [
            |account| account.trust_bot_reports = Some(false),
            |account| account.mode = v1::AccountMode::Gateway.into(),
        ];
        for change in changes {
            let mut desk = configuration();
            change(&mut desk.accounts[0]);
            assert_eq!(find(&desk, own()).err().unwrap().exit, Exit::Usage);
        }
    }

    #[test]
    fn unknown_strategy_is_not_found() {
        let other = Named { strategy: "other".into(), ..own() };
        assert_eq!(find(&configuration(), other).err().unwrap().exit, Exit::NotFound);
    }

    #[test]
    fn lease_of_account_wins() {
        let mut desk = configuration();
        desk.accounts[0].lease = Some("all".into());
        let found = find(&desk, own()).unwrap();
        assert_eq!((found.lease.as_str(), found.order.lease.as_str()), ("all", "all"));
    }
}
