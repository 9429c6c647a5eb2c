//! `tenure setup create`: writes the set-up folder of a new cluster.
//!
//! All arguments are checked before the first write. On an existing folder it only adds what is missing, and
//! stops if an argument differs from the first run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use cli_common::contexts;
use cli_common::failure::Failure;
use node::config::Listener;

use crate::addresses::{self, Hosts};
use crate::folder::{AUTHORITY, BACKUP, BOTS, Folder, NODE_FILE, OPERATOR, SECRETS};
use crate::receivers::{self, Receiver};
use crate::report::Report;
use crate::settings::{NodeSettings, Settings};
use crate::{complete, install, names, node_file, refusal, shell};

/// Numbers of nodes in a new cluster. Three tolerate one failure, and five two.
pub(crate) const SIZES: [usize; 2] = [3, 5];

#[derive(clap::Args, Debug)]
pub struct Create {
    /// Folder to write. Keep it: it has the key of the CA, and later commands change it.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    #[command(flatten)]
    pub hosts: Hosts,
    /// Name of the cluster and of its context. Default: the last part of DIR.
    #[arg(long)]
    pub name: Option<String>,
    /// Receiver of notifications: json, slack, discord, telegram, pagerduty or heartbeat, and the file that
    /// has its URL.
    #[arg(long = "notify", value_name = "KIND=FILE")]
    pub receivers: Vec<String>,
    /// Another port for a listener of all nodes: api, peer, redis, sentinel or http.
    #[arg(long = "port", value_name = "LISTENER=PORT", value_delimiter = ',', value_parser = parse_port)]
    pub ports: Vec<(Listener, u16)>,
    /// Data directory of each node. A relative one is in the node's folder, for nodes that run in place.
    #[arg(long, value_name = "DIR", default_value = node_file::DATA)]
    pub data: String,
    /// Timeouts of Raft. Choose robust for busy or virtual machines.
    #[arg(long, value_parser = ["lan", "robust", "wan"], ignore_case = true, default_value = "lan")]
    pub profile: String,
    /// Round-trip time between the two nodes farthest apart, for the profile wan.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub round_trip: Option<Duration>,
}

pub(crate) fn run(create: &Create) -> Result<Report> {
    let wanted = settings(create)?;
    let receivers = Receiver::read_all(&create.receivers)?;

    let folder = Folder::open_or_create(&create.directory, &wanted)?;

    // `wanted` has a new random id, which only a folder that was just created can have.
    let is_new = folder.settings.id == wanted.id;
    refuse_differences(&folder, &wanted)?;
    let receivers = missing_receivers(&folder, receivers)?;

    complete::files(&folder)?;
    receivers::add(&folder, &receivers)?;
    complete::seal_all(&folder)?;

    let directory = shell::path(folder.directory());
    let note = if is_new {
        format!("{directory} has the CA's key and the admin's token: keep it, and copy only its sub-folders")
    } else {
        format!("{directory} existed; its keys, tokens and edits were kept")
    };
    let mut next = vec![format!(
        "tenure setup account {directory} NAME --exchange EXCHANGE --key-file FILE --symbols SYMBOLS   # or later"
    )];

    // With an absolute data directory the nodes are installed on their machines. Otherwise they run in place.
    if std::path::Path::new(&create.data).is_absolute() {
        next.push(install::install_package() + "   # on each node's machine");
        next.extend(folder.install_commands_of_all()?);
    } else {
        for name in folder.node_names() {
            let file = shell::path(&folder.path(name).join(NODE_FILE));
            next.push(format!("tenure node --config {file}   # it keeps running"));
        }
    }
    next.push(format!(
        "tenure setup install {}   # with sudo it also pulls backups",
        shell::path(&folder.path(OPERATOR))
    ));
    next.push(format!("tenure --context {} init", folder.cluster()));
    Ok(folder.report(vec![note], next))
}

/// Checks the arguments, and returns them with a new identity.
fn settings(create: &Create) -> Result<Settings, Failure> {
    let profile = create.profile.to_ascii_lowercase();
    let round_trip = create.round_trip.filter(|time| !time.is_zero());
    if (profile == "wan") != round_trip.is_some() {
        return Err(Failure::usage("--profile wan and --round-trip need each other".into()));
    }
    if create.data.is_empty() || create.data.starts_with('~') || std::path::Path::new(&create.data).is_file()
    {
        return Err(Failure::usage(format!(
            "--data is {:?}; it must be a directory, without \"~\"",
            create.data
        )));
    }

    Ok(Settings {
        cluster: cluster_name(create)?,
        id: complete::random_hex(),
        data: create.data.clone(),
        profile,
        round_trip: round_trip.map(|time| format!("{}us", time.as_micros().max(1))),
        ports: ports(&create.ports)?,
        nodes: nodes(&create.hosts)?,
    })
}

