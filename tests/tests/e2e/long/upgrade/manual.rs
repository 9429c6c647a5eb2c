//! Runs every command of `docs/upgrading.md` on nodes of the last release and compares its output with the
//! text there.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use tests::manual::{Machines, sections};
use tests::suite;

const MANUAL: &str = include_str!("../../../../../docs/upgrading.md");

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn manual_shows_real_output() {
    suite::long("TENURE_RELEASED", |released| async move {
        let released = PathBuf::from(released);
        let builds = BTreeMap::from([("tenure-0.6.0", released.clone()), ("tenure-0.7.0", suite::binary())]);

        // The test of the package runs the playbook.
        let by_hand = sections(MANUAL).into_iter().filter(|(title, _)| *title != "With Ansible");
        let steps: Vec<_> = by_hand.flat_map(|(_, steps)| steps).collect();
        ensure!(steps.len() > 15, "the manual has too few commands");
        // One cluster goes through the whole document, back and forward again.
        let mut machines = Machines::start_with(released, true).await?;
        for step in &steps {
            let ran = machines.run(step, &builds).await;
            ran.with_context(|| format!("{}$ {}", step.host, step.command))?;
        }
        Ok(())
    });
}
