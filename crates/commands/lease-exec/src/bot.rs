//! The bots that have a preset, and how a command is recognised as one of them.

use std::ffi::OsStr;
use std::path::Path;

use clap::ValueEnum;
use exchange_port::Preset;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Bot {
    Freqtrade,
    Nautilus,
}

impl Bot {
    /// Returns the bot that a command starts: `freqtrade …` or `python -m freqtrade …`.
    ///
    /// A wrapper such as `docker run` is none, because it may not pass the variables of the preset on. Nor is
    /// NautilusTrader, which is a library in the user's own script.
    pub fn recognise(command: &[impl AsRef<OsStr>]) -> Option<Self> {
        let words = Vec::from_iter(command.iter().map(|word| word.as_ref().to_string_lossy()));
        let (program, arguments) = words.split_first()?;
        let program = Path::new(&**program).file_name()?.to_string_lossy();

        // The flags of the interpreter end with the module, or with the path of a script.
        let mut from_module = arguments.iter().skip_while(|word| word.starts_with('-') && *word != "-m");
        let is_module = program.starts_with("python")
            && from_module.next().is_some_and(|flag| flag == "-m")
            && from_module.next().is_some_and(|module| module == "freqtrade");

        (program == "freqtrade" || is_module).then_some(Self::Freqtrade)
    }

    /// Returns the value of `--preset`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Freqtrade => "freqtrade",
            Self::Nautilus => "nautilus",
        }
    }
}

impl From<Bot> for Preset {
    fn from(bot: Bot) -> Self {
        match bot {
            Bot::Freqtrade => Self::Freqtrade,
            Bot::Nautilus => Self::Nautilus,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_direct_starts_are_recognised() {
        let recognise = |command: &str| Bot::recognise(&Vec::from_iter(command.split(' ')));
        for command in
            ["freqtrade trade", "/opt/venv/bin/freqtrade trade", "python3.12 -B -m freqtrade trade"]
        {
            assert_eq!(recognise(command), Some(Bot::Freqtrade), "{command}");
        }
        for command in ["docker compose run freqtrade trade", "python bot.py -m freqtrade", "./freqtrade.sh"]
        {
            assert_eq!(recognise(command), None, "{command}");
        }
    }
}
