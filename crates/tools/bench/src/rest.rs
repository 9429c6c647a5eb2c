//! A client of Binance's signed requests that costs as little as one of gRPC. It talks to the exchange or to
//! an exchange port.

use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::Sha256;
use tests::wall_time::wall_ms;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A server with the key for it.
#[derive(Clone)]
pub(crate) struct Login {
    pub(crate) address: String,
    pub(crate) api_key: String,
    pub(crate) secret: String,
}

pub(crate) struct Connection {
    login: Login,
    stream: BufReader<TcpStream>,
}

impl Login {
    pub(crate) async fn connect(&self) -> Result<Connection> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        Ok(Connection { login: self.clone(), stream: BufReader::new(stream) })
    }
}

impl Connection {
    /// Sends a signed request, and returns its result.
    pub(crate) async fn send(&mut self, method: &str, path: &str, parameters: &str) -> Result<Value> {
        let Login { api_key, secret, .. } = &self.login;
        let query = format!("{parameters}&timestamp={}", wall_ms(SystemTime::now()));
        let signature =
            Hmac::<Sha256>::new_from_slice(secret.as_bytes())?.chain_update(&query).finalize().into_bytes();
        let signature = hex::encode(signature);
        let request = format!(
            "{method} /api/v3/{path}?{query}&signature={signature} HTTP/1.1\r\nx-mbx-apikey: {api_key}\r\n\r\n"
        );
        self.stream.write_all(request.as_bytes()).await?;

        // The head ends with an empty line.
        let mut head = String::new();
        while self.stream.read_line(&mut head).await? > "\r\n".len() {}
        let length =
            head.lines().find_map(|line| line.strip_prefix("content-length: ")).context("no answer")?;
        let mut body = vec![0; length.parse()?];
        self.stream.read_exact(&mut body).await?;

        ensure!(head.starts_with("HTTP/1.1 200"), "{method} {path}: {}", String::from_utf8_lossy(&body));
        Ok(serde_json::from_slice(&body)?)
    }
}
