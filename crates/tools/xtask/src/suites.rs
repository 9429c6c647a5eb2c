//! `cargo xtask suites …`: foreign test suites for Redis servers and clients, run against three nodes of
//! `tenure dev`.
//!
//! They are fetched into the build directory; the repository contains none of them. Tests of features that
//! Tenure does not have, as saving to disk or replicas, are excluded by the suite's own options. Run the
//! suites before and after a change of the Redis protocol.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::cases::Cases;
use crate::compatibility;
use crate::run::{cargo, quietly, succeeds, target};

/// First of the nodes' ports.
const BASE_PORT: u16 = 9300;

/// Version of redis-py whose source contains the tests; the same as in
/// `tests/clients/python/requirements.txt`.
const REDIS_PY: &str = "redis==8.1.0";

/// Debian's source package of Redis 7.0.15.
const REDIS: &str = "redis";

/// Minimum number of passed tests of the Tcl suite; fewer are a regression. It leaves room for a dozen tests
/// with random hashes, which may exceed the size limit of a value.
const TCL_PASSES_MIN: usize = 380;

/// File with the cases of resp-compatibility.
const CASES: &str = "cts.json";

const TCL_UNITS: [&str; 10] = [
    "unit/type/string",
    "unit/type/incr",
    "unit/expire",
    "unit/keyspace",
    "unit/scripting",
    "unit/multi",
    "unit/pubsub",
    "unit/protocol",
    "unit/quit",
    "unit/type/hash",
];

const TCL_TAGS: &str =
    "-needs:debug -needs:repl -needs:config-maxmemory -needs:config-resetstat -needs:reset -needs:save -slow";

/// Skipped tests: those of refused commands or beyond the limits, and those that then leave the harness's
/// connection between MULTI and EXEC, or the server busy.
const TCL_SKIP: &str = "/COPY
/SORT
/XADD
/XRANGE
/stream
/ACL
/script timeout
/SAVE
/SHUTDOWN
/MEMORY
/cmsgpack
/LCS
/Timedout
/Very big payload
/test large number of args
/MULTI where commands alter argc
/Script return recursive object
";

/// Timeout of a unit. A unit hangs when it uses a missing command.
const TCL_UNIT_SECONDS: &str = "300";

/// Runs the tests of redis-py and those of Redis, the second even if the first fail. Returns whether both
/// passed.
pub(crate) fn all() -> Result<bool> {
    Ok(redis_py()? & tcl()?)
}

/// Runs redis-py's own lock tests over both protocol versions at each node.
pub(crate) fn redis_py() -> Result<bool> {
    let directory = directory("redis-py")?;
    let tests = directory.join("source/tests");
    let python = directory.join("venv/bin/python");
    if !tests.is_dir() {
        eprintln!("fetching the tests of redis-py …");
        venv(&directory, &[REDIS_PY, "pytest", "pytest-asyncio", "pytest-timeout"])?;
        let download = ["-m", "pip", "download", "--quiet", "--no-deps", "--no-binary", ":all:", REDIS_PY];
        quietly(Command::new(&python).args(download).current_dir(&directory))?;
        unpack(&directory, "redis-", &directory.join("source"))?;
    }

    let nodes = Nodes::start()?;
    let mut has_passed = true;
    for protocol in ["2", "3"] {
        for node in 1..=3 {
            let mut pytest = Command::new(&python);
            pytest.current_dir(directory.join("source")).args(["-m", "pytest", "--quiet", "--timeout", "60"]);
            pytest.args(["-p", "no:cacheprovider", "-W", "ignore", "--protocol", protocol]);
            pytest.args(["--redis-url", &format!("redis://127.0.0.1:{}/0", nodes.redis(node))]);
            println!("redis-py's lock, RESP{protocol}, node {node}:");
            has_passed &= succeeds(pytest.args(["tests/test_lock.py", "tests/test_asyncio/test_lock.py"]))?;
        }
    }
    Ok(has_passed)
}

/// Runs the test suite of Redis in its mode for an external server. Some of its tests may fail; returns
/// whether at least [`TCL_PASSES_MIN`] pass.
pub(crate) fn tcl() -> Result<bool> {
    let directory = directory("tcl")?;
    let source = directory.join("source");
    if !source.is_dir() {
        eprintln!("fetching the tests of Redis …");
        apt_source(&directory, REDIS)?;
        unpack(&directory, "redis_", &source)?;
        patch_harness(&source)?;
    }

    std::fs::write(directory.join("skip"), TCL_SKIP)?;
    let nodes = Nodes::start()?;
    let mut passes = 0;
    let mut failures = Vec::new();
    for unit in TCL_UNITS {
        let mut run = Command::new("timeout");
        run.current_dir(&source).args([TCL_UNIT_SECONDS, "./runtest", "--host", "127.0.0.1", "--singledb"]);
        run.args([
            "--port",
            &nodes.redis(1).to_string(),
            "--ignore-encoding",
            "--ignore-digest",
            "--durable",
        ]);
        run.args(["--tags", TCL_TAGS, "--skipfile", "../skip", "--single", unit]);

        let output = run.output().context("cannot run timeout")?;
        let output = plain(&String::from_utf8_lossy(&output.stdout));
        let (passed, failed) = tcl_results(&output);
        println!("{unit}: {passed} passed, {} failed", failed.len());
        passes += passed;
        failures.extend(failed);
        std::fs::write(directory.join(format!("{}.log", unit.replace('/', "-"))), output)?;
    }

    for failure in &failures {
        println!("{failure}");
    }
    println!("Redis's suite: {passes} passed, {} failed; logs in {}", failures.len(), directory.display());
    Ok(passes >= TCL_PASSES_MIN)
}

