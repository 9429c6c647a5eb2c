//! Judges the names, types and sizes of some keys by Tenure's limits.
//!
//! Redis has no command for the bytes in a collection. So a collection is read, but only if its length and its memory leave the
//! verdict open: a large value is never read, and neither is a string. The memory of a list with `list-compress-depth` is that
//! after compression, so such a list can be judged too small.

use std::{fmt, io};

use domain::Kind;
use domain::limits::{ELEMENT_BYTES, KEY_BYTES_MAX, VALUE_BYTES_MAX};

use crate::resp::{Connection, Value};

/// Most elements of a collection that fits: all of them are empty.
const ELEMENTS_MAX: usize = VALUE_BYTES_MAX / ELEMENT_BYTES;

/// Bytes by which an element can be longer than its memory: Redis packs integers, and a field and its value have 20 digits each.
const PACKED_BYTES_MAX: usize = 40;

/// Memory above which a collection is too large without being read. That leaves 480 bytes of overhead for each element of one
/// that fits.
const READ_BYTES_MAX: usize = 16 * VALUE_BYTES_MAX;

pub(super) enum Verdict {
    Fits,
    Misfit(Misfit),
    /// With the server's answer.
    Unknown(Value),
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
) -> io::Result<Vec<(&'a [u8], Verdict)>> {
    let mut judge = Judge { connection, verdicts: Vec::new() };
    let named = judge.by_name(keys);
    let typed = judge.by_type(named).await?;
    let short = judge.by_length(typed).await?;
    let borderline = judge.by_memory(short).await?;
    judge.by_elements(borderline).await?;
    Ok(judge.verdicts)
}

struct Judge<'c, 'a> {
    connection: &'c mut Connection,
    verdicts: Vec<(&'a [u8], Verdict)>,
}

/// A collection of at most [`ELEMENTS_MAX`] elements.
struct Collection<'a> {
    key: &'a [u8],
    kind: Kind,
    elements: usize,
}

impl<'a> Judge<'_, 'a> {
    fn by_name(&mut self, keys: &[&'a [u8]]) -> Vec<&'a [u8]> {
        let mut open = Vec::new();
        for &key in keys {
            if key.len() > KEY_BYTES_MAX {
                self.verdicts.push((key, Verdict::Misfit(Misfit::LongName)));
            } else if key.starts_with(redis::VIRTUAL_PREFIX) {
                self.verdicts.push((key, Verdict::Misfit(Misfit::ReservedName)));
            } else {
                open.push(key);
            }
        }
        open
    }

    async fn by_type(&mut self, keys: Vec<&'a [u8]>) -> io::Result<Vec<(&'a [u8], Kind)>> {
        let requests: Vec<_> = keys.iter().map(|key| request(&["TYPE"], key, &[])).collect();
        let answers = self.connection.pipeline(&requests).await?;

        let mut open = Vec::new();
        for (key, said) in keys.into_iter().zip(answers) {
            match said {
                Value::Simple(name) if name == "none" => {}
                Value::Simple(name) => match redis::type_named(name.as_bytes()) {
                    Some(kind) => open.push((key, kind)),
                    None => self.verdicts.push((key, Verdict::Misfit(Misfit::Type(name)))),
                },
                said => self.verdicts.push((key, Verdict::Unknown(said))),
            }
        }
        Ok(open)
    }

    async fn by_length(&mut self, keys: Vec<(&'a [u8], Kind)>) -> io::Result<Vec<Collection<'a>>> {
        let requests: Vec<_> = keys.iter().map(|(key, kind)| length_request(key, *kind)).collect();
        let answers = self.connection.pipeline(&requests).await?;

        let mut open = Vec::new();
        for ((key, kind), said) in keys.into_iter().zip(answers) {
            match said.count() {
                None => self.verdicts.push((key, Verdict::Unknown(said))),
                Some(bytes) if kind == Kind::String => self.verdicts.push((key, of_size(bytes))),
                Some(elements) if elements <= ELEMENTS_MAX => open.push(Collection { key, kind, elements }),
                Some(_) => self.verdicts.push((key, Verdict::Misfit(Misfit::LargeValue))),
            }
        }
        Ok(open)
    }

    async fn by_memory(&mut self, collections: Vec<Collection<'a>>) -> io::Result<Vec<Collection<'a>>> {
        // With samples, one large element could go unnoticed and then be read.
        let usage =
            |collection: &Collection<'a>| request(&["MEMORY", "USAGE"], collection.key, &["SAMPLES", "0"]);
        let requests: Vec<_> = collections.iter().map(usage).collect();
        let answers = self.connection.pipeline(&requests).await?;

        let mut open = Vec::new();
        for (collection, said) in collections.into_iter().zip(answers) {
            let key = collection.key;
            let uncounted = collection.elements * (ELEMENT_BYTES + PACKED_BYTES_MAX);
            match said.count() {
                None if said == Value::Null => {}
                None => self.verdicts.push((key, Verdict::Unknown(said))),
                Some(memory) if memory > READ_BYTES_MAX => {
                    self.verdicts.push((key, Verdict::Misfit(Misfit::LargeValue)))
                }
                Some(memory) if memory + uncounted <= VALUE_BYTES_MAX => {
                    self.verdicts.push((key, Verdict::Fits))
                }
                Some(_) => open.push(collection),
            }
        }
        Ok(open)
    }

    /// Reads one collection at a time, so that the server serves its other clients between them.
    async fn by_elements(&mut self, collections: Vec<Collection<'a>>) -> io::Result<()> {
        for Collection { key, kind, elements } in collections {
            for said in self.connection.pipeline(&[content_request(key, kind)]).await? {
                let verdict = match said {
                    Value::Array(parts) => {
                        let bytes: usize = parts.iter().filter_map(Value::bytes).map(<[u8]>::len).sum();
                        of_size(bytes + elements * ELEMENT_BYTES)
                    }
                    said => Verdict::Unknown(said),
                };
                self.verdicts.push((key, verdict));
            }
        }
        Ok(())
    }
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

fn request<'a>(command: &[&'static str], key: &'a [u8], options: &[&'static str]) -> Vec<&'a [u8]> {
    let mut words: Vec<&[u8]> = command.iter().map(|word| word.as_bytes()).collect();
    words.push(key);
    words.extend(options.iter().map(|word| word.as_bytes()));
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
