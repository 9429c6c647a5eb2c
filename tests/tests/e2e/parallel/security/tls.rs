//! TLS of a running cluster: every kind of client, refused connections, and a CA that replaces another under
//! load.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;
use tests::authority::Authority;
use tests::cli::Cli;
use tests::cluster::{Cluster, Options};
use tests::node::{self, LOG, Node, NodeFile};
use tests::ports::Ports;
use tests::resp::Connection;
use tests::{figures, suite, wait};
use tls::authority::{self, Pair};
use tokio::process::Command;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::access::{add_roles_with, enforce};
use super::access_redis::{PASSWORD, with_password};

/// Clients that keep their connection while the certificates are replaced.
const CLIENTS: u64 = 12;

/// Time for a node to find a replaced file, and some more.
const REPLACED_WITHIN: Duration = Duration::from_secs(40);

/// Starts a cluster with TLS. Returns it with a client that trusts its CA.
async fn secured() -> Result<(Cluster, tls::Client)> {
    let cluster = Cluster::start_with(Options { tls: true, ..Options::default() }).await?;
    let client = Authority(cluster.authority()).client()?;
    Ok((cluster, client))
}

#[test]
#[ignore = "needs redis-cli, Python clients"]
fn every_client_connects_over_tls() {
    let Some(redis_cli) = suite::tool("TENURE_REDIS_CLI") else { return };
    let Some(python) = suite::tool("TENURE_PYTHON") else { return };
    suite::parallel(async {
        let (cluster, client) = secured().await?;
        let lease = ["lease", "acquire", "desk", "--holder", "a", "--ttl", "1m"];
        ensure!(cluster.cli().json(&lease).await?["acquired"] == true, "the command acquires");

        let authority = cluster.authority().join("authority.crt");
        let redis_cli = async |login: &[&str]| {
            let mut command = Command::new(&redis_cli);
            command.args(["-p", &cluster.redis(2).to_string(), "--tls", "--cacert"]).arg(&authority);
            command.args(login).args(["GET", "desk"]).output().await
        };
        let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/python/secured.py");
        let redis_py = async |login: &[&str]| {
            let ports = [cluster.redis(1), cluster.http(3)].map(|port| port.to_string());
            Command::new(&python).arg(&program).arg(&authority).args(ports).args(login).output().await
        };
        let output = redis_cli(&[]).await?;
        ensure!(output.stdout == b"a\n", "{output:?}");
        let output = redis_py(&[]).await?;
        ensure!(output.status.success(), "{output:?}");

        // Now only a user with a password may read the key.
        let tokens = add_roles_with(&cluster, &["--all-leases"]).await?;
        with_password(&cluster, &tokens[3], "trader").await?;
        enforce(&cluster, &tokens[3]).await?;
        let output = redis_cli(&["--user", "trader", "--pass", PASSWORD]).await?;
        ensure!(output.stdout == b"a\n", "{output:?}");
        let output = redis_py(&["trader", PASSWORD]).await?;
        ensure!(output.status.success(), "{output:?}");
        for output in [redis_cli(&[]).await?, redis_py(&[]).await?] {
            ensure!(!String::from_utf8_lossy(&output.stdout).contains("a\n"), "without a login: {output:?}");
        }

        // Without TLS nobody is served, and the log names the client's mistake.
        let mut plain = Connection::open(cluster.redis(1)).await?;
        ensure!(plain.call(&["PING"]).await.is_err(), "a client without TLS was served");
        let log = cluster.data().join("node1.log");
        wait::until(Duration::from_secs(5), "the reason in the log", || async {
            Ok(std::fs::read_to_string(&log)?.contains("does not speak TLS").then_some(()))
        })
        .await?;
        let mut sentinel = Connection::open_secured(cluster.sentinel(3), &client).await?;
        let master = sentinel.call(&["SENTINEL", "get-master-addr-by-name", "mymaster"]).await?;
        ensure!(master.array()?.len() == 2, "{master:?}");
        Ok(())
    });
}

