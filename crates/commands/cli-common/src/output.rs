//! Output of commands: a table for people, JSON for programs. Only data goes to standard output; messages go
//! to standard error.
//!
//! All commands print through it. If the reader has closed the pipe, as `head` does, a finished table or
//! document is no error, but a stream gets the error and ends. Any other failed write ends the command.

use std::fmt::Display;
use std::io::{self, Write};

use clap::ValueEnum;
use serde::Serialize;
pub use text::rfc3339_clamped as rfc3339;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Table,
    /// One JSON document. A stream, such as `order export`, has one a line.
    Json,
    /// One JSON document a line.
    Jsonl,
}

impl Format {
    pub fn is_json(self) -> bool {
        self != Self::Table
    }

    /// Prints one item.
    pub fn one<T: Serialize, D: Display>(self, item: &T, table: impl FnOnce(&T) -> D) -> io::Result<()> {
        match self {
            Self::Table => write(&table(item).to_string()),
            Self::Json | Self::Jsonl => write(&json(item)),
        }
    }

    /// Prints a list: as a table, as a JSON array, or as one document a line.
    pub fn many<T: Serialize>(self, items: &[T], table: impl FnOnce(&[T]) -> Table) -> io::Result<()> {
        match self {
            Self::Table => write(&table(items).to_string()),
            Self::Json => write(&json(&items)),
            Self::Jsonl => items.iter().try_for_each(|item| write(&json(item))),
        }
    }
}

fn json<T: Serialize>(item: &T) -> String {
    serde_json::to_string(item).expect("the output has only string keys and finite numbers")
}

/// Prints one document of a stream on its own line. Fails when the reader has closed the pipe, so that the
/// caller stops.
pub fn print_line<T: Serialize>(item: &T) -> io::Result<()> {
    print_text(&json(item))
}

/// Prints one line of a stream. Fails when the reader has closed the pipe.
pub fn print_text(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    writeln!(out, "{}", text.trim_end())?;
    out.flush()
}

/// Prints a finished table or document.
fn write(text: &str) -> io::Result<()> {
    match print_text(text) {
        // The reader, such as `head`, has closed the pipe: no error.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        written => written,
    }
}

/// Maximum width to which a column is padded. A longer cell moves only the rest of its own row.
const COLUMN_WIDTH_MAX: usize = 512;

/// A table: columns are as wide as their widest cell, two spaces apart. Control characters are escaped, so a
/// row is one line.
#[derive(Default)]
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn with_head(head: &[&str]) -> Self {
        let mut table = Self::default();
        table.row(head.iter().map(|cell| (*cell).to_uppercase()));
        table
    }

    pub fn row<S: Into<String>>(&mut self, cells: impl IntoIterator<Item = S>) {
        self.rows.push(cells.into_iter().map(|cell| text::printable(&cell.into()).into()).collect());
    }

    /// Returns the width of each column in characters: that of its widest cell, among those within
    /// [`COLUMN_WIDTH_MAX`].
    fn column_widths(&self) -> Vec<usize> {
        let columns = self.rows.iter().map(Vec::len).max().unwrap_or(0);
        let mut widths = vec![0_usize; columns];
        for row in &self.rows {
            for (width, cell) in widths.iter_mut().zip(row) {
                let cell_width = cell.chars().count();
                if cell_width <= COLUMN_WIDTH_MAX {
                    *width = cell_width.max(*width);
                }
            }
        }
        widths
    }
}

impl Display for Table {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let widths = self.column_widths();
        for row in &self.rows {
            let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}"));
            let line = cells.collect::<Vec<_>>().join("  ");
            writeln!(f, "{}", line.trim_end())?;
        }
        Ok(())
    }
}

/// Returns the cell, or `-` if there is no value.
pub fn or_dash<T: ToString>(cell: Option<T>) -> String {
    cell.map_or_else(|| "-".into(), |cell| cell.to_string())
}

/// Prints a warning to standard error.
pub fn warn(warning: impl Display) {
    eprintln!("tenure: warning: {}", text::printable(&crate::hint::for_target(&warning.to_string())));
}

/// Prints a line and flushes it, so that the reader of a pipe gets it at once.
pub fn say(line: &str) {
    let mut out = io::stdout().lock();
    // The reader may have closed the pipe; the caller continues all the same.
    let _ = writeln!(out, "{line}").and_then(|()| out.flush());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `format!` panics at a width above `u16::MAX`, so such a cell must not set the width of its column.
    #[test]
    fn table_takes_very_wide_cell() {
        let wide = "x".repeat(usize::from(u16::MAX) + 1);
        let mut table = Table::default();
        table.row([&*wide, "a"]);
        table.row(["", "b"]);
        assert_eq!(table.to_string(), format!("{wide}  a\n  b\n"));
    }

    #[test]
    fn row_stays_one_plain_line() {
        let mut table = Table::default();
        table.row(["\x1b[31m\n", "a"]);
        assert_eq!(table.to_string(), "\\u001b[31m\\n  a\n");
    }
}
