//! The requests that a cluster answers without a login, for each way to install one. The config files that
//! Tenure ships keep every setting but their addresses and paths.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tests::authority::Authority;
use tests::cli::Cli;
use tests::node::{self, Node, NodeFile};
use tests::ports::Ports;
use tests::resp::Connection;
use tests::setup_folder::{LISTENERS, SetupFolder};
use tests::{suite, wait};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::access::routes;

/// The requests that get an answer without a login, on all five ports. The role of Ansible runs the commands
/// of set-up, and writes no config file itself. `N` is the number of a node.
const OPEN: &str = "\
set-up, Ansible:                 /api/v1/access
cluster/nodeN.toml:              /active /api/v1/access /leader /livez /metrics /readyz
deploy/compose/nodeN.toml:       /active /api/v1/access /leader /livez /metrics /readyz
deploy/kubernetes/tenure-N.toml: /active /api/v1/access /leader /livez /metrics /readyz
";

/// The routes that a load balancer, a supervisor and Prometheus use.
const PROBES: [&str; 5] = ["/livez", "/readyz", "/leader", "/active", "/metrics"];

const PASSWORD: &str = "a-long-password";

const SERVES_WITHIN: Duration = Duration::from_secs(30);

/// A client of one node that knows the CA, and has no login.
struct Stranger {
    cli: Cli,
    client: tls::Client,
    peer_port: u16,
    redis_port: u16,
    sentinel_port: u16,
    http_port: u16,
}

#[test]
fn stranger_gets_only_health_checks_and_metrics() {
    suite::parallel(async {
        let mut table = String::new();
        for (installation, _) in OPEN.lines().filter_map(|row| row.split_once(':')) {
            let open = match installation.ends_with(".toml") {
                true => try_shipped_files(installation).await,
                false => try_set_up().await,
            };
            table += &format!("{:33}{}\n", format!("{installation}:"), open.context(installation)?.join(" "));
        }
        ensure!(table == OPEN, "{table}");
        Ok(())
    });
}

async fn try_set_up() -> Result<Vec<String>> {
    let mut folder = SetupFolder::new(&suite::binary())?;
    folder.create_installed().await?;

    let authority = folder.home.join("desk/operator/authority.crt");
    let [_, peer_port, sentinel_port, redis_port, http_port] =
        LISTENERS.map(|(_, offset)| folder.ports.base + offset);
    let (cli, client) = (folder.cli().with_authority(&authority), tls::Client::load(&authority, None)?);
    Stranger { cli, client, peer_port, redis_port, sentinel_port, http_port }.open_requests().await
}

async fn try_shipped_files(pattern: &str) -> Result<Vec<String>> {
    let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
    let (nodes, authority) = start(pattern, directory.path(), ports.base).await?;
    let cli = Cli::of_nodes(&nodes).with_authority(&authority.certificate());

    // `init` changes nothing until every node answers.
    let founded = wait::until(SERVES_WITHIN, "init", async || cli.json(&["init"]).await.map(Some)).await?;
    let admin = cli.clone().with_token(founded["admin_token"].as_str().context("the admin's token")?);
    wait::until(SERVES_WITHIN, "a healthy cluster", async || {
        Ok((admin.run(&["check", "health"]).await?.code == 0).then_some(()))
    })
    .await?;
    back_up_as_the_containers_do(&admin, &cli, &authority, directory.path()).await?;

    let file = &nodes[0].file;
    ensure!(file.data.metadata()?.mode() & 0o007 == 0, "others can enter {:?}", file.data);
    let client = authority.client()?;
    let mut owner = Connection::open_secured(file.redis_port(), &client).await?;
    owner.ask(&["AUTH", PASSWORD]).await?;
    owner.ask(&["SET", "a", "1"]).await?;

    let stranger = Stranger {
        cli,
        client,
        peer_port: file.peer_port(),
        redis_port: file.redis_port(),
        sentinel_port: file.sentinel_port(),
        http_port: file.http_port(),
    };
    stranger.open_requests().await
}

async fn back_up_as_the_containers_do(
    admin: &Cli,
    cli: &Cli,
    authority: &Authority,
    home: &Path,
) -> Result<()> {
    admin.json(&["user", "add", "backup", "--role", "backup"]).await?;
    authority.client_of("backup").await?;

    let (login, home) = (authority.0.join("users/backup"), home.display());
    let line =
        format!("backup run {home}/backups --tls-certificate {0}.crt --tls-key {0}.key", login.display());
    let line = Vec::from_iter(line.split(' '));
    wait::until(SERVES_WITHIN, "a backup", async || cli.json(&line).await.map(Some)).await.map(drop)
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

impl Stranger {
    /// Returns the requests that are not refused for lack of a login, sorted.
    async fn open_requests(&self) -> Result<Vec<String>> {
        let mut open = Vec::new();

        let backups = tempfile::tempdir()?;
        let backup = format!("backup run {}", backups.path().display());
        for command in ["status", "lease list", "user add eve --role admin", &backup] {
            let ran = self.cli.run_json(&Vec::from_iter(command.split(' '))).await?;
            open.extend(ran.expect(4, "LOGIN_REQUIRED").is_err().then(|| command.to_owned()));
        }

        // The description of the API shows nothing of this cluster.
        let mut requests = routes();
        requests.retain(|(_, path)| path.starts_with("/api/") && !path.contains("openapi"));
        requests.extend(PROBES.map(|path| ("GET", path)));
        for (verb, path) in requests {
            let status = self.http_status(verb, &path.replace(['{', '}', '*'], "")).await?;
            open.extend((status != "401").then(|| path.to_string()));
        }

        let asks_for_master = ["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"];
        for (port, request) in [(self.redis_port, ["SET", "a", "1"]), (self.sentinel_port, asks_for_master)] {
            let reply = Connection::open_secured(port, &self.client).await?.call(&request).await?;
            let is_refused = reply.error().is_some_and(|error| error.starts_with("NOAUTH"));
            open.extend((!is_refused).then(|| request[0].to_owned()));
        }

        open.extend(self.hears_peer_port().await.then(|| "peers".to_owned()));
        open.sort();
        Ok(open)
    }

    async fn http_status(&self, verb: &str, path: &str) -> Result<String> {
        let address = format!("127.0.0.1:{}", self.http_port);
        let mut stream = self.client.connect(tls::Protocol::Http, &address).await?;
        let head = "Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: 2";
        stream.write_all(format!("{verb} {path} HTTP/1.1\r\n{head}\r\n\r\n{{}}").as_bytes()).await?;

        let mut line = String::new();
        BufReader::new(stream).read_line(&mut line).await?;
        Ok(line.split(' ').nth(1).context("a status line")?.to_owned())
    }

    /// Returns whether the port sends the settings with which a server of gRPC begins.
    async fn hears_peer_port(&self) -> bool {
        match self.client.connect(tls::Protocol::Peer, &format!("127.0.0.1:{}", self.peer_port)).await {
            Ok(mut stream) => stream.read_u8().await.is_ok(),
            Err(_) => false,
        }
    }
}
