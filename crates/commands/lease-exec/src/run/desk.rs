//! Finds a strategy in the cluster's desk, with its account and its symbols.

use std::time::Duration;

use cli_common::failure::{Exit, Failure};
use tenure_client::{Client, Error, v1};

use crate::LOG_TARGET;

/// Pause between two attempts to reach the cluster.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Strategy {
    pub settings: v1::Strategy,
    pub account: v1::Account,
    /// The symbols that it may trade on that account.
    pub instruments: Vec<v1::Instrument>,
}

pub(super) async fn read(client: &Client, is_dry_run: bool) -> Result<v1::Configuration, Error> {
    let show =
        async || client.call_any(async |node| Client::config(node).show(v1::ShowRequest {}).await).await;
    Ok(until_answered(is_dry_run, show).await?.configuration.unwrap_or_default())
}

/// Repeats a read until the cluster answers, as `lease exec` waits for its lease: a machine can boot before
/// the nodes. A dry run tries once.
pub(super) async fn until_answered<T>(
    is_dry_run: bool,
    read: impl AsyncFn() -> Result<T, Error>,
) -> Result<T, Error> {
    let mut has_warned = false;
    loop {
        match read().await {
            Err(error) if !is_dry_run && !error.is_permanent() => {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(target: LOG_TARGET, %error, "waiting for the cluster");
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            answer => return answer,
        }
    }
}

impl Strategy {
    /// `account` is the operator's choice. Without it the strategy must have one gateway account.
    pub(super) fn find(desk: v1::Configuration, name: &str, account: Option<&str>) -> Result<Self, Failure> {
        let Some(settings) = desk.strategies.iter().find(|strategy| strategy.id == name).cloned() else {
            let known = list(desk.strategies.iter().map(|strategy| &*strategy.id));
            let message = format!("the desk has no strategy {name:?} that this user may see; it has {known}");
            return Err(Failure::new(Exit::NotFound, "UNKNOWN_NAME", message, "tenure desk show"));
        };

        let gateways = Vec::from_iter(desk.accounts.iter().filter(|account| {
            settings.accounts.contains(&account.id) && account.mode() == v1::AccountMode::Gateway
        }));
        let chosen =
            Vec::from_iter(gateways.iter().filter(|it| account.is_none_or(|wanted| wanted == it.id)));
        let [&account] = chosen[..] else {
            let known = list(gateways.iter().map(|account| &*account.id));
            let message = format!(
                "the bot needs one gateway account of the strategy {name}, which has {known}; choose with --account"
            );
            return Err(Failure::new(Exit::Usage, "USAGE", message, "tenure desk show"));
        };

        // A strategy without a list of symbols trades all of them.
        let venue = desk.venues.iter().find(|venue| venue.id == account.venue);
        let mut instruments = venue.map(|venue| venue.symbols.clone()).unwrap_or_default();
        instruments.retain(|it| settings.symbols.is_empty() || settings.symbols.contains(&it.symbol));
        Ok(Self { settings, account: account.clone(), instruments })
    }

    /// Returns the strategy's symbol for a pair such as `BTC/USDT` or `BTC/USDT:USDT`.
    pub(super) fn symbol_of(&self, pair: &str) -> Option<&str> {
        let (base, quote) = pair.split(':').next()?.split_once('/')?;
        let instrument = self.instruments.iter().find(|it| it.base == base && it.quote == quote)?;
        Some(&instrument.symbol)
    }
}

fn list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names = Vec::from_iter(names);
    if names.is_empty() { "none".into() } else { names.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn desk(accounts: &[&str]) -> v1::Configuration {
        let account = |id: &str, mode: v1::AccountMode| v1::Account {
            id: id.into(),
            mode: mode.into(),
            ..Default::default()
        };
        let accounts = accounts.iter().map(ToString::to_string).collect();
        v1::Configuration {
            accounts: vec![
                account("main", v1::AccountMode::Gateway),
                account("second", v1::AccountMode::Gateway),
                account("own", v1::AccountMode::Direct),
            ],
            strategies: vec![v1::Strategy { id: "trend".into(), accounts, ..Default::default() }],
            ..Default::default()
        }
    }

    #[test]
    fn one_gateway_account_is_chosen() {
        let find = |accounts, name, wanted| {
            Strategy::find(desk(accounts), name, wanted).map(|it| it.account.id).map_err(|it| it.message)
        };

        assert_eq!(find(&["own", "main"], "trend", None).unwrap(), "main");
        assert_eq!(find(&["main", "second"], "trend", Some("second")).unwrap(), "second");
        assert!(find(&["main", "second"], "trend", None).unwrap_err().contains("has main, second"));
        assert!(find(&["own"], "trend", None).unwrap_err().contains("has none"));
        assert!(find(&["main"], "trned", None).unwrap_err().contains("it has trend"));
    }
}
