//! Initialises the cluster. Every initial member (a *founder*) and every later member is *adopted*, which
//! gives it the cluster id, before anything is replicated to it.
//!
//! A node initialises the cluster on `tenure init`, or is adopted when another node does. If a founder cannot
//! be reached or belongs to another cluster, the operator gets the reason, and can repeat the command: it
//! continues with the same cluster id.
//!
//! A fencing token begins with an epoch, so a new epoch makes all new tokens greater than all old ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use domain::Audit;
use domain::{Action, Answer, Epoch, EpochShare, NodeId, State, Token};
use store::{Identity, LogId};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tonic::{Code, Status};
use wire::peer;

use super::Admin;
use super::first_state::FirstState;
use crate::limits::{CLAIM_TIMEOUT, LEADER_WAIT};
use crate::peer::ConnectionPurpose;
use crate::types::{Contact, Member};
use crate::{AdminError, FirstUsers};

/// Log position of a first state with first users.
const FIRST_POSITION: LogId = LogId { term: 1, index: 1 };

/// The choices with which a cluster begins.
#[derive(Debug, Default)]
pub struct Beginning {
    /// The greatest token of a lost cluster. All new tokens are greater.
    pub tokens_above: Option<Token>,
    /// The first users. `None` stands for those of the node's options.
    pub users: Option<FirstUsers>,
}

impl Admin {
    /// Bootstraps the group, once: every founder is adopted, this node writes the first membership, and the
    /// feature level is raised to the newest that all founders can read.
    pub(crate) async fn init(&self, founders: &[Member], beginning: Beginning) -> Result<(), AdminError> {
        let Beginning { tokens_above, users } = beginning;
        let users = users.unwrap_or_else(|| self.shared.options.first_users.clone());
        if users.is_empty() {
            return self.init_without_admins(founders, tokens_above).await;
        }

        // A task of its own keeps the lock to the end, also if the operator interrupts the command and
        // repeats it.
        let (sender, result) = oneshot::channel();
        let admin = self.clone();
        let founders = founders.to_vec();
        self.shared.environment.task("init", async move {
            let _founding = admin.founding.lock().await;
            let _ = sender.send(admin.init_with_admins(&founders, &users, tokens_above).await);
        });
        result.await.unwrap_or(Err(AdminError::Unknown))
    }

    /// Initialises the cluster from a first state that has the first users and enforces permissions.
    async fn init_with_admins(
        &self,
        founders: &[Member],
        users: &FirstUsers,
        tokens_above: Option<Token>,
    ) -> Result<(), AdminError> {
        self.check_new(self.has_log(), founders)?;

        // The first states of two nodes would differ in their times, at the same log position.
        if self.shared.node != NodeId(1) {
            return Err(AdminError::Refused("only node 1 can run init for a cluster with an admin".into()));
        }

        // `begin_epoch` is an action for the first state. `None` lets `founding_id` draw a random id.
        let begin_epoch = tokens_above.map(|token| self.epoch_above(token)).transpose()?;
        let cluster_id = self.founding_id(None)?;
        self.adopt_founders(cluster_id, founders).await?;

        // No membership entry is applied for a snapshot, so the members are recorded in the state here.
        let mut first = FirstState { state: State::default(), id: FIRST_POSITION };
        let voters = founders.iter().map(|founder| founder.id).collect();
        first.apply([Action::Members { voters, learners: Vec::new() }])?;

        let level = self.level_of(founders).await?;
        let cause = self.audit_of_init(String::new(), "the cluster was founded");
        first.raise(level, &cause)?;
        // A new cluster has no history, so no token of a first user can have been revoked.
        let known_tokens = BTreeSet::new();
        first.admit(users, Some(&known_tokens), &cause)?;
        first.apply(users.additions_to_new_cluster(&cause))?;
        first.apply(begin_epoch)?;

        self.found_with(first, cluster_id, founders).await.map(drop)
    }

