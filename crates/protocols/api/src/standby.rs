//! The standbys of leases in replies, and the problem of a strategy that has too few.

use std::collections::BTreeMap;

use consensus::Standbys;
use diagnosis::Code;
use domain::desk::bots;
use domain::trading::strategy::Strategy;
use domain::{LeaseName, LogTime, State, StrategyId};
use wire::v1;

use crate::limits::{FIRST_STANDBY_GRACE_MS, SERVICE_STANDBY_GRACE_MS};
use crate::risk::outside;

/// Tracks the strategies whose bots are still being installed, so that their missing standbys cause no
/// notification.
///
/// It holds `None` until the first call of `remove_expected`.
#[derive(Default)]
pub struct NewStrategies(Option<BTreeMap<StrategyId, Stage>>);

/// Progress of the installation of a strategy's bots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    NeverStarted,
    /// The first bot has started at this time.
    Started(LogTime),
    Installed,
}

impl NewStrategies {
    /// Removes the problems `standbys_missing` that only an unfinished installation causes. Call it every few
    /// seconds.
    pub fn remove_expected(&mut self, problems: &mut Vec<v1::Problem>, state: &State, standbys: &Standbys) {
        let mut stages = BTreeMap::new();
        for strategy in state.trading().configuration.strategies() {
            // A node that has just started knows no past, and must not hide a dead standby.
            let stage = match &self.0 {
                Some(known) => known.get(&strategy.id).copied().unwrap_or(Stage::NeverStarted),
                None => Stage::Installed,
            };

            let lacks_standbys = note(state, standbys, strategy).is_some();
            let stage =
                stage.next(is_active(state, strategy), lacks_standbys, strategy.standbys_min, state.now());
            if stage != Stage::Installed {
                problems.retain(|problem| {
                    problem.code != Code::StandbysMissing.as_str() || problem.subject != strategy.id.as_str()
                });
            }
            stages.insert(strategy.id.clone(), stage);
        }
        self.0 = Some(stages);
    }
}

impl Stage {
    /// Returns the stage at `now`. An installation ends when the strategy has its standbys, or after a grace
    /// time.
    fn next(self, is_held: bool, lacks_standbys: bool, standbys_min: u32, now: LogTime) -> Self {
        // A first bot can wait for a moment before it holds the lease, so standbys count only beside a
        // holder.
        if standbys_min == 0 || (is_held && !lacks_standbys) {
            return Self::Installed;
        }

        match self {
            Self::NeverStarted if is_held => Self::Started(now),
            Self::Started(since) if now >= since.plus_ms(FIRST_STANDBY_GRACE_MS) => Self::Installed,
            stage => stage,
        }
    }
}

/// Adds the standbys of a lease, and the report of its holder.
pub(crate) fn add_to(lease: &mut v1::Lease, standbys: &Standbys) {
    lease.standbys = standbys.of(&lease.name, lease.holder.as_deref());
    lease.report = lease.token.and_then(|token| standbys.report_of(&lease.name, token));
}

/// Returns the number of processes that wait for the lease of a strategy, and could start their bots.
pub fn count(state: &State, standbys: &Standbys, strategy: &Strategy) -> usize {
    waiting(state, standbys, strategy).iter().filter(|standby| standby.unfit.is_empty()).count()
}

/// Describes why a standby could not start its bot.
pub(crate) fn unfitness(standby: &v1::Standby) -> String {
    format!("{} is unfit: {}", standby.holder, standby.unfit)
}

/// Returns a process that waits for the lease of a strategy, and could not start its bot.
pub(crate) fn first_unfit(state: &State, standbys: &Standbys, strategy: &Strategy) -> Option<v1::Standby> {
    waiting(state, standbys, strategy).into_iter().find(|standby| !standby.unfit.is_empty())
}

/// Returns the standbys of a strategy, fit or not.
fn waiting(state: &State, standbys: &Standbys, strategy: &Strategy) -> Vec<v1::Standby> {
    let lease = state.lease(&strategy.lease.key(), state.now()).ok().flatten();
    let holder = lease.as_ref().map(|lease| String::from_utf8_lossy(&lease.holder));
    standbys.of(strategy.lease.as_str(), holder.as_deref())
}

