//! The files of a bot on one of its machines. Only root can read them: systemd hands them to the bot.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::{SETTINGS, Settings, TOKEN, unit};
use crate::disk::{PRIVATE_DIRECTORY, PRIVATE_FILE};
use crate::folder::AUTHORITY_CERTIFICATE;
use crate::install::{Directory, File, Installation, Machine, OnChange, Owner, Source, Unit};
use crate::{names, refusal};

/// The `PATH` of a systemd service.
const SERVICE_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Directories that the unit replaces with empty ones, or that only their owner can enter.
const HIDDEN_FROM_BOT: [&str; 3] = ["/root", "/tmp", "/var/tmp"];

const UNIT_MODE: u32 = 0o644;

pub(crate) fn installation(source: &Source, machine: &Machine) -> Result<Installation> {
    let bot = &source.manifest.name;
    names::check("the bot's name", bot)?;
    machine.require_root()?;

    // Below another root directory, the bot's program is installed by other means.
    let Settings { command } =
        toml::from_str(&source.read(SETTINGS)?).context("the bot's settings are damaged")?;
    let is_this_machine = machine.path("/") == Path::new("/");
    let notes = if is_this_machine { check_command(&command)? } else { Vec::new() };

    let directory = PathBuf::from(unit::directory(bot));
    let unit = unit::name(bot);
    let file = |path: PathBuf, text: String, mode: u32| File { path, text, owner: Owner::ROOT, mode };
    let endpoints = format!("TENURE_ENDPOINTS={}\n", source.manifest.endpoints.join(","));
    Ok(Installation {
        files: vec![
            file(directory.join(TOKEN), source.read(TOKEN)?, PRIVATE_FILE),
            file(directory.join(AUTHORITY_CERTIFICATE), source.read(AUTHORITY_CERTIFICATE)?, PRIVATE_FILE),
            file(directory.join("bot.env"), endpoints, PRIVATE_FILE),
            file(Path::new("/etc/systemd/system").join(&unit), source.read(&unit)?, UNIT_MODE),
        ],
        directories: vec![Directory { path: directory, owner: Owner::ROOT, mode: PRIVATE_DIRECTORY }],
        notes,
        next: vec![format!("journalctl --unit {unit} --follow")],
        units: vec![Unit { name: unit, on_change: OnChange::Restart }],
    })
}

/// Refuses a command whose program is missing: a standby would find that out only at the failover. Returns notes about arguments
/// that look like missing files.
fn check_command(command: &[String]) -> Result<Vec<String>> {
    let (program, arguments) = command.split_first().context("the bot has no command")?;

    // Joining an absolute path returns that path.
    if !SERVICE_PATH.iter().any(|directory| is_visible(&Path::new(directory).join(program))) {
        let message = format!("the bot's program {program} {}; nothing was changed", not_visible());
        return Err(refusal(
            "NO_PROGRAM",
            message,
            "install it, or run `tenure setup bot` with another command",
        ));
    }

    let missing =
        arguments.iter().filter(|argument| argument.starts_with('/') && !is_visible(Path::new(argument)));
    Ok(missing.map(|path| format!("{path} {}: the bot fails if it needs that file", not_visible())).collect())
}

fn is_visible(path: &Path) -> bool {
    path.exists() && !HIDDEN_FROM_BOT.iter().any(|hidden| path.starts_with(hidden))
}

fn not_visible() -> String {
    format!("is missing on this machine, or is in one of {}", HIDDEN_FROM_BOT.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_program_is_refused() {
        let check =
            |command: &[&str]| check_command(&Vec::from_iter(command.iter().map(ToString::to_string)));
        assert!(check(&["sh", "-c", "/bin/sh"]).unwrap().is_empty());
        assert_eq!(check(&["/bin/sh", "/no/such/bot.sh", "/tmp"]).unwrap().len(), 2);
        assert!(check(&["/no/such/bot"]).is_err() && check(&["no-such-bot"]).is_err());
    }
}
