//! The CA of a set-up folder and the certificates of its nodes, and `tenure setup renew`.
//!
//! A key is written before its certificate, and is replaced only on request. So an interrupted command
//! continues with the same key, and a renewal changes one file on each node.
//!
//! While one CA replaces another, the CA's file has both certificates. The first one signs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use node::config::{Config, Listener, host};
use tls::authority::{self, Pair, Request};
use tls::{CertificateInfo, Owner};

use crate::folder::{ADMIN_TOKEN, AUTHORITY, AUTHORITY_CERTIFICATE, BACKUP, Folder, OPERATOR};
use crate::node_file::{CERTIFICATE, KEY};
use crate::report::Report;
use crate::rotate::state::State;
use crate::{block_on, complete, refusal, rollout, shell};

pub const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Validity of a new CA. All certificates must be replaced before it expires.
pub const AUTHORITY_DAYS: u32 = 3650;

/// Default validity of any other certificate.
pub const DAYS: u32 = 365;

const AUTHORITY_KEY: &str = "authority.key";

const CERTIFICATE_END: &str = "-----END CERTIFICATE-----";

#[derive(clap::Args, Debug)]
pub struct Renew {
    /// The set-up folder.
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
    /// Days until the certificates expire.
    #[arg(long, default_value_t = DAYS, value_parser = clap::value_parser!(u32).range(1..=AUTHORITY_DAYS as i64))]
    pub days: u32,
    /// Also give each node a new key.
    #[arg(long)]
    pub new_keys: bool,
    /// Stop trusting the CA that a new one has replaced. Every node must run with a certificate of the new
    /// one.
    #[arg(long)]
    pub drop_old_ca: bool,
    /// Renew although a machine may not trust the folder's new CA yet, such as after all certificates have
    /// expired.
    #[arg(long)]
    pub force: bool,
}

pub(crate) fn renew(renew: &Renew) -> Result<Report> {
    let folder = Folder::open(&renew.directory)?;
    let authority = load_authority(&folder)?;
    folder.check_node_files()?;
    if !renew.force {
        refuse_unknown_authority(&folder)?;
    }
    if renew.drop_old_ca {
        drop_old_authorities(&folder, &authority)?;
    }

    let mut notes = Vec::new();
    for name in folder.node_names() {
        // The certificate goes first: after an interruption it would look complete beside the new key.
        if renew.new_keys && uses_own_files(&folder.node_config(&name)?) {
            folder.remove(Path::new(&name).join(CERTIFICATE))?;
            folder.remove(Path::new(&name).join(KEY))?;
        }
        if !issue(&folder, &authority, &name, renew.days)? {
            notes.push(format!("{name} was left out: its tls.certificate is not {CERTIFICATE}"));
        }
    }
    // An edit of a node's addresses reaches the other folders too.
    complete::seal_all(&folder)?;

    let end = SystemTime::now() + DAY * renew.days;
    let keys = if renew.new_keys { "each node has a new key" } else { "no key has changed" };
    notes.push(format!("the new certificates expire at {}; {keys}", humantime::format_rfc3339_seconds(end)));
    let authorities = CertificateInfo::read(&folder.path(AUTHORITY).join(AUTHORITY_CERTIFICATE))?;
    if let Some(early) = authorities.first().filter(|authority| authority.ends_at < end) {
        let early = humantime::format_rfc3339_seconds(early.ends_at);
        notes.push(format!("the CA expires earlier, at {early}; replace it before then: docs/security.md"));
    }

    let mut next =
        if renew.drop_old_ca { rollout::everywhere(&folder)? } else { folder.install_commands_of_all()? };
    next.push(format!("tenure --context {} check health", folder.cluster()));
    if has_replaced_others(&authorities) {
        let directory = shell::path(folder.directory());
        next.push(format!(
            "tenure setup renew {directory} --drop-old-ca   # unless a client needs the old CA"
        ));
    }
    Ok(folder.report(notes, next))
}

/// Returns whether the CA that signs has replaced the others in its file. One that outlasts it is its
/// successor or its root, and must stay.
fn has_replaced_others(authorities: &[CertificateInfo]) -> bool {
    let Some((signing, others)) = authorities.split_first() else { return false };
    !others.is_empty() && others.iter().all(|other| other.ends_at <= signing.ends_at)
}

