//! Finds the memory that this process may use: the least of what its machine, its control groups and its
//! resource limits allow.

use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io};

use rustix::process::{Resource, getrlimit};

use crate::config::Config;

const CONTROL_GROUPS: &str = "/sys/fs/cgroup";

/// Resource limits count addresses, also unused ones: the stacks of threads, and the rest of the allocator's
/// last arena. The limit of all addresses counts the program's code too.
const RESERVED_BYTES: [(Resource, u64); 2] = [(Resource::Data, 128 << 20), (Resource::As, 256 << 20)];

/// The C library's setting for the number of its arenas. It reads it only at the start of a process.
const ARENAS_MAX: &str = "MALLOC_ARENA_MAX";

/// Replaces this process by one whose C library has one arena, if its addresses are limited. Otherwise each
/// thread reserves 64 MiB of them, and an empty node uses up 1 GiB.
pub(crate) fn spare_addresses() -> io::Result<()> {
    if getrlimit(Resource::As).current.is_none() || env::var_os(ARENAS_MAX).is_some() {
        return Ok(());
    }
    // `exec` returns only if it fails.
    Err(Command::new(env::current_exe()?).args(env::args_os().skip(1)).env(ARENAS_MAX, "1").exec())
}

/// Returns the limit in bytes. `node.memory` can only lower the one that the system sets.
pub(crate) fn of_node(config: &Config) -> usize {
    let configured = config.node.memory.map_or(u64::MAX, |size| size.0);
    usize::try_from(configured.min(of_system())).unwrap_or(usize::MAX)
}

fn of_system() -> u64 {
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();

    let of_machine = total_in(&read("/proc/meminfo".as_ref()));
    let of_process = RESERVED_BYTES
        .map(|(resource, reserved)| Some(getrlimit(resource).current?.saturating_sub(reserved)));

    // A group without a limit has the word `max` in its place.
    let files = limit_files(&read("/proc/self/cgroup".as_ref()));
    let of_groups = files.iter().map(|file| read(file).trim().parse().ok());

    of_groups.chain(of_process).chain([of_machine]).flatten().min().unwrap_or(u64::MAX)
}

/// Returns the machine's memory in bytes, from the text of `/proc/meminfo`.
fn total_in(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kibibytes: u64 = total.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes << 10)
}

/// Returns the files with the memory limits of the control groups in `/proc/self/cgroup`, and of the groups
/// above them. In a container only the root may exist.
fn limit_files(groups: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for line in groups.lines() {
        // A line is `ID:CONTROLLERS:PATH`. Version 2 has the id 0 and no controllers; version 1 names them.
        let (hierarchy, group, names) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            ["0", "", group] => ("", group, &["memory.max", "memory.high"][..]),
            [_, "memory", group] => ("memory", group, &["memory.limit_in_bytes"][..]),
            _ => continue,
        };

        for group in Path::new(group.trim_start_matches('/')).ancestors() {
            let directory = Path::new(CONTROL_GROUPS).join(hierarchy).join(group);
            files.extend(names.iter().map(|name| directory.join(name)));
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machine_reports_kibibytes() {
        assert_eq!(total_in("MemTotal:        2048 kB\nMemFree: 10 kB\n"), Some(2 << 20));
    }

    #[test]
    fn groups_above_count_in_both_versions() {
        let expected = [
            "memory/pod/memory.limit_in_bytes",
            "memory/memory.limit_in_bytes",
            "desk.slice/memory.max",
            "desk.slice/memory.high",
            "memory.max",
            "memory.high",
        ];
        let files = limit_files("4:memory:/pod\n1:cpu:/pod\n0::/desk.slice\n");
        assert_eq!(files, expected.map(|file| Path::new(CONTROL_GROUPS).join(file)));
    }
}