/// Runs the cases for Redis 6.2 from a local clone of resp-compatibility. All cases that use only served
/// commands must pass.
pub(crate) fn resp_compatibility(clone: &str) -> Result<bool> {
    let clone = std::fs::canonicalize(clone).with_context(|| clone.to_owned())?;
    let directory = directory("resp-compatibility")?;
    let python = directory.join("venv/bin/python");
    if quietly(Command::new(&python).args(["-c", "import redis, yaml"])).is_err() {
        // resp-compatibility hangs with later versions.
        venv(&directory, &["redis==5.0.8", "pyyaml"])?;
    }
    let cases = Cases::read(&std::fs::read_to_string(clone.join(CASES)).context(CASES)?)?;

    let nodes = Nodes::start()?;
    let mut run = Command::new(&python);
    run.current_dir(&clone).args(["resp_compatibility.py", "--testfile", CASES, "--show-failed"]);
    run.args(["--host", "127.0.0.1", "--port", &nodes.redis(1).to_string(), "--specific-version", "6.2.0"]);
    let output = run.output().context("cannot run resp-compatibility")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let output = String::from_utf8_lossy(&output.stdout);
    std::fs::write(directory.join("log"), &*output)?;
    let results = cases.results(&output, &compatibility::served()?)?;
    println!("{results}\nlog in {}", directory.display());
    Ok(results.have_passed())
}

/// Three nodes, which run until this is dropped.
struct Nodes(Child);

impl Nodes {
    /// Builds the program, starts `tenure dev`, and waits for its line `ready`.
    fn start() -> Result<Self> {
        if !succeeds(cargo().args(["build", "--release", "--package", "tenure"]))? {
            bail!("the build failed; see the errors above");
        }

        let mut dev = Command::new(target().join("release/tenure"));
        dev.args(["dev", "--base-port", &BASE_PORT.to_string()]).stdin(Stdio::null()).stdout(Stdio::piped());
        let mut nodes = Self(dev.spawn().context("cannot run `tenure dev`")?);

        let stdout = nodes.0.stdout.take().context("standard output is not piped")?;
        for line in BufReader::new(stdout).lines() {
            if line?.starts_with("ready") {
                return Ok(nodes);
            }
        }
        bail!("`tenure dev` ended before it was ready");
    }

    /// Returns the Redis port of a node.
    fn redis(&self, node: u16) -> u16 {
        BASE_PORT + 100 * node + 79
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        // SIGTERM ends its nodes and removes its data, the temporary directory included.
        let pid = self.0.id().to_string();
        let is_signalled = Command::new("kill").arg(&pid).status().is_ok_and(|status| status.success());
        if !is_signalled {
            let _ = self.0.kill();
        }
        let _ = self.0.wait();
    }
}

/// Creates the directory of one suite.
fn directory(name: &str) -> Result<PathBuf> {
    let directory = target().join("suites").join(name);
    std::fs::create_dir_all(&directory)?;
    Ok(directory)
}

/// Creates the Python environment `venv` in a directory anew, with these packages.
fn venv(directory: &Path, packages: &[&str]) -> Result<()> {
    let venv = directory.join("venv");
    quietly(Command::new("python3").args(["-m", "venv", "--clear"]).arg(&venv))?;
    let install = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check"];
    quietly(Command::new(venv.join("bin/python")).args(install).args(packages))
}

