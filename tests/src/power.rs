//! Power cuts for disks: each disk is an ext4 file system in a file on a loop device, and its own ioctl shuts
//! it down.
//!
//! After the cut every call on the disk fails and nothing more reaches the file: no page that was not synced,
//! and no journal entry that was not committed. The next mount replays the journal, as a machine does after a
//! power failure. Data that the kernel had written before the cut stays, whether or not a sync had asked for
//! it. A real disk may lose that data too, which `FaultyDisk` in `store` simulates.
//!
//! Invariants: a disk is unmounted when it is dropped, and its loop device goes with it. The next run removes
//! what a killed run has left mounted. Needs root.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use crate::{suite, wait};

/// Prefix of a directory's name, followed by the id of its process.
const PREFIX: &str = "tenure-power-";

/// File in a directory that is in use. A directory that was kept after a failure has none and is left alone.
const IN_USE: &str = "in-use";

/// Time limit for `mount`, `umount` and `mkfs.ext4`, which take a tenth of a second each.
const COMMAND_WITHIN: Duration = Duration::from_secs(20);

/// Time until a disk is free: the kernel releases it after the last thread of a killed process, and its loop
/// device a moment later.
const FREE_WITHIN: Duration = Duration::from_secs(10);

/// Cuts the power with EXT4_IOC_SHUTDOWN and EXT4_GOING_FLAGS_NOLOGFLUSH (fs/ext4/ext4.h). A system call from
/// Rust would need `unsafe`, which the workspace forbids. The process is started beforehand, so that a cut
/// comes without delay.
const SWITCH: &str = r#"
import fcntl, os, struct, sys
for line in sys.stdin:
    disks = [os.open(path, os.O_RDONLY) for path in line.rstrip("\n").split("\t")]
    for disk in disks:
        fcntl.ioctl(disk, 0x8004587D, struct.pack("I", 2))
    for disk in disks:
        os.close(disk)
    print("off", flush=True)
"#;

/// Directory for disks and logs. It is kept after a failed test, as with [`suite::keep_on_failure`].
pub struct RunDirectory(Option<TempDir>);

/// File system in a file. It is mounted except between a power cut and [`Disk::restore`].
pub struct Disk {
    image: PathBuf,
    mount: PathBuf,
}

/// Process that cuts the power of several disks at the same moment.
pub struct PowerSwitch {
    process: Child,
    stdin: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
}

impl RunDirectory {
    /// Creates a directory, after removing what killed runs have left mounted.
    pub fn claim() -> Result<Self> {
        clear_leftovers()?;
        let prefix = format!("{PREFIX}{}-", std::process::id());
        let place = Self(Some(tempfile::Builder::new().prefix(&prefix).tempdir()?));
        std::fs::write(place.path().join(IN_USE), [])?;
        Ok(place)
    }

    pub fn path(&self) -> &Path {
        self.0.as_ref().map(TempDir::path).expect("the directory is taken only on drop")
    }
}

impl Drop for RunDirectory {
    fn drop(&mut self) {
        if let Some(directory) = self.0.take() {
            // If this fails, the next run treats the directory as one of a killed run.
            let _ = std::fs::remove_file(directory.path().join(IN_USE));
            suite::keep_on_failure(directory);
        }
    }
}

impl Disk {
    /// Creates and mounts an empty disk.
    pub async fn make(place: &RunDirectory, name: &str, bytes: u64) -> Result<Self> {
        let image = place.path().join(format!("{name}.img"));
        let mount = place.path().join(name);
        std::fs::File::create_new(&image)?.set_len(bytes)?;
        std::fs::create_dir(&mount)?;
        run(Command::new("mkfs.ext4").arg("-q").arg("-F").arg(&image)).await?;
        let disk = Self { image, mount };
        disk.mount().await?;
        Ok(disk)
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        &self.mount
    }

    /// Restores the power after a cut: the new mount replays the journal. All processes that used the disk
    /// must have ended.
    pub async fn restore(&self) -> Result<()> {
        wait::until(FREE_WITHIN, "a disk that is not in use", || async {
            run(Command::new("umount").arg(&self.mount)).await.map(Some)
        })
        .await?;
        self.mount().await
    }

