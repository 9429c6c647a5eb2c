//! [`Script`]: source, SHA-1 and flags of a script. The flags come from an optional first line such as
//! `#!lua flags=no-writes,allow-oom`; a script with a malformed first line is rejected with Redis's error.

use bytes::Bytes;
use sha1::{Digest, Sha1};

use crate::Error;
use crate::limits::SOURCE_BYTES_MAX;

/// Script of a client, not compiled yet: [`crate::Engine::check`] finds syntax errors.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    source: Bytes,
    sha: String,
    flags: Flags,
    /// Offset of the Lua source: the end of the `#!` line, or 0.
    body_offset: usize,
}

/// Flags of the line `#!lua flags=…`. A script without the line has none of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Flags {
    pub no_writes: bool,
    pub allow_oom: bool,
    pub allow_stale: bool,
    pub no_cluster: bool,
    pub allow_cross_slot_keys: bool,
}

impl Script {
    /// Parses the `#!` line and hashes the source. Fails if that line is malformed or the source is too long.
    pub fn new(source: Bytes) -> Result<Self, Error> {
        if source.len() > SOURCE_BYTES_MAX {
            let message = format!("the script exceeds the limit of {SOURCE_BYTES_MAX} bytes");
            return Err(Error::Compile(message));
        }
        let (flags, body_offset) = parse_shebang(&source)?;
        Ok(Self { sha: sha_of(&source), source, flags, body_offset })
    }

    /// Returns the SHA-1 of the whole source in lower-case hexadecimal, as `EVALSHA` takes it.
    pub fn sha(&self) -> &str {
        &self.sha
    }

    pub fn source(&self) -> &Bytes {
        &self.source
    }

    pub fn flags(&self) -> Flags {
        self.flags
    }

    /// Returns the Lua source without the `#!` line. Its newline stays, so that errors have the right line
    /// number.
    pub(crate) fn body(&self) -> &[u8] {
        &self.source[self.body_offset..]
    }
}

/// Returns the SHA-1 of the bytes in lower-case hexadecimal.
pub fn sha_of(bytes: &[u8]) -> String {
    hex::encode(Sha1::digest(bytes))
}

/// Parses the first line if it begins with `#!`. Returns its flags and the offset of its newline; without
/// such a line, no flags and 0.
fn parse_shebang(source: &[u8]) -> Result<(Flags, usize), Error> {
    let mut flags = Flags::default();
    if !source.starts_with(b"#!") {
        return Ok((flags, 0));
    }

    let Some(end) = source.iter().position(|byte| *byte == b'\n') else {
        return Err(Error::Shebang("Invalid script shebang".into()));
    };
    let line = String::from_utf8_lossy(&source[..end]);
    let mut words = line.split_ascii_whitespace();

    let engine = words.next().unwrap_or_default();
    if engine != "#!lua" {
        return Err(Error::Shebang(format!("Unexpected engine in script shebang: {engine}")));
    }

    for word in words {
        let Some(names) = word.strip_prefix("flags=") else {
            return Err(Error::Shebang(format!("Unknown lua shebang option: {word}")));
        };
        for name in names.split(',').filter(|name| !name.is_empty()) {
            flags.set(name)?;
        }
    }
    Ok((flags, end))
}

impl Flags {
    /// Sets the flag with this name in the `#!` line. An unknown name is an error.
    fn set(&mut self, name: &str) -> Result<(), Error> {
        let flag = match name {
            "no-writes" => &mut self.no_writes,
            "allow-oom" => &mut self.allow_oom,
            "allow-stale" => &mut self.allow_stale,
            "no-cluster" => &mut self.no_cluster,
            "allow-cross-slot-keys" => &mut self.allow_cross_slot_keys,
            _ => return Err(Error::Shebang(format!("Unexpected flag in script shebang: {name}"))),
        };
        *flag = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(source: &'static str) -> String {
        Script::new(source.into()).unwrap_err().to_string()
    }

    #[test]
    fn sha_matches_redis() {
        let script = Script::new("return 1".into()).unwrap();
        assert_eq!(script.sha(), "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
    }

    #[test]
    fn shebang_sets_flags_and_keeps_newline() {
        let script =
            Script::new("#!lua flags=no-writes,allow-oom flags=allow-stale\r\nreturn 1".into()).unwrap();
        let expected = Flags { no_writes: true, allow_oom: true, allow_stale: true, ..Flags::default() };
        assert_eq!(script.flags(), expected);
        assert_eq!(script.body(), b"\nreturn 1");
        assert_eq!(Script::new("#!lua flags=\nreturn 1".into()).unwrap().flags(), Flags::default());
    }

    #[test]
    fn malformed_shebang_returns_redis_error() {
        assert_eq!(refusal("#!lua"), "ERR Invalid script shebang");
        assert_eq!(refusal("#!js\nreturn 1"), "ERR Unexpected engine in script shebang: #!js");
        assert_eq!(refusal("#!\nreturn 1"), "ERR Unexpected engine in script shebang: #!");
        assert_eq!(refusal("#!lua name=x\nreturn 1"), "ERR Unknown lua shebang option: name=x");
        assert_eq!(refusal("#!lua flags=foo\nreturn 1"), "ERR Unexpected flag in script shebang: foo");
    }

    #[test]
    fn source_over_limit_is_rejected() {
        let source = "-".repeat(SOURCE_BYTES_MAX + 1);
        assert!(Script::new(source.into()).is_err());
    }
}
