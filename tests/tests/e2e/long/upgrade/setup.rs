//! The operator's machine is upgraded first: this build's `tenure setup` extends the folder of a cluster of
//! the last release.

use std::path::Path;

use anyhow::ensure;
use tests::setup_folder::SetupFolder;
use tests::suite;

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn setup_extends_cluster_of_last_release() {
    suite::long("TENURE_RELEASED", |released| async move {
        let mut folder = SetupFolder::new(Path::new(&released))?;
        folder.create().await?;
        folder.program = suite::binary();

        folder.setup("bot HOME/desk trend --account main -- /bin/true").await?;
        folder.add_futures_account("sim").await?;
        folder.apply().await?;

        let desk = folder.login("operator/admin.token")?.json(&["desk", "show"]).await?;
        ensure!(desk["configuration"]["strategies"]["trend"]["standbys_min"] == 1, "{desk}");
        Ok(())
    });
}
