//! Sends numbered market messages through the port. The benchmark is their source, so it knows each one that
//! is missing.

use std::time::{Duration, Instant};

use anyhow::Result;
use futures_util::{SinkExt, StreamExt};
use tokio::net::TcpListener;
use tokio::time::interval;
use tokio_tungstenite::accept_async;
use tokio_tungstenite::tungstenite::Message;

use super::report;
use crate::bot::Bot;

const INTERVAL: Duration = Duration::from_millis(1);
const MESSAGES: u32 = 30_000;

/// The size of a change of the order book with some levels.
const MESSAGE_BYTES: usize = 500;

pub(super) async fn measure(bot: &Bot, market: TcpListener) -> Result<bool> {
    let message = |number: u32| Message::text(format!("{number:MESSAGE_BYTES$}"));
    let source = async {
        let (stream, _) = market.accept().await?;
        let mut socket = accept_async(stream).await?;
        let mut ticks = interval(INTERVAL);
        for number in 0..MESSAGES {
            ticks.tick().await;
            socket.send(message(number)).await?;
        }
        anyhow::Ok(socket.close(None).await?)
    };

    let reader = async {
        let mut socket = bot.open("/ws/btcusdt@depth").await?;
        let began = Instant::now();

        // The count ends at the first message that is missing, altered or out of order.
        let mut intact = 0;
        while socket.next().await.transpose()? == Some(message(intact)) {
            intact += 1;
        }
        anyhow::Ok((intact, f64::from(intact) / began.elapsed().as_secs_f64()))
    };

    let ((), (intact, per_second)) = tokio::try_join!(source, reader)?;
    let figure = format!("{intact} of {MESSAGES}, {per_second:.0} a second");
    Ok(report("market messages, complete and in order", &figure, "all", intact == MESSAGES))
}
