//! Runs every request of `docs/http-api.md` in its order, and compares the status and the JSON keys of each
//! reply with the page.
//!
//! Ids, tokens and times on the page are examples. Later requests repeat them, and are sent with those of
//! this run.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::Value;
use tests::cluster::Cluster;
use tests::manual::SHOWN_WITHIN;
use tests::{gateway, suite, wait};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout_at};

const PAGE: &str = include_str!("../../../../../docs/http-api.md");
const ROUTER: &str = include_str!("../../../../../crates/protocols/http/src/router.rs");

/// Fields whose values later requests repeat.
const IDS: [&str; 3] = ["order_id", "token", "id"];

/// An access token and its hash. The hash on the page belongs to no token, so that a copied command lets
/// nobody in.
const TOKEN: &str = "docs-token";
const TOKEN_HASH: &str = "7884cbff5c32e7b6abb118517b6c148290c4ec540ee1ffc379a8a65cf299c266";
const SHOWN_HASH: &str = "f5c16bba6a2f56a7ff8bc0e1e515f84664cc41383f08824406a4ce5d6d19b787";

/// Longer than the deadline of a node for its reply.
const REPLIES_WITHIN: Duration = Duration::from_secs(25);

/// Ids of this run by those of the page.
type Ids = BTreeMap<String, String>;

/// A request of the page, as `curl` takes it.
struct Request<'a> {
    method: &'a str,
    /// On the page the leader has 7180.
    port: &'a str,
    path: &'a str,
    body: Option<&'a str>,
    header: Option<&'a str>,
}

/// Returns the commands of the page with their replies.
fn examples() -> Vec<(&'static str, &'static str)> {
    let blocks = PAGE.split("```console\n$ ").skip(1).filter_map(|block| Some(block.split_once("```")?.0));
    let examples = blocks.flat_map(|block| block.split("\n$ "));
    let split = |example: &'static str| {
        // A command ends at the first line break outside quotes.
        let mut breaks = example.match_indices('\n').map(|(at, _)| example.split_at(at));
        breaks.find(|(command, _)| command.matches('\'').count() % 2 == 0)
    };
    examples.filter_map(split).map(|(command, reply)| (command, reply.trim())).collect()
}

impl<'a> Request<'a> {
    /// Parses a command line of `curl`. Returns `None` if it has no address on loopback.
    fn parse(command: &'a str) -> Option<Self> {
        // Every second part lies between single quotes, and is one word.
        let parts = command.split('\'').enumerate();
        let words = parts.flat_map(|(at, part)| match at % 2 {
            0 => part.split_whitespace().collect(),
            _ => vec![part],
        });
        let words: Vec<&str> = words.collect();

        let option = |name| Some(*words.get(words.iter().position(|word| *word == name)? + 1)?);
        let body = option("--json");
        let method = option("-X").unwrap_or(if body.is_some() { "POST" } else { "GET" });
        let (port, path) = words.iter().find_map(|word| word.strip_prefix("127.0.0.1:"))?.split_once('/')?;
        Some(Self { method, port, path, body, header: option("-H") })
    }

    /// Sends the request, and returns the ids in its reply. Fails if that is not the one of the page.
    async fn send(&self, port: u16, shown: &str) -> Result<Ids> {
        let Self { method, path, body, header, .. } = self;
        let body = body.map(|body| {
            format!("content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}", body.len())
        });

        let mut socket = TcpStream::connect(("127.0.0.1", port)).await?;
        // Replies to HTTP/1.0 are not chunked.
        let header = header.map(|header| format!("{header}\r\n")).unwrap_or_default();
        let request = format!("{method} /{path} HTTP/1.0\r\n{header}{}", body.as_deref().unwrap_or("\r\n"));
        socket.write_all(request.as_bytes()).await?;

        // A stream has no end, so the reply is compared after each read.
        let (deadline, mut reply) = (Instant::now() + REPLIES_WITHIN, Vec::new());
        loop {
            let is_end = timeout_at(deadline, socket.read_buf(&mut reply)).await.unwrap_or(Ok(0))? == 0;
            let reply = String::from_utf8_lossy(&reply);
            let mut ids = Ids::new();
            if is_shown(shown, &reply, &mut ids) {
                return Ok(ids);
            }
            ensure!(!is_end, "{reply}\nis not:\n{shown}");
        }
    }
}

