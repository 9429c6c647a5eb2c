//! One copy of the user's bot: its environment, its start through a keeper, and its end. The *keeper* is the
//! copy's parent process: it adopts the bot's orphans, and kills them all when its standard input closes.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use lease_exec::process_tree;
use local_cluster::Ports;
use node::config::Listener;
use rustix::process::{Pid, Signal, kill_process};
use venue_sim::identity::{API_KEY, SECRET};

use crate::party::NODES;
use crate::plan::Plan;

/// Bytes at the end of the bot's output in which its last line is searched.
const TAIL_BYTES: u64 = 500;

/// The variables that lead to the cluster.
pub(crate) const CLUSTER_VARIABLES: [&str; 5] = [
    "TENURE_BASE_PORT",
    "TENURE_ENDPOINTS",
    "TENURE_HTTP_URLS",
    "TENURE_REDIS_ADDRESSES",
    "TENURE_SENTINELS",
];

type Variables = BTreeMap<&'static str, String>;

/// How a copy or the twin is started. Its texts can contain variables.
pub(crate) struct Start<'a> {
    /// The name of its home directory, and of its log.
    pub name: &'a str,
    pub command: &'a [String],
    pub environment: &'a BTreeMap<String, String>,
}

/// Returns the variables with the addresses of the relays and the key of the account `sim`.
pub(crate) fn variables(base_port: u16, copy: u16, directory: &Path) -> Variables {
    let ports = Ports::from_base(base_port, NODES);
    let all = |scheme: &str, listener| {
        ports.ids().map(|id| format!("{scheme}{}", ports.node(id, listener))).collect::<Vec<_>>().join(",")
    };
    // The exchange has two addresses: for clients, and for its control API.
    let exchange = ports.exchange().into_iter().flatten().map(|address| format!("http://{address}"));
    let mut variables = Variables::from([
        ("TENURE_BASE_PORT", base_port.to_string()),
        ("TENURE_BOT_COPY", copy.to_string()),
        ("TENURE_ENDPOINTS", all("", Listener::Api)),
        ("TENURE_EXPERIMENT_DIRECTORY", directory.display().to_string()),
        ("TENURE_HTTP_URLS", all("http://", Listener::Http)),
        ("TENURE_REDIS_ADDRESSES", all("", Listener::Redis)),
        ("TENURE_SENTINELS", all("", Listener::Sentinel)),
        ("TENURE_EXCHANGE_API_KEY", API_KEY.into()),
        ("TENURE_EXCHANGE_SECRET", SECRET.into()),
    ]);
    variables.extend(["TENURE_EXCHANGE_URL", "TENURE_EXCHANGE_CONTROL_URL"].into_iter().zip(exchange));
    variables
}

/// Checks the names of an environment, and that each variable in it and in a command is known.
pub(crate) fn check_texts(command: &[String], environment: &BTreeMap<String, String>) -> Result<(), String> {
    if let Some(name) = environment.keys().find(|name| name.is_empty() || name.contains(['=', '\0'])) {
        return Err(format!("environment: {name:?} is not the name of a variable"));
    }

    // The values do not matter here.
    let variables = variables(0, 1, Path::new("/"));
    command.iter().chain(environment.values()).try_for_each(|text| expand(text, &variables).map(drop))
}

/// Replaces each `${TENURE_…}` by its value. Other text stays as it is, for a shell.
fn expand(text: &str, variables: &Variables) -> Result<String, String> {
    let mut expanded = text.to_owned();
    for (name, value) in variables {
        expanded = expanded.replace(&format!("${{{name}}}"), value);
    }

    if expanded.contains("${TENURE_") {
        let known = variables.keys().copied().collect::<Vec<_>>().join(", ");
        return Err(format!(
            "unknown variable in {text:?}; use one of {known}, or $NAME for a shell to replace"
        ));
    }
    Ok(expanded)
}

/// Dropping it kills all processes of the copy and waits for them.
pub(crate) struct BotCopy {
    /// The file that gets standard output and standard error of all its starts.
    pub log: PathBuf,
    command: Command,
    keeper: Option<Child>,
}

