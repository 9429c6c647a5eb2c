//! The reports of made-up records.

use domain::reliability::audits::RECONCILED;
use serde_json::{Value, json};
use wire::v1;

use super::document::{Document, Markup, duration, percent};
use super::doubts::note_start_of_halts;
use super::incident::{EVENT_CHARS_MAX, Incident, TIMELINE_AUDITS_MAX, latest_incident};
use super::records::Records;
use super::reliability::Reliability;

const DAY_MS: i64 = 86_400_000;

/// Returns a day with these outages: start, duration, cause and term. A new term has a new leader.
fn day(outages: &[(i64, u64, &str, u64)], audits: Vec<v1::AuditRecord>) -> Records {
    let mut tenures = Vec::new();
    let mut last_term = 1;
    for &(at_ms, duration_ms, _, term) in outages {
        if std::mem::replace(&mut last_term, term) != term {
            tenures.push(v1::Tenure {
                term,
                at_unix_ms: at_ms + duration_ms.cast_signed(),
                ..Default::default()
            });
        }
    }

    let outage = |&(at_unix_ms, duration_ms, cause, term): &(_, _, &str, _)| v1::Outage {
        at_unix_ms,
        duration_ms,
        cause: cause.into(),
        term,
        failover_ms: 0,
    };
    let downtime_ms = outages.iter().map(|outage| outage.1).sum();
    let up_ms = DAY_MS.cast_unsigned() - downtime_ms;
    let leases = v1::AvailabilityResponse {
        to_unix_ms: DAY_MS,
        availability: Some(up_ms as f64 / DAY_MS as f64),
        objective: 0.9999,
        up_ms,
        downtime_ms,
        outages: outages.iter().map(outage).collect(),
        ..Default::default()
    };
    Records {
        leases,
        tenures,
        audits: Some(audits),
        accounts: vec![account("main", true)],
        ..Default::default()
    }
}

fn account(name: &str, reconciled: bool) -> v1::GatewayAccount {
    v1::GatewayAccount { account: name.into(), reconciled, ..Default::default() }
}

fn audit(at_ms: i64, term: u64, action: &str, subject: &str) -> v1::AuditRecord {
    v1::AuditRecord { at_ms, term, action: action.into(), subject: subject.into(), ..Default::default() }
}

fn report(records: &Records) -> Value {
    serde_json::to_value(Reliability::new(records)).expect("it is JSON")
}

/// Returns the verdict on the objective with this name.
fn met(records: &Records, name: &str) -> Option<bool> {
    Reliability::new(records)
        .objectives
        .iter()
        .find(|objective| objective.name == name)
        .expect("it exists")
        .met
}

#[test]
fn trading_recovers_with_next_reconciliation() {
    let audits = vec![
        audit(0, 1, RECONCILED, "main"),
        audit(4_500, 3, RECONCILED, "main"),
        audit(90_000, 3, RECONCILED, "added"),
    ];
    let mut records =
        day(&[(1_000, 700, "crash", 2), (3_000, 900, "timeout", 3), (200_000, 5_000, "quorum", 3)], audits);
    records.accounts.push(account("added", true));
    let report = report(&records);
    // `main` reopens at 4.5 s, after both failovers. The third outage keeps its leader, so it costs only its
    // own 5 s.
    let trading = |index: usize| &report["outages"][index]["trading"];
    assert_eq!(*trading(0), json!([{"account": "main", "recovered_ms": 3_500}]));
    assert_eq!(*trading(1), json!([{"account": "main", "recovered_ms": 1_500}]));
    assert_eq!(
        *trading(2),
        json!([{"account": "added", "recovered_ms": 5_000}, {"account": "main", "recovered_ms": 5_000}])
    );
    assert_eq!(report["time_to_recover"]["leases"], json!({"count": 3, "mean_ms": 2_200, "max_ms": 5_000}));
    assert_eq!(
        report["objectives"][1]["measured"],
        "at most 99.9901 %: outages closed account main for 8.5 s"
    );
}

#[test]
fn failover_objective_ends_at_30_seconds() {
    let reopened = |cause, ms: i64| {
        day(
            &[(1_000, 700, cause, 2)],
            vec![audit(0, 1, RECONCILED, "main"), audit(1_000 + ms, 2, RECONCILED, "main")],
        )
    };
    assert_eq!(met(&reopened("crash", 30_000), "failover_time"), Some(true));
    assert_eq!(met(&reopened("crash", 30_001), "failover_time"), Some(false));
    assert_eq!(met(&reopened("transfer", 30_001), "failover_time"), Some(true));

    // The objective of 99.9 % allows 86.4 s a day.
    assert_eq!(met(&reopened("crash", 86_000), "accounts_open"), None);
    assert_eq!(met(&reopened("crash", 87_000), "accounts_open"), Some(false));
    assert_eq!(met(&Records { audits: None, ..reopened("crash", 1) }, "failover_time"), None);
}

