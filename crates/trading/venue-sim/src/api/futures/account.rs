//! Endpoints about a futures account: balances, positions and margin. Positions come from the lagging memory
//! view, prices are current.
//!
//! Only a query for positions can be refused, if its symbol is unknown.

use std::collections::BTreeMap;

use rust_decimal::Decimal;
use serde_json::{Value, json};

use super::super::symbols::requested_symbols;
use super::settings::NOTIONAL_MAX;
use super::wire::{margin_word, plain};
use crate::amount::{PLACES, add, mul, show, sub};
use crate::engine::{
    Balance, CREDIT_ASSET, FEE_ASSET, MARGIN_ASSET, Margin, Modes, Order, Position, PositionSide, Positions,
};
use crate::refusal::Refusal;
use crate::venue::{RequestContext, Venue};

/// The alias of every account in `/fapi/v3/balance` under the setting `shared_v3_alias`.
const SHARED_ALIAS: &str = "SimShared";

/// The balances, positions and margin of an account at one moment.
struct Statement {
    updated_ms: i64,
    balances: BTreeMap<String, Balance>,
    modes: Modes,
    holdings: Vec<Holding>,
    total: Margin,
}

/// One asset of an account, with the margin that it bears.
struct Asset {
    name: &'static str,
    wallet: Decimal,
    margin: Margin,
    available: Decimal,
}

/// One position of an account, with its open orders.
struct Holding {
    symbol: String,
    side: PositionSide,
    positions: Positions,
    mark: Decimal,
    margin: Margin,
    /// Value of the open buys; `asks` has that of the open sells.
    bids: Decimal,
    asks: Decimal,
    has_orders: bool,
}

impl Statement {
    /// Builds the statement of the request's account. It has a holding for every contract and position side,
    /// also flat ones.
    fn of(venue: &mut Venue, request: &RequestContext<'_>) -> Statement {
        let account = request.account();
        let engine = venue.engine(request.product);
        let marks: Vec<(String, Decimal)> = engine
            .symbols()
            .map(|(symbol, _)| (symbol.name.clone(), engine.mark_price(&symbol.name).unwrap_or_default()))
            .collect();

        let memory = venue.memory(request.product);
        let held = memory.holdings(account).cloned().unwrap_or_default();
        let orders: Vec<&Order> = memory.open_orders().filter(|order| order.account == account).collect();

        let mut holdings = Vec::new();
        for (symbol, mark) in &marks {
            let positions = held.positions.get(symbol).copied().unwrap_or_default();
            let of_side = |side: &PositionSide| Holding::of(symbol, *side, positions, *mark, &orders);
            holdings.extend(held.modes.sides().iter().map(of_side));
        }

        let total = holdings.iter().map(|holding| holding.margin).sum();
        Statement { updated_ms: held.updated_ms, balances: held.balances, modes: held.modes, holdings, total }
    }

    fn balance(&self, asset: &str) -> Decimal {
        self.balances.get(asset).map(|balance| balance.free).unwrap_or_default()
    }

    /// Returns the money that covers the positions: the margin asset, and credits at par.
    fn wallet(&self) -> Decimal {
        add(self.balance(MARGIN_ASSET), self.balance(CREDIT_ASSET))
    }

    /// Formats the mark price at which a holding is liquidated; zero if there is none.
    fn liquidation_price(&self, holding: &Holding) -> String {
        let cross_surplus = sub(self.total.cross_balance(self.wallet()), self.total.cross_maintenance);
        plain(holding.positions.liquidation_price(holding.side, holding.mark, cross_surplus).round_dp(PLACES))
    }

    fn cross_wallet(&self) -> Decimal {
        self.total.cross_wallet(self.wallet())
    }

    fn margin_balance(&self) -> Decimal {
        add(self.wallet(), self.total.unrealized)
    }

    fn available(&self) -> Decimal {
        self.total.available(self.wallet()).max(Decimal::ZERO)
    }

    /// Returns the fields that both versions of the endpoint have in common.
    fn totals(&self) -> Value {
        json!({
            "totalInitialMargin": show(self.total.initial()),
            "totalMaintMargin": show(self.total.maintenance),
            "totalWalletBalance": show(self.wallet()),
            "totalUnrealizedProfit": show(self.total.unrealized),
            "totalMarginBalance": show(self.margin_balance()),
            "totalPositionInitialMargin": show(self.total.of_positions),
            "totalOpenOrderInitialMargin": show(self.total.of_orders),
            "totalCrossWalletBalance": show(self.cross_wallet()),
            "totalCrossUnPnl": show(self.total.cross_unrealized),
            "availableBalance": show(self.available()),
            "maxWithdrawAmount": show(self.available()),
        })
    }

