//! Counts and logs the writes that are refused here although Redis accepts them: those beyond a limit, and
//! unknown commands.
//!
//! Many clients swallow such errors, so only the operator can notice them. The commands that have a counter
//! are a closed list: a name that a client makes up never becomes a label, and is never logged. Neither are
//! keys and values.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use parking_lot::Mutex;

use crate::command::{Kind, Table};
use crate::limits::{REFUSAL_LOG_INTERVAL_MS, REFUSAL_RECENT_MS};
use crate::node::Node;
use crate::options::Purpose;
use crate::{Error, Reply};

/// Label of the commands without one of their own.
pub(crate) const OTHER: &str = "other";

/// Commands that write through their contents, and can be refused as a whole.
const CONTAINERS: [&str; 4] = ["eval", "evalsha", "exec", "script"];

/// Commands of Redis and Valkey that write, and that are not served.
const MISSING_WRITES: &str = "bitfield bitop blmpop bzmpop bzpopmax bzpopmin delifeq fcall function geoadd georadius \
    georadiusbymember geosearchstore hexpire hexpireat hgetdel hgetex hpersist hpexpire hpexpireat hsetex linsert lmpop migrate \
    move msetex pfadd pfmerge restore sdiffstore sinterstore smove sort sunionstore swapdb xack xackdel xadd xautoclaim xclaim \
    xdel xdelex xgroup xreadgroup xsetid xtrim zdiffstore zinterstore zmpop zrangestore zremrangebylex zunionstore";

/// Commands that are not served, and that change no key. Exporters and consoles try them all the time.
const MISSING_READS: &str = "bgrewriteaof bgsave bitcount bitfield_ro bitpos commandlog debug dump failover fcall_ro geodist \
    geohash geopos georadius_ro georadiusbymember_ro geosearch hexpiretime hpexpiretime hpttl httl lastsave latency lcs lolwut \
    lpos memory module monitor pfcount psync replconf replicaof save sdiff sentinel shutdown sinter sintercard slaveof slowlog \
    sort_ro sunion sync waitaof xinfo xlen xpending xrange xread xrevrange zdiff zinter zintercard zlexcount zrandmember \
    zrangebylex zrevrangebylex zunion";

/// Beginnings of the commands of the modules that Redis 8 includes.
const MODULE_PREFIXES: &str = "bf. cf. cms. ft. json. tdigest. topk. ts.";

/// Reason why a write was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RefusalReason {
    Limit,
    UnknownCommand,
}

impl RefusalReason {
    pub fn name(self) -> &'static str {
        match self {
            Self::Limit => "limit",
            Self::UnknownCommand => "unknown_command",
        }
    }
}

/// Number of refused writes of one command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RefusalCount {
    pub command: &'static str,
    pub reason: RefusalReason,
    pub count: u64,
}

/// One refusal, not yet recorded.
pub(crate) enum RefusedWrite {
    Limit {
        command: &'static str,
        error: Error,
    },
    /// `name` is for the log: a listed command, the prefix of a module, or `?`.
    UnknownCommand {
        command: &'static str,
        name: String,
    },
}

impl RefusedWrite {
    /// Returns the refusal if a reply reports a limit.
    pub(crate) fn of_reply(command: &'static str, reply: &Reply) -> Option<Self> {
        match reply {
            Reply::Error(error) if error.is_limit() => Some(Self::Limit { command, error: error.clone() }),
            _ => None,
        }
    }

    /// Returns the refusal of an unknown command, unless it is known to write nothing.
    pub(crate) fn of_unknown(name: &[u8]) -> Option<Self> {
        let find =
            |list: &'static str| list.split(' ').find(|word| name.eq_ignore_ascii_case(word.as_bytes()));
        if find(MISSING_READS).is_some() {
            return None;
        }

        if let Some(command) = find(MISSING_WRITES) {
            return Some(Self::UnknownCommand { command, name: command.to_ascii_uppercase() });
        }

        // Any other word can be a pasted password, or a value from a client that is out of step.
        let is_prefix = |prefix: &&str| {
            name.get(..prefix.len()).is_some_and(|start| start.eq_ignore_ascii_case(prefix.as_bytes()))
        };
        let logged = match MODULE_PREFIXES.split(' ').find(is_prefix) {
            Some(prefix) => format!("{}*", prefix.to_ascii_uppercase()),
            None => "?".into(),
        };
        Some(Self::UnknownCommand { command: OTHER, name: logged })
    }

