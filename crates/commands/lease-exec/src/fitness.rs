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

use crate::limits::FITNESS_INTERVAL;

/// The result of the last check.
#[derive(Clone, Debug)]
pub(crate) struct Fitness {
    /// The reason why the program cannot be executed. The machine still takes a free lease, and then ends
    /// with 126 or 127.
    pub(crate) program_fault: Option<String>,
    /// With `Err`, the machine cannot put the right state in place, and never takes the lease.
    pub(crate) files: Result<(), String>,
    pub(crate) reaches_exchange: bool,
}

/// The things that a machine needs.
pub(crate) struct Needs<'a> {
    pub(crate) client: &'a Client,
    pub(crate) program: &'a OsStr,
    pub(crate) files: Option<&'a StateFiles>,
    pub(crate) port: Option<&'a Settings>,
}

impl Fitness {
    /// Returns this machine's announcement to the cluster. An empty `unfit` means that it could start.
    pub(crate) fn standby(&self, holder: &str) -> v1::Standby {
        let unfit = self.files.clone().err().or(self.program_fault.clone()).unwrap_or_default();
        v1::Standby { holder: holder.to_owned(), unfit, reaches_exchange: self.reaches_exchange }
    }
}

impl Needs<'_> {
    /// Makes the first check. Fails if the cluster refuses state files for good.
    pub(crate) async fn check(&self) -> Result<Fitness, tenure_client::Error> {
        let files = match self.check_files().await {
            Err(Error::Cluster(error)) if error.is_permanent() => return Err(error),
            checked => checked.map_err(|error| error.to_string()),
        };
        Ok(Fitness { program_fault: program_fault(self.program), files, reaches_exchange: false })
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
            fitness.send_replace(Fitness {
                program_fault: program_fault(self.program),
                files,
                reaches_exchange,
            });
        }
    }

    async fn check_files(&self) -> Result<(), Error> {
        match self.files {
            Some(files) => files.check(self.client).await,
            None => Ok(()),
        }
    }
}

/// Returns why a program cannot be executed. A name without a slash is searched as execvp(3) does.
fn program_fault(program: &OsStr) -> Option<String> {
    let candidates: Vec<PathBuf> = if program.as_encoded_bytes().contains(&b'/') {
        vec![program.into()]
    } else {
        let directories = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
        std::env::split_paths(&directories).map(|directory| directory.join(program)).collect()
    };

    let is_executable = |path: &Path| path.is_file() && rustix::fs::access(path, Access::EXEC_OK).is_ok();
    if candidates.iter().any(|path| is_executable(path)) {
        return None;
    }

    let why =
        if candidates.iter().any(|path| path.exists()) { "is not executable" } else { "does not exist" };
    Some(format!("{} {why}", program.to_string_lossy()))
}
