//! Command line of the checker. `cargo xtask risk` is the interface for people, and passes its options on.

use domain::FeatureLevel;
use planted::Bug;

pub(crate) const USAGE: &str = "usage: risk-checker [--seeds N] [--from N] [--seed N] [--steps N] [--level N] [--market spot|futures] [--planted BUG]";

pub(crate) struct Options {
    pub(crate) first_seed: u64,
    pub(crate) seeds: u64,
    /// Number of steps in each run.
    pub(crate) steps: usize,
    pub(crate) level: FeatureLevel,
    /// Market of the only desk to run; `None`: each seed runs both.
    pub(crate) market: Option<String>,
    /// Bug to plant in the state machine, to show that the checker finds it.
    pub(crate) bug: Option<Bug>,
}

impl Options {
    /// Parses pairs of `--name value`. The error is the message for the user.
    pub(crate) fn parse(mut arguments: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Self {
            first_seed: 0,
            seeds: 1000,
            steps: 500,
            level: FeatureLevel::NEWEST,
            market: None,
            bug: None,
        };

        while let Some(name) = arguments.next() {
            let value = arguments.next().ok_or_else(|| format!("{name} needs a value"))?;
            let not_a_number = |_| format!("{name} needs a number, not {value}");
            match name.as_str() {
                "--seeds" => options.seeds = value.parse().map_err(not_a_number)?,
                "--from" => options.first_seed = value.parse().map_err(not_a_number)?,
                "--seed" => (options.first_seed, options.seeds) = (value.parse().map_err(not_a_number)?, 1),
                "--steps" => options.steps = value.parse().map_err(not_a_number)?,
                "--level" => options.level = FeatureLevel(value.parse().map_err(not_a_number)?),
                "--market" if value == "spot" || value == "futures" => options.market = Some(value),
                "--market" => return Err(format!("--market must be spot or futures, not {value}")),
                "--planted" => options.bug = Some(value.parse::<Bug>().map_err(|error| error.to_string())?),
                _ => return Err(format!("unknown option {name}")),
            }
        }

        if !(FeatureLevel::OLDEST_SERVED..=FeatureLevel::NEWEST).contains(&options.level) {
            return Err(format!(
                "--level must be from {} to {}",
                FeatureLevel::OLDEST_SERVED.0,
                FeatureLevel::NEWEST.0
            ));
        }
        Ok(options)
    }
}
