//! State that the tasks of one node share.
//!
//! `Shared::crash` ends the process. `Shared::withdraw` takes the node out of service without ending it: its
//! clients get an error, and it no longer leads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use domain::{Access, AccountId, Digest, Integrity, LogTime, NodeId, State, VenueId};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use wire::{peer, v1};

use crate::activity::Traces;
use crate::environment::{BoxFuture, Environment};
use crate::failover::signs::Signs;
use crate::health::commit_time::CommitTime;
use crate::health::memory::MemoryGuard;
use crate::health::outcomes::Outcomes;
use crate::health::space::VoterSpace;
use crate::health::withdrawal::Fault;
use crate::journal::Journal;
use crate::last_batch::LastBatch;
use crate::leader::state::LeaderState;
use crate::metrics::Metrics;
use crate::offline::address_overrides::AddressOverrides;
use crate::options::Options;
use crate::peer::{Channels, Refusals};
use crate::samples::Samples;
use crate::standbys::Standbys;
use crate::types::{Contact, StoredMembership, is_majority};
use crate::write::local_halt::LocalHalts;

/// Position of the last applied entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Applied {
    pub(crate) term: u64,
    pub(crate) index: u64,
}

/// The leader as far as this node knows. It can be out of date, so no answer and no action may rely on it
/// alone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    pub(crate) leader: Option<NodeId>,
    /// This node leads and its clock runs: it may timestamp entries.
    pub(crate) clock_runs: bool,
}

/// Reasons why this node does not serve, whichever node leads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Withdrawal {
    pub(crate) draining: bool,
    pub(crate) fault: Option<Fault>,
    /// The node has reached no leader for some seconds.
    pub(crate) is_cut_off: bool,
}

/// The last answer of an exchange to a probe of this node.
#[derive(Clone, Copy)]
pub(crate) struct ExchangeAnswer {
    pub(crate) at: Instant,
    pub(crate) round_trip: Duration,
}

/// Counts this node's subscribers for each name. The number selects the family of names, whose meaning only
/// the calling edge knows.
pub type SubscriberCounter = Arc<dyn Fn(u32, &[Arc<[u8]>]) -> Vec<u64> + Send + Sync>;

/// The source of this node's status. It knows more than this crate: the desk, the exchanges and the
/// certificates.
pub trait StatusSource: Send + Sync {
    /// Returns the status, after a quorum round of at most `quorum_wait`.
    fn status(&self, quorum_wait: Duration) -> BoxFuture<'_, v1::StatusResponse>;
}

/// The part of a node that sends notifications. This crate carries its bytes between members, and does not
/// read them.
pub trait IncidentSource: Send + Sync {
    /// Takes the incidents that another member knows, and returns those of this node.
    fn share(&self, incidents: Vec<u8>) -> BoxFuture<'_, Vec<u8>>;
}

/// The part of a node that knows its keys and its routes to the exchanges.
pub trait TradingCheck: Send + Sync {
    /// Returns whether this node has a working key for the account, and the right kind of venue.
    fn can_use(&self, account: &AccountId) -> bool;

    /// Tries the route and the key of these accounts now, unless they are known to fail.
    fn verify(&self, accounts: Vec<AccountId>) -> BoxFuture<'static, ()>;
}

