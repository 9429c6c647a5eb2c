//! Follows the first section of the install page, counts its commands, and checks where they lead.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};

use super::evidence;
use super::manual::{self, INSTALL, Step};
use super::mistakes::unchanged;
use super::site::{NODES, Site};

const HEADING: &str = "## From three empty machines";

const COMMANDS_MAX: usize = 10;

/// Programs that a command may run. An editor, a shell or `ssh` could hide any amount of work.
const PROGRAMS: [&str; 3] = ["apt", "scp", "tenure"];

/// Characters with which a line could run several commands, write a file, or set a variable for later ones.
const SHELL_SYNTAX: [char; 8] = [';', '&', '|', '<', '>', '$', '`', '\\'];

/// Installs a cluster by the page and checks it. Then it runs every command again, which must change nothing.
pub(super) fn test(site: &Site) -> Result<()> {
    let steps = manual::steps_for_all_nodes(INSTALL, HEADING)?;
    let commands = different_commands(&steps)?;
    println!(
        "ok: the install page has {} different commands in {} lines: {commands:?}",
        commands.len(),
        steps.len()
    );

    for step in &steps {
        if is_init(step) {
            expect_waiting(site)?;
            println!("ok: before init an anonymous caller can do nothing by gRPC, HTTP or Redis");
        }
        site.follow(step)?;
    }
    evidence::expect_all(site)?;

    let machines = Vec::from_iter(site.machines());
    for step in &steps {
        let machine = site.machine(&step.host)?;
        let repeat = || match is_init(step) {
            true => machine.expect_failure(&step.command, "the cluster exists"),
            false => site.follow(step),
        };
        unchanged(&machines, &step.command, repeat)?;
    }
    println!("ok: a second run of each command changes nothing");
    Ok(())
}

fn is_init(step: &Step) -> bool {
    step.command.ends_with(" init")
}

/// Fails unless the nodes wait for `tenure init`, and already refuse anonymous callers.
fn expect_waiting(site: &Site) -> Result<()> {
    evidence::expect_closed(site)?;
    for name in NODES {
        site.machine(name)?.expect(evidence::ROLE, "waiting for tenure init")?;
    }
    Ok(())
}

/// Returns the commands without their arguments. Each subcommand counts, on however many machines it runs.
fn different_commands(steps: &[Step]) -> Result<BTreeSet<String>> {
    let mut commands = BTreeSet::new();
    for Step { command, .. } in steps {
        ensure!(!command.contains(SHELL_SYNTAX), "{command}: a line must be one plain command");

        let without_context = command.replace("--context desk ", "");
        let mut words = without_context.split(' ');
        let program = words.next().unwrap_or_default();
        ensure!(PROGRAMS.contains(&program), "{command}: the program must be one of {PROGRAMS:?}");

        // No subcommand has more than two words.
        let subcommand =
            words.take(2).take_while(|word| word.chars().all(|letter| letter.is_ascii_lowercase()));
        commands.insert(Vec::from_iter(std::iter::once(program).chain(subcommand)).join(" "));
    }
    ensure!(commands.len() <= COMMANDS_MAX, "{INSTALL} has more than {COMMANDS_MAX} commands: {commands:?}");
    Ok(commands)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of different commands among these lines.
    fn count(commands: &[String]) -> Result<usize> {
        let step =
            |command: &String| Step { host: "desk".into(), command: command.clone(), output: String::new() };
        Ok(different_commands(&Vec::from_iter(commands.iter().map(step)))?.len())
    }

    #[test]
    fn install_page_has_ten_commands() {
        different_commands(&manual::steps(INSTALL, HEADING).unwrap()).unwrap();
    }

    #[test]
    fn eleventh_command_is_refused() {
        let commands =
            Vec::from_iter(('a'..='k').map(|name| format!("tenure --context desk setup {name} folder")));
        assert_eq!(count(&commands[..10]).unwrap(), 10);
        assert!(count(&commands).is_err());
    }

    #[test]
    fn hidden_work_is_refused() {
        for command in
            ["editor node1.toml", "ssh node1 tenure init", "tenure init && tenure status", "A=1 tenure init"]
        {
            assert!(count(&[command.into()]).is_err(), "{command}");
        }
    }
}
