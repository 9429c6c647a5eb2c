//! `tenure lease exec`: the environment of a program, its exit code, and the cases in which it must not
//! start.
//!
//! The wrapper is the process of `lease exec`. Its exit code is 75 if it did not get the lease, 76 if it lost
//! the lease, and otherwise that of the program, with 128 + N for the signal N. The bots write to one log,
//! and `runs` fails if two of them ran at once.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::process::Signal;
use tests::cli::{Cli, CommandResult};
use tests::cluster::Cluster;
use tests::exclusive_bots::{BotDirectory, Kind};
use tests::{goal, grpc, process, suite, wait};
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use tokio::time::timeout;
use wire::v1;

/// Time that stands for "without waiting", on a busy machine.
const AT_ONCE: Duration = Duration::from_millis(900);

const SOON: Duration = Duration::from_secs(10);

/// Number of attempts to win a race that is won more often than lost.
const TRIES: usize = 20;

/// Runs a shell script under the lease `desk`.
async fn exec(cli: &Cli, options: &[&str], script: &str) -> Result<CommandResult> {
    let command = ["--", "sh", "-c", script];
    cli.run_json(&[&["lease", "exec", "desk"], options, &command].concat()).await
}

async fn ensure_free(cli: &Cli) -> Result<()> {
    cli.run_json(&["lease", "get", "desk"]).await?.expect(3, "EXPIRED")?;
    Ok(())
}

#[test]
fn exec_passes_lease_and_exit_code() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let script = "echo $TENURE_LEASE $TENURE_FENCING_TOKEN $TENURE_EXPIRES_AT; exit 7";
        let ran = exec(&cli, &[], script).await?;
        ensure!(ran.code == 7, "{ran:?}");
        let variables: Vec<&str> = ran.stdout.split_ascii_whitespace().collect();
        ensure!(variables.len() == 3 && variables[0] == "desk", "{variables:?}");
        let token: u64 = variables[1].parse()?;
        ensure!(
            variables[2].len() == "2026-11-22T05:52:42.099Z".len() && variables[2].ends_with('Z'),
            "{variables:?}"
        );
        ensure_free(&cli).await?;

        let holder = "tenure lease get desk -o json";
        let ran = exec(&cli, &["--holder", "h", "--ttl", "20s"], &by_binary(holder)).await?;
        let lease = ran.json()?;
        ensure!(lease["holder"] == "h" && lease["ttl_ms"] == 20_000, "{lease}");
        ensure!(lease["token"].as_u64() > Some(token), "the token of a later run is not greater: {lease}");

        ensure!(
            exec(&cli, &[], "kill -KILL $$").await?.code == 137,
            "a signal must give the exit code of a shell, 128 + signal"
        );
        ensure!(
            exec(&cli, &[], "kill -TERM $$").await?.code == 143,
            "a signal must give the exit code of a shell, 128 + signal"
        );
        for (program, code) in [("no-such-program", 127), ("/", 126)] {
            let ran = cli.run_json(&["lease", "exec", "desk", "--", program]).await?;
            ensure!(ran.code == code && ran.stderr.contains(r#""reason":"COMMAND""#), "{program}: {ran:?}");
        }
        ensure_free(&cli).await
    });
}

/// Replaces `tenure` in a script by the binary under test.
fn by_binary(script: &str) -> String {
    script.replace("tenure", &suite::binary().display().to_string())
}

#[test]
fn exec_passes_standard_input() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let mut command = Command::new(suite::binary());
        command.args(["lease", "exec", "desk", "--", "cat"]).kill_on_drop(true);
        command.env("TENURE_ENDPOINTS", cluster.endpoints().join(",")).stderr(Stdio::null());
        let mut cat = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let mut stdin = cat.stdin.take().context("standard input is not piped")?;
        stdin.write_all(b"a line\n").await?;
        drop(stdin);
        let output = timeout(SOON, cat.wait_with_output()).await??;
        ensure!(output.status.success() && output.stdout == b"a line\n", "{output:?}");
        Ok(())
    });
}

#[test]
fn exec_without_lease_exits_75() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        cli.json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;
        exec(&cli, &["--wait", "0s"], "echo started").await?.expect(75, "HELD")?;
        let waited = exec(&cli, &["--wait", "300ms"], "echo started").await?.expect(75, "HELD")?;
        ensure!(waited.took >= Duration::from_millis(300) && waited.stdout.is_empty(), "{waited:?}");

        let nobody = Cli::new(&["127.0.0.1:1".into()]);
        let ran = exec(&nobody, &["--wait", "0s"], "echo started").await?;
        ensure!(ran.code == 75 && ran.error()?["reason"] == "UNAVAILABLE", "{ran:?}");

        exec(&cli, &["--ttl", "999ms"], "echo started").await?.expect(2, "USAGE")?;
        let bad = ["lease", "exec", "tenure:own", "--", "true"];
        cli.run_json(&bad).await?.expect(2, "INVALID")?;
        Ok(())
    });
}

