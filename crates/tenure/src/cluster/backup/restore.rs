//! `tenure backup restore`: creates a new cluster from a backup, on the nodes at the endpoints.
//!
//! It computes the wanted state on this machine and sends it to one node, which initialises the cluster with
//! the others. Nothing is changed before the operator has confirmed. The token epoch of the new cluster is
//! durable in the directory of the backups before any node gets the state. An interrupted restore can be
//! repeated.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use backup::{Beginning, ClusterId, Replayed, Repository, Target, Timestamp};
use cli_common::failure::{Exit, Failure};
use cli_common::hint::for_target;
use cli_common::output::{Format, Table, warn};
use diagnosis::decisions::silence_scope;
use domain::{Access, AccessToken, Serial, State, Token, User, UserName};
use node::host;
use serde::Serialize;
use tenure_client::Client;
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use wire::v1::backup_service_client::BackupServiceClient;
use wire::v1::restore_request::Part;
use wire::v1::{self, StatusResponse};

use super::{Directory, failure, repository};
use crate::args::Why;
use crate::cluster::founders::{founder_statuses, wait_until_joined};
use crate::command::confirmed;
use crate::trading::order::args::instant;

/// Timeout of a connection attempt to a member of the lost cluster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Pieces of a history file, well below the size of a request.
const PIECE_BYTES: usize = 256 * 1024;

/// Parts that wait to be sent. They limit the memory of the transfer.
const PARTS_WAITING_MAX: usize = 16;

#[derive(clap::Args, Debug, Clone)]
pub struct Restore {
    #[command(flatten)]
    pub directory: Directory,
    /// Restore the state after this sequence number. Default: the last restore point.
    #[arg(long, value_name = "SERIAL", conflicts_with = "to_time")]
    pub to_serial: Option<u64>,
    /// Restore the state at this time, such as 2026-12-24T08:30:00Z or 2026-12-24T09:30+01:00.
    #[arg(long, value_name = "TIME", value_parser = instant)]
    pub to_time: Option<i64>,
    /// The greatest fencing token that was ever seen. Every new token will be greater. Required if DIR cannot
    /// be written.
    #[arg(long, value_name = "TOKEN")]
    pub tokens_above: Option<u64>,
    #[command(flatten)]
    pub why: Why,
}

#[derive(Default, Serialize)]
struct Restored {
    cluster_id: String,
    nodes: usize,
    leader: u64,
    /// The restored position: everything after it is lost.
    serial: u64,
    time: String,
    /// Digest of the state at that position.
    digest: String,
    /// Every new fencing token and every new order id is greater than these.
    tokens_above: u64,
    order_ids_above: u64,
    /// Sealed history files that are damaged or missing in the backup.
    history_files_missing: u64,
    /// Users, passwords and access tokens that were revoked after the restored position, and stay so.
    kept_out: Vec<String>,
    /// The users of the new cluster.
    logins: Vec<Login>,
    /// The first users of the nodes whose tokens were added to these logins.
    first_admins_added: Vec<String>,
    rights_enforced: bool,
    /// The codes and nodes whose notifications a silence of the backup mutes.
    silenced: Vec<String>,
    /// The counters of elections. They continue above `tokens_above`, and all others have gone back.
    counters_raised: Vec<String>,
    /// The changes for the desk, if the backup is of an earlier feature level.
    upgrade_effects: Vec<String>,
    #[serde(skip)]
    has_no_desk: bool,
    took_ms: u64,
}

#[derive(Serialize)]
struct Login {
    user: String,
    role: String,
    has_password: bool,
    /// Ids of its access tokens that have not expired.
    tokens: Vec<u64>,
}

