//! Wrong histories are reported: by the rule that names the fault, and by the search for a linearization.

use simulation::judge::{Call, History, NotHeld, Reply, Rule, TimeLeft, judge};

use crate::build::*;

/// Asserts that exactly these rules are reported, in the order of [`Rule`].
#[track_caller]
fn caught(history: &History, rules: &[Rule]) {
    let verdict = judge(history);
    assert_eq!(verdict.broken(), rules, "{verdict}");
}

#[test]
fn stale_read_is_reported() {
    let operations = [
        done(1, 0, 1, set("a"), Reply::Written(true)),
        done(1, 2, 3, set("b"), Reply::Written(true)),
        done(2, 4, 5, Call::Get, value("b")),
        done(3, 6, 7, Call::Get, value("a")),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::StaleRead]);
}

#[test]
fn lost_write_is_reported() {
    let operations = [done(1, 0, 1, set("a"), Reply::Written(true)), done(2, 500, 501, Call::Get, ABSENT)];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::WriteLost]);
}

#[test]
fn value_from_before_last_writes_is_reported() {
    let operations = [
        done(1, 0, 1, set("a"), Reply::Written(true)),
        done(1, 2, 3, set("b"), Reply::Written(true)),
        done(1, 4, 5, set("c"), Reply::Written(true)),
        done(2, 6, 7, Call::Get, value("a")),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::WriteLost, Rule::StaleRead]);
}

#[test]
fn deleted_value_must_not_return() {
    let operations = [
        done(1, 0, 1, set("a"), Reply::Written(true)),
        done(1, 2, 3, Call::Delete, Reply::Removed(true)),
        done(2, 4, 5, Call::Get, value("a")),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::WriteLost, Rule::StaleRead]);
}

#[test]
fn reads_during_write_must_not_alternate() {
    let operations = [
        done(1, 0, 1, set("a"), Reply::Written(true)),
        done(1, 2, 100, set("b"), Reply::Written(true)),
        done(2, 4, 5, Call::Get, value("b")),
        done(3, 6, 7, Call::Get, value("a")),
    ];
    caught(&history(operations), &[Rule::NotLinearizable]);
}

#[test]
fn duplicate_increment_result_is_reported() {
    let operations = [
        done(1, 0, 10, Call::Increment, Reply::Integer(1)),
        done(2, 0, 10, Call::Increment, Reply::Integer(1)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::IncrementTwice]);
}

#[test]
fn increment_executed_twice_is_reported() {
    let operations = [
        done(1, 0, 10, Call::Increment, Reply::Integer(1)),
        done(2, 11, 20, Call::Increment, Reply::Integer(3)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::IncrementDoubled]);
}

#[test]
fn unknown_increment_counts_at_most_once() {
    let operations = [
        unknown(1, 0, Call::Increment),
        done(2, 11, 20, Call::Increment, Reply::Integer(1)),
        done(2, 21, 22, Call::Get, value("3")),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::IncrementDoubled]);
}

#[test]
fn lost_increment_is_reported() {
    let operations = [
        done(1, 0, 10, Call::Increment, Reply::Integer(1)),
        done(2, 11, 20, Call::Increment, Reply::Integer(2)),
        done(2, 21, 22, Call::Get, value("1")),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::IncrementLost]);
}

#[test]
fn refused_write_must_not_be_seen() {
    let mut refused = done(1, 0, 1, set("a"), Reply::Written(true));
    refused.outcome = simulation::judge::Outcome::Refused { at_ns: 1_000_000 };
    caught(&history([refused, done(2, 2, 3, Call::Get, value("a"))]), &[Rule::NotLinearizable]);
}

#[test]
fn write_is_invisible_before_its_call() {
    let operations = [done(2, 0, 1, Call::Get, value("a")), unknown(1, 2, set("a"))];
    caught(&history(operations), &[Rule::NotLinearizable]);
}

#[test]
fn unknown_delete_runs_at_most_once() {
    let operations = [
        unknown(1, 0, Call::Delete),
        done(2, 1, 2, set("a"), Reply::Written(true)),
        done(2, 3, 4, Call::Get, ABSENT),
        done(2, 5, 6, set("b"), Reply::Written(true)),
        done(2, 7, 8, Call::Get, ABSENT),
    ];
    caught(&history(operations), &[Rule::NotLinearizable]);
}

