//! The present build opens the data directories of earlier formats and finds all their data.
//!
//! `tests/fixtures/formats/N` has the directory of one node, which was killed while it worked, and the
//! expected data. `cargo xtask fixture N` writes it (`long/fixture.rs`).

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tests::cli::Cli;
use tests::node::{Node, NodeFile};
use tests::ports::Ports;
use tests::recorded::{Rule, difference};
use tests::resp::{Connection, Value as Reply};
use tests::{figures, http, suite, wait};

/// Directory of node 1, as a tar file compressed with zstd, because a log is mostly zeros.
pub(crate) const DATA: &str = "data.tar.zst";

pub(crate) const EXPECTED: &str = "expected.json";

/// State store for a fast restart. It may be lost or unreadable; then the node rebuilds the state from
/// snapshot and log.
const STATE: &str = "sled";

/// Time until a group of one node has a leader: it elects itself after the longest election timeout.
const ACTIVE_WITHIN: Duration = Duration::from_secs(20);

/// Time from the start of a node until it returns closed orders.
const INDEXED_WITHIN: Duration = Duration::from_secs(20);

/// Log messages that show damage. A node that opens an intact directory has none of them. It may warn that it
/// cut off an unacknowledged write, or that it cannot read the state store of another layout.
const COMPLAINTS: [&str; 2] = ["\"level\":\"ERROR\"", "history files are missing"];

/// Expected data of a directory.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Expected {
    pub(crate) cluster_id: String,
    pub(crate) keys: Vec<Key>,
    /// Counters, each with its last value.
    pub(crate) counters: Vec<Counter>,
    pub(crate) leases: Vec<Lease>,
    /// Largest token that was ever granted, whether or not its lease is still held.
    pub(crate) token_max: i64,
    /// Output of `tenure history -o json`, oldest change first.
    pub(crate) tenures: Vec<Value>,
    /// Files in the directory that never change.
    pub(crate) sealed: Vec<String>,
    /// Requests whose replies never change. Formats before 2 have none.
    #[serde(default)]
    pub(crate) answers: Vec<RecordedReply>,
    /// Output of operators' commands. Formats before 3 have none.
    #[serde(default)]
    pub(crate) commands: Vec<Printed>,
    /// Formats before 4 have no users.
    #[serde(default)]
    pub(crate) logins: Vec<Login>,
    /// Responses of HTTP routes. Formats before 5 have none.
    #[serde(default)]
    pub(crate) routes: Vec<Fetched>,
    /// Formats before 5 have none.
    #[serde(default)]
    pub(crate) day: Option<TradingDay>,
}

/// Output that holds only in the trading day in which the directory was written.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TradingDay {
    /// A time of that day, in seconds since 1970.
    pub(crate) wall_s: u64,
    /// Positions with the use of their limits.
    pub(crate) positions: Printed,
    /// Responses with the day's profit. Formats before 6 have none.
    #[serde(default)]
    pub(crate) routes: Vec<Fetched>,
}

impl TradingDay {
    async fn check(&self, node: &NodeFile) -> Result<()> {
        self.positions.check(&Cli::of_files([node])).await?;
        for route in &self.routes {
            route.check(node).await?;
        }
        Ok(())
    }
}

/// Recorded response of an HTTP route.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Fetched {
    pub(crate) path: String,
    pub(crate) json: Value,
}

impl Fetched {
    pub(crate) async fn get(node: &NodeFile, path: String) -> Result<Self> {
        let response = http::get(node.http_port(), &path).await?;
        ensure!(response.code == 200, "{path}: {}", response.body);
        Ok(Self { path, json: serde_json::from_str(&response.body)? })
    }

    /// Fails unless the route still returns all of this.
    async fn check(&self, node: &NodeFile) -> Result<()> {
        let found = Self::get(node, self.path.clone()).await?.json;
        first_missing(&found, &self.json).map_or(Ok(()), |what| bail!("{}: {what}", self.path))
    }
}

/// Credentials of a user, and whether they must still be accepted.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) secret: Secret,
    pub(crate) is_valid: bool,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Secret {
    Password(String),
    Token(String),
}

impl Login {
    /// Returns whether the node accepts these credentials.
    async fn works(&self, node: &NodeFile) -> Result<bool> {
        match &self.secret {
            Secret::Password(password) => {
                let mut redis = Connection::open(node.redis_port()).await?;
                Ok(redis.call(&["AUTH", &self.user, password]).await?.is_ok())
            }
            Secret::Token(token) => {
                let header = format!("Authorization: Bearer {token}\r\n");
                let sent = http::send_as(node.http_port(), "GET /api/v1/access", &header, "").await?;
                let access: Value = serde_json::from_str(&sent.response().await?.body)?;
                Ok(access["user"]["name"] == self.user)
            }
        }
    }
}

