//! [`Turn`]: what a connection has read since the tasks of its calls have last run.
//!
//! A call counts in the memory for clients only once its task runs. A few bytes begin a call, so a thousand
//! connections could begin a million before the first of them counts. A connection that has read much
//! therefore counts that itself, and pauses until those tasks have run.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use client_memory::Share;
use tokio::task::JoinHandle;

use crate::limits::{CALL_BYTES, TURN_BYTES, TURN_CALLS};
use crate::prefixes::Prefixes;

/// HTTP/2: the length of a client's greeting, that of the header of a frame, and the type of the frame that
/// begins a call.
const PREFACE_BYTES: usize = 24;
const FRAME_HEADER_BYTES: usize = 9;
const HEADERS: u8 = 1;

pub(crate) struct Turn {
    frames: Prefixes<FRAME_HEADER_BYTES>,
    bytes: usize,
    calls: usize,
    /// A task that holds the memory of the last turn. To return `Pending` once would be no pause, because
    /// HTTP/2 reads again for each call that it has accepted.
    pause: Option<JoinHandle<()>>,
}

impl Default for Turn {
    fn default() -> Self {
        Self { frames: Prefixes::after(PREFACE_BYTES), bytes: 0, calls: 0, pause: None }
    }
}

impl Turn {
    /// Returns `Ready` when the connection may read.
    pub(crate) fn poll_pause(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(pause) = &mut self.pause {
            let _ = ready!(Pin::new(pause).poll(cx));
            self.pause = None;
        }
        Poll::Ready(())
    }

    /// Counts bytes that were read. If they complete the turn, the pause begins.
    pub(crate) fn count(&mut self, read: &[u8], memory: &Share) {
        self.bytes += read.len();
        self.frames.follow(read, |[high, middle, low, kind, ..]| {
            self.calls += usize::from(kind == HEADERS);
            u32::from_be_bytes([0, high, middle, low]) as usize
        });

        if self.bytes >= TURN_BYTES || self.calls >= TURN_CALLS {
            let held = memory.hold(self.bytes + self.calls * CALL_BYTES);
            self.pause = Some(tokio::spawn(async move { drop(held) }));
            self.end();
        }
    }

    /// Ends the turn without a pause, because the socket has no more.
    pub(crate) fn end(&mut self) {
        (self.bytes, self.calls) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use client_memory::Budget;
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn burst_of_calls_counts_before_they_run() {
        let memory = Budget::default().open(None);
        let mut turn = Turn::default();
        let call = [0, 0, 1, HEADERS, 4, 0, 0, 0, 1, 0x83];

        turn.count(&[&[0; PREFACE_BYTES][..], &call.repeat(TURN_CALLS - 1)].concat(), &memory);
        assert_eq!(memory.held_bytes(), 0);
        turn.count(&call, &memory);
        assert!(memory.held_bytes() > TURN_CALLS * CALL_BYTES);

        for _ in 0..3 {
            assert!(poll_fn(|cx| turn.poll_pause(cx)).now_or_never().is_none());
        }
        poll_fn(|cx| turn.poll_pause(cx)).await;
        assert_eq!(memory.held_bytes(), 0);
    }
}
