//! Connection between keeper and guard: a socket with one JSON message a line. It closes when either process
//! exits.
//!
//! A closed or broken connection means that the other process is gone: the guard then stops the program, and
//! the keeper kills all of its processes that are left.

use std::io::{self, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer, SendAncillaryMessage,
    SendFlags, recvmsg, sendmsg,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};

use crate::terms::Deadlines;

/// A message from the keeper to the guard.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum GuardCommand {
    /// The lease is held until these deadlines: start the program, or let it continue.
    Hold(Deadlines),
    /// Forward this signal to the program.
    Signal(i32),
    /// The lease is lost: stop the program.
    Stop,
    Kill,
}

/// The only message from the guard to the keeper: all processes of the program have exited.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct ExitReport {
    pub code: u8,
    /// Whether the guard stopped the program, or did not start it, because no renewal arrived in time.
    pub overdue: bool,
}

pub(crate) struct GuardLink {
    lines: Lines<BufReader<tokio::net::UnixStream>>,
    out: UnixStream,
}

impl GuardLink {
    pub(crate) fn over(socket: UnixStream) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let out = socket.try_clone()?;
        Ok(Self { lines: BufReader::new(tokio::net::UnixStream::from_std(socket)?).lines(), out })
    }

    /// Receives the next message. Returns `None` if the other process has exited.
    pub(crate) async fn next<T: DeserializeOwned>(&mut self) -> Option<T> {
        // An unreadable message counts as a closed connection.
        let line = self.lines.next_line().await.ok()??;
        serde_json::from_str(&line).ok()
    }

    /// Sends a message without waiting. Fails if the other process has exited, or has not read for very long.
    pub(crate) fn tell<T: Serialize>(&self, message: &T) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        if (&self.out).write(&line)? < line.len() {
            return Err(io::ErrorKind::WriteZero.into());
        }
        Ok(())
    }
}

/// Sends an open file to the other process. Must come before the first message.
pub(crate) fn send_file(socket: &UnixStream, file: BorrowedFd<'_>) -> io::Result<()> {
    let files = [file];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    assert!(control.push(SendAncillaryMessage::ScmRights(&files)), "there is space for one");
    sendmsg(socket.as_fd(), &[IoSlice::new(b"\n")], &mut control, SendFlags::NOSIGNAL)?;
    Ok(())
}

/// Receives the file that [`send_file`] sent.
pub(crate) fn receive_file(socket: &UnixStream) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    // Read only the one byte that was sent with the file: the next may belong to a message.
    let mut byte = [0];
    recvmsg(socket.as_fd(), &mut [IoSliceMut::new(&mut byte)], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let files = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut files) => files.next(),
        _ => None,
    });
    files.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::time::Duration;

    use super::*;
    use crate::terms::Terms;

    #[test]
    fn line_passes_file_then_messages() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let (keeper, guard) = UnixStream::pair().unwrap();
            let (file, mut other) = UnixStream::pair().unwrap();
            send_file(&keeper, file.as_fd()).unwrap();
            drop(file);
            let keeper = GuardLink::over(keeper).unwrap();
            let deadlines = Terms::of(Duration::from_secs(10)).leash(tenure_client::BootTime::now());
            keeper.tell(&GuardCommand::Hold(deadlines)).unwrap();
            keeper.tell(&GuardCommand::Signal(15)).unwrap();

            let file = UnixStream::from(receive_file(&guard).unwrap());
            (&file).write_all(b"x").unwrap();
            let mut byte = [0];
            other.read_exact(&mut byte).unwrap();
            let mut guard = GuardLink::over(guard).unwrap();
            assert!(
                matches!(guard.next().await, Some(GuardCommand::Hold(received)) if received == deadlines)
            );
            assert!(matches!(guard.next().await, Some(GuardCommand::Signal(15))));
            drop(keeper);
            assert!(guard.next::<GuardCommand>().await.is_none());
            assert!(guard.tell(&ExitReport { code: 0, overdue: false }).is_err());
        });
    }
}