fn cluster_name(create: &Create) -> Result<String, Failure> {
    let directory = std::path::absolute(&create.directory).unwrap_or_default();
    let last_part = || directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let name = create.name.clone().unwrap_or_else(last_part);

    let checked = names::check("the cluster's name", &name).and_then(|()| contexts::check_name(&name));
    checked.map_err(|failure| Failure { next: "pass another one with --name".into(), ..failure })?;
    Ok(name)
}

fn nodes(hosts: &Hosts) -> Result<Vec<NodeSettings>, Failure> {
    hosts.check()?;
    if !SIZES.contains(&hosts.nodes.len()) {
        let count = hosts.nodes.len();
        return Err(Failure::usage(format!(
            "a cluster has 3 or 5 nodes, and {count} are named; pass --node NAME=HOST for each"
        )));
    }

    let mut nodes = Vec::new();
    for (id, (name, host)) in (1..).zip(&hosts.nodes) {
        // A node's folder lies beside these, also on a file system that ignores case.
        let lower = name.to_ascii_lowercase();
        if [AUTHORITY, SECRETS, OPERATOR, BACKUP, BOTS].contains(&lower.as_str()) || lower.ends_with(".toml")
        {
            return Err(Failure::usage(format!(
                "the set-up folder needs the name {name:?} itself; give the node another one"
            )));
        }
        nodes.push(NodeSettings {
            name: name.clone(),
            id,
            host: host.clone(),
            listen: hosts.listen_of(name),
        });
    }
    addresses::check_together(&nodes)?;
    Ok(nodes)
}

fn parse_port(text: &str) -> Result<(Listener, u16), String> {
    let (name, port) = text.split_once('=').ok_or("write LISTENER=PORT, such as redis=6380")?;
    let listener = Listener::ALL.into_iter().find(|listener| listener.name().eq_ignore_ascii_case(name));
    let listener = listener
        .ok_or_else(|| format!("the listeners are {}", Listener::ALL.map(Listener::name).join(", ")))?;
    let port = port.parse().ok().filter(|port| *port > 0).ok_or("a port is a number from 1 to 65535")?;
    Ok((listener, port))
}

fn ports(chosen: &[(Listener, u16)]) -> Result<BTreeMap<String, u16>, Failure> {
    // A chosen port comes later, and so replaces the default in the map.
    let defaults = Listener::ALL.map(|listener| (listener, listener.default_port()));
    let all = defaults.iter().chain(chosen).map(|(listener, port)| (listener.name().to_owned(), *port));
    let ports = BTreeMap::from_iter(all);

    let mut taken = BTreeSet::new();
    match ports.values().find(|port| !taken.insert(**port)) {
        Some(port) => Err(Failure::usage(format!("--port: two listeners would have the port {port}"))),
        None => Ok(ports),
    }
}

fn refuse_differences(folder: &Folder, wanted: &Settings) -> Result<()> {
    let arguments = folder.settings.arguments().into_iter().zip(wanted.arguments());
    let differences: Vec<String> = arguments
        .filter(|(old, new)| old != new)
        .map(|((flag, old), (_, new))| format!("{flag} is {old} there, not {new}"))
        .collect();
    if differences.is_empty() {
        return Ok(());
    }

    let message = format!(
        "{} was created with other arguments: {}; nothing was changed",
        folder.directory().display(),
        differences.join("; ")
    );
    let next = "`tenure setup move` changes an address; edit other settings in each node.toml; a new cluster needs a new folder";
    Err(refusal("DIFFERENT_ARGUMENTS", message, next))
}

/// Returns the receivers to add: all if the folder is unfinished, otherwise none. Fails if one has another
/// URL in the folder, or if a finished folder lacks it.
fn missing_receivers(folder: &Folder, receivers: Vec<Receiver>) -> Result<Vec<Receiver>> {
    let is_finished = folder.unfinished().is_none();
    for receiver in &receivers {
        let difference = match receiver.text_in(folder)? {
            Some(text) if text.trim() != receiver.text.trim() => "another URL for",
            None if is_finished => "no",
            _ => continue,
        };

        let directory = shell::path(folder.directory());
        let kind = receiver.kind;
        let message = format!("{directory} has {difference} --notify {kind}; nothing was changed");
        return Err(refusal(
            "DIFFERENT_ARGUMENTS",
            message,
            &format!("tenure setup notify {directory} {kind}=FILE"),
        ));
    }
    Ok(if is_finished { Vec::new() } else { receivers })
}
