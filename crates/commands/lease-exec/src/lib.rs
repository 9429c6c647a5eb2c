//! `tenure lease exec`: runs a program only while a lease is held. The program itself need not know about
//! leases.
//!
//! There are three processes, all started from this binary:
//!
//! ```text
//! keeper ── acquires and renews the lease, forwards signals, releases the lease
//!   └─ guard ── has its own clock and deadline, stops the program before the lease expires
//!        └─ COMMAND ── runs in its own process group, dies with the guard
//! ```
//!
//! The keeper sends the guard the deadline of each renewal, and the guard trusts nothing else. If the keeper
//! is killed or stopped, or no renewal succeeds, the guard stops the program. If the guard is killed or
//! stopped, the keeper does. Only if both are stopped at once can the program outlive its lease. Then the
//! fencing token protects the resource.
//!
//! Invariants:
//! - The program runs only between a grant and `kill_at` of the last successful renewal (`terms`).
//! - It is never started after a request to stop.
//! - A renewal with an unknown outcome counts neither as success nor as loss.
//! - The lease is released only after every process of the program has exited ([`process_tree`]).
//!
//! | modules, in reading order | subject |
//! |---|---|
//! | `args`, `terms`, `limits` | the flags; the deadlines that follow from the TTL; all other limits |
//! | `keeper`, `waiting`, `holding` | the keeper; its wait for the lease; its loop while the program runs |
//! | `guard`, `supervision`, `guard_link` | the guard; its state machine; the connection between the two |
//! | `fitness` | whether a standby could start |
//! | `progress`, `watchdog`, `signs` | whether the bot works: its silence, its route to the exchange, its signs of life |
//! | `port`, `bot` | the flags and the start of the exchange port; the bots that have a preset |
//! | `freqtrade` | its configuration, its strategy, and a pause by its owner |
//! | `succession` | whether the successor of a hand-over works |
//! | `run` | `tenure run`, which chooses the flags from the desk and the bot |

mod args;
mod boot_clock;
mod bot;
mod fitness;
mod freqtrade;
mod guard;
mod guard_link;
mod holding;
mod keeper;
mod limits;
mod port;
pub mod process_tree;
mod progress;
pub mod run;
mod service_signals;
mod signs;
pub mod stop_signals;
mod succession;
mod supervision;
mod terms;
mod waiting;
mod watchdog;

pub use args::{Exec, Guard};
pub use bot::Bot;
pub use guard::{programs_below, run as run_guard};
pub use keeper::run;
pub use succession::Succession;

/// The target of the keeper's log lines. Operators filter by it, so it does not follow the name of the crate.
const LOG_TARGET: &str = "tenure::exec::keeper";
