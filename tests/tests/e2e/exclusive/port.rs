//! The exchange port under faults. It runs alone, because the port's answers depend on whether a failover ends within 5 s.

use tests::suite;

use crate::parallel::trading::port;

#[test]
fn port_errors_mean_not_placed() {
    suite::exclusive("port_faults", port::run("faults", &[]));
}