/// Recorded output of a command of `tenure`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Printed {
    pub(crate) command: Vec<String>,
    pub(crate) json: Value,
}

impl Printed {
    /// Runs the command with `-o json`, again while the node still indexes its history.
    pub(crate) async fn run(cli: &Cli, command: Vec<String>) -> Result<Self> {
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        let ran = wait::until(INDEXED_WITHIN, "an indexed history", || async {
            let ran = cli.run_json(&words).await?;
            Ok((!ran.stderr.contains("HISTORY_INCOMPLETE")).then_some(ran))
        });
        let mut json = ran.await?.expect(0, "")?.json()?;
        forget_wall_times(&mut json);
        Ok(Self { command, json })
    }

    /// Removes the limits from each position, because the next trading day resets their use.
    pub(crate) fn without_use_of_limits(mut self) -> Self {
        for row in self.json.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
            row.remove("limits");
        }
        self
    }

    /// Fails unless the command still prints all of this.
    async fn check(&self, cli: &Cli) -> Result<()> {
        let Self { command, json } = self;
        let found = Self::run(cli, command.clone()).await?.json;
        let mut json = json.clone();
        forget_wall_times(&mut json);
        first_missing(&found, &json).map_or(Ok(()), |what| bail!("{command:?}: {what}"))
    }
}

/// Removes the revision of a desk, which changes when an upgrade writes the safe values into it.
fn forget_revision(json: &mut Value) {
    if let Some(fields) = json.as_object_mut() {
        fields.remove("revision");
    }
}

/// Removes what the present leader computes by its own clock: the wall times of orders, and whether the
/// comparison of a balance is recent enough to agree.
fn forget_wall_times(json: &mut Value) {
    for row in json.as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
        row.remove("updated_at");
        if row.get("state").is_some_and(|state| state == "agrees") {
            row.insert("state".into(), "pending".into());
        }
    }
}

/// Recorded reply to a Redis command.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RecordedReply {
    pub(crate) request: Vec<String>,
    pub(crate) reply: Value,
}