#[test]
fn lease_has_one_holder() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(2, 6, 10, acquire("b", 1_000), acquired("b", 2)).at(2),
    ];
    let rules = [Rule::NotLinearizable, Rule::WrongAnswer, Rule::TwoHolders, Rule::EarlyHandOver];
    caught(&history(operations), &rules);
}

#[test]
fn redis_lock_has_one_holder() {
    let operations = [
        done(1, 0, 5, lock("a", 1_000), Reply::Written(true)),
        done(2, 6, 10, lock("b", 1_000), Reply::Written(true)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::TwoHolders, Rule::EarlyHandOver]);
}

#[test]
fn grant_before_expiry_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(1, 500, 2_000, renew("a", 1), renewed("a", 1)).at(2),
        // The renewed lease may expire at 1499 ms, not at 1498 ms. The renewal was answered late, so the two
        // holders never overlapped knowingly.
        done(2, 1_490, 1_498, acquire("b", 1_000), acquired("b", 4)).at(4),
    ];
    let rules = [Rule::NotLinearizable, Rule::WrongAnswer, Rule::EarlyHandOver];
    caught(&history(operations), &rules);
}

#[test]
fn refused_renewal_does_not_end_lease() {
    let operations = [
        done(1, 0, 5, acquire("a", 5_000), acquired("a", 1)).at(1),
        done(1, 1_200, 1_210, renew("a", 1), Reply::NotHeld(NotHeld::Expired)),
        done(2, 1_500, 1_505, acquire("b", 1_000), acquired("b", 3)).at(3),
    ];
    caught(
        &history(operations),
        &[Rule::NotLinearizable, Rule::WrongAnswer, Rule::TwoHolders, Rule::EarlyHandOver],
    );
}

#[test]
fn lease_free_before_expiry_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(2, 990, 998, Call::Inspect, FREE).at(4),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::WrongAnswer]);
}

#[test]
fn decreasing_token_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 7)),
        done(1, 6, 7, release("a", 7), Reply::Released),
        done(2, 8, 9, acquire("b", 1_000), acquired("b", 6)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::TokenBack]);
}

#[test]
fn duplicate_token_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 7)),
        done(1, 6, 7, release("a", 7), Reply::Released),
        done(1, 8, 9, acquire("a", 1_000), acquired("a", 7)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::TokenTwice]);
    let other = done(1, 8, 9, acquire("a", 1_000), acquired("a", 7)).key("other");
    let operations = [done(1, 0, 5, acquire("a", 1_000), acquired("a", 7)), other];
    caught(&history(operations), &[Rule::TokenTwice]);
}

#[test]
fn token_must_contain_its_serial() {
    let operations = [done(1, 0, 5, acquire("a", 1_000), acquired("a", 7)).at(8)];
    // No operation shows the grant that the token refers to.
    caught(&history(operations), &[Rule::TokenNotOfSerial, Rule::GrantUnasked]);
}

#[test]
fn renewal_under_old_token_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(2, 1_100, 1_105, acquire("b", 1_000), acquired("b", 3)).at(3),
        done(1, 1_106, 1_107, renew("a", 1), renewed("a", 1)).at(4),
    ];
    let rules = [Rule::NotLinearizable, Rule::WrongAnswer, Rule::FencedServed, Rule::TwoHolders];
    caught(&history(operations), &rules);
}

#[test]
fn release_under_fenced_token_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(1, 6, 7, take_over("a", 1_000), acquired("a", 2)).at(2),
        done(1, 8, 9, release("a", 1), Reply::Released).at(3),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::WrongAnswer, Rule::FencedServed]);
}

#[test]
fn read_without_acknowledged_write_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 9)).at(9),
        done(2, 6, 7, Call::Inspect, FREE).at(8),
    ];
    // The answer is correct in log order; only time shows that it is old.
    caught(&history(operations), &[Rule::NotLinearizable, Rule::OrderAgainstTime]);
}

