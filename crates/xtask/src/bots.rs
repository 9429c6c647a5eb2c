//! `cargo xtask bots`: unmodified Freqtrade and NautilusTrader trade through the exchange port, on Spot and on futures, in a network
//! with only loopback.

use std::path::Path;

use anyhow::Result;

use crate::demo::network;
use crate::libraries;
use crate::run::{root, succeeds, target};

pub(crate) fn test(program: &Path) -> Result<bool> {
    network::check()?;
    let tests = root().join("tests/port");
    let python = libraries::environment_of(
        "python3.12",
        &target().join("tools/bots-venv"),
        &tests.join("bots/requirements.txt"),
    )?;
    let mut run = network::in_new_namespaces(Path::new("sh"));
    run.args(["-c", "ip link set lo up && \"$0\" -B test_bots.py --verbose"]).arg(python);
    succeeds(run.current_dir(tests).env("TENURE_BIN", program.canonicalize()?))
}
