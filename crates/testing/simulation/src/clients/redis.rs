//! Clients of the Redis protocol, with the compare-and-delete and compare-and-expire scripts of lock
//! libraries.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::RngExt;

use super::dialect::{Dialect, Loaded};
use super::resp::{Connection, Value};
use super::{Answered, Calls, Client, Family, Protocol, lease, returned};
use crate::clock::now_ns;
use crate::judge::{Call, Condition, Lease, Operation, Reply, TimeLeft};
use crate::nodes::REDIS_PORT;
use crate::plan::Plan;

const DELETE_IF: &str =
    "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";

const EXPIRE_IF: &str = "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('pexpire',KEYS[1],ARGV[2]) else return 0 end";

pub(super) struct Redis {
    connection: Option<(String, Connection)>,
    loaded: Arc<Loaded>,
}

impl Redis {
    pub(super) fn new(loaded: Arc<Loaded>) -> Self {
        Self { connection: None, loaded }
    }
}

impl Protocol for Redis {
    async fn call(&mut self, host: &str, id: [u8; 16], key: &str, call: &Call) -> Answered {
        let mut connection = match self.connection.take() {
            Some((at, connection)) if at == host => connection,
            _ => match Connection::open(host, REDIS_PORT).await {
                Ok(connection) => connection,
                Err(_) => return Answered::Unreachable,
            },
        };

        let sent_ns = now_ns();
        let parts = request(key, call);
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let response = Dialect::of(id).say(&mut connection, &self.loaded, key, call, &parts).await;

        // After an error the connection may still have queued commands or watched keys, so it is dropped.
        if matches!(response, Ok(ref value) if !matches!(value, Value::Error(_))) {
            self.connection = Some((host.to_owned(), connection));
        }

        match response {
            Ok(Value::Error(error)) => refused(&error),
            // `EXEC` returns a null array if a watched key has changed.
            Ok(Value::Array(None)) => Answered::Refused,
            // A reply of `LEASE.ACQUIRE` that begins with 0 refuses the lease. It does not show the remaining
            // TTL of the other holder, so the model could not check it.
            Ok(Value::Array(Some(parts))) if parts.first() == Some(&Value::Integer(0)) => {
                // It shows the present lease. If the node had to retry at a second leader, this client's
                // lease may have been granted and have expired.
                if may_have_expired(call, now_ns() - sent_ns) { Answered::Unknown } else { Answered::Refused }
            }
            Ok(value) => match reply(call, &value) {
                Some(reply) => returned(reply, None),
                None => panic!("unexpected reply to {call}: {value:?}"),
            },
            Err(_) => Answered::Unknown,
        }
    }

    fn disconnect(&mut self) {
        self.connection = None;
    }

    fn repeats(&self) -> bool {
        false
    }
}

/// Whether a lease that was granted at the beginning of a call can have expired by now. No client takes over
/// the leases of this protocol.
fn may_have_expired(call: &Call, took_ns: u64) -> bool {
    matches!(call, Call::Acquire { ttl_ms, .. } if took_ns >= ttl_ms * 1_000_000)
}

fn request(key: &str, call: &Call) -> Vec<String> {
    let text = |parts: &[&str]| parts.iter().map(|part| (*part).to_owned()).collect::<Vec<_>>();
    match call {
        Call::Set { value, condition, ttl_ms, keep } => {
            let mut parts = text(&["SET", key, value]);
            match condition {
                Condition::Always => {}
                Condition::IfAbsent => parts.push("NX".into()),
                Condition::IfPresent => parts.push("XX".into()),
            }
            if let Some(ttl_ms) = ttl_ms {
                parts.extend(["PX".to_owned(), ttl_ms.to_string()]);
            }
            if *keep {
                parts.push("KEEPTTL".into());
            }
            parts
        }
        Call::Delete => text(&["DEL", key]),
        Call::Increment => text(&["INCR", key]),
        Call::CompareAndDelete { value } => text(&["EVAL", DELETE_IF, "1", key, value]),
        Call::CompareAndExpire { value, ttl_ms } => {
            text(&["EVAL", EXPIRE_IF, "1", key, value, &ttl_ms.to_string()])
        }
        Call::TimeLeft => text(&["PTTL", key]),
        Call::Acquire { holder, ttl_ms, .. } => {
            text(&["LEASE.ACQUIRE", key, holder, "PX", &ttl_ms.to_string()])
        }
        _ => text(&["GET", key]),
    }
}

