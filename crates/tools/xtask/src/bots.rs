//! `cargo xtask bots`: unmodified bots and libraries trade through the exchange port, on Spot and on futures,
//! in a network with only loopback. Freqtrade also meets each obstacle before a fall of the market, trades
//! eight pairs beside its twin as a hedged grid does, takes over from itself, and moves behind the port with
//! an open trade. Then every futures method of three libraries is called, and a bot gets its fills although
//! the exchange's stream is silent.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::run::{in_parallel, output, quietly, root, target};
use crate::{libraries, namespaces};

/// The files with the tests, below `tests/port`. The long ones come first, so that none of them runs alone at
/// the end.
const MODULES: [&str; 9] = [
    "test_twin",
    "test_safety_stops",
    "test_take_over",
    "test_bots",
    "test_trailing_stop",
    "test_moving_in",
    "test_futures_libraries",
    "test_methods",
    "test_silent_stream",
];

/// Python program that prints the name of each test in the modules that it is given.
const LIST_TESTS: &str = "
import importlib, sys, unittest
for module in map(importlib.import_module, sys.argv[1:]):
    for case in unittest.defaultTestLoader.loadTestsFromModule(module):
        for test in case:
            print(test.id())
";

/// The installed bots, and the program that they trade through.
struct Bots {
    python: PathBuf,
    libraries_python: PathBuf,
    hummingbot: PathBuf,
    program: PathBuf,
}

/// Installs the bots and runs their tests with `program`: all, or those whose name contains a text of `only`.
/// Runs `jobs` tests at a time. Returns whether they passed.
pub(crate) fn test(program: &Path, only: &[String], jobs: NonZeroUsize) -> Result<bool> {
    namespaces::check()?;
    let bots = Bots::install(program)?;

    let mut names = bots.test_names()?;
    names.retain(|name| only.is_empty() || only.iter().any(|text| name.contains(text)));
    ensure!(!names.is_empty(), "no test has one of {only:?} in its name; see tests/port/test_*.py");

    let verdicts = in_parallel(jobs, &names, |name| bots.run(name))?;

    let failed = Vec::from_iter(names.iter().zip(verdicts).filter(|(_, has_passed)| !has_passed));
    for (name, _) in &failed {
        println!("failed: {name}");
    }
    println!("{} passed, {} failed", names.len() - failed.len(), failed.len());
    Ok(failed.is_empty())
}

fn tests_directory() -> PathBuf {
    root().join("tests/port")
}

impl Bots {
    fn install(program: &Path) -> Result<Self> {
        let wanted = |file: &str| tests_directory().join("bots").join(file);
        let install = |venv: &str, file: &str| {
            libraries::environment_of("python3.12", &target().join("tools").join(venv), &wanted(file))
        };

        // Freqtrade and the libraries pin different versions of what they share.
        let python = install("bots-venv", "requirements.txt")?;
        let libraries_python = install("libraries-venv", "libraries-requirements.txt")?;
        let hummingbot = install_hummingbot(&libraries_python, &wanted("hummingbot-requirements.txt"))?;

        Ok(Self { python, libraries_python, hummingbot, program: program.canonicalize()? })
    }

    fn test_names(&self) -> Result<Vec<String>> {
        let names = output(self.python().args(["-c", LIST_TESTS]).args(MODULES))?;
        Ok(names.lines().map(str::to_owned).collect())
    }

    /// Runs one test, and prints its output in one piece. Returns whether it passed.
    fn run(&self, name: &str) -> Result<bool> {
        let started = Instant::now();
        let ran = self.python().args(["-m", "unittest", name]).output().context("cannot run Python")?;

        let verdict = if ran.status.success() { "passed" } else { "FAILED" };
        let said = [ran.stdout, ran.stderr].concat();
        println!("{name} {verdict} in {} s\n{}", started.elapsed().as_secs(), String::from_utf8_lossy(&said));
        Ok(ran.status.success())
    }

    /// Returns a command for the bots' Python, in a network of its own.
    fn python(&self) -> Command {
        // A new network namespace has its loopback interface down.
        let mut python = namespaces::in_new_namespaces(Path::new("sh"));
        python.args(["-c", "ip link set lo up && \"$0\" \"$@\""]).arg(&self.python).arg("-B");
        python.current_dir(tests_directory()).stdin(Stdio::null());

        python.env("TENURE_BIN", &self.program);
        python.env("TENURE_LIBRARIES_PYTHON", &self.libraries_python);
        python.env("TENURE_HUMMINGBOT", &self.hummingbot);
        python
    }
}

/// Unpacks Hummingbot's wheel, without the libraries of its other connectors, and returns its directory.
fn install_hummingbot(python: &Path, wanted: &Path) -> Result<PathBuf> {
    let directory = target().join("tools/hummingbot");
    libraries::unless_done(&directory, &[wanted], || {
        eprintln!("installing {} …", wanted.display());

        // The wheel is marked for glibc 2.39, but only needs the C++ library of GCC 13. On an older system
        // pip would otherwise compile the source.
        let platform = format!("manylinux_2_39_{}", std::env::consts::ARCH);
        let mut pip = Command::new(python);
        pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-cache-dir"]);
        pip.args(["--upgrade", "--no-deps", "--no-compile", "--platform"]).arg(platform);
        quietly(pip.arg("--target").arg(&directory).arg("--requirement").arg(wanted))
    })?;
    Ok(directory)
}
