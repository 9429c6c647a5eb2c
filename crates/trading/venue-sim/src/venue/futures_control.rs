//! The operations of the control API below `/futures`: what the exchange or a person does to a futures
//! account.
//!
//! Each operation takes the JSON body of the request. An invalid body returns an error text and changes
//! nothing.

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::Venue;
use super::control::{read, signed_amount};
use super::inspection::shown_futures_account;
use super::segment::Audience;
use crate::amount::{self, show};
use crate::api::futures;
use crate::engine::{
    Command, Forced, ForcedClose, FuturesCommand, FuturesRules, LEVERAGE_MAX, MarginChange, MarginType,
    Modes, NewIncome, OrderSelector, Outcome, PositionSide, Product, Range, Rejection, Symbol,
};
use crate::limits::AGEING_MS_MAX;

/// The body of `POST /futures/account`. Missing settings keep their value.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct AccountChange {
    account: Option<String>,
    hedge_mode: Option<bool>,
    multi_assets: Option<bool>,
    /// Also switches `multi_assets` on.
    credits_mode: Option<bool>,
    fee_burn: Option<bool>,
    /// The symbol of leverage and margin type; all by default.
    symbol: Option<String>,
    leverage: Option<u32>,
    margin_type: Option<MarginType>,
}

/// The body of `POST /futures/mark`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Mark {
    symbol: String,
    /// Without it the mark price follows the last price again.
    price: Option<String>,
}

/// The body of `POST /futures/funding`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FundingRate {
    symbol: String,
    rate: String,
    /// Pays it as `SPECIAL_FUNDING_FEE`.
    #[serde(default)]
    special: bool,
}

/// The body of `POST /futures/margin`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct IsolatedMargin {
    account: Option<String>,
    symbol: String,
    #[serde(default)]
    position_side: PositionSide,
    /// A negative amount takes margin back.
    amount: String,
}

/// The body of `POST /futures/liquidate`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Liquidate {
    account: Option<String>,
    symbol: String,
    #[serde(default)]
    position_side: PositionSide,
    /// A liquidation by default.
    kind: Option<Forced>,
    /// The whole position by default.
    quantity: Option<String>,
    /// The mark price by default.
    price: Option<String>,
}

/// The body of `POST /futures/trigger`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Trigger {
    account: Option<String>,
    symbol: Option<String>,
    algo_id: Option<u64>,
    client_algo_id: Option<String>,
    #[serde(default)]
    fail: bool,
}

/// The body of `POST /futures/income`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Booking {
    account: Option<String>,
    #[serde(rename = "type")]
    kind: String,
    amount: String,
    symbol: Option<String>,
    tran_id: Option<u64>,
    /// Whether the user data stream reports it; yes by default.
    events: Option<bool>,
}

/// The body of `POST /futures/age`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Age {
    ms: i64,
}

/// The body of `POST /futures/expire-listen-key`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyExpiry {
    account: Option<String>,
    /// Whether subscribers receive `listenKeyExpired`; yes by default.
    event: Option<bool>,
}

impl Venue {
    /// Changes the settings of a futures account, as a person does on Binance's website. Only a leverage that
    /// the margin does not cover can be refused after other settings have changed.
    pub fn change_futures_account(&mut self, body: &str) -> Result<Value, String> {
        let AccountChange {
            account,
            hedge_mode,
            multi_assets,
            credits_mode,
            fee_burn,
            symbol,
            leverage,
            margin_type,
        } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        let symbols = self.symbols_named(Product::Futures, symbol.as_deref())?;
        if let Some(leverage) = leverage.filter(|leverage| !(1..=LEVERAGE_MAX).contains(leverage)) {
            return Err(format!("leverage {leverage} must be from 1 to {LEVERAGE_MAX}"));
        }

        let engine = &self.futures.engine;
        let before = engine.modes(account);
        let credits_mode = credits_mode.unwrap_or(before.credits_mode);
        let modes = Modes {
            hedge_mode: hedge_mode.unwrap_or(before.hedge_mode),
            multi_assets: multi_assets.unwrap_or(before.multi_assets || credits_mode),
            credits_mode,
            fee_burn: fee_burn.unwrap_or(before.fee_burn),
        };

        // Every margin type is checked before the first command runs, so that its refusal changes nothing.
        let mut commands: Vec<Command> =
            vec![FuturesCommand::SetModes { account: account.into(), modes }.into()];
        for symbol in symbols {
            if let Some(margin_type) = margin_type {
                unless_unchanged(engine.check_margin_type(account, &symbol, margin_type))?;
                let (account, symbol) = (account.into(), symbol.clone());
                commands.push(FuturesCommand::SetMarginType { account, symbol, margin_type }.into());
            }
            commands.extend(leverage.map(|leverage| Command::SetLeverage {
                account: account.into(),
                symbol,
                leverage,
            }));
        }

        for command in commands {
            unless_unchanged(self.command(Product::Futures, command))?;
        }
        Ok(shown_futures_account(&self.futures.engine, account))
    }

