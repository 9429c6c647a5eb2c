//! The contexts of a user: names for clusters, each with its endpoints, its CA and a login.
//!
//! They are one TOML file, which names the files with secrets and never contains one. A change replaces the
//! file as a whole, under a lock, so a reader needs none.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::failure::{Exit, Failure};

/// The name that stands for no context.
pub const NONE: &str = "none";

/// Maximum length of a context's name, so that it fits into a table and into a file name.
pub const NAME_BYTES_MAX: usize = 64;

const FILE: &str = "contexts.toml";

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Contexts {
    /// The context of `tenure context use`.
    pub selected: Option<String>,
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

/// A *context* is a saved name for one cluster, with its endpoints, its CA and a login. All paths are
/// absolute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    pub endpoints: Vec<String>,
    pub tls_authority: Option<PathBuf>,
    pub tls_certificate: Option<PathBuf>,
    pub tls_key: Option<PathBuf>,
    pub token_file: Option<PathBuf>,
}

impl Contexts {
    /// Returns a context, or a failure with this exit code.
    pub fn get(&self, name: &str, exit: Exit) -> Result<&Context, Failure> {
        self.contexts.get(name).ok_or_else(|| {
            let names = Vec::from_iter(self.contexts.keys().map(String::as_str));
            let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            let message = format!("there is no context {name:?}; this user has: {known}");
            let next = "tenure context add NAME --endpoints HOST:PORT, or `tenure setup install` of the operator's folder";
            Failure::new(exit, "UNKNOWN_CONTEXT", message, next)
        })
    }
}

/// Refuses a name that a shell would need quoted, or that means no context.
pub fn check_name(name: &str) -> Result<(), Failure> {
    if name == NONE {
        return Err(Failure::usage(format!("the name {NONE:?} means no context; choose another one")));
    }

    let begins_alphanumeric = name.starts_with(|first: char| first.is_ascii_alphanumeric());
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter));
    if begins_alphanumeric && is_plain && name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(Failure::usage(format!(
        "{name:?} cannot name a context: use at most {NAME_BYTES_MAX} letters, digits and \"._-\", and begin with a letter or digit"
    )))
}

/// The directory with the contexts of one user.
#[derive(Clone, Debug)]
pub struct Store {
    directory: PathBuf,
}

impl Store {
    /// Returns the store in `$XDG_CONFIG_HOME/tenure`, or else in `$HOME/.config/tenure`.
    pub fn of_user() -> Result<Self, Failure> {
        // The XDG specification ignores relative paths: any working directory could supply contexts.
        let absolute =
            |variable| std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
        let base = absolute("XDG_CONFIG_HOME").or_else(|| Some(absolute("HOME")?.join(".config")));

        let message = "contexts have no directory: neither XDG_CONFIG_HOME nor HOME is an absolute path";
        let base = base.ok_or_else(|| Failure::new(Exit::Usage, "CONTEXTS", message, "set one of them"))?;
        Ok(Self::at(base.join("tenure")))
    }

