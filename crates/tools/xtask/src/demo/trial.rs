//! Trial of one system: three bots contend for one lock while machine 1 is cut off.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::zip;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::judge::{self, Bot, Verdict};
use super::network::{MACHINES, address};
use super::testbed::{Process, Testbed, asked, now, until};

/// Bots, one on each machine. The first one holds the lock at the start.
const BOTS: [&str; 3] = ["A", "B", "C"];

/// Machine that is cut off: that of the first bot and of the leader.
const CUT_OFF: u8 = 1;

/// Durations of the three phases: before, during and after the partition.
const BEFORE: Duration = Duration::from_secs(5);
pub(super) const CUT: Duration = Duration::from_secs(20);
const AFTER: Duration = Duration::from_secs(15);

const LEADS_WITHIN: Duration = Duration::from_secs(15);
const LEAVES_WITHIN: Duration = Duration::from_secs(10);
const READS_WITHIN: Duration = Duration::from_secs(20);

/// System under test.
pub(super) struct System {
    /// Name and version.
    pub(super) name: String,
    pub(super) settings: &'static str,
    /// Directory of the system.
    pub(super) directory: PathBuf,
    pub(super) processes: Vec<Process>,
}

/// Result of a trial.
pub(super) struct Trial {
    pub(super) system: String,
    pub(super) settings: &'static str,
    pub(super) redis_py: String,
    pub(super) verdict: Verdict,
}

/// Starts a system and three bots, cuts machine 1 off and reconnects it, and judges what the bots have
/// printed and which of their orders are left.
pub(super) fn run(testbed: &Testbed, start: fn(&Testbed) -> Result<System>) -> Result<Trial> {
    let System { name, settings, directory, processes } = start(testbed)?;
    let printed = |bot: &str| directory.join(format!("{bot}.jsonl"));

    // Each bot has tried the lock before the next one starts, so the first one holds it.
    let mut bots = Vec::new();
    for (machine, bot) in zip(MACHINES, BOTS) {
        bots.push(start_bot(testbed, machine, bot, &printed(bot))?);
        wait_for_line(&printed(bot), if machine == CUT_OFF { "took" } else { "refused" })?;
    }

    eprintln!("{name}: bot A holds the lock; {BEFORE:?} until the cut");
    thread::sleep(BEFORE);

    // The trial shows something only if the cut separates the leader from the majority.
    let leader =
        asked(testbed.redis_cli(2, "26379").args(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"]));
    ensure!(
        leader.lines().next() == Some(&address(CUT_OFF)),
        "machine 1 must lead before the cut, but the leader is {leader}"
    );

    let cut = now();
    testbed.network.cut(CUT_OFF)?;
    eprintln!("{name}: machine 1 is cut off for {CUT:?}");
    thread::sleep(CUT);

    testbed.network.heal(CUT_OFF)?;
    let healed = now();
    eprintln!("{name}: machine 1 is back; {AFTER:?} more");
    thread::sleep(AFTER);
    let ended = now();

    bots.into_iter().try_for_each(|bot| bot.finish(LEAVES_WITHIN))?;
    let outputs: Vec<Bot> = BOTS.iter().map(|bot| read_bot(&printed(bot), cut)).collect::<Result<_>>()?;
    let found = read_back(testbed, &outputs, &directory.join("found.jsonl"))?;
    drop(processes);
    Ok(Trial {
        system: name,
        settings,
        redis_py: outputs[0].redis_py.clone(),
        verdict: judge::judge(&outputs, &found, healed - cut, ended - cut),
    })
}

/// Starts a bot that contends for the lock and writes orders while it holds it. Its output goes to the file
/// `printed`.
fn start_bot(testbed: &Testbed, machine: u8, name: &str, printed: &Path) -> Result<Process> {
    let mut bot = testbed.network.on(machine, &testbed.programs.python);
    bot.arg(&testbed.programs.script).args(["lead", name, &sentinels()]);
    Process::start(&mut bot, printed)
}

/// Returns the orders of the bots that are still there, as a client on the second machine reads them.
fn read_back(testbed: &Testbed, bots: &[Bot], printed: &Path) -> Result<BTreeMap<String, BTreeSet<u64>>> {
    let mut reader = testbed.network.on(2, &testbed.programs.python);
    reader.arg(&testbed.programs.script).args(["read", &sentinels()]);
    for bot in bots {
        let last = bot.orders.iter().map(|order| order.number).max().unwrap_or(0);
        reader.args([bot.name.clone(), last.to_string()]);
    }

    Process::start(&mut reader, printed)?.finish(READS_WITHIN)?;
    judge::read_found(&std::fs::read_to_string(printed)?)
}

fn read_bot(printed: &Path, cut: f64) -> Result<Bot> {
    let text = std::fs::read_to_string(printed)?;
    judge::read_bot(&text, cut).with_context(|| printed.display().to_string())
}

/// Waits until a bot has printed a line of JSON whose first key is `what`.
fn wait_for_line(file: &Path, what: &str) -> Result<()> {
    let what = format!("{{\"{what}\"");
    until(LEADS_WITHIN, &format!("{what} in {}", file.display()), || {
        Ok(std::fs::read_to_string(file)?.contains(&what))
    })
}

fn sentinels() -> String {
    MACHINES.map(address).join(",")
}
