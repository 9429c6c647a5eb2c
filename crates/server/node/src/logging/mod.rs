//! Logging to standard error: lines on a terminal, JSON otherwise. The filter comes from `TENURE_LOG`, else
//! from `node.log` of the node's file.
//!
//! `tenure` starts it in every process. `node.log` is applied when the node starts and on SIGHUP. With an
//! invalid `TENURE_LOG` the default filter applies. An invalid `node.log` is an error of the node's file.
//!
//! A node never waits for the reader of its log: it queues the lines, and drops them when the queue is full.
//! The thread that writes them also formats them, so that an order does not wait for its JSON.

mod line;
mod record;
mod repeats;

use std::io::{self, IsTerminal};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Instant, SystemTime};

use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::filter::{LevelFilter, filter_fn};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::reload::{self, Handle};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry};

use self::line::Line;
use self::record::Record;
use self::repeats::Repeats;
use crate::outbox::Outbox;

/// Environment variable with the log filter, such as `info` or `consensus=debug`. It overrides `node.log`.
const VARIABLE: &str = "TENURE_LOG";

const DEFAULT: &str = "info,openraft=off,opentelemetry_sdk=warn";

static FILTER: OnceLock<Handle<EnvFilter, Registry>> = OnceLock::new();

static LINES: Outbox<Record> = Outbox::new();

static IS_QUEUED: AtomicBool = AtomicBool::new(false);

/// Id of the node that this process runs.
static NODE: OnceLock<u64> = OnceLock::new();

/// Installs the logger of this process, with the filter from `TENURE_LOG` or the default.
pub fn start() {
    let filter = std::env::var(VARIABLE).ok().filter(|filter| check(filter).is_ok());
    let (filter, handle) = reload::Layer::new(parse(filter.as_deref()));
    let _ = FILTER.set(handle);
    let lines = Lines { is_json: !io::stderr().is_terminal(), repeats: Mutex::default() };
    tracing_subscriber::registry().with(filter).with(filter_fn(has_no_secrets)).with(lines).init();
}

/// Returns whether an event may be logged. Below the level info, libraries of protocols trace the bytes that
/// they send, and those contain API keys and passwords. Raft sees only hashes.
fn has_no_secrets(event: &Metadata<'_>) -> bool {
    let is_ours = event.file().is_some_and(|file| file.starts_with("crates/"));
    *event.level() <= Level::INFO || is_ours || event.target().starts_with("openraft")
}

/// Writes the lines in the background from now on.
pub(crate) fn queue_lines() -> io::Result<()> {
    let mut reported = 0;
    LINES.start("log lines", move |records| {
        let lost = record::write(&mut io::stderr(), records);

        // Only when the count has doubled, so that these warnings do not fill the queue themselves.
        if lost == 0 && LINES.dropped() > 2 * reported {
            reported = LINES.dropped();
            tracing::warn!(total = reported, "log lines were dropped, because their reader stalled");
        }
        lost
    })?;
    IS_QUEUED.store(true, Ordering::Relaxed);
    Ok(())
}

/// Writes one line, whatever the filter. Control characters are escaped.
pub(crate) fn write_line(line: &str) {
    submit(Record::Plain(line.to_owned()));
}

/// Queues a line, or writes it at once if this process has no thread for that.
fn submit(record: Record) {
    if IS_QUEUED.load(Ordering::Relaxed) {
        LINES.send(record);
    } else {
        // Standard error may be closed, so a lost line is ignored.
        record::write(&mut io::stderr(), &[record]);
    }
}

/// Gives the queued lines a moment before the process ends.
pub(crate) fn flush() {
    LINES.flush();
}

pub(crate) fn dropped_lines() -> u64 {
    LINES.dropped()
}

/// Writes a line for each event.
struct Lines {
    is_json: bool,
    repeats: Mutex<Repeats>,
}

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = Line::of(event, NODE.get().copied());

        // A line that is repeated too often is only counted.
        if let Some(subject) = line.subject() {
            let mut repeats = self.repeats.lock().unwrap_or_else(PoisonError::into_inner);
            let statement = repeats.entry(event.metadata().callsite()).or_default();
            let Some(suppressed) = statement.admit(subject, Instant::now()) else { return };
            line.set_suppressed(suppressed);
        }

        let now = SystemTime::now();
        submit(if self.is_json { Record::Json(line, now) } else { Record::Text(line, now) });
    }
}

/// Names the node in every later line.
pub(crate) fn name_node(id: u64) {
    NODE.get_or_init(|| id);
}

/// Applies the filter `node.log`, or the default if the file has none.
pub fn set(filter: Option<&str>) {
    // The environment variable overrides the file.
    if std::env::var(VARIABLE).is_ok_and(|filter| !filter.is_empty()) {
        return;
    }
    if let Some(handle) = FILTER.get() {
        // Reloading fails only after the subscriber is gone.
        let _ = handle.reload(parse(filter));
    }
    if let Some(warning) = filter.and_then(misspelt_level) {
        tracing::warn!("{warning}");
    }
}

/// Builds the filter. One with a misspelt level gets the default in front, so that the node still logs.
fn parse(filter: Option<&str>) -> EnvFilter {
    match filter {
        Some(filter) if misspelt_level(filter).is_some() => EnvFilter::new(format!("{DEFAULT},{filter}")),
        filter => EnvFilter::new(filter.unwrap_or(DEFAULT)),
    }
}

/// Returns a warning for a filter such as `warning`. That names a part of the program, and would switch off
/// all others.
pub(crate) fn misspelt_level(filter: &str) -> Option<String> {
    let words = || filter.split(',').map(str::trim).filter(|word| !word.is_empty() && !word.contains('='));
    let word = words().next()?;

    // Beside a valid level, the other words are meant as targets.
    if words().any(|other| other.parse::<LevelFilter>().is_ok()) {
        return None;
    }

    let nearest = text::nearest(word, ["error", "warn", "info", "debug", "trace"])?;
    Some(format!("node.log: {word:?} is no level, so the level is info; the nearest is {nearest:?}"))
}

/// Returns the parse error of a filter.
pub fn check(filter: &str) -> Result<(), String> {
    EnvFilter::try_new(filter).map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn misspelt_level_keeps_the_log() {
        assert!(misspelt_level("warning").unwrap().ends_with(r#"the nearest is "warn""#));
        assert!(parse(Some("warning")).to_string().split(',').any(|directive| directive == "info"));
        for filter in ["WARN", "info,consensus", "consensus=debug", ""] {
            assert_eq!(misspelt_level(filter), None, "{filter}");
        }
    }
}
