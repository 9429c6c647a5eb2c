//! Restores a backup: initialises a cluster whose first state is that of the backup.
//!
//! The first state stands one entry after the restored point, and `first_state.rs` installs it. The members
//! in the backup are ignored.
//!
//! All that protects against the lost cluster is in the snapshot itself, so no moment exists at which the
//! group works without it:
//! * a new epoch: every new fencing token is greater than every old one, and holders of old ones are fenced;
//! * every lease is blocked for its whole time;
//! * the kill switch of all is engaged, until an operator releases it, and no mass cancel or flatten
//!   goes on;
//! * serials begin above all that the lost cluster may have used, so no order id stands for two orders.
//!
//! On nodes with first users the state also enforces permissions, and gets those of their tokens that its
//! history has never had.

use std::collections::BTreeSet;

use domain::trading::Subject;
use domain::trading::command::TradingAction;
use domain::{
    Action, Audit, Checkpoint, Digest, Epoch, EpochShare, FeatureLevel, Image, Members, NodeId, Role, Serial,
    State, UserName,
};
use store::LogId;

use super::Admin;
use super::first_state::FirstState;
use crate::storage::sealed::HistoryFiles;
use crate::storage::snapshot::digest_of;
use crate::types::Member;
use crate::{AdminError, first_users};

/// The cluster to initialise from a backup.
#[derive(Clone, Debug)]
pub struct Restoration {
    pub cluster_id: [u8; 16],
    pub founders: Vec<Member>,
    /// Term and index of the last entry in the restored state.
    pub term: u64,
    pub index: u64,
    /// Epoch of all new tokens, greater than any that was ever used.
    pub epoch: Epoch,
    /// Greater than any serial that was ever used. New serials are greater than this one.
    pub serials_above: Serial,
    pub audit: Audit,
}

/// A cluster that was initialised from a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    pub leader: NodeId,
    /// Last serial of the first state.
    pub serial: Serial,
    /// Sealed history files that the backup did not have.
    pub history_files_missing: u64,
    /// First users whose tokens were added to those of the backup.
    pub first_users_added: Vec<UserName>,
    pub rights_enforced: bool,
}

impl Admin {
    pub(crate) fn check_restorable(&self, founders: &[Member]) -> Result<(), AdminError> {
        if self.has_log() {
            let why = "this node already belongs to a cluster; restore a backup on nodes with empty data directories";
            return Err(AdminError::Refused(why.into()));
        }
        self.check_founders(founders)
    }

    /// Initialises the cluster from the `image` of a backup, and waits for its first leader.
    pub(crate) async fn restore(
        &self,
        sealed: &HistoryFiles,
        restoration: Restoration,
        image: Image,
        digest: Digest,
    ) -> Result<Restored, AdminError> {
        let refuse = |why: String| Err(AdminError::Refused(why));
        let _founding = self.founding.lock().await;
        let founders = restoration.founders.clone();
        self.check_restorable(&founders)?;

        // An interrupted attempt has left its cluster id here, and only an attempt with the same id can
        // continue.
        let cluster_id = self.founding_id(Some(restoration.cluster_id))?;
        if cluster_id != restoration.cluster_id {
            return refuse(
                "this node belongs to a cluster that was never initialised: empty its data directory".into(),
            );
        }

        // Every founder will receive the state, so each must be able to read its feature level.
        self.adopt_founders(cluster_id, &founders).await?;
        let level = self.level_of(&founders).await?;
        if level < image.level {
            return refuse(format!(
                "the backup has feature level {}, which an initial member cannot read",
                image.level
            ));
        }

        // The first state stands one entry after the restored point, in a term of its own.
        let id = LogId { term: restoration.term + 1, index: restoration.index + 1 };
        let cause = restoration.audit.clone();
        let build = move || first_state(image, digest, &restoration, id, level);
        let mut first = self.in_background("restore state", build).await??;
        // The audit records of the restore can seal a history file, which must be durable before the state.
        write_history(sealed, &mut first.state).await?;

        // Adding users writes audit records, which can seal another history file.
        let mut first_users_added = Vec::new();
        let users = &self.shared.options.first_users;
        if !users.is_empty() {
            let remembered = self.remembered_first_users(sealed, &first.state).await;
            first_users_added = first.admit(users, remembered.as_ref(), &cause)?;
            write_history(sealed, &mut first.state).await?;
        }

        let serial = first.state.serial();
        let rights_enforced = first.state.access().enforced;
        let missing = sealed.count_missing(first.state.history().sealed()).await;
        let history_files_missing = missing.map_err(|error| AdminError::Refused(error.to_string()))?;

        // From here on the cluster exists, and the restore cannot be repeated.
        let leader = self.found_with(first, cluster_id, &founders).await?;
        Ok(Restored { leader, serial, history_files_missing, first_users_added, rights_enforced })
    }

