//! `tenure.v1.LeaseService`: acquires, renews, releases, reads and lists leases. Their state, watches,
//! hand-overs and elections have modules of their own.
//!
//! It serves gRPC, and the HTTP API in the same process. `Acquire` of a lease that is held is no error:
//! `acquired` is false. `Renew` and `Release` of a lost lease are refused as `EXPIRED`, `FENCED` or
//! `NOT_HOLDER`. A watch ends with an error if this node drains or finds no quorum.

use std::sync::Arc;

use consensus::{Reading, Replica};
use domain::limits::TEXT_BYTES_MAX;
use domain::{Action, Answer, Audit, Key, LeaseName, State, Token};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use wire::Method;
use wire::v1::{self, lease_service_server::LeaseService};

use crate::call::{header, propose, read_state, reused_request_id};
use crate::cluster::WallClock;
use crate::page::page;
use crate::refusal::{Reason, from_read, from_refusal, status_of_repeated};
use crate::write_id::WriteId;
use crate::{election, hand_over, holder_watch, lease_state, lease_watch, standby};

/// Leases are the keys of database 0.
pub(crate) const DATABASE: u8 = 0;

#[derive(Clone)]
pub struct Leases {
    replica: Replica,
    wall_ms: WallClock,
}

/// The result of a write: its header, whether it was granted, and the lease afterwards.
struct LeaseOutcome {
    header: v1::ReplyHeader,
    granted: bool,
    lease: Option<domain::Lease>,
}

impl Leases {
    /// Creates the service. `wall_ms` is the clock for the audit history.
    pub fn new(replica: Replica, wall_ms: WallClock) -> Self {
        Self { replica, wall_ms }
    }

    /// Returns the record of a release by an operator.
    fn audit_of_release(&self, name: &str, holder: &str, reason: v1::Reason) -> Audit {
        // A record with a text beyond the limit would be refused.
        let cut = |text: String| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
        Audit {
            wall_ms: (self.wall_ms)(),
            actor: cut(reason.actor),
            action: "lease release".into(),
            subject: cut(format!("{name} of {holder}")),
            reason: cut(reason.text),
        }
    }

    async fn execute(&self, id: &WriteId, action: Action) -> Result<LeaseOutcome, Status> {
        let outcome = propose(&self.replica, id, action).await?;
        let header = header(&self.replica, &outcome);
        match outcome.answer {
            Answer::Lease { granted, lease } => Ok(LeaseOutcome { header, granted, lease }),
            _ => Err(reused_request_id()),
        }
    }

    /// Returns a lease with the age of its state, and without its standbys.
    fn read_lease(&self, reading: &Reading, name: &str) -> Result<(v1::ReplyHeader, v1::Lease), Status> {
        let key = Key::new(DATABASE, name.as_bytes());
        let (header, (lease, state_age_ms)) = read_state(&self.replica, reading, |state, now| {
            let lease = state.get(&key).map(|entry| entry.shown_lease(now)).transpose();
            (lease, lease_state::age_ms(state, now, name))
        });
        let lease = lease.map_err(from_refusal)?;
        Ok((header, v1::Lease { state_age_ms, ..to_wire(name, lease) }))
    }
}

/// Returns a database that has a key of this name, if that of the leases has none.
fn database_instead_of(state: &State, key: &Key) -> Option<u32> {
    let has_key = |database: &u8| state.get(&Key { database: *database, ..key.clone() }).is_some();
    let first = state.keys().counts().keys().copied().find(has_key)?;
    (first != DATABASE).then_some(first.into())
}

pub(crate) fn to_wire(name: &str, lease: Option<domain::Lease>) -> v1::Lease {
    let name = name.to_owned();
    match lease {
        None => v1::Lease { name, ..v1::Lease::default() },
        Some(lease) => v1::Lease {
            name,
            holder: Some(String::from_utf8_lossy(&lease.holder).into_owned()),
            token: Some(lease.token.as_u64()),
            ttl_ms: lease.ttl_ms,
            remaining_ms: lease.remaining_ms,
            standbys: Vec::new(),
            report: None,
            state_age_ms: None,
        },
    }
}

/// Returns the key of a lease. Refuses an empty or reserved name.
pub(crate) fn key(name: &str) -> Result<Key, Status> {
    if name.is_empty() {
        return Err(Reason::Invalid.status("name: missing"));
    }
    if name.starts_with("tenure:") {
        return Err(Reason::Invalid.status("name: the prefix `tenure:` is reserved for the cluster"));
    }
    Ok(Key::new(DATABASE, name.as_bytes()))
}