/// Interprets the reply to a call. `None` if the call cannot have such a reply.
fn reply(call: &Call, value: &Value) -> Option<Reply> {
    Some(match (call, value) {
        (Call::Set { .. }, Value::Simple(_)) => Reply::Written(true),
        (Call::Set { .. }, Value::Bulk(None)) => Reply::Written(false),
        (Call::Get, Value::Bulk(value)) => {
            Reply::Value(value.as_ref().map(|value| String::from_utf8_lossy(value).into_owned()))
        }
        (Call::Delete | Call::CompareAndDelete { .. }, Value::Integer(count)) => Reply::Removed(*count == 1),
        (Call::CompareAndExpire { .. }, Value::Integer(count)) => Reply::Changed(*count == 1),
        (Call::Increment, Value::Integer(integer)) => Reply::Integer(*integer),
        (Call::Acquire { holder, ttl_ms, .. }, Value::Array(Some(parts))) => match parts[..] {
            [Value::Integer(1), Value::Integer(token), Value::Integer(left)] => {
                let token = u64::try_from(token).ok()?;
                let remaining_ms = Some(u64::try_from(left).ok()?);
                let ttl_ms = Some(*ttl_ms);
                Reply::Acquired(Lease { holder: holder.clone(), token, ttl_ms, remaining_ms })
            }
            _ => return None,
        },
        // `PTTL` returns -2 for a missing key, and -1 for a key without a TTL.
        (Call::TimeLeft, Value::Integer(-2)) => Reply::TimeLeft(TimeLeft::Absent),
        (Call::TimeLeft, Value::Integer(-1)) => Reply::TimeLeft(TimeLeft::Endless),
        (Call::TimeLeft, Value::Integer(ms)) => Reply::TimeLeft(TimeLeft::Ms(u64::try_from(*ms).ok()?)),
        _ => return None,
    })
}

/// Returns what an error reply shows about the effect of a call. Panics on an error that no fault explains.
pub(super) fn refused(error: &str) -> Answered {
    match error.split(' ').next() {
        Some("TIMEOUT") => Answered::Unknown,
        Some("LOADING" | "OOM" | "TRYAGAIN") => Answered::Refused,
        _ if error.starts_with("ERR value is not an integer") => returned(Reply::Failed, None),
        _ if error.starts_with("ERR this node is out of service") => Answered::Refused,
        _ if error.starts_with("ERR the key changed while the script ran") => Answered::Refused,
        _ if error.starts_with("EXECABORT Transaction discarded because a WATCH before it failed") => {
            Answered::Refused
        }
        _ => panic!("unexpected error reply: {error}"),
    }
}

impl Calls for Redis {
    /// Draws a call that fits the family of its key: increments for counters, plain writes for values, and
    /// the calls of a lock library for the keys that are also leases.
    fn next(&self, client: &mut Client) -> (String, Call) {
        let (family, key) =
            client.key(&[Family::Value, Family::Value, Family::Count, Family::Count, Family::Mixed]);
        let ttl_ms = client.random.random_range(200..5000);
        let choice = client.random.random_range(0..10);
        let call = match (family, choice) {
            (Family::Count, 0..=7) => Call::Increment,
            (Family::Count, _) | (Family::Value, 6..=7) | (Family::Mixed, 5..=6) => Call::Get,
            (Family::Mixed, 7..) | (Family::Value, 8) => Call::TimeLeft,
            (Family::Value, 9) => Call::Delete,
            (Family::Value, 0..=2) => {
                let has_ttl = client.random.random::<bool>();
                let keep = client.random.random_ratio(1, 4);
                let condition = match client.random.random_range(0..4) {
                    0 => Condition::IfAbsent,
                    1 => Condition::IfPresent,
                    _ => Condition::Always,
                };
                // Redis rejects `PX` together with `KEEPTTL`.
                let ttl_ms = (has_ttl && !keep).then_some(ttl_ms);
                Call::Set { value: client.fresh(), condition, ttl_ms, keep }
            }
            (Family::Mixed, 0..=1) => {
                let value = format!("holder{}", client.id);
                // Overwriting a lease takes it over. A new token must then distinguish the new holder from
                // the old one.
                let overwrites = client.random.random_ratio(1, 6);
                let condition = if overwrites { Condition::Always } else { Condition::IfAbsent };
                Call::Set { value, condition, ttl_ms: Some(ttl_ms), keep: false }
            }
            (Family::Mixed, 2) => Call::CompareAndDelete { value: format!("holder{}", client.id) },
            (Family::Mixed, _) => Call::CompareAndExpire { value: format!("holder{}", client.id), ttl_ms },
            // The value that this client wrote last; the key may still have it.
            (_, 3) => Call::CompareAndDelete { value: client.latest() },
            (_, _) => Call::CompareAndExpire { value: client.latest(), ttl_ms },
        };
        (key, call)
    }

    fn last(&self, plan: &Plan) -> Vec<(String, Call)> {
        let families = [Family::Value, Family::Count, Family::Mixed];
        let keys = (1..=plan.keys).flat_map(|number| families.each_ref().map(|family| family.key(number)));
        keys.map(|key| (key, Call::Get)).collect()
    }

    fn learn(&self, tokens: &mut BTreeMap<String, u64>, operation: &Operation) {
        lease::learn(tokens, operation);
    }
}