/// Returns a warning for each strategy with fewer standbys than its `standbys_min`, and for each service
/// without one.
///
/// Those with an active bot come first: the list is limited, and bots that do not run must not hide one that
/// trades alone.
pub fn notes(state: &State, standbys: &Standbys) -> Vec<v1::TradingNote> {
    let demanding = state.trading().configuration.strategies().filter(|strategy| strategy.standbys_min > 0);
    let (active, idle): (Vec<_>, Vec<_>) = demanding.partition(|strategy| is_active(state, strategy));

    let mut notes =
        Vec::from_iter(active.into_iter().chain(idle).filter_map(|strategy| note(state, standbys, strategy)));
    notes.extend(state.elections().declared.keys().filter_map(|name| note_of_service(state, standbys, name)));
    crate::risk::limit_notes(&mut notes);
    notes
}

/// Returns a warning if `lease exec` holds an election, and no standby waits for it. The standbys of Redis
/// clients do not announce themselves, and their holders make no report.
fn note_of_service(state: &State, standbys: &Standbys, name: &LeaseName) -> Option<v1::TradingNote> {
    let grant = state.elections().histories.get(name)?.present()?;
    standbys.report_of(name.as_str(), grant.token.as_u64())?;

    // After an installation or a take-over, the other machine needs time to start.
    let is_settled = grant.from.at.plus_ms(SERVICE_STANDBY_GRACE_MS) <= state.now();
    let has_standby = standbys.of(name.as_str(), Some(&grant.holder)).iter().any(|one| one.unfit.is_empty());
    let is_of_strategy = state.keys().reserved().is_desk_lease(&name.key());

    (is_settled && !has_standby && !is_of_strategy).then(|| v1::TradingNote {
        is_warning: true,
        code: Code::StandbysMissing.as_str().into(),
        what: format!("the election {name} has no standby"),
        next: "start its service on another machine, as on the first".into(),
        account: None,
        subject: name.to_string(),
    })
}

pub(crate) fn is_active(state: &State, strategy: &Strategy) -> bool {
    matches!(state.lease(&strategy.lease.key(), state.now()), Ok(Some(_)))
}

/// Returns a warning if the strategy has fewer fit standbys than its `standbys_min`.
fn note(state: &State, standbys: &Standbys, strategy: &Strategy) -> Option<v1::TradingNote> {
    let Strategy { id, lease, standbys_min, .. } = strategy;
    let count = count(state, standbys, strategy);
    if count >= *standbys_min as usize {
        return None;
    }

    let unfit = first_unfit(state, standbys, strategy);
    let cause = unfit.map(|standby| format!("; {}", unfitness(&standby))).unwrap_or_default();

    // A standby gets a free lease at once, and its bot then acts on the open trades.
    let start = "start the bot on another machine, as on the first, or lower standbys_min in the desk file";
    let takes_over = !is_active(state, strategy) && bots::needs_bot(state.desk(), strategy);
    Some(v1::TradingNote {
        is_warning: true,
        code: Code::StandbysMissing.as_str().into(),
        what: format!("strategy {id} has {count} of {standbys_min} standbys for its lease {lease}{cause}"),
        next: if takes_over { outside::unless_bot_has_left(strategy, start) } else { start.into() },
        account: None,
        subject: id.to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn installation_ends_with_standby_or_grace() {
        let at = |ms| LogTime::default().plus_ms(ms);
        // The next stage of a strategy that needs one standby and has none.
        let lacking = |stage: Stage, is_held, ms| stage.next(is_held, true, 1, at(ms));
        assert_eq!(lacking(Stage::NeverStarted, false, 9 * FIRST_STANDBY_GRACE_MS), Stage::NeverStarted);
        assert_eq!(Stage::NeverStarted.next(false, false, 1, at(0)), Stage::NeverStarted);

        let started = lacking(Stage::NeverStarted, true, 0);
        assert_eq!(lacking(started, true, FIRST_STANDBY_GRACE_MS - 1), started);
        assert_eq!(lacking(started, false, FIRST_STANDBY_GRACE_MS), Stage::Installed);

        assert_eq!(started.next(true, false, 1, at(1)), Stage::Installed);
        assert_eq!(lacking(Stage::Installed, true, 2), Stage::Installed);
    }
}
