//! The sections of the reports for people.

use domain::trading::HaltCause;
use tenure_json::availability::{AccountAvailability, DayTotal, StrategyAvailability, TakeOver, TradingStop};
use tenure_json::election::ElectionAvailability;
use wire::v1;

use super::document::{Document, duration, percent};
use super::objectives::{ACCOUNTS_OPEN_MIN, is_late};
use super::plot;
use super::reliability::{Durations, Outage, Reliability};

const WITHOUT_AUDITS: &str = "Unknown: the audit history cannot be read.";

/// Returns the meaning of the cause of an outage, of a stop, of a take-over or of unknown time.
pub(super) fn explanation(cause: &str) -> &str {
    match cause {
        "crash" => "the connection to the leader broke",
        "timeout" => "the leader was silent until the election timeout",
        "transfer" => "leadership was handed over",
        "drain" => "the leader was drained for a planned stop",
        "quorum" => "the leader had no quorum",
        "stall" => "the leader's process did not run, and no other node took over",
        "restart" => "a majority of the nodes was down or cut off",
        "recovery" => "a majority was lost, and the cluster was recovered from one node",
        "unrecorded" => "the records begin later",
        "restore" => "the cluster was restored from a backup",
        "clock" => "the leader's wall clock skipped this time",
        "unconfirmed" => "the node has no later log entry",
        "released" => "the bot was stopped in order",
        "failed" => "the bot ended with an error, or was restarted",
        "expired" => "the lease was no longer renewed",
        "hung" => "the watchdog stopped the bot",
        "cut_off" => "the bot's machine did not reach the exchange",
        // Without a meaning, it is a cause of a newer version.
        cause => HaltCause::from_name(cause).map_or(cause, |cause| cause.meaning()),
    }
}

pub(super) fn introduction(document: &mut Document, report: &Reliability) {
    let Reliability { cluster_id, from, to, gaps, .. } = report;
    let cluster = if cluster_id.is_empty() { "not initialised yet" } else { cluster_id };
    document.text(&format!("Cluster {cluster}, from {from} to {to}."));
    for gap in gaps {
        document.text(gap);
    }
}

pub(super) fn objectives(document: &mut Document, report: &Reliability) {
    let shown = Vec::from_iter(report.objectives.iter().filter_map(|objective| {
        let text = if report.has_no_desk { objective.text_without_desk()? } else { objective.objective };
        Some((text, objective))
    }));
    let missed = shown.iter().filter(|(_, objective)| objective.met == Some(false)).count();
    if missed > 0 {
        document.alert(&format!("{missed} of {} objectives missed", shown.len()));
    }

    document.heading("Objectives");
    let rows = shown.iter().map(|(text, objective)| {
        let verdict = objective.met.map_or("not judged", |met| if met { "met" } else { "MISSED" });
        (objective.met, [(*text).into(), verdict.into(), objective.measured.clone()])
    });
    document.judged_table(["objective", "verdict", "measured"], 1, rows);
}

pub(super) fn availability(document: &mut Document, report: &Reliability) {
    let share = report.availability.map_or_else(|| "unknown".into(), percent);
    let row = [share, duration(report.up_ms), duration(report.downtime_ms), duration(report.unknown_ms)];
    document.table(["availability", "up", "down", "unknown"], [row]);
}

pub(super) fn elections(document: &mut Document, report: &Reliability) {
    if report.elections.is_empty() {
        return;
    }

    document.heading("Elections");
    let row = |election: &ElectionAvailability| {
        let ElectionAvailability { name, recorded_ms, without_holder_ms, longest_ms, grants } = election;
        let [recorded, without_holder, longest] =
            [*recorded_ms, *without_holder_ms, *longest_ms].map(duration);
        [name.clone(), recorded, without_holder, longest, grants.to_string()]
    };
    let head = ["election", "recorded", "without a holder", "longest", "grants"];
    document.table(head, report.elections.iter().map(row));
}