#[test]
fn authority_is_replaced_under_load() {
    suite::parallel(async {
        let (mut cluster, old) = secured().await?;
        let mut clients = JoinSet::new();
        let (stop, stopped) = watch::channel(false);
        for number in 0..CLIENTS {
            let mut connection = Connection::open_secured(cluster.redis(1 + number % 3), &old).await?;
            let stopped = stopped.clone();
            clients.spawn(async move {
                let key = format!("key-{number}");
                let mut written = 0_u64;
                while !*stopped.borrow() {
                    let reply = connection.call(&["SET", &key, &written.to_string()]).await?;
                    ensure!(reply.is_ok(), "{reply:?}");
                    written += 1;
                }
                Ok(written)
            });
        }

        // As an operator does it: trust both CAs everywhere, then renew every certificate, then forget the
        // old CA.
        let (directory, other) = (cluster.authority(), cluster.data().join("other"));
        let cli = cluster.cli();
        let other_directory = other.to_str().context("a path in UTF-8")?;
        cli.json(&["cert", "init", other_directory, "--name", "other"]).await?;
        let [first, second] =
            [&directory, &other].map(|directory| std::fs::read_to_string(directory.join("authority.crt")));
        let both = first? + &second?;
        for node in 1..=3 {
            std::fs::write(directory.join(format!("node{node}/authority.crt")), &both)?;
        }
        wait_trust(&cluster, &old, true).await?;

        for node in 1..=3 {
            let file = cluster.data().join(format!("node{node}.toml"));
            cli.json(&["cert", "issue", other_directory, "--node", file.to_str().context("UTF-8")?]).await?;
            for name in ["node.key", "node.crt"] {
                let below = format!("node{node}/{name}");
                std::fs::copy(other.join(&below), directory.join(&below))?;
            }
        }
        let new = Authority(other.clone()).client()?;
        wait_trust(&cluster, &new, true).await?;

        for node in 1..=3 {
            std::fs::copy(other.join("authority.crt"), directory.join(format!("node{node}/authority.crt")))?;
        }
        stop.send(true)?;
        let mut written = 0;
        while let Some(client) = clients.join_next().await {
            written += client?.context("a connection was dropped")?;
        }
        wait_trust(&cluster, &old, false).await?;

        // A node that starts now must find the others under the new CA alone.
        let cli = cluster.cli().with_authority(&other.join("authority.crt"));
        restart_follower(&mut cluster, &cli).await?;
        figures::record("tls_replaced", &json!({ "connections": CLIENTS, "writes": written }))
    });
}

