//! The figures of all turns as Markdown tables: each route beside the baseline with etcd, and beside another
//! build.

use std::collections::BTreeMap;
use std::time::SystemTime;

use anyhow::Result;

use super::bots::Journey;
use super::route::Route;
use crate::latency::Latencies;
use crate::ratio::{NARROW, Ratio, median};

/// The figures of a turn, in microseconds.
const FIGURES: [&str; 4] =
    ["bot to exchange, median", "bot to exchange, p99", "fill to bot, median", "fill to bot, p99"];
type Figures = [f64; FIGURES.len()];

/// The baseline with etcd adds nothing to the way back, so only these figures are divided by it.
const TO_EXCHANGE: [(usize, &str); 2] = [(0, "median ÷ etcd"), (1, "p99 ÷ etcd")];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Build {
    This,
    /// The build of `--other`.
    Other,
}

/// A route of one build.
pub(super) type Lane = (Build, Route);

/// The text of a run for each page.
pub(super) struct Tables {
    pub(super) headlines: String,
    pub(super) full: String,
}

/// The times of one route's orders in one turn.
#[derive(Default)]
pub(super) struct Times {
    pub(super) to_exchange: Latencies,
    pub(super) to_bot: Latencies,
}

/// The figures of each turn, for each route of each build.
#[derive(Default)]
pub(super) struct Turns(BTreeMap<Lane, Vec<Figures>>);

/// The highest rate that a lane has carried in each turn.
#[derive(Default)]
pub(super) struct HighestRates(BTreeMap<Lane, Vec<u32>>);

impl Build {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::This => "this build",
            Self::Other => "other build",
        }
    }
}

impl Times {
    /// Adds an order, whose time to the exchange counts from `start`.
    pub(super) fn record(
        &mut self,
        start: SystemTime,
        Journey { call, passage, .. }: &Journey,
    ) -> Result<()> {
        self.to_exchange.record(passage.arrived.duration_since(start)?);
        self.to_bot.record(call.learnt_fill.duration_since(passage.filled)?);
        Ok(())
    }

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
        let ratios = |route: Route| [self.to_etcd(route, 0), self.to_other(route, 0)];
        self.routes(Build::This).flat_map(ratios).flatten().all(|ratio| ratio.is_within(NARROW))
    }

    /// Returns the table of the times to the exchange, for the routes through Tenure.
    pub(super) fn headlines(&self, title: &str) -> String {
        let has_other = self.routes(Build::Other).next().is_some();
        let figures = TO_EXCHANGE.map(|(figure, _)| figure);

        let mut head = Vec::from(figures.map(|figure| FIGURES[figure]));
        head.extend(TO_EXCHANGE.map(|(_, name)| name));
        if has_other {
            head.extend(["median ÷ other build", "p99 ÷ other build"]);
        }

        let mut rows = Vec::new();
        for route in self.routes(Build::This).filter(|route| route.baseline().is_some()) {
            let mut cells = Vec::from(figures.map(|figure| self.time_cell(route, figure)));
            cells.extend(figures.map(|figure| cell(self.to_etcd(route, figure))));
            if has_other {
                cells.extend(figures.map(|figure| cell(self.to_other(route, figure))));
            }
            rows.push((route, cells));
        }
        table(&self.title_of_times(title), &head, rows)
    }

    pub(super) fn tables(&self, title: &str) -> String {
        self.times(&self.title_of_times(title)) + &self.beside_other(&format!("{title}; ÷ other build"))
    }

    fn title_of_times(&self, title: &str) -> String {
        let count = self.0.values().map(Vec::len).max().unwrap_or_default();
        format!("{title}, {count} turns; µs")
    }

    /// Returns the median of all turns of this build.
    fn time_cell(&self, route: Route, figure: usize) -> String {
        let turns = &self.0[&(Build::This, route)];
        format!("{:.0}", median(&Vec::from_iter(turns.iter().map(|turn| turn[figure]))))
    }

    /// Returns the table of this build's medians of all turns.
    fn times(&self, title: &str) -> String {
        let row = |route: Route| {
            let times = (0..FIGURES.len()).map(|figure| self.time_cell(route, figure));
            let ratios = TO_EXCHANGE.map(|(figure, _)| cell(self.to_etcd(route, figure)));
            (route, times.chain(ratios).collect())
        };

        let head = [FIGURES.as_slice(), &TO_EXCHANGE.map(|(_, name)| name)].concat();
        table(title, &head, self.routes(Build::This).map(row).collect())
    }

    fn beside_other(&self, title: &str) -> String {
        let row = |route: Route| {
            (route, (0..FIGURES.len()).map(|figure| cell(self.to_other(route, figure))).collect())
        };
        table(title, &FIGURES, self.routes(Build::Other).map(row).collect())
    }

    fn routes(&self, build: Build) -> impl Iterator<Item = Route> {
        self.0.keys().filter(move |(lane_build, _)| *lane_build == build).map(|(_, route)| *route)
    }

    fn to_etcd(&self, route: Route, figure: usize) -> Option<Ratio> {
        self.ratio(route, (Build::This, route.baseline()?), figure)
    }

    fn to_other(&self, route: Route, figure: usize) -> Option<Ratio> {
        self.ratio(route, (Build::Other, route), figure)
    }

    /// Divides a figure of this build's route. `None` if `to` was not measured.
    fn ratio(&self, route: Route, to: Lane, figure: usize) -> Option<Ratio> {
        let own = self.0.get(&(Build::This, route))?;
        Ratio::of_turns(own.iter().zip(self.0.get(&to)?).map(|(own, other)| (own[figure], other[figure])))
    }
}