pub async fn run(client: &Client, restore: Restore, format: Format) -> Result<()> {
    let started = Instant::now();
    let Restore { directory, to_serial, to_time, tokens_above, why } = restore;
    if why.reason.trim().is_empty() {
        return Err(Failure::usage("--reason is required: it is kept in the audit history".into()).into());
    }
    let above = tokens_above.map(|token| {
        let wrong = || Failure::usage(format!("--tokens-above: {token} is not a fencing token"));
        Token::from_u64(token).ok_or_else(wrong)
    });
    let above = above.transpose()?;
    let target = match (to_serial, to_time) {
        (Some(serial), _) => Target::Serial(serial),
        (None, Some(time)) => Target::Time(Timestamp(time)),
        (None, None) => Target::Latest,
    };

    // Check the new nodes first: the replay can take long.
    let repository = repository(&directory.dir);
    let founders = empty_nodes(client).await?;
    refuse_if_used(&repository, &founders)?;

    // Compute the state. Logins that were revoked after the target must not work again.
    let source = repository.clone();
    let revoked = founders.revoked_tokens.clone();
    let is_revoked =
        move |token: &AccessToken| revoked.contains(&access::token::label(token.id.0, token.issued_ms));
    let replay = move || {
        let mut replayed = source.replay(target)?;
        let digest = replayed.state.digest().to_string();
        source.keep_out_revoked(&mut replayed, is_revoked).map(|kept_out| (replayed, digest, kept_out))
    };
    let (replayed, digest, kept_out) = tokio::task::spawn_blocking(replay).await?.map_err(failure)?;
    refuse_if_alive(client, &repository, &replayed).await?;

    let serial = replayed.state.serial();
    let time = replayed.time;
    let age = Timestamp(host::wall_ms()).since(time);
    let question = format!(
        "Create a new cluster of {} nodes from serial {serial} of {time}? All that happened in the {} since then is lost.",
        founders.members.len(),
        humantime::format_duration(Duration::from_secs(age.as_secs())),
    );
    for cause in &kept_out.unknown {
        warn(format_args!("{cause}; so logins that were revoked after serial {serial} can work again"));
    }
    let reason = confirmed(client, why, &question).await?;

    // Changes begin here. The token epoch is reserved before any node gets the state, so that a later restore
    // cannot grant the same fencing tokens. An interrupted restore continues under its cluster id.
    let id = founders.cluster_id.unwrap_or_else(|| ClusterId(rand::random()));
    let beginning = begin(&repository, &directory.dir, id, &replayed, above)?;
    let nodes = founders.members.len();
    let head = head(id, founders, &replayed, beginning, reason);
    let access = replayed.state.access().clone();
    let silenced = silenced(&replayed.state);
    let counters_raised = replayed.state.elections().counters().map(ToString::to_string).collect();
    let has_no_desk = replayed.state.trading().configuration.accounts().next().is_none();
    let upgrade_effects = api::risk::upgrade_effects(&replayed.state);
    let response = send(client, head, repository, replayed).await?;
    wait_until_joined(client).await;

    let restored = Restored {
        cluster_id: id.to_string(),
        nodes,
        leader: response.leader,
        serial: serial.0,
        time: time.to_string(),
        digest,
        tokens_above: Token::new(beginning.epoch, Serial(0)).as_u64(),
        order_ids_above: response.serial,
        history_files_missing: response.history_files_missing,
        kept_out: kept_out.changes,
        logins: logins(&access),
        first_admins_added: response.first_admins_added,
        rights_enforced: response.rights_enforced,
        silenced,
        counters_raised,
        upgrade_effects,
        has_no_desk,
        took_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
    };
    Ok(format.one(&restored, table)?)
}

/// Restores a state to throw-away nodes for a drill. Unlike [`run`] it reserves no token epoch in the
/// repository, and contacts no member of the backup. So the new cluster must never serve a bot.
pub async fn rehearse(
    client: &Client,
    repository: Repository,
    replayed: Replayed,
    reason: v1::Reason,
) -> Result<v1::RestoreResponse, Failure> {
    // `None`: no token of the operator raises the epoch, only those that the backups know.
    let beginning = repository.next_beginning(None).map_err(failure)?;
    let head = head(ClusterId(rand::random()), empty_nodes(client).await?, &replayed, beginning, reason);
    send(client, head, repository, replayed).await
}

