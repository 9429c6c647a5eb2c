//! Catalogue of clients and lock libraries with their requests and scripts. Its text files are embedded in
//! the binary.
//!
//! An error in these files is a panic, which a unit test finds first.

const CLIENTS: &str = include_str!("catalogue/clients.txt");
const LOCKS: &str = include_str!("catalogue/locks.txt");

macro_rules! scripts {
    ($($name:literal),* $(,)?) => {
        /// All scripts by name. They are Tenure's own, and run the same commands as those of the libraries.
        pub(crate) const SCRIPTS: &[(&str, &str)] =
            &[$(($name, include_str!(concat!("scripts/", $name, ".lua")))),*];
    };
}

scripts! {
    "own-add-time", "own-setnx-and-expire", "own-take-or-renew",
    "own-compare-and-delete", "own-compare-and-expire", "own-compare-and-pexpire", "own-compare-and-pttl",
    "own-each-release", "own-each-renew", "own-each-take",
    "own-hash-lock", "own-hash-renew", "own-hash-unlock",
    "own-obtain-several", "own-refresh-several", "own-release-several",
    "own-signal-release", "own-signal-renew",
    "own-strict-release", "own-strict-take", "own-strict-ttl",
}

/// A client or a lock library in one version.
pub(crate) struct Library {
    pub name: &'static str,
    pub version: &'static str,
    pub kind: Kind,
    pub steps: Vec<Step>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Connects,
    Locks {
        /// Whether its client speaks RESP3.
        resp3: bool,
    },
}

/// One request and the answers that the library accepts.
pub(crate) struct Step {
    pub name: &'static str,
    /// Whether the request goes over a second connection, as libraries use for blocking requests.
    pub second: bool,
    pub request: Vec<&'static str>,
    pub wants: Vec<Want>,
}

/// An accepted answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Want {
    /// Any answer: the library ignores it.
    Any,
    Simple(&'static str),
    /// An error that begins with this text.
    Error(&'static str),
    Integer(i64),
    Positive,
    Text,
    /// This text, after names are inserted.
    Is(&'static str),
    Contains(&'static str),
    Null,
    Array,
    /// A map, or an array in RESP2.
    Map,
}

impl Library {
    pub(crate) fn locks(&self) -> bool {
        self.kind != Kind::Connects
    }

    /// Whether all requests are the library's own, byte for byte: it sends no script.
    pub(crate) fn as_sent(&self) -> bool {
        !self.steps.iter().flat_map(|step| &step.request).any(|argument| argument.starts_with("@own-"))
    }
}

/// Returns the whole catalogue.
pub(crate) fn all() -> Vec<Library> {
    [CLIENTS, LOCKS].into_iter().flat_map(|text| read(text).expect("a test reads the same text")).collect()
}

/// Returns the script with this name.
pub(crate) fn script(name: &str) -> Option<&'static str> {
    SCRIPTS.iter().find(|(known, _)| *known == name).map(|(_, source)| *source)
}

/// Parses a catalogue file: a `[header]` line for each library, followed by a line for each of its steps.
fn read(text: &'static str) -> Result<Vec<Library>, String> {
    let mut libraries: Vec<Library> = Vec::new();
    for (number, line) in text.lines().enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let wrong = || format!("line {}: {line}", number + 1);
        if let Some(head) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            libraries.push(parse_library(head).ok_or_else(wrong)?);
        } else {
            let library = libraries.last_mut().ok_or_else(wrong)?;
            library.steps.push(parse_step(line).ok_or_else(wrong)?);
        }
    }
    Ok(libraries)
}

/// Parses a header without its brackets: `name | version | kind`.
fn parse_library(head: &'static str) -> Option<Library> {
    let mut parts = head.split(" | ");
    let name = parts.next()?;
    let version = parts.next()?;
    let kind = match parts.next()? {
        "connects" => Kind::Connects,
        "locks" => Kind::Locks { resp3: false },
        "locks in RESP3" => Kind::Locks { resp3: true },
        _ => return None,
    };
    Some(Library { name, version, kind, steps: Vec::new() })
}

/// Parses `name: request => answer | answer`. A name that begins with `second, ` selects the second
/// connection.
fn parse_step(line: &'static str) -> Option<Step> {
    let (name, rest) = line.split_once(": ")?;
    let (request, wants) = rest.split_once(" => ")?;
    let second = name.strip_prefix("second, ");
    Some(Step {
        name: second.unwrap_or(name),
        second: second.is_some(),
        request: request.split(' ').collect(),
        wants: wants.split(" | ").map(parse_want).collect(),
    })
}

/// Parses an accepted answer. The prefixes `+`, `-` and `:` are those of RESP, and `~` marks a substring.
fn parse_want(text: &'static str) -> Want {
    let after = |sign: char| text.strip_prefix(sign);
    match text {
        "any" => Want::Any,
        "positive" => Want::Positive,
        "text" => Want::Text,
        "null" => Want::Null,
        "array" => Want::Array,
        "map" => Want::Map,
        _ => match (after('+'), after('-'), after('~'), after(':').and_then(|number| number.parse().ok())) {
            (Some(line), ..) => Want::Simple(line),
            (_, Some(line), ..) => Want::Error(line),
            (_, _, Some(part), _) => Want::Contains(part),
            (_, _, _, Some(number)) => Want::Integer(number),
            _ => Want::Is(text),
        },
    }
}

impl std::fmt::Display for Want {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Any => f.write_str("anything"),
            Self::Simple(line) => write!(f, "+{line}"),
            Self::Error(line) => write!(f, "an error that begins with {line:?}"),
            Self::Integer(number) => write!(f, ":{number}"),
            Self::Positive => f.write_str("a positive integer"),
            Self::Text => f.write_str("a text"),
            Self::Is(text) => write!(f, "{text:?}"),
            Self::Contains(part) => write!(f, "a text with {part:?}"),
            Self::Null => f.write_str("null"),
            Self::Array => f.write_str("an array"),
            Self::Map => f.write_str("a map"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn catalogue_parses() {
        let all = all();
        assert!(all.len() > 35, "{}", all.len());
        let named: BTreeSet<_> = all
            .iter()
            .map(|library| (library.name, library.version, library.kind == Kind::Connects))
            .collect();
        assert_eq!(named.len(), all.len(), "none is there twice");
        for library in &all {
            assert!(!library.steps.is_empty(), "{}", library.name);
            for step in &library.steps {
                let is_known = |want: &Want| !matches!(want, Want::Is(text) if !text.starts_with('{'));
                assert!(step.wants.iter().all(is_known), "{}: {}: {:?}", library.name, step.name, step.wants);
            }
        }
        assert!(read("[x | 1 | sings]").is_err());
        assert!(read("acquire: PING => +PONG").is_err());
    }

    #[test]
    fn scripts_match_their_uses() {
        let all = all();
        let arguments = all.iter().flat_map(|library| &library.steps).flat_map(|step| &step.request);
        let used: BTreeSet<_> = arguments
            .filter_map(|argument| argument.strip_prefix('@'))
            .filter(|name| *name != "heard")
            .collect();
        assert_eq!(used, SCRIPTS.iter().map(|(name, _)| *name).collect());
    }
}