pub(super) fn trading(document: &mut Document, report: &Reliability) {
    if report.has_no_desk {
        return;
    }

    document.heading("Availability of trading");

    // Only a miss is marked: a share that is high enough proves nothing if records are missing.
    let row = |account: &AccountAvailability| {
        let share = account.availability.map_or_else(|| "unknown".into(), percent);
        let cells = [
            account.account.clone(),
            share,
            duration(account.downtime_ms),
            duration(account.exchange_downtime_ms),
        ];
        let is_missed = account.availability.is_some_and(|share| share < ACCOUNTS_OPEN_MIN);
        (is_missed.then_some(false), cells)
    };
    document.judged_table(
        ["account", "availability", "down", "of that by the exchange"],
        1,
        report.trading.iter().map(row),
    );

    document.heading("Stops of trading");
    let row = |(account, stop): (&str, &TradingStop)| {
        let length = format!("{}{}", if stop.ongoing { "so far " } else { "" }, duration(stop.duration_ms));
        let cause = format!("{}: {}", stop.cause, explanation(&stop.cause));
        let planned = if stop.planned { "planned" } else { "" };
        [
            stop.at.clone().unwrap_or_default(),
            scope(account, stop.symbol.as_deref()),
            length,
            cause,
            planned.into(),
        ]
    };
    let mut stops = Vec::from_iter(stops(report));
    stops.sort_by_key(|(_, stop)| &stop.at);
    document.table(["start", "scope", "duration", "cause", "planned"], stops.into_iter().map(row));
}

pub(super) fn bots(document: &mut Document, report: &Reliability) {
    if report.strategies.is_empty() {
        return;
    }

    document.heading("Bots");
    let row = |strategy: &StrategyAvailability| {
        [strategy.strategy.clone(), duration(strategy.recorded_ms), duration(strategy.without_bot_ms)]
    };
    document.table(["strategy", "recorded", "without a working bot"], report.strategies.iter().map(row));

    document.heading("Take-overs");
    let row = |strategy: &str, take_over: &TakeOver| {
        let cells = [
            take_over.at.clone().unwrap_or_default(),
            strategy.to_owned(),
            format!("{}{}", if take_over.ongoing { "so far " } else { "" }, duration(take_over.duration_ms)),
            if take_over.watchdog_ms > 0 { duration(take_over.watchdog_ms) } else { String::new() },
            format!("{}: {}", take_over.cause, explanation(&take_over.cause)),
        ];
        // A late take-over is marked as missed. The others get no mark.
        (is_late(take_over).then_some(false), cells)
    };
    let rows = report
        .strategies
        .iter()
        .flat_map(|strategy| strategy.take_overs.iter().map(|take_over| row(&strategy.strategy, take_over)));
    document.judged_table(
        ["last sign of life", "strategy", "duration", "of that the watchdog", "cause"],
        2,
        rows,
    );
}

/// Returns the stops of all accounts, each with the name of its account.
pub(super) fn stops(report: &Reliability) -> impl Iterator<Item = (&str, &TradingStop)> {
    report
        .trading
        .iter()
        .flat_map(|account| account.stops.iter().map(|stop| (account.account.as_str(), stop)))
}

pub(super) fn scope(account: &str, symbol: Option<&str>) -> String {
    symbol.map_or_else(|| format!("account {account}"), |symbol| format!("{symbol} on account {account}"))
}

pub(super) fn outages(document: &mut Document, report: &Reliability, leases: &v1::AvailabilityResponse) {
    document.plot(|| plot::recoveries(leases, &report.outages));

    let row = |outage: &Outage| {
        let accounts = outage.trading.iter().map(|recovery| {
            let recovered = recovery.recovered_ms.map_or_else(|| "still closed".into(), duration);
            format!("{}: {}", recovery.account, recovered)
        });
        let cause = format!("{}: {}", outage.cause, explanation(&outage.cause));
        let cells =
            [outage.at.clone(), duration(outage.duration_ms), cause, accounts.collect::<Vec<_>>().join(", ")];
        (outage.is_late().then_some(false), cells)
    };
    let rows = report.outages.iter().map(row);
    if report.has_no_desk {
        let of_leases = rows.map(|(met, [start, down, cause, _])| (met, [start, down, cause]));
        document.judged_table(["start", "leases down", "cause"], 0, of_leases);
    } else {
        document.judged_table(["start", "leases down", "cause", "trading again after"], 0, rows);
    }
}

pub(super) fn time_to_recover(document: &mut Document, report: &Reliability) {
    let Some(leases) = &report.time_to_recover.leases else { return };
    document.heading("Time to recover from failures");
    let row = |what: String, durations: &Durations| {
        [what, durations.count.to_string(), duration(durations.mean_ms), duration(durations.max_ms)]
    };
    let accounts = report
        .time_to_recover
        .accounts
        .iter()
        .map(|recovery| row(format!("account {}", recovery.account), &recovery.durations));
    document.table(
        ["of", "failures", "mean", "longest"],
        [row("leases".into(), leases)].into_iter().chain(accounts),
    );
}

