//! Outages as `apply` records them from timestamps, tenures and readings of the wall clock; and the last
//! jobs.
//!
//! The tests write an outage as (start, end, cause), in wall milliseconds.

use domain::OutageCause::{Clock, Crash, Quorum, Recovery, Restart, Restore, Stall, Transfer};
use domain::limits::{FIRST_READING_MS_MAX, JOB_SUMMARY_BYTES_MAX, OUTAGES_MAX};
use domain::{
    Action, Answer, Audit, Cause, Changes, ClockReading, Command, Epoch, EpochShare, FeatureLevel, Job,
    JobKind, Key, NodeId, OutageCause, Position, Refusal, Stamp, State, Tenure, level,
};

/// A log whose records begin in term 1, at wall time and log time 0.
struct Log {
    state: State,
    term: u64,
}

impl Log {
    /// Returns a log without keys, whose leader ticks slowly: a pause of up to 1,800 ms is normal.
    fn idle() -> Self {
        let mut log = Self { state: State::default(), term: 1 };
        log.read_clock(0, ClockReading::default());
        log
    }

    /// Returns a log with a lease, whose leader ticks fast: a pause of up to 1,000 ms is normal.
    fn with_lease() -> Self {
        let (mut log, key) = (Self::idle(), Key::new(0, *b"desk"));
        log.after(0, Action::Acquire { key, holder: (*b"a").into(), ttl_ms: 3_600_000, take_over: false });
        log
    }

    /// Applies an action `ms` of log time after the last one.
    fn after(&mut self, ms: u64, action: Action) -> Answer {
        let stamp = Some(Stamp { term: self.term, time: self.state.now().plus_ms(ms) });
        let at = Position { index: 1, offset: 0, term: self.term, stamp };
        let command = Command::harmless(action);
        pinned_logs::record(at, &command);
        self.state.apply(at, command).answer
    }

    fn read_clock(&mut self, after_ms: u64, reading: ClockReading) {
        self.after(after_ms, Action::RecordClock(Box::new(reading)));
    }

    /// Elects node 2 in the next term. It can act at the wall time `wall_ms`, which is `active_ms` after the
    /// old leader's last heartbeat.
    fn elect(&mut self, cause: Cause, active_ms: u64, wall_ms: i64) {
        self.term += 1;
        let tenure = Tenure { cause, active_ms, wall_ms, ..crate::log::tenure(self.term, NodeId(2)) };
        // Twice, as after an unknown outcome.
        self.after(0, Action::RecordTenure(Box::new(tenure.clone())));
        self.after(0, Action::RecordTenure(Box::new(tenure)));
    }

    /// Raises the feature level. The action of its audit record is one that reports need.
    fn raise(&mut self, level: FeatureLevel) {
        self.after(0, Action::RaiseLevel { level, audit: audit() });
    }

    /// Hands over at 100, 200 ms and so on, for 10 ms each.
    fn hand_over_often(&mut self, count: usize) {
        for wall_ms in (100..).step_by(100).take(count) {
            self.elect(Cause::Transfer, 10, wall_ms);
        }
    }

    fn outages(&self) -> Vec<(i64, i64, OutageCause)> {
        self.state
            .monitor()
            .uptime()
            .expect("records")
            .outages
            .iter()
            .map(|outage| (outage.start_ms, outage.end_ms, outage.cause))
            .collect()
    }
}

/// Returns a reading of the leader's wall clock.
fn at(wall_ms: i64) -> ClockReading {
    ClockReading { wall_ms, ..ClockReading::default() }
}

fn audit() -> Box<Audit> {
    let text = String::new;
    Box::new(Audit {
        wall_ms: 0,
        actor: text(),
        action: "drill restore".into(),
        subject: text(),
        reason: text(),
    })
}

#[test]
fn nothing_is_recorded_before_a_reading() {
    let mut log = Log { state: State::default(), term: 1 };
    log.after(60_000, Action::Tick);
    log.elect(Cause::Crash, 700, 90_000);
    assert!(log.state.image().reliability.is_empty());
}

/// A pause at the limit records nothing, not even a changed row. One millisecond more is an outage.
#[test]
fn gap_beyond_the_pause_is_outage() {
    for (mut log, pause_ms) in [(Log::with_lease(), 1_000), (Log::idle(), 1_800)] {
        log.state.track_changes(false);
        log.after(pause_ms, Action::Tick);
        assert_eq!((log.outages(), log.state.extent().rows), (vec![], 0));
        log.after(pause_ms + 1, Action::Tick);
        assert_eq!(log.outages(), [(pause_ms.cast_signed(), 2 * pause_ms.cast_signed() + 1, Quorum)]);
        assert_eq!(Changes::from(log.state.take_changes()).reliability, Some(log.state.image().reliability));
    }
}