/// Returns each user with the credentials that will work in the new cluster.
fn logins(access: &Access) -> Vec<Login> {
    let now_ms = host::wall_ms();
    let login = |(name, user): (&UserName, &User)| {
        let valid = access.tokens.values().filter(|token| token.user == *name && !token.is_expired(now_ms));
        let tokens = BTreeSet::from_iter(valid.map(|token| token.id.0)).into_iter().collect();
        Login {
            user: name.to_string(),
            role: user.rights.role.to_string(),
            has_password: user.password.is_some(),
            tokens,
        }
    };
    access.users.iter().map(login).collect()
}

/// Returns the scope of each silence that will be in force in the new cluster.
fn silenced(state: &State) -> Vec<String> {
    let silences = state.monitor().decisions().active_silences(host::wall_ms());
    silences.map(|(scope, _)| silence_scope(scope.code.as_deref(), scope.node.as_deref())).collect()
}

fn table(restored: &Restored) -> Table {
    let Restored { serial, time, cluster_id, nodes, history_files_missing, .. } = restored;
    let mut table = Table::default();
    table
        .row([format!("restored: serial {serial} of {time} is now cluster {cluster_id} with {nodes} nodes")]);
    if *history_files_missing > 0 {
        table.row([format!(
            "{history_files_missing} history files are missing: some closed orders cannot be read"
        )]);
    }

    for counter in &restored.counters_raised {
        table.row([format!("the counter {counter} continues above {}", restored.tokens_above)]);
    }
    for change in &restored.kept_out {
        table.row([change]);
    }
    if !restored.logins.is_empty() || restored.rights_enforced {
        let state = if restored.rights_enforced { "enforced" } else { "not enforced" };
        table.row([format!(
            "permissions are {state}; these logins work, also if they were revoked after the last backup:"
        )]);
    }
    for Login { user, role, has_password, tokens } in &restored.logins {
        let password = has_password.then(|| "password".to_owned());
        let proofs =
            Vec::from_iter(password.into_iter().chain(tokens.iter().map(|id| format!("token {id}"))));
        let proofs = match proofs.is_empty() {
            true if user == domain::access::DEFAULT_USER => "the password of the Redis port".into(),
            true => "only a client certificate".into(),
            false => proofs.join(", "),
        };
        table.row([format!("  {user} ({role}): {proofs}")]);
    }
    for user in &restored.first_admins_added {
        table.row([format!("  {user}: the token in the nodes' config files")]);
    }

    if !restored.upgrade_effects.is_empty() {
        table.row(["the backup is of an earlier feature level, so this changes for the desk:"]);
    }
    for effect in &restored.upgrade_effects {
        table.row([format!("  * {effect}")]);
    }

    for (index, step) in next_steps(restored).iter().enumerate() {
        let label = if index == 0 { "next:" } else { "     " };
        table.row([format!("{label} {step}")]);
    }
    table
}

/// Returns the lines that lead the operator back to trading.
fn next_steps(restored: &Restored) -> Vec<String> {
    let mut steps = vec![
        "resolve the lost cluster's open incidents at your pager: they get no end message".to_owned(),
        format!(
            "INCR counters have gone back, unless an election names them: if clients fence with one, SET it to {}",
            restored.tokens_above
        ),
    ];
    if !restored.has_no_desk {
        steps.push("set kill switches and modes from after the backup again: they are lost".to_owned());
    }
    if !restored.silenced.is_empty() {
        let scopes = restored.silenced.join(", ");
        let list = for_target("`tenure notify silences`");
        steps.push(format!("the backup silences {scopes}; undo those that you do not need: see {list}"));
    }

    // The nodes' config files have only the tokens of first users, so those of the bots are still missing.
    if !restored.first_admins_added.is_empty() {
        steps.push("the backup is older than the nodes' tokens, so it can lack those of the bots; before you start a bot:".to_owned());
        steps.push("  tenure setup rotate DIR, then the commands that it prints (without a set-up folder: issue new tokens)".to_owned());
    }

    if restored.has_no_desk {
        steps.push(for_target("end the restore: tenure kill-switch release --reason TEXT"));
        return steps;
    }
    steps.push(for_target("check `tenure reconcile report`; give the bots of gateway accounts their orders back with `tenure order adopt`; then resume trading:"));
    steps.push(for_target("  tenure kill-switch release --reason TEXT"));
    steps
}

