//! Checks at the installation that the unit's user can run the bot. A standby would find that out only at the
//! failover.
//!
//! systemd makes up that user at each start. So it owns no file and is in no group, and only the permissions
//! of others count.

use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::unit;
use crate::refusal;

/// The `PATH` of a systemd service.
const SERVICE_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Directories that the unit replaces with empty ones.
const HIDDEN_FROM_BOT: [&str; 2] = ["/tmp", "/var/tmp"];

/// Permissions of others.
const READ: u32 = 0o4;
const EXECUTE: u32 = 0o1;

/// Length of a script's first line that the kernel reads.
const INTERPRETER_LINE_BYTES_MAX: u64 = 256;

/// Size of a file that becomes a credential. systemd allows 1 MiB for all those of a unit.
const CREDENTIAL_BYTES_MAX: u64 = 256 * 1024;

/// The user of a bot's unit.
pub(super) struct BotUser {
    /// It owns everything in there.
    pub(super) own_directory: PathBuf,
    /// A drop-in of the unit may name another user, or groups.
    pub(super) has_drop_in: bool,
}

impl BotUser {
    /// Refuses a command whose program this user cannot run. Returns notes about the files that it may not be
    /// able to read.
    pub(super) fn check(&self, command: &[String]) -> Result<Vec<String>> {
        let (program, arguments) = command.split_first().context("the bot has no command")?;

        // Joining an absolute path returns that path.
        let candidates = SERVICE_PATH.iter().map(|directory| Path::new(directory).join(program));
        let obstacles = candidates.filter(|path| path.exists()).map(|path| self.obstacle_to_running(&path));

        // `None` sorts first, so one candidate without an obstacle is enough. With a drop-in the user may be
        // another one, and an obstacle is only a note.
        let obstacle = match obstacles.min() {
            None => return Err(no_program(program, "it is missing on this machine")),
            Some(Some(why)) if !self.has_drop_in => return Err(no_program(program, &why)),
            Some(obstacle) => obstacle,
        };

        let private = self.private_files(command);
        let files =
            arguments.iter().filter(|argument| argument.starts_with('/') && !private.contains(argument));
        let obstacles =
            obstacle.into_iter().chain(files.filter_map(|path| self.obstacle(Path::new(path), READ)));
        Ok(obstacles.map(|why| format!("{why}: the bot fails if it needs that file")).collect())
    }

    /// Returns the files among the arguments that this user cannot read, and that systemd can hand to it.
    pub(super) fn private_files(&self, command: &[String]) -> Vec<String> {
        let is_private = |path: &&str| {
            let is_small = |file: Metadata| file.is_file() && file.len() <= CREDENTIAL_BYTES_MAX;
            path.starts_with('/')
                && unit::quote(path) == *path
                && Path::new(path).metadata().is_ok_and(is_small)
                && self.obstacle(Path::new(path), READ).is_some()
        };

        let paths = command.iter().skip(1).map(|argument| unit::value_of(argument)).filter(is_private);
        if self.has_drop_in {
            Vec::new()
        } else {
            BTreeSet::from_iter(paths.map(str::to_owned)).into_iter().collect()
        }
    }

    /// Returns why this user cannot run a program. A script must also be readable, and its interpreter
    /// executable.
    fn obstacle_to_running(&self, program: &Path) -> Option<String> {
        match interpreter_of(program) {
            Some(interpreter) => {
                self.obstacle(program, READ | EXECUTE).or(self.obstacle(&interpreter, EXECUTE))
            }
            None => self.obstacle(program, EXECUTE),
        }
    }

