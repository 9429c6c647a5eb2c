//! The sums follow the rows: balances, positions and profit.
//!
//! The profit of a symbol is the change of the quote asset by its trades, fees and funding, and the gain of
//! the open position. So it is that change alone once the position is flat.

use rust_decimal::Decimal;
use tonic::Request;
use wire::v1;
use wire::v1::account_service_server::AccountService;

use super::Judge;
use super::amounts::{Amounts, number};
use super::ledger::{Kind, Ledger, Row};
use crate::cluster::Cluster;
use crate::desk::{ACCOUNT, OWN_SYMBOL, SHARED_SYMBOL, base_of};

/// The symbols without sales of holdings, which have no profit.
const TRADED: [&str; 2] = [OWN_SYMBOL, SHARED_SYMBOL];

/// Average prices are rounded, at the exchange and in a statement: 0.0001.
const PROFIT_TOLERANCE: Decimal = Decimal::from_parts(1, 0, 0, false, 4);

impl Judge {
    pub(super) async fn judge_balances(&mut self, ledger: &Ledger, cluster: &Cluster) {
        let expected =
            balances(cluster).await.into_iter().map(|it| (it.asset, number(&it.expected))).collect();
        self.expect_equal("a balance is wrong", &expected, &ledger.balances);
    }

    pub(super) async fn judge_sums(&mut self, ledger: &Ledger, cluster: &Cluster) {
        self.judge_parts_of_balances(ledger, &balances(cluster).await);

        let answer = cluster.accounts().positions(Request::new(Default::default())).await;
        let mut positions = answer.expect("the cluster has a leader").into_inner().positions;
        positions.retain(|position| position.strategy.is_none() && TRADED.contains(&&*position.symbol));

        let quantities = positions.iter().map(|it| (&it.symbol, number(&it.quantity))).collect();
        let held = TRADED.into_iter().map(|symbol| (symbol, self.quantity(ledger, symbol))).collect();
        self.expect_equal("a position is wrong", &quantities, &held);

        let prices = positions.iter().filter_map(|it| Some((it.symbol.as_str(), it.price.as_deref()?)));
        let made = self.profits(ledger, prices);
        let profits: Amounts =
            positions.iter().filter_map(|it| Some((&it.symbol, number(it.profit.as_ref()?)))).collect();
        self.violate("a profit is wrong", profits.differences(&made, PROFIT_TOLERANCE));

        if self.plan.has_journal() {
            self.judge_stated_profit(ledger, cluster).await;
        }
    }

    fn judge_parts_of_balances(&mut self, ledger: &Ledger, balances: &[v1::Balance]) {
        let listed = |kinds: &[Kind]| -> Amounts {
            let rows = ledger.rows.iter().filter(|row| kinds.contains(&row.kind) && !row.is_contract());
            rows.map(|row| (&row.asset, row.amount)).collect()
        };
        let booked = |part: fn(&v1::Balance) -> Decimal| -> Amounts {
            balances.iter().map(|balance| (&balance.asset, part(balance))).collect()
        };

        self.expect_equal(
            "the sum of the fills is wrong",
            &booked(|it| number(&it.fills)),
            &listed(&[Kind::Trade]),
        );
        self.expect_equal(
            "the sum of the fees is wrong",
            &booked(|it| -number(&it.fees)),
            &listed(&[Kind::Fee]),
        );

        let payments = listed(&[Kind::Funding, Kind::Transfer]);
        self.expect_equal(
            "the sum of the transfers is wrong",
            &booked(|it| number(&it.transfers)),
            &payments,
        );
    }

    /// Checks the profit in the statement of the whole run, as the sum of all holders.
    async fn judge_stated_profit(&mut self, ledger: &Ledger, cluster: &Cluster) {
        let request =
            v1::StatementRequest { account: ACCOUNT.into(), from_ms: Some(0), ..Default::default() };
        let answer = cluster.accounts().statement(Request::new(request)).await;
        let mut positions =
            answer.expect("the history is complete").into_inner().statement.expect("it is set").strategies;
        positions.retain(|position| TRADED.contains(&&*position.symbol));

        let mut stated = Amounts::default();
        for position in &positions {
            let Some(unrealized) = &position.unrealized_profit else { return };
            let parts = [&position.realized_profit, unrealized, &position.fees, &position.funding];
            stated.add(&position.symbol, parts.into_iter().map(|part| number(part)).sum());
        }

        let made = self.profits(ledger, positions.iter().map(|it| (it.symbol.as_str(), it.closing_price())));
        self.violate("a stated profit is wrong", stated.differences(&made, PROFIT_TOLERANCE));
        self.count("stated profits", 1);
    }

    /// Returns the profit of each symbol at its price. That of a futures position from before the opening
    /// counts from its entry price.
    fn profits<'a>(&self, ledger: &Ledger, prices: impl Iterator<Item = (&'a str, &'a str)>) -> Amounts {
        let prices = std::collections::BTreeMap::from_iter(prices);
        let profit = |(symbol, price): (&'a str, &'a str)| {
            let paid: Decimal = self.rows_in(ledger, symbol).map(|row| row.paid).sum();
            (symbol, self.quantity(ledger, symbol) * number(price) - paid)
        };
        prices.into_iter().map(profit).collect()
    }

    fn quantity(&self, ledger: &Ledger, symbol: &str) -> Decimal {
        let is_held = |row: &&Row| row.is_contract() || row.asset == base_of(symbol);
        self.rows_in(ledger, symbol).filter(is_held).map(|row| row.amount).sum()
    }

    /// Returns the rows of a symbol, also those from before the opening.
    fn rows_in<'a>(&'a self, ledger: &'a Ledger, symbol: &'a str) -> impl Iterator<Item = &'a Row> {
        let earlier = self.opening.rows.iter().filter(|row| row.is_contract());
        earlier.chain(&ledger.rows).filter(move |row| row.symbol == symbol)
    }
}

pub(super) async fn balances(cluster: &Cluster) -> Vec<v1::Balance> {
    cluster
        .accounts()
        .balances(Request::new(Default::default()))
        .await
        .expect("the cluster has a leader")
        .into_inner()
        .balances
}
