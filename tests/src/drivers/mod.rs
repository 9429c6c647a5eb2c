//! Drivers: processes that use one of Tenure's own clients, and print what it does as lines of JSON.
//!
//! The drivers of all clients take the same [`Task`]s and print the same [`Event`]s, so one scenario and one
//! [`judge`] serve all. [`rust`] is the driver of the Rust client, and `tests/clients/scenarios/driver.py`
//! that of both Python clients.

pub mod judge;
pub mod rust;

use std::ffi::OsStr;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use tenure_client::BootTime;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};

use crate::desk::{Desk, EXAMPLE, TIMEOUT};
use crate::process::{self, Frozen};
use crate::wait;

const PYTHON_DRIVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients/scenarios/driver.py");
const PYTHON_PACKAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python/src");

/// The client that a driver uses.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Rust,
    Blocking,
    Asyncio,
}

impl Kind {
    pub const ALL: [Self; 3] = [Self::Rust, Self::Blocking, Self::Asyncio];

    pub fn name(self) -> &'static str {
        match self {
            Self::Rust => "rust",
            Self::Blocking => "blocking",
            Self::Asyncio => "asyncio",
        }
    }
}

/// The work of a driver. It goes from one step to the next at [`Driver::proceed`].
///
/// [`Task::Trade`] watches all orders and is ready. Then it competes for its lease, and buys while it holds
/// it. Each other task is ready with a new client that has used the first node. Then it times one call. These
/// two steps repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Task {
    Trade,
    Read,
    /// Waits for the next renewal of a lease of 10 s.
    Renew,
    /// Places an order, and repeats it under its key until it is authorised.
    Order,
    /// Engages a kill switch that concerns no other task.
    Stop,
    /// Releases such a kill switch.
    Resume,
}

impl Task {
    pub const TIMED: [Self; 5] = [Self::Read, Self::Renew, Self::Order, Self::Stop, Self::Resume];

    pub fn name(self) -> &'static str {
        match self {
            Self::Trade => "trade",
            Self::Read => "read",
            Self::Renew => "renew",
            Self::Order => "order",
            Self::Stop => "stop",
            Self::Resume => "resume",
        }
    }
}

/// A line of a driver's output.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    Ready,
    /// The client has said that its lease is valid, and until when.
    Believes {
        token: u64,
        until: BootTime,
    },
    Lost,
    Placed {
        order_id: u64,
    },
    /// The watch has returned an order, with the trade ids of all its fills.
    Changed {
        order_id: u64,
        serial: u64,
        trades: Vec<String>,
    },
    Took {
        ms: f64,
    },
}

/// Returns the desk file of the manual, with a strategy and a lease for each client.
pub fn desk_file() -> String {
    let strategy = |name| format!("[strategies.{name}]\naccounts = ['main']\nlease = '{name}'\n");
    format!("{EXAMPLE}\n{}", Kind::ALL.map(Kind::name).map(strategy).concat())
}

/// Returns a Python that imports the package `tenure` from this repository, and finds these nodes in its
/// environment.
pub fn python_command(python: &OsStr, endpoints: &[String]) -> Command {
    let mut command = Command::new(python);
    command.args(["-B", "-u"]).env("PYTHONPATH", PYTHON_PACKAGE);
    command.env("TENURE_ENDPOINTS", endpoints.join(",")).kill_on_drop(true);
    command
}

/// The programs that run the drivers.
pub struct Programs<'a> {
    /// Calls [`rust::main`] if its first argument is `rust`.
    pub rust: &'a Path,
    pub python: &'a OsStr,
}

/// A running driver. It is killed when this is dropped.
pub struct Driver {
    pub kind: Kind,
    pub task: Task,
    process: Child,
    /// The lines that it has printed so far.
    output: Arc<Mutex<Output>>,
}

#[derive(Default)]
struct Output {
    events: Vec<Event>,
    /// The reason why no further event will come.
    end: Option<String>,
}

impl Driver {
    /// Starts a driver. Its errors go to the standard error of this process.
    pub fn start(programs: &Programs<'_>, desk: &Desk, kind: Kind, task: Task) -> Result<Self> {
        let endpoints = desk.endpoints();
        let mut command = match kind {
            Kind::Rust => Command::new(programs.rust),
            Kind::Blocking | Kind::Asyncio => {
                let mut python = python_command(programs.python, &endpoints);
                python.arg(PYTHON_DRIVER);
                python
            }
        };
        command.args([kind.name(), task.name()]).args(&endpoints);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = command.spawn().with_context(|| format!("cannot run {command:?}"))?;

        let output = Arc::default();
        let stdout = process.stdout.take().context("standard output is not piped")?;
        tokio::spawn(record(stdout, Arc::clone(&output)));
        Ok(Self { kind, task, process, output })
    }

    /// Lets the driver take the next step of its task.
    pub async fn proceed(&mut self) -> Result<()> {
        let stdin = self.process.stdin.as_mut().context("standard input is not piped")?;
        stdin.write_all(b"\n").await.with_context(|| format!("the driver {} has ended", self.kind.name()))
    }

    pub fn freeze(&self) -> Result<Frozen> {
        process::freeze(self.process.id().context("the driver has ended")?)
    }

    pub fn events(&self) -> Vec<Event> {
        self.output.lock().unwrap_or_else(PoisonError::into_inner).events.clone()
    }

    /// Waits until `find` returns a value for the events so far. Fails at once if the driver ends.
    pub async fn wait<T>(&self, what: &str, find: impl Fn(&[Event]) -> Result<Option<T>>) -> Result<T> {
        let what = format!("{what} of the client {}", self.kind.name());

        // `wait::until` retries an error, so the end of the driver is returned as a value.
        let poll = || async {
            let output = self.output.lock().unwrap_or_else(PoisonError::into_inner);
            match &output.end {
                Some(end) => Ok(Some(Err(end.clone()))),
                None => Ok(find(&output.events)?.map(Ok)),
            }
        };
        wait::until(TIMEOUT, &what, poll).await?.map_err(|end| anyhow::anyhow!("waited for {what}: {end}"))
    }

    /// Waits until the driver's last event is [`Event::Ready`].
    pub async fn wait_ready(&self) -> Result<()> {
        let is_ready = |events: &[Event]| {
            ensure!(events.last() == Some(&Event::Ready), "the last event is {:?}", events.last());
            Ok(Some(()))
        };
        self.wait("the start", is_ready).await
    }
}

/// Collects a driver's events until its output ends or has an invalid line, and then stores that reason.
async fn record(stdout: ChildStdout, output: Arc<Mutex<Output>>) {
    let mut lines = BufReader::new(stdout).lines();
    let end = loop {
        let Ok(Some(line)) = lines.next_line().await else { break "the driver has ended".to_owned() };
        match serde_json::from_str(&line) {
            Ok(event) => output.lock().unwrap_or_else(PoisonError::into_inner).events.push(event),
            Err(error) => break format!("the driver has printed {line:?}: {error}"),
        }
    };
    output.lock().unwrap_or_else(PoisonError::into_inner).end = Some(end);
}
