//! The diagnosis of three nodes whose answers a test changes.

mod safeguards;

use diagnosis::limits::{
    CERTIFICATE_CRITICAL_DAYS, CERTIFICATE_WARNING_DAYS, DISK_WARNING_DAYS, EXCHANGE_CLOCK_DIFFERENCE_MAX_MS,
    FAILURE_SPACING_MS, FAILURES_MIN, LAG_MAX, SYMBOLS_NAMED_MAX,
};
use diagnosis::{Survey, diagnose};
use wire::v1::{self, Severity};

const LEVEL: u32 = 5;
const DAY_MS: i64 = 86_400_000;

fn member(id: u64) -> v1::Member {
    v1::Member {
        id,
        name: format!("node{id}"),
        api: format!("host{id}:7101"),
        voter: true,
        ..Default::default()
    }
}

/// Returns the answer of a node in a healthy cluster that node 1 leads.
fn answer(id: u64) -> v1::StatusResponse {
    let node = v1::NodeStatus {
        member: Some(member(id)),
        version: "0.7.0".into(),
        level: LEVEL,
        newest_level: LEVEL,
        ..Default::default()
    };
    v1::StatusResponse {
        header: Some(v1::ReplyHeader { cluster_id: "ours".into(), ..Default::default() }),
        node: Some(node),
        members: (1..=3).map(member).collect(),
        proven_leader: Some(1),
        proven_active: Some(1),
        proven_term: Some(1),
        up: if id == 1 { vec![1, 2, 3] } else { Vec::new() },
        ..Default::default()
    }
}

/// Returns the diagnosis of three healthy nodes after a change of their answers. Node 1 has index 0.
fn diagnose_with(change: impl FnOnce(&mut Vec<v1::StatusResponse>)) -> v1::Diagnosis {
    let mut answers = (1..=3).map(answer).collect();
    change(&mut answers);
    diagnose(answers.into(), 0)
}

fn status_mut(answer: &mut v1::StatusResponse) -> &mut v1::NodeStatus {
    answer.node.get_or_insert_default()
}

fn codes(diagnosis: &v1::Diagnosis) -> Vec<&str> {
    diagnosis.problems.iter().map(|problem| &*problem.code).collect()
}

#[test]
fn healthy_cluster_has_no_problems() {
    let healthy = diagnose_with(|_| {});
    assert_eq!((healthy.leader, healthy.failure_tolerance, healthy.nodes.len()), (Some(1), 1, 3));
    assert_eq!(healthy.problems, []);
}

/// Only the leader relays reads, so the list of a node that has led before is out of date.
#[test]
fn leader_names_throttled_bot() {
    for (node, expected) in [(0, &["bot_throttled"][..]), (1, &[])] {
        let route = v1::Way { throttled_strategies: vec!["trend".into()], ..Default::default() };
        assert_eq!(codes(&diagnose_with(|answers| answers[node].ways.push(route))), expected);
    }
}

#[test]
fn order_and_repetition_change_nothing() {
    let draining =
        |answers: &mut Vec<_>| answers.iter_mut().for_each(|answer| status_mut(answer).draining = true);
    let shuffled = diagnose_with(|answers| {
        *answers = [3, 1, 2, 3].map(answer).into();
        draining(answers);
    });
    assert_eq!(shuffled, diagnose_with(draining));
}

#[test]
fn silent_node_costs_the_tolerance() {
    let one_down = diagnose_with(|answers| answers.truncate(2));
    assert_eq!(codes(&one_down), ["node_unreachable", "no_failure_tolerance"]);
    assert_eq!(one_down.problems[0].what, "node3 does not answer at host3:7101");
}

#[test]
fn node_that_stops_replicating_costs_tolerance() {
    let not_replicating = diagnose_with(|answers| answers[0].up = vec![1, 2]);
    assert_eq!(codes(&not_replicating), ["node_not_replicating", "no_failure_tolerance"]);
}

#[test]
fn lone_node_reports_no_quorum() {
    let alone = diagnose_with(|answers| {
        *answers = vec![v1::StatusResponse {
            proven_leader: None,
            proven_active: None,
            proven_term: None,
            ..answer(2)
        }];
    });
    assert_eq!(codes(&alone), ["no_quorum", "node_unreachable", "node_unreachable"]);
    assert_eq!((alone.leader, alone.problems[0].severity()), (None, Severity::Critical));
}

