//! Formats log lines, and writes several of them with one system call. A line must never be split between two
//! writes: other processes can share the pipe or the file.

use std::io::Write;
use std::time::SystemTime;

use super::line::Line;
use crate::outbox::Message;

/// Maximum size of a write with several lines. Linux writes that much to a pipe atomically (`PIPE_BUF`).
const WRITE_BYTES_MAX: usize = 4096;

/// A log line that is not formatted yet. The time is that of its event.
pub(super) enum Record {
    Json(Line, SystemTime),
    /// A line for a terminal.
    Text(Line, SystemTime),
    /// A line without fields.
    Plain(String),
}

impl Record {
    fn format(&self) -> String {
        match self {
            Self::Json(line, time) => line.json(*time),
            Self::Text(line, time) => line.text(*time),
            Self::Plain(line) => line.clone(),
        }
    }
}

impl Message for Record {
    fn size_bytes(&self) -> usize {
        match self {
            Self::Json(line, _) | Self::Text(line, _) => line.size_bytes(),
            Self::Plain(line) => line.len() + 1,
        }
    }
}

/// Writes one line for each record, with control characters escaped. Returns the number of lines in writes
/// that have failed.
pub(super) fn write(out: &mut impl Write, records: &[Record]) -> usize {
    let mut lines = String::with_capacity(WRITE_BYTES_MAX);
    let mut lost = 0;
    for record in records {
        let formatted = record.format();
        let line = text::printable(&formatted);

        // A line that exceeds the limit by itself gets a write of its own.
        if lines.len() + line.len() + "\n".len() > WRITE_BYTES_MAX {
            lost += write_lines(out, &lines);
            lines.clear();
        }
        lines.push_str(&line);
        lines.push('\n');
    }
    lost + write_lines(out, &lines)
}

/// Writes whole lines. Returns their number if that fails, and else 0.
fn write_lines(out: &mut impl Write, lines: &str) -> usize {
    if out.write_all(lines.as_bytes()).is_ok() { 0 } else { lines.lines().count() }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    /// The text of each write.
    struct Writes(Vec<String>);

    impl Write for Writes {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.push(String::from_utf8_lossy(bytes).into_owned());
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn writes(records: &[Record]) -> Vec<String> {
        let mut out = Writes(Vec::new());
        assert_eq!(write(&mut out, records), 0);
        out.0
    }

    /// Returns the size of each write, for lines of these sizes with their line feeds.
    fn write_sizes(line_sizes: &[usize]) -> Vec<usize> {
        let records = Vec::from_iter(line_sizes.iter().map(|bytes| Record::Plain("x".repeat(bytes - 1))));
        writes(&records).iter().map(String::len).collect()
    }

    #[test]
    fn lines_share_writes_up_to_limit() {
        let limit = WRITE_BYTES_MAX;
        assert_eq!(write_sizes(&[limit - 10, 10, 20]), [limit, 20]);
        assert_eq!(write_sizes(&[limit - 10, 11, 20]), [limit - 10, 31]);
        assert_eq!(write_sizes(&[limit + 1, 10, limit + 2]), [limit + 1, 10, limit + 2]);
    }

    #[test]
    fn each_record_stays_one_line() {
        let records = ["a\nb", "c"].map(|line| Record::Plain(line.into()));
        assert_eq!(writes(&records), ["a\\nb\nc\n"]);
    }

    #[test]
    fn failed_write_counts_its_lines() {
        let records = ["a", "b", "c"].map(|line| Record::Plain(line.into()));
        let mut full: &mut [u8] = &mut [];
        assert_eq!(write(&mut full, &records), 3);
    }
}
