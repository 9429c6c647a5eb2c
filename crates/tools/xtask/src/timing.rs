//! Duration of each part of a test run, printed at its end: it shows what makes a run slow.

use std::fmt;
use std::time::{Duration, Instant};

pub(crate) struct Timing {
    since: Instant,
    done: Vec<(String, Duration)>,
}

impl Timing {
    pub(crate) fn begin() -> Self {
        Self { since: Instant::now(), done: Vec::new() }
    }

    /// Ends the present part and names it; the next one begins now.
    pub(crate) fn end(&mut self, name: impl Into<String>) {
        let now = Instant::now();
        self.done.push((name.into(), now - self.since));
        self.since = now;
    }
}

impl fmt::Display for Timing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole_seconds = |took: &Duration| took.as_secs_f64().round();
        for (name, took) in &self.done {
            writeln!(f, "{:>6} s  {name}", whole_seconds(took))?;
        }
        write!(f, "{:>6} s  together", whole_seconds(&self.done.iter().map(|(_, took)| *took).sum()))
    }
}
