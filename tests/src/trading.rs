//! Many orders on one desk: they are authorised, filled and closed through all nodes, and then queried.
//!
//! An order's *number* determines its terms and its fate: it is denied if the number is 1 modulo 50,
//! cancelled if it is 2 modulo 10, and otherwise filled.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use tonic::{Code, Request, Status};
use wire::v1::order_service_client::OrderServiceClient;
use wire::v1::{self, get_order_request::Which};

use crate::desk::Setup;
use crate::grpc;

/// Accounts, strategies and symbols. Each order has one of each, in turn.
pub const ACCOUNTS: [&str; 2] = ["east", "west"];
pub const STRATEGIES: [&str; 3] = ["grid", "maker", "taker"];
pub const SYMBOLS: [&str; 4] = ["BTCUSDT", "ETHUSDT", "SOLUSDT", "XRPUSDT"];

/// One in this many orders is cancelled, and one in `DENIED_OF` is denied.
const CANCELED_OF: usize = 10;
const DENIED_OF: usize = 50;

/// Number of bots at each node.
const BOTS_PER_NODE: usize = 16;

/// Time within which a repeated request runs only once.
const REPEATED_FOR: Duration = Duration::from_secs(25);

/// Number of reports in one call. Each has two facts, and the API takes 32 in a call.
const REPORTS: usize = 16;

/// Variable with the file from which a node reads how far its stopwatch is ahead. [`LogClock`] writes it.
pub const TEST_STOPWATCH: &str = "TENURE_TEST_STOPWATCH";

/// Advances the log's clock by whole days.
pub struct LogClock {
    file: PathBuf,
}

impl LogClock {
    pub fn new(directory: &Path) -> Result<Self> {
        let clock = Self { file: directory.join("stopwatch") };
        clock.write(0)?;
        Ok(clock)
    }

    pub fn file(&self) -> &Path {
        &self.file
    }

    /// Sets the stopwatches of the nodes ahead by `days` and a minute. The days count from the start, not
    /// from the last call.
    pub fn pass(&self, days: u64) -> Result<()> {
        self.write(days * 24 * 60 * 60 * 1000 + 60_000)
    }

    fn write(&self, ms: u64) -> Result<()> {
        // The file is replaced as a whole, because a node may read it at any moment.
        let new = self.file.with_extension("new");
        std::fs::write(&new, ms.to_string())?;
        Ok(std::fs::rename(new, &self.file)?)
    }
}

/// Returns the setup of a desk whose direct accounts trust the reports of their bots. The test holds the
/// lease `desk`.
pub fn setup() -> Setup {
    const RULES: &str = "quote = 'USDT'\ntick = '0.01'\nstep = '0.001'\nquantity_min = '0.001'\nquantity_max = '1000'\n\
        notional_min = '1'\norder_types = ['LIMIT']\nreference_price = '100'";
    const TERMS: &str = "venue = 'sim'\nmode = 'direct'\ntrust_bot_reports = true\nlimits = { quantity_max = '10', long_only = false }";

    let mut text = "day_offset_minutes = 0\n[venues.sim]\nkind = 'simulated'\n".to_owned();
    for symbol in SYMBOLS {
        let base = symbol.trim_end_matches("USDT");
        text += &format!("[venues.sim.symbols.{symbol}]\nbase = '{base}'\n{RULES}\n");
    }
    for account in ACCOUNTS {
        text += &format!("[accounts.{account}]\n{TERMS}\n");
    }
    for strategy in STRATEGIES {
        text += &format!("[strategies.{strategy}]\naccounts = {ACCOUNTS:?}\nlease = 'desk'\n");
    }
    Setup { desk_file: Some(text), lease: "desk", ..Setup::example() }
}

/// Returns the next number, from this one on, whose order is neither denied nor cancelled.
pub fn next_authorized(number: usize) -> usize {
    number.next_multiple_of(DENIED_OF)
}

/// Returns the order with this number.
pub fn order(number: usize, token: u64) -> v1::NewOrder {
    let denied = number % DENIED_OF == 1;

    v1::NewOrder {
        key: format!("order-{number:08}"),
        account: ACCOUNTS[number % 2].into(),
        strategy: STRATEGIES[number % 3].into(),
        algorithm: "many".into(),
        trader: "ann".into(),
        symbol: SYMBOLS[number / 2 % 4].into(),
        side: if number.is_multiple_of(2) { v1::Side::Buy } else { v1::Side::Sell }.into(),
        r#type: v1::OrderType::Limit.into(),
        // The accounts have the limit 10.
        quantity: if denied { "11" } else { "0.1" }.into(),
        price: Some("100.01".into()),
        lease: "desk".into(),
        token,
        ..Default::default()
    }
}