#[test]
fn exec_starts_after_lease_release() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let cli = cluster.cli();
        let bots = BotDirectory::open()?;
        let mut first = bots.wrap(&cluster.endpoints(), &[], &bots.bot(Kind::Plain))?;
        bots.nth_run(1).await?;
        let mut second = bots.wrap(&cluster.endpoints(), &[], &bots.bot(Kind::Plain))?;
        second.wait_for_log("waiting").await?;
        first.signal(Signal::TERM)?;
        first.ends_with(143, SOON).await?;
        bots.nth_run(2).await?;
        second.signal(Signal::INT)?;
        // A shell's background process ignores SIGINT by default; this one is in the foreground.
        second.ends_with(130, SOON).await?;
        bots.runs()?;
        ensure_free(&cli).await
    });
}

#[test]
fn signals_of_services_reach_only_the_program() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let (bots, place) = (BotDirectory::open()?, tempfile::tempdir()?);
        let log = place.path().join("signals");

        // A signal that reached `sleep` too would end the loop.
        let script = r#"for name in USR1 USR2 QUIT; do trap "echo $name >>$0" $name; done
            echo ready >>$0; while sleep 0.05; do :; done"#;
        let command = ["sh", "-c", script, &log.display().to_string()].map(String::from);
        let mut wrapper = bots.wrap(&cluster.endpoints(), &[], &command)?;

        let has_logged = async |word: &str| {
            let read = || std::fs::read_to_string(&log).unwrap_or_default();
            wait::until(SOON, word, async || Ok(read().contains(word).then_some(()))).await
        };
        has_logged("ready").await?;
        for (signal, name) in [(Signal::USR1, "USR1"), (Signal::USR2, "USR2"), (Signal::QUIT, "QUIT")] {
            wrapper.signal(signal)?;
            has_logged(name).await?;
        }

        wrapper.signal(Signal::TERM)?;
        wrapper.ends_with(143, SOON).await.map(drop)
    });
}

#[test]
fn signal_ends_wait_for_lease() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let bots = BotDirectory::open()?;
        let cli = cluster.cli();
        cli.json(&["lease", "acquire", "desk", "--holder", "alice", "--ttl", "10m"]).await?;
        for signal in [Signal::TERM, Signal::INT, Signal::HUP] {
            let mut wrapper = bots.wrap(&cluster.endpoints(), &[], &bots.bot(Kind::Plain))?;
            wrapper.wait_for_log("waiting").await?;
            wrapper.signal(signal)?;
            let took = wrapper.ends_with(75, SOON).await?;
            goal!(took < AT_ONCE, "{signal:?}: only after {took:?}");
            ensure!(wrapper.log()?.contains("STOPPED"), "{}", wrapper.log()?);
        }
        // A signal also ends the wait for nodes that do not answer.
        let mut wrapper = bots.wrap(&["127.0.0.1:1".into()], &[], &bots.bot(Kind::Plain))?;
        wrapper.wait_for_log("waiting").await?;
        wrapper.signal(Signal::TERM)?;
        let took = wrapper.ends_with(75, SOON).await?;
        goal!(took < AT_ONCE, "without nodes: only after {took:?}");
        ensure!(bots.runs()?.is_empty(), "the program was started");
        Ok(())
    });
}

