//! Finds the causes for which a node would not start, without starting it and without changing anything.
//!
//! It runs before a start, for `tenure node check`, and in the self-checks of a running node. It does not
//! read the log or the snapshots. An error names the setting and the correction.

use std::io::ErrorKind;
use std::path::Path;

use store::{Identity, RealDisk};

use crate::config::{Config, Listener};
use crate::{descriptors, listeners, logging, otlp};

/// Checks the disk, the owner of the data, the passwords, the limit of open files and the addresses. Returns
/// warnings.
pub fn check_start(config: &Config) -> Result<Vec<String>, String> {
    check_files(config)?;
    descriptors::check_hard_limit()?;
    let is_data_in_use = RealDisk::is_in_use(&config.node.data);

    // These mistakes do not keep the node from starting.
    let mut warnings = Vec::from_iter(config.node.log.as_deref().and_then(logging::misspelt_level));
    if let Err(why) = otlp::check(config) {
        warnings.push(format!("nothing would be sent to the collector: {why}"));
    }
    for (name, receiver) in &config.notify {
        if let Some(why) = receiver.warning() {
            warnings.push(format!("nothing would be sent to notify.{name}: {why}"));
        }
    }

    let mut has_port_in_use = false;
    for listener in Listener::ALL {
        let Err(error) = listeners::bind(config, listener) else { continue };
        let message = format!("{error:#}");
        match error.downcast_ref().map(std::io::Error::kind) {
            // If the data directory is in use, or this user cannot find out (`None`), the port probably
            // belongs to this very node.
            Some(ErrorKind::AddrInUse) if is_data_in_use != Some(false) => has_port_in_use = true,
            // This listener has its default port, which a running `tenure dev` can hold for now.
            Some(ErrorKind::AddrInUse) if listener.of(&config.listen).is_none() => warnings.push(message),
            // The service may have the permission for ports below 1024 that this user lacks.
            Some(ErrorKind::PermissionDenied) => warnings.push(message),
            _ => return Err(message),
        }
    }

    if is_data_in_use == Some(true) && !has_port_in_use {
        warnings.push(format!(
            "node.data = {:?} is in use by a node at other addresses; stop it first",
            config.node.data
        ));
    }
    Ok(warnings)
}

/// Checks that a node which runs with `running` would start from `file` again, as the same member at the same
/// addresses.
pub(crate) fn check_restart(file: &Path, running: &Config, is_member: bool) -> Result<(), String> {
    let config = Config::load(file).map_err(describe)?;
    if let Some(setting) = changed_setting(running, &config) {
        return Err(format!(
            "{}: {setting} was edited, and takes effect at the next restart",
            file.display()
        ));
    }

    // `None` means that the directory has no identity that this user can read. A member that has lost its
    // data cannot rejoin under the same id.
    match check_files(&config)? {
        None if is_member => Err(format!("node.data = {:?} has lost its files", config.node.data)),
        _ => Ok(()),
    }
}

/// Returns the first setting that differs, of those on which the other nodes or clients depend.
fn changed_setting(old: &Config, new: &Config) -> Option<String> {
    if old.node.id != new.node.id {
        return Some("node.id".into());
    }
    if old.node.data != new.node.data {
        return Some("node.data".into());
    }
    if old.tls != new.tls {
        return Some("[tls]".into());
    }

    for listener in Listener::ALL {
        if old.listen(listener) != new.listen(listener) {
            return Some(format!("listen.{}", listener.name()));
        }
        if old.advertise(listener) != new.advertise(listener) {
            return Some(format!("advertise.{}", listener.name()));
        }
    }
    None
}

/// Checks the data directory and the passwords. Returns the identity in that directory, if there is one that
/// this user can read.
fn check_files(config: &Config) -> Result<Option<Identity>, String> {
    config.check_data()?;
    config.check_passwords().map_err(describe)?;

    let id = config.node.id;
    let data = &config.node.data;
    match Identity::read(&RealDisk::shared(data)) {
        Ok(Some(Identity { node_id, .. })) if node_id != id => Err(format!(
            "node.id is {id}, but node.data = {data:?} belongs to node {node_id}; correct one of them"
        )),
        Err(store::Error::Io { source, .. }) if source.kind() == ErrorKind::PermissionDenied => Ok(None),
        read => read.map_err(describe),
    }
}

fn describe(error: impl Into<anyhow::Error>) -> String {
    format!("{:#}", error.into())
}
