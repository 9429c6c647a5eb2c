//! A node under systemd (`Type=notify`), played by a socket of the test: it reports readiness, role, signs of
//! life and stop.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::fs::{CWD, FileType, Mode, mknodat};
use rustix::process::Signal;
use tests::cli::Cli;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::{gateway, grpc, http, process, suite, wait};
use tokio::net::{TcpStream, UnixDatagram};
use tokio::process::Command;
use tokio::time::timeout;

/// Time for a change of the node to be reported, on a busy machine.
const REPORTED_WITHIN: Duration = Duration::from_secs(30);

/// Timeout of systemd's watchdog in these tests. A node that works sends a sign each second.
const WATCHDOG: Duration = Duration::from_secs(3);

/// Stands in for systemd, and receives the node's reports.
struct Supervisor {
    socket: UnixDatagram,
    path: PathBuf,
}

impl Supervisor {
    fn listen(directory: &Path) -> Result<Self> {
        let path = directory.join("notify");
        Ok(Self { socket: UnixDatagram::bind(&path)?, path })
    }

    fn environment(&self) -> Vec<(OsString, OsString)> {
        vec![
            ("NOTIFY_SOCKET".into(), self.path.clone().into()),
            ("WATCHDOG_USEC".into(), WATCHDOG.as_micros().to_string().into()),
        ]
    }

    async fn next(&self) -> Result<String> {
        let mut message = vec![0; 4096];
        let length = self.socket.recv(&mut message).await?;
        message.truncate(length);
        Ok(String::from_utf8(message)?)
    }

    /// Waits for a message with this text, and returns the messages before it.
    async fn until(&self, text: &str) -> Result<Vec<String>> {
        let mut before = Vec::new();
        let found = timeout(REPORTED_WITHIN, async {
            loop {
                match self.next().await? {
                    message if message.contains(text) => return anyhow::Ok(()),
                    message => before.push(message),
                }
            }
        });
        found.await.with_context(|| format!("no {text:?} after {before:?}"))??;
        Ok(before)
    }
}

#[test]
fn node_reports_readiness_and_role() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let systemd = Supervisor::listen(directory.path())?;
        let mut file = NodeFile::numbered(1, directory.path(), ports.base);
        file.environment = systemd.environment();
        let node = file.launch()?;

        let before = systemd.until("READY=1\nSTATUS=waiting for tenure init").await?;
        ensure!(before.iter().any(|message| message.contains("STATUS=recovering")), "{before:?}");
        // Each port must answer at once, without another attempt.
        let file = &node.file;
        ensure!(http::code(file.http_port(), "/livez").await? == 200, "/livez");
        grpc::cluster(file.first_port)?.status(wire::v1::StatusRequest::default()).await?;
        for port in [file.first_port + 1, file.redis_port(), file.sentinel_port()] {
            TcpStream::connect(("127.0.0.1", port)).await.with_context(|| format!("port {port}"))?;
        }

        let cli = Cli::new(&[file.api()]);
        cli.json(&["init"]).await?;
        systemd.until("STATUS=leader, term ").await?;
        systemd.until("WATCHDOG=1").await?;
        process::signal(node.pid()?, Signal::TERM)?;
        systemd.until("STOPPING=1").await?;
        node.stop().await?;
        Ok(())
    });
}

/// The recovery of a node hangs. It must send systemd nothing more, so that the timeout of the start ends it.
#[test]
fn frozen_recovery_gets_no_more_time() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let systemd = Supervisor::listen(directory.path())?;
        let data = directory.path().join("node1");
        // Opening this file waits for a writer, as for a disk that hangs.
        std::fs::create_dir_all(data.join("sled"))?;
        mknodat(CWD, data.join("sled/conf"), FileType::Fifo, Mode::RUSR | Mode::WUSR, 0)?;
        let mut file = NodeFile::new(1, data, ports.base + 101);
        file.environment = systemd.environment();
        let mut node = file.launch()?;

        systemd.until("STATUS=recovering").await?;

        // A report of progress would extend the timeout of the start. This time covers several checks of the
        // progress.
        let more = timeout(Duration::from_secs(7), systemd.next()).await;
        ensure!(more.is_err(), "a frozen node reported {more:?}");
        ensure!(!node.has_ended()?, "the node ended");
        Ok(())
    });
}

#[test]
fn hanging_main_thread_sends_no_signs_of_life() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let systemd = Supervisor::listen(directory.path())?;
        let (data, crash) = (directory.path().join("data"), directory.path().join("crash"));
        let base_port = ports.base.to_string();
        let mut dev = Command::new(suite::binary());
        dev.args(["dev", "--nodes", "1", "--no-restart", "--base-port", &base_port, "--data"]).arg(data);
        dev.envs(systemd.environment()).env("TENURE_TEST_CRASH", &crash);
        dev.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        let mut dev = dev.spawn()?;

        systemd.until("STATUS=leader, term ").await?;
        let cli = Cli::new(&[format!("127.0.0.1:{}", ports.base + 101)]);
        let token = wait::until(REPORTED_WITHIN, "a lease and a reconciled account", || async {
            ensure!(cli.json(&["status"]).await?["accounts"][0]["reconciled"] == true, "not reconciled");
            let lease = ["lease", "acquire", "manual", "--holder", "test", "--ttl", "2h"];
            Ok(cli.json(&lease).await?["token"].as_u64())
        });
        let order = gateway::market_order("first", token.await?);
        systemd.until("WATCHDOG=1").await?;

        // The node hangs when its next order reaches the step `recorded`.
        std::fs::write(&crash, "hang recorded")?;
        http::post(ports.base + 180, "/api/v1/orders", &order).await?;
        wait::until(REPORTED_WITHIN, "a pause longer than the watchdog's timeout", || async {
            Ok(timeout(WATCHDOG, systemd.next()).await.is_err().then_some(()))
        })
        .await?;
        ensure!(dev.try_wait()?.is_none(), "the node ended before systemd could notice");
        Ok(())
    });
}