#[test]
fn released_lease_must_not_be_shown() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(1, 6, 7, release("a", 1), Reply::Released).at(2),
        done(2, 8, 9, Call::Inspect, held("a", 1, 995)).at(2),
    ];
    let rules = [Rule::NotLinearizable, Rule::WrongAnswer, Rule::WriteLost, Rule::StaleRead];
    caught(&history(operations), &rules);
}

#[test]
fn unlock_must_not_delete_anothers_lock() {
    let operations = [
        done(1, 0, 5, lock("a", 1_000), Reply::Written(true)),
        done(2, 6, 7, unlock("b"), Reply::Removed(true)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable]);
    let operations = [
        done(1, 0, 5, lock("a", 1_000), Reply::Written(true)),
        done(2, 6, 7, unlock("b"), Reply::Removed(false)),
        done(3, 8, 9, lock("c", 1_000), Reply::Written(true)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::TwoHolders, Rule::EarlyHandOver]);
}

#[test]
fn key_without_ttl_must_not_expire() {
    let operations = [
        done(1, 0, 1, lock("a", 1_000), Reply::Written(true)),
        done(1, 2, 3, set("b"), Reply::Written(true)),
        done(1, 5_000, 5_001, Call::TimeLeft, Reply::TimeLeft(TimeLeft::Absent)),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::WriteLost]);
}

#[test]
fn impossible_remaining_time_is_reported() {
    // More than the TTL, and less than the 989 ms that the fastest clock leaves after 10 ms.
    for ms in [1_001, 988] {
        let operations = [
            done(1, 0, 1, lock("a", 1_000), Reply::Written(true)),
            done(1, 5, 10, Call::TimeLeft, Reply::TimeLeft(TimeLeft::Ms(ms))),
        ];
        caught(&history(operations), &[Rule::NotLinearizable]);
    }
}

#[test]
fn impossible_refusal_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(1, 6, 7, release("a", 1), Reply::NotHeld(NotHeld::Fenced)),
        done(1, 8, 9, Call::Inspect, held("a", 1, 995)).at(3),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::FitsNowhere]);
}

#[test]
fn unrequested_grant_is_reported() {
    let operations =
        [unknown(1, 0, acquire("b", 1_000)), done(1, 8, 9, Call::Inspect, held("a", 2, 995)).at(3)];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::GrantUnasked]);
}

#[test]
fn unknown_acquire_grants_at_most_once() {
    let operations = [
        unknown(1, 0, acquire("a", 1_000)),
        done(2, 8, 9, Call::Inspect, held("a", 2, 995)).at(3),
        done(2, 2_000, 2_001, Call::Inspect, held("a", 7, 995)).at(9),
    ];
    caught(&history(operations), &[Rule::NotLinearizable, Rule::GrantUnasked]);
}

#[test]
fn duplicate_serial_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 4)).at(4).index(3),
        done(2, 0, 5, renew("z", 1), renewed("z", 1)).at(4).index(3).key("z"),
    ];
    let verdict = judge(&history(operations));
    assert!(verdict.broken().contains(&Rule::SerialTwice), "{verdict}");
}

#[test]
fn serials_follow_time_across_keys() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 4)).at(4),
        done(1, 6, 7, acquire("a", 1_000), acquired("a", 3)).at(3).key("z"),
    ];
    caught(&history(operations), &[Rule::OrderAgainstTime]);
}

#[test]
fn decreasing_log_index_is_reported() {
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 4)).at(4).index(10),
        done(1, 6, 7, acquire("a", 1_000), acquired("a", 5)).at(5).index(9).key("z"),
    ];
    caught(&history(operations), &[Rule::IndexAgainstSerial]);
}

#[test]
fn expiry_needs_its_own_serial() {
    // Real time would allow the expiry. Only the serials show that nothing happened between 1 and 2.
    let operations = [
        done(1, 0, 5, acquire("a", 1_000), acquired("a", 1)).at(1),
        done(2, 5_000, 5_001, acquire("b", 1_000), acquired("b", 2)).at(2),
    ];
    caught(&history(operations), &[Rule::WrongAnswer]);
}
