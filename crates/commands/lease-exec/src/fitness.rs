//! Whether this machine could start its bot. A standby counts only then, and tells the cluster why not. The
//! holder is *cut off* while its machine does not reach the exchange.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use exchange_port::Settings;
use rustix::fs::Access;
use state_file::{Error, StateFiles};
use tenure_client::{Client, v1};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::freqtrade::{Condition, Inspection};
use crate::limits::FITNESS_INTERVAL;

/// The result of the last check.
#[derive(Clone, Debug)]
pub(crate) struct Fitness {
    /// The reason why the program would fail. The machine still takes a free lease, because a try shows more
    /// than a check.
    program_fault: Option<String>,
    /// With `Err`, the machine cannot put the right state in place.
    files: Result<(), String>,
    bot: Condition,
    pub(crate) reaches_exchange: bool,
}

/// The things that a machine needs.
pub(crate) struct Needs<'a> {
    pub(crate) client: &'a Client,
    pub(crate) program: &'a OsStr,
    pub(crate) files: Option<&'a StateFiles>,
    pub(crate) port: Option<&'a Settings>,
    pub(crate) inspection: &'a Inspection,
}

impl Fitness {
    /// Returns this machine's announcement to the cluster. An empty `unfit` means that it could start.
    pub(crate) fn standby(&self, holder: &str) -> v1::Standby {
        v1::Standby {
            holder: holder.to_owned(),
            unfit: self
                .obstacle()
                .or(self.program_fault.clone())
                .or(self.bot.fault.clone())
                .unwrap_or_default(),
            reaches_exchange: self.reaches_exchange,
            fingerprint: self.bot.fingerprint.clone(),
        }
    }

    /// Returns why this machine must not take the lease.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.files.clone().err().or(self.bot.obstacle.clone())
    }
}

impl Needs<'_> {
    /// Makes the first check. Fails if the cluster refuses state files for good.
    pub(crate) async fn check(&self) -> Result<Fitness, tenure_client::Error> {
        let files = match self.check_files().await {
            Err(Error::Cluster(error)) if error.is_permanent() => return Err(error),
            checked => checked.map_err(|error| error.to_string()),
        };
        Ok(self.fitness(files, false))
    }

    /// Keeps the fitness current. Never returns.
    ///
    /// A probe of the exchange costs request weight, so there is one only while the holder is cut off.
    pub(crate) async fn follow(
        &self,
        fitness: &watch::Sender<Fitness>,
        is_holder_cut_off: impl Fn() -> bool,
    ) -> ! {
        loop {
            sleep(FITNESS_INTERVAL).await;

            let reaches_exchange = match self.port {
                Some(port) if is_holder_cut_off() => port.reaches_exchange(self.client).await,
                _ => false,
            };

            // A failover of the cluster says nothing about this machine.
            let files = match self.check_files().await {
                Err(Error::Cluster(error)) if !error.is_permanent() => fitness.borrow().files.clone(),
                checked => checked.map_err(|error| error.to_string()),
            };
            fitness.send_replace(self.fitness(files, reaches_exchange));
        }
    }

    fn fitness(&self, files: Result<(), String>, reaches_exchange: bool) -> Fitness {
        let program_fault = find_program(self.program).err();
        Fitness { program_fault, files, bot: self.inspection.condition(), reaches_exchange }
    }

    async fn check_files(&self) -> Result<(), Error> {
        match self.files {
            Some(files) => files.check(self.client).await,
            None => Ok(()),
        }
    }
}

/// Returns the file of a program, or why it cannot be executed. A name without a slash is searched as
/// execvp(3) does.
pub(crate) fn find_program(program: &OsStr) -> Result<PathBuf, String> {
    let candidates: Vec<PathBuf> = if program.as_encoded_bytes().contains(&b'/') {
        vec![program.into()]
    } else {
        let directories = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
        std::env::split_paths(&directories).map(|directory| directory.join(program)).collect()
    };

    let is_executable = |path: &Path| path.is_file() && rustix::fs::access(path, Access::EXEC_OK).is_ok();
    if let Some(path) = candidates.iter().find(|path| is_executable(path)) {
        return Ok(path.clone());
    }

    let why =
        if candidates.iter().any(|path| path.exists()) { "is not executable" } else { "does not exist" };
    Err(format!("{} {why}", program.to_string_lossy()))
}
