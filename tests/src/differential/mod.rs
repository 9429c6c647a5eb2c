//! Differential test: sends the same requests to a cluster and to an unmodified redis-server, and compares
//! the replies byte by byte.
//!
//! Each stream of requests has its own database on both servers, so that several run at a time. A seed
//! determines the requests. The test ends at the first difference and shows the requests before it.

mod requests;
mod rule;
mod short_scripts;

use std::collections::BTreeMap;

use anyhow::{Context, Result, bail, ensure};
use tokio::io::{AsyncRead, AsyncWrite};

pub use requests::{Request, Stream, scripts};

use crate::resp::Connection;

/// Statistics of the replies.
#[derive(Clone, Debug, Default)]
pub struct Statistics {
    pub steps: u64,
    pub errors: u64,
    /// Number of replies that were no errors, by command.
    pub answered: BTreeMap<String, u64>,
}

/// Selects the protocol version and a database, loads the scripts, and returns their hashes.
pub async fn prepare<S: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut Connection<S>,
    database: usize,
    protocol: &str,
) -> Result<Vec<Vec<u8>>> {
    let hello = connection.call_raw(&["HELLO", protocol]).await?;
    ensure!(!hello.starts_with(b"-"), "{}", hello.escape_ascii());
    let selected = connection.call_raw(&["SELECT", &database.to_string()]).await?;
    ensure!(selected == b"+OK\r\n", "{}", selected.escape_ascii());

    let mut hashes = Vec::new();
    for script in scripts() {
        let loaded = connection.call_raw(&["SCRIPT", "LOAD", script]).await?;
        // The reply is a bulk string with the 40 hexadecimal digits of a SHA-1.
        let hash = loaded.strip_prefix(b"$40\r\n").and_then(|hash| hash.strip_suffix(b"\r\n"));
        hashes.push(hash.with_context(|| format!("{script}: {}", loaded.escape_ascii()))?.to_vec());
    }
    Ok(hashes)
}

/// Sends `steps` requests to both servers. Fails at the first difference and shows the requests before it.
pub async fn compare<A, B>(
    one: &mut Connection<A>,
    other: &mut Connection<B>,
    stream: &mut Stream,
    steps: u64,
) -> Result<Statistics>
where
    A: AsyncRead + AsyncWrite + Unpin,
    B: AsyncRead + AsyncWrite + Unpin,
{
    /// Number of requests that a failure shows.
    const SHOWN_MAX: usize = 40;

    let mut statistics = Statistics::default();
    let mut transcript: Vec<String> = Vec::new();
    while statistics.steps < steps {
        // Both servers get the whole batch as a pipeline, before any reply is read.
        let batch_size = stream.together();
        let requests: Vec<Request> = (0..batch_size).map(|_| stream.take()).collect();
        tokio::try_join!(send(one, &requests), send(other, &requests))?;

        for request in &requests {
            let (reply, other_reply) = tokio::try_join!(one.next_raw(), other.next_raw())?;
            transcript.push(format!("{} => {}", request.shown(), reply.escape_ascii()));
            if !request.rule.holds(&reply, &other_reply) {
                let shown = transcript.split_off(transcript.len().saturating_sub(SHOWN_MAX)).join("\n");
                bail!(
                    "replies differ after {} steps\n{shown}\nthe other server replied\n{}",
                    statistics.steps,
                    other_reply.escape_ascii()
                );
            }
            statistics.count(request, &reply);
        }

        transcript.drain(..transcript.len().saturating_sub(SHOWN_MAX));
    }
    Ok(statistics)
}

async fn send<S: AsyncRead + AsyncWrite + Unpin>(
    connection: &mut Connection<S>,
    requests: &[Request],
) -> Result<()> {
    for request in requests {
        let words: Vec<&[u8]> = request.words.iter().map(Vec::as_slice).collect();
        connection.push(&words);
    }
    Ok(connection.flush().await?)
}

impl Statistics {
    fn count(&mut self, request: &Request, reply: &[u8]) {
        self.steps += 1;

        // An error begins with `-`, or with `!` as a bulk error of RESP3.
        if matches!(reply.first(), Some(b'-' | b'!')) {
            self.errors += 1;
        } else {
            let command = String::from_utf8_lossy(&request.words[0]).to_ascii_uppercase();
            *self.answered.entry(command).or_default() += 1;
        }
    }

    pub fn add(&mut self, other: Self) {
        self.steps += other.steps;
        self.errors += other.errors;
        for (command, count) in other.answered {
            *self.answered.entry(command).or_default() += count;
        }
    }
}
