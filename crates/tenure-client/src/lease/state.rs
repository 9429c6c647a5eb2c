//! The state of a lease: named values that outlive its grants. Only the present token writes them.

use bytes::Bytes;

use crate::failover::Hedge;
use crate::{Client, Error, LeaseGuard, request_id, v1};

/// The state of leases. To change it together with an order, set [`v1::NewOrder::state`].
impl Client {
    /// Returns a value of a lease's state. Linearizable.
    pub async fn state(&self, lease: &str, key: &str) -> Result<Option<Bytes>, Error> {
        // The API reads only by prefix. A key sorts before all others that begin with it, so it is the first
        // value if it exists.
        let request = v1::ReadStateRequest {
            name: lease.into(),
            prefix: key.into(),
            limit: 1,
            // Without it, the values that hold state files would be left out.
            with_files: true,
            ..Default::default()
        };
        let first = self.read_state(request).await?.values.into_iter().next();
        Ok(first.filter(|value| value.key == key).map(|value| value.value))
    }

    /// Sets a value of the state of a held lease, or with `None` deletes it. It fails with [a lost
    /// lease](Error::is_lease_lost) once another grant may have begun.
    pub async fn set_state(&self, lease: &LeaseGuard, key: &str, value: Option<Bytes>) -> Result<(), Error> {
        let request = v1::WriteStateRequest {
            name: lease.name().into(),
            token: lease.token(),
            entries: vec![v1::StateEntry { key: key.into(), value }],
            ..Default::default()
        };
        self.write_state(request).await.map(drop)
    }

    /// States what the bot of a held lease believes about its positions, and the price at which it will close
    /// each. The cluster keeps a safety stop beyond that price.
    pub async fn set_view(&self, lease: &LeaseGuard, view: v1::BotView) -> Result<(), Error> {
        let request = v1::WriteStateRequest {
            name: lease.name().into(),
            token: lease.token(),
            view: Some(view),
            ..Default::default()
        };
        self.write_state(request).await.map(drop)
    }

    /// Returns a page of the values of a lease, sorted by key. Linearizable.
    pub async fn read_state(&self, request: v1::ReadStateRequest) -> Result<v1::ReadStateResponse, Error> {
        let request = &request;
        let call = |node| async move { Self::leases(node).read_state(request.clone()).await };
        self.call_hedged(Hedge::Read, call).await
    }

    /// Returns all pages as one, with the header and `size_bytes` of the first. The pages are separate reads:
    /// a value whose revision exceeds the serial in that header was written in between, and one that was
    /// deleted in between can be missing.
    pub async fn read_all_state(
        &self,
        request: v1::ReadStateRequest,
    ) -> Result<v1::ReadStateResponse, Error> {
        let mut all = self.read_state(request.clone()).await?;
        while !all.next_after.is_empty() {
            let page =
                self.read_state(v1::ReadStateRequest { after: all.next_after, ..request.clone() }).await?;
            all.values.extend(page.values);
            all.next_after = page.next_after;
        }
        Ok(all)
    }

    /// Changes the state of a lease, whole or not at all. An empty `request_id` is replaced by a new one.
    ///
    /// It goes to one node only, which has just answered: a silent node could execute it much later, and undo
    /// a later write.
    pub async fn write_state(
        &self,
        mut request: v1::WriteStateRequest,
    ) -> Result<v1::WriteStateResponse, Error> {
        if request.request_id.is_empty() {
            request.request_id = request_id();
        }

        let request = &request;
        self.call_repeatable(|node| async move { Self::leases(node).write_state(request.clone()).await })
            .await
    }
}
