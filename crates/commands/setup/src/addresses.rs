//! The addresses of the nodes: their flags, their checks, and `tenure setup move`, which changes them in the
//! folder.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use anyhow::Result;
use cli_common::failure::{Exit, Failure};
use node::config::{Config, Listener, host};

use crate::folder::{BACKUP, BOTS, Folder, OPERATOR};
use crate::node_file::{self, CERTIFICATE, KEY};
use crate::report::Report;
use crate::rotate::state::State;
use crate::settings::NodeSettings;
use crate::{certificates, complete, manifest, names, shell};

#[derive(clap::Args, Debug)]
pub struct Hosts {
    /// Name of a node, and the IP address or host name at which clients and the other nodes reach it.
    #[arg(long = "node", value_name = "NAME=HOST", value_parser = parse)]
    pub nodes: Vec<(String, String)>,
    /// Address on which a node listens, if it differs: behind NAT, or 0.0.0.0 for all.
    #[arg(long, value_name = "NAME=HOST", value_parser = parse)]
    pub listen: Vec<(String, String)>,
}

#[derive(clap::Args, Debug)]
pub struct Move {
    /// The set-up folder.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    #[command(flatten)]
    pub hosts: Hosts,
}

pub(crate) fn run(to_move: &Move) -> Result<Report> {
    if to_move.hosts.nodes.is_empty() {
        return Err(Failure::usage("pass the new address: --node NAME=HOST".into()).into());
    }
    let mut folder = Folder::open_unfinished(&to_move.directory)?;
    let nodes = plan(&folder, &to_move.hosts)?;
    rewrite(&mut folder, nodes)?;

    // The nodes that stay can tell the cluster only if they are a majority.
    let moved = Vec::from_iter(to_move.hosts.nodes.iter().map(|(name, _)| name.as_str()));
    let keeps_quorum = moved.len() * 2 < folder.settings.nodes.len();
    let mut next =
        if keeps_quorum { steps_one_by_one(&folder, &moved)? } else { steps_while_stopped(&folder, &moved)? };

    let notes = followers(&folder, &mut next)?;
    let mut report = folder.report(notes, next);
    if report.files.iter().any(|file| file.ends_with(CERTIFICATE)) {
        report.notes.push(format!("a moved node has a new certificate, for {} days", certificates::DAYS));
    }
    Ok(report)
}

/// Returns the commands that move these nodes while the others serve.
fn steps_one_by_one(folder: &Folder, moved: &[&str]) -> Result<Vec<String>> {
    let mut steps = Vec::new();
    for name in moved {
        let (cluster, update) = (folder.cluster(), member_update(folder, name)?);
        steps.extend(folder.install_commands(name)?);
        steps.push(on_machine(folder, name, "systemctl restart tenure")?);
        steps.push(format!("tenure --context {cluster} {update}   # unless init is still to come"));
    }
    Ok(steps)
}

/// Returns the commands that write the new addresses into the data of every node.
fn steps_while_stopped(folder: &Folder, moved: &[&str]) -> Result<Vec<String>> {
    let mut steps = Vec::new();
    for name in moved {
        steps.extend(folder.install_commands(name)?);
    }

    let names = folder.node_names();
    for name in &names {
        steps.push(on_machine(folder, name, "systemctl stop tenure")?);
    }
    for name in &names {
        for other in moved.iter().filter(|other| *other != name) {
            let update = member_update(folder, other)?;
            let command =
                format!("tenure {update} --config /etc/tenure/node.toml   # unless init is still to come");
            steps.push(on_machine(folder, name, &command)?);
        }
    }
    for name in &names {
        steps.push(on_machine(folder, name, "systemctl start tenure")?);
    }
    Ok(steps)
}

/// Returns the arguments of `tenure` that give a member the addresses in its config file.
fn member_update(folder: &Folder, name: &str) -> Result<String> {
    let config = folder.node_config(name)?;
    let flag =
        |listener: Listener| format!("--{} {}", listener.name(), shell::quote(&config.advertise(listener)));
    Ok(format!("member update {} {}", config.node.id, Listener::ALL.map(flag).join(" ")))
}

fn on_machine(folder: &Folder, name: &str, command: &str) -> Result<String> {
    let address = folder.node_config(name)?.advertise(Listener::Api);
    Ok(format!("ssh root@{} {command}", host(&address)))
}

impl Hosts {
    /// Refuses a node that is named twice, and `--listen` without its `--node`.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        for (flag, values) in [("--node", &self.nodes), ("--listen", &self.listen)] {
            let mut seen = BTreeSet::new();
            if let Some((name, _)) = values.iter().find(|(name, _)| !seen.insert(name.to_ascii_lowercase())) {
                return Err(Failure::usage(format!("{flag} names {name} twice")));
            }
        }
        match self.listen.iter().find(|(name, _)| self.host_of(name).is_none()) {
            Some((name, _)) => Err(Failure::usage(format!("--listen names {name}, but no --node does"))),
            None => Ok(()),
        }
    }

    pub(crate) fn host_of(&self, name: &str) -> Option<String> {
        self.nodes.iter().find(|(node, _)| node == name).map(|(_, host)| host.clone())
    }

    pub(crate) fn listen_of(&self, name: &str) -> Option<String> {
        self.listen.iter().find(|(node, _)| node == name).map(|(_, host)| host.clone())
    }
}

fn parse(text: &str) -> Result<(String, String), String> {
    let (name, host) = text.split_once('=').ok_or("write NAME=HOST, such as node1=10.0.0.1")?;
    if name.parse::<IpAddr>().is_ok() && host.parse::<IpAddr>().is_err() {
        return Err(format!("the name comes first, then the address: {host}={name}"));
    }
    names::check("the node's name", name).map_err(|failure| failure.message)?;
    Ok((name.to_owned(), names::parse_host(host)?))
}