impl RecordedReply {
    pub(crate) async fn ask(redis: &mut Connection, request: Vec<String>) -> Result<Self> {
        let words: Vec<&str> = request.iter().map(String::as_str).collect();
        let reply = as_json(&redis.ask(&words).await?)?;
        Ok(Self { request, reply })
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Key {
    pub(crate) database: u8,
    pub(crate) key: String,
    pub(crate) value: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Counter {
    pub(crate) key: String,
    pub(crate) count: i64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Lease {
    pub(crate) name: String,
    pub(crate) holder: String,
    pub(crate) token: i64,
}

#[test]
fn old_formats_open_with_all_data() {
    suite::parallel(async {
        let mut formats: Vec<PathBuf> =
            std::fs::read_dir(directory())?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
        formats.sort();
        ensure!(!formats.is_empty(), "no fixtures in {}", directory().display());
        for format in &formats {
            let name = format.display();
            check_opens(format, None).await.with_context(|| name.to_string())?;
            let rest = check_opens(format, Some(STATE)).await;
            rest.with_context(|| format!("{name} without {STATE}: snapshot and log alone"))?;
        }
        figures::record("formats", &serde_json::json!({ "opened": formats.len() }))
    });
}

#[test]
#[ignore = "needs faketime"]
fn day_counters_survive_the_upgrade() {
    let Some(faketime) = suite::tool("TENURE_FAKETIME") else { return };
    suite::parallel(async move {
        let mut compared = 0;
        for format in std::fs::read_dir(directory())? {
            let format = format?.path();
            let Some(day) = read_expected(&format)?.day else { continue };
            let kept = check_day(&format, day, faketime.clone()).await;
            kept.with_context(|| format.display().to_string())?;
            compared += 1;
        }
        ensure!(compared > 0, "no fixture has the counters of a day");
        Ok(())
    });
}

/// Returns the directory of all fixtures.
pub(crate) fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/formats")
}

/// Waits until a group of one node has an active leader.
pub(crate) async fn active(cli: &Cli) -> Result<()> {
    wait::until(ACTIVE_WITHIN, "an active leader", || async { Ok(cli.status().await?.active) }).await?;
    Ok(())
}

/// Starts a node on a fixture, and checks its data at the first start, after a kill, and at the newest
/// feature level. The subdirectory `unused` is removed first, to show that the rest is enough.
async fn check_opens(format: &Path, unused: Option<&str>) -> Result<()> {
    let mut expected = read_expected(format)?;
    let ports = Ports::claim()?;
    let parent = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
    let data = unpack(format, parent.path())?;
    if let Some(unused) = unused {
        std::fs::remove_dir_all(data.join(unused))?;
    }
    let sealed = read_all(&data, &expected.sealed)?;

    let node = NodeFile::new(1, data.clone(), ports.base + 101).start().await?;
    check_data(&node, &mut expected).await?;
    let log = std::fs::read_to_string(node.file.log())?;
    let complaint = log.lines().find(|line| COMPLAINTS.iter().any(|what| line.contains(what)));
    ensure!(complaint.is_none(), "the node logged damage: {complaint:?}");

    // The second start finds what the present build has written into the directory, also after a kill.
    let node = node.kill().await?.start().await?;
    check_data(&node, &mut expected).await.context("after a restart of the present build")?;

    finish_upgrade(&node).await?;
    expected.commands.iter_mut().for_each(|printed| forget_revision(&mut printed.json));
    expected.routes.iter_mut().for_each(|route| forget_revision(&mut route.json));
    let node = node.kill().await?.start().await?;
    check_data(&node, &mut expected).await.context("at the newest feature level")?;
    ensure!(read_all(&data, &expected.sealed)? == sealed, "sealed files changed");
    drop(node);
    suite::keep_on_failure(parent);
    Ok(())
}

/// Opens a fixture with the wall clock set back to its trading day, and checks the use of its limits at both
/// levels.
async fn check_day(format: &Path, mut day: TradingDay, faketime: OsString) -> Result<()> {
    let ports = Ports::claim()?;
    let parent = tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?;
    let mut file = NodeFile::new(1, unpack(format, parent.path())?, ports.base + 101);

    // libfaketime shifts only the wall clock, by the age of the fixture.
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    file.environment = vec![
        ("LD_PRELOAD".into(), faketime),
        ("FAKETIME".into(), format!("{:+}s", day.wall_s.cast_signed() - now_s.cast_signed()).into()),
        ("FAKETIME_DONT_FAKE_MONOTONIC".into(), "1".into()),
    ];
    let cli = Cli::new(&[file.api()]);

    let node = file.start().await?;
    active(&cli).await?;
    day.check(&node.file).await?;

    finish_upgrade(&node).await?;
    day.routes.iter_mut().for_each(|route| forget_revision(&mut route.json));
    day.check(&node.file).await.context("at the newest feature level")?;

    let node = node.kill().await?.start().await?;
    active(&cli).await?;
    day.check(&node.file).await.context("after a restart at the newest feature level")?;

    drop(node);
    suite::keep_on_failure(parent);
    Ok(())
}

fn read_expected(format: &Path) -> Result<Expected> {
    let mut expected: Expected = serde_json::from_slice(&std::fs::read(format.join(EXPECTED))?)?;
    let desks = expected.commands.iter_mut().filter_map(|printed| printed.json.get_mut("configuration"));
    desks.for_each(forget_retired_keys);

    // Older releases have recorded `tenure desk` under another name.
    for printed in expected.commands.iter_mut().filter(|printed| printed.command[0] == "config") {
        printed.command[0] = "desk".into();
    }
    Ok(expected)
}

/// Removes the keys from a recorded desk that are no longer shown, because they hold for every strategy.
pub(super) fn forget_retired_keys(desk: &mut Value) {
    let strategies = desk.get_mut("strategies").and_then(Value::as_object_mut).into_iter().flatten();
    for settings in strategies.filter_map(|(_, settings)| settings.as_object_mut()) {
        settings.remove("protect_positions");
        settings.remove("keep_stops");
    }
}

/// Unpacks the data directory of a fixture below `parent`, and returns it.
fn unpack(format: &Path, parent: &Path) -> Result<PathBuf> {
    let data = parent.join("node1");
    let archive = std::fs::File::open(format.join(DATA))?;
    tar::Archive::new(zstd::Decoder::new(archive)?).unpack(&data)?;
    Ok(data)
}

/// Raises the feature level from that of the fixture to the newest, in one step.
async fn finish_upgrade(node: &Node) -> Result<()> {
    let finished =
        Cli::new(&[node.file.api()]).json(&["upgrade", "finish", "--reason", "test", "--yes"]).await?;
    ensure!(finished["level"] == wire::FORMAT_VERSION, "{finished}");
    Ok(())
}

/// Fails unless the node has all expected data. At a level that is served it also increments the counters and
/// acquires a new lease, and updates `expected` for the next call.
async fn check_data(node: &Node, expected: &mut Expected) -> Result<()> {
    let cli = Cli::new(&[node.file.api()]);
    active(&cli).await?;
    let id = cli.status().await?.cluster_id;
    ensure!(id.as_ref() == Some(&expected.cluster_id), "cluster {id:?}");

    let mut redis = Connection::open(node.file.redis_port()).await?;
    for Key { database, key, value } in &expected.keys {
        redis.ask(&["SELECT", &database.to_string()]).await?;
        let found = redis.ask(&["GET", key]).await?;
        ensure!(found == Reply::Bulk(value.clone().into_bytes()), "{key} of {database} is {found:?}");
    }
    redis.ask(&["SELECT", "0"]).await?;

    for Counter { key, count } in &expected.counters {
        let found = redis.ask(&["GET", key]).await?;
        ensure!(
            found == Reply::Bulk(count.to_string().into_bytes()),
            "{key} is {found:?} instead of {count}"
        );
    }

    for Lease { name, holder, token } in &expected.leases {
        let found = redis.ask(&["LEASE.TOKEN", name, holder]).await?;
        ensure!(found == Reply::Integer(*token), "the lease {name} of {holder}: {found:?}");
    }

    let level = cli.json(&["upgrade", "status"]).await?["level"].as_u64().context("a level is a number")?;
    let is_served = level + 1 >= u64::from(wire::FORMAT_VERSION);

    // Some of these requests are writes that change nothing.
    for RecordedReply { request, reply } in expected.answers.iter().filter(|_| is_served) {
        let found = RecordedReply::ask(&mut redis, request.clone()).await?.reply;
        ensure!(found == *reply, "{request:?} is answered with {found} instead of {reply}");
    }

    for printed in &expected.commands {
        printed.check(&cli).await?;
    }
    for route in &expected.routes {
        route.check(&node.file).await?;
    }
    for login in &expected.logins {
        ensure!(login.works(&node.file).await? == login.is_valid, "{login:?} no longer holds");
    }

    if is_served {
        check_writes(&mut redis, expected).await?;
    } else {
        check_refusals(&cli, &mut redis).await?;
    }

    // The changes of leadership must be the recorded ones, followed by those of this test.
    let history = cli.json(&["history"]).await?;
    let history = history.as_array().context("a history is a list")?;
    let is_continued = history.len() > expected.tenures.len()
        && expected
            .tenures
            .iter()
            .zip(history)
            .all(|(recorded, present)| first_missing(present, recorded).is_none());
    ensure!(is_continued, "{history:?} does not begin with {:?} and end with the present", expected.tenures);
    Ok(())
}

async fn check_writes(redis: &mut Connection, expected: &mut Expected) -> Result<()> {
    for Counter { key, count } in &mut expected.counters {
        *count += 1;
        let found = redis.ask(&["INCR", key]).await?.integer()?;
        ensure!(found == *count, "{key} is {found} instead of {count}");
    }

    // A new token must exceed every token that the old build has granted.
    let name = format!("new:{}", expected.token_max);
    let grant = redis.ask(&["LEASE.ACQUIRE", &name, "holder", "PX", "60000"]).await?;
    let token = grant.array()?[1].integer()?;
    ensure!(token > expected.token_max, "token {token} after {}", expected.token_max);
    expected.token_max = token;
    Ok(())
}

/// Fails unless writes are refused with the command that ends that, and health says so.
async fn check_refusals(cli: &Cli, redis: &mut Connection) -> Result<()> {
    let refused = redis.call(&["SET", "new", "1"]).await?;
    ensure!(refused.error().is_some_and(|error| error.contains("tenure upgrade finish")), "{refused:?}");

    let refused = cli.run(&["lease", "acquire", "new", "--holder", "bot", "--ttl", "5s"]).await?;
    ensure!(refused.code != 0 && refused.stderr.contains("tenure upgrade finish"), "{refused:?}");

    let refused = cli.run(&["stop", "--freeze", "--reason", "test", "--yes"]).await?;
    ensure!(refused.code != 0 && refused.stderr.contains("tenure kill-switch engage"), "{refused:?}");

    let health = cli.run(&["check", "health"]).await?;
    ensure!(health.code == 2 && health.stdout.contains("refuses all writes"), "{health:?}");
    Ok(())
}

fn as_json(reply: &Reply) -> Result<Value> {
    Ok(match reply {
        Reply::Null => Value::Null,
        Reply::Array(replies) => Value::Array(replies.iter().map(as_json).collect::<Result<_>>()?),
        Reply::Integer(integer) => (*integer).into(),
        text => text.text()?.into(),
    })
}

/// Returns the first recorded value that an output no longer has. Later builds may add fields.
pub(super) fn first_missing(found: &Value, recorded: &Value) -> Option<String> {
    let rule = |object: &Value, key: &str| match key {
        "reason" => Rule::of_reason(object),
        // The value of a lease's state grows older while the node runs.
        "age_ms" if object["key"].is_string() => Rule::Type,
        _ => Rule::Equal,
    };
    difference(found, recorded, &rule)
}

fn read_all(data: &Path, names: &[String]) -> Result<Vec<Vec<u8>>> {
    let read = |name| std::fs::read(data.join(name)).with_context(|| format!("{name:?} is not there"));
    names.iter().map(read).collect()
}
