//! Samples of the desk's figures over the last 24 hours, for charts. They are not in the log, and no decision
//! depends on them.
//!
//! Each node takes its own samples, and asks the other members for the steps that it lacks (`gaps`).
//! `latency` times the orders. A step without a sample stays empty: nothing here interpolates.
//!
//! Steps are dropped by number and never by age, so a wall clock that is wrong for a while costs only the
//! steps of that while.

pub(crate) mod gaps;
pub(crate) mod latency;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message;
use tokio::sync::watch;
use wire::peer;

use self::latency::{Latencies, OrderTimer};
use crate::limits::SAMPLE_FILE_BYTES_MAX;

/// A period that ends now, divided into steps of one sample each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleRange {
    pub name: &'static str,
    pub step_ms: u32,
    pub steps: u32,
}

#[derive(Default)]
pub struct Samples {
    /// The encoded samples of each range, by the length and the number of their steps.
    ranges: Mutex<BTreeMap<u32, BTreeMap<i64, Bytes>>>,
    /// Time of this node's last sample, in milliseconds since 1970.
    recorded_ms: watch::Sender<i64>,
    pub(crate) timer: Mutex<OrderTimer>,
}

impl SampleRange {
    /// All ranges, the shortest first. Each has about as many steps as a narrow chart has pixels.
    pub const ALL: [Self; 3] = [
        Self { name: "15m", step_ms: 5_000, steps: 180 },
        Self { name: "4h", step_ms: 60_000, steps: 240 },
        Self { name: "24h", step_ms: 300_000, steps: 288 },
    ];

    /// Returns the number of the step that contains a time.
    pub fn step_at(self, wall_ms: i64) -> i64 {
        wall_ms.div_euclid(self.step_ms.into())
    }

    pub fn start_ms(self, step: i64) -> i64 {
        step.saturating_mul(self.step_ms.into())
    }

    /// Returns the numbers of the steps up to the present one.
    pub fn steps_until(self, now_ms: i64) -> RangeInclusive<i64> {
        let last = self.step_at(now_ms);
        last - i64::from(self.steps) + 1..=last
    }
}

impl Samples {
    /// Returns the latencies of the orders that were answered since the last call.
    pub fn take_latencies(&self) -> BTreeMap<domain::AccountId, Latencies> {
        self.timer.lock().take()
    }

    /// Stores a sample as that of its step, in every range. The step keeps the latencies of its earlier
    /// samples.
    pub fn record(&self, sample: &peer::Sample) {
        for range in SampleRange::ALL {
            let step = range.step_at(sample.at_unix_ms);
            let mut joined = sample.clone();

            // A sample with a later time was taken before the clock was set back, and counted other orders.
            if let Some(earlier) = self.get(range, step)
                && earlier.at_unix_ms <= sample.at_unix_ms
            {
                latency::add_earlier(&mut joined, &earlier);
            }

            let encoded = joined.encode_to_vec().into();
            let mut ranges = self.ranges.lock();
            let steps = ranges.entry(range.step_ms).or_default();
            steps.insert(step, encoded);
            drop_surplus(steps, range, step);
        }
        self.recorded_ms.send_replace(sample.at_unix_ms);
    }

    pub fn get(&self, range: SampleRange, step: i64) -> Option<peer::Sample> {
        let encoded = self.encoded(range.step_ms, step)?;
        peer::Sample::decode(encoded).ok()
    }

    /// Returns the shortest range that reaches back to the oldest sample of any range.
    pub fn fitting_range(&self, now_ms: i64) -> SampleRange {
        let ranges = self.ranges.lock();

        // A sample can be from any time in its step, so the end of the step stands for it.
        let first_end_ms = |range: SampleRange| {
            let (first, _) = ranges.get(&range.step_ms)?.range(range.steps_until(now_ms)).next()?;
            Some(range.start_ms(first + 1))
        };
        let earliest_ms = SampleRange::ALL.into_iter().filter_map(first_end_ms).min().unwrap_or(i64::MAX);

        let [shorter @ .., longest] = SampleRange::ALL;
        let fits = |range: &SampleRange| {
            let first_step = *range.steps_until(now_ms).start();
            range.start_ms(first_step) < earliest_ms
        };
        shorter.into_iter().find(fits).unwrap_or(longest)
    }

