//! The present build answers HTTP requests and Redis commands as each released build did.
//!
//! `tests/fixtures/replies/VERSION.json` has the requests with the replies of a release.
//! `cargo xtask replies VERSION` writes it (`long/replies`). Later builds may add fields and reword texts for
//! people. Everything else is a promise: status codes, headers, keys, types, reason codes and values.
//! [`correct`] lists the replies that were wrong in a release.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use tests::cli::Cli;
use tests::node::NodeFile;
use tests::ports::Ports;
use tests::recorded::{Rule, difference};
use tests::replay::{Conversation, HttpExchange, RedisExchange};
use tests::{figures, http, suite, wait};

use super::formats;

/// Time from the election of a leader until it exports all metrics.
const MEASURED_WITHIN: Duration = Duration::from_secs(20);

/// Last metric that a new leader exports: it counts the voters that are up some time after its election.
const LAST_METRIC: &str = "tenure_cluster_failure_tolerance ";

/// Keys and headers whose values differ in each run or build: ids, tokens, times, addresses and texts for
/// people.
const VARYING: &str = "api applied at authorized_serial changes client_order_id cluster_id commands_waiting committed day http id issued_at \
     last_log level list_id log_bytes message newest_level next not_canceled_orders order_id other_leg_id peer pid proof \
     purged_index redis remaining_ms retry-after retry_after_ms revision sentinel serial snapshot_index stage submitted_at \
     tenure-cluster-id tenure-log-index tenure-serial tenure-term term timestamp_ms token updated_at version warnings";

/// Redis commands whose replies contain times, tokens or addresses.
const MEASURING: &str = "CLIENT EXPIRETIME HELLO LEASE.ACQUIRE LEASE.INFO LEASE.LEADER LEASE.RENEW LEASE.TOKEN PEXPIRETIME PTTL TTL";

/// Fields of `INFO` by whose values clients decide. Of all others only the names are a promise.
const INFO: &str = "cluster_enabled loading maxmemory_policy redis_mode redis_version role";

/// Errors that Redis does not have, by a part of their texts in any release. Of all other errors the whole
/// text is a promise.
const OWN_ERRORS: [&str; 7] = [
    "No Raft leader",
    "a WATCH before it failed",
    "a script cannot acquire a lease",
    "keys under 'tenure:' are read-only",
    "not allowed between MULTI and EXEC; send it before",
    "the token of a key",
    "users are the same on all nodes",
];

/// Requests to a new group of one node, with their replies.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Recording {
    pub(crate) before_init: Conversation,
    /// Requests to the leader.
    pub(crate) active: Conversation,
}

#[test]
fn replies_equal_those_of_releases() {
    suite::parallel(async {
        let mut compared = 0;
        for file in std::fs::read_dir(directory())? {
            let file = file?.path();
            let mut recording: Recording = serde_json::from_slice(&std::fs::read(&file)?)?;
            // The recording tries an unknown mode with a word in capitals, which has since become valid.
            for exchange in
                recording.active.http.iter_mut().filter(|exchange| exchange.body == json!({"mode": "HALTED"}))
            {
                exchange.body = json!({"mode": "halt"});
            }
            // The recording tries `/` as an unknown path, where the console now is.
            recording.active.http.retain(|exchange| exchange.request != "GET /");
            recording.before_init.http.retain(|exchange| exchange.request != "GET /");

            // Up to 0.6.0 a node without a cluster passed the probes of a load balancer, although it serves
            // no key.
            for RedisExchange(request, reply) in &mut recording.before_init.redis {
                if ["PING", "ROLE"].contains(&&*request[0]) {
                    *reply = "-LOADING No Raft leader; command not executed".into();
                }
            }

            recording.active.http.iter_mut().for_each(|exchange| keep_old_defaults(&mut exchange.body));

            let present = replay(&recording).await.with_context(|| file.display().to_string())?;
            let mut differences = compare(&present.before_init, &mut recording.before_init);
            differences.extend(compare(&present.active, &mut recording.active));
            let (count, file) = (differences.len(), file.display());
            ensure!(count == 0, "{count} replies differ from {file}:\n{}", differences.join("\n"));
            compared += recording.active.http.len() + recording.active.redis.len();
        }
        ensure!(compared > 0, "no recordings in {}", directory().display());
        figures::record("recorded_replies", &json!({ "compared": compared }))
    });
}

