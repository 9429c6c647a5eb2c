//! The output of a set-up command: what it changed, and the next commands. It names files, and never shows
//! their content.

use std::fmt;

use anyhow::Result;
use cli_common::output::Format;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub struct Report {
    pub cluster: String,
    /// False if everything was in place already.
    pub changed: bool,
    /// The files that were written or removed.
    pub files: Vec<String>,
    /// Facts for people, one sentence each.
    pub notes: Vec<String>,
    /// The next commands, in their order.
    pub next: Vec<String>,
}

impl Report {
    pub fn print(&self, format: Format) -> Result<()> {
        Ok(format.one(self, ToString::to_string)?)
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.changed, self.files.len()) {
            (false, _) => writeln!(f, "cluster {}: nothing changed", self.cluster)?,
            (true, 1) => writeln!(f, "cluster {}: 1 file changed", self.cluster)?,
            (true, count) => writeln!(f, "cluster {}: {count} files changed", self.cluster)?,
        }
        for note in &self.notes {
            writeln!(f, "{}", text::printable(note))?;
        }
        for (at, command) in self.next.iter().enumerate() {
            let label = if at == 0 { "next:" } else { "" };
            writeln!(f, "{label:5} {}", text::printable(command))?;
        }
        Ok(())
    }
}