    /// Returns the content of the file `samples`. If not all steps fit, it has the newest ones of the longest
    /// ranges.
    pub fn to_file(&self) -> Vec<u8> {
        let mut by_priority = Vec::new();
        for (step_ms, steps) in self.ranges.lock().iter().rev() {
            by_priority.extend(steps.keys().rev().map(|number| (*step_ms, *number)));
        }

        // The file is a CRC-32C in little-endian order, and then the message.
        let message = self.select(by_priority, SAMPLE_FILE_BYTES_MAX - size_of::<u32>()).encode_to_vec();
        [&crc32c::crc32c(&message).to_le_bytes(), &message[..]].concat()
    }

    /// Adds the samples of a file. Returns false if it is damaged.
    pub fn add_file(&self, file: &[u8], now_ms: i64) -> bool {
        let Some((checksum, message)) = file.split_first_chunk() else { return false };
        if u32::from_le_bytes(*checksum) != crc32c::crc32c(message) {
            return false;
        }

        let Ok(steps) = peer::SampledSteps::decode(message) else { return false };
        self.fill(steps, now_ms);
        true
    }

    /// Returns the length and the number of each past step without a sample, those of the shortest range and
    /// the newest first.
    fn missing(&self, now_ms: i64) -> Vec<(u32, i64)> {
        let mut missing = Vec::new();
        for range in SampleRange::ALL {
            // The present step is skipped: this node still samples it itself.
            let past = range.steps_until(now_ms).rev().skip(1);
            missing.extend(past.map(|step| (range.step_ms, step)));
        }
        missing.retain(|(step_ms, step)| self.encoded(*step_ms, *step).is_none());
        missing
    }

    /// Returns the wanted steps that have a sample, up to a message of `bytes_max`. Each of `wanted` is the
    /// length of a step in milliseconds, and its number.
    pub(crate) fn select(&self, wanted: Vec<(u32, i64)>, bytes_max: usize) -> peer::SampledSteps {
        let mut steps = Vec::new();
        let mut bytes = 0;
        for (step_ms, number) in wanted {
            let Some(sample) = self.encoded(step_ms, number) else { continue };
            let step = peer::SampledStep { step_ms, number, sample };

            // This includes the tag and length of the step as field 1 of `SampledSteps`.
            bytes += prost::encoding::message::encoded_len(1, &step);
            if bytes > bytes_max {
                break;
            }
            steps.push(step);
        }
        peer::SampledSteps { steps }
    }

    /// Adds the samples of steps that have none yet.
    fn fill(&self, found: peer::SampledSteps, now_ms: i64) {
        let mut ranges = self.ranges.lock();
        for peer::SampledStep { step_ms, number, sample } in found.steps {
            // Another version can have other ranges.
            let Some(range) = SampleRange::ALL.into_iter().find(|range| range.step_ms == step_ms) else {
                continue;
            };

            // Without a copy, the sample would keep the buffer of the whole message alive.
            let steps = ranges.entry(step_ms).or_default();
            steps.entry(number).or_insert_with(|| Bytes::copy_from_slice(&sample));
            drop_surplus(steps, range, range.step_at(now_ms));
        }
    }

    fn encoded(&self, step_ms: u32, step: i64) -> Option<Bytes> {
        self.ranges.lock().get(&step_ms)?.get(&step).cloned()
    }
}

