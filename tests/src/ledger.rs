//! Consistency check for one client: records its requests and replies, and compares them with the data of the
//! cluster.
//!
//! Invariants, checked on every reply and again at the end:
//! - a counter counts every acknowledged INCR once, and every INCR with an unknown outcome at most once;
//! - a register holds the last acknowledged value, or one sent after it whose outcome is unknown;
//! - the tokens of grants only grow, and no two grants of any clients have the same token;
//! - a renewed lease keeps its token.
//!
//! A client has a counter, some registers (keys that it overwrites with growing numbers) and two leases: one
//! that it keeps and renews, and one that it deletes and acquires again under changing holders.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::resp::{Connection, Value};

/// Number of registers of one client.
const REGISTERS: u64 = 16;

/// Lease time of a day, longer than any test, so that no lease expires.
const LEASE_MS: &str = "86400000";

/// Kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Increments the client's own counter.
    Count,
    /// Increments the counter that all clients share.
    CountTogether,
    Set {
        register: u64,
        value: u64,
    },
    /// Deletes the lease that changes hands.
    Delete,
    /// Acquires that lease again.
    Take {
        holder: u64,
    },
    /// Renews the lease that is kept.
    Keep,
}

/// Values that one register may hold.
#[derive(Clone, Copy, Debug, Default)]
struct Register {
    acknowledged: Option<u64>,
    /// Values with an unknown outcome that were sent after the acknowledged one.
    unknown: [Option<u64>; 4],
    /// Whether `unknown` has overflowed. The register may then hold any value.
    has_more_unknown: bool,
}

/// Record of one client.
#[derive(Debug)]
pub struct ClientHistory {
    /// Name of the client, unique in its cluster.
    pub client: String,
    /// Key of the counter that all clients of a load share.
    pub together: String,
    /// Smallest size of the values that the client sets.
    value_bytes: usize,
    /// Number of requests that were queued.
    sequence: u64,
    pub acknowledged: u64,
    pub unknown: u64,
    /// Requests that were refused and certainly not executed.
    pub refused: u64,
    /// Increments of the client's own counter that were acknowledged, and those with an unknown outcome.
    counted: u64,
    count_unknown: u64,
    /// Value of that counter in the latest reply.
    count_last: i64,
    /// Replies to the increments of the shared counter.
    pub together_acknowledged: Vec<i64>,
    pub together_unknown: u64,
    registers: BTreeMap<u64, Register>,
    /// Tokens of all grants of the lease that changes hands, in order.
    pub tokens: Vec<i64>,
    kept_token: i64,
    /// Whether the lease that changes hands may still be held after an earlier acquisition.
    may_be_held: bool,
    /// Acquisitions that a new leader answered only after later requests of the same client.
    pub overtaken: u64,
    /// Time of the last reply.
    pub last_reply: Option<Instant>,
}

impl ClientHistory {
    pub fn new(load: &str, index: usize, value_bytes: usize) -> Self {
        Self {
            client: format!("{load}:{index}"),
            together: format!("together:{load}"),
            value_bytes,
            sequence: 0,
            acknowledged: 0,
            unknown: 0,
            refused: 0,
            counted: 0,
            count_unknown: 0,
            count_last: 0,
            together_acknowledged: Vec::new(),
            together_unknown: 0,
            registers: BTreeMap::new(),
            tokens: Vec::new(),
            kept_token: 0,
            may_be_held: false,
            overtaken: 0,
            last_reply: None,
        }
    }

    fn key(&self, kind: &str) -> String {
        format!("{kind}:{}", self.client)
    }

    /// Returns the key of one of the client's registers.
    fn register(&self, number: u64) -> String {
        format!("set:{}:{number}", self.client)
    }

    /// Acquires the lease that is kept.
    pub async fn open(&mut self, connection: &mut Connection) -> Result<()> {
        let grant =
            connection.ask(&["LEASE.ACQUIRE", &self.key("kept"), &self.client, "PX", LEASE_MS]).await?;
        let grant = grant.array()?;
        ensure!(grant[0].integer()? == 1, "the lease to keep was not free: {grant:?}");
        self.kept_token = grant[1].integer()?;
        Ok(())
    }

