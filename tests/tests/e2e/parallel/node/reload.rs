//! SIGHUP applies `node.log` from the configuration file, and the node keeps running.

use std::time::Duration;

use anyhow::ensure;
use rustix::process::Signal;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::{process, suite, wait};

const RELOADED_WITHIN: Duration = Duration::from_secs(10);

/// A valid filter is applied, and an invalid one is reported. The node runs on in both cases.
#[test]
fn sighup_reloads_log_filter() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let mut file = NodeFile::numbered(1, directory.path(), ports.base);
        file.environment.push(("TENURE_LOG".into(), "".into()));
        let mut node = file.start().await?;
        let path = node.file.path();
        let text = std::fs::read_to_string(&path)?;
        let log = || std::fs::read_to_string(node.file.log());
        for (filter, shown) in [("debug", "reloaded node.log"), ("nonsense=loud", "was not reloaded")] {
            std::fs::write(&path, text.replace("[node]", &format!("[node]\nlog = \"{filter}\"")))?;
            process::signal(node.pid()?, Signal::HUP)?;
            wait::until(RELOADED_WITHIN, shown, || async { Ok(log()?.contains(shown).then_some(())) })
                .await?;
        }
        ensure!(!node.has_ended()?, "the node ended");
        Ok(())
    });
}
