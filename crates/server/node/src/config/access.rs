//! Access checks of `tenure node check`: can the node read its secrets and write its data? Runs before the
//! node does, so it reports only what it can prove then.
//!
//! `preflight.rs` and `tenure node check` call it after the file was loaded. A read-only or too small disk
//! and an unreadable password file fail the check. So does a secret that everybody can read, but it
//! stops no node. A file that the node's user may not be able to access causes a warning.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, StatVfsMountFlags, access, statvfs};
use rustix::io::Errno;
use rustix::process::geteuid;

use super::exchange::Secret;
use super::{Config, ConfigError, Size, passwords};

/// Data directory that `deploy/tenure.service` creates and gives to the node's user, also when a disk is
/// mounted there.
const STATE_DIRECTORY: &str = "/var/lib/tenure";

/// Directory in which systemd places the credentials of a service while it runs.
const CREDENTIALS: &str = "/run/credentials/";

/// User and group of the node under `deploy/tenure.service`. The Debian package creates them.
const NODE_USER: &str = "tenure";

/// A permission, as a bit in the last digit of the file mode.
#[derive(Clone, Copy)]
enum Permission {
    Read = 4,
    Write = 2,
    Search = 1,
}

impl Config {
    /// Fails if the data directory cannot be written, or if its file system is smaller than `log.reserve`.
    pub fn check_data(&self) -> Result<(), String> {
        let data = &self.node.data;
        let nearest = nearest_existing(data);

        // This check may run as another user than the node. So missing access proves something only if this
        // user owns the directory.
        let is_own = nearest.metadata().is_ok_and(|metadata| metadata.uid() == geteuid().as_raw());
        if !nearest.is_dir()
            || (is_own && access(&nearest, Access::WRITE_OK | Access::EXEC_OK) == Err(Errno::ACCESS))
        {
            return Err(format!(
                "node.data = {data:?} cannot be written: {nearest:?} is no writable directory"
            ));
        }

        // The start of the node reports a path that cannot be examined.
        let Ok(disk) = statvfs(nearest) else { return Ok(()) };
        if disk.f_flag.contains(StatVfsMountFlags::RDONLY) {
            return Err(format!(
                "node.data = {data:?} is on a read-only file system; mount it read-write or use another directory"
            ));
        }

        // Rounded down to whole MiB, so that the message shows it in a large unit.
        let total = Size(disk.f_blocks.saturating_mul(disk.f_frsize) >> 20 << 20);
        if self.log.reserve.0 >= total.0 {
            return Err(format!(
                "log.reserve is {}, but the disk of node.data = {data:?} has only {total}: the node would reject all new data; lower it or use a larger disk",
                self.log.reserve
            ));
        }
        Ok(())
    }

    /// Reads the password files, except those that systemd provides only when it starts the node.
    pub fn check_passwords(&self) -> Result<(), ConfigError> {
        for (_, file) in self.password_files() {
            if !is_provided_later(file) {
                passwords::read(file)?;
            }
        }
        Ok(())
    }

    /// Whether systemd provides one of the files of TLS only when it starts the node.
    pub fn has_tls_credentials(&self) -> bool {
        let files = self.tls.files().into_iter().chain(self.tls.peer_files());
        files.flat_map(|set| [set.certificate, set.key, set.authority]).any(|file| is_provided_later(&file))
    }

    /// Returns a warning for each file that the node's user may not be able to read or write. Root checks for
    /// the user `tenure`, any other user for itself.
    pub fn access_warnings(&self, file: &Path) -> Vec<String> {
        let node_user = geteuid().is_root().then(User::of_node);
        let mut warnings: Vec<String> =
            file_warning("the file", file, node_user.as_ref()).into_iter().collect();
        for (name, path) in self.secret_files() {
            // systemd sets the permissions of its credentials itself.
            if !path.starts_with(CREDENTIALS) {
                warnings.extend(file_warning(&name, &path, node_user.as_ref()));
            }
        }
        warnings.extend(self.data_warning(node_user.as_ref()));
        warnings
    }

    /// Describes each secret that every user of this machine can read, with the command that hides it.
    pub fn readable_secrets(&self) -> Vec<String> {
        let is_readable =
            |(_, path): &(String, PathBuf)| path.exists() && User::UNKNOWN.has(Permission::Read, path);
        let describe = |(name, path): (String, PathBuf)| {
            format!(
                "{name} = {path:?} is readable by every user of this machine: `chmod o-r {}`",
                path.display()
            )
        };
        self.secret_files().into_iter().filter(is_readable).map(describe).collect()
    }