    /// Adds margin to an isolated position or takes some back, as a person does on Binance's website.
    pub fn change_isolated_margin(&mut self, body: &str) -> Result<Value, String> {
        let IsolatedMargin { account, symbol, position_side, amount } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        self.contract(&symbol)?;
        let amount = signed_amount(&amount)?;
        if amount.is_zero() {
            return Err("amount must not be 0".into());
        }

        let change =
            MarginChange { account: account.into(), symbol, position_side, amount, at_ms: self.now_ms };
        self.intervene(FuturesCommand::ChangeMargin(change))?;
        Ok(shown_futures_account(&self.futures.engine, account))
    }

    /// Pins the mark price of a contract, or releases it. Stops trigger, and positions are liquidated.
    pub fn set_mark_price(&mut self, body: &str) -> Result<Value, String> {
        let Mark { symbol, price } = read(body)?;
        let prices = self.contract(&symbol)?.price;
        let price = price.map(|text| within("price", &text, &prices)).transpose()?;
        self.intervene(FuturesCommand::SetMark { symbol: symbol.clone(), price })?;
        self.futures.note_mark(&symbol, self.now_ms);
        self.liquidate_uncovered();
        Ok(json!({"mark_price": self.futures.engine.mark_price(&symbol).map(show)}))
    }

    /// Pays funding in a contract now.
    pub fn pay_funding(&mut self, body: &str) -> Result<Value, String> {
        let FundingRate { symbol, rate, special } = read(body)?;
        self.contract(&symbol)?;
        let rate = funding_rate(signed_amount(&rate)?)?;
        self.pay_funding_at(self.now_ms, symbol.clone(), rate, special);
        self.liquidate_uncovered();
        Ok(json!({"mark_price": self.futures.engine.mark_price(&symbol).map(show)}))
    }

    /// Closes a position by a forced order, whatever its margin is. Returns the order.
    pub fn liquidate(&mut self, body: &str) -> Result<Value, String> {
        let Liquidate { account, symbol, position_side, kind, quantity, price } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        let contract = self.contract(&symbol)?;
        let engine = &self.futures.engine;
        let (_, positions) = engine.positions(account).find(|(name, _)| *name == symbol).unwrap_or_default();
        let size = positions.of(position_side).quantity.abs();
        if size.is_zero() {
            return Err(format!("account {account} has no position {position_side} in {symbol}"));
        }

        let sizes = Range { max: size, ..contract.lot };
        let mark = engine.mark_price(&symbol).unwrap_or_default();
        let close = ForcedClose {
            kind: kind.unwrap_or(Forced::Liquidation),
            account: account.into(),
            position_side,
            quantity: quantity.map_or(Ok(size), |text| within("quantity", &text, &sizes))?,
            price: price.map_or(Ok(mark), |text| within("price", &text, &contract.price))?,
            symbol,
        };
        Ok(futures::order(&self.intervene(FuturesCommand::Force(close))?.orders[0]))
    }

    /// Triggers an algo order at any price, or lets its trigger fail. Returns the algo order.
    pub fn trigger(&mut self, body: &str) -> Result<Value, String> {
        let Trigger { account, symbol, algo_id, client_algo_id, fail } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        if algo_id.is_none() && client_algo_id.is_none() {
            return Err("missing algo_id or client_algo_id of the algo order".into());
        }

        let which = OrderSelector { order_id: algo_id, client_order_id: client_algo_id };
        let is_pending = self.futures.truth.algo_orders().any(|algo| {
            let is_on_symbol = symbol.as_ref().is_none_or(|symbol| *symbol == algo.stop.symbol);
            algo.is_pending() && algo.is_selected(account, &which) && is_on_symbol
        });
        if !is_pending {
            return Err("no such pending algo order on this account and symbol".into());
        }

        let command =
            FuturesCommand::TriggerAlgo { account: account.into(), which: which.clone(), fails: fail };
        let states = self.intervene(command)?.algo_orders;

        // The outcome has every state that the stop went through, and those of stops that it triggered in
        // turn.
        let last_state = states.iter().rfind(|algo| algo.is_selected(account, &which));
        Ok(last_state.map(futures::algo_order).unwrap_or_default())
    }