    /// Queues the next request on the connection, and returns its kind, which the caller must pass back with
    /// the reply. The kinds repeat every ten requests.
    pub fn push(&mut self, connection: &mut Connection) -> Operation {
        self.sequence += 1;
        let sequence = self.sequence;
        let operation = match sequence % 10 {
            0 => Operation::Keep,
            1 => Operation::Delete,
            2 => Operation::Take { holder: sequence },
            3 => Operation::CountTogether,
            4 | 6 | 8 => Operation::Set { register: sequence / 2 % REGISTERS, value: sequence },
            _ => Operation::Count,
        };

        match operation {
            Operation::Count => connection.push(&[b"INCR", self.key("count").as_bytes()]),
            Operation::CountTogether => connection.push(&[b"INCR", self.together.as_bytes()]),
            Operation::Set { register, value } => {
                let key = self.register(register);
                let value = format!("{value:0>width$}", width = self.value_bytes);
                connection.push(&[b"SET", key.as_bytes(), value.as_bytes()]);
            }
            Operation::Delete => connection.push(&[b"DEL", self.key("taken").as_bytes()]),
            Operation::Take { holder } => {
                let (key, holder) = (self.key("taken"), holder.to_string());
                let request = ["LEASE.ACQUIRE", &key, &holder, "PX", LEASE_MS].map(str::as_bytes);
                connection.push(&request);
            }
            Operation::Keep => {
                let key = self.key("kept");
                let request = ["LEASE.RENEW", &key, &self.client, "PX", LEASE_MS].map(str::as_bytes);
                connection.push(&request);
            }
        }
        operation
    }

    /// Records a reply. Fails if it breaks an invariant, or is an error that no test allows.
    pub fn record_reply(&mut self, operation: Operation, reply: &Value) -> Result<()> {
        self.last_reply = Some(Instant::now());
        if let Some(error) = reply.error() {
            // `TIMEOUT` means that the outcome is unknown, and `LOADING` that the request was not executed.
            if error.starts_with("TIMEOUT ") {
                self.record_unknown(operation);
                return Ok(());
            }

            ensure!(error.starts_with("LOADING "), "{operation:?} of {}: {error}", self.client);
            self.refused += 1;
            self.may_be_held |= operation == Operation::Delete;
            return Ok(());
        }

        self.acknowledged += 1;
        self.record_success(operation, reply)
            .with_context(|| format!("{operation:?} of {}: {reply:?}", self.client))
    }

    /// Checks a reply that is no error against the invariants, and records it.
    fn record_success(&mut self, operation: Operation, reply: &Value) -> Result<()> {
        match operation {
            Operation::Count => {
                let count = reply.integer()?;
                self.counted += 1;
                ensure!(count > self.count_last, "a counter went back: {} before", self.count_last);
                self.count_last = count;
                self.check_count(count)?;
            }
            Operation::CountTogether => self.together_acknowledged.push(reply.integer()?),
            Operation::Set { register, value } => {
                ensure!(reply.is_ok(), "the reply is not OK");
                self.registers
                    .insert(register, Register { acknowledged: Some(value), ..Register::default() });
            }
            Operation::Delete => {
                reply.integer()?;
                self.may_be_held = false;
            }
            Operation::Take { holder } => {
                // The reply is `[1, token, pttl]`, or `[0, token, pttl, owner]` of the present lease.
                let grant = reply.array()?;
                if grant[0].integer()? == 0 {
                    return self.check_refused_take(holder, grant);
                }

                let token = grant[1].integer()?;
                let last = self.tokens.last().copied().unwrap_or(0);
                ensure!(token > last, "a token did not grow: {last} before");
                self.tokens.push(token);
            }
            Operation::Keep => {
                let grant = reply.array()?;
                ensure!(grant[0].integer()? == 1, "a lease was lost");
                ensure!(grant[1].integer()? == self.kept_token, "a lease changed its token");
            }
        }
        Ok(())
    }

    /// Fails unless the client's own requests explain why an acquisition was refused. `holder` is the
    /// sequence number of that request.
    fn check_refused_take(&mut self, holder: u64, refusal: &[Value]) -> Result<()> {
        // A request can be sent again to a new leader after the client's later requests have run. The answer
        // then shows the present state: the client holds the lease by a later acquisition, or the lease is
        // free because the client has deleted it since. That deletion comes nine requests after the
        // acquisition, and must have been sent.
        let is_deleted_since = matches!(refusal[1], Value::Null) && self.sequence >= holder + 9;
        let is_overtaken =
            is_deleted_since || refusal[3].integer().is_ok_and(|owner| owner.unsigned_abs() > holder);
        self.overtaken += u64::from(is_overtaken);

        ensure!(is_overtaken || self.may_be_held, "a lease that was just dropped is held");
        Ok(())
    }

    /// Records a request with an unknown outcome.
    pub fn record_unknown(&mut self, operation: Operation) {
        self.unknown += 1;
        match operation {
            Operation::Count => self.count_unknown += 1,
            Operation::CountTogether => self.together_unknown += 1,
            Operation::Set { register, value } => {
                let register = self.registers.entry(register).or_default();
                match register.unknown.iter_mut().find(|slot| slot.is_none()) {
                    Some(slot) => *slot = Some(value),
                    None => register.has_more_unknown = true,
                }
            }
            Operation::Delete => self.may_be_held = true,
            Operation::Take { .. } | Operation::Keep => {}
        }
    }

