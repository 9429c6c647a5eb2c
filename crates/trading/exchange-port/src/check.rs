//! Test orders: the desk's own check of an order. It places nothing, and the log does not record it.
//!
//! The exchange is not asked. So an order that passes can still be refused there, for example for its
//! balance.

use tenure_client::{Client, v1};
use tokio::time::sleep;

use crate::cluster::Deadline;
use crate::key::random_order_id;
use crate::limits::RECONCILIATION_PAUSE;
use crate::place::is_worth_waiting;
use crate::placement::Placement;
use crate::refusal::Refusal;
use crate::{Port, name, now_ms};

impl Port {
    /// Returns the refusal that an order would get now, if there is one.
    pub(crate) async fn test_order(&self, placement: &Placement) -> Result<(), Refusal> {
        // The key is not recorded. Its own id keeps it apart from that of an order which the bot places at
        // the same time.
        let key = name::key(now_ms(), &random_order_id());
        let order = self.new_order(placement, key).await?;

        // A refused buy that names an amount to spend may pass with a quantity instead, as a real order
        // would.
        if let Err(refusal) = self.check(&order, placement.deadline).await {
            self.converted_if_passing(order, placement, refusal).await?;
        }
        Ok(())
    }

    /// Runs the cluster's pre-trade check on an order. Waits for reconciliation, as a placement does.
    pub(crate) async fn check(&self, order: &v1::NewOrder, deadline: Deadline) -> Result<(), Refusal> {
        let request = &v1::CheckOrderRequest { order: Some(order.clone()) };
        let check = |node| async move { Client::orders(node).check(request.clone()).await };

        loop {
            match self.client.call_until(deadline.retry_deadline, deadline.limit, check).await {
                Ok(_) => return Ok(()),
                Err(error) if is_worth_waiting(&error.denials(), deadline) => {
                    sleep(RECONCILIATION_PAUSE).await
                }
                Err(error) => return Err(self.refusal_of_order(error)),
            }
        }
    }
}
