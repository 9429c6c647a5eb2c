//! Profile-guided optimisation. `cargo xtask dist --train` builds a program that counts how often each branch
//! is taken, and runs it under load. The compiler then lays out the program of the packages by these counts.
//!
//! No two trainings give the same counts, so they are committed: a commit still gives the same bytes. A
//! function that has changed since the training is compiled as it would be without counts.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::program;
use crate::run::{crate_directory, output, quietly, root, succeeds, target};
use crate::timing::Timing;
use crate::{bench, libraries, profile, test, tools};

/// Benchmarks of the training. A branch that none of them takes is optimised for size, so they include a
/// change of leader, snapshots, the archive of orders, and each way by which a client reaches a node.
const BENCHMARKS: [&str; 2] = [
    "order --steady --earlier-orders 110000 --turns 1 --routes grpc,port",
    "compare --systems tenure --rounds 1 --seconds 4 --kills 5 kill write-1-1 write-64-64 read-64 set get",
];

/// End-to-end tests of the training. The benchmarks do not use TLS, and a desk does.
const TESTS: [&str; 1] = ["::tls_cost::"];

/// Files that decide the names of the functions. After a change, the counts of whole crates are not found.
const NAMING_FILES: [&str; 3] = ["Cargo.lock", "Cargo.toml", "rust-toolchain.toml"];

/// Leaves out the values of indirect calls. A program writes them only at its exit, and nodes are killed.
const WITHOUT_VALUES: &str = "-Cllvm-args=-disable-vp";

/// Returns the path of the committed counts. They hold for one architecture.
fn committed() -> PathBuf {
    root().join(format!("deploy/training/{}.profdata.zst", std::env::consts::ARCH))
}

/// Returns a command of the program that packs the counts. It is installed if it is missing.
fn zstd() -> Result<Command> {
    Ok(Command::new(libraries::debian("zstd", &["--version"], &["zstd"])?))
}

/// Unpacks the committed counts into `directory`, and returns the flags with which rustc uses them.
pub(super) fn flags_for_use(directory: &Path) -> Result<Vec<String>> {
    if !committed().exists() {
        eprintln!("WARNING: this architecture has no counts; run `cargo xtask dist --train` for more speed");
        return Ok(Vec::new());
    }
    if is_outdated()? {
        eprintln!("WARNING: the counts are older than the dependencies; run `cargo xtask dist --train`");
    }

    // zstd keeps the time of the file, so cargo builds again only after a new training.
    let counts = directory.join("tenure.profdata");
    std::fs::create_dir_all(directory)?;
    quietly(zstd()?.args(["--decompress", "--force"]).arg(committed()).arg("-o").arg(&counts))?;
    Ok(vec![format!("-Cprofile-use={}", counts.display()), WITHOUT_VALUES.into()])
}

/// Returns whether one of [`NAMING_FILES`] has changed since the commit of the counts.
fn is_outdated() -> Result<bool> {
    let git = || {
        let mut git = Command::new("git");
        git.current_dir(root());
        git
    };

    let trained = output(git().args(["log", "-1", "--format=%H", "--"]).arg(committed()))?;
    let is_committed = !trained.is_empty();
    Ok(is_committed && !succeeds(git().args(["diff", "--quiet", trained.trim(), "--"]).args(NAMING_FILES))?)
}

/// Trains the program, and replaces the committed counts.
pub(crate) fn train() -> Result<bool> {
    let mut parts = Timing::begin();
    let mut zstd = zstd()?;
    let profdata = tools::llvm_profdata()?;

    let directory = target().join("dist-training");
    let program = build_counting(&directory)?;
    parts.end("build of the counting program");

    let raw = directory.join("counts");
    if raw.exists() {
        std::fs::remove_dir_all(&raw)?;
    }
    run_loads(&program, &raw)?;
    parts.end("loads");

    // A function that has never run is left out. With counts of zero it would be optimised for size.
    let merged = directory.join("tenure.profdata");
    quietly(Command::new(profdata).args(["merge", "--sparse"]).arg(&raw).arg("--output").arg(&merged))?;

    let packed = committed();
    std::fs::create_dir_all(packed.parent().context("a file has a directory")?)?;
    quietly(zstd.args(["--force", "-19"]).arg(&merged).arg("-o").arg(&packed))?;

    println!("{parts}");
    println!("commit {}", packed.display());
    Ok(true)
}

/// Builds the program that counts. It takes the command of the packages, because another command gives the
/// functions other names.
fn build_counting(directory: &Path) -> Result<PathBuf> {
    // Relocated counters live in the file itself, so those of a killed node are kept.
    let counting = ["-Cprofile-generate", "-Cllvm-args=-runtime-counter-relocation", WITHOUT_VALUES];
    let mut flags = Vec::from(counting.map(String::from));
    flags.push("-Cdebuginfo=0".into());

    // The counters are placed before the link-time optimisation, so the cheapest one will do.
    let linker = root().join(crate_directory("xtask")?).join("src/dist/linker.sh");
    let last_flags = ["-Clto=thin".into(), "-Copt-level=1".into(), format!("-Clinker={}", linker.display())];
    program::build_in(directory, &flags, &last_flags)
}

/// Runs [`BENCHMARKS`] and [`TESTS`] on the counting program, which writes into the directory `raw`.
fn run_loads(program: &Path, raw: &Path) -> Result<()> {
    // `%c` maps the file into memory, and `%m` lets all processes share it.
    let counting = ("LLVM_PROFILE_FILE", raw.join("%c%m.profraw").into_os_string());

    let bench = profile::binary("bench")?;
    let baselines = bench::baselines()?;
    for arguments in BENCHMARKS {
        let mut benchmark = bench::command(&bench, program);
        benchmark.args(arguments.split(' ')).envs(baselines.clone()).envs([counting.clone()]);
        ensure!(succeeds(&mut benchmark)?, "the benchmark `{arguments}` failed; see the errors above");
    }

    let environment = vec![counting, ("TENURE_GOALS", "1".into())];
    ensure!(test::with_program(program, &TESTS, environment)?, "a test of the training failed; see above");
    Ok(())
}
