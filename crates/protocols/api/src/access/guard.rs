//! [`Guarded`]: a service whose requests are checked before it gets them, and whose answers show only what
//! the caller may see.
//!
//! The login and the role were checked before, for gRPC and for HTTP. Here the leases and accounts in a
//! request are compared with the rights of the caller. A composite request passes only if every part does.

use access::{Caller, Gate, Refused};
use consensus::Replica;
use domain::AccountId;
use domain::access::Subject;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use tokio::time::{sleep, timeout};
use tonic::{Request, Status};
use wire::{Message, v1};

use super::status_of;
use crate::limits::LOGIN_CHECK_INTERVAL;
use crate::refusal::Reason;
use crate::write_id::WriteId;

#[derive(Clone)]
pub struct Guarded<S> {
    pub(super) service: S,
    pub(super) gate: Gate,
    /// To find the account of an order.
    pub(super) replica: Replica,
}

impl<S> Guarded<S> {
    pub fn new(service: S, gate: Gate, replica: Replica) -> Self {
        Self { service, gate, replica }
    }

    /// Checks the right to a lease.
    pub(crate) fn lease(&self, name: &str) -> Result<(), Status> {
        self.check(Subject::Lease(name.as_bytes()))
    }

    /// Checks the right to an account. The service itself refuses an invalid name.
    pub(crate) fn account(&self, name: &str) -> Result<(), Status> {
        let account: Result<AccountId, _> = name.parse();
        account.map_or(Ok(()), |account| self.check(Subject::Account(&account)))
    }

    pub(super) fn check(&self, subject: Subject<'_>) -> Result<(), Status> {
        self.gate.check(&Caller::current(), subject).map_err(|refused| status_of(&refused))
    }

    /// Replaces the actor that the client names by its proven identity, or adds its address if it is not
    /// logged in. In a cluster without users the name stays as it is: programs may look for their own.
    pub(crate) fn sign<T: Message>(
        &self,
        mut request: Request<T>,
        reason_of: fn(&mut T) -> &mut Option<v1::Reason>,
    ) -> Request<T> {
        let caller = Caller::current();
        if caller.login.is_some() || self.gate.has_users() {
            // A retry must match its first attempt, so the fingerprint of the request excludes this change.
            WriteId::keep_as_sent(&mut request);
            let reason = reason_of(request.get_mut()).get_or_insert_default();
            reason.actor = caller.author(std::mem::take(&mut reason.actor));
        }
        request
    }

    /// Ends a stream when the caller loses its right to it.
    pub(crate) fn while_allowed<T: Send + 'static>(
        &self,
        answers: impl Stream<Item = Result<T, Status>> + Send + 'static,
        is_allowed: impl Fn(&Gate, &Caller) -> bool + Send + 'static,
    ) -> BoxStream<'static, Result<T, Status>> {
        let gate = self.gate.clone();
        let caller = Caller::current();

        // Resolves to the error for the client once its login has ended or its permission is gone.
        let revoked = async move {
            let mut changes = gate.changes();
            while gate.is_valid(&caller) && is_allowed(&gate, &caller) {
                // A token can expire without a change.
                if let Ok(Err(_)) = timeout(LOGIN_CHECK_INTERVAL, changes.changed()).await {
                    // Users can change no more: this listener has none, or the node is stopping.
                    sleep(LOGIN_CHECK_INTERVAL).await;
                }
            }

            if gate.is_valid(&caller) {
                Reason::AccessDenied.status("the permission for this stream was revoked")
            } else {
                status_of(&Refused::LoginEnded)
            }
        };

        // The state of the stream is `None` after that error, which ends it. The revocation is polled first,
        // so that a busy stream cannot outlast it.
        let open = Some((answers.boxed(), Box::pin(revoked)));
        let next = |open| async {
            let (mut answers, mut revoked): (BoxStream<'static, _>, std::pin::Pin<Box<_>>) = open?;
            tokio::select! {
                biased;
                refused = &mut revoked => Some((Err(refused), None)),
                answer = answers.next() => Some((answer?, Some((answers, revoked)))),
            }
        };
        stream::unfold(open, next).boxed()
    }
}

/// Implements a service for [`Guarded`]. Each row names a method with its request and answer, and the check
/// of the request. `signs` names the field for [`Guarded::sign`]. The methods after the rows are written out.
macro_rules! guarded {
    (
        $service:ident { $($method:ident($request:ident $(, signs $reason:ident)?) -> $answer:ident = $check:expr;)+ }
        $($rest:tt)*
    ) => {
        #[tonic::async_trait]
        impl<S: $service> $service for Guarded<S> {
            $(async fn $method(
                &self,
                request: tonic::Request<v1::$request>,
            ) -> Result<tonic::Response<v1::$answer>, tonic::Status> {
                let check: fn(&Guarded<S>, &v1::$request) -> Result<(), tonic::Status> = $check;
                check(self, request.get_ref())?;
                $(let request = self.sign(request, |message| &mut message.$reason);)?
                self.service.$method(request).await
            })+

            $($rest)*
        }
    };
}
pub(super) use guarded;
