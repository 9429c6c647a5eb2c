//! Wall time in milliseconds since 1970, as the exchange and the keys of a desk's orders have it.

use std::time::{SystemTime, UNIX_EPOCH};

pub fn wall_ms(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Returns the time at which the order with this key was first submitted. The keys of a generated desk have
/// the form `MILLISECONDS-NUMBER`.
pub fn submitted_ms(key: &str) -> Option<u64> {
    key.split_once('-')?.0.parse().ok()
}
