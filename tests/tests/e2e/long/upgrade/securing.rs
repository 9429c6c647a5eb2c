//! Protects an upgraded cluster under load as `docs/security.md` says: TLS, the first admin,
//! enforced permissions.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use tests::authority::Authority;
use tests::resp::Connection;

use super::Group;

/// User of the load.
const BOT: &str = "bot";

impl Group {
    pub(super) async fn secure(&mut self, place: &Path) -> Result<()> {
        let files = self.desk.nodes.iter().map(|node| &node.file);
        let authority = Authority::create(place.join("authority"), files).await?;
        self.switch("optional", &authority).await?;
        self.load.connect_by(authority.client()?).await?;
        self.cli = self.cli.clone().with_authority(&authority.certificate());
        self.switch("required", &authority).await?;

        self.cli.json(&["user", "add", "root", "--role", "admin"]).await?;
        let issued = self.cli.json(&["token", "issue", "root"]).await?;
        self.cli = self.cli.clone().with_token(issued["token"].as_str().context("the token")?);
        self.cli.json(&["user", "add", BOT, "--role", "trader", "--all-leases", "--all-accounts"]).await?;
        self.load.connect_by(authority.client_of(BOT).await?).await?;

        // The dry run lists the requests from before the login. That list must not grow now that the load has
        // a user.
        let dry_run = ["user", "enforce", "--dry-run"];
        let refusable = self.cli.json(&dry_run).await?;
        ensure!(
            refusable.to_string().contains("LeaseService/Renew"),
            "no request without a login: {refusable}"
        );
        self.wait_equal_digests().await?;
        let since = self.cli.json(&dry_run).await?;
        ensure!(since == refusable, "requests of a user with rights would be refused: {since}");

        self.cli.json(&["user", "enforce", "on", "--reason", "test"]).await?;
        let mut anyone =
            Connection::open_secured(self.desk.nodes[0].file.redis_port(), &authority.client()?).await?;
        let refused = anyone.call(&["GET", "load"]).await?;
        ensure!(refused.error().is_some_and(|error| error.starts_with("NOAUTH")), "{refused:?}");
        self.wait_equal_digests().await?;
        Ok(())
    }

    /// Restarts one node after the other in another TLS mode.
    async fn switch(&mut self, mode: &str, authority: &Authority) -> Result<()> {
        for id in 1..=3 {
            let mut file = self.stop(id).await?;
            file.settings = authority.settings(id, mode) + &self.settings;
            let binary = file.binary.clone();
            self.start(file, &binary).await.with_context(|| format!("TLS {mode}"))?;
        }
        self.wait_equal_digests().await?;
        Ok(())
    }
}
