//! The operations of the control API on orders: what the market, a person or the exchange does without a
//! request of the client.
//!
//! Each operation takes the JSON body of the request. An invalid body returns an error text and changes
//! nothing.

use rust_decimal::Decimal;
use serde::Deserialize;
use serde_json::{Value, json};

use super::control::{product, read};
use super::{RequestContext, Venue};
use crate::amount::{self, show};
use crate::api::{Act, Operation, run, shown_order};
use crate::engine::{Command, Order, Product, SymbolStatus};
use crate::market_maker::price_range;
use crate::params::Params;

/// The fields of a body that name an open order.
#[derive(Debug, Deserialize)]
struct Target {
    product: Option<String>,
    account: Option<String>,
    symbol: String,
    order_id: Option<u64>,
    client_order_id: Option<String>,
}

/// The body of `POST /fill`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fill {
    #[serde(flatten)]
    target: Target,
    /// The remaining quantity by default.
    quantity: Option<String>,
    /// Makes the fill an allocation of smart order routing.
    #[serde(default)]
    sor: bool,
}

/// The body of `POST /price`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Price {
    product: Option<String>,
    symbol: String,
    price: String,
}

/// The body of `POST /amend`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Amend {
    #[serde(flatten)]
    target: Target,
    quantity: String,
    /// A generated one by default.
    new_client_order_id: Option<String>,
}

/// The body of `POST /expire`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Expire {
    #[serde(flatten)]
    target: Target,
}

/// The body of `POST /wipe`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Wipe {
    /// All spot symbols by default.
    symbol: Option<String>,
    /// Uses the ids of the wiped orders and trades again.
    #[serde(default)]
    restart_ids: bool,
}

impl Venue {
    /// Places an order for an account without a client. The parameters are those of `POST /api/v3/order` or
    /// of `POST /api/v3/orderList/oco`, but without signature and timestamp.
    pub fn place_manual_order(&mut self, body: &str) -> Result<Value, String> {
        let mut body: Value = read(body)?;
        let product = product(take_string_field(&mut body, "product")?.as_deref())?;
        let key = self.key_of_account(take_string_field(&mut body, "account")?.as_deref())?;
        let params = Params::from_json(Some(&body)).map_err(|refusal| refusal.msg)?;
        let request = RequestContext { product, params: &params, key: Some(key), session: None };

        let operation = match product {
            Product::Spot if params.raw("aboveType").is_some() => Operation::PlaceList,
            Product::Spot => Operation::PlaceOrder,
            Product::Futures if params.raw("algoType").is_some() => Operation::Futures(Act::PlaceAlgoOrder),
            Product::Futures => Operation::Futures(Act::PlaceOrder),
        };

        let handled = run(self, operation, &request);
        let answer = handled.and_then(|handled| handled.finish(self)).map_err(|refusal| refusal.msg)?;
        Ok(answer.into_tree())
    }

    /// Fills a resting order, with the market maker as the other side. Returns the order.
    pub fn fill(&mut self, body: &str) -> Result<Value, String> {
        let Fill { target, quantity, sor } = read(body)?;
        let (product, order) = self.resting_order(&target)?;
        let quantity = quantity.as_deref().map_or(Ok(order.remaining()), parse_quantity)?;
        if quantity.is_zero() || quantity > order.remaining() {
            return Err(format!("quantity must be above 0 and at most {}", show(order.remaining())));
        }

        let (symbol, order_id) = (target.symbol, order.id);
        let command = match (sor, product) {
            (false, _) => Command::Fill { symbol, order_id, quantity },
            (true, Product::Spot) => Command::Allocate { symbol, order_id, quantity },
            (true, Product::Futures) => return Err("only spot has smart order routing".into()),
        };
        self.change_order(product, command)
    }

    /// Lets a market trade at a price. Resting orders on the way fill, and stops trigger.
    pub fn move_price(&mut self, body: &str) -> Result<Value, String> {
        let Price { product: word, symbol: name, price: text } = read(body)?;
        let product = product(word.as_deref())?;
        let listed = self.engine(product).symbols().find(|(symbol, _)| symbol.name == name);
        let symbol = match listed {
            Some((symbol, SymbolStatus::Trading)) => symbol.clone(),
            Some((_, status)) => return Err(format!("symbol {name} does not trade: its status is {status}")),
            None => return Err(format!("unknown symbol {name:?}")),
        };

        let (lowest, highest) = price_range(&symbol);
        let tick = symbol.price.step;
        let is_valid =
            |price: &Decimal| (lowest..=highest).contains(price) && amount::is_multiple(*price, tick);
        let Some(price) = amount::parse(&text).filter(is_valid) else {
            return Err(format!("price {text:?} must be a multiple of {tick} from {lowest} to {highest}"));
        };

        let now_ms = self.now_ms;
        self.segment_mut(product).move_price(now_ms, &symbol, price);
        self.publish_events(product);
        // A mark price that is not pinned follows the last price, so the move can have used up the margin of
        // a position.
        self.liquidate_uncovered();
        Ok(json!({"last_price": self.engine(product).last_price(&name).map(show)}))
    }

