//! CPU limits for the processes of a test: all processors, one core, or a part of one core.
//!
//! A part of a core is the quota of a cgroup below this process's own. Under cgroup v2 it is a threaded
//! cgroup, because no other kind may lie below a cgroup that has processes itself. Where v1 still has the
//! `cpu` controller, it is a v1 cgroup. Both need root. Without a quota a part is one core, and
//! [`Processors::quota`] reports that.
//!
//! Invariants: only the given processes are changed, which belong to this test. The cgroup is removed on
//! drop, and one that a killed run has left is removed by the next run.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// Prefix of a cgroup's name, followed by the id of its process.
const PREFIX: &str = "tenure-e2e-";

/// Period of a quota: the kernel's default. Processes that have used their quota up stand still for the rest
/// of it.
const PERIOD_US: u64 = 100_000;

/// Time until a cgroup can be removed: its last thread ends a moment after its process was killed.
const EMPTY_WITHIN: Duration = Duration::from_secs(10);

/// Largest number of passes over the threads of a process until all are pinned; two are usual.
const PASSES_MAX: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Share {
    All,
    /// All processes share the same core.
    OneCore,
    /// Percentage of one core's time for all processes together.
    Percent(u64),
}

pub struct Processors {
    /// Processors that this process may use.
    all: CpuSet,
    /// The cgroup, or the reason why there is no quota.
    group: Result<Group>,
    share: Share,
}

struct Group {
    path: PathBuf,
    version: Version,
    /// Parent cgroup, if the controller was switched on there for this one.
    switched_on: Option<PathBuf>,
}

#[derive(Clone, Copy, Debug)]
enum Version {
    One,
    Two,
}

impl Processors {
    /// Creates a cgroup of v2, or else of v1. It succeeds without one too: see [`Self::quota`].
    pub fn claim() -> Result<Self> {
        let group = Group::make(Version::Two).or_else(|v2_error| {
            Group::make(Version::One)
                .map_err(|v1_error| anyhow::anyhow!("cgroup v2: {v2_error:#}; v1: {v1_error:#}"))
        });
        Ok(Self { all: sched_getaffinity(None)?, group, share: Share::All })
    }

    /// Names the mechanism that limits the processes to a part of a core.
    pub fn quota(&self) -> String {
        match &self.group {
            Ok(Group { version: Version::Two, .. }) => "cgroup v2, cpu.max".into(),
            Ok(Group { version: Version::One, .. }) => "cgroup v1, cpu.cfs_quota_us".into(),
            Err(why) => format!("none, one core instead ({why})"),
        }
    }

    /// Adds a process that has just been started.
    pub fn join(&self, pid: u32) -> Result<()> {
        if let Ok(group) = &self.group {
            let join = group.write("cgroup.procs", &pid.to_string());
            join.with_context(|| format!("process {pid} into {}", group.path.display()))?;
        }
        pin(pid, &self.cores())
    }

    /// Applies a share to all processes that were added. `pids` are those that still run.
    pub fn give(&mut self, share: Share, pids: &[u32]) -> Result<()> {
        self.share = share;
        if let Ok(group) = &self.group {
            group.limit(share)?;
        }
        let cores = self.cores();
        pids.iter().try_for_each(|pid| pin(*pid, &cores))
    }

    /// Returns the processors that the present share allows: only the first one, or all.
    fn cores(&self) -> CpuSet {
        let is_one_core = match self.share {
            Share::All => false,
            Share::OneCore => true,
            // Without a quota, one core is the nearest limit.
            Share::Percent(_) => self.group.is_err(),
        };

        let first = (0..CpuSet::MAX_CPU).find(|core| self.all.is_set(*core));
        match first.filter(|_| is_one_core) {
            Some(first) => {
                let mut one = CpuSet::new();
                one.set(first);
                one
            }
            None => self.all,
        }
    }
}

impl Group {
    /// Creates a cgroup without a quota below that of this process.
    fn make(version: Version) -> Result<Self> {
        let own_cgroup = own_cgroup(version)?;
        clear_leftovers(&own_cgroup)?;
        let path = own_cgroup.join(format!("{PREFIX}{}", std::process::id()));
        std::fs::create_dir(&path).with_context(|| path.display().to_string())?;

        // From here on `drop` removes the cgroup if anything fails.
        let mut group = Self { path, version, switched_on: None };
        if matches!(version, Version::Two) {
            let controllers = std::fs::read_to_string(own_cgroup.join("cgroup.controllers"))?;
            ensure!(has_controller(&controllers, "cpu"), "the controller `cpu` is missing");

            // A cgroup that has processes can enable `cpu` only for threaded children.
            let is_cpu_enabled =
                has_controller(&std::fs::read_to_string(own_cgroup.join("cgroup.subtree_control"))?, "cpu");
            let is_domain = std::fs::read_to_string(group.path.join("cgroup.type"))?.trim() == "domain";
            if !is_cpu_enabled || !is_domain {
                group.write("cgroup.type", "threaded").context("a threaded cgroup")?;
            }
            if !is_cpu_enabled {
                std::fs::write(own_cgroup.join("cgroup.subtree_control"), "+cpu").context("+cpu")?;
                group.switched_on = Some(own_cgroup);
            }
        }

        group.limit(Share::All)?;
        Ok(group)
    }

