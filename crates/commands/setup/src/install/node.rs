//! The installation of a node's folder, and the checks that this machine is the right one and free for it.

use std::io::ErrorKind;
use std::net::{IpAddr, TcpListener, ToSocketAddrs, UdpSocket};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, Result};
use node::config::{Config, Listener, host, host_ip};
use node::security::Security;
use node::{exchanges, preflight};
use store::{Identity, RealDisk};
use toml::{Table, Value};

use super::record::Record;
use super::units::{Activity, UnitState};
use super::{CONFIG_DIRECTORY, Directory, File, Install, Installation, Machine, OnChange, Source, Unit};
use crate::disk::{self, Owner, PRIVATE_DIRECTORY};
use crate::folder::NODE_FILE;
use crate::{node_file, refusal, shell};

const UNIT: &str = "tenure.service";

/// Root writes the node's files, and the node's group reads them.
const FILE_MODE: u32 = 0o640;

/// Lets the unit write a data directory other than its own.
const DATA_DROP_IN: &str = "/etc/systemd/system/tenure.service.d/setup-data.conf";

/// Returns the files, directories and unit that a node's folder needs, after all checks. Changes nothing.
pub(super) fn installation(source: &Source, machine: &Machine, options: &Install) -> Result<Installation> {
    let user = super::service_user(machine)?;
    let text = source.read(NODE_FILE)?;
    let config = Config::load_unresolved(&source.directory.join(NODE_FILE))?;
    let settings: Table = text.parse()?;

    let mut installation = Installation { home: CONFIG_DIRECTORY.into(), ..Installation::default() };
    let owner = Owner { uid: 0, gid: user.gid };
    for relative in files_to_copy(source, &settings)? {
        let path = Path::new(CONFIG_DIRECTORY).join(&relative);
        installation.files.push(File { path, text: source.read(&relative)?, owner, mode: FILE_MODE });
    }
    add_data_directory(&mut installation, source, &settings, user)?;

    let installed = disk::read(&machine.path(CONFIG_DIRECTORY).join(NODE_FILE))?;
    let is_running = is_running(machine, installed.as_deref())?;
    let has_data = check_occupant(source, &config, machine, installed.as_deref(), is_running, options)?;
    check_addresses(source, &config, is_running)?;
    installation.notes = check_start(source, &config, machine, is_running)?;

    let cause = installed.and_then(|installed| restart_cause(&installed, &text, has_data));
    let on_change = if cause.is_some() { OnChange::Restart } else { OnChange::Reload };
    if is_running && let Some(cause) = cause {
        installation.notes.push(format!("a reload is not enough: {cause}"));
    }
    for (venue, bridge) in &config.bridges {
        super::bridge::add(&mut installation, venue, bridge);
    }
    installation.units.push(Unit { name: UNIT.into(), on_change });
    installation.next = next_commands(source, &config, has_data);
    Ok(installation)
}

/// Returns whether the node with the `installed` config file runs. Below another root directory there is no
/// systemd to ask, so its port must tell.
fn is_running(machine: &Machine, installed: Option<&str>) -> Result<bool> {
    if let Some(systemd) = &machine.systemd {
        return Ok(UnitState::read(systemd.as_ref(), UNIT)?.activity != Activity::Stopped);
    }
    let config = installed.and_then(|text| Config::from_toml(text).ok());
    Ok(config.is_some_and(|config| is_taken(&config.listen(Listener::Api))))
}

fn is_taken(address: &str) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// Returns the files that the config file names by a relative path, and last the config file itself.
fn files_to_copy(source: &Source, settings: &Table) -> Result<Vec<PathBuf>> {
    let mut files = Vec::from_iter(node_file::relative_files(settings));
    let wrong = |why: String| {
        let message = format!("{}: {why}; nothing was changed", source.directory.join(NODE_FILE).display());
        refusal("CONFIGURATION", message, "correct it in the set-up folder, and copy the node's folder again")
    };

    if let Some(outside) =
        files.iter().find(|file| file.components().any(|part| part == Component::ParentDir))
    {
        return Err(wrong(format!("{} is outside the folder", outside.display())));
    }
    if !files.is_empty()
        && node_setting(settings, "relative_to").is_none_or(|base| !base.eq_ignore_ascii_case("file"))
    {
        return Err(wrong("its relative paths need node.relative_to = \"file\"".into()));
    }
    files.push(NODE_FILE.into());
    Ok(files)
}

