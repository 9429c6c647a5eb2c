//! Test of one library against one server: sends the requests of the catalogue in order, until an answer is
//! not accepted.
//!
//! An answer that the library does not accept, a timeout and a closed connection are findings in the report,
//! and the next library follows. The command ends only if the server cannot be reached, refuses the login, or
//! does not answer when the test's keys are deleted.

use serde::Serialize;
use sha1::{Digest, Sha1};

use crate::catalogue::{self, Kind, Library, Step, Want};
use crate::resp::{Connection, Login, ServerError, Value};

/// Time to live of the test's locks, so that an interrupted test leaves nothing behind. Only huey's lock
/// never expires.
const TTL_MS: &str = "10000";

/// The result for one library.
#[derive(Serialize)]
pub(crate) struct Finding {
    pub library: &'static str,
    pub version: &'static str,
    pub what: &'static str,
    /// Whether all requests are the library's own, byte for byte. Otherwise Tenure's own scripts stand in for
    /// the library's.
    pub as_sent: bool,
    pub works: bool,
    /// The first request whose answer the library does not accept.
    pub failed: Option<FailedStep>,
}

#[derive(Serialize)]
pub(crate) struct FailedStep {
    pub step: &'static str,
    pub request: String,
    pub expected: String,
    /// The server's answer.
    pub said: String,
}

/// Names of keys and holders in one test.
struct Names(Vec<(&'static str, String)>);

impl Names {
    fn new() -> Self {
        let id = uuid::Uuid::now_v7().simple();
        let name = |what: &'static str, value: String| (what, value);
        Self(vec![
            name("{key}", format!("tenure-doctor:{id}:lock")),
            name("{key2}", format!("tenure-doctor:{id}:signal")),
            name("{me}", format!("me-{id}")),
            name("{other}", format!("other-{id}")),
            name("{ttl}", TTL_MS.into()),
        ])
    }

    fn of(&self, word: &str) -> Option<&str> {
        self.0.iter().find(|(what, _)| *what == word).map(|(_, value)| value.as_str())
    }

    /// Returns the value of a placeholder such as `{key}`. Any other word stays as it is.
    fn substitute<'a>(&'a self, word: &'a str) -> &'a str {
        self.of(word).unwrap_or(word)
    }
}

/// Tests a library and deletes its keys afterwards.
pub(crate) async fn examine(address: &str, login: &Login, library: &Library) -> Result<Finding, ServerError> {
    let names = Names::new();
    let failed = run_steps(address, login, library, &names).await?;
    if library.locks() {
        let mut connection = Connection::open(address, login).await?;
        for key in ["{key}", "{key2}"] {
            connection.call(&["DEL", names.substitute(key)]).await?;
        }
    }

    let what = if library.locks() { "locks" } else { "connects" };
    let as_sent = library.as_sent();
    Ok(Finding {
        library: library.name,
        version: library.version,
        what,
        as_sent,
        works: failed.is_none(),
        failed,
    })
}

/// Runs the library's steps on two connections, and returns the first that fails.
async fn run_steps(
    address: &str,
    login: &Login,
    library: &Library,
    names: &Names,
) -> Result<Option<FailedStep>, ServerError> {
    let mut first = Connection::open(address, login).await?;
    let mut second = Connection::open(address, login).await?;

    if library.kind == (Kind::Locks { resp3: true }) {
        let step =
            Step { name: "protocol", second: false, request: vec!["HELLO", "3"], wants: vec![Want::Map] };
        if let Some(failed) = run_step(&mut first, &step, names).await {
            return Ok(Some(failed));
        }
    }

    for step in &library.steps {
        let connection = if step.second { &mut second } else { &mut first };
        if let Some(failed) = run_step(connection, step, names).await {
            return Ok(Some(failed));
        }
    }
    Ok(None)
}

/// Executes one step. A closed connection or a timeout counts as a wrong answer.
async fn run_step(connection: &mut Connection, step: &Step, names: &Names) -> Option<FailedStep> {
    let said = match send_step(connection, step, names).await {
        Ok(value) if step.wants.iter().any(|want| fits(want, &value, names)) => return None,
        Ok(value) => value.to_string(),
        Err(error) => error.to_string(),
    };
    let expected: Vec<String> = step.wants.iter().map(Want::to_string).collect();
    Some(FailedStep {
        step: step.name,
        request: step.request.join(" "),
        expected: expected.join(" or "),
        said,
    })
}

/// Sends the request of a step, and returns the answer. `@heard` sends nothing, and waits for a message.
async fn send_step(connection: &mut Connection, step: &Step, names: &Names) -> std::io::Result<Value> {
    let command = step.request[0];
    if command == "@heard" {
        return connection.next().await;
    }
    // `EVALSHA/EVAL` and `EVALSHA/LOAD` name the request with which the library goes on after NOSCRIPT.
    let Some(when_unknown) = command.strip_prefix("EVALSHA/") else {
        return connection.call(&words(&step.request, names)).await;
    };

    // The script is first called by its digest.
    let source = step.request[1].strip_prefix('@').and_then(catalogue::script).unwrap_or_default();
    let sha = sha(source);
    let mut request = words(&step.request, names);
    (request[0], request[1]) = ("EVALSHA", &sha);
    let value = connection.call(&request).await?;
    if !matches!(&value, Value::Error(error) if error.starts_with("NOSCRIPT")) {
        return Ok(value);
    }

    // The server lacks the script. As the step names it, the library now sends `EVAL`, or loads the script
    // and repeats the call.
    if when_unknown == "EVAL" {
        (request[0], request[1]) = ("EVAL", source);
    } else if let Value::Error(error) = connection.call(&["SCRIPT", "LOAD", source]).await? {
        return Ok(Value::Error(error));
    }
    connection.call(&request).await
}

/// Returns a request with the source of each `@script` and the value of each placeholder.
fn words<'a>(request: &[&'a str], names: &'a Names) -> Vec<&'a str> {
    let word = |word: &&'a str| match word.strip_prefix('@').and_then(catalogue::script) {
        Some(source) => source,
        None => names.substitute(word),
    };
    request.iter().map(word).collect()
}

