//! The exchange's ledger, as one row for each movement of the account.

use rust_decimal::Decimal;
use serde_json::Value;

use super::amounts::{Amounts, number};
use crate::desk::{ACCOUNT, QUOTE, base_of};
use crate::exchange::Exchange;
use crate::plan::Market;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Row {
    /// Describes the trade or the payment, in the same words for the ledger and for the journal.
    pub(super) name: String,
    pub(super) at_ms: i64,
    pub(super) kind: Kind,
    /// Empty for a transfer.
    pub(super) symbol: String,
    /// That of the order of a trade, and empty for a payment.
    pub(super) client_order_id: String,
    /// For a contract, its symbol.
    pub(super) asset: String,
    pub(super) amount: Decimal,
    /// The part of the quote asset that it has cost a position. For a contract that is its notional value,
    /// which contains the profit that the exchange realises later.
    pub(super) paid: Decimal,
    /// Whether its history leaves out which wallet it has changed, as those of Convert and rewards do.
    pub(super) names_no_wallet: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Trade,
    Fee,
    Funding,
    Transfer,
}

pub(super) struct Ledger {
    pub(super) rows: Vec<Row>,
    pub(super) balances: Amounts,
}

impl Ledger {
    pub(super) async fn read(exchange: &Exchange) -> Self {
        let whole = exchange.get("/ledger").await;
        let is_spot = exchange.market == Market::Spot;
        let ledger = if is_spot { &whole } else { &whole["futures"] };

        let mut rows = Vec::new();
        for trade in own(&ledger["trades"]) {
            let is_its_order =
                |order: &&Value| ["symbol", "orderId"].iter().all(|key| order[key] == trade[key]);
            let order = own(&ledger["orders"]).find(is_its_order).expect("each trade has an order");
            rows.extend(rows_of_trade(trade, text(&order["clientOrderId"]), is_spot));
        }
        rows.extend(own(&ledger["wallet"]).flat_map(rows_of_wallet));
        rows.extend(own(&ledger["income"]).filter_map(row_of_income));
        rows.retain(|row| !row.amount.is_zero());

        let mut balances = Amounts::default();
        for (asset, balance) in ledger["accounts"][ACCOUNT]["balances"].as_object().expect("a map") {
            balances.add(asset, amount(&balance["free"]) + amount(&balance["locked"]));
        }
        Self { rows, balances }
    }
}

impl Row {
    pub(super) fn is_contract(&self) -> bool {
        self.asset == self.symbol
    }
}

pub(super) fn trade_name(id: &str, symbol: &str, is_buy: bool, quantity: Decimal) -> String {
    format!("trade {id} in {symbol}, {} {}", if is_buy { "buy" } else { "sell" }, quantity.normalize())
}

/// Transfers have no common id, so those of equal amounts are counted together.
pub(super) fn payment_name(amount: Decimal) -> String {
    format!("payment of {}", amount.normalize())
}

fn rows_of_trade(trade: &Value, client_order_id: &str, is_spot: bool) -> [Row; 3] {
    let symbol = text(&trade["symbol"]);
    let is_buy = trade["isBuyer"] == true || trade["side"] == "BUY";
    let quantity = amount(&trade["qty"]);
    let sign = if is_buy { Decimal::ONE } else { Decimal::NEGATIVE_ONE };

    let row = |kind, asset: &str, amount, paid| Row {
        name: trade_name(&trade["id"].to_string(), symbol, is_buy, quantity),
        at_ms: trade["time"].as_i64().expect("a time"),
        kind,
        symbol: symbol.into(),
        client_order_id: client_order_id.into(),
        asset: asset.into(),
        amount,
        paid,
        names_no_wallet: false,
    };
    let (traded, proceeds) = if is_spot {
        (base_of(symbol), -sign * amount(&trade["quoteQty"]))
    } else {
        (symbol, amount(&trade["realizedPnl"]))
    };
    let (fee_asset, fee) = (text(&trade["commissionAsset"]), amount(&trade["commission"]));
    [
        row(Kind::Trade, traded, sign * quantity, sign * amount(&trade["quoteQty"])),
        row(Kind::Trade, QUOTE, proceeds, Decimal::ZERO),
        row(Kind::Fee, fee_asset, -fee, if fee_asset == QUOTE { fee } else { Decimal::ZERO }),
    ]
}

fn rows_of_wallet(movement: &Value) -> [Row; 2] {
    let is_debit = matches!(text(&movement["kind"]), "withdrawal" | "convert")
        || text(&movement["transfer_type"]).starts_with("MAIN_");
    let moved = amount(&movement["amount"]) + amount(&movement["fee"]);

    let at_ms = movement["created_ms"].as_i64().expect("a time");
    let names_no_wallet = matches!(text(&movement["kind"]), "convert" | "dividend");
    [
        payment(Kind::Transfer, at_ms, "", text(&movement["asset"]), if is_debit { -moved } else { moved }),
        payment(Kind::Transfer, at_ms, "", text(&movement["to_asset"]), amount(&movement["to_amount"])),
    ]
    .map(|row| Row { names_no_wallet, ..row })
}

/// Returns `None` for income that its trade has too.
fn row_of_income(income: &Value) -> Option<Row> {
    let kind = match text(&income["incomeType"]) {
        "COMMISSION" | "REALIZED_PNL" => return None,
        "FUNDING_FEE" => Kind::Funding,
        _ => Kind::Transfer,
    };
    let at_ms = income["time"].as_i64().expect("a time");
    Some(payment(kind, at_ms, text(&income["symbol"]), text(&income["asset"]), amount(&income["income"])))
}

fn payment(kind: Kind, at_ms: i64, symbol: &str, asset: &str, amount: Decimal) -> Row {
    let (symbol, asset) = (symbol.into(), asset.into());
    Row {
        name: payment_name(amount),
        at_ms,
        kind,
        symbol,
        client_order_id: String::new(),
        asset,
        amount,
        paid: -amount,
        names_no_wallet: false,
    }
}

fn own(rows: &Value) -> impl Iterator<Item = &Value> {
    rows.as_array().into_iter().flatten().filter(|row| row["account"] == ACCOUNT)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Returns zero for a field that is left out.
fn amount(value: &Value) -> Decimal {
    value.as_str().map_or(Decimal::ZERO, number)
}