impl BotCopy {
    /// Prepares a copy with a home directory of its own below `logs`.
    pub(crate) fn new(plan: &Plan, start: &Start<'_>, variables: &Variables, logs: &Path) -> Result<BotCopy> {
        let expand = |text: &String| expand(text, variables).map_err(anyhow::Error::msg);

        let home = logs.join(start.name);
        let log = logs.join(format!("{}.log", start.name));
        std::fs::create_dir(&home)?;
        let output = File::options().create(true).append(true).open(&log)?;

        let program = std::env::current_exe()?;
        let mut command = Command::new(&program);
        command.args(["experiment", "keeper", "--"]);
        command.current_dir(if plan.bot.own_directories { &home } else { &plan.directory });
        command.args(start.command.iter().map(expand).collect::<Result<Vec<_>>>()?);

        // Only `PATH` is inherited, so that no endpoint, token or key of the caller reaches the bot.
        command.env_clear().envs(variables).env("PATH", search_path(&program)?).env("HOME", home);
        // Python would lose its buffered output when it is killed.
        command.env("LANG", "C.UTF-8").env("PYTHONUNBUFFERED", "1");
        for (name, value) in start.environment {
            command.env(name, expand(value)?);
        }

        // Its own process group: Ctrl-C is for the runner.
        command.stdin(Stdio::piped()).stdout(output.try_clone()?).stderr(output).process_group(0);
        Ok(BotCopy { log, command, keeper: None })
    }

    pub(crate) fn start(&mut self) -> Result<()> {
        self.keeper = Some(self.command.spawn().context("the bot cannot be started")?);
        Ok(())
    }

    /// Returns the process id of the keeper while the copy runs.
    pub(crate) fn pid(&self) -> Option<Pid> {
        self.keeper.as_ref().map(Pid::from_child)
    }

    /// Returns the exit code and the last line of output if the bot has exited since the last call.
    pub(crate) fn exited(&mut self) -> Result<Option<String>> {
        let Some(status) = self.keeper.as_mut().map(Child::try_wait).transpose()?.flatten() else {
            return Ok(None);
        };
        self.keeper = None;

        let mut log = File::open(&self.log)?;
        log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
        let mut tail = Vec::new();
        log.read_to_end(&mut tail)?;
        let tail = String::from_utf8_lossy(&tail);

        // A failure of `tenure` ends with an indented hint, which does not say what has happened.
        let last = tail.trim_end().lines().rfind(|line| !line.starts_with("  next: ")).unwrap_or("no output");
        Ok(Some(format!("exited with code {}: {last}", status.code().unwrap_or(-1))))
    }

    /// Sends a signal to every process of the copy, also to those that start during the call.
    pub(crate) fn signal(&self, signal: Signal) {
        let Some(keeper) = self.pid() else { return };
        let mut signalled = BTreeSet::new();
        loop {
            let mut new = process_tree::descendants(keeper);
            new.retain(|pid| signalled.insert(pid.as_raw_nonzero()));
            for pid in &new {
                // The process may have just exited.
                let _ = kill_process(*pid, signal);
            }
            // Only stopped processes are sure to start no more.
            if new.is_empty() || signal != Signal::STOP {
                return;
            }
        }
    }

    /// Freezes the programs that the copy runs under `lease exec`. Returns whether it has any.
    pub(crate) fn hang(&self) -> bool {
        let programs = self.pid().map(lease_exec::programs_below).unwrap_or_default();
        let mut has_frozen = false;
        for pid in programs {
            has_frozen |= kill_process(pid, Signal::STOP).is_ok();
        }
        has_frozen
    }

    /// Kills every process of the copy and waits for them.
    pub(crate) fn kill(&mut self) {
        // Otherwise a parent could react to the death of its child.
        self.signal(Signal::STOP);
        self.signal(Signal::KILL);
        if let Some(mut keeper) = self.keeper.take() {
            // The wait closes the keeper's standard input. It fails only if the keeper is gone.
            let _ = keeper.wait();
        }
    }
}

impl Drop for BotCopy {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the caller's `PATH` and the directory of this program, which `tenure lease exec` needs.
fn search_path(program: &Path) -> Result<OsString> {
    let inherited = std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    // The bot has another working directory.
    let inherited = std::env::split_paths(&inherited).filter_map(|path| std::path::absolute(path).ok());
    Ok(std::env::join_paths(inherited.chain(program.parent().map(Path::to_owned)))?)
}