/// The state that all tasks of one node share.
pub(crate) struct Shared {
    pub(crate) node: NodeId,
    /// Random number of this start. Together with a counter it forms the ids of the commands that enter here.
    pub(crate) life: u64,
    pub(crate) environment: Environment,
    pub(crate) options: Options,
    /// Set once: by `init`, or when this node is adopted as a member.
    pub(crate) cluster_id: OnceLock<[u8; 16]>,
    pub(crate) contact: Contact,
    pub(crate) state: RwLock<State>,
    pub(crate) membership: RwLock<StoredMembership>,
    pub(crate) applied: watch::Sender<Applied>,
    /// Is replaced only under the lock of `state`, so that its quiet time belongs to the state's log time.
    pub(crate) last_batch: Mutex<LastBatch>,
    /// Counts the watches: each [`Watch`](crate::Watch) holds a clone.
    pub(crate) watches: Arc<()>,
    /// Events of applied entries, if there are listeners.
    pub(crate) journal: Journal,
    /// Whether a snapshot is replacing the state. That can take long, and no entry is applied during it.
    pub(crate) installing: AtomicBool,
    /// The highest commit that this node has revealed: in its state, or to a follower. A leader uses it as
    /// the read index.
    pub(crate) known: AtomicU64,
    /// Serial of the last flush of the scripts that clients had loaded, as applied here.
    pub(crate) scripts_flushed: AtomicU64,
    /// Users and their permissions, as applied here.
    pub(crate) access: watch::Sender<Arc<Access>>,
    /// The keys with room of their own. Some users must not use the leases of the desk among them.
    pub(crate) reserved_keys: watch::Sender<Arc<domain::ReservedKeys>>,
    /// Whether this node is exposed or has first users, and has no state that names it as a member yet. Until
    /// then `access` does not come from the log.
    is_joining: AtomicBool,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) as_leader: LeaderState,
    /// Milliseconds by which the wall clocks of a majority of the voters were ahead of this node's, the last
    /// time that a majority agreed on the time; 0 if this node was a part of it.
    pub(crate) majority_ahead_ms: AtomicI64,
    pub(crate) space: VoterSpace,
    pub(crate) memory: MemoryGuard,
    /// The exchanges that answered the last probe of this node.
    pub(crate) exchanges: Mutex<BTreeMap<VenueId, ExchangeAnswer>>,
    pub(crate) trading_check: OnceLock<Box<dyn TradingCheck>>,
    /// Progress of the log writer and of apply. These are not the outcomes of commands.
    pub(crate) outcomes: Outcomes,
    pub(crate) commit_time: CommitTime,
    pub(crate) standbys: Standbys,
    pub(crate) samples: Samples,
    /// Log time at which the next key expires or the next held order must be denied.
    pub(crate) next_end: watch::Sender<Option<LogTime>>,
    /// The latest checkpoint applied here, and the digest of the state just before it.
    pub(crate) checkpoint: watch::Sender<Option<(u64, Digest)>>,
    pub(crate) channels: Channels,
    /// The last signs of life of the leader.
    pub(crate) signs: Signs,
    /// Notified when a candidate whose log is shorter than this node's asks for a pre-vote.
    pub(crate) shorter_candidate: Notify,
    /// Whether this node has stopped serving its peers. Their streams end after the requests in progress.
    pub(crate) stopping: watch::Sender<bool>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) withdrawal: watch::Sender<Withdrawal>,
    /// Whether the other members were asked, since the start, whether this node has lost data or was removed.
    pub(crate) looked_back: watch::Sender<bool>,
    /// Ids of the clusters that this one replaced.
    pub(crate) replaced: Vec<[u8; 16]>,
    /// New addresses of members, until the log has them.
    pub(crate) moved: RwLock<AddressOverrides>,
    pub(crate) counter: OnceLock<SubscriberCounter>,
    /// Weak, because the source holds the replica.
    pub(crate) status_source: OnceLock<Weak<dyn StatusSource>>,
    pub(crate) incident_source: OnceLock<Weak<dyn IncidentSource>>,
    /// The last time that a cluster sent this node a request as its member, while this node belonged to none.
    pub(crate) claimed_at: Mutex<Option<Instant>>,
    pub(crate) refusals: Refusals,
    pub(crate) local_halts: LocalHalts,
    pub(crate) traces: Traces,
}

/// Facts about the node in its data directory.
#[derive(Default)]
pub(crate) struct Origin {
    pub(crate) cluster_id: Option<[u8; 16]>,
    pub(crate) replaced: Vec<[u8; 16]>,
    pub(crate) fault: Option<Fault>,
    pub(crate) moved: AddressOverrides,
}