/// Returns the status that the page shows: in the first line, in the body of an error, or 200.
fn status(shown: &str) -> u64 {
    let line = shown.strip_prefix("HTTP/1.1 ").and_then(|line| line.split(' ').next()?.parse().ok());
    line.or_else(|| json(shown)?["code"].as_u64()).unwrap_or(200)
}

/// Returns whether an HTTP reply has the status, the headers and the form of body that the page shows. Adds
/// its ids to `ids`.
fn is_shown(shown: &str, reply: &str, ids: &mut Ids) -> bool {
    let Some((head, body)) = reply.split_once("\r\n\r\n") else { return false };
    let (headers, shown_body) = match shown.starts_with("HTTP/") {
        true => shown.split_once("\n\n").unwrap_or((shown, "")),
        false => ("", shown),
    };
    head.split(' ').nth(1) == Some(&status(shown).to_string())
        && headers.lines().skip(1).all(|header| header == "…" || head.contains(header))
        && is_like(shown_body, body.trim_end(), ids)
}

/// Parses JSON in which `…` stands for further fields or elements.
fn json(text: &str) -> Option<Value> {
    serde_json::from_str(&text.replace("…]", "\"…\"]").replace("…}", "\"…\": 0}")).ok()
}

/// Compares JSON by its keys, and other text line by line, where each line is a name and a value.
fn is_like(shown: &str, body: &str, ids: &mut Ids) -> bool {
    if let (Some(shown), Some(body)) = (json(shown), json(body)) {
        return has_keys(&shown, &body, ids);
    }
    let (mut shown, mut body) = (shown.lines(), body.lines());
    loop {
        match (shown.next(), body.next()) {
            (None, None) | (Some("…"), _) => return true,
            (Some(shown), Some(line)) if shown == line => {}
            (Some(shown), Some(line)) => match (shown.split_once(' '), line.split_once(' ')) {
                (Some((name, shown)), Some((same, value))) if name == same && is_like(shown, value, ids) => {}
                _ => return false,
            },
            _ => return false,
        }
    }
}

/// Returns whether both have the same keys at every depth, and the same words in capitals, which are from
/// closed lists. Records the ids.
fn has_keys(shown: &Value, value: &Value, ids: &mut Ids) -> bool {
    match (shown, value) {
        (Value::Object(shown), Value::Object(value)) => {
            let mut fields = shown.iter().filter(|(key, _)| *key != "…");
            let is_whole = !shown.contains_key("…");
            (!is_whole || shown.len() == value.len())
                && fields.all(|(key, shown)| {
                    let Some(value) = value.get(key) else { return false };
                    if IDS.contains(&key.as_str()) && !is_node(shown) {
                        ids.insert(shown.to_string(), value.to_string());
                    }
                    has_keys(shown, value, ids)
                })
        }
        (Value::Array(shown), Value::Array(value)) => {
            let (shown, has_more) = match shown.split_last() {
                Some((last, before)) if last == "…" => (before, value.len() > before.len()),
                _ => (&shown[..], false),
            };
            (has_more || shown.len() == value.len())
                && shown.iter().zip(value).all(|(shown, value)| has_keys(shown, value, ids))
        }
        // The exchange can confirm an order or a cancel before the node has written its reply.
        (Value::String(word), _) if word == "SUBMITTING" => shown == value || value == "OPEN",
        (Value::String(word), _) if word == "PENDING_CANCEL" => shown == value || value == "CANCELED",
        (Value::String(word), _) if word.chars().all(|c| c.is_ascii_uppercase() || c == '_') => {
            shown == value
        }
        _ => discriminant(shown) == discriminant(value),
    }
}

/// Whether an id is that of a node, which is the same in each run.
fn is_node(id: &Value) -> bool {
    id.as_u64().is_some_and(|id| id <= 3)
}

