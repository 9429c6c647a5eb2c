//! Follows the files of a Freqtrade. A standby can wait for weeks, and its owner edits them meanwhile.

use std::path::PathBuf;
use std::time::SystemTime;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::Configuration;
use crate::limits::{FAULT_RETRY_INTERVAL, FITNESS_INTERVAL};

/// The bot that this machine would start now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    pub(crate) fingerprint: String,
    /// The reason why it would probably fail. Trying that does no harm.
    pub(crate) fault: Option<String>,
    /// The reason why it must not be started.
    pub(crate) obstacle: Option<String>,
}

/// The latest [`Condition`]. The default is that of a bot about which nothing is known.
#[derive(Clone, Default)]
pub(crate) struct Inspection(watch::Sender<Condition>);

impl Inspection {
    /// Begins with the configuration by which the flags were chosen, and reads it again in the background.
    pub(crate) fn start(command: Vec<String>, first: Configuration) -> Self {
        let inspection = Self(watch::Sender::new(Condition::of(&first, &first)));
        tokio::spawn(inspection.clone().follow(command, first));
        inspection
    }

    pub(crate) fn condition(&self) -> Condition {
        self.0.borrow().clone()
    }

    async fn follow(self, command: Vec<String>, first: Configuration) {
        let mut files = first.files.clone();
        let mut seen = change_times(&files);
        // A file can have changed since the first read.
        seen.retain(|changed_at| *changed_at <= first.read_at);
        loop {
            // A fault can end without a change of these files, as by the installation of a package.
            let retry_at = self.condition().fault.map(|_| Instant::now() + FAULT_RETRY_INTERVAL);
            while change_times(&files) == seen && retry_at.is_none_or(|at| Instant::now() < at) {
                sleep(FITNESS_INTERVAL).await;
            }

            // The times are taken first, so that a change during the read causes another.
            seen = change_times(&files);
            let latest = Configuration::read(&command).await;
            self.0.send_replace(Condition::of(&latest, &first));
            if latest.unread.is_none() {
                files = latest.files;
            }
        }
    }
}

impl Condition {
    fn of(latest: &Configuration, first: &Configuration) -> Self {
        // Files that were never found, as behind a wrapper script, say nothing about the bot.
        let unread = latest.unread.as_ref().filter(|_| first.unread.is_none());
        let unread = unread.map(|why| format!("its configuration cannot be read: {why}"));
        let unloaded = latest.fault.as_ref().map(|why| format!("its strategy does not load: {why}"));

        let has_moved = latest.knows_database() && latest.database() != first.database();
        let moved = has_moved.then(|| "its db_url has changed; start this command again".to_owned());
        Self {
            fingerprint: latest.fingerprint(),
            fault: unread.or(unloaded),
            obstacle: latest.check().err().map(|refusal| refusal.message).or(moved),
        }
    }
}

fn change_times(files: &[PathBuf]) -> Vec<Option<SystemTime>> {
    files.iter().map(|file| file.metadata().and_then(|metadata| metadata.modified()).ok()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_harmful_changes_are_obstacles() {
        let first = Configuration { settings: json!({"db_url": "sqlite:///a"}), ..Default::default() };
        let after = |settings| Condition::of(&Configuration { settings, ..Default::default() }, &first);
        assert_eq!(after(json!({"db_url": "sqlite:///a", "stake_amount": 5})).obstacle, None);
        assert!(after(json!({"db_url": "sqlite:///b"})).obstacle.unwrap().contains("db_url has changed"));
        assert!(
            after(json!({"db_url": "sqlite:///a", "dry_run": true})).obstacle.unwrap().contains("dry run")
        );

        let unread = Configuration { unread: Some("no file".into()), ..Default::default() };
        let broken = Condition::of(&unread, &first);
        assert!(broken.fault.is_some() && broken.obstacle.is_none());
        assert_eq!(Condition::of(&unread, &unread), Condition::default());
    }
}