    pub fn at(directory: impl Into<PathBuf>) -> Self {
        Self { directory: directory.into() }
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn file(&self) -> PathBuf {
        self.directory.join(FILE)
    }

    /// Reads the file. A user without one has no contexts.
    pub fn read(&self) -> Result<Contexts, Failure> {
        let file = self.file();
        let unusable = |why: String| {
            let message = format!("{}: {why}", file.display());
            let next =
                format!("correct or remove the file; with --context {NONE} a command does not read it");
            Failure::new(Exit::Usage, "CONTEXTS", message, &next)
        };

        // A service often has the HOME of another user, which it cannot search. It has no contexts there.
        if file.symlink_metadata().is_err() {
            return Ok(Contexts::default());
        }
        let text = text::file::read_toml(&file).map_err(|error| unusable(error.to_string()))?;

        // The error's own text quotes the line, into which a user may have pasted a token.
        toml::from_str(&text).map_err(|error: toml::de::Error| {
            let start = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(start).filter(|byte| *byte == b'\n').count();
            unusable(text::toml::explain(&text, &format!("line {line}: {}", error.message())))
        })
    }

    /// Changes the file. If `change` fails or the file is damaged, it stays as it is.
    pub fn update<T>(&self, change: impl FnOnce(&mut Contexts) -> Result<T, Failure>) -> Result<T, Failure> {
        let unwritable = |error: io::Error| {
            let message = format!("{} cannot be written: {error}", self.file().display());
            Failure::new(
                Exit::Error,
                "CONTEXTS",
                message,
                "check the owner of its directory, or set XDG_CONFIG_HOME",
            )
        };

        // The lock covers the read too, so that no concurrent change is lost.
        let directory = self.lock().map_err(unwritable)?;

        let mut contexts = self.read()?;
        let result = change(&mut contexts)?;

        // The rename is durable only once the directory is synced.
        self.write(&contexts).and_then(|()| directory.sync_all()).map_err(unwritable)?;
        Ok(result)
    }

    /// Creates the directory, and locks it until the returned file is dropped.
    fn lock(&self) -> io::Result<File> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.directory)?;
        let directory = File::open(&self.directory)?;
        directory.lock()?;
        Ok(directory)
    }

    /// Replaces the file atomically, through a temporary one. The caller must hold the lock.
    fn write(&self, contexts: &Contexts) -> io::Result<()> {
        let text = toml::to_string(contexts).map_err(io::Error::other)?;

        // The lock allows a fixed temporary name. An existing file of that name is removed and never opened:
        // it can be a symbolic link, and this process can run as root.
        let temporary = self.directory.join(format!("{FILE}.tmp"));
        let _ = std::fs::remove_file(&temporary);
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(temporary, self.file())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn add(store: &Store, name: &str) -> Result<(), Failure> {
        let context = Context { endpoints: vec!["[::1]:1".into()], ..Context::default() };
        store.update(|all| Ok(all.contexts.insert(name.into(), context))).map(drop)
    }

    #[test]
    fn concurrent_changes_are_all_kept() {
        let home = tempfile::tempdir().unwrap();
        let store = &Store::at(home.path().join("config/tenure"));
        std::thread::scope(|scope| {
            for number in 0..8 {
                scope.spawn(move || add(store, &format!("desk.{number}")).unwrap());
            }
        });
        assert_eq!(store.read().unwrap().contexts.len(), 8);

        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(store.directory()), mode(&store.directory().join(FILE))), (0o700, 0o600));
    }

    #[test]
    fn damaged_file_is_kept_and_not_quoted() {
        let home = tempfile::tempdir().unwrap();
        let damaged = "[contexts.desk]\ntoken = \"tenure_secret\"\n";
        std::fs::write(home.path().join(FILE), damaged).unwrap();

        let message = add(&Store::at(home.path()), "other").unwrap_err().message;
        assert!(message.contains("contexts.toml: line 2") && !message.contains("tenure_secret"), "{message}");
        assert_eq!(std::fs::read_to_string(home.path().join(FILE)).unwrap(), damaged);
    }

    #[test]
    fn link_at_temporary_name_is_not_followed() {
        let home = tempfile::tempdir().unwrap();
        let other = home.path().join("other");
        std::fs::write(&other, "kept").unwrap();
        std::os::unix::fs::symlink(&other, home.path().join("contexts.toml.tmp")).unwrap();

        add(&Store::at(home.path()), "desk").unwrap();
        assert_eq!(std::fs::read_to_string(other).unwrap(), "kept");
    }

    #[test]
    fn names_are_plain_and_limited() {
        for name in ["desk", "0.a_b-c", &"a".repeat(NAME_BYTES_MAX)] {
            assert!(check_name(name).is_ok(), "{name}");
        }
        for name in ["", NONE, "-a", "..", "a/b", "a b", "é", &"a".repeat(NAME_BYTES_MAX + 1)] {
            assert!(check_name(name).is_err(), "{name}");
        }
    }
}
