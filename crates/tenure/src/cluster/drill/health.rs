//! Decides which problems of `tenure status` refuse a drill, and whether a leader trades. An unknown problem
//! refuses.

use std::time::{Duration, Instant};

use cli_common::failure::{Exit, Failure};
use diagnosis::Code;
use domain::trading::BlockCause;
use tenure_client::Client;
use tenure_json::diagnosis::{Diagnosis, Node, Problem};
use tokio::time::sleep;

use super::limits::{HEALTHY_WITHIN, POLL_INTERVAL};
use super::live::Kind;
use super::steps::{failed, failure_of};
use crate::cluster::status::diagnose;

/// The meaning of a problem for a drill.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A change of leader neither depends on it nor makes it worse.
    Harmless,
    /// A node could not trade if it led. The failover drill exists to find that, so it fails.
    UnfitNode,
    /// Trading is disturbed already, and a change of leader would prolong that. Refuses a drill that moves
    /// leadership.
    Trading,
    /// Refuses every drill.
    Cluster,
}

/// Returns what a problem means for a drill. An unknown problem refuses every drill, and so do most critical
/// ones.
pub fn effect(cluster: &Diagnosis, problem: &Problem) -> Effect {
    let is_about = |node: &Node| problem.subject == node.name;
    let is_of_voter = || cluster.nodes.iter().any(|node| node.voter && is_about(node));
    let is_of_learner = || cluster.nodes.iter().any(is_about) && !is_of_voter();

    let Some(code) = Code::from_name(&problem.code) else { return Effect::Cluster };
    match code {
        // A drill can be the way to end these, and a token near its end must not cost the monthly drill too.
        Code::BackupStale
        | Code::BackupAtRisk
        | Code::DrillOverdue
        | Code::DrillFailed
        | Code::HistoryIncomplete
        | Code::PermissionsOff
        | Code::AlertsOff
        | Code::SecretReadable
        | Code::KeyWithdraws
        | Code::TokenExpiring => Effect::Harmless,
        _ if problem.severity == "critical" => Effect::Cluster,
        Code::UpgradeUnfinished
        | Code::CertificateExpiring
        | Code::TlsOptional
        | Code::RestartUnsafe
        | Code::KillSwitchEngaged
        | Code::ModeRestricted
        | Code::SymbolsClosed
        | Code::BalanceDiffers
        | Code::PositionDiffers
        | Code::JournalDiffers
        | Code::PositionLiquidated
        | Code::SettingsDiffer
        | Code::StopFailed
        | Code::StopLost
        | Code::StopMissing
        | Code::ViewDiffers
        | Code::StopTooLarge
        | Code::ExchangeClockSkew
        | Code::LossLimitReached
        | Code::OrdersRestored
        | Code::OrdersAbandoned
        | Code::ExitRefused
        | Code::EntriesRefused
        | Code::PriceIgnored
        | Code::StopCanceled
        | Code::TradesUnassigned
        | Code::CoinsMissing
        | Code::PositionStranded
        | Code::DayAhead
        | Code::EventsInterrupted
        | Code::AssetsDiffer
        | Code::LeaderSlow
        | Code::TooFewVoters
        | Code::OrderStoreFull
        | Code::OrdersFailing
        | Code::PricesMissing
        | Code::StandbysMissing
        | Code::BotMissing
        | Code::BotCrashLoop
        | Code::BotCutOff
        | Code::ElectionVacant
        | Code::ElectionEndless
        | Code::ElectionFlapping
        | Code::OrdersUnclaimed
        | Code::StateUnsaved
        | Code::StateNearlyFull
        | Code::NotificationFailed
        | Code::DiskFilling
        | Code::MemberAddressDiffers
        // These last for a quiet time after their cause. A node or an exchange that is down now is a problem
        // of its own.
        | Code::NodeCrashLoop
        | Code::ExchangeFlapping
        // Each node then has a problem of its own with the exchange, and that one is judged below.
        | Code::ExchangeDown
        | Code::VenueKindUnknown => Effect::Harmless,
        // A learner never leads, so it needs no exchange.
        Code::ApiKeyUnusable | Code::ExchangeUnreachable if is_of_learner() => Effect::Harmless,
        Code::ApiKeyUnusable | Code::ExchangeUnreachable => Effect::UnfitNode,
        Code::AccountClosed | Code::OrdersUnresolved | Code::BreakerOpen | Code::ComparisonFailed | Code::RowsUnreadable => {
            Effect::Trading
        }
        Code::LiquidationNear | Code::FlattenWaiting | Code::CountdownFailed | Code::ExchangeOverloaded | Code::IncomeUnread | Code::VerificationBehind | Code::SettingsUnread => {
            Effect::Trading
        }
        _ => Effect::Cluster,
    }
}

