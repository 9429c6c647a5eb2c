//! Information about a server, and warnings for those who want to use it for locks.
//!
//! If the server cannot be reached or refuses the login, the command ends. A server without `INFO` is tested
//! all the same.

use std::collections::BTreeMap;
use std::io;

use cli_common::failure::Failure;
use serde::Serialize;

use crate::command::unreachable;
use crate::report::{Remarks, Warning};
use crate::resp::{Connection, Login, ServerError, Value};

/// A server, as it describes itself.
#[derive(Clone, Serialize)]
pub(crate) struct Server {
    pub address: String,
    /// redis, valkey or tenure.
    pub server: String,
    pub version: String,
    /// standalone, cluster or sentinel.
    pub mode: String,
    pub role: String,
    pub resp3: bool,
}

impl Server {
    pub(crate) fn is_tenure(&self) -> bool {
        self.server == "tenure"
    }
}

/// Reads the server's information, and warns of its risks for locks. Changes nothing.
pub(crate) async fn look(address: &str, login: &Login, remarks: &mut Remarks) -> Result<Server, ServerError> {
    let mut connection = Connection::open(address, login).await?;
    let info = match connection.call(&["INFO"]).await? {
        Value::Text(text) => fields(&text),
        Value::Error(error) if is_refusal(&error) => return Err(ServerError::NotPermitted(error)),
        // A server without INFO can still be good for locks.
        answer => {
            remarks.unknown(address, "its role, persistence and eviction", answer, "enable the command INFO");
            BTreeMap::new()
        }
    };

    // Valkey and Tenure name themselves in `server_name`. Redis has no such field.
    let field = |name: &str| info.get(name).cloned();
    let name = field("server_name").unwrap_or_else(|| "redis".into());
    let version = field(&format!("{name}_version")).or_else(|| field("redis_version"));
    let server = Server {
        address: address.into(),
        version: version.unwrap_or_else(|| "-".into()),
        server: name,
        mode: field("redis_mode").unwrap_or_else(|| "standalone".into()),
        role: field("role").unwrap_or_else(|| "-".into()),
        resp3: matches!(connection.call(&["HELLO", "3"]).await?, Value::Map(_)),
    };

    remarks.warnings.extend(warnings(&server, &info));
    if !server.is_tenure() && field("aof_enabled").is_some_and(|enabled| enabled == "1") {
        examine_sync(&mut connection, address, remarks).await?;
    }
    Ok(server)
}

pub(crate) fn is_refusal(error: &str) -> bool {
    ["NOAUTH", "NOPERM", "WRONGPASS", "DENIED"].iter().any(|code| error.starts_with(code))
}

/// Returns the fields of an answer to `INFO`.
pub(crate) fn fields(text: &str) -> BTreeMap<String, String> {
    let field = |line: &str| line.split_once(':').map(|(name, value)| (name.to_owned(), value.to_owned()));
    text.lines().filter_map(field).collect()
}

fn warnings(server: &Server, info: &BTreeMap<String, String>) -> Vec<Warning> {
    let at = &server.address;
    let is = |name: &str, value: &str| info.get(name).is_some_and(|actual| actual == value);
    let mut warnings = Vec::new();
    let mut warn = |severity, what: &str, next: &str| warnings.push(Warning::new(severity, at, what, next));

    // A Sentinel stores no keys, so no other warning applies.
    if server.mode == "sentinel" {
        warn(
            "critical",
            "this is a Sentinel: it stores no keys",
            "ask it for the address of the master, and test that server",
        );
        return warnings;
    }
    if server.mode == "cluster" {
        let what = "this is a node of a Redis Cluster: it redirects clients to other nodes (MOVED)";
        warn("warning", what, "use clients in cluster mode, or another server for locks");
    }
    if server.role == "slave" {
        warn("critical", "this is a replica: it accepts no writes", "test its master");
    }
    if !server.resp3 {
        let what =
            "it does not support RESP3: redis-py 8 and node-redis 6 cannot connect with their defaults";
        warn("warning", what, "set protocol=2 (redis-py) or RESP: 2 (node-redis), or use a newer server");
    }

    // Ways in which the server can lose a lock that is still held.
    if info.get("connected_slaves").is_some_and(|count| count != "0") {
        let what = "it replicates asynchronously: after a failover a lock that is held may be granted again";
        warn(
            "warning",
            what,
            "use fencing tokens, so that the protected resource rejects the older of two holders",
        );
    }
    if is("aof_enabled", "0") {
        let what = "it does not persist its writes (appendonly no): after a restart a lock that is held may be granted again";
        warn(
            "warning",
            what,
            "set appendonly yes and appendfsync always, or wait for the longest lease after each start",
        );
    }

    // With `maxmemory` 0 there is no memory limit, and the policy never applies.
    let evicts = info.get("maxmemory_policy").is_some_and(|policy| policy != "noeviction");
    if evicts && !is("maxmemory", "0") {
        warn("warning", "it may evict locks when memory is low", "set maxmemory-policy noeviction");
    }
    warnings
}

