//! Bad input over the Redis protocol gets a clear error and does not disturb other clients.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::cluster::Cluster;
use tests::resp::{Connection, Value};
use tests::{grpc, suite};
use tokio::time::timeout;

/// Malformed requests, and a part of the error. The connection is closed, because nothing shows where the
/// next request begins.
const MALFORMED: [(&[u8], &str); 6] = [
    (b"*1\r\n+PING\r\n", "expected '$'"),
    (b"*1\r\n$x\r\nPING\r\n", "invalid bulk length"),
    (b"*x\r\n", "invalid multibulk length"),
    (b"*99999999\r\n", "invalid multibulk length"),
    (b"*1\r\n$999999999999\r\n", "invalid bulk length"),
    (b"*1\r\n$-5\r\n", "invalid bulk length"),
];

/// Invalid requests, and the start of Redis's own error. The connection stays open.
const WRONG: [(&[&str], &str); 14] = [
    (&["NONSENSE", "a"], "ERR unknown command 'NONSENSE', with args beginning with: 'a'"),
    (&["GET"], "ERR wrong number of arguments for 'get' command"),
    (&["SET", "key", "value", "NONSENSE"], "ERR syntax error"),
    (&["SET", "key", "value", "NX", "XX"], "ERR syntax error"),
    (&["SET", "key", "value", "PX", "0"], "ERR invalid expire time in 'set' command"),
    (&["SET", "key", "value", "PX", "soon"], "ERR value is not an integer or out of range"),
    (&["SET", "key", "value", "EX", "9223372036854775807"], "ERR invalid expire time in 'set' command"),
    (&["INCR", "text"], "ERR value is not an integer or out of range"),
    (&["SELECT", "99"], "ERR DB index is out of range"),
    (&["HELLO", "9"], "NOPROTO"),
    (&["LEASE.ACQUIRE", "key", "me", "PX", "-1"], "ERR"),
    (&["LEASE.ACQUIRE", "key", "me", "NONSENSE", "1"], "ERR syntax error"),
    (&["EVAL", "return (", "0"], "ERR"),
    (&["EVALSHA", "ffffffffffffffffffffffffffffffffffffffff", "0"], "NOSCRIPT"),
];

#[test]
fn malformed_frame_closes_only_its_connection() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let port = cluster.redis(2);
        let mut other = Connection::open(port).await?;
        for (bytes, names) in MALFORMED {
            let text = String::from_utf8_lossy(bytes).into_owned();
            let mut bad = Connection::open(port).await?;
            // Requests before the malformed one are answered first.
            bad.push(&[b"PING"]);
            bad.push_raw(bytes);
            bad.flush().await?;
            ensure!(
                next(&mut bad).await? == Value::Simple("PONG".into()),
                "{text:?}: the request before it got another answer"
            );
            let reply = next(&mut bad).await.with_context(|| format!("{text:?}"))?;
            let error = reply.error().with_context(|| format!("{text:?}: {reply:?}"))?;
            ensure!(error.starts_with("ERR Protocol error") && error.contains(names), "{text:?}: {error}");
            ensure!(timeout(LIMIT, bad.next()).await?.is_err(), "{text:?}: the connection stays open");
            ensure!(other.ask(&["PING"]).await?.text()? == "PONG", "{text:?}: another client is disturbed");
        }
        ensure_all_serve(&cluster).await
    });
}

#[test]
fn invalid_requests_get_redis_errors() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        for node in [1, 2, 3] {
            let mut connection = Connection::open(cluster.redis(node)).await?;
            connection.ask(&["SET", "text", "value"]).await?;
            for (request, words) in WRONG {
                let reply = connection.call(request).await?;
                let error = reply.error().with_context(|| format!("{request:?}: {reply:?}"))?;
                ensure!(error.starts_with(words), "{request:?}: {error}");
            }
            ensure!(
                connection.ask(&["GET", "text"]).await?.text()? == "value",
                "an invalid request changed a value"
            );
        }
        ensure_all_serve(&cluster).await
    });
}

#[test]
fn oversized_value_error_names_limit() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let port = cluster.redis(1);
        let mut connection = Connection::open(port).await?;
        let (fits, long) = ("v".repeat(64 * 1024), "v".repeat(64 * 1024 + 1));
        ensure!(connection.ask(&["SET", "key", &fits]).await?.is_ok(), "a value of 64 KiB was refused");
        for request in [["SET", "key", &long], ["LEASE.TOKEN", "key", &long], ["SET", &long, "value"]] {
            let reply = connection.call(&request).await?;
            let names_limit = reply.error().is_some_and(|error| error.contains("limit of"));
            let harmless = request[0] == "LEASE.TOKEN" && reply == Value::Null;
            ensure!(names_limit || harmless, "{}: {reply:?}", request[0]);
        }
        ensure!(
            connection.ask(&["GET", "key"]).await?.text()?.len() == fits.len(),
            "a refused request changed the value"
        );

        // An incomplete request must not delay other clients.
        let mut half = Connection::open(port).await?;
        half.push_raw(b"*3\r\n$3\r\nSET\r\n$3\r\nkey\r\n$1000\r\nhalf");
        half.flush().await?;
        ensure_all_serve(&cluster).await?;
        drop(half);

        // gRPC refuses such a value too.
        let status = grpc::leases(cluster.api(1))?.acquire(grpc::acquire("desk", &long, 1000)).await;
        let status = status.err().context("a holder that is too long was accepted")?;
        ensure!(grpc::reason(&status).as_deref() == Some("INVALID"), "{status:?}");
        Ok(())
    });
}

const LIMIT: Duration = Duration::from_secs(10);

async fn next(connection: &mut Connection) -> Result<Value> {
    Ok(timeout(LIMIT, connection.next()).await.context("no answer")??)
}

/// Checks that every node still serves.
async fn ensure_all_serve(cluster: &Cluster) -> Result<()> {
    for node in [1, 2, 3] {
        tests::resp::ask(cluster.redis(node), &["SET", "alive", &node.to_string()]).await?;
    }
    cluster.wait_no_problems().await
}
