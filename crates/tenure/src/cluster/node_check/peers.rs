//! Tries every listener of the nodes at the endpoints, and compares their clocks, ids, versions and
//! passwords.
//!
//! It is meant for each machine before `tenure init`: the nodes run and answer, but belong to no cluster yet.
//! It works on a running cluster too, and changes nothing. The gRPC listener of a node names the addresses of
//! the others.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use cli_common::failure::Failure;
use consensus::limits::CLOCK_DIFFERENCE_MAX_MS;
use futures_util::future::join_all;
use node::config::{Config, Listener, host_ip};
use node::security::Security;
use tenure_client::{Channel, Client, ConnectOptions};
use text::unix_ms;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{sleep, timeout};
use tonic::Status;
use wire::peer::DescribeReadinessRequest;
use wire::peer::peer_service_client::PeerServiceClient;
use wire::v1;

use super::{CheckResult, Level};

/// Time for an answer, connection included.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between two requests while the clock of a node is read. It limits the accuracy.
const CLOCK_PAUSE: Duration = Duration::from_millis(10);

/// A node that answered on its gRPC listener.
struct Peer {
    /// The endpoint at which it answered.
    endpoint: String,
    member: v1::Member,
    version: String,
    cluster_id: String,
    enforces_rights: bool,
}

/// Rejects endpoints that cannot be those of this node's cluster.
pub(super) fn check_endpoints(config: &Config, endpoints: &[String]) -> Result<(), Failure> {
    let is_local = |address: &String| host_ip(address).is_some_and(|ip| ip.is_loopback());
    // The default endpoints are those of `tenure dev`, on loopback, which a production node cannot mean.
    if !config.is_on_loopback() && endpoints.iter().all(is_local) {
        let message = format!(
            "--peers needs the gRPC addresses of all nodes, and the endpoints are {}",
            endpoints.join(",")
        );
        let mut failure = Failure::usage(message);
        failure.next = "export TENURE_ENDPOINTS=HOST:7101,HOST:7101,HOST:7101, as for `tenure init`".into();
        return Err(failure);
    }
    Ok(())
}

/// Checks all nodes at the same time. The results are in the order of the endpoints.
pub(super) async fn check(
    config: &Config,
    security: Security,
    login: &ConnectOptions,
    endpoints: &[String],
) -> Vec<CheckResult> {
    let checked =
        join_all(endpoints.iter().map(|endpoint| check_node(config, &security, login, endpoint))).await;

    let mut results = Vec::new();
    let mut peers = Vec::new();
    for (found, peer) in checked {
        results.extend(found);
        peers.extend(peer);
    }
    results.extend(compare(config, &peers));
    results
}

