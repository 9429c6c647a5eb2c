//! Conversions of history records, tenures, sealed history files and digest reports.
//!
//! A query that meets an invalid record fails.
//!
//! A *tenure* records one change of the leader, with the times of its steps. A *sealed* history file is a
//! complete one, and its `chain` is a hash over it and all files before it.

use std::sync::Arc;

use bytes::Bytes;
use domain::Audit;
use domain::{HistoryEvent, HistoryRecord, LogTime, NodeId, SealedHistory, Serial, Tenure};
use prost::Message;

use crate::error::{decode_message, enum_of, required_field};
use crate::stored::stored;
use crate::{DecodeError, log};

/// Encodes a record by itself, as a history file has its orders.
pub fn encode_history_record(record: &HistoryRecord) -> Bytes {
    log::HistoryRecord::from(record).encode_to_vec().into()
}

/// Decodes a record that [`encode_history_record`] has encoded.
pub fn decode_history_record(bytes: &[u8]) -> Result<HistoryRecord, DecodeError> {
    decode_message::<log::HistoryRecord>("HistoryRecord", bytes)?.try_into()
}

impl From<&HistoryRecord> for log::HistoryRecord {
    fn from(record: &HistoryRecord) -> Self {
        use log::history_record::What;
        let HistoryRecord { serial, term, time, event } = record;
        let what = match event {
            HistoryEvent::Audit(audit) => What::Audit(audit.into()),
            HistoryEvent::Order(order) => What::Order((&**order).into()),
            HistoryEvent::Journal(entries) => {
                What::Journal(log::JournalRecord { entries: entries.iter().map(Into::into).collect() })
            }
        };
        Self { serial: serial.0, term: *term, time_ns: time.as_ns(), what: Some(what) }
    }
}

impl TryFrom<log::HistoryRecord> for HistoryRecord {
    type Error = DecodeError;

    fn try_from(record: log::HistoryRecord) -> Result<Self, DecodeError> {
        use log::history_record::What;
        let log::HistoryRecord { serial, term, time_ns, what } = record;
        let event = match required_field("HistoryRecord.what", what)? {
            What::Audit(audit) => HistoryEvent::Audit(audit.into()),
            What::Order(order) => HistoryEvent::Order(Arc::new(order.try_into()?)),
            What::Journal(log::JournalRecord { entries }) => {
                HistoryEvent::Journal(entries.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?)
            }
        };
        Ok(Self { serial: Serial(serial), term, time: LogTime::from_ns(time_ns), event })
    }
}

impl From<&Audit> for log::Audit {
    fn from(audit: &Audit) -> Self {
        let Audit { wall_ms, actor, action, subject, reason } = audit;
        Self {
            wall_ms: *wall_ms,
            actor: actor.into(),
            action: action.into(),
            subject: subject.into(),
            reason: reason.into(),
        }
    }
}

impl From<log::Audit> for Audit {
    fn from(audit: log::Audit) -> Self {
        let log::Audit { wall_ms, actor, action, subject, reason } = audit;
        Self {
            wall_ms,
            actor: actor.into(),
            action: action.into(),
            subject: subject.into(),
            reason: reason.into(),
        }
    }
}

/// Decodes the audit record that a command must have: its actor, action and reason. `what` names the field
/// for the error.
pub(crate) fn audit_of(what: &'static str, audit: Option<log::Audit>) -> Result<Box<Audit>, DecodeError> {
    Ok(Box::new(required_field(what, audit)?.into()))
}

stored! { SealedHistory as log::SealedHistory { number, first, last, records, chain } }

/// Encodes a digest or a hash chain.
pub(crate) fn u128_bytes(value: u128) -> Bytes {
    Bytes::copy_from_slice(&value.to_be_bytes())
}

impl From<&Tenure> for log::Tenure {
    fn from(tenure: &Tenure) -> Self {
        Self {
            term: tenure.term,
            node: tenure.node.0,
            from: tenure.from.map(|node| node.0),
            cause: log::Cause::from(tenure.cause).into(),
            detected_ms: tenure.detected_ms,
            elected_ms: tenure.elected_ms,
            applied_ms: tenure.applied_ms,
            reconciled_ms: tenure.reconciled_ms,
            active_ms: tenure.active_ms,
            wall_ms: tenure.wall_ms,
        }
    }
}

impl TryFrom<log::Tenure> for Tenure {
    type Error = DecodeError;

    fn try_from(tenure: log::Tenure) -> Result<Self, DecodeError> {
        Ok(Self {
            term: tenure.term,
            node: NodeId(tenure.node),
            from: tenure.from.map(NodeId),
            cause: enum_of::<log::Cause>("Tenure.cause", tenure.cause)?.into(),
            detected_ms: tenure.detected_ms,
            elected_ms: tenure.elected_ms,
            applied_ms: tenure.applied_ms,
            reconciled_ms: tenure.reconciled_ms,
            active_ms: tenure.active_ms,
            wall_ms: tenure.wall_ms,
        })
    }
}

impl From<domain::Cause> for log::Cause {
    fn from(cause: domain::Cause) -> Self {
        match cause {
            domain::Cause::Start => Self::Start,
            domain::Cause::Crash => Self::Crash,
            domain::Cause::Timeout => Self::Timeout,
            domain::Cause::Transfer => Self::Transfer,
            domain::Cause::Drain => Self::Drain,
        }
    }
}

impl From<log::Cause> for domain::Cause {
    fn from(cause: log::Cause) -> Self {
        match cause {
            log::Cause::Start => Self::Start,
            log::Cause::Crash => Self::Crash,
            log::Cause::Timeout => Self::Timeout,
            log::Cause::Transfer => Self::Transfer,
            log::Cause::Drain => Self::Drain,
        }
    }
}

/// Encodes the digest of the state that a node has computed at the log index `checkpoint`.
pub(crate) fn report_digest(node: NodeId, checkpoint: u64, digest: u128) -> log::ReportDigest {
    log::ReportDigest { node: node.0, checkpoint, digest: u128_bytes(digest) }
}
