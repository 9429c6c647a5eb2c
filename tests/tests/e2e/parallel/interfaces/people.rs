//! Input as people write it and as their editors and browsers send it, and output that is safe to show.

use anyhow::{Result, ensure};
use tests::cli::{Cli, CommandResult};
use tests::cluster::Cluster;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::{http, resp, suite};

/// A desk in another case than the manual's and with a short number.
const OLD_DESK: &str = "day_offset_minutes = 0\r\nstrategies = {}\r\n[venues.sim]\r\nkind = \"binance-spot\"\r\n[accounts.main]\r\n\
                        venue = \"sim\"\r\nmode = \"Gateway\"\r\nreconciliation = false\r\ntrust_bot_reports = true\r\n\
                        limits.position_max = \".01\"";

async fn run(cli: &Cli, line: &str) -> Result<CommandResult> {
    cli.run(&Vec::from_iter(line.split(' '))).await
}

/// A command with a mistyped name must warn with the nearest valid one. No command may print an escape
/// sequence from its input.
#[test]
fn slips_warn_and_change_nothing() {
    suite::parallel(async {
        let cluster = Cluster::start_with_desk().await?;
        let cli = cluster.cli();
        run(&cli, "user add bot --role TRADER --account main --lease-prefix desk/").await?.expect(0, "")?;
        for (line, code, warning) in [
            ("order list --strategy MM", 0, r#""MM" matches no strategy; the nearest is "mm""#),
            ("order export --symbol BTCUSD --from 2020-01-01T08:00+02:00", 0, r#"nearest is "BTCUSDT""#),
            ("user grant bot --account mian", 0, r#"nearest is "main""#),
            ("user revoke bot --lease-prefix desk", 0, r#"nearest is "desk/""#),
            ("user grant bot --lease-prefix=", 0, "all leases"),
            ("user show Bot", 3, r#"nearest is "bot""#),
            ("mode set HALTED --scope Account:Main --yes", 3, r#"nearest is "main""#),
            ("lease acquire a --holder bot --ttl 5M", 0, "months"),
            ("lease acquire b --holder \x1b[2J\nb --ttl 5m", 0, ""),
            ("lease acquire b --holder c --ttl 5m", 6, r"held by \u001b[2J\nb"),
            ("order list --strategy mm --account main", 0, ""),
        ] {
            let ran = run(&cli, line).await?;
            let is_warned = ran.stderr.contains(warning) && ran.stderr.is_empty() == warning.is_empty();
            ensure!(ran.code == code && is_warned && !ran.stdout.contains('\x1b'), "{line}: {ran:?}");
        }

        // The example of `tenure dev` is replaced without --yes.
        let file = cluster.data().join("desk.toml");
        let apply = format!("desk apply {} --reason test", file.display());
        let stale = run(&cli, "desk show").await?.stdout;
        std::fs::write(&file, OLD_DESK)?;
        let applied = run(&cli, &apply).await?.expect(0, "")?;
        ensure!(applied.stderr.contains(":8: accounts.main.reconciliation"), "{applied:?}");
        let main = cli.json(&["desk", "show"]).await?["configuration"]["accounts"]["main"].take();
        ensure!(main["reconciliation"] == true && main["trust_bot_reports"] == false, "{main}");
        ensure!(main["limits"]["position_max"] == "0.01", "{main}");

        // The revision counts in the second line too, after a byte order mark and a comment.
        std::fs::write(&file, format!("\u{feff}# my desk\n{stale}"))?;
        let refused = run(&cli, &apply).await?;
        ensure!(refused.code == 6 && refused.stderr.contains(":2: revision conflict"), "{refused:?}");
        Ok(())
    });
}

/// A password file may begin with a byte order mark. A browser may use only a host name that the config file
/// lists.
#[test]
fn node_takes_marks_and_refuses_pages() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let mut file = NodeFile::numbered(1, directory.path(), ports.base);
        let password = directory.path().join("password");
        tests::node::write_secret(&password, "\u{feff}secret\r\n")?;
        file.settings +=
            &format!("[redis]\npassword_file = {password:?}\n[access]\nbrowser_hosts = [\"own.example\"]\n");
        let node = file.start().await?;
        for password in ["secret", "\u{feff}secret"] {
            ensure!(resp::ask(node.file.redis_port(), &["AUTH", password]).await?.is_ok(), "{password:?}");
        }

        for (head, code) in [
            ("Host: other.example\r\nUser-Agent: Mozilla/5.0\r\n", 403),
            ("Host: other.example\r\nUser-Agent: curl/8.14.1\r\n", 200),
            ("Host: own.example:80\r\nOrigin: http://own.example\r\n", 200),
        ] {
            let answer = http::send_as(node.file.http_port(), "GET /api/v1/status", head, "")
                .await?
                .response()
                .await?;
            let names_setting = answer.body.contains("access.browser_hosts");
            ensure!(answer.code == code && names_setting == (code == 403), "{head}: {}", answer.body);
        }
        Ok(())
    });
}