    /// Counts the refusal, and logs it unless its command was logged a short time ago. Ignores a command that
    /// only reads.
    pub(crate) fn record(self, node: &Node, client: SocketAddr) {
        // A Sentinel has no keys.
        if node.options.purpose != Purpose::Keys {
            return;
        }

        let (command, reason) = match &self {
            Self::Limit { command, .. } => (*command, RefusalReason::Limit),
            Self::UnknownCommand { command, .. } => (*command, RefusalReason::UnknownCommand),
        };
        let Some(count) = node.metrics.refused_writes.add(command, reason, node.now_ms()) else { return };

        let error = match self {
            Self::Limit { error, .. } => error.to_string(),
            Self::UnknownCommand { name, .. } => format!("unknown command {name}"),
        };
        tracing::warn!(command, reason = reason.name(), error, %client, count, "write of a Redis client refused");
    }
}

/// The refused writes of a node, by command and reason. Every counter exists from the start.
#[derive(Debug)]
pub struct RefusedWrites(Mutex<BTreeMap<(&'static str, RefusalReason), Counter>>);

#[derive(Clone, Copy, Debug, Default)]
struct Counter {
    count: u64,
    /// Wall-clock times of the last refusal and of the last log line.
    refused_ms: Option<i64>,
    logged_ms: Option<i64>,
}

impl RefusedWrites {
    pub(crate) fn new(table: Table) -> Self {
        let writes = table.0.iter().filter(|spec| spec.kind == Kind::Write).map(|spec| spec.name);
        let limited = writes.chain(CONTAINERS).chain([OTHER]).map(|command| (command, RefusalReason::Limit));
        let unknown =
            MISSING_WRITES.split(' ').chain([OTHER]).map(|command| (command, RefusalReason::UnknownCommand));
        Self(Mutex::new(limited.chain(unknown).map(|labels| (labels, Counter::default())).collect()))
    }

    /// Returns the counts of all commands, also those that are 0.
    pub fn all(&self) -> Vec<RefusalCount> {
        self.counts(|_| true)
    }

    /// Returns the counts of the commands that were refused within [`REFUSAL_RECENT_MS`] before a wall-clock
    /// time.
    pub fn recent(&self, now_ms: i64) -> Vec<RefusalCount> {
        self.counts(|counter| is_within(counter.refused_ms, REFUSAL_RECENT_MS, now_ms))
    }

    pub(crate) fn reset(&self) {
        for counter in self.0.lock().values_mut() {
            // The time of the last log line stays, so that a reset does not lift the rate limit of the log.
            *counter = Counter { logged_ms: counter.logged_ms, ..Counter::default() };
        }
    }

    /// Counts a refusal. Returns the new count if a log line is due.
    fn add(&self, command: &'static str, reason: RefusalReason, now_ms: i64) -> Option<u64> {
        let mut counters = self.0.lock();
        // A command that only reads has no counter.
        let counter = counters.get_mut(&(command, reason))?;
        counter.count += 1;
        counter.refused_ms = Some(now_ms);

        if is_within(counter.logged_ms, REFUSAL_LOG_INTERVAL_MS, now_ms) {
            return None;
        }
        counter.logged_ms = Some(now_ms);
        Some(counter.count)
    }

    fn counts(&self, is_wanted: impl Fn(&Counter) -> bool) -> Vec<RefusalCount> {
        let counters = self.0.lock();
        let wanted = counters.iter().filter(|(_, counter)| is_wanted(counter));
        wanted
            .map(|(&(command, reason), counter)| RefusalCount { command, reason, count: counter.count })
            .collect()
    }
}

/// Whether a time is less than an interval away from now. The wall clock can jump in both directions.
fn is_within(time_ms: Option<i64>, interval_ms: u64, now_ms: i64) -> bool {
    time_ms.is_some_and(|time_ms| time_ms.abs_diff(now_ms) < interval_ms)
}

#[cfg(test)]
mod tests {
    use domain::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};

    use super::*;
    use crate::command::COMMANDS;
    use crate::limits::QUEUE_REQUESTS_MAX;
    use crate::options::Options;
    use crate::testing::{Bench, set};

    /// Returns the counters that are not 0.
    fn counted(bench: &Bench) -> Vec<String> {
        let refused = bench.node.metrics.refused_writes.recent(bench.node.now_ms());
        refused.iter().map(|row| format!("{} {} {}", row.command, row.reason.name(), row.count)).collect()
    }

    /// Returns the counters after some requests. `LONG` stands for the longest value.
    fn counted_after(requests: &[&str]) -> Vec<String> {
        let mut bench = Bench::new(Options::default());
        for request in requests {
            bench.say(&request.replace("LONG", &"x".repeat(VALUE_BYTES_MAX)));
        }
        counted(&bench)
    }

    #[test]
    fn writes_are_counted_by_command() {
        let requests =
            ["SET k LONG", "SET k LONGx", "APPEND k x", "SADD s LONG", "SADD s LONG", "xadd x * a 1"];
        assert_eq!(
            counted_after(&requests),
            ["append limit 1", "sadd limit 2", "set limit 1", "xadd unknown_command 1"]
        );
    }

    #[test]
    fn made_up_names_share_one_label() {
        assert_eq!(counted_after(&["JSON.SET k $ 1", "NOSUCH", "x-1"]), ["other unknown_command 3"]);
    }

    #[test]
    fn reads_and_mistakes_are_not_counted() {
        let long_key = format!("GET {}", "k".repeat(KEY_BYTES_MAX + 1));
        let requests = [&long_key, "SLOWLOG LEN", "XLEN x", "SET k v", "INCR k", "SADD k a", "SET k"];
        assert_eq!(counted_after(&requests), [""; 0]);
    }

    #[test]
    fn strangers_are_not_counted() {
        let mut bench = Bench::new(Options {
            passwords: crate::Passwords::new(vec!["secret".into()]),
            ..Options::default()
        });
        bench.say("XADD x * a 1");
        assert_eq!(counted(&bench), [""; 0]);
    }

    #[test]
    fn refusals_in_transactions_are_counted() {
        assert_eq!(counted_after(&["MULTI", "SADD s LONG", "EXEC"]), ["sadd limit 1"]);
        assert_eq!(counted_after(&["MULTI", "SADD s LONG", "SCARD s", "EXEC"]), ["sadd limit 1"]);
        assert_eq!(counted_after(&["MULTI", "XADD x * a 1", "EXEC"]), ["xadd unknown_command 1"]);

        let too_many = [&["MULTI"][..], &["INCR n"; QUEUE_REQUESTS_MAX + 1], &["EXEC"]].concat();
        assert_eq!(counted_after(&too_many), ["exec limit 1"]);
    }

    #[test]
    fn refusals_in_scripts_are_counted() {
        let swallowing = r#"EVAL "redis.pcall('sadd','s',ARGV[1]) redis.pcall('xadd','x') return 1" 0 LONG"#;
        let both = ["sadd limit 1", "xadd unknown_command 1"];
        assert_eq!(counted_after(&[swallowing]), both);
        assert_eq!(counted_after(&["MULTI", swallowing, "EXEC"]), both);

        assert_eq!(counted_after(&[r#"EVAL "redis.call('sadd','s',ARGV[1])" 0 LONG"#]), ["sadd limit 1"]);
        let many_keys = r#"EVAL "for i = 1, 2000 do redis.call('set', 'k' .. i, i) end" 0"#;
        assert_eq!(counted_after(&[many_keys]), ["eval limit 1"]);
        let much_memory =
            r#"EVAL "local t = {} while true do t[#t+1] = string.rep('x', 100000) .. #t end" 0"#;
        assert_eq!(counted_after(&[much_memory]), ["eval limit 1"]);
    }

    #[test]
    fn script_that_runs_again_counts_once() {
        let mut bench = Bench::new(Options::default());
        bench.say("SET k 1");
        // Another client writes `k` before each of the first two proposals. A script runs again if a key that
        // it read has changed, so this one runs three times.
        bench.model.interfere(2, set(b"k", b"2"));

        bench.eval("redis.pcall('xadd','x') return redis.call('incr','k')", &[], &[]);
        assert_eq!(counted(&bench), ["xadd unknown_command 1"]);
    }

    #[test]
    fn log_is_rate_limited_by_command() {
        let refused = RefusedWrites::new(COMMANDS);
        let add = |command, now_ms: u64| refused.add(command, RefusalReason::Limit, now_ms.cast_signed());

        assert_eq!(add("set", 0), Some(1));
        assert_eq!(add("set", REFUSAL_LOG_INTERVAL_MS - 1), None);
        assert_eq!(add("sadd", REFUSAL_LOG_INTERVAL_MS - 1), Some(1));
        assert_eq!(add("set", REFUSAL_LOG_INTERVAL_MS), Some(3));
    }

    #[test]
    fn refusal_is_recent_for_limited_time() {
        let mut bench = Bench::new(Options::default());
        bench.say("XADD x * a 1");
        bench.model.advance(REFUSAL_RECENT_MS - 1);
        assert_eq!(counted(&bench), ["xadd unknown_command 1"]);
        bench.model.advance(1);
        assert_eq!(counted(&bench), [""; 0]);

        bench.say("XADD x * a 1");
        bench.say("CONFIG RESETSTAT");
        assert_eq!(counted(&bench), [""; 0]);
    }

    #[test]
    fn only_listed_names_are_logged() {
        let logged = |name: &str| match RefusedWrite::of_unknown(name.as_bytes()) {
            Some(RefusedWrite::UnknownCommand { name, .. }) => name,
            _ => panic!("{name} is no unknown write"),
        };

        assert_eq!(["xAdd", "Json.secret", "secret", "json"].map(logged), ["XADD", "JSON.*", "?", "?"]);
    }

    #[test]
    fn missing_commands_are_not_served() {
        for name in MISSING_WRITES.split(' ').chain(MISSING_READS.split(' ')) {
            assert!(!name.is_empty() && COMMANDS.find(name.as_bytes()).is_none(), "{name:?}");
        }
    }
}
