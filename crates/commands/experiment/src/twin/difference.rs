//! The differences between the bot and its twin: a table for people, and the checks of the limits on them.

use std::collections::{BTreeMap, BTreeSet};

use domain::Decimal;
use serde::Serialize;
use wire::v1;

use super::record::{Key, Record, Span};
use crate::exchange::Ledger;
use crate::measure::Check;
use crate::plan::Limits;
use crate::prices::Prices;

/// One row of the table. The figures are decimals.
#[derive(Serialize)]
pub(crate) struct Difference {
    pub name: &'static str,
    pub bot: String,
    pub twin: String,
    pub unit: &'static str,
}

/// The bot or the twin.
struct Side {
    record: Record,
    orders: usize,
    /// The number of refused orders and cancels, by their cause.
    refusals: BTreeMap<String, usize>,
}

pub(crate) struct Comparison {
    bot: Side,
    twin: Side,
    /// Times in the evidence count from this one.
    steady_ms: i64,
}

impl Comparison {
    /// `ledgers` are those of the bot's exchange and of the twin's. `log` has the orders that the cluster has
    /// denied, which no exchange has seen. `by_hand` has the client order ids of the owner's orders.
    pub(crate) fn new(
        ledgers: [&Ledger; 2],
        account: &str,
        log: &[v1::Order],
        by_hand: &BTreeSet<String>,
        prices: &Prices,
        steady_ms: i64,
    ) -> Self {
        let [mut bot, twin] = ledgers.map(|ledger| Side::of(ledger, account, by_hand, prices));
        for order in log.iter().filter(|order| order.status() == v1::OrderStatus::Denied) {
            let code = order.reason().split(':').next().unwrap_or_default();
            *bot.refusals.entry(format!("the cluster: {code}")).or_default() += 1;
        }
        Self { bot, twin, steady_ms }
    }

    pub(crate) fn table(&self) -> Vec<Difference> {
        let row = |name, unit, figure: fn(&Side) -> String| Difference {
            name,
            bot: figure(&self.bot),
            twin: figure(&self.twin),
            unit,
        };
        vec![
            row("orders", "", |side| side.orders.to_string()),
            row("refusals", "", |side| side.refusals.values().sum::<usize>().to_string()),
            row("round_trips", "", |side| side.record.round_trips.len().to_string()),
            row("longest_without_stop", "s", |side| seconds(side.longest_without_stop()).to_string()),
            row("total_without_stop", "s", |side| {
                seconds(side.record.without_stop.iter().map(|(_, span)| length(span)).sum()).to_string()
            }),
            row("liquidations", "", |side| side.record.liquidated.len().to_string()),
            row("profit", " USDT", |side| format!("{:.2}", side.record.profit)),
        ]
    }

    /// Returns by how much the bot was worse off. A liquidation that the twin was spared always fails, unless
    /// the file allows it.
    pub(crate) fn checks(&self, limits: &Limits) -> Vec<Check> {
        let Self { bot, twin, .. } = self;
        let liquidated = bot.record.liquidated.difference(&twin.record.liquidated).cloned().collect();

        let refusals = bot.refusals.values().sum::<usize>().saturating_sub(twin.refusals.values().sum());
        let causes = bot.refusals.iter().map(|(cause, count)| format!("{count} by {cause}"));
        let refusals_max = limits.extra_refusals_max.map(Decimal::from);

        vec![
            self.extra_time_without_stop(limits),
            self.exit_delay(limits),
            Check::new("extra_refusals", "", Some((refusals as u64).into()), refusals_max)
                .with_evidence(causes),
            Check::count("extra_liquidations", Some(liquidated), limits.extra_liquidations_max.or(Some(0))),
        ]
    }

    /// Compares the longest times, in any symbol. Which symbol a fault catches between the cancel of a stop
    /// and the next one is chance.
    fn extra_time_without_stop(&self, limits: &Limits) -> Check {
        let of_twin = self.twin.longest_without_stop();
        let mut longer =
            Vec::from_iter(self.bot.record.without_stop.iter().filter(|it| length(&it.1) > of_twin));
        longer.sort_by_key(|(_, span)| -length(span));

        let extra = longer.first().map_or(0, |(_, span)| length(span) - of_twin);
        let evidence = longer.iter().map(|(key, (from_ms, until_ms))| {
            format!("{} from {} to {}", name(key), self.at(*from_ms), self.at(*until_ms))
        });
        Check::time("extra_time_without_stop", seconds(extra), limits.extra_time_without_stop_max)
            .with_evidence(evidence)
    }