    /// Returns the files with passwords and keys, with the names of their settings.
    fn secret_files(&self) -> Vec<(String, PathBuf)> {
        let mut files =
            Vec::from_iter(self.password_files().map(|(name, path)| (name.to_owned(), path.clone())));
        files.extend(self.tls.keys().map(|(name, path)| (name.to_owned(), path.to_owned())));
        for (id, account) in &self.accounts {
            for (name, secret) in [("api_key", &account.api_key), ("secret", &account.secret)] {
                if let Secret::File(path) = secret {
                    files.push((format!("accounts.{id}.{name}"), path.clone()));
                }
            }
        }
        for (name, receiver) in &self.notify {
            if let Secret::File(path) = &receiver.url {
                files.push((format!("notify.{name}.url"), path.clone()));
            }
        }
        files
    }

    /// Returns a warning if `node_user` under systemd, or this user, cannot write the data directory.
    fn data_warning(&self, node_user: Option<&User>) -> Option<String> {
        let data = &self.node.data;
        // systemd creates its state directory, and gives it to the node's user, when it starts the node.
        let is_prepared_by_systemd = data.starts_with(STATE_DIRECTORY);
        if is_prepared_by_systemd && (node_user.is_some() || !data.exists()) {
            return None;
        }

        let directory = nearest_existing(data);
        let may_write = |user: &User| user.has(Permission::Write, &directory) && unit_allows(data);
        if node_user.is_some_and(|user| !may_write(user)) {
            return Some(format!(
                "node.data = {data:?} is not writable by the node under systemd, where it runs as {NODE_USER}: {}",
                self.data_advice()
            ));
        }

        let is_allowed = access(&directory, Access::WRITE_OK | Access::EXEC_OK).is_ok();
        (!is_allowed).then(|| {
            format!("node.data = {data:?} is not writable by this user; run the node as a user who can write to it")
        })
    }

    /// Returns what to do about a data directory that the node cannot write.
    pub fn data_advice(&self) -> String {
        let data = self.node.data.display();
        if self.node.data.starts_with(STATE_DIRECTORY) {
            return format!("give the directory to the node's user: chown -R {NODE_USER}: {data}");
        }
        format!(
            "keep node.data = {STATE_DIRECTORY:?} and mount the disk there, or add the line `{data} {STATE_DIRECTORY} none bind` to \
             /etc/fstab; under systemd any other directory needs ReadWritePaths= (docs/install.md)"
        )
    }
}

/// Whether a file is a credential of systemd that does not exist yet.
fn is_provided_later(file: &Path) -> bool {
    file.starts_with(CREDENTIALS) && !file.exists()
}

/// Returns a warning if the node cannot read a file. `node_user` is the user under systemd, or `None` if only
/// this process's own access counts.
fn file_warning(name: &str, path: &Path, node_user: Option<&User>) -> Option<String> {
    if let Err(error) = std::fs::File::open(path) {
        return Some(format!("{name} = {path:?} cannot be read: {error}"));
    }

    let file = path.display();
    node_user.is_some_and(|user| !user.has(Permission::Read, path)).then(|| {
        format!(
            "{name} = {path:?} is not readable by the user {NODE_USER}, who runs the node under systemd: \
             `chgrp {NODE_USER} {file} && chmod 640 {file}`, or load it with LoadCredential= (docs/install.md)"
        )
    })
}

/// Returns the path, or its nearest parent directory that exists.
fn nearest_existing(path: &Path) -> PathBuf {
    let found = path.ancestors().find(|path| path.exists() || path.is_symlink());
    found.map_or_else(|| PathBuf::from("."), Path::to_owned)
}

/// Whether `deploy/tenure.service` lets the node write to a directory: only if a drop-in says so. Without the
/// unit nothing forbids it.
fn unit_allows(data: &Path) -> bool {
    let read = |path: PathBuf| std::fs::read_to_string(path).unwrap_or_default();
    let drop_ins = std::fs::read_dir("/etc/systemd/system/tenure.service.d").into_iter().flatten().flatten();
    !Path::new("/lib/systemd/system/tenure.service").exists()
        || drop_ins.map(|file| read(file.path())).any(|text| lists_as_writable(&text, data))
}

/// Whether a line `ReadWritePaths=` of a drop-in contains the directory or one above it.
fn lists_as_writable(drop_in: &str, data: &Path) -> bool {
    let lines = drop_in.lines().filter_map(|line| line.trim().strip_prefix("ReadWritePaths="));
    // systemd allows the prefixes `-` and `+` before a path.
    lines.flat_map(str::split_whitespace).any(|path| data.starts_with(path.trim_start_matches(['-', '+'])))
}