/// Returns the command with the ids of this run. `now` replaces each time in milliseconds: a number of 13
/// digits that begins with 1, and so lies before 2033.
fn with_ids_of_this_run(command: &str, ids: &Ids, now: &str) -> String {
    let is_word = |c: char| c.is_ascii_alphanumeric();
    let pieces = command.split_inclusive(|c| !is_word(c)).map(|piece| {
        let word = piece.trim_end_matches(|c| !is_word(c));
        let is_time =
            word.len() == 13 && word.starts_with('1') && word.bytes().all(|digit| digit.is_ascii_digit());
        let real = if is_time { now } else { ids.get(word).map_or(word, String::as_str) };
        format!("{real}{}", &piece[word.len()..])
    });
    pieces.collect()
}

/// Fails unless every thread of a process is stopped. A signal stops them one by one, and late on a busy
/// machine.
fn is_stopped(pid: u32) -> Result<Option<()>> {
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))? {
        ensure!(
            std::fs::read_to_string(thread?.path().join("stat"))?.contains(") T "),
            "a thread still runs"
        );
    }
    Ok(Some(()))
}

#[test]
fn examples_reply_as_shown() {
    suite::parallel(async {
        let mut cluster = Cluster::start_with_desk().await?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis().to_string();
        let examples = examples();
        let mut ids: Ids = [("TOKEN", TOKEN), (SHOWN_HASH, TOKEN_HASH)]
            .map(|(shown, real)| (shown.to_owned(), real.to_owned()))
            .into();
        ensure!(examples.len() > 40, "only {} examples were found", examples.len());

        let (mut at, mut retries) = (0, 0);
        while let Some(&(command, shown)) = examples.get(at) {
            let command = with_ids_of_this_run(command, &ids, &now);
            let request = Request::parse(&command).with_context(|| format!("not a request: {command}"))?;

            // After a change of leader the account takes no orders for a moment.
            gateway::wait_settled(&cluster).await?;
            let leader = cluster.leader().await?;
            let followers: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
            let port = cluster.http(if request.port == "7180" { leader } else { followers[0] });

            // An order can be replaced only after the exchange has acknowledged it.
            if let Some(order) = request.path.strip_suffix("/replace") {
                wait::until(SHOWN_WITHIN, "an open order", || async {
                    let reply = tests::http::get(port, &format!("/{order}")).await?;
                    Ok((serde_json::from_str::<Value>(&reply.body)?["status"] == "OPEN").then_some(()))
                })
                .await?;
            }

            // The outcome is unknown because the leader has lost its followers.
            let is_cut_off = status(shown) == 504;
            if is_cut_off {
                let pids = cluster.pids().await?;
                for node in &followers {
                    cluster.signal_pid(*node, pids[node], Signal::STOP)?;
                    wait::until(SHOWN_WITHIN, "a stopped node", || async { is_stopped(pids[node]) }).await?;
                }
            }

            let replied = match request.method {
                // The effect of an earlier request may take a moment.
                "GET" => {
                    let reply = || async { request.send(port, shown).await.map(Some) };
                    wait::until(SHOWN_WITHIN, "the reply of the page", reply).await
                }
                _ => request.send(port, shown).await,
            };
            if is_cut_off {
                for node in followers {
                    cluster.thaw(node)?;
                }
                // A leader that has already noticed the loss refuses the request, and executes nothing.
                if retries < 3 && replied.as_ref().is_err_and(|error| error.to_string().contains("NO_QUORUM"))
                {
                    retries += 1;
                    continue;
                }
            }

            ids.extend(replied.with_context(|| command.clone())?);
            at += 1;
        }
        Ok(())
    });
}

/// Compares the routes that the page names with those in the source text of the router.
#[test]
fn page_lists_every_route() {
    let listed = PAGE
        .split('`')
        .filter(|code| ["GET /", "POST /", "PUT /"].iter().any(|method| code.starts_with(method)));

    let routes = ROUTER.split(".route(\"").skip(1).flat_map(|route| {
        let (path, rest) = route.split_once('"').unwrap_or_default();
        let handlers = rest.split("))").next().unwrap_or_default();
        let methods = [("get(", "GET"), ("probe(", "GET"), ("post(", "POST"), ("put(", "PUT")];
        let methods = methods.into_iter().filter(|(handler, _)| handlers.contains(handler));
        methods.map(move |(_, method)| format!("{method} {path}"))
    });
    assert_eq!(listed.map(str::to_owned).collect::<BTreeSet<_>>(), routes.collect());
}
