//! The set-up folder on the operator's machine. Only its owner can read it.
//!
//! ```text
//! setup.toml                  the arguments of `create`
//! authority/  secrets/        the CA, tokens and the password: never copied to a machine
//! NODE/                       one for each node: node.toml and the files that it names
//! operator/  backup/          the CA's certificate and access tokens
//! bots/BOT/
//! ```
//!
//! Every change of a sub-folder that a machine installs enters its history first.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use cli_common::failure::{Exit, Failure};
use node::config::{Config, ConfigError, Listener, host};
use tenure_client::{Client, ConnectOptions};
use toml_edit::DocumentMut;

use crate::disk::{self, PRIVATE_DIRECTORY, PRIVATE_FILE};
use crate::history::{self, History};
use crate::manifest::{self, Kind, Manifest};
use crate::report::Report;
use crate::settings::{self, Settings};
use crate::{names, refusal, shell};

pub const AUTHORITY: &str = "authority";
pub const SECRETS: &str = "secrets";
pub const OPERATOR: &str = "operator";
pub const BACKUP: &str = "backup";
pub const BOTS: &str = "bots";

pub const NODE_FILE: &str = "node.toml";
pub const AUTHORITY_CERTIFICATE: &str = "authority.crt";
pub const ADMIN_TOKEN: &str = "admin.token";
pub const BACKUP_TOKEN: &str = "backup.token";

/// A set-up folder. Other set-up commands wait while it is open.
pub struct Folder {
    directory: PathBuf,
    pub settings: Settings,
    /// The relative paths of the files that this command has changed.
    changed: RefCell<BTreeSet<PathBuf>>,
    _lock: File,
}

impl Folder {
    /// Opens a complete folder.
    pub fn open(directory: &Path) -> Result<Self> {
        let folder = Self::open_unfinished(directory)?;
        let Some(name) = folder.unfinished() else { return Ok(folder) };
        let message = format!("{} is incomplete: it has no {}", folder.path(name).display(), manifest::FILE);
        Err(refusal(
            "INCOMPLETE",
            message,
            "repeat the command that was interrupted, or `tenure setup create`",
        ))
    }

    /// Opens a folder that an interrupted command may have left incomplete.
    pub fn open_unfinished(directory: &Path) -> Result<Self> {
        let missing = || {
            let message =
                format!("{} is not a set-up folder: it has no {}", directory.display(), settings::FILE);
            let next = "pass the folder that `tenure setup create` has written (`tenure setup rebuild` replaces a \
                        lost one: docs/security.md#the-folder-is-lost)";
            Failure::new(Exit::NotFound, "NO_FOLDER", message, next)
        };
        if !directory.is_dir() {
            return Err(missing().into());
        }

        let lock = lock(directory)?;
        let settings = read_settings(directory)?.ok_or_else(missing)?;
        Ok(Self { directory: directory.to_owned(), settings, changed: RefCell::default(), _lock: lock })
    }

    /// Opens a folder, or begins a new one with these settings. An existing folder keeps its own settings.
    pub fn open_or_create(directory: &Path, new: &Settings) -> Result<Self> {
        disk::create_directories(directory, PRIVATE_DIRECTORY, None)?;
        let lock = lock(directory)?;
        let existing = read_settings(directory)?;
        let is_new = existing.is_none();
        let settings = existing.unwrap_or_else(|| new.clone());
        let folder =
            Self { directory: directory.to_owned(), settings, changed: RefCell::default(), _lock: lock };

        if is_new {
            refuse_other_files(directory)?;
            disk::set_access(directory, PRIVATE_DIRECTORY, None)?;
            folder.write_settings()?;
        }
        Ok(folder)
    }

    /// Returns the first sub-folder that has no manifest.
    pub fn unfinished(&self) -> Option<String> {
        let mut names = self.node_names().into_iter().chain([OPERATOR.to_owned(), BACKUP.to_owned()]);
        names.find(|name| !self.path(name).join(manifest::FILE).exists())
    }