/// Checks every listener and the clock of one node. Also returns its identity, if its endpoint answered.
async fn check_node(
    config: &Config,
    security: &Security,
    login: &ConnectOptions,
    endpoint: &str,
) -> (Vec<CheckResult>, Option<Peer>) {
    let peer = match identify(security, login, endpoint).await {
        Ok(peer) => peer,
        Err(why) if why.kind() == io::ErrorKind::PermissionDenied => {
            let next = "pass --token-file, or set TENURE_TOKEN; before `tenure init` only the token of a first admin logs in";
            return (vec![CheckResult::new(endpoint, "api", Level::Critical, why.to_string(), next)], None);
        }
        Err(why) => return (vec![unreachable(endpoint, Listener::Api, endpoint, &why)], None),
    };
    let name = &peer.member.name;
    let identity = format!("{endpoint} is node {}, version {}", peer.member.id, peer.version);
    let mut results = vec![CheckResult::ok(name, "node", identity)];

    // Try the addresses that the node advertises: peers and clients will use those, and not the endpoint.
    let v1::Member { api, peer: peers, redis, sentinel, http, .. } = &peer.member;
    // The last argument of `try_redis` is whether the listener should ask for a password.
    let (by_api, by_peers, tls_error, by_redis, by_sentinel, clock) = tokio::join!(
        identify(security, login, api),
        try_peers(security, peer.member.id, peers),
        find_tls_error(security, peer.member.id, peers),
        try_redis(
            security,
            Listener::Redis,
            redis,
            config.redis.password_file.is_some() || peer.enforces_rights
        ),
        try_redis(security, Listener::Sentinel, sentinel, config.sentinel.password_file.is_some()),
        measure_clock(security, http),
    );

    // Reading the clock was also the test of the HTTP listener.
    let by_http = clock.as_ref().map(drop).map_err(copy);
    for (listener, address, result) in [
        (Listener::Api, api, by_api.map(drop)),
        (Listener::Peer, peers, by_peers),
        (Listener::Redis, redis, by_redis),
        (Listener::Sentinel, sentinel, by_sentinel),
        (Listener::Http, http, by_http),
    ] {
        results.push(match result {
            // An answer from such an address proves nothing: it came from this machine.
            _ if leads_here(address, endpoint) => {
                let message = format!("{address} is the address of this machine, not of that node");
                let next = format!(
                    "set advertise.{} in its config file to an address that others reach",
                    listener.name()
                );
                CheckResult::new(name, listener.name(), Level::Critical, message, next)
            }
            Ok(()) => match tls_error.as_ref().filter(|_| listener == Listener::Peer) {
                None => CheckResult::ok(name, listener.name(), address.as_str()),
                Some(why) => {
                    let message = format!("{address}: connected without TLS, because TLS fails: {why}");
                    let next = "correct [tls] in the config files of both nodes before you require TLS";
                    CheckResult::new(name, listener.name(), Level::Warning, message, next)
                }
            },
            Err(why) => unreachable(name, listener, address, &why),
        });
    }
    results.extend(clock.ok().map(|ahead_ms| compare_clock(name, ahead_ms)));
    (results, Some(peer))
}

/// Returns a gRPC channel to a listener. The id `node` is used only for connections between nodes.
fn channel(
    security: &Security,
    login: ConnectOptions,
    listener: Listener,
    node: u64,
    address: &str,
) -> io::Result<Channel> {
    let security = security.clone();
    let options = login.with_connector(move |to| {
        let security = security.clone();
        async move { security.connect(listener, node, &to).await }
    });
    let client = Client::new([address], options).map_err(io::Error::other)?;
    Ok(client.channels().next().expect("the client has one endpoint").1.clone())
}

/// Asks a node for its addresses, its version and its cluster, and whether it enforces permissions.
async fn identify(security: &Security, login: &ConnectOptions, address: &str) -> io::Result<Peer> {
    let channel = channel(security, login.clone(), Listener::Api, 0, address)?;
    let (mut cluster, mut access) = (Client::cluster(channel.clone()), Client::access(channel));
    let (status, caller) = in_time(async {
        let status =
            cluster.status(v1::StatusRequest { quorum_wait_ms: 0 }).await.map_err(connection_error)?;
        Ok((status, access.who_am_i(v1::WhoAmIRequest {}).await))
    })
    .await?;

    let v1::StatusResponse { header, node, .. } = status.into_inner();
    let node = node.unwrap_or_default();
    Ok(Peer {
        endpoint: address.into(),
        member: node.member.unwrap_or_default(),
        version: node.version,
        cluster_id: header.unwrap_or_default().cluster_id,
        enforces_rights: caller.is_ok_and(|caller| caller.get_ref().enforced),
    })
}

/// Sends an incomplete request to a listener for peers. Its refusal shows that a node listens there.
async fn try_peers(security: &Security, node: u64, address: &str) -> io::Result<()> {
    let channel = channel(security, ConnectOptions::default(), Listener::Peer, node, address)?;
    let request = DescribeReadinessRequest::default();
    let mut client = PeerServiceClient::new(channel);
    in_time(async {
        match client.describe_readiness(request).await {
            // A status with a source comes from the transport. One without it is the node's answer.
            Err(status) if std::error::Error::source(&status).is_some() => Err(connection_error(status)),
            _ => Ok(()),
        }
    })
    .await
}

