//! Queries of the audit history, across its open tail and its sealed files.

use consensus::AuditQuery;
use domain::Audit;
use domain::{Action, Serial};
use testing::cluster::{Cluster, audit};

/// Number of audit records. A few thousand fit into one file.
const RECORDS: u64 = 9_000;

/// Every record whose number is a multiple of this is that of a circuit breaker.
const BREAKER_EVERY: u64 = 1_000;

#[tokio::test(start_paused = true)]
async fn audit_pages_cover_all_files() {
    let cluster = Cluster::founded(1).await;

    // The reason of a record is its number. The subjects of the breakers alternate.
    let record = |number: u64| {
        let is_breaker = number.is_multiple_of(BREAKER_EVERY);
        let action = if is_breaker { "breaker open" } else { "test" }.to_owned();
        let subject = if number.is_multiple_of(2 * BREAKER_EVERY) { "even" } else { "odd" }.to_owned();
        Action::Audit(Box::new(Audit { action, subject, reason: number.to_string(), ..audit() }))
    };
    for part in (0..RECORDS).collect::<Vec<_>>().chunks(500) {
        let outcomes = cluster.replica(1).propose(part.iter().map(|number| record(*number)).collect()).await;
        assert!(outcomes.iter().all(Result::is_ok));
    }
    assert!(cluster.replica(1).local().history().sealed().len() >= 2, "some are in files");

    for (limit, subject, expected) in [
        (4, "", vec![8_000, 7_000, 6_000, 5_000, 4_000, 3_000, 2_000, 1_000, 0]),
        (1, "even", vec![8_000, 6_000, 4_000, 2_000, 0]),
        (100, "neither", vec![]),
    ] {
        let mut query =
            AuditQuery { action: "breaker".into(), subject: subject.into(), before: Serial(u64::MAX), limit };
        let mut found: Vec<u64> = Vec::new();
        loop {
            let page = cluster.replica(1).archive().audits(query.clone()).await.expect("the files are whole");
            assert!(page.records.len() <= limit);
            found.extend(
                page.records.iter().map(|record| record.audit.reason.parse::<u64>().expect("a number")),
            );
            let Some(next) = page.next else { break };
            assert!(next < query.before, "it goes on");
            query.before = next;
        }
        assert_eq!(found, expected, "{limit} of {subject:?}");
    }
}