/// Nodes without data, in the order of their ids.
#[derive(Default)]
struct Founders {
    members: Vec<v1::Member>,
    /// The cluster that an interrupted restore has given them.
    cluster_id: Option<ClusterId>,
    revoked_tokens: BTreeSet<String>,
}

/// Returns the nodes at the endpoints. Every one must answer and have no data.
async fn empty_nodes(client: &Client) -> Result<Founders, Failure> {
    let mut founders = Founders::default();
    let next = "start all new nodes, then run the command again";
    for (address, status) in founder_statuses(client, next).await? {
        let StatusResponse { header, node, members, revoked_tokens, .. } = status;
        let node = node.unwrap_or_default();
        let member = node.member.unwrap_or_default();
        if !members.is_empty() || node.last_log > 0 {
            let message = format!("node {} at {address} has data; nothing was changed", member.id);
            let next = "restore to nodes with empty data directories; `tenure status` shows the cluster that this one belongs to";
            return Err(Failure::new(Exit::Conflict, "NODE_HAS_DATA", message, next));
        }

        // An interrupted restore or init can leave an empty node with a cluster id. All such ids must match.
        let known = header.and_then(|header| header.cluster_id.parse().ok());
        if let (Some(one), Some(other)) = (founders.cluster_id, known)
            && one != other
        {
            let message =
                format!("node {} belongs to another attempt than the others; nothing was changed", member.id);
            return Err(Failure::new(
                Exit::Conflict,
                "NODE_HAS_DATA",
                message,
                "empty its data directory and start it again",
            ));
        }

        founders.revoked_tokens.extend(revoked_tokens);
        founders.cluster_id = founders.cluster_id.or(known);
        founders.members.push(v1::Member { voter: true, ..member });
    }

    founders.members.sort_by_key(|member| member.id);
    if founders.members.is_empty() {
        Err(Failure::usage("no endpoints: set --endpoints".into()))
    } else {
        Ok(founders)
    }
}

/// Refuses an id that an interrupted restore has given to the nodes, if a cluster with this id has run after
/// all: no two clusters may have one id.
fn refuse_if_used(repository: &Repository, founders: &Founders) -> Result<(), Failure> {
    let Some(id) = founders.cluster_id else { return Ok(()) };
    if repository.points(id).map_err(failure)?.is_empty() {
        return Ok(());
    }
    let message =
        format!("a node belongs to cluster {id}, which has backups of its own; nothing was changed");
    Err(Failure::new(
        Exit::Conflict,
        "NODE_HAS_DATA",
        message,
        "empty the data directories of the new nodes and start them again",
    ))
}

/// Refuses if a member of the lost cluster still runs, or one of a cluster that followed it: both could grant
/// a lease and trade. A node that accepts a connection but refuses this client may be one, because the old
/// cluster can have other certificates and users.
async fn refuse_if_alive(
    client: &Client,
    repository: &Repository,
    replayed: &Replayed,
) -> Result<(), Failure> {
    let clusters = repository.clusters().map_err(failure)?;
    let last = clusters.iter().filter_map(|cluster| cluster.points.last());
    let mut members: Vec<String> = last.flat_map(|point| point.members.clone()).collect();
    members.extend(replayed.members.iter().cloned());
    members.sort_unstable();
    members.dedup();

    for (address, status) in client.at(members)?.statuses(Duration::ZERO).await {
        let is_alive = match status {
            // The new nodes may have the old addresses.
            Ok(status) => !status.members.is_empty(),
            Err(_) => matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(&address)).await, Ok(Ok(_))),
        };
        if is_alive {
            return Err(Failure::new(
                Exit::Conflict,
                "NODE_ALIVE",
                format!("a node of a cluster in these backups is alive at {address}; nothing was changed"),
                "stop the nodes of that cluster first; to rehearse a restore, run `tenure drill restore DIR`",
            ));
        }
    }
    Ok(())
}

