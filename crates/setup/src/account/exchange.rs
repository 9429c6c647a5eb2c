//! The exchange of a new account: its settings for the nodes, and the questions that set-up asks it from the operator's machine.
//!
//! An address alone must never make a venue live: real money needs `--exchange binance`.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use api::venue::LocalVenues;
use clap::ValueEnum;
use cli_common::failure::Failure;
use domain::Symbol;
use node::config::exchange::{Accounts, Venue, Venues};
use node::exchanges::{self, Exchanges};
use node::inspector::Inspector;
use venue::binance::{Account, ApiKey};
use venue::{Exchange as _, Queries, ReadError};
use wire::v1;

use super::key_file::Key;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Known {
    /// Binance Spot, with real money.
    Binance,
    /// The test network of Binance Spot.
    BinanceTestnet,
}

pub(super) struct Exchange {
    /// The venue's name in the desk file and in the config files.
    pub name: String,
    pub settings: Venue,
}

impl Exchange {
    /// Returns the exchange that the flags `--exchange`, `--url` and `--venue` name.
    pub(super) fn of(known: Option<Known>, url: Option<&str>, name: Option<&str>) -> Result<Self, Failure> {
        let (known_name, known_url) = match known {
            Some(Known::Binance) => ("binance", "https://api.binance.com"),
            Some(Known::BinanceTestnet) => ("binance-testnet", "https://testnet.binance.vision"),
            None => ("exchange", ""),
        };
        let url = url.unwrap_or(known_url).trim().trim_end_matches('/');
        if url.contains('@') {
            return Err(Failure::usage("--url must not contain a user or a password".into()));
        }

        // The node's own rule decides whether an address is that of a test exchange.
        let [test, live] = [false, true].map(|live| Venue { url: url.into(), live, ..Venue::default() });
        let settings = match test.endpoints() {
            Ok(_) => test,
            Err(error) if live.endpoints().is_err() => return Err(Failure::usage(error)),
            Err(_) if known == Some(Known::Binance) => live,
            Err(_) => {
                return Err(Failure::usage(format!(
                    "{url} is no known test exchange; to trade there with real money, pass --exchange binance beside --url"
                )));
            }
        };
        Ok(Self { name: name.unwrap_or(known_name).to_owned(), settings })
    }

    /// Reads the rules of symbols, as `tenure desk symbols` does. It needs no key.
    pub(super) async fn symbols(&self, names: BTreeSet<Symbol>) -> Result<Vec<v1::ListedSymbol>> {
        if names.is_empty() {
            return Ok(Vec::new());
        }

        let venues = Venues::from([(self.name.clone(), self.settings.clone())]);
        let inspector =
            Inspector::new(String::new(), Arc::new(Exchanges::of(&venues, &Accounts::new())?), None);
        let listed = inspector.symbols(self.name.parse()?, names).await;
        let next = format!("check --symbols, and that this machine reaches {}", self.settings.url);
        Ok(listed.map_err(|status| Failure { next, ..Failure::from_status(status) })?)
    }

    /// Reads the account with a key. Returns the error of that, which can be due to this machine's address.
    pub(super) async fn try_key(&self, account: &str, key: &Key) -> Result<Option<ReadError>> {
        let endpoints = self.settings.endpoints().map_err(anyhow::Error::msg)?;
        let transport = exchanges::transport(&self.settings, endpoints)?;
        let adapter = Account::new(account.parse()?, ApiKey::new(&key.id, &key.secret)?, transport);
        if let Err(error) = adapter.measure_clock().await {
            return Ok(Some(error));
        }
        Ok(adapter.holdings().await.err())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_binance_by_name_is_live() {
        let is_live = |known, url| Exchange::of(known, url, None).map(|exchange| exchange.settings.live).ok();
        let (real, testnet) = (Some(Known::Binance), Some(Known::BinanceTestnet));
        assert_eq!([is_live(real, None), is_live(testnet, None)], [Some(true), Some(false)]);
        for (url, expected) in [
            ("http://127.0.0.1:7900/", [Some(false); 3]),
            ("https://exchange.invalid", [Some(true), None, None]),
            ("http://exchange.invalid", [None; 3]),
            ("127.0.0.1:7900", [None; 3]),
        ] {
            assert_eq!([real, testnet, None].map(|known| is_live(known, Some(url))), expected, "{url}");
        }
    }
}