    /// Fails unless the client's counter has counted every acknowledged increment, and at most all unknown
    /// ones besides.
    fn check_count(&self, count: i64) -> Result<()> {
        let least = i64::try_from(self.counted)?;
        let most = i64::try_from(self.counted + self.count_unknown)?;
        ensure!(
            (least..=most).contains(&count),
            "{count} is not between {least} acknowledged and {most} sent"
        );
        Ok(())
    }

    /// Reads all data of the client and checks the invariants.
    pub async fn verify(&self, connection: &mut Connection) -> Result<()> {
        let count = match connection.ask(&["GET", &self.key("count")]).await? {
            Value::Null => 0,
            count => count.integer()?,
        };
        self.check_count(count).with_context(|| format!("the counter of {}", self.client))?;

        for (number, register) in &self.registers {
            let value = connection.ask(&["GET", &self.register(*number)]).await?;
            let value = match value {
                Value::Null => None,
                value => Some(u64::try_from(value.integer()?)?),
            };

            let is_acknowledged = value == register.acknowledged;
            let is_unknown_write =
                value.is_some() && (register.has_more_unknown || register.unknown.contains(&value));
            ensure!(
                is_acknowledged || is_unknown_write,
                "register {number} of {} holds {value:?}, not {register:?}",
                self.client
            );
        }

        let token = connection.ask(&["LEASE.TOKEN", &self.key("kept"), &self.client]).await?;
        ensure!(token == Value::Integer(self.kept_token), "the lease of {}: {token:?}", self.client);
        Ok(())
    }
}

/// Deletes all keys of the clients of one load. A cluster holds a limited number of keys, and a long test
/// writes more.
pub async fn clear<'a>(
    histories: impl IntoIterator<Item = &'a ClientHistory>,
    connection: &mut Connection,
) -> Result<()> {
    for history in histories {
        let mut keys = ["count", "taken", "kept"].map(|kind| history.key(kind)).to_vec();
        keys.extend((0..REGISTERS).map(|register| history.register(register)));
        keys.push(history.together.clone());
        let request: Vec<&str> = std::iter::once("DEL").chain(keys.iter().map(String::as_str)).collect();
        connection.ask(&request).await?.integer()?;
    }
    Ok(())
}

/// Checks the clients of one load at every node.
pub async fn verify_everywhere(histories: &[ClientHistory], redis_ports: [u16; 3]) -> Result<()> {
    for (node, port) in (1..).zip(redis_ports) {
        let mut connection = Connection::open(port).await?;
        verify_together(histories, &mut connection).await?;
        for history in histories {
            history.verify(&mut connection).await.with_context(|| format!("read at node {node}"))?;
        }
    }
    verify_tokens(histories).map(drop)
}

/// Checks the counter that the clients of one load share.
pub async fn verify_together<'a>(
    histories: impl IntoIterator<Item = &'a ClientHistory>,
    connection: &mut Connection,
) -> Result<()> {
    let histories: Vec<&ClientHistory> = histories.into_iter().collect();
    let Some(first) = histories.first() else { return Ok(()) };

    // Each increment returns the new value, so two equal replies mean that one was lost.
    let mut replies: Vec<i64> =
        histories.iter().flat_map(|history| history.together_acknowledged.clone()).collect();
    let acknowledged = replies.len();
    replies.sort_unstable();
    ensure!(replies.windows(2).all(|two| two[0] < two[1]), "two clients received the same count");

    let unknown: u64 = histories.iter().map(|history| history.together_unknown).sum();
    let count = match connection.ask(&["GET", &first.together]).await? {
        Value::Null => 0,
        count => count.integer()?,
    };

    let least = i64::try_from(acknowledged)?;
    let most = i64::try_from(acknowledged as u64 + unknown)?;
    ensure!((least..=most).contains(&count), "the shared counter is {count}, not between {least} and {most}");
    ensure!(replies.last().is_none_or(|last| *last <= count), "the shared counter went back to {count}");
    Ok(())
}

/// Checks that no token was granted twice in the life of a cluster. Returns the number of tokens.
pub fn verify_tokens<'a>(histories: impl IntoIterator<Item = &'a ClientHistory>) -> Result<usize> {
    let mut tokens: Vec<i64> = Vec::new();
    for history in histories {
        tokens.extend(&history.tokens);
        tokens.push(history.kept_token);
    }

    let all = tokens.len();
    tokens.sort_unstable();
    tokens.dedup();
    ensure!(tokens.len() == all, "{} tokens were granted twice", all - tokens.len());
    Ok(all)
}
