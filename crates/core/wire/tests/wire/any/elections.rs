//! Proptest strategies for elections and the history of leases.

use domain::elections::history::{End, Grant, History, Moment};
use domain::elections::{Election, ElectionAction, ElectionChange};
use domain::{Action, Elections};
use proptest::collection::{btree_map, vec_deque};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::orders::lease_name;
use super::{audit, time, token};

pub(crate) fn action() -> BoxedStrategy<Action> {
    let addition = option::of(lease_name()).prop_map(|counter| ElectionChange::Add { counter });
    (lease_name(), prop_oneof![addition, Just(ElectionChange::Remove)], audit())
        .prop_map(|(name, change, audit)| Action::Election(Box::new(ElectionAction { name, change, audit })))
        .boxed()
}

pub(super) fn elections() -> BoxedStrategy<Elections> {
    let moment = || (time(), any::<Option<i64>>()).prop_map(|(at, wall_ms)| Moment { at, wall_ms });
    let end = select(vec![End::Released, End::Failed, End::Expired, End::Replaced, End::Recovery]);
    let grant = (".{0,8}", token(), moment(), option::of(moment()), option::of(end))
        .prop_map(|(holder, token, from, to, end)| Grant { holder, token, from, to, end });

    let history = (moment(), vec_deque(grant, 0..3), any::<u64>())
        .prop_map(|(since, grants, grant_count)| History { since, grants, grant_count });
    let election = (option::of(lease_name()), time())
        .prop_map(|(counter, declared_at)| Election { counter, declared_at });

    (btree_map(lease_name(), election, 0..2), btree_map(lease_name(), history, 0..2))
        .prop_map(|(declared, histories)| Elections { declared, histories })
        .boxed()
}
