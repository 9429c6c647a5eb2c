//! The keys of a strategy that no longer decide anything. Files that have them still open.

use super::{Desk, Strategy};

/// Each retired key, its value in a file, and the behaviour that always holds now.
type RetiredKey = (&'static str, fn(&Strategy) -> Option<bool>, &'static str);

const RETIRED: [RetiredKey; 2] = [
    ("protect_positions", |strategy| strategy.protect_positions, "every strategy is protected"),
    ("keep_stops", |strategy| strategy.keep_stops, "a lost lease never cancels a stop"),
];

impl Desk {
    /// Returns a warning for each retired key that asks for the unsafe behaviour.
    pub fn retired_keys(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (id, strategy) in self.strategies.iter() {
            for (key, value_in, behaviour) in RETIRED {
                if value_in(strategy) == Some(false) {
                    warnings.push(format!(
                        "strategies.{id}.{key}: false is ignored, because {behaviour}; remove the setting"
                    ));
                }
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn desk(keys: &str) -> Desk {
        let text = format!("day_offset_minutes = 0\n[venues]\n[accounts]\n[strategies.grid]\n{keys}");
        Desk::from_toml(&text).unwrap()
    }

    #[test]
    fn only_unsafe_values_are_named() {
        assert_eq!(desk("protect_positions = true\nkeep_stops = true").retired_keys(), [""; 0]);
        assert_eq!(
            desk("protect_positions = true\nkeep_stops = false").retired_keys(),
            [
                "strategies.grid.keep_stops: false is ignored, because a lost lease never cancels a stop; remove the setting"
            ]
        );
    }

    #[test]
    fn retired_keys_are_never_written() {
        let written = toml::to_string(&desk("protect_positions = false\nkeep_stops = true")).unwrap();
        assert_eq!(written, toml::to_string(&desk("")).unwrap());
    }
}
