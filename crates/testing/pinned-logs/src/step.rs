//! One command of a log, in the bytes in which a node stores it.

use anyhow::{Result, bail, ensure};
use domain::{Action, Command, LogTime, NodeId, Position, Stamp};
use prost::Message;
use wire::{Payload, log};

/// A command with its position in the log.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Step {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(uint32, tag = "2")]
    offset: u32,
    #[prost(uint64, tag = "3")]
    term: u64,
    /// A batch always has a timestamp, but a golden script can apply a command without one.
    #[prost(bool, tag = "4")]
    is_stamped: bool,
    /// A log entry with this command alone.
    #[prost(bytes = "vec", tag = "5")]
    entry: Vec<u8>,
    /// Capacity of the key store, if a script has lowered it. A million keys would make the log too large.
    #[prost(uint64, optional, tag = "6")]
    pub(crate) key_capacity: Option<u64>,
}

impl Step {
    /// Encodes a command. Golden scripts also try commands that no log can hold, such as a key in database
    /// 16. A tick stands for each of those, so that the later commands keep their serials.
    pub(crate) fn new(at: Position, command: &Command) -> Self {
        let entry = encode(at, command).or_else(|| encode(at, &Command::harmless(Action::Tick)));
        Self {
            index: at.index,
            offset: at.offset,
            term: at.term,
            is_stamped: at.stamp.is_some(),
            entry: entry.expect("a log can hold a tick"),
            key_capacity: None,
        }
    }

    /// Decodes the command. Fails unless this build would encode it in the same bytes, after the two that
    /// name its format.
    pub(crate) fn decode(&self) -> Result<(Position, Command)> {
        let payload = wire::decode_payload(&self.entry)?;
        ensure!(
            wire::encode_payload(&payload)[2..] == self.entry[2..],
            "the entry has other bytes: {payload:?}"
        );

        let (stamp, command) = match payload {
            Payload::Batch { stamp, mut commands } if commands.len() == 1 => {
                (Some(stamp), commands.remove(0))
            }
            Payload::Membership(membership) => (None, members_command(&membership)),
            other => bail!("the entry is not one command: {other:?}"),
        };
        let stamp = stamp.filter(|_| self.is_stamped);
        Ok((Position { index: self.index, offset: self.offset, term: self.term, stamp }, command))
    }
}

/// Returns the entry of one command, or `None` if no node could read it.
fn encode(at: Position, command: &Command) -> Option<Vec<u8>> {
    let is_members = |action: &Action| matches!(action, Action::Members { .. });
    let payload = match &command.action {
        Action::Members { voters, learners } => Payload::Membership(membership(voters, learners)),
        Action::Transaction { actions, .. } if actions.iter().any(is_members) => return None,
        _ => {
            let stamp = at.stamp.unwrap_or(Stamp { term: at.term, time: LogTime::default() });
            Payload::Batch { stamp, commands: vec![command.clone()] }
        }
    };

    let entry = wire::encode_payload(&payload);
    wire::decode_payload(&entry).is_ok_and(|decoded| decoded == payload).then(|| entry.into())
}

fn membership(voters: &[NodeId], learners: &[NodeId]) -> log::Membership {
    let node = |id: &NodeId| log::Node { id: id.0, ..log::Node::default() };
    log::Membership {
        configs: vec![log::NodeSet { ids: voters.iter().map(|id| id.0).collect() }],
        nodes: voters.iter().chain(learners).map(node).collect(),
    }
}

/// Returns the command that a node applies for a change of the members.
pub(crate) fn members_command(membership: &log::Membership) -> Command {
    // During a change there are two sets of voters, which overlap.
    let is_voter = |id: &NodeId| membership.configs.iter().any(|voters| voters.ids.contains(&id.0));
    let (voters, learners) = membership.nodes.iter().map(|node| NodeId(node.id)).partition(is_voter);
    Command::harmless(Action::Members { voters, learners })
}