/// Returns the report with which a bot closes the order with this number: as cancelled without a fill, or as
/// filled by one trade.
pub fn report(number: usize, order_id: u64) -> v1::OrderReport {
    let which = Some(v1::order_report::Which::OrderId(order_id));
    let venue_order_id = Some(format!("{}", 900_000_000 + number));

    if number % CANCELED_OF == 2 {
        return v1::OrderReport {
            which,
            venue_order_id,
            acknowledged: true,
            ended: v1::OrderStatus::Canceled.into(),
            cumulative_quantity: Some("0".into()),
            ..Default::default()
        };
    }

    let fill = v1::Fill {
        trade_id: format!("{}", 700_000_000 + number),
        quantity: "0.1".into(),
        price: "100.01".into(),
        commission: Some("0.0001".into()),
        commission_asset: Some("BNB".into()),
        maker: Some(true),
        ..Default::default()
    };
    v1::OrderReport {
        which,
        venue_order_id,
        ended: v1::OrderStatus::Filled.into(),
        cumulative_quantity: Some("0.1".into()),
        fills: vec![fill],
        ..Default::default()
    }
}

/// Authorises the orders with these numbers at these nodes. Returns the numbers and ids of those that were
/// not denied.
pub async fn authorize(
    ports: &[u16],
    token: u64,
    numbers: std::ops::Range<usize>,
) -> Result<Vec<(usize, u64)>> {
    let next = Arc::new(AtomicUsize::new(numbers.start));
    let mut bots = JoinSet::new();
    for port in ports.iter().cycle().take(BOTS_PER_NODE * ports.len()) {
        bots.spawn(authorize_as_one_bot(grpc::orders(*port)?, token, next.clone(), numbers.end));
    }
    join_bots(bots).await
}

/// Authorises one order after the other. All bots take their numbers from `next`, up to `end`. Returns the
/// numbers and ids of the orders that were not denied.
async fn authorize_as_one_bot(
    client: OrderServiceClient<Channel>,
    token: u64,
    next: Arc<AtomicUsize>,
    end: usize,
) -> Result<Vec<(usize, u64)>> {
    let mut authorized = Vec::new();
    loop {
        let number = next.fetch_add(1, Ordering::Relaxed);
        if number >= end {
            return Ok(authorized);
        }

        let request =
            v1::AuthorizeRequest { order: Some(order(number, token)), request_id: grpc::request_id() };
        let ask = || {
            let (mut client, request) = (client.clone(), request.clone());
            async move { client.authorize(request).await }
        };
        match until_known(ask).await {
            Ok(reply) => {
                let order = reply.into_inner().order.context("the reply has no order")?;
                authorized.push((number, order.order_id));
            }
            // Such an order exceeds the limit of its account on purpose.
            Err(refused) if number % DENIED_OF == 1 => {
                ensure!(grpc::reason(&refused).as_deref() == Some("LIMIT"), "{refused:?}");
            }
            Err(refused) => return Err(refused.into()),
        }
    }
}

/// Closes orders by their reports, several in one call. `authorized` has the number and the id of each, as
/// [`authorize`] returns them.
pub async fn close(ports: &[u16], authorized: &[(usize, u64)]) -> Result<()> {
    let mut bots = JoinSet::new();
    let orders_per_bot = authorized.len().div_ceil(BOTS_PER_NODE * ports.len()).max(1);
    for (own_orders, port) in authorized.chunks(orders_per_bot).zip(ports.iter().cycle()) {
        let (own_orders, client) = (own_orders.to_vec(), grpc::orders(*port)?);
        bots.spawn(async move {
            for batch in own_orders.chunks(REPORTS) {
                let reports = batch.iter().map(|(number, id)| report(*number, *id)).collect();
                let request = v1::ReportRequest { reports, request_id: grpc::request_id() };
                let ask = || {
                    let (mut client, request) = (client.clone(), request.clone());
                    async move { client.report(request).await }
                };
                let reply = until_known(ask).await?.into_inner();
                ensure!(reply.results.iter().all(|result| result.order.is_some()), "{reply:?}");
            }
            Ok(Vec::<()>::new())
        });
    }
    join_bots(bots).await.map(drop)
}

/// Repeats a request under its id while its outcome is unknown or no node can accept it. Every client must do
/// so.
async fn until_known<T, Fut>(mut ask: impl FnMut() -> Fut) -> Result<T, Status>
where
    Fut: Future<Output = Result<T, Status>>,
{
    let deadline = Instant::now() + REPEATED_FOR;
    loop {
        match ask().await {
            Err(status)
                if matches!(status.code(), Code::Unknown | Code::Unavailable)
                    && Instant::now() < deadline => {}
            known => return known,
        }
    }
}

