//! Unmodified redis-server, with which replies and clients are compared.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use tempfile::TempDir;
use tokio::net::UnixStream;

use crate::resp::Connection;
use crate::wait;

const STARTS_WITHIN: Duration = Duration::from_secs(10);

/// Server with a socket in its own directory. It saves only when it is asked to, and ends when this is
/// dropped.
pub struct RedisServer {
    command: Command,
    child: Child,
    directory: TempDir,
}

impl RedisServer {
    /// Starts a server. `cli` is the path of redis-cli. Debian's package has the server beside it under
    /// another name, and the name under which it is started makes it a server.
    pub async fn start(cli: &Path) -> Result<Self> {
        Self::start_at(cli, 0, &[]).await
    }

    /// Starts a server that also listens on a port, with further options.
    pub async fn start_at(cli: &Path, port: u16, options: &[&str]) -> Result<Self> {
        let directory = tempfile::Builder::new().prefix("tenure-redis-").tempdir()?;

        let mut command = Command::new(cli.with_file_name("redis-check-rdb"));
        command.arg0("redis-server").args(["--bind", "127.0.0.1", "--save", "", "--appendonly", "no"]);
        command.arg("--port").arg(port.to_string()).args(options);
        command.arg("--unixsocket").arg(directory.path().join("socket"));
        command.current_dir(directory.path()).stdin(Stdio::null()).stdout(Stdio::null());

        let child = command.spawn().context("redis-server cannot be started")?;
        let server = Self { command, child, directory };
        server.wait_until_listening().await?;
        Ok(server)
    }

    /// Kills the server and starts it again. It loses all that it has not saved.
    pub async fn crash(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        self.child = self.command.spawn().context("redis-server cannot be started again")?;
        self.wait_until_listening().await
    }

    async fn wait_until_listening(&self) -> Result<()> {
        wait::until(STARTS_WITHIN, "the redis-server", || async { Ok(self.connect().await.ok().map(drop)) })
            .await
    }

    pub fn socket(&self) -> PathBuf {
        self.directory.path().join("socket")
    }

    pub async fn connect(&self) -> Result<Connection<UnixStream>> {
        Ok(Connection::on(UnixStream::connect(self.socket()).await?))
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
