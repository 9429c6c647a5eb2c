//! `tenure setup rebuild`: makes a new set-up folder from copies of the machines' installed files.
//!
//! The new folder has the identity and the histories of the lost one, so the machines accept it. They have
//! neither the admin's token nor the CA's key: the operator brings a token, and the folder gets a second CA.
//! The nodes keep their certificates until every machine trusts that CA.
//!
//! The command changes neither a machine nor the cluster. The folder gets its name only when it is complete.

mod parts;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use cli_common::failure::{Exit, Failure};
use node::config::{Config, Listener, Profile, host};
use tenure_client::Client;
use wire::v1;

use self::parts::Part;
use crate::create::SIZES;
use crate::folder::{ADMIN_TOKEN, AUTHORITY_CERTIFICATE, BACKUP_TOKEN, Folder, NODE_FILE, OPERATOR};
use crate::manifest::Kind;
use crate::report::Report;
use crate::rotate::state::State;
use crate::settings::{NodeSettings, Settings};
use crate::tokens::{self, ADMIN, ISSUE_AS_ROOT};
use crate::{
    block_on, bot, certificates, complete, desk_file, disk, history, names, password, refusal, shell,
};

#[derive(clap::Args, Debug)]
pub struct Rebuild {
    /// Folder to write. It must not exist.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// For each machine of a node, a bot or backups: a directory with a copy of its etc/tenure and
    /// etc/systemd/system.
    #[arg(value_name = "COPY", required = true)]
    machines: Vec<PathBuf>,
    /// File with an access token of the user admin. Root on a node can issue one through the admin socket.
    #[arg(long, value_name = "FILE")]
    admin_token: PathBuf,
    /// The CA's key, from an older copy of the folder. Without it, the folder gets a new CA.
    #[arg(long, value_name = "FILE")]
    ca_key: Option<PathBuf>,
}

pub(crate) fn run(rebuild: &Rebuild) -> Result<Report> {
    let directory = &rebuild.directory;
    if directory.exists() {
        let message = format!("{} exists; nothing was changed", directory.display());
        return Err(refusal("NOT_EMPTY", message, "name a new directory, or move this one away"));
    }
    let parts = parts::read(&rebuild.machines)?;
    let settings = settings(&parts)?;

    // An interrupted run can have left this directory, and a failed one must not leave its secrets.
    let unfinished = disk::temporary(directory);
    let _ = fs::remove_dir_all(&unfinished);
    let mut folder = Folder::open_or_create(&unfinished, &settings)?;
    let written = write(&mut folder, &parts, rebuild);
    if written.is_err() {
        let _ = fs::remove_dir_all(&unfinished);
    }
    let notes = written?;
    folder.rename(directory)?;

    let tenure = format!("tenure --context {}", folder.cluster());
    let next = vec![
        format!("tenure setup install {}   # with sudo for the backups", shell::path(&folder.path(OPERATOR))),
        format!("{tenure} desk show > {}", shell::path(&folder.path(desk_file::NAME))),
        format!("tenure setup rotate {}", shell::path(directory)),
    ];
    Ok(folder.report(notes, next))
}

/// Returns the arguments with which `create` would have written these nodes.
fn settings(parts: &[Part]) -> Result<Settings> {
    let mut nodes = Vec::new();
    for part in parts.iter().filter(|part| part.kind == Kind::Node) {
        let config = config_of(part)?;
        let advertised = host(&config.advertise(Listener::Api)).to_owned();
        let listen =
            Some(host(&config.listen(Listener::Api)).to_owned()).filter(|listen| *listen != advertised);
        nodes.push(NodeSettings {
            name: part.record.name.clone(),
            id: config.node.id,
            host: advertised,
            listen,
        });
    }

    let first = parts.iter().find(|part| part.kind == Kind::Node).expect("the parts have a node");
    let config = config_of(first)?;
    let port = |listener: Listener| {
        let port = config.listen(listener).rsplit(':').next().and_then(|port| port.parse().ok());
        (listener.name().to_owned(), port.unwrap_or(listener.default_port()))
    };
    let profile = match config.raft.profile {
        Profile::Lan => "lan",
        Profile::Robust => "robust",
        Profile::Wan => "wan",
    };
    let round_trip = Some(config.raft.round_trip.0).filter(|time| !time.is_zero());

    Ok(Settings {
        cluster: first.record.cluster.clone(),
        id: first.record.id.clone(),
        data: config.node.data.display().to_string(),
        profile: profile.to_owned(),
        round_trip: round_trip.map(|time| format!("{}us", time.as_micros())),
        ports: Listener::ALL.into_iter().map(port).collect(),
        nodes,
    })
}

fn config_of(node: &Part) -> Result<Config> {
    Ok(Config::from_toml(&node.files[Path::new(NODE_FILE)])?)
}