pub(crate) fn lease_name(name: &str) -> Result<LeaseName, Status> {
    key(name)?;
    LeaseName::new(name).ok_or_else(|| from_refusal(domain::Refusal::TooLarge))
}

fn parse_holder(holder: &str) -> Result<Arc<[u8]>, Status> {
    if holder.is_empty() {
        return Err(Reason::Invalid.status("holder: missing"));
    }
    Ok(holder.as_bytes().into())
}

pub(crate) fn token(token: u64) -> Result<Token, Status> {
    let token = Token::from_u64(token).filter(|token| token.as_u64() > 0);
    token.ok_or_else(|| Reason::Invalid.status("token: not a valid fencing token"))
}

/// Returns the refusal of a renewal or release, according to the lease's current state.
fn not_held(holder: &str, token: Option<Token>, outcome: &LeaseOutcome) -> Status {
    let (reason, why) = match &outcome.lease {
        None => (Reason::Expired, "the lease is free: it has expired or was released".to_owned()),
        // Holder and token match, so the log can have refused only because a recovery has blocked the lease.
        Some(lease) if Some(lease.token) == token && *lease.holder == *holder.as_bytes() => (
            Reason::Fenced,
            "the cluster was recovered: the holder of this lease is unknown until it expires".to_owned(),
        ),
        Some(lease) if *lease.holder == *holder.as_bytes() => {
            let token = lease.token;
            (
                Reason::Fenced,
                format!(
                    "fenced: {holder} now holds this lease under token {token}; stop using the old token"
                ),
            )
        }
        Some(lease) => {
            (Reason::NotHolder, format!("the lease is held by {}", String::from_utf8_lossy(&lease.holder)))
        }
    };
    if outcome.header.repeated { status_of_repeated(reason, &why) } else { reason.status(why) }
}

#[tonic::async_trait]
impl LeaseService for Leases {
    type WatchStream = ReceiverStream<Result<v1::WatchResponse, Status>>;

    async fn acquire(
        &self,
        request: Request<v1::AcquireRequest>,
    ) -> Result<Response<v1::AcquireResponse>, Status> {
        let id = WriteId::of(Method::LeaseAcquire, &request);
        let v1::AcquireRequest { name, holder, ttl_ms, take_over, request_id: _ } = request.into_inner();
        let action = Action::Acquire { key: key(&name)?, holder: parse_holder(&holder)?, ttl_ms, take_over };
        let outcome = self.execute(&id, action).await?;
        Ok(Response::new(v1::AcquireResponse {
            header: Some(outcome.header),
            acquired: outcome.granted,
            lease: Some(to_wire(&name, outcome.lease)),
        }))
    }

    async fn renew(&self, request: Request<v1::RenewRequest>) -> Result<Response<v1::RenewResponse>, Status> {
        let id = WriteId::of(Method::LeaseRenew, &request);
        let v1::RenewRequest { name, holder, token: number, ttl_ms, request_id: _ } = request.into_inner();
        let token = Some(token(number)?);
        let action = Action::Renew { key: key(&name)?, holder: parse_holder(&holder)?, token, ttl_ms };
        let outcome = self.execute(&id, action).await?;
        if !outcome.granted {
            return Err(not_held(&holder, token, &outcome));
        }
        Ok(Response::new(v1::RenewResponse {
            header: Some(outcome.header),
            lease: Some(to_wire(&name, outcome.lease)),
        }))
    }

    async fn release(
        &self,
        request: Request<v1::ReleaseRequest>,
    ) -> Result<Response<v1::ReleaseResponse>, Status> {
        let id = WriteId::of(Method::LeaseRelease, &request);
        let v1::ReleaseRequest { name, holder, token: number, request_id: _, failed, reason } =
            request.into_inner();
        let token = Some(token(number)?);
        let action =
            Action::Release { key: key(&name)?, holder: parse_holder(&holder)?, token, is_failure: failed };
        let outcome = self.execute(&id, action).await?;
        if !outcome.granted {
            return Err(not_held(&holder, token, &outcome));
        }
        // The lease is free whatever becomes of the record, so the answer must say that.
        if let Some(reason) = reason {
            let audit = Action::Audit(Box::new(self.audit_of_release(&name, &holder, reason)));
            if let Some(Err(error)) = self.replica.propose(vec![audit]).await.pop() {
                tracing::warn!(lease = name, %error, "the release by an operator may lack its audit record");
            }
        }
        Ok(Response::new(v1::ReleaseResponse { header: Some(outcome.header) }))
    }

