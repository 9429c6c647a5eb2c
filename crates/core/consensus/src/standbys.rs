//! Standbys, the clients that wait for a lease, and the reports of holders. They are not in the log, because
//! each client gives a sign of life every few seconds.
//!
//! A *standby* is a second copy of a bot, which takes the lease once it is free. It is *fit* if it could
//! start its bot.
//!
//! A client announces itself at any node, which informs the others. So every node lists them all, also
//! without a leader, and forgets one that has been silent for [`STANDBY_TIMEOUT`]. No grant of a lease
//! depends on them.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::limits::STANDBYS_PER_LEASE_MAX;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use wire::{Message, peer, v1};

use crate::limits::{
    FINGERPRINT_BYTES_MAX, STANDBY_NAME_BYTES_MAX, STANDBY_TEXT_BYTES_MAX, STANDBY_TIMEOUT, STANDBYS_MAX,
};

#[derive(Default)]
pub struct Standbys {
    /// The key is the lease and the holder.
    standbys: Signs<(String, String), v1::Standby>,
    /// The key is the lease and the token.
    reports: Signs<(String, u64), v1::HolderReport>,
    announced: Notify,
}

/// The last sign of life of each client.
#[derive(Default)]
struct Signs<K, T>(Mutex<BTreeMap<K, Sign<T>>>);

struct Sign<T> {
    content: T,
    expires_at: Instant,
    /// Whether it has yet to be sent to the other nodes.
    is_news: bool,
}

impl Standbys {
    /// Records a sign of life. Returns false if there is no room for another standby.
    pub fn announce(&self, lease: &str, standby: v1::Standby) -> bool {
        self.announced.notify_one();
        self.record_standby(lease, Sign::new(standby))
    }

    /// Returns the standbys of a lease without its present `holder`, whose last sign as a standby may not
    /// have expired yet.
    pub fn of(&self, lease: &str, holder: Option<&str>) -> Vec<v1::Standby> {
        let signs = self.standbys.0.lock();
        let holder = holder.map(|holder| truncated(holder, STANDBY_NAME_BYTES_MAX));

        // The keys sort by lease, so the standbys of one lease are adjacent.
        let mut standbys = Vec::new();
        for ((sign_lease, name), sign) in signs.range((lease.to_owned(), String::new())..) {
            if sign_lease != lease {
                break;
            }
            if sign.is_valid() && Some(name) != holder.as_ref() {
                standbys.push(sign.content.clone());
            }
        }
        standbys
    }

    /// Records the report of the holder with this token, unless there is no room for another holder.
    pub fn report(&self, lease: &str, token: u64, mut report: v1::HolderReport) {
        report.stopped = truncated(&report.stopped, STANDBY_TEXT_BYTES_MAX);
        report.save_fault = truncated(&report.save_fault, STANDBY_TEXT_BYTES_MAX);
        report.fingerprint = truncated(&report.fingerprint, FINGERPRINT_BYTES_MAX);

        self.announced.notify_one();
        self.record_report(lease.to_owned(), token, Sign::new(report));
    }

    /// Returns the last report of the holder with this token.
    pub fn report_of(&self, lease: &str, token: u64) -> Option<v1::HolderReport> {
        let signs = self.reports.0.lock();
        let sign = signs.get(&(lease.to_owned(), token)).filter(|sign| sign.is_valid())?;
        Some(sign.content.clone())
    }

    /// Returns each recent report with its lease and token. The grant may have ended since.
    pub fn reports(&self) -> Vec<(String, u64, v1::HolderReport)> {
        let signs = self.reports.0.lock();
        let recent = signs.iter().filter(|(_, sign)| sign.is_valid());
        recent.map(|((lease, token), sign)| (lease.clone(), *token, sign.content.clone())).collect()
    }

    /// Records a report within the limit for one lease. The log has not confirmed its token, so without that
    /// limit the reports for one lease could fill the whole table.
    fn record_report(&self, lease: String, token: u64, sign: Sign<v1::HolderReport>) {
        let others = {
            let signs = self.reports.0.lock();
            let of_lease = signs.range((lease.clone(), 0)..=(lease.clone(), u64::MAX));
            of_lease.filter(|((_, other), sign)| *other != token && sign.is_valid()).count()
        };
        if others < STANDBYS_PER_LEASE_MAX as usize {
            self.reports.record((lease, token), sign);
        }
    }

    /// Records a standby with its texts truncated. Returns false if its lease or the table has no room for
    /// it.
    fn record_standby(&self, lease: &str, mut sign: Sign<v1::Standby>) -> bool {
        let standby = &mut sign.content;
        standby.holder = truncated(&standby.holder, STANDBY_NAME_BYTES_MAX);
        standby.unfit = truncated(&standby.unfit, STANDBY_TEXT_BYTES_MAX);
        standby.fingerprint = truncated(&standby.fingerprint, FINGERPRINT_BYTES_MAX);

        let key = (lease.to_owned(), standby.holder.clone());
        // A standby that is listed already may always renew its sign, even if its lease is at the limit.
        let is_known = self.standbys.0.lock().contains_key(&key);
        let has_room = is_known || self.of(lease, None).len() < STANDBYS_PER_LEASE_MAX as usize;
        has_room && self.standbys.record(key, sign)
    }
}

// Gossip.
impl Standbys {
    /// Records the signs of life that another node has seen.
    pub(crate) fn merge(&self, news: peer::ShareStandbysRequest) {
        for peer::Standby { lease, holder, age_ms, unfit, reaches_exchange, fingerprint } in news.standbys {
            self.record_standby(
                &lease,
                Sign::from_peer(v1::Standby { holder, unfit, reaches_exchange, fingerprint }, age_ms),
            );
        }

        for peer::HolderReport { lease, token, age_ms, report } in news.reports {
            if let Ok(report) = v1::HolderReport::decode(report) {
                self.record_report(lease, token, Sign::from_peer(report, age_ms));
            }
        }
    }

