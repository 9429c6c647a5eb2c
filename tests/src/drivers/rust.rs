//! The driver of the Rust client. `tests/clients/scenarios/driver.py` must do the same.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use tenure_client::{
    BootTime, Client, ConnectOptions, Error, LeaseGuard, LeaseOptions, Reason, order_key, v1,
};
use tokio::time::sleep;

use super::{Event, Task};

/// Name of the driver's lease and of its strategy.
const NAME: &str = "rust";

/// TTL while trading. It is short, because two scenarios wait for it to pass.
pub const TRADE_TTL: Duration = Duration::from_secs(3);

/// TTL of a timed task. No longer lease waits longer for a silent node.
pub const TIMED_TTL: Duration = Duration::from_secs(10);

const CHECK_PAUSE: Duration = Duration::from_millis(20);
const ORDER_PAUSE: Duration = Duration::from_millis(300);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Time for which an order is held while a new leader reconciles.
const HOLD_MS: u64 = 5000;

/// Runs the driver. The arguments are `rust`, the task and the endpoints.
#[tokio::main(flavor = "current_thread")]
pub async fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(2).collect();
    let (task, endpoints) = arguments.split_first().context("usage: rust TASK ENDPOINT…")?;

    match Task::TIMED.into_iter().find(|timed| timed.name() == task) {
        Some(timed) => loop {
            time_call(&Client::new(endpoints, ConnectOptions::default())?, timed).await?;
            wait_for_proceed().await?;
        },
        None => trade(&Client::new(endpoints, ConnectOptions::default())?).await,
    }
}

/// Does [`Task::Trade`]: prints every change of an order, and beside that competes for the lease and buys
/// while it holds it. Returns only with an error.
async fn trade(client: &Client) -> Result<()> {
    let mut watch = client.watch_orders("main", "", None).await?;
    print(&Event::Ready);

    let watching = async {
        loop {
            let order = watch.message().await?;
            let trades = order.fills.into_iter().map(|fill| fill.trade_id).collect();
            print(&Event::Changed { order_id: order.order_id, serial: order.serial, trades });
        }
    };
    let competing = async {
        wait_for_proceed().await?;
        loop {
            let lease = client.acquire(&LeaseOptions::new(NAME, NAME, TRADE_TTL)).await?;
            tokio::select! {
                () = print_beliefs(&lease) => print(&Event::Lost),
                () = keep_buying(client, lease.token()) => {}
            }
        }
    };

    tokio::select! {
        failure = watching => failure,
        failure = competing => failure,
    }
}

/// Prints each extension of the lease's validity, until the lease is lost.
async fn print_beliefs(lease: &LeaseGuard) {
    let mut printed = None;
    loop {
        // The clock is read first, so a freeze between the two cannot make a true belief look late.
        let now = BootTime::now();
        if lease.check().is_err() {
            return;
        }

        // The check has called the lease valid, so the belief lasts until `now` at least.
        let until = lease.valid_until().max(now);
        if printed.replace(until) != Some(until) {
            print(&Event::Believes { token: lease.token(), until });
        }
        sleep(CHECK_PAUSE).await;
    }
}

/// Buys again and again under one token, and prints each order that is authorised. Never returns.
async fn keep_buying(client: &Client, token: u64) {
    loop {
        if let Ok(order_id) = buy(client, NAME, token).await {
            print(&Event::Placed { order_id });
        }
        sleep(ORDER_PAUSE).await;
    }
}

/// Buys at the market for the strategy and lease of this name. Repeats the order under its key until it is
/// authorised or refused.
pub async fn buy(client: &Client, name: &str, token: u64) -> Result<u64, Error> {
    let order = v1::NewOrder {
        key: order_key(),
        account: "main".into(),
        strategy: name.into(),
        algorithm: name.into(),
        trader: name.into(),
        lease: name.into(),
        token,
        symbol: "BTCUSDT".into(),
        side: v1::Side::Buy.into(),
        r#type: v1::OrderType::Market.into(),
        quantity: "0.0002".into(),
        hold_ms: HOLD_MS,
        ..Default::default()
    };

    loop {
        match client.submit(order.clone()).await {
            // An order with `waits_for` is still held. Like an unknown outcome, it is submitted again under
            // its key.
            Ok(v1::SubmitResponse { order: Some(order), waits_for, .. }) if waits_for.is_empty() => {
                return match order.status() {
                    v1::OrderStatus::Denied => {
                        Err(Reason::Unreconciled.status("the hold has expired").into())
                    }
                    _ => Ok(order.order_id),
                };
            }
            Err(error @ Error::Refused { .. }) => return Err(error),
            _ => sleep(RETRY_PAUSE).await,
        }
    }
}

/// Does one round of a timed task: reports that it is ready, waits for the test's signal, and prints how long
/// one call takes.
async fn time_call(client: &Client, task: Task) -> Result<()> {
    // Only the task that trades needs the lease of the strategy.
    let name = if task == Task::Order { NAME.to_owned() } else { format!("{NAME}-{}", task.name()) };
    let lease = client.acquire(&LeaseOptions::new(&name, NAME, TIMED_TTL)).await?;
    let granted_until = lease.valid_until();

    client.get_lease(&name).await?;
    print(&Event::Ready);
    wait_for_proceed().await?;

    let began = Instant::now();
    match task {
        Task::Read => drop(client.get_lease(&name).await?),
        Task::Renew => drop(lease.extended(granted_until).await?),
        Task::Order => drop(buy(client, NAME, lease.token()).await?),
        Task::Stop => set_kill_switch(client, &name, true).await?,
        Task::Resume => set_kill_switch(client, &name, false).await?,
        Task::Trade => bail!("trading is not timed"),
    }
    let ms = began.elapsed().as_secs_f64() * 1e3;

    lease.release().await?;
    print(&Event::Took { ms });
    Ok(())
}

/// Engages or releases the kill switch of one trader.
async fn set_kill_switch(client: &Client, trader: &str, engaged: bool) -> Result<()> {
    let subject = Some(v1::Subject { scope: v1::Scope::Trader.into(), name: trader.into() });
    let reason = Some(v1::Reason { actor: NAME.into(), text: "benchmark".into() });
    client
        .set_kill_switch(v1::SetKillSwitchRequest { subject, engaged, reason, ..Default::default() })
        .await?;
    Ok(())
}

/// Waits for a line on standard input, with which the test starts the next step.
async fn wait_for_proceed() -> Result<()> {
    // A thread of the runtime that still reads would keep the process from ending after an error.
    let (tx, rx) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| tx.send(std::io::stdin().lines().next()));
    rx.await?.context("standard input is closed")??;
    Ok(())
}

fn print(event: &Event) {
    println!("{}", serde_json::to_string(event).expect("an event has only numbers and texts"));
}
