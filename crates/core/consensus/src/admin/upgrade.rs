//! The feature level of the group, which is the newest log format that it may use: asks each member which
//! build it runs, and raises the level at the end of an upgrade.
//!
//! A level is never raised while a member cannot read it, or does not answer.
//!
//! If a member blocks the upgrade, the operator gets its name and the next step.

use domain::Audit;
use domain::{Action, Answer, FeatureLevel};
use futures_util::future::join_all;
use tokio::time::timeout;
use wire::peer;

use super::Admin;
use crate::AdminError;
use crate::limits::DESCRIBE_WAIT;
use crate::peer::ConnectionPurpose;
use crate::types::Member;

/// The build that a member runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Build {
    pub version: String,
    /// The newest feature level that it can read.
    pub newest_level: FeatureLevel,
}

impl Admin {
    /// Raises the feature level to the newest that all members can read. Returns the level of the group after
    /// that. Nothing to raise is no error.
    pub(crate) async fn finish_upgrade(
        &self,
        actor: String,
        reason: String,
    ) -> Result<FeatureLevel, AdminError> {
        let upgrade = self.upgrade(self.members()).await;
        // A blocked upgrade always has a next step, which the refusal names.
        if let (Some(blocked), Some(next)) = (upgrade.blocked(), upgrade.next()) {
            return Err(AdminError::Refused(format!("{blocked}; {next}")));
        }

        match upgrade.newest_level() {
            level if level > upgrade.level => self.raise(level, actor, "upgrade finish", reason).await,
            level => Ok(level),
        }
    }

    /// Raises a new group to the level of its founders. Until then it serves no client.
    pub(super) async fn raise_founded(&self, level: FeatureLevel) -> Result<(), AdminError> {
        let actor = format!("node {}", self.shared.node);
        let raised = self.raise(level, actor, "init", "the cluster was founded".into()).await;
        raised.map(drop).map_err(|error| {
            let next = "run `tenure upgrade finish`";
            AdminError::Refused(format!(
                "the cluster was initialised, but may not serve yet ({error}): {next}"
            ))
        })
    }

    /// Returns the level of a new group, which is the newest. Fails unless every founder reads it.
    pub(super) async fn level_of(&self, founders: &[Member]) -> Result<FeatureLevel, AdminError> {
        let upgrade = self.upgrade(founders.to_vec()).await;
        match upgrade.blocked() {
            Some(why) => {
                Err(AdminError::Refused(format!("{why}; start or upgrade it, and repeat the command")))
            }
            None => Ok(upgrade.newest_level()),
        }
    }

    async fn raise(
        &self,
        level: FeatureLevel,
        actor: String,
        action: &str,
        reason: String,
    ) -> Result<FeatureLevel, AdminError> {
        let wall_ms = self.shared.environment.clock.wall_ms();
        let subject = format!("feature level {level}");
        let audit = Audit { wall_ms, actor, action: action.into(), subject, reason };
        match self.record(Action::RaiseLevel { level, audit: Box::new(audit) }).await? {
            Answer::Changed(_) => Ok(level),
            answer => Err(AdminError::Refused(format!("the level was not raised: {answer:?}"))),
        }
    }

    /// Asks all members at once which build they run.
    pub(crate) async fn upgrade(&self, members: Vec<Member>) -> Upgrade {
        let ask = |member: Member| async {
            let build = if member.id == self.shared.node {
                Some(self.build())
            } else {
                self.ask_build(&member).await
            };
            (member, build)
        };
        let members = join_all(members.into_iter().map(ask)).await;
        Upgrade { level: self.shared.state.read().level(), members }
    }

    fn build(&self) -> Build {
        let options = &self.shared.options;
        Build { version: options.version.clone(), newest_level: options.newest_level }
    }

