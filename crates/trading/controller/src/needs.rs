//! Asks what each position needs, and acts on a need that has lasted: it logs the stop that the cluster owes,
//! or reports a bot that does not know its position.
//!
//! The times are in the leader's memory, so they begin anew with each take-over.

use std::collections::BTreeMap;
use std::time::Duration;

use domain::desk::protection::{self, Need};
use domain::orders::PositionSide;
use domain::orders::command::{OrderAction, StandIn, StopDecision};
use domain::trading::{Market, PositionKey, Total};
use domain::{Action, level};
use tokio::time::{Instant, sleep};

use crate::account::AccountHandle;
use crate::controller::Controller;
use crate::limits::{SAFETY_STOP_DELAY, STAND_IN_DELAY, SURVEY_INTERVAL, VIEW_FAULT_DELAY};
use crate::notes::{Note, NoteKind};

/// The loop for the needs of one account in one term.
pub(crate) struct Needs<'a> {
    pub(crate) controller: &'a Controller,
    pub(crate) handle: &'a AccountHandle,
    pub(crate) term: u64,
}

impl Needs<'_> {
    /// Never returns.
    pub(crate) async fn run(self) {
        // A need that keeps its delay is the same one, also if its price or its quantity changes.
        let mut known: BTreeMap<(PositionKey, Duration), Instant> = BTreeMap::new();
        loop {
            sleep(SURVEY_INTERVAL).await;

            let earlier = std::mem::take(&mut known);
            let mut notes = Vec::new();
            let mut decisions = Vec::new();
            for (position, need) in self.survey() {
                let name = (position.clone(), delay(&need));
                let since = earlier.get(&name).copied().unwrap_or_else(Instant::now);
                known.insert(name, since);
                if since.elapsed() < delay(&need) {
                    continue;
                }

                match need {
                    Need::StandIn(terms) | Need::SafetyStop(terms) => {
                        decisions.push((position, StopDecision { terms: Some(terms) }));
                    }
                    Need::Change(decision) => decisions.push((position, decision)),
                    Need::Differs { believed, held } => {
                        notes.push(self.difference(&position, believed.into(), held))
                    }
                    Need::Unviewed(fault) => notes.push(missing_stop(&position, &fault)),
                }
            }

            self.handle.faults.lock().views = notes;

            // A decision that the log does not keep is made again only after its delay.
            known.retain(|(position, delay), _| {
                *delay == VIEW_FAULT_DELAY || decisions.iter().all(|(decided, _)| decided != position)
            });
            self.decide(decisions).await;
        }
    }

    fn survey(&self) -> Vec<(PositionKey, Need)> {
        let state = self.controller.0.replica.local();
        if state.level() < level::SAFETY_STOPS || !self.handle.is_taken_over(self.term) {
            return Vec::new();
        }

        protection::needs_on((state.desk(), state.elections()), &self.handle.account, state.now())
    }

    async fn decide(&self, decisions: Vec<(PositionKey, StopDecision)>) {
        if !decisions.is_empty() {
            self.controller.refresh_prices_for_stop(self.handle.exchange(), self.term).await;
        }
        for (position, decision) in decisions {
            let request = StandIn { position, decision: Some(decision), wall_ms: None };
            self.controller
                .0
                .replica
                .propose(vec![Action::Order(Box::new(OrderAction::StandIn(request)))])
                .await;
        }
    }

    fn difference(&self, position: &PositionKey, believed: Total, held: Total) -> Note {
        let what = format!(
            "the bot of {} believes that it has {believed}, but the position is {held}",
            named(position)
        );

        let PositionKey { account, symbol, holder, .. } = position;
        let adjust = format!(
            "tenure position adjust --account {account} --strategy {} --symbol {symbol} --by {} --reason WHY",
            holder.strategy().map_or("", |strategy| strategy.as_str()),
            believed.minus(held)
        );
        let next = match (self.handle.adapter.market(), believed.absolute() > held.absolute()) {
            (Market::Spot, true) => {
                format!(
                    "correct the trade in the bot; or, to give it the missing coins from your holdings: {adjust}"
                )
            }
            (Market::Spot, false) => {
                format!("enter the trade in the bot's records; or, to keep those coins as holdings: {adjust}")
            }
            (Market::Linear, true) => "correct the trade in the bot".into(),
            (Market::Linear, false) => {
                "enter the trade in the bot's records, or close that part at the exchange".into()
            }
        };
        Note { subject: named(position), ..NoteKind::ViewDiffers.note(what, next) }
    }
}

fn delay(need: &Need) -> Duration {
    match need {
        Need::Change(_) => Duration::ZERO,
        Need::StandIn(_) => STAND_IN_DELAY,
        Need::SafetyStop(_) => SAFETY_STOP_DELAY,
        Need::Differs { .. } | Need::Unviewed(_) => VIEW_FAULT_DELAY,
    }
}

fn missing_stop(position: &PositionKey, fault: &str) -> Note {
    let what = format!("{} has no stop at the exchange, and gets no safety stop: {fault}", named(position));
    let next = "remove that cause, or set safety_stop_bps for the strategy in the desk file";
    Note { subject: named(position), ..NoteKind::StopMissing.note(what, next) }
}

fn named(PositionKey { account, symbol, position_side, holder }: &PositionKey) -> String {
    let strategy = holder.strategy().map_or("", |strategy| strategy.as_str());
    let side = if *position_side == PositionSide::Both { String::new() } else { format!(" {position_side}") };
    format!("strategy {strategy} in {symbol}{side} on account {account}")
}