fn node_setting<'a>(settings: &'a Table, key: &str) -> Option<&'a str> {
    settings.get("node")?.get(key)?.as_str()
}

/// Adds a data directory that the package's unit does not provide, with the permission to write it.
fn add_data_directory(
    installation: &mut Installation,
    source: &Source,
    settings: &Table,
    user: Owner,
) -> Result<()> {
    let data = node_setting(settings, "data").unwrap_or_default();
    if Path::new(data).starts_with(node_file::DATA) {
        return Ok(());
    }

    super::check_service_directory(data).map_err(|why| {
        let file = source.directory.join(NODE_FILE);
        let message = format!("{}: node.data = {data:?} {why}; nothing was changed", file.display());
        refusal(
            "CONFIGURATION",
            message,
            &format!("set node.data = {:?} in the set-up folder", node_file::DATA),
        )
    })?;
    let text = format!(
        "# Written by `tenure setup install` for node.data.\n[Unit]\nRequiresMountsFor={data}\n\n[Service]\nReadWritePaths={data}\n"
    );
    installation.directories.push(Directory { path: data.into(), owner: user, mode: PRIVATE_DIRECTORY });
    // At the front, so that the config file stays the last one that is written.
    installation.files.insert(0, File { path: DATA_DROP_IN.into(), text, owner: Owner::ROOT, mode: 0o644 });
    Ok(())
}

/// Refuses a machine that holds another node, or the data of one. Returns whether the node has its data
/// already.
fn check_occupant(
    source: &Source,
    config: &Config,
    machine: &Machine,
    installed: Option<&str>,
    is_running: bool,
    options: &Install,
) -> Result<bool> {
    let name = &source.manifest.name;
    let id = config.node.id;
    let data = &config.node.data;
    // Only `setup install` writes a record. `installed` is the text of the config file on this machine.
    let record = Record::read(&source.manifest, machine)?;
    let occupied = |what: String| {
        let message = format!("{what}; nothing was changed");
        Err(refusal(
            "MACHINE_IN_USE",
            message,
            &format!("use the folder of this machine. {}", how_to_clear(data)),
        ))
    };

    match &record {
        Some(record) if record.name != *name => {
            return occupied(format!("this machine holds {}, not {name}", record.name));
        }
        None if installed.is_some() || is_running => {
            return occupied("this machine holds a node that was installed by hand".into());
        }
        _ => {}
    }

    // A replacement has the name of its predecessor and a new id, so the name alone does not exclude that the
    // old node still runs.
    let old = installed.and_then(|text| Config::from_toml(text).ok());
    if let Some(old) = old.as_ref().filter(|old| is_running && old.node.id != id) {
        let message =
            format!("node {} runs here, and this folder is for node {id}; nothing was changed", old.node.id);
        return Err(refusal(
            "MACHINE_IN_USE",
            message,
            &format!("if it was replaced: {}", how_to_empty(&old.node.data)),
        ));
    }

    let identity = |data: &Path| {
        let identity = Identity::read(&RealDisk::shared(machine.path(data)));
        identity.with_context(|| format!("{} has data that cannot be used", data.display()))
    };
    let Some(Identity { node_id, .. }) = identity(data)? else {
        // A node that starts on an empty directory under its old id has forgotten its votes.
        if let Some(old) =
            old.filter(|old| old.node.id == id && matches!(identity(&old.node.data), Ok(Some(_))))
        {
            let message = format!(
                "node.data is now {}, but the data is in {}; nothing was changed",
                data.display(),
                old.node.data.display()
            );
            return Err(refusal(
                "DATA_ELSEWHERE",
                message,
                "stop the node, move its data, and run the command again",
            ));
        }
        return Ok(false);
    };

    if node_id != id {
        let message = format!(
            "{} has the data of node {node_id}, and this folder is for node {id}; nothing was changed",
            data.display()
        );
        return Err(refusal(
            "FOREIGN_DATA",
            message,
            &format!("if that node was replaced: {}", how_to_empty(data)),
        ));
    }

    // The id alone does not prove that this is the node's current data. It could be that of another cluster,
    // or an older copy.
    if record.is_none() && !options.keep_data {
        let message = format!(
            "{} has the data of a node {id} that this folder has not installed; nothing was changed",
            data.display()
        );
        let next = format!(
            "if it is this cluster's, and no older copy, pass --keep-data. Otherwise: {}",
            how_to_empty(data)
        );
        return Err(refusal("FOREIGN_DATA", message, &next));
    }
    Ok(true)
}