/// Returns the state of a cluster that is healthy enough for this drill, or the refusal.
pub async fn require(client: &Client, kind: Kind) -> Result<Diagnosis, Failure> {
    let check = |cluster: &Diagnosis| {
        none_of(cluster, &[Effect::Cluster])?;
        let leader = cluster.leader.ok_or_else(|| failed("there is no leader", "tenure status"))?;
        // An unfit node can be the cause of the disturbance. The drill then fails before leadership moves.
        if kind.moves_leadership() && none_of(cluster, &[Effect::UnfitNode]).is_ok() {
            none_of(cluster, &[Effect::Trading])?;
            trades(cluster, leader)?;
        }
        Ok(())
    };
    wait(client, Instant::now(), HEALTHY_WITHIN, check).await.map_err(|Failure { message, next, .. }| {
        let message =
            format!("the cluster is not healthy enough for a drill: {message}; nothing was changed");
        Failure::new(Exit::Refused, "UNHEALTHY", message, &next)
    })
}

/// Returns the first state of the cluster that passes the check, or the last failure once `limit` has passed.
pub async fn wait(
    client: &Client,
    since: Instant,
    limit: Duration,
    check: impl Fn(&Diagnosis) -> Result<(), Failure>,
) -> Result<Diagnosis, Failure> {
    loop {
        let diagnosed = diagnose(client).await.map_err(failure_of);
        let checked = diagnosed.and_then(|cluster| check(&cluster).map(|()| cluster));
        match checked {
            Err(_) if since.elapsed() < limit => sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

/// Fails with the first problem that has one of these effects.
pub fn none_of(cluster: &Diagnosis, effects: &[Effect]) -> Result<(), Failure> {
    match cluster.problems.iter().find(|problem| effects.contains(&effect(cluster, problem))) {
        Some(problem) => Err(failed(&problem.what, &problem.next)),
        None => Ok(()),
    }
}

/// Fails unless this node is the active leader, and has reconciled every gateway account with all its
/// symbols.
pub fn trades(cluster: &Diagnosis, node: u64) -> Result<(), Failure> {
    if cluster.active != Some(node) {
        return Err(failed(format!("node {node} is not the active leader"), "tenure history"));
    }

    // The other causes, such as a halt at the exchange, are the same under every leader.
    let failover_causes = [BlockCause::Unread, BlockCause::UnresolvedOrder].map(|cause| cause.to_string());
    for account in &cluster.accounts {
        let mut symbol_closures = account.closed_symbols.iter().map(|symbol| &symbol.closure);
        let symbol_closure = symbol_closures.find(|closure| failover_causes.contains(&closure.code));
        if let Some(closure) = account.closed.as_ref().or(symbol_closure) {
            return Err(failed(format!("account {}: {}", account.account, closure.cause), &closure.next));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use wire::v1::{self, Severity};

    use super::*;

    #[test]
    fn unknown_and_critical_problems_refuse() {
        let of = |code: &str, severity: Severity| {
            let problem = v1::Problem { code: code.into(), severity: severity.into(), ..Default::default() };
            effect(&v1::Diagnosis::default().into(), &problem.into())
        };
        assert_eq!(of("certificate_expiring", Severity::Warning), Effect::Harmless);
        assert_eq!(of("certificate_expiring", Severity::Critical), Effect::Cluster);
        assert_eq!(of("drill_failed", Severity::Warning), Effect::Harmless);
        assert_eq!(of("token_expiring", Severity::Critical), Effect::Harmless);
        assert_eq!(of("of_a_later_version", Severity::Warning), Effect::Cluster);
    }

    #[test]
    fn learner_needs_no_key() {
        let node = |name: &str, voter| v1::DiagnosedNode {
            member: Some(v1::Member { name: name.into(), voter, ..Default::default() }),
            ..Default::default()
        };
        let nodes = vec![node("node1", true), node("node12", false)];
        let cluster = v1::Diagnosis { nodes, ..Default::default() }.into();
        let of = |name| {
            let (code, subject) = ("api_key_unusable".into(), String::from(name));
            effect(&cluster, &v1::Problem { code, subject, ..Default::default() }.into())
        };
        assert_eq!(["node1", "node12"].map(of), [Effect::UnfitNode, Effect::Harmless]);
    }

    #[test]
    fn unread_symbol_delays_trading() {
        let trades_with = |cause: BlockCause| {
            let closure = Some(v1::Closure { code: cause.to_string(), ..Default::default() });
            let closed_symbols = vec![v1::ClosedSymbols { closure, symbols: vec!["BTCUSDT".into()] }];
            let accounts =
                vec![v1::GatewayAccount { reconciled: true, closed_symbols, ..Default::default() }];
            trades(&v1::Diagnosis { active: Some(1), accounts, ..Default::default() }.into(), 1).is_ok()
        };
        assert_eq!([BlockCause::Unread, BlockCause::Halted].map(trades_with), [false, true]);
    }
}
