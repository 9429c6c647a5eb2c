//! The load of a market maker: each bot submits a batch, cancels its orders once they rest, and waits until
//! they are closed. With [`Fate::Filled`] the orders trade at once instead.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tests::{grpc, wait};
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use tonic::{Code, Status};
use wire::v1::order_service_client::OrderServiceClient;
use wire::v1::{self, OrderStatus, get_order_request::Which};

use tests::desk::orders::Orders;
use tests::desk::{Desk, TIMEOUT};

const BOTS: usize = 8;
const BATCH_ORDERS: usize = 20;

/// Orders between two lines of progress. The lease is renewed as often.
const PROGRESS_ORDERS: u64 = 100_000;

/// Pause after a refusal.
const PAUSE: Duration = Duration::from_millis(100);

/// Time within which a repeated request runs only once.
const REPEATED_FOR: Duration = Duration::from_secs(25);

type Client = OrderServiceClient<Channel>;

/// The way in which the orders of a load are closed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fate {
    Canceled,
    Filled,
}

pub(crate) struct Load {
    orders: Orders,
    fate: Fate,
    began: Instant,
    authorised: Cell<u64>,
    canceled: Cell<u64>,
    /// The first authorised order, with its id.
    first: RefCell<Option<(v1::NewOrder, u64)>>,
    /// Number of refusals of orders and cancels, by reason.
    refusals: RefCell<BTreeMap<String, u64>>,
}

impl Load {
    pub(crate) fn new(desk: &Desk, fate: Fate) -> Self {
        let (authorised, canceled, first, refusals) = Default::default();
        let orders = desk.orders().clone();
        Self { orders, fate, began: Instant::now(), authorised, canceled, first, refusals }
    }

    pub(super) fn authorised(&self) -> u64 {
        self.authorised.get()
    }

    pub(super) fn refused_as_full(&self) -> u64 {
        self.refusals.borrow().get("FULL").copied().unwrap_or(0)
    }

    pub(super) fn summary(&self) -> String {
        format!("{} cancels were authorised; refusals: {:?}", self.canceled.get(), self.refusals.borrow())
    }

    /// Sends orders until at least `total` are authorised, and all are closed.
    pub(crate) async fn send_until(&self, desk: &Desk, total: u64) -> Result<()> {
        while self.authorised() < total {
            let port = desk.nodes[desk.leader().await?].file.first_port;
            let renewal = grpc::renew("bench", "bench", self.orders.token);
            grpc::leases(port)?.renew(renewal).await?;

            let progress = (self.authorised() + 1).next_multiple_of(PROGRESS_ORDERS);
            try_join_all((0..BOTS).map(|_| self.bot(port, total.min(progress)))).await?;
            if self.authorised() >= progress {
                eprintln!("{progress} orders after {} s", self.began.elapsed().as_secs());
            }
        }
        Ok(())
    }

    /// Checks that nearly all of `total` orders have arrived and were canceled. Any other order costs less,
    /// and would flatter the figures.
    pub(super) async fn check_complete(&self, desk: &Desk, total: u64) -> Result<()> {
        let arrived = desk.orders_arrived().await? as u64;
        ensure!(
            arrived * 100 >= total * 99,
            "over 1 % of the orders never arrived: the machine was overloaded"
        );
        ensure!(self.canceled.get() * 100 >= total * 99, "over 1 % of the orders ended without their cancel");
        Ok(())
    }

    /// Checks that the first order is still found by its key, and is not placed again.
    pub(super) async fn check_first_key(&self, desk: &Desk, is_evicted: bool) -> Result<()> {
        let (order, id) = self.first.take().context("no order was authorised")?;
        let mut client = grpc::orders(desk.nodes[desk.leader().await?].file.first_port)?;
        let key = v1::StrategyKey { strategy: order.strategy.clone(), key: order.key.clone() };
        let found = get(&client, Which::Key(key)).await?;
        ensure!(found.order_id == id, "the key of order {id} finds {found:?}");

        // A repeat is refused as too old. While its key is still stored, it may return the existing order
        // instead.
        let request = v1::SubmitBatchRequest { orders: vec![order], request_id: grpc::request_id() };
        let results = client.submit_batch(request).await?.into_inner().results;
        let is_right = |result: &v1::OrderResult| {
            let is_too_old = result.denials.iter().any(|denial| denial.reason == "KEY_TOO_OLD");
            is_too_old || (result.existing && !is_evicted)
        };
        ensure!(results.iter().any(is_right), "the first order was repeated: {results:?}");
        Ok(())
    }

