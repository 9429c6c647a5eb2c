//! `tenure redis doctor`: tests which clients and lock libraries work with a server of the Redis protocol,
//! and what in that server would not fit into Tenure.
//!
//! A catalogue lists the requests that each library sends on connecting and for acquiring, extending and
//! releasing a lock, and the answers that it needs. The doctor sends all of them, over connections like the
//! library's own, with keys of this run that it deletes afterwards. It changes nothing else and never sends a
//! command that could: whether `FLUSHALL` is allowed is read from the server's own information.
//!
//! Read in this order: `command`, `catalogue` (the requests), `resp` (the protocol), `examination` (one
//! library), `server` (the server's own information), `permissions`, `fit` (keys and commands in use),
//! `report`.

mod catalogue;
mod command;
mod examination;
mod fit;
mod permissions;
mod report;
mod resp;
mod server;

pub use command::{Doctor, run};