/// All nodes can read a higher feature level than the cluster has. A node that does not answer may be too old
/// for it.
#[test]
fn upgrade_waits_for_silent_node() {
    let unfinished =
        |answers: &mut Vec<_>| answers.iter_mut().for_each(|answer| status_mut(answer).level = LEVEL - 1);
    assert_eq!(codes(&diagnose_with(unfinished)), ["upgrade_unfinished"]);
    let one_down = diagnose_with(|answers| {
        answers.truncate(2);
        unfinished(answers);
    });
    assert!(!codes(&one_down).contains(&"upgrade_unfinished"), "{one_down:?}");
}

/// The third answer is from a node of another cluster, from node 3 with an empty data directory, or from a
/// new node 4. In each case member 3 counts as unreachable.
#[test]
fn outsider_is_no_voter() {
    for (id, cluster, code) in
        [(3, "theirs", "node_of_other_cluster"), (3, "", "node_data_lost"), (4, "", "node_not_added")]
    {
        let diagnosis = diagnose_with(|answers| {
            answers[2] = v1::StatusResponse { proven_term: None, ..answer(id) };
            answers[2].header.get_or_insert_default().cluster_id = cluster.into();
        });
        assert_eq!(codes(&diagnosis), ["node_unreachable", "no_failure_tolerance", code]);
    }
}

/// Node 4 answers for this cluster, but the leader lists only nodes 1 to 3.
#[test]
fn running_removed_node_is_reported() {
    let removed = diagnose_with(|answers| answers.push(answer(4)));
    assert_eq!((codes(&removed), removed.failure_tolerance), (vec!["node_removed"], 1));
}

/// The lag of a follower and the clock difference from an exchange are no problem at their limits, and are
/// one just above.
#[test]
fn thresholds_hold_at_their_values() {
    for (excess, expected) in [(0, vec![]), (1, vec!["node_lagging", "exchange_clock_skew"])] {
        let diagnosis = diagnose_with(|answers| {
            // Node 3 stays at index 0, so it lags by the length of the others' logs.
            for answer in &mut answers[..2] {
                status_mut(answer).last_log = LAG_MAX + excess;
                status_mut(answer).applied = LAG_MAX + excess;
            }
            let ahead_ms = -(EXCHANGE_CLOCK_DIFFERENCE_MAX_MS + excess).cast_signed();
            answers[1].exchange_clocks.push(v1::ExchangeClock { venue: "sim".into(), ahead_ms });
        });
        assert_eq!(codes(&diagnosis), expected);
    }
}

#[test]
fn certificate_severity_grows_towards_expiry() {
    let [warning_ms, critical_ms] =
        [CERTIFICATE_WARNING_DAYS, CERTIFICATE_CRITICAL_DAYS].map(|days| days.cast_signed() * DAY_MS);
    for (ends_unix_ms, expected) in [
        (warning_ms, None),
        (warning_ms - 1, Some(Severity::Warning)),
        (critical_ms, Some(Severity::Warning)),
        (critical_ms - 1, Some(Severity::Critical)),
        (i64::MIN, Some(Severity::Critical)),
    ] {
        let certificate = v1::Certificate { ends_unix_ms, ..Default::default() };
        let diagnosis = diagnose_with(|answers| answers[1].certificates.push(certificate));
        assert_eq!(diagnosis.problems.first().map(v1::Problem::severity), expected, "{ends_unix_ms}");
    }
}

#[test]
fn closed_symbols_make_one_problem() {
    for (count, end) in [(SYMBOLS_NAMED_MAX, "S9: halted"), (SYMBOLS_NAMED_MAX + 1, "S9 and 1 more: halted")]
    {
        let closure =
            Some(v1::Closure { code: "halted".into(), cause: "halted".into(), next: String::new() });
        let group =
            |number| v1::ClosedSymbols { closure: closure.clone(), symbols: vec![format!("S{number}")] };
        let account = v1::GatewayAccount {
            reconciled: true,
            closed_symbols: (0..count).map(group).collect(),
            ..Default::default()
        };
        let diagnosis = diagnose_with(|answers| {
            // The diagnosis takes the accounts from the node that has applied the most.
            status_mut(&mut answers[1]).applied = 1;
            answers[1].accounts.push(account);
        });
        assert_eq!(codes(&diagnosis), ["symbols_closed"]);
        assert!(diagnosis.problems[0].what.ends_with(end), "{:?}", diagnosis.problems);
    }
}

