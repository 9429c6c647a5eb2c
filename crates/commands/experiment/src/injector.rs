//! Begins and ends the faults of a plan. A fault that cannot take place is an error, so that no run passes
//! without it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use rustix::process::Signal;
use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::fault::{Action, Control};
use crate::observer::Observer;
use crate::party::{NODES, Party, Target};
use crate::plan::Plan;
use crate::testbed::Testbed;

/// Time that a fault waits for its target, such as for the end of an election. The other faults go on.
const ROLE_WITHIN: Duration = Duration::from_secs(15);

/// Timeout of a question to the nodes. A frozen one must not delay the other faults.
const ASK_WITHIN: Duration = Duration::from_millis(500);

pub(crate) struct Injector<'a> {
    plan: &'a Plan,
    observer: &'a Observer,
    /// The faults that have not begun, by number.
    pending: BTreeSet<usize>,
    /// The faults that have begun and not ended, by number.
    active: BTreeMap<usize, Active>,
}

struct Active {
    ends: Option<Instant>,
    /// The processes that it has killed or frozen.
    victims: Vec<Party>,
    /// The bots whose programs it has frozen. Their watchdogs can end them, and they can then start again.
    hung: Vec<Party>,
}

impl<'a> Injector<'a> {
    pub(crate) fn new(plan: &'a Plan, observer: &'a Observer) -> Self {
        Injector { plan, observer, pending: (0..plan.faults.len()).collect(), active: BTreeMap::new() }
    }

    /// Whether no fault is left to begin or to end.
    pub(crate) fn is_done(&self) -> bool {
        self.pending.is_empty() && self.active.values().all(|active| active.ends.is_none())
    }

    /// Whether a fault keeps this process dead or frozen.
    pub(crate) fn holds(&self, party: Party) -> bool {
        self.active.values().any(|active| active.victims.contains(&party))
    }

    /// Ends or begins one fault if it is due. Returns the line for the timeline. The times of faults count
    /// from `steady`, the start of the steady state.
    pub(crate) async fn step(&mut self, testbed: &mut Testbed, steady: Instant) -> Result<Option<String>> {
        let faults = &self.plan.faults;
        let now = Instant::now();

        let due = self.active.iter().find(|(_, active)| active.ends.is_some_and(|ends| ends <= now));
        if let Some(number) = due.map(|(number, _)| *number) {
            let action = &faults[number].action;
            let detail = self.end(testbed, number).await.with_context(|| action.to_string())?;
            return Ok(Some(format!("end of {action}{detail}")));
        }

        // A fault that still waits for its target does not delay the later ones.
        for number in self.pending.clone().into_iter().filter(|number| steady + faults[*number].at <= now) {
            let action = &faults[number].action;
            let may_wait = now < steady + faults[number].at + ROLE_WITHIN;
            if let Some(detail) =
                self.begin(testbed, number, may_wait).await.with_context(|| action.to_string())?
            {
                return Ok(Some(format!("{action}{detail}")));
            }
        }
        Ok(None)
    }

    /// Checks that the scripted faults without an end have taken place.
    pub(crate) async fn confirm(&self, testbed: &Testbed) -> Result<()> {
        for number in self.active.keys() {
            if let Action::Exchange(control) = &self.plan.faults[*number].action
                && control.is_script()
            {
                hits(testbed, *number)
                    .await
                    .with_context(|| format!("exchange /faults {}", control.body.0))?;
            }
        }
        Ok(())
    }