/// Drops a step if the range has one too many: the oldest if it has expired, or else one that a wrong clock
/// has left in the future.
fn drop_surplus(steps: &mut BTreeMap<i64, Bytes>, range: SampleRange, present: i64) {
    if steps.len() <= range.steps as usize {
        return;
    }

    let has_expired = steps.keys().next().is_some_and(|first| *first <= present - i64::from(range.steps));
    if has_expired {
        steps.pop_first();
    } else {
        steps.pop_last();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON_MS: i64 = 20_000 * DAY_MS + DAY_MS / 2;
    const DAY_MS: i64 = 86_400_000;
    const FINE: SampleRange = SampleRange::ALL[0];
    const COARSE: SampleRange = SampleRange::ALL[2];

    /// Records a sample with one answered order.
    fn record(samples: &Samples, at_unix_ms: i64) {
        let latencies = vec![peer::LatencyBucket { index: 80, orders: 1 }];
        let account = peer::AccountSample { account: "main".into(), assets: Vec::new(), latencies };
        samples.record(&peer::Sample { at_unix_ms, day: 0, accounts: vec![account] });
    }

    /// Returns the time and the number of orders of each step that has a sample.
    fn shown(samples: &Samples, range: SampleRange, now_ms: i64) -> Vec<(i64, u64)> {
        let found = range.steps_until(now_ms).filter_map(|step| samples.get(range, step));
        found.map(|sample| (sample.at_unix_ms - NOON_MS, sample.accounts[0].latencies[0].orders)).collect()
    }

    #[test]
    fn long_step_sums_orders() {
        let samples = Samples::default();
        for after_ms in [0, 5_000, 299_999, 300_000] {
            record(&samples, NOON_MS + after_ms);
        }
        assert_eq!(shown(&samples, COARSE, NOON_MS + 300_000), [(299_999, 3), (300_000, 1)]);
        assert_eq!(shown(&samples, FINE, NOON_MS + 300_000).len(), 4);
    }

    #[test]
    fn range_keeps_its_number_of_steps() {
        let samples = Samples::default();
        for step in 0..=i64::from(FINE.steps) {
            record(&samples, NOON_MS + step * 5_000);
        }
        assert_eq!(samples.get(FINE, FINE.step_at(NOON_MS)), None);
        assert_eq!(shown(&samples, FINE, NOON_MS + 900_000).len(), FINE.steps as usize);
    }

    #[test]
    fn wrong_clock_costs_only_its_steps() {
        for error_ms in [365 * DAY_MS, -365 * DAY_MS] {
            let samples = Samples::default();
            for step in 0..i64::from(FINE.steps) {
                record(&samples, NOON_MS + step * 5_000);
            }

            record(&samples, NOON_MS + error_ms);
            assert_eq!(shown(&samples, FINE, NOON_MS + 895_000).len(), FINE.steps as usize - 1);
            // The 15 minutes of samples fill three steps of 5 minutes.
            assert_eq!(shown(&samples, COARSE, NOON_MS + 895_000).len(), 3);
        }
    }

    #[test]
    fn clock_set_back_replaces_steps() {
        let samples = Samples::default();
        for after_ms in [0, 200_000, 400_000, 100_000] {
            record(&samples, NOON_MS + after_ms);
        }
        assert_eq!(shown(&samples, COARSE, NOON_MS + 100_000), [(100_000, 1)]);
    }

    #[test]
    fn fitting_range_grows_with_samples() {
        let samples = Samples::default();
        assert_eq!(samples.fitting_range(NOON_MS).name, "15m");

        record(&samples, NOON_MS);
        // Just under and over 15 minutes, the same for 4 hours, and a day, when the sample has left every
        // range.
        let after_ms = [899_999, 960_000, 14_399_999, 14_700_000, DAY_MS];
        let names = after_ms.map(|after_ms| samples.fitting_range(NOON_MS + after_ms).name);
        assert_eq!(names, ["15m", "4h", "4h", "24h", "15m"]);
    }

    #[test]
    fn damaged_file_is_ignored() {
        let written = Samples::default();
        record(&written, NOON_MS);
        let file = written.to_file();

        let read = Samples::default();
        for position in 0..file.len() {
            let mut flipped = file.clone();
            flipped[position] ^= 1;
            assert!(!read.add_file(&flipped, NOON_MS) && !read.add_file(&file[..position], NOON_MS));
        }
        assert_eq!(shown(&read, FINE, NOON_MS), []);

        assert!(read.add_file(&file, NOON_MS));
        assert_eq!(read.to_file(), file);
    }

    #[test]
    fn selection_ends_at_its_limit() {
        let samples = Samples::default();
        record(&samples, NOON_MS);
        let wanted = SampleRange::ALL.map(|range| (range.step_ms, range.step_at(NOON_MS)));

        let bytes = samples.select(wanted.to_vec(), usize::MAX).encoded_len();
        assert_eq!(samples.select(wanted.to_vec(), bytes).steps.len(), 3);
        assert_eq!(samples.select(wanted.to_vec(), bytes - 1).steps.len(), 2);
    }
}
