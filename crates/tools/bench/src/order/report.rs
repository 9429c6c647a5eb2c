//! The figures of all turns as Markdown tables: each route beside the baseline with etcd, and beside another
//! build.

use std::collections::BTreeMap;

use super::route::Route;
use crate::latency::Latencies;
use crate::ratio::{NARROW, Ratio, median};

/// The figures of a turn, in microseconds.
const FIGURES: [&str; 4] =
    ["bot to exchange, median", "bot to exchange, p99", "fill to bot, median", "fill to bot, p99"];
type Figures = [f64; FIGURES.len()];

/// The baseline with etcd adds nothing to the way back, so only these figures are divided by it.
const TO_EXCHANGE: [(usize, &str); 2] = [(0, "median ÷ etcd"), (1, "p99 ÷ etcd")];
const WITH_ETCD: Lane = (Build::This, Route::Etcd);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Build {
    This,
    /// The build of `--other`.
    Other,
}

/// A route of one build.
pub(super) type Lane = (Build, Route);

/// The times of one route's orders in one turn.
#[derive(Default)]
pub(super) struct Times {
    pub(super) to_exchange: Latencies,
    pub(super) to_bot: Latencies,
}

/// The figures of each turn, for each route of each build.
#[derive(Default)]
pub(super) struct Turns(BTreeMap<Lane, Vec<Figures>>);

impl Times {
    pub(super) fn figures(&self) -> Figures {
        let Self { to_exchange, to_bot } = self;
        [
            to_exchange.micros_at(0.5),
            to_exchange.micros_at(0.99),
            to_bot.micros_at(0.5),
            to_bot.micros_at(0.99),
        ]
    }
}

impl Turns {
    pub(super) fn add(&mut self, lane: Lane, figures: Figures) {
        self.0.entry(lane).or_default().push(figures);
    }

    /// Returns whether all ratios of the median on the way to the exchange are narrow.
    pub(super) fn are_narrow(&self) -> bool {
        // Figure 0 is that median.
        let ratios = |route| [WITH_ETCD, (Build::Other, route)].map(|to| self.ratio(route, to, 0));
        self.routes(Build::This).flat_map(ratios).flatten().all(|ratio| ratio.is_within(NARROW))
    }

    pub(super) fn tables(&self, title: &str) -> String {
        let count = self.0.values().map(Vec::len).max().unwrap_or_default();
        self.times(&format!("{title}, {count} turns; µs"))
            + &self.beside_other(&format!("{title}; ÷ other build"))
    }

    /// Returns the table of this build's medians of all turns.
    fn times(&self, title: &str) -> String {
        let row = |route: Route| {
            let turns = &self.0[&(Build::This, route)];
            let time = |figure: usize| median(&Vec::from_iter(turns.iter().map(|turn| turn[figure])));

            let times = (0..FIGURES.len()).map(|figure| format!("{:.0}", time(figure)));
            let ratios = TO_EXCHANGE.map(|(figure, _)| self.cell(route, WITH_ETCD, figure));
            (route, times.chain(ratios).collect())
        };

        let head = [FIGURES.as_slice(), &TO_EXCHANGE.map(|(_, name)| name)].concat();
        table(title, &head, self.routes(Build::This).map(row).collect())
    }

    fn beside_other(&self, title: &str) -> String {
        let row = |route| {
            (
                route,
                (0..FIGURES.len()).map(|figure| self.cell(route, (Build::Other, route), figure)).collect(),
            )
        };
        table(title, &FIGURES, self.routes(Build::Other).map(row).collect())
    }

    fn routes(&self, build: Build) -> impl Iterator<Item = Route> {
        self.0.keys().filter(move |(lane_build, _)| *lane_build == build).map(|(_, route)| *route)
    }

    fn cell(&self, route: Route, to: Lane, figure: usize) -> String {
        self.ratio(route, to, figure).map(|ratio| ratio.to_string()).unwrap_or_default()
    }

    /// Divides a figure of this build's route through Tenure. `None` for a baseline, or if `to` was not
    /// measured.
    fn ratio(&self, route: Route, to: Lane, figure: usize) -> Option<Ratio> {
        let own = self.0.get(&(Build::This, route)).filter(|_| !route.is_baseline())?;
        Ratio::of_turns(own.iter().zip(self.0.get(&to)?).map(|(own, other)| (own[figure], other[figure])))
    }
}

/// Returns nothing if there is no row.
fn table(title: &str, head: &[&str], rows: Vec<(Route, Vec<String>)>) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let mut text = format!("\n| {title} | {} |\n|{}\n", head.join(" | "), "---|".repeat(head.len() + 1));
    for (route, cells) in rows {
        text += &format!("| {} | {} |\n", route.name(), cells.join(" | "));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_has_both_ratios() {
        let mut turns = Turns::default();
        for _ in 0..6 {
            turns.add(WITH_ETCD, [200.0, 400.0, 1.0, 1.0]);
            turns.add((Build::This, Route::Port), [100.0, 300.0, 10.0, 20.0]);
        }

        let alone = turns.tables("alone");
        assert!(alone.contains("| etcd, then direct | 200 | 400 | 1 | 1 |  |  |\n"), "{alone}");
        assert!(
            alone.ends_with("| 10 | 20 | **0.50** (0.50 to 0.50) | **0.75** (0.75 to 0.75) |\n"),
            "{alone}"
        );
        assert!(turns.are_narrow());

        turns.add((Build::Other, Route::Port), [50.0, 300.0, 10.0, 80.0]);
        let compared = turns.tables("alone");
        assert!(compared.contains("| exchange port | 2.00 (too few turns) | 1.00 "), "{compared}");
        assert!(!turns.are_narrow());
    }
}
