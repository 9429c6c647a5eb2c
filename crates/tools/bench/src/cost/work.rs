//! The operations whose cost is measured. One client sends a round of them to the leader, one at a time.
//!
//! A *pair* is an account with a symbol. Successive orders go to the pairs in turn.

use std::time::Duration;

use anyhow::{Result, ensure};
use tests::desk::{Desk, Size, TIMEOUT};
use tests::node::Node;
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

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    Write,
    Read,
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
    pub(super) const ALL: [Self; 3] = [Self::Write, Self::Read, Self::FilledOrder];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Write => "lease write",
            Self::Read => "lease read",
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

pub(super) fn pids(desk: &Desk) -> Result<Vec<u32>> {
    desk.nodes.iter().map(Node::pid).collect()
}
