//! Carries a `/pause` or a `/stop` through a take-over. Freqtrade keeps them only in its memory, so its
//! successor would trade again.
//!
//! The keeper hears the bot's state in its signs of life, and stores a pause in the state of the lease. The
//! next keeper makes that its bot's `initial_state`.

use std::convert::Infallible;

use tenure_client::{Client, Error, LeaseGuard};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::LOG_TARGET;
use crate::limits::PAUSE_AFTER_ERROR;
use crate::signs::Sign;

/// Key in the state of the lease. It exists only while the bot is paused or stopped.
const KEY: &str = "freqtrade.state";

const RUNNING: &str = "running";
const STATES: [&str; 3] = [RUNNING, "paused", "stopped"];

/// One of [`STATES`].
type State = &'static str;

pub(crate) struct Pause {
    /// The state in which the bot was made to start.
    imposed: Option<State>,
    /// The state that it has reported last.
    last: Option<State>,
    is_reloading: bool,
    is_imposed_again: bool,
    /// The state in which its successor must start.
    wanted: watch::Sender<Option<State>>,
}

impl Pause {
    /// Reads the state in which the last holder's bot was left.
    pub(crate) async fn read(client: &Client, lease: &str) -> Result<Self, Error> {
        let stored = client.state(lease, KEY).await?.unwrap_or_default();
        let imposed = STATES.into_iter().find(|state| *state != RUNNING && stored == state.as_bytes());
        if let Some(state) = imposed {
            tracing::warn!(target: LOG_TARGET, lease, state, "Freqtrade starts as it was left; /start ends that");
        }
        Ok(Self::new(imposed))
    }

    fn new(imposed: Option<State>) -> Self {
        let wanted = watch::Sender::new(imposed);
        Self { imposed, last: imposed, is_reloading: false, is_imposed_again: false, wanted }
    }

    /// Returns the variable that makes the bot start in that state.
    pub(crate) fn variable(&self) -> Option<(String, String)> {
        self.imposed.map(|state| ("FREQTRADE__INITIAL_STATE".to_owned(), state.to_owned()))
    }

    pub(crate) fn hear(&mut self, sign: &Sign) {
        match sign {
            Sign::Restarting => self.is_reloading = true,
            Sign::Status(words) => {
                let words = words.to_lowercase();
                if let Some(state) = STATES.into_iter().find(|state| words.contains(state)) {
                    self.note(state);
                }
            }
            _ => {}
        }
    }

    fn note(&mut self, state: State) {
        let has_reloaded = std::mem::take(&mut self.is_reloading);
        if self.last.replace(state).is_none_or(|before| before == state) {
            return;
        }

        // A reload returns to `initial_state`, like a start. Only other changes are the owner's.
        self.is_imposed_again |= has_reloaded && self.imposed == Some(state);
        self.wanted.send_replace((state != RUNNING && !has_reloaded).then_some(state));
    }

    /// Returns whether a reload has brought back a pause that the owner had ended. The variable of a running
    /// process cannot be removed, so it must start again.
    pub(crate) fn is_imposed_again(&self) -> bool {
        self.is_imposed_again
    }

    /// Returns a task that stores each change. It never ends.
    pub(crate) fn store<'a>(
        &self,
        client: &'a Client,
        lease: &'a LeaseGuard,
    ) -> impl Future<Output = Infallible> + use<'a> {
        let mut wanted = self.wanted.subscribe();
        async move {
            while wanted.changed().await.is_ok() {
                let value = *wanted.borrow_and_update();
                if client.set_state(lease, KEY, value.map(Into::into)).await.is_err() {
                    wanted.mark_changed();
                    sleep(PAUSE_AFTER_ERROR).await;
                }
            }
            std::future::pending().await
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the state of the successor, and whether the bot must start again.
    fn after(imposed: Option<State>, signs: &str) -> (Option<State>, bool) {
        let mut pause = Pause::new(imposed);
        for word in signs.split(' ') {
            let status = Sign::Status(format!("State: {word}."));
            pause.hear(if word == "reload" { &Sign::Restarting } else { &status });
        }
        (*pause.wanted.borrow(), pause.is_imposed_again())
    }

    #[test]
    fn successor_gets_last_choice_of_owner() {
        assert_eq!(after(None, "RUNNING PAUSED PAUSED"), (Some("paused"), false));
        assert_eq!(after(None, "RUNNING PAUSED STOPPED reload"), (Some("stopped"), false));
        assert_eq!(after(Some("paused"), "PAUSED reload PAUSED"), (Some("paused"), false));
        assert_eq!(after(Some("paused"), "RUNNING"), (None, false));
    }

    #[test]
    fn initial_state_is_no_choice() {
        assert_eq!(after(None, "STOPPED STOPPED"), (None, false));
        assert_eq!(after(None, "STOPPED RUNNING reload STOPPED"), (None, false));
    }

    #[test]
    fn reload_does_not_revive_ended_pause() {
        assert_eq!(after(Some("stopped"), "STOPPED RUNNING reload STOPPED"), (None, true));
    }
}
