//! Cache of parsed scripts by SHA-1, for `EVALSHA`.
//!
//! Each `EVAL` and `EVALSHA` looks here first. Loaded scripts are in the state of the group, and a miss looks
//! there. A script that was only evaluated is known to this node alone, until it restarts or has cached
//! [`SCRIPTS_MAX`] others. Then the client gets `NOSCRIPT` and sends the script again.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use domain::{Serial, Sha1};

use super::Unsupported;
use super::parser::{self, Block};
use crate::limits::SCRIPTS_MAX;

/// Syntax tree of a script that might be equivalent to a single action. Each call decides that, because it
/// depends on the arguments.
#[derive(Debug)]
pub(crate) struct ParsedScript {
    pub(crate) sha: String,
    pub(super) body: Block,
}

impl ParsedScript {
    pub(crate) fn read(script: &lua::Script) -> Result<Self, Unsupported> {
        Ok(Self { sha: script.sha().to_owned(), body: parser::parse(script.source())? })
    }
}

/// A valid Lua script.
#[derive(Clone, Debug)]
pub(crate) struct Script {
    pub(crate) source: Arc<lua::Script>,
    /// `None` if only the engine can run it.
    pub(crate) meaning: Option<Arc<ParsedScript>>,
}

impl Script {
    pub(crate) fn read(source: lua::Script) -> Self {
        let meaning = ParsedScript::read(&source).ok().map(Arc::new);
        Self { source: Arc::new(source), meaning }
    }

    fn sha(&self) -> Sha1 {
        Sha1::parse(self.source.sha().as_bytes()).expect("a SHA-1 has forty digits")
    }
}

/// Cache of at most [`SCRIPTS_MAX`] scripts. Beyond that the oldest is removed.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    scripts: BTreeMap<Sha1, Script>,
    order: VecDeque<Sha1>,
    /// Sequence number of the last `SCRIPT FLUSH` that this node knows. All cached scripts are newer.
    flushed: Serial,
}

impl Cache {
    pub(crate) fn get(&self, sha: &Sha1) -> Option<Script> {
        self.scripts.get(sha).cloned()
    }

    pub(crate) fn flushed(&self) -> Serial {
        self.flushed
    }

    /// Removes all scripts if this flush is newer than the last known one.
    pub(crate) fn flushed_at(&mut self, flushed: Serial) {
        if flushed > self.flushed {
            *self = Self { flushed, ..Self::default() };
        }
    }

    /// Caches a loaded script from a state with this last flush, unless this node knows another one.
    pub(crate) fn put_as_of(&mut self, flushed: Serial, script: Script) {
        if flushed == self.flushed {
            self.put(script);
        }
    }

    pub(crate) fn put(&mut self, script: Script) {
        let sha = script.sha();
        if self.scripts.contains_key(&sha) {
            return;
        }
        if self.order.len() >= SCRIPTS_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.scripts.remove(&oldest);
        }
        self.order.push_back(sha);
        self.scripts.insert(sha, script);
    }

    pub(crate) fn clear(&mut self) {
        *self = Self { flushed: self.flushed, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(n: usize) -> Script {
        Script { source: Arc::new(lua::Script::new(format!("return {n}").into()).unwrap()), meaning: None }
    }

    #[test]
    fn flush_removes_older_scripts() {
        let mut cache = Cache::default();
        cache.put(script(1));
        cache.flushed_at(Serial(5));
        assert!(cache.get(&script(1).sha()).is_none());
        cache.put_as_of(Serial(4), script(2));
        assert!(cache.get(&script(2).sha()).is_none(), "it was found in an old state");
        cache.put_as_of(Serial(5), script(2));
        cache.flushed_at(Serial(5));
        assert!(cache.get(&script(2).sha()).is_some());
    }

    #[test]
    fn full_cache_drops_oldest_script() {
        let mut cache = Cache::default();
        for n in 0..=SCRIPTS_MAX {
            cache.put(script(n));
        }
        assert!(cache.get(&script(0).sha()).is_none());
        assert!(cache.get(&script(1).sha()).is_some());
        assert_eq!((cache.scripts.len(), cache.order.len()), (SCRIPTS_MAX, SCRIPTS_MAX));
    }
}
