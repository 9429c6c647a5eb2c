//! Rights to leases, for `tenure.v1.LeaseService`. A list shows only leases in the scope of the caller, and
//! names no other one.

use access::{Caller, ReadScope};
use domain::{LeasePrefix, Role};
use futures_util::TryStreamExt;
use futures_util::stream::BoxStream;
use tonic::{Request, Response, Status};
use wire::v1::{self, lease_service_server::LeaseService};

use super::guard::{Guarded, guarded};
use crate::limits::LIST_ROWS_MAX;
use crate::write_id::WriteId;

guarded! {
    LeaseService {
        acquire(AcquireRequest) -> AcquireResponse = |guard, request| guard.lease(&request.name);
        renew(RenewRequest) -> RenewResponse = |guard, request| guard.lease(&request.name);
        stand_by(StandByRequest) -> StandByResponse = |guard, request| guard.lease(&request.name);
        read_state(ReadStateRequest) -> ReadStateResponse = |guard, request| guard.lease(&request.name);
        write_state(WriteStateRequest, signs reason) -> WriteStateResponse = |guard, request| {
            guard.lease(&request.name).and(request.view.as_ref().map_or(Ok(()), |view| guard.account(&view.account)))
        };
        report_holder(ReportHolderRequest) -> ReportHolderResponse = |guard, request| guard.lease(&request.name);
        hand_over(HandOverRequest, signs reason) -> HandOverResponse = |guard, request| guard.lease(&request.name);
        set_election(SetElectionRequest, signs reason) -> SetElectionResponse = |_, _| Ok(());
        list_grants(ListGrantsRequest) -> ListGrantsResponse = |guard, request| guard.lease(&request.name);
        get(GetRequest) -> GetResponse = |guard, request| guard.lease(&request.name);
    }

    type WatchStream = BoxStream<'static, Result<v1::WatchResponse, Status>>;

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListResponse>, Status> {
        let read_scope = self.gate.read_scope(&Caller::current());
        if read_scope.has_all_leases() {
            return self.service.list(request).await;
        }

        let mut page = if let ReadScope::BesideDesk(_) = read_scope {
            self.service.list(request).await?
        } else {
            // Without a login there are no prefixes, and the list is empty.
            let prefixes = read_scope.rights().into_iter().flat_map(|rights| &rights.leases);
            self.list_within(request.into_inner(), disjoint(prefixes)).await?
        };
        page.get_mut().leases.retain(|lease| read_scope.has_lease(lease.name.as_bytes()));
        Ok(page)
    }

    async fn release(&self, mut request: Request<v1::ReleaseRequest>) -> Result<Response<v1::ReleaseResponse>, Status> {
        self.lease(&request.get_ref().name)?;

        // The audit history is for people. A bot that uses the command line would fill it.
        if !matches!(self.gate.role(&Caller::current()), Some(Role::Operator | Role::Admin)) {
            WriteId::keep_as_sent(&mut request);
            request.get_mut().reason = None;
        }
        if request.get_ref().reason.is_some() {
            request = self.sign(request, |message| &mut message.reason);
        }
        self.service.release(request).await
    }

    async fn list_elections(&self, request: Request<v1::ListElectionsRequest>) -> Result<Response<v1::ListElectionsResponse>, Status> {
        let read_scope = self.gate.read_scope(&Caller::current());
        let mut listed = self.service.list_elections(request).await?;
        listed.get_mut().elections.retain(|election| read_scope.has_lease(election.name.as_bytes()));
        Ok(listed)
    }

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        if request.get_ref().prefix.is_some() {
            return self.watch_within_scope(request).await;
        }

        let name = request.get_ref().name.clone();
        self.lease(&name)?;
        let changes = self.service.watch(request).await?.into_inner();
        let is_allowed = move |gate: &access::Gate, caller: &Caller| gate.read_scope(caller).has_lease(name.as_bytes());
        Ok(Response::new(self.while_allowed(changes, is_allowed)))
    }
}

impl<S: LeaseService> Guarded<S> {
    /// Watches a prefix, without the leases that the caller may not see. Its scope can change meanwhile.
    async fn watch_within_scope(
        &self,
        request: Request<v1::WatchRequest>,
    ) -> Result<Response<BoxStream<'static, Result<v1::WatchResponse, Status>>>, Status> {
        let (gate, caller) = (self.gate.clone(), Caller::current());
        let visible = self.service.watch(request).await?.into_inner().map_ok(move |mut message| {
            let read_scope = gate.read_scope(&caller);
            message.changes.retain(|change| read_scope.has_lease(change.name.as_bytes()));
            message
        });
        Ok(Response::new(self.while_allowed(visible, |_, _| true)))
    }

    /// Lists the leases under these prefixes, one prefix after the other.
    async fn list_within(
        &self,
        request: v1::ListRequest,
        prefixes: Vec<String>,
    ) -> Result<Response<v1::ListResponse>, Status> {
        let v1::ListRequest { prefix: wanted, after, limit } = request;
        let limit = if limit == 0 { LIST_ROWS_MAX } else { LIST_ROWS_MAX.min(limit as usize) };

        // Only names under both the wanted prefix and one of the caller's are listed. A prefix whose names
        // all sort before `after` was finished on an earlier page.
        let visible = prefixes.into_iter().filter_map(|own| narrower(&wanted, own));
        let remaining = visible.filter(|prefix| after <= *prefix || after.starts_with(prefix.as_str()));

        let mut page = v1::ListResponse::default();
        for prefix in remaining {
            let left = limit - page.leases.len();
            if left == 0 {
                // The next page begins after the last lease of this one.
                page.next_after = page.leases.last().map(|lease| lease.name.clone()).unwrap_or_default();
                break;
            }

            let request = v1::ListRequest { prefix, after: after.clone(), limit: left as u32 };
            let more = self.service.list(Request::new(request)).await?.into_inner();
            page.header = more.header;
            page.leases.extend(more.leases);

            // This prefix has more leases, and they come before those of the next one.
            if !more.next_after.is_empty() {
                page.next_after = more.next_after;
                break;
            }
        }
        Ok(Response::new(page))
    }
}

/// Returns the longer of two prefixes if it begins with the other one.
fn narrower(one: &str, other: String) -> Option<String> {
    if other.starts_with(one) { Some(other) } else { one.starts_with(&other).then(|| one.to_owned()) }
}

/// Returns the prefixes without those that are within another one. They must be sorted, so that a prefix
/// needs comparing only with the last one that was kept.
fn disjoint<'a>(prefixes: impl Iterator<Item = &'a LeasePrefix>) -> Vec<String> {
    let mut all: Vec<String> = Vec::new();
    for prefix in prefixes {
        if !all.last().is_some_and(|last| prefix.as_str().starts_with(last.as_str())) {
            all.push(prefix.as_str().to_owned());
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_within_others_are_left_out() {
        let prefixes = ["a", "a/b", "b/", "b/c", "c"].map(|prefix| LeasePrefix::new(prefix).unwrap());
        assert_eq!(disjoint(prefixes.iter()), ["a", "b/", "c"]);
    }

    #[test]
    fn wanted_prefix_narrows_own_one() {
        assert_eq!(narrower("desk/", "desk/a".into()).as_deref(), Some("desk/a"));
        assert_eq!(narrower("desk/a", "desk/".into()).as_deref(), Some("desk/a"));
        assert_eq!(narrower("other", "desk/".into()), None);
    }
}
