//! Tests of the budget: refusals, evictions, and that its sum stays right.

use bytes::Bytes;
use futures_util::FutureExt;
use proptest::prelude::*;

use crate::Priority::{Ordinary, Vital};
use crate::limits::{BUDGET_BYTES_MIN, SMALL_BYTES_MAX};
use crate::{Budget, Held, Share, with_guard};

const MIB: usize = 1 << 20;

/// Returns a budget of 8 MiB, of which 2 are the reserve, and three connections.
fn three_connections() -> (Budget, [Share; 3]) {
    let budget = Budget::new(8 * MIB);
    let shares = [(); 3].map(|()| budget.open(None));
    (budget, shares)
}

#[test]
fn budget_follows_memory_of_node() {
    let budget_of = |gibibytes: usize| Budget::of_node(gibibytes << 30).usage().budget_bytes;
    assert_eq!([1, 2, 8].map(budget_of), [BUDGET_BYTES_MIN, BUDGET_BYTES_MIN, 512 * MIB]);
}

#[test]
fn large_buffer_leaves_the_reserve() {
    let (budget, [first, second, _]) = three_connections();
    assert!(first.try_hold(6 * MIB + 1, Ordinary).is_err());
    let all = first.try_hold(6 * MIB, Ordinary).unwrap();

    let refusal = second.try_hold(SMALL_BYTES_MAX + 1, Ordinary).unwrap_err().to_string();
    assert!(refusal.contains("of 81 KiB, because its clients hold 6 of 8 MiB"), "{refusal}");
    assert_eq!(budget.usage().refusals, 2);

    drop(all);
    assert!(second.try_hold(6 * MIB, Ordinary).is_ok());
}

#[test]
fn small_and_vital_buffers_use_reserve() {
    let (budget, [first, second, _]) = three_connections();
    let _all = first.try_hold(6 * MIB, Ordinary).unwrap();
    assert!(!budget.is_short());

    let _small = second.try_hold(SMALL_BYTES_MAX, Ordinary).unwrap();
    let _vital = second.try_hold(2 * MIB - SMALL_BYTES_MAX, Vital).unwrap();
    assert!(budget.is_short());
    assert_eq!(budget.usage().evictions, 0);
}

#[test]
fn largest_holder_is_evicted_once() {
    let (budget, shares) = three_connections();
    let _held = [shares[0].hold(3 * MIB), shares[1].hold(5 * MIB), shares[2].hold(1), shares[2].hold(1)];

    assert_eq!(shares.each_ref().map(|share| share.evicted().now_or_never().is_some()), [false, true, false]);
    assert_eq!(budget.usage().evictions, 1);
}

#[test]
fn growth_stops_until_evicted_memory_returns() {
    let (_, [first, second, third]) = three_connections();
    let _unfreed = first.hold(10 * MIB);

    let _held = [second.hold(SMALL_BYTES_MAX + 1), third.hold(SMALL_BYTES_MAX)];
    assert_eq!([first, second, third].map(|share| share.is_evicted()), [true, true, false]);
}

#[test]
fn queued_bytes_count_until_dropped() {
    let (budget, [share, ..]) = three_connections();
    let mut reply = with_guard(Bytes::from_static(b"reply"), share.hold(5));
    let rest = reply.split_off(2);

    drop((reply, share));
    assert_eq!((&rest[..], budget.usage().held_bytes), (&b"ply"[..], 5));
    drop(rest);
    assert_eq!(budget.usage().held_bytes, 0);
}

proptest! {
    /// The first connection only renews its lease, and the others do anything.
    #[test]
    fn floods_fit_and_spare_small_holder(
        steps in prop::collection::vec((1..20_usize, 0..3 * MIB, any::<bool>()), 1..200),
    ) {
        let budget = Budget::new(8 * MIB);
        let connect = || {
            let share = budget.open(None);
            (share.hold(0), share)
        };
        let mut connections: Vec<(Held, Share)> = (0..20).map(|_| connect()).collect();

        for (index, bytes, is_refusable) in steps {
            let (held, _) = &connections[index];
            if is_refusable {
                let _ = held.grow_to(bytes, Ordinary);
            } else {
                held.resize(bytes);
            }

            let (_, holder) = &connections[0];
            prop_assert!(holder.try_hold(SMALL_BYTES_MAX, Ordinary).is_ok() && !holder.is_evicted());

            for connection in connections.iter_mut().filter(|(_, share)| share.is_evicted()) {
                *connection = connect();
            }
            let sum: usize = connections.iter().map(|(_, share)| share.held_bytes()).sum();
            prop_assert_eq!(budget.usage().held_bytes, sum);
            prop_assert!(sum <= 8 * MIB);
        }
    }
}