    /// Initialises the cluster from an empty log. It does not enforce permissions at first.
    async fn init_without_admins(
        &self,
        founders: &[Member],
        tokens_above: Option<Token>,
    ) -> Result<(), AdminError> {
        let refuse = |why: String| Err(AdminError::Refused(why));
        // If Raft cannot answer, the node is taken to have data, and the command is refused.
        let has_data = self.raft.is_initialized().await.unwrap_or(true);
        self.check_new(has_data, founders)?;
        let begin_epoch = tokens_above.map(|token| self.epoch_above(token)).transpose()?;

        // A node answers other requests of its peers, such as for its feature level, only once it is adopted.
        self.adopt_founders(self.founding_id(None)?, founders).await?;
        let level = self.level_of(founders).await?;

        // From here on the cluster exists, and the command cannot be repeated.
        let members: BTreeMap<u64, Arc<Contact>> =
            founders.iter().map(|founder| (founder.id.0, Arc::new(founder.contact()))).collect();
        let initialized = self.raft.initialize(members).await;
        initialized.map_err(|error| AdminError::Refused(error.to_string()))?;
        self.raise_founded(level).await?;

        // Without a first state, the epoch can begin only through the log, once the cluster runs.
        let Some(begin_epoch) = begin_epoch else { return Ok(()) };
        match self.record(begin_epoch).await {
            Ok(Answer::Changed(true)) => Ok(()),
            outcome => refuse(format!(
                "the cluster was initialised, but its tokens may not be greater ({outcome:?}): stop the nodes, empty their data \
                 directories, and initialise it again"
            )),
        }
    }

    /// Refuses to initialise a second cluster.
    fn check_new(&self, has_data: bool, founders: &[Member]) -> Result<(), AdminError> {
        let refuse = |why: String| Err(AdminError::Refused(why));
        if has_data {
            return refuse(
                "the cluster exists: this node already belongs to a cluster; init is done only once".into(),
            );
        }
        if self.is_claimed() {
            return refuse(format!(
                "node {} has lost its data, and its cluster is still running; a second cluster would grant the same leases again. \
                 Remove the member at the other nodes, and add it under a new id",
                self.shared.node
            ));
        }
        self.check_founders(founders)
    }

    /// Refuses to be adopted by a node whose config file has other first users than this node's.
    pub(crate) fn check_first_users(&self, theirs: &[u8], sender: u64) -> Result<(), Status> {
        if theirs == self.shared.options.first_users.encode() {
            return Ok(());
        }
        Err(Status::failed_precondition(format!(
            "access.first_admins or access.first_users in its config file differs from that of node {sender}; make both the same on \
             all nodes, restart them, and repeat the command"
        )))
    }

    /// Whether this node has no data, although a running cluster lists it as a member.
    pub(crate) fn is_claimed(&self) -> bool {
        self.shared.cluster_id.get().is_none()
            && self.shared.claimed_at.lock().is_some_and(|at| at.elapsed() < CLAIM_TIMEOUT)
    }

    /// Refuses founders that are not numbered from 1, or without this node.
    pub(super) fn check_founders(&self, founders: &[Member]) -> Result<(), AdminError> {
        let refuse = |why: String| Err(AdminError::Refused(why));
        let me = self.shared.node;
        if !founders.iter().any(|founder| founder.id == me) {
            return refuse(format!("node {me} must be one of the initial members to run init"));
        }
        let ids: BTreeSet<u64> = founders.iter().map(|founder| founder.id.0).collect();
        if ids != (1..=founders.len() as u64).collect() {
            return refuse(format!("initial members must be numbered from 1 without gaps, not {ids:?}"));
        }
        Ok(())
    }

    /// Gives all founders, this node first, the id of the new cluster.
    pub(super) async fn adopt_founders(
        &self,
        cluster_id: [u8; 16],
        founders: &[Member],
    ) -> Result<(), AdminError> {
        let own_id = self.shared.node;
        let route =
            |to: NodeId| peer::Route { cluster_id: cluster_id.to_vec().into(), from: own_id.0, to: to.0 };
        self.adopt(&route(own_id)).map_err(|status| AdminError::Refused(status.message().into()))?;

        for founder in founders.iter().filter(|founder| founder.id != own_id) {
            let first_admins = Some(self.shared.options.first_users.encode().into());
            let request = peer::AdoptRequest { route: Some(route(founder.id)), first_admins };
            let adopted = self.adopt_peer(&founder.peer, founder.id, request).await;
            adopted.map_err(|why| {
                AdminError::Refused(format!("node {} at {}: {why}", founder.id, founder.peer))
            })?;
        }
        Ok(())
    }

