//! The systemd unit of a bot. The bot runs as a user of its own, so that it cannot read the keys of a node on
//! the same machine.
//!
//! systemd must pass each argument of the command unchanged.

/// Returns the name of a bot's unit.
pub(crate) fn name(bot: &str) -> String {
    format!("tenure-bot-{bot}.service")
}

/// Returns the directory of a bot's files on its machine.
pub(super) fn directory(bot: &str) -> String {
    format!("/etc/tenure/bots/{bot}")
}

/// Returns the only directory that the bot can write.
pub(super) fn own_directory(bot: &str) -> String {
    format!("/var/lib/tenure-bot-{bot}")
}

/// Returns the unit that runs `command`, whose first word is the program.
pub(super) fn text(bot: &str, trader: &str, command: &[String]) -> String {
    let (unit, directory, own_directory) = (name(bot), directory(bot), own_directory(bot));
    let command = line(command);
    format!(
        "# The bot {bot}, active on one machine at a time. `tenure setup bot` writes this file.
# Settings of your own belong into a drop-in: `systemctl edit {unit}`.
[Unit]
Description=Tenure bot {bot}
Documentation=file:/usr/share/doc/tenure/docs/standby.md
After=network-online.target time-sync.target
Wants=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart={command}
# After a lost lease the machine waits for it again.
Restart=always
RestartSec=2
# Only the main process gets SIGTERM, so that the bot does not get it twice.
KillMode=mixed
TimeoutStopSec=60

EnvironmentFile={directory}/bot.env
LoadCredential=token:{directory}/token
LoadCredential=authority.crt:{directory}/authority.crt
Environment=TENURE_TOKEN_FILE=/run/credentials/{unit}/token
Environment=TENURE_TLS_AUTHORITY=/run/credentials/{unit}/authority.crt
Environment=TENURE_TRADER={trader}
Environment=PYTHONUNBUFFERED=1

# The bot reads what every user may read, and writes only its directory and a private /tmp. For more, set ReadWritePaths=.
DynamicUser=yes
StateDirectory=tenure-bot-{bot}
StateDirectoryMode=0700
WorkingDirectory={own_directory}
Environment=HOME={own_directory}
# Since systemd 257 a program in that directory would not be executable otherwise.
ExecPaths={own_directory}
# A core file would contain the token.
LimitCORE=1
UMask=0077
# MemoryDenyWriteExecute is left out: it breaks Java, Node.js and Numba.
ProtectClock=yes
ProtectKernelTunables=yes
ProtectKernelModules=yes
ProtectKernelLogs=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectProc=invisible
PrivateDevices=yes
RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
LockPersonality=yes
CapabilityBoundingSet=
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM

[Install]
WantedBy=multi-user.target
"
    )
}

/// Returns a unit in which the bot gets these files as credentials: read-only copies that only it can read.
/// `command` is the end of the unit's command line.
pub(super) fn with_credentials(text: &str, bot: &str, command: &[String], files: &[String]) -> String {
    let mut arguments = command.to_vec();
    let mut loads = String::new();
    for (number, file) in (1..).zip(files) {
        // Programs tell the format of a file by the end of its name.
        let id = format!("{number}-{}", file.rsplit('/').next().unwrap_or_default().replace(':', "-"));
        loads += &format!("LoadCredential={id}:{file}\n");
        for argument in arguments.iter_mut().filter(|argument| value_of(argument) == file) {
            *argument = argument.replace(file, &format!("/run/credentials/{}/{id}", name(bot)));
        }
    }
    text.replacen(&format!("{}\n", line(command)), &format!("{}\n{loads}", line(&arguments)), 1)
}

/// Returns an argument without a flag that `=` joins to it.
pub(super) fn value_of(argument: &str) -> &str {
    argument.split_once('=').filter(|(flag, _)| flag.starts_with('-')).map_or(argument, |(_, value)| value)
}

fn line(command: &[String]) -> String {
    Vec::from_iter(command.iter().map(|argument| quote(argument))).join(" ")
}

/// Quotes an argument of `ExecStart=`, by "Quoting" in systemd.syntax(7) and "Command lines" in
/// systemd.service(5).
pub(crate) fn quote(argument: &str) -> String {
    let is_plain = |char: char| char.is_ascii_alphanumeric() || "/._-=:,+".contains(char);
    if !argument.is_empty() && argument.chars().all(is_plain) {
        return argument.to_owned();
    }

    let mut quoted = String::from('"');
    for char in argument.chars() {
        match char {
            // systemd expands specifiers and variables also within quotes.
            '%' | '$' => quoted.extend([char, char]),
            '"' | '\\' => quoted.extend(['\\', char]),
            char if char.is_ascii_control() => quoted += &format!("\\x{:02x}", u32::from(char)),
            char => quoted.push(char),
        }
    }
    quoted + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_file_becomes_a_credential() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(str::to_owned));
        let command = "bot -c /etc/a.json --log=/etc/a.json.log --keys=/etc/a.json";
        let unit = text("grid", "grid", &words(&format!("/usr/bin/env -- {command}")));

        let copy = "/run/credentials/tenure-bot-grid.service/1-a.json";
        let expected = format!(
            "ExecStart=/usr/bin/env -- bot -c {copy} --log=/etc/a.json.log --keys={copy}\n\
             LoadCredential=1-a.json:/etc/a.json\n"
        );
        assert!(with_credentials(&unit, "grid", &words(command), &words("/etc/a.json")).contains(&expected));
        assert_eq!(with_credentials(&unit, "grid", &words(command), &[]), unit);
    }

    #[test]
    fn special_characters_are_quoted() {
        for (argument, quoted) in [
            ("--config=/etc/a.toml", "--config=/etc/a.toml"),
            ("", r#""""#),
            (";", r#"";""#),
            ("5% of $HOME", r#""5%% of $$HOME""#),
            (r#"say "it's" \"#, r#""say \"it's\" \\""#),
            ("a\nUser=root", r#""a\x0aUser=root""#),
        ] {
            assert_eq!(quote(argument), quoted);
        }
    }
}
