//! Operators of a simulation. One configures the desk and turns its switches on and off; the exchange's own
//! operator sets failures and fills resting orders.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use wire::v1;

use super::caller::Caller;
use super::configuration::configuration;
use super::convert::{ACCOUNT, VENUE, gateway};
use super::desk::commands::{self, KillSwitch};
use super::desk::reads;
use super::{Alive, SpotLoad, exchange, incidents, is_on, mass_cancel};
use crate::clients::Phase;
use crate::clock::now_ns;
use crate::judge::orders::record::{ActiveSwitches, CallOutcome, Subject, Switch, SwitchKind};
use crate::nodes::{Place, host};
use crate::plan::{Plan, SPARES};

/// Pause between two actions in milliseconds: short enough for some dozen switches a run, long enough that
/// most of it is traded.
const PAUSE_MS: std::ops::Range<u64> = 500..5000;

/// Time for which a switch stays on, in milliseconds.
const SWITCHED_MS: std::ops::Range<u64> = 100..1500;

/// Pause between two manual fills, in milliseconds.
const FILL_MS: std::ops::Range<u64> = 100..1000;

pub(super) struct Operator {
    load: Arc<SpotLoad>,
    caller: Caller,
    random: StdRng,
}

impl Operator {
    pub(super) fn new(load: Arc<SpotLoad>, mut random: StdRng) -> Self {
        let caller = load.caller(StdRng::seed_from_u64(random.random()));
        Self { load, caller, random }
    }

    pub(super) async fn work(mut self, mut phases: watch::Receiver<Phase>) {
        if !is_on(&mut phases).await {
            return;
        }
        let load = self.load.clone();
        let healed = Instant::now() + self.load.shared.plan.safety;

        // The traders start once the desk is configured, so the failures of the exchange are set first.
        while exchange::control("POST", "/faults", &faults(&self.load.shared.plan)).await.is_none() {}
        self.configure().await;

        let fills =
            fill_at_random(self.load.clone(), phases.clone(), StdRng::seed_from_u64(self.random.random()));
        let incidents = incidents::cause(&load, healed, StdRng::seed_from_u64(self.random.random()));
        tokio::join!(fills, incidents, async {
            while is_on(&mut phases).await {
                sleep(Duration::from_millis(self.random.random_range(PAUSE_MS))).await;
                match self.random.random_range(0..5) {
                    0 => self.check_configuration().await,
                    1 if load.plan.has_gateway => self.cancel_in_mass().await,
                    _ => self.switch_for_a_while().await,
                }
            }
        });
    }

    async fn configure(&mut self) {
        let apply = commands::apply(configuration(&self.load.plan), self.caller.request_id());
        self.caller.call_until_answered(apply).await;
        self.load.configured.send_replace(true);
    }

    /// Checks that the acknowledged configuration is shown, whatever has happened since.
    async fn check_configuration(&mut self) {
        let (node, got) = self.caller.call(reads::configuration()).await;
        if let CallOutcome::Answer { value, .. } = got {
            compare(&self.load, node, value);
        }
    }

    /// Blocks some orders for a while, and then allows them again.
    async fn switch_for_a_while(&mut self) {
        let what = *[
            SwitchKind::Kill,
            SwitchKind::Kill,
            SwitchKind::ReduceOnly,
            SwitchKind::CancelOnly,
            SwitchKind::Halted,
            SwitchKind::Breaker,
        ]
        .choose(&mut self.random)
        .expect("it is not empty");
        let subject = match what {
            SwitchKind::Breaker => Subject::Venue(VENUE.into()),
            _ => self.any_subject(),
        };
        self.switch(what, &subject, true).await;
        sleep(Duration::from_millis(self.random.random_range(SWITCHED_MS))).await;
        // Repeated until it is certain: a switch that stays on would prove nothing more.
        while !self.switch(what, &subject, false).await {}
    }

