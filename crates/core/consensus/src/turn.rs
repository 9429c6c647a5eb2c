//! The turns in which the nodes write their state stores and history files, one node after the other.

use std::time::Duration;

use domain::NodeId;

use crate::limits::{STATE_WRITE_INTERVAL, STATE_WRITE_STAGGER};

/// Returns the time until a node's turn to write, which comes once in each interval of the wall clock.
///
/// A write keeps a core and the disk busy. If the nodes take turns, a commit always finds a majority that is
/// not writing. A wrong clock only costs that gain.
pub(crate) fn until_turn(node: NodeId, wall_ms: i64) -> Duration {
    let turn_ms = i128::from(node.0) * STATE_WRITE_STAGGER.as_millis() as i128;
    let wait_ms = (turn_ms - i128::from(wall_ms)).rem_euclid(STATE_WRITE_INTERVAL.as_millis() as i128);
    Duration::from_millis(wait_ms as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_take_turns_whenever_they_start() {
        for start_gap_ms in [0, 30, 382, 999, 86_400_001] {
            let turn_ms = |id: u64| {
                let started_ms = 1_700_000_000_123 + id * start_gap_ms;
                let wait = until_turn(NodeId(id), started_ms as i64);
                assert!(wait < STATE_WRITE_INTERVAL);
                (started_ms + wait.as_millis() as u64) % 1000
            };
            assert_eq!([1, 2, 3, 4, 5].map(turn_ms), [382, 764, 146, 528, 910], "{start_gap_ms}");
        }
    }
}
