//! The versions of the members, and the request that finishes an upgrade.

use consensus::{Build, Member};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::v1;

use crate::convert::{list, non_empty};
use crate::record::record;

#[derive(Debug, Serialize, ToSchema)]
pub struct Upgrade {
    /// The feature level of the cluster.
    pub level: u32,
    /// The newest level that any member can read.
    pub newest_level: u32,
    /// The members that cannot read that level or do not answer. Null if there are none.
    pub blocked: Option<String>,
    /// The next step. Null if the upgrade is finished.
    pub next: Option<String>,
    pub members: Vec<MemberBuild>,
}

record! {
    /// Version of a member. Null if it does not answer.
    #[derive(Debug, Serialize, ToSchema)]
    pub struct MemberBuild from v1::MemberBuild {
        pub id: u64,
        pub name: String,
        pub version: Option<String>,
        pub newest_level: Option<u32>,
    }
}

#[derive(Debug, Serialize, ToSchema)]
#[schema(as = UpgradeFinished)]
pub struct Finished {
    /// The feature level of the cluster now.
    pub level: u32,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = FinishUpgrade)]
pub struct Finish {
    pub reason: String,
    #[serde(default)]
    pub actor: String,
}

impl From<v1::UpgradeStatusResponse> for Upgrade {
    fn from(upgrade: v1::UpgradeStatusResponse) -> Self {
        let v1::UpgradeStatusResponse { header: _, level, newest_level, members, blocked, next } = upgrade;
        Self {
            level,
            newest_level,
            blocked: non_empty(blocked),
            next: non_empty(next),
            members: list(members),
        }
    }
}

impl From<consensus::Upgrade> for Upgrade {
    fn from(upgrade: consensus::Upgrade) -> Self {
        let newest_level = upgrade.newest_level().0;
        let blocked = upgrade.blocked();
        let next = upgrade.next().map(str::to_owned);

        // A member that does not answer has no build.
        let member = |(member, build): (Member, Option<Build>)| {
            let (version, newest_level) = build.map(|build| (build.version, build.newest_level.0)).unzip();
            MemberBuild { id: member.id.0, name: member.name, version, newest_level }
        };
        let members = upgrade.members.into_iter().map(member).collect();
        Self { level: upgrade.level.0, newest_level, blocked, next, members }
    }
}