/// The wrapper gets SIGTERM while its request for the lease is in flight. If the grant still arrives, it must
/// release the lease without starting the program.
#[test]
fn late_grant_starts_no_program() {
    suite::parallel(async {
        let mut cluster = Cluster::start().await?;
        let bots = BotDirectory::open()?;
        let node = cluster.followers().await?[0];
        let pid = cluster.pid(node).await?;
        let other = cluster.followers().await?[1];
        let mut changes = grpc::leases(cluster.api(other))?
            .watch(v1::WatchRequest { name: "desk".into(), ..Default::default() })
            .await?
            .into_inner();
        let mut next_holder = async || -> Result<Option<String>> {
            let change = timeout(SOON, changes.message()).await.context("no change was reported")??;
            Ok(change.context("the watch ended")?.lease.context("a change has a lease")?.holder)
        };
        ensure!(next_holder().await?.is_none(), "the lease must be free at first");

        // A request that had not left when the signal came is never granted. Then the test tries again.
        for _ in 0..TRIES {
            // The frozen node receives the request, and answers only after the signal.
            cluster.signal_pid(node, pid, Signal::STOP)?;
            let endpoint = [format!("127.0.0.1:{}", cluster.api(node))];
            let mut wrapper = bots.wrap(&endpoint, &["--ttl", "5m"], &bots.bot(Kind::Plain))?;
            wrapper.wait_for_signal_handlers().await?;
            wrapper.signal(Signal::TERM)?;
            cluster.thaw(node)?;
            wrapper.ends_with(75, SOON).await?;
            ensure!(bots.runs()?.is_empty(), "the program was started");
            // If the request was granted, the watch shows that grant before this one. This acquisition
            // succeeds only if the lease was released again.
            let lease =
                cluster.cli().json(&["lease", "acquire", "desk", "--holder", "next", "--ttl", "5m"]).await?;
            let first = next_holder().await?.context("the change shows no holder")?;
            if first != "next" {
                ensure!(next_holder().await?.is_none(), "the wrapper did not release the lease");
                return Ok(());
            }

            // The request was never granted, so the next try needs a free lease again.
            let token = lease["token"].to_string();
            cluster.cli().json(&["lease", "release", "desk", "--holder", "next", "--token", &token]).await?;
            ensure!(next_holder().await?.is_none(), "the lease must be free again");
        }
        bail!("in {TRIES} tries no request left before the signal came")
    });
}

#[test]
fn stopping_program_keeps_its_lease() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let bots = BotDirectory::open()?;
        // The program needs longer to stop than the lease lasts.
        let mut first = bots.wrap(&cluster.endpoints(), &["--ttl", "5s"], &bots.bot(Kind::Slow))?;
        bots.nth_run(1).await?;
        let mut second = bots.wrap(&cluster.endpoints(), &["--ttl", "5s"], &bots.bot(Kind::Stubborn))?;
        second.wait_for_log("waiting").await?;
        first.signal(Signal::TERM)?;
        let took = first.ends_with(3, Duration::from_secs(30)).await?;
        ensure!(took >= Duration::from_secs(6), "it ended after {took:?}");
        bots.nth_run(2).await?;

        // This program ignores the signal; the second request kills it.
        second.signal(Signal::TERM)?;
        second.signal(Signal::HUP)?;
        let last = bots.runs()?[1].last;
        wait::until(SOON, "more of the stubborn bot", || async {
            Ok((bots.runs()?[1].last > last + 0.1).then_some(()))
        })
        .await?;
        // A second SIGTERM could merge with the first.
        second.signal(Signal::INT)?;
        let took = second.ends_with(137, SOON).await?;
        goal!(took < Duration::from_secs(2), "killed after {took:?}");
        ensure!(!bots.is_taken()?, "the bot outlived its wrapper");
        bots.runs()?;
        ensure_free(&cluster.cli()).await
    });
}

#[test]
fn lost_lease_ends_the_program() {
    suite::parallel(async {
        let cluster = Cluster::start().await?;
        let bots = BotDirectory::open()?;
        let options = ["--ttl", "10s", "--holder", "h"];
        let mut wrapper = bots.wrap(&cluster.endpoints(), &options, &bots.bot(Kind::Parent))?;
        let run = bots.nth_run(1).await?;
        let started = bots.started_by_bots().await?;

        let token = run.token.to_string();
        let cli = cluster.cli();
        cli.json(&["lease", "release", "desk", "--holder", "h", "--token", &token]).await?;
        // The next renewal comes after a third of the lease time, and is refused.
        wrapper.ends_with(76, Duration::from_secs(20)).await?;
        ensure!(wrapper.log()?.contains(r#""reason":"LOST""#), "{}", wrapper.log()?);
        ensure!(!bots.is_taken()?, "a process of the program still lives");
        ensure!(
            !process::is_alive(run.pid) && !started.iter().any(|pid| process::is_alive(*pid)),
            "the program or one of its processes still lives"
        );
        Ok(())
    });
}

/// Tests the check on which the other tests rely: two bots without a lease must make `runs` fail.
#[test]
fn judge_detects_two_programs_at_once() {
    suite::parallel(async {
        let bots = BotDirectory::open()?;
        let words = bots.bot(Kind::Plain);
        let start = || Command::new(&words[0]).args(&words[1..]).kill_on_drop(true).spawn();
        let first = start()?;
        bots.nth_run(1).await?;
        ensure!(bots.is_taken()?, "the first program does not hold the lock");
        let second = start()?;
        wait::until(SOON, "the verdict", || async { Ok(bots.runs().is_err().then_some(())) }).await?;
        drop((first, second));
        Ok(())
    });
}