/// Two late ticks and the election after them are one outage. A late tick after normal ones begins another.
#[test]
fn lost_quorum_and_election_are_one() {
    let mut log = Log::with_lease();
    log.after(5_000, Action::Tick);
    log.after(5_000, Action::Tick);
    log.elect(Cause::Timeout, 700, 10_700);
    assert_eq!(log.outages(), [(0, 10_700, Quorum)]);
    log.after(200, Action::Tick);
    log.after(200, Action::Tick);
    log.after(5_000, Action::Tick);
    assert_eq!(log.outages(), [(0, 10_700, Quorum), (11_100, 16_100, Quorum)]);
}

/// Right after a lost quorum the limit on a pause is shorter. A pause just above it extends the outage, and
/// one at the limit does not.
#[test]
fn outage_lasts_until_ticks_keep_pace() {
    for (mut log, pause_ms) in [(Log::with_lease(), 300), (Log::idle(), 1_100)] {
        for ms in [5_000, 10, pause_ms + 1, pause_ms] {
            log.after(ms, Action::Tick);
        }
        assert_eq!(log.outages(), [(0, 5_011 + pause_ms.cast_signed(), Quorum)]);
    }
}

/// The last entry is at 0. The outage begins with the last heartbeat (`wall_ms - active_ms`), unless an entry
/// was overdue by then, or the new leader has heard no leader.
#[test]
fn failover_counts_from_last_heartbeat() {
    for (cause, active_ms, wall_ms, outage) in [
        (Cause::Crash, 700, 900, (200, 900, Crash)),
        (Cause::Transfer, 15, 900, (885, 900, Transfer)),
        // The old leader sent heartbeats, and committed nothing.
        (Cause::Crash, 700, 1_700, (1_000, 1_700, Crash)),
        (Cause::Crash, 700, 1_701, (0, 1_701, Quorum)),
        (Cause::Start, 30, 60_000, (0, 60_000, Restart)),
    ] {
        let mut log = Log::with_lease();
        log.elect(cause, active_ms, wall_ms);
        assert_eq!(log.outages(), [outage]);
    }
}

#[test]
fn restart_within_a_term_is_outage() {
    let mut log = Log::idle();
    // `elect` raises the term, so the tenure is for term 1 again.
    log.term = 0;
    log.elect(Cause::Start, 0, 9_000);
    assert_eq!(log.outages(), [(0, 9_000, Restart)]);
}

/// A gap of 5 s is a stall if the leader's process did not run for more than half of it.
#[test]
fn paused_leader_names_a_stall() {
    for (paused_ms, cause) in [(4_900, Stall), (1_200, Quorum)] {
        let mut log = Log::idle();
        log.read_clock(5_000, ClockReading { paused_ms, ..at(5_000) });
        assert_eq!(log.outages(), [(0, 5_000, cause)]);
    }
}

/// The wall clock jumps while log time stands still. 1,000 ms count as drift, and 1,001 ms as a step.
#[test]
fn skipped_wall_time_is_unknown() {
    let mut log = Log::idle();
    log.read_clock(0, at(1_000));
    assert_eq!(log.outages(), []);
    log.read_clock(0, at(2_001));
    assert_eq!(log.outages(), [(1_000, 2_001, Clock)]);
}

/// The clock jumps an hour ahead and back. The skipped hour disappears, and the outage in between moves back
/// with the clock.
#[test]
fn step_back_undoes_a_step_forward() {
    let mut log = Log::idle();
    log.read_clock(0, at(3_600_000));
    log.after(5_000, Action::Tick);
    log.read_clock(0, at(5_000));
    assert_eq!(
        (log.outages(), log.state.monitor().uptime().unwrap().since_ms),
        (vec![(0, 5_000, Quorum)], 0)
    );
}

/// The new leader's clock is a minute ahead or behind. The failover still counts as 700 ms.
#[test]
fn skew_between_leaders_is_no_downtime() {
    for (ahead_ms, expected) in [
        (60_000, vec![(0, 60_000, Clock), (60_100, 60_800, Crash)]),
        (-60_000, vec![(-59_900, -59_200, Crash)]),
    ] {
        let mut log = Log::idle();
        log.read_clock(0, ClockReading { ahead_ms: [(NodeId(2), ahead_ms)].into(), ..at(0) });
        log.elect(Cause::Crash, 700, ahead_ms + 800);
        assert_eq!(log.outages(), expected);
    }
}

