//! Judges the names, types and sizes of some keys by Tenure's limits.
//!
//! Redis has no command for the bytes in a collection. So a key is judged by its memory, then by its length,
//! and is read only if both leave the verdict open. The memory comes first, because before Redis 7.2 the
//! length counts as a use for eviction. A string is never read. The memory of a list with
//! `list-compress-depth` is that after compression, so such a list can be judged too small.

use std::time::Instant;
use std::{fmt, io};

use domain::Kind;
use domain::limits::{ELEMENT_BYTES, KEY_BYTES_MAX, VALUE_BYTES_MAX};

use crate::resp::{Connection, Value};

/// Most elements of a collection that fits: all of them are empty.
const ELEMENTS_MAX: usize = VALUE_BYTES_MAX / ELEMENT_BYTES;

/// Bytes by which an element can be longer than its memory: Redis packs integers, and a field and its value
/// have 20 digits each.
const PACKED_BYTES_MAX: usize = 40;

/// Factor by which a collection can be larger in Tenure than in Redis, which packs an integer of 6 characters
/// into 2 bytes.
const EXPANSION_MAX: usize = (ELEMENT_BYTES + 6) / 2;

/// Memory of the longest string that fits. `APPEND` doubles it, and the allocator rounds up.
const STRING_MEMORY_MAX: usize = 3 * VALUE_BYTES_MAX;

/// Memory that Redis can need for an element besides its bytes: a node of a skip list, and the slots of a
/// table that has not shrunk.
const ELEMENT_MEMORY_MAX: usize = 416;

pub(super) enum Verdict {
    Fits,
    Misfit(Misfit),
    /// With the server's answer.
    Unknown(Value),
    /// The deadline passed before the key was read.
    Late,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Misfit {
    /// With the name of the type.
    Type(String),
    LargeValue,
    LongName,
    ReservedName,
}

/// Returns a verdict for each key that still exists. Each stage passes on the keys that it cannot decide.
pub(super) async fn judge<'a>(
    connection: &mut Connection,
    keys: &[&'a [u8]],
    deadline: Instant,
) -> io::Result<Vec<(&'a [u8], Verdict)>> {
    let mut judge = Judge { connection, verdicts: Vec::new() };
    let named = judge.by_name(keys);
    let typed = judge.by_type(named).await?;
    let measured = judge.by_memory(typed).await?;
    let borderline = judge.by_length(measured).await?;
    judge.by_elements(borderline, deadline).await?;
    Ok(judge.verdicts)
}

struct Judge<'c, 'a> {
    connection: &'c mut Connection,
    verdicts: Vec<(&'a [u8], Verdict)>,
}

/// A key with its memory in Redis.
struct Measured<'a> {
    key: &'a [u8],
    kind: Kind,
    memory: usize,
}

/// A collection of at most [`ELEMENTS_MAX`] elements.
struct Collection<'a> {
    key: &'a [u8],
    kind: Kind,
    elements: usize,
}

