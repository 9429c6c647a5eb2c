//! [`WriteId`]: the `request_id` of a write, bound to the request that came with it.
//!
//! Two requests are the same if they have the same method and the same fields, as their client sent them.
//! Nothing that a node adds must count: a retry can come later, at another node, from another address or over
//! another protocol.

use consensus::ClientRequest;
use domain::{RequestId, State};
use tonic::{Request, Status};
use wire::fingerprint::{Identity, identify};
use wire::{Message, Method};

use crate::refusal::Reason;

/// The default is a write without an id, which is executed each time.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteId(Option<Identity>);

/// Extension of a request that this node has changed: the encoded message before the change.
#[derive(Clone)]
struct AsSent(Vec<u8>);

impl WriteId {
    /// Returns the id of a request, with a fingerprint of the message as its client sent it.
    pub(crate) fn of<T: Message>(method: Method, request: &Request<T>) -> Self {
        let identity = match request.extensions().get() {
            Some(AsSent(encoded)) => identify(method, encoded),
            None => identify(method, &request.get_ref().encode_to_vec()),
        };
        Self((!identity.request_id.is_empty()).then_some(identity))
    }

    /// Keeps the present message for [`WriteId::of`]. Call it before you change a request.
    pub(crate) fn keep_as_sent<T: Message>(request: &mut Request<T>) {
        let encoded = request.get_ref().encode_to_vec();
        request.extensions_mut().get_or_insert(AsSent(encoded));
    }

    /// Returns this id, or that of `own` if the client sent none.
    pub(crate) fn or(self, own: ClientRequest) -> Self {
        Self(self.0.or_else(|| Some(Identity { request_id: own.id.to_vec(), fingerprint: own.fingerprint })))
    }

    /// Returns whether a state has a deduplication entry for this id.
    pub(crate) fn is_remembered(&self, state: &State) -> Result<bool, Status> {
        Ok(self.parse()?.is_some_and(|request| state.outcomes().contains(RequestId::Client(request.id))))
    }

    /// Returns the id with its request, or `None` if the client sent no id. Refuses a malformed id.
    pub(crate) fn parse(&self) -> Result<Option<ClientRequest>, Status> {
        let Some(Identity { request_id, fingerprint }) = &self.0 else { return Ok(None) };
        let id = request_id.as_slice().try_into().map_err(|_| {
            Reason::Invalid.status(format!("request_id: must have 16 bytes, not {}", request_id.len()))
        })?;
        Ok(Some(ClientRequest { id, fingerprint: *fingerprint }))
    }
}
