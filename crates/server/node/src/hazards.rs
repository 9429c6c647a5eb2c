//! Finds hazards in a node's installation: API keys that can withdraw funds, secrets that every user can
//! read, and problems that reach nobody.
//!
//! Each is a problem in the status. None stops the node, because its positions need it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use diagnosis::Code;
use domain::AccountId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use wire::v1;

use crate::config::Config;
use crate::exchanges::Exchanges;

/// Pause before the first check, in which the node measures the clocks of the exchanges.
const FIRST_DELAY: Duration = Duration::from_secs(10);

/// Interval of the checks. Each costs one request for every API key.
const INTERVAL: Duration = Duration::from_secs(60);

/// Longest time between two reads of the metrics by a monitor.
const SCRAPE_INTERVAL_MAX: Duration = Duration::from_secs(3600);

/// The results of the last check. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Hazards {
    found: Arc<Mutex<Found>>,
    reloaded: Arc<Notify>,
}

struct Found {
    /// The settings that name the files.
    config: Arc<Config>,
    readable_secrets: Vec<String>,
    withdrawing_keys: BTreeSet<AccountId>,
    /// The last read of the metrics, or else the start of the node.
    scraped_at: Instant,
}

impl Hazards {
    pub(crate) fn watch(config: &Config, exchanges: Arc<Exchanges>) -> Self {
        let config = Arc::new(config.clone());
        let found = Found {
            config,
            readable_secrets: Vec::new(),
            withdrawing_keys: BTreeSet::new(),
            scraped_at: Instant::now(),
        };
        let hazards = Self { found: Arc::new(Mutex::new(found)), reloaded: Arc::default() };
        tokio::spawn(hazards.clone().keep_checking(exchanges));
        hazards
    }

    /// Checks at once, and by the settings of a reloaded config file from now on.
    pub(crate) fn reload(&self, config: &Config) {
        self.found.lock().config = Arc::new(config.clone());
        self.reloaded.notify_one();
    }

    pub(crate) fn note_scrape(&self) {
        self.found.lock().scraped_at = Instant::now();
    }

    /// Whether the node has neither a receiver of notifications nor a monitor that reads its metrics.
    pub(crate) fn is_unheard(&self) -> bool {
        let found = self.found.lock();
        found.config.notify.is_empty() && found.scraped_at.elapsed() > SCRAPE_INTERVAL_MAX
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

        let found = self.found.lock();
        found.readable_secrets.iter().map(of_file).chain(found.withdrawing_keys.iter().map(of_key)).collect()
    }

    async fn keep_checking(self, exchanges: Arc<Exchanges>) {
        let mut rounds = interval_at(Instant::now() + FIRST_DELAY, INTERVAL);
        rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = rounds.tick() => {}
                () = self.reloaded.notified() => {}
            }

            // Reading a disk must not delay Raft, which runs on this thread.
            let config = self.found.lock().config.clone();
            let readable = spawn_blocking(move || config.readable_secrets()).await.unwrap_or_default();
            self.found.lock().readable_secrets = readable;

            for (account, controller::Account { exchange, .. }) in exchanges.accounts() {
                // Without an answer the last one stands.
                match exchange.may_withdraw().await {
                    Ok(true) => _ = self.found.lock().withdrawing_keys.insert(account),
                    Ok(false) => _ = self.found.lock().withdrawing_keys.remove(&account),
                    Err(_) => {}
                }
            }
        }
    }
}
