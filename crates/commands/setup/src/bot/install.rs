//! The files of a bot on one of its machines. Only root can read them: systemd hands them to the bot.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::program::BotUser;
use super::{SETTINGS, Settings, TOKEN, unit};
use crate::disk::{PRIVATE_DIRECTORY, PRIVATE_FILE};
use crate::folder::AUTHORITY_CERTIFICATE;
use crate::install::{Directory, File, Installation, Machine, OnChange, Owner, Source, UNITS, Unit};
use crate::names;

pub(crate) fn installation(source: &Source, machine: &Machine) -> Result<Installation> {
    let bot = &source.manifest.name;
    names::check("the bot's name", bot)?;
    machine.require_root()?;

    let Settings { command } =
        toml::from_str(&source.read(SETTINGS)?).context("the bot's settings are damaged")?;
    let user = BotUser {
        own_directory: unit::own_directory(bot).into(),
        has_drop_in: Path::new(UNITS).join(format!("{}.d", unit::name(bot))).exists(),
    };

    // Below another root directory, the bot's program is installed by other means.
    let is_this_machine = machine.path("/") == Path::new("/");
    let (mut notes, private) = match is_this_machine && !command.is_empty() {
        true => (user.check(&command)?, user.private_files(&command)),
        false => Default::default(),
    };
    notes.extend(
        private.iter().map(|file| format!("{file} stays private: the bot gets a copy at each start")),
    );

    let directory = PathBuf::from(unit::directory(bot));
    let unit = unit::name(bot);
    let unit_text = unit::with_credentials(&source.read(&unit)?, bot, &command, &private);
    let file = |path: PathBuf, text: String, mode: u32| File { path, text, owner: Owner::ROOT, mode };
    let endpoints = format!("TENURE_ENDPOINTS={}\n", source.manifest.endpoints.join(","));
    Ok(Installation {
        files: vec![
            file(directory.join(TOKEN), source.read(TOKEN)?, PRIVATE_FILE),
            file(directory.join(AUTHORITY_CERTIFICATE), source.read(AUTHORITY_CERTIFICATE)?, PRIVATE_FILE),
            file(directory.join("bot.env"), endpoints, PRIVATE_FILE),
            file(Path::new(UNITS).join(&unit), unit_text, PRIVATE_FILE),
        ],
        home: directory.clone(),
        directories: vec![Directory { path: directory, owner: Owner::ROOT, mode: PRIVATE_DIRECTORY }],
        notes,
        next: vec![format!("journalctl --unit {unit} --follow")],
        units: vec![Unit { name: unit, on_change: OnChange::Restart }],
    })
}