/// Returns the steps that free a machine for another node.
pub(super) fn how_to_clear(data: &Path) -> String {
    format!(
        "To give up its node: systemctl disable --now tenure, then move {CONFIG_DIRECTORY}/{NODE_FILE}, \
         {CONFIG_DIRECTORY}/installed/node.toml and the content of {} away, and pass --overwrite",
        shell::path(data)
    )
}

fn how_to_empty(data: &Path) -> String {
    format!("systemctl stop tenure, and move the content of {} away", shell::path(data))
}

/// Refuses addresses that are not this machine's, and ports that another program has.
fn check_addresses(source: &Source, config: &Config, is_running: bool) -> Result<()> {
    let name = &source.manifest.name;
    let wrong_machine = |why: String| {
        let next = format!(
            "install it on its own machine, or correct the address: tenure setup move DIR --node {name}=HOST"
        );
        Err(refusal("WRONG_MACHINE", format!("{why}; nothing was changed"), &next))
    };

    for listener in Listener::ALL {
        let address = config.listen(listener);
        let Some(ip) = host_ip(&address) else {
            return wrong_machine(format!(
                "{name} listens on {}, which does not resolve on this machine",
                host(&address)
            ));
        };
        if !is_local(ip) {
            return wrong_machine(format!(
                "{name} listens on {}, which is not an address of this machine (behind NAT, add --listen {name}=HOST)",
                host(&address)
            ));
        }

        if !is_running && is_taken(&address) {
            let message = format!(
                "another program listens on {address} (listen.{}); nothing was changed",
                listener.name()
            );
            return Err(refusal(
                "PORT_IN_USE",
                message,
                "stop it (`ss -ltnp` names it), or change the port in the set-up folder's node.toml",
            ));
        }
    }

    // The remaining checks compare this machine with the addresses of the other nodes.
    let own = config.advertise(Listener::Api);
    let others = source.manifest.endpoints.iter().filter(|endpoint| host(endpoint) != host(&own));
    let remote: Vec<(&String, IpAddr)> = others
        .filter_map(|endpoint| Some((endpoint, host_ip(endpoint)?)))
        .filter(|(_, ip)| !ip.is_loopback())
        .collect();

    // Debian resolves the machine's own name to 127.0.1.1.
    let peer = config.listen(Listener::Peer);
    if !remote.is_empty() && host_ip(&peer).is_some_and(|ip| ip.is_loopback()) {
        let message = format!(
            "{} is a loopback address here, so no other node would reach {name}; nothing was changed",
            host(&peer)
        );
        let next = format!(
            "correct /etc/hosts, or: tenure setup move DIR --node {name}={} --listen {name}=ADDRESS",
            host(&own)
        );
        return Err(refusal("WRONG_MACHINE", message, &next));
    }

    // Every machine can listen on 0.0.0.0, so only another node's address shows a wrong one.
    let has_own = own.to_socket_addrs().is_ok_and(|mut found| found.any(|address| is_local(address.ip())));
    match remote.iter().find(|(_, ip)| !has_own && is_local(*ip)) {
        Some((other, _)) => {
            wrong_machine(format!("this machine is {}, and {name} is {}", host(other), host(&own)))
        }
        None => Ok(()),
    }
}