/// A user whose access to files is computed from their modes, without running as that user.
struct User {
    uid: u32,
    groups: Vec<u32>,
}

impl User {
    /// A user who owns nothing and is in no group: it has only the permissions of all users.
    const UNKNOWN: Self = Self { uid: u32::MAX, groups: Vec::new() };

    /// Returns the user who runs the node under systemd. Before that user is created, it is
    /// [`User::UNKNOWN`].
    fn of_node() -> Self {
        let read = |file| std::fs::read_to_string(file).unwrap_or_default();
        Self::parse(&read("/etc/passwd"), &read("/etc/group"))
    }

    /// Finds the node's user in the texts of `/etc/passwd` and `/etc/group`.
    fn parse(passwd: &str, group: &str) -> Self {
        let fields = |line: &str| line.split(':').map(str::to_owned).collect::<Vec<_>>();

        // A line of `/etc/passwd` is `NAME:PASSWORD:UID:GID:…`.
        let user = passwd.lines().map(fields).find(|user| user[0] == NODE_USER);
        let number = |index: usize| -> Option<u32> { user.as_ref()?.get(index)?.parse().ok() };
        let uid = number(2).unwrap_or(u32::MAX);
        let primary_group = number(3);

        // A line of `/etc/group` is `NAME:PASSWORD:GID:MEMBER,…`.
        let is_member = |group: &Vec<String>| {
            group.get(3).is_some_and(|members| members.split(',').any(|member| member == NODE_USER))
        };
        let other_groups =
            group.lines().map(fields).filter(is_member).filter_map(|group| group[2].parse().ok());

        Self { uid, groups: primary_group.into_iter().chain(other_groups).collect() }
    }

    /// Whether the user has a permission on this file, and may search every directory above it.
    fn has(&self, permission: Permission, path: &Path) -> bool {
        let Ok(path) = path.canonicalize() else { return false };
        let is_granted = |path: &Path, permission: Permission| {
            std::fs::metadata(path).is_ok_and(|metadata| {
                self.is_granted(metadata.uid(), metadata.gid(), metadata.mode(), permission)
            })
        };
        is_granted(&path, permission)
            && path.ancestors().skip(1).all(|above| is_granted(above, Permission::Search))
    }

    /// Applies the first class that fits, as the kernel does: owner, group, others.
    fn is_granted(&self, owner: u32, group: u32, mode: u32, permission: Permission) -> bool {
        // The mode has three bits for each class, with those of the owner highest.
        let class_bits = if owner == self.uid {
            mode >> 6
        } else if self.groups.contains(&group) {
            mode >> 3
        } else {
            mode
        };
        class_bits & (permission as u32) != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_follow_owner_group_and_others() {
        let user = User { uid: 990, groups: vec![990, 44] };
        for (owner, group, mode, permission, expected) in [
            (0, 0, 0o600, Permission::Read, false),
            (0, 0, 0o644, Permission::Read, true),
            (0, 990, 0o640, Permission::Read, true),
            (0, 44, 0o640, Permission::Read, true),
            (0, 990, 0o604, Permission::Read, false),
            (990, 0, 0o600, Permission::Read, true),
            (0, 0, 0o755, Permission::Write, false),
            (0, 0, 0o1777, Permission::Write, true),
            (0, 990, 0o2750, Permission::Search, true),
            (0, 0, 0o700, Permission::Search, false),
        ] {
            assert_eq!(user.is_granted(owner, group, mode, permission), expected, "{owner}:{group} {mode:o}");
        }
    }

    #[test]
    fn node_user_has_its_groups() {
        let passwd =
            "root:x:0:0:root:/root:/bin/sh\ntenure:x:990:991:Tenure:/var/lib/tenure:/usr/sbin/nologin\n";
        let user = User::parse(passwd, "tenure:x:991:\nssl-cert:x:110:postgres,tenure\nadm:x:4:root\n");
        assert_eq!((user.uid, user.groups), (990, vec![991, 110]));
        let missing = User::parse("root:x:0:0::/:/bin/sh\n", "");
        assert!(!missing.is_granted(0, 0, 0o640, Permission::Read));
    }

    #[test]
    fn drop_in_allows_directories_below_its_paths() {
        let drop_in = "[Service]\nReadWritePaths=/srv -/mnt/nvme\n";
        for (data, expected) in [("/mnt/nvme/tenure", true), ("/srv", true), ("/mnt/nvme2", false)] {
            assert_eq!(lists_as_writable(drop_in, Path::new(data)), expected, "{data}");
        }
    }
}