    /// Returns the tokens of first users that the history of a state names, or `None` if a part of it cannot
    /// be read.
    async fn remembered_first_users(&self, sealed: &HistoryFiles, state: &State) -> Option<BTreeSet<String>> {
        // The search reads every history file. A cluster without an admin has never had one, and a valid
        // token needs no search.
        let access = state.access();
        let has_admin = access.users.values().any(|user| user.rights.role == Role::Admin);
        if !has_admin || !self.shared.options.first_users.are_missing_in(access) {
            return Some(BTreeSet::new());
        }

        match sealed.audit_subjects(state, first_users::AUDIT_ACTION).await {
            Ok(tokens) => Some(tokens),
            Err(error) => {
                tracing::warn!(%error, "no first user is added: its token may have been revoked");
                None
            }
        }
    }
}

/// Makes the history files durable that the first state has sealed.
async fn write_history(sealed: &HistoryFiles, state: &mut State) -> Result<(), AdminError> {
    let unwritten = state.take_unwritten_history();
    if unwritten.is_empty() {
        return Ok(());
    }
    sealed.write(unwritten).await.map_err(|error| AdminError::Refused(error.to_string()))
}

/// Returns the first state of the new group: that of the backup, in a new epoch and with trading stopped.
fn first_state(
    image: Image,
    digest: Digest,
    plan: &Restoration,
    id: LogId,
    founders_level: FeatureLevel,
) -> Result<FirstState, AdminError> {
    let refuse = |why: String| AdminError::Refused(why);
    let mut first = FirstState { state: state_for_founders(image, digest, plan)?, id };

    // The new epoch must begin by the newest rules, which also end the mass cancels and flattens of the
    // backup.
    first.raise(founders_level, &plan.audit)?;

    // `BeginEpoch` begins the epoch after the one that it names. `EpochShare::ALL` skips no epoch: only the
    // survivors of a recovery divide the epochs among them.
    let audit = Box::new(plan.audit.clone());
    let after = plan.epoch.get().checked_sub(1).and_then(Epoch::new);
    let after = after.ok_or_else(|| refuse("the epoch must be greater than 0".into()))?;
    let actions = [
        Action::BeginEpoch { after, share: EpochShare::ALL, audit: audit.clone() },
        Action::Trading(Box::new(TradingAction::SetKillSwitch {
            subject: Subject::All,
            engaged: true,
            audit,
        })),
    ];
    first.apply(actions)?;

    // An epoch never falls: if the backup has reached the planned one, a later one has begun instead.
    if first.state.epoch() != plan.epoch {
        return Err(refuse(format!(
            "the backup has fencing tokens of epoch {}, so the new epoch cannot be {}",
            first.state.epoch().get().saturating_sub(1),
            plan.epoch.get()
        )));
    }
    Ok(first)
}

/// Returns the state of the backup with the founders as its members, and with the serials of the plan.
fn state_for_founders(image: Image, digest: Digest, plan: &Restoration) -> Result<State, AdminError> {
    let refuse = |why: String| AdminError::Refused(why);

    // The digest of the backup can be verified only before the image is changed.
    let verified = State::from_image(image, digest).map_err(|wrong| refuse(wrong.to_string()))?;
    let mut image = verified.image();
    drop(verified);

    // The founders are new nodes. The log positions and digests that their predecessors reported would take
    // them out of service. The old ids stay known, so that no later member gets one of them.
    let founders: BTreeSet<NodeId> = plan.founders.iter().map(|founder| founder.id).collect();
    let known = image.members.known.union(&founders).copied().collect();
    image.members = Members { voters: founders, known, ..Members::default() };
    image.checkpoint = Checkpoint::default();

    // The lost cluster may have used more serials after the backup, and order ids are made from serials.
    if plan.serials_above <= image.serial {
        return Err(refuse(format!("serials must begin above {}, the last one of the backup", image.serial)));
    }
    image.serial = plan.serials_above;

    let digest = digest_of(&image);
    State::from_image(image, digest).map_err(|wrong| refuse(wrong.to_string()))
}
