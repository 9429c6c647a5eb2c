//! [`Condition`]: whether leases, trading and an exchange are up, in the four words of the status page. Pure
//! functions of a diagnosis.

use wire::v1::{self, BreakerState, TradingState};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Up,
    Limited,
    Down,
    Unknown,
}

pub(super) fn leases(diagnosis: &v1::Diagnosis) -> Condition {
    if diagnosis.leader.is_some() { Condition::Up } else { Condition::Down }
}

/// Returns the condition of trading from the verdicts, one for each account. It is down if no account takes
/// orders, also if there is none.
pub(super) fn trading(diagnosis: &v1::Diagnosis) -> Condition {
    let are_all = |state| diagnosis.verdicts.iter().all(|verdict| verdict.state() == state);
    if are_all(TradingState::Stopped) {
        Condition::Down
    } else if are_all(TradingState::Trading) {
        Condition::Up
    } else {
        Condition::Limited
    }
}

/// Returns the condition of an exchange by its circuit breaker, or else by the leader's route to it.
pub(super) fn exchange(diagnosis: &v1::Diagnosis, venue: &str) -> Condition {
    let is_leader =
        |node: &&v1::DiagnosedNode| node.member.as_ref().map(|member| member.id) == diagnosis.leader;
    let Some(leader) = diagnosis.nodes.iter().find(is_leader) else { return Condition::Unknown };

    // The diagnosis lists only breakers that are not closed.
    if let Some(breaker) = diagnosis.breakers.iter().find(|breaker| breaker.venue == venue) {
        return if breaker.state() == BreakerState::HalfOpen { Condition::Limited } else { Condition::Down };
    }

    // `ways` are a node's routes to the exchanges.
    match leader.ways.iter().find(|route| route.venue == venue) {
        Some(route) if route.fault.is_some() => Condition::Down,
        Some(_) => Condition::Up,
        None => Condition::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::Condition::{Down, Limited, Unknown, Up};
    use super::*;

    fn healthy() -> v1::Diagnosis {
        let ways = vec![v1::Way { venue: "sim".into(), ..Default::default() }];
        let member = Some(v1::Member { id: 1, ..Default::default() });
        let nodes = vec![v1::DiagnosedNode { member, ways, ..Default::default() }];
        v1::Diagnosis { leader: Some(1), active: Some(1), nodes, ..Default::default() }
    }

    fn exchange_after(change: impl FnOnce(&mut v1::Diagnosis)) -> Condition {
        let mut diagnosis = healthy();
        change(&mut diagnosis);
        exchange(&diagnosis, "sim")
    }

    #[test]
    fn trading_is_down_without_open_account() {
        use TradingState::{Stopped, Trading};
        let of = |states: &[TradingState]| {
            let verdict = |state: &TradingState| v1::Verdict { state: (*state).into(), ..Default::default() };
            trading(&v1::Diagnosis { verdicts: states.iter().map(verdict).collect(), ..healthy() })
        };
        assert_eq!([of(&[Trading, Trading]), of(&[Trading, Stopped])], [Up, Limited]);
        assert_eq!([of(&[TradingState::Limited]), of(&[Stopped, Stopped]), of(&[])], [Limited, Down, Down]);
    }

    #[test]
    fn exchange_follows_breaker_and_route() {
        let breaker = |state: BreakerState| {
            let open =
                v1::StandingBreaker { venue: "sim".into(), state: state.into(), reason: String::new() };
            exchange_after(|diagnosis| diagnosis.breakers.push(open))
        };
        assert_eq!([BreakerState::Open, BreakerState::HalfOpen].map(breaker), [Down, Limited]);
        assert_eq!(
            exchange_after(|diagnosis| diagnosis.nodes[0].ways[0].fault = Some("refused".into())),
            Down
        );
        assert_eq!(
            [exchange_after(|diagnosis| diagnosis.leader = None), exchange(&healthy(), "y")],
            [Unknown, Unknown]
        );
    }
}
