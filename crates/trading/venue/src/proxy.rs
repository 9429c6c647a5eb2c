//! A tunnel through an HTTP proxy, by the method `CONNECT`.
//!
//! TLS runs inside the tunnel, so the proxy sees neither keys nor orders. A refusal by the proxy is a failed
//! connection, never an answer of the exchange.

use std::io;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::connect::{Endpoint, Socket};
use crate::limits::PROXY_REPLY_BYTES_MAX;

/// Turns a connection to a proxy into one to the endpoint. `login` is `USER:PASSWORD`, for basic
/// authentication.
pub async fn tunnel(proxy: &mut impl Socket, to: &Endpoint, login: Option<&str>) -> io::Result<()> {
    let login = login.map(|login| format!("Proxy-Authorization: Basic {}\r\n", STANDARD.encode(login)));
    let request = format!("CONNECT {to} HTTP/1.1\r\nHost: {to}\r\n{}\r\n", login.unwrap_or_default());
    proxy.write_all(request.as_bytes()).await?;

    let head = read_head(proxy).await?;
    match status_code(&String::from_utf8_lossy(&head)) {
        Some(200..=299) => Ok(()),
        Some(407) => Err(io::Error::other("it answered HTTP 407; set or correct proxy_login")),
        Some(status) => Err(io::Error::other(format!("it refused the tunnel with HTTP {status}"))),
        None => Err(io::Error::other("its answer is not HTTP")),
    }
}

/// Reads the status line and the headers of the proxy's answer. Reads byte by byte, because whatever follows
/// belongs to the tunnel.
async fn read_head(proxy: &mut impl Socket) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        if head.len() == PROXY_REPLY_BYTES_MAX {
            return Err(io::Error::other(format!(
                "its answer exceeds the limit of {PROXY_REPLY_BYTES_MAX} bytes"
            )));
        }
        head.push(proxy.read_u8().await?);
    }
    Ok(head)
}

/// Returns the code in a status line such as `HTTP/1.1 200 OK`.
fn status_code(head: &str) -> Option<u16> {
    head.strip_prefix("HTTP/")?.split_whitespace().nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Opens a tunnel through a proxy that gives this answer. Returns the request that the proxy got, or the
    /// error of the tunnel.
    async fn request(answer: &str, login: Option<&str>) -> Result<String, String> {
        let (mut near, mut far) = tokio::io::duplex(2 * PROXY_REPLY_BYTES_MAX);
        far.write_all(answer.as_bytes()).await.unwrap();
        tunnel(&mut near, &"https://sim".parse().unwrap(), login).await.map_err(|error| error.to_string())?;
        drop(near);
        let mut request = String::new();
        far.read_to_string(&mut request).await.unwrap();
        Ok(request)
    }

    #[tokio::test]
    async fn request_names_endpoint_and_login() {
        assert_eq!(
            request("HTTP/1.0 200 OK\r\n\r\n", Some("a:b")).await.unwrap(),
            "CONNECT sim:443 HTTP/1.1\r\nHost: sim:443\r\nProxy-Authorization: Basic YTpi\r\n\r\n"
        );
    }

    #[tokio::test]
    async fn refusal_names_its_cause() {
        for (line, cause) in
            [("HTTP/1.1 403 No", "403"), ("HTTP/1.1 407", "proxy_login"), ("SSH 200", "not HTTP")]
        {
            let error = request(&format!("{line}\r\n\r\n"), None).await.unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[tokio::test]
    async fn answer_is_limited() {
        // A success, padded with spaces to this size. The last 4 bytes are the empty line that ends it.
        let answer = |bytes: usize| format!("{:1$}\r\n\r\n", "HTTP/1.1 200 OK", bytes - 4);
        assert!(request(&answer(PROXY_REPLY_BYTES_MAX), None).await.is_ok());
        assert!(request(&answer(PROXY_REPLY_BYTES_MAX + 1), None).await.unwrap_err().contains("limit"));
    }
}
