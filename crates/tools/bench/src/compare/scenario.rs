//! Scenarios of the comparison, and the figures that they yield.

use anyhow::{Result, ensure};

use super::system::System;

/// Distance of the simulated exchange in the scenario `order`.
pub(super) const ROUND_TRIP_MS: u32 = 80;

pub(super) struct Scenario {
    pub(super) name: String,
    pub(super) label: String,
    pub(super) kind: Kind,
    /// Figures of the first table and of the plot. The main page has only the first.
    pub(super) headlines: Vec<Metric>,
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Load(Load),
    Kill,
    Freeze,
    /// The leader of a desk is killed while no order is unknown.
    Order,
    Idle,
}

#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) operation: Operation,
    /// Number of clients; each has one request in flight.
    pub(super) clients: usize,
    pub(super) connections: usize,
    pub(super) setting: Setting,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// Write that is durable on a majority before it is answered.
    Write,
    /// Linearizable read.
    Read,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setting {
    /// gRPC clients at the leader.
    Leader,
    /// gRPC clients at all nodes.
    Spread,
    /// gRPC clients at the leader, while one follower is slow.
    SlowFollower,
    /// Redis clients at the leader.
    Redis,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Metric {
    PerSecond,
    Median,
    P99,
    /// CPU time of one operation on all nodes.
    Cpu,
    /// The clients' part of the CPU time of clients and nodes together.
    ClientShare,
    Failover,
    FailoverWorst,
    Order,
    /// Time from the first write to the first order.
    OrderDelay,
    IdleCpu,
    IdleDisk,
}

/// Returns the scenarios with one of these names, or with one of these parts in their name; all for no parts.
pub(super) fn select(parts: &[String]) -> Result<Vec<Scenario>> {
    let mut scenarios = all();

    // A full name selects only itself. Any other part must match whole words between hyphens.
    let is_name = |part: &String| all().iter().any(|scenario| scenario.name == *part);
    let is_in = |part: &String, scenario: &Scenario| {
        if is_name(part) {
            scenario.name == *part
        } else {
            format!("-{}-", scenario.name).contains(&format!("-{part}-"))
        }
    };

    for part in parts {
        let is_known = scenarios.iter().any(|scenario| is_in(part, scenario));
        ensure!(is_known, "unknown scenario {part:?}; use one of these, or a part of one: {}", names());
    }
    scenarios.retain(|scenario| parts.is_empty() || parts.iter().any(|part| is_in(part, scenario)));
    Ok(scenarios)
}

pub(super) fn names() -> String {
    Vec::from_iter(all().into_iter().map(|scenario| scenario.name)).join(", ")
}

fn all() -> Vec<Scenario> {
    use Metric::*;
    use Operation::{Read, Write};
    use Setting::*;

    vec![
        scenario("kill", "`kill -9`", Kind::Kill, &[Failover, FailoverWorst]),
        scenario("freeze", "frozen leader", Kind::Freeze, &[Failover]),
        scenario("order", "`kill -9` at a desk", Kind::Order, &[Order, Failover, OrderDelay]),
        load(Write, 1, 1, Leader, &[Median, Cpu]),
        // A well-written client uses few connections; many small programs use many.
        load(Write, 64, 4, Leader, &[PerSecond]),
        load(Write, 64, 64, Leader, &[PerSecond]),
        load(Write, 256, 4, Leader, &[PerSecond]),
        load(Write, 256, 64, Leader, &[PerSecond]),
        load(Read, 1, 1, Leader, &[]),
        load(Read, 64, 4, Leader, &[PerSecond]),
        load(Read, 256, 4, Leader, &[PerSecond]),
        load(Write, 64, 64, Spread, &[]),
        load(Read, 64, 64, Spread, &[]),
        load(Write, 1, 1, SlowFollower, &[]),
        load(Write, 64, 4, SlowFollower, &[]),
        load(Read, 1, 1, SlowFollower, &[]),
        load(Write, 1, 1, Redis, &[]),
        load(Write, 64, 64, Redis, &[]),
        load(Read, 1, 1, Redis, &[]),
        load(Read, 64, 64, Redis, &[]),
        scenario("idle", "idle, one lease", Kind::Idle, &[IdleCpu, IdleDisk]),
    ]
}

fn scenario(name: &str, label: &str, kind: Kind, headlines: &[Metric]) -> Scenario {
    Scenario { name: name.into(), label: label.into(), kind, headlines: headlines.into() }
}

/// Returns a load with a name such as `write-64-4`: 64 clients on 4 connections.
fn load(
    operation: Operation,
    clients: usize,
    connections: usize,
    setting: Setting,
    headlines: &[Metric],
) -> Scenario {
    let (verb, noun) = match (operation, setting) {
        (Operation::Write, Setting::Redis) => ("set", "`SET`"),
        (Operation::Read, Setting::Redis) => ("get", "`GET`"),
        (Operation::Write, _) => ("write", "writes"),
        (Operation::Read, _) => ("read", "reads"),
    };
    let (suffix, remark) = match setting {
        Setting::Leader | Setting::Redis => ("", ""),
        Setting::Spread => ("-spread", ", at all nodes"),
        Setting::SlowFollower => ("-slow", ", slow follower"),
    };
    let label = match clients {
        1 => format!("{noun}, 1 client{remark}"),
        _ => format!("{noun}, {clients} clients on {connections} connections{remark}"),
    };
    let kind = Kind::Load(Load { operation, clients, connections, setting });
    scenario(&format!("{verb}-{clients}-{connections}{suffix}"), &label, kind, headlines)
}

impl Scenario {
    pub(super) fn runs_on(&self, system: System) -> bool {
        let is_redis = matches!(self.kind, Kind::Load(Load { setting: Setting::Redis, .. }));
        match system {
            System::Tenure | System::Other => true,
            System::Etcd | System::EtcdCurrent => !is_redis && !matches!(self.kind, Kind::Order),
            System::Redis => is_redis,
            System::Floor => matches!(self.kind, Kind::Load(Load { setting: Setting::Leader, .. })),
        }
    }
}

impl Metric {
    /// Returns the name with the unit.
    pub(super) fn label(self) -> &'static str {
        match self {
            Self::PerSecond => "operations a second",
            Self::Median => "median latency, µs",
            Self::P99 => "99th percentile, µs",
            Self::Cpu => "CPU time of all nodes, µs",
            Self::ClientShare => "the clients' share of all CPU time, %",
            Self::Failover => "next write, median, ms",
            Self::FailoverWorst => "next write, worst, ms",
            Self::Order => "next order at the exchange, median, ms",
            Self::OrderDelay => "from that write to that order, median, ms",
            Self::IdleCpu => "all nodes, % of a core",
            Self::IdleDisk => "disk writes of a node, GB a day",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(part: &str) -> Result<Vec<String>> {
        Ok(select(&[part.into()])?.into_iter().map(|scenario| scenario.name).collect())
    }

    #[test]
    fn parts_of_names_select_groups() {
        assert_eq!(selected("read-1").unwrap(), ["read-1-1", "read-1-1-slow"]);
        assert_eq!(selected("read-1-1").unwrap(), ["read-1-1"]);
        assert_eq!(selected("spread").unwrap(), ["write-64-64-spread", "read-64-64-spread"]);
        assert!(selected("write-6").is_err());
    }
}
