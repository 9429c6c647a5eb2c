//! The faults: how each is injected and ended, and which problems name its cause.

use std::time::Duration;

use anyhow::Result;
use serde_json::{Value, json};
use tests::desk::Desk;
use tests::desk::orders::{Orders, asset};
use tests::links::Flow::{Delayed, Free, Held};
use tests::node::NodeFile;
use tests::process::Frozen;
use tests::rng::Rng;
use tests::stall;
use tokio::process::Child;

use super::DESK;

/// Longer than any fault lasts.
const HANG: Duration = Duration::from_secs(600);

/// Duration of a pause that the exchange demands.
const RETRY_AFTER_S: u32 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    SlowDisk,
    HungDisk,
    HungMajority,
    /// Look-ups take 2 s, and a node is killed.
    SlowNames,
    DelayedLinks,
    OneWayLinks,
    SilentLink,
    SilentNode,
    Pause,
    PauseOfAll,
    /// One node has a slow or a silent route to the exchange.
    SlowRoute,
    SilentRoute,
    SilentExchange,
    SlowExchange,
    Outage,
    Maintenance,
    RestrictedLocation,
    BlockedStream,
    ServerErrors,
    Throttling,
    Ban,
    OrderCount,
    LateOrders,
    Halt,
    ReadOnlyKey,
    RevokedKey,
}

/// A fault that lasts.
#[derive(Default)]
pub(super) struct Injected {
    /// The node that it has hit, for the faults of one node.
    pub(super) place: &'static str,
    disks: Vec<Child>,
    pauses: Vec<Frozen>,
    killed: Option<NodeFile>,
    /// The request that ends it at the exchange.
    remedy: Option<(&'static str, Value)>,
    /// Errors that come again and again open the breaker for up to five minutes, unless an operator resets
    /// it.
    resets_breaker: bool,
}

impl Fault {
    pub(super) const ALL: [Self; 26] = [
        Self::SlowDisk,
        Self::HungDisk,
        Self::HungMajority,
        Self::SlowNames,
        Self::DelayedLinks,
        Self::OneWayLinks,
        Self::SilentLink,
        Self::SilentNode,
        Self::Pause,
        Self::PauseOfAll,
        Self::SlowRoute,
        Self::SilentRoute,
        Self::SilentExchange,
        Self::SlowExchange,
        Self::Outage,
        Self::Maintenance,
        Self::RestrictedLocation,
        Self::BlockedStream,
        Self::ServerErrors,
        Self::Throttling,
        Self::Ban,
        Self::OrderCount,
        Self::LateOrders,
        Self::Halt,
        Self::ReadOnlyKey,
        Self::RevokedKey,
    ];

    /// Returns the problems that name this cause. A fault without any must not stop trading.
    pub(super) fn causes(self) -> &'static [&'static str] {
        match self {
            Self::SlowDisk | Self::DelayedLinks | Self::SlowRoute | Self::SlowExchange => &["leader_slow"],
            Self::HungDisk | Self::HungMajority => &["disk_hangs"],
            Self::SlowNames | Self::Pause => &["node_unreachable"],
            Self::OneWayLinks | Self::SilentLink | Self::SilentNode => {
                &["node_not_replicating", "node_not_serving"]
            }
            Self::SilentRoute => &["exchange_unreachable"],
            Self::SilentExchange | Self::Outage | Self::Maintenance | Self::RestrictedLocation => {
                &["exchange_down", "exchange_unreachable", "breaker_open"]
            }
            Self::ServerErrors | Self::Throttling | Self::Ban => &["breaker_open"],
            Self::OrderCount | Self::LateOrders | Self::ReadOnlyKey | Self::RevokedKey => &["account_closed"],
            Self::Halt => &["symbols_closed"],
            Self::PauseOfAll | Self::BlockedStream => &[],
        }
    }

