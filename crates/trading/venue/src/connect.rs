//! Connections to an exchange. This crate opens no sockets: the binary passes in a [`Connect`], and tests
//! pass in one that leads to the simulated exchange.
//!
//! If no connection opens, the request was certainly not sent. An [`Endpoint`] is the configured address of
//! an exchange. It never has a user, a path or a query.

use std::fmt;
use std::io;
use std::str::FromStr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use hyper::Uri;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::sleep;

/// A connection to an exchange, encrypted if the endpoint demands it.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for T {}

/// Opens connections. The implementation sets TCP_NODELAY and checks certificates.
pub trait Connect: Send + Sync + 'static {
    fn connect(&self, to: Endpoint) -> BoxFuture<'static, io::Result<Box<dyn Socket>>>;
}

/// Returns the first connection that opens. Each attempt starts when an earlier one has failed, or at the
/// latest `delay` after the one before it. The error has the causes of all.
pub async fn first_to_connect<T>(
    attempts: Vec<impl Future<Output = io::Result<T>>>,
    delay: Duration,
) -> io::Result<T> {
    let mut queued = attempts.into_iter();
    let mut running = FuturesUnordered::new();
    let mut causes = Vec::new();

    loop {
        // Each turn starts one more attempt. The earlier ones keep running.
        running.extend(queued.next());
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some(Ok(connection)) => return Ok(connection),
                Some(Err(error)) => causes.push(error.to_string()),
                None => break,
            },
            () = sleep(delay), if queued.len() > 0 => {}
        }
    }

    causes.dedup();
    Err(io::Error::other(causes.join("; ")))
}

/// The address of an exchange: `https://HOST[:PORT]`, or `http://…` for a simulated one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    pub host: String,
    pub port: u16,
    pub is_encrypted: bool,
}

/// The error for a text that is not the address of an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be https://HOST[:PORT] or http://HOST[:PORT], without user, path or query")]
pub struct InvalidEndpoint;

impl Endpoint {
    /// Whether the host is this machine, so that nothing crosses a network.
    pub fn is_loopback(&self) -> bool {
        let address = self.host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
        self.host == "localhost" || address.is_ok_and(|address| address.is_loopback())
    }
}

impl FromStr for Endpoint {
    type Err = InvalidEndpoint;

    fn from_str(text: &str) -> Result<Self, InvalidEndpoint> {
        let uri: Uri = text.parse().map_err(|_| InvalidEndpoint)?;
        let is_encrypted = match uri.scheme_str() {
            Some("https") => true,
            Some("http") => false,
            _ => return Err(InvalidEndpoint),
        };

        let authority = uri.authority().ok_or(InvalidEndpoint)?.as_str();
        let host = uri.host().ok_or(InvalidEndpoint)?;
        let has_path = uri.path() != "/" || uri.query().is_some();
        let has_user = authority.contains('@');
        if host.is_empty() || has_path || has_user {
            return Err(InvalidEndpoint);
        }

        // `Uri` reports a port above 65,535 as none. The default applies only if the text really has no port.
        let default_port = if is_encrypted { 443 } else { 80 };
        let port = match uri.port_u16() {
            Some(port) => port,
            None if authority.trim_end_matches(':') == host => default_port,
            None => return Err(InvalidEndpoint),
        };

        Ok(Self { host: host.to_owned(), port, is_encrypted })
    }
}

/// Formats as `HOST:PORT`, which the `Host` header and a resolver accept.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_takes_only_scheme_and_host() {
        let endpoint =
            |text: &str| text.parse::<Endpoint>().map(|parsed| (parsed.to_string(), parsed.is_encrypted));
        assert_eq!(endpoint("https://api.binance.com"), Ok(("api.binance.com:443".into(), true)));
        assert_eq!(endpoint("http://127.0.0.1:7900/"), Ok(("127.0.0.1:7900".into(), false)));
        for wrong in
            ["", "api.binance.com", "ws://a", "https://", "https://a/api", "https://u:p@a", "https://a?b"]
        {
            assert_eq!(endpoint(wrong), Err(InvalidEndpoint), "{wrong}");
        }
    }

    #[test]
    fn port_out_of_range_is_refused() {
        assert_eq!("https://host:65536".parse::<Endpoint>(), Err(InvalidEndpoint));
        assert_eq!("https://host:65535".parse::<Endpoint>().map(|endpoint| endpoint.port), Ok(65_535));
    }
}
