//! Runs the commands of a manual and compares their output with the text.
//!
//! `nodeN$` is the machine of a node, where `systemctl` starts and stops it and `install` replaces its
//! binary; `desk$` is any other machine. In an output `…` stands for text that differs:
//! `QUORUM OK: failure tolerance 1…` matches any end of that line.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::cli::{Cli, CommandResult};
use crate::node::{Node, NodeFile};
use crate::ports::Ports;
use crate::{suite, wait};

/// Time for a cluster to reach the state that an output shows.
pub const SHOWN_WITHIN: Duration = Duration::from_secs(30);

/// Command with the output that the manual shows.
pub struct Step<'a> {
    pub host: &'a str,
    pub command: &'a str,
    pub output: Vec<&'a str>,
}

/// Returns the title of each section, with the commands of its `console` blocks. The text before the first
/// heading counts as a section.
pub fn sections(manual: &str) -> Vec<(&str, Vec<Step<'_>>)> {
    let mut sections = vec![("First look", Vec::new())];
    let mut is_console = false;
    for line in manual.lines() {
        let steps = &mut sections.last_mut().expect("there is a section").1;
        match line {
            "```console" => is_console = true,
            "```" => is_console = false,
            _ if is_console => match line.split_once("$ ") {
                Some((host, command)) if host.chars().all(char::is_alphanumeric) => {
                    steps.push(Step { host, command, output: Vec::new() });
                }
                _ => steps.last_mut().expect("a command comes first").output.push(line),
            },
            _ => {
                if let Some(title) = line.strip_prefix("## ") {
                    sections.push((title, Vec::new()));
                }
            }
        }
    }
    sections
}

/// Three machines with one node each.
pub struct Machines {
    pub ports: Ports,
    directory: PathBuf,
    running: BTreeMap<u16, Node>,
    pub stopped: BTreeMap<u16, NodeFile>,
    /// Id of the member that was added last.
    pub added: Option<u64>,
    /// Binary that new machines get.
    binary: PathBuf,
}

impl Machines {
    /// Starts three nodes of the binary under test. With `is_initialised` it also initialises their cluster,
    /// and waits until that grants a lease.
    pub async fn start(is_initialised: bool) -> Result<Self> {
        Self::start_with(suite::binary(), is_initialised).await
    }

    /// Does the same with another binary.
    pub async fn start_with(binary: PathBuf, is_initialised: bool) -> Result<Self> {
        let ports = Ports::claim()?;
        let temporary = tempfile::tempdir()?;
        let directory = temporary.path().to_owned();
        suite::keep_on_failure(temporary);

        let mut machines = Self {
            ports,
            directory,
            running: BTreeMap::new(),
            stopped: BTreeMap::new(),
            added: None,
            binary,
        };
        for machine in 1..=3 {
            machines.install(machine, machine.into());
            machines.systemctl(machine, "start").await?;
        }

        if is_initialised {
            machines.cli().json(&["init"]).await?;
            wait::until(SHOWN_WITHIN, "a lease", || async {
                let take = ["lease", "acquire", "first", "--holder", "bot", "--ttl", "1s"];
                Ok((machines.cli().run(&take).await?.code == 0).then_some(()))
            })
            .await?;
        }
        Ok(machines)
    }

    /// Prepares a machine without starting its node.
    pub fn install(&mut self, machine: u16, id: u64) {
        let data = self.directory.join(format!("node{machine}"));
        let file = NodeFile::new(id, data, self.ports.base + 100 * machine + 1);
        self.stopped.insert(machine, NodeFile { binary: self.binary.clone(), ..file });
    }

    /// Returns a client for the endpoints of all running nodes.
    pub fn cli(&self) -> Cli {
        Cli::of_nodes(self.running.values())
    }

    /// Does what `systemctl VERB tenure` does on a machine. Any verb but `start` and `stop` is a restart.
    pub async fn systemctl(&mut self, machine: u16, verb: &str) -> Result<()> {
        if verb != "start" {
            let node = self.running.remove(&machine).context("the node does not run")?;
            self.stopped.insert(machine, node.stop().await?);
        }
        if verb != "stop" {
            let file = self.stopped.remove(&machine).context("the node is not installed, or runs already")?;
            self.running.insert(machine, file.start().await?);
        }
        Ok(())
    }

    /// Kills a node for good.
    pub async fn lose(&mut self, machine: u16) -> Result<()> {
        self.running.remove(&machine).context("the node does not run")?.kill().await.map(drop)
    }

    /// Returns the arguments of a command, with the manual's ids, paths and addresses replaced by those of
    /// these machines.
    fn arguments(&self, host: &str, command: &str) -> Result<Vec<String>> {
        let mut arguments = Vec::new();
        for (index, part) in command.split('"').enumerate() {
            // Every second part stood between quotes, and so is one argument.
            if index % 2 == 1 {
                arguments.push(part.to_owned());
                continue;
            }
            for word in part.split_whitespace() {
                arguments.push(self.local_word(host, word)?);
            }
        }
        Ok(arguments)
    }