/// Refuses to sign with the CA of a rebuilt folder before the machines have it. A bot would keep its open
/// connections, and fail at the next failover.
fn refuse_unknown_authority(folder: &Folder) -> Result<()> {
    if !State::read(folder)?.has_new_authority {
        return Ok(());
    }
    let message =
        "the machines and their running bots may not trust this folder's new CA yet; nothing was changed";
    let next =
        format!("tenure setup rotate {}, and the commands that it prints", shell::path(folder.directory()));
    Err(refusal("NEW_AUTHORITY", message, &next))
}

/// Leaves only the CA that signs. Refuses unless every node serves a certificate of it: the first node that
/// installs this folder would refuse the others.
fn drop_old_authorities(folder: &Folder, authority: &Pair) -> Result<()> {
    let first = authority.certificate.split_inclusive(CERTIFICATE_END).next().unwrap_or_default();
    let first = format!("{first}\n");

    let (with_new, with_any) = block_on(async {
        let client = folder.client_trusting(&first, &folder.operator_token(ADMIN_TOKEN)?)?;
        let with_new = client.statuses(Duration::ZERO).await;
        let with_any = folder.client()?.statuses(Duration::ZERO).await;
        Ok((with_new, with_any))
    })?;
    for ((address, answer), (_, with_any)) in with_new.into_iter().zip(with_any) {
        let Err(error) = answer else { continue };

        // No renewal helps a node that answers under none of the CAs.
        if let Err(error) = with_any {
            let message = format!(
                "{address} does not answer, so its CA is unknown: {}; nothing was changed",
                error.message()
            );
            let next = "start or replace that node, and repeat this command";
            return Err(refusal("OLD_AUTHORITY_IN_USE", message, next));
        }

        let message = format!(
            "{address} does not answer with a certificate of the new CA: {}; nothing was changed",
            error.message()
        );
        let next =
            format!("tenure setup renew {}, and install each node's folder", shell::path(folder.directory()));
        return Err(refusal("OLD_AUTHORITY_IN_USE", message, &next));
    }
    folder.write(Path::new(AUTHORITY).join(AUTHORITY_CERTIFICATE), &first)
}

/// Creates the CA, unless the folder has its certificate. A folder whose CA's key is kept elsewhere stays so.
pub(crate) fn complete_authority(folder: &Folder) -> Result<()> {
    let mut copies = vec![PathBuf::from(AUTHORITY), OPERATOR.into(), BACKUP.into()];
    copies.extend(folder.node_names().iter().map(|name| Path::new(name).join("tls")));
    let copies: Vec<PathBuf> = copies.iter().map(|directory| directory.join(AUTHORITY_CERTIFICATE)).collect();

    let certificate = match complete::first_text(folder, &copies)? {
        Some(certificate) => certificate,
        None => new_authority(folder, &folder.settings.id)?,
    };
    // The first path is the CA's own directory. The other copies are written with the manifests.
    folder.write(&copies[0], &certificate)
}

/// Gives a folder without a CA a new one, which it trusts beside those in `installed`.
pub(crate) fn add_authority(folder: &Folder, installed: &str) -> Result<()> {
    // Clients find a CA by its name, so the new one must not have that of the old one.
    let new = new_authority(folder, &complete::random_hex())?;
    folder.write(Path::new(AUTHORITY).join(AUTHORITY_CERTIFICATE), &(new + installed))
}

/// Gives a folder without a CA the one in `installed`. Fails unless the file has its key.
pub(crate) fn restore_authority(folder: &Folder, installed: &str, key_file: &Path) -> Result<()> {
    let next = "pass authority/authority.key of a copy of this folder, or leave --ca-key out to get a new CA";
    let wrong = |why: String| refusal("NO_AUTHORITY", format!("{}: {why}", key_file.display()), next);
    let key = text::file::read(key_file).map_err(|error| wrong(error.to_string()))?;
    let pair = Pair { certificate: installed.to_owned(), key };
    authority::check(&pair).map_err(|error| wrong(error.to_string()))?;

    folder.write(Path::new(AUTHORITY).join(AUTHORITY_KEY), &pair.key)?;
    folder.write(Path::new(AUTHORITY).join(AUTHORITY_CERTIFICATE), &pair.certificate)
}

