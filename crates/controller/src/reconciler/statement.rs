//! A statement: the balances in one answer of the exchange, and the differences from the log that it can mean.
//!
//! The answer can lag, so it shows the account at an unknown moment of the read lag, while fills keep coming. It agrees with the
//! log if it equals the expected balance at any such moment. Example: the log expects 7 after recent fills of +2 and +4. Then 1, 3
//! and 7 agree, and 6 means a difference of −1, 3 or 5.
//!
//! `balances.rs` decides with it. Nothing here does I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::orders::table::Row;
use domain::trading::Total;
use domain::trading::balance::Balances;
use domain::trading::execution::ExecutionChange;
use domain::trading::venue::Venue;
use domain::{Asset, LogTime};
use tokio::time::Instant;
use venue::Holdings;

use crate::limits::CLOCK_ERROR_MS;

pub(super) struct Statement {
    pub(super) balances: BTreeMap<Asset, Total>,
    /// Exchange's time of the query.
    pub(super) asked_ms: i64,
    /// Earliest and latest time of the exchange that it can show.
    from_ms: i64,
    to_ms: i64,
    /// The time that it claims to show. It only chooses among several possible differences.
    updated_ms: Option<i64>,
    /// Log time before which no fill after `from_ms` was logged.
    pub(super) from: LogTime,
    /// Time from which every query shows all that this one can show.
    pub(super) shown_at: Instant,
}

/// Recent changes of each asset with the exchange's time, the oldest first.
#[derive(Default)]
pub(super) struct Flows(BTreeMap<Asset, Vec<(i64, Total)>>);

/// Differences that a statement can mean for one asset.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Differences {
    /// One for each moment that it can show: first the one that it claims, otherwise the latest first.
    pub(super) possible: Vec<Total>,
    /// Bounds that also hold if the exchange has booked the fills in another order.
    least: Total,
    greatest: Total,
}

impl Statement {
    /// `asked` is the time of the query at the exchange and in the log.
    pub(super) fn new(
        (asked_ms, asked): (i64, LogTime),
        answered_ms: i64,
        read_lag: Duration,
        Holdings { balances, updated_ms, .. }: Holdings,
    ) -> Self {
        let reach_ms = read_lag.as_millis() as i64 + CLOCK_ERROR_MS;
        Self {
            balances: balances.into_iter().map(|(asset, it)| (asset, it.into())).collect(),
            asked_ms,
            updated_ms,
            from_ms: asked_ms - reach_ms,
            to_ms: answered_ms + CLOCK_ERROR_MS,
            from: LogTime::from_ns(
                asked.as_ns().saturating_sub((reach_ms + CLOCK_ERROR_MS) as u64 * 1_000_000),
            ),
            shown_at: Instant::now() + read_lag,
        }
    }

    /// Compares an asset with its `expected` balance, which contains all `flows`.
    pub(super) fn differences(&self, asset: &Asset, expected: Total, flows: &Flows) -> Differences {
        let Some(actual) = self.balances.get(asset) else { return Differences::default() };
        let flows = flows.0.get(asset).map_or(&[][..], Vec::as_slice).iter().rev();
        let later =
            flows.clone().take_while(|(venue_ms, _)| *venue_ms > self.to_ms).map(|(_, amount)| *amount);
        let latest = actual.minus(expected).plus(later.sum());
        let mut differences = Differences { possible: vec![latest], least: latest, greatest: latest };
        let mut claimed = 0;
        for (venue_ms, amount) in flows.filter(|(venue_ms, _)| (self.from_ms..=self.to_ms).contains(venue_ms))
        {
            differences.possible.push(differences.possible[differences.possible.len() - 1].plus(*amount));
            differences.least = differences.least.plus(Total::ZERO.min(*amount));
            differences.greatest = differences.greatest.plus(Total::ZERO.max(*amount));
            claimed += usize::from(self.updated_ms.is_some_and(|it| (1..*venue_ms).contains(&it)));
        }
        differences.possible[..=claimed].rotate_right(1);
        differences
    }
}

impl Differences {
    /// Returns whether no selection of the recent fills gives this difference.
    pub(super) fn excludes(&self, difference: Total) -> bool {
        !(self.least..=self.greatest).contains(&difference)
    }
}

impl Flows {
    /// Collects the fills of these orders, and the transfers.
    pub(super) fn new(orders: &[Row], venue: &Venue, balances: &Balances) -> Self {
        let mut flows = Self::default();
        let mut add = |asset: &Asset, venue_ms, amount| {
            flows.0.entry(asset.clone()).or_default().push((venue_ms, amount))
        };
        for order in orders.iter().rev() {
            let (Some(instrument), evidence) = (venue.symbols.get(order.symbol()), order.evidence()) else {
                continue;
            };
            for (_, fill) in evidence.fills.iter() {
                let Some(change) = ExecutionChange::of_fill(order, fill) else { continue };
                // The answer to a new order has no time for each fill.
                let Some(venue_ms) = fill.venue_ms.or(order.submitted_ms()) else { continue };
                let fee = change.fee();
                let paid_in =
                    |asset| fee.filter(|(paid, _)| *paid == asset).map_or(Total::ZERO, |(_, fee)| fee);
                for (asset, amount) in change.flows(instrument) {
                    add(asset, venue_ms, amount.minus(paid_in(asset)));
                }
                if let Some((asset, fee)) =
                    fee.filter(|(it, _)| ![&instrument.base, &instrument.quote].contains(it))
                {
                    add(asset, venue_ms, fee.negated());
                }
            }
        }
        balances.transfers.iter().for_each(|it| add(&it.asset, it.venue_ms, it.amount));
        flows.0.values_mut().for_each(|flows| flows.sort_by_key(|(venue_ms, _)| *venue_ms));
        flows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_moments_within_read_lag_count() {
        let (asset, total): (Asset, _) =
            ("BTC".parse().unwrap(), |text: &str| text.parse::<Total>().unwrap());
        let balances = [(asset.clone(), "6".parse().unwrap())].into();
        let holdings = Holdings { number: "7".parse().unwrap(), balances, updated_ms: Some(12_000) };
        let statement = Statement::new((20_000, LogTime::ZERO), 20_080, Duration::from_secs(10), holdings);
        let recent = [(9_000, "100"), (12_000, "2"), (19_000, "-4"), (25_000, "8")];
        let flows =
            Flows([(asset.clone(), recent.map(|(venue_ms, it)| (venue_ms, total(it))).into())].into());
        let differences = statement.differences(&asset, total("15"), &flows);
        assert_eq!(differences.possible, ["-5", "-1", "-3"].map(total));
        assert_eq!(
            ["-6", "-5", "1", "2"].map(|it| differences.excludes(total(it))),
            [true, false, false, true]
        );
    }
}
