//! A Unix socket that serves gRPC to root and to the node's own user, without TLS.
//! It still works when all certificates have expired.
//!
//! It is opened with the other listeners. `tenure --endpoints unix:PATH …` connects to it. Without it the
//! node runs all the same, and logs why.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus::environment::{Accepted, Remote};
use futures_util::Stream;
use futures_util::stream::{BoxStream, pending, unfold};
use tokio::net::UnixListener;
use tokio::time::sleep;

use crate::admission::Admission;
use crate::descriptors::ADMIN_CONNECTIONS_MAX;

pub const NAME: &str = "admin.sock";

/// An open socket, whose file is removed at the end.
struct Socket {
    listener: UnixListener,
    path: PathBuf,
}

impl Drop for Socket {
    fn drop(&mut self) {
        // The next start removes it otherwise.
        let _ = fs::remove_file(&self.path);
    }
}

/// Pause after a connection that could not be accepted.
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Opens the socket in the directory that systemd made for the service (`RuntimeDirectory=`), or else in the
/// data directory. Both are closed to other users.
pub(crate) fn open(data: &Path) -> BoxStream<'static, io::Result<Accepted>> {
    let directory = std::env::var_os("RUNTIME_DIRECTORY").map_or_else(|| data.to_owned(), PathBuf::from);
    let path = directory.join(NAME);
    match bind(&path) {
        Ok(listener) => Box::pin(accept(Socket { listener, path })),
        Err(error) => {
            tracing::warn!(%error, path = %path.display(), "the socket for root cannot be opened");
            Box::pin(pending())
        }
    }
}

fn bind(path: &Path) -> io::Result<UnixListener> {
    // A node that was killed leaves its socket behind. No other node can be using it: this one has locked the
    // data directory.
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }

    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// Returns the connections of the socket, within their own limit. An error is logged and ends nothing.
fn accept(socket: Socket) -> impl Stream<Item = io::Result<Accepted>> + Send {
    // `false`: gRPC has no error for a connection beyond the limit, so that is only closed.
    let admission = Admission::new("admin", ADMIN_CONNECTIONS_MAX, false);
    unfold((socket, admission), async |(socket, admission)| {
        loop {
            match socket.listener.accept().await {
                Ok((connection, _)) => {
                    let Some(ticket) = admission.admit().await else { continue };
                    let remote =
                        Remote { requested: ticket.requested().unwrap_or_default(), ..Remote::default() };
                    let accepted = Accepted { socket: Box::new(ticket.attach(connection)), remote };
                    return Some((Ok(accepted), (socket, admission)));
                }
                Err(error) => {
                    tracing::warn!(%error, "a connection to the socket for root could not be accepted");
                    sleep(ACCEPT_RETRY_PAUSE).await;
                }
            }
        }
    })
}