/// Takes the changelog's steps for a desk whose bots sell the holdings, and whose reports are only hints.
fn keep_old_defaults(body: &mut Value) {
    let accounts = body.pointer_mut("/configuration/accounts").and_then(Value::as_object_mut);
    for account in accounts.into_iter().flat_map(Map::values_mut) {
        if account.get("position_mode").is_none() && account.pointer("/limits/long_only").is_none() {
            account["limits"]["long_only"] = false.into();
        }
        if account.get("trust_bot_reports").is_none() {
            account["trust_bot_reports"] = false.into();
        }
    }
}

/// Returns the directory of all recordings.
pub(crate) fn directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/replies")
}

/// Sends the requests of a recording to a new group of one node, and returns them with the present replies.
pub(crate) async fn replay(recording: &Recording) -> Result<Recording> {
    let (ports, place) = (Ports::claim()?, tempfile::Builder::new().prefix("tenure-e2e-").tempdir()?);
    let mut file = NodeFile::numbered(1, place.path(), ports.base);
    file.settings = format!("[redis]\nallow_flush = true\n{}", file.settings);
    let node = file.start().await?;
    let (http_port, redis_port) = (node.file.http_port(), node.file.redis_port());

    let before_init = recording.before_init.replay(http_port, redis_port).await?;

    let cli = Cli::new(&[node.file.api()]);
    cli.json(&["init"]).await?;
    formats::active(&cli).await?;
    wait::until(MEASURED_WITHIN, "all metrics of a leader", || async {
        let metrics = http::get(http_port, "/metrics").await?.body;
        Ok(metrics.lines().any(|line| line.starts_with(LAST_METRIC)).then_some(()))
    })
    .await?;

    let active = recording.active.replay(http_port, redis_port).await?;
    drop(node);
    suite::keep_on_failure(place);
    Ok(Recording { before_init, active })
}

/// Returns a description of each reply that differs from its recording.
fn compare(present: &Conversation, recorded: &mut Conversation) -> Vec<String> {
    let http = present.http.iter().zip(&mut recorded.http).filter_map(|(present, recorded)| {
        correct(recorded);
        let what = difference(&comparable_http(present), &comparable_http(recorded), &http_rule)?;
        Some(format!("{} {}: {what}", recorded.request, recorded.body))
    });
    let mut differences: Vec<String> = http.collect();
    differences.extend(present.redis.iter().zip(&recorded.redis).filter_map(|(present, recorded)| {
        let [now, then] = [present, recorded].map(comparable_redis);
        let what = difference(&now, &then, &|_, _| Rule::Equal)?;
        Some(format!("{}: {what}", recorded.0.join(" ")))
    }));
    differences
}

/// Corrects replies of releases that were wrong, each for a reason that the changelog names.
fn correct(recorded: &mut HttpExchange) {
    // Up to 0.6.0 no stop of a direct account counted as protective, so a halt took both legs of an OCO list
    // for entries.
    if recorded.body["close_position"] == true && recorded.response["flags"] == json!([]) {
        recorded.response["flags"] = json!(["protective_stop"]);
    }
    if recorded.request == "POST /api/v1/trading/strategy:mm/stop"
        && let Some(count) = recorded.response.pointer_mut("/entries/not_canceled")
    {
        *count = count.as_u64().map(|count| count.saturating_sub(2)).into();
    }
}

