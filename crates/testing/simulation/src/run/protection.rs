//! Executes a plan that is judged by the outcomes for positions: begins its disturbances, takes backups, and
//! restores one when the operator asks for it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Result, ensure};
use consensus::Restoration;
use domain::orders::Tag;
use domain::trading::command::TradingAction;
use domain::{Action, Epoch, NodeId, Serial};

use super::{FOUNDED_WITHIN, Report, Run};
use crate::clients::{ProtectionLoad, trace};
use crate::clock::EPOCH_MS;
use crate::judge::protection::{Excuse, Harm, examine, reached};
use crate::nodes::{Backup, NodeRequest, audit, contact};

/// Interval between two checks of the plan, the operator's requests and the invariants.
pub(super) const TURN: Duration = Duration::from_millis(200);

/// Timeout of the final reads.
const FINISHED_WITHIN: Duration = Duration::from_secs(60);

/// More serials than any run uses.
const SERIALS_SKIPPED: u64 = 1_000_000;

impl Run {
    pub(super) fn protect(mut self, load: &ProtectionLoad) -> Result<Report> {
        self.found()?;
        load.founded.notify_one();

        let deadline = Duration::from_millis(load.plan.end_ms) + FINISHED_WITHIN;
        let mut planned = load.plan.disturbances.iter().peekable();
        let mut backup = None;
        while !self.clients.are_done() {
            ensure!(self.sim.elapsed() < deadline, "the final reads got no answer: {}", self.summary());
            self.steps(TURN)?;

            let now_ms = self.sim.elapsed().as_millis() as u64;
            if let Some((disturbance, time)) = planned.next_if(|(_, time)| time.start <= now_ms) {
                tracing::info!("{now_ms} {disturbance:?} until {}", time.end);
                self.nemesis.disturb(&mut self.sim, *disturbance, Duration::from_millis(time.end));
            }

            if load.plan.has_old_defaults() {
                self.take_safe_values_back();
            }
            if load.backup.is_wanted() {
                // If no node runs, the previous backup stays.
                backup = self.back_up().or(backup);
                load.backup.finish();
            }
            if load.restore.is_wanted() {
                self.restore(backup.take().expect("the operator begins with a backup"))?;
                load.restore.finish();
            }
        }
        Ok(self.report_outcomes(load))
    }

    /// Stores the desk as release 0.6.0 did, if a node has written the safe values into it.
    fn take_safe_values_back(&self) -> Option<()> {
        let (node, replica) = self.members().find_map(|node| Some((node, node.replica()?)))?;
        let tag = Tag::of(u128::from_be_bytes(replica.cluster_id()?));
        let stored = replica.local().trading().configuration.clone();
        if !stored.strategies().any(|strategy| strategy.protect_positions) {
            return None;
        }

        let mut draft = stored.draft();
        for strategy in &mut draft.strategies {
            strategy.protect_positions = false;
        }
        for account in &mut draft.accounts {
            account.limits.long_only = None;
            account.symbol_limits.values_mut().for_each(|limits| limits.limit_exits = None);
        }

        let audit = Box::new(audit(EPOCH_MS + self.sim.elapsed().as_millis() as i64));
        let configure = TradingAction::Configure { draft, expected: Some(stored.revision()), tag, audit };
        node.order(NodeRequest::Propose(Box::new(Action::Trading(Box::new(configure))))).then_some(())
    }

    /// Copies the state of the node that has applied the most.
    fn back_up(&self) -> Option<Backup> {
        let replica = self
            .members()
            .filter_map(|node| node.replica())
            .max_by_key(|replica| replica.status().applied)?;
        let status = replica.status();
        let state = replica.local();

        let restoration = Restoration {
            cluster_id: [1; 16],
            founders: Vec::new(),
            term: status.term,
            index: status.applied,
            epoch: Epoch::new(state.epoch().get() + 1)?,
            // The lost cluster may have used serials after the backup. The restored one must not use them
            // again.
            serials_above: Serial(state.serial().0 + SERIALS_SKIPPED),
            audit: audit(EPOCH_MS),
        };
        Some(Backup { restoration, image: state.image(), digest: state.digest() })
    }

    fn restore(&mut self, mut backup: Backup) -> Result<()> {
        self.nemesis.replace_all(&mut self.sim);

        // The new cluster uses the same node ids again, so the invariants start afresh. Their violations are
        // kept.
        let lost = std::mem::take(&mut self.invariants);
        self.invariants.violations = lost.violations;
        self.steps_until(FOUNDED_WITHIN, |run| run.members().all(|node| node.replica().is_some()))?;

        let members = self.nemesis.members();
        backup.restoration.founders =
            members.iter().zip(1..).map(|(place, id)| contact(*place).member(NodeId(id), true)).collect();
        backup.restoration.audit.wall_ms += self.sim.elapsed().as_millis() as i64;
        self.nodes[&members[0]].order(NodeRequest::Restore(Box::new(backup)));

        ensure!(self.steps_until(FOUNDED_WITHIN, Self::is_whole)?, "the restore failed: {}", self.summary());
        Ok(())
    }

    fn report_outcomes(mut self, load: &ProtectionLoad) -> Report {
        let record = load.record();
        let mut violations = self.nemesis.take_violations();
        violations.append(&mut self.invariants.violations);

        // Only the first violation of each harm and subject is reported. The summary marks with 1 which harms
        // and excuses occurred.
        let mut harms: BTreeMap<String, u64> = BTreeMap::new();
        let mut excuses: BTreeMap<&str, u64> = Excuse::ALL.iter().map(|excuse| (excuse.name, 0)).collect();
        let mut reported: Vec<(Harm, String)> = Vec::new();
        for (finding, excuse) in examine(&record) {
            let kind = (finding.harm, finding.subject.clone());
            if let Some(excuse) = excuse {
                excuses.insert(excuse.name, 1);
            } else if !reported.contains(&kind) {
                reported.push(kind);
                harms.insert(finding.harm.to_string(), 1);
                violations.push(finding.to_string());
            }
        }

        let stops = record.orders.iter().filter(|order| order.is_stop).count();
        let is_conclusive = stops > 0 && !record.commands.is_empty();

        // The counts of all runs are summed, so a 1 for each situation gives the number of its seeds.
        let mut counts = serde_json::json!({
            "requests": record.requests.len(),
            "commands": record.commands.len(),
            "stops": stops,
            "trades": record.trades.len(),
            "restores": record.restored_ms.iter().count(),
        });
        for (situation, is_reached) in reached(&record) {
            counts[format!("seeds_with_{situation}")] = u8::from(is_reached).into();
        }

        let summary = serde_json::json!({
            "seed": self.plan.seed,
            "nodes": self.plan.nodes,
            "market": format!("{:?}", load.plan.market),
            "simulated_ms": self.sim.elapsed().as_millis() as u64,
            "counts": counts,
            "harms": harms,
            "excuses": excuses,
            "pairs": load.pairs(),
            "trace": format!("{:016x}", trace(&record)),
        });
        Report { violations, summary, is_conclusive }
    }
}
