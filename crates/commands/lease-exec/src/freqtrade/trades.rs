//! Reads the open trades from Freqtrade's database. One on a server is read by `trades.py`, with the bot's
//! interpreter and its driver.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, anyhow};
use rusqlite::{Connection, OpenFlags};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::loader;
use crate::limits::TRADES_WITHIN;

const SCRIPT: &str = include_str!("trades.py");

/// The columns are the fields of [`OpenTrade`]. An order is `buy`, `sell` or `stoploss`.
const QUERY: &str = "
    SELECT pair, CASE WHEN is_short THEN -1 ELSE 1 END, amount, open_rate, stop_loss, liquidation_price,
        (SELECT SUM(ft_amount) FROM orders WHERE ft_trade_id = trades.id AND ft_is_open
            AND ft_order_side = CASE WHEN is_short THEN 'sell' ELSE 'buy' END),
        (SELECT SUM(ft_amount) FROM orders WHERE ft_trade_id = trades.id AND ft_is_open
            AND ft_order_side <> CASE WHEN is_short THEN 'sell' ELSE 'buy' END)
    FROM trades WHERE is_open ORDER BY pair, id";

/// A row of Freqtrade's table `trades`. It stores amounts as floats.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct OpenTrade {
    pub(crate) pair: String,
    /// -1 if it is short, and else 1.
    pub(crate) direction: f64,
    pub(crate) amount: f64,
    pub(crate) open_rate: f64,
    pub(super) stop_loss: Option<f64>,
    pub(super) liquidation_price: Option<f64>,
    /// The amounts of its open orders.
    pub(super) entering: Option<f64>,
    pub(super) leaving: Option<f64>,
}

pub(super) enum Trades {
    File(PathBuf),
    Server { url: String, command: Vec<String>, reader: Option<Box<Reader>> },
}

/// A running `trades.py`.
pub(super) struct Reader {
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Trades {
    pub(super) async fn read(&mut self) -> Result<Vec<OpenTrade>> {
        match self {
            Self::File(path) => {
                let path = path.clone();
                spawn_blocking(move || read_file(&path)).await?
            }
            Self::Server { url, command, reader } => {
                // A reader that fails is dropped, and the next read starts another.
                let mut running = reader.take().map_or_else(|| Reader::start(url, command), Ok)?;
                let trades =
                    timeout(TRADES_WITHIN, running.ask()).await.context("its server does not answer")??;
                *reader = Some(running);
                trades.map_err(|error| anyhow!(error))
            }
        }
    }
}

impl Reader {
    fn start(url: &str, command: &[String]) -> Result<Box<Self>> {
        let (mut python, _) =
            loader::python(command, SCRIPT).context("its Python interpreter is not found")?;
        python
            .arg(QUERY)
            .env("TENURE_DB_URL", url)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null());

        let mut process = python.spawn()?;
        let answers = BufReader::new(process.stdout.take().expect("it is piped")).lines();
        Ok(Box::new(Self { process, answers }))
    }

    /// Returns the trades, or the server's error.
    async fn ask(&mut self) -> Result<Result<Vec<OpenTrade>, String>> {
        self.process.stdin.as_mut().expect("it is piped").write_all(b"\n").await?;
        let line = self.answers.next_line().await?.context("its driver does not load")?;
        Ok(serde_json::from_str(&line)?)
    }
}

/// Reads an SQLite file. One that Freqtrade has not filled yet has no trades.
pub(crate) fn read_file(database: &Path) -> Result<Vec<OpenTrade>> {
    let read = || -> rusqlite::Result<_> {
        let connection = Connection::open_with_flags(database, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
        if !connection.table_exists(None, "trades")? {
            return Ok(Vec::new());
        }

        let mut query = connection.prepare(QUERY)?;
        let trades = query.query_map([], |row| {
            Ok(OpenTrade {
                pair: row.get(0)?,
                direction: row.get(1)?,
                amount: row.get(2)?,
                open_rate: row.get(3)?,
                stop_loss: row.get(4)?,
                liquidation_price: row.get(5)?,
                entering: row.get(6)?,
                leaving: row.get(7)?,
            })
        })?;
        trades.collect()
    };
    read().with_context(|| format!("{} cannot be read", database.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_and_server_give_the_same_trades() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let tables = "
            CREATE TABLE trades (id, pair, is_short, is_open, amount, open_rate, stop_loss, liquidation_price);
            CREATE TABLE orders (ft_trade_id, ft_is_open, ft_order_side, ft_amount);
            INSERT INTO trades VALUES (1, 'ETH/USDT:USDT', 1, 1, 2.0, 3000.0, 3300.0, NULL), (2, 'BTC/USDT', 0, 0, 1, 1, 1, 1);
            INSERT INTO orders VALUES (1, 1, 'sell', 0.5), (1, 0, 'sell', 2.0), (1, 1, 'stoploss', 2.0), (1, 1, 'buy', 1.0);";
        Connection::open(&file).unwrap().execute_batch(tables).unwrap();

        let of_server = r#"{"Ok": [["ETH/USDT:USDT", -1, 2.0, 3000.0, 3300.0, null, 0.5, 3.0]]}"#;
        let of_server: Result<Vec<OpenTrade>, String> = serde_json::from_str(of_server).unwrap();
        assert_eq!(format!("{:?}", read_file(file.path()).unwrap()), format!("{:?}", of_server.unwrap()));
    }
}
