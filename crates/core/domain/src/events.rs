//! Events for the subscribers of this node: published messages and keyspace notifications, with the event
//! names of Redis.
//!
//! The functions of the keyspace record them, `consensus` queues them, and the Redis endpoint delivers them.
//! Events are not part of the replicated state: no digest covers them and no snapshot contains them. Without
//! subscribers nothing is recorded. If the queue is full, its events are dropped, and all subscribers of the
//! node are disconnected.

use std::fmt;
use std::mem::take;
use std::ops::{BitOr, BitOrAssign};
use std::sync::Arc;

use crate::Key;

/// Message or keyspace notification. Events have the order of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    Published(Published),
    Key { key: Key, what: KeyEvent },
}

/// Message to the subscribers of a channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Published {
    pub channel: Arc<[u8]>,
    pub message: Arc<[u8]>,
    /// Whether the channel is a sharded one (`SSUBSCRIBE`). Sharded channels have a separate namespace.
    pub sharded: bool,
}

impl Event {
    /// Returns the approximate size in memory.
    pub fn bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 64;
        let content_bytes = match self {
            Self::Published(Published { channel, message, .. }) => channel.len() + message.len(),
            Self::Key { key, .. } => key.name.len(),
        };
        OVERHEAD_BYTES + content_bytes
    }
}

/// Table of all key events: variant, Redis's name, class.
macro_rules! key_events {
    ($($variant:ident $word:literal $class:ident),* $(,)?) => {
        /// Kind of change of a key.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum KeyEvent { $($variant),* }

        impl KeyEvent {
            /// Returns Redis's name of the event.
            pub fn word(self) -> &'static str {
                match self { $(Self::$variant => $word),* }
            }

            pub fn class(self) -> Classes {
                match self { $(Self::$variant => Classes::$class),* }
            }
        }
    };
}

key_events! {
    New "new" NEW,
    Del "del" GENERIC,
    Expire "expire" GENERIC,
    Persist "persist" GENERIC,
    Expired "expired" EXPIRED,
    RenameFrom "rename_from" GENERIC,
    RenameTo "rename_to" GENERIC,
    CopyTo "copy_to" GENERIC,
    Set "set" STRING,
    IncrBy "incrby" STRING,
    HSet "hset" HASH,
    HDel "hdel" HASH,
    HIncrBy "hincrby" HASH,
    LPush "lpush" LIST,
    RPush "rpush" LIST,
    LPop "lpop" LIST,
    RPop "rpop" LIST,
    LRem "lrem" LIST,
    LSet "lset" LIST,
    LTrim "ltrim" LIST,
    SAdd "sadd" SET,
    SRem "srem" SET,
    ZAdd "zadd" SORTED_SET,
    ZIncr "zincr" SORTED_SET,
    ZRem "zrem" SORTED_SET,
    ZRemRangeByScore "zremrangebyscore" SORTED_SET,
    ZRemRangeByRank "zremrangebyrank" SORTED_SET,
    ZPopMin "zpopmin" SORTED_SET,
    ZPopMax "zpopmax" SORTED_SET,
}

/// Set of event classes, with the letters of `notify-keyspace-events`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Classes(u16);

impl Classes {
    pub const NONE: Self = Self(0);
    /// `g`
    pub const GENERIC: Self = Self(1);
    /// `$`
    pub const STRING: Self = Self(1 << 1);
    /// `l`
    pub const LIST: Self = Self(1 << 2);
    /// `s`
    pub const SET: Self = Self(1 << 3);
    /// `h`
    pub const HASH: Self = Self(1 << 4);
    /// `z`
    pub const SORTED_SET: Self = Self(1 << 5);
    /// `x`
    pub const EXPIRED: Self = Self(1 << 6);
    /// `n`
    pub const NEW: Self = Self(1 << 7);

    /// Returns whether the set contains this class, or any of these classes.
    pub fn holds(self, class: Self) -> bool {
        self.0 & class.0 != 0
    }
}

impl BitOr for Classes {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Classes {
    fn bitor_assign(&mut self, other: Self) {
        *self = *self | other;
    }
}

impl fmt::Debug for Classes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Classes({:b})", self.0)
    }
}

/// Events that the subscribers of this node need.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Interest {
    pub messages: bool,
    pub keys: Classes,
}

impl Interest {
    pub fn is_none(self) -> bool {
        self == Self::default()
    }
}

/// Events recorded since they were last taken.
#[derive(Clone, Debug, Default)]
pub(crate) struct Events {
    pub(crate) interest: Interest,
    noted: Vec<Event>,
}

impl Events {
    /// Records a message, if this node has subscribers to messages.
    pub(crate) fn publish(&mut self, published: Published) {
        if self.interest.messages {
            self.noted.push(Event::Published(published));
        }
    }

    /// Records the change of a key, if this node has subscribers to its class.
    pub(crate) fn note(&mut self, key: &Key, what: KeyEvent) {
        if self.interest.keys.holds(what.class()) {
            self.noted.push(Event::Key { key: key.clone(), what });
        }
    }

    pub(crate) fn take(&mut self) -> Vec<Event> {
        take(&mut self.noted)
    }
}
