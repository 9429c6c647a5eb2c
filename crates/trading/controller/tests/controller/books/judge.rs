//! Holds the journal, the balances and the positions to the exchange's ledger. The expected figures are plain
//! sums over that ledger.

use std::collections::BTreeMap;

use domain::trading::journal::row::Unit;
use domain::trading::journal::{Kind, Movement};
use domain::trading::{Market, Total};
use serde_json::Value;
use venue_sim::identity::ACCOUNTS;

use crate::harness::{Harness, parse};

/// Amounts by a description, without those that are zero.
#[derive(Debug, Default, PartialEq)]
struct Amounts(BTreeMap<String, Total>);

impl Amounts {
    fn add(&mut self, name: String, amount: Total) {
        let sum = self.0.remove(&name).unwrap_or_default().plus(amount);
        self.0.extend((!sum.is_zero()).then_some((name, sum)));
    }
}

impl Harness {
    /// Fails unless each trade, fee and payment of the ledger is in the journal once, and all sums follow.
    pub(super) async fn judge_books(&self, context: &str) {
        let ledger = self.call_simulator("GET", "/ledger", Value::Null).await;
        let is_futures = self.market().await == Market::Linear;
        let ledger = if is_futures { &ledger["futures"] } else { &ledger };
        let movements = self.movements().await;

        assert_eq!(journaled_rows(&movements), listed_rows(ledger, is_futures), "rows; {context}");
        assert_eq!(
            journaled_balances(&movements),
            balances(ledger, is_futures),
            "sums of the rows; {context}"
        );
        assert_eq!(self.expected_balances().await, balances(ledger, is_futures), "balances; {context}");
        assert_eq!(self.positions_of_account().await, positions(ledger, is_futures), "positions; {context}");

        let books = self.journal_books().await;
        assert_eq!((books.suspense, self.findings().await), Default::default(), "{context}");
        assert!(books.lists.values().all(|progress| progress.doubt.is_none()), "doubts; {context}");
    }

    async fn expected_balances(&self) -> Amounts {
        let mut amounts = Amounts::default();
        for (asset, balance) in self.balances().await.assets {
            amounts.add(asset.to_string(), balance.expected());
        }
        amounts
    }

    /// Returns the positions that the limits see. The journal must have the same for each holder.
    async fn positions_of_account(&self) -> Amounts {
        let lots = self.journal_books().await.lots;
        let state = self.leading().await.local();

        let mut amounts = Amounts::default();
        for key in state.trading().position_keys().chain(lots.keys()) {
            assert_eq!(
                lots.get(key).copied().unwrap_or_default().quantity,
                state.trading().quantity(key),
                "{key:?}"
            );
        }
        for (key, lot) in &lots {
            amounts.add(key.symbol.to_string(), lot.quantity);
        }
        amounts
    }
}

fn journaled_rows(movements: &[Movement]) -> Amounts {
    let mut amounts = Amounts::default();
    for movement in movements {
        let name = match movement {
            Movement::Trade(booked) => match &booked.trade.change.fill {
                Some(key) => format!("trade {} of order {}", key.trade, key.venue_order_id),
                None => "a quantity without fills".to_owned(),
            },
            Movement::Payment(booked) => format!("income at {}", booked.payment.income.venue_ms),
            Movement::Balance(_) | Movement::Position(_) | Movement::Closing(_) => continue,
        };
        for row in movement.rows() {
            let what = if row.kind == Kind::Fee { "fee in " } else { "" };
            amounts.add(format!("{name}: {what}{}", row.unit), row.amount);
        }
    }
    amounts
}

fn listed_rows(ledger: &Value, is_futures: bool) -> Amounts {
    let mut amounts = Amounts::default();
    for trade in own_rows(&ledger["trades"]) {
        let name = format!("trade {} of order {}", trade["id"], trade["orderId"]);
        let (symbol, quantity) = (text(&trade["symbol"]), bought(trade));
        if is_futures {
            amounts.add(format!("{name}: {symbol}"), quantity);
            amounts.add(format!("{name}: USDT"), total(&trade["realizedPnl"]));
        } else {
            let paid = total(&trade["quoteQty"]);
            amounts.add(format!("{name}: {}", base_of(symbol)), quantity);
            amounts.add(format!("{name}: USDT"), if quantity > Total::ZERO { paid.negated() } else { paid });
        }
        amounts.add(
            format!("{name}: fee in {}", text(&trade["commissionAsset"])),
            total(&trade["commission"]).negated(),
        );
    }

    let is_of_trade = |income: &&Value| matches!(text(&income["incomeType"]), "COMMISSION" | "REALIZED_PNL");
    for income in own_rows(&ledger["income"]).filter(|income| !is_of_trade(income)) {
        amounts.add(
            format!("income at {}: {}", income["time"], text(&income["asset"])),
            total(&income["income"]),
        );
    }
    amounts
}

fn journaled_balances(movements: &[Movement]) -> Amounts {
    let mut amounts = Amounts::default();
    for row in movements.iter().flat_map(Movement::rows) {
        if let Unit::Asset(asset) = row.unit {
            amounts.add(asset.to_string(), row.amount);
        }
    }
    amounts
}

fn balances(ledger: &Value, is_futures: bool) -> Amounts {
    let account = &ledger["accounts"][ACCOUNTS[0].account];
    let mut amounts = Amounts::default();
    if is_futures {
        amounts.add("USDT".into(), total(&account["wallet"]));
        return amounts;
    }

    for (asset, balance) in account["balances"].as_object().expect("a map") {
        amounts.add(asset.clone(), total(&balance["free"]).plus(total(&balance["locked"])));
    }
    amounts
}

fn positions(ledger: &Value, is_futures: bool) -> Amounts {
    let mut amounts = Amounts::default();
    for trade in own_rows(&ledger["trades"]) {
        let symbol = text(&trade["symbol"]);
        let has_base_fee = !is_futures && trade["commissionAsset"] == base_of(symbol);
        let base_fee = if has_base_fee { total(&trade["commission"]) } else { Total::ZERO };
        amounts.add(symbol.to_owned(), bought(trade).minus(base_fee));
    }
    amounts
}

fn own_rows(rows: &Value) -> impl Iterator<Item = &Value> {
    rows.as_array().into_iter().flatten().filter(|row| row["account"] == ACCOUNTS[0].account)
}

fn bought(trade: &Value) -> Total {
    let is_buy = trade["isBuyer"] == true || trade["side"] == "BUY";
    if is_buy { total(&trade["qty"]) } else { total(&trade["qty"]).negated() }
}

fn base_of(symbol: &str) -> &str {
    symbol.strip_suffix("USDT").expect("the desk trades against USDT")
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn total(value: &Value) -> Total {
    parse::<domain::Decimal>(text(value)).into()
}
