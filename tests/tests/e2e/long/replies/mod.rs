//! Records the replies of a released build, which later builds must give, too: `cargo xtask replies VERSION`.
//!
//! The requests are in the other files of this directory. A new route or command belongs there before its
//! release.

mod administration;
mod futures;
mod halts;
mod http;
mod standby;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::cli::Cli;
use tests::replay::{Conversation, RedisExchange};
use tests::suite;

use crate::parallel::interfaces::recorded_replies::{Recording, directory, replay};

/// One request a line, with the directives of [`RedisExchange`]. Lines that begin with `#` are titles.
const REDIS: &str = include_str!("redis.txt");

/// Requests to a node whose cluster is not initialized.
const REDIS_BEFORE_INIT: &str = "PING\nGET k\nLEASE.LEADER\nROLE\nINFO persistence raft";

#[test]
#[ignore = "heavy; see `cargo xtask --help`"]
fn replies_of_released_build_are_recorded() {
    suite::long("TENURE_REPLIES", |version| async move {
        let file = directory().join(format!("{version}.json"));
        let binary = Cli::new(&[]).run(&["--version"]).await?.stdout;
        ensure!(binary.trim() == format!("tenure {version}"), "the binary is {binary}");
        ensure!(!file.exists(), "{} exists: the recording of a release must not change", file.display());
        let requests = Recording {
            before_init: Conversation { http: http::before_init(), redis: parse(REDIS_BEFORE_INIT)? },
            active: Conversation {
                http: [http::all(), futures::all(), standby::all(), halts::all(), administration::all()]
                    .concat(),
                redis: parse(REDIS)?,
            },
        };
        write(&file, &replay(&requests).await?)
    });
}

/// Writes HTTP exchanges with a field in each line, and each Redis exchange in one line.
fn write(file: &Path, recording: &Recording) -> Result<()> {
    let conversation = |Conversation { http, redis }: &Conversation| -> Result<String> {
        let redis = redis.iter().map(serde_json::to_string).collect::<Result<Vec<_>, _>>()?;
        let (http, redis) = (serde_json::to_string_pretty(http)?, redis.join(",\n"));
        Ok(format!("{{\n\"http\": {http},\n\"redis\": [\n{redis}\n]\n}}"))
    };
    let [before_init, active] = [conversation(&recording.before_init)?, conversation(&recording.active)?];
    let text = format!("{{\n\"before_init\": {before_init},\n\"active\": {active}\n}}\n");
    std::fs::create_dir_all(directory())?;
    std::fs::write(file, &text)?;
    eprintln!("{}: {} bytes", file.display(), text.len());
    Ok(())
}

fn parse(requests: &str) -> Result<Vec<RedisExchange>> {
    let lines = requests.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| Ok(RedisExchange(split(line)?, Value::Null))).collect()
}

/// Splits a line into words. A word in double quotes may contain spaces, `\"`, `\\` and `\n`.
fn split(line: &str) -> Result<Vec<String>> {
    let (mut words, mut rest) = (Vec::new(), line.trim_start());
    while !rest.is_empty() {
        let (word, after) = match rest.strip_prefix('"') {
            Some(quoted) => {
                // The word ends at the first quote that no backslash escapes. Its escapes are those of JSON.
                let mut escaped = false;
                let end = quoted.find(|letter| {
                    let is_end = letter == '"' && !escaped;
                    escaped = letter == '\\' && !escaped;
                    is_end
                });
                let (word, after) =
                    quoted.split_at(end.with_context(|| format!("no closing quote: {line}"))?);
                (serde_json::from_str(&format!("\"{word}\""))?, &after[1..])
            }
            None => {
                let (word, after) = rest.split_at(rest.find(' ').unwrap_or(rest.len()));
                (word.to_owned(), after)
            }
        };
        words.push(word);
        rest = after.trim_start();
    }
    Ok(words)
}