/// Each case has the applied index of the three nodes. A node's kill switch has that index as its serial, so
/// the diagnosis shows whose state it has taken.
#[test]
fn dropping_older_trading_changes_nothing() {
    for applied in [[1, 1, 1], [2, 1, 1], [1, 2, 2]] {
        let mut survey = Survey::from(Vec::from_iter((1..=3).map(answer)));
        for (answer, applied) in survey.answers.iter_mut().zip(applied) {
            status_mut(answer).applied = applied;
            answer.kill_switches.push(v1::Switch { serial: applied, ..Default::default() });
        }
        let whole = diagnose(survey.clone(), 0);
        survey.drop_older_trading();
        assert_eq!(survey.answers.iter().flat_map(|answer| &answer.kill_switches).count(), 1);
        assert_eq!(diagnose(survey, 0), whole);
    }
}

/// Node 2 failed to connect to node 3 100 ms ago. That is a problem only if node 3 has run for longer.
#[test]
fn failed_connection_counts_once_peer_runs() {
    let failed = |uptime_ms| {
        diagnose_with(|answers| {
            let kind = v1::LatentFaultKind::Peer.into();
            answers[1].latent_faults =
                vec![v1::LatentFault { kind, peer: Some(3), age_ms: 100, ..Default::default() }];
            status_mut(&mut answers[2]).uptime_ms = uptime_ms;
        })
    };
    assert_eq!(codes(&failed(101)), ["no_failure_tolerance", "peer_connection_failed"]);
    assert_eq!(failed(100).problems, [], "node 3 was not running yet");
}

/// Returns the codes of the problems that follow from no other. A table shows only these.
fn root_causes(diagnosis: &v1::Diagnosis) -> Vec<&str> {
    diagnosis
        .problems
        .iter()
        .filter(|problem| problem.caused_by.is_none())
        .map(|problem| &*problem.code)
        .collect()
}

/// Adds the verdict that the account `main` can trade.
fn add_trading_account(answer: &mut v1::StatusResponse) {
    let state = v1::TradingState::Trading.into();
    answer.verdicts =
        vec![v1::Verdict { account: "main".into(), venue: "sim".into(), state, obstacles: vec![] }];
}

/// No node has committed for 4 s, and the disk of node 2 hangs. The account would be trading by the log
/// alone.
#[test]
fn cluster_without_commits_stops_accounts() {
    let hung = diagnose_with(|answers| {
        answers.iter_mut().for_each(add_trading_account);
        answers.iter_mut().for_each(|answer| status_mut(answer).commit_pause_ms = Some(4000));
        status_mut(&mut answers[1]).disk_stall_ms = Some(4000);
        answers[0].up = vec![1, 3];
    });
    assert_eq!(root_causes(&hung), ["no_commits", "disk_hangs"]);
    assert_eq!(hung.problems[0].severity(), Severity::Critical);

    let verdict = &hung.verdicts[0];
    assert_eq!((verdict.state(), &*verdict.obstacles[0].code), (v1::TradingState::Stopped, "no_commits"));
}

#[test]
fn stuck_node_is_named() {
    let diagnosis = diagnose_with(|answers| status_mut(&mut answers[2]).cut_off = true);
    assert_eq!(codes(&diagnosis), ["node_not_serving"]);
    assert!(diagnosis.problems[0].what.starts_with("node3 "));
}

/// The breaker is open, and the account is not reconciled and has unresolved orders. If no node reaches the
/// exchange, that is the cause of the six other problems: those three, and the three routes. If only one node
/// fails, the exchange is not blamed.
#[test]
fn exchange_outage_is_one_row() {
    let with_faults = |failing_nodes: usize| {
        diagnose_with(|answers| {
            for (at, answer) in answers.iter_mut().enumerate() {
                add_trading_account(answer);
                let (venue, state) = (String::from("sim"), v1::BreakerState::Open.into());
                let fault = (at < failing_nodes).then(|| "refused".into());
                answer.ways.push(v1::Way { venue: venue.clone(), fault, ..Default::default() });
                answer.breakers.push(v1::StandingBreaker { venue, state, reason: String::new() });
                answer.accounts.push(v1::GatewayAccount {
                    account: "main".into(),
                    unresolved: 2,
                    ..Default::default()
                });
            }
        })
    };

    let outage = with_faults(3);
    assert_eq!((root_causes(&outage), outage.problems.len()), (vec!["exchange_down"], 7));
    assert_eq!(root_causes(&with_faults(1)), ["breaker_open", "exchange_unreachable"]);
}

