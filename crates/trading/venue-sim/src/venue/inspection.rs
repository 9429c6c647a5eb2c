//! The read side of the control API: the accounts with their keys, and the ledger of what really happened.
//!
//! It serves `GET /identity`, `GET /usage` and `GET /ledger`.
//!
//! `truth` is the view of orders and trades that has no lag. *Forgotten* rows were dropped beyond the row
//! limit.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::Venue;
use super::segment::Segment;
use crate::amount::show;
use crate::api::{extend, futures, shown_fill, shown_order, wire};
use crate::engine::{
    AlgoOrder, Balance, Engine, Fill, Income, MarginChange, Order, Position, PositionSide, Positions, Product,
};
use crate::identity::{ACCOUNT, ACCOUNTS, Identity};

impl Venue {
    /// Returns the accounts with their keys, and the symbols. The fields of the first account are also at the
    /// top level.
    pub fn identity(&self) -> Value {
        let names = |segment: &Segment| {
            segment.engine.symbols().map(|(symbol, _)| symbol.name.clone()).collect::<Vec<_>>()
        };
        let mut identity = json!({
            "accounts": self.accounts.iter().map(shown_identity).collect::<Value>(),
            "symbols": names(&self.spot),
            "futures_symbols": names(&self.futures),
        });
        extend(&mut identity, shown_identity(&ACCOUNTS[0]));
        identity
    }

    /// Returns the request weight of all addresses and the number of requests by endpoint, both since the
    /// start.
    pub fn usage(&self) -> Value {
        json!({"weight": self.spot.usage.weight_total, "futures_weight": self.futures.usage.weight_total, "requests": self.ledger.counts})
    }

    /// Returns every order request, order, trade and balance, as they really are, whatever a fault made the
    /// clients see.
    pub fn ledger(&self) -> Value {
        let mut ledger = json!({
            "now_ms": self.now_ms,
            "seed": self.seed,
            "requests": self.ledger.requests(),
            "requests_forgotten": self.ledger.forgotten(),
            "requests_while_banned": self.ledger.requests_while_banned,
            "faults": self.faults.list(),
        });
        extend(&mut ledger, self.product_ledger(Product::Spot));
        let lists = self.spot.truth.lists();
        ledger["lists"] = lists.map(|list| with_account(wire::list(list), &list.account)).collect();
        ledger["wallet"] = self.wallet.movements().map(|movement| json!(movement)).collect();
        ledger["futures"] = self.futures_ledger();
        ledger
    }

    /// Returns the part `futures` of the ledger: orders, trades, algo orders, income, margin changes, mark
    /// prices and accounts.
    fn futures_ledger(&self) -> Value {
        let Segment { truth, engine, .. } = &self.futures;
        let algo_order = |algo: &AlgoOrder| with_account(futures::algo_order(algo), &algo.stop.account);
        let income = |income: &Income| with_account(futures::income(income), &income.account);
        let margin = |change: &MarginChange| with_account(futures::margin_change(change), &change.account);
        let mark = |name: &String| (name.clone(), json!(engine.mark_price(name).map(show)));

        let mut ledger = self.product_ledger(Product::Futures);
        ledger["algo_orders"] = truth.algo_orders().map(algo_order).collect();
        ledger["income"] = truth.income().map(income).collect();
        ledger["margin_changes"] = truth.margin_changes().map(margin).collect();
        ledger["mark_prices"] = engine.symbols().map(|(symbol, _)| mark(&symbol.name)).collect();
        for Identity { account, .. } in &self.accounts {
            extend(&mut ledger["accounts"][account], shown_futures_account(engine, account));
        }
        // The positions of the default account are repeated at the top level.
        ledger["positions"] = json!({ACCOUNT: ledger["accounts"][ACCOUNT]["positions"]});
        ledger
    }

    /// Returns the orders, trades and balances of one product, without the lag of queries.
    fn product_ledger(&self, product: Product) -> Value {
        let Segment { truth, engine, .. } = self.segment(product);
        let order = |order: &Order| with_account(shown_order(product, order), &order.account);
        let fill = |fill: &Fill| with_account(shown_fill(product, fill), &fill.account);
        let accounts = self.accounts.iter().map(|identity| {
            let balances = shown_balances(engine, identity.account);
            (identity.account.to_owned(), json!({"balances": balances}))
        });
        json!({
            "orders_forgotten": truth.forgotten().orders,
            "trades_forgotten": truth.forgotten().fills,
            "orders": truth.orders().map(order).collect::<Vec<_>>(),
            "trades": truth.fills().map(fill).collect::<Vec<_>>(),
            "balances": {ACCOUNT: shown_balances(engine, ACCOUNT)},
            "accounts": Map::from_iter(accounts),
        })
    }
}

/// Adds the field `account` to a row of the ledger.
fn with_account(mut value: Value, account: &str) -> Value {
    value["account"] = json!(account);
    value
}

fn shown_identity(identity: &Identity) -> Value {
    json!({
        "account": identity.account,
        "uid": identity.uid,
        "api_key": identity.api_key,
        "secret": identity.secret,
        "ed25519_api_key": identity.ed25519_api_key,
        "ed25519_private_key": identity.ed25519_private_key,
    })
}

/// Returns the balances of an account by asset.
pub(super) fn shown_balances(engine: &Engine, account: &str) -> BTreeMap<String, Value> {
    let shown = |balance: Balance| json!({"free": show(balance.free), "locked": show(balance.locked)});
    engine.balances(account).into_iter().map(|(asset, balance)| (asset, shown(balance))).collect()
}

/// Returns the wallet, the modes and the positions of a futures account.
pub(super) fn shown_futures_account(engine: &Engine, account: &str) -> Value {
    let modes = engine.modes(account);
    let positions =
        engine.positions(account).map(|(symbol, positions)| (symbol, shown_positions(&positions)));
    json!({
        "wallet": show(engine.wallet(account)),
        "hedge_mode": modes.hedge_mode,
        "multi_assets": modes.multi_assets,
        "credits_mode": modes.credits_mode,
        "fee_burn": modes.fee_burn,
        "positions": positions.collect::<Value>(),
    })
}

/// Returns the net position in a contract with its settings, and each side.
fn shown_positions(positions: &Positions) -> Value {
    let sides = PositionSide::ALL.map(|side| (side.as_str(), shown_position(positions.of(side))));
    let mut shown = shown_position(&positions.net());
    let rest = json!({"leverage": positions.leverage, "margin_type": positions.margin_type, "sides": Value::from_iter(sides)});
    extend(&mut shown, rest);
    shown
}

fn shown_position(position: &Position) -> Value {
    json!({
        "quantity": show(position.quantity),
        "entry_price": show(position.entry_price()),
        "realized": show(position.realized),
        "isolated_wallet": show(position.isolated_wallet),
    })
}