#[test]
fn closed_account_misses_failover_objective() {
    let closed = day(&[(1_000, 700, "crash", 2)], vec![audit(0, 1, RECONCILED, "main")]);
    let closed = Records { accounts: vec![account("main", false)], ..closed };
    assert_eq!(report(&closed)["outages"][0]["recovered_ms"], Value::Null);
    assert_eq!(met(&closed, "failover_time"), Some(false));
}

#[test]
fn take_over_objective_ends_at_30_seconds() {
    let verdict = |take_over: v1::TakeOver| {
        let mut records = day(&[], vec![]);
        let strategy =
            v1::StrategyAvailability { recorded_ms: 1, take_overs: vec![take_over], ..Default::default() };
        records.leases.strategies.push(strategy);
        met(&records, "take_over_time")
    };
    let lasting = |duration_ms| v1::TakeOver { duration_ms, ..Default::default() };

    assert_eq!([verdict(lasting(30_000)), verdict(lasting(30_001))], [Some(true), Some(false)]);
    assert_eq!(verdict(v1::TakeOver { watchdog_ms: 20_000, ..lasting(50_000) }), Some(true));
    assert_eq!(verdict(v1::TakeOver { planned: true, ..lasting(50_000) }), Some(true));
    assert_eq!(verdict(v1::TakeOver { ongoing: true, ..lasting(1) }), None);
}

#[test]
fn verification_objective_ends_at_20_minutes() {
    let verdict = |delays: v1::VerificationDelays| {
        let mut records = day(&[], vec![]);
        records.leases.verification = vec![v1::VerificationDelays::default(), delays];
        met(&records, "verification_time")
    };
    let lasting = |longest_ms| v1::VerificationDelays { longest_ms, ..Default::default() };

    assert_eq!([verdict(lasting(1_200_000)), verdict(lasting(1_200_001))], [Some(true), Some(false)]);
    assert_eq!(verdict(v1::VerificationDelays { uncertain_ms: 1_200_001, ..lasting(1) }), None);
    assert_eq!(verdict(v1::VerificationDelays { incomplete: true, ..lasting(1) }), None);
    assert_eq!(verdict(v1::VerificationDelays { incomplete: true, ..lasting(1_200_001) }), Some(false));
}

#[test]
fn objectives_without_records_have_no_verdict() {
    assert!(Reliability::new(&Records::default()).objectives.iter().all(|objective| objective.met.is_none()));
}

#[test]
fn lease_objective_ends_at_error_budget() {
    // The objective of 99.99 % allows 8.64 s a day.
    assert_eq!(met(&day(&[(0, 8_640, "quorum", 1)], vec![]), "lease_availability"), Some(true));
    assert_eq!(met(&day(&[(0, 8_641, "quorum", 1)], vec![]), "lease_availability"), Some(false));
}

#[test]
fn backup_objective_ends_at_two_hours() {
    // A negative age is that of a backup after the period.
    for (age_ms, verdict) in [(7_200_000, Some(true)), (7_200_001, Some(false)), (-1, None)] {
        let mut records = day(&[], vec![]);
        let job = Some(v1::Job { kind: v1::JobKind::Backup.into(), ..Default::default() });
        records.leases.jobs.push(v1::LastJob {
            job,
            at_unix_ms: 0,
            passed_unix_ms: Some(DAY_MS - age_ms),
            interval_ms: None,
        });
        assert_eq!(met(&records, "data_loss"), verdict);
    }
}

#[test]
fn failed_probes_belong_to_one_opening() {
    let turns = ["open", "half_open", "open", "trip", "closed", "reset", "banned"];
    let audits = (0..).zip(turns).map(|(at, turn)| audit(at * 100, 1, &format!("breaker {turn}"), "sim"));
    let openings = Reliability::new(&day(&[], audits.collect())).breaker_openings.expect("there are audits");
    let openings: Vec<_> =
        openings.iter().map(|opening| (opening.state.as_str(), opening.duration_ms)).collect();
    assert_eq!(openings, [("open", Some(400)), ("trip", Some(200)), ("banned", None)]);
}

