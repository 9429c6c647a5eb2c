//! Names the cause when a command without TLS fails at nodes that accept only TLS. The broken connection
//! itself does not show it.
//!
//! It changes the texts of the error, never its exit code or reason code.

use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::Error;
use cli_common::failure::{Exit, Failure};
use tenure_client::UNIX;

/// Timeout for the connection to a node and for its first byte.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(300);

/// First bytes of every HTTP/2 connection.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// First byte of a TLS alert. An HTTP/2 server begins with a short frame, whose first byte is 0.
const ALERT: u8 = 0x15;

/// Adds the cause to an error of a command that used no TLS. Keeps the error if a node answers without TLS:
/// it has another cause then.
pub fn explain(error: Error, endpoints: &[String]) -> Error {
    let Some(failure) = error.downcast_ref::<Failure>() else { return error };
    // A node that has refused the request has understood it.
    if !matches!(failure.exit, Exit::Error | Exit::NoQuorum | Exit::Unknown) {
        return error;
    }

    // A node that requires TLS answers a plain connection with an alert. Silent nodes are ignored.
    let answers: Vec<(&String, u8)> =
        endpoints.iter().filter_map(|address| Some((address, first_byte(address).ok()?))).collect();
    let Some((address, _)) = answers.first() else { return error };
    if answers.iter().any(|(_, byte)| *byte != ALERT) {
        return error;
    }
    let message = format!("{address} accepts only connections with TLS ({})", failure.message);
    let next = "set TENURE_TLS_AUTHORITY to the path of authority.crt, the certificate of the cluster's CA";
    Failure { message, next: next.into(), ..failure.clone() }.into()
}

/// Returns the first byte of a node's answer to a connection without TLS.
fn first_byte(address: &str) -> io::Result<u8> {
    if let Some(path) = address.strip_prefix(UNIX) {
        let socket = UnixStream::connect(path)?;
        socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        return answer(socket);
    }
    let address = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
    let socket = TcpStream::connect_timeout(&address, ANSWER_TIMEOUT)?;
    socket.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    answer(socket)
}

fn answer(mut socket: impl Read + Write) -> io::Result<u8> {
    socket.write_all(PREFACE)?;
    let mut first = [0];
    socket.read_exact(&mut first)?;
    Ok(first[0])
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    const TLS: &[u8] = &[ALERT, 3, 3, 0, 2, 2, 50];
    const NO_TLS: &[u8] = &[0, 0, 0, 4, 0, 0, 0, 0, 0];

    /// Returns the addresses of nodes that answer with these bytes, and the error that is shown.
    fn explained(answers: &[&'static [u8]]) -> (Vec<String>, Failure) {
        let (mut endpoints, mut nodes) = (Vec::new(), Vec::new());
        for answer in answers.iter().copied() {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            endpoints.push(listener.local_addr().unwrap().to_string());
            nodes.push(std::thread::spawn(move || {
                let (mut socket, _) = listener.accept().unwrap();
                socket.read_exact(&mut [0; PREFACE.len()]).unwrap();
                socket.write_all(answer).unwrap();
            }));
        }
        let failure = Failure::new(Exit::Unknown, "UNKNOWN", "transport error", "tenure status");
        let error = explain(failure.into(), &endpoints);
        nodes.into_iter().for_each(|node| node.join().unwrap());
        (endpoints, error.downcast().unwrap())
    }

    #[test]
    fn node_with_tls_is_named() {
        let (endpoints, failure) = explained(&[TLS, TLS]);
        let expected = format!("{} accepts only connections with TLS (transport error)", endpoints[0]);
        assert_eq!(failure.message, expected);
        assert_eq!((failure.exit, &*failure.reason), (Exit::Unknown, "UNKNOWN"));
    }

    #[test]
    fn error_is_kept_if_node_answers_without_tls() {
        for answers in [&[NO_TLS][..], &[TLS, NO_TLS]] {
            let (_, failure) = explained(answers);
            assert_eq!((&*failure.message, &*failure.next), ("transport error", "tenure status"));
        }
    }
}