    /// Compares the end of each round trip of the bot with that of the twin's round trip that overlaps it
    /// most.
    fn exit_delay(&self, limits: &Limits) -> Check {
        let mut delays = Vec::new();
        for (key, own) in &self.bot.record.round_trips {
            let overlap = |other: &Span| own.1.min(other.1) - own.0.max(other.0);
            let others = self.twin.record.round_trips.iter().filter(|(other, _)| other == key);
            let nearest = others.map(|(_, span)| *span).filter(|span| overlap(span) > 0).max_by_key(overlap);
            delays.extend(nearest.filter(|other| own.1 > other.1).map(|other| (key, (other.1, own.1))));
        }
        delays.sort_by_key(|(_, span)| -length(span));

        let longest = delays.first().map_or(0, |(_, span)| length(span));
        let evidence = delays.iter().map(|(key, (twin_ms, own_ms))| {
            format!(
                "{}: the twin held it until {}, the bot until {}",
                name(key),
                self.at(*twin_ms),
                self.at(*own_ms)
            )
        });
        Check::time("exit_delay", seconds(longest), limits.exit_delay_max).with_evidence(evidence)
    }

    fn at(&self, at_ms: i64) -> String {
        format!("{:.1}s", (at_ms - self.steady_ms) as f64 / 1000.0)
    }
}

impl Side {
    fn of(ledger: &Ledger, account: &str, by_hand: &BTreeSet<String>, prices: &Prices) -> Self {
        // A request that a fault has answered has neither a status nor, in a maintenance, an account.
        let requests =
            || ledger.requests.iter().filter(|it| it.account.as_deref().is_none_or(|it| it == account));

        let mut refusals = BTreeMap::new();
        for request in requests().filter(|it| it.status != Some(200) && !it.endpoint.ends_with("test")) {
            let code = request.code.map_or("a fault".into(), |code| code.to_string());
            *refusals.entry(format!("the exchange: {code}")).or_default() += 1;
        }

        Self {
            record: Record::of(ledger, account, by_hand, |product, symbol| prices.of(product, symbol)),
            orders: requests().filter(|request| request.placed_order()).count(),
            refusals,
        }
    }

    fn longest_without_stop(&self) -> i64 {
        self.record.without_stop.iter().map(|(_, span)| length(span)).max().unwrap_or_default()
    }
}

fn length((from_ms, until_ms): &Span) -> i64 {
    until_ms - from_ms
}

fn seconds(ms: i64) -> Decimal {
    Decimal::from(ms.unsigned_abs()).divided_by(1000.into()).unwrap_or_default()
}

fn name((_, symbol, position_side): &Key) -> String {
    if matches!(&**position_side, "LONG" | "SHORT") {
        format!("{symbol} {position_side}")
    } else {
        symbol.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn side(without_stop: &[Span], round_trips: &[Span], liquidated: &[&str]) -> Side {
        let keyed = |spans: &[Span]| {
            spans.iter().map(|it| (("spot", "ETHUSDT".into(), String::new()), *it)).collect()
        };
        let record = Record {
            without_stop: keyed(without_stop),
            round_trips: keyed(round_trips),
            liquidated: liquidated.iter().map(ToString::to_string).collect(),
            profit: 0.0,
        };
        Side { record, orders: 0, refusals: BTreeMap::new() }
    }

    fn values(bot: Side, twin: Side) -> Vec<(f64, bool)> {
        let checks = Comparison { bot, twin, steady_ms: 0 }.checks(&Limits::default());
        checks.into_iter().map(|check| (check.value.unwrap().parse().unwrap(), check.passed)).collect()
    }

    #[test]
    fn only_disadvantages_count() {
        // The worse one exits 4 s late, so its first round trip also overlaps the other's second one.
        let worse = || side(&[(0, 9_000)], &[(0, 14_000), (15_000, 30_000)], &["ETHUSDT"]);
        let better = || side(&[(0, 2_000)], &[(0, 10_000), (13_000, 30_000)], &[]);

        assert_eq!(values(worse(), better()), [(7.0, true), (4.0, true), (0.0, true), (1.0, false)]);
        assert_eq!(values(better(), worse()), [(0.0, true); 4]);
    }
}