/// Makes the first token and the first order id of the new cluster durable in the directory of the backups.
/// If that cannot be written, only `above`, the value of `--tokens-above`, lets the restore go on.
fn begin(
    repository: &Repository,
    directory: &Path,
    id: ClusterId,
    replayed: &Replayed,
    above: Option<Token>,
) -> Result<Beginning, Failure> {
    let restored = (replayed.cluster_id, replayed.state.serial());
    match repository.begin(id, restored, above) {
        Err(error @ (backup::Error::Io(_) | backup::Error::NoSpace { .. })) => {
            // The directory cannot record the new epoch, so the operator must name the greatest token.
            if above.is_some() {
                return repository.next_beginning(above).map_err(failure);
            }
            let message = format!(
                "{} cannot be written, so it cannot record which fencing tokens this restore grants ({error})",
                directory.display()
            );
            let next = "make the directory writable; or pass --tokens-above with the greatest token that any bot or service has seen";
            Err(Failure::new(Exit::Usage, "USAGE", message, next))
        }
        begun => begun.map_err(failure),
    }
}

fn head(
    id: ClusterId,
    founders: Founders,
    replayed: &Replayed,
    beginning: Beginning,
    reason: v1::Reason,
) -> v1::RestoreHead {
    v1::RestoreHead {
        cluster_id: id.0.to_vec().into(),
        members: founders.members,
        term: replayed.term,
        index: replayed.index,
        epoch: beginning.epoch.get().into(),
        serials_above: beginning.serials_above.0,
        subject: format!("serial {} of cluster {}", replayed.state.serial(), replayed.cluster_id),
        reason: Some(reason),
    }
}

/// Sends the backup to the first of the members, which initialises the cluster.
async fn send(
    client: &Client,
    head: v1::RestoreHead,
    repository: Repository,
    replayed: Replayed,
) -> Result<v1::RestoreResponse, Failure> {
    let node = client.at(vec![head.members[0].api.clone()])?;

    // Another thread does the blocking work: it reads the files and encodes the state. If the node refuses,
    // the channel closes and that work ends.
    let (parts, queued_parts) = mpsc::channel(PARTS_WAITING_MAX);
    tokio::task::spawn_blocking(move || {
        let _ = produce(head, &repository, &replayed, |part| {
            parts.blocking_send(v1::RestoreRequest { part: Some(part) })
        });
    });

    let (_, channel) = node.channels().next().expect("the client has one endpoint");
    let mut node = BackupServiceClient::new(channel.clone());
    match node.restore(ReceiverStream::new(queued_parts)).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) => Err(Failure::from_status(status)),
    }
}

/// Produces the parts of a backup in their order. Ends at the first one that cannot be sent.
fn produce<E>(
    head: v1::RestoreHead,
    repository: &Repository,
    replayed: &Replayed,
    send: impl Fn(Part) -> Result<(), E>,
) -> Result<(), E> {
    send(Part::Head(head))?;
    for file in repository.history(replayed.cluster_id, &replayed.state) {
        match file {
            Ok(backup::HistoryFile { previous, bytes: file }) => {
                let pieces = file.chunks(PIECE_BYTES).count();
                for (at, piece) in file.chunks(PIECE_BYTES).enumerate() {
                    let previous = previous.to_be_bytes().to_vec().into();
                    let bytes = piece.to_vec().into();
                    send(Part::History(v1::HistoryFile { previous, bytes, last: at + 1 == pieces }))?;
                }
            }
            // The state matters more: the response counts the files that are missing.
            Err(error) => warn(error),
        }
    }

    let image = replayed.state.image();
    for block in wire::encode_state(&image, replayed.state.digest()) {
        send(Part::State(block))?;
    }
    send(Part::End(v1::RestoreEnd {}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn next_steps_name_losses_before_release() {
        let plain = next_steps(&Restored::default()).join("\n");
        assert!(plain.contains("open incidents") && plain.contains("kill switches and modes"), "{plain}");
        assert!(!plain.contains("rotate") && !plain.contains("silences"), "{plain}");

        let restored = Restored {
            first_admins_added: vec!["admin".into()],
            silenced: vec!["disk_low of node2".into()],
            ..Restored::default()
        };
        let steps = next_steps(&restored).join("\n");
        let (before, _) = steps.split_once("kill-switch release").unwrap();
        assert!(
            before.contains("tenure setup rotate DIR") && before.contains("disk_low of node2"),
            "{steps}"
        );
    }
}