/// Node 3 is only a learner, in a cluster that has had three voters. The next step must be its promotion.
#[test]
fn lost_voter_names_its_promotion() {
    let diagnosis = diagnose_with(|answers| {
        for answer in answers {
            answer.members[2].voter = false;
            status_mut(answer).lacks_voters = true;
        }
    });
    assert_eq!(codes(&diagnosis), ["too_few_voters"]);
    assert!(diagnosis.problems[0].next.ends_with("tenure member promote 3"), "{:?}", diagnosis.problems);
}

#[test]
fn note_of_follower_names_its_node() {
    let note = v1::TradingNote { what: "writes were refused".into(), ..Default::default() };
    let diagnosis = diagnose_with(|answers| answers[2].node_notes.push(note));

    assert_eq!(
        Vec::from_iter(diagnosis.notes.iter().map(|note| &*note.what)),
        ["node3: writes were refused"]
    );
    assert!(diagnosis.problems.is_empty());
}

#[test]
fn kind_of_finding_decides_its_code() {
    let of_symbol =
        v1::Finding { id: 7, account: "hedge".into(), symbol: Some("BTCUSDT".into()), ..Default::default() };
    for (finding, code) in [
        (v1::Finding { symbol: None, asset: "USDT".into(), ..of_symbol.clone() }, "balance_differs"),
        (v1::Finding { order_id: Some(5), ..of_symbol.clone() }, "position_liquidated"),
        (of_symbol, "position_differs"),
    ] {
        let diagnosis = diagnose_with(|answers| {
            answers.iter_mut().for_each(|answer| answer.findings.push(finding.clone()))
        });
        let [problem] = &diagnosis.problems[..] else { panic!("{:?}", diagnosis.problems) };
        assert_eq!(problem.code, code);
        assert!(problem.next.contains("tenure reconcile accept 7"), "{problem:?}");
    }
}

/// Each case has the number of crashes of the three nodes, and the nodes that are named. The third case is a
/// power cut, and the fourth one with a further crash.
#[test]
fn only_repeated_crashes_are_problems() {
    let cases: [([i64; 3], &[&str]); 6] = [
        ([1, 0, 0], &[]),
        ([2, 0, 0], &[]),
        ([1, 1, 1], &[]),
        ([1, 2, 1], &[]),
        ([0, 3, 0], &["node2"]),
        ([2, 1, 2], &["node1", "node3"]),
    ];
    for (counts, expected) in cases {
        let diagnosis = diagnose_with(|answers| {
            for (answer, count) in answers.iter_mut().zip(counts) {
                status_mut(answer).crashes_unix_ms = (0..count).collect();
            }
        });
        let named = Vec::from_iter(diagnosis.problems.iter().map(|problem| &*problem.subject));
        assert_eq!(named, expected, "{counts:?}");
    }
}

/// Node 1 has missed the last crash of node 3, and node 2 has not.
#[test]
fn crash_loop_stays_while_node_is_down() {
    let with_answers = |count| {
        diagnose_with(|answers| {
            for (answer, crashes_unix_ms) in answers.iter_mut().zip([vec![0, 1000], vec![0, 1000, 2000]]) {
                answer.peer_reports.push(v1::MemberReport { member: Some(member(3)), crashes_unix_ms });
            }
            answers.truncate(count);
        })
    };

    let down = with_answers(2);
    assert_eq!(codes(&down), ["node_unreachable", "no_failure_tolerance", "node_crash_loop"]);
    let what =
        "node3 keeps crashing: 3 times since 1970-01-01T00:00:00.000Z, last at 1970-01-01T00:00:02.000Z";
    assert_eq!((&*down.problems[2].what, down.problems[2].since_unix_ms), (what, Some(0)));
    assert_eq!(with_answers(3).problems, [], "it has returned from a clean restart");
}

/// Returns failures of the venue `sim` with these numbers, at a fixed distance.
fn failures(numbers: std::ops::Range<usize>, distance_ms: u64) -> Vec<v1::ExchangeFailures> {
    let at_unix_ms = numbers.map(|number| number as i64 * distance_ms.cast_signed()).collect();
    vec![v1::ExchangeFailures { venue: "sim".into(), at_unix_ms }]
}

