//! The environment variables that give a bot the address and the key of its port. A *preset* adds the
//! variables of one known bot.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;

use tenure_client::v1;

use crate::dialect::Dialect;
use crate::refusal::Refusal;

/// The entries of ccxt's `urls.api` for Binance, each with its path. All of them lead to the port, which
/// names those that it refuses.
const CCXT_URLS: [(&str, &str); 22] = [
    ("public", "api/v3"),
    ("private", "api/v3"),
    ("v1", "api/v1"),
    ("sapi", "sapi/v1"),
    ("sapiV2", "sapi/v2"),
    ("sapiV3", "sapi/v3"),
    ("sapiV4", "sapi/v4"),
    ("fapiPublic", "fapi/v1"),
    ("fapiPublicV2", "fapi/v2"),
    ("fapiPublicV3", "fapi/v3"),
    ("fapiPrivate", "fapi/v1"),
    ("fapiPrivateV2", "fapi/v2"),
    ("fapiPrivateV3", "fapi/v3"),
    ("fapiData", "futures/data"),
    ("dapiPublic", "dapi/v1"),
    ("dapiPrivate", "dapi/v1"),
    ("dapiPrivateV2", "dapi/v2"),
    ("dapiData", "futures/data"),
    ("eapiPublic", "eapi/v1"),
    ("eapiPrivate", "eapi/v1"),
    ("papi", "papi/v1"),
    ("papiV2", "papi/v2"),
];

/// The simulated exchange has both markets at one address. It serves every stream of futures below this path,
/// which is the only one that NautilusTrader takes for a root.
const SIMULATED_FUTURES_STREAMS: &str = "/private";

/// The codes of Binance's refusals.
const REFUSAL_CODES: RangeInclusive<i64> = -5999..=-1000;

/// The address and the key of a running port.
pub struct Access {
    pub(crate) address: SocketAddr,
    /// The path below which the streams are.
    pub(crate) stream_root: &'static str,
    pub(crate) dialect: &'static Dialect,
    pub(crate) api_key: String,
    pub(crate) secret: String,
}

/// A bot that needs more variables than the key and `TENURE_EXCHANGE_URL`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Preset {
    Freqtrade,
    /// NautilusTrader reads no URL from its environment, so its configuration must read these variables.
    Nautilus,
}

impl Access {
    /// Returns the access to a simulated exchange itself, for a bot that trades this account without a port.
    pub fn direct(address: SocketAddr, account: &v1::Account, api_key: &str, secret: &str) -> Self {
        Self {
            address,
            stream_root: if account.futures.is_some() { SIMULATED_FUTURES_STREAMS } else { "" },
            dialect: Dialect::of_account(account),
            api_key: api_key.into(),
            secret: secret.into(),
        }
    }

    /// Returns the refusals that ccxt understands only at Binance's own URLs, each with the code and the
    /// message that a port gives Freqtrade instead. In the message, `%s` stands for the original one.
    pub fn refusals_for_ccxt(&self) -> BTreeMap<i64, (i64, String)> {
        let reworded = |code| {
            let refusal = (self.dialect.ccxt_refusal)(Refusal::new(code, "%s"));
            (refusal.msg != "%s").then_some((code, (refusal.code, refusal.msg)))
        };
        REFUSAL_CODES.filter_map(reworded).collect()
    }

    /// Returns the names and values of the variables for the bot's process.
    pub fn environment(&self, preset: Option<Preset>) -> Vec<(String, String)> {
        let http = format!("http://{}", self.address);
        let ws = format!("ws://{}", self.address);
        let streams = format!("{ws}{}", self.stream_root);
        let mut variables = vec![
            ("BINANCE_API_KEY".to_owned(), self.api_key.clone()),
            ("BINANCE_API_SECRET".to_owned(), self.secret.clone()),
            ("TENURE_EXCHANGE_URL".to_owned(), http.clone()),
        ];

        match preset {
            None => {}
            Some(Preset::Freqtrade) => {
                for (name, path) in CCXT_URLS {
                    variables.push((freqtrade_url_variable(name), format!("{http}/{path}")));
                }
                for name in self.dialect.ccxt_streams {
                    variables.push((freqtrade_url_variable(&format!("ws__{name}")), format!("{streams}/ws")));
                }
                variables.extend([
                    // Freqtrade prefers `api_key` to `key`, and its older versions know only `key`.
                    ("FREQTRADE__EXCHANGE__API_KEY".to_owned(), self.api_key.clone()),
                    ("FREQTRADE__EXCHANGE__KEY".to_owned(), self.api_key.clone()),
                    ("FREQTRADE__EXCHANGE__SECRET".to_owned(), self.secret.clone()),
                ]);
            }
            Some(Preset::Nautilus) => variables.extend([
                ("TENURE_EXCHANGE_WS_API_URL".to_owned(), format!("{ws}{}", self.dialect.socket_path)),
                ("TENURE_EXCHANGE_STREAM_URL".to_owned(), streams),
            ]),
        }
        variables
    }
}

/// Returns the variable that overrides an entry of ccxt's `urls.api` in Freqtrade's configuration.
fn freqtrade_url_variable(name: &str) -> String {
    format!("FREQTRADE__EXCHANGE__CCXT_CONFIG__urls__api__{name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the direct access to a Spot account, and that to a futures account.
    fn direct() -> [Access; 2] {
        [None, Some(v1::FuturesSettings::default())].map(|futures| {
            let account = v1::Account { futures, ..Default::default() };
            Access::direct(([127, 0, 0, 1], 9).into(), &account, "key", "secret")
        })
    }

    #[test]
    fn direct_streams_are_of_own_market() {
        let urls = direct().map(|access| {
            let variables = BTreeMap::from_iter(access.environment(Some(Preset::Nautilus)));
            variables["TENURE_EXCHANGE_STREAM_URL"].clone()
        });
        assert_eq!(urls, ["ws://127.0.0.1:9", "ws://127.0.0.1:9/private"]);
    }

    #[test]
    fn only_futures_refusals_are_reworded() {
        let [spot, futures] = direct().map(|access| access.refusals_for_ccxt());
        assert!(spot.is_empty() && !futures.contains_key(&-1003));
        assert_eq!(futures[&-2022], (-2010, "-2022: %s".into()));
    }
}
