//! The exchange port under faults. It runs alone, because the port's answers depend on whether a failover ends within 5 s.

use futures_util::future::join_all;
use tests::suite;

use crate::parallel::trading::port;

const TESTS: &str = include_str!("../../../port/test_faults.py");

#[test]
fn port_errors_mean_not_placed() {
    let classes: Vec<[&str; 1]> = TESTS.lines().filter_map(class_of_faults).map(|class| [class]).collect();
    assert!(!classes.is_empty(), "test_faults.py has no subclass of Faults");

    // The tests mostly wait for timeouts, so all classes run side by side. A failure lets the others finish and stop their clusters.
    suite::exclusive("port_faults", async {
        let results = join_all(classes.iter().map(|class| port::run("faults", class))).await;
        results.into_iter().collect()
    });
}

fn class_of_faults(line: &str) -> Option<&str> {
    line.strip_prefix("class ")?.strip_suffix("(Faults):")
}
