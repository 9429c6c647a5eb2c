//! `tenure node check` and the start of a node: an invalid configuration file is refused with an error that
//! names the fault.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use anyhow::ensure;
use tests::cli::Cli;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::suite;

/// The smallest valid config file.
const GOOD: &str = "[node]\nid = 1\ndata = \"data\"\n";

/// Lines that are added to a valid file, and the words that the error must contain.
const BAD: [(&str, &[&str]); 14] = [
    ("nonsense = 1", &["nonsense"]),
    ("[nonsense]\na = 1", &["nonsense"]),
    ("[log]\nsegment = \"64Mb\"", &["64Mb", "MiB"]),
    ("[log]\nsegment = \"64MiB\"\nretain = \"64MiB\"", &["log.retain", "log.segment"]),
    ("[raft]\nprofile = \"fast\"", &["fast", "lan"]),
    ("[raft]\nprofile = \"wan\"", &["raft.round_trip"]),
    ("[raft]\nround_trip = \"5 parsecs\"\nprofile = \"wan\"", &["5 parsecs", "400ms"]),
    ("[raft]\nsnapshot_entries = 0", &["raft.snapshot_entries"]),
    ("[raft]\nsnapshot_bytes = \"1KiB\"", &["raft.snapshot_bytes", "1MiB"]),
    ("[listen]\napi = \"7101\"", &["listen.api", "HOST:PORT"]),
    ("[listen]\nredis = \"0.0.0.0:6379\"", &["advertise.redis"]),
    ("[listen]\napi = \"0.0.0.0:7101\"\n[advertise]\napi = \"10.0.0.1:7101\"", &["listen.api", "insecure"]),
    ("[access]\nwithout_login = [\"health\"]", &["access.without_login", "health", "readyz"]),
    ("[redis]\npassword_file = \"no-such-file\"", &["no-such-file"]),
];

#[test]
fn node_check_names_the_fault() {
    suite::parallel(async {
        let directory = tempfile::tempdir()?;
        let cli = Cli::new(&[]);
        let file = directory.path().join("node.toml");
        let path = file.to_str().expect("a temporary directory has a plain name");
        std::fs::write(&file, GOOD)?;
        let good = cli.run(&["node", "check", path]).await?;
        ensure!(good.code == 0 && good.stdout.contains("ok"), "{good:?}");

        for (added_lines, names) in BAD {
            std::fs::write(&file, format!("{GOOD}{added_lines}"))?;
            let bad = cli.run_json(&["node", "check", path]).await?;
            ensure!(bad.code == 1 && bad.stdout.is_empty(), "{added_lines}: {bad:?}");
            let message = bad.error()?["message"].as_str().unwrap_or_default().to_owned();
            for name in names.iter().chain([&"node.toml"]) {
                // For a missing password file the error names that file, not the one that refers to it.
                let other_file = added_lines.contains("password_file") && *name == "node.toml";
                ensure!(
                    other_file || message.contains(name),
                    "{added_lines}: {name} is not named in {message}"
                );
            }
        }

        let missing = cli.run_json(&["node", "check", "--file-only", "no-such-file.toml"]).await?;
        ensure!(
            missing.code == 1 && missing.error()?["message"].to_string().contains("no-such-file.toml"),
            "{missing:?}"
        );
        Ok(())
    });
}

/// Settings that are right only on another machine, each with a word of the strict check's error.
const ELSEWHERE: [(&str, &str); 3] = [
    ("insecure = true\n[listen]\nhttp = \"192.0.2.1:7180\"", "listen.http"),
    ("[redis]\npassword_file = \"no-such-file\"", "no-such-file"),
    ("[tls]\ncertificate = \"no.crt\"\nkey = \"k\"\nauthority = \"a\"", "no.crt"),
];

#[test]
fn file_only_accepts_another_machines_file() {
    suite::parallel(async {
        let (directory, cli) = (tempfile::tempdir()?, Cli::new(&[]));
        let file = directory.path().join("node.toml");
        let path = file.to_str().expect("a temporary directory has a plain name");
        let lenient = ["node", "check", path, "--file-only"];

        for (added_lines, cause) in ELSEWHERE {
            std::fs::write(&file, format!("{GOOD}{added_lines}"))?;
            let strict = cli.run(&["node", "check", path]).await?;
            let names_both = strict.stderr.contains(cause) && strict.stderr.contains("--file-only");
            ensure!(strict.code == 1 && names_both, "{added_lines}: {strict:?}");
            let checked = cli.run(&lenient).await?;
            ensure!(checked.code == 0 && checked.stdout.contains("ok"), "{added_lines}: {checked:?}");
        }

        std::fs::write(&file, format!("{GOOD}nonsense = 1"))?;
        let checked = cli.run(&lenient).await?;
        ensure!(checked.code == 1 && checked.stderr.contains("nonsense"), "{checked:?}");
        Ok(())
    });
}

/// Exit code after which systemd does not restart a node (`RestartPreventExitStatus=`).
const MISCONFIGURED: i32 = 78;