#[test]
fn draft_escapes_text_and_names_nobody() {
    let reason = "<b>&amp; | [a](b) `c` \\\n\u{1b}".into();
    let drain = v1::AuditRecord { actor: "ann".into(), reason, ..audit(900, 1, "drain", "2") };
    let records = day(&[(1_000, 700, "crash", 2)], vec![drain]);
    let incident = Incident::new(&records);
    let sources: Vec<_> = incident.timeline.iter().map(|event| event.source).collect();
    assert_eq!(sources, ["operator", "leases", "leader", "leases"]);
    let markdown = incident.document(&records, Markup::Markdown);
    let html = incident.document(&records, Markup::Html);
    assert!(
        markdown.contains(r"| drain: 2: &lt;b&gt;&amp;amp; \| \[a\](b) \`c\` \\; \\u001b |"),
        "{markdown}"
    );
    assert!(html.contains(r"<td>drain: 2: &lt;b&gt;&amp;amp; | [a](b) `c` \; \u001b</td>"), "{html}");
    assert!(html.contains("<svg") && !html.contains("NaN") && !markdown.contains("ann"));
}

/// Returns a document with each kind of block, and whether its plot was drawn.
fn sample(markup: Markup) -> (String, bool) {
    let mut is_drawn = false;
    let mut document = Document::new("Title", markup);
    document.alert("late");
    document.heading("Part");
    document.judged_table(["a", "b"], 1, [(Some(false), ["x".repeat(25), "<".to_owned()])]);
    document.table(["c"], Vec::<[String; 1]>::new());
    document.plot(|| {
        is_drawn = true;
        None
    });
    (document.finish(), is_drawn)
}

#[test]
fn markdown_draws_no_plot() {
    let long = "x".repeat(25);
    let expected = format!("# Title\n\n## Part\n\n| a | b |\n|---|---|\n| {long} | &lt; |\n\nNone.\n");
    assert_eq!(sample(Markup::Markdown), (expected, false));
}

#[test]
fn html_has_all_blocks() {
    let long = "x".repeat(25);
    let body = format!(
        "<h1>Title</h1>\n<p class=\"missed\"><b>late</b></p>\n<h2>Part</h2>\n\
         <table style=\"--1:'a';--2:'b';\">\n<thead><tr><th>a</th><th>b</th></tr></thead>\n\
         <tr class=\"missed\"><td>{long}</td><td class=\"short\"><b>&lt;</b></td></tr>\n</table>\n\
         <p>None.</p>\n</body>\n</html>\n"
    );
    let (html, is_drawn) = sample(Markup::Html);
    assert!(html.ends_with(&body) && is_drawn, "{html}");
}

#[test]
fn html_marks_missed_objectives() {
    let html = |duration_ms| {
        let records =
            Records { accounts: Vec::new(), ..day(&[(1_000, duration_ms, "quorum", 1)], Vec::new()) };
        Reliability::new(&records).document(&records, Markup::Html)
    };
    let marks =
        |html: &str| (html.matches("class=\"missed\"").count(), html.matches("<path class=\"late\"").count());

    assert_eq!(marks(&html(700)), (0, 0));
    assert_eq!(marks(&html(30_000)), (2, 0), "the alert, and the availability of leases");
    assert_eq!(marks(&html(30_001)), (4, 1), "also the time of the failover, and its outage");
    assert!(html(30_001).contains("<b>2 of 8 objectives missed</b>"));
}

#[test]
fn timeline_is_limited() {
    for (count, omitted) in [(TIMELINE_AUDITS_MAX, 0), (TIMELINE_AUDITS_MAX + 1, 1)] {
        let incident = Incident::new(&day(&[], vec![audit(1, 1, "drain", "2"); count]));
        assert_eq!((incident.timeline.len(), incident.timeline_omitted), (TIMELINE_AUDITS_MAX, omitted));
    }
}

#[test]
fn long_audit_record_is_cut() {
    for (length, end) in [(EVENT_CHARS_MAX, ""), (EVENT_CHARS_MAX + 1, "…")] {
        let incident = Incident::new(&day(&[], vec![audit(1, 1, &"é".repeat(length), "")]));
        assert_eq!(incident.timeline[0].what, "é".repeat(EVENT_CHARS_MAX) + end);
    }
}

#[test]
fn figures_are_rounded_down() {
    let durations = [999, 59_999, 259_200, 3_600_000, 2_591_999_999].map(duration);
    assert_eq!(durations, ["999 ms", "59.9 s", "4 min 19 s", "1 h", "29 d 23 h"]);
    assert_eq!([1.0, 0.9999, 0.999_899_99].map(percent), ["100.0000 %", "99.9900 %", "99.9899 %"]);
}