/// Returns why this node would connect to another one without TLS, if its file makes TLS optional.
async fn find_tls_error(security: &Security, node: u64, address: &str) -> Option<io::Error> {
    try_peers(&security.with_secured_peers()?, node, address).await.err()
}

/// Sends PING. Fails with [`io::ErrorKind::PermissionDenied`] if the node asks for a password and this one
/// does not, or the reverse: clients use one password for all nodes.
async fn try_redis(
    security: &Security,
    listener: Listener,
    address: &str,
    has_password: bool,
) -> io::Result<()> {
    let line = in_time(async {
        let mut stream = BufReader::new(security.connect(listener, 0, address).await?);
        stream.write_all(b"PING\r\n").await?;
        let mut line = String::new();
        stream.read_line(&mut line).await?;
        Ok(line)
    });
    let line = line.await?;
    if !line.starts_with(['+', '-']) {
        return Err(io::Error::other(format!(
            "it answers {line:?} to PING, which is not the Redis protocol"
        )));
    }

    let differs = |text| Err(io::Error::new(io::ErrorKind::PermissionDenied, text));
    let asks_for_password = line.starts_with("-NOAUTH");
    match (asks_for_password, has_password) {
        (true, false) => differs("it asks for a password, and this machine's config file sets none"),
        (false, true) => differs("it asks for no password, and this machine's config file sets one"),
        _ => Ok(()),
    }
}

/// Reads the clock of a node, and a second time if it differs: a stall of either process looks like a clock
/// that is behind.
async fn measure_clock(security: &Security, address: &str) -> io::Result<i64> {
    match read_clock(security, address).await? {
        ahead_ms if ahead_ms.unsigned_abs() > CLOCK_DIFFERENCE_MAX_MS => read_clock(security, address).await,
        ahead_ms => Ok(ahead_ms),
    }
}

/// Returns how many milliseconds the clock of a node is ahead of this machine's. The header `date` has
/// only whole seconds, so this polls until it changes: at that moment the node's clock is at a full second.
async fn read_clock(security: &Security, address: &str) -> io::Result<i64> {
    in_time(async {
        let mut stream = BufReader::new(security.connect(Listener::Http, 0, address).await?);
        let first = read_date(&mut stream, address).await?;
        loop {
            sleep(CLOCK_PAUSE).await;
            let date = read_date(&mut stream, address).await?;
            if date != first {
                return Ok(unix_ms(date) - unix_ms(SystemTime::now()));
            }
        }
    })
    .await
}

/// Sends a request on an open connection, and returns the header `date` of the answer.
async fn read_date(stream: &mut BufReader<tls::Stream>, address: &str) -> io::Result<SystemTime> {
    // The answer to HEAD has no body.
    stream.write_all(format!("HEAD /livez HTTP/1.1\r\nhost: {address}\r\n\r\n").as_bytes()).await?;
    let mut date = None;
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let Some((name, value)) = line.split_once(':') else {
            // The status line has no colon, and the empty line ends the answer.
            if !line.trim_end().is_empty() {
                continue;
            }
            return date.ok_or_else(|| io::Error::other("its answer has no date: is it a node?"));
        };
        if name.eq_ignore_ascii_case("date") {
            date = httpdate::parse_http_date(value.trim()).ok();
        }
    }
}

fn compare_clock(name: &str, ahead_ms: i64) -> CheckResult {
    let direction = if ahead_ms < 0 { "behind" } else { "ahead of" };
    let message = format!("{} ms {direction} this machine", ahead_ms.abs());
    if ahead_ms.unsigned_abs() <= CLOCK_DIFFERENCE_MAX_MS {
        return CheckResult::ok(name, "clock", message);
    }
    let next = "check the time service (NTP) of both machines";
    CheckResult::new(name, "clock", Level::Critical, message, next)
}