/// Waits for all bots, and returns their results in one list. Fails at the first bot that has failed.
async fn join_bots<T: Send + 'static>(mut bots: JoinSet<Result<Vec<T>>>) -> Result<Vec<T>> {
    let mut all = Vec::new();
    while let Some(bot) = bots.join_next().await {
        all.extend(bot??);
    }
    Ok(all)
}

/// Returns all orders of a node, read page by page, and how long that took.
pub async fn all(port: u16) -> Result<(Vec<v1::Order>, Duration)> {
    let mut client = grpc::orders(port)?;
    let mut all = Vec::new();
    let began = Instant::now();

    let mut request = v1::ListOrdersRequest { limit: 1000, ..Default::default() };
    loop {
        let page = client.list(request.clone()).await?.into_inner();
        all.extend(page.orders);
        if page.next_before == 0 {
            return Ok((all, began.elapsed()));
        }
        request.before = page.next_before;
    }
}

/// Returns an order by its id, or `None` while this node does not know all of its history.
pub async fn get(port: u16, order_id: u64) -> Result<Option<v1::Order>> {
    let request = v1::GetOrderRequest { which: Some(Which::OrderId(order_id)) };
    match grpc::orders(port)?.get(Request::new(request)).await {
        Ok(reply) => Ok(reply.into_inner().order),
        Err(refused) if refused.code() == Code::Unavailable => Ok(None),
        Err(refused) => Err(refused.into()),
    }
}

/// Whether the order has moved from the node's memory to its history.
pub fn is_archived(order: &v1::Order) -> bool {
    order.flags.iter().any(|flag| flag == "archived")
}

/// Returns queries with their names: one for each filter, and one for each way to find the single order
/// `found`. The filters of time use `middle_ms` as a bound.
pub fn queries(found: &v1::Order, middle_ms: i64) -> Vec<(&'static str, Query)> {
    let list = |change: &dyn Fn(&mut v1::ListOrdersRequest)| {
        let mut request = v1::ListOrdersRequest::default();
        change(&mut request);
        Query::List(request)
    };
    let status = |status: v1::OrderStatus| -> i32 { status.into() };
    let key = v1::StrategyKey { strategy: found.strategy.clone(), key: found.key.clone() };

    vec![
        ("newest", list(&|_| ())),
        ("account", list(&|request| request.account = ACCOUNTS[0].into())),
        ("strategy", list(&|request| request.strategy = STRATEGIES[1].into())),
        ("symbol", list(&|request| request.symbol = SYMBOLS[2].into())),
        ("status", list(&|request| request.statuses = vec![status(v1::OrderStatus::Filled)])),
        (
            "statuses",
            list(&|request| {
                request.statuses = [v1::OrderStatus::Canceled, v1::OrderStatus::Denied].map(status).to_vec();
            }),
        ),
        (
            "time",
            list(&|request| (request.from_ms, request.to_ms) = (Some(middle_ms), Some(middle_ms + 1000))),
        ),
        (
            "all_filters",
            list(&|request| {
                request.account = ACCOUNTS[0].into();
                request.strategy = STRATEGIES[2].into();
                request.symbol = SYMBOLS[1].into();
                request.statuses = vec![status(v1::OrderStatus::Filled)];
                request.to_ms = Some(middle_ms);
            }),
        ),
        ("none_of_it", list(&|request| request.statuses = vec![status(v1::OrderStatus::Rejected)])),
        ("order_id", Query::Get(Which::OrderId(found.order_id))),
        ("client_order_id", Query::Get(Which::ClientOrderId(found.client_order_id.clone()))),
        ("key", Query::Get(Which::Key(key))),
    ]
}

#[derive(Clone, Debug)]
pub enum Query {
    List(v1::ListOrdersRequest),
    Get(Which),
}

impl Query {
    /// Returns the number of orders found, and how long that took.
    pub async fn ask(&self, client: &mut OrderServiceClient<Channel>) -> Result<(usize, Duration)> {
        let began = Instant::now();
        let count = match self.clone() {
            Self::List(request) => client.list(request).await?.into_inner().orders.len(),
            Self::Get(which) => {
                let request = v1::GetOrderRequest { which: Some(which) };
                usize::from(client.get(request).await?.into_inner().order.is_some())
            }
        };
        Ok((count, began.elapsed()))
    }
}
