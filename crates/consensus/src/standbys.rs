//! Standbys: the clients that wait for a lease. They are not in the log, because each gives a sign of life every few seconds.
//!
//! A standby announces itself at any node, which tells the others. So every node lists all standbys, also without a leader, and
//! forgets one that has been silent for [`STANDBY_TIMEOUT`]. No decision about a lease depends on them.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::limits::STANDBYS_PER_LEASE_MAX;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use wire::peer;

use crate::limits::{STANDBY_NAME_BYTES_MAX, STANDBY_TIMEOUT, STANDBYS_MAX};

#[derive(Default)]
pub struct Standbys {
    /// The key is the lease and the holder.
    signs: Mutex<BTreeMap<(String, String), Sign>>,
    announced: Notify,
}

/// The last sign of life of a standby.
struct Sign {
    expires_at: Instant,
    /// Whether the other nodes have yet to be told.
    is_news: bool,
}

impl Standbys {
    /// Records a sign of life. Returns false if there is no room for another standby.
    pub fn announce(&self, lease: &str, holder: &str) -> bool {
        self.announced.notify_one();
        self.record(lease, holder, Sign { expires_at: Instant::now() + STANDBY_TIMEOUT, is_news: true })
    }

    /// Returns the names of the standbys of a lease. Its present `holder` is none, although it may have waited a moment ago.
    pub fn of(&self, lease: &str, holder: Option<&str>) -> Vec<String> {
        let signs = self.signs.lock();
        let (now, holder) = (Instant::now(), holder.map(listed_name));
        let of_lease =
            signs.range((lease.to_owned(), String::new())..).take_while(|((of, _), _)| of == lease);
        let waiting =
            of_lease.filter(|((_, name), sign)| sign.expires_at > now && Some(name.as_str()) != holder);
        waiting.map(|((_, name), _)| name.clone()).collect()
    }

    /// Records the signs of life that another node has seen.
    pub(crate) fn merge(&self, standbys: Vec<peer::Standby>) {
        for peer::Standby { lease, holder, age_ms } in standbys {
            let expires_at = Instant::now() + STANDBY_TIMEOUT.saturating_sub(Duration::from_millis(age_ms));
            self.record(&lease, &holder, Sign { expires_at, is_news: false });
        }
    }

    fn record(&self, lease: &str, holder: &str, sign: Sign) -> bool {
        let key = (lease.to_owned(), listed_name(holder).to_owned());
        if let Some(known) = self.signs.lock().get_mut(&key) {
            known.expires_at = known.expires_at.max(sign.expires_at);
            known.is_news |= sign.is_news;
            return true;
        }

        let is_lease_full = self.of(lease, None).len() >= STANDBYS_PER_LEASE_MAX as usize;
        let (mut signs, now) = (self.signs.lock(), Instant::now());
        signs.retain(|_, sign| sign.expires_at > now);

        let has_room = !is_lease_full && signs.len() < STANDBYS_MAX;
        if has_room {
            signs.insert(key, sign);
        }
        has_room
    }

    /// Waits for signs of life that the other nodes do not know yet, and returns them.
    pub(crate) async fn news(&self) -> Vec<peer::Standby> {
        self.announced.notified().await;
        self.take_news()
    }

    fn take_news(&self) -> Vec<peer::Standby> {
        let mut news = Vec::new();
        for ((lease, holder), sign) in self.signs.lock().iter_mut() {
            if std::mem::take(&mut sign.is_news) {
                let age = STANDBY_TIMEOUT.saturating_sub(sign.expires_at - Instant::now());
                news.push(peer::Standby {
                    lease: lease.clone(),
                    holder: holder.clone(),
                    age_ms: age.as_millis() as u64,
                });
            }
        }
        news
    }
}

fn listed_name(holder: &str) -> &str {
    &holder[..holder.floor_char_boundary(STANDBY_NAME_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_standby_expires_at_every_node() {
        let (here, there) = (Standbys::default(), Standbys::default());
        here.announce("desk", "b");
        sleep(STANDBY_TIMEOUT - Duration::from_millis(1)).await;
        there.merge(here.take_news());
        assert_eq!([here.of("desk", None), there.of("desk", Some("a"))], [["b"], ["b"]]);
        assert!(there.of("desk", Some("b")).is_empty(), "the holder is no standby");
        assert!(there.take_news().is_empty(), "only the first node tells the others");

        sleep(Duration::from_millis(1)).await;
        assert!(here.of("desk", None).is_empty() && there.of("desk", None).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn standbys_are_limited() {
        let standbys = Standbys::default();
        let of_one_lease =
            (0..).take_while(|number| standbys.announce("desk", &format!("bot{number}"))).count();
        let of_others =
            (0..).take_while(|number| standbys.announce(&format!("lease{number}"), "bot")).count();
        assert_eq!((of_one_lease, of_one_lease + of_others), (STANDBYS_PER_LEASE_MAX as usize, STANDBYS_MAX));
        assert!(standbys.announce("desk", "bot0"), "a listed standby keeps its place");

        sleep(STANDBY_TIMEOUT).await;
        assert!(standbys.announce("desk", &"x".repeat(STANDBY_NAME_BYTES_MAX + 1)));
        assert_eq!(standbys.of("desk", None), ["x".repeat(STANDBY_NAME_BYTES_MAX)]);
    }
}
