//! The operations of the control API: faults, deposits, halts and settings. Those on orders are in
//! [`intervention`](super::intervention).
//!
//! Each operation takes the JSON body of the request. An invalid body returns an error text and changes
//! nothing.

use std::collections::{BTreeMap, BTreeSet};

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::inspection::shown_balances;
use super::segment::Segment;
use super::{PRODUCTS, Venue};
use crate::amount;
use crate::deviation::Deviation;
use crate::engine::{Command, FEE_ASSET, Product, Rounding, SymbolStatus};
use crate::fault::Fault;
use crate::limits::{DEPOSIT_MAX, PONG_TIMEOUT_MS_MIN};
use crate::market_maker::Quoting;
use crate::network::Block;

/// The body of `POST /firewall`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Firewall {
    /// All addresses by default.
    address: Option<String>,
    block: Block,
}

/// The body of `POST /order-count`. Missing counts keep their value.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct OrderCount {
    account: Option<String>,
    per_10_seconds: Option<u32>,
    per_day: Option<u32>,
}

/// The body of `POST /deposit`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Deposit {
    product: Option<String>,
    account: Option<String>,
    asset: String,
    /// A negative amount withdraws.
    amount: String,
}

/// The body of `POST /halt`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Halt {
    /// Spot by default; both products if there is no symbol either.
    product: Option<String>,
    /// All symbols by default.
    symbol: Option<String>,
    #[serde(default = "halt")]
    status: String,
}

fn halt() -> String {
    SymbolStatus::Halt.as_str().into()
}

/// The body of `POST /maintenance`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Maintenance {
    on: bool,
    /// Expires every order.
    #[serde(default)]
    expire_orders: bool,
    /// Closes every WebSocket connection.
    #[serde(default)]
    close_connections: bool,
}

/// The body of `POST /settings`. Missing fields keep their value.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    round_trip_ms: Option<u32>,
    require_content_length: Option<bool>,
    memory_lag_ms: Option<u32>,
    database_lag_ms: Option<u32>,
    clock_skew_ms: Option<i32>,
    quoting: Option<bool>,
    allow_self_trades: Option<bool>,
    silent_subscriptions: Option<bool>,
    /// Empty: fees are paid in the asset that a trade receives.
    fee_asset: Option<String>,
    waive_fees: Option<bool>,
    quote_rounding: Option<Rounding>,
    test_network: Option<bool>,
    /// The announced time of each delisting, by symbol. It only informs: `POST /halt` delists.
    delist_schedule: Option<BTreeMap<String, i64>>,
    /// The code and the message that a REST client gets instead of each of these codes. In the message, `%s`
    /// stands for the original one.
    reworded_refusals: Option<BTreeMap<i64, (i64, String)>>,
    deviations: Option<BTreeSet<Deviation>>,
    pong_timeout_ms: Option<u32>,
    weight_per_minute: Option<u32>,
    requests_per_5_minutes: Option<u32>,
    orders_per_10_seconds: Option<u32>,
    orders_per_day: Option<u32>,
    futures_weight_per_minute: Option<u32>,
    futures_orders_per_10_seconds: Option<u32>,
    futures_orders_per_minute: Option<u32>,
    /// Fields of [`FuturesRules`](crate::FuturesRules).
    #[serde(default)]
    futures: Map<String, Value>,
}

/// Parses the product; spot by default.
pub(super) fn product(word: Option<&str>) -> Result<Product, String> {
    let Some(word) = word else { return Ok(Product::Spot) };
    Product::parse(word).ok_or(format!("product {word:?} is neither \"spot\" nor \"futures\""))
}

/// Parses a change of a balance, which can be negative.
pub(super) fn signed_amount(text: &str) -> Result<Decimal, String> {
    let parsed = match text.strip_prefix('-') {
        Some(positive) => amount::parse(positive).map(|amount| -amount),
        None => amount::parse(text),
    };
    let change = parsed.ok_or(format!("amount {text:?} is not an amount"))?;
    if change.abs() > Decimal::from(DEPOSIT_MAX) || change.scale() > amount::PLACES {
        let places = amount::PLACES;
        return Err(format!("amount {text} is above {DEPOSIT_MAX} or has more than {places} decimal places"));
    }
    Ok(change)
}