    /// Books income of any type into a futures wallet.
    pub fn book_income(&mut self, body: &str) -> Result<Value, String> {
        let Booking { account, kind, amount, symbol, tran_id, events } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        if kind.is_empty() || !kind.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_') {
            return Err(format!(
                "type {kind:?} must be an income type in upper case, such as COMMISSION_REBATE"
            ));
        }
        if let Some(symbol) = &symbol {
            self.contract(symbol)?;
        }

        let income =
            NewIncome { id: tran_id, account: account.into(), symbol, kind, amount: signed_amount(&amount)? };
        let command = FuturesCommand::PayIncome(income).into();
        // `Venue::command` would always send the events, so they are published separately below.
        self.futures.engine.apply(self.now_ms, command).map_err(|rejection| rejection.to_string())?;

        let audience =
            if events.unwrap_or(true) { Audience::KeyHolders(&self.listen_keys) } else { Audience::Nobody };
        self.futures.publish_events(self.now_ms, &mut self.faults, audience);
        Ok(json!({"wallet": show(self.futures.engine.wallet(account))}))
    }

    /// Makes all futures orders, algo orders, trades and income older, so that a test reaches the ends of the
    /// retention periods of queries.
    pub fn age_records(&mut self, body: &str) -> Result<Value, String> {
        let Age { ms } = read(body)?;
        if !(0..=AGEING_MS_MAX).contains(&ms) {
            return Err(format!("ms {ms} must be from 0 to {AGEING_MS_MAX}"));
        }
        self.futures.age(ms);
        // An appended line cannot express this change, so the journal is written anew.
        self.needs_rewrite = true;
        Ok(json!({"ms": ms}))
    }

    /// Lets the listen key of an account expire now.
    pub fn expire_listen_key(&mut self, body: &str) -> Result<Value, String> {
        let KeyExpiry { account, event } = read(body)?;
        let account = self.key_of_account(account.as_deref())?.account;
        let key = self.listen_keys.end(account).ok_or(format!("account {account} has no listen key"))?;
        if event.unwrap_or(true) {
            self.announce_expiry(&key);
        }
        Ok(json!({"listen_key": key}))
    }

    /// Returns the settings of futures with some of their fields changed.
    pub(super) fn changed_rules(&self, changes: Map<String, Value>) -> Result<FuturesRules, String> {
        let mut fields = json!(self.futures_rules());
        crate::api::extend(&mut fields, Value::Object(changes));
        let rules: FuturesRules =
            serde_json::from_value(fields).map_err(|error| format!("futures: {error}"))?;
        funding_rate(rules.funding_rate)?;
        Ok(rules)
    }

    /// Returns a listed futures symbol.
    fn contract(&self, symbol: &str) -> Result<&Symbol, String> {
        self.futures.engine.symbol(symbol).ok_or(format!("unknown symbol {symbol:?}"))
    }

    /// Executes a futures command. A rejection becomes the error text of the control API.
    fn intervene(&mut self, command: FuturesCommand) -> Result<Outcome, String> {
        self.futures_command(command).map_err(|rejection| rejection.to_string())
    }
}

/// Treats a setting that already has its value as a success.
fn unless_unchanged<T>(result: Result<T, Rejection>) -> Result<(), String> {
    match result {
        Ok(_) | Err(Rejection::NoChange) => Ok(()),
        Err(rejection) => Err(format!("the setting cannot change: {rejection}")),
    }
}

/// Parses an amount that must lie in `range` and on its step. The error calls it `name`.
fn within(name: &str, text: &str, range: &Range) -> Result<Decimal, String> {
    let Range { min, max, step } = *range;
    let is_valid = |amount: &Decimal| (min..=max).contains(amount) && amount::is_multiple(*amount, step);
    let parsed = amount::parse(text).filter(is_valid);
    parsed.ok_or(format!("{name} {text:?} must be a multiple of {step} from {min} to {max}"))
}

/// Returns the rate if it lies between -1 and 1.
fn funding_rate(rate: Decimal) -> Result<Decimal, String> {
    if rate.abs() > Decimal::ONE {
        return Err(format!("funding rate {rate} must be from -1 to 1"));
    }
    Ok(rate)
}
