//! Complete and once: each row of the exchange is in the journal, with its side and its amount.

use rust_decimal::Decimal;
use wire::v1;

use super::Judge;
use super::amounts::{Amounts, number};
use super::ledger::{Kind, Ledger, Row, payment_name, trade_name};
use crate::cluster::Cluster;

impl Judge {
    /// Compares the journal with the ledger. Returns whether it lacks a trade that the exchange has
    /// forgotten.
    pub(super) async fn judge_rows(&mut self, ledger: &Ledger, cluster: &Cluster) -> bool {
        let journal = cluster.journal().await;
        let journaled = self.journaled(&journal);
        for row @ v1::JournalRow { number, at_ms, booked_ms, kind, amount, asset, .. } in &journal {
            let (id, strategy, order) = (row.exchange_id(), row.strategy(), row.order_id());
            tracing::debug!(
                "row {number} at {at_ms}, booked at {booked_ms}: {kind} {amount} {asset} id={id} order={order} {strategy}"
            );
        }

        // After a reset, another trade can have the id and the quantity of a forgotten one.
        let still_listed = ledger.rows.iter().filter(|row| !self.forgotten.contains(row));
        let still_listed: Amounts = still_listed.map(|row| (key(row), row.amount)).collect();
        let is_lacking = |row: &&Row| journaled.of(&key(row)) == still_listed.of(&key(row));
        let lacking = Vec::from_iter(self.forgotten.iter().filter(is_lacking));
        let lacks_forgotten = !lacking.is_empty();

        // Only a difference of its amount ties such a payment to this wallet, and a forgotten trade in the
        // same asset blurs that.
        let is_blurred = |row: &Row| row.names_no_wallet && lacking.iter().any(|it| it.asset == row.asset);
        let is_missing = |row: &Row| journaled.of(&key(row)).is_zero();
        let is_excused = |row: &Row| lacking.contains(&row) || is_missing(row) && is_blurred(row);
        let listed =
            ledger.rows.iter().filter(|row| !is_excused(row)).map(|row| (key(row), row.amount)).collect();
        self.expect_equal("a row is missing, doubled or wrong", &journaled, &listed);

        let of_assets = journal.iter().filter(|row| !row.is_contract);
        let sums = of_assets.map(|row| (&row.asset, number(&row.amount))).collect();
        self.expect_equal("the rows do not add up to a balance", &sums, &ledger.balances);

        if !lacks_forgotten {
            let suspense = journal.iter().filter(|row| row.kind == "suspense");
            let suspense = suspense.map(|row| (&row.asset, number(&row.amount))).collect();
            self.expect_equal("suspense stands for rows that are listed", &suspense, &Amounts::default());
        }

        self.count("reversed rows", journal.iter().filter(|row| row.reverses.is_some()).count() as u64);
        lacks_forgotten
    }

    /// Checks that the journal has every trade before the time that the report calls verified.
    pub(super) async fn judge_verified_rows(&mut self, ledger: &Ledger, verified_ms: i64, cluster: &Cluster) {
        let journaled = self.journaled(&cluster.journal().await);
        let mut trades =
            ledger.rows.iter().filter(|row| row.kind == Kind::Trade && !self.forgotten.contains(row));

        let missing = trades.find(|row| row.at_ms < verified_ms && journaled.of(&key(row)).is_zero());
        let detail =
            missing.map(|row| format!("{} at {}, verified until {verified_ms}", row.name, row.at_ms));
        self.violate("a verified time lacks a trade", detail);
    }

    /// Returns the sum of each row since the opening and of its reversals.
    fn journaled(&self, journal: &[v1::JournalRow]) -> Amounts {
        // The histories of a wallet have whole seconds.
        let since_opening = journal.iter().filter(|row| row.at_ms >= self.opened_ms - 1_000);
        since_opening.filter_map(as_listed).collect()
    }
}

/// Returns the key and the amount of a row that the exchange must list.
pub(super) fn as_listed(row: &v1::JournalRow) -> Option<(String, Decimal)> {
    let amount = number(&row.amount);
    let trade =
        || trade_name(row.exchange_id(), row.symbol(), row.side() == v1::Side::Buy, number(row.quantity()));
    let payment = payment_name(if row.reverses.is_some() { -amount } else { amount });

    let (kind, name) = match row.kind.as_str() {
        "trade" => (Kind::Trade, trade()),
        "fee" => (Kind::Fee, trade()),
        "funding" => (Kind::Funding, payment),
        "transfer" => (Kind::Transfer, payment),
        _ => return None,
    };
    Some((key_of(&name, kind, &row.asset), amount))
}

pub(super) fn key(row: &Row) -> String {
    key_of(&row.name, row.kind, &row.asset)
}

fn key_of(name: &str, kind: Kind, asset: &str) -> String {
    format!("{name}, {kind:?} {asset}")
}
