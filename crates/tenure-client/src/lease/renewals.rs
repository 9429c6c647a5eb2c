//! Schedule of the renewals of one lease. Without I/O; the time is an argument.

use super::LeaseOptions;
use crate::BootTime;

/// Decides when a lease is renewed, and when it counts as lost.
pub(super) struct Renewals<'a> {
    options: &'a LeaseOptions,
    /// Time at which the last successful request was sent.
    renewed: BootTime,
    /// Time at which the last attempt since then was sent.
    tried: Option<BootTime>,
}

/// The next action for the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Wait {
        until: BootTime,
    },
    /// Send a renewal to the next node.
    Renew,
    /// No renewal succeeded in time: the lease is lost.
    Lost,
}

impl<'a> Renewals<'a> {
    pub(super) fn new(options: &'a LeaseOptions, granted: BootTime) -> Self {
        Self { options, renewed: granted, tried: None }
    }

    pub(super) fn valid_until(&self) -> BootTime {
        self.renewed + self.options.validity()
    }

    /// Returns the action that is due at `now`. A wait never lasts beyond the end of the validity.
    pub(super) fn next(&self, now: BootTime) -> Next {
        if now >= self.valid_until() {
            return Next::Lost;
        }

        // After a success the next renewal is due in a third of the TTL. One without a success is retried
        // much sooner.
        let due = match self.tried {
            None => self.renewed + self.options.renew_after(),
            Some(tried) => tried + self.options.retry_after(),
        };
        if now >= due { Next::Renew } else { Next::Wait { until: due.min(self.valid_until()) } }
    }

    /// Records that a renewal was sent.
    pub(super) fn has_sent(&mut self, at: BootTime) {
        self.tried = Some(at);
    }

    /// Records the success of a request that was sent at `sent`. Returns whether it extends the lease:
    /// answers can arrive out of order, or after the lease was lost.
    pub(super) fn has_succeeded(&mut self, sent: BootTime, now: BootTime) -> bool {
        let extends = sent > self.renewed && now < self.valid_until();
        if extends {
            self.renewed = sent;
            self.tried = None;
        }
        extends
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Returns a lease of 10 s that is valid for 6.98 s, and the time of its grant.
    fn lease() -> (LeaseOptions, BootTime) {
        (LeaseOptions::new("desk", "bot", ms(10_000)).with_margin(ms(3000)), BootTime::now())
    }

    #[test]
    fn lease_is_renewed_after_third() {
        let (options, start) = (LeaseOptions::new("desk", "bot", ms(9000)), BootTime::now());
        let renewals = Renewals::new(&options, start);
        assert_eq!(renewals.next(start + ms(2999)), Next::Wait { until: start + ms(3000) });
        assert_eq!(renewals.next(start + ms(3000)), Next::Renew);
    }

    /// No renewal is answered. The first is sent after 3.33 s and then one every 0.5 s, so eight fit into the
    /// validity of 6.98 s.
    #[test]
    fn renewal_retries_until_deadline() {
        let (options, start) = lease();
        let mut renewals = Renewals::new(&options, start);
        let (mut now, mut attempts) = (start, 0);
        loop {
            match renewals.next(now) {
                Next::Wait { until } => {
                    assert!(until > now, "no busy loop");
                    now = until;
                }
                Next::Renew => {
                    attempts += 1;
                    renewals.has_sent(now);
                }
                Next::Lost => break,
            }
        }
        assert_eq!((now, attempts), (start + ms(6980), 8));
    }

    #[test]
    fn renewal_counts_from_send_time() {
        let (options, start) = lease();
        let mut renewals = Renewals::new(&options, start);
        renewals.has_sent(start + ms(3400));
        renewals.has_sent(start + ms(3900));
        // The answer to the first request arrives last.
        assert!(renewals.has_succeeded(start + ms(3900), start + ms(5000)));
        assert!(!renewals.has_succeeded(start + ms(3400), start + ms(5001)));
        assert_eq!(renewals.valid_until(), start + ms(3900 + 6980));
        assert_eq!(renewals.next(start + ms(6900)), Next::Wait { until: start + ms(3900) + ms(10_000) / 3 });
    }

    /// The answer takes 3.5 s. That is more than a third of the TTL, so the next renewal is due at once.
    #[test]
    fn late_renewal_is_followed_by_another() {
        let (options, start) = lease();
        let mut renewals = Renewals::new(&options, start);
        renewals.has_sent(start + ms(3400));
        assert!(renewals.has_succeeded(start + ms(3400), start + ms(6900)));
        assert_eq!(renewals.next(start + ms(6900)), Next::Renew);
    }

    /// The success of a renewal is seen only at the end of the validity, as after a suspend. It must not
    /// revive the lease.
    #[test]
    fn suspended_holder_stays_lost() {
        let (options, start) = lease();
        let mut renewals = Renewals::new(&options, start);
        renewals.has_sent(start + ms(3400));
        assert!(!renewals.has_succeeded(start + ms(3400), start + ms(6980)));
        assert_eq!(renewals.next(start + ms(6980)), Next::Lost);
        assert_eq!(renewals.next(start + ms(60_000)), Next::Lost);
    }
}