/// Waits until this client accepts the certificates of all nodes, or of none.
async fn wait_trust(cluster: &Cluster, client: &tls::Client, is_trusting: bool) -> Result<()> {
    for node in 1..=3 {
        let port = cluster.redis(node);
        wait::until(REPLACED_WITHIN, "the new certificate", || async {
            let is_accepted = Connection::open_secured(port, client).await.is_ok();
            Ok((is_accepted == is_trusting).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Kills a follower and waits until the cluster tolerates a failure again.
async fn restart_follower(cluster: &mut Cluster, cli: &Cli) -> Result<()> {
    let status = cli.status().await?;
    let follower = status.nodes.iter().find(|node| Some(node.id) != status.leader).context("a follower")?;
    let pid = follower.pid.context("it answers")?;
    cluster.signal_pid(follower.id, pid, Signal::KILL)?;
    wait::until(REPLACED_WITHIN, "the restarted node", || async {
        let status = cli.status().await?;
        let is_back = status
            .nodes
            .iter()
            .any(|node| node.id == follower.id && node.pid.is_some_and(|new_pid| new_pid != pid));
        Ok((is_back && status.failure_tolerance == 1 && status.problems.is_empty()).then_some(()))
    })
    .await
}

/// Three nodes with files of their own.
struct Nodes {
    place: TempDir,
    _ports: Ports,
    nodes: Vec<Node>,
    cli: Cli,
}

impl Nodes {
    /// Initialises a cluster without TLS, which is meant to stay open.
    async fn init() -> Result<Self> {
        let (ports, place) = (Ports::claim()?, tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?);
        let nodes = node::start_all(NodeFile::three(place.path(), ports.base)).await?;
        let cli = Cli::of_nodes(&nodes);
        cli.json(&["init"]).await?;
        wait::until(REPLACED_WITHIN, "the decision", async || {
            cli.json(&["safeguard", "accept-absence", "permissions", "--reason", "test"]).await.map(Some)
        })
        .await?;
        Ok(Self { place, _ports: ports, nodes, cli })
    }

    fn redis_ports(&self) -> Vec<u16> {
        self.nodes.iter().map(|node| node.file.redis_port()).collect()
    }

    /// Issues the certificates of all nodes.
    async fn issue(&self) -> Result<Authority> {
        let files = self.nodes.iter().map(|node| &node.file);
        Authority::create(self.place.path().join("authority"), files).await
    }

    /// Restarts one node after the other in another mode.
    async fn switch(&mut self, mode: &str, authority: &Authority) -> Result<()> {
        for _ in 0..self.nodes.len() {
            let mut file = self.nodes.remove(0).stop().await?;
            file.settings = authority.settings(file.id, mode) + LOG;
            self.nodes.push(file.launch()?);
            wait::until(REPLACED_WITHIN, "a whole cluster", || async {
                let status = self.cli.status().await?;
                Ok((status.failure_tolerance == 1 && status.problems.is_empty()).then_some(()))
            })
            .await
            .with_context(|| format!("after a restart with mode {mode:?}"))?;
        }
        Ok(())
    }
}

/// Writes through one node after the other until `stopped`. A connection may break, but every answer must be
/// a success.
async fn write(ports: Vec<u16>, client: Option<tls::Client>, stopped: watch::Receiver<bool>) -> Result<u64> {
    let mut written = 0;
    for port in ports.into_iter().cycle() {
        let connected = match &client {
            Some(client) => Connection::open_secured(port, client).await,
            None => Connection::open(port).await,
        };
        let Ok(mut connection) = connected else { continue };
        loop {
            if *stopped.borrow() {
                return Ok(written);
            }
            match connection.call(&["SET", "key", "value"]).await {
                Ok(reply) => ensure!(reply.is_ok(), "{reply:?}"),
                Err(_) => break,
            }
            written += 1;
        }
    }
    Ok(written)
}

/// Two rolling restarts, first to optional and then to required TLS, while a client writes.
#[test]
fn running_cluster_switches_to_tls() {
    suite::parallel(async {
        let mut nodes = Nodes::init().await?;
        let authority = nodes.issue().await?;
        let mut written = Vec::new();
        for (mode, client) in [("optional", None), ("required", Some(authority.client()?))] {
            let (stop, stopped) = watch::channel(false);
            let writing = tokio::spawn(write(nodes.redis_ports(), client, stopped));
            nodes.switch(mode, &authority).await?;
            stop.send(true)?;
            written.push(writing.await??);
            // The next round can only connect with TLS.
            nodes.cli = nodes.cli.clone().with_authority(&authority.certificate());
        }
        let mut plain = Connection::open(nodes.redis_ports()[0]).await?;
        ensure!(plain.call(&["PING"]).await.is_err(), "a client without TLS was served");
        suite::keep_on_failure(nodes.place);
        figures::record("tls_switch", &json!({ "writes": written }))
    });
}

/// No client trusts a node whose certificate has expired. The local socket must still serve the operator, who
/// stops trading and loads a new certificate.
#[test]
fn root_reaches_node_with_expired_certificate() {
    suite::parallel(async {
        let (ports, place) = (Ports::claim()?, tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?);
        let mut file = NodeFile::numbered(1, place.path(), ports.base);
        let plain = Cli::new(&[file.api()]);
        let node = file.start().await?;
        plain.json(&["init"]).await?;
        file = node.stop().await?;

        let long_ago = SystemTime::now() - Duration::from_secs(100 * 86_400);
        let authority = authority::create("test", SystemTime::now(), Duration::from_secs(86_400))?;
        let request = authority::Request {
            owner: &tls::Owner::Node(1),
            hosts: &["127.0.0.1".to_owned()],
            now: long_ago,
            valid_for: Duration::from_secs(86_400),
        };
        let expired = authority::issue(&authority, &request)?;
        let write = |name: &str, text: &str| -> Result<PathBuf> {
            let file = place.path().join(name);
            std::fs::write(&file, text)?;
            Ok(file)
        };
        let (certificate, key) = (write("node.crt", &expired.certificate)?, write("node.key", &expired.key)?);
        let trusted = write("authority.crt", &authority.certificate)?;
        file.settings +=
            &format!("[tls]\ncertificate = {certificate:?}\nkey = {key:?}\nauthority = {trusted:?}\n");
        let socket = file.data.join("admin.sock");
        let node = file.launch()?;

        let local = Cli::new(&[format!("unix:{}", socket.display())]);
        let status = wait::until(REPLACED_WITHIN, "a leader", || async {
            let status = local.status().await?;
            Ok(status.active.is_some().then_some(status))
        })
        .await?;
        let problems = status.problems.iter().map(|problem| problem["what"].to_string()).collect::<String>();
        ensure!(problems.contains("a certificate of node1 has expired"), "{problems}");
        let secured = plain.with_authority(&trusted);
        let refused = secured.run_json(&["lease", "list"]).await?.expect(5, "UNREACHABLE")?;
        ensure!(refused.stderr.contains("has expired"), "{refused:?}");
        local.json(&["kill-switch", "engage", "--yes"]).await?;

        let renewed =
            authority::issue(&authority, &authority::Request { now: SystemTime::now(), ..request })?;
        write("node.crt", &renewed.certificate)?;
        let reload = ["cert", "reload"];

        // A new certificate beside the old key is refused.
        let wrong = local.run_json(&reload).await?.expect(6, "REFUSED")?;
        ensure!(wrong.stderr.contains("does not belong to the certificate"), "{wrong:?}");
        write("node.key", &renewed.key)?;
        ensure!(local.json(&reload).await?[0]["subject"] == "node-1", "the new certificate is shown");
        secured.json(&["lease", "list"]).await?;
        node.stop().await?;
        ensure!(!socket.exists(), "the socket is left behind");
        suite::keep_on_failure(place);
        Ok(())
    });
}

#[test]
fn certificate_check_reports_silent_node() {
    suite::parallel(async {
        let (mut cluster, _) = secured().await?;
        let cli = cluster.cli();
        ensure!(cli.run(&["check", "cert"]).await?.code == 0, "all certificates are valid");
        let [frozen, expired] = cluster.followers().await?[..] else { bail!("two followers") };
        cluster.signal(frozen, Signal::STOP).await?;
        let silent = cli.run(&["check", "cert"]).await?;
        ensure!(silent.code == 1 && silent.stdout.contains(&format!("node{frozen}")), "{silent:?}");
        cluster.thaw(frozen)?;

        let directory = cluster.authority();
        let read = |name: &str| std::fs::read_to_string(directory.join(name));
        let signer = Pair { certificate: read("authority.crt")?, key: read("authority.key")? };
        let request = authority::Request {
            owner: &tls::Owner::Node(expired),
            hosts: &["127.0.0.1".to_owned()],
            now: SystemTime::now() - Duration::from_secs(100 * 86_400),
            valid_for: Duration::from_secs(86_400),
        };
        let pair = authority::issue(&signer, &request)?;
        std::fs::write(directory.join(format!("node{expired}/node.key")), &pair.key)?;
        std::fs::write(directory.join(format!("node{expired}/node.crt")), &pair.certificate)?;
        // A running node keeps its valid certificate.
        cluster.signal(expired, Signal::KILL).await?;
        wait::until(REPLACED_WITHIN, "a critical result", || async {
            let checked = cli.run(&["check", "cert"]).await?;
            Ok((checked.code == 2 && checked.stdout.contains("has expired")).then_some(()))
        })
        .await
    });
}

/// Clients with wrong certificates, and the reason in the log of the node.
const WRONG: [(&str, &str); 5] = [
    ("expired", "the certificate of the other end has expired"),
    ("self-signed", "the certificate of the other end cannot be used"),
    ("foreign", "the certificate of the other end is not signed by a CA in tls.authority"),
    ("none", "the other end has shown no certificate"),
    ("user", "the certificate belongs to user alice, not to a node"),
];

#[test]
fn every_listener_refuses_wrong_certificates() {
    suite::parallel(async {
        let (ports, place) = (Ports::claim()?, tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?);
        let day = Duration::from_secs(86_400);
        let (now, long_ago) = (SystemTime::now(), SystemTime::now() - 100 * day);
        let (ours, foreign) = (authority::create("ours", now, day)?, authority::create("foreign", now, day)?);
        let (node, alice) = (tls::Owner::Node(1), tls::Owner::User("alice".into()));
        let hosts = ["127.0.0.1".to_owned()];
        let issue = |signer: &Pair, owner, now| {
            authority::issue(signer, &authority::Request { owner, hosts: &hosts, now, valid_for: day })
        };

        let write = |name: &str, pair: &Pair| -> Result<[PathBuf; 2]> {
            let files = ["crt", "key"].map(|kind| place.path().join(format!("{name}.{kind}")));
            std::fs::write(&files[0], &pair.certificate)?;
            std::fs::write(&files[1], &pair.key)?;
            Ok(files)
        };
        let [certificate, key] = write("node", &issue(&ours, &node, now)?)?;
        let [trusted, _] = write("ours", &ours)?;
        write("expired", &issue(&ours, &node, long_ago)?)?;
        write("self-signed", &authority::create("node-1", now, day)?)?;
        write("foreign", &issue(&foreign, &node, now)?)?;
        write("user", &issue(&ours, &alice, now)?)?;

        let mut file = NodeFile::numbered(1, place.path(), ports.base);
        file.settings += &format!(
            "[tls]\ncertificate = {certificate:?}\nkey = {key:?}\nauthority = {trusted:?}\nclient_certificates = \"required\"\n"
        );
        let log = file.log();
        let listeners = [
            ("api", tls::Protocol::Grpc, file.first_port),
            ("peer", tls::Protocol::Peer, file.first_port + 1),
            ("redis", tls::Protocol::Redis, file.redis_port()),
            ("http", tls::Protocol::Http, file.http_port()),
        ];
        let node = file.launch()?;

        let mut refused = 0;
        for (listener, protocol, port) in listeners {
            for (client, reason) in WRONG {
                // A user's certificate is wrong only at the port of the peers.
                if client == "user" && listener != "peer" {
                    continue;
                }
                let own = ["crt", "key"].map(|kind| place.path().join(format!("{client}.{kind}")));
                let own = (client != "none").then_some((own[0].as_path(), own[1].as_path()));
                let connecting = tls::Client::load(&trusted, own)?;
                let begun = std::time::Instant::now();
                wait::until(REPLACED_WITHIN, "the reason in the log", || async {
                    // With TLS 1.3 the client learns of its refusal only when it reads.
                    let _ = connecting.connect(protocol, &format!("127.0.0.1:{port}")).await;
                    let log = std::fs::read_to_string(&log)?;
                    let names_listener = |line: &str| {
                        line.contains(&format!("listener={listener}"))
                            || line.contains(&format!("\"listener\":\"{listener}\""))
                    };
                    Ok(log.lines().any(|line| names_listener(line) && line.contains(reason)).then_some(()))
                })
                .await
                .with_context(|| format!("{client} at {listener}"))?;

                // The first attempt also waits for the start of the node.
                ensure!(
                    refused == 0 || begun.elapsed() < Duration::from_secs(5),
                    "{client} at {listener} took long"
                );
                refused += 1;
            }
        }
        node.stop().await?;
        suite::keep_on_failure(place);
        figures::record("tls_refused", &json!({ "refused": refused }))
    });
}
