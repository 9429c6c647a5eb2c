//! A futures client with a user data stream, at an exchange whose prices only the test moves.

use std::ops::{Deref, DerefMut};

use serde_json::{Value, json};
use venue_sim::engine::Product;
use venue_sim::{FuturesAccount, Options, Quoting, Venue};

use crate::client::Client;

pub(super) const ORDER: &str = "/fapi/v1/order";
pub(super) const ALGO: &str = "/fapi/v1/algoOrder";
pub(super) const DAY_MS: i64 = 24 * 3600 * 1000;

/// A client of the account `sim`, which starts with 1,000,000 USDT. BTCUSDT starts at 60,000.
pub(super) struct Trader(Client);

impl Deref for Trader {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.0
    }
}

impl DerefMut for Trader {
    fn deref_mut(&mut self) -> &mut Client {
        &mut self.0
    }
}

impl Trader {
    pub(super) fn new() -> Trader {
        Trader::with(FuturesAccount::default())
    }

    /// Creates the client of an account with these settings. The market maker quotes once, 1 % from the
    /// price.
    pub(super) fn with(settings: FuturesAccount) -> Trader {
        let quoting = Quoting {
            interval_ms: 1 << 50,
            half_spread: 100,
            step: 0,
            value_max: 5_000_000,
            ..Quoting::default()
        };
        let futures_accounts = [("sim".to_owned(), settings)].into();
        let mut client =
            Client::new(Options { quoting: Some(quoting), futures_accounts, ..Options::default() });
        let (_, started) = client.unsigned("POST", "/fapi/v1/listenKey", "");
        client.venue.listen(
            client.now_ms,
            Product::Futures,
            false,
            &[started["listenKey"].as_str().expect("a text")],
        );

        let mut trader = Trader(client);
        trader.move_contract_price("60000");
        trader
    }

    /// Runs an operation of the control API that must succeed.
    pub(super) fn control(
        &mut self,
        act: fn(&mut Venue, &str) -> Result<Value, String>,
        body: Value,
    ) -> Value {
        act(&mut self.venue, &body.to_string()).expect("the control request is valid")
    }

    /// Changes one of the futures settings, a field of `FuturesRules`.
    pub(super) fn set_rule(&mut self, name: &str, value: impl Into<Value>) {
        self.set(&json!({"futures": {name: value.into()}}));
    }

    /// Lets the contract BTCUSDT trade at a price, and moves the market maker's quotes there.
    pub(super) fn move_contract_price(&mut self, price: &str) {
        self.control(Venue::move_price, json!({"product": "futures", "symbol": "BTCUSDT", "price": price}));
    }

    /// Pins the mark price of BTCUSDT, so that it no longer follows the last price.
    pub(super) fn pin_mark_price(&mut self, price: &str) {
        self.control(Venue::set_mark_price, json!({"symbol": "BTCUSDT", "price": price}));
    }

    /// Withdraws everything but `amount` from a wallet that has not traded.
    pub(super) fn withdraw_all_but(&mut self, amount: i64) {
        let change = (amount - 1_000_000).to_string();
        self.control(Venue::deposit, json!({"product": "futures", "asset": "USDT", "amount": change}));
    }

    /// Places a limit order on BTCUSDT, and returns its id.
    pub(super) fn place_limit(&mut self, terms: &str) -> u64 {
        let placed = self.ok("POST", ORDER, &format!("symbol=BTCUSDT&type=LIMIT&timeInForce=GTC&{terms}"));
        placed["orderId"].as_u64().expect("an id")
    }

    /// Trades at 60,000 as the maker, and returns the order's id.
    pub(super) fn trade_at_60000(&mut self, terms: &str) -> u64 {
        let id = self.place_limit(&format!("price=60000&{terms}"));
        self.control(Venue::fill, json!({"product": "futures", "symbol": "BTCUSDT", "order_id": id}));
        id
    }

    /// Places an algo order on BTCUSDT with the client id `stop`.
    pub(super) fn place_stop(&mut self, terms: &str) -> Value {
        self.ok("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&clientAlgoId=stop&{terms}"))
    }

    /// Sends an algo order on BTCUSDT that must be refused, and returns Binance's error code.
    pub(super) fn refused_stop(&mut self, terms: &str) -> i64 {
        self.error_code("POST", ALGO, &format!("algoType=CONDITIONAL&symbol=BTCUSDT&{terms}"))
    }

    /// Queries the newest algo order with the client id `stop`.
    pub(super) fn queried_stop(&mut self) -> Value {
        self.ok("GET", ALGO, "clientAlgoId=stop")
    }

    /// Sends a signed request that must be refused, and returns Binance's error code.
    pub(super) fn error_code(&mut self, method: &str, path: &str, query: &str) -> i64 {
        super::code(self, method, path, query)
    }

    /// Returns one field of each row of a listing.
    pub(super) fn column(&mut self, path: &str, query: &str, field: &str) -> Value {
        self.ok("GET", path, query).as_array().expect("a list").iter().map(|row| row[field].clone()).collect()
    }

    /// Returns the account as the ledger has it.
    pub(super) fn account(&self) -> Value {
        self.venue.ledger()["futures"]["accounts"]["sim"].clone()
    }

    /// Returns one side of the position in BTCUSDT, as the ledger has it.
    pub(super) fn position(&self, side: &str) -> Value {
        self.account()["positions"]["BTCUSDT"]["sides"][side].clone()
    }

    /// Returns the events not yet read: an order's execution type, `algo` and a status, or the reason of an
    /// account event.
    pub(super) fn events(&mut self) -> Vec<String> {
        let in_short = |event: Value| match event["e"].as_str().expect("a text") {
            "ORDER_TRADE_UPDATE" => event["o"]["x"].as_str().expect("a text").to_owned(),
            "ALGO_UPDATE" => format!("algo {}", event["o"]["X"].as_str().expect("a text")),
            "ACCOUNT_UPDATE" => event["a"]["m"].as_str().expect("a text").to_owned(),
            kind => kind.to_owned(),
        };
        std::iter::from_fn(|| self.next_message()).map(in_short).collect()
    }
}