pub(super) fn unknown_time(document: &mut Document, report: &Reliability) {
    document.heading("Unknown time");
    let rows = report.unknown.iter().map(|gap| {
        [gap.at.clone(), duration(gap.duration_ms), format!("{}: {}", gap.cause, explanation(&gap.cause))]
    });
    document.table(["start", "duration", "cause"], rows);
}

pub(super) fn totals(document: &mut Document, report: &Reliability) {
    let totals = all_totals(report);
    if totals.is_empty() {
        return;
    }

    document.heading("Totals of older records");
    document.text("These records are no longer listed one by one. The figures and verdicts include them.");
    let row = |(scope, total): (String, &DayTotal)| {
        let cut = if total.cut { ", partly outside the period" } else { "" };
        let cells = [
            total.at.clone().unwrap_or_default(),
            format!("{}{cut}", duration(total.duration_ms)),
            scope,
            total.count.to_string(),
            duration(total.unplanned_ms),
            duration(total.planned_ms),
            duration(total.unknown_ms),
            format!("{} of {}", total.late_failures, total.failures),
        ];
        ((total.late_failures > 0 && !total.cut).then_some(false), cells)
    };
    let head = ["start", "within", "scope", "records", "unplanned", "planned", "unknown", "late failures"];
    document.judged_table(head, 7, totals.into_iter().map(row));
}

/// Returns the totals of leases, accounts and strategies, each with its scope, the oldest first.
pub(super) fn all_totals(report: &Reliability) -> Vec<(String, &DayTotal)> {
    let mut all = Vec::from_iter(report.totals.iter().map(|total| ("leases".to_owned(), total)));
    for AccountAvailability { account, totals, .. } in &report.trading {
        all.extend(totals.iter().map(|total| (scope(account, None), total)));
    }
    for StrategyAvailability { strategy, totals, .. } in &report.strategies {
        all.extend(totals.iter().map(|total| (format!("strategy {strategy}"), total)));
    }
    all.sort_by(|(_, one), (_, other)| one.at.cmp(&other.at));
    all
}

pub(super) fn breakers(document: &mut Document, report: &Reliability) {
    if report.has_no_desk {
        return;
    }

    document.heading("Circuit breaker openings");
    let Some(openings) = &report.breaker_openings else { return document.text(WITHOUT_AUDITS) };
    let rows = openings.iter().map(|opening| {
        let length = opening.duration_ms.map_or_else(|| "still open".into(), duration);
        [opening.at.clone(), opening.venue.clone(), opening.state.clone(), length, opening.reason.clone()]
    });
    document.table(["start", "venue", "state", "duration", "reason"], rows);
}

pub(super) fn findings(document: &mut Document, report: &Reliability) {
    if report.has_no_desk {
        return;
    }

    document.heading("Findings");
    let open = report.findings.iter().map(|finding| {
        let text = match finding.symbol {
            Some(_) => format!("finding {} of account {}: {}", finding.id, finding.account, finding.what),
            None => format!(
                "finding {}: {} of account {}, expected {}, actual {}",
                finding.id, finding.asset, finding.account, finding.expected, finding.actual
            ),
        };
        [finding.since.clone().unwrap_or_default(), text, "open".into()]
    });
    let accepted = report.findings_accepted.iter().flatten();
    let accepted = accepted.map(|finding| {
        [finding.at.clone(), finding.finding.clone(), format!("accepted: {}", finding.reason)]
    });
    document.table(["since", "finding", "state"], accepted.chain(open));
}

pub(super) fn drills(document: &mut Document, report: &Reliability) {
    document.heading("Drills");
    let Some(drills) = &report.drills else { return document.text(WITHOUT_AUDITS) };
    let rows = drills.iter().map(|drill| {
        let cells = [
            drill.at.clone(),
            drill.drill.clone(),
            if drill.passed { "passed" } else { "FAILED" }.into(),
            drill.summary.clone(),
        ];
        (Some(drill.passed), cells)
    });
    document.judged_table(["at", "drill", "result", "summary"], 2, rows);
}