    /// Writes the quota of a share. `max` in v2 and `-1` in v1 mean that there is none.
    fn limit(&self, share: Share) -> Result<()> {
        let quota_us = match share {
            Share::All | Share::OneCore => None,
            Share::Percent(percent) => Some(PERIOD_US * percent / 100),
        };

        let written = match self.version {
            Version::Two => {
                let quota = quota_us.map_or_else(|| "max".to_owned(), |us| us.to_string());
                self.write("cpu.max", &format!("{quota} {PERIOD_US}"))
            }
            Version::One => {
                let quota = quota_us.map_or_else(|| "-1".to_owned(), |us| us.to_string());
                self.write("cpu.cfs_quota_us", &quota)
            }
        };
        written.with_context(|| format!("{share:?} for {}", self.path.display()))
    }

    /// Writes one of the cgroup's control files.
    fn write(&self, file: &str, text: &str) -> io::Result<()> {
        std::fs::write(self.path.join(file), text)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let deadline = Instant::now() + EMPTY_WITHIN;
        while let Err(error) = std::fs::remove_dir(&self.path) {
            if Instant::now() > deadline {
                eprintln!("{} stays: {error}", self.path.display());
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }

        if let Some(own_cgroup) = &self.switched_on {
            // This fails if another run still uses the controller.
            let _ = std::fs::write(own_cgroup.join("cgroup.subtree_control"), "-cpu");
        }
    }
}

/// Returns the directory of the cgroup of this process.
fn own_cgroup(version: Version) -> Result<PathBuf> {
    let cgroups = std::fs::read_to_string("/proc/self/cgroup")?;
    let mounts = std::fs::read_to_string("/proc/self/mounts")?;

    // For example `0::/a/b`, or `4:cpu,cpuacct:/a/b` under v1.
    let cgroup = cgroups.lines().find_map(|line| {
        let mut parts = line.splitn(3, ':').skip(1);
        let (controllers, path) = (parts.next()?, parts.next()?);
        is_cpu_hierarchy(version, controllers).then_some(path)
    });

    // For example `cgroup2 /sys/fs/cgroup cgroup2 rw 0 0`, or
    // `cgroup /sys/fs/cgroup/cpu cgroup rw,cpu,cpuacct 0 0`.
    let mount = mounts.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(' ').collect();
        let [_, mount_point, kind, options, ..] = fields[..] else { return None };
        let is_wanted = match version {
            Version::Two => kind == "cgroup2",
            Version::One => kind == "cgroup" && is_cpu_hierarchy(version, options),
        };
        is_wanted.then_some(mount_point)
    });

    let (Some(cgroup), Some(mount)) = (cgroup, mount) else { bail!("no such cgroup is mounted") };
    Ok(Path::new(mount).join(cgroup.trim_start_matches('/')))
}

/// Whether a list of controllers, separated by commas, marks the hierarchy that limits CPU time: v2 lists
/// none, and v1 must list `cpu`.
fn is_cpu_hierarchy(version: Version, controllers: &str) -> bool {
    match version {
        Version::Two => controllers.is_empty(),
        Version::One => controllers.split(',').any(|one| one == "cpu"),
    }
}

/// Whether a list of controllers of v2, separated by spaces, has this one.
fn has_controller(controllers: &str, name: &str) -> bool {
    controllers.split_whitespace().any(|one| one == name)
}

/// Removes the cgroups of killed runs. Their processes have ended with them.
fn clear_leftovers(own_cgroup: &Path) -> Result<()> {
    for entry in std::fs::read_dir(own_cgroup)? {
        let entry = entry?;
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_prefix(PREFIX)?.parse::<u32>().ok());
        if owner.is_some_and(|owner| !Path::new("/proc").join(owner.to_string()).exists()) {
            std::fs::remove_dir(entry.path()).with_context(|| entry.path().display().to_string())?;
        }
    }
    Ok(())
}

/// Pins every thread of a process, and repeats that until no thread has started on another processor during
/// the pass.
fn pin(pid: u32, cores: &CpuSet) -> Result<()> {
    for _ in 0..PASSES_MAX {
        let mut changed = false;
        for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
            let thread = Pid::from_raw(thread?.file_name().to_string_lossy().parse()?);
            match sched_getaffinity(thread) {
                Ok(now) if now == *cores => {}
                Ok(_) => {
                    changed = true;
                    sched_setaffinity(thread, cores).or_else(unless_ended)?;
                }
                Err(error) => unless_ended(error)?,
            }
        }
        if !changed {
            return Ok(());
        }
    }
    bail!("process {pid} does not stay on its processors")
}

/// Ignores the error for a thread that ended between the listing and the call.
fn unless_ended(error: rustix::io::Errno) -> rustix::io::Result<()> {
    if error == rustix::io::Errno::SRCH { Ok(()) } else { Err(error) }
}