    /// Returns why this user lacks these permissions on a file.
    fn obstacle(&self, path: &Path, wanted: u32) -> Option<String> {
        let Ok(resolved) = path.canonicalize() else {
            return Some(format!("{} is missing on this machine", path.display()));
        };
        if self.owns(&resolved) {
            return None;
        }

        let is_hidden = |hidden: &&&str| path.starts_with(hidden) || resolved.starts_with(hidden);
        if let Some(hidden) = HIDDEN_FROM_BOT.iter().find(is_hidden) {
            return Some(format!("{} is in {hidden}, of which the bot gets an empty one", path.display()));
        }

        // The directories of a link count as well as those of its target, as in a virtual environment.
        let foreign = [path, &resolved].into_iter().filter(|path| !self.owns(path));
        let directories = foreign.flat_map(|path| path.ancestors().skip(1));
        let mut needs = directories.map(|directory| (directory, EXECUTE)).chain([(&*resolved, wanted)]);
        needs.find_map(|(part, wanted)| {
            let mode = part.metadata().ok()?.permissions().mode() & 0o777;
            (mode & wanted != wanted)
                .then(|| format!("{} has the mode {mode:04o}, which shuts out other users", part.display()))
        })
    }

    /// Returns whether a path is in the bot's own directory, or in its target: that directory is a link into
    /// one that only root can enter from outside the unit.
    fn owns(&self, path: &Path) -> bool {
        path.starts_with(&self.own_directory)
            || self.own_directory.canonicalize().is_ok_and(|own| path.starts_with(own))
    }
}

fn no_program(program: &str, why: &str) -> anyhow::Error {
    let message = format!("the bot's user cannot run {program}: {why}; nothing was changed");
    let next = "install it where every user can run it, such as /opt, or run `tenure setup bot` with another command";
    refusal("NO_PROGRAM", message, next)
}

/// Returns the program that the first line of a script names.
fn interpreter_of(script: &Path) -> Option<PathBuf> {
    let mut start = Vec::new();
    File::open(script).ok()?.take(INTERPRETER_LINE_BYTES_MAX).read_to_end(&mut start).ok()?;

    let line = String::from_utf8_lossy(start.strip_prefix(b"#!")?);
    line.split_whitespace().next().map(PathBuf::from)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};

    use super::*;

    fn notes(command: &[&str], own_directory: &Path) -> Result<Vec<String>> {
        let user = BotUser { own_directory: own_directory.into(), has_drop_in: false };
        user.check(&Vec::from_iter(command.iter().map(ToString::to_string)))
    }

    #[test]
    fn missing_program_is_refused() {
        let check = |command: &[&str]| notes(command, "/var/lib/bot".as_ref());
        assert!(check(&["sh", "-c", "/bin/sh"]).unwrap().is_empty());
        assert_eq!(check(&["/bin/sh", "/no/such/bot.sh", "/tmp"]).unwrap().len(), 2);
        assert!(check(&["/no/such/bot"]).is_err() && check(&["no-such-bot"]).is_err());
    }

    #[test]
    fn private_file_needs_no_note() {
        let file = tempfile::NamedTempFile::new_in("/dev/shm").unwrap();
        let path = file.path().to_str().unwrap();
        let command = ["sh", "/etc/passwd", path, &format!("--config={path}")];

        let user = BotUser { own_directory: "/var/lib/bot".into(), has_drop_in: false };
        assert_eq!(user.private_files(&command.map(str::to_owned)), [path]);
        assert!(notes(&command, &user.own_directory).unwrap().is_empty());
    }

    #[test]
    fn private_directory_is_refused() {
        let home = tempfile::tempdir_in("/dev/shm").unwrap();
        let set_mode = |path: &Path, mode| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        let (script, interpreter) = (home.path().join("bot"), home.path().join("venv/python"));

        fs::create_dir(home.path().join("venv")).unwrap();
        std::os::unix::fs::symlink("/bin/sh", &interpreter).unwrap();
        fs::write(&script, format!("#!{}\n", interpreter.display())).unwrap();
        [home.path(), &script].into_iter().for_each(|path| set_mode(path, 0o755));

        let command = [script.to_str().unwrap()];
        set_mode(&home.path().join("venv"), 0o750);
        let error = notes(&command, "/var/lib/bot".as_ref()).unwrap_err();
        assert!(error.to_string().contains("venv has the mode 0750"), "{error}");
        assert!(notes(&command, home.path()).is_ok());

        set_mode(&home.path().join("venv"), 0o751);
        assert!(notes(&command, "/var/lib/bot".as_ref()).is_ok());
    }
}