    /// Engages a kill switch that cancels orders, watches its progress for a while, and releases it.
    async fn cancel_in_mass(&mut self) {
        let subject = self.any_subject();
        let mut mass_cancel = mass_cancel::engage(&self.load, &mut self.caller, subject.clone()).await;
        mass_cancel::watch(&mut self.caller, &mut mass_cancel).await;

        while !self.switch(SwitchKind::Kill, &subject, false).await {}
        let mut record = self.load.record.lock();
        // The last recorded switch is the acknowledged release above: no other client sets switches during
        // the load.
        mass_cancel.released = record.switches.last().and_then(|release| release.got.answer().copied());
        record.mass_cancels.push(mass_cancel);
    }

    fn any_subject(&mut self) -> Subject {
        let subjects = [
            Subject::All,
            Subject::Venue(VENUE.into()),
            Subject::Account(ACCOUNT.into()),
            Subject::Account(gateway(&self.load.plan).into()),
            Subject::Strategy("s1".into()),
            Subject::Trader("trader1".into()),
            Subject::Symbol("BTCUSDT".into()),
        ];
        subjects.choose(&mut self.random).expect("it is not empty").clone()
    }

    /// Sets a switch. Returns whether it is known to be done.
    async fn switch(&mut self, what: SwitchKind, subject: &Subject, on: bool) -> bool {
        let invoked_ns = now_ns();
        let id = self.caller.request_id();
        let (_, got) =
            self.caller.call(async |channel| set(channel, what, subject, on, id.clone()).await).await;
        let is_known = got.answer().is_some();
        let switch = Switch { what, subject: subject.clone(), on, invoked_ns, got };
        tracing::debug!(?switch, "switched");
        self.load.record.lock().switches.push(switch);
        is_known
    }
}

/// Sets a switch and returns the serial of the command.
async fn set(
    channel: Channel,
    what: SwitchKind,
    subject: &Subject,
    on: bool,
    id: Vec<u8>,
) -> Result<tonic::Response<u64>, tonic::Status> {
    let subject = to_wire(subject);
    let header = match what {
        SwitchKind::Kill => {
            let action = if on { KillSwitch::Engage } else { KillSwitch::Release };
            commands::set_kill_switch(subject, action, id)(channel).await?.into_inner().header
        }
        SwitchKind::Breaker => commands::set_breaker(on, id)(channel).await?.into_inner().header,
        SwitchKind::ReduceOnly | SwitchKind::CancelOnly | SwitchKind::Halted => {
            let mode = match what {
                _ if !on => v1::TradingMode::Normal,
                SwitchKind::ReduceOnly => v1::TradingMode::ReduceOnly,
                SwitchKind::CancelOnly => v1::TradingMode::CancelOnly,
                _ => v1::TradingMode::Halted,
            };
            commands::set_mode(subject, mode, id)(channel).await?.into_inner().header
        }
    };
    Ok(tonic::Response::new(header.unwrap_or_default().serial))
}

/// Returns the switches that differ from their default.
pub(super) fn switched(response: v1::SwitchesResponse) -> ActiveSwitches {
    let v1::SwitchesResponse { kill_switches, modes, breakers, .. } = response;
    let subject = |switch: &v1::Switch| from_wire(switch.subject.clone().unwrap_or_default());
    let mode = |switch: &v1::Switch| match switch.mode() {
        v1::TradingMode::ReduceOnly => SwitchKind::ReduceOnly,
        v1::TradingMode::CancelOnly => SwitchKind::CancelOnly,
        _ => SwitchKind::Halted,
    };
    let kills = kill_switches.iter().map(|switch| (SwitchKind::Kill, subject(switch)));
    let modes = modes.iter().map(|switch| (mode(switch), subject(switch)));
    let breakers = breakers.iter().map(|switch| (SwitchKind::Breaker, subject(switch)));
    kills.chain(modes).chain(breakers).collect()
}

/// Records a difference between the shown configuration and the applied one.
pub(super) fn compare(load: &SpotLoad, node: u64, shown: v1::ShowResponse) {
    let applied = configuration(&load.plan);
    if shown.configuration.as_ref() != Some(&applied) {
        let found = format!("node {node} shows {:?}, but {applied:?} was applied", shown.configuration);
        load.record.lock().configured_otherwise.push(found);
    }
}

