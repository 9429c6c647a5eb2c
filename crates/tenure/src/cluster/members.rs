//! `tenure member`, `leader` and `drain`: changes the members of the cluster.
//!
//! A change goes to the first node that accepts it. If the connection breaks before the answer, the exit code
//! is 7: the change may have been made.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use cli_common::failure::{Exit, Failure};
use cli_common::output::{Format, Table};
use serde::Serialize;
use tenure_client::Client;
use wire::v1;

use super::stopped;
use crate::args::Why;
use crate::command::{confirmed, reason};

/// Optional addresses and the name of a member.
#[derive(clap::Args, Debug)]
pub struct MemberDetails {
    /// HOST:PORT of its Redis listener.
    #[arg(long, default_value = "")]
    pub redis: String,
    /// HOST:PORT of its Sentinel listener.
    #[arg(long, default_value = "")]
    pub sentinel: String,
    /// HOST:PORT of its HTTP listener.
    #[arg(long, default_value = "")]
    pub http: String,
    /// Name shown to people.
    #[arg(long, default_value = "")]
    pub name: String,
}

#[derive(Subcommand, Debug)]
pub enum Member {
    /// List the members and their addresses.
    List,
    /// Add a new node as a non-voting member. Prints its id: set node.id to it before you start the node.
    Add {
        /// HOST:PORT for the other nodes.
        #[arg(long)]
        peer: String,
        /// HOST:PORT for gRPC clients.
        #[arg(long)]
        api: String,
        #[command(flatten)]
        more: MemberDetails,
        #[command(flatten)]
        why: Why,
    },
    /// Change the addresses or the name of a member. Omitted values stay as they are.
    Update {
        /// Id of the member.
        id: u64,
        /// HOST:PORT for the other nodes.
        #[arg(long, default_value = "")]
        peer: String,
        /// HOST:PORT for gRPC clients.
        #[arg(long, default_value = "")]
        api: String,
        #[command(flatten)]
        more: MemberDetails,
        /// Write the change to the data directory of a stopped node instead, given its config file. For a
        /// cluster whose nodes cannot reach each other at their old addresses.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        #[command(flatten)]
        why: Why,
    },
    /// Make a member a voter once it has caught up with the log.
    Promote {
        /// Id of the member.
        id: u64,
        #[command(flatten)]
        why: Why,
    },
    /// Accept that the cluster has fewer than three voters, so that it tolerates no failure. Clears the
    /// problem too_few_voters.
    AcceptFewer {
        /// Reason, kept in the audit history.
        #[arg(long)]
        reason: String,
    },
    /// Remove a member. Its id can never be used again.
    Remove {
        /// Id of the member.
        id: u64,
        #[command(flatten)]
        why: Why,
    },
}

#[derive(Subcommand, Debug)]
pub enum Leader {
    /// Show the current leader.
    Show,
    /// Transfer leadership to another node.
    Transfer {
        /// Id of the new leader. Default: the cluster chooses.
        #[arg(long)]
        to: Option<u64>,
        #[command(flatten)]
        why: Why,
    },
}

#[derive(Serialize)]
struct MemberView {
    id: u64,
    name: String,
    voter: bool,
    api: String,
    peer: String,
    redis: String,
    sentinel: String,
    http: String,
}

#[derive(Serialize)]
struct Done {
    done: &'static str,
    node: u64,
}

fn print(format: Format, done: &'static str, node: u64) -> Result<()> {
    print_as(format, &Done { done, node }, format!("{done}: node {node}"))
}

/// Prints the result as JSON for scripts, or as this line for people.
fn print_as(format: Format, done: &Done, line: String) -> Result<()> {
    Ok(format.one(done, |_| {
        let mut table = Table::default();
        table.row([line]);
        table
    })?)
}

async fn accept_fewer(client: &Client, why: Why, format: Format) -> Result<()> {
    let request = v1::AcceptFewerVotersRequest { reason: Some(reason(why)) };
    let v1::AcceptFewerVotersResponse { voters, changed, .. } =
        client.call(|c| async { Client::cluster(c).accept_fewer_voters(request.clone()).await }).await?;

    let done = if changed { "accepted" } else { "nothing to accept" };
    let json = serde_json::json!({ "voters": voters, "changed": changed });
    Ok(format.one(&json, |_| format!("{done}: voters: {voters}\n"))?)
}

