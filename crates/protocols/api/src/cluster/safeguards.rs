//! This node's records of the safeguards, from which a diagnosis finds the lost ones.

use std::collections::BTreeMap;

use access::TokenUse;
use domain::{Access, OutageCause, Safeguard, Serial, State};
use wire::v1;

use super::{Exposure, decisions, job};

/// Returns the records at a wall time of this node.
pub(super) fn records(
    state: &State,
    set_up_name: Option<String>,
    exposure: &Exposure,
    token_uses: &BTreeMap<Serial, TokenUse>,
    now_ms: i64,
) -> v1::SafeguardRecords {
    let outages = state.monitor().uptime().into_iter().flat_map(|uptime| &uptime.outages);
    let restores = outages.filter(|outage| outage.cause == OutageCause::Restore);
    let accepted = state.monitor().decisions().accepted_absences.iter();

    v1::SafeguardRecords {
        at_unix_ms: now_ms,
        set_up_name,
        since_unix_ms: state.monitor().uptime().map(|uptime| uptime.since_ms),
        restored_unix_ms: restores.map(|restore| restore.end_ms).max(),
        jobs: state.monitor().jobs().iter().map(job::last_to_wire).collect(),
        enforced: state.access().enforced,
        permissions_off_unix_ms: state.monitor().decisions().permissions_off_ms,
        tokens: used_tokens(state.access(), token_uses),
        accepted_absences: accepted.map(|safeguard| i32::from(to_wire(*safeguard))).collect(),
        silences: decisions::silences(state, now_ms),
        exposed: exposure.is_exposed,
        live: !exposure.live_venues.is_empty(),
        unheard: exposure.is_unheard,
    }
}

/// Returns the used tokens, also those that never expire: a rotation must not revoke one that is in use.
fn used_tokens(access: &Access, uses: &BTreeMap<Serial, TokenUse>) -> Vec<v1::TokenUse> {
    let mut used = Vec::new();
    for token in access.tokens.values() {
        let Some(TokenUse { first_ms, last_ms }) = uses.get(&token.id).copied() else { continue };
        used.push(v1::TokenUse {
            id: token.id.0,
            user: token.user.to_string(),
            issued_unix_ms: token.issued_ms,
            expires_unix_ms: token.expires_ms,
            first_unix_ms: first_ms,
            last_unix_ms: last_ms,
        });
    }
    used
}

pub(super) fn from_wire(safeguard: v1::Safeguard) -> Option<Safeguard> {
    Safeguard::ALL.into_iter().find(|known| to_wire(*known) == safeguard)
}

fn to_wire(safeguard: Safeguard) -> v1::Safeguard {
    match safeguard {
        Safeguard::Backups => v1::Safeguard::Backups,
        Safeguard::FailoverDrill => v1::Safeguard::FailoverDrill,
        Safeguard::RestoreDrill => v1::Safeguard::RestoreDrill,
        Safeguard::Permissions => v1::Safeguard::Permissions,
        Safeguard::Alerts => v1::Safeguard::Alerts,
    }
}
