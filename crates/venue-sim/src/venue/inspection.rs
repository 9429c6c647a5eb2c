//! The read side of the control API: the accounts with their keys, and the ledger of what really happened.
//!
//! It serves `GET /identity`, `GET /usage` and `GET /ledger`.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::Venue;
use super::segment::Segment;
use crate::amount::show;
use crate::api::{extend, shown_fill, shown_order, wire};
use crate::engine::{Balance, Engine, Fill, Order, Position, Product};
use crate::identity::{ACCOUNT, ACCOUNTS, Identity};

impl Venue {
    /// Returns the accounts with their keys, and the symbols. The fields of the first account are also at the top level.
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

    /// Returns the spot request weight of all addresses and the number of requests by endpoint, both since the start.
    pub fn usage(&self) -> Value {
        json!({"weight": self.spot.usage.weight_total, "requests": self.ledger.counts})
    }

    /// Returns every order request, order, trade and balance, whatever the callers were told.
    pub fn ledger(&self) -> Value {
        let mut ledger = json!({
            "now_ms": self.now_ms,
            "seed": self.seed,
            "requests": self.ledger.requests(),
            "requests_forgotten": self.ledger.forgotten(),
            "requests_while_banned": self.ledger.requests_while_banned,
            "faults": self.faults.list(),
        });
        extend(&mut ledger, self.truth(Product::Spot));
        let lists = self.spot.truth.lists();
        ledger["lists"] = lists.map(|list| with_account(wire::list(list), &list.account)).collect();
        ledger["wallet"] = self.wallet.movements().map(|movement| json!(movement)).collect();
        let mut futures = self.truth(Product::Futures);
        futures["positions"] = json!({ACCOUNT: shown_positions(&self.futures.engine, ACCOUNT)});
        for identity in &self.accounts {
            futures["accounts"][identity.account]["positions"] =
                shown_positions(&self.futures.engine, identity.account);
        }
        ledger["futures"] = futures;
        ledger
    }

    /// Returns the real state of one market.
    fn truth(&self, product: Product) -> Value {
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

/// Returns the positions of an account by symbol.
fn shown_positions(engine: &Engine, account: &str) -> Value {
    let shown = |position: &Position| {
        json!({
            "quantity": show(position.quantity),
            "entry_price": show(position.entry_price()),
            "realized": show(position.realized),
            "leverage": position.leverage,
        })
    };
    let positions = engine.positions(account);
    Value::Object(positions.map(|(symbol, position)| (symbol.to_owned(), shown(&position))).collect())
}
