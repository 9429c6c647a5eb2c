//! Compares the log with what ccxt, an independent client, reads at the exchange.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use domain::trading::Total;
use domain::{Asset, Decimal};
use serde_json::Value;
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::harness::{Harness, parse};

/// Variable with the path of a Python that has ccxt. `cargo xtask test` sets it.
const PYTHON: &str = "TENURE_VENUE_PYTHON";

const PROGRAM: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/clients/venue/account_with_ccxt.py");

/// Symbol, trade id, quantity and price.
type Trade = (String, String, Decimal, Decimal);

/// Returns a Python that has ccxt. Without one, returns `None` if xtask counts the test as skipped, and
/// otherwise fails.
pub(crate) fn python() -> Option<OsString> {
    let python = env::var_os(PYTHON);
    if python.is_none() {
        let why = format!("{PYTHON} is not set; `cargo xtask test` installs ccxt");
        let Some(skipped) = env::var_os("TENURE_SKIPPED") else { panic!("{why}") };

        let thread = std::thread::current();
        let test = thread.name().expect("a test's thread has its name");
        std::fs::write(Path::new(&skipped).join(test), why).expect("xtask has created the directory");
    }
    python
}

impl Harness {
    /// Fails unless ccxt reads the balances and trades of the log. Time runs by the real clock afterwards.
    pub(crate) async fn compare_with_ccxt(&self, python: &OsStr) {
        tokio::time::resume();
        let read = self.read_with_ccxt(python).await;
        let text = |value: &Value| value.as_str().expect("a text").to_owned();

        let held = read["balances"].as_object().expect("a map");
        let held = held.iter().map(|(asset, amount)| (parse(asset), parse(&text(amount))));
        let balances = self.balances().await;
        let expected = balances.assets.iter().map(|(asset, balance)| (asset.clone(), balance.expected()));
        assert_eq!(nonzero(expected), nonzero(held));

        let trades = read["trades"].as_array().expect("a list").iter().map(|line| parse_trade(&text(line)));
        assert_eq!(self.logged_trades().await, trades.collect());
    }

    /// Runs the Python program that reads the account with ccxt, and returns the JSON that it prints.
    async fn read_with_ccxt(&self, python: &OsStr) -> Value {
        // The simulator runs in memory, so a local port forwards each connection of Python to it.
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let exchange = self.exchange.clone();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut server = exchange.connect("ccxt");
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
            }
        });

        let arguments = [PROGRAM, &address, self.identity.api_key, self.identity.secret];
        let output = Command::new(python).args(arguments).output().await.expect("Python starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        serde_json::from_slice(&output.stdout).expect("it prints JSON")
    }

    async fn logged_trades(&self) -> BTreeSet<Trade> {
        let state = self.leading().await.local();
        let trades = state.orders().iter().flat_map(|order| {
            let fills = order.venue.fills.iter();
            fills.map(|(key, fill)| {
                (order.symbol().to_string(), key.trade.to_string(), fill.quantity, fill.price)
            })
        });
        trades.collect()
    }
}

fn nonzero(balances: impl Iterator<Item = (Asset, Total)>) -> BTreeMap<Asset, Total> {
    balances.filter(|(_, amount)| !amount.is_zero()).collect()
}

/// Parses a trade as the Python program prints it: symbol, id, quantity and price, with spaces between them.
fn parse_trade(line: &str) -> Trade {
    let [symbol, id, quantity, price] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
    (symbol.into(), id.into(), parse(quantity), parse(price))
}
