//! Finds the API keys of a node for a command that runs beside it, and not as its service.
//!
//! systemd gives credentials and variables only to the node. An emergency command needs the same keys, so it
//! takes them from the environment of the running node, or else from the source that the unit names. The
//! kernel allows both only to root and to the node's own user. No key passes a socket.

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::net::sockopt::socket_peercred;

use crate::config::Config;
use crate::config::exchange::{CREDENTIALS_DIRECTORY, Fetched, Secret};
use crate::local_socket;

/// The unit of the packages, its config file, and the `RuntimeDirectory=` in which its node has the admin
/// socket.
const UNIT: &str = "tenure.service";
const UNIT_CONFIG: &str = "/etc/tenure/node.toml";
const UNIT_RUNTIME_DIRECTORY: &str = "/run/tenure";

/// The source of a credential in a unit file.
#[derive(Debug, PartialEq, Eq)]
enum Source {
    Plain(PathBuf),
    Encrypted(PathBuf),
}

/// Points each secret of an exchange that this process cannot read to where the node's service has it. One
/// that is not found stays as it is, and fails when it is read. `file` is the path of the config file.
pub fn locate(config: &mut Config, file: &Path) {
    let keys = config.accounts.values_mut().flat_map(|account| [&mut account.api_key, &mut account.secret]);
    let logins = config.venues.values_mut().filter_map(|venue| venue.proxy_login.as_mut());
    let unreadable = Vec::from_iter(keys.chain(logins).filter(|secret| secret.read().is_err()));
    if unreadable.is_empty() {
        return;
    }

    // Another config file can use the same names for the keys of other accounts.
    let is_of_unit = file.canonicalize().is_ok_and(|file| file == Path::new(UNIT_CONFIG));
    let directory = if is_of_unit { Path::new(UNIT_RUNTIME_DIRECTORY) } else { config.node.data.as_path() };
    let environment = node_environment(directory).unwrap_or_default();

    for secret in unreadable {
        let found = match &*secret {
            Secret::Env(name) => {
                let of_unit = || variable_in(&is_of_unit.then(unit)??, name);
                environment.get(name).cloned().or_else(of_unit).map(|value| Secret::Fetched(Fetched(value)))
            }
            Secret::Credential(name) => match environment.get(CREDENTIALS_DIRECTORY) {
                Some(directory) => Some(Secret::File(Path::new(directory).join(name))),
                None if is_of_unit => credential_of_unit(name),
                None => None,
            },
            Secret::File(_) | Secret::Fetched(_) => None,
        };
        if let Some(found) = found {
            *secret = found;
        }
    }
}

/// Returns the environment of the node whose admin socket is in a directory. The kernel names the process
/// that listens there, so this works even if the node hangs.
fn node_environment(directory: &Path) -> Option<BTreeMap<String, String>> {
    let socket = UnixStream::connect(directory.join(local_socket::NAME)).ok()?;
    let process = socket_peercred(&socket).ok()?.pid.as_raw_nonzero();
    let bytes = std::fs::read(format!("/proc/{process}/environ")).ok()?;

    let text = String::from_utf8_lossy(&bytes);
    let variables = text.split('\0').filter_map(|variable| variable.split_once('='));
    Some(variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// Returns a credential of a node that is down. systemd has removed its copy then.
fn credential_of_unit(name: &str) -> Option<Secret> {
    match source_in(&unit()?, name)? {
        Source::Plain(path) => Some(Secret::File(path)),
        Source::Encrypted(path) => {
            let mut decrypt = Command::new("systemd-creds");
            let content = output_of(decrypt.args(["decrypt", "--name", name]).arg(path).arg("-"))?;
            Some(Secret::Fetched(Fetched(content.trim().to_owned())))
        }
    }
}

/// Returns the source of a credential in the text of a unit and its drop-ins. The last line for a name
/// counts. A source that is no absolute path is in systemd's store of credentials.
fn source_in(unit: &str, name: &str) -> Option<Source> {
    unit.lines().rev().find_map(|line| {
        let (setting, value) = line.split_once('=')?;
        let (id, path) = value.trim().split_once(':').unwrap_or((value.trim(), name));
        match setting.trim() {
            _ if id != name => None,
            "LoadCredential" => Some(Source::Plain(Path::new("/etc/credstore").join(path))),
            "LoadCredentialEncrypted" => {
                Some(Source::Encrypted(Path::new("/etc/credstore.encrypted").join(path)))
            }
            _ => None,
        }
    })
}

/// Returns the value that a unit gives a variable. The last one counts, and that of a file overrules the
/// unit's own.
fn variable_in(unit: &str, name: &str) -> Option<String> {
    let values_of =
        |setting: &'static str| unit.lines().filter_map(move |line| line.trim().strip_prefix(setting));
    let paths = values_of("EnvironmentFile=").map(|path| path.trim_start_matches('-'));
    let files = Vec::from_iter(paths.filter_map(|path| std::fs::read_to_string(path).ok()));

    let own = values_of("Environment=").flat_map(str::split_whitespace);
    own.chain(files.iter().flat_map(|file| file.lines())).rev().find_map(|assignment| {
        let unquoted = |text: &str| text.trim().trim_matches(['"', '\'']).to_owned();
        let (variable, value) = assignment.split_once('=')?;
        (unquoted(variable) == name).then(|| unquoted(value))
    })
}

/// Returns the text of the node's unit, with its drop-ins.
fn unit() -> Option<String> {
    output_of(Command::new("systemctl").args(["cat", UNIT]))
}

fn output_of(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok()
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn last_line_names_the_source() {
        let unit = "[Service]\nLoadCredential=key:/old\nLoadCredential=stored\n# LoadCredential=gone:/gone\n\
                    # override.conf\nLoadCredential=key:/new\nLoadCredentialEncrypted=secret:/secret.cred\n";

        assert_eq!(source_in(unit, "key"), Some(Source::Plain("/new".into())));
        assert_eq!(source_in(unit, "stored"), Some(Source::Plain("/etc/credstore/stored".into())));
        assert_eq!(source_in(unit, "secret"), Some(Source::Encrypted("/secret.cred".into())));
        assert_eq!(source_in(unit, "gone"), None);
    }

    #[test]
    fn file_overrules_variable_of_unit() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "# KEY=gone\nKEY = 'new'\n").unwrap();
        let unit = format!(
            "[Service]\nEnvironmentFile=-{}\nEnvironment=KEY=old \"SECRET=a=\"\n",
            file.path().display()
        );

        let found = ["KEY", "SECRET", "OTHER"].map(|name| variable_in(&unit, name));
        assert_eq!(found, [Some("new".into()), Some("a=".into()), None]);
    }

    #[test]
    fn socket_leads_to_its_environment() {
        let directory = tempfile::tempdir().unwrap();
        assert_eq!(node_environment(directory.path()), None);

        let _node = UnixListener::bind(directory.path().join(local_socket::NAME)).unwrap();
        let environment = node_environment(directory.path()).unwrap();
        assert_eq!(environment["PATH"], std::env::var("PATH").unwrap());
    }
}