#[test]
fn node_without_writable_data_exits_78() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let cli = Cli::new(&[]);
        let file = directory.path().join("node.toml");
        let path = file.to_str().expect("a temporary directory has a plain name");
        let port = |offset| ports.base + offset;
        let listen = format!(
            "[listen]\napi = \"127.0.0.1:{}\"\npeer = \"127.0.0.1:{}\"\nredis = \"127.0.0.1:{}\"\nsentinel = \"127.0.0.1:{}\"\n\
             http = \"127.0.0.1:{}\"\n",
            port(101),
            port(102),
            port(179),
            port(169),
            port(180)
        );

        // Nobody can create a directory there, not even root.
        std::fs::write(&file, format!("[node]\nid = 1\ndata = \"/sys/tenure\"\n{listen}"))?;
        let ended = cli.run(&["node", "--config", path]).await?;
        ensure!(ended.code == MISCONFIGURED, "{ended:?}");
        for name in ["node.data", "/sys/tenure", "ReadWritePaths="] {
            ensure!(ended.stderr.contains(name), "{name} is not named in {}", ended.stderr);
        }

        std::fs::write(&file, format!("{GOOD}nonsense = 1"))?;
        let ended = cli.run(&["node", "--config", path]).await?;
        ensure!(ended.code == MISCONFIGURED && ended.stderr.contains("nonsense"), "{ended:?}");

        // Name servers may not answer yet after a boot, so systemd must try again.
        std::fs::write(&file, format!("{GOOD}[listen]\napi = \"node.invalid:7101\""))?;
        let ended = cli.run(&["node", "--config", path]).await?;
        ensure!(ended.code == 1 && ended.stderr.contains("node.invalid"), "{ended:?}");
        Ok(())
    });
}

/// A password file that only root can read passes a check by root, but the service could not read it. The
/// check must warn then, and name `LoadCredential=`.
#[test]
fn node_check_warns_of_root_only_files() {
    suite::parallel(async {
        let directory = tempfile::tempdir()?;
        let cli = Cli::new(&[]);
        let (file, password) = (directory.path().join("node.toml"), directory.path().join("password"));
        let path = file.to_str().expect("a temporary directory has a plain name");
        tests::node::write_secret(&password, "secret\n")?;
        let text = |password: &Path| format!("{GOOD}[redis]\npassword_file = {password:?}\n");
        std::fs::write(&file, text(&password))?;
        let is_root = std::fs::metadata(&file)?.uid() == 0;
        let expect = async |mode: u32, is_warned: bool| {
            std::fs::set_permissions(directory.path(), Permissions::from_mode(0o755))?;
            std::fs::set_permissions(&password, Permissions::from_mode(mode))?;
            let checked = cli.run(&["node", "check", path]).await?;
            let warned =
                checked.stderr.contains("redis.password_file") && checked.stderr.contains("LoadCredential=");
            ensure!(checked.code == 0 && warned == is_warned, "{mode:o}: {checked:?}");
            Ok(())
        };

        expect(0o600, is_root).await?;

        std::fs::set_permissions(&password, Permissions::from_mode(0o644))?;
        let readable = cli.run(&["node", "check", path]).await?;
        ensure!(readable.code == 1 && readable.stderr.contains("readable by every user"), "{readable:?}");

        // systemd creates this file when it starts the node.
        std::fs::write(&file, text(Path::new("/run/credentials/tenure.service/no-such-file")))?;
        expect(0o600, false).await
    });
}

/// Each change of a working config file must fail both `node check` and the start of the node.
#[test]
fn node_check_fails_where_start_does() {
    suite::parallel(async {
        let (ports, directory) = (Ports::claim()?, tempfile::tempdir()?);
        let node = NodeFile::numbered(1, directory.path(), ports.base).start().await?;
        let (cli, path) = (Cli::new(&[node.file.api()]), node.file.path().display().to_string());
        cli.json(&["init"]).await?;
        cli.run(&["node", "check", &path]).await?.expect(0, "")?;

        let file = NodeFile { keeps_file: true, ..node.stop().await? };
        let (sound, neighbour) = (std::fs::read_to_string(&path)?, format!("127.0.0.1:{}", ports.base + 103));
        let _neighbour = std::net::TcpListener::bind(&neighbour)?;

        for (old, new, cause) in [
            ("id = 1", "id = 2", "belongs to node 1"),
            (&*file.peer(), &*neighbour, "listen.peer"),
            ("node1\"", "node1.toml/data\"", "node.data"),
            ("[log]", "[tls]\ncertificate = \"no.crt\"\nkey = \"k\"\nauthority = \"a\"\n[log]", "no.crt"),
        ] {
            std::fs::write(&path, sound.replace(old, new))?;
            let checked = cli.run(&["node", "check", &path]).await?;
            ensure!(checked.code == 1 && checked.stderr.contains(cause), "{new}: {checked:?}");
            file.clone().refused().await?;
        }
        Ok(())
    });
}