fn fits(want: &Want, value: &Value, names: &Names) -> bool {
    match (want, value) {
        (Want::Any, _) | (Want::Null, Value::Null) | (Want::Text, Value::Text(_)) => true,
        (Want::Array, Value::Array(_)) | (Want::Map, Value::Map(_)) => true,
        (Want::Simple(line), Value::Simple(answer)) => line == answer,
        (Want::Error(start), Value::Error(answer)) => answer.starts_with(start),
        (Want::Integer(number), Value::Integer(answer)) => number == answer,
        (Want::Positive, Value::Integer(answer)) => *answer > 0,
        (Want::Is(text), Value::Text(answer)) => names.substitute(text) == answer,
        (Want::Contains(part), Value::Text(answer)) => answer.contains(part),
        _ => false,
    }
}

/// Returns the SHA-1 digest that `EVALSHA` needs.
fn sha(source: &str) -> String {
    hex::encode(Sha1::digest(source.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_matches_only_its_want() {
        let names = Names::new();
        let me = Value::Text(names.substitute("{me}").into());
        let error = Value::Error("ERR unknown command 'X'".into());
        let values = [
            Value::Simple("OK".into()),
            Value::Integer(1),
            me,
            error,
            Value::Null,
            Value::Array(vec![]),
            Value::Map(vec![]),
        ];
        let wants = [
            Want::Simple("OK"),
            Want::Integer(1),
            Want::Is("{me}"),
            Want::Error("ERR unknown command"),
            Want::Null,
            Want::Array,
            Want::Map,
        ];
        for (at, value) in values.iter().enumerate() {
            assert!(fits(&Want::Any, value, &names));
            for (of, want) in wants.iter().enumerate() {
                assert_eq!(fits(want, value, &names), at == of, "{want} and {value}");
            }
        }
        assert!(fits(&Want::Positive, &Value::Integer(9), &names));
        assert!(!fits(&Want::Positive, &Value::Integer(0), &names));
    }
}
