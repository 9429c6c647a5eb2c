//! Prometheus and Alertmanager on loopback with the files of `deploy/monitoring`, and a webhook that records
//! the alerts.
//!
//! Invariant: every address of the shipped files is replaced before a program reads them.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::task::JoinSet;

use crate::cluster::Cluster;
use crate::{http, suite, wait};

/// Variables with the paths of the two servers. `promtool` and `amtool` are beside them.
pub const PROMETHEUS: &str = "TENURE_PROMETHEUS";
pub const ALERTMANAGER: &str = "TENURE_ALERTMANAGER";

/// Value of the label `cluster` in the shipped `prometheus.yml`.
pub const CLUSTER: &str = "production";

/// Time from the start of a server to its first answer, or to its first scrapes, on a busy machine.
const STARTS_WITHIN: Duration = Duration::from_secs(60);

/// Pause between two queries, each of which starts a process.
const QUERY_PAUSE: Duration = Duration::from_secs(1);

/// Returns the path of a file or directory of `deploy/monitoring`.
pub fn shipped(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/monitoring").join(name)
}

/// Returns the files of a directory of `deploy/monitoring`, sorted by name.
pub fn shipped_files(directory: &str) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(shipped(directory))?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}

/// Returns the title and each query of every panel, for the cluster [`CLUSTER`].
pub fn panel_queries() -> Result<Vec<(String, String)>> {
    let mut queries = Vec::new();
    for file in shipped_files("dashboards")? {
        let dashboard: Value = serde_json::from_slice(&std::fs::read(&file)?)?;
        for panel in dashboard["panels"].as_array().context("a dashboard has panels")? {
            let title = format!("{} {}", dashboard["uid"], panel["title"]);
            for target in panel["targets"].as_array().with_context(|| format!("{title} has no query"))? {
                let query = target["expr"].as_str().with_context(|| format!("{title} has no query"))?;
                queries.push((title.clone(), query.replace("$cluster", CLUSTER)));
            }
        }
    }
    Ok(queries)
}

/// Returns a command for `promtool`.
pub fn promtool() -> Result<Command> {
    Ok(Command::new(program(PROMETHEUS)?.with_file_name("promtool")))
}

/// Returns a command for `amtool`.
pub fn amtool() -> Result<Command> {
    Ok(Command::new(program(ALERTMANAGER)?.with_file_name("amtool")))
}

/// Runs a command that must succeed, and returns its standard output.
pub async fn output(command: &mut Command) -> Result<String> {
    let finished = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    let (stdout, stderr) = (String::from_utf8(finished.stdout)?, String::from_utf8_lossy(&finished.stderr));
    ensure!(finished.status.success(), "{:?}: {stdout}{stderr}", command.as_std());
    Ok(stdout)
}

/// Returns the path of a server from the variable that names it.
fn program(variable: &str) -> Result<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).with_context(|| format!("{variable} is not set"))
}

/// Prometheus that scrapes one cluster, with its Alertmanager.
pub struct Prometheus {
    server: Server,
    pub alertmanager: Alertmanager,
}

impl Prometheus {
    /// Starts both servers on ports of the cluster's range, and waits until the rules have seen all nodes.
    /// `thresholds` has texts of `rules/thresholds.yml` with their replacements.
    pub async fn start(cluster: &Cluster, thresholds: &[(&str, String)]) -> Result<Self> {
        let alertmanager = Alertmanager::start(cluster.base_port() + 951).await?;

        let directory = tempfile::Builder::new().prefix("tenure-prometheus-").tempdir()?;
        let rules = directory.path().join("rules");
        std::fs::create_dir(&rules)?;
        for file in shipped_files("rules")? {
            std::fs::copy(&file, rules.join(file.file_name().context("a file has a name")?))?;
        }
        install("rules/thresholds.yml", directory.path(), thresholds)?;

        // The shipped file scrapes the example addresses of the manual.
        let addresses = [
            ("10.0.0.1:7180", cluster.http(1)),
            ("10.0.0.2:7180", cluster.http(2)),
            ("10.0.0.3:7180", cluster.http(3)),
            ("127.0.0.1:9093", alertmanager.server.port),
        ];
        let addresses = addresses.map(|(shipped, port)| (shipped, format!("127.0.0.1:{port}")));
        install("prometheus.yml", directory.path(), &addresses)?;

        let flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=data"];
        let server = Server::start(PROMETHEUS, &flags, directory, cluster.base_port() + 950).await?;
        let prometheus = Self { server, alertmanager };

        wait::until(STARTS_WITHIN, "the first scrapes", || async {
            tokio::time::sleep(QUERY_PAUSE).await;
            let samples =
                prometheus.query("sum by (cluster) (up) == 3 and cluster:tenure_quorum == 1").await?;
            Ok((!samples.is_empty()).then_some(()))
        })
        .await?;
        Ok(prometheus)
    }

    /// Fails if the evaluation of a rule has failed, which leaves its alert silent.
    pub fn check_rules(&self) -> Result<()> {
        let directory = self.server.directory.as_ref().context("the directory is taken only on drop")?;
        let log = std::fs::read_to_string(directory.path().join("server.log"))?;
        let failure = log.lines().find(|line| line.contains("Evaluating rule failed"));
        ensure!(failure.is_none(), "{failure:?}");
        Ok(())
    }

    /// Returns the present samples of a query, each with its labels in `metric`, and time and number in
    /// `value`.
    pub async fn query(&self, query: &str) -> Result<Vec<Value>> {
        let arguments = ["query", "instant", "--format=json", &self.server.url(), query];
        Ok(serde_json::from_str(&output(promtool()?.args(arguments)).await?)?)
    }
}