impl Shared {
    pub(crate) fn new(
        node: NodeId,
        contact: Contact,
        origin: Origin,
        options: Options,
        environment: Environment,
    ) -> Arc<Self> {
        let Origin { cluster_id, replaced, fault, moved } = origin;
        let cluster_id = cluster_id.map_or_else(OnceLock::new, OnceLock::from);
        let mut empty_state = State::default();
        empty_state.keep_holder_changes();

        Arc::new(Self {
            node,
            life: environment.random.u64(),
            cluster_id,
            contact,
            state: RwLock::new(empty_state),
            membership: RwLock::default(),
            applied: watch::Sender::default(),
            last_batch: Mutex::default(),
            watches: Arc::default(),
            journal: Journal::default(),
            installing: AtomicBool::default(),
            known: AtomicU64::new(0),
            scripts_flushed: AtomicU64::new(0),
            access: watch::Sender::new(Arc::new(options.first_users.provisional_access())),
            reserved_keys: watch::Sender::default(),
            is_joining: AtomicBool::new(options.is_exposed || !options.first_users.is_empty()),
            leadership: watch::Sender::default(),
            as_leader: LeaderState::new(&environment),
            majority_ahead_ms: AtomicI64::default(),
            space: VoterSpace::default(),
            memory: MemoryGuard::new(node, options.memory_limit_bytes),
            exchanges: Mutex::default(),
            trading_check: OnceLock::new(),
            outcomes: Outcomes::default(),
            commit_time: CommitTime::default(),
            standbys: Standbys::default(),
            samples: Samples::default(),
            next_end: watch::Sender::default(),
            checkpoint: watch::Sender::default(),
            channels: Channels::new(environment.connect.clone()),
            signs: Signs::default(),
            shorter_candidate: Notify::new(),
            stopping: watch::Sender::default(),
            metrics: Arc::default(),
            withdrawal: watch::Sender::new(Withdrawal { fault, ..Withdrawal::default() }),
            looked_back: watch::Sender::default(),
            replaced,
            moved: RwLock::new(moved),
            counter: OnceLock::new(),
            status_source: OnceLock::new(),
            incident_source: OnceLock::new(),
            claimed_at: Mutex::default(),
            refusals: Refusals::default(),
            local_halts: LocalHalts::default(),
            traces: Traces::default(),
            options,
            environment,
        })
    }

    /// Returns the routing header of a request to `target`.
    pub(crate) fn route(&self, target: u64) -> peer::Route {
        let cluster_id = self.cluster_id.get().copied().unwrap_or_default();
        peer::Route { cluster_id: Bytes::copy_from_slice(&cluster_id), from: self.node.0, to: target }
    }

    /// Returns the address of a member's peer port: the one that an operator has set, or else the one in the
    /// latest membership applied here.
    pub(crate) fn peer_address(&self, node: NodeId) -> Option<String> {
        if let Some(contact) = self.moved.read().contacts.get(&node) {
            return Some(contact.peer.clone());
        }
        self.membership.read().get_node(&node.0).map(|contact| contact.peer.clone())
    }

    /// Returns whether this node and the `others` are a majority of the voters, as applied here. That
    /// membership can be out of date, so safety must not depend on the result.
    pub(crate) fn has_majority_with(&self, others: impl Fn(u64) -> bool) -> bool {
        let membership = self.membership.read();
        is_majority(membership.membership().get_joint_config(), |voter| voter == self.node.0 || others(voter))
    }

    /// Returns whether no client follows the changes on this node, by a watch or a subscription.
    pub(crate) fn is_unwatched(&self) -> bool {
        // One reference is that in `self`.
        let has_watches = Arc::strong_count(&self.watches) > 1;
        !has_watches && self.state.read().keys().interest().is_none()
    }

