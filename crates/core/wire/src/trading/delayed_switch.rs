//! Conversions of delayed kill switches, and of the releases of scopes.
//!
//! A *delayed* kill switch is one that a node has kept until it had a quorum again. `Releases` has the serial
//! at which the kill switch of each scope was last released, with which a delayed one is compared. Its `seen`
//! is the last serial that the node had applied when it got the request.

use bytes::Bytes;
use domain::Serial;
use domain::trading::Subject;
use domain::trading::delayed_switch::DelayedSwitch;

use crate::error::bytes_16_of;
use crate::record::audit_of;
use crate::request_id::{fingerprint_of, fingerprint_to_wire};
use crate::stored::stored_map;
use crate::trading::records::subject_of;
use crate::{DecodeError, log};

impl From<&DelayedSwitch> for log::DelayedSwitch {
    fn from(switch: &DelayedSwitch) -> Self {
        let DelayedSwitch { subject, cancel, keep_stops, all_stops, seen, request, audit } = switch;
        let (id, fingerprint) = request.unzip();
        Self {
            subject: Some(subject.into()),
            audit: Some((&**audit).into()),
            cancel: *cancel,
            keep_stops: *keep_stops,
            all_stops: *all_stops,
            seen: seen.0,
            request_id: id.map(|id| Bytes::copy_from_slice(&id)).unwrap_or_default(),
            fingerprint: fingerprint_to_wire(fingerprint),
        }
    }
}

impl TryFrom<log::DelayedSwitch> for DelayedSwitch {
    type Error = DecodeError;

    fn try_from(switch: log::DelayedSwitch) -> Result<Self, DecodeError> {
        let log::DelayedSwitch {
            subject,
            audit,
            cancel,
            keep_stops,
            all_stops,
            seen,
            request_id,
            fingerprint,
        } = switch;

        // The id and the fingerprint of the client's request come together or not at all.
        let request = match fingerprint_of(fingerprint) {
            Some(fingerprint) => Some((bytes_16_of("DelayedSwitch.request_id", &request_id)?, fingerprint)),
            None => None,
        };
        Ok(Self {
            subject: subject_of("DelayedSwitch.subject", subject)?,
            cancel,
            keep_stops,
            all_stops,
            seen: Serial(seen),
            request,
            audit: audit_of("DelayedSwitch.audit", audit)?,
        })
    }
}

stored_map! { Subject => Serial as log::ReleaseRow { subject => serial } }