/// Alertmanager whose receivers all lead to one webhook.
pub struct Alertmanager {
    server: Server,
    deliveries: Arc<Mutex<Vec<Delivery>>>,
    _webhook: JoinSet<()>,
}

/// Firing alert that has reached a receiver.
#[derive(Clone, Debug)]
pub struct Delivery {
    pub receiver: String,
    pub alert: String,
    pub at: Instant,
}

impl Alertmanager {
    /// Starts Alertmanager at `port`, and the webhook that replaces the receivers of the shipped file.
    pub async fn start(port: u16) -> Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let directory = tempfile::Builder::new().prefix("tenure-alertmanager-").tempdir()?;
        let address = ("127.0.0.1:9095", listener.local_addr()?.to_string());
        install("alertmanager.yml", directory.path(), &[address])?;

        // The copy of Debian's build that xtask unpacks reads its templates from this link. Other builds
        // ignore it.
        let templates = program(ALERTMANAGER)?.with_file_name("../share/prometheus/alertmanager");
        symlink(templates, directory.path().join("templates"))?;

        let deliveries = Arc::<Mutex<Vec<Delivery>>>::default();
        let recorded = deliveries.clone();
        let mut webhook = JoinSet::new();
        webhook.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // Alertmanager repeats a notification that fails.
                let received = receive(stream).await.unwrap_or_default();
                recorded.lock().unwrap_or_else(PoisonError::into_inner).extend(received);
            }
        });

        // Without the last flag it listens for other Alertmanagers on all addresses.
        let flags = ["--config.file=alertmanager.yml", "--storage.path=data", "--cluster.listen-address="];
        let server = Server::start(ALERTMANAGER, &flags, directory, port).await?;
        Ok(Self { server, deliveries, _webhook: webhook })
    }

    pub fn deliveries(&self) -> Vec<Delivery> {
        self.deliveries.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Fires alerts with these labels, as Prometheus does.
    pub async fn fire(&self, labels: &[Value]) -> Result<()> {
        let alerts = labels.iter().map(|labels| serde_json::json!({ "labels": labels })).collect();
        let answer = http::post(self.server.port, "/api/v2/alerts", &alerts).await?;
        ensure!(answer.code == 200, "{}", answer.body);
        Ok(())
    }

    /// Waits until the labels of the inhibited alerts meet the condition.
    pub async fn wait_inhibited(&self, limit: Duration, condition: impl Fn(&[Value]) -> bool) -> Result<()> {
        let arguments =
            ["--alertmanager.url", &self.server.url(), "-o", "json", "alert", "query", "--inhibited"];
        wait::until(limit, "other inhibited alerts", || async {
            tokio::time::sleep(QUERY_PAUSE).await;
            let alerts: Vec<Value> = serde_json::from_str(&output(amtool()?.args(arguments)).await?)?;
            let labels: Vec<Value> = alerts.iter().map(|alert| alert["labels"].clone()).collect();
            ensure!(condition(&labels), "inhibited: {}", Value::from(labels));
            Ok(Some(()))
        })
        .await
    }
}

/// Answers one notification, and returns its firing alerts.
async fn receive(stream: TcpStream) -> Result<Vec<Delivery>> {
    let mut stream = BufReader::new(stream);

    // The head of an HTTP request ends with an empty line.
    let mut line = String::new();
    let mut length = 0;
    while line != "\r\n" {
        line.clear();
        ensure!(stream.read_line(&mut line).await? > 0, "the request has no body");
        if let Some(value) = line.strip_prefix("Content-Length:") {
            length = value.trim().parse()?;
        }
    }

    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    let notification: Value = serde_json::from_slice(&body)?;
    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await?;

    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let alerts = notification["alerts"].as_array().into_iter().flatten();
    let delivery = |alert: &Value| Delivery {
        receiver: text(&notification["receiver"]),
        alert: text(&alert["labels"]["alertname"]),
        at: Instant::now(),
    };
    Ok(alerts.filter(|alert| alert["status"] == "firing").map(delivery).collect())
}

/// Copies a shipped file into a directory, with texts replaced. Fails if the file lacks one of them.
fn install(name: &str, directory: &Path, replacements: &[(&str, String)]) -> Result<()> {
    let mut text = std::fs::read_to_string(shipped(name))?;
    for (old, new) in replacements {
        ensure!(text.contains(old), "{name} does not contain {old}");
        text = text.replace(old, new);
    }
    Ok(std::fs::write(directory.join(name), text)?)
}

/// Process of either server. It ends when this is dropped. Its directory, with `server.log`, is kept if the
/// test fails.
struct Server {
    port: u16,
    _process: Child,
    directory: Option<TempDir>,
}

impl Server {
    /// Starts the server that `variable` names in `directory`, and waits until it reports that it is ready.
    async fn start(variable: &str, flags: &[&str], directory: TempDir, port: u16) -> Result<Self> {
        let log = std::fs::File::create(directory.path().join("server.log"))?;
        let mut command = Command::new(program(variable)?);
        command.args(flags).arg(format!("--web.listen-address=127.0.0.1:{port}")).current_dir(&directory);
        let process = command.stdin(Stdio::null()).stderr(log).kill_on_drop(true).spawn()?;
        let server = Self { port, _process: process, directory: Some(directory) };

        wait::until(STARTS_WITHIN, variable, || async {
            Ok((http::code(port, "/-/ready").await? == 200).then_some(()))
        })
        .await?;
        Ok(server)
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(directory) = self.directory.take() {
            suite::keep_on_failure(directory);
        }
    }
}