    /// Begins a fault, and returns the detail for the timeline. If its target is missing, returns `None`
    /// while `may_wait` is true, and fails after that.
    async fn begin(
        &mut self,
        testbed: &mut Testbed,
        number: usize,
        may_wait: bool,
    ) -> Result<Option<String>> {
        let fault = &self.plan.faults[number];
        let mut victims = Vec::new();
        let mut hung = Vec::new();

        let detail = match &fault.action {
            Action::Kill(target) | Action::Freeze(target) => {
                let Some([parties]) = self.resolve(testbed, [*target], may_wait).await? else {
                    return Ok(None);
                };
                victims.extend(parties.into_iter().filter(|party| testbed.is_running(*party)));
                if victims.is_empty() {
                    ensure!(may_wait, "it does not run after {ROLE_WITHIN:?}");
                    return Ok(None);
                }

                if matches!(fault.action, Action::Kill(_)) {
                    self.kill(testbed, &victims).await;
                } else {
                    victims.iter().for_each(|party| testbed.signal(*party, Signal::STOP));
                }
                format!(": {}", list(&victims))
            }
            Action::Hang(target) => {
                let Some([parties]) = self.resolve(testbed, [*target], may_wait).await? else {
                    return Ok(None);
                };
                hung.extend(parties.into_iter().filter(|party| testbed.hang(*party)));
                if hung.is_empty() {
                    ensure!(
                        may_wait,
                        "it runs no program under `tenure lease exec`; use `freeze` for such a bot"
                    );
                    return Ok(None);
                }
                format!(": {}", list(&hung))
            }
            Action::Link(ends, impairment) => {
                let Some([one, other]) = self.resolve(testbed, *ends, may_wait).await? else {
                    return Ok(None);
                };
                ensure!(one.len() > 1 || one != other, "both ends are {}", list(&one));
                let detail = format!(": {} | {}", list(&one), list(&other));
                testbed.network.impair(number, [one, other], *impairment);
                detail
            }
            Action::Exchange(control) => {
                self.observer.control(&control.path, named(control, number)).await?;
                String::new()
            }
            Action::Market(percent) => {
                self.observer.prices.begin_move(1.0 + percent / 100.0, fault.lasts.unwrap_or_default());
                String::new()
            }
            Action::Operator(arguments) => format!(": {}", testbed.operate(arguments).await?),
        };

        self.pending.remove(&number);
        let ends = fault.lasts.map(|lasts| Instant::now() + lasts);
        self.active.insert(number, Active { ends, victims, hung });
        Ok(Some(detail))
    }

    async fn kill(&self, testbed: &mut Testbed, victims: &[Party]) {
        // The counters of a node die with it.
        if victims.iter().any(|party| matches!(party, Party::Node(_))) {
            // Each answer counts as it arrives.
            let _ = timeout(ASK_WITHIN, self.observer.read_metrics()).await;
        }
        for party in victims {
            testbed.kill(*party);
            if let Party::Node(id) = party {
                self.observer.evidence.send_modify(|evidence| *evidence.kills.entry(*id).or_default() += 1);
            }
        }
    }

    /// Undoes a fault, and returns the detail for the timeline.
    async fn end(&mut self, testbed: &mut Testbed, number: usize) -> Result<String> {
        let Some(Active { mut victims, mut hung, .. }) = self.active.remove(&number) else {
            return Ok(String::new());
        };

        // A process that another active fault has killed or frozen stays so.
        victims.retain(|party| !self.holds(*party));
        hung.retain(|party| !self.holds(*party));

        match &self.plan.faults[number].action {
            // After overlapping faults a frozen process can be dead.
            Action::Kill(_) | Action::Freeze(_) => {
                for party in victims {
                    testbed.signal(party, Signal::CONT);
                    testbed.start(party)?;
                }
            }
            Action::Hang(_) => hung.into_iter().for_each(|party| testbed.signal(party, Signal::CONT)),
            Action::Link(..) => testbed.network.repair(number),
            Action::Market(_) | Action::Operator(_) => {}
            Action::Exchange(Control { path, undo: Some(undo), .. }) => {
                self.observer.control(path, undo.0.clone()).await?;
            }
            // Only scripted faults end without `undo`.
            Action::Exchange(_) => {
                let hits = hits(testbed, number).await?;
                for exchange in testbed.exchanges() {
                    exchange.call("DELETE", &format!("/faults?name={}", name(number))).await?;
                }
                return Ok(format!(": hits {hits}"));
            }
        }
        Ok(String::new())
    }