#[test]
fn part_of_an_outage_proves_nothing() {
    for (at_ms, expected) in [(0, None), (1, Some(true)), (DAY_MS - 20_000, None)] {
        let records = Records { accounts: Vec::new(), ..day(&[(at_ms, 20_000, "quorum", 1)], Vec::new()) };
        assert_eq!(met(&records, "failover_time"), expected, "at {at_ms}");
    }
}

#[test]
fn slow_drill_proves_no_restore_time() {
    for (duration_ms, expected) in [(900_000, Some(true)), (900_001, None)] {
        let mut records = day(&[], vec![audit(5, 1, "drill restore", "passed")]);
        let job = Some(v1::Job { duration_ms, ..Default::default() });
        records.leases.jobs.push(v1::LastJob {
            job,
            at_unix_ms: 5,
            passed_unix_ms: Some(5),
            interval_ms: None,
        });
        assert_eq!(met(&records, "restore_time"), expected);
    }
}

/// The objectives that the records of outages, stops and take-overs decide.
const OF_RECORDS: [&str; 4] = ["lease_availability", "accounts_open", "failover_time", "take_over_time"];

/// Returns a day with these outages, an account, a strategy, a restore drill and a backup.
fn desk_day(outages: &[(i64, u64, &str, u64)]) -> Records {
    let mut records =
        Records { accounts: Vec::new(), ..day(outages, vec![audit(5, 1, "drill restore", "passed")]) };
    let recorded_ms = DAY_MS.cast_unsigned();
    let job = Some(v1::Job { kind: v1::JobKind::Backup.into(), ..Default::default() });

    let period = &mut records.leases;
    period.trading.push(v1::AccountAvailability {
        availability: Some(1.0),
        recorded_ms,
        ..Default::default()
    });
    period.strategies.push(v1::StrategyAvailability { recorded_ms, ..Default::default() });
    period.jobs.push(v1::LastJob {
        job,
        at_unix_ms: DAY_MS,
        passed_unix_ms: Some(DAY_MS),
        interval_ms: None,
    });
    records
}

fn with_unknown(cause: &str, at_unix_ms: i64, duration_ms: u64) -> Records {
    let mut records = desk_day(&[]);
    records.leases.unknown.push(v1::Outage {
        at_unix_ms,
        duration_ms,
        cause: cause.into(),
        ..Default::default()
    });
    records
}

fn with_total(total: v1::DayTotal) -> Records {
    let mut records = desk_day(&[]);
    records.leases.totals.push(total);
    records.leases.strategies[0].totals.push(total);
    records
}

fn verdicts(records: &Records) -> [Option<bool>; 4] {
    OF_RECORDS.map(|name| met(records, name))
}

#[test]
fn only_missing_time_takes_success_back() {
    let (yes, no) = (Some(true), Some(false));
    for (cause, expected) in [
        ("unrecorded", [yes; 4]),
        ("clock", [yes; 4]),
        ("unconfirmed", [None; 4]),
        ("restore", [no, no, None, None]),
    ] {
        assert_eq!(verdicts(&with_unknown(cause, 1_000, 35_000)), expected, "{cause}");
    }

    let restored = v1::DayTotal { restore_ms: 35_000, ..Default::default() };
    assert_eq!(verdicts(&with_total(restored)), [no, no, None, None]);
    assert_eq!(verdicts(&with_total(v1::DayTotal { cut: true, ..restored })), [None; 4]);
}

#[test]
fn recovery_proves_no_success() {
    assert_eq!(verdicts(&desk_day(&[(1_000, 700, "recovery", 2)])), [None; 4]);
    assert_eq!(
        verdicts(&with_total(v1::DayTotal { majority_lost_ms: 700, ..Default::default() })),
        [None; 4]
    );
    assert_eq!(
        verdicts(&desk_day(&[(1_000, 40_000, "recovery", 2)])),
        [Some(false), None, Some(false), None]
    );
}

#[test]
fn lost_records_concern_their_objectives() {
    let yes = Some(true);
    let none = v1::LostRecords::default();
    for (lost, expected) in [
        (v1::LostRecords { outages_until_unix_ms: Some(1), ..none }, [None, None, None, yes]),
        (v1::LostRecords { stops_until_unix_ms: Some(1), ..none }, [yes, None, None, yes]),
        (v1::LostRecords { take_overs_until_unix_ms: Some(1), ..none }, [yes, yes, yes, None]),
    ] {
        let mut records = desk_day(&[]);
        records.leases.lost = Some(lost);
        assert_eq!(verdicts(&records), expected, "{lost:?}");
    }
}

