//! A trade is booked for the strategy whose bot has placed its order, or for none.

use std::collections::{BTreeMap, BTreeSet};

use super::Judge;
use super::amounts::Amounts;
use super::ledger::Ledger;
use super::rows::{as_listed, key};
use crate::cluster::Cluster;
use crate::plan::Market;

#[derive(Default)]
pub(crate) struct Owners {
    /// The strategy of each bot's order, by its client order id.
    placed: BTreeMap<String, String>,
    /// The restored orders that the operator has given to a strategy at random.
    assigned: BTreeSet<u64>,
}

impl Owners {
    pub(crate) fn note_order(&mut self, client_order_id: &str, strategy: &str) {
        self.placed.insert(client_order_id.into(), strategy.into());
    }

    pub(crate) fn note_assignment(&mut self, order_id: u64) {
        self.assigned.insert(order_id);
    }
}

impl Judge {
    pub(super) async fn judge_owners(&mut self, ledger: &Ledger, cluster: &Cluster) {
        // A futures symbol belongs to one strategy, which also gets its trades by hand.
        if self.plan.market != Market::Spot {
            return;
        }

        let Owners { placed, assigned } = &self.owners;
        let owned = ledger.rows.iter().filter_map(|row| Some((row, placed.get(&row.client_order_id)?)));
        let rightful =
            BTreeSet::from_iter(owned.map(|(row, strategy)| format!("{} of {strategy}", key(row))));

        let mut journal = cluster.journal().await;
        journal.retain(|row| row.strategy.is_some() && !assigned.contains(&row.order_id()));
        let with_strategy = journal.iter().filter_map(|row| Some((as_listed(row)?, row.strategy())));
        let booked: Amounts =
            with_strategy.map(|((key, amount), strategy)| (format!("{key} of {strategy}"), amount)).collect();

        let wrong = booked.names().find(|name| !rightful.contains(*name));
        self.violate("a strategy has a trade that is not its own", wrong.map(str::to_owned));
    }
}