    /// Waits for signs of life that the other nodes do not know yet, and returns them without a route.
    pub(crate) async fn news(&self) -> peer::ShareStandbysRequest {
        self.announced.notified().await;
        self.take_news()
    }

    fn take_news(&self) -> peer::ShareStandbysRequest {
        let standbys = self.standbys.take_news(|(lease, _), standby, age_ms| {
            let v1::Standby { holder, unfit, reaches_exchange, fingerprint } = standby.clone();
            peer::Standby { lease: lease.clone(), holder, age_ms, unfit, reaches_exchange, fingerprint }
        });
        let reports = self.reports.take_news(|(lease, token), report, age_ms| peer::HolderReport {
            lease: lease.clone(),
            token: *token,
            age_ms,
            report: report.encode_to_vec().into(),
        });
        peer::ShareStandbysRequest { route: None, standbys, reports }
    }
}

impl<K: Ord, T> Signs<K, T> {
    /// Keeps the later of a client's signs. Returns false if there is no room for another client.
    fn record(&self, key: K, sign: Sign<T>) -> bool {
        let mut signs = self.0.lock();
        if let Some(known) = signs.get_mut(&key) {
            if sign.expires_at >= known.expires_at {
                // A sign from another node must not cancel the pending gossip of one that arrived here.
                *known = Sign { is_news: known.is_news || sign.is_news, ..sign };
            }
            return true;
        }

        // Expired signs are removed only here, when a new client needs a place.
        signs.retain(|_, sign| sign.is_valid());
        let has_room = signs.len() < STANDBYS_MAX;
        if has_room {
            signs.insert(key, sign);
        }
        has_room
    }

    /// Returns a message for each sign that the other nodes lack. `message` also gets the age of the sign in
    /// milliseconds.
    fn take_news<M>(&self, message: impl Fn(&K, &T, u64) -> M) -> Vec<M> {
        let mut news = Vec::new();
        for (key, sign) in self.0.lock().iter_mut() {
            if std::mem::take(&mut sign.is_news) {
                // Nodes share no clock, so a sign travels with its age.
                let age = STANDBY_TIMEOUT.saturating_sub(sign.expires_at - Instant::now());
                news.push(message(key, &sign.content, age.as_millis() as u64));
            }
        }
        news
    }
}

impl<T> Sign<T> {
    fn new(content: T) -> Self {
        Self { content, expires_at: Instant::now() + STANDBY_TIMEOUT, is_news: true }
    }

    /// Returns a sign that another node saw `age_ms` ago. This node does not pass it on.
    fn from_peer(content: T, age_ms: u64) -> Self {
        let expires_at = Instant::now() + STANDBY_TIMEOUT.saturating_sub(Duration::from_millis(age_ms));
        Self { content, expires_at, is_news: false }
    }

    fn is_valid(&self) -> bool {
        self.expires_at > Instant::now()
    }
}

/// Returns at most the first `bytes_max` bytes of a text, without splitting a character.
fn truncated(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    fn standby(holder: &str) -> v1::Standby {
        v1::Standby { holder: holder.into(), ..Default::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn silent_standby_expires_at_every_node() {
        let here = Standbys::default();
        let there = Standbys::default();
        here.announce("desk", standby("b"));
        sleep(STANDBY_TIMEOUT - Duration::from_millis(1)).await;
        there.merge(here.take_news());
        assert_eq!([here.of("desk", None), there.of("desk", Some("a"))], [[standby("b")], [standby("b")]]);
        assert!(there.of("desk", Some("b")).is_empty(), "the holder is no standby");
        assert!(there.take_news().standbys.is_empty(), "only the first node tells the others");

        sleep(Duration::from_millis(1)).await;
        assert!(here.of("desk", None).is_empty() && there.of("desk", None).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn older_sign_replaces_no_later_one() {
        let here = Standbys::default();
        let there = Standbys::default();
        let report = |stopped: &str| v1::HolderReport { stopped: stopped.into(), ..Default::default() };
        here.report("desk", 7, report("earlier"));
        sleep(Duration::from_secs(1)).await;
        there.report("desk", 7, report("later"));

        there.merge(here.take_news());
        here.merge(there.take_news());
        assert_eq!(
            [here.report_of("desk", 7), there.report_of("desk", 7)],
            [Some(report("later")), Some(report("later"))]
        );
        assert_eq!(here.report_of("desk", 8), None);
    }

    #[tokio::test(start_paused = true)]
    async fn standbys_are_limited() {
        let standbys = Standbys::default();
        let of_one_lease =
            (0..).take_while(|number| standbys.announce("desk", standby(&format!("bot{number}")))).count();
        let of_others =
            (0..).take_while(|number| standbys.announce(&format!("lease{number}"), standby("bot"))).count();
        assert_eq!((of_one_lease, of_one_lease + of_others), (STANDBYS_PER_LEASE_MAX as usize, STANDBYS_MAX));
        assert!(standbys.announce("desk", standby("bot0")), "a listed standby keeps its place");

        sleep(STANDBY_TIMEOUT).await;
        assert!(standbys.announce("desk", standby(&"x".repeat(STANDBY_NAME_BYTES_MAX + 1))));
        assert_eq!(standbys.of("desk", None), [standby(&"x".repeat(STANDBY_NAME_BYTES_MAX))]);
    }
}