    /// Asks a member which build it runs. Returns `None` if it does not answer in time.
    pub(crate) async fn ask_build(&self, member: &Member) -> Option<Build> {
        let mut client =
            self.shared.channels.client(member.id, &member.peer, ConnectionPurpose::Commands).ok()?;
        let request = peer::DescribeBuildRequest { route: Some(self.shared.route(member.id.0)) };

        match timeout(DESCRIBE_WAIT, client.describe_build(request)).await.ok()? {
            Ok(response) => {
                let peer::DescribeBuildResponse { version, newest_level } = response.into_inner();
                Some(Build { version, newest_level: FeatureLevel(newest_level) })
            }
            Err(status) => {
                tracing::info!(peer = %member.id, %status, "a member did not report which build it runs");
                None
            }
        }
    }

    /// Answers a peer that asks which build this node runs.
    pub(crate) fn describe_build(&self) -> peer::DescribeBuildResponse {
        let Build { version, newest_level } = self.build();
        peer::DescribeBuildResponse { version, newest_level: newest_level.0 }
    }
}

/// Progress of the upgrade of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The feature level of the group.
    pub level: FeatureLevel,
    /// Every member with the build that it runs; `None` for one that does not answer.
    pub members: Vec<(Member, Option<Build>)>,
}

impl Upgrade {
    /// Returns the newest feature level that any member can read, and at least the level of the group.
    pub fn newest_level(&self) -> FeatureLevel {
        let builds = self.members.iter().filter_map(|(_, build)| build.as_ref());
        builds.map(|build| build.newest_level).max().unwrap_or_default().max(self.level)
    }

    /// Names the members that cannot read the newest level, or do not answer. `None` if all can.
    pub fn blocked(&self) -> Option<String> {
        let newest = self.newest_level();
        let obstacle_at = |(member, build): &(Member, Option<Build>)| {
            let Member { id, name, .. } = member;
            match build {
                None => Some(format!("node {id} ({name}) does not answer")),
                Some(Build { version, newest_level }) if *newest_level < newest => Some(format!(
                    "node {id} ({name}) runs {version}, which reads feature level {newest_level}"
                )),
                Some(_) => None,
            }
        };

        let obstacles: Vec<String> = self.members.iter().filter_map(obstacle_at).collect();
        (!obstacles.is_empty())
            .then(|| format!("feature level {newest} needs every member: {}", obstacles.join("; ")))
    }

    /// Returns the next step for the operator; `None` if the upgrade is finished.
    pub fn next(&self) -> Option<&'static str> {
        if self.blocked().is_some() {
            Some("start or upgrade these nodes, or remove them from the cluster")
        } else if self.newest_level() > self.level {
            Some("tenure upgrade finish --reason TEXT")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use domain::NodeId;

    use super::*;
    use crate::types::Contact;

    fn member(id: u64, level: Option<u32>) -> (Member, Option<Build>) {
        let contact = Contact { name: format!("n{id}"), ..Contact::default() };
        let build =
            |level| Build { version: format!("0.{}.0", level - 2), newest_level: FeatureLevel(level) };
        (contact.member(NodeId(id), true), level.map(build))
    }

    /// Returns a group at `level`. Each member has an id, and the newest level that it reads unless it is
    /// silent.
    fn upgrade(level: u32, members: &[(u64, Option<u32>)]) -> Upgrade {
        Upgrade {
            level: FeatureLevel(level),
            members: members.iter().map(|(id, level)| member(*id, *level)).collect(),
        }
    }

    #[test]
    fn finished_upgrade_has_no_next_step() {
        assert_eq!(upgrade(9, &[(1, Some(9)), (2, Some(9))]).next(), None);
    }

    #[test]
    fn upgraded_members_allow_finish() {
        assert_eq!(
            upgrade(8, &[(1, Some(9)), (2, Some(9))]).next(),
            Some("tenure upgrade finish --reason TEXT")
        );
    }

    #[test]
    fn silent_and_older_members_block_upgrade() {
        let mixed = upgrade(8, &[(1, Some(9)), (2, None), (3, Some(8))]);
        assert_eq!(
            mixed.blocked().as_deref(),
            Some(
                "feature level 9 needs every member: node 2 (n2) does not answer; node 3 (n3) runs 0.6.0, which reads \
                 feature level 8"
            )
        );
        assert!(mixed.next().is_some_and(|next| next.starts_with("start or upgrade")));
    }
}
