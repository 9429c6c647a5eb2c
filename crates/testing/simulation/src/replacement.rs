//! Replaces a member that is lost for good by a spare node: remove, add as learner, promote.
//!
//! `nemesis` calls [`Replacement::turn`] between steps. Each change is requested every 400 ms until the
//! membership shows it, as a patient operator does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Change, Member};
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use turmoil::Sim;

use crate::nodes::{Node, NodeRequest, Place, contact};

/// Interval between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(400);

pub(crate) struct Replacement {
    pub(crate) victim: Place,
    pub(crate) spare: Place,
    next: Duration,
}

impl Replacement {
    pub(crate) fn new(victim: Place, spare: Place) -> Self {
        Self { victim, spare, next: Duration::ZERO }
    }

    /// Requests the next change if it is due. Returns true once the spare is a voter and the victim is
    /// removed.
    pub(crate) fn turn(
        &mut self,
        sim: &mut Sim<'_>,
        nodes: &BTreeMap<Place, Arc<Node>>,
        random: &mut StdRng,
    ) -> bool {
        if sim.elapsed() < self.next {
            return false;
        }
        self.next = sim.elapsed() + RETRY_INTERVAL;

        let Some((node, members)) = newest(nodes) else { return false };
        let spare = &nodes[&self.spare];
        let address = contact(self.spare).peer;
        let victim = nodes[&self.victim].id();

        // The next change follows from the membership alone, so a lost request is simply made again.
        let change = match members.iter().find(|member| member.peer == address) {
            _ if members.iter().any(|member| Some(member.id) == victim) => {
                Change::Remove(victim.expect("it was a member"))
            }
            None => Change::AddLearner(contact(self.spare)),
            Some(member) => {
                // The cluster assigns the id, so the spare node can start only once it has been added.
                if spare.id().is_none() {
                    spare.admit(member.id);
                    spare.install(sim);
                }
                if member.voter {
                    return true;
                }
                Change::Promote(member.id)
            }
        };

        let recipient = nodes.values().filter(|node| node.replica().is_some()).choose(random).unwrap_or(node);
        recipient.order(NodeRequest::Change(change));
        false
    }
}

/// Returns the membership as the node with the highest applied index shows it, and that node.
fn newest(nodes: &BTreeMap<Place, Arc<Node>>) -> Option<(&Arc<Node>, Vec<Member>)> {
    let living = nodes.values().filter_map(|node| Some((node, node.replica()?)));
    let (node, replica) = living.max_by_key(|(_, replica)| replica.status().applied)?;
    Some((node, replica.members()))
}