/// Warns if the server answers a write before its append-only file is on disk.
async fn examine_sync(connection: &mut Connection, address: &str, remarks: &mut Remarks) -> io::Result<()> {
    let risk = "after a power cut a lock that is held may be granted again";
    for (name, safe) in [("appendfsync", "always"), ("no-appendfsync-on-rewrite", "no")] {
        match setting(connection, name).await? {
            Ok(value) if value == safe => {}
            Ok(value) => {
                let what = format!("it answers writes before it syncs them ({name} {value}): {risk}");
                remarks.warn(address, &what, &format!("set {name} {safe}"));
                break;
            }
            Err(answer) => {
                let next = format!("allow CONFIG GET for this user, or check that {name} is {safe}");
                remarks.unknown(address, "whether it syncs each write", answer, &next);
                break;
            }
        }
    }
    Ok(())
}

/// Returns the value of a setting, or the answer that the server gave instead.
pub(crate) async fn setting(connection: &mut Connection, name: &str) -> io::Result<Result<String, Value>> {
    let answer = connection.call(&["CONFIG", "GET", name]).await?;
    if let Value::Array(pair) | Value::Map(pair) = &answer
        && let [_, Value::Text(value)] = pair.as_slice()
    {
        return Ok(Ok(value.clone()));
    }
    Ok(Err(answer))
}

/// Returns a warning if several addresses show the same keys. They are then one server, not several masters
/// for Redlock.
pub(crate) async fn same_server_warning(
    addresses: &[String],
    login: &Login,
) -> Result<Option<Warning>, Failure> {
    let [first, others @ ..] = addresses else { return Ok(None) };
    if others.is_empty() {
        return Ok(None);
    }

    // A key is written at the first address and looked for at the others. It expires if the doctor fails
    // here.
    let key = format!("tenure-doctor:{}:one", uuid::Uuid::now_v7().simple());
    let mut same = vec![first.as_str()];
    ask(first, login, &["SET", &key, "here", "PX", "10000"]).await?;
    for other in others {
        if ask(other, login, &["GET", &key]).await? == Value::Text("here".into()) {
            same.push(other);
        }
    }
    ask(first, login, &["DEL", &key]).await?;
    if same.len() == 1 {
        return Ok(None);
    }

    let what = "these addresses show the same keys: they are one server, not independent masters for Redlock, which would \
                never get a majority from them";
    let next = "configure a Redlock client with one of them, or a client with failover with all of them";
    Ok(Some(Warning::new("warning", &same.join(","), what, next)))
}

async fn ask(address: &str, login: &Login, request: &[&str]) -> Result<Value, Failure> {
    let asked = async { Ok(Connection::open(address, login).await?.call(request).await?) };
    asked.await.map_err(|error| unreachable(address, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning_texts(mode: &str, role: &str, resp3: bool, info: &str) -> Vec<String> {
        let server = Server {
            address: "h:1".into(),
            server: "redis".into(),
            version: "7.0.15".into(),
            mode: mode.into(),
            role: role.into(),
            resp3,
        };
        warnings(&server, &fields(info)).into_iter().map(|warning| warning.what).collect()
    }

    #[test]
    fn risks_for_locks_are_reported() {
        let safe_info =
            "maxmemory:0\r\nmaxmemory_policy:allkeys-lru\r\naof_enabled:1\r\nconnected_slaves:0\r\n";
        assert_eq!(warning_texts("standalone", "master", true, safe_info), Vec::<String>::new());
        let assert_warns = |mode, role, resp3, info, word: &str| {
            let texts = warning_texts(mode, role, resp3, info);
            assert!(texts.len() == 1 && texts[0].contains(word), "{word}: {texts:?}");
        };
        assert_warns("sentinel", "-", false, "aof_enabled:0", "Sentinel");
        assert_warns("cluster", "master", true, safe_info, "MOVED");
        assert_warns("standalone", "slave", true, safe_info, "replica");
        assert_warns("standalone", "master", false, safe_info, "RESP3");
        assert_warns("standalone", "master", true, "connected_slaves:2", "failover");
        assert_warns("standalone", "master", true, "aof_enabled:0", "restart");
        assert_warns("standalone", "master", true, "maxmemory:1\nmaxmemory_policy:allkeys-lru", "evict");
    }
}
