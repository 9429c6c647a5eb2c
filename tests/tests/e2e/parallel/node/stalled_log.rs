//! A node whose log and whose reports to systemd nobody reads serves its clients, counts the dropped lines,
//! and stops on SIGTERM.

use std::os::unix::net::UnixDatagram;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::process::Signal;
use tests::cli::Cli;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::{http, process, resp, suite, wait};
use tokio::process::Command;
use tokio::time::timeout;

const WITHIN: Duration = Duration::from_secs(60);

#[test]
fn stalled_readers_block_nothing() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let file = NodeFile::numbered(1, directory.path(), ports.base);
        let systemd = directory.path().join("notify");
        let _unread = UnixDatagram::bind(&systemd)?;

        // The socket's queue is filled, so that the node's reports would block. Each sender has a buffer of
        // its own too, so each message comes from a new one.
        let fits = || {
            let sender = UnixDatagram::unbound()?;
            sender.set_nonblocking(true).and_then(|()| sender.send_to(b"", &systemd))
        };
        while fits().is_ok() {}

        let mut command = Command::new(&file.binary);
        command
            .arg("node")
            .arg("--config")
            .arg(file.write()?)
            .env("TENURE_LOG", "trace")
            .env("NOTIFY_SOCKET", &systemd);
        let mut node = command.stdin(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
        let _unread = node.stderr.take();

        let cli = Cli::new(&[file.api()]);
        wait::until(WITHIN, "a cluster", || async { cli.json(&["init"]).await.map(Some) }).await?;

        // Writes at the level `trace` fill the pipe of standard error.
        wait::until(WITHIN, "dropped lines", || async {
            resp::ask(file.redis_port(), &["INCR", "writes"]).await?.integer()?;
            let metrics = http::get(file.http_port(), "/metrics").await?.body;
            Ok((http::metric(&metrics, "tenure_log_lines_dropped_total")? > 0).then_some(()))
        })
        .await?;
        cli.json(&["lease", "acquire", "desk", "--holder", "bot", "--ttl", "1m"]).await?;

        process::signal(node.id().context("the node has ended")?, Signal::TERM)?;
        let status = timeout(WITHIN, node.wait()).await.context("no end after SIGTERM")??;
        ensure!(status.success(), "{status}");
        Ok(())
    });
}