/// A new epoch names the cause of the outage. The reading before the tenure is ignored.
#[test]
fn restore_is_unknown_and_recovery_down() {
    for (share, cause) in [(EpochShare::ALL, Restore), (EpochShare { number: 1, of: 3 }, Recovery)] {
        let mut log = Log::idle();
        log.term += 1;
        log.after(0, Action::BeginEpoch { after: Epoch::default(), share, audit: audit() });
        log.read_clock(0, at(50_000));
        log.elect(Cause::Start, 30, 60_000);
        assert_eq!((log.outages(), cause.is_unknown()), (vec![(0, 60_000, cause)], cause == Restore));
    }
}

/// With one outage too many the first is dropped, and the records begin at its end, at 100 ms.
#[test]
fn dropped_outage_moves_start_of_records() {
    let mut log = Log::idle();
    log.hand_over_often(OUTAGES_MAX);
    assert_eq!((log.outages().len(), log.state.monitor().uptime().unwrap().since_ms), (OUTAGES_MAX, 0));
    log.elect(Cause::Start, 10, 1_000_000);
    assert_eq!((log.outages().len(), log.state.monitor().uptime().unwrap().since_ms), (OUTAGES_MAX, 100));
}

#[test]
fn dropped_outage_leaves_a_total() {
    let mut log = Log::idle();
    log.raise(level::DAY_TOTALS);
    log.hand_over_often(OUTAGES_MAX + 2);

    let series = log.state.monitor().totals().leases.as_ref().unwrap();
    assert_eq!((&series.time, series.totals[0].count, series.totals[0].planned_ms), (&(0..200), 2, 20));
    assert_eq!(log.state.monitor().lost_records().outages_until_ms, None);
}

/// One outage is dropped before the upgrade, and one after it. The first stays lost.
#[test]
fn upgrade_remembers_lost_records() {
    let mut log = Log::idle();
    log.raise(level::TRADING_HALTS);
    log.hand_over_often(OUTAGES_MAX + 1);
    assert_eq!(log.state.monitor().lost_records().outages_until_ms, Some(100));

    log.raise(level::DAY_TOTALS);
    log.elect(Cause::Start, 10, 1_000_000);
    assert_eq!(log.state.monitor().lost_records().outages_until_ms, Some(100));
    assert_eq!(log.state.monitor().totals().leases.as_ref().unwrap().time, 100..200);
}

/// The cluster has its first leader at 0.
#[test]
fn late_first_reading_means_lost_records() {
    let limit_ms = FIRST_READING_MS_MAX.cast_signed();
    for (wall_ms, lost_until_ms) in [(limit_ms, None), (limit_ms + 1, Some(limit_ms + 1))] {
        let mut log = Log { state: State::default(), term: 0 };
        log.elect(Cause::Start, 10, 0);
        log.raise(level::DAY_TOTALS);
        log.read_clock(0, at(wall_ms));
        assert_eq!(log.state.monitor().lost_records().outages_until_ms, lost_until_ms);
    }
}

/// The first record is copied whatever its action, and a later one only if reports need it.
#[test]
fn audits_are_copied_from_level_7() {
    let mut log = Log::idle();
    log.raise(level::TRADING_HALTS);
    log.raise(level::DAY_TOTALS);
    assert!(log.state.monitor().reported_audits().is_empty());

    for action in ["user add", "drain", "drill restore", "drain"] {
        log.after(0, Action::Audit(Box::new(Audit { action: action.into(), ..*audit() })));
    }
    let copied =
        Vec::from_iter(log.state.monitor().reported_audits().0.iter().map(|copy| copy.audit.action.as_str()));
    assert_eq!(copied, ["user add", "drill restore"]);
}

/// Three drills are reported: one that passed at 1 ms, one that failed at 2 ms, and one whose summary is too
/// long, which leaves no record.
#[test]
fn failed_job_keeps_last_success() {
    let (mut log, kind) = (Log::idle(), JobKind::RestoreDrill);
    let mut record = |passed, wall_ms, bytes| {
        let job = Box::new(Job {
            kind,
            passed,
            duration_ms: 1,
            summary: "x".repeat(bytes),
            warning: String::new(),
            wall_ms,
        });
        log.after(0, Action::RecordJob { job, audit: Some(audit()) })
    };
    assert_eq!(record(true, 1, JOB_SUMMARY_BYTES_MAX), Answer::Done);
    assert_eq!(record(false, 2, 0), Answer::Done);
    assert_eq!(record(true, 3, JOB_SUMMARY_BYTES_MAX + 1), Answer::Refused(Refusal::TooLarge));
    let jobs = log.state.monitor().jobs();
    assert_eq!((jobs.last(kind).map(|job| job.wall_ms), jobs.last_passed_ms(kind)), (Some(2), Some(1)));
    assert_eq!((jobs.last(JobKind::Backup), log.state.history().tail().len()), (None, 2));
}
