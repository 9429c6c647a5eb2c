//! What a client without a login can do in a cluster from the config files that Tenure ships. They keep every
//! setting but their addresses and paths. `setup.rs` tries the files of set-up, which Ansible installs too.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::authority::Authority;
use tests::cli::Cli;
use tests::node::{self, Node, NodeFile};
use tests::ports::Ports;
use tests::resp::Connection;
use tests::{suite, wait};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::access::routes;

/// The config files of each way to install, with `N` for the number of the node.
const INSTALLATIONS: [&str; 3] =
    ["cluster/nodeN.toml", "deploy/compose/nodeN.toml", "deploy/kubernetes/tenure-N.toml"];

const PASSWORD: &str = "a-long-password";

/// The routes that a load balancer, a supervisor and Prometheus need.
const OPEN_ROUTES: [&str; 5] = ["/livez", "/readyz", "/leader", "/active", "/metrics"];

const SERVES_WITHIN: Duration = Duration::from_secs(30);

#[test]
fn stranger_gets_only_health_checks_and_metrics() {
    suite::parallel(async {
        for files in INSTALLATIONS {
            check_installation(files).await.with_context(|| files)?;
        }
        Ok(())
    });
}

async fn check_installation(pattern: &str) -> Result<()> {
    let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
    let (nodes, authority) = start(pattern, directory.path(), ports.base).await?;
    let stranger = Cli::of_nodes(&nodes).with_authority(&authority.certificate());

    // `init` changes nothing until every node answers.
    let founded =
        wait::until(SERVES_WITHIN, "init", async || stranger.json(&["init"]).await.map(Some)).await?;
    let admin = stranger.clone().with_token(founded["admin_token"].as_str().context("the admin's token")?);
    wait::until(SERVES_WITHIN, "a healthy cluster", async || {
        Ok((admin.run(&["check", "health"]).await?.code == 0).then_some(()))
    })
    .await?;

    let backups = directory.path().join("backups").display().to_string();
    for command in ["status", "lease list", "user add eve --role admin", &format!("backup run {backups}")] {
        stranger.run_json(&Vec::from_iter(command.split(' '))).await?.expect(4, "LOGIN_REQUIRED")?;
    }

    let client = authority.client()?;
    for Node { file, .. } in &nodes {
        check_http(file.http_port(), &client).await?;
        check_redis(file, &client).await?;
        ensure!(file.data.metadata()?.mode() & 0o007 == 0, "others can enter {:?}", file.data);
    }
    Ok(())
}

async fn start(pattern: &str, directory: &Path, base_port: u16) -> Result<(Vec<Node>, Authority)> {
    let mut files = NodeFile::three(directory, base_port);
    files.iter().try_for_each(|file| file.write().map(drop))?;
    let authority = Authority::create(directory.join("authority"), &files).await?;
    let password = directory.join("redis.password");
    node::write_secret(&password, PASSWORD)?;

    for file in &mut files {
        let shipped =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(pattern.replace('N', &file.id.to_string()));
        let mut settings: toml::Table = std::fs::read_to_string(shipped)?.parse()?;
        settings.retain(|section, _| !["node", "listen", "advertise", "log"].contains(&section));

        let secrets = authority.0.join(format!("node{}", file.id));
        for (section, key, path) in [
            ("tls", "certificate", secrets.join("node.crt")),
            ("tls", "key", secrets.join("node.key")),
            ("tls", "authority", secrets.join("authority.crt")),
            ("redis", "password_file", password.clone()),
            ("sentinel", "password_file", password.clone()),
        ] {
            settings[section][key] = path.display().to_string().into();
        }
        file.settings += &settings.to_string();

        // An operator makes the directory of a mounted disk, or a container engine that of a volume.
        std::fs::create_dir(&file.data)?;
    }
    Ok((files.into_iter().map(NodeFile::launch).collect::<Result<_>>()?, authority))
}

async fn check_http(port: u16, client: &tls::Client) -> Result<()> {
    let status_of = async |verb: &str, path: &str| -> Result<String> {
        let mut stream = client.connect(tls::Protocol::Http, &format!("127.0.0.1:{port}")).await?;
        let head = "Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: 2";
        stream.write_all(format!("{verb} {path} HTTP/1.1\r\n{head}\r\n\r\n{{}}").as_bytes()).await?;

        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await?;
        Ok(line.split(' ').nth(1).context("a status line")?.to_owned())
    };

    for path in OPEN_ROUTES {
        ensure!(["200", "503"].contains(&&*status_of("GET", path).await?), "{path} is closed");
    }

    // One describes the API, and the other tells a client that it has to log in.
    let has_data =
        |path: &str| path.starts_with("/api/") && !path.contains("openapi") && path != "/api/v1/access";
    for (verb, path) in routes().into_iter().filter(|(_, path)| has_data(path)) {
        let status = status_of(verb, &path.replace(['{', '}', '*'], "")).await?;
        ensure!(status == "401", "{verb} {path} answers {status}");
    }
    Ok(())
}

/// The password must open the keys, and nothing else does.
async fn check_redis(file: &NodeFile, client: &tls::Client) -> Result<()> {
    let asks_for_master = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];
    for (port, request) in [(file.redis_port(), ["SET", "a", "1"]), (file.sentinel_port(), asks_for_master)] {
        let mut connection = Connection::open_secured(port, client).await?;
        let refused = connection.call(&request).await?;
        ensure!(refused.error().is_some_and(|error| error.starts_with("NOAUTH")), "{refused:?}");

        connection.ask(&["AUTH", PASSWORD]).await?;
        connection.ask(&request).await?;
    }
    Ok(())
}
