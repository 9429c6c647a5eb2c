//! After a failover all clients connect to the new leader at once. It must stay the leader, and serve the
//! others meanwhile.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use serde_json::json;
use tests::authority::Authority;
use tests::cluster::{Cluster, Options};
use tests::{figures, goal, suite};

use crate::parallel::security::access::{add_roles, enforce, json_as};
use crate::parallel::security::access_redis::{logged_in, with_password};

/// Number of clients that connect, and how many of them do so at the same time.
struct Crowd {
    clients: usize,
    at_once: usize,
}

/// Nearly as many clients as a node accepts.
const LOGINS: Crowd = Crowd { clients: 9_990, at_once: 9_990 };

/// Fewer, because this one process must do what takes each client a millisecond or two.
const HANDSHAKES: Crowd = Crowd { clients: 2_000, at_once: 100 };

const CONNECTED_WITHIN: Duration = Duration::from_secs(60);

#[test]
fn ten_thousand_logins_leave_the_leader() {
    suite::exclusive(async {
        let cluster = Cluster::start().await?;
        let tokens = add_roles(&cluster).await?;
        let admin = &tokens[3];
        with_password(&cluster, admin, "trader").await?;
        enforce(&cluster, admin).await?;
        let port = cluster.redis(leader(&cluster, admin).await?);
        connect_all("logins", &cluster, admin, LOGINS, || logged_in(port, "trader")).await
    });
}

#[test]
fn thousands_of_tls_handshakes_leave_the_leader() {
    suite::exclusive(async {
        let cluster = Cluster::start_with(Options { tls: true, ..Options::default() }).await?;
        let client = Authority(cluster.authority()).client()?;
        // The thread that serves this port also runs Raft.
        let address = format!("127.0.0.1:{}", cluster.api(leader(&cluster, "").await?));
        let connect = || async { Ok(client.connect(tls::Protocol::Grpc, &address).await?) };
        connect_all("handshakes", &cluster, "", HANDSHAKES, connect).await
    });
}

/// Returns the id of the leader. `token` is an access token, or empty while no login is required.
async fn leader(cluster: &Cluster, token: &str) -> Result<u64> {
    json_as(cluster, token, &["status"]).await?["leader"].as_u64().context("a leader")
}

/// Connects a crowd of clients while others write. Fails if a write fails or the leader changes. The times
/// are recorded under the name `figure`.
async fn connect_all<T>(
    figure: &str,
    cluster: &Cluster,
    token: &str,
    crowd: Crowd,
    connect: impl AsyncFn() -> Result<T>,
) -> Result<()> {
    let before = json_as(cluster, token, &["status"]).await?;
    let load = ["bench", "writes", "--duration", "8s", "--rate", "500"];
    let connecting = async {
        let started = Instant::now();
        let clients =
            stream::iter(0..crowd.clients).map(|_| Ok(connect())).try_buffer_unordered(crowd.at_once);
        let clients: Vec<_> = clients.try_collect().await?;
        Ok((started.elapsed(), clients))
    };
    let (bench, (took, _clients)) = tokio::try_join!(json_as(cluster, token, &load), connecting)?;

    let writes = json!({ "p50_us": bench["latency_us"]["p50"], "max_us": bench["latency_us"]["max"] });
    figures::record(
        figure,
        &json!({ "clients": crowd.clients, "ms": took.as_millis() as u64, "writes": writes }),
    )?;
    goal!(took < CONNECTED_WITHIN, "{took:?}");

    ensure!(bench["errors"] == 0, "{bench}");
    let after = json_as(cluster, token, &["status"]).await?;
    ensure!((&after["leader"], &after["term"]) == (&before["leader"], &before["term"]), "{after}");
    Ok(())
}