    /// Submits and closes batches until all bots together have `total` authorised orders.
    async fn bot(&self, port: u16, total: u64) -> Result<()> {
        let client = grpc::orders(port)?;
        let mut progressed = Instant::now();
        while self.authorised() < total {
            let ids = self.submit(&client).await?;
            let Some(last) = ids.last() else {
                ensure!(progressed.elapsed() < TIMEOUT, "no order passes any more: {}", self.summary());
                sleep(PAUSE).await;
                continue;
            };

            // Only the last order is polled; it stands in for the whole batch.
            wait_while(&client, *last, OrderStatus::Submitting).await?;
            if self.fate == Fate::Canceled {
                try_join_all(ids.iter().map(|id| self.cancel(&client, *id))).await?;
                wait_while(&client, *last, OrderStatus::PendingCancel).await?;
            }
            progressed = Instant::now();
        }
        Ok(())
    }

    /// Submits one batch, and returns the ids of its authorised orders.
    async fn submit(&self, client: &Client) -> Result<Vec<u64>> {
        let orders = (0..BATCH_ORDERS).map(|_| self.next_order()).collect();
        let request = v1::SubmitBatchRequest { orders, request_id: grpc::request_id() };
        let Some(reply) =
            self.call_with_retries(async || client.clone().submit_batch(request.clone()).await).await?
        else {
            return Ok(Vec::new());
        };

        let mut ids = Vec::new();
        for (order, result) in request.orders.into_iter().zip(reply.results) {
            for denial in result.denials {
                self.count_refusal(denial.reason);
            }
            if let Some(v1::Order { order_id, .. }) = result.order {
                self.first.borrow_mut().get_or_insert((order, order_id));
                ids.push(order_id);
            }
        }
        self.authorised.update(|count| count + ids.len() as u64);
        Ok(ids)
    }

    fn next_order(&self) -> v1::NewOrder {
        match self.fate {
            // A purchase below the market, which is at 100, rests until it is canceled.
            Fate::Canceled => v1::NewOrder {
                time_in_force: v1::TimeInForce::Gtc.into(),
                price: Some("95".into()),
                ..self.orders.next_filled(true)
            },
            // Batches buy and sell in turn, so that no balance runs out.
            Fate::Filled => {
                let batches = self.authorised() / BATCH_ORDERS as u64;
                self.orders.next_filled(batches.is_multiple_of(2))
            }
        }
    }

    async fn cancel(&self, client: &Client, id: u64) -> Result<()> {
        let which = Some(v1::cancel_request::Which::OrderId(id));
        let request = v1::CancelRequest {
            which,
            lease: "bench".into(),
            token: self.orders.token,
            request_id: grpc::request_id(),
        };
        let reply = self.call_with_retries(async || client.clone().cancel(request.clone()).await).await?;
        self.canceled.update(|count| count + u64::from(reply.is_some()));
        Ok(())
    }

    /// Repeats a request while its outcome is unknown or the node is overloaded. Returns `None` for a
    /// refusal.
    async fn call_with_retries<T>(
        &self,
        call: impl AsyncFn() -> Result<tonic::Response<T>, Status>,
    ) -> Result<Option<T>> {
        let deadline = Instant::now() + REPEATED_FOR;
        loop {
            let status = match call().await {
                Ok(reply) => return Ok(Some(reply.into_inner())),
                Err(status) => status,
            };
            self.count_refusal(grpc::reason(&status).unwrap_or_else(|| format!("{:?}", status.code())));
            if !matches!(status.code(), Code::Unknown | Code::Unavailable | Code::ResourceExhausted) {
                return Ok(None);
            }

            ensure!(Instant::now() < deadline, "no answer within {REPEATED_FOR:?}: {status}");
            sleep(PAUSE).await;
        }
    }

    fn count_refusal(&self, reason: String) {
        *self.refusals.borrow_mut().entry(reason).or_default() += 1;
    }
}

async fn wait_while(client: &Client, id: u64, status: OrderStatus) -> Result<()> {
    wait::until(TIMEOUT, "the exchange's answer", || async {
        Ok((get(client, Which::OrderId(id)).await?.status() != status).then_some(()))
    })
    .await
}

async fn get(client: &Client, which: Which) -> Result<v1::Order> {
    let reply = client.clone().get(v1::GetOrderRequest { which: Some(which) }).await?;
    reply.into_inner().order.context("the reply has no order")
}
