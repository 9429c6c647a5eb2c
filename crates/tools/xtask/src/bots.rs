//! `cargo xtask bots`: unmodified bots and libraries trade through the exchange port, on Spot and on futures,
//! in a network with only loopback. Freqtrade also meets each obstacle before a fall of the market, trades
//! eight pairs beside its twin as a hedged grid does, takes over from itself, and moves behind the port with
//! an open trade. Then every futures method of three libraries is called, and a bot gets its fills although
//! the exchange's stream is silent.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

use crate::run::{quietly, root, succeeds, target};
use crate::{libraries, namespaces};

/// The files with the tests, below `tests/port`.
const MODULES: [&str; 8] = [
    "test_bots",
    "test_trailing_stop",
    "test_twin",
    "test_take_over",
    "test_moving_in",
    "test_futures_libraries",
    "test_methods",
    "test_silent_stream",
];

/// Installs the bots and runs their tests with `program`: all, or those whose name contains `only`. Returns
/// whether they passed.
pub(crate) fn test(program: &Path, only: Option<&str>) -> Result<bool> {
    namespaces::check()?;
    let tests = root().join("tests/port");
    let install = |venv: &str, wanted: &str| {
        libraries::environment_of("python3.12", &target().join("tools").join(venv), &tests.join(wanted))
    };

    // Freqtrade and the libraries pin different versions of what they share.
    let python = install("bots-venv", "bots/requirements.txt")?;
    let libraries_python = install("libraries-venv", "bots/libraries-requirements.txt")?;
    let hummingbot = install_hummingbot(&libraries_python, &tests.join("bots/hummingbot-requirements.txt"))?;

    // A new network namespace has its loopback interface down.
    let mut run = namespaces::in_new_namespaces(Path::new("sh"));
    run.args(["-c", "ip link set lo up && \"$0\" \"$@\""]).arg(python);
    run.args(["-B", "-m", "unittest", "--verbose"]).args(MODULES);
    run.args(only.into_iter().flat_map(|text| ["-k", text]));
    run.env("TENURE_LIBRARIES_PYTHON", libraries_python).env("TENURE_HUMMINGBOT", hummingbot);
    succeeds(run.current_dir(tests).env("TENURE_BIN", program.canonicalize()?))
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
