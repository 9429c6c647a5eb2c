//! Reads and writes of the state of a lease, and the warning when it fills up.
//!
//! Each limit is checked here as well, because a refusal by the log cannot name the value.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use consensus::Replica;
use diagnosis::Code;
use domain::desk::bots;
use domain::limits::{
    ALL_STATE_BYTES_MAX, LEASE_STATE_BYTES_MAX, STATE_CHANGE_BYTES_MAX, STATE_CHANGE_KEYS_MAX,
    STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX,
};
use domain::orders::OrderId;
use domain::{
    Action, Answer, Audit, BotAction, LeaseName, LogTime, Refusal, Serial, State, StateChange, StateWrite,
    Token,
};
use tonic::Status;
use wire::v1;

use crate::bot_view;
use crate::call::{header, propose_refusable, read_state, reused_request_id};
use crate::faults::RequestErrors;
use crate::lease::{lease_name, token};
use crate::limits::{CLAIMED_ORDERS_MAX, LIST_BYTES_MAX, LIST_ROWS_MAX, STATE_WARNING_PERCENT};
use crate::refusal::{Reason, from_read, from_refusal};
use crate::write_id::WriteId;

/// Beginning of the keys that hold state files and views.
const FILES_PREFIX: &str = "tenure:";

const MIB: usize = 1024 * 1024;

pub(crate) async fn read(
    replica: &Replica,
    request: v1::ReadStateRequest,
) -> Result<v1::ReadStateResponse, Status> {
    let lease = lease_name(&request.name)?;
    let reading = replica.read().await.map_err(from_read)?;
    let (header, page) = read_state(replica, &reading, |state, now| page(state, now, &lease, &request));
    Ok(v1::ReadStateResponse { header: Some(header), ..page })
}

/// Returns one page of the values of a lease, without a header. `next_after` stays empty on the last page.
fn page(
    state: &State,
    now: LogTime,
    lease: &LeaseName,
    request: &v1::ReadStateRequest,
) -> v1::ReadStateResponse {
    let v1::ReadStateRequest { name: _, prefix, after, limit, with_files } = request;
    let rows_max = if *limit == 0 { LIST_ROWS_MAX } else { LIST_ROWS_MAX.min(*limit as usize) };

    let mut page = v1::ReadStateResponse {
        unclaimed_order_ids: bots::unclaimed_under(state.desk(), lease)
            .into_iter()
            .map(|order| order.0.0)
            .collect(),
        has_position: bots::has_position_under(state.desk(), lease),
        // A smaller token is from before the last restore or recovery.
        token_min: Token::new(state.epoch(), Serial(0)).as_u64(),
        size_bytes: state.lease_states().lease_size(lease) as u64,
        ..Default::default()
    };

    // Keys are sorted, so those with the prefix are adjacent.
    let first_key = prefix.max(after);
    let values = state.lease_states().of(lease, first_key);
    let mut bytes = 0;
    for (key, value) in values.take_while(|(key, _)| key.starts_with(prefix.as_str())) {
        // The key `after` was the last one of the previous page.
        if **key == **after || (!with_files && key.starts_with(FILES_PREFIX)) {
            continue;
        }

        // The first value is on the page whatever its size, so that each page makes progress.
        bytes += key.len() + value.bytes.len();
        let is_full = page.values.len() == rows_max || bytes > LIST_BYTES_MAX;
        if is_full && let Some(last) = page.values.last() {
            page.next_after = last.key.clone();
            break;
        }

        page.values.push(v1::StateValue {
            key: key.to_string(),
            value: Bytes::from_owner(value.bytes.clone()),
            revision: value.revision.0,
            age_ms: now.as_ns().saturating_sub(value.written_at.as_ns()) / 1_000_000,
        });
    }
    page
}

