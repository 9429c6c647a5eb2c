//! Judges the events of a driver by facts from outside its client: the grants to a rival, and the exchange's
//! ledger.
//!
//! A *driver* is a process that uses one of Tenure's clients and prints what it sees. The *rival* is the test
//! itself, which competes for the driver's lease.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use tenure_client::BootTime;

use super::Event;

/// A grant of the driver's lease to another holder.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    pub token: u64,
    /// The time at which that holder had the answer.
    pub at: BootTime,
}

/// Fails if the client has called its lease valid for a time at which another holder had it.
pub fn check_beliefs(events: &[Event], rival_grants: &[Grant]) -> Result<()> {
    for event in events {
        let Event::Believes { token, until } = *event else { continue };
        // A greater token is a later grant: the driver's lease must have ended before it.
        for grant in rival_grants.iter().filter(|grant| grant.token > token) {
            ensure!(
                until <= grant.at,
                "it believed in token {token} for {:?} after another holder got token {}",
                grant.at.until(until),
                grant.token
            );
        }
    }
    Ok(())
}

/// Fails unless the watch has shown each of these trades, and no change twice or out of order.
pub fn check_watch(events: &[Event], ledger_trades: &BTreeSet<String>) -> Result<()> {
    let mut changes = BTreeSet::new();
    let mut shown_trades = BTreeSet::new();
    let mut last_serial = 0;

    for event in events {
        let Event::Changed { order_id, serial, trades } = event else { continue };
        ensure!(
            changes.insert((order_id, serial)),
            "the watch showed change {serial} of order {order_id} twice"
        );
        ensure!(*serial >= last_serial, "the watch showed change {serial} after change {last_serial}");
        last_serial = *serial;
        shown_trades.extend(trades);
    }

    let missed: Vec<&String> = ledger_trades.iter().filter(|trade| !shown_trades.contains(trade)).collect();
    ensure!(missed.is_empty(), "the watch missed the trades {missed:?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Returns the event of an order that has one trade.
    fn changed(order_id: u64, serial: u64, trade: &str) -> Event {
        Event::Changed { order_id, serial, trades: vec![trade.into()] }
    }

    /// A rival gets token 8. A belief in token 7 must end by then; one in token 9 comes from a later grant.
    #[test]
    fn belief_beyond_later_grant_fails() {
        let grant = Grant { token: 8, at: BootTime::now() };
        let later = grant.at + Duration::from_nanos(1);
        let passes = |token, until| check_beliefs(&[Event::Believes { token, until }], &[grant]).is_ok();

        assert!(passes(7, grant.at));
        assert!(!passes(7, later));
        assert!(passes(9, later));
    }

    #[test]
    fn missed_or_repeated_fill_fails() {
        let ledger = BTreeSet::from(["a".to_owned(), "b".to_owned()]);
        let verdict = |events: &[Event]| check_watch(events, &ledger).map_err(|error| error.to_string());
        let (first, second) = (changed(1, 5, "a"), changed(2, 6, "b"));

        assert_eq!(verdict(&[first.clone(), second.clone()]), Ok(()));
        assert!(verdict(&[changed(2, 6, "b")]).unwrap_err().contains("missed"));
        assert!(verdict(&[first.clone(), first.clone(), second.clone()]).unwrap_err().contains("twice"));
        assert!(verdict(&[second, first]).unwrap_err().contains("after"));
    }
}