    async fn mount(&self) -> Result<()> {
        // The loop device is released with the mount. Only the test may write, so ext4's delayed
        // initialization of inode tables is off.
        let options = "loop,nodev,nosuid,noinit_itable";
        wait::until(FREE_WITHIN, "a mounted disk", || async {
            run(Command::new("mount").args(["-o", options]).arg(&self.image).arg(&self.mount)).await.map(Some)
        })
        .await
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let deadline = Instant::now() + FREE_WITHIN;
        // A killed process releases the disk a moment after its end.
        while is_mounted(&self.mount) && !umount(&[], &self.mount) {
            if Instant::now() > deadline {
                eprintln!("{} is still in use; it is unmounted when that ends", self.mount.display());
                umount(&["-l"], &self.mount);
                return;
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

impl PowerSwitch {
    pub fn new() -> Result<Self> {
        let mut python = Command::new("python3");
        python.args(["-c", SWITCH]).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = python.spawn().context("python3 cannot be started")?;
        let stdin = process.stdin.take().context("standard input is not piped")?;
        let stdout = process.stdout.take().context("standard output is not piped")?;
        Ok(Self { process, stdin, answers: BufReader::new(stdout).lines() })
    }

    /// Cuts the power of these disks.
    pub async fn cut(&mut self, disks: &[&Disk]) -> Result<()> {
        let paths: Vec<_> = disks.iter().map(|disk| disk.path().display().to_string()).collect();
        self.stdin.write_all(format!("{}\n", paths.join("\t")).as_bytes()).await?;

        // The script prints a line once all disks are off.
        let answer = timeout(COMMAND_WITHIN, self.answers.next_line()).await;
        let answer = answer.context("the power cut takes too long")??;
        ensure!(answer.is_some(), "the power cannot be cut: {:?}", self.process.wait().await);
        Ok(())
    }
}

/// Unmounts and removes the directories of killed runs, which their names identify by process id.
fn clear_leftovers() -> Result<()> {
    for entry in std::fs::read_dir(std::env::temp_dir())? {
        let directory = entry?.path();
        let Some(owner) = owner(&directory).filter(|_| directory.join(IN_USE).exists()) else { continue };
        if owner == std::process::id() {
            continue;
        }

        if Path::new("/proc").join(owner.to_string()).exists() {
            bail!("process {owner} uses {}; another run is going on", directory.display());
        }

        eprintln!("removing {}, which a killed run has left", directory.display());
        for mount in mounts().iter().filter(|mount| mount.starts_with(&directory)) {
            ensure!(umount(&["-l"], mount), "{} cannot be unmounted", mount.display());
        }
        std::fs::remove_dir_all(&directory)?;
    }
    Ok(())
}

/// Returns the process id in the name of a directory.
fn owner(directory: &Path) -> Option<u32> {
    let name = directory.file_name()?.to_str()?;
    let (owner, _) = name.strip_prefix(PREFIX)?.split_once('-')?;
    owner.parse().ok()
}

/// Returns all mount points.
fn mounts() -> Vec<PathBuf> {
    let mounts = std::fs::read_to_string("/proc/self/mounts").unwrap_or_default();
    mounts.lines().filter_map(|line| line.split(' ').nth(1)).map(PathBuf::from).collect()
}

fn is_mounted(mount: &Path) -> bool {
    mounts().iter().any(|other| other == mount)
}

/// Runs `umount` without async, for `drop`. Returns whether it succeeded.
fn umount(options: &[&str], mount: &Path) -> bool {
    let mut command = std::process::Command::new("umount");
    let output = command.args(options).arg(mount).output();
    output.is_ok_and(|output| output.status.success())
}

/// Runs a command that must succeed within [`COMMAND_WITHIN`].
async fn run(command: &mut Command) -> Result<()> {
    let program = command.as_std().get_program().to_string_lossy().into_owned();
    let output = timeout(COMMAND_WITHIN, command.stdin(Stdio::null()).kill_on_drop(true).output()).await;
    let output = output.with_context(|| format!("{program} hangs"))?;
    let output = output.with_context(|| format!("{program} cannot be run"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} ended with {}: {}", output.status, stderr.trim());
    Ok(())
}
