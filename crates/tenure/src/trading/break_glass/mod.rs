//! Commands with `--break-glass`: they talk to the exchanges in one node's config file, without a cluster,
//! and write nothing to the log.
//!
//! [`show`] lists what the accounts hold, and [`cancel`] cancels the cluster's orders.

pub(super) mod cancel;
pub(super) mod show;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Result, ensure};
use cli_common::failure::{Exit, Failure};
use domain::orders::OrderType;
use domain::orders::report::{Fact, Report, Terms};
use domain::{AccountId, Decimal, Symbol, VenueOrderId};
use node::config::Config;
use node::exchanges::Exchanges;
use venue::{Exchange, OrderRef};

#[derive(clap::Args, Debug)]
struct NodeFile {
    /// Config file of a node, with the exchanges and their API keys.
    #[arg(long, value_name = "FILE", default_value = "/etc/tenure/node.toml")]
    config: PathBuf,
    /// Only this account. Default: all in the config file.
    #[arg(long)]
    account: Option<AccountId>,
}

type Accounts = BTreeMap<AccountId, Arc<dyn Exchange>>;

/// Name of an order at its exchange.
type OrderName = (Symbol, Option<VenueOrderId>);

/// A row of the exchange's list of open orders.
struct Open {
    order: OrderRef,
    terms: Option<Terms>,
    filled: Decimal,
    /// The order list of which it is a leg.
    list: Option<VenueOrderId>,
}

impl NodeFile {
    /// Returns the file with the chosen accounts. Fails if there is none.
    fn open(self) -> Result<(Config, Accounts)> {
        let mut config = Config::load(&self.config).map_err(|error| {
            let message = format!("{:#}", anyhow::Error::from(error));
            Failure::new(Exit::Error, "ERROR", message, "pass a node's valid config file with --config FILE")
        })?;
        node::service_secrets::locate(&mut config, &self.config);
        let mut accounts = Exchanges::open(&config)?.accounts();
        accounts.retain(|id, _| self.account.as_ref().is_none_or(|wanted| wanted == id));

        // A bridge only reads.
        for account in config.bridges.values().flat_map(|bridge| &bridge.accounts) {
            if accounts.remove(&account.parse::<AccountId>()?).is_some() {
                eprintln!(
                    "account {account} is left out, because it is behind a bridge: act at its exchange"
                );
            }
        }

        let name = self.account.map_or_else(|| "NAME".to_owned(), |id| id.to_string());
        ensure!(
            !accounts.is_empty(),
            Failure::usage(format!("the config file of {} has no table [accounts.{name}]", config.name()))
        );
        Ok((config, accounts.into_iter().map(|(id, account)| (id, account.exchange)).collect()))
    }
}

impl Open {
    fn shares_list_with(&self, other: &Self) -> bool {
        self.list.is_some() && self.list == other.list && self.order.symbol == other.order.symbol
    }

    fn is_stop(&self) -> bool {
        self.order.is_stop
            || self.terms.as_ref().and_then(|terms| terms.order_type).is_some_and(OrderType::has_stop)
    }
}

/// Returns the orders of these reports, each with its list. The exchange's adapter reports the status of an
/// order and its list as separate facts.
fn open_orders(reports: Vec<Report>) -> Vec<Open> {
    let mut orders = Vec::new();
    let mut lists = BTreeMap::new();
    for report in reports {
        let order = OrderRef::of_report(&report);
        match report.fact {
            Fact::Status { cumulative, .. } => {
                orders.push(Open { order, terms: report.terms, filled: cumulative, list: None })
            }
            Fact::Listed(list) => {
                lists.insert(name_of(&order), list);
            }
            _ => {}
        }
    }

    for open in &mut orders {
        open.list = lists.remove(&name_of(&open.order));
    }
    orders
}

fn name_of(order: &OrderRef) -> OrderName {
    let OrderRef { symbol, venue_order_id, venue_stop_id, .. } = order;
    (symbol.clone(), venue_order_id.clone().or_else(|| venue_stop_id.clone()))
}