/// Parses the JSON body of a control request. An empty body counts as `{}`.
pub(super) fn read<'a, T: Deserialize<'a>>(body: &'a str) -> Result<T, String> {
    let body = if body.trim().is_empty() { "{}" } else { body };
    serde_json::from_str(body).map_err(|error| error.to_string())
}

impl Venue {
    /// Adds the faults of `{"faults": [FAULT…]}` and returns their ids.
    pub fn arm(&mut self, body: &str) -> Result<Value, String> {
        let body: Value = read(body)?;
        let list = body["faults"].as_array().ok_or("the body must be {\"faults\": […]}")?;
        let faults: Result<Vec<Fault>, String> = list
            .iter()
            .enumerate()
            .map(|(index, fault)| Fault::parse(fault).map_err(|error| format!("faults[{index}]: {error}")))
            .collect();
        Ok(json!({"ids": self.faults.arm(faults?)?}))
    }

    /// Returns all faults with their counters.
    pub fn list_faults(&self) -> Value {
        json!({"faults": self.faults.list()})
    }

    /// Removes all faults, or those with this name.
    pub fn disarm(&mut self, name: Option<&str>) -> Value {
        json!({"forgotten": self.faults.disarm(name)})
    }

    /// Sets what the network blocks, for one address or for all.
    pub fn set_firewall(&mut self, body: &str) -> Result<Value, String> {
        let Firewall { address, block } = read(body)?;
        self.network.send_modify(|network| network.set_block(address, block));
        Ok(json!({"block": block}))
    }

    /// Sets the spot order counts of an account, as if another program had placed orders.
    pub fn set_order_count(&mut self, body: &str) -> Result<Value, String> {
        let OrderCount { account, per_10_seconds, per_day } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        self.spot.usage.set_orders(account, self.now_ms, [per_10_seconds, per_day]);
        let [per_10_seconds, per_day] = self.order_counts(Product::Spot, account);
        Ok(json!({"per_10_seconds": per_10_seconds, "per_day": per_day}))
    }

    /// Adds an amount to an account's balance, or withdraws a negative one. Returns the account's balances.
    pub fn deposit(&mut self, body: &str) -> Result<Value, String> {
        let Deposit { product: word, account, asset, amount } = read(body)?;
        let product = product(word.as_deref())?;
        let account = self.key_of_account(account.as_deref())?.account;
        let change = signed_amount(&amount)?;

        // A futures account holds only the quote asset of the contracts, and the asset for its fees.
        let is_spot = product == Product::Spot;
        let holds_asset =
            |symbol: &crate::engine::Symbol| (is_spot && symbol.base == asset) || symbol.quote == asset;
        let is_for_fees = !is_spot && asset == FEE_ASSET;
        if !is_for_fees && !self.engine(product).symbols().any(|(symbol, _)| holds_asset(symbol)) {
            return Err(format!("unknown asset {asset:?}: no symbol trades it"));
        }

        let command = Command::Transfer { account: account.into(), asset, change };
        self.command(product, command).map_err(|rejection| rejection.to_string())?;
        Ok(json!({"balances": shown_balances(self.engine(product), account)}))
    }

