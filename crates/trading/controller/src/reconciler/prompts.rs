//! Schedule of the reads that an event prompts: income, settings and margin figures.
//!
//! An event is never booked by itself. It prompts a read at once, and another after the read lag, because the
//! first read may not show the change yet.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use venue::{ReadError, Signal};

use super::{Reconciler, backoff};
use crate::limits::{PROMPTED_READ_PAUSE, RETRY_PAUSE_MAX};

pub(super) struct Prompts {
    pub(super) income: Prompt,
    pub(super) settings: Prompt,
    pub(super) margins: Prompt,
}

/// The reads of one kind that events have asked for, and that have not begun.
pub(super) struct Prompt {
    read_lag: Duration,
    due: Mutex<Due>,
}

#[derive(Default)]
struct Due {
    at_once: bool,
    after_lag: Option<Instant>,
}

impl Prompts {
    pub(super) fn new(read_lag: Duration) -> Self {
        let prompt = || Prompt { read_lag, due: Mutex::default() };
        Self { income: prompt(), settings: prompt(), margins: prompt() }
    }
}

impl Prompt {
    /// Asks for a read now, and for one after the read lag.
    pub(super) fn raise(&self) {
        self.raise_after_lag();
        self.due.lock().at_once = true;
    }

    pub(super) fn raise_after_lag(&self) {
        self.due.lock().after_lag = Some(Instant::now() + self.read_lag);
    }

    /// Returns whether a read is due, and counts it as begun.
    fn take(&self) -> bool {
        let mut due = self.due.lock();
        let has_lag_passed = due.after_lag.take_if(|at| *at <= Instant::now()).is_some();
        std::mem::take(&mut due.at_once) || has_lag_passed
    }
}

impl Reconciler<'_> {
    /// Waits until a read is prompted, and at most for `interval`.
    pub(super) async fn until_prompted(&self, prompt: &Prompt, interval: Duration) {
        let began = Instant::now();
        let mut rounds = self.handle.rounds();
        while !prompt.take() && began.elapsed() < interval {
            rounds.next().await;
        }
    }

    /// Repeats a read until it succeeds, and then pauses. `note` gets each error of the exchange, and `None`
    /// at the end.
    pub(super) async fn read_until_done<F>(&self, read: impl Fn() -> F, note: impl Fn(Option<String>))
    where
        F: Future<Output = Result<(), ReadError>>,
    {
        let mut pause = Duration::ZERO;
        loop {
            self.until_may_query().await;
            let Err(error) = read().await else { break };

            // `Signal::None` marks an error that is not the exchange's, such as a lack of request weight.
            // That is no fault.
            if error.signal != Signal::None {
                note(Some(error.message));
            }
            pause = backoff(pause, RETRY_PAUSE_MAX);
            sleep(pause).await;
        }

        note(None);
        // Events come in bursts, such as one for each position's funding. The pause makes one read serve them
        // all.
        sleep(PROMPTED_READ_PAUSE).await;
    }
}
