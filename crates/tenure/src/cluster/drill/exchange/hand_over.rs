//! The check that an open order survives a change of leader, and the return of leadership.
//!
//! A transfer that a signal interrupts is finished first. Otherwise it could take effect after leadership has
//! returned.

use std::time::Instant;

use cli_common::failure::Failure;
use futures_util::FutureExt;
use futures_util::future::{LocalBoxFuture, Shared};
use tenure_json::diagnosis::Diagnosis;
use wire::v1::OrderStatus;

use super::super::failover::{give_back, transfer};
use super::super::health;
use super::super::limits::RETURNED_WITHIN;
use super::trader::require;
use super::{Trial, Verdict};

pub struct HandOver {
    /// The id and the name of the leader at the beginning, and of another voter.
    nodes: Option<[(u64, String); 2]>,
    /// The transfer, once it has begun.
    transfer: Option<Shared<LocalBoxFuture<'static, Result<(), Failure>>>>,
}

impl HandOver {
    pub fn new(cluster: &Diagnosis) -> Self {
        let voters = || cluster.nodes.iter().filter(|node| node.member && node.voter);
        let leader = voters().find(|node| Some(node.id) == cluster.leader);
        let other = voters().find(|node| Some(node.id) != cluster.leader);
        let nodes =
            leader.zip(other).map(|(leader, other)| [leader, other].map(|node| (node.id, node.name.clone())));
        Self { nodes, transfer: None }
    }

    /// Waits for the end of a transfer that was interrupted.
    pub async fn settle(&self) {
        if let Some(transfer) = self.transfer.clone() {
            let _ = transfer.await;
        }
    }
}

impl Trial {
    /// A new leader finds the open order at the exchange, trades, and can cancel the order.
    pub(super) async fn check_hand_over(&mut self) -> Result<Verdict, Failure> {
        let Some([_, (successor, name)]) = self.hand_over.nodes.clone() else {
            return Ok(Verdict::NotTried("the cluster has one voter".into()));
        };

        // A repeated check finds the successor in the lead, and a transfer to the leader would try nothing.
        if let Some(returned) = self.return_leadership().await {
            returned?;
        }
        // A BUY below the market, which stays open through the transfer.
        let order = self.rest().await?;

        let started = Instant::now();
        let client = self.client.clone();
        let reason = self.reason.clone();
        let moving = async move { transfer(&client, successor, &reason).await };

        // The future is stored, so that the cleanup can finish the transfer after a signal.
        self.hand_over.transfer.insert(moving.boxed_local().shared()).clone().await?;
        health::wait(&self.client, started, RETURNED_WITHIN, |cluster| health::trades(cluster, successor))
            .await?;
        let took_ms = started.elapsed().as_millis();

        // `trader` shows the order as the log has it, and `witness` as the exchange has it.
        require(&self.trader.read(&order.key).await?, OrderStatus::Open)?;
        self.witness.shows(&order, OrderStatus::Open).await?;
        require(&self.trader.cancel(&order.key).await?, OrderStatus::Canceled)?;
        self.witness.shows(&order, OrderStatus::Canceled).await?;
        Ok(Verdict::Holds(format!("{name} trades after {took_ms} ms, and cancels its predecessor's order")))
    }

    /// Returns leadership to the first leader; `None` if it has not moved.
    pub(super) async fn return_leadership(&self) -> Option<Result<String, Failure>> {
        self.hand_over.transfer.as_ref()?;
        let [(leader, name), _] = self.hand_over.nodes.as_ref()?;
        Some(give_back(&self.client, *leader, name, &self.reason).await)
    }
}