/// Finds what is wrong only in comparison: ids that occur twice, and nodes of different clusters or versions.
fn compare(config: &Config, peers: &[Peer]) -> Vec<CheckResult> {
    let mut results = Vec::new();

    // An id belongs to the first node that has it, beginning with this one. Nodes differ by gRPC address.
    let own = (config.node.id, (config.name(), config.advertise(Listener::Api)));
    let mut owners = BTreeMap::from([own]);
    for Peer { member, endpoint, .. } in peers {
        let (other, api) =
            owners.entry(member.id).or_insert_with(|| (member.name.clone(), member.api.clone()));
        if *api != member.api {
            let message = format!("node.id = {} is also that of {other} ({api})", member.id);
            results.push(CheckResult::new(
                endpoint,
                "id",
                Level::Critical,
                message,
                "give each node an id of its own",
            ));
        }
    }

    // A node has no cluster id before `tenure init`. All that have one must agree with the first.
    let first_initialised = peers.iter().find(|peer| !peer.cluster_id.is_empty());
    for peer in peers {
        let name = &peer.member.name;
        if let Some(other) = first_initialised
            .filter(|other| !peer.cluster_id.is_empty() && other.cluster_id != peer.cluster_id)
        {
            let message = format!(
                "it belongs to cluster {}, and {} to {}",
                peer.cluster_id, other.member.name, other.cluster_id
            );
            let next = "start the wrong one with an empty data directory";
            results.push(CheckResult::new(name, "cluster", Level::Critical, message, next));
        }
        if peer.version != env!("CARGO_PKG_VERSION") {
            let message =
                format!("it runs version {}, this program is {}", peer.version, env!("CARGO_PKG_VERSION"));
            results.push(CheckResult::new(
                name,
                "version",
                Level::Warning,
                message,
                "install the same version",
            ));
        }
    }
    results
}

/// Returns the result for a listener that failed, with the likely fix for this kind of error.
fn unreachable(node: &str, listener: Listener, address: &str, why: &io::Error) -> CheckResult {
    let name = listener.name();
    let next = match why.kind() {
        io::ErrorKind::ConnectionRefused => {
            format!("start the node, or correct listen.{name} in its config file")
        }
        io::ErrorKind::PermissionDenied => "use the same password_file on all nodes".into(),
        io::ErrorKind::TimedOut => {
            format!("open the port in the firewall, or correct advertise.{name} in its config file")
        }
        _ => format!("correct advertise.{name} in its config file"),
    };
    let address = if address.is_empty() { "no address" } else { address };
    CheckResult::new(node, name, Level::Critical, format!("{address}: {why}"), next)
}

/// Whether a node advertises an address that leads to this machine, although it runs on another one.
fn leads_here(address: &str, endpoint: &str) -> bool {
    let is_loopback = |address| host_ip(address).is_some_and(|ip: IpAddr| ip.is_loopback());
    is_loopback(address) && !is_loopback(endpoint)
}

async fn in_time<T>(answer: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let late = |_| io::Error::new(io::ErrorKind::TimedOut, format!("no answer within {ANSWER_TIMEOUT:?}"));
    timeout(ANSWER_TIMEOUT, answer).await.map_err(late)?
}

/// Returns the error of the connection, which tonic wraps several times.
fn connection_error(status: Status) -> io::Error {
    let first: Option<&(dyn std::error::Error + 'static)> = std::error::Error::source(&status);
    let causes = std::iter::successors(first, |error| error.source());
    match causes.into_iter().find_map(|error| error.downcast_ref::<io::Error>()) {
        Some(error) => copy(error),
        None if api::reason_of(&status) == Some(api::Reason::LoginRequired) => {
            io::Error::new(io::ErrorKind::PermissionDenied, status.message())
        }
        None => io::Error::other(format!("it is not a node: {}", status.message())),
    }
}

/// Copies the kind and the text of an error, because `io::Error` is not `Clone`.
fn copy(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
