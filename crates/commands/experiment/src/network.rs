//! The state that all relays share: the faults of links, the owner of each connection, and the recent
//! requests of each bot.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::time::Duration;

use lease_exec::process_tree;
use rustix::process::Pid;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::fault::Impairment;
use crate::party::Party;

/// Bytes that are kept of a bot's requests to nodes. They must reach back to its last renewal.
const RECENT_BYTES: usize = 256 * 1024;

/// Reads of the kernel's table of sockets. A read can miss a socket while others open and close.
const LOOKUPS: usize = 3;

/// Sender and receiver of bytes. A sender that is no process of the run has no party, and no faults.
pub(crate) type Direction = (Option<Party>, Option<Party>);

/// The parties at both ends, and the fault between them.
type ImpairedLinks = ([Vec<Party>; 2], Impairment);

#[derive(Default)]
pub(crate) struct Network {
    /// The impaired links, by the number of their fault.
    faults: watch::Sender<BTreeMap<usize, ImpairedLinks>>,
    /// The process of each node, and the keeper of each bot.
    processes: watch::Sender<BTreeMap<Party, Pid>>,
    /// The time until which each narrow link is busy. All its connections share it.
    busy: watch::Sender<BTreeMap<Direction, Instant>>,
    /// An entry for each bot that has sent a node something since its start.
    requests: watch::Sender<BTreeMap<u16, VecDeque<u8>>>,
}

/// The combined effect of all faults on a direction.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Condition {
    pub is_cut: bool,
    pub delay: Duration,
    pub bytes_per_second: Option<u32>,
}

impl Network {
    pub(crate) fn impair(&self, fault: usize, ends: [Vec<Party>; 2], impairment: Impairment) {
        self.faults.send_modify(|faults| drop(faults.insert(fault, (ends, impairment))));
    }

    pub(crate) fn repair(&self, fault: usize) {
        self.faults.send_modify(|faults| drop(faults.remove(&fault)));
    }

    pub(crate) fn condition(&self, direction: Direction) -> Condition {
        let mut condition = Condition::default();
        let (Some(from), Some(to)) = direction else { return condition };
        for ([one, other], impairment) in self.faults.borrow().values() {
            // A fault applies in both directions, but never between a party and itself.
            let joins = |a, b| one.contains(a) && other.contains(b);
            if from == to || !(joins(&from, &to) || joins(&to, &from)) {
                continue;
            }

            // Delays add up, and the lowest rate applies.
            match *impairment {
                Impairment::Cut => condition.is_cut = true,
                Impairment::Delay(by) => condition.delay += by,
                Impairment::Narrow(rate) => {
                    condition.bytes_per_second = Some(rate.min(condition.bytes_per_second.unwrap_or(rate)));
                }
            }
        }
        condition
    }

    /// Waits until the direction is not cut, and returns its condition.
    pub(crate) async fn passable(&self, direction: Direction) -> Condition {
        let mut changes = self.faults.subscribe();
        loop {
            let condition = self.condition(direction);
            if !condition.is_cut || changes.changed().await.is_err() {
                return condition;
            }
        }
    }

    /// Reserves a narrow link for a time. Returns the end of the reservation.
    pub(crate) fn reserve(&self, direction: Direction, time: Duration) -> Instant {
        let mut until = Instant::now();
        self.busy.send_modify(|busy| {
            until = until.max(busy.get(&direction).copied().unwrap_or(until)) + time;
            busy.insert(direction, until);
        });
        until
    }

    /// Records the process of a party, or that it has none.
    pub(crate) fn register(&self, party: Party, pid: Option<Pid>) {
        self.processes.send_modify(|processes| {
            processes.remove(&party);
            processes.extend(pid.map(|pid| (party, pid)));
        });

        // A bot that starts again must not be identified by the requests of its previous process.
        if let (Party::Bot(copy), Some(_)) = (party, pid) {
            self.requests.send_modify(|requests| drop(requests.remove(&copy)));
        }
    }