    /// Returns the margin asset, which bears all margin, and then credits and BNB if the account has them.
    fn assets(&self) -> Vec<Asset> {
        let asset = |name: &'static str, margin, available| Asset {
            name,
            wallet: self.balance(name),
            margin,
            available,
        };
        let mut assets = vec![asset(MARGIN_ASSET, self.total, self.available())];
        if self.modes.credits_mode || self.balances.contains_key(CREDIT_ASSET) {
            assets.push(asset(CREDIT_ASSET, Margin::default(), self.available()));
        }
        if self.balances.contains_key(FEE_ASSET) {
            assets.push(asset(FEE_ASSET, Margin::default(), self.balance(FEE_ASSET)));
        }
        assets
    }

    /// Formats a row of `assets`.
    fn asset_row(&self, asset: &Asset) -> Value {
        let Asset { name, wallet, margin, available } = *asset;
        json!({
            "asset": name,
            "walletBalance": show(wallet),
            "unrealizedProfit": show(margin.unrealized),
            "marginBalance": show(add(wallet, margin.unrealized)),
            "maintMargin": show(margin.maintenance),
            "initialMargin": show(margin.initial()),
            "positionInitialMargin": show(margin.of_positions),
            "openOrderInitialMargin": show(margin.of_orders),
            "crossWalletBalance": show(margin.cross_wallet(wallet)),
            "crossUnPnl": show(margin.cross_unrealized),
            "availableBalance": show(available),
            "maxWithdrawAmount": show(available),
            "updateTime": self.updated_ms,
        })
    }
}

impl Holding {
    /// Builds the holding of one position side. `orders` are all open orders of the account, on any symbol.
    fn of(
        symbol: &str,
        side: PositionSide,
        positions: Positions,
        mark: Decimal,
        orders: &[&Order],
    ) -> Holding {
        let own = || {
            orders.iter().copied().filter(|order| order.symbol == symbol && order.terms.position_side == side)
        };
        let (bids, asks) = Margin::worth_of(own());
        let margin = Margin::of(&positions, side, mark, (bids, asks));
        Holding {
            symbol: symbol.into(),
            side,
            positions,
            mark,
            margin,
            bids,
            asks,
            has_orders: own().next().is_some(),
        }
    }

    fn position(&self) -> &Position {
        self.positions.of(self.side)
    }

    fn notional(&self) -> Decimal {
        mul(self.position().quantity, self.mark)
    }

    /// Returns the isolated wallet with the unrealized profit; zero for a cross position.
    fn isolated_margin(&self) -> Decimal {
        let Margin { isolated_wallet, unrealized, cross_unrealized, .. } = self.margin;
        add(isolated_wallet, sub(unrealized, cross_unrealized))
    }

    /// Returns whether there is a position or an open order. Some endpoints list only such contracts.
    fn is_in_use(&self) -> bool {
        !self.position().quantity.is_zero() || self.has_orders
    }
}

/// Handles `/fapi/v2/account`: returns the account with a position for every contract, also flat ones.
pub(super) fn account_v2(venue: &mut Venue, request: &RequestContext<'_>) -> Value {
    let statement = Statement::of(venue, request);
    let mut value = json!({
        "feeTier": 0,
        "feeBurn": statement.modes.fee_burn,
        "canTrade": true,
        "canDeposit": true,
        "canWithdraw": true,
        "updateTime": 0,
        "multiAssetsMargin": statement.modes.multi_assets,
        "tradeGroupId": -1,
    });
    super::super::extend(&mut value, statement.totals());
    let asset_of_v2 = |asset: &Asset| {
        let mut row = statement.asset_row(asset);
        row["marginAvailable"] = json!(true);
        row
    };
    value["assets"] = statement.assets().iter().map(asset_of_v2).collect();
    value["positions"] = statement.holdings.iter().map(position_of_account_v2).collect();
    value
}

fn position_of_account_v2(holding: &Holding) -> Value {
    let (Holding { symbol, margin, .. }, position) = (holding, holding.position());
    json!({
        "symbol": symbol,
        "initialMargin": show(margin.initial()),
        "maintMargin": show(margin.maintenance),
        "unrealizedProfit": show(margin.unrealized),
        "positionInitialMargin": show(margin.of_positions),
        "openOrderInitialMargin": show(margin.of_orders),
        "leverage": holding.positions.leverage.to_string(),
        "isolated": holding.positions.is_isolated(),
        "entryPrice": plain(position.entry_price()),
        "maxNotional": NOTIONAL_MAX,
        "bidNotional": plain(holding.bids),
        "askNotional": plain(holding.asks),
        "positionSide": holding.side.as_str(),
        "positionAmt": plain(position.quantity),
        "updateTime": position.updated_ms,
    })
}

/// Returns the account, with only those contracts that have a position or an open order.
pub(super) fn account_v3(venue: &mut Venue, request: &RequestContext<'_>) -> Value {
    let statement = Statement::of(venue, request);
    let mut value = statement.totals();
    value["assets"] = statement.assets().iter().map(|asset| statement.asset_row(asset)).collect();
    let in_use = statement.holdings.iter().filter(|holding| holding.is_in_use());
    value["positions"] = in_use.map(position_of_account_v3).collect();
    value
}