    /// Returns the parties of each target, all from one view of the roles; `None` while a role is not taken.
    async fn resolve<const N: usize>(
        &self,
        testbed: &Testbed,
        targets: [Target; N],
        may_wait: bool,
    ) -> Result<Option<[Vec<Party>; N]>> {
        let needs_leader = targets
            .iter()
            .any(|target| matches!(target, Target::Leader | Target::Follower | Target::Followers));
        let leader = if needs_leader {
            timeout(ASK_WITHIN, self.observer.leader()).await.ok().flatten()
        } else {
            None
        };

        // The active bot is the copy that holds the lease.
        let active = self.observer.evidence.borrow().holder().and_then(|tenure| tenure.copy).map(Party::Bot);
        let parties = targets.map(|target| self.parties(testbed, target, leader.map(Party::Node), active));

        let Some(missing) = parties.iter().position(Vec::is_empty) else { return Ok(Some(parties)) };
        let hint = if targets[missing].is_bot() { "; each copy needs a holder name of its own" } else { "" };
        ensure!(may_wait, "no {} is known after {ROLE_WITHIN:?}{hint}", targets[missing]);
        Ok(None)
    }

    /// Returns the parties that a target names, given the leader and the holder. Empty if the role is not
    /// taken.
    fn parties(
        &self,
        testbed: &Testbed,
        target: Target,
        leader: Option<Party>,
        active: Option<Party>,
    ) -> Vec<Party> {
        let nodes = (1..=NODES).map(Party::Node);
        let bots = (1..=self.plan.bot.copies).map(Party::Bot);
        let works = |party: &Party| testbed.is_running(*party) && !self.holds(*party);
        let mut followers = nodes.clone().filter(|node| leader.is_some_and(|leader| leader != *node));
        let mut standbys = bots.clone().filter(|bot| active.is_some_and(|active| active != *bot));

        match target {
            Target::One(party) => vec![party],
            Target::Nodes => nodes.collect(),
            Target::Bots => bots.collect(),
            Target::Leader => Vec::from_iter(leader),
            Target::Followers => followers.collect(),
            Target::Follower => Vec::from_iter(followers.find(works)),
            // A dead holder keeps its lease until it expires.
            Target::ActiveBot => Vec::from_iter(active.filter(|bot| testbed.is_running(*bot))),
            Target::StandbyBot => Vec::from_iter(standbys.find(works)),
        }
    }
}

/// Returns the name under which the exchange lists the scripted faults of a `[[fault]]`.
fn name(number: usize) -> String {
    format!("fault-{}", number + 1)
}

/// Returns the body of a control request with a name on each scripted fault, by which it is found and
/// deleted.
fn named(control: &Control, number: usize) -> serde_json::Value {
    let mut body = control.body.0.clone();
    let faults = body.get_mut("faults").and_then(|faults| faults.as_array_mut());
    for fault in faults.into_iter().flatten().filter_map(|fault| fault.as_object_mut()) {
        fault.insert("name".into(), json!(name(number)));
    }
    body
}

/// Returns the number of requests and events that scripted faults have affected, which the exchange lists as
/// `met`. Fails if it is 0.
async fn hits(testbed: &Testbed, number: usize) -> Result<u64> {
    let listed = testbed.exchange.call("GET", "/faults").await?;
    let own = listed["faults"].as_array().into_iter().flatten().filter(|fault| fault["name"] == name(number));
    let hits = own.filter_map(|fault| fault["met"].as_u64()).sum();
    ensure!(hits > 0, "it affected no request and no event; check `match`, or give it more time");
    Ok(hits)
}

fn list(parties: &[Party]) -> String {
    parties.iter().map(Party::to_string).collect::<Vec<_>>().join(", ")
}
