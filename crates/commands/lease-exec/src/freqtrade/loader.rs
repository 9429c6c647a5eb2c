//! Asks Freqtrade's own loader for its configuration and its strategy, by running `loader.py` with the bot's
//! interpreter.

use std::path::Path;
use std::process::Stdio;

use cli_common::target::LOGIN_VARIABLES;
use tokio::process::Command;
use tokio::time::timeout;

use super::Configuration;
use crate::limits::LOADER_WITHIN;
use crate::{Bot, LOG_TARGET, fitness};

const SCRIPT: &str = include_str!("loader.py");

/// Returns `None` if the command's interpreter is not found, or gives no answer.
pub(super) async fn ask(command: &[String]) -> Option<Configuration> {
    let (mut python, arguments) = python(command, SCRIPT)?;
    let output = timeout(LOADER_WITHIN, python.args(arguments).stdin(Stdio::null()).output()).await;
    let why = match output {
        Ok(Ok(output)) => match serde_json::from_slice(&output.stdout) {
            Ok(configuration) => return Some(configuration),
            Err(_) => String::from_utf8_lossy(&output.stderr).lines().last().unwrap_or_default().to_owned(),
        },
        Ok(Err(error)) => error.to_string(),
        Err(late) => late.to_string(),
    };
    tracing::warn!(target: LOG_TARGET, why, "Freqtrade's loader gives no answer, so its strategy is not checked");
    None
}

/// Returns the command that runs a script with the bot's interpreter, and the arguments of Freqtrade.
pub(super) fn python<'a>(command: &'a [String], script: &str) -> Option<(Command, &'a [String])> {
    let (interpreter, arguments) = interpreter_of(command)?;
    let mut python = Command::new(&interpreter[0]);
    python.args(&interpreter[1..]).args(["-c", script]).kill_on_drop(true);
    for name in LOGIN_VARIABLES {
        python.env_remove(name);
    }
    Some((python, arguments))
}

/// Returns the interpreter with its flags, and the arguments of Freqtrade.
fn interpreter_of(command: &[String]) -> Option<(Vec<String>, &[String])> {
    Bot::recognise(command)?;
    if is_python(&command[0]) {
        let (interpreter, module) = command.split_at(command.iter().position(|word| word == "-m")?);
        return Some((interpreter.to_vec(), &module[2..]));
    }

    // pip writes the interpreter into the first line of the script `freqtrade`.
    let script = std::fs::read_to_string(fitness::find_program(command[0].as_ref()).ok()?).ok()?;
    let words =
        Vec::from_iter(script.lines().next()?.strip_prefix("#!")?.split_whitespace().map(String::from));
    words.iter().any(|word| is_python(word)).then_some((words, &command[1..]))
}

fn is_python(program: &str) -> bool {
    Path::new(program).file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"python"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn split(command: &str) -> Option<[String; 2]> {
        let command = Vec::from_iter(command.split(' ').map(String::from));
        interpreter_of(&command).map(|(interpreter, arguments)| [interpreter.join(" "), arguments.join(" ")])
    }

    #[test]
    fn interpreter_is_in_command_or_script() {
        assert_eq!(split("/v/python3 -B -m freqtrade trade -v").unwrap(), ["/v/python3 -B", "trade -v"]);
        assert_eq!(split("./start.sh trade"), None);

        let directory = tempfile::tempdir().unwrap();
        let script = directory.path().join("freqtrade");
        let of_script = |first_line: &str| {
            std::fs::write(&script, format!("{first_line}\nmain()\n")).unwrap();
            std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
            split(&format!("{} trade", script.display()))
        };
        assert_eq!(of_script("#!/v/bin/python").unwrap(), ["/v/bin/python", "trade"]);
        assert_eq!(of_script("#!/usr/bin/env python3").unwrap(), ["/usr/bin/env python3", "trade"]);
        assert_eq!(of_script("#!/bin/sh"), None);
    }
}
