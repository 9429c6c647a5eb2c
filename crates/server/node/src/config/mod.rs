//! The config file of one node, as TOML: addresses, data directory, timeouts, log sizes and the locations of
//! secrets. Settings that would make the nodes' states diverge are not here but in the replicated log.
//!
//! An unknown key, a value out of range or two settings that contradict each other are errors, with the
//! setting's name and the file in the message. A node then exits with 78, and systemd does not restart it.
//! Only an unknown host name is retried.
//!
//! `cargo xtask reference` writes `docs/settings.md` from the doc comments of the fields. A comment ends with
//! `Default: …` only if neither the type nor an `impl Default` shows the default.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::Duration;

use consensus::{Contact, Timeouts};
use serde::Deserialize;

mod access;
mod addresses;
pub mod bridge;
mod endpoints;
pub mod exchange;
pub mod notify;
mod passwords;
mod paths;
mod telemetry;
mod tls;
mod units;

use addresses::default_sentinel_address;
pub use paths::RelativeTo;
pub use telemetry::Telemetry;
pub use tls::{ClientCertificates, Tls};
pub use units::{Size, Span};

/// The config file of one node. Unknown keys are an error: otherwise a misspelled setting would be ignored
/// silently.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Identity and data directory of this node.
    pub node: Node,
    /// `HOST:PORT` on which each listener binds. Beyond loopback, `api`, `peer` and `http` need TLS. `redis`
    /// and `sentinel` need a password or required client certificates.
    #[serde(default)]
    pub listen: Addresses,
    /// Addresses that clients and other nodes connect to. They default to those of `[listen]`. Set them
    /// behind NAT, or with several interfaces.
    #[serde(default)]
    pub advertise: Addresses,
    /// The first admins, and access to health checks, metrics and the console. See docs/security.md.
    #[serde(default)]
    pub access: endpoints::Access,
    /// The Redis listener. See docs/redis.md.
    #[serde(default)]
    pub redis: Redis,
    /// The Sentinel listener. See docs/redis.md#connect-a-client.
    #[serde(default)]
    pub sentinel: Sentinel,
    /// Certificates in PEM, as `tenure cert init` and `tenure cert issue` make them. Without this section
    /// nothing is encrypted. TLS on any listener needs `certificate`, `key` and `authority`. A replaced file
    /// takes effect within 10 s. See docs/security.md.
    #[serde(default)]
    pub tls: Tls,
    /// Timeouts and snapshots. A follower suspects a silent leader after six heartbeats if a majority agrees,
    /// and otherwise after the election timeout. A leader whose process is gone is replaced at once.
    #[serde(default)]
    pub raft: Raft,
    /// The write-ahead log on disk.
    #[serde(default)]
    pub log: Log,
    /// Export of traces and metrics to an OpenTelemetry collector. The variables `OTEL_*` take precedence.
    /// See docs/monitoring.md#logs-and-traces.
    #[serde(default)]
    pub telemetry: Telemetry,
    /// Addresses of an exchange, under its venue name in the desk file. The same on every node. See
    /// docs/exchanges.md.
    #[serde(default)]
    pub venues: BTreeMap<String, exchange::Venue>,
    /// Location of the API key of a gateway account, under its name in the desk file. The same on every node.
    /// See docs/exchanges.md#api-keys.
    #[serde(default)]
    pub accounts: BTreeMap<String, exchange::Account>,
    /// A bridge that reads an exchange without an adapter, under its venue name in the desk file. The same on
    /// every node. See docs/ccxt.md.
    #[serde(default)]
    pub bridges: BTreeMap<String, bridge::Bridge>,
    /// A receiver of notifications, under a name of letters, digits and `.-_`. The same on every node, and at
    /// most 16. SIGHUP applies a change. See docs/monitoring.md#get-notified.
    #[serde(default)]
    pub notify: BTreeMap<String, notify::Receiver>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// 1, 2 and 3 for the first nodes; later the id that `tenure member add` prints. Never reused: a node
    /// that lost its data gets a new id.
    pub id: u64,
    /// Name shown to people. Default: `node` and the id.
    pub name: Option<String>,
    /// Name of the cluster in notifications and the console. SIGHUP applies a change. Default: the beginning
    /// of the cluster's id.
    pub cluster: Option<String>,
    /// Data directory of this node alone: log, snapshots and identity. Its disk must keep what it has synced.
    pub data: PathBuf,
    /// Memory that this node may use, on a machine that it shares. The voter with the least limits the size
    /// of the state. At least `128MiB`. Default: that of the machine, or the limit of the control group or
    /// the process.
    pub memory: Option<Size>,
    /// Start of the relative paths in this file.
    #[serde(default)]
    pub relative_to: RelativeTo,
    /// Allows listeners beyond loopback without TLS and passwords. Set it only on a network that nobody else
    /// uses.
    #[serde(default)]
    pub insecure: bool,
    /// Log filter, such as `info,openraft=off,consensus=debug`. It replaces the whole default. SIGHUP
    /// (`systemctl reload tenure`) applies a change. Default: `info,openraft=off,opentelemetry_sdk=warn`.
    pub log: Option<String>,
}