/// Returns the time since a value of a lease was last written; `None` if it has none.
pub(crate) fn age_ms(state: &State, now: LogTime, lease: &str) -> Option<u64> {
    let states = state.lease_states();
    // A list calls this for every lease, so the name is parsed only if any lease has state.
    if states.is_empty() {
        return None;
    }

    let written_at = states.written_at(&LeaseName::new(lease)?)?;
    Some(now.as_ns().saturating_sub(written_at.as_ns()) / 1_000_000)
}

/// Executes a write. `wall_ms` dates its record in the audit history, if it has one.
pub(crate) async fn write(
    replica: &Replica,
    id: &WriteId,
    mut request: v1::WriteStateRequest,
    wall_ms: i64,
) -> Result<v1::WriteStateResponse, Status> {
    if let Some(view) = &request.view {
        let entry = bot_view::entry(&replica.local(), (&request.name, request.token), view)?;
        request.entries.push(entry);
    }

    let disowned = request.disowned_order_id.map(|id| OrderId(Serial(id)));
    let is_held_back = request.held_back;
    let write = parse_write(request, wall_ms)?;
    let lease = write.lease.clone();
    let action = match disowned {
        Some(order) => BotAction::Disown { lease: write.lease, token: write.token, order },
        None if is_held_back => BotAction::NoteHeldBack { lease: write.lease, token: write.token },
        None => BotAction::WriteState(write),
    };
    let outcome = propose_refusable(replica, id, Action::Bot(Box::new(action))).await?;
    match &outcome.answer {
        Answer::Lease { granted: true, .. } => {
            Ok(v1::WriteStateResponse { header: Some(header(replica, &outcome)) })
        }
        Answer::Lease { granted: false, lease } => Err(fenced(lease.as_ref())),
        // The write had a guard: a key, and the revision that its value must have.
        Answer::Conflict => {
            Err(Reason::StaleRevision.status("guard: the value has another revision; nothing was written"))
        }
        Answer::Refused(Refusal::Full) => Err(no_room(&replica.local(), &lease)),
        // `parse_write` has checked the size of the change, so only the audit record can be too large.
        Answer::Refused(Refusal::TooLarge) => Err(Reason::Invalid.status("reason: too long")),
        Answer::Refused(refusal) => Err(from_refusal(*refusal)),
        _ => Err(reused_request_id()),
    }
}

fn parse_write(request: v1::WriteStateRequest, wall_ms: i64) -> Result<StateWrite, Status> {
    let v1::WriteStateRequest {
        name,
        token: number,
        entries,
        guard,
        clear,
        reason,
        claimed_order_ids,
        disowned_order_id,
        held_back,
        view: _,
        request_id: _,
    } = request;
    let lease = lease_name(&name)?;
    let token = token(number)?;

    let mut faults = RequestErrors::default();
    let change = parse_change("entries", &entries, &mut faults);
    if claimed_order_ids.len() > CLAIMED_ORDERS_MAX {
        let count = claimed_order_ids.len();
        faults
            .add_error("claimed_order_ids", format!("{count} ids exceed the limit of {CLAIMED_ORDERS_MAX}"));
    }

    let is_write = clear || guard.is_some() || !entries.is_empty() || !claimed_order_ids.is_empty();
    if disowned_order_id.is_some() && is_write {
        faults.add_error("disowned_order_id", "needs a request of its own");
    }
    if held_back && (is_write || disowned_order_id.is_some()) {
        faults.add_error("held_back", "needs a request of its own");
    }
    faults.into_result(Reason::Invalid)?;

    // Only a write that clears the state is recorded in the audit history.
    let v1::Reason { actor, text } = reason.unwrap_or_default();
    let audit = Audit { wall_ms, actor, action: "lease state delete".into(), subject: name, reason: text };
    Ok(StateWrite {
        lease,
        token,
        guard: guard.map(|v1::StateGuard { key, revision }| (key.into(), Serial(revision))),
        clear: clear.then(|| Box::new(audit)),
        change,
        claimed: claimed_order_ids.into_iter().map(|id| OrderId(Serial(id))).collect(),
    })
}