impl HighestRates {
    pub(super) fn add(&mut self, lane: Lane, rate: u32) {
        self.0.entry(lane).or_default().push(rate);
    }

    pub(super) fn last(&self, lane: Lane) -> Option<u32> {
        self.0.get(&lane)?.last().copied()
    }

    /// Returns the table of each route's rates in both builds.
    pub(super) fn table(&self, title: &str) -> String {
        let mut rows = Vec::new();
        for (&(_, route), own) in self.0.iter().filter(|((build, _), _)| *build == Build::This) {
            let other = self.0.get(&(Build::Other, route)).map(Vec::as_slice).unwrap_or_default();
            let turns = own.iter().zip(other).map(|(own, other)| (f64::from(*own), f64::from(*other)));
            rows.push((route, vec![rate_cell(own), rate_cell(other), cell(Ratio::of_turns(turns))]));
        }
        table(title, &[Build::This.name(), Build::Other.name(), "÷ other build"], rows)
    }
}

fn cell(ratio: Option<Ratio>) -> String {
    ratio.map(|ratio| ratio.to_string()).unwrap_or_default()
}

/// Returns the median of the turns, with the lowest and the highest.
fn rate_cell(rates: &[u32]) -> String {
    let Some((lowest, highest)) = rates.iter().min().zip(rates.iter().max()) else { return String::new() };
    let middle = median(&Vec::from_iter(rates.iter().copied().map(f64::from)));
    format!("{middle:.0} ({lowest} to {highest})")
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
            turns.add((Build::This, Route::Etcd), [200.0, 400.0, 1.0, 1.0]);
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

    #[test]
    fn headlines_have_only_routes_through_tenure() {
        let mut turns = Turns::default();
        turns.add((Build::This, Route::Etcd), [200.0, 400.0, 1.0, 1.0]);
        turns.add((Build::This, Route::Grpc), [100.0, 300.0, 10.0, 20.0]);
        let row = "|---|\n| gRPC | 100 | 300 | 0.50 (too few turns) | 0.75 (too few turns) |";
        assert!(turns.headlines("alone").ends_with(&format!("{row}\n")));

        turns.add((Build::Other, Route::Grpc), [400.0, 100.0, 1.0, 1.0]);
        let text = turns.headlines("alone");
        assert!(text.ends_with(&format!("{row} 0.25 (too few turns) | 3.00 (too few turns) |\n")), "{text}");
    }

    #[test]
    fn python_is_divided_by_python() {
        let mut turns = Turns::default();
        for (route, time) in [(Route::Etcd, 100.0), (Route::PythonEtcd, 400.0), (Route::Python, 200.0)] {
            turns.add((Build::This, route), [time; 4]);
        }

        let text = turns.tables("alone");
        assert!(text.contains("| Python client | 200 | 200 | 200 | 200 | 0.50 (too few turns) |"), "{text}");
    }

    #[test]
    fn rates_have_range_and_ratio() {
        let mut highest = HighestRates::default();
        for rate in [400, 320, 400, 500, 400, 400] {
            highest.add((Build::This, Route::Grpc), rate);
        }
        assert!(highest.table("rate").ends_with("| gRPC | 400 (320 to 500) |  |  |\n"));

        for _ in 0..6 {
            highest.add((Build::Other, Route::Grpc), 200);
        }
        let text = highest.table("rate");
        assert!(text.ends_with("| 200 (200 to 200) | **2.00** (1.60 to 2.50, wide) |\n"), "{text}");
    }
}
