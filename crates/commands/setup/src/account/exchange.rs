//! The exchange of a new account: its settings for the nodes, and the questions that set-up asks it from the
//! operator's machine.
//!
//! An address alone must never make a venue live: real money needs `--exchange binance` or `binance-usdm`.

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
use venue::{Adapter, ApiKey, Purpose, ReadError};
use wire::v1;

use super::key_file::Key;
use crate::refusal;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Known {
    /// Binance Spot, with real money.
    Binance,
    /// The test network of Binance Spot.
    BinanceTestnet,
    /// Binance USD-M futures, with real money.
    BinanceUsdm,
    /// The test network of Binance USD-M futures.
    BinanceUsdmTestnet,
}

impl Known {
    /// Returns the value of `--exchange` that leads to the settings of a venue.
    pub(super) fn of(venue: &Venue) -> Self {
        match (venue.kind, venue.live) {
            (Adapter::BinanceSpot, true) => Self::Binance,
            (Adapter::BinanceSpot, false) => Self::BinanceTestnet,
            (Adapter::BinanceUsdm, true) => Self::BinanceUsdm,
            (Adapter::BinanceUsdm, false) => Self::BinanceUsdmTestnet,
        }
    }

    fn is_real(self) -> bool {
        matches!(self, Self::Binance | Self::BinanceUsdm)
    }
}

pub(super) struct Exchange {
    /// The venue's name in the desk file and in the config files.
    pub name: String,
    pub settings: Venue,
}

impl Exchange {
    /// Returns the exchange that the flags `--exchange`, `--url` and `--venue` name.
    pub(super) fn of(known: Option<Known>, url: Option<&str>, name: Option<&str>) -> Result<Self, Failure> {
        let (known_name, kind) = match known {
            Some(Known::Binance) => ("binance", Adapter::BinanceSpot),
            Some(Known::BinanceTestnet) => ("binance-testnet", Adapter::BinanceSpot),
            Some(Known::BinanceUsdm) => ("binance-usdm", Adapter::BinanceUsdm),
            Some(Known::BinanceUsdmTestnet) => ("binance-usdm-testnet", Adapter::BinanceUsdm),
            None => ("exchange", Adapter::BinanceSpot),
        };
        let known_url = known.map(|known| if known.is_real() { kind.live_url() } else { kind.test_url() });
        let url = url.or(known_url.as_deref()).unwrap_or_default().trim().trim_end_matches('/');
        if url.contains('@') {
            return Err(Failure::usage("--url must not contain a user or a password".into()));
        }

        // The node's own rule decides whether an address is that of a test exchange.
        let [test, live] =
            [false, true].map(|live| Venue { kind, url: url.into(), live, ..Venue::default() });
        // `endpoints` refuses a real exchange unless `live` is set, and an invalid address in any case.
        let settings = match test.endpoints() {
            Ok(_) => test,
            Err(error) if live.endpoints().is_err() => return Err(Failure::usage(error)),
            Err(_) if known.is_some_and(Known::is_real) => live,
            Err(_) => {
                return Err(Failure::usage(format!(
                    "{url} is no known test exchange; to trade there with real money, pass --exchange binance or binance-usdm beside --url"
                )));
            }
        };
        Ok(Self { name: name.unwrap_or(known_name).to_owned(), settings })
    }

    /// Reads the rules of these symbols.
    pub(super) async fn symbols(&self, names: BTreeSet<Symbol>) -> Result<Vec<v1::ListedSymbol>> {
        if names.is_empty() { Ok(Vec::new()) } else { self.read_symbols(names).await }
    }

    /// Reads the rules of all symbols that trade against a quote asset.
    pub(super) async fn symbols_against(&self, quote: &str) -> Result<Vec<v1::ListedSymbol>> {
        let mut listed = self.read_symbols(BTreeSet::new()).await?;
        listed.retain(|symbol| {
            symbol.instrument.as_ref().is_some_and(|it| it.quote.eq_ignore_ascii_case(quote))
        });

        if listed.is_empty() {
            let message = format!("--quote {quote:?}: no symbol trades against this asset at {}", self.name);
            return Err(Failure::usage(message).into());
        }
        Ok(listed)
    }

    /// Reads rules as `tenure desk symbols` does: without names, those of all that trade. It needs no key.
    async fn read_symbols(&self, names: BTreeSet<Symbol>) -> Result<Vec<v1::ListedSymbol>> {
        let venues = Venues::from([(self.name.clone(), self.settings.clone())]);
        // This is no node, so the inspector gets neither a node's name nor a replica.
        let inspector =
            Inspector::new(String::new(), Arc::new(Exchanges::of(&venues, &Accounts::new())?), None);
        let listed = inspector.symbols(self.name.parse()?, names).await;
        let next = format!("check --symbols, and that this machine reaches {}", self.settings.url);
        Ok(listed.map_err(|status| Failure { next, ..Failure::from_status(status) })?)
    }

    /// Reads the account with a key. Returns `None` if that works, or else the error, which can be due to
    /// this machine's address. Refuses a key that can withdraw funds.
    pub(super) async fn try_key(&self, account: &str, key: &Key) -> Result<Option<ReadError>> {
        let endpoints = self.settings.endpoints().map_err(anyhow::Error::msg)?;
        let transport = exchanges::transport(&self.settings, endpoints)?;
        let adapter = transport.account(account.parse()?, ApiKey::new(&key.id, &key.secret)?.into());
        if let Err(error) = adapter.venue().measure_clock(Purpose::Probe).await {
            return Ok(Some(error));
        }

        // Without an answer the nodes find such a key later.
        if adapter.may_withdraw().await.unwrap_or(false) {
            let message =
                "the API key can withdraw funds, and would be copied to every node; nothing was changed";
            return Err(refusal(
                "KEY_WITHDRAWS",
                message,
                "switch withdrawals off for this key at the exchange",
            ));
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
        for (real, testnet) in
            [(Known::Binance, Known::BinanceTestnet), (Known::BinanceUsdm, Known::BinanceUsdmTestnet)]
        {
            for known in [real, testnet] {
                assert_eq!(Known::of(&Exchange::of(Some(known), None, None).unwrap().settings), known);
            }

            let (real, testnet) = (Some(real), Some(testnet));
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
}
