//! Values for seeds, from the generators of the property tests of `wire`. They are the same in every run.
//!
//! This is a crate of its own because the generators take long to optimise, and run only once.

use domain::{Command, Digest, HistoryRecord, Image};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

#[allow(dead_code)]
#[path = "../../../../crates/core/wire/tests/wire"]
mod wire_tests {
    pub(super) mod any;
    pub(super) mod desk;
}

use wire_tests::{any, desk};

/// Returns images with their digests. They have few keys, because short inputs run faster.
pub fn images(count: usize) -> Vec<(Image, Digest)> {
    let shorten = |mut image: Image| {
        image.keys.truncate(3);
        let digest = any::digest_of(&image);
        (image, digest)
    };
    values(any::image(), count).into_iter().map(shorten).collect()
}

pub fn commands(count: usize) -> Vec<Command> {
    values(any::command(), count)
}

pub fn history_records(count: usize) -> Vec<HistoryRecord> {
    values(any::history_record(), count)
}

fn values<S: Strategy>(strategy: S, count: usize) -> Vec<S::Value> {
    let mut runner = TestRunner::deterministic();
    (0..count).map(|_| strategy.new_tree(&mut runner).expect("the generator has values").current()).collect()
}