/// Returns whether an address belongs to this machine: only then can a socket be bound to it.
fn is_local(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

/// Runs the checks of `tenure node check` on the folder's files, and returns their warnings.
fn check_start(source: &Source, config: &Config, machine: &Machine, is_running: bool) -> Result<Vec<String>> {
    let mut config = config.clone();
    config.node.data = machine.path(&config.node.data);

    let check = || {
        // The ports of a running node are taken.
        let warnings = if is_running {
            config.check_passwords()?;
            Vec::new()
        } else {
            preflight::check_start(&config).map_err(anyhow::Error::msg)?
        };
        // Certificates that systemd provides as credentials exist only once it starts the node.
        if !config.has_tls_credentials() {
            let faults = Security::open(&config)?.faults();
            anyhow::ensure!(faults.is_empty(), "{}", faults.join("\n"));
        }
        Ok(warnings)
    };
    check().map_err(|error| {
        let message = format!("{} would not work: {error:#}; nothing was changed", source.manifest.name);
        let next = "correct it in the set-up folder, and copy the node's folder again; `tenure setup renew DIR` makes new certificates";
        refusal("CONFIGURATION", message, next)
    })
}

/// Returns a warning for each file that the installed node may not be able to read, such as a key that is not
/// in its folder.
pub(super) fn access_warnings(machine: &Machine) -> Vec<String> {
    let file = Path::new(CONFIG_DIRECTORY).join(NODE_FILE);
    if machine.root.is_some() {
        return Vec::new();
    }
    Config::load(&file).map(|config| config.access_warnings(&file)).unwrap_or_default()
}

/// Returns the first change that a running node does not apply on SIGHUP.
fn restart_cause(old_text: &str, new_text: &str, has_data: bool) -> Option<String> {
    let (Ok(old), Ok(new)) = (old_text.parse::<Table>(), new_text.parse::<Table>()) else {
        return Some("the old config file was not valid".into());
    };
    let (old, new) = (settings_needing_restart(old, has_data), settings_needing_restart(new, has_data));
    if let Some(section) = old.keys().chain(new.keys()).find(|section| old.get(*section) != new.get(*section))
    {
        return Some(format!("[{section}] has changed"));
    }

    // A reload applies only some edits of venues and accounts.
    let (old, new) = Config::from_toml(old_text).ok().zip(Config::from_toml(new_text).ok())?;
    exchanges::needs_restart(&old, &new).into_iter().next()
}

/// Returns the settings without those that SIGHUP reads, and those that a node ignores once it has data.
fn settings_needing_restart(mut settings: Table, has_data: bool) -> Table {
    settings.retain(|section, _| !matches!(section, "venues" | "accounts" | "bridges" | "notify"));
    if let Some(Value::Table(node)) = settings.get_mut("node") {
        node.retain(|key, _| !matches!(key, "log" | "cluster"));
    }
    for section in ["redis", "sentinel"] {
        if let Some(Value::Table(listener)) = settings.get_mut(section) {
            listener.remove("old_password_file");
        }
    }
    if has_data && let Some(Value::Table(access)) = settings.get_mut("access") {
        access.retain(|key, _| !matches!(key, "first_admins" | "first_users" | "revoked_tokens"));
    }
    settings
}

/// Returns the commands that the operator runs after the installation.
fn next_commands(source: &Source, config: &Config, has_data: bool) -> Vec<String> {
    let tenure = format!("tenure --context {}", source.manifest.cluster);
    let id = config.node.id;

    // The initial members are numbered from 1, so a higher id than their count belongs to a replacement.
    let is_replacement = id > source.manifest.endpoints.len() as u64;
    let name = &source.manifest.name;
    match (has_data, is_replacement) {
        (true, _) => vec![format!("{tenure} status   # on the operator's machine")],
        (false, true) => vec![format!("{tenure} member promote {id}   # on the operator's machine")],
        (false, false) => vec![
            format!(
                "{tenure} init   # on the operator's machine, when all nodes run; if all were lost: backup restore"
            ),
            format!(
                "tenure setup replace DIR --node {name}=HOST   # instead, if the cluster runs and this node has lost its data"
            ),
        ],
    }
}
