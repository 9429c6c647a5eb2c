//! The file of pinned logs: one protobuf message, compressed with zstd.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use prost::Message;

use crate::step::Step;

/// A file is written once and kept for ever, so the slowest usual level pays.
const COMPRESSION_LEVEL: i32 = 19;

/// Commands with their results. Each kind of result is a list of its own, which compresses better.
#[derive(Clone, PartialEq, Message)]
pub struct PinnedLog {
    /// Name of the golden script, or of the checker's run.
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) steps: Vec<Step>,
    /// Encoded outcome of each step.
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub(crate) outcomes: Vec<Vec<u8>>,
    /// Digest after each step.
    #[prost(fixed32, repeated, tag = "4")]
    pub(crate) digests: Vec<u32>,
    /// Hash of the state store after each step.
    #[prost(fixed32, repeated, tag = "5")]
    pub(crate) rows: Vec<u32>,
    /// Hash of a snapshot after the last step.
    #[prost(fixed64, tag = "6")]
    pub(crate) snapshot: u64,
}

#[derive(Message)]
struct File {
    #[prost(message, repeated, tag = "1")]
    logs: Vec<PinnedLog>,
}

impl PinnedLog {
    pub fn command_count(&self) -> usize {
        self.steps.len()
    }
}

pub fn read(path: &Path) -> Result<Vec<PinnedLog>> {
    let file = fs::File::open(path).with_context(|| path.display().to_string())?;
    Ok(File::decode(zstd::decode_all(file)?.as_slice())?.logs)
}

pub fn write(path: &Path, logs: Vec<PinnedLog>) -> Result<()> {
    let compressed = zstd::encode_all(File { logs }.encode_to_vec().as_slice(), COMPRESSION_LEVEL)?;
    fs::write(path, compressed).with_context(|| path.display().to_string())
}
