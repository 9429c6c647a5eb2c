//! Random histories: correct ones pass, and one wrong answer in them is mostly found.

use std::time::Instant;

use proptest::prelude::*;
use simulation::judge::{History, Outcome, Reply, TimeLeft, judge};

use crate::server::{Bug, Rng, Run, run};

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn history_of_correct_server_passes(
        seed in any::<u64>(),
        operations in 1_usize..400,
        clients in 1_u32..8,
        keys in 1_u64..7,
        unknown_percent in 0_u64..15,
    ) {
        let history = run(seed, &Run { operations, clients, keys, unknown_percent, bug: None });
        let verdict = judge(&history);
        // Many commands without an answer on one key may be too much to decide, but are never a reason to
        // accuse.
        prop_assert!(verdict.violations.is_empty(), "{verdict}");
    }
}

/// Replaces one answer by another of the same kind; `None` if there is no other.
fn mutated(random: &mut Rng, history: &History) -> Option<History> {
    let mut history = history.clone();
    let place = usize::try_from(random.below(history.operations.len() as u64)).ok()?;
    let Outcome::Returned { reply, .. } = &mut history.operations[place].outcome else { return None };
    match reply {
        Reply::Written(flag) | Reply::Removed(flag) | Reply::Changed(flag) => *flag = !*flag,
        Reply::Value(value @ Some(_)) if random.below(2) == 0 => *value = None,
        Reply::Value(value) => *value = Some(format!("client-{}", random.below(4))),
        Reply::Integer(integer) => *integer += 1,
        Reply::TimeLeft(left @ TimeLeft::Absent) => *left = TimeLeft::Ms(40),
        Reply::TimeLeft(left) => *left = TimeLeft::Absent,
        Reply::Acquired(lease) if random.below(2) == 0 => lease.token -= 1,
        Reply::Acquired(lease) => *reply = Reply::NotAcquired(Some(lease.clone())),
        Reply::NotAcquired(Some(lease)) => *reply = Reply::Acquired(lease.clone()),
        Reply::Renewed(lease) | Reply::Inspected(Some(lease)) if random.below(2) == 0 => lease.token += 1,
        Reply::Inspected(lease @ Some(_)) => *lease = None,
        Reply::Released => *reply = Reply::NotHeld(simulation::judge::NotHeld::Expired),
        _ => return None,
    }
    Some(history)
}

#[test]
fn one_wrong_answer_is_mostly_found() {
    let mut seen = 0_u32;
    let mut by_name = 0_u32;
    let mut all = 0_u32;
    let mut random = Rng(7);
    while all < 300 {
        let history =
            run(random.next(), &Run { operations: 200, clients: 5, keys: 6, unknown_percent: 3, bug: None });
        let Some(wrong) = mutated(&mut random, &history) else { continue };
        all += 1;
        let verdict = judge(&wrong);
        seen += u32::from(!verdict.violations.is_empty());
        by_name += u32::from(
            !simulation::judge::leases::examine(&wrong).violations.is_empty()
                || !simulation::judge::writes::examine(&wrong).violations.is_empty(),
        );
    }

    println!("one wrong answer in 200: {seen} of {all} found, {by_name} by a named rule");
    // A missed answer was possible after all: a removal that an expiry explains as well, a write that nobody
    // read.
    assert!(seen >= all * 8 / 10, "{seen} of {all}");
}

#[test]
fn server_with_bug_is_found() {
    for bug in Bug::ALL {
        let mut caught = 0;
        let mut rules = Vec::new();
        for seed in 0..20 {
            let run = Run { operations: 400, clients: 6, keys: 6, unknown_percent: 3, bug: Some(bug) };
            let verdict = judge(&super::server::run(seed, &run));
            caught += u32::from(!verdict.violations.is_empty());
            rules.extend(verdict.broken());
        }

        rules.sort_unstable();
        rules.dedup();
        let rules: Vec<&str> = rules.iter().map(|rule| rule.name()).collect();
        println!("{bug:?}: found in {caught} of 20 runs, as {}", rules.join(", "));

        // Some bugs show rarely: a client seldom has an old token of its own, and a reader seldom comes just
        // before an expiry.
        let least = if matches!(bug, Bug::FencedRenewed | Bug::FreeTooEarly) { 8 } else { 15 };
        assert!(caught >= least, "{bug:?}: {caught} of 20");
    }
}

#[test]
fn judge_decides_five_thousand_operations() {
    for unknown_percent in [0, 2, 10] {
        let history = run(1, &Run { operations: 5_000, clients: 10, keys: 20, unknown_percent, bug: None });
        let start = Instant::now();
        let verdict = judge(&history);
        println!("{:?} for {unknown_percent}% unknown, {} steps", start.elapsed(), verdict.steps);
        assert!(verdict.holds(), "{verdict}");
        // Counts steps instead of time: the machine may be busy.
        assert!(verdict.steps < 3_000_000, "{}", verdict.steps);
    }
}
