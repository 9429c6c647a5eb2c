//! Conversion of openraft's messages to our wire format, and back.
//!
//! A damaged or incomplete message is an error that names the fault. The receiver then refuses it, and
//! openraft sends it again.

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest};
use openraft::raft::{VoteRequest, VoteResponse};
use tonic::Status;
use wire::peer;

use crate::types::{
    Entry, LogId, TypeConfig, Vote, decode_entry, encode_entry, log_id, raft_vote, stored_vote,
};

pub(super) fn vote_to_wire(vote: &Vote) -> peer::Vote {
    let store::Vote { term, node, committed } = stored_vote(vote);
    peer::Vote { term, node, committed }
}

pub(super) fn vote_from_wire(vote: Option<peer::Vote>) -> Result<Vote, Status> {
    let peer::Vote { term, node, committed } = vote.ok_or_else(|| missing("vote"))?;
    Ok(raft_vote(store::Vote { term, node, committed }))
}

pub(super) fn id_to_wire(id: &LogId) -> peer::LogId {
    peer::LogId { term: *id.leader_id, index: id.index }
}

pub(super) fn id_from_wire(id: peer::LogId) -> LogId {
    log_id(id.term, id.index)
}

pub(super) fn append_to_wire(
    route: peer::Route,
    request: AppendEntriesRequest<TypeConfig>,
) -> peer::AppendRequest {
    let encode =
        |entry: &Entry| peer::LogEntry { id: Some(id_to_wire(&entry.log_id)), payload: encode_entry(entry) };
    let entries: Vec<_> = request.entries.iter().map(encode).collect();
    peer::AppendRequest {
        route: Some(route),
        vote: Some(vote_to_wire(&request.vote)),
        previous: request.prev_log_id.as_ref().map(id_to_wire),
        committed: request.leader_commit.as_ref().map(id_to_wire),
        checksum: checksum(entries.iter().map(|entry| &entry.payload)),
        entries,
    }
}

/// Verifies and decodes entries. An entry that was damaged in transit would get a valid checksum in this
/// node's log, so the sender's checksum is compared here.
pub(super) fn append_from_wire(
    request: peer::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, Status> {
    let computed = checksum(request.entries.iter().map(|entry| &entry.payload));
    if computed != request.checksum {
        return Err(Status::data_loss(format!(
            "entries arrived damaged: checksum {computed:08x}, sent with {:08x}",
            request.checksum
        )));
    }

    let decode = |entry: peer::LogEntry| {
        let id = id_from_wire(entry.id.ok_or_else(|| missing("entry id"))?);
        decode_entry(id, entry.payload).map_err(|error| Status::invalid_argument(error.to_string()))
    };
    Ok(AppendEntriesRequest {
        vote: vote_from_wire(request.vote)?,
        prev_log_id: request.previous.map(id_from_wire),
        leader_commit: request.committed.map(id_from_wire),
        entries: request.entries.into_iter().map(decode).collect::<Result<_, _>>()?,
    })
}

/// Encodes a follower's answer. `unwatched` reports that no client follows the changes at this node.
pub(super) fn appended_to_wire(result: AppendResult<TypeConfig>, unwatched: bool) -> peer::AppendResponse {
    use peer::append_response::Result as Appended;
    let result = match result {
        Ok(matching) => Appended::Matching(peer::Matching { id: matching.as_ref().map(id_to_wire) }),
        Err(AppendError::Conflict { log_id, hint: _ }) => Appended::Conflict(id_to_wire(&log_id)),
        Err(AppendError::HigherVote(vote)) => Appended::HigherVote(vote_to_wire(&vote)),
    };
    peer::AppendResponse { result: Some(result), unwatched }
}

pub(super) fn appended_from_wire(response: peer::AppendResponse) -> Result<AppendResult<TypeConfig>, Status> {
    use peer::append_response::Result as Appended;
    Ok(match response.result.ok_or_else(|| missing("result"))? {
        Appended::Matching(matching) => Ok(matching.id.map(id_from_wire)),
        Appended::Conflict(id) => Err(AppendError::Conflict { log_id: id_from_wire(id), hint: None }),
        Appended::HigherVote(vote) => Err(AppendError::HigherVote(vote_from_wire(Some(vote))?)),
    })
}

pub(super) fn vote_request_to_wire(
    route: peer::Route,
    request: &VoteRequest<TypeConfig>,
) -> peer::VoteRequest {
    peer::VoteRequest {
        route: Some(route),
        vote: Some(vote_to_wire(&request.vote)),
        last_log: request.last_log_id.as_ref().map(id_to_wire),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Decodes a request for a vote or a pre-vote. `own_vote` is the current vote of this node.
pub(super) fn vote_request_from_wire(
    request: peer::VoteRequest,
    own_vote: Vote,
) -> Result<VoteRequest<TypeConfig>, Status> {
    let vote = vote_from_wire(request.vote)?;

    // For a transfer, openraft needs the leader that has allowed it, but the wire has only a flag. That
    // leader is the one of the term before the candidate's. A term has one leader, so `own_vote` names it if
    // this node follows it, and only then does it matter.
    let follows_last_leader = stored_vote(&own_vote).term + 1 == stored_vote(&vote).term;
    let is_transfer = request.leadership_transfer && follows_last_leader;

    Ok(VoteRequest {
        vote,
        last_log_id: request.last_log.map(id_from_wire),
        leadership_transfer_from: is_transfer.then_some(own_vote),
    })
}

pub(super) fn vote_response_to_wire(response: &VoteResponse<TypeConfig>) -> peer::VoteResponse {
    peer::VoteResponse {
        vote: Some(vote_to_wire(&response.vote)),
        granted: response.vote_granted,
        last_log: response.last_log_id.as_ref().map(id_to_wire),
    }
}

pub(super) fn vote_response_from_wire(
    response: peer::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, Status> {
    let vote = vote_from_wire(response.vote)?;
    Ok(VoteResponse::new(vote, response.last_log.map(id_from_wire), response.granted))
}

pub(super) fn transfer_to_wire(
    route: peer::Route,
    request: &TransferLeaderRequest<TypeConfig>,
) -> peer::TransferLeaderRequest {
    peer::TransferLeaderRequest {
        route: Some(route),
        from: Some(vote_to_wire(request.from_leader())),
        last_log: request.last_log_id().map(id_to_wire),
        to: *request.to_node_id(),
    }
}

pub(super) fn transfer_from_wire(
    request: peer::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, Status> {
    let last_log = request.last_log.map(id_from_wire);
    Ok(TransferLeaderRequest::new(vote_from_wire(request.from)?, request.to, last_log))
}

/// Returns the error for a message that lacks a required field.
pub(super) fn missing(what: &str) -> Status {
    Status::invalid_argument(format!("the request has no {what}"))
}

fn checksum<'a>(payloads: impl Iterator<Item = &'a Bytes>) -> u32 {
    payloads.fold(0, |crc, payload| crc32c::crc32c_append(crc, payload))
}