    pub fn cluster(&self) -> &str {
        &self.settings.cluster
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn path(&self, relative: impl AsRef<Path>) -> PathBuf {
        self.directory.join(relative)
    }

    pub fn node_names(&self) -> Vec<String> {
        self.settings.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Returns the text of a file, or `None` if it does not exist.
    pub fn read(&self, relative: impl AsRef<Path>) -> Result<Option<String>> {
        disk::read(&self.path(relative))
    }

    /// Returns the text of a file that every complete folder has.
    pub fn require(&self, relative: impl AsRef<Path>) -> Result<String> {
        let path = self.path(relative);
        let missing = || {
            refusal("INCOMPLETE", format!("{} is missing", path.display()), "repeat `tenure setup create`")
        };
        disk::read(&path)?.ok_or_else(missing)
    }

    /// Writes a file, unless it has this text already.
    pub fn write(&self, relative: impl AsRef<Path>, text: &str) -> Result<()> {
        self.write_checked(relative.as_ref(), text, |_| Ok(()))
    }

    fn write_checked(
        &self,
        relative: &Path,
        text: &str,
        check: impl FnOnce(&Path) -> Result<()>,
    ) -> Result<()> {
        let path = self.path(relative);
        let old = disk::read(&path)?;
        if old.as_deref() == Some(text) {
            return Ok(());
        }

        disk::create_directories(path.parent().unwrap_or(&self.directory), PRIVATE_DIRECTORY, None)?;
        disk::write_checked(&path, text, PRIVATE_FILE, None, |new| {
            check(new)?;
            self.add_to_history(relative, old.as_deref(), Some(text))
        })?;
        self.changed.borrow_mut().insert(relative.to_owned());
        Ok(())
    }

    pub fn remove(&self, relative: impl AsRef<Path>) -> Result<()> {
        let relative = relative.as_ref();
        let Some(old) = self.read(relative)? else { return Ok(()) };

        self.add_to_history(relative, Some(&old), None)?;
        disk::remove(&self.path(relative))?;
        self.changed.borrow_mut().insert(relative.to_owned());
        Ok(())
    }

    fn add_to_history(&self, relative: &Path, old: Option<&str>, new: Option<&str>) -> Result<()> {
        let depth = if relative.starts_with(BOTS) { 2 } else { 1 };
        let sub_folder: PathBuf = relative.components().take(depth).collect();
        let file: PathBuf = relative.components().skip(depth).collect();
        let stays_here = relative.starts_with(AUTHORITY) || relative.starts_with(SECRETS);
        if stays_here || file.as_os_str().is_empty() || file == Path::new(history::FILE) {
            return Ok(());
        }

        let directory = self.path(sub_folder);
        let mut history = History::read(&directory)?;
        history.add(&file, old, new);
        disk::write(&directory.join(history::FILE), &history.to_text(), PRIVATE_FILE, None)
    }

    /// Gives the folder another name in the same directory.
    pub(crate) fn rename(&mut self, directory: &Path) -> Result<()> {
        disk::rename(&self.directory, directory)?;
        self.directory = directory.to_owned();
        Ok(())
    }

    pub fn write_settings(&self) -> Result<()> {
        self.write(settings::FILE, &self.settings.to_text())
    }

    /// Returns a node's config file, with the operator's edits and comments.
    pub fn node_file(&self, name: &str) -> Result<DocumentMut> {
        // The node's own parser has the better messages, and they never quote a secret.
        self.node_config(name)?;
        let relative = Path::new(name).join(NODE_FILE);
        self.require(&relative)?
            .parse()
            .map_err(|_| anyhow!("{} is not TOML", self.path(&relative).display()))
    }

    /// Writes a node's config file, unless a node would refuse its text.
    pub fn write_node_file(&self, name: &str, document: &DocumentMut) -> Result<()> {
        let relative = Path::new(name).join(NODE_FILE);
        let path = self.path(&relative);
        self.write_checked(&relative, &document.to_string(), |new| match Config::load_unresolved(new) {
            Ok(_) => Ok(()),
            Err(ConfigError::Wrong { why, .. }) => Err(anyhow!("{} would be invalid: {why}", path.display())),
            Err(error) => Err(error.into()),
        })
    }

    /// Returns a node's settings as its file has them, with relative paths. Asks no name server, unless the
    /// file is wrong.
    pub fn node_config(&self, name: &str) -> Result<Config> {
        let relative = Path::new(name).join(NODE_FILE);

        // After a parse error the node's own loader reads the file again, since it has the better messages.
        match Config::from_toml(&self.require(&relative)?) {
            Ok(config) => Ok(config),
            Err(_) => Ok(Config::load_unresolved(&self.path(relative))?),
        }
    }

    /// Returns the gRPC addresses of all nodes.
    pub fn endpoints(&self) -> Result<Vec<String>> {
        let endpoint = |name: &String| Ok(self.node_config(name)?.advertise(Listener::Api));
        self.node_names().iter().map(endpoint).collect()
    }

    /// Returns a client with the login of the first admin. It ignores flags, variables and contexts. Needs a
    /// Tokio runtime.
    pub fn client(&self) -> Result<Client> {
        self.client_with(&self.operator_token(ADMIN_TOKEN)?)
    }

    /// Returns such a client with another access token.
    pub fn client_with(&self, token: &str) -> Result<Client> {
        self.client_trusting(&self.require(Path::new(AUTHORITY).join(AUTHORITY_CERTIFICATE))?, token)
    }

    /// Returns such a client that accepts only the CAs in this text.
    pub(crate) fn client_trusting(&self, authority: &str, token: &str) -> Result<Client> {
        let options = ConnectOptions::default().with_token(token)?.with_tls(authority.as_bytes(), None)?;
        Ok(Client::new(self.endpoints()?, options)?)
    }

    /// Returns a token in the operator's folder. The operator can have pasted it there.
    pub(crate) fn operator_token(&self, file: &str) -> Result<String> {
        let relative = Path::new(OPERATOR).join(file);
        let token = text::characters::value(&self.require(&relative)?);
        token.map_err(|why| anyhow!("{}: {why}", self.path(&relative).display()))
    }

    /// Returns the cluster as a confirmation names it.
    pub(crate) fn description(&self) -> Result<String> {
        Ok(format!("{}, {}", self.cluster(), self.endpoints()?.join(",")))
    }

    /// Completes a sub-folder with the CA's certificate and its manifest.
    pub fn seal(&self, relative: impl AsRef<Path>, kind: Kind, name: &str) -> Result<()> {
        let directory = relative.as_ref();
        let authority = self.require(Path::new(AUTHORITY).join(AUTHORITY_CERTIFICATE))?;
        let certificate_directory =
            if kind == Kind::Node { directory.join("tls") } else { directory.to_owned() };
        self.write(certificate_directory.join(AUTHORITY_CERTIFICATE), &authority)?;

        let manifest = Manifest {
            kind,
            cluster: self.settings.cluster.clone(),
            id: self.settings.id.clone(),
            name: name.to_owned(),
            endpoints: self.endpoints()?,
        };
        self.write(directory.join(manifest::FILE), &manifest.to_text())
    }

    /// Returns the commands that copy a node's folder to its machine, and install it there.
    pub fn install_commands(&self, name: &str) -> Result<Vec<String>> {
        let address = self.node_config(name)?.advertise(Listener::Api);
        let host = host(&address);
        let target = shell::quote(&format!("root@{}:", names::bracketed(host)));
        Ok(vec![
            format!("scp -r {} {target}", shell::path(&self.path(name))),
            format!("ssh root@{host} tenure setup install {name}"),
        ])
    }

    /// Returns the commands that install the folders of all nodes.
    pub fn install_commands_of_all(&self) -> Result<Vec<String>> {
        let commands = self.node_names().into_iter().map(|name| self.install_commands(&name));
        Ok(commands.collect::<Result<Vec<_>>>()?.concat())
    }

    /// Fails if a node would refuse the text of its file. A command that edits several files calls it first.
    pub fn check_node_files(&self) -> Result<()> {
        for name in self.node_names() {
            self.node_config(&name)?;
            Config::load_unresolved(&self.path(name).join(NODE_FILE))?;
        }
        Ok(())
    }

    /// Returns the output of a command, with the files that it has changed.
    pub fn report(&self, notes: Vec<String>, next: Vec<String>) -> Report {
        let files: Vec<String> =
            self.changed.borrow().iter().map(|file| self.path(file).display().to_string()).collect();
        Report { cluster: self.settings.cluster.clone(), changed: !files.is_empty(), files, notes, next }
    }
}

/// Waits for an exclusive lock on the directory. It lasts until the returned file is dropped.
fn lock(directory: &Path) -> Result<File> {
    let locked = File::open(directory).and_then(|file| file.lock().map(|()| file));
    locked.with_context(|| format!("{} cannot be opened", directory.display()))
}

fn read_settings(directory: &Path) -> Result<Option<Settings>> {
    let path = directory.join(settings::FILE);
    let Some(text) = disk::read(&path)? else { return Ok(None) };
    toml::from_str(&text).with_context(|| format!("{} is damaged", path.display()))
}

/// Refuses a directory with files of others: it would become private, and they could be taken for keys of
/// this cluster.
fn refuse_other_files(directory: &Path) -> Result<()> {
    let own_temporary = disk::temporary(&directory.join(settings::FILE));
    let mut entries =
        directory.read_dir().with_context(|| format!("{} cannot be read", directory.display()))?;

    // An interrupted `create` can have left the temporary file of the settings.
    if entries.all(|entry| entry.is_ok_and(|entry| entry.path() == own_temporary)) {
        return Ok(());
    }
    let message =
        format!("{} is neither empty nor a set-up folder; nothing was changed", directory.display());
    Err(refusal("NOT_EMPTY", message, "name a new directory"))
}
