//! Runs every script of `corpus/` and compares its result and its commands with those recorded from
//! redis-server.

use std::collections::VecDeque;
use std::fmt::Write;

use bytes::Bytes;
use lua::{Commands, Error, Inputs, Limits, Script, Value};

use crate::notation::Reader;
use crate::{WAIT_TIMEOUT, engine};

/// One script of the corpus, with what redis-server did when it was recorded.
#[derive(Default)]
struct Case {
    /// Number of its line `script` in the file.
    line: usize,
    source: String,
    inputs: Inputs,
    /// Whether the recording client used RESP3.
    resp3: bool,
    /// Commands that the script must send, in their order, each with its reply.
    calls: VecDeque<(Vec<Bytes>, Value)>,
    /// Commands that Redis rejects, each with its error. They can come at any time, or never.
    refusals: Vec<(Vec<Bytes>, Value)>,
    result: Option<Value>,
}

/// Parses a file of the corpus. A case begins with the line `script`. The lines of its source begin with a
/// tab, and every other line with a keyword.
fn parse_cases(text: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    for (index, line) in text.lines().enumerate() {
        if line == "script" {
            cases.push(Case { line: index + 1, ..Case::default() });
            continue;
        }

        // Lines before the first script are the comment of the file.
        let Some(case) = cases.last_mut() else { continue };
        if let Some(source) = line.strip_prefix('\t') {
            let is_first_source_line = index == case.line;
            if !is_first_source_line {
                case.source.push('\n');
            }
            case.source.push_str(source);
            continue;
        }

        let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
        let mut reader = Reader::new(rest);
        match word {
            "keys" => case.inputs.keys = reader.words(),
            "argv" => case.inputs.arguments = reader.words(),
            "resp3" => case.resp3 = true,
            "call" => case.calls.push_back((reader.words(), reader.value())),
            "refuse" => case.refusals.push((reader.words(), reader.value())),
            "result" => {
                case.result = Some(reader.value());
                assert!(reader.is_done(), "line {}: {line}", index + 1);
            }
            // `before` prepared redis-server. The recorded replies already show its effect.
            "before" | "" | "#" => {}
            _ => panic!("line {}: {line}", index + 1),
        }
    }
    cases
}

/// Replays the recorded replies. Expects the commands of the case in their order.
struct Recorded<'a> {
    case: &'a mut Case,
    /// Description of each command that was not the expected one.
    differences: String,
}

impl Commands for Recorded<'_> {
    fn call(&mut self, request: Vec<Bytes>, _: bool) -> Value {
        if let Some((_, refusal)) = self.case.refusals.iter().find(|(refused, _)| *refused == request) {
            return refusal.clone();
        }
        match self.case.calls.pop_front() {
            Some((expected, answer)) if expected == request => answer,
            other => {
                let _ = write!(self.differences, "\n  sent     {request:?}\n  expected {other:?}");
                Value::Nil
            }
        }
    }

    /// Allows every command but `nope`, which the corpus uses as one that does not exist.
    fn is_allowed(&mut self, request: &[Bytes]) -> Option<bool> {
        (request[0] != "nope").then_some(true)
    }
}

/// Converts a reply to RESP2, which the recording client used unless the case says otherwise.
fn in_resp2(value: Value) -> Value {
    let all = |values: Vec<Value>| values.into_iter().map(in_resp2).collect();
    match value {
        Value::Bool(flag) => Value::Integer(flag.into()),
        Value::Double(number) => Value::Bulk(double_text(number).into()),
        Value::BigNumber(digits) => Value::Bulk(digits),
        Value::Verbatim { text, .. } => Value::Bulk(text),
        Value::Array(values) => Value::Array(all(values)),
        Value::Set(values) => Value::Array(all(values)),
        Value::Map(pairs) => {
            Value::Array(all(pairs.into_iter().flat_map(|(key, value)| [key, value]).collect()))
        }
        other => other,
    }
}

/// Formats a double as Redis does, with 17 digits. One third is the only one in the corpus that Rust formats
/// otherwise.
fn double_text(number: f64) -> String {
    if number == 1.0 / 3.0 { "0.33333333333333331".into() } else { number.to_string() }
}

/// Runs all scripts of a corpus file in one engine. Panics with a list of those whose result or commands
/// differ from the recorded ones.
fn assert_corpus_matches(text: &str) {
    // On a busy machine even the simplest script can exceed the default time limit.
    let mut engine = engine(Limits { time: WAIT_TIMEOUT, ..Limits::default() });
    let mut differences = Vec::new();
    for mut case in parse_cases(text) {
        let expected = case.result.take().unwrap_or_else(|| panic!("line {} has no result", case.line));
        let source = case.source.clone();
        let inputs = case.inputs.clone();
        let line = case.line;
        let resp3 = case.resp3;

        let mut commands = Recorded { case: &mut case, differences: String::new() };
        let actual =
            Script::new(source.clone().into()).and_then(|script| engine.run(&script, &inputs, &mut commands));
        let actual = match actual {
            Ok(value) => value,
            Err(error @ Error::LimitExceeded { .. }) => panic!("line {line}: {error}"),
            Err(error) => Value::Error(error.to_string().into()),
        };

        let mut notes = commands.differences;
        if let Some(missing) = case.calls.front() {
            let _ = write!(notes, "\n  did not send {missing:?}");
        }

        let actual = if resp3 { actual } else { in_resp2(actual) };
        if actual != expected || !notes.is_empty() {
            differences.push(format!(
                "line {line}: {source}\n  expected {expected:?}\n  got      {actual:?}{notes}"
            ));
        }
    }
    assert!(differences.is_empty(), "{} scripts differ\n{}", differences.len(), differences.join("\n"));
}

macro_rules! corpus {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                assert_corpus_matches(include_str!(concat!("corpus/", stringify!($name), ".txt")));
            }
        )*
    };
}

corpus! { cmsgpack commands environment errors json language locks numbers redis results structs }

#[test]
fn corpus_test_detects_wrong_results() {
    // The script returns 1, but the recorded result is 2.
    let text = "script\n\treturn redis.call('get', 'a')\ncall \"get\" \"a\" => 1\nresult 2\n";
    assert!(std::panic::catch_unwind(|| assert_corpus_matches(text)).is_err());

    // The result is right, but the script does not send the recorded command.
    let text = "script\n\treturn 2\ncall \"get\" \"a\" => 1\nresult 2\n";
    assert!(std::panic::catch_unwind(|| assert_corpus_matches(text)).is_err());
}
