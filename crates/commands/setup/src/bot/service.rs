//! `tenure setup service`: runs any program on one machine at a time. It is installed like a bot, but has an
//! election in place of a strategy, and no right to an account.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use cli_common::audit::audit_reason;
use cli_common::requests::{explain_skipped_init, show_desk};
use tenure_client::{Client, request_id};
use wire::v1;

use super::{Bot, conflict};
use crate::folder::Folder;

#[derive(clap::Args, Debug)]
pub struct Service {
    /// The set-up folder. Its cluster must run.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// Name of the service, and of its user and its election.
    name: String,
    /// Time to live of the lease. The standby takes over this long after the death of the active machine.
    #[arg(long, value_parser = humantime::parse_duration, default_value = "10s")]
    ttl: Duration,
    /// Let the standby take over if the program gives no sign of life for this long.
    #[arg(long, value_parser = humantime::parse_duration, value_name = "TIME")]
    watchdog: Option<Duration>,
    /// Take the success of this shell command as the sign of life.
    #[arg(long, value_name = "COMMAND", requires = "watchdog")]
    check: Option<String>,
    /// Make this file follow the lease. A relative path begins in the service's own directory. Repeatable.
    #[arg(long, value_name = "PATH")]
    state_file: Vec<String>,
    /// Program to run, with its arguments. Paths are those on the service's machines.
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
}

impl From<&Service> for Bot {
    fn from(Service { directory, name, ttl, watchdog, check, state_file, command }: &Service) -> Self {
        Self {
            directory: directory.clone(),
            name: name.clone(),
            account: None,
            trader: None,
            ttl: *ttl,
            own_lease: false,
            exchange_port: None,
            preset: None,
            own_balances: false,
            watchdog: *watchdog,
            check: check.clone(),
            state_file: state_file.clone(),
            command: command.clone(),
        }
    }
}

pub(super) struct Election<'a> {
    client: &'a Client,
    service: &'a Bot,
}

impl<'a> Election<'a> {
    /// Refuses the name of a strategy or of its lease.
    pub(super) async fn check(folder: &Folder, client: &'a Client, service: &'a Bot) -> Result<Self> {
        let desk = match show_desk(client).await {
            Ok(shown) => shown.configuration.unwrap_or_default(),
            Err(failure) => {
                let init = format!("tenure --context {} init", folder.cluster());
                return Err(explain_skipped_init(client, failure, &init).await.into());
            }
        };

        let name = &service.name;
        if desk.strategies.iter().any(|strategy| strategy.id == *name || strategy.lease == *name) {
            return Err(conflict(
                format!("a strategy uses the name {name}"),
                "give the service another name",
            ));
        }
        Ok(Self { client, service })
    }

    /// Returns the description of the change, if it has made one.
    pub(super) async fn declare(self) -> Result<Vec<String>> {
        let name = &self.service.name;
        let request = v1::SetElectionRequest {
            name: name.clone(),
            reason: Some(audit_reason(self.service.reason())),
            request_id: request_id(),
            ..Default::default()
        };
        let declare = async |node| Client::leases(node).set_election(request.clone()).await;
        let is_new = self.client.call_repeatable(declare).await?.changed;
        Ok(Vec::from_iter(is_new.then(|| format!("the cluster has the new election {name}"))))
    }
}