pub async fn member(client: &Client, member: Member, format: Format) -> Result<()> {
    match member {
        Member::List => list(client, format).await,
        Member::Add { peer, api, more, why } => {
            // The cluster chooses the id.
            let member = member_of(0, peer, api, more);
            let request = v1::AddMemberRequest { member: Some(member), reason: Some(reason(why)) };
            let response =
                client.call(|c| async { Client::cluster(c).add_member(request.clone()).await }).await?;
            let done = Done { done: "added; put this id in the file of the new", node: response.id };
            print_as(format, &done, format!("added; start it with this node.id: node {}", response.id))
        }
        Member::Update { id, peer, api, more, config, why } => {
            let member = member_of(id, peer, api, more);
            if let Some(file) = config {
                let node = stopped::move_member(&file, member).await?;
                return print(format, "saved for the next start", node);
            }
            let request = v1::UpdateMemberRequest { member: Some(member), reason: Some(reason(why)) };
            client.call(|c| async { Client::cluster(c).update_member(request.clone()).await }).await?;
            print(format, "updated", id)
        }
        Member::Promote { id, why } => {
            let request = v1::PromoteMemberRequest { id, reason: Some(reason(why)) };
            client.call(|c| async { Client::cluster(c).promote_member(request.clone()).await }).await?;
            print(format, "promoted", id)
        }
        Member::AcceptFewer { reason: text } => {
            accept_fewer(client, Why { reason: text, yes: true }, format).await
        }
        Member::Remove { id, why } => {
            let reason =
                confirmed(client, why, &format!("Remove node {id}? Its id can never be used again.")).await?;
            let request = v1::RemoveMemberRequest { id, reason: Some(reason) };
            client.call(|c| async { Client::cluster(c).remove_member(request.clone()).await }).await?;
            print(format, "removed", id)
        }
    }
}

fn member_of(id: u64, peer: String, api: String, more: MemberDetails) -> v1::Member {
    let MemberDetails { redis, sentinel, http, name } = more;
    v1::Member { id, name, api, peer, redis, sentinel, http, voter: false }
}

async fn list(client: &Client, format: Format) -> Result<()> {
    let response = client.call(|c| async { Client::cluster(c).members(v1::MembersRequest {}).await }).await?;
    let view = |member: v1::Member| {
        let v1::Member { id, name, api, peer, redis, sentinel, http, voter } = member;
        MemberView { id, name, voter, api, peer, redis, sentinel, http }
    };
    let members: Vec<MemberView> = response.members.into_iter().map(view).collect();
    Ok(format.many(&members, |members| {
        let mut table =
            Table::with_head(&["id", "name", "voter", "api", "peer", "redis", "sentinel", "http"]);
        for member in members {
            let MemberView { id, name, voter, api, peer, redis, sentinel, http } = member;
            let voter = if *voter { "yes" } else { "no" };
            table.row([&id.to_string(), name, voter, api, peer, redis, sentinel, http]);
        }
        table
    })?)
}

pub async fn leader(client: &Client, leader: Leader, format: Format) -> Result<()> {
    match leader {
        Leader::Show => {
            let cluster = super::status::diagnose(client).await?;
            match cluster.leader {
                Some(node) => print(format, "leader", node),
                None => Err(Failure::new(Exit::NoQuorum, "NO_QUORUM", "no leader", "tenure status").into()),
            }
        }
        Leader::Transfer { to, why } => {
            let reason = confirmed(client, why, "Transfer leadership?").await?;
            let request = v1::TransferLeaderRequest { to, reason: Some(reason) };
            let response =
                client.call(|c| async { Client::cluster(c).transfer_leader(request.clone()).await }).await?;
            print(format, "leader", response.leader)
        }
    }
}

pub async fn drain(client: &Client, node: u64, undo: bool, why: Why, format: Format) -> Result<()> {
    let reason =
        if undo { reason(why) } else { confirmed(client, why, &format!("Drain node {node}?")).await? };
    let request = v1::DrainRequest { node, undo, reason: Some(reason) };
    client.call(|c| async { Client::cluster(c).drain(request.clone()).await }).await?;
    print(format, if undo { "no longer draining" } else { "draining" }, node)
}