    /// Returns the party that has the socket of a connection open. It reads `/proc`, so it blocks.
    pub(crate) fn owner(&self, client: SocketAddr, relay: SocketAddr) -> Option<Party> {
        // In `/proc/PID/fd`, an open socket is a link to `socket:[INODE]`.
        let socket = format!("socket:[{}]", (0..LOOKUPS).find_map(|_| inode(client, relay))?);
        let has_socket = |pid: Pid| {
            let files = std::fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero()));
            let mut targets =
                files.into_iter().flatten().flatten().flat_map(|file| std::fs::read_link(file.path()));
            targets.any(|target| target.as_os_str() == socket.as_str())
        };

        let processes = self.processes.borrow().clone();
        // Bots connect most often, and sort last.
        let owner = processes.into_iter().rev().find(|(party, pid)| match party {
            Party::Bot(_) => process_tree::descendants(*pid).into_iter().any(has_socket),
            _ => has_socket(*pid),
        });
        owner.map(|(party, _)| party)
    }

    /// Keeps the bytes if a bot sends them to a node.
    pub(crate) fn overhear(&self, direction: Direction, bytes: &[u8]) {
        if let (Some(Party::Bot(copy)), Some(Party::Node(_))) = direction {
            self.requests.send_modify(|requests| {
                let recent = requests.entry(copy).or_default();
                recent.extend(bytes);
                recent.drain(..recent.len().saturating_sub(RECENT_BYTES));
            });
        }
    }

    pub(crate) fn has_connected(&self, copy: u16) -> bool {
        self.requests.borrow().contains_key(&copy)
    }

    /// Returns the only copy that has sent this holder's name to a node. Redis, HTTP and gRPC all carry the
    /// name as it is.
    pub(crate) fn copy_named(&self, holder: &str) -> Option<u16> {
        let mut requests = self.requests.borrow().clone();
        requests.retain(|_, recent| String::from_utf8_lossy(recent.make_contiguous()).contains(holder));
        requests.keys().next().copied().filter(|_| requests.len() == 1)
    }
}

/// Returns the inode of the client's socket. Java and others reach IPv4 through sockets for IPv6.
fn inode(client: SocketAddr, relay: SocketAddr) -> Option<String> {
    // The tables show an address as `HOST:PORT` in hexadecimal. The inode is the tenth column, and is 0 for a
    // socket that no process has open.
    let [local, remote] = [client, relay].map(|address| format!(":{:04X}", address.port()));
    ["/proc/net/tcp", "/proc/net/tcp6"].into_iter().find_map(|table| {
        let table = std::fs::read_to_string(table).ok()?;
        table.lines().filter(|line| line.contains(&local)).find_map(|line| {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                [_, from, to, _, _, _, _, _, _, inode, ..] => {
                    (from.ends_with(&local) && to.ends_with(&remote) && inode != "0")
                        .then(|| inode.to_owned())
                }
                _ => None,
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::Party::{Bot, Node};
    use super::*;

    #[test]
    fn faults_affect_only_their_links() {
        let (network, second) = (Network::default(), Duration::from_secs(1));
        network.impair(0, [vec![Node(1)], vec![Node(1), Node(2)]], Impairment::Cut);
        network.impair(1, [vec![Bot(1)], vec![Node(1)]], Impairment::Delay(second));
        network.impair(2, [vec![Node(1)], vec![Bot(1)]], Impairment::Delay(second));
        let between = |from, to| network.condition((Some(from), Some(to)));
        assert!(between(Node(1), Node(2)).is_cut && between(Node(2), Node(1)).is_cut);
        assert_eq!(between(Bot(1), Node(1)), Condition { delay: 2 * second, ..Condition::default() });
        for (from, to) in [(Node(1), Node(1)), (Node(2), Node(3)), (Bot(2), Node(1))] {
            assert_eq!(between(from, to), Condition::default());
        }
        network.repair(0);
        assert!(!between(Node(1), Node(2)).is_cut);
    }

    #[test]
    fn holder_is_only_recent_sender() {
        let network = Network::default();
        let send = |copy, bytes: &[u8]| network.overhear((Some(Bot(copy)), Some(Node(1))), bytes);
        send(1, b"ann");
        send(2, b"ann");
        send(2, &vec![0; RECENT_BYTES - 3]);
        assert_eq!(network.copy_named("ann"), None);
        send(2, b".");
        assert_eq!(network.copy_named("ann"), Some(1));
    }
}