    /// Publishes the users of a state to the endpoints for clients, if they have changed.
    pub(crate) fn publish_access(&self, state: &State) {
        // A new member catches up through old states, which can need no login or have tokens that are revoked
        // by now. So it refuses every login until it reaches a state that names it as a member.
        if self.is_joining() && !state.members().known.contains(&self.node) {
            self.access.send_replace(Arc::new(Access { enforced: true, ..Access::default() }));
            return;
        }

        if !Arc::ptr_eq(&self.reserved_keys.borrow(), state.keys().reserved()) {
            self.reserved_keys.send_replace(state.keys().reserved().clone());
        }
        let is_new = !Arc::ptr_eq(&self.access.borrow(), state.access());
        if is_new {
            self.access.send_replace(state.access().clone());
        }
        self.is_joining.store(false, Ordering::Release);
    }

    fn is_joining(&self) -> bool {
        self.is_joining.load(Ordering::Acquire)
    }

    pub(crate) fn crash(&self, reason: &str) {
        (self.environment.crash)(reason);
    }

    pub(crate) fn is_draining(&self) -> bool {
        self.withdrawal.borrow().draining
    }

    /// Returns whether a request would wait for a leader in vain: this node belongs to no cluster, or has
    /// reached none for 3 s.
    ///
    /// A joining node counts too: a request that was admitted with a token from its config file must never
    /// reach a running cluster.
    pub(crate) fn is_cut_off(&self) -> bool {
        !self.is_member() || self.withdrawal.borrow().is_cut_off
    }

    pub(crate) fn is_member(&self) -> bool {
        self.cluster_id.get().is_some() && !self.is_joining()
    }

    /// Returns the time since this node's last successful quorum round; `None` before the first.
    pub(crate) fn quorum_age(&self) -> Option<Duration> {
        let proven_ns = self.metrics.quorum_proven_ns.get();
        if proven_ns == 0 {
            return None;
        }

        Some(Duration::from_nanos(self.environment.clock.monotonic_ns().saturating_sub(proven_ns)))
    }

    pub(crate) fn set_draining(&self, draining: bool) {
        self.withdrawal.send_modify(|withdrawal| withdrawal.draining = draining);
    }

    /// Returns the fault because of which this node serves no client and never leads.
    ///
    /// If the node's digest differs from the majority's, this call records that as a fault. It must be
    /// recorded: the next checkpoint begins without reports, and the state then no longer shows the
    /// difference.
    pub(crate) fn fault(&self) -> Option<Fault> {
        if self.state.read().integrity(self.node) == Integrity::Minority {
            self.withdraw(Fault::Differs);
        }
        self.withdrawal.borrow().fault
    }

    pub(crate) fn out_of_service(&self) -> bool {
        self.fault().is_some()
    }

    /// Takes this node out of service. A permanent fault replaces one that a restart repairs.
    pub(crate) fn withdraw(&self, fault: Fault) {
        let is_new = self.withdrawal.send_if_modified(|withdrawal| {
            let is_worse = withdrawal.fault.is_none_or(|known| fault.is_for_good() && !known.is_for_good());
            if is_worse {
                withdrawal.fault = Some(fault);
            }
            is_worse
        });

        if is_new {
            tracing::error!("this node is out of service: {fault}");

            // A wrong state may have given the subscribers here events that never happened.
            self.journal.lose();
        }
    }

    /// Waits until this node may vote and acknowledge entries. Until it has asked the other members, it
    /// cannot know whether its disk has lost earlier votes or entries.
    pub(crate) async fn wait_looked_back(&self) {
        let mut looked_back = self.looked_back.subscribe();
        looked_back.wait_for(|looked_back| *looked_back).await.expect("the sender is in self");
    }

    /// Waits until this node has stopped serving its peers.
    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut stopping = self.stopping.subscribe();
        // A dropped sender means that the node is gone.
        async move { drop(stopping.wait_for(|stopping| *stopping).await) }
    }

    /// Waits until the state holds everything up to `index`.
    pub(crate) async fn wait_applied(&self, index: u64) {
        let mut applied = self.applied.subscribe();
        // The sender lives in `self`, so the wait can only end by the condition.
        applied.wait_for(|applied| applied.index >= index).await.expect("the sender is in self");
    }
}
