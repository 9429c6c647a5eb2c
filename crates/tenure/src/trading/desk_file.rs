//! The desk's configuration file, as TOML. Parses and renders it, and reports each error with its line.
//!
//! A file with errors ends the command with exit code 2, and nothing is applied.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use api::Reason;
use cli_common::failure::{Exit, Failure};
use domain::trading::Revision;
use setup::desk_file::{TRACKS, tracked_revision};
use tenure_json::config::Shown;
use tenure_json::desk::Desk;
use toml::de::{DeTable, DeValue};

const NEXT: &str = "tenure desk schema";

/// Prefix of the first line that `tenure desk show` prints.
const REVISION: &str = "# revision ";

pub struct DeskFile {
    name: String,
    text: String,
    pub desk: Desk,
}

impl DeskFile {
    /// Reads a file, or standard input for `-`.
    pub fn read(file: &Path) -> Result<Self, Failure> {
        let (name, text) = if file == Path::new("-") {
            ("standard input".to_owned(), text::file::read_from(io::stdin()))
        } else {
            (file.display().to_string(), text::file::read(file))
        };
        let text = text.map_err(|error| wrong(format!("{name}: cannot be read: {error}")))?;
        let text = text::toml::plain(&text);
        let desk = Desk::from_toml(&text).map_err(|error| {
            // The table has no default, so that a file that was cut short cannot remove all strategies.
            let lacks_strategies = error.message() == "missing field `strategies`";
            let hint =
                if lacks_strategies { "; for a desk without any, add the line `[strategies]`" } else { "" };
            wrong(text::toml::explain(&text, &format!("{name}: {}{hint}", error.to_string().trim_end())))
        })?;
        Ok(Self { name, text, desk })
    }

    /// Returns the revision that `tenure desk show` has written into the file, with the number of its line.
    pub fn revision(&self) -> Option<(Revision, usize)> {
        let revision =
            |line: &str| line.trim().strip_prefix(REVISION)?.split_whitespace().next()?.parse().ok();
        self.text.lines().zip(1..).find_map(|(line, number)| Some((revision(line)?, number)))
    }

    /// Returns the error for a file that was made from an older revision.
    pub fn outdated(&self, line: usize) -> Failure {
        let message = format!(
            "{}:{line}: revision conflict: the configuration has changed since this revision; nothing was applied. Merge the \
             changes into the file, or delete this line to overwrite them",
            self.name
        );
        Failure::new(Exit::Conflict, Reason::StaleRevision.name(), message, "tenure desk show")
    }

    /// Returns the error for a file that tracks another revision than the `current` one, and would make these
    /// changes.
    pub fn untracked_changes(&self, current: &str, changes: &[String]) -> Option<Failure> {
        let (tracked, line) = tracked_revision(&self.text)?;
        if tracked == current || changes.is_empty() {
            return None;
        }

        let message = format!(
            "{}:{line}: revision conflict: the desk has changes that were not made with this file; nothing was applied. The \
             file would make these changes:\n{}",
            self.name,
            changes.join("\n")
        );
        let next = format!(
            "copy what must stay from `tenure desk show` into the file, and apply it with --expected {current}"
        );
        Some(Failure::new(Exit::Conflict, Reason::StaleRevision.name(), message, &next))
    }

    /// Writes the revision that was applied into a file that tracks it. Nothing else in the file changes,
    /// whatever was edited since.
    pub fn track(&self, file: &Path, applied: &str) -> io::Result<()> {
        let Some((tracked, _)) = tracked_revision(&self.text).filter(|(tracked, _)| *tracked != applied)
        else {
            return Ok(());
        };

        // The revision is overwritten in place, so it needs a regular file and a revision of the same length.
        if file == Path::new("-") || !file.is_file() || tracked.len() != applied.len() {
            return Err(io::ErrorKind::Unsupported.into());
        }

        let text = std::fs::read_to_string(file)?;
        let line_at = text.find(&format!("{TRACKS}{tracked}")).ok_or(io::ErrorKind::NotFound)?;
        let opened = std::fs::File::options().write(true).open(file)?;
        opened.write_all_at(applied.as_bytes(), (line_at + TRACKS.len()) as u64)
    }

    /// Returns the errors that the service found, each with its line in the file.
    pub fn wrong(&self, problems: &[String]) -> Failure {
        let lines = Vec::from_iter(problems.iter().map(|problem| self.located(problem)));
        wrong(text::toml::explain(&self.text, &lines.join("\n")))
    }

    /// Puts the file and the line before a message that begins with the path of a setting.
    pub fn located(&self, problem: &str) -> String {
        match line_of(&self.text, problem) {
            Some(line) => format!("{}:{line}: {problem}", self.name),
            None => format!("{}: {problem}", self.name),
        }
    }
}

fn wrong(message: String) -> Failure {
    Failure::new(Exit::Usage, "INVALID", message, NEXT)
}

/// Formats a desk so that [`DeskFile::read`] can parse it.
pub fn render(shown: &Shown) -> String {
    let desk = toml::to_string(&shown.configuration).expect("strings, numbers and tables of them");
    format!("{REVISION}{}\n{desk}", shown.revision)
}

/// Returns the line, from 1, that a problem such as `venues.sim.symbols.BTCUSDT.tick: must be above zero`
/// refers to. For a missing key it is the line of its table.
fn line_of(text: &str, problem: &str) -> Option<usize> {
    let (mut path, _) = problem.split_once(": ")?;
    let root = DeTable::parse(text).ok()?.into_inner();

    // Descend along the path. The deepest key that exists gives the line.
    let mut table = &root;
    let mut found = None;
    loop {
        // A name may itself contain dots, so the longest matching key wins.
        let keys = table.iter().filter(|(key, _)| begins_with(path, key.get_ref()));
        let Some((key, value)) = keys.max_by_key(|(key, _)| key.get_ref().len()) else { break };
        found = Some(key.span().start);
        path = path[key.get_ref().len()..].trim_start_matches('.');
        match value.get_ref() {
            DeValue::Table(inner) if !path.is_empty() => table = inner,
            _ => break,
        }
    }
    found.map(|start| 1 + text[..start].matches('\n').count())
}