#[test]
fn time_before_level_6_lacks_stops() {
    for (action, subject, expected) in [
        ("upgrade finish", "feature level 6", None),
        ("upgrade finish", "feature level 7", Some(true)),
        ("init", "feature level 6", Some(true)),
    ] {
        let mut records = desk_day(&[]);
        note_start_of_halts(&mut records.leases, &[audit(5, 1, action, subject)]);
        assert_eq!(met(&records, "accounts_open"), expected, "{action}: {subject}");
    }
}

#[test]
fn long_restore_proves_neither_time_nor_loss() {
    let yes = Some(true);
    for (at_ms, duration_ms, expected) in [
        (1, 900_000, [yes, yes]),
        (1, 900_001, [None, yes]),
        (1, 7_200_001, [None, None]),
        (0, 1_000, [None, None]),
    ] {
        let records = with_unknown("restore", at_ms, duration_ms);
        assert_eq!(["restore_time", "data_loss"].map(|name| met(&records, name)), expected, "{duration_ms}");
    }
}

/// The restored state has the record of the backup before its own, or none.
#[test]
fn restored_backup_counts_as_last() {
    for earlier_ms in [None, Some(0)] {
        let mut records = with_unknown("restore", DAY_MS - 60_000, 35_000);
        records.leases.jobs[0].passed_unix_ms = earlier_ms;

        let data_loss = &report(&records)["objectives"][5];
        assert_eq!(data_loss["measured"], "the last backup is 1 min old");
        assert_eq!(data_loss["met"], true);
    }

    let mut cut = with_unknown("restore", 0, 35_000);
    cut.leases.jobs.clear();
    assert_eq!(met(&cut, "data_loss"), None);
}

#[test]
fn dropped_failures_are_judged() {
    for (late_failures, cut, expected) in
        [(0, false, Some(true)), (1, false, Some(false)), (0, true, Some(true)), (1, true, None)]
    {
        let records = with_total(v1::DayTotal { failures: 2, late_failures, cut, ..Default::default() });
        assert_eq!(verdicts(&records)[2..], [expected; 2], "{late_failures} late, cut: {cut}");
    }

    let mut records = desk_day(&[(1_000, 700, "crash", 2)]);
    records.leases.outages[0].failover_ms = 30_001;
    assert_eq!(met(&records, "failover_time"), Some(false));
}

/// The objectives allow 8.64 s and 86.4 s a day.
#[test]
fn uncertain_downtime_must_fit_the_budget() {
    for (uncertain_ms, expected) in [(8_600, Some(true)), (8_700, None)] {
        let mut records = desk_day(&[]);
        records.leases.uncertain_ms = uncertain_ms;
        records.leases.trading[0].uncertain_ms = 10 * uncertain_ms;
        assert_eq!(verdicts(&records)[..2], [expected; 2]);
    }
}

/// The clock skips an hour between the crash and the reconciliation.
#[test]
fn clock_step_prolongs_no_failover() {
    let audits = vec![audit(0, 1, RECONCILED, "main"), audit(3_603_000, 2, RECONCILED, "main")];
    let mut records = day(&[(1_000, 700, "crash", 2)], audits);
    records.leases.unknown = with_unknown("clock", 2_000, 3_600_000).leases.unknown;
    assert_eq!(report(&records)["outages"][0]["recovered_ms"], 2_000);
}

/// The reconciliation after a restore of an hour ends last.
#[test]
fn incident_covers_whole_restore() {
    let mut records = with_unknown("restore", 1_000, 3_600_000);
    let stop = v1::TradingStop { at_unix_ms: 3_601_000, duration_ms: 200, ..Default::default() };
    records.leases.trading[0].stops.push(stop);

    assert_eq!(latest_incident(&records.leases), Some(1_000..3_601_200));
    assert!(Incident::new(&records).summary.starts_with("The cluster was restored from a backup."));
}

#[test]
fn dropped_stop_outranks_planned_ones() {
    let mut records = desk_day(&[(7_000_000, 10, "transfer", 2)]);
    let total =
        v1::DayTotal { at_unix_ms: 1_000, duration_ms: 9_000, unplanned_ms: 5_000, ..Default::default() };
    records.leases.trading[0].totals.push(total);

    assert_eq!(latest_incident(&records.leases), Some(1_000..10_000));
    let draft = Incident::new(&records).document(&records, Markup::Markdown);
    assert!(
        draft.contains("5.0 s of unplanned downtime") && draft.contains("Totals of older records"),
        "{draft}"
    );
}