/// Returns the certificate of a new CA, and writes its key. Its name ends with the beginning of `id`.
fn new_authority(folder: &Folder, id: &str) -> Result<String> {
    let key = key(folder, &Path::new(AUTHORITY).join(AUTHORITY_KEY))?;
    // Libraries allow 64 characters in a common name.
    let name = format!("Tenure {:.48} {id:.8}", folder.cluster());
    Ok(authority::self_sign(&key, &name, SystemTime::now(), DAY * AUTHORITY_DAYS)?)
}

/// Returns the CA with its key.
pub(crate) fn load_authority(folder: &Folder) -> Result<Pair> {
    let directory = folder.path(AUTHORITY);
    let next = "put the CA's files back, or replace the CA: docs/security.md";
    let Some(key) = folder.read(Path::new(AUTHORITY).join(AUTHORITY_KEY))? else {
        let message =
            format!("{} lacks {AUTHORITY_KEY}, so no certificate can be issued", directory.display());
        return Err(refusal("NO_AUTHORITY", message, next));
    };

    let pair = Pair { certificate: folder.require(Path::new(AUTHORITY).join(AUTHORITY_CERTIFICATE))?, key };
    authority::check(&pair)
        .map_err(|why| refusal("NO_AUTHORITY", format!("{}: {why}", directory.display()), next))?;
    Ok(pair)
}

/// Issues a node's certificate, unless it has one with its key.
pub(crate) fn complete_node(folder: &Folder, name: &str) -> Result<()> {
    let directory = folder.path(name);
    let is_complete = directory.join(CERTIFICATE).exists() && directory.join(KEY).exists();
    if is_complete || !uses_own_files(&folder.node_config(name)?) {
        return Ok(());
    }

    // The old certificate is removed first: after an interruption it would look complete beside the new key.
    let authority = load_authority(folder)?;
    folder.remove(Path::new(name).join(CERTIFICATE))?;
    issue(folder, &authority, name, DAYS).map(drop)
}

/// Writes a certificate for the id and the addresses in a node's file. Returns false if that file names
/// another certificate.
fn issue(folder: &Folder, authority: &Pair, name: &str, days: u32) -> Result<bool> {
    let config = folder.node_config(name)?;
    if !uses_own_files(&config) {
        return Ok(false);
    }

    let key = key(folder, &Path::new(name).join(KEY))?;
    let request = Request {
        owner: &Owner::Node(config.node.id),
        hosts: &hosts_of(&config, &[]),
        now: SystemTime::now(),
        valid_for: DAY * days,
    };
    let certificate = authority::certify(authority, &key, &request)
        .with_context(|| format!("{name} gets no certificate"))?;
    folder.write(Path::new(name).join(CERTIFICATE), &certificate)?;
    Ok(true)
}

/// Returns whether the node's config file names the certificate and key that `tenure setup` manages.
pub(crate) fn uses_own_files(config: &Config) -> bool {
    config
        .tls
        .files()
        .is_some_and(|files| files.certificate == Path::new(CERTIFICATE) && files.key == Path::new(KEY))
}

/// Returns the key in a file, which it creates if it is missing.
fn key(folder: &Folder, relative: &Path) -> Result<String> {
    let key = folder.read(relative)?.map_or_else(authority::new_key, Ok)?;
    folder.write(relative, &key)?;
    Ok(key)
}

/// Returns every name and address of a node: those that it advertises, those that it listens on, and those of
/// its own machine.
pub fn hosts_of(config: &Config, more: &[String]) -> Vec<String> {
    let mut hosts: BTreeSet<String> = more.iter().cloned().collect();
    hosts.extend(["localhost".into(), "127.0.0.1".into()]);
    for listener in Listener::ALL {
        for address in [config.advertise(listener), config.listen(listener)] {
            let host = host(&address);
            if !matches!(host, "0.0.0.0" | "::") {
                hosts.insert(host.to_owned());
            }
        }
    }
    hosts.into_iter().collect()
}