/// Downloads a source package with package lists of its own, so that the system's apt need not know any
/// sources.
fn apt_source(directory: &Path, package: &str) -> Result<()> {
    let (lists, cache, parts) = (directory.join("lists"), directory.join("cache"), directory.join("parts"));
    for path in [&lists, &cache, &parts] {
        std::fs::create_dir_all(path)?;
    }

    // Each source of binary packages becomes one of source packages, in the one-line format and in deb822.
    let mut source_lists = vec![PathBuf::from("/etc/apt/sources.list")];
    source_lists.extend(std::fs::read_dir("/etc/apt/sources.list.d")?.flatten().map(|entry| entry.path()));
    for file in source_lists {
        let (Ok(text), Some(name)) = (std::fs::read_to_string(&file), file.file_name()) else { continue };
        let sources = text.lines().map(|line| match line.strip_prefix("deb ") {
            Some(rest) => format!("deb-src {rest}\n"),
            None => line.replace("Types: deb", "Types: deb-src") + "\n",
        });
        std::fs::write(parts.join(name), sources.collect::<String>())?;
    }

    let option = |name: &str, path: &Path| format!("{name}={}", path.display());
    let apt = |arguments: &[&str]| {
        let mut apt = Command::new("apt-get");
        apt.current_dir(directory).arg("-o").arg("Dir::Etc::SourceList=/dev/null");
        apt.arg("-o").arg(option("Dir::Etc::SourceParts", &parts));
        apt.arg("-o").arg(option("Dir::State::Lists", &lists)).arg("-o").arg(option("Dir::Cache", &cache));
        quietly(apt.args(arguments))
    };

    // Other package sources may have no source packages. The next command reports what is missing.
    let _ = apt(&["update"]);
    apt(&["source", "--download-only", package])
}

/// Unpacks the archive with this name prefix, and not Debian's own part.
fn unpack(directory: &Path, name: &str, to: &Path) -> Result<()> {
    let mut archives = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let file = entry.file_name().to_string_lossy().into_owned();
        if file.starts_with(name) && file.ends_with(".tar.gz") {
            archives.push(entry.path());
        }
    }

    let archive =
        archives.first().with_context(|| format!("no archive of {name} in {}", directory.display()))?;
    std::fs::create_dir_all(to)?;
    let extract = ["--strip-components", "1", "--directory"];
    quietly(Command::new("tar").arg("--extract").args(extract).arg(to).arg("--file").arg(archive))
}

/// Changes steps of the test harness that are not possible here: before each file it flushes functions and
/// sets encodings. Also removes the half of the scripting tests that repeats everything as functions.
fn patch_harness(source: &Path) -> Result<()> {
    let changes = [
        ("tests/support/server.tcl", "\n    r function flush\n", "\n    catch {r function flush}\n"),
        (
            "tests/support/server.tcl",
            "\n        r config set $param $val\n\n        # If we enable appendonly",
            "\n        catch {r config set $param $val}\n\n        # If we enable appendonly",
        ),
        ("tests/unit/scripting.tcl", "foreach is_eval {0 1} {", "foreach is_eval {1} {"),
    ];
    for (file, before, after) in changes {
        let path = source.join(file);
        let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        ensure!(text.matches(before).count() == 1, "{file} must contain this text exactly once: {before}");
        std::fs::write(&path, text.replace(before, after))?;
    }

    // Between the tests, this file sets and reads how Redis encodes small values and their memory. Neither is
    // possible here.
    let path = source.join("tests/unit/type/hash.tcl");
    let text = std::fs::read_to_string(&path).with_context(|| path.display().to_string())?;
    let unsupported = ["r config set ", "config_set ", "assert_morethan [memory_usage "];

    let mut patched = String::new();
    for line in text.lines() {
        // Tcl's `catch` ignores the failure of a step.
        if unsupported.iter().any(|step| line.trim_start().starts_with(step)) {
            patched += &format!("catch {{{line}}}\n");
        } else {
            patched += &format!("{line}\n");
        }
    }
    Ok(std::fs::write(&path, patched)?)
}

/// Removes the color codes. Each is the escape character, `[`, some numbers and `m`.
fn plain(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    for (number, part) in text.split('\u{1b}').enumerate() {
        let is_coloured = number > 0 && part.starts_with('[');
        plain.push_str(if is_coloured { part.split_once('m').map_or("", |(_, rest)| rest) } else { part });
    }
    plain
}

/// Returns the number of passed tests in the output of the Tcl suite, and a message for each failed one: its
/// line, and the next with the cause.
fn tcl_results(output: &str) -> (usize, Vec<String>) {
    let passed = output.lines().filter(|line| line.starts_with("[ok]")).count();
    let mut failed: Vec<String> = Vec::new();
    let mut lines = output.lines();
    while let Some(line) = lines.next() {
        if line.starts_with("[err]") || line.starts_with("[exception]") {
            failed.push(format!("{line}: {}", lines.next().unwrap_or_default()));
        }
    }
    (passed, failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_read_without_color_codes() {
        let output = plain(
            "[\u{1b}[0;32;49mok\u{1b}[0m]: GET (1 ms)\n[\u{1b}[0;31;49merr\u{1b}[0m]: SET in x\nERR no\n",
        );
        assert_eq!(output, "[ok]: GET (1 ms)\n[err]: SET in x\nERR no\n");
        assert_eq!(tcl_results(&output), (1, vec!["[err]: SET in x: ERR no".to_owned()]));
    }
}
