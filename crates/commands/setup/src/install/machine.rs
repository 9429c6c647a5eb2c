//! The machine on which a folder is installed: its file system, its users and its systemd.
//!
//! Below another root directory, nothing outside that directory is changed, and no service is started.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;

use anyhow::{Context, Result, ensure};
use cli_common::failure::{Exit, Failure};
use rustix::process::{getegid, geteuid};

use crate::disk::{self, Owner};

/// Exists while systemd runs the machine: see sd_booted(3).
const SYSTEMD_RUNS: &str = "/run/systemd/system";

pub struct Machine {
    /// `None`: the machine's own root directory.
    pub(crate) root: Option<PathBuf>,
    /// `None`: systemd does not run, or must not be asked.
    pub(crate) systemd: Option<Rc<dyn Systemd>>,
    /// Whether this process may change system files.
    pub(crate) is_privileged: bool,
    /// The user who has run the command through `sudo`.
    pub(crate) sudo_user: Option<String>,
}

/// The program `systemctl`.
pub(crate) trait Systemd {
    /// Runs it, and returns its standard output.
    fn systemctl(&self, arguments: &[&str]) -> Result<String>;
}

/// A line of the user database.
pub(crate) struct User {
    pub owner: Owner,
    pub home: PathBuf,
}

impl Machine {
    pub(crate) fn this() -> Self {
        let is_root = geteuid().is_root();
        Self {
            root: None,
            systemd: Path::new(SYSTEMD_RUNS).is_dir().then(|| Rc::new(Systemctl) as Rc<dyn Systemd>),
            is_privileged: is_root,
            sudo_user: std::env::var("SUDO_USER").ok().filter(|user| is_root && user != "root"),
        }
    }

    pub(crate) fn below(root: &Path) -> Self {
        Self { root: Some(root.to_owned()), systemd: None, is_privileged: true, sudo_user: None }
    }

    /// Returns the place of an absolute path of the machine.
    pub fn path(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        match &self.root {
            Some(root) => root.join(path.strip_prefix("/").unwrap_or(path)),
            None => path.to_owned(),
        }
    }

    /// Whether services can be installed: systemd runs, or the files are for another root directory.
    pub(crate) fn has_services(&self) -> bool {
        self.systemd.is_some() || self.root.is_some()
    }

    /// Fails unless this process can install a service.
    pub fn require_root(&self) -> Result<()> {
        if !self.is_privileged {
            let message = "only root can install this folder; nothing was changed";
            let next = "run the command again with sudo";
            return Err(Failure::new(Exit::NotPermitted, "NOT_ROOT", message, next).into());
        }
        if !self.has_services() {
            let message = "systemd does not run on this machine; nothing was changed";
            let next = "install it on a machine with systemd; a node also runs in place: tenure node --config FOLDER/node.toml";
            return Err(crate::refusal("NO_SYSTEMD", message, next));
        }
        Ok(())
    }

    /// Returns the ids of a user, if it exists.
    pub fn user(&self, name: &str) -> Result<Option<Owner>> {
        Ok(self.find_user(name)?.map(|user| user.owner))
    }

    pub(crate) fn find_user(&self, name: &str) -> Result<Option<User>> {
        let database = match &self.root {
            // Unlike `/etc/passwd`, `getent` also knows the users of LDAP.
            None => {
                let output = Command::new("getent").args(["passwd", "--", name]).output();
                String::from_utf8_lossy(&output.context("getent cannot be run")?.stdout).into_owned()
            }
            // A root directory without users gets files of the caller.
            Some(_) => disk::read(&self.path("/etc/passwd"))?.unwrap_or_else(|| {
                format!("{name}:x:{}:{}::/{name}:", geteuid().as_raw(), getegid().as_raw())
            }),
        };
        Ok(database.lines().find_map(|line| parse_user(line, name)))
    }

    /// Returns the owner to give a file. Only root can give files away, so other users keep theirs.
    pub(crate) fn settable(&self, owner: Owner) -> Option<Owner> {
        geteuid().is_root().then_some(owner)
    }
}

fn parse_user(line: &str, name: &str) -> Option<User> {
    let fields: Vec<&str> = line.split(':').collect();
    let [found, _, uid, gid, _, home, ..] = fields[..] else { return None };
    let owner = Owner { uid: uid.parse().ok()?, gid: gid.parse().ok()? };
    (found == name).then(|| User { owner, home: home.into() })
}

struct Systemctl;

impl Systemd for Systemctl {
    fn systemctl(&self, arguments: &[&str]) -> Result<String> {
        let output = Command::new("systemctl").args(arguments).output().context("systemctl cannot be run")?;
        let complaint = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "`systemctl {}` failed: {}", arguments.join(" "), complaint.trim());
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
