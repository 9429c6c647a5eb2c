//! [`Standing`]: whether leases, trading and an exchange are up, in the four words of the status page. Pure functions of a diagnosis.

use std::collections::BTreeSet;

use domain::trading::Configuration;
use wire::switch::scope_of;
use wire::v1::{self, BreakerState, TradingMode};

/// The problems that stop a part of the trading.
const LIMITING: [&str; 6] = [
    "account_closed",
    "symbols_closed",
    "breaker_open",
    "kill_switch_engaged",
    "mode_restricted",
    "loss_limit_reached",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Up,
    Limited,
    Down,
    Unknown,
}

pub(super) fn leases(diagnosis: &v1::Diagnosis) -> Standing {
    if diagnosis.leader.is_some() { Standing::Up } else { Standing::Down }
}

/// Trading is down if no account takes orders.
pub(super) fn trading(diagnosis: &v1::Diagnosis, desk: &Configuration) -> Standing {
    if diagnosis.active.is_none() || !can_trade(desk, &stopped_scopes(diagnosis)) {
        Standing::Down
    } else if diagnosis.problems.iter().any(|problem| LIMITING.contains(&problem.code.as_str())) {
        Standing::Limited
    } else {
        Standing::Up
    }
}

/// Returns the standing of an exchange by its circuit breaker and the leader's way to it. Without such a way it is unknown.
pub(super) fn exchange(diagnosis: &v1::Diagnosis, venue: &str) -> Standing {
    let is_leader = |node: &&v1::DiagnosedNode| node.member.as_ref().map(|it| it.id) == diagnosis.leader;
    let Some(leader) = diagnosis.nodes.iter().find(is_leader) else { return Standing::Unknown };
    let breaker = diagnosis.breakers.iter().find(|it| it.venue == venue).map(v1::StandingBreaker::state);
    match (breaker, leader.ways.iter().find(|way| way.venue == venue)) {
        (Some(BreakerState::HalfOpen), _) => Standing::Limited,
        (Some(_), _) | (None, Some(v1::Way { fault: Some(_), .. })) => Standing::Down,
        (None, Some(_)) => Standing::Up,
        (None, None) => Standing::Unknown,
    }
}

/// Returns the scopes in which every new order is refused.
fn stopped_scopes(diagnosis: &v1::Diagnosis) -> BTreeSet<String> {
    let modes = diagnosis.modes.iter().filter(|it| it.mode() != TradingMode::ReduceOnly);
    let breakers = diagnosis.breakers.iter().filter(|it| it.state() != BreakerState::HalfOpen);
    let closed = diagnosis.accounts.iter().filter(|it| !it.reconciled);
    let switched = diagnosis.kill_switches.iter().chain(modes).map(scope_of);
    switched
        .chain(breakers.map(|it| format!("venue:{}", it.venue)))
        .chain(closed.map(|it| format!("account:{}", it.account)))
        .collect()
}

/// Whether a strategy has an account and a symbol that are outside these scopes.
fn can_trade(desk: &Configuration, stopped: &BTreeSet<String>) -> bool {
    let is_open = |kind: &str, name: &dyn std::fmt::Display| !stopped.contains(&format!("{kind}:{name}"));
    let mut strategies =
        desk.strategies().filter(|it| !stopped.contains("all") && is_open("strategy", &it.id));
    strategies.any(|strategy| {
        let accounts = strategy.accounts.iter().filter(|id| is_open("account", id));
        let venues: BTreeSet<_> = accounts.filter_map(|id| Some(&desk.account(id)?.venue)).collect();
        let venues = venues.into_iter().filter(|id| is_open("venue", id)).filter_map(|id| desk.venue(id));
        venues
            .flat_map(|venue| venue.symbols.keys())
            .filter(|symbol| strategy.symbols.is_empty() || strategy.symbols.contains(symbol))
            .any(|symbol| is_open("symbol", symbol))
    })
}

#[cfg(test)]
mod tests {
    use wire::switch::Scope;

    use super::Standing::{Down, Limited, Unknown, Up};
    use super::*;

    fn healthy() -> v1::Diagnosis {
        let ways = vec![v1::Way { venue: "sim".into(), ..Default::default() }];
        let member = Some(v1::Member { id: 1, ..Default::default() });
        let nodes = vec![v1::DiagnosedNode { member, ways, ..Default::default() }];
        v1::Diagnosis { leader: Some(1), active: Some(1), nodes, ..Default::default() }
    }

    /// Returns the standing of trading, and that of the exchange.
    fn after(code: &str, change: impl FnOnce(&mut v1::Diagnosis)) -> (Standing, Standing) {
        let mut diagnosis = healthy();
        diagnosis.problems.push(v1::Problem { code: code.into(), ..Default::default() });
        change(&mut diagnosis);
        let desk = testing::desk::draft("desk").try_into().unwrap();
        (trading(&diagnosis, &desk), exchange(&diagnosis, "sim"))
    }

    fn switches(scopes: &[&str], mode: TradingMode) -> Vec<v1::Switch> {
        let subject = |scope: &str| Some(scope.parse::<Scope>().unwrap().0);
        let switch = |it: &&str| v1::Switch { subject: subject(it), mode: mode.into(), ..Default::default() };
        scopes.iter().map(switch).collect()
    }

    #[test]
    fn trading_is_down_without_open_account() {
        let engaged = |scopes: &[&str]| {
            after("kill_switch_engaged", |it| it.kill_switches = switches(scopes, TradingMode::Unspecified)).0
        };
        assert_eq!(engaged(&["account:bots"]), Limited);
        for scopes in
            [&["account:bots", "account:desk"][..], &["venue:sim"], &["strategy:mm"], &["symbol:BTCUSDT"]]
        {
            assert_eq!(engaged(scopes), Down, "{scopes:?}");
        }
        let mode = |mode| after("mode_restricted", |it| it.modes = switches(&["all"], mode)).0;
        assert_eq!([TradingMode::ReduceOnly, TradingMode::CancelOnly].map(mode), [Limited, Down]);
        assert_eq!(after("node_lagging", |_| ()), (Up, Up));
        assert_eq!(after("no_quorum", |it| (it.leader, it.active) = (None, None)), (Down, Unknown));
    }

    #[test]
    fn exchange_follows_breaker_and_way() {
        let breaker = |state: BreakerState| {
            let open =
                v1::StandingBreaker { venue: "sim".into(), state: state.into(), reason: String::new() };
            after("breaker_open", |it| it.breakers.push(open)).1
        };
        assert_eq!([BreakerState::Open, BreakerState::HalfOpen].map(breaker), [Down, Limited]);
        assert_eq!(after("", |it| it.nodes[0].ways[0].fault = Some("refused".into())).1, Down);
        assert_eq!(exchange(&healthy(), "y"), Unknown);
    }
}
