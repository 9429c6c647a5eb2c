//! The figures of the two stages beside their goals, as Markdown, and what ten million orders a day need.

use super::follower::Costs;

/// Goals: the memory of a node in MiB, and a cost at the end over that of the first stage.
const PEAK_MIB_MAX: f64 = 2048.0;
const GROWTH_MAX: f64 = 1.2;

const ORDERS_PER_DAY: f64 = 10e6;
pub(super) const MIB: f64 = 1024.0 * 1024.0;

pub(super) struct Stage {
    /// Orders up to its end.
    pub(super) orders: u64,
    pub(super) per_second: f64,
    /// CPU time of all nodes for an order and its cancel.
    pub(super) order_us: f64,
    /// Mean resident memory of the nodes that are never restarted.
    pub(super) memory_bytes: u64,
}

/// The files of one node.
pub(super) struct Disk {
    /// Orders in sealed history files.
    pub(super) orders: u64,
    pub(super) history_bytes: u64,
    pub(super) index_bytes: u64,
    pub(super) other_bytes: u64,
}

/// Prints the report, and returns whether all goals are met. Ratios count only if the key store `is_full` in
/// the first stage.
pub(super) fn print(
    first: &(Stage, Costs),
    last: &(Stage, Costs),
    disk: &Disk,
    refused: u64,
    is_full: bool,
) -> bool {
    let (first, first_costs) = first;
    let (last, last_costs) = last;

    // Returns the last cell of a row, and remembers a missed goal for the result.
    let mut is_met = true;
    let mut judge = |holds: bool| {
        is_met &= holds;
        if holds { "met" } else { "MISSED" }
    };

    println!(
        "| after orders | {} | {} | ratio | goal | |\n|---|---|---|---|---|---|",
        first.orders, last.orders
    );
    println!("| refused as `FULL` | | {refused} | | 0 | {} |", judge(refused == 0));
    let peak = first_costs.peak_bytes.max(last_costs.peak_bytes) as f64 / MIB;
    println!(
        "| peak memory of a node, MiB | | {peak:.0} | | below {PEAK_MIB_MAX} | {} |",
        judge(peak < PEAK_MIB_MAX)
    );

    // The costs that must not grow with the history.
    for ((name, before), (_, after)) in first.rows(first_costs).into_iter().zip(last.rows(last_costs)) {
        let ratio = after / before;
        let verdict = if is_full { judge(ratio <= GROWTH_MAX) } else { "not judged" };
        println!("| {name} | {before:.2} | {after:.2} | {ratio:.2} | at most {GROWTH_MAX} | {verdict} |");
    }
    println!(
        "| orders a second, each with its cancel | {:.0} | {:.0} | | | |",
        first.per_second, last.per_second
    );

    let cores = last.order_us / 1e6 * ORDERS_PER_DAY / 86_400.0;
    println!("\nTen million orders a day, calculated: {cores:.2} cores for all three nodes together.");
    if disk.orders > 0 {
        // Bytes for each order are MB for each million.
        let [history, index] =
            [disk.history_bytes, disk.index_bytes].map(|bytes| bytes as f64 / disk.orders as f64);
        println!(
            "A million orders take {history:.0} MB of history and {index:.0} MB of index on each node: {:.1} GB a day. \
             Log, snapshots and state store take {:.0} MB.",
            (history + index) * ORDERS_PER_DAY / 1e9,
            disk.other_bytes as f64 / 1e6,
        );
    }
    is_met
}

impl Stage {
    fn rows(&self, costs: &Costs) -> [(&'static str, f64); 5] {
        [
            ("mean memory of a node, MiB", self.memory_bytes as f64 / MIB),
            ("order and cancel, CPU ms of all nodes", self.order_us / 1e3),
            ("snapshot, CPU s", costs.snapshot_s),
            ("snapshot, MiB", costs.snapshot_bytes as f64 / MIB),
            ("restart, s", costs.restart_s),
        ]
    }
}
