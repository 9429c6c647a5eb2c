//! States Freqtrade's view: its open trades, each with the price at which it will close. The cluster keeps a
//! safety stop beyond that price, and reports a trade that differs from its position.

use std::convert::Infallible;
use std::time::Duration;

use exchange_port::{Settings, Traffic};
use tenure_client::{Client, LeaseGuard, v1};
use tokio::time::{Instant, sleep};

use super::Configuration;
use super::trades::{OpenTrade, Trades};
use crate::limits::{PAUSE_AFTER_ERROR, VIEW_INTERVAL, VIEW_REPEATED_AFTER};
use crate::{Exec, LOG_TARGET};

/// Digits of an amount. A float has noise in its last ones.
const DIGITS: f64 = 12.0;

pub(crate) struct ViewReporter {
    trades: Trades,
    strategy: String,
    account: String,
}

impl ViewReporter {
    pub(crate) fn new(configuration: &Configuration, exec: &Exec, port: &Settings) -> Self {
        // Where the configuration cannot be read, the operator has named the database.
        let named = exec.state_file.first().filter(|_| !configuration.knows_database()).cloned();
        let trades = match named.or_else(|| configuration.database().file()) {
            Some(path) => Trades::File(path),
            None => {
                let url = configuration.settings["db_url"].as_str().unwrap_or_default().to_owned();
                Trades::Server { url, command: exec.words(), reader: None }
            }
        };
        Self { trades, strategy: port.strategy.clone(), account: port.account.clone() }
    }

    /// States each change of the view. It never ends.
    pub(crate) async fn run(mut self, client: &Client, lease: &LeaseGuard, traffic: Traffic) -> Infallible {
        let mut stated: Option<(v1::BotView, Instant)> = None;
        let mut has_warned = false;
        loop {
            let view = self.read(&traffic).await;
            let is_known =
                stated.as_ref().is_some_and(|(last, at)| *last == view && at.elapsed() < VIEW_REPEATED_AFTER);
            if !is_known {
                stated = match client.set_view(lease, view.clone()).await {
                    Ok(()) => Some((view, Instant::now())),
                    Err(error) => {
                        if error.is_permanent() && !std::mem::replace(&mut has_warned, true) {
                            tracing::warn!(target: LOG_TARGET, %error, "the cluster refuses the view of the bot");
                        }
                        sleep(PAUSE_AFTER_ERROR).await;
                        None
                    }
                };
            }
            sleep(VIEW_INTERVAL).await;
        }
    }

    async fn read(&mut self, traffic: &Traffic) -> v1::BotView {
        // A bot that starts has yet to book what was closed without it.
        let is_starting = traffic.idle_time() == Some(Duration::MAX);
        let (positions, fault) = match self.trades.read().await {
            Ok(trades) if is_starting => (positions(&trades), "Freqtrade has not started yet".to_owned()),
            Ok(trades) => (positions(&trades), String::new()),
            Err(error) => (Vec::new(), format!("Freqtrade's database: {error:#}")),
        };
        v1::BotView { strategy: self.strategy.clone(), account: self.account.clone(), positions, fault }
    }
}

/// Returns one position for each pair. Freqtrade has one trade in a pair, so any other is a leftover.
fn positions(trades: &[OpenTrade]) -> Vec<v1::PositionView> {
    trades.chunk_by(|one, next| one.pair == next.pair).filter_map(<[_]>::last).map(position).collect()
}

fn position(trade: &OpenTrade) -> v1::PositionView {
    let is_short = trade.direction < 0.0;
    let [entering, leaving] =
        [trade.entering, trade.leaving].map(|amount| decimal(amount.unwrap_or_default()));
    let (open_buy, open_sell) = if is_short { (leaving, entering) } else { (entering, leaving) };

    // This is Freqtrade's `stoploss_or_liquidation`.
    let prices =
        [trade.stop_loss, trade.liquidation_price].into_iter().flatten().filter(|price| *price > 0.0);
    let close_price = prices.reduce(if is_short { f64::min } else { f64::max });

    v1::PositionView {
        // Binance's name for `BTC/USDT` and for `BTC/USDT:USDT` is `BTCUSDT`.
        symbol: trade.pair.split(':').next().unwrap_or_default().replace('/', ""),
        quantity: decimal(trade.direction * trade.amount),
        open_buy,
        open_sell,
        close_price: close_price.map(decimal),
        ..Default::default()
    }
}

fn decimal(amount: f64) -> String {
    let places = (DIGITS - amount.abs().log10().ceil()).clamp(1.0, 16.0) as usize;
    // Adding 0 drops the sign of -0.
    format!("{:.places$}", amount + 0.0).trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_trade_closes_at_the_lower_price() {
        let trade = OpenTrade {
            pair: "ETH/USDT:USDT".into(),
            direction: -1.0,
            amount: 0.1 + 0.2,
            stop_loss: Some(3300.0),
            liquidation_price: Some(3250.5),
            entering: Some(1.0),
            ..Default::default()
        };
        let v1::PositionView { symbol, quantity, open_buy, open_sell, close_price, .. } = position(&trade);
        assert_eq!(
            [symbol, quantity, open_buy, open_sell, close_price.unwrap()],
            ["ETHUSDT", "-0.3", "0", "1", "3250.5"]
        );
    }

    #[test]
    fn amounts_keep_their_digits() {
        assert_eq!([0.000_008_12, 12_345_678_900.0, -0.0].map(decimal), ["0.00000812", "12345678900", "0"]);
    }
}
