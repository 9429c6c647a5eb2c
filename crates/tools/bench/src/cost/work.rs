//! The operations whose cost is measured. One client sends a round of them to the leader, one at a time.
//!
//! A *pair* is an account with a symbol. Successive orders go to the pairs in turn.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use tests::desk::{Desk, Size, TIMEOUT};
use tests::node::Node;
use tests::resp::Connection;
use tests::{grpc, wait};
use tokio::time::sleep;
use wire::v1;

pub(super) const SIZE: Size = Size { accounts: 1, symbols: 10, pairs: 10, round_trip_ms: 0 };

/// Operations of the shortest round. The speed of a shared machine changes within a second.
const LEASE_CALLS: usize = 60;
const ORDERS: usize = 2 * SIZE.pairs;

/// Time in which the last reports of a round are written, and a follower that has paused gets them.
const SETTLE_TIME: Duration = Duration::from_millis(20);

const LEASE: &str = "bench";

/// Each lock has a key of its own, which outlasts the benchmark.
static NEXT_LOCK: AtomicU64 = AtomicU64::new(0);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Write,
    Read,
    /// `SET NX` of a key that is no election.
    PlainLock,
    FilledOrder,
}

/// One round, with the facts that must still hold after it.
pub(super) struct Round<'a> {
    operation: Operation,
    /// Number of operations.
    pub(super) count: usize,
    desk: &'a Desk,
    leader: usize,
    orders_arrived: usize,
}

impl Operation {
    pub(super) const ALL: [Self; 4] = [Self::Write, Self::Read, Self::PlainLock, Self::FilledOrder];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Write => "lease write",
            Self::Read => "lease read",
            Self::PlainLock => "`SET NX`",
            Self::FilledOrder => "filled order",
        }
    }

    /// Makes the requests that must not be measured, for a round of `length` times the shortest.
    pub(super) async fn prepare(self, desk: &Desk, length: usize) -> Result<Round<'_>> {
        Ok(Round {
            operation: self,
            count: length * if self == Self::FilledOrder { ORDERS } else { LEASE_CALLS },
            desk,
            leader: desk.leader().await?,
            orders_arrived: desk.orders_arrived().await?,
        })
    }
}

impl Round<'_> {
    pub(super) async fn run(&self) -> Result<()> {
        let port = self.desk.nodes[self.leader].file.first_port;
        match self.operation {
            Operation::Write => {
                let mut leases = grpc::leases(port)?;
                for _ in 0..self.count {
                    leases.renew(grpc::renew(LEASE, LEASE, self.desk.token)).await?;
                }
            }
            Operation::Read => {
                let mut leases = grpc::leases(port)?;
                for _ in 0..self.count {
                    leases.get(v1::GetRequest { name: LEASE.into() }).await?;
                }
            }
            Operation::PlainLock => {
                let mut redis = Connection::open(self.desk.nodes[self.leader].file.redis_port()).await?;
                for _ in 0..self.count {
                    let key = format!("lock:{}", NEXT_LOCK.fetch_add(1, Ordering::Relaxed));
                    let reply = redis.call(&["SET", &key, "bench", "NX", "PX", "3600000"]).await?;
                    ensure!(reply.is_ok(), "a free lock was refused: {reply:?}");
                }
            }
            Operation::FilledOrder => {
                let mut orders = grpc::orders(port)?;
                for number in 0..self.count {
                    // Each symbol is bought and sold in turn, so that no balance runs out.
                    let order = Some(self.desk.orders().next_filled((number / SIZE.pairs).is_multiple_of(2)));
                    orders.submit(v1::SubmitRequest { order, request_id: grpc::request_id() }).await?;
                }

                let expected = self.orders_arrived + self.count;
                let has_all = || async { Ok((self.desk.orders_arrived().await? == expected).then_some(())) };
                wait::until(TIMEOUT, "all orders at the exchange", has_all).await?;
            }
        }

        sleep(SETTLE_TIME).await;
        Ok(())
    }

    pub(super) async fn check(self) -> Result<()> {
        ensure!(self.desk.leader().await? == self.leader, "the leader has changed");
        Ok(())
    }
}

/// Declares the lease as an election, unless the program is too old for that.
pub(super) async fn declare_election(desk: &Desk) -> Result<()> {
    let reason = Some(v1::Reason { actor: LEASE.into(), text: "benchmark".into() });
    let request = v1::SetElectionRequest { name: LEASE.into(), reason, ..Default::default() };

    let mut leases = grpc::leases(desk.nodes[desk.leader().await?].file.first_port)?;
    match leases.set_election(request).await {
        Err(status) if status.code() != tonic::Code::Unimplemented => Err(status.into()),
        _ => Ok(()),
    }
}

pub(super) fn pids(desk: &Desk) -> Result<Vec<u32>> {
    desk.nodes.iter().map(Node::pid).collect()
}
