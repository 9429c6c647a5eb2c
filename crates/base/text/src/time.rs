//! Parses times as people write them, and formats them as RFC 3339.

use std::time::{Duration, SystemTime};

use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;

/// The last time that RFC 3339 can express, the end of the year 9999, in milliseconds since 1970.
const UNIX_MS_MAX: i64 = 253_402_300_799_999;

/// Returns the milliseconds since 1970; 0 for an earlier time.
pub fn unix_ms(time: SystemTime) -> i64 {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Formats a time in UTC, to the millisecond. Returns `None` for one before 1970 or after 9999.
pub fn rfc3339(unix_ms: i64) -> Option<String> {
    (0..=UNIX_MS_MAX).contains(&unix_ms).then(|| rfc3339_clamped(unix_ms))
}

/// Formats a time in UTC, to the millisecond. One before 1970 or after 9999 is clamped.
pub fn rfc3339_clamped(unix_ms: i64) -> String {
    let since = Duration::from_millis(unix_ms.clamp(0, UNIX_MS_MAX).unsigned_abs());
    humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + since).to_string()
}

/// Parses a date, or a date and a time with an optional offset: `2026-12-01T08:00:00+02:00`. Seconds are
/// optional, and the default offset is UTC.
pub fn parse_time(text: &str) -> Option<SystemTime> {
    // `date` and git print a space before the offset.
    let text = text.replace(" +", "+").replace(" -", "-");
    let pieces = Pieces::parse(&text).ok().filter(|pieces| pieces.time_zone_annotation().is_none())?;

    let local = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let instant = pieces.to_numeric_offset().unwrap_or(Offset::UTC).to_timestamp(local).ok()?;
    SystemTime::try_from(instant).ok().filter(|time| *time >= SystemTime::UNIX_EPOCH)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_formatted_as_rfc3339() {
        assert_eq!(rfc3339(1_790_000_000_123).as_deref(), Some("2026-09-21T14:13:20.123Z"));
        assert_eq!(rfc3339(UNIX_MS_MAX).as_deref(), Some("9999-12-31T23:59:59.999Z"));
        for beyond in [-1, UNIX_MS_MAX + 1, i64::MIN, i64::MAX] {
            assert_eq!(rfc3339(beyond), None);
        }
    }

    #[test]
    fn spellings_name_the_same_instant() {
        for text in [
            "1970-01-02",
            "1970-01-02t00:00:00z",
            "1970-01-02 00:00:00.000",
            "1970-01-02T00:00",
            "1970-01-02T02:00:00+02:00",
            "1970-01-02 05:30:00 +0530",
            "1970-01-01T19:00-05",
        ] {
            assert_eq!(parse_time(text), Some(SystemTime::UNIX_EPOCH + Duration::from_hours(24)), "{text}");
        }
    }

    #[test]
    fn every_time_has_a_text() {
        assert_eq!(rfc3339_clamped(i64::MIN), "1970-01-01T00:00:00.000Z");
        assert_eq!(rfc3339_clamped(i64::MAX), "9999-12-31T23:59:59.999Z");
    }

    #[test]
    fn malformed_time_is_refused() {
        for text in ["", "yesterday", "2026-13-01", "2026-12-01T", "2026-12-0ä", "1969-12-31"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
        for offset in ["+2", "+26:00", "+02:60", "+02:", "Z+02", "++2", " CET", "[Europe/Berlin]"] {
            assert_eq!(parse_time(&format!("2026-12-01T08:00:00{offset}")), None, "{offset}");
        }
    }
}
