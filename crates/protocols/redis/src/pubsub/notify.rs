//! Keyspace notifications (`notify-keyspace-events`): which key events become messages, and on which
//! channels.
//!
//! Example: `KEA` publishes a `SET k` in database 3 as `set` on `__keyspace@3__:k` and as `k` on
//! `__keyevent@3__:set`. As in Redis, this is a setting of one node, from its configuration file or from
//! `CONFIG SET` until the node stops. With an unknown letter in the file the node does not start;
//! `CONFIG SET` returns an error.

use domain::{Classes, Interest, Key, KeyEvent, Published};

/// All class letters of Redis. Those without a class are for values and events that do not exist here.
const CLASSES: [(char, Classes); 11] = [
    ('g', Classes::GENERIC),
    ('$', Classes::STRING),
    ('l', Classes::LIST),
    ('s', Classes::SET),
    ('h', Classes::HASH),
    ('z', Classes::SORTED_SET),
    ('x', Classes::EXPIRED),
    ('e', Classes::NONE),
    ('t', Classes::NONE),
    ('d', Classes::NONE),
    ('n', Classes::NEW),
];

/// Letters that `A` stands for.
const ALL: &str = "g$lshzxetd";

/// Letters that select channels, not a class.
const KEYSPACE: char = 'K';
const KEYEVENT: char = 'E';
/// Reads of an absent key. Accepted without effect, because reads are not in the log.
const MISS: char = 'm';

/// Whether `letters` is a valid value of `notify-keyspace-events`.
pub fn knows_events(letters: &str) -> bool {
    Notify::parse(letters).is_some()
}

/// Parsed value of `notify-keyspace-events`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Notify {
    /// Letters in the form that `CONFIG GET` returns.
    text: String,
    keyspace: bool,
    keyevent: bool,
    classes: Classes,
}

impl Notify {
    /// Returns `None` if a letter is unknown.
    pub(crate) fn parse(letters: &str) -> Option<Self> {
        let known = |letter: char| {
            letter == 'A'
                || [KEYSPACE, KEYEVENT, MISS].contains(&letter)
                || CLASSES.iter().any(|(known, _)| *known == letter)
        };
        if !letters.chars().all(known) {
            return None;
        }

        let is_set =
            |letter: char| letters.contains(letter) || (letters.contains('A') && ALL.contains(letter));

        // Redis reports the letters in a fixed order. If it reports `A`, it reports no other class, not even
        // `n`, which `A` does not include.
        let is_all = ALL.chars().all(is_set);
        let mut text = String::new();
        if is_all {
            text.push('A');
        } else {
            text.extend(CLASSES.iter().map(|(letter, _)| *letter).filter(|letter| is_set(*letter)));
        }
        text.extend([KEYSPACE, KEYEVENT, MISS].into_iter().filter(|letter| is_set(*letter)));

        let mut classes = Classes::NONE;
        for (letter, class) in CLASSES {
            if is_set(letter) {
                classes |= class;
            }
        }
        Some(Self { text, keyspace: is_set(KEYSPACE), keyevent: is_set(KEYEVENT), classes })
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    /// Returns the key events that the group must record for this setting.
    pub(crate) fn interest(&self) -> Interest {
        let keys = if self.keyspace || self.keyevent { self.classes } else { Classes::NONE };
        Interest { messages: false, keys }
    }

    /// Returns the messages for an event, in Redis's order.
    pub(crate) fn messages(&self, key: &Key, what: KeyEvent) -> impl Iterator<Item = Published> {
        let is_enabled = self.classes.holds(what.class());
        let channel = |kind: &str, name: &[u8]| {
            let mut channel = format!("__{kind}@{}__:", key.database).into_bytes();
            channel.extend_from_slice(name);
            channel.into()
        };

        let keyspace = (is_enabled && self.keyspace).then(|| Published {
            channel: channel("keyspace", &key.name),
            message: what.word().as_bytes().into(),
            sharded: false,
        });
        let keyevent = (is_enabled && self.keyevent).then(|| Published {
            channel: channel("keyevent", what.word().as_bytes()),
            message: key.name.clone(),
            sharded: false,
        });
        keyspace.into_iter().chain(keyevent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts are those that redis-server 7.0.15 returns.
    #[test]
    fn letters_are_returned_in_redis_order() {
        let cases = [
            ("", ""),
            ("KEA", "AKE"),
            ("KE$g", "g$KE"),
            ("g$lshzxetdnmKE", "AKEm"),
            ("AKEmn", "AKEm"),
            ("A", "A"),
            ("nxe", "xen"),
            ("xEx", "xE"),
        ];
        for (letters, text) in cases {
            assert_eq!(Notify::parse(letters).unwrap().text(), text, "{letters}");
        }
        assert_eq!(Notify::parse("foo"), None);
        assert_eq!(Notify::parse("é"), None);
    }

    #[test]
    fn unpublished_events_are_not_recorded() {
        let interest = |letters| Notify::parse(letters).unwrap().interest();
        assert!(interest("").is_none());
        assert!(interest("A").is_none());
        assert!(interest("KE").is_none());
        assert!(interest("Ee").is_none());
        assert_eq!(interest("Ex").keys, Classes::EXPIRED);
        assert_eq!(interest("Kg$").keys, Classes::GENERIC | Classes::STRING);
    }

    #[test]
    fn event_becomes_at_most_two_messages() {
        let published = |letters, what| {
            let notify = Notify::parse(letters).unwrap();
            let key = Key::new(3, *b"k");
            let messages = notify.messages(&key, what);
            let format_message = |Published { channel, message, .. }: Published| {
                format!("{} {}", channel.escape_ascii(), message.escape_ascii())
            };
            messages.map(format_message).collect::<Vec<_>>()
        };
        assert_eq!(published("KEA", KeyEvent::Set), ["__keyspace@3__:k set", "__keyevent@3__:set k"]);
        assert_eq!(published("Ex", KeyEvent::Expired), ["__keyevent@3__:expired k"]);
        assert!(published("Ex", KeyEvent::Set).is_empty());
        assert!(published("KEA", KeyEvent::New).is_empty());
    }
}
