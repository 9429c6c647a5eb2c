//! One Redis that syncs every write as a system under test, and the client of the Redis protocol.

use std::path::Path;

use anyhow::{Context, Result, bail};
use tests::ports::Ports;
use tests::redis_server::RedisServer;
use tests::resp::{self, Connection, Value};

use super::scenario::Operation;
use super::{key, value};

pub(super) struct Redis {
    pub(super) pid: u32,
    _server: RedisServer,
    ports: Ports,
}

impl Redis {
    /// Starts the server that lies beside `cli`.
    pub(super) async fn start(cli: &Path, directory: &Path) -> Result<Self> {
        let ports = Ports::claim()?;
        let directory = directory.canonicalize()?;
        let options =
            ["--appendonly", "yes", "--appendfsync", "always", "--dir", &directory.to_string_lossy()];
        let server = RedisServer::start_at(cli, port(&ports), &options).await?;

        let info = resp::ask(port(&ports), &["INFO", "server"]).await?;
        let pid = info.text()?.lines().find_map(|line| line.strip_prefix("process_id:"));
        Ok(Self { pid: pid.context("Redis reports no process id")?.parse()?, _server: server, ports })
    }

    pub(super) fn port(&self) -> u16 {
        port(&self.ports)
    }
}

fn port(ports: &Ports) -> u16 {
    ports.base + 179
}

pub(super) struct RedisClient {
    connection: Connection,
    key: String,
    value: String,
}

impl RedisClient {
    /// Connects, and sets the client's key.
    pub(super) async fn open(port: u16, client: usize) -> Result<Self> {
        let key = format!("key-{}", key(client));
        let mut client = Self { connection: Connection::open(port).await?, key, value: value() };
        client.call(Operation::Write).await?;
        Ok(client)
    }

    pub(super) async fn call(&mut self, operation: Operation) -> Result<()> {
        let reply = match operation {
            Operation::Write => self.connection.call(&["SET", &self.key, &self.value]).await?,
            Operation::Read => self.connection.call(&["GET", &self.key]).await?,
        };
        match (operation, &reply) {
            (Operation::Write, reply) if reply.is_ok() => Ok(()),
            (Operation::Read, Value::Bulk(bytes)) if bytes == self.value.as_bytes() => Ok(()),
            _ => bail!("unexpected reply to {operation:?} of {}: {reply:?}", self.key),
        }
    }
}