pub(super) fn to_wire(subject: &Subject) -> v1::Subject {
    let (scope, name) = match subject {
        Subject::All => (v1::Scope::All, ""),
        Subject::Venue(name) => (v1::Scope::Venue, name.as_str()),
        Subject::Account(name) => (v1::Scope::Account, name.as_str()),
        Subject::Strategy(name) => (v1::Scope::Strategy, name.as_str()),
        Subject::Trader(name) => (v1::Scope::Trader, name.as_str()),
        Subject::Symbol(name) => (v1::Scope::Symbol, name.as_str()),
    };
    v1::Subject { scope: scope.into(), name: name.to_owned() }
}

fn from_wire(subject: v1::Subject) -> Subject {
    match subject.scope() {
        v1::Scope::Venue => Subject::Venue(subject.name),
        v1::Scope::Account => Subject::Account(subject.name),
        v1::Scope::Strategy => Subject::Strategy(subject.name),
        v1::Scope::Trader => Subject::Trader(subject.name),
        v1::Scope::Symbol => Subject::Symbol(subject.name),
        v1::Scope::All | v1::Scope::Unspecified => Subject::All,
    }
}

const OCO: &str = "/api/v3/orderList/oco";

/// Returns the failures of the exchange: lost requests and lost answers.
fn faults(plan: &Plan) -> String {
    let fault = |method: &str, chance: &str, act: serde_json::Value| {
        json!({
            "on": "request", "match": {"method": method, "path": "/api/v3/order"}, "count": null, "chance": chance,
            "do": act,
        })
    };
    let faults = [
        fault("POST", "0.04", json!("drop_request")),
        fault("POST", "0.05", json!("drop_response")),
        fault("POST", "0.02", json!({"cut_body": {"after_bytes": 20}})),
        fault("POST", "0.02", json!({"answer": {"executed": true, "status": 502}})),
        fault("DELETE", "0.05", json!("drop_request")),
        fault("DELETE", "0.05", json!("drop_response")),
        fault("GET", "0.05", json!("drop_response")),
    ];
    let of_nodes = (1..=plan.nodes + SPARES).filter(|_| plan.has_gateway()).flat_map(faults_of_node);
    let faults: Vec<_> = faults.into_iter().chain(of_nodes).collect();
    json!({ "faults": faults }).to_string()
}

/// Returns failures of a node's new orders: they are executed after the answer, or get no answer. Traders are
/// spared, because they query an order only once.
fn faults_of_node(place: Place) -> Vec<serde_json::Value> {
    let fault = |path: &str, chance: &str, act: serde_json::Value| {
        let matched = json!({"method": "POST", "path": path, "address": host(place)});
        json!({"on": "request", "match": matched, "count": null, "chance": chance, "do": act})
    };

    // The lost requests and answers of single orders are the same for nodes and traders.
    let mut faults =
        vec![fault(OCO, "0.08", json!("drop_request")), fault(OCO, "0.08", json!("drop_response"))];
    for path in ["/api/v3/order", OCO] {
        faults.extend([
            fault(
                path,
                "0.05",
                json!({"engine_delay": {"ms": 9_000, "answer": {"signal": "backend_timeout"}}}),
            ),
            fault(path, "0.03", json!({"hang": {"ms": 12_000, "executed": true}})),
            fault(path, "0.03", json!({"delay": {"after_ms": 3_000}})),
            fault(path, "0.02", json!("close")),
        ]);
    }
    faults
}

/// Fills resting orders at random, as other participants of the market would.
async fn fill_at_random(load: Arc<SpotLoad>, mut phases: watch::Receiver<Phase>, mut random: StdRng) {
    while is_on(&mut phases).await {
        sleep(Duration::from_millis(random.random_range(FILL_MS))).await;
        // `sent` has the orders that the elected node sends, and `alive` those that traders have sent
        // themselves.
        let (orders, account) = match load.plan.has_gateway && random.random() {
            true => (&load.sent, gateway(&load.plan)),
            false => (&load.alive, ACCOUNT),
        };
        let Some(alive) = orders.lock().choose(&mut random).cloned() else { continue };

        let Alive { symbol, client_order_id, .. } = alive;
        let mut fill = json!({"account": account, "symbol": symbol, "client_order_id": client_order_id});
        if random.random() {
            fill["quantity"] = json!("0.001");
        }
        // The order may be filled by now.
        exchange::control("POST", "/fill", &fill.to_string()).await;
    }
}
