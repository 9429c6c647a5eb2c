//! The desk's configuration as JSON and TOML: venues, accounts and strategies by name. Error messages of the
//! service use the same field names (`venues.sim.symbols.BTCUSDT.tick`).
//!
//! Only types and field names are checked here. The service checks the values, so that it can report all
//! errors at once.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use self::futures::{FuturesKeys, MarginType, PositionMode, SymbolMargin};
use crate::strict::{Number, RecordsByName};
use crate::words::OrderType as OrderTypeWord;

mod futures;
mod retired;

/// The whole configuration of a desk.
///
/// All four fields are required, though the maps may be empty. Otherwise an empty file would remove
/// everything, and a file without the offset would move the beginning of the trading day.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Desk {
    day_offset_minutes: i32,
    #[schema(value_type = BTreeMap<String, Venue>)]
    venues: RecordsByName<Venue>,
    #[schema(value_type = BTreeMap<String, Account>)]
    accounts: RecordsByName<Account>,
    #[schema(value_type = BTreeMap<String, Strategy>)]
    strategies: RecordsByName<Strategy>,
}

impl Desk {
    /// Parses a desk file. Each crate that called `toml::from_str` itself would compile its own copy of the
    /// parser.
    #[inline(never)]
    pub fn from_toml(text: &str) -> Result<Self, toml::de::Error> {
        toml::from_str(text)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Venue {
    #[serde(default)]
    kind: String,
    /// With the kind `ccxt`: ccxt's name of the exchange, such as `bybit`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    exchange: String,
    #[serde(default, skip_serializing_if = "RecordsByName::is_empty")]
    #[schema(value_type = BTreeMap<String, Instrument>)]
    symbols: RecordsByName<Instrument>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Instrument {
    #[serde(default)]
    base: String,
    #[serde(default)]
    quote: String,
    #[serde(default)]
    tick: Number,
    #[serde(default)]
    step: Number,
    #[serde(default)]
    quantity_min: Number,
    #[serde(default)]
    quantity_max: Number,
    #[serde(default)]
    notional_min: Number,
    #[serde(default)]
    #[schema(value_type = Vec<OrderTypeWord>)]
    order_types: Vec<OrderType>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reference_price: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    contract_size: Option<Number>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self", rename_all = "SCREAMING_SNAKE_CASE")]
enum OrderType {
    Limit,
    LimitMaker,
    Market,
    StopLoss,
    StopLossLimit,
    TakeProfit,
    TakeProfitLimit,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Account {
    #[serde(default)]
    venue: String,
    mode: Option<AccountMode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lease: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    window_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    trust_bot_reports: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reconciliation: Option<bool>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    watch: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    on_difference: Option<OnDifference>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    close_on_unknown: bool,
    /// Makes it a futures account.
    #[serde(skip_serializing_if = "Option::is_none")]
    position_mode: Option<PositionMode>,
    #[serde(skip_serializing_if = "Option::is_none")]
    leverage: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    margin_type: Option<MarginType>,
    #[serde(skip_serializing_if = "Option::is_none")]
    countdown_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    liquidation_distance_min_bps: Option<u32>,
    /// The symbols whose leverage or margin type differs from the account's.
    #[serde(default, skip_serializing_if = "RecordsByName::is_empty")]
    #[schema(value_type = BTreeMap<String, SymbolMargin>)]
    symbols: RecordsByName<SymbolMargin>,
    #[serde(default, skip_serializing_if = "Limits::are_none")]
    limits: Limits,
    #[serde(default, skip_serializing_if = "RecordsByName::is_empty")]
    #[schema(value_type = BTreeMap<String, Limits>)]
    symbol_limits: RecordsByName<Limits>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "lowercase")]
enum AccountMode {
    Gateway,
    Direct,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(remote = "Self", rename_all = "kebab-case")]
enum OnDifference {
    Warn,
    ReduceOnly,
    CancelOnly,
}

text::any_case!(OrderType, AccountMode, OnDifference and Serialize);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Strategy {
    #[serde(default)]
    accounts: Vec<String>,
    #[serde(default)]
    lease: String,
    #[serde(default)]
    symbols: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cancel_after_lease_loss_ms: Option<u64>,
    /// Retired: a lost lease never cancels a stop.
    #[serde(skip_serializing_if = "is_retired")]
    keep_stops: Option<bool>,
    /// Retired: every strategy is protected.
    #[serde(skip_serializing_if = "is_retired")]
    protect_positions: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stop_required: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    safety_stop_bps: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    standbys_min: Option<u32>,
    #[serde(default, skip_serializing_if = "Limits::are_none")]
    limits: Limits,
    #[serde(default, skip_serializing_if = "RecordsByName::is_empty")]
    #[schema(value_type = BTreeMap<String, Limits>)]
    symbol_limits: RecordsByName<Limits>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Limits {
    #[serde(skip_serializing_if = "Option::is_none")]
    price_collar_bps: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    quantity_max: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    notional_max: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    position_max: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    open_orders_max: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    message_rate: Option<MessageRate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    daily_notional_max: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    daily_loss_max: Option<Number>,
    #[serde(skip_serializing_if = "Option::is_none")]
    duplicate_window_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    limit_exits: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    long_only: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct MessageRate {
    count: u32,
    per_ms: u64,
}

impl Limits {
    fn are_none(&self) -> bool {
        *self == Self::default()
    }
}

impl From<Desk> for v1::Configuration {
    fn from(desk: Desk) -> Self {
        let Desk { day_offset_minutes, venues, accounts, strategies } = desk;
        Self {
            venues: venues.into_wire(|id, Venue { kind, exchange, symbols }| v1::Venue {
                id,
                kind,
                exchange,
                symbols: symbols.into_wire(Instrument::into_wire),
            }),
            accounts: accounts.into_wire(Account::into_wire),
            strategies: strategies.into_wire(Strategy::into_wire),
            day_offset_minutes,
        }
    }
}

/// Converts a configuration that a service returned.
impl From<v1::Configuration> for Desk {
    fn from(configuration: v1::Configuration) -> Self {
        let v1::Configuration { venues, accounts, strategies, day_offset_minutes } = configuration;
        let venue = |v1::Venue { id, kind, exchange, symbols }| {
            (id, Venue { kind, exchange, symbols: RecordsByName::from_wire(symbols, Instrument::from_wire) })
        };
        Self {
            day_offset_minutes,
            venues: RecordsByName::from_wire(venues, venue),
            accounts: RecordsByName::from_wire(accounts, Account::from_wire),
            strategies: RecordsByName::from_wire(strategies, Strategy::from_wire),
        }
    }
}

impl Instrument {
    fn into_wire(symbol: String, rules: Self) -> v1::Instrument {
        let order_types =
            rules.order_types.into_iter().map(|order_type| v1::OrderType::from(order_type).into());
        v1::Instrument {
            symbol,
            base: rules.base,
            quote: rules.quote,
            tick: rules.tick.0,
            step: rules.step.0,
            quantity_min: rules.quantity_min.0,
            quantity_max: rules.quantity_max.0,
            notional_min: rules.notional_min.0,
            order_types: order_types.collect(),
            reference_price: decimal_text(rules.reference_price),
            contract_size: decimal_text(rules.contract_size),
        }
    }

    /// Returns the name of a symbol and its rules.
    pub fn from_wire(listed: v1::Instrument) -> (String, Self) {
        let order_types = listed.order_types().filter_map(OrderType::from_wire).collect();
        let instrument = Self {
            base: listed.base,
            quote: listed.quote,
            tick: Number(listed.tick),
            step: Number(listed.step),
            quantity_min: Number(listed.quantity_min),
            quantity_max: Number(listed.quantity_max),
            notional_min: Number(listed.notional_min),
            order_types,
            reference_price: listed.reference_price.map(Number),
            contract_size: listed.contract_size.map(Number),
        };
        (listed.symbol, instrument)
    }
}

impl Account {
    fn into_wire(id: String, account: Self) -> v1::Account {
        let mode = match account.mode {
            None => v1::AccountMode::Unspecified,
            Some(AccountMode::Gateway) => v1::AccountMode::Gateway,
            Some(AccountMode::Direct) => v1::AccountMode::Direct,
        };

        // `warn` is the default, and has no value of its own in gRPC.
        let on_difference = match account.on_difference {
            None | Some(OnDifference::Warn) => v1::OnDifference::Unspecified,
            Some(OnDifference::ReduceOnly) => v1::OnDifference::ReduceOnly,
            Some(OnDifference::CancelOnly) => v1::OnDifference::CancelOnly,
        };

        // The keys of futures stand directly in the account's table, and are one nested message in gRPC.
        let futures = FuturesKeys {
            position_mode: account.position_mode,
            leverage: account.leverage,
            margin_type: account.margin_type,
            countdown_ms: account.countdown_ms,
            liquidation_distance_min_bps: account.liquidation_distance_min_bps,
            symbols: account.symbols,
        };
        v1::Account {
            id,
            venue: account.venue,
            mode: mode.into(),
            lease: account.lease,
            window_ms: account.window_ms,
            trust_bot_reports: account.trust_bot_reports,
            reconciliation: account.reconciliation,
            watch: account.watch,
            close_on_unknown: account.close_on_unknown,
            on_difference: on_difference.into(),
            limits: Some(account.limits.into()),
            symbol_limits: symbol_limits_to_wire(account.symbol_limits),
            futures: futures.into_wire(),
        }
    }

    /// Returns the id of an account and its table in the desk file.
    fn from_wire(stored: v1::Account) -> (String, Self) {
        let mode = match stored.mode() {
            v1::AccountMode::Unspecified => None,
            v1::AccountMode::Gateway => Some(AccountMode::Gateway),
            v1::AccountMode::Direct => Some(AccountMode::Direct),
        };
        let on_difference = match stored.on_difference() {
            v1::OnDifference::Unspecified => None,
            v1::OnDifference::ReduceOnly => Some(OnDifference::ReduceOnly),
            v1::OnDifference::CancelOnly => Some(OnDifference::CancelOnly),
        };
        let futures = stored.futures.map(FuturesKeys::from).unwrap_or_default();
        let account = Self {
            venue: stored.venue,
            mode,
            lease: stored.lease,
            window_ms: stored.window_ms,
            trust_bot_reports: stored.trust_bot_reports,
            reconciliation: stored.reconciliation,
            watch: stored.watch,
            close_on_unknown: stored.close_on_unknown,
            position_mode: futures.position_mode,
            leverage: futures.leverage,
            margin_type: futures.margin_type,
            countdown_ms: futures.countdown_ms,
            liquidation_distance_min_bps: futures.liquidation_distance_min_bps,
            symbols: futures.symbols,
            on_difference,
            limits: stored.limits.unwrap_or_default().into(),
            symbol_limits: symbol_limits_from_wire(stored.symbol_limits),
        };
        (stored.id, account)
    }
}

impl Strategy {
    fn into_wire(id: String, strategy: Self) -> v1::Strategy {
        let Self {
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            keep_stops: _,
            protect_positions: _,
            stop_required,
            safety_stop_bps,
            standbys_min,
            limits,
            symbol_limits: by_symbol,
        } = strategy;
        let limits = Some(limits.into());
        let symbol_limits = symbol_limits_to_wire(by_symbol);
        v1::Strategy {
            id,
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            // During a rolling upgrade the request can reach a node that still obeys these two.
            keep_stops: cancel_after_lease_loss_ms.is_some(),
            protect_positions: true,
            stop_required,
            safety_stop_bps,
            standbys_min: standbys_min.unwrap_or(0),
            limits,
            symbol_limits,
        }
    }

    /// Returns the id of a strategy and its table in the desk file.
    fn from_wire(strategy: v1::Strategy) -> (String, Self) {
        let v1::Strategy {
            id,
            accounts,
            lease,
            symbols,
            cancel_after_lease_loss_ms,
            keep_stops: _,
            protect_positions: _,
            stop_required,
            safety_stop_bps,
            standbys_min,
            limits,
            symbol_limits,
        } = strategy;
        let limits = limits.unwrap_or_default().into();
        let symbol_limits = symbol_limits_from_wire(symbol_limits);

        // gRPC has 0 for a missing value, and the desk file leaves the key out.
        let standbys_min = Some(standbys_min).filter(|count| *count > 0);
        (
            id,
            Self {
                accounts,
                lease,
                symbols,
                cancel_after_lease_loss_ms,
                keep_stops: None,
                protect_positions: None,
                stop_required,
                safety_stop_bps,
                standbys_min,
                limits,
                symbol_limits,
            },
        )
    }
}

impl From<OrderType> for v1::OrderType {
    fn from(order_type: OrderType) -> Self {
        match order_type {
            OrderType::Limit => Self::Limit,
            OrderType::LimitMaker => Self::LimitMaker,
            OrderType::Market => Self::Market,
            OrderType::StopLoss => Self::StopLoss,
            OrderType::StopLossLimit => Self::StopLossLimit,
            OrderType::TakeProfit => Self::TakeProfit,
            OrderType::TakeProfitLimit => Self::TakeProfitLimit,
        }
    }
}

impl OrderType {
    fn from_wire(order_type: v1::OrderType) -> Option<Self> {
        Some(match order_type {
            v1::OrderType::Unspecified => return None,
            v1::OrderType::Limit => Self::Limit,
            v1::OrderType::LimitMaker => Self::LimitMaker,
            v1::OrderType::Market => Self::Market,
            v1::OrderType::StopLoss => Self::StopLoss,
            v1::OrderType::StopLossLimit => Self::StopLossLimit,
            v1::OrderType::TakeProfit => Self::TakeProfit,
            v1::OrderType::TakeProfitLimit => Self::TakeProfitLimit,
        })
    }
}

impl From<Limits> for v1::Limits {
    fn from(limits: Limits) -> Self {
        Self {
            price_collar_bps: limits.price_collar_bps,
            quantity_max: decimal_text(limits.quantity_max),
            notional_max: decimal_text(limits.notional_max),
            position_max: decimal_text(limits.position_max),
            open_orders_max: limits.open_orders_max,
            message_rate: limits
                .message_rate
                .map(|MessageRate { count, per_ms }| v1::MessageRate { count, per_ms }),
            daily_notional_max: decimal_text(limits.daily_notional_max),
            daily_loss_max: decimal_text(limits.daily_loss_max),
            limit_exits: limits.limit_exits,
            long_only: limits.long_only,
            duplicate_window_ms: limits.duplicate_window_ms,
        }
    }
}

impl From<v1::Limits> for Limits {
    fn from(limits: v1::Limits) -> Self {
        Self {
            price_collar_bps: limits.price_collar_bps,
            quantity_max: limits.quantity_max.map(Number),
            notional_max: limits.notional_max.map(Number),
            position_max: limits.position_max.map(Number),
            open_orders_max: limits.open_orders_max,
            message_rate: limits
                .message_rate
                .map(|v1::MessageRate { count, per_ms }| MessageRate { count, per_ms }),
            daily_notional_max: limits.daily_notional_max.map(Number),
            daily_loss_max: limits.daily_loss_max.map(Number),
            limit_exits: limits.limit_exits,
            long_only: limits.long_only,
            duplicate_window_ms: limits.duplicate_window_ms,
        }
    }
}

/// Keeps a key out of what is written, and in the schema of what is read.
fn is_retired<T>(_: &T) -> bool {
    true
}

fn decimal_text(number: Option<Number>) -> Option<String> {
    number.map(|Number(digits)| digits)
}

fn symbol_limits_to_wire(by_symbol: RecordsByName<Limits>) -> Vec<v1::SymbolLimits> {
    by_symbol.into_wire(|symbol, limits| v1::SymbolLimits { symbol, limits: Some(limits.into()) })
}

fn symbol_limits_from_wire(by_symbol: Vec<v1::SymbolLimits>) -> RecordsByName<Limits> {
    RecordsByName::from_wire(by_symbol, |entry| (entry.symbol, entry.limits.unwrap_or_default().into()))
}
