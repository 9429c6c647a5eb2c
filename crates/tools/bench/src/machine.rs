//! Description of the machine, as far as the figures depend on it.

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result, ensure};

/// File systems on which a sync waits for no device.
const WITHOUT_DEVICE: [&str; 2] = ["tmpfs", "ramfs"];

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Machine {
    pub(crate) processor: String,
    pub(crate) cores: usize,
    pub(crate) memory_mib: u64,
    pub(crate) kernel: String,
    pub(crate) file_system: String,
}

impl Machine {
    /// Describes this machine and the file system of `directory`. Returns an error if syncs there are not
    /// real.
    pub(crate) fn describe(directory: &Path) -> Result<Self> {
        let mounts = std::fs::read_to_string("/proc/self/mounts")?;
        let file_system = file_system(&mounts, &directory.canonicalize()?)
            .context("the data directory is on no known file system")?;
        ensure!(
            !WITHOUT_DEVICE.contains(&file_system.as_str()),
            "{} is on {file_system}, where syncs are not real; use a directory on a disk",
            directory.display()
        );
        let memory_kib = field("/proc/meminfo", "MemTotal")?;
        Ok(Self {
            // Not every architecture names its processor.
            processor: field("/proc/cpuinfo", "model name").unwrap_or_else(|_| std::env::consts::ARCH.into()),
            cores: std::thread::available_parallelism()?.get(),
            memory_mib: memory_kib.trim_end_matches(" kB").parse::<u64>()? / 1024,
            kernel: std::fs::read_to_string("/proc/sys/kernel/osrelease")?.trim().into(),
            file_system,
        })
    }
}

impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { processor, cores, memory_mib, kernel, file_system } = self;
        write!(f, "{processor}, {cores} cores, {memory_mib} MiB, Linux {kernel}, {file_system}")
    }
}

/// Returns the value of the first line `NAME : VALUE` with this name.
pub(crate) fn field(file: &str, name: &str) -> Result<String> {
    let text = std::fs::read_to_string(file)?;
    let mut pairs = text.lines().filter_map(|line| line.split_once(':'));
    let pair = pairs.find(|(found, _)| found.trim() == name);
    let (_, value) = pair.with_context(|| format!("no {name} in {file}"))?;
    Ok(value.trim().into())
}

/// Returns the file system type of the innermost mount that contains a path. If several are mounted at one
/// place, the last counts.
fn file_system(mounts: &str, path: &Path) -> Option<String> {
    // A line begins with the device, the mount point and the type.
    let mounts = mounts.lines().filter_map(|line| {
        let mut fields = line.split(' ').skip(1);
        Some((fields.next()?, fields.next()?))
    });
    let holding = mounts.filter(|(place, _)| path.starts_with(place));
    holding.max_by_key(|(place, _)| place.len()).map(|(_, kind)| kind.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_belongs_to_innermost_mount() {
        let mounts = "/dev/a / ext4 rw 0 0\ntmp /tmp tmpfs rw 0 0\n/dev/b /srv/data xfs rw 0 0\n";
        let kind = |path| file_system(mounts, Path::new(path)).unwrap();
        assert_eq!(kind("/srv/datable"), "ext4");
        assert_eq!(kind("/srv/data/node1"), "xfs");
        assert_eq!(kind("/tmp/x"), "tmpfs");
    }
}
