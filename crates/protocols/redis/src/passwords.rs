//! [`Passwords`]: the password of a listener, and the old one that stays valid during a rotation.

use std::fmt;
use std::sync::Arc;

use domain::TokenHash;
use parking_lot::RwLock;

/// Clones share the passwords, so a node can replace those of a running listener.
#[derive(Clone, Default)]
pub struct Passwords(Arc<RwLock<Vec<String>>>);

impl Passwords {
    /// The current password comes first. Without any, clients need no password.
    pub fn new(valid: Vec<String>) -> Self {
        Self(Arc::new(RwLock::new(valid)))
    }

    /// Replaces the passwords for later logins. It neither opens a listener nor closes an open one, because
    /// that depends on the address, which only a restart changes.
    pub fn replace(&self, valid: Vec<String>) {
        if self.are_required() && !valid.is_empty() {
            *self.0.write() = valid;
        }
    }

    pub fn are_required(&self) -> bool {
        !self.0.read().is_empty()
    }

    pub fn has_old_one(&self) -> bool {
        self.0.read().len() > 1
    }

    /// Returns a number by which nodes compare their passwords. It is too short to confirm a guess.
    pub fn checksum(&self) -> u16 {
        let mut valid = self.0.read().clone();
        valid.sort();

        let [high, low, ..] = access::token::hash_of(&valid.join("\0")).0;
        u16::from_be_bytes([high, low])
    }

    /// Returns the mark of the password if it is valid.
    pub(crate) fn accept(&self, password: &[u8]) -> Option<Mark> {
        let valid = self.0.read();
        valid
            .iter()
            .find(|valid| equal_in_constant_time(valid.as_bytes(), password))
            .map(|valid| Mark::of(valid))
    }

    pub(crate) fn standing_of(&self, mark: Mark) -> Standing {
        match self.0.read().iter().position(|valid| Mark::of(valid) == mark) {
            Some(0) => Standing::Current,
            Some(_) => Standing::Old,
            None => Standing::Withdrawn,
        }
    }
}

/// Tells with which password a connection has logged in, without keeping that password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mark(TokenHash);

impl Mark {
    pub(crate) fn of(password: &str) -> Self {
        Self(access::token::hash_of(password))
    }
}

/// The place of a password in a rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    Current,
    Old,
    Withdrawn,
}

impl fmt::Debug for Passwords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Passwords(…)")
    }
}

/// Compares in constant time: the duration reveals at most the length of the password.
fn equal_in_constant_time(a: &[u8], b: &[u8]) -> bool {
    a.len() == b.len() && a.iter().zip(b).fold(0, |difference, (a, b)| difference | (a ^ b)) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(passwords: &[&str]) -> Vec<String> {
        passwords.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn rotation_reaches_every_clone() {
        let of_node = Passwords::new(texts(&["old"]));
        let of_listener = of_node.clone();
        let accepted = || [b"old", b"new"].map(|password| of_listener.accept(password).is_some());
        assert_eq!(accepted(), [true, false]);

        of_node.replace(texts(&["new", "old"]));
        assert_eq!(accepted(), [true, true]);
        of_node.replace(texts(&["new"]));
        assert_eq!(accepted(), [false, true]);
    }

    #[test]
    fn reload_neither_opens_nor_closes_listener() {
        let (closed, open) = (Passwords::new(texts(&["secret"])), Passwords::default());
        closed.replace(Vec::new());
        open.replace(texts(&["secret"]));
        assert!(closed.are_required() && !open.are_required());
    }

    #[test]
    fn checksum_follows_the_valid_passwords() {
        let checksum = |passwords| Passwords::new(texts(passwords)).checksum();
        assert_eq!(checksum(&["a", "b"]), checksum(&["b", "a"]));
        assert_ne!(checksum(&["a", "b"]), checksum(&["a"]));
        assert_ne!(checksum(&["a"]), checksum(&[]));
    }
}
