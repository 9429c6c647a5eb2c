//! The network between the clients and the exchange: its delay, and what its firewalls and load balancers
//! block.
//!
//! The control API changes it, and `server` applies it. A blocked request never reaches the exchange: it has
//! no weight, meets no fault and is not in the ledger. Only the owner of a listener can refuse a connection,
//! so it reads the network too; the server closes a blocked connection that it is given all the same.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The current state of the network.
#[derive(Clone, Debug, Default)]
pub struct Network {
    pub(crate) round_trip_ms: u32,
    /// Whether a POST without `Content-Length` is answered with 411.
    pub(crate) requires_length: bool,
    /// The block of every address that has none of its own.
    block: Block,
    by_address: BTreeMap<String, Block>,
}

/// The traffic of an address that does not reach the exchange. Each block also closes open WebSockets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Block {
    #[default]
    Nothing,
    /// Answers WebSocket upgrades with 403.
    Websockets,
    /// Answers every request with 451.
    Location,
    /// Refuses new connections and closes open ones.
    Connections,
}

impl Network {
    pub(crate) fn new(round_trip_ms: u32) -> Network {
        Network { round_trip_ms, ..Network::default() }
    }

    /// Returns whether connections from this address are refused.
    pub fn refuses(&self, address: &str) -> bool {
        self.block(address) == Block::Connections
    }

    /// Returns whether the connections of every address are refused, so that the listener can close.
    pub fn refuses_all(&self) -> bool {
        self.by_address.values().chain([&self.block]).all(|block| *block == Block::Connections)
    }

    pub(crate) fn block(&self, address: &str) -> Block {
        self.by_address.get(address).copied().unwrap_or(self.block)
    }

    /// Sets the block of one address, or replaces the blocks of all.
    pub(crate) fn set_block(&mut self, address: Option<String>, block: Block) {
        if let Some(address) = address {
            self.by_address.insert(address, block);
        } else {
            self.by_address.clear();
            self.block = block;
        }
    }

    /// Returns the delay in one direction.
    pub(crate) fn one_way(&self) -> Duration {
        Duration::from_millis(self.round_trip_ms.into()) / 2
    }
}