    /// Returns the action that begins the first epoch whose tokens are all greater than `token`.
    fn epoch_above(&self, token: Token) -> Result<Action, AdminError> {
        let after = token.epoch();
        if after == Epoch::MAX {
            return Err(AdminError::Refused(format!(
                "token {token} belongs to the last epoch: no greater token can be granted"
            )));
        }
        let audit = self.audit_of_init(format!("tokens above {token}"), "a cluster was lost");
        Ok(Action::BeginEpoch { after, share: EpochShare::ALL, audit: Box::new(audit) })
    }

    fn audit_of_init(&self, subject: String, reason: &str) -> Audit {
        let wall_ms = self.shared.environment.clock.wall_ms();
        let actor = format!("node {}", self.shared.node);
        Audit { wall_ms, actor, action: "init".into(), subject, reason: reason.into() }
    }

    /// Returns the cluster id of an interrupted initialisation, because the founders adopted so far already
    /// know it. Otherwise returns the `wanted` id, or a random one.
    pub(super) fn founding_id(&self, wanted: Option<[u8; 16]>) -> Result<[u8; 16], AdminError> {
        if let Some(cluster_id) = self.shared.cluster_id.get() {
            return Ok(*cluster_id);
        }

        // An attempt that failed at its last sync has left an identity on disk, but none in memory.
        let stored = Identity::open(&*self.disk).map_err(|error| AdminError::Refused(error.to_string()))?;
        match stored {
            Some(identity) => Ok(identity.cluster_id),
            None => Ok(wanted.unwrap_or_else(|| self.random_id())),
        }
    }

    fn random_id(&self) -> [u8; 16] {
        let half = || u128::from(self.shared.environment.random.u64());
        (half() << 64 | half()).to_be_bytes()
    }

    /// Asks a node to join the cluster in the request. An error is a text for the operator.
    pub(super) async fn adopt_peer(
        &self,
        address: &str,
        node: NodeId,
        request: peer::AdoptRequest,
    ) -> Result<(), String> {
        let client = self.shared.channels.client(node, address, ConnectionPurpose::Commands);
        let mut client = client.map_err(|error| error.to_string())?;

        let adopted = timeout(LEADER_WAIT, client.adopt(request)).await;
        match adopted {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(status)) if status.code() == Code::Unavailable => {
                Err("cannot be reached; start it first".into())
            }
            Ok(Err(status)) => Err(status.message().into()),
            Err(_) => Err("no answer; start it first".into()),
        }
    }

    /// Makes this node a member of the cluster that asks, unless it belongs to another. The identity is
    /// durable before the answer.
    pub(crate) fn adopt(&self, route: &peer::Route) -> Result<(), Status> {
        let node = self.shared.node;
        let refuse = |why: String| Err(Status::failed_precondition(why));
        if route.to != node.0 {
            return refuse(format!("this is node {node}, not node {}", route.to));
        }
        let Ok(cluster_id) = <[u8; 16]>::try_from(&route.cluster_id[..]) else {
            return Err(Status::invalid_argument("the cluster id must have 16 bytes"));
        };

        // The same request may come again, because the operator repeats an interrupted command.
        match self.shared.cluster_id.get() {
            Some(present) if *present == cluster_id => return Ok(()),
            Some(_) => return refuse(format!("node {node} belongs to another cluster")),
            None => {}
        }

        let identity = Identity { node_id: node.0, cluster_id, incarnation: self.random_id() };
        identity.create(&*self.disk).map_err(|error| Status::internal(error.to_string()))?;
        self.shared.cluster_id.get_or_init(|| cluster_id);
        Ok(())
    }
}