fn begins_with(path: &str, key: &str) -> bool {
    path.strip_prefix(key).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use local_cluster::EXAMPLE;

    use super::*;

    #[test]
    fn problem_has_line_of_its_setting() {
        let text = "[venues.sim]\nkind = \"x\"\n[venues.sim.symbols.\"B.T\"]\ntick = \"0\"\n\n[accounts.\"a.b\"]\n\
                    limits.message_rate = { count = 1, per_ms = 2 }\n[strategies]\n";
        for (problem, line) in [
            ("venues.sim.symbols.B.T.tick: must be above zero", Some(4)),
            ("venues.sim.symbols.B.T.step: missing", Some(3)),
            ("venues.sim: is defined twice; rename or remove one", Some(1)),
            ("accounts.a.b.limits.message_rate.count: must be from 2 to 3", Some(7)),
            ("accounts.a.b.venue: there is no venue x", Some(6)),
            ("strategies.mm.accounts: must name at least one account", Some(8)),
            ("day_offset_minutes: must be from 1 to 2", None),
            ("and 3 more", None),
        ] {
            assert_eq!(line_of(text, problem), line, "{problem}");
        }
    }

    fn keys(value: &toml::Value, all: &mut BTreeSet<String>) {
        if let toml::Value::Table(table) = value {
            for (key, value) in table {
                all.insert(key.clone());
                keys(value, all);
            }
        }
    }

    /// Returns the example with every `# key = …` uncommented.
    fn uncommented() -> String {
        let line = |line: &str| {
            let bare = line.strip_prefix("# ").unwrap_or(line);
            let is_setting = bare.split_once(" = ").is_some_and(|(key, _)| !key.contains(' '));
            format!("{}\n", if is_setting || bare.starts_with('[') { bare } else { line })
        };
        EXAMPLE.lines().map(line).collect()
    }

    #[test]
    fn example_has_every_key() {
        let whole = uncommented();
        let desk: Desk = toml::from_str(&whole).unwrap_or_else(|error| panic!("{error}"));
        let mut found = BTreeSet::new();
        keys(&toml::Value::try_from(&desk).unwrap(), &mut found);
        for key in [
            "day_offset_minutes",
            "kind",
            "base",
            "quote",
            "tick",
            "step",
            "quantity_min",
            "quantity_max",
            "notional_min",
            "order_types",
            "reference_price",
            "contract_size",
            "venue",
            "mode",
            "lease",
            "window_ms",
            "trust_bot_reports",
            "reconciliation",
            "watch",
            "on_difference",
            "cancel_after_lease_loss_ms",
            "stop_required",
            "safety_stop_bps",
            "close_on_unknown",
            "position_mode",
            "leverage",
            "margin_type",
            "countdown_ms",
            "liquidation_distance_min_bps",
            "standbys_min",
            "daily_loss_max",
            "limit_exits",
            "long_only",
            "limits",
            "symbol_limits",
            "accounts",
            "symbols",
            "price_collar_bps",
            "notional_max",
            "position_max",
            "open_orders_max",
            "message_rate",
            "count",
            "per_ms",
            "daily_notional_max",
            "duplicate_window_ms",
        ] {
            assert!(found.contains(key), "{key}");
        }
    }

    #[test]
    fn rendered_desk_parses_again() {
        for text in
            [EXAMPLE, &uncommented(), "day_offset_minutes = 0\nvenues = {}\naccounts = {}\nstrategies = {}\n"]
        {
            let configuration: Desk = toml::from_str(text).unwrap();
            let revision = Revision(7).to_string();
            let shown = render(&Shown { revision, configuration: configuration.clone() });
            assert_eq!(toml::from_str::<Desk>(&shown).unwrap(), configuration, "{shown}");
            let file = |text| DeskFile { name: "desk.toml".into(), text, desk: configuration.clone() };
            assert_eq!(file(format!("# my desk\r\n\r\n{shown}")).revision(), Some((Revision(7), 3)));
            assert_eq!(file(shown).revision(), Some((Revision(7), 1)));
            assert_eq!(file(text.to_owned()).revision(), None);
        }
    }

    /// Compares the example with the filters that the simulated exchange announces.
    #[test]
    fn example_matches_simulated_exchange() {
        let desk: toml::Table = toml::from_str(EXAMPLE).unwrap();
        assert!(desk["accounts"].get(venue_sim::identity::ACCOUNT).is_some());
        let symbols = desk["venues"]["sim"]["symbols"].as_table().unwrap();
        let listed = venue_sim::Options::default().spot.symbols;
        assert_eq!(symbols.len(), listed.len());
        for symbol in listed {
            let is = |key: &str, number: String| {
                assert_eq!(symbols[&symbol.name][key].as_str(), Some(&*number), "{key}")
            };
            is("base", symbol.base.clone());
            is("quote", symbol.quote.clone());
            is("tick", symbol.price.step.to_string());
            is("step", symbol.lot.step.to_string());
            is("quantity_min", symbol.lot.min.to_string());
            is("quantity_max", symbol.lot.max.to_string());
            is("notional_min", symbol.notional_min.to_string());
            is("reference_price", symbol.opening_price.to_string());
        }
    }
}
