//! Parses times as people write them, and formats them as RFC 3339.

use std::time::{Duration, SystemTime};

const DATE_BYTES: usize = "2026-12-01".len();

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
    let text = text.to_ascii_uppercase();

    // A date alone means its midnight.
    let (date, rest) = text.split_at_checked(DATE_BYTES)?;
    let rest = if rest.is_empty() { "00:00" } else { rest.strip_prefix(['T', ' '])? };
    let (clock, offset) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));

    // `humantime` needs the seconds and takes the time for UTC, so it gets the time without its offset.
    let clock = clock.trim_end();
    let seconds = if clock.len() == "08:00".len() { ":00" } else { "" };
    let local = humantime::parse_rfc3339_weak(&format!("{date}T{clock}{seconds}")).ok()?;

    // A zone with a positive offset is ahead of UTC: 08:00+02:00 is 06:00 UTC.
    match offset.split_at_checked(1) {
        None | Some(("Z", "")) => Some(local),
        Some(("+", offset)) => local.checked_sub(parse_offset(offset)?),
        Some(("-", offset)) => local.checked_add(parse_offset(offset)?),
        Some(_) => None,
    }
}

/// Parses `02`, `0200` or `02:00`.
fn parse_offset(text: &str) -> Option<Duration> {
    let (hours, minutes) = text.split_at_checked(2)?;
    let minutes = if minutes.is_empty() { "00" } else { minutes.strip_prefix(':').unwrap_or(minutes) };

    // Parses exactly two digits, with a value below `end`. `parse` alone would also accept a sign.
    let number = |digits: &str, end: u64| {
        let is_two_digits = digits.len() == 2 && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse::<u64>().ok().filter(|number| is_two_digits && *number < end)
    };
    Some(Duration::from_mins(60 * number(hours, 24)? + number(minutes, 60)?))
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
    fn malformed_time_is_refused() {
        for text in ["", "yesterday", "2026-13-01", "2026-12-01T", "2026-12-0ä"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
        for offset in ["+2", "+24:00", "+02:60", "+02:", "Z+02", "++2", " CET"] {
            assert_eq!(parse_time(&format!("2026-12-01T08:00:00{offset}")), None, "{offset}");
        }
    }
}
