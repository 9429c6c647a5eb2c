//! Finds secrets that are worth too much or lie too openly: API keys that can withdraw funds, and files that
//! every user can read.
//!
//! Each is a problem in the status. Neither stops the node, because its positions need it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use diagnosis::Code;
use domain::AccountId;
use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use wire::v1;

use crate::config::Config;
use crate::exchanges::Exchanges;

/// Pause before the first check, in which the node measures the clocks of the exchanges.
const FIRST_DELAY: Duration = Duration::from_secs(10);

/// Interval of the checks. Each costs one request for every API key.
const INTERVAL: Duration = Duration::from_secs(60);

/// The results of the last check. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Hazards(Arc<Mutex<Found>>);

struct Found {
    /// The settings that name the files.
    config: Arc<Config>,
    readable_secrets: Vec<String>,
    withdrawing_keys: BTreeSet<AccountId>,
}

impl Hazards {
    pub(crate) fn watch(config: &Config, exchanges: Arc<Exchanges>) -> Self {
        let config = Arc::new(config.clone());
        let found = Found { config, readable_secrets: Vec::new(), withdrawing_keys: BTreeSet::new() };
        let hazards = Self(Arc::new(Mutex::new(found)));
        tokio::spawn(hazards.clone().keep_checking(exchanges));
        hazards
    }

    /// Checks the files of a reloaded config file from now on.
    pub(crate) fn reload(&self, config: &Config) {
        self.0.lock().config = Arc::new(config.clone());
    }

    pub(crate) fn notes(&self) -> Vec<v1::TradingNote> {
        let warning = |code: Code, what: String, next: &str| v1::TradingNote {
            is_warning: true,
            code: code.as_str().into(),
            what,
            next: next.into(),
            ..Default::default()
        };
        let of_file =
            |what: &String| warning(Code::SecretReadable, what.clone(), "run that command on the node");
        let of_key = |account: &AccountId| {
            let what = format!("the API key of account {account} can withdraw funds");
            let note =
                warning(Code::KeyWithdraws, what, "switch withdrawals off for this key at the exchange");
            v1::TradingNote { subject: account.to_string(), ..note }
        };

        let found = self.0.lock();
        found.readable_secrets.iter().map(of_file).chain(found.withdrawing_keys.iter().map(of_key)).collect()
    }

    async fn keep_checking(self, exchanges: Arc<Exchanges>) {
        let mut rounds = interval_at(Instant::now() + FIRST_DELAY, INTERVAL);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;

            // Reading a disk must not delay Raft, which runs on this thread.
            let config = self.0.lock().config.clone();
            let readable = spawn_blocking(move || config.readable_secrets()).await.unwrap_or_default();
            self.0.lock().readable_secrets = readable;

            for (account, controller::Account { exchange, .. }) in exchanges.accounts() {
                // Without an answer the last one stands.
                match exchange.may_withdraw().await {
                    Ok(true) => _ = self.0.lock().withdrawing_keys.insert(account),
                    Ok(false) => _ = self.0.lock().withdrawing_keys.remove(&account),
                    Err(_) => {}
                }
            }
        }
    }
}