    async fn get(&self, request: Request<v1::GetRequest>) -> Result<Response<v1::GetResponse>, Status> {
        let name = request.into_inner().name;
        let key = key(&name)?;
        let reading = self.replica.read().await.map_err(from_read)?;
        let other_database = database_instead_of(&reading.state(), &key);
        let (header, mut lease) = self.read_lease(&reading, &name)?;
        standby::add_to(&mut lease, self.replica.standbys());
        Ok(Response::new(v1::GetResponse { header: Some(header), lease: Some(lease), other_database }))
    }

    async fn stand_by(
        &self,
        request: Request<v1::StandByRequest>,
    ) -> Result<Response<v1::StandByResponse>, Status> {
        let v1::StandByRequest { name, holder, unfit, reaches_exchange, fingerprint } = request.into_inner();
        parse_holder(&holder)?;

        // The read comes first. It rejects a wrong name, and it fails on a node that is cut off, which could
        // not announce the standby to the other nodes.
        let response = self.get(Request::new(v1::GetRequest { name: name.clone() })).await?;
        let v1::GetResponse { header, mut lease, .. } = response.into_inner();
        self.replica.standbys().announce(&name, v1::Standby { holder, unfit, reaches_exchange, fingerprint });

        // The list of standbys from the read may lack this one.
        if let Some(lease) = &mut lease {
            standby::add_to(lease, self.replica.standbys());
        }
        Ok(Response::new(v1::StandByResponse { header, lease }))
    }

    async fn read_state(
        &self,
        request: Request<v1::ReadStateRequest>,
    ) -> Result<Response<v1::ReadStateResponse>, Status> {
        lease_state::read(&self.replica, request.into_inner()).await.map(Response::new)
    }

    async fn write_state(
        &self,
        request: Request<v1::WriteStateRequest>,
    ) -> Result<Response<v1::WriteStateResponse>, Status> {
        let id = WriteId::of(Method::LeaseWriteState, &request);
        lease_state::write(&self.replica, &id, request.into_inner(), (self.wall_ms)())
            .await
            .map(Response::new)
    }

    async fn report_holder(
        &self,
        request: Request<v1::ReportHolderRequest>,
    ) -> Result<Response<v1::ReportHolderResponse>, Status> {
        hand_over::report(&self.replica, request.into_inner()).await.map(Response::new)
    }

    async fn hand_over(
        &self,
        request: Request<v1::HandOverRequest>,
    ) -> Result<Response<v1::HandOverResponse>, Status> {
        let id = WriteId::of(Method::LeaseHandOver, &request);
        hand_over::ask(&self.replica, &id, request.into_inner(), (self.wall_ms)()).await.map(Response::new)
    }

    async fn set_election(
        &self,
        request: Request<v1::SetElectionRequest>,
    ) -> Result<Response<v1::SetElectionResponse>, Status> {
        let id = WriteId::of(Method::LeaseSetElection, &request);
        election::set(&self.replica, &id, request.into_inner(), (self.wall_ms)()).await.map(Response::new)
    }

    async fn list_elections(
        &self,
        _: Request<v1::ListElectionsRequest>,
    ) -> Result<Response<v1::ListElectionsResponse>, Status> {
        election::list(&self.replica).await.map(Response::new)
    }

    async fn list_grants(
        &self,
        request: Request<v1::ListGrantsRequest>,
    ) -> Result<Response<v1::ListGrantsResponse>, Status> {
        election::history(&self.replica, &request.get_ref().name).await.map(Response::new)
    }

    async fn list(&self, request: Request<v1::ListRequest>) -> Result<Response<v1::ListResponse>, Status> {
        let reading = self.replica.read().await.map_err(from_read)?;
        let request = request.into_inner();
        let (header, (leases, next_after)) = read_state(&self.replica, &reading, |state, now| {
            page(state, now, self.replica.standbys(), &request)
        });
        Ok(Response::new(v1::ListResponse { header: Some(header), leases, next_after }))
    }

    async fn watch(&self, request: Request<v1::WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let request = request.into_inner();
        if request.prefix.is_some() || request.after_serial.is_some() {
            return holder_watch::open(&self.replica, request).await.map(Response::new);
        }
        lease_watch::open(&self.replica, request).await.map(Response::new)
    }
}