/// Refuses hosts with which the nodes could not reach each other.
pub(crate) fn check_together(nodes: &[NodeSettings]) -> Result<(), Failure> {
    let ip = |node: &NodeSettings| node.host.parse::<IpAddr>().ok();
    let is_loopback =
        |node: &NodeSettings| node.host == "localhost" || ip(node).is_some_and(|ip| ip.is_loopback());

    for (index, node) in nodes.iter().enumerate() {
        let NodeSettings { name, host, .. } = node;
        let is_group_address =
            |ip: IpAddr| ip.is_multicast() || matches!(ip, IpAddr::V4(v4) if v4.is_broadcast());
        if ip(node).is_some_and(|ip| ip.is_unspecified() || is_group_address(ip)) {
            return Err(Failure::usage(format!(
                "nobody can connect to {name} at {host}; pass the address of its machine"
            )));
        }

        if let Some(other) = nodes[..index].iter().find(|other| other.host == *host) {
            return Err(Failure::usage(format!(
                "{} and {name} both have the address {host}; on one machine use 127.0.0.1, 127.0.0.2 and 127.0.0.3",
                other.name
            )));
        }
        if let Some(other) =
            nodes.iter().find(|other| is_loopback(node) && ip(other).is_some() && !is_loopback(other))
        {
            return Err(Failure::usage(format!(
                "{} at {} cannot reach {name} at the loopback address {host}",
                other.name, other.host
            )));
        }
    }
    Ok(())
}

/// Returns all nodes as their files have them, with the new hosts. Checks all that [`rewrite`] needs, and
/// changes nothing.
pub(crate) fn plan(folder: &Folder, hosts: &Hosts) -> Result<Vec<NodeSettings>> {
    hosts.check()?;
    let known = folder.node_names();
    if let Some((name, _)) = hosts.nodes.iter().find(|(name, _)| !known.contains(name)) {
        let message = format!(
            "{} has no node {name}; its nodes are {}",
            folder.directory().display(),
            known.join(", ")
        );
        return Err(Failure::new(
            Exit::NotFound,
            "UNKNOWN_NAME",
            message,
            "a new machine takes the name of the old one",
        )
        .into());
    }

    // `rewrite` must not fail halfway because a file is invalid or the CA's key is missing.
    folder.check_node_files()?;
    certificates::load_authority(folder)?;

    let mut nodes = Vec::new();
    for name in known {
        let config = folder.node_config(&name)?;
        let old_host = host(&config.advertise(Listener::Api)).to_owned();
        let old_listen = host(&config.listen(Listener::Api)).to_owned();
        let new_host = hosts.host_of(&name).unwrap_or_else(|| old_host.clone());

        // A node that moves keeps its listen address only if that is a wildcard: an address behind NAT
        // belongs to the old machine.
        let listens_on_all = old_listen.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified());
        let kept_listen = (listens_on_all || new_host == old_host).then_some(old_listen);
        let listen = hosts.listen_of(&name).or(kept_listen).filter(|listen| *listen != new_host);
        nodes.push(NodeSettings { name, id: config.node.id, host: new_host, listen });
    }
    check_together(&nodes)?;
    Ok(nodes)
}

/// Returns the settings that a node will have after [`rewrite`].
pub(crate) fn planned_config(folder: &Folder, node: &NodeSettings) -> Result<Config> {
    let mut document = folder.node_file(&node.name)?;
    node_file::assign(&mut document, &folder.node_config(&node.name)?, node);
    Ok(Config::from_toml(&document.to_string())?)
}

/// Gives the nodes these ids and hosts, with certificates to match, and all other folders the new endpoints.
pub(crate) fn rewrite(folder: &mut Folder, nodes: Vec<NodeSettings>) -> Result<()> {
    for node in &nodes {
        let old = folder.node_config(&node.name)?;
        let mut document = folder.node_file(&node.name)?;
        let old_text = document.to_string();
        node_file::assign(&mut document, &old, node);
        if document.to_string() == old_text {
            continue;
        }

        // The config file goes last: until it is written, a repeated command sees the same work.
        let directory = Path::new(&node.name);
        folder.remove(directory.join(manifest::FILE))?;
        if certificates::uses_own_files(&old) {
            folder.remove(directory.join(CERTIFICATE))?;
            // The lost machine still has the old key.
            if old.node.id != node.id {
                folder.remove(directory.join(KEY))?;
            }
        }
        folder.write_node_file(&node.name, &document)?;
    }

    // `complete` writes the keys, certificates and manifests that were removed above.
    folder.settings.nodes = nodes;
    folder.write_settings()?;
    complete::files(folder)?;
    complete::seal_all(folder)
}

/// Puts the updates that other machines need first before the next commands, and returns a note on the other
/// folders with endpoints.
pub(crate) fn followers(folder: &Folder, next: &mut Vec<String>) -> Result<Vec<String>> {
    let operator = shell::path(&folder.path(OPERATOR));
    let mut first = vec![format!("tenure setup install {operator}   # with sudo for the backups")];

    // A rebuilt folder signs with a new CA. The other nodes refuse that certificate until they have the CA.
    if State::read(folder)?.has_new_authority {
        let of_all_nodes = folder.install_commands_of_all()?;
        first.extend(of_all_nodes.into_iter().filter(|command| !next.contains(command)));
    }
    first.append(next);
    *next = first;

    let bots = complete::bots(folder)?.into_iter().map(|bot| Path::new(BOTS).join(bot));
    let others = bots.chain([BACKUP.into()]).map(|relative| shell::path(&folder.path(relative)));
    Ok(vec![format!(
        "these have the endpoints too; install them again where they are in use: {}",
        Vec::from_iter(others).join(" ")
    )])
}
