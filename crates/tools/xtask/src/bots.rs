//! `cargo xtask bots`: unmodified Freqtrade and NautilusTrader trade through the exchange port, on Spot and
//! on futures, in a network with only loopback. Then Freqtrade with a trailing stop meets each obstacle
//! before a fall of the market, and takes over from itself.

use std::path::Path;

use anyhow::Result;

use crate::demo::network;
use crate::libraries;
use crate::run::{root, succeeds, target};

/// Installs the bots and runs their tests with `program`: all, or those whose name contains `only`. Returns
/// whether they passed.
pub(crate) fn test(program: &Path, only: Option<&str>) -> Result<bool> {
    network::check()?;
    let tests = root().join("tests/port");
    let python = libraries::environment_of(
        "python3.12",
        &target().join("tools/bots-venv"),
        &tests.join("bots/requirements.txt"),
    )?;

    // A new network namespace has its loopback interface down.
    let mut run = network::in_new_namespaces(Path::new("sh"));
    run.args(["-c", "ip link set lo up && \"$0\" \"$@\""]).arg(python);
    run.args(["-B", "-m", "unittest", "--verbose", "test_bots", "test_trailing_stop", "test_take_over"]);
    run.args(only.into_iter().flat_map(|text| ["-k", text]));
    succeeds(run.current_dir(tests).env("TENURE_BIN", program.canonicalize()?))
}
