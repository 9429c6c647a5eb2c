//! The operator's machine is upgraded first: this build's `tenure setup` extends the folder of a cluster of
//! the last release.

use std::path::Path;

use anyhow::ensure;
use tests::setup_folder::SetupFolder;
use tests::suite;

#[test]
fn setup_extends_cluster_of_last_release() {
    suite::long("TENURE_RELEASED", |released| async move {
        let mut folder = SetupFolder::new(Path::new(&released))?;
        folder.create().await?;
        folder.program = suite::binary();

        let bot = folder.setup("bot HOME/desk trend --account main -- /bin/true").await?;
        let account = folder.add_futures_account("sim").await?;
        for added in [bot, account] {
            ensure!(added["notes"].to_string().contains("protect_positions"), "{added}");
        }
        folder.apply().await?;

        // These nodes would skip the key, and the operator would rely on it.
        let file = folder.home.join("desk/desk.toml");
        std::fs::write(
            &file,
            std::fs::read_to_string(&file)?.replace("# protect_positions", "protect_positions"),
        )?;
        let apply = ["desk", "apply", &file.to_string_lossy(), "--reason", "test"];
        let refused = folder.login("operator/admin.token")?.run_json(&apply).await?.expect(6, "REFUSED")?;
        ensure!(refused.stderr.contains("protect_positions: needs feature level 7"), "{refused:?}");
        Ok(())
    });
}