/// Returns status, headers and body of a response as one JSON value, without the parts that differ in each
/// run.
fn comparable_http(exchange: &HttpExchange) -> Value {
    let HttpExchange { status, response, .. } = exchange;
    let mut headers = exchange.headers.clone();
    if let Some(link) = headers.get_mut("link") {
        // The next page begins at the id of an order.
        *link = link.replace(|letter: char| letter.is_ascii_digit(), "");
    }
    let response = match response {
        Value::String(checks) => comparable_checks(checks),
        json => json.clone(),
    };
    json!({ "status": status, "headers": headers, "response": response })
}

/// Returns the results of health checks by their names, without the reasons of failed ones.
fn comparable_checks(text: &str) -> Value {
    let results = text.lines().filter_map(|line| line.strip_prefix('[')?.split_once(']'));
    let results = results.map(|(result, check)| {
        let name = check.split(' ').next().unwrap_or_default();
        (name.to_owned(), Value::from(result))
    });
    let results: Map<_, _> = results.collect();
    if results.is_empty() { text.into() } else { results.into() }
}

/// Returns how a field of a JSON object is compared with its recording.
fn http_rule(object: &Value, key: &str) -> Rule {
    match key {
        "reason" => Rule::of_reason(object),
        // A text for people, about a position that a flatten leaves.
        "cause" if object["quantity"].is_string() => Rule::Type,
        // Times since a value was written.
        "age_ms" | "state_age_ms" => Rule::Type,
        // Null until the first checkpoint.
        "digest" | "digest_index" => Rule::Present,
        _ if lists_word(VARYING, key) => Rule::Type,
        _ => Rule::Equal,
    }
}

/// Whether a list of words has this one.
fn lists_word(words: &str, word: &str) -> bool {
    words.split(' ').any(|listed| listed == word)
}

/// Returns a Redis reply without the parts that differ in each run, such as times, tokens and ports.
fn comparable_redis(RedisExchange(request, reply): &RedisExchange) -> Value {
    let command = request.first().map(|word| word.to_ascii_uppercase()).unwrap_or_default();
    let is_about_lease = request.iter().any(|word| word.contains("lease."));
    match (command.as_str(), reply) {
        ("INFO", Value::String(text)) => fields(text),
        ("CLIENT", Value::String(text)) if text.contains(" laddr=") => fields(text),
        ("CONFIG", Value::Array(settings)) => {
            let pairs = settings.chunks_exact(2).map(|pair| (pair[0].to_string(), pair[1].clone()));
            pairs.filter(|(name, _)| name != "\"$port\"").collect::<Map<_, _>>().into()
        }
        ("COMMAND", Value::String(_)) => comparable_reply(reply, true),
        ("TIME", _) => reply.as_array().map_or(0, Vec::len).into(),
        (command, _) => comparable_reply(reply, is_about_lease || lists_word(MEASURING, command)),
    }
}

/// Returns the fields of a text with `name:value` or `name=value`, most of them without their values.
fn fields(text: &str) -> Value {
    let fields = text.split([' ', '\n', ',']).filter_map(|field| field.trim_end().split_once([':', '=']));
    let fields = fields.map(|(name, value)| {
        let value = lists_word(INFO, name).then_some(value);
        (name.to_owned(), Value::from(value))
    });
    fields.collect::<Map<_, _>>().into()
}

/// Returns a reply without the texts of own errors and, if it is `measured`, without the values of positive
/// numbers.
fn comparable_reply(reply: &Value, measured: bool) -> Value {
    match reply {
        Value::Array(items) => items.iter().map(|item| comparable_reply(item, measured)).collect(),
        Value::Object(map) => {
            map.iter().map(|(key, value)| (key.clone(), comparable_reply(value, measured))).collect()
        }
        Value::String(text) if text.starts_with('-') && OWN_ERRORS.iter().any(|own| text.contains(own)) => {
            text.split(' ').next().unwrap_or_default().into()
        }
        Value::String(text) if measured && text.starts_with(':') => {
            if text[1..].parse().is_ok_and(|number: i64| number > 0) {
                ":positive".into()
            } else {
                reply.clone()
            }
        }
        Value::String(text) if measured && text.starts_with("$127.0.0.1:") => "$address".into(),
        other => other.clone(),
    }
}
