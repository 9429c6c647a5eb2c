//! Writes the rows of an export as JSON lines or CSV (RFC 4180).
//!
//! Unknown values are empty in CSV and null in JSON. In CSV an apostrophe precedes text that would be a
//! formula.

use std::io::{self, Write};

use anyhow::Result;
use serde::Serialize;
use serde_json::Value;

use super::order::args::ExportFormat;

/// Writer of rows in one of the formats.
pub(super) enum Rows<W: Write> {
    Csv(Box<csv::Writer<W>>),
    Jsonl(W),
}

impl<W: Write> Rows<W> {
    /// Creates the writer. CSV begins with the column names.
    pub(super) fn new(format: ExportFormat, columns: &[&str], to: W) -> Result<Self> {
        Ok(match format {
            ExportFormat::Jsonl => Self::Jsonl(to),
            ExportFormat::Csv => {
                let mut builder = csv::WriterBuilder::new();
                let mut csv = builder.has_headers(false).terminator(csv::Terminator::CRLF).from_writer(to);
                // Write them even if there are no rows.
                csv.write_record(columns).map_err(into_io_error)?;
                Self::Csv(Box::new(csv))
            }
        })
    }

    /// Writes a record: in CSV its `columns`.
    pub(super) fn row(
        &mut self,
        record: &impl Serialize,
        columns: impl FnOnce() -> Vec<String>,
    ) -> io::Result<()> {
        match self {
            Self::Csv(csv) => csv
                .write_record(columns().iter().map(|cell| text::csv_cell(cell).into_owned()))
                .map_err(into_io_error),
            Self::Jsonl(to) => {
                serde_json::to_writer(&mut *to, record)?;
                to.write_all(b"\n")
            }
        }
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Csv(csv) => csv.flush(),
            Self::Jsonl(to) => to.flush(),
        }
    }
}

/// Unwraps an I/O error, so that the caller still recognises a closed pipe.
fn into_io_error(error: csv::Error) -> io::Error {
    match error.into_kind() {
        csv::ErrorKind::Io(error) => error,
        other => io::Error::other(format!("{other:?}")),
    }
}

/// Returns these fields of a record as the cells of CSV.
pub(super) fn cells_of(record: &impl Serialize, columns: &[&str]) -> Vec<String> {
    let mut fields = serde_json::json!(record);
    let cell = |name: &&str| match fields[*name].take() {
        Value::Null => String::new(),
        Value::String(text) => text,
        other => other.to_string(),
    };
    columns.iter().map(cell).collect()
}