/// Writes all files of the folder, and returns the notes for the operator.
fn write(folder: &mut Folder, parts: &[Part], rebuild: &Rebuild) -> Result<Vec<String>> {
    let admin_token = read_admin_token(&rebuild.admin_token)?;
    for part in parts {
        let directory = part.directory();
        folder.write(directory.join(history::FILE), &part.record.history.to_text())?;
        for (file, text) in &part.files {
            folder.write(directory.join(file), text)?;
        }
    }
    let found = Vec::from_iter(parts.iter().map(|part| part.directory().display().to_string()));
    let mut notes = vec![format!("the copies have the folders {}", found.join(", "))];

    folder.write(Path::new(OPERATOR).join(ADMIN_TOKEN), &admin_token)?;
    tokens::admit(folder, ADMIN, &admin_token)?;
    let backup_tokens = complete::token_copies(BACKUP_TOKEN);
    if complete::first_text(folder, &backup_tokens)?.is_none() {
        folder.write(&backup_tokens[0], &tokens::new_token())?;
        notes.push("no copy has the token of the user backup, so backups need the rotation below".into());
    }

    notes.extend(write_authority(folder, parts, rebuild.ca_key.as_deref())?);
    match add_missing_nodes(folder) {
        Ok(added) => notes.extend(added),
        // The cluster may be down, and no copy tells its size.
        Err(_) if SIZES.contains(&folder.settings.nodes.len()) => notes.push(format!(
            "the cluster has not listed its members, so the folder has only the nodes of the copies: {}",
            folder.node_names().join(", ")
        )),
        Err(error) => return Err(error),
    }

    complete::files(folder)?;
    notes.extend(password::resume(folder)?);
    for part in parts.iter().filter(|part| part.kind == Kind::Bot) {
        bot::seal(folder, &part.record.name, Vec::new())?;
    }
    complete::seal_all(folder)?;
    Ok(notes)
}

/// Returns the token as its file in the folder has it.
fn read_admin_token(file: &Path) -> Result<String, Failure> {
    let why = match text::file::read_value(file) {
        Ok(token) if token.split_whitespace().count() == 1 => return Ok(token + "\n"),
        Ok(_) => "it must have one word, the token".to_owned(),
        Err(error) => error.to_string(),
    };

    // An argument that names no file may be the token itself, so the message does not repeat it.
    let name = if file.exists() { file.display().to_string() } else { "--admin-token".to_owned() };
    let next = format!("as root on a node: {ISSUE_AS_ROOT} > FILE");
    Err(Failure::new(Exit::Usage, "INVALID", format!("{name}: {why}"), &next))
}

/// Gives the folder the installed CAs with their key, or with a new CA. Returns a note in that case.
fn write_authority(folder: &Folder, parts: &[Part], key_file: Option<&Path>) -> Result<Option<String>> {
    // While one CA replaces another, some machines have both.
    let files = parts.iter().flat_map(|part| &part.files);
    let copies = files.filter(|(file, _)| file.ends_with(AUTHORITY_CERTIFICATE)).map(|(_, text)| text);
    let installed = copies.max_by_key(|text| text.len());
    let installed = installed.with_context(|| format!("no copy has a file {AUTHORITY_CERTIFICATE}"))?;

    if let Some(key_file) = key_file {
        certificates::restore_authority(folder, installed, key_file)?;
        return Ok(None);
    }
    certificates::add_authority(folder, installed)?;
    State { has_new_authority: true, ..State::default() }.write(folder)?;
    Ok(Some("the folder has a new CA beside the old one; the commands below bring it to the machines".into()))
}

/// Adds the cluster's members of which there is no copy, so that `setup replace` can replace them. Returns a
/// note for each.
fn add_missing_nodes(folder: &mut Folder) -> Result<Vec<String>> {
    let members = block_on(async {
        let client = folder.client()?;
        let asked = client.call_any(async |node| Client::cluster(node).members(v1::MembersRequest {}).await);
        let next =
            "pass a copy of each node's machine; without one the cluster must run, and accept the token";
        let answer = asked.await.map_err(|error| Failure { next: next.into(), ..error.into() })?;
        Ok(answer.members)
    })?;

    let mut notes = Vec::new();
    for v1::Member { id, name, api, .. } in members {
        if folder.settings.nodes.iter().any(|node| node.id == id || node.name == name) {
            continue;
        }
        names::check("the member's name", &name)?;
        notes.push(format!(
            "there is no copy of {name}, so its folder follows another node's, with a new key"
        ));
        folder.settings.nodes.push(NodeSettings { name, id, host: host(&api).to_owned(), listen: None });
    }

    folder.settings.nodes.sort_by(|one, other| one.name.cmp(&other.name));
    folder.write_settings()?;
    Ok(notes)
}