    /// Sets the trading status of symbols, and returns the status of all. A delisting first expires the
    /// symbol's orders.
    pub fn halt(&mut self, body: &str) -> Result<Value, String> {
        let Halt { product: word, symbol, status } = read(body)?;
        let no_such = format!("unknown status {status:?}; use TRADING, HALT, BREAK, CANCEL_ONLY or DELISTED");
        let status = SymbolStatus::parse(&status).ok_or(no_such)?;
        let products = match (&word, &symbol) {
            (None, None) => PRODUCTS.to_vec(),
            _ => vec![product(word.as_deref())?],
        };

        for product in products {
            for symbol in self.symbols_named(product, symbol.as_deref())? {
                if status == SymbolStatus::Delisted {
                    let command = Command::ExpireAll { symbol: symbol.clone() };
                    self.command(product, command).map_err(|rejection| rejection.to_string())?;
                }
                let command = Command::SetStatus { symbol, status };
                self.command(product, command).map_err(|rejection| rejection.to_string())?;
            }
        }

        let statuses = |segment: &Segment| {
            let symbols = segment.engine.all_symbols();
            let by_name = symbols.map(|(symbol, status)| (symbol.name.clone(), json!(status.as_str())));
            Map::from_iter(by_name)
        };
        Ok(json!({"symbols": statuses(&self.spot), "futures_symbols": statuses(&self.futures)}))
    }

    /// Returns the name of one symbol, or of all. Includes delisted ones.
    pub(super) fn symbols_named(
        &self,
        product: Product,
        wanted: Option<&str>,
    ) -> Result<BTreeSet<String>, String> {
        let mut names = self.engine(product).all_symbols().map(|(symbol, _)| symbol.name.clone());
        let Some(wanted) = wanted else { return Ok(names.collect()) };
        names
            .find(|name| name == wanted)
            .map(|name| [name].into())
            .ok_or(format!("unknown symbol {wanted:?}"))
    }

    /// Starts or ends maintenance, during which the exchange answers only status requests.
    pub fn set_maintenance(&mut self, body: &str) -> Result<Value, String> {
        let Maintenance { on, expire_orders, close_connections } = read(body)?;
        self.in_maintenance = on;
        if on {
            self.announce_shutdown();
        }

        if expire_orders {
            for product in PRODUCTS {
                for symbol in self.symbols_named(product, None)? {
                    let command = Command::ExpireAll { symbol };
                    self.command(product, command).map_err(|rejection| rejection.to_string())?;
                }
            }
        }

        if close_connections {
            self.close_all();
        }
        Ok(json!({"maintenance": on}))
    }

    /// Changes the settings that the body names: network, query lags, clock, quoting, rules and rate limits.
    /// Returns the current settings.
    pub fn change_settings(&mut self, body: &str) -> Result<Value, String> {
        let settings: Settings = read(body)?;

        // The two settings that can be invalid come first, so that an error changes nothing.
        let pong_timeout_ms = settings.pong_timeout_ms.unwrap_or(self.pong_timeout_ms);
        if pong_timeout_ms < PONG_TIMEOUT_MS_MIN {
            return Err(format!(
                "pong_timeout_ms {pong_timeout_ms} is below the minimum of {PONG_TIMEOUT_MS_MIN}"
            ));
        }
        self.futures.engine.rules = self.changed_rules(settings.futures.clone())?;
        self.pong_timeout_ms = pong_timeout_ms;

        self.network.send_modify(|network| {
            network.round_trip_ms = settings.round_trip_ms.unwrap_or(network.round_trip_ms);
            network.requires_length = settings.require_content_length.unwrap_or(network.requires_length);
        });
        for product in PRODUCTS {
            let Segment { memory, database, .. } = self.segment_mut(product);
            memory.lag_ms = settings.memory_lag_ms.map_or(memory.lag_ms, i64::from);
            database.lag_ms = settings.database_lag_ms.map_or(database.lag_ms, i64::from);
        }
        self.change_spot_rules(&settings);

        // The clock jumps here, because `advance` never moves it back.
        if let Some(skew_ms) = settings.clock_skew_ms {
            self.now_ms += i64::from(skew_ms) - self.skew_ms;
            self.skew_ms = skew_ms.into();
        }

        self.allows_self_trades = settings.allow_self_trades.unwrap_or(self.allows_self_trades);
        self.sessions.are_silent = settings.silent_subscriptions.unwrap_or(self.sessions.are_silent);
        if let Some(refusals) = &settings.reworded_refusals {
            self.reworded_refusals.clone_from(refusals);
        }
        match settings.quoting {
            // `house` is the market maker. One that already runs keeps its prices and parameters.
            Some(true) if self.spot.house.is_none() => self.quote(Quoting::default()),
            Some(false) => self.stop_quoting(),
            _ => {}
        }

        self.change_rate_limits(&settings);
        Ok(self.settings())
    }

