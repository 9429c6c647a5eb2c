//! The description of a desk that a test wants.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use super::Size;
use crate::gateway::ACCOUNT;
use crate::{node, suite};

/// The desk file of the manual.
pub const EXAMPLE: &str = include_str!("../../../cluster/desk.toml");

/// Its desk file with a futures account.
pub const FUTURES_EXAMPLE: &str = include_str!("../../../cluster/desk-futures.toml");

/// A test begins with [`Setup::example`] or [`Setup::generated`], and replaces the fields that matter to it.
pub struct Setup {
    /// Text of the desk file; `None` if the test applies one later.
    pub desk_file: Option<String>,
    /// Name of the lease that the test holds. Its holder has the same name.
    pub lease: &'static str,

    /// Name of the simulated exchange in the nodes' config files.
    pub venue: &'static str,
    /// Whether the nodes use its futures API.
    pub is_futures: bool,
    /// Accounts of the exchange whose API keys the nodes have.
    pub accounts: Vec<String>,
    /// Flags of `tenure venue-sim`.
    pub exchange_flags: Vec<String>,
    /// Address of a relay through which the nodes reach the exchange, if they have no links.
    pub exchange_address: Option<SocketAddr>,
    /// Size of a generated desk file, for [`Desk::orders`](super::Desk::orders).
    pub size: Option<Size>,

    pub node_count: u64,
    /// Program of the nodes.
    pub program: PathBuf,
    /// TOML settings of every node, besides its addresses and API keys.
    pub settings: String,
    pub environment: Vec<(OsString, OsString)>,
    /// Whether the connections of the nodes pass [`Links`](crate::links::Links), which can fail.
    pub has_links: bool,
    /// Directory in which the desk creates its own. `None`: a temporary one, which is kept if the test fails.
    pub data: Option<PathBuf>,
}

impl Setup {
    /// Returns three nodes with the desk file of the manual. The test holds the lease of the strategy
    /// `manual`, which trades on the gateway account `main`.
    pub fn example() -> Self {
        Self {
            desk_file: Some(EXAMPLE.into()),
            lease: "manual",
            venue: "sim",
            is_futures: false,
            accounts: vec![ACCOUNT.into()],
            exchange_flags: Vec::new(),
            exchange_address: None,
            size: None,
            node_count: 3,
            program: suite::binary(),
            settings: node::LOG.into(),
            environment: Vec::new(),
            has_links: false,
            data: None,
        }
    }

    /// Returns the same with the futures example. The test holds the lease of the strategy `hedge`, on the
    /// account of that name.
    pub fn futures_example() -> Self {
        Self {
            desk_file: Some(FUTURES_EXAMPLE.into()),
            lease: "hedge",
            venue: "usdm",
            is_futures: true,
            accounts: vec!["hedge".into()],
            exchange_flags: vec!["--futures-account=hedge,hedge,leverage=5".into()],
            ..Self::example()
        }
    }
}