    /// Translates one word of a command. `ID` stands for the member that was added last.
    fn local_word(&self, host: &str, word: &str) -> Result<String> {
        match word {
            "ID" => Ok(self.added.context("nothing was added")?.to_string()),
            "/etc/tenure/node.toml" => {
                let file = self.stopped.get(&machine_number(host)?).context("the node runs")?;
                Ok(file.path().to_string_lossy().into_owned())
            }
            _ => Ok(self.local_address(word).unwrap_or_else(|| word.to_owned())),
        }
    }

    /// Translates an address of the manual, such as `10.0.0.2:6379`, to the same listener of machine 2 here.
    /// Returns `None` for any other word.
    fn local_address(&self, word: &str) -> Option<String> {
        let (machine, _) = word.strip_prefix("10.0.0.")?.split_once(':')?;
        let machine: u16 = machine.parse().ok()?;
        let (_, port) = word.rsplit_once(':')?;

        // Only the ports of this file matter.
        let file = NodeFile::new(0, PathBuf::new(), self.ports.base + 100 * machine + 1);
        Some(match port {
            "7102" => file.peer(),
            "6379" => format!("127.0.0.1:{}", file.redis_port()),
            "26379" => format!("127.0.0.1:{}", file.sentinel_port()),
            "7180" => format!("127.0.0.1:{}", file.http_port()),
            _ => file.api(),
        })
    }

    /// Runs a command and fails if its output differs from the manual. `builds` maps the names of binaries in
    /// the manual to files.
    pub async fn run(
        &mut self,
        Step { host, command, output }: &Step<'_>,
        builds: &BTreeMap<&str, PathBuf>,
    ) -> Result<()> {
        if let Some(build) = command.strip_prefix("install -m 755 ") {
            let build =
                build.strip_suffix(" /usr/bin/tenure").context("`install` must replace /usr/bin/tenure")?;
            let file = self.stopped.get_mut(&machine_number(host)?).context("the node runs")?;
            file.binary = builds.get(build).context("an unknown build")?.clone();
            return Ok(());
        }

        if let Some(verb) = command.strip_prefix("systemctl ") {
            let verb = verb.strip_suffix(" tenure").context("`systemctl` must name the unit tenure")?;
            return self.systemctl(machine_number(host)?, verb).await;
        }

        let command = command.strip_prefix("tenure ").context("an unknown program")?;
        let arguments = self.arguments(host, command)?;
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();

        // The cluster can need a moment to reach the state that the manual shows, so these commands are
        // repeated until they show it.
        let repeatable = ["status", "upgrade status", "check", "order", "member promote", "drain", "lease"];
        if repeatable.iter().any(|prefix| command.starts_with(prefix)) {
            let shown = async || self.expect_output(&self.cli().run(&arguments).await?, output).map(Some);
            return wait::until(SHOWN_WITHIN, "the output of the manual", shown).await;
        }

        let result = self.cli().run(&arguments).await?;
        if command.starts_with("member add") {
            self.added = result.stdout.split_whitespace().last().and_then(|id| id.parse().ok());
        }
        self.expect_output(&result, output)
    }

    /// Fails, and shows both texts, unless a command has printed the `output` of the manual.
    fn expect_output(&self, result: &CommandResult, output: &[&str]) -> Result<()> {
        let printed = format!("{}{}", result.stdout, result.stderr);
        let expected = output.join("\n").replace("ID", &self.added.unwrap_or_default().to_string());
        ensure!(is_like(&printed, &expected), "{printed}\ndiffers from the manual:\n{expected}");
        Ok(())
    }
}

/// Returns the number of a machine: 2 for `node2`.
fn machine_number(host: &str) -> Result<u16> {
    host.strip_prefix("node")
        .and_then(|digits| digits.parse().ok())
        .with_context(|| format!("{host} is no node"))
}

/// Whether the parts of `expected` between `…` occur in `printed` in this order. Any whitespace counts as one
/// space.
pub fn is_like(printed: &str, expected: &str) -> bool {
    let plain = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (printed, expected) = (plain(printed), plain(expected));

    // The first piece must begin the text. Each other one is taken where it next occurs.
    let mut pieces = expected.split('…').map(str::trim);
    let Some(mut rest) = pieces.next().and_then(|first| printed.strip_prefix(first)) else { return false };
    let mut last = "";
    for piece in pieces {
        let Some((_, after)) = rest.split_once(piece) else { return false };
        (rest, last) = (after, piece);
    }

    // Only a final `…` can stand for text that is left over.
    rest.is_empty() || (last.is_empty() && expected.ends_with('…'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ellipsis_matches_any_output() {
        assert!(is_like("a  b\nc", "a b c") && is_like("a x y b", "a … b") && is_like("a b", "a …"));
        assert!(!is_like("a b c", "a … b") && !is_like("b", "a …") && !is_like("a b", "a … c …"));
    }
}