/// Parses the entries in a field of a request, and adds an error for each limit that they exceed.
pub(crate) fn parse_change(
    field: &str,
    entries: &[v1::StateEntry],
    faults: &mut RequestErrors,
) -> StateChange {
    if entries.len() > STATE_CHANGE_KEYS_MAX {
        faults
            .add_error(field, format!("{} keys exceed the limit of {STATE_CHANGE_KEYS_MAX}", entries.len()));
        return StateChange::default();
    }

    let mut change = BTreeMap::new();
    for entry @ v1::StateEntry { key, value } in entries {
        if let Err(why) = check_state_entry(entry) {
            faults.add_error(field, why);
        } else if change.insert(key.as_str().into(), value.as_deref().map(Arc::from)).is_some() {
            faults.add_error(field, format!("the key {key:?} is repeated"));
        }
    }

    let change = StateChange(change);
    if change.bytes() > STATE_CHANGE_BYTES_MAX {
        let why =
            format!("{} bytes exceed the limit of {STATE_CHANGE_BYTES_MAX} for one change", change.bytes());
        faults.add_error(field, why);
    }
    change
}

/// Returns the limit that the key or the value of an entry exceeds.
pub fn check_state_entry(entry: &v1::StateEntry) -> Result<(), String> {
    let (key, value_bytes) = (&entry.key, entry.value().len());
    if !(1..=STATE_KEY_BYTES_MAX).contains(&key.len()) {
        return Err(format!("a key must have 1 to {STATE_KEY_BYTES_MAX} bytes, not {}", key.len()));
    }
    if value_bytes > STATE_VALUE_BYTES_MAX {
        return Err(format!(
            "the value of {key:?} has {value_bytes} bytes, limit {STATE_VALUE_BYTES_MAX}; split it"
        ));
    }
    Ok(())
}

/// Returns the refusal of an outdated token. `lease` is the current grant, or `None` if the lease is free.
pub(crate) fn fenced(lease: Option<&domain::Lease>) -> Status {
    Reason::Fenced.status(match lease {
        Some(lease) => {
            format!("fenced: the lease is now held under token {}; nothing was changed", lease.token)
        }
        None => "fenced: the grant has ended, and the lease is free; nothing was changed".to_owned(),
    })
}

/// Returns the refusal of a change for which the state has no room.
fn no_room(state: &State, lease: &LeaseName) -> Status {
    let states = state.lease_states();
    Reason::Limit.status(format!(
        "the state is full: lease {lease} has {} of {} MiB, and all leases {} of {} MiB; delete values, or see `tenure lease state delete`",
        states.sizes().get(lease).copied().unwrap_or_default().div_ceil(MIB),
        LEASE_STATE_BYTES_MAX / MIB,
        states.size().div_ceil(MIB),
        ALL_STATE_BYTES_MAX / MIB,
    ))
}

/// Returns a warning if all state, or that of one lease, is near its limit.
pub(crate) fn notes(state: &State) -> Option<v1::TradingNote> {
    let states = state.lease_states();
    let (largest, its_size) = states.sizes().iter().max_by_key(|(_, size)| **size)?;

    let is_near = |size: usize, limit: usize| size * 100 >= limit * STATE_WARNING_PERCENT;
    let is_filling = is_near(states.size(), ALL_STATE_BYTES_MAX) || is_near(*its_size, LEASE_STATE_BYTES_MAX);
    is_filling.then(|| v1::TradingNote {
        is_warning: true,
        code: Code::StateNearlyFull.as_str().into(),
        what: format!(
            "the state of all leases takes {} of {} MiB; the largest, that of {largest}, {} of {} MiB",
            states.size() / MIB,
            ALL_STATE_BYTES_MAX / MIB,
            its_size / MIB,
            LEASE_STATE_BYTES_MAX / MIB,
        ),
        next:
            "delete the state of leases that you no longer use: tenure lease state delete NAME --reason WHY"
                .into(),
        ..Default::default()
    })
}