fn position_of_account_v3(holding: &Holding) -> Value {
    let (Holding { symbol, margin, .. }, position) = (holding, holding.position());
    json!({
        "symbol": symbol,
        "positionSide": holding.side.as_str(),
        "positionAmt": plain(position.quantity),
        "unrealizedProfit": show(margin.unrealized),
        "isolatedMargin": show(holding.isolated_margin()),
        "notional": show(holding.notional()),
        "isolatedWallet": plain(position.isolated_wallet),
        "initialMargin": show(margin.initial()),
        "maintMargin": show(margin.maintenance),
        "updateTime": position.updated_ms,
    })
}

/// Handles `/fapi/v2/balance`, in which each account has an alias of its own.
pub(super) fn balance_v2(venue: &mut Venue, request: &RequestContext<'_>) -> Value {
    balances(&Statement::of(venue, request), &format!("SimU{}", request.uid()))
}

/// Handles `/fapi/v3/balance`, which differs only under the setting `shared_v3_alias`.
pub(super) fn balance_v3(venue: &mut Venue, request: &RequestContext<'_>) -> Value {
    if venue.futures_rules().shared_v3_alias {
        return balances(&Statement::of(venue, request), SHARED_ALIAS);
    }
    balance_v2(venue, request)
}

/// Formats a row for each asset.
fn balances(statement: &Statement, alias: &str) -> Value {
    let row = |asset: &Asset| {
        json!({
            "accountAlias": alias,
            "asset": asset.name,
            "balance": show(asset.wallet),
            "crossWalletBalance": show(asset.margin.cross_wallet(asset.wallet)),
            "crossUnPnl": show(asset.margin.cross_unrealized),
            "availableBalance": show(asset.available),
            "maxWithdrawAmount": show(asset.available),
            "marginAvailable": true,
            "updateTime": statement.updated_ms,
        })
    };
    statement.assets().iter().map(row).collect()
}

/// Returns the positions on all contracts, or on the requested one.
pub(super) fn position_risk_v2(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    risks(venue, request, |statement, holding| {
        let position = holding.position();
        Some(json!({
            "symbol": holding.symbol,
            "positionAmt": plain(position.quantity),
            "entryPrice": plain(position.entry_price()),
            "breakEvenPrice": plain(position.entry_price()),
            "markPrice": show(holding.mark),
            "unRealizedProfit": show(holding.margin.unrealized),
            "liquidationPrice": statement.liquidation_price(holding),
            "leverage": holding.positions.leverage.to_string(),
            "maxNotionalValue": NOTIONAL_MAX,
            "marginType": margin_word(&holding.positions),
            "isolatedMargin": show(holding.isolated_margin()),
            "isAutoAddMargin": "false",
            "positionSide": holding.side.as_str(),
            "notional": show(holding.notional()),
            "isolatedWallet": plain(position.isolated_wallet),
            "updateTime": position.updated_ms,
        }))
    })
}

/// Returns only contracts with a position or an open order.
pub(super) fn position_risk_v3(venue: &mut Venue, request: &RequestContext<'_>) -> Result<Value, Refusal> {
    risks(venue, request, |statement, holding| {
        let (position, margin) = (holding.position(), &holding.margin);
        let value = json!({
            "symbol": holding.symbol,
            "positionSide": holding.side.as_str(),
            "positionAmt": plain(position.quantity),
            "entryPrice": plain(position.entry_price()),
            "breakEvenPrice": plain(position.entry_price()),
            "markPrice": show(holding.mark),
            "unRealizedProfit": show(margin.unrealized),
            "liquidationPrice": statement.liquidation_price(holding),
            "isolatedMargin": show(holding.isolated_margin()),
            "notional": show(holding.notional()),
            "marginAsset": MARGIN_ASSET,
            "isolatedWallet": plain(position.isolated_wallet),
            "initialMargin": show(margin.initial()),
            "maintMargin": show(margin.maintenance),
            "positionInitialMargin": show(margin.of_positions),
            "openOrderInitialMargin": show(margin.of_orders),
            "adl": 0,
            "bidNotional": plain(holding.bids),
            "askNotional": plain(holding.asks),
            "updateTime": position.updated_ms,
        });
        holding.is_in_use().then_some(value)
    })
}

/// Formats the account's holdings with `row`, on all contracts or on the requested one. A holding is left out
/// if `row` returns `None`.
fn risks(
    venue: &mut Venue,
    request: &RequestContext<'_>,
    row: impl Fn(&Statement, &Holding) -> Option<Value>,
) -> Result<Value, Refusal> {
    let wanted = requested_symbols(venue, request)?;
    let statement = Statement::of(venue, request);
    let is_requested =
        |holding: &&Holding| wanted.as_ref().is_none_or(|names| names.contains(&holding.symbol));
    Ok(statement
        .holdings
        .iter()
        .filter(is_requested)
        .filter_map(|holding| row(&statement, holding))
        .collect())
}
