//! Programs that were written for the Rust and Python clients of the last release. Each runs with that
//! release's library and with the present one: on old nodes, on new nodes, and after the upgrade is finished.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use tests::desk::{Desk, Setup, TIMEOUT};
use tests::suite;
use tokio::process::Command;

use crate::long::fixture_desk::example_of;

/// Every build of the tests proves that the programs still compile.
#[allow(dead_code, clippy::needless_update, reason = "a user's program, whose messages can get new fields")]
#[path = "../../../../fixtures/clients/0.6.0/desk.rs"]
mod desk_program;

#[allow(dead_code, clippy::needless_update, reason = "as above")]
#[path = "../../../../fixtures/clients/0.6.0/standby.rs"]
mod standby_program;

#[allow(dead_code, clippy::needless_update, reason = "as above")]
#[path = "../../../../fixtures/clients/0.6.0/halt.rs"]
mod halt_program;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/clients");
const PYTHON_PROGRAMS: [&str; 3] = ["0.6.0/desk.py", "0.6.0/standby.py", "0.6.0/halt.py"];

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn programs_of_last_release_still_run() {
    suite::long("TENURE_RELEASED", |released| async move {
        let desk_file = Some(example_of(Path::new(&released)).await?);
        let setup =
            Setup { desk_file, program: released.into(), lease: "unused", node_count: 1, ..Setup::example() };
        let mut desk = Desk::start(setup).await?;
        run_all(&desk).await.context("on a node of the release")?;

        let mut files = desk.stop().await?;
        files[0].binary = suite::binary();
        desk.start_again(files).await?;
        run_all(&desk).await.context("before the upgrade is finished")?;

        desk.cli().json(&["upgrade", "finish", "--reason", "test", "--yes"]).await?;
        run_all(&desk).await.context("at the newest feature level")
    });
}

async fn run_all(desk: &Desk) -> Result<()> {
    let mut commands = Vec::from_iter(paths("TENURE_RUST_PROGRAMS")?.into_iter().map(Command::new));
    for library in paths("TENURE_PYTHON_LIBRARIES")? {
        for program in PYTHON_PROGRAMS {
            let mut python = Command::new(env::var_os("TENURE_PYTHON").context("TENURE_PYTHON is not set")?);
            python.arg("-B").arg(Path::new(PROGRAMS).join(program)).env("PYTHONPATH", &library);
            commands.push(python);
        }
    }

    desk.wait_open().await?;
    for mut command in commands {
        command.args(desk.endpoints()).env("TENURE_CONTEXT", "none").stdin(Stdio::null()).kill_on_drop(true);
        let ended = tokio::time::timeout(TIMEOUT, command.output()).await;
        let ended = ended.with_context(|| format!("{command:?} has not ended"))??;
        ensure!(ended.status.success(), "{command:?}: {}", String::from_utf8_lossy(&ended.stderr));
    }
    Ok(())
}

fn paths(variable: &str) -> Result<Vec<PathBuf>> {
    let list =
        env::var_os(variable).with_context(|| format!("{variable} is not set; run `cargo xtask upgrade`"))?;
    Ok(env::split_paths(&list).collect())
}