    /// Applies the rate limits that `settings` names. The others keep their value.
    fn change_rate_limits(&mut self, settings: &Settings) {
        let spot = &mut self.spot.usage.allowance;
        if let Some(requests) = settings.requests_per_5_minutes {
            spot.raw_requests_per_5_minutes = Some(requests);
        }
        spot.weight_per_minute = settings.weight_per_minute.unwrap_or(spot.weight_per_minute);
        spot.orders_per_10_seconds = settings.orders_per_10_seconds.unwrap_or(spot.orders_per_10_seconds);
        spot.orders_per_longer = settings.orders_per_day.unwrap_or(spot.orders_per_longer);

        let futures = &mut self.futures.usage.allowance;
        futures.weight_per_minute = settings.futures_weight_per_minute.unwrap_or(futures.weight_per_minute);
        futures.orders_per_10_seconds =
            settings.futures_orders_per_10_seconds.unwrap_or(futures.orders_per_10_seconds);
        futures.orders_per_longer = settings.futures_orders_per_minute.unwrap_or(futures.orders_per_longer);
    }

    /// Applies the settings of spot that `settings` names: fees, rounding, planted deviations, test network
    /// and delistings.
    fn change_spot_rules(&mut self, settings: &Settings) {
        let engine = &mut self.spot.engine;
        if let Some(asset) = &settings.fee_asset {
            engine.charges.fee_asset = Some(asset.clone()).filter(|asset| !asset.is_empty());
        }
        engine.charges.are_waived = settings.waive_fees.unwrap_or(engine.charges.are_waived);
        if let Some(rounding) = settings.quote_rounding {
            engine.set_rounding(rounding);
        }
        if let Some(deviations) = &settings.deviations {
            engine.set_deviations(deviations.clone());
        }

        self.is_test_network = settings.test_network.unwrap_or(self.is_test_network);
        if let Some(schedule) = &settings.delist_schedule {
            self.delist_schedule.clone_from(schedule);
        }
    }

    /// Returns the current settings, as the answer to `POST /settings`.
    fn settings(&self) -> Value {
        let network = self.network.borrow();
        let (spot, futures) = (self.allowance(Product::Spot), self.allowance(Product::Futures));
        json!({
            "round_trip_ms": network.round_trip_ms,
            "require_content_length": network.requires_length,
            "memory_lag_ms": self.spot.memory.lag_ms,
            "database_lag_ms": self.spot.database.lag_ms,
            "clock_skew_ms": self.skew_ms,
            "quoting": self.spot.house.is_some(),
            "allow_self_trades": self.allows_self_trades,
            "silent_subscriptions": self.sessions.are_silent,
            "waive_fees": self.spot.engine.charges.are_waived,
            "quote_rounding": self.spot.engine.rounding(),
            "test_network": self.is_test_network,
            "delist_schedule": self.delist_schedule,
            "reworded_refusals": self.reworded_refusals,
            "deviations": self.spot.engine.deviations(),
            "pong_timeout_ms": self.pong_timeout_ms,
            "weight_per_minute": spot.weight_per_minute,
            "requests_per_5_minutes": spot.raw_requests_per_5_minutes,
            "orders_per_10_seconds": spot.orders_per_10_seconds,
            "orders_per_day": spot.orders_per_longer,
            "futures_weight_per_minute": futures.weight_per_minute,
            "futures_orders_per_10_seconds": futures.orders_per_10_seconds,
            "futures_orders_per_minute": futures.orders_per_longer,
            "futures": self.futures_rules(),
        })
    }
}
