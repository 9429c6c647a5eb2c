//! `tenure upgrade`: shows the version of each member, and raises the feature level, after which there is no
//! downgrade.
//!
//! `finish` is refused, and nothing changes, while a member does not answer or cannot read the new level.

mod plan;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::Failure;
use cli_common::hint::for_target;
use cli_common::output::{Format, Table, or_dash};
use domain::FeatureLevel;
use tenure_client::Client;
use tenure_json::upgrade::{Finished, Upgrade};
use wire::v1;

use self::plan::Plan;
use super::status::diagnose;
use crate::args::Why;
use crate::command::confirmed;

const VERSION: &str = env!("CARGO_PKG_VERSION");

#[derive(Subcommand, Debug)]
pub enum UpgradeCommand {
    /// Show the version of each member and what to do next.
    Status,
    /// Show all steps of an upgrade, the next one, its reason, and how to roll back.
    Plan {
        /// The new version. Default: that of this program.
        #[arg(long, value_name = "VERSION", default_value = VERSION)]
        to: String,
    },
    /// Raise the feature level of the cluster, once all nodes run the new version. Older versions cannot open
    /// its data then.
    Finish {
        /// Reason for the upgrade, kept in the audit history.
        #[arg(long)]
        reason: String,
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
}

pub async fn run(client: &Client, command: UpgradeCommand, format: Format) -> Result<()> {
    match command {
        UpgradeCommand::Status => Ok(format.one(&status(client).await?, table)?),
        UpgradeCommand::Plan { to } => {
            let plan = Plan::new(&diagnose(client).await?, &status(client).await?, &to);
            let plan = Plan { effects: effects(client).await, ..plan };
            Ok(format.one(&plan, plan::table)?)
        }
        UpgradeCommand::Finish { reason: text, yes } => {
            finish(client, Why { reason: text, yes }, format).await
        }
    }
}

async fn status(client: &Client) -> Result<Upgrade> {
    let ask = async |channel| Client::cluster(channel).upgrade_status(v1::UpgradeStatusRequest {}).await;
    Ok(client.call(ask).await.map_err(Failure::from)?.into())
}

/// Returns what finishing the upgrade changes for the desk. Only a node of the new version knows it.
async fn effects(client: &Client) -> Vec<String> {
    let statuses = client.statuses(Duration::ZERO).await.into_iter().filter_map(|(_, status)| status.ok());
    statuses.map(|status| status.upgrade_effects).find(|effects| !effects.is_empty()).unwrap_or_default()
}

async fn finish(client: &Client, why: Why, format: Format) -> Result<()> {
    let question = "Raise the feature level? Older versions cannot open the data of any node after that.";
    let reason = confirmed(client, why, question).await?;
    let request = v1::FinishUpgradeRequest { reason: Some(reason) };
    let ask = async |channel| Client::cluster(channel).finish_upgrade(request.clone()).await;
    let finished = Finished { level: client.call(ask).await.map_err(Failure::from)?.level };
    Ok(format.one(&finished, |finished| {
        let mut table = Table::default();
        table.row([format!("the cluster has feature level {}", finished.level)]);
        table
    })?)
}

fn table(upgrade: &Upgrade) -> Table {
    let mut members = Table::with_head(&["id", "name", "version", "newest_level"]);
    for member in &upgrade.members {
        let version = member.version.clone().unwrap_or_else(|| "(no answer)".into());
        members.row([member.id.to_string(), member.name.clone(), version, or_dash(member.newest_level)]);
    }

    let text =
        format!("cluster: feature level {}\n\n{members}\n{}\n", upgrade.level, progress(upgrade, VERSION));
    let mut all = Table::default();
    for line in for_target(&text).lines() {
        all.row([line]);
    }
    all
}

/// Says how far the upgrade has come. `own` is the version of this program.
fn progress(upgrade: &Upgrade, own: &str) -> String {
    let versions = BTreeSet::from_iter(upgrade.members.iter().filter_map(|member| member.version.as_deref()));

    // This program is newer than all nodes if it has a newer level, or came after the first with their level.
    let first_with_level = FeatureLevel::NEWEST.first_version().filter(|first| *first != own);
    let is_newer = upgrade.newest_level < FeatureLevel::NEWEST.0
        || versions.iter().all(|version| Some(*version) == first_with_level);

    // `blocked` is the reason why the level cannot be raised yet. Without a next step the cluster is at the
    // newest level of its nodes.
    match (&upgrade.blocked, &upgrade.next) {
        (Some(blocked), Some(next)) => format!("{blocked}\nnext: {next}"),
        (_, Some(next)) => {
            format!("all members can read feature level {}\nnext: {next}", upgrade.newest_level)
        }
        (_, None) if is_newer => format!("no member runs version {own} yet\nnext: tenure upgrade plan"),
        (_, None) if versions.len() > 1 => {
            "not all members run the same version\nnext: tenure upgrade plan".into()
        }
        (_, None) => "the upgrade is finished".into(),
    }
}

#[cfg(test)]
mod tests {
    use tenure_json::upgrade::MemberBuild;

    use super::*;

    #[test]
    fn equal_level_does_not_finish_upgrade() {
        let level = FeatureLevel::NEWEST.0;
        let old = FeatureLevel::NEWEST.first_version();
        let new = Some("99.0.0");
        let first_line = |versions: [Option<&str>; 2]| {
            let member = |version: Option<&str>| MemberBuild {
                id: 1,
                name: String::new(),
                version: version.map(str::to_owned),
                newest_level: version.and(Some(level)),
            };
            let members = versions.map(member).into();
            let upgrade = Upgrade { level, newest_level: level, blocked: None, next: None, members };
            progress(&upgrade, "99.0.0").lines().next().unwrap().to_owned()
        };

        assert_eq!(first_line([old, old]), "no member runs version 99.0.0 yet");
        assert_eq!(first_line([old, new]), "not all members run the same version");
        assert_eq!(first_line([new, new]), "the upgrade is finished");
        assert_eq!(first_line([new, None]), "the upgrade is finished");
    }
}
