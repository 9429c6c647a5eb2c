//! The processes of a run, and the words by which a file names them.

use std::fmt;

use serde::Deserialize;

/// Number of nodes in every experiment.
pub(crate) const NODES: u16 = 3;

/// One end of a connection. Numbers begin at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Party {
    Node(u16),
    /// A copy of the bot.
    Bot(u16),
    Exchange,
}

impl fmt::Display for Party {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(id) => write!(f, "node {id}"),
            Self::Bot(copy) => write!(f, "bot {copy}"),
            Self::Exchange => f.write_str("exchange"),
        }
    }
}

/// One or more parties. Roles are resolved when the fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub(crate) enum Target {
    One(Party),
    Leader,
    Follower,
    Followers,
    Nodes,
    ActiveBot,
    StandbyBot,
    Bots,
}

const WORDS: [(&str, Target); 8] = [
    ("leader", Target::Leader),
    ("follower", Target::Follower),
    ("followers", Target::Followers),
    ("nodes", Target::Nodes),
    ("active bot", Target::ActiveBot),
    ("standby bot", Target::StandbyBot),
    ("bots", Target::Bots),
    ("exchange", Target::One(Party::Exchange)),
];

impl Target {
    pub(crate) fn is_bot(self) -> bool {
        matches!(self, Self::One(Party::Bot(_)) | Self::ActiveBot | Self::StandbyBot | Self::Bots)
    }
}

impl TryFrom<String> for Target {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();

        // `node 2` or `bot 1`. The number of copies is not known here, so a bot's number is checked later.
        let number = |kind| words.strip_prefix(kind)?.trim().parse().ok().filter(|number| *number > 0);
        let node = number("node").filter(|id| *id <= NODES).map(Party::Node);
        let numbered = node.or(number("bot").map(Party::Bot)).map(Self::One);

        let named = WORDS.iter().find(|(word, _)| *word == words).map(|(_, target)| *target);
        numbered.or(named).ok_or_else(|| {
            let words = WORDS.map(|(word, _)| word).join(", ");
            format!("unknown target {text:?}; use {words}, node 1 to node {NODES}, or bot 1, bot 2 and so on")
        })
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::One(party) => party.fmt(f),
            role => f.write_str(WORDS.iter().find(|(_, target)| target == role).map_or("", |(word, _)| word)),
        }
    }
}