/// Every node reports the same outages from its log, and the leader has lost its stream in each.
#[test]
fn short_outages_count_once_each() {
    for (count, distance_ms, expected) in [
        (FAILURES_MIN, FAILURE_SPACING_MS, vec!["exchange_flapping"]),
        (FAILURES_MIN - 1, FAILURE_SPACING_MS, vec![]),
        (FAILURES_MIN, FAILURE_SPACING_MS - 1, vec![]),
    ] {
        let diagnosis = diagnose_with(|answers| {
            answers.iter_mut().for_each(|answer| answer.short_outages = failures(0..count, distance_ms));
            answers[0].stream_drops = failures(0..count, distance_ms);
        });
        assert_eq!(codes(&diagnosis), expected, "{count} at {distance_ms} ms");
    }
}

#[test]
fn stream_drops_add_up_across_leaders() {
    let diagnosis = diagnose_with(|answers| {
        answers[2].stream_drops = failures(0..2, 60_000);
        answers[0].stream_drops = failures(2..FAILURES_MIN, 60_000);
    });
    let [problem] = &diagnosis.problems[..] else { panic!("{:?}", diagnosis.problems) };
    let beginning = "sim keeps failing briefly: an event stream has dropped 4 times since";
    assert!(problem.subject == "sim" && problem.what.starts_with(beginning), "{problem:?}");
}

#[test]
fn filling_disk_warns_two_weeks_ahead() {
    let with_days = |days| {
        let disk = v1::DiskSpace { free_bytes: 0, loss_bytes_per_day: Some(1 << 30), days_left: Some(days) };
        diagnose_with(|answers| status_mut(&mut answers[1]).disk = Some(disk))
    };
    assert_eq!(with_days(DISK_WARNING_DAYS + 1).problems, []);

    let filling = with_days(DISK_WARNING_DAYS);
    assert_eq!(codes(&filling), ["disk_filling"]);
    assert_eq!(filling.problems[0].what, "the disk of node2 fills in 14 days at 1.0 GiB a day");
}

/// The member list has a wrong Redis address of node 3, and no HTTP address. Its API address differs only in
/// case.
#[test]
fn wrong_addresses_name_their_correction() {
    let diagnosis = diagnose_with(|answers| {
        answers[0].members[2].redis = "other:6379".into();
        let advertised = status_mut(&mut answers[2]).member.get_or_insert_default();
        advertised.api = "HOST3:7101".into();
        advertised.redis = "host3:6379".into();
        advertised.http = "[::1]:7180".into();
    });

    let [problem] = &diagnosis.problems[..] else { panic!("{:?}", diagnosis.problems) };
    assert_eq!(
        problem.what,
        "node3 serves redis at host3:6379, but the member list has other:6379; http at [::1]:7180, but the member list has none"
    );
    assert_eq!(problem.next, "tenure member update 3 --redis host3:6379 --http '[::1]:7180'");
}

/// Node 3 does not answer at its listed API address. The leader's report of it counts only while it
/// replicates.
#[test]
fn leader_reveals_wrong_api_address() {
    for (up, is_named) in [(vec![1, 2, 3], true), (vec![1, 2], false)] {
        let diagnosis = diagnose_with(|answers| {
            let member = Some(v1::Member { api: "host3:8101".into(), ..member(3) });
            answers[0].peer_reports.push(v1::MemberReport { member, ..Default::default() });
            answers[0].up = up;
            answers.truncate(2);
        });
        let mut steps = diagnosis.problems.iter().map(|problem| &problem.next);
        assert_eq!(steps.any(|next| next == "tenure member update 3 --api host3:8101"), is_named);
    }
}

/// The leader has never reached node 3, so its data directory is empty. It has not lost any data.
#[test]
fn wrong_peer_address_is_no_data_loss() {
    let diagnosis = diagnose_with(|answers| {
        answers[0].members[2] = v1::Member { peer: "typo:7102".into(), voter: false, ..member(3) };
        answers[2] = v1::StatusResponse { header: None, proven_term: None, ..answer(3) };
        status_mut(&mut answers[2]).member.get_or_insert_default().peer = "host3:7102".into();
    });
    assert_eq!(codes(&diagnosis), ["node_unreachable", "member_address_differs"]);
    assert!(diagnosis.problems[1].next.contains("tenure member add --peer host3:7102 --api host3:7101 "));
}
