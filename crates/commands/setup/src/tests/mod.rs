//! Tests of the commands on temporary folders, and on machines whose root is a temporary directory and whose
//! systemd is a model.

mod folder;
mod install;
mod interrupted;
mod machine;
mod older;
mod operator;
mod password;
mod rebuild;
mod rotate;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::Result;
use clap::Parser;
use cli_common::failure::Failure;
use tempfile::TempDir;

use crate::folder::Folder;
use crate::report::Report;
use crate::{SetupCommand, addresses, bot, certificates, create, history, receivers, replace, tokens};

/// Ports that no other test has. An installation checks that they are free.
const PORTS: &str = "api=9601,peer=9602,redis=9603,sentinel=9604,http=9605";

const URL: &str = "https://hooks.example/secret-path";

#[derive(Parser)]
struct Line {
    #[command(subcommand)]
    command: SetupCommand,
}

pub(crate) fn parse(line: &str) -> Result<SetupCommand> {
    Ok(Line::try_parse_from(["setup"].into_iter().chain(line.split_whitespace()))?.command)
}

/// A directory with a set-up folder `desk`, and a receiver's file `url`.
pub(crate) struct Desk {
    home: TempDir,
    /// The first three numbers of loopback addresses that only this test has.
    network: String,
}

impl Desk {
    fn empty() -> Self {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        let network =
            format!("127.{}.{}", 1 + std::process::id() % 250, NEXT.fetch_add(1, Ordering::Relaxed));
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("url"), URL).unwrap();
        Self { home, network }
    }

    pub(crate) fn created() -> Self {
        let desk = Self::empty();
        desk.run("CREATE").unwrap();
        desk
    }

    /// Runs a command that changes the folder. `CREATE`, `DIR`, `HOME` and `NET` stand for this test's
    /// values.
    fn run(&self, line: &str) -> Result<Report> {
        let create = format!(
            "create DIR --node a=NET.1 --node b=NET.2 --node c=NET.3 --port {PORTS} --notify slack=HOME/url"
        );
        let line = line.replace("CREATE", &create).replace("NET", &self.network).replace("DIR", "HOME/desk");
        match parse(&line.replace("HOME", self.home.path().to_str().unwrap()))? {
            SetupCommand::Create(command) => create::run(&command),
            SetupCommand::Notify(command) => receivers::run(&command),
            SetupCommand::Renew(command) => certificates::renew(&command),
            SetupCommand::Password(command) => crate::password::run(&command),
            SetupCommand::Move(command) => addresses::run(&command),
            SetupCommand::Replace(command) => replace::run(&command),
            SetupCommand::Rebuild(command) => crate::rebuild::run(&command),
            other => panic!("not a command of these tests: {other:?}"),
        }
    }

    pub(crate) fn path(&self, relative: &str) -> PathBuf {
        self.home.path().join("desk").join(relative)
    }

    fn read(&self, relative: &str) -> String {
        fs::read_to_string(self.path(relative)).unwrap()
    }

    fn edit(&self, relative: &str, from: &str, to: &str) {
        let text = self.read(relative);
        assert!(text.contains(from), "{from} is not in {text}");
        fs::write(self.path(relative), text.replacen(from, to, 1)).unwrap();
    }

    /// Returns the folder's files, without the histories.
    fn files(&self) -> Files {
        let mut files = files(&self.path(""));
        files.retain(|path, _| !path.ends_with(history::FILE));
        files
    }

    /// Returns a copy of the folder as it is now.
    fn copy(&self) -> Self {
        let copy = Self { network: self.network.clone(), ..Self::empty() };
        for (file, text) in files(&self.path("")) {
            let path = copy.path(&file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        copy
    }

    /// Writes the folder of a bot, without a cluster.
    fn add_bot(&self, name: &str) {
        let folder = Folder::open(&self.path("")).unwrap();
        folder.write(format!("bots/{name}/{}", bot::TOKEN), &tokens::new_token()).unwrap();
        folder.write(format!("bots/{name}/{}", bot::unit_name(name)), "[Service]\n").unwrap();
        bot::seal(&folder, name, vec!["/bin/true".into()]).unwrap();
    }

    /// Fails unless the node's peers and clients would accept its certificate.
    fn assert_certified(&self, node: &str) {
        let config = node::config::Config::load(&self.path(node).join("node.toml")).unwrap();
        assert_eq!(node::security::Security::open(&config).unwrap().faults(), [""; 0]);
    }
}

/// The text of each file below a directory, by its relative path.
type Files = BTreeMap<String, String>;

fn files(directory: &Path) -> Files {
    let mut found = Files::new();
    for entry in directory.read_dir().into_iter().flatten() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        if path.is_dir() {
            found.extend(files(&path).into_iter().map(|(below, text)| (format!("{name}/{below}"), text)));
        } else {
            found.insert(name.to_owned(), fs::read_to_string(&path).unwrap());
        }
    }
    found
}

/// Returns the paths whose text differs.
fn differing(old: &Files, new: &Files) -> Vec<String> {
    let added = new.keys().filter(|path| !old.contains_key(*path));
    old.keys().filter(|path| old.get(*path) != new.get(*path)).chain(added).cloned().collect()
}

/// Returns the reason, the message and the next step of a command that must fail.
fn refused<T: std::fmt::Debug>(result: Result<T>) -> String {
    let error = result.unwrap_err();
    match error.downcast_ref::<Failure>() {
        Some(failure) => format!("{}: {}; next: {}", failure.reason, failure.message, failure.next),
        None => format!("{error:#}"),
    }
}

#[track_caller]
fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}
