//! `tenure election …` and `tenure lease history`: declare a key as an election, and show who has held it.

use anyhow::Result;
use clap::Subcommand;
use cli_common::audit::audit_reason;
use cli_common::output::{Format, Table, or_dash};
use tenure_client::{Client, request_id};
use tenure_json::election::{Election, ElectionChanged, Grant};
use wire::v1;

#[derive(Subcommand, Debug)]
pub enum ElectionCommand {
    /// Declare a key of database 0 as an election. Its clients need no change.
    Add {
        /// The key that the candidates lock.
        name: String,
        /// A key that holders count up with INCR. A restore or a recovery raises it. Default: unchanged.
        #[arg(long, value_name = "KEY")]
        counter: Option<String>,
        /// Reason for the change, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
    /// List the elections with their holders.
    List,
    /// Make an election a plain key again, and drop its history. Its holder keeps it.
    Remove {
        /// Name of the election.
        name: String,
        /// Reason for the change, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
}

pub async fn run(client: &Client, command: ElectionCommand, format: Format) -> Result<()> {
    let (name, counter, remove, reason) = match command {
        ElectionCommand::List => return list(client, format).await,
        ElectionCommand::Add { name, counter, reason } => (name, counter, false, reason),
        ElectionCommand::Remove { name, reason } => (name, None, true, reason),
    };

    let reason = Some(audit_reason(reason));
    let request =
        v1::SetElectionRequest { name: name.clone(), counter, remove, reason, request_id: request_id() };
    let v1::SetElectionResponse { changed, .. } =
        client.call(async |node| Client::leases(node).set_election(request.clone()).await).await?;

    let done = match (remove, changed) {
        (false, true) => "is an election now",
        (false, false) => "is an election already",
        (true, true) => "is no election any more",
        (true, false) => "was no election",
    };
    let line = format!("{} {done}\n", text::printable(&name));
    Ok(format.one(&ElectionChanged { name, changed }, |_| line)?)
}

async fn list(client: &Client, format: Format) -> Result<()> {
    let request = v1::ListElectionsRequest {};
    let listed =
        client.call_repeatable(async |node| Client::leases(node).list_elections(request).await).await?;

    let elections = Vec::from_iter(listed.elections.into_iter().map(Election::from));
    Ok(format.many(&elections, |elections| {
        let mut table = Table::with_head(&["name", "holder", "token", "counter"]);
        for Election { name, counter, holder, token } in elections {
            table.row([name.clone(), or_dash(holder.as_ref()), or_dash(*token), or_dash(counter.as_ref())]);
        }
        table
    })?)
}

pub(super) async fn history(client: &Client, name: String, format: Format) -> Result<()> {
    let request = v1::ListGrantsRequest { name };
    let listed =
        client.call_repeatable(async |node| Client::leases(node).list_grants(request.clone()).await).await?;

    let grants = Vec::from_iter(listed.grants.into_iter().map(Grant::from));
    Ok(format.many(&grants, |grants| {
        let mut table = Table::with_head(&["holder", "token", "from", "to", "end"]);
        for Grant { holder, token, from, to, end } in grants {
            let [from, to, end] = [from, to, end].map(|text| or_dash(text.as_ref()));
            table.row([holder.clone(), token.to_string(), from, to, end]);
        }
        table
    })?)
}