    /// Reduces a resting spot order and gives it a new client order id, as `order/amend/keepPriority` does at
    /// Binance.
    pub fn amend(&mut self, body: &str) -> Result<Value, String> {
        let Amend { target, quantity, new_client_order_id } = read(body)?;
        let (Product::Spot, order) = self.resting_order(&target)? else {
            return Err("only spot orders can be amended".into());
        };
        if order.list_id.is_some() {
            return Err("the order is a leg of a list, which this exchange cannot amend".into());
        }

        let quantity = parse_quantity(&quantity)?;
        // Self-trade prevention can have taken a part of the order, as a fill does.
        let used = amount::add(order.executed, order.prevented);
        if quantity <= used || quantity >= order.quantity {
            let (used, ordered) = (show(used), show(order.quantity));
            return Err(format!("quantity must be above {used} and below {ordered}"));
        }

        let (symbol, order_id) = (target.symbol, order.id);
        let client_order_id = new_client_order_id.unwrap_or_else(|| self.draw_client_order_id());
        self.change_order(Product::Spot, Command::Amend { symbol, order_id, quantity, client_order_id })
    }

    /// Expires one open order.
    pub fn expire(&mut self, body: &str) -> Result<Value, String> {
        let Expire { target } = read(body)?;
        let (product, order) = self.open_order(&target)?;
        self.change_order(product, Command::Expire { symbol: target.symbol, order_id: order.id })
    }

    /// Removes all spot orders and trades without an event, as a reset of Binance's test network does.
    /// Balances stay.
    pub fn wipe(&mut self, body: &str) -> Result<Value, String> {
        let Wipe { symbol, restart_ids } = read(body)?;
        let symbols = self.symbols_named(Product::Spot, symbol.as_deref())?;
        self.spot.wipe(self.now_ms, &symbols);
        // The journal still has the wiped rows, and must be written anew.
        self.needs_rewrite = true;
        if restart_ids {
            for symbol in symbols.iter().cloned() {
                self.command(Product::Spot, Command::RestartIds { symbol }).expect("the symbol exists");
            }
        }
        Ok(json!({"symbols": symbols}))
    }

    /// Returns the order that a request names, if it is in the book. A pending stop is an error.
    fn resting_order(&self, target: &Target) -> Result<(Product, &Order), String> {
        let (product, order) = self.open_order(target)?;
        if !order.is_working {
            return Err("the order is not in the book: its stop price has not been reached".into());
        }
        Ok((product, order))
    }

    /// Returns the open order that a request names, with its product. If both ids are given, both must match.
    fn open_order(&self, target: &Target) -> Result<(Product, &Order), String> {
        let product = product(target.product.as_deref())?;
        let account = self.key_of_account(target.account.as_deref())?.account;
        if target.order_id.is_none() && target.client_order_id.is_none() {
            return Err("missing order_id or client_order_id of the order".into());
        }

        let found = self.engine(product).open_orders(&target.symbol).find(|order| {
            let has_id = target.order_id.is_none_or(|id| id == order.id);
            let has_client_id = target.client_order_id.as_ref().is_none_or(|id| *id == order.client_order_id);
            order.account == account && has_id && has_client_id
        });
        Ok((product, found.ok_or("no such open order on this account and symbol")?))
    }

    /// Executes a command on one order, and returns that order.
    fn change_order(&mut self, product: Product, command: Command) -> Result<Value, String> {
        let outcome = self.command(product, command).map_err(|rejection| rejection.to_string())?;
        Ok(shown_order(product, &outcome.orders[0]))
    }
}

fn parse_quantity(text: &str) -> Result<Decimal, String> {
    amount::parse(text).ok_or(format!("quantity {text:?} is not an amount"))
}

/// Removes a string field that only the control API reads, so that the rest are order parameters. Returns its
/// value.
fn take_string_field(order: &mut Value, name: &str) -> Result<Option<String>, String> {
    match order.as_object_mut().and_then(|order| order.remove(name)) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(word)) => Ok(Some(word)),
        Some(other) => Err(format!("{name} {other} is not a string")),
    }
}
