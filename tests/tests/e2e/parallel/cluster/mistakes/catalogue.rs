//! The mistakes of operators. Some are harmless, and the checks must decide which.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use anyhow::Result;
use tests::node::NodeFile;
use tests::rng::Rng;
use tls::Owner;
use tls::authority::{self, Pair, Request};

use super::cluster::{SecuredCluster, files_in};

const DAY: Duration = Duration::from_hours(24);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// The control: checks that are never green would pass this test.
    None,
    Certificate,
    /// Damage of a file with a key, a certificate, a password or the configuration.
    Content,
    Rights,
    Address,
    Backup,
}

impl Kind {
    pub(super) const ALL: [Self; 5] =
        [Self::Certificate, Self::Content, Self::Rights, Self::Address, Self::Backup];

    /// Makes a mistake of this kind, at this node unless it is one in the backups. Returns its description.
    pub(super) fn make(self, cluster: &SecuredCluster, node: &NodeFile, rng: &mut Rng) -> Result<String> {
        let mut files = files_in(&cluster.secrets(node.id))?;
        files.push(node.path());
        match self {
            Self::None => Ok("no mistake".into()),
            Self::Certificate => renew(cluster, node.id, rng),
            Self::Content => change_content(&pick(&files, rng), rng),
            Self::Rights => change_permissions(&pick(&files, rng), rng),
            Self::Address => change_address(node, rng),
            Self::Backup if rng.one_in(5) => {
                change_permissions(&pick(&files_in(&cluster.backups())?, rng), rng)
            }
            Self::Backup => change_content(&pick(&files_in(&cluster.backups())?, rng), rng),
        }
    }
}

fn pick<T: Clone>(all: &[T], rng: &mut Rng) -> T {
    all[rng.below(all.len() as u64) as usize].clone()
}

/// Replaces a node's certificate, with a fault drawn at random or with none. Returns the description.
fn renew(cluster: &SecuredCluster, node: u64, rng: &mut Rng) -> Result<String> {
    let read = |name| fs::read_to_string(cluster.authority.0.join(name));
    let mut signer = Pair { certificate: read("authority.crt")?, key: read("authority.key")? };
    let mut owner = Owner::Node(node);
    let mut hosts = vec!["127.0.0.1".to_owned()];
    let mut now = SystemTime::now();

    let faults = [
        "none",
        "foreign",
        "foreign with authority",
        "other node",
        "user",
        "no host",
        "expired",
        "early",
        "old key",
    ];
    let fault = pick(&faults, rng);
    match fault {
        "foreign" | "foreign with authority" => {
            signer = authority::create("Tenure authority", now, 900 * DAY)?
        }
        "other node" => owner = Owner::Node(node % 3 + 1),
        "user" => owner = Owner::User("alice".into()),
        "no host" => hosts.clear(),
        "expired" => now -= 400 * DAY,
        "early" => now += DAY,
        _ => {}
    }

    let pair =
        authority::issue(&signer, &Request { owner: &owner, hosts: &hosts, now, valid_for: 365 * DAY })?;
    let secrets = cluster.secrets(node);
    fs::write(secrets.join("node.crt"), pair.certificate)?;
    if fault != "old key" {
        fs::write(secrets.join("node.key"), pair.key)?;
    }
    if fault == "foreign with authority" {
        fs::write(secrets.join("authority.crt"), signer.certificate)?;
    }
    Ok(format!("renewal with the fault: {fault}"))
}

/// Damages a file, or changes it as an editor might. Returns the description.
fn change_content(file: &Path, rng: &mut Rng) -> Result<String> {
    let mut bytes = fs::read(file)?;
    let at = rng.below(bytes.len() as u64) as usize;
    let change = pick(&["removed", "emptied", "cut", "bit flipped", "mark", "CRLF", "last newline"], rng);
    match change {
        "emptied" => bytes.clear(),
        "cut" => bytes.truncate(at),
        "bit flipped" => bytes[at] ^= 1,
        "mark" => bytes = ["\u{feff}".as_bytes(), &bytes].concat(),
        "CRLF" => bytes = Vec::from_iter(bytes.split(|byte| *byte == b'\n')).join(&b"\r\n"[..]),
        "last newline" => bytes = bytes.trim_ascii_end().into(),
        _ => {}
    }

    if change == "removed" {
        fs::remove_file(file)?
    } else {
        fs::write(file, bytes)?
    }
    Ok(format!("{}: {change}", file.display()))
}

fn change_permissions(file: &Path, rng: &mut Rng) -> Result<String> {
    let mode = pick(&[0o000, 0o200, 0o400, 0o666], rng);
    fs::set_permissions(file, Permissions::from_mode(mode))?;
    Ok(format!("{}: mode {mode:o}", file.display()))
}

/// Edits an address, the id or another setting in a node's config file. Returns the description.
fn change_address(node: &NodeFile, rng: &mut Rng) -> Result<String> {
    let (peer, unused) = (node.peer(), format!("127.0.0.1:{}", node.first_port + 2));

    // Each change is a text of the file and its replacement.
    let changes = [
        (peer.clone(), unused.clone()),
        (peer.clone(), node.api()),
        (peer, format!("127.0.0.2:{}", node.first_port + 1)),
        (node.api(), unused.clone()),
        ("[log]".into(), format!("[advertise]\npeer = {unused:?}\n[log]")),
        (format!("id = {}", node.id), format!("id = {}", node.id % 3 + 1)),
        ("\"\n[listen]".into(), "-new\"\n[listen]".into()),
        ("[tls]".into(), "[tls]\npeer = \"off\"".into()),
        ("[log]".into(), "[access]\nbrowser_hosts = [\"node.example\"]\n[log]".into()),
    ];
    let (old, new) = pick(&changes, rng);
    fs::write(node.path(), fs::read_to_string(node.path())?.replace(&old, &new))?;
    Ok(format!("{old:?} became {new:?}"))
}