/// `HOST:PORT` of each listener, to bind or to advertise. The defaults below are those for binding.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Addresses {
    /// gRPC, for clients and operators. Default: `127.0.0.1:7101`.
    pub api: Option<String>,
    /// Connections from the other nodes. Default: `127.0.0.1:7102`.
    pub peer: Option<String>,
    /// The Redis protocol. Default: `127.0.0.1:6379`.
    pub redis: Option<String>,
    /// Redis Sentinel, for clients that find their master through one. Default: the host of `redis`,
    /// port 26379.
    pub sentinel: Option<String>,
    /// Health checks, metrics, the JSON API and the console. Default: `127.0.0.1:7180`.
    pub http: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Redis {
    /// File that contains only the password for `AUTH`. With `LoadCredential=` of systemd it is in
    /// `/run/credentials/tenure.service`. SIGHUP applies another password.
    pub password_file: Option<PathBuf>,
    /// File with a second password that is valid, during a rotation. SIGHUP applies a change.
    pub old_password_file: Option<PathBuf>,
    /// Allows `FLUSHALL` and `FLUSHDB`, which release every lease at once.
    #[serde(default)]
    pub allow_flush: bool,
    /// Keyspace notifications, by the letters of Redis: `Ex` reports keys that expire. `CONFIG SET` changes
    /// it until the node stops.
    #[serde(default)]
    pub notify_keyspace_events: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Sentinel {
    /// Name by which clients ask for the master: letters, digits and `.-_`. The same on every node.
    pub master: String,
    /// File that contains only the Sentinel's password.
    pub password_file: Option<PathBuf>,
    /// As `redis.old_password_file`.
    pub old_password_file: Option<PathBuf>,
}

impl Default for Sentinel {
    fn default() -> Self {
        Self { master: "mymaster".into(), password_file: None, old_password_file: None }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Raft {
    /// Heartbeat interval and election timeout. The same on every node.
    pub profile: Profile,
    /// Round-trip time between the two nodes farthest apart. Required for the profile `wan`, and refused for
    /// the others. Default: none.
    pub round_trip: Span,
    /// Most log entries between two snapshots of the node. At least 1.
    pub snapshot_entries: u64,
    /// Size of the log after which it takes one, or that of the last snapshot if larger. A restart reads as
    /// much log. At least 1 MiB.
    pub snapshot_bytes: Size,
    /// Whether this node leads only while no other can, as for a small machine in a third room. It still
    /// votes, and serves clients.
    pub leads_last: bool,
}

impl Default for Raft {
    fn default() -> Self {
        Self {
            profile: Profile::Lan,
            round_trip: Span(Duration::ZERO),
            snapshot_entries: 50_000,
            snapshot_bytes: Size(64 << 20),
            leads_last: false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(remote = "Self", rename_all = "lowercase")]
pub enum Profile {
    /// Heartbeat 50 ms, election timeout 200 to 400 ms. For nodes on one switch.
    Lan,
    /// Heartbeat 100 ms, election timeout 400 to 800 ms. For busy or virtual machines that pause for some 100
    /// ms.
    Robust,
    /// Heartbeat 2.5 times `round_trip`, election timeout 10 to 20 times, and at least those of `lan`.
    Wan,
}

text::any_case!(Profile);

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Log {
    /// Size of a segment file. At least 4 MiB.
    pub segment: Size,
    /// Log that is kept for followers that were down. A follower that is further behind gets a snapshot. At
    /// least two segments.
    pub retain: Size,
    /// Free disk space below which the node deletes old log. If a majority of the nodes has less, new data is
    /// refused.
    pub reserve: Size,
}

impl Default for Log {
    fn default() -> Self {
        Self {
            segment: Size(store::limits::SEGMENT_BYTES),
            retain: Size(store::limits::RETAIN_BYTES),
            reserve: Size(store::limits::RESERVE_BYTES),
        }
    }
}

/// Smallest segment of the write-ahead log: the largest entry fits into half of it.
const SEGMENT_MIN: Size = Size(4 << 20);

/// Smallest amount of log between two snapshots.
const SNAPSHOT_MIN: Size = Size(1 << 20);

/// Least `node.memory`. An idle node takes about half of it.
const MEMORY_MIN: Size = Size(128 << 20);

/// An error in a config file: the file, the setting and the correction.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("{}: the file cannot be read", file.display())]
    Unreadable { file: PathBuf, source: std::io::Error },
    #[error("{}: {why}", file.display())]
    Wrong { file: PathBuf, why: String },
    /// The host name of a listener does not resolve. The only error that can pass without a change of the
    /// file.
    #[error("{}: {why}", file.display())]
    UnknownHost { file: PathBuf, why: String },
}

/// The five listeners of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Listener {
    Api,
    Peer,
    Redis,
    Sentinel,
    Http,
}

impl Listener {
    pub const ALL: [Self; 5] = [Self::Api, Self::Peer, Self::Redis, Self::Sentinel, Self::Http];

    /// Returns the default port.
    pub fn default_port(self) -> u16 {
        match self {
            Self::Api => 7101,
            Self::Peer => 7102,
            Self::Redis => 6379,
            Self::Sentinel => 26379,
            Self::Http => 7180,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Api => "api",
            Self::Peer => "peer",
            Self::Redis => "redis",
            Self::Sentinel => "sentinel",
            Self::Http => "http",
        }
    }

    pub(crate) fn of(self, addresses: &Addresses) -> Option<&String> {
        match self {
            Self::Api => addresses.api.as_ref(),
            Self::Peer => addresses.peer.as_ref(),
            Self::Redis => addresses.redis.as_ref(),
            Self::Sentinel => addresses.sentinel.as_ref(),
            Self::Http => addresses.http.as_ref(),
        }
    }
}

impl Config {
    /// Reads and checks a config file.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        let config = Self::load_unresolved(file)?;
        config.check_hosts().map_err(|why| ConfigError::UnknownHost { file: file.to_owned(), why })?;
        Ok(config)
    }

    /// Reads and checks a file that may be another machine's: its host names need not resolve here.
    pub fn load_unresolved(file: &Path) -> Result<Self, ConfigError> {
        let unreadable = |source| ConfigError::Unreadable { file: file.to_owned(), source };
        let text = text::file::read_toml(file).map_err(unreadable)?;
        let wrong = |why| ConfigError::Wrong { file: file.to_owned(), why };
        let mut config =
            Self::parse_unresolved(&text).map_err(|why| wrong(text::toml::explain(&text, &why)))?;

        config.resolve_paths(file).map_err(unreadable)?;
        if config.node.data.is_file() {
            return Err(wrong(format!(
                "node.data = {:?} is a file; it must be a directory",
                config.node.data
            )));
        }
        Ok(config)
    }

    #[cfg(test)]
    pub fn parse(text: &str) -> Result<Self, String> {
        let config = Self::parse_unresolved(text)?;
        config.check_hosts()?;
        Ok(config)
    }

    /// Parses and checks the file, except for host names: whether they resolve can change while the file does
    /// not.
    fn parse_unresolved(text: &str) -> Result<Self, String> {
        let config = Self::from_toml(text).map_err(|error| exchange::without_secret(text, &error))?;
        config.check()?;
        Ok(config)
    }

    /// Parses the file, and checks nothing. Each crate that called `toml::from_str` itself would compile its
    /// own copy of the parser.
    #[inline(never)]
    pub fn from_toml(text: &str) -> Result<Self, toml::de::Error> {
        toml::from_str(text)
    }

    /// Checks the values and how they relate to each other.
    fn check(&self) -> Result<(), String> {
        if self.node.id == 0 {
            return Err("node.id is 0; ids begin at 1".into());
        }

        // Only the profile `wan` computes its timeouts from the round trip.
        if self.raft.profile == Profile::Wan && self.raft.round_trip.0.is_zero() {
            return Err(
                "raft.profile = \"wan\" needs raft.round_trip: the round-trip time between the two nodes farthest apart"
                    .into(),
            );
        }
        if self.raft.profile != Profile::Wan && !self.raft.round_trip.0.is_zero() {
            return Err(
                "raft.round_trip has no effect without raft.profile = \"wan\"; remove it or set the profile"
                    .into(),
            );
        }

        if let Some(memory) = self.node.memory.filter(|memory| memory.0 < MEMORY_MIN.0) {
            return Err(format!(
                "node.memory is {memory}; it must be at least {MEMORY_MIN}, and a desk needs 1GiB"
            ));
        }

        if self.raft.snapshot_entries == 0 {
            return Err("raft.snapshot_entries is 0; it must be at least 1 (default 50000)".into());
        }
        if self.raft.snapshot_bytes.0 < SNAPSHOT_MIN.0 {
            return Err(format!(
                "raft.snapshot_bytes is {}; it must be at least {SNAPSHOT_MIN}, or a busy node takes snapshots all the time",
                self.raft.snapshot_bytes
            ));
        }

        // Redis allows the same characters: with any other, clients could not ask for the master.
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        if self.sentinel.master.is_empty() || !self.sentinel.master.chars().all(is_allowed) {
            return Err(format!(
                "sentinel.master is {:?}; it may contain only letters, digits and \".-_\"",
                self.sentinel.master
            ));
        }

        if self.log.segment.0 < SEGMENT_MIN.0 {
            return Err(format!(
                "log.segment is {}; it must be at least {SEGMENT_MIN}, so that every log entry fits",
                self.log.segment
            ));
        }
        if self.log.retain.0 / 2 < self.log.segment.0 {
            return Err("log.retain must be at least twice log.segment".into());
        }

        if !redis::knows_events(&self.redis.notify_keyspace_events) {
            return Err(
                "redis.notify_keyspace_events has an unknown letter; allowed are Ag$lshzxeKEtmdn".into()
            );
        }
        if let Some(filter) = &self.node.log {
            crate::logging::check(filter).map_err(|why| format!("node.log = {filter:?}: {why}"))?;
        }
        if self.node.data.starts_with("~") {
            return Err(format!(
                "node.data = {:?}: \"~\" is not expanded; write the whole path",
                self.node.data
            ));
        }

        // The sections that have a file of their own.
        self.first_users()?;
        exchange::check(&self.venues, &self.accounts)?;
        bridge::check(&self.bridges, &self.venues, &self.accounts)?;
        notify::check(&self.notify)?;
        self.tls.check()?;
        self.telemetry.check()?;
        self.check_addresses()
    }

    /// Returns the `HOST:PORT` on which a listener binds.
    pub fn listen(&self, listener: Listener) -> String {
        let default = || match listener {
            Listener::Sentinel => default_sentinel_address(&self.listen(Listener::Redis)),
            _ => format!("127.0.0.1:{}", listener.default_port()),
        };
        listener.of(&self.listen).cloned().unwrap_or_else(default)
    }

    /// Returns the `HOST:PORT` at which others reach a listener: by default the one on which it binds.
    pub fn advertise(&self, listener: Listener) -> String {
        let default = || match listener {
            // A Sentinel that follows the Redis listener's host also follows its advertised host.
            Listener::Sentinel if self.listen.sentinel.is_none() => {
                default_sentinel_address(&self.advertise(Listener::Redis))
            }
            _ => self.listen(listener),
        };
        listener.of(&self.advertise).cloned().unwrap_or_else(default)
    }

    /// Whether all listeners are on loopback, so that only this machine can connect.
    pub fn is_on_loopback(&self) -> bool {
        Listener::ALL
            .into_iter()
            .all(|listener| host_ip(&self.listen(listener)).is_some_and(|ip| ip.is_loopback()))
    }

    pub fn name(&self) -> String {
        self.node.name.clone().unwrap_or_else(|| format!("node{}", self.node.id))
    }

    /// Returns the name and the advertised addresses of this node.
    pub fn contact(&self) -> Contact {
        Contact {
            name: self.name(),
            peer: self.advertise(Listener::Peer),
            api: self.advertise(Listener::Api),
            redis: self.advertise(Listener::Redis),
            sentinel: self.advertise(Listener::Sentinel),
            http: self.advertise(Listener::Http),
        }
    }

    pub fn timeouts(&self) -> Timeouts {
        match self.raft.profile {
            Profile::Lan => Timeouts::LAN,
            Profile::Robust => Timeouts::ROBUST,
            Profile::Wan => Timeouts::wan(self.raft.round_trip.0),
        }
    }
}

/// Returns the host of HOST:PORT, without the brackets of IPv6.
pub fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// Resolves the host of HOST:PORT. Returns none if its name is unknown.
pub fn host_ip(address: &str) -> Option<IpAddr> {
    address.to_socket_addrs().ok()?.next().map(|address| address.ip())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEAST: &str = "[node]\nid = 1\ndata = \"/tmp/x\"\n";

    fn refused(more: &str) -> String {
        Config::parse(&format!("{LEAST}{more}")).expect_err("refused")
    }

    #[test]
    fn defaults_are_documented_loopback_ports() {
        let config = Config::parse(LEAST).unwrap();
        assert_eq!(config.listen(Listener::Api), "127.0.0.1:7101");
        assert_eq!(config.contact().redis, "127.0.0.1:6379");
        assert_eq!(config.contact().sentinel, "127.0.0.1:26379");
        assert_eq!(config.sentinel.master, "mymaster");
        assert_eq!(config.name(), "node1");
        assert_eq!(config.timeouts(), Timeouts::LAN);
    }

    #[test]
    fn huge_segment_is_refused() {
        assert!(refused("[log]\nsegment = \"9000000TiB\"").contains("log.segment"));
    }

    #[test]
    fn sentinel_defaults_to_redis_host() {
        let contact = |more: &str| {
            Config::parse(&format!("{LEAST}insecure = true\n{more}")).map(|config| config.contact())
        };
        assert_eq!(contact("[listen]\nredis = \"10.0.0.1:7\"").unwrap().sentinel, "10.0.0.1:26379");
        let behind = "[listen]\nredis = \"0.0.0.0:7\"\n[advertise]\nredis = \"10.0.0.9:8\"";
        assert_eq!(contact(behind).unwrap().sentinel, "10.0.0.9:26379");
        let elsewhere = "[listen]\nredis = \"10.0.0.1:7\"\nsentinel = \"10.0.0.2:9\"";
        assert_eq!(contact(elsewhere).unwrap().sentinel, "10.0.0.2:9");
        let lost = "[listen]\nredis = \"10.0.0.1:7\"\nsentinel = \"127.0.0.1:26379\"";
        assert!(contact(lost).unwrap_err().contains("advertise.sentinel"));
        let advertised = format!("{lost}\n[advertise]\nsentinel = \"10.0.0.1:26379\"");
        assert_eq!(contact(&advertised).unwrap().sentinel, "10.0.0.1:26379");
        let closed = format!("{lost}\n[advertise]\nsentinel = \"127.0.0.1:26379\"");
        assert_eq!(contact(&closed).unwrap().sentinel, "127.0.0.1:26379");
    }

    #[test]
    fn errors_name_the_setting() {
        assert!(refused("datta = 1").contains("datta"));
        assert!(refused("[log]\nsegment = \"64Mb\"").contains("64MiB"));
        assert!(refused("[raft]\nprofile = \"wan\"").contains("round_trip"));
        assert!(refused("[raft]\nprofile = \"fast\"").contains("fast"));
        assert!(refused("[listen]\napi = \"7101\"").contains("listen.api"));
        assert!(refused("[listen]\napi = \"127.0.0.1:7102\"").contains("is the port of listen.api"));
        assert!(
            refused("[listen]\napi = \"no-such-host.invalid:1\"")
                .contains("does not resolve on this machine")
        );
        assert!(refused("[advertise]\npeer = \"desk.example\"").contains("advertise.peer"));
        let in_home = Config::parse("[node]\nid = 1\ndata = \"~/tenure\"").unwrap_err();
        assert!(in_home.contains("whole path"), "{in_home}");
        assert!(refused("[sentinel]\nmaster = \"my master\"").contains("sentinel.master"));
        assert!(refused("[listen]\nsentinel = \"10.0.0.1:26379\"").contains("sentinel.password_file"));
        assert!(refused("[listen]\napi = \"0.0.0.0:7101\"").contains("advertise.api"));
        let open = refused("[listen]\napi = \"0.0.0.0:7101\"\n[advertise]\napi = \"10.0.0.1:7101\"");
        assert!(open.contains("insecure"), "{open}");
        assert!(Config::parse("[node]\nid = 0\ndata = \"x\"").unwrap_err().contains("node.id"));
    }

    #[test]
    fn size_units_are_binary() {
        assert_eq!("64MiB".parse(), Ok(Size(64 << 20)));
        assert_eq!("7".parse(), Ok(Size(7)));
        assert!("99999999999999GiB".parse::<Size>().is_err());
        assert!("MiB".parse::<Size>().is_err());
    }
}