    /// Injects the fault. One of a node hits the leader two times in three.
    pub(super) async fn inject(self, desk: &mut Desk, rng: &mut Rng) -> Result<Injected> {
        let hits_leader = !rng.one_in(3);
        let index = (desk.leader().await? + usize::from(!hits_leader)) % 3;
        let (node, next) = (&desk.nodes[index], &desk.nodes[(index + 1) % 3]);
        let (id, links) = (node.file.id, desk.links());

        let mut injected =
            Injected { place: if hits_leader { "the leader" } else { "a follower" }, ..Injected::default() };
        match self {
            Self::SlowDisk => {
                injected.disks.push(stall::all_durable_writes(node.pid()?, rng.millis(100, 600)).await?)
            }
            Self::HungDisk => injected.disks.push(stall::all_durable_writes(node.pid()?, HANG).await?),
            Self::HungMajority => {
                for node in [node, next] {
                    injected.disks.push(stall::all_durable_writes(node.pid()?, HANG).await?);
                }
            }
            Self::SlowNames => {
                links.slow_down_names()?;
                injected.killed = Some(desk.nodes.remove(index).kill().await?);
            }
            Self::DelayedLinks => {
                links.set_around(id, Delayed(rng.millis(20, 150)), Delayed(rng.millis(20, 150)))
            }
            Self::OneWayLinks if rng.one_in(2) => links.set_around(id, Held, Free),
            Self::OneWayLinks => links.set_around(id, Free, Held),
            Self::SilentLink => links.set_between(id, next.file.id, Held, Held),
            Self::SilentNode => links.set_around(id, Held, Held),
            Self::Pause => injected.pauses.push(node.freeze()?),
            Self::PauseOfAll => desk.pause_all(rng.millis(500, 4000)).await?,
            Self::SlowRoute => {
                links.set_to_exchange(id, Delayed(rng.millis(100, 700)), Delayed(rng.millis(100, 700)))
            }
            Self::SilentRoute => links.set_to_exchange(id, Held, Held),
            Self::SilentExchange => (1..=3).for_each(|id| links.set_to_exchange(id, Held, Held)),
            _ => return self.inject_at_exchange(desk).await,
        }
        Ok(injected)
    }

    /// Injects a fault through the control API of the simulated exchange.
    async fn inject_at_exchange(self, desk: &Desk) -> Result<Injected> {
        // The helpers below build a request: its path, the body that begins the fault, and the body that ends
        // it, if one is needed.
        let (account, symbol) = (&Orders::accounts(DESK)[0], format!("{}USDT", asset(0)));
        let block = |what| ("/firewall", json!({"block": what}), Some(json!({"block": "nothing"})));
        let key = |permission| json!({"account": account, "permission": permission});
        let round_trip = |ms: u32| json!({"round_trip_ms": ms});
        let answer_orders = |count: Option<u32>, answer: Value| {
            let orders = json!({"method": "POST", "path": "/api/v3/order"});
            let fault = json!({"on": "request", "match": orders, "count": count, "do": {"answer": answer}});
            ("/faults", json!({"faults": [fault]}), None)
        };
        let demand_pause = |signal| {
            answer_orders(
                Some(1),
                json!({"signal": signal, "executed": false, "retry_after_s": RETRY_AFTER_S}),
            )
        };

        let (path, fault, remedy) = match self {
            Self::SlowExchange => ("/settings", round_trip(900), Some(round_trip(DESK.round_trip_ms))),
            Self::Outage => block("connections"),
            Self::Maintenance => ("/maintenance", json!({"on": true}), Some(json!({"on": false}))),
            Self::RestrictedLocation => block("location"),
            Self::BlockedStream => block("websockets"),
            Self::ServerErrors => answer_orders(None, json!({"signal": "internal_error", "executed": false})),
            Self::LateOrders => answer_orders(None, json!({"signal": "bad_timestamp", "executed": false})),
            Self::Throttling => demand_pause("too_many_requests"),
            Self::Ban => demand_pause("banned"),
            Self::OrderCount => demand_pause("too_many_orders"),
            Self::Halt => {
                ("/halt", json!({"symbol": symbol}), Some(json!({"symbol": symbol, "status": "TRADING"})))
            }
            Self::ReadOnlyKey => ("/keys", key("read_only"), Some(key("trade"))),
            Self::RevokedKey => ("/keys", key("revoked"), Some(key("trade"))),
            _ => unreachable!("{self:?} is a fault of the cluster"),
        };

        desk.control(path, fault).await?;
        Ok(Injected {
            place: "the exchange",
            remedy: remedy.map(|body| (path, body)),
            resets_breaker: matches!(self, Self::ServerErrors | Self::Maintenance),
            ..Injected::default()
        })
    }
}

impl Injected {
    /// Ends the fault, and restarts a node that it has killed.
    pub(super) async fn heal(self, desk: &mut Desk) -> Result<()> {
        drop((self.disks, self.pauses));
        desk.links().heal()?;
        desk.disarm().await?;

        if let Some((path, body)) = self.remedy {
            desk.control(path, body).await?;
        }
        if self.resets_breaker {
            desk.cli().json(&["breaker", "reset", "sim", "--reason", "the exchange works again"]).await?;
        }
        if let Some(file) = self.killed {
            desk.nodes.push(file.start().await?);
        }
        Ok(())
    }
}