impl<'a> Judge<'_, 'a> {
    fn by_name(&mut self, keys: &[&'a [u8]]) -> Vec<&'a [u8]> {
        let mut undecided = Vec::new();
        for &key in keys {
            if key.len() > KEY_BYTES_MAX {
                self.verdicts.push((key, Verdict::Misfit(Misfit::LongName)));
            } else if key.starts_with(redis::VIRTUAL_PREFIX) {
                self.verdicts.push((key, Verdict::Misfit(Misfit::ReservedName)));
            } else {
                undecided.push(key);
            }
        }
        undecided
    }

    async fn by_type(&mut self, keys: Vec<&'a [u8]>) -> io::Result<Vec<(&'a [u8], Kind)>> {
        let requests: Vec<_> = keys.iter().map(|key| request(&["TYPE"], key, &[])).collect();
        let answers = self.connection.pipeline(&requests).await?;

        let mut undecided = Vec::new();
        for (key, answer) in keys.into_iter().zip(answers) {
            match answer {
                // The key has expired or was deleted since the scan.
                Value::Simple(name) if name == "none" => {}
                Value::Simple(name) => match redis::type_named(name.as_bytes()) {
                    Some(kind) => undecided.push((key, kind)),
                    None => self.verdicts.push((key, Verdict::Misfit(Misfit::Type(name)))),
                },
                answer => self.verdicts.push((key, Verdict::Unknown(answer))),
            }
        }
        Ok(undecided)
    }

    async fn by_memory(&mut self, keys: Vec<(&'a [u8], Kind)>) -> io::Result<Vec<Measured<'a>>> {
        // With fewer samples, one large element could go unnoticed. With all, a long collection would block
        // the server.
        let samples = ELEMENTS_MAX.to_string();
        let requests: Vec<_> = keys
            .iter()
            .map(|(key, _)| request(&["MEMORY", "USAGE"], key, &["SAMPLES", samples.as_str()]))
            .collect();
        let answers = self.connection.pipeline(&requests).await?;

        let mut undecided = Vec::new();
        for ((key, kind), answer) in keys.into_iter().zip(answers) {
            match answer.count() {
                // The key no longer exists.
                None if answer == Value::Null => {}
                None => self.verdicts.push((key, Verdict::Unknown(answer))),
                Some(memory) => match of_memory(kind, memory) {
                    Some(verdict) => self.verdicts.push((key, verdict)),
                    None => undecided.push(Measured { key, kind, memory }),
                },
            }
        }
        Ok(undecided)
    }

    async fn by_length(&mut self, keys: Vec<Measured<'a>>) -> io::Result<Vec<Collection<'a>>> {
        let requests: Vec<_> =
            keys.iter().map(|measured| length_request(measured.key, measured.kind)).collect();
        let answers = self.connection.pipeline(&requests).await?;

        let mut undecided = Vec::new();
        for (Measured { key, kind, memory }, answer) in keys.into_iter().zip(answers) {
            match answer.count() {
                None => self.verdicts.push((key, Verdict::Unknown(answer))),
                Some(bytes) if kind == Kind::String => self.verdicts.push((key, of_size(bytes))),
                Some(elements) => match of_length(memory, elements) {
                    Some(verdict) => self.verdicts.push((key, verdict)),
                    None => undecided.push(Collection { key, kind, elements }),
                },
            }
        }
        Ok(undecided)
    }

    /// Reads one collection at a time, so that the server serves its other clients between them.
    async fn by_elements(&mut self, collections: Vec<Collection<'a>>, deadline: Instant) -> io::Result<()> {
        for Collection { key, kind, elements } in collections {
            if Instant::now() >= deadline {
                self.verdicts.push((key, Verdict::Late));
                continue;
            }

            for answer in self.connection.pipeline(&[content_request(key, kind)]).await? {
                let verdict = match answer {
                    Value::Array(parts) => {
                        let bytes: usize = parts.iter().filter_map(Value::bytes).map(<[u8]>::len).sum();
                        of_size(bytes + elements * ELEMENT_BYTES)
                    }
                    answer => Verdict::Unknown(answer),
                };
                self.verdicts.push((key, verdict));
            }
        }
        Ok(())
    }
}

/// Returns the verdict on a key that its memory decides, whatever its length.
fn of_memory(kind: Kind, memory: usize) -> Option<Verdict> {
    let (bytes_max, elements_max) = match kind {
        Kind::String => (memory, 0),
        _ => (memory.saturating_mul(EXPANSION_MAX), ELEMENTS_MAX),
    };
    of_bounds(bytes_max, memory, elements_max)
}

/// Returns the verdict on a collection that its memory and its length decide.
fn of_length(memory: usize, elements: usize) -> Option<Verdict> {
    if elements > ELEMENTS_MAX {
        return Some(Verdict::Misfit(Misfit::LargeValue));
    }
    of_bounds(memory + elements * (ELEMENT_BYTES + PACKED_BYTES_MAX), memory, elements)
}

/// Returns the verdict if the value is certainly small enough, or has more memory than any value that fits.
/// `bytes_max` is the most that it can take in Tenure, and `memory` is its memory in Redis.
fn of_bounds(bytes_max: usize, memory: usize, elements_max: usize) -> Option<Verdict> {
    if bytes_max <= VALUE_BYTES_MAX {
        return Some(Verdict::Fits);
    }
    let memory_max = STRING_MEMORY_MAX + elements_max * ELEMENT_MEMORY_MAX;
    (memory > memory_max).then_some(Verdict::Misfit(Misfit::LargeValue))
}

fn of_size(bytes: usize) -> Verdict {
    if bytes > VALUE_BYTES_MAX { Verdict::Misfit(Misfit::LargeValue) } else { Verdict::Fits }
}

fn length_request(key: &[u8], kind: Kind) -> Vec<&[u8]> {
    let command = match kind {
        Kind::String => "STRLEN",
        Kind::Hash => "HLEN",
        Kind::List => "LLEN",
        Kind::Set => "SCARD",
        Kind::SortedSet => "ZCARD",
    };
    request(&[command], key, &[])
}

fn content_request(key: &[u8], kind: Kind) -> Vec<&[u8]> {
    match kind {
        Kind::String => unreachable!("a string is judged by its length"),
        Kind::Hash => request(&["HGETALL"], key, &[]),
        Kind::List => request(&["LRANGE"], key, &["0", "-1"]),
        Kind::Set => request(&["SMEMBERS"], key, &[]),
        Kind::SortedSet => request(&["ZRANGE"], key, &["0", "-1"]),
    }
}

fn request<'a>(command: &[&'static str], key: &'a [u8], options: &[&'a str]) -> Vec<&'a [u8]> {
    let mut words: Vec<&[u8]> = command.iter().map(|word| word.as_bytes()).collect();
    words.push(key);
    words.extend(options.iter().copied().map(str::as_bytes));
    words
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Type(name) => write!(f, "keys of the type {name}, which Tenure lacks"),
            Self::LargeValue => write!(f, "values above Tenure's limit of {} KiB", VALUE_BYTES_MAX / 1024),
            Self::LongName => write!(f, "key names above Tenure's limit of {KEY_BYTES_MAX} bytes"),
            Self::ReservedName => {
                write!(
                    f,
                    "keys under {} which Tenure reserves",
                    String::from_utf8_lossy(redis::VIRTUAL_PREFIX)
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::resp::Login;

    /// Returns the verdicts at a memory and at one byte more, as whether the key fits.
    fn around(memory: usize, judge: impl Fn(usize) -> Option<Verdict>) -> [Option<bool>; 2] {
        [memory, memory + 1].map(|memory| judge(memory).map(|verdict| matches!(verdict, Verdict::Fits)))
    }

    #[test]
    fn memory_decides_beyond_its_bounds() {
        // A value has at most 64 KiB, and a string that fits needs at most three times that in Redis.
        let string = |memory| of_memory(Kind::String, memory);
        assert_eq!(around(65_536, string), [Some(true), None]);
        assert_eq!(around(196_608, string), [None, Some(false)]);

        // 64 KiB divided by `EXPANSION_MAX`; 192 KiB plus 416 bytes for each of 2,048 elements.
        let set = |memory| of_memory(Kind::Set, memory);
        assert_eq!(around(3_449, set), [Some(true), None]);
        assert_eq!(around(1_048_576, set), [None, Some(false)]);

        // 64 KiB less 72 bytes for each element; 192 KiB plus 416 bytes for each.
        let ten_elements = |memory| of_length(memory, 10);
        assert_eq!(around(64_816, ten_elements), [Some(true), None]);
        assert_eq!(around(200_768, ten_elements), [None, Some(false)]);
    }

    #[tokio::test]
    async fn nothing_is_read_after_deadline() {
        // It never answers, so a read would fail.
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut connection = Connection::open(&address, &Login::default()).await.ok().unwrap();

        let mut judge = Judge { connection: &mut connection, verdicts: Vec::new() };
        let borderline = Collection { key: b"jobs", kind: Kind::List, elements: 1 };
        judge.by_elements(vec![borderline], Instant::now()).await.unwrap();
        assert!(matches!(judge.verdicts[..], [(_, Verdict::Late)]));
    }
}
