//! A network that can fail, for unmodified nodes on one machine: delayed, one-way and silent links, and slow
//! host names.
//!
//! The nodes know each other by host names. `names.c` resolves the name of node B at node A to `127.0.A.B`,
//! where a relay carries exactly the connections from A to B. Each node reaches the exchange through a relay
//! of its own too.

mod relay;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use tokio::process::Command;

pub use self::relay::Flow;
use self::relay::Relay;
use crate::node::NodeFile;

pub struct Links {
    /// The key is the node that opens the connections, and the node that accepts them.
    between_nodes: BTreeMap<(u64, u64), Relay>,
    to_exchange: BTreeMap<u64, Relay>,
    library: PathBuf,
    /// While this file exists, host names are slow.
    slow_names: PathBuf,
}

impl Links {
    /// Starts the relays, and builds the resolver in `directory`.
    pub async fn start(directory: &Path, nodes: &[NodeFile], exchange: &str) -> Result<Self> {
        let mut between_nodes = BTreeMap::new();
        let mut to_exchange = BTreeMap::new();
        for from in nodes {
            to_exchange.insert(from.id, Relay::start("127.0.0.1:0", exchange.into()).await?);
            for to in nodes {
                let address = to.peer().replace("127.0.0.1", &format!("127.0.{}.{}", from.id, to.id));
                between_nodes.insert((from.id, to.id), Relay::start(&address, to.peer()).await?);
            }
        }

        let library = build_resolver(directory).await?;
        Ok(Self { between_nodes, to_exchange, library, slow_names: directory.join("slow-names") })
    }

    /// Makes a node use the links. Returns the address at which it reaches the exchange.
    pub fn attach(&self, file: &mut NodeFile) -> String {
        let name = file.peer().replace("127.0.0.1", &format!("node{}.desk.test", file.id));
        file.settings += &format!("[advertise]\npeer = '{name}'\n");
        file.environment.extend([
            ("LD_PRELOAD".into(), self.library.clone().into()),
            ("LINKS_NETWORK".into(), format!("127.0.{}.", file.id).into()),
            ("LINKS_SLOW_NAMES".into(), self.slow_names.clone().into()),
        ]);
        self.to_exchange[&file.id].address.to_string()
    }

    /// Sets the flow of the bytes from `node` to `other`, and of those back.
    pub fn set_between(&self, node: u64, other: u64, out: Flow, back: Flow) {
        // Each of the two opens connections to the other, so two relays carry bytes in each direction.
        self.between_nodes[&(node, other)].set(out, back);
        self.between_nodes[&(other, node)].set(back, out);
    }

    /// Does the same between `node` and every other node.
    pub fn set_around(&self, node: u64, out: Flow, back: Flow) {
        for other in self.to_exchange.keys().filter(|other| **other != node) {
            self.set_between(node, *other, out, back);
        }
    }

    /// Sets the flow of the bytes from `node` to the exchange, and of those back.
    pub fn set_to_exchange(&self, node: u64, out: Flow, back: Flow) {
        self.to_exchange[&node].set(out, back);
    }

    /// Delays the resolution of host names at all nodes, until [`Self::heal`].
    pub fn slow_down_names(&self) -> Result<()> {
        Ok(std::fs::write(&self.slow_names, "")?)
    }

    /// Ends all faults. Bytes that were held arrive now.
    pub fn heal(&self) -> Result<()> {
        for relay in self.between_nodes.values().chain(self.to_exchange.values()) {
            relay.set(Flow::Free, Flow::Free);
        }
        if self.slow_names.exists() {
            std::fs::remove_file(&self.slow_names)?;
        }
        Ok(())
    }
}

/// Compiles `names.c` into the library that the nodes preload, and returns its path.
async fn build_resolver(directory: &Path) -> Result<PathBuf> {
    let (source, library) = (directory.join("names.c"), directory.join("names.so"));
    std::fs::write(&source, include_str!("names.c"))?;

    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-Wall", "-Werror", "-o"]).args([&library, &source]).arg("-ldl");
    ensure!(
        compiler.status().await.context("cc cannot be started")?.success(),
        "{source:?} does not compile"
    );
    Ok(library)
}
